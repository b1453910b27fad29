//! How numbers and dates are written as JSON text.
//!
//! For a whole `number`, the server's REST API writes `1`, while its gRPC API returns an f64, which this program
//! writes as `1.0`. A part uses one of these styles for all its numbers, so that both can be restored unchanged.

use std::fmt::{self, Write};

use jiff::Timestamp;

/// How the values of `number` properties are spelled in JSON: a whole number as `1.0` or as `1`. Each part has one
/// style.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum NumberStyle {
    /// The style is not known yet, because all numbers so far look the same in both styles.
    #[default]
    Open,
    /// Whole numbers have a decimal point or an exponent: `1.0`, `1e16`.
    Point,
    /// Whole numbers below 1e21 are plain digits, as Go's encoder writes f64: `1`, `10000000000000000`.
    Whole,
}

impl NumberStyle {
    /// The name of the style in the file metadata.
    pub(super) fn name(self) -> &'static str {
        match self {
            NumberStyle::Open | NumberStyle::Point => "1.0",
            NumberStyle::Whole => "1",
        }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        [NumberStyle::Point, NumberStyle::Whole]
            .into_iter()
            .find(|style| style.name() == name)
    }

    /// Parses a number; `None` unless this style would write it back with the same text. If the style is still open,
    /// the first number that only one style writes this way selects that style.
    pub(super) fn parse_number_and_detect_style(&mut self, token: &str) -> Option<f64> {
        let number: f64 = token
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())?;
        let fits = |style: NumberStyle| writes_exactly(token, |out| style.write_to(number, out));
        match self {
            NumberStyle::Open => match (fits(NumberStyle::Point), fits(NumberStyle::Whole)) {
                (true, true) => {}
                (true, false) => *self = NumberStyle::Point,
                (false, true) => *self = NumberStyle::Whole,
                (false, false) => return None,
            },
            style if !fits(*style) => return None,
            _ => {}
        }
        Some(number)
    }

    /// Appends a finite number as JSON text in this style.
    pub(super) fn write(self, number: f64, out: &mut String) {
        let outcome = self.write_to(number, out);
        debug_assert!(outcome.is_ok(), "writing to memory cannot fail");
    }

    fn write_to(self, number: f64, out: &mut impl Write) -> fmt::Result {
        let size = number.abs();
        match self {
            NumberStyle::Open | NumberStyle::Point => {
                out.write_str(zmij::Buffer::new().format_finite(number))
            }
            NumberStyle::Whole if size >= 1e21 => {
                out.write_str(&format!("{number:e}").replace('e', "e+"))
            }
            NumberStyle::Whole if size < 1e-6 && size > 0.0 => write!(out, "{number:e}"),
            NumberStyle::Whole => write!(out, "{number}"),
        }
    }
}

/// True if `write` writes exactly this text. Allocates nothing.
fn writes_exactly(text: &str, write: impl FnOnce(&mut ComparingWriter<'_>) -> fmt::Result) -> bool {
    let mut rest = ComparingWriter(text);
    write(&mut rest).is_ok() && rest.0.is_empty()
}

/// A writer that compares its input with the expected text, and fails at the first difference.
struct ComparingWriter<'a>(&'a str);

impl Write for ComparingWriter<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 = self.0.strip_prefix(text).ok_or(fmt::Error)?;
        Ok(())
    }
}

/// Parses an integer; `None` unless it would be written back with the same text, so `+1` and `01` are refused.
pub(super) fn parse_int_if_round_trips(token: &str) -> Option<i64> {
    let number = token.parse().ok()?;
    (itoa::Buffer::new().format(number) == token).then_some(number)
}

/// Parses a date into nanoseconds since 1970. Returns `None` unless [`write_date`] would write the same text back: in
/// UTC with `Z`, and without superfluous digits.
pub(super) fn parse_date_if_round_trips(text: &str) -> Option<i64> {
    if !text.ends_with('Z') {
        return None;
    }
    let date: Timestamp = text.parse().ok()?;
    let nanoseconds = i64::try_from(date.as_nanosecond()).ok()?;
    writes_exactly(text, |out| write!(out, "{date}")).then_some(nanoseconds)
}

/// Appends the date for this number of nanoseconds since 1970.
pub(super) fn write_date(nanoseconds: i64, out: &mut String) {
    // Every i64 of nanoseconds is a valid timestamp.
    let date = Timestamp::from_nanosecond(i128::from(nanoseconds)).unwrap_or_default();
    let outcome = write!(out, "{date}");
    debug_assert!(outcome.is_ok(), "writing to memory cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(style: NumberStyle, number: f64) -> String {
        let mut text = String::new();
        style.write(number, &mut text);
        text
    }

    #[test]
    fn whole_numbers_are_written_as_go_writes_them() {
        for (number, text) in [
            (1.0, "1"),
            (-0.0, "-0"),
            (0.1, "0.1"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (-1.5e300, "-1.5e+300"),
            (1e-6, "0.000001"),
            (1.5e-7, "1.5e-7"),
            (5e-324, "5e-324"),
        ] {
            assert_eq!(written(NumberStyle::Whole, number), text);
        }
    }

    #[test]
    fn the_first_number_that_shows_the_style_selects_it() {
        let mut style = NumberStyle::default();
        assert_eq!(style.parse_number_and_detect_style("0.5"), Some(0.5));
        assert_eq!(style, NumberStyle::Open);
        assert_eq!(style.parse_number_and_detect_style("1"), Some(1.0));
        assert_eq!(style.parse_number_and_detect_style("2.0"), None);
        assert_eq!(style.parse_number_and_detect_style("2"), Some(2.0));
        for nonsense in ["", "1.50", "+1", "01", "1e5", "nan", "inf", "1e999", " 1"] {
            assert_eq!(
                style.parse_number_and_detect_style(nonsense),
                None,
                "{nonsense}"
            );
        }
    }

    #[test]
    fn only_dates_that_are_written_back_unchanged_are_read() {
        for text in [
            "2020-01-01T00:00:00Z",
            "2020-02-29T23:59:59.123456789Z",
            "1969-12-31T23:59:59.5Z",
            "1677-09-21T00:12:44Z",
            "2262-04-11T23:47:16.854775807Z",
        ] {
            let mut written = String::new();
            write_date(parse_date_if_round_trips(text).expect(text), &mut written);
            assert_eq!(written, text);
        }
        for text in [
            "2020-01-01T00:00:00+00:00",
            "2020-01-01T02:00:00+02:00",
            "2020-01-01T00:00:00.50Z",
            "2020-01-01t00:00:00Z",
            "2020-01-01T00:00Z",
            "2016-12-31T23:59:60Z",
            "0001-01-01T00:00:00Z",
            "9999-12-31T23:59:59Z",
            "2262-04-11T23:47:16.854775808Z",
            "Z",
            "",
        ] {
            assert_eq!(parse_date_if_round_trips(text), None, "{text}");
        }
    }
}
