//! Counts for people: `1 object`, `41,300 objects`. All messages use these functions.

/// `41300` as `41,300`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1` and "object" as `1 object`, `41300` as `41,300 objects`.
pub fn counted(number: u64, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", grouped(number))
}

/// `1 retry` or `6 retries`.
pub(crate) fn retries(count: u64) -> String {
    let noun = if count == 1 { "retry" } else { "retries" };
    format!("{} {noun}", grouped(count))
}

/// `900 of 2,000 objects`, or `900 objects` if the total is unknown or has turned out too low.
pub fn counted_of(number: u64, total: Option<u64>, noun: &str) -> String {
    match total.filter(|total| number <= *total) {
        Some(total) => format!("{} of {}", grouped(number), counted(total, noun)),
        None => counted(number, noun),
    }
}

/// The first names, and their number if there are more.
pub fn some_of(names: &[&str]) -> String {
    match names.len() {
        0..=10 => names.join(", "),
        count => format!("{}, … ({count} in all)", names[..10].join(", ")),
    }
}

/// Joins the names of a job's collections or archives; of four or more, only the first and the last are shown. The
/// caller adds the opening and the closing backtick.
pub(crate) fn join_names_for_display(names: &[&str]) -> String {
    match names {
        [first, _, _, .., last] => format!("{first}`, … `{last}"),
        _ => names.join("`, `"),
    }
}

/// True if [`join_names_for_display`] has left names out of this text.
pub(crate) fn omits_names(joined: &str) -> bool {
    joined.contains('…')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_grouped_in_threes() {
        let cases = [
            (0, "0"),
            (999, "999"),
            (1000, "1,000"),
            (41300, "41,300"),
            (1234567, "1,234,567"),
        ];
        for (number, text) in cases {
            assert_eq!(grouped(number), text);
        }
        assert_eq!(grouped(u64::MAX), "18,446,744,073,709,551,615");
    }

    #[test]
    fn one_is_singular() {
        assert_eq!(counted(1, "object"), "1 object");
        assert_eq!(counted(0, "object"), "0 objects");
        assert_eq!(counted_of(1, Some(2), "object"), "1 of 2 objects");
        assert_eq!(counted_of(1, None, "object"), "1 object");
        assert_eq!(counted_of(3, Some(2), "object"), "3 objects");
    }
}
