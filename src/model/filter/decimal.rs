//! Decimal numbers, compared exactly. As f64, 9007199254740993 and 9007199254740992 would be equal.

use std::cmp::Ordering;

/// The number 0.`digits` × 10^`point`, with its sign.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Decimal {
    is_negative: bool,
    /// ASCII digits without zeros at either end; empty for zero.
    digits: Vec<u8>,
    point: i64,
}

impl Decimal {
    /// Parses a number as JSON writes it; `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix('-').unwrap_or(text);
        let (mantissa, exponent) = match rest.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<i64>().ok()?),
            None => (rest, 0),
        };
        let (whole, fraction) = match mantissa.split_once('.') {
            Some((_, "")) => return None,
            Some(parts) => parts,
            None => (mantissa, ""),
        };
        let all = [whole.as_bytes(), fraction.as_bytes()].concat();
        if whole.is_empty() || !all.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let is_other = |digit: &u8| *digit != b'0';
        let (Some(first), Some(last)) = (
            all.iter().position(is_other),
            all.iter().rposition(is_other),
        ) else {
            return Some(Decimal {
                is_negative: false,
                digits: Vec::new(),
                point: 0,
            });
        };
        Some(Decimal {
            is_negative: rest.len() < text.len(),
            digits: all[first..=last].to_vec(),
            point: exponent.checked_add(whole.len() as i64 - first as i64)?,
        })
    }

    /// -1, 0 or 1.
    fn sign(&self) -> i8 {
        match (self.digits.is_empty(), self.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        }
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let size = || (self.point, &self.digits).cmp(&(other.point, &other.digits));
        self.sign().cmp(&other.sign()).then_with(|| {
            if self.is_negative {
                size().reverse()
            } else {
                size()
            }
        })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> Decimal {
        Decimal::parse(text).unwrap_or_else(|| panic!("{text}"))
    }

    #[test]
    fn numbers_are_compared_exactly() {
        let ordered = [
            "-1e400",
            "-9007199254740993",
            "-9007199254740992",
            "-1.5",
            "-0.1",
            "0",
            "1e-400",
            "0.1",
            "0.10000000000000000001",
            "2",
            "10",
            "9007199254740992",
            "9007199254740993",
            "1e400",
        ];
        for (one, two) in ordered.iter().zip(&ordered[1..]) {
            assert!(decimal(one) < decimal(two), "{one} and {two}");
        }
        for (one, two) in [
            ("1e3", "1000"),
            ("1000", "1000.00"),
            ("-0", "0e7"),
            ("0.5", "5E-1"),
            ("9223372036854776000", "9.223372036854776e+18"),
        ] {
            assert_eq!(decimal(one), decimal(two));
            assert_eq!(decimal(one).cmp(&decimal(two)), Ordering::Equal);
        }
    }

    #[test]
    fn other_texts_are_no_numbers() {
        for text in [
            "",
            "-",
            "1.",
            ".5",
            "1e",
            "1e99999999999999999999",
            "0x1",
            "1_0",
            "NaN",
            "--1",
            "1 ",
        ] {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }
}
