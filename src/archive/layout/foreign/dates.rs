//! Dates in the spellings that leave no doubt about day and month.

use jiff::civil::{Date, Time};

/// A date in RFC 3339.
pub(super) struct Completed {
    pub text: String,
    /// True if the time or the zone was missing; midnight and UTC are assumed then.
    pub is_assumed: bool,
}

/// Reads a date that starts with its year; `None` for any other text.
pub(super) fn complete(text: &str) -> Option<Completed> {
    let (day, rest) = text.split_at_checked(10)?;
    let day = day.replace('/', "-");
    day.parse::<Date>()
        .ok()
        .filter(|it| it.to_string() == day)?;
    let rest = match rest {
        "" => "00:00",
        rest => rest.strip_prefix(['T', 't', ' '])?,
    };
    let is_of_time = |letter: char| letter.is_ascii_digit() || matches!(letter, ':' | '.' | ',');
    let (time, zone) = rest.split_at(rest.find(|it| !is_of_time(it)).unwrap_or(rest.len()));
    let hour = if time.find(':')? == 1 { "0" } else { "" };
    let seconds = if time.len() <= 5 { ":00" } else { "" };
    let time = format!("{hour}{time}{seconds}").replace(',', ".");
    time.parse::<Time>().ok()?;
    let offset = match zone.trim_start() {
        "" | "Z" | "z" | "UTC" | "+00" => "Z".to_owned(),
        offset => self::offset(offset)?,
    };
    Some(Completed {
        text: format!("{day}T{time}{offset}"),
        is_assumed: zone.is_empty(),
    })
}

/// `+02`, `+0200` or `+02:00`.
fn offset(text: &str) -> Option<String> {
    let (sign, rest) = text.split_at_checked(1)?;
    let (hours, minutes) = rest.split_at_checked(2)?;
    let minutes = match minutes {
        "" => "00",
        minutes => minutes.strip_prefix(':').unwrap_or(minutes),
    };
    let is_valid = format!("{hours}:{minutes}").parse::<Time>().is_ok() && minutes.len() == 2;
    (is_valid && matches!(sign, "+" | "-")).then(|| format!("{sign}{hours}:{minutes}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_missing_is_added() {
        for (text, expected) in [
            ("2024-01-01", Some(("2024-01-01T00:00:00Z", true))),
            ("2024/01/01 9:05", Some(("2024-01-01T09:05:00Z", true))),
            (
                "2024-01-01T10:00:00.125",
                Some(("2024-01-01T10:00:00.125Z", true)),
            ),
            (
                "2024-01-01 10:00:00+00",
                Some(("2024-01-01T10:00:00Z", false)),
            ),
            (
                "2024-01-01 10:00:00 -0230",
                Some(("2024-01-01T10:00:00-02:30", false)),
            ),
            (
                "9999-12-31T23:59:59Z",
                Some(("9999-12-31T23:59:59Z", false)),
            ),
            ("2024-01-01 10:00 PM", None),
            ("01/02/2024", None),
            ("2024", None),
            ("2024-13-01", None),
        ] {
            let found = complete(text);
            let found = found.as_ref().map(|it| (it.text.as_str(), it.is_assumed));
            assert_eq!(found, expected, "{text}");
        }
    }
}
