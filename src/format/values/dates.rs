//! Dates in the spellings that leave no doubt about day and month.

use jiff::civil::{Date, Time};

use super::json::{JsonObjectWriter, elements_of, members_of, quoted, unquote_if_json_string};
use crate::model::{DataType, PropertyType};

/// A date in RFC 3339 as the server returns it: the fraction of a second has no trailing zeros, and UTC is `Z`.
pub(crate) struct NormalizedDate {
    pub text: String,
    /// True if the time or the zone was missing; midnight and UTC are assumed then.
    pub is_assumed: bool,
}

/// Converts a date that starts with its year, such as `2024/03/05 10:30`, to RFC 3339; `None` for any other text.
pub(crate) fn normalize(text: &str) -> Option<NormalizedDate> {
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
    let time = if time.contains('.') {
        time.trim_end_matches('0').trim_end_matches('.')
    } else {
        time.as_str()
    };
    let offset = match zone.trim_start() {
        "" | "Z" | "z" | "UTC" => "Z".to_owned(),
        offset => normalize_utc_offset(offset)?,
    };
    Some(NormalizedDate {
        text: format!("{day}T{time}{offset}"),
        is_assumed: zone.is_empty(),
    })
}

/// Converts a UTC offset such as `+02`, `+0200` or `+02:00` to its form in RFC 3339; `None` if it is invalid.
fn normalize_utc_offset(text: &str) -> Option<String> {
    let (sign, rest) = text.split_at_checked(1)?;
    let (hours, minutes) = rest.split_at_checked(2)?;
    let minutes = match minutes {
        "" => "00",
        minutes => minutes.strip_prefix(':').unwrap_or(minutes),
    };
    let is_valid = format!("{hours}:{minutes}").parse::<Time>().is_ok() && minutes.len() == 2;
    (is_valid && matches!(sign, "+" | "-")).then(|| match (hours, minutes) {
        ("00", "00") => "Z".to_owned(),
        _ => format!("{sign}{hours}:{minutes}"),
    })
}

/// Rewrites the dates in a JSON value into the form that the server returns, and keeps everything else. `None` if the
/// property has no dates, or if the value cannot be read as its type.
pub(crate) fn with_normalized_dates(json: &str, property: &PropertyType) -> Option<String> {
    if !has_dates(property) {
        return None;
    }
    if !property.is_list {
        return normalize_dates_in_single_value(json, property);
    }
    let one = |json: &str| {
        normalize_dates_in_single_value(json, property).unwrap_or_else(|| json.to_owned())
    };
    let all: Vec<String> = elements_of(json).ok()?.into_iter().map(one).collect();
    Some(format!("[{}]", all.join(",")))
}

fn normalize_dates_in_single_value(json: &str, property: &PropertyType) -> Option<String> {
    if property.data_type == DataType::Date {
        // The server judges what is not RFC 3339.
        let text = Some(unquote_if_json_string(json)).filter(|text| text.contains('T'))?;
        let date = normalize(&text).filter(|date| !date.is_assumed)?;
        return Some(quoted(&date.text));
    }
    let mut object = JsonObjectWriter::default();
    for (name, value) in members_of(json).ok()? {
        let nested = property.nested.iter().find(|nested| nested.name == name);
        let changed = nested.and_then(|nested| with_normalized_dates(value, nested));
        object.add_raw_member(&name, Some(changed.as_deref().unwrap_or(value)));
    }
    Some(object.close())
}

fn has_dates(property: &PropertyType) -> bool {
    property.data_type == DataType::Date || property.nested.iter().any(has_dates)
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
            let found = normalize(text);
            let found = found.as_ref().map(|it| (it.text.as_str(), it.is_assumed));
            assert_eq!(found, expected, "{text}");
        }
    }
}
