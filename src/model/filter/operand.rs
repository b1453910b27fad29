//! Values of a filter, with the type of the property that they are compared with.

use std::borrow::Cow;
use std::cmp::Ordering;

use jiff::fmt::temporal::Pieces;
use serde::Deserialize;

use super::decimal::Decimal;
use super::parse::Literal;
use crate::model::{DataType, ObjectId};

/// How the values of a property are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Text,
    Number,
    Boolean,
    Date,
    Id,
}

impl Order {
    /// `None` for types that can only be tested with `is null`.
    pub fn of(data_type: &DataType) -> Option<Self> {
        match data_type {
            DataType::Text => Some(Order::Text),
            DataType::Int | DataType::Number => Some(Order::Number),
            DataType::Boolean => Some(Order::Boolean),
            DataType::Date => Some(Order::Date),
            DataType::Uuid => Some(Order::Id),
            _ => None,
        }
    }

    /// The form of its values in a filter.
    pub fn example(self) -> &'static str {
        match self {
            Order::Text => "a text in quotes",
            Order::Number => "a number",
            Order::Boolean => "true or false",
            Order::Date => "a date in quotes, such as \"2026-02-01T10:30:00Z\"",
            Order::Id => "a UUID in quotes",
        }
    }
}

/// A value that others are compared with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Operand {
    Text(String),
    Number(Decimal),
    Boolean(bool),
    /// In nanoseconds since 1970.
    Date(i128),
    Id(ObjectId),
}

/// Text in JSON, borrowed if it has no escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl Operand {
    /// The literal as a value of this type; `None` if it is not one.
    pub fn of(order: Order, literal: &Literal) -> Option<Self> {
        match (order, literal) {
            (Order::Text, Literal::Text(text)) => Some(Operand::Text(text.clone())),
            (Order::Number, Literal::Number(number)) => Decimal::parse(number).map(Operand::Number),
            (Order::Boolean, Literal::Boolean(is_true)) => Some(Operand::Boolean(*is_true)),
            (Order::Date, Literal::Text(text)) => instant(text).map(Operand::Date),
            (Order::Id, Literal::Text(text)) => ObjectId::parse(text).ok().map(Operand::Id),
            _ => None,
        }
    }

    /// Reads a value of an object from its JSON text; `None` if it has another type.
    pub fn read(order: Order, json: &str) -> Option<Self> {
        match order {
            Order::Text => Some(Operand::Text(text(json)?.into_owned())),
            Order::Number => Decimal::parse(json).map(Operand::Number),
            Order::Boolean => json.parse().ok().map(Operand::Boolean),
            Order::Date => instant(&text(json)?).map(Operand::Date),
            Order::Id => ObjectId::parse(&text(json)?).ok().map(Operand::Id),
        }
    }

    /// How a value of an object, as JSON text, compares with this one. `None` if it has another type.
    pub fn compare(&self, json: &str) -> Option<Ordering> {
        match self {
            Operand::Text(own) => Some((*text(json)?).cmp(own.as_str())),
            Operand::Number(own) => Some(Decimal::parse(json)?.cmp(own)),
            Operand::Boolean(own) => match json {
                "true" => Some(true.cmp(own)),
                "false" => Some(false.cmp(own)),
                _ => None,
            },
            Operand::Date(own) => Some(instant(&text(json)?)?.cmp(own)),
            Operand::Id(own) => Some(ObjectId::parse(&text(json)?).ok()?.cmp(own)),
        }
    }
}

/// The text in a JSON string.
pub(super) fn text(json: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str(json).ok().map(|Text(text)| text)
}

/// The nanoseconds from 1970 to a date. Without a zone it is in UTC, and without a time it is midnight.
fn instant(text: &str) -> Option<i128> {
    let pieces = Pieces::parse(text).ok()?;
    let date = pieces.date();
    let time = pieces.time().unwrap_or_default();
    // jiff's timestamps end in 9999 and cannot hold every date that the server accepts.
    let days = date.duration_since(jiff::civil::date(1970, 1, 1)).as_secs() / 86_400;
    let clock = i64::from(time.hour()) * 3_600 + i64::from(time.minute()) * 60;
    let offset = pieces
        .to_numeric_offset()
        .map_or(0, jiff::tz::Offset::seconds);
    let seconds = days * 86_400 + clock + i64::from(time.second()) - i64::from(offset);
    Some(i128::from(seconds) * 1_000_000_000 + i128::from(time.subsec_nanosecond()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_compared_as_instants() {
        let at = |text: &str| instant(text).unwrap_or_else(|| panic!("{text}"));
        assert_eq!(at("1970-01-01T00:00:00Z"), 0);
        assert_eq!(at("1970-01-02"), 86_400_000_000_000);
        assert_eq!(at("1969-12-31T23:59:59.5Z"), -500_000_000);
        assert_eq!(at("2026-02-01T12:00:00+02:00"), at("2026-02-01T10:00:00Z"));
        assert_eq!(at("2026-02-01T10:00:00"), at("2026-02-01T10:00:00Z"));
        assert!(at("9999-12-31T23:59:59.999999999Z") > at("9999-12-31T23:59:59Z"));
        assert!(at("0001-01-01T00:00:00Z") < at("1000-01-01T00:00:00Z"));
        for text in ["", "today", "2026-02-30", "1770000000"] {
            assert_eq!(instant(text), None, "{text}");
        }
    }

    #[test]
    fn a_value_of_another_type_cannot_be_compared() {
        let text = |text: &str| Literal::Text(text.to_owned());
        let number = Operand::of(Order::Number, &Literal::Number("7".to_owned())).unwrap();
        assert_eq!(number.compare("7.0"), Some(Ordering::Equal));
        assert_eq!(number.compare("\"7\""), None);
        assert_eq!(Operand::of(Order::Number, &text("7")), None);
        let date = Operand::of(Order::Date, &text("2026-02-01")).unwrap();
        assert_eq!(
            date.compare("\"2026-01-31T23:00:00-02:00\""),
            Some(Ordering::Greater)
        );
        assert_eq!(date.compare("\"soon\""), None);
        let id = "00000000-0000-0000-0000-00000000000A";
        let id = Operand::of(Order::Id, &text(id)).unwrap();
        let other = "\"00000000-0000-0000-0000-00000000000a\"";
        assert_eq!(id.compare(other), Some(Ordering::Equal));
        let same = Operand::of(Order::Text, &text("é\n")).unwrap();
        assert_eq!(same.compare(r#""\u00e9\n""#), Some(Ordering::Equal));
    }
}
