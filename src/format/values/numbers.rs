//! Numbers as files spell them. The server keeps every number as f64; one that it would round is refused.

/// Every decimal number with this many digits comes back from f64 unchanged.
const F64_EXACT_DIGITS: usize = 15;

/// A finite number and the digits that it was written with.
pub(crate) struct NumberWithOriginalDigits {
    value: f64,
    /// The significant digits, without leading and trailing zeros.
    digits: String,
}

impl NumberWithOriginalDigits {
    pub fn parse(text: &str) -> Result<Self, String> {
        let value = text.parse::<f64>().map_err(|_| not_a_number_reason(text))?;
        if !value.is_finite() {
            return Err("is not a finite number, which the server cannot store".to_owned());
        }
        let digits = significant_digits(text);
        Ok(NumberWithOriginalDigits { value, digits })
    }

    /// Formats the number as a JSON float. Fails if storing it as f64 would change its digits.
    pub fn to_lossless_json_float(&self) -> Result<String, String> {
        let count = self.digits.len();
        let is_kept = count == 0
            || count <= F64_EXACT_DIGITS && self.value.is_normal()
            || self.digits == significant_digits(&format!("{:e}", self.value))
            || count < 800
                && self.digits == significant_digits(&format!("{:.*e}", count - 1, self.value));
        if is_kept {
            Ok(zmij::Buffer::new().format_finite(self.value).to_owned())
        } else {
            Err(rounding_error(self.value))
        }
    }

    /// Formats the number as a JSON integer. Fails if it is not whole, does not fit into an i64, or would be rounded
    /// when it is stored as f64.
    pub fn to_lossless_json_int(&self) -> Result<String, String> {
        if self.value.fract() != 0.0 {
            return Err("is not a whole number; declare the property as `number`".to_owned());
        }
        if self.value.abs() >= -(i64::MIN as f64) {
            return Err("is too large for `int`; declare the property as `text`".to_owned());
        }
        let exact = self.value as i64;
        let text = exact.to_string();
        if significant_digits(&text) == self.digits {
            Ok(text)
        } else {
            Err(rounding_error(exact))
        }
    }
}

/// Formats a JSON number as the server writes it over REST, so that its text does not depend on how it was read.
/// Integers and other values stay as they are.
pub(crate) fn format_number_like_server(json: &str) -> String {
    let float = json.parse::<f64>().ok();
    match float.filter(|it| it.is_finite() && json.contains(['.', 'e', 'E'])) {
        None => json.to_owned(),
        Some(value) if value.abs() >= 1e21 => format!("{value:e}").replace('e', "e+"),
        Some(value) if value != 0.0 && value.abs() < 1e-6 => format!("{value:e}"),
        Some(value) => value.to_string(),
    }
}

fn significant_digits(text: &str) -> String {
    let mantissa = text.chars().take_while(|it| !matches!(it, 'e' | 'E'));
    let digits: String = mantissa.filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}

fn rounding_error(to: impl std::fmt::Display) -> String {
    format!("would be rounded to {to} by the server; declare the property as `text` to keep it")
}

fn not_a_number_reason(text: &str) -> String {
    let is_part = |it: char| it.is_ascii_digit() || "+-.,' \u{a0}\u{202f}".contains(it);
    let advice = if !text.contains(|it: char| it.is_numeric()) {
        ""
    } else if text.chars().all(is_part) {
        "; write it with a decimal point, without a decimal comma or separators of thousands, such as 1234.5"
    } else {
        "; write it with the digits 0 to 9, without units or brackets, such as -1234.5"
    };
    format!("is not a number{advice}")
}

/// True if the point in a number such as `1.000` may separate thousands.
pub(crate) fn may_have_thousands_separator(text: &str) -> bool {
    let text = text.trim_start_matches(['-', '+']);
    text.split_once('.').is_some_and(|(whole, rest)| {
        (1..=3).contains(&whole.len())
            && !whole.starts_with('0')
            && rest.len() == 3
            && rest.bytes().all(|it| it.is_ascii_digit())
    })
}
