//! Formats sizes, durations and rates for people: 1.2 GB, 2m 05s, 8,123/s. Counts are formatted by `crate::count`.

use crate::count::grouped;
use bytesize::ByteSize;
use jiff::Timestamp;
use std::time::Duration;

/// Bytes in powers of ten with one decimal: `999 B`, `1.2 GB`.
pub fn bytes(number: u64) -> String {
    ByteSize(number).display().si().to_string()
}

/// Formats a duration in its two largest units: `340ms`, `9s`, `2m 05s`, `1h 02m`, `3d 04h`.
pub fn duration(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0 => format!("{}ms", time.as_millis()),
        1..60 => format!("{seconds}s"),
        60..3600 => format!("{}m {:02}s", seconds / 60, seconds % 60),
        3600..86400 => format!("{}h {:02}m", seconds / 3600, seconds / 60 % 60),
        _ => format!("{}d {:02}h", seconds / 86400, seconds / 3600 % 24),
    }
}

/// A time in a sentence: `2026-02-01 10:30:05 UTC`.
pub(super) fn format_utc_time(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// A time in a table: `2026-02-01 10:30`.
pub(super) fn format_to_minute(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M").to_string()
}

/// Objects per second: `8,123/s`, and with a decimal below ten.
pub fn rate(per_second: f64) -> String {
    if per_second < 10.0 {
        return format!("{per_second:.1}/s");
    }
    format!("{}/s", grouped(per_second.round() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_use_the_next_unit_from_a_thousand_on() {
        let cases = [
            (0, "0 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (999_949, "999.9 kB"),
            (999_950, "1.0 MB"),
            (1_200_000_000, "1.2 GB"),
            (u64::MAX, "18.4 EB"),
        ];
        for (number, text) in cases {
            assert_eq!(bytes(number), text);
        }
    }

    #[test]
    fn durations_show_two_units() {
        let cases = [
            (340, "340ms"),
            (9_999, "9s"),
            (125_000, "2m 05s"),
            (3_720_000, "1h 02m"),
            (273_600_000, "3d 04h"),
        ];
        for (millis, text) in cases {
            assert_eq!(duration(Duration::from_millis(millis)), text);
        }
    }

    #[test]
    fn slow_rates_keep_a_decimal() {
        assert_eq!(rate(3.24), "3.2/s");
        assert_eq!(rate(8123.4), "8,123/s");
        assert_eq!(rate(0.0), "0.0/s");
    }
}
