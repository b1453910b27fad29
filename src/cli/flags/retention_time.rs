//! Parses the value of `--keep-within`, in which a bare `m` is ambiguous.
//!
//! In restic's flag of the same name `m` is a month, and in every other time of this program it is a minute. The wrong
//! guess would delete nearly every archive, so a bare `m` keeps what months would keep, and the user gets a warning.

use std::time::Duration;

use super::values::positive_duration;

/// Parses the time for which archives are kept. A bare `m` counts as months.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    positive_duration(text)?;
    // A valid time can fail as months only because it is too long.
    Ok(positive_duration(&replace_bare_m_unit(text, "months")).unwrap_or(Duration::MAX))
}

/// The warning for a time with a bare `m`, which says how to write either meaning. `None` for every other time.
pub(crate) fn ambiguous_unit_warning(text: &str) -> Option<String> {
    let months = replace_bare_m_unit(text, "months");
    let minutes = replace_bare_m_unit(text, "min");
    (months != text).then(|| {
        format!(
            "--keep-within `{text}` may mean months or minutes, so archives are kept for months; \
             write `{months}` or `{minutes}`"
        )
    })
}

/// The time with `unit` in the place of each bare `m`.
fn replace_bare_m_unit(text: &str, unit: &str) -> String {
    let letters = Vec::from_iter(text.chars());
    let words = letters.chunk_by(|one, two| one.is_alphabetic() == two.is_alphabetic());
    let spelled = words.map(|word| match word {
        ['m'] => unit.to_owned(),
        other => String::from_iter(other),
    });
    spelled.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_m_is_read_as_months() {
        for (text, meant) in [
            ("6m", "6months"),
            ("6 m", "6months"),
            ("2y5m7d3h", "2y 5months 7d 3h"),
        ] {
            assert_eq!(parse(text), positive_duration(meant), "{text}");
            assert!(ambiguous_unit_warning(text).is_some(), "{text}");
        }
        for text in ["6min", "6months", "6M", "6ms", "26h"] {
            assert_eq!(parse(text), positive_duration(text), "{text}");
            assert_eq!(ambiguous_unit_warning(text), None);
        }
        assert_eq!(parse("9999999999999999m"), Ok(Duration::MAX));
        assert!(parse("0m").is_err() && parse("m").is_err());
    }
}
