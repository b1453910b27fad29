//! The data type for a column that no property declares. It holds every value of the column exactly.

use crate::format::parquet::NonJsonValue;
use crate::format::values::cells::ValueOrigin;
use crate::format::values::dates;
use crate::format::values::json::elements_of;

/// The data type that fits all values of a column so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DataTypeGuess {
    /// There was no value yet.
    Any,
    One(&'static str),
    /// The values are lists. The type of the elements is unknown while all lists are empty.
    List(Option<&'static str>),
    /// The values are objects or of several types, so the user has to declare the property.
    Nothing,
}

impl DataTypeGuess {
    /// Widens the guess so that it also fits this value.
    pub fn widen_to_fit(&mut self, json: &str, origin: ValueOrigin) {
        if *self != DataTypeGuess::Nothing {
            *self = self.common_type_with(DataTypeGuess::of(json, origin));
        }
    }

    fn of(json: &str, origin: ValueOrigin) -> Self {
        if !json.starts_with('[') {
            return DataTypeGuess::of_element(json, origin);
        }
        let elements = elements_of(json).into_iter().flatten();
        match elements
            .map(|it| DataTypeGuess::of_element(it, origin))
            .fold(DataTypeGuess::Any, DataTypeGuess::common_type_with)
        {
            DataTypeGuess::Any => DataTypeGuess::List(None),
            DataTypeGuess::One(name) if name != "blob" => DataTypeGuess::List(Some(name)),
            _ => DataTypeGuess::Nothing,
        }
    }

    fn of_element(json: &str, origin: ValueOrigin) -> Self {
        let is_date = |text| dates::normalize(text).is_some_and(|it| it.text == text);
        DataTypeGuess::One(match json.as_bytes().first() {
            None | Some(b'n') => return DataTypeGuess::Any,
            // A cell such as `007` would not survive as a number.
            _ if matches!(origin, ValueOrigin::Text(_)) => "text",
            Some(b'"') if is_date(json.trim_matches('"')) => "date",
            Some(b'"') => "text",
            Some(b't' | b'f') => "boolean",
            Some(b'[' | b'{') if origin != ValueOrigin::Parquet => return DataTypeGuess::Nothing,
            Some(b'[' | b'{') => match NonJsonValue::parse(json) {
                Some(NonJsonValue::Bytes(_)) => "blob",
                Some(NonJsonValue::Uuid(_)) => "uuid",
                Some(NonJsonValue::Day(_)) => "date",
                Some(NonJsonValue::F32(_) | NonJsonValue::F64(_)) => {
                    return DataTypeGuess::List(Some("number"));
                }
                Some(NonJsonValue::Unreadable(_)) | None => return DataTypeGuess::Nothing,
            },
            Some(_) if json.parse::<i64>().is_ok() => "int",
            Some(_) => "number",
        })
    }

    /// The narrowest type that fits the values of both guesses; `Nothing` if no type does.
    pub fn common_type_with(self, other: DataTypeGuess) -> Self {
        let wider = |one: &'static str, two: &'static str| match (one.min(two), one.max(two)) {
            ("int", "number") => Some("number"),
            ("date", "text") => Some("text"),
            _ => (one == two).then_some(one),
        };
        match (self, other) {
            (DataTypeGuess::Any, it) | (it, DataTypeGuess::Any) => it,
            (DataTypeGuess::One(one), DataTypeGuess::One(two)) => {
                wider(one, two).map_or(DataTypeGuess::Nothing, DataTypeGuess::One)
            }
            (DataTypeGuess::List(Some(one)), DataTypeGuess::List(Some(two))) => {
                wider(one, two).map_or(DataTypeGuess::Nothing, |it| DataTypeGuess::List(Some(it)))
            }
            (DataTypeGuess::List(one), DataTypeGuess::List(two)) => {
                DataTypeGuess::List(one.or(two))
            }
            _ => DataTypeGuess::Nothing,
        }
    }

    /// The type as a definition spells it.
    pub fn data_type(self) -> Option<String> {
        match self {
            DataTypeGuess::One(name) => Some(name.to_owned()),
            DataTypeGuess::List(name) => Some(format!("{}[]", name.unwrap_or("text"))),
            DataTypeGuess::Any | DataTypeGuess::Nothing => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_holds_every_value_and_not_only_the_first() {
        for (values, expected) in [
            ("1 null 2", Some("int")),
            ("1 2.5", Some("number")),
            ("true", Some("boolean")),
            (r#""2024-03-05T10:30:00Z""#, Some("date")),
            (r#""2024-03-05T10:30:00Z" "soon""#, Some("text")),
            (r#""2024-03-05""#, Some("text")),
            ("[] [1] [2,0.5]", Some("number[]")),
            (r#"1 "a""#, None),
            ("1 [1]", None),
            ("[[1]]", None),
            ("{}", None),
            ("null", None),
        ] {
            let mut guess = DataTypeGuess::Any;
            values
                .split(' ')
                .for_each(|it| guess.widen_to_fit(it, ValueOrigin::Json));
            assert_eq!(guess.data_type().as_deref(), expected, "{values}");
        }
    }
}
