//! The text of JSON values: members in their order, and what a value looks like.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::error::{Error, Kind, Result};
use crate::model::ObjectId;
use crate::pipe::decode_vector;

/// The names of the metadata that Weaviate's Python client returns beside the properties of an object.
const PYTHON_CLIENT_METADATA_NAMES: [&str; 8] = [
    "creation_time",
    "last_update_time",
    "distance",
    "certainty",
    "score",
    "explain_score",
    "is_consistent",
    "rerank_score",
];

/// The maximum number of columns of a table, or of top-level members of a row in a JSON file.
pub(crate) const MAX_COLUMNS: usize = 10_000;
/// The maximum number of elements of one list, or of members of one object, wherever it is nested.
const MAX_ELEMENTS: usize = 4_000_000;

pub(crate) type RawJsonMember<'a> = (Cow<'a, str>, &'a str);

/// A JSON object that is written member by member.
#[derive(Default)]
pub(crate) struct JsonObjectWriter(String);

impl JsonObjectWriter {
    pub fn add_raw_member(&mut self, name: &str, value: Option<&str>) {
        let Some(value) = value else { return };
        self.0.push(if self.0.is_empty() { '{' } else { ',' });
        self.0.push_str(&quoted(name));
        self.0.push(':');
        self.0.push_str(value);
    }

    pub fn add_string_member(&mut self, name: &str, value: &str) {
        self.add_raw_member(name, Some(&quoted(value)));
    }

    pub fn close(mut self) -> String {
        if self.0.is_empty() {
            self.0.push('{');
        }
        self.0.push('}');
        self.0
    }
}

pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

pub(crate) fn too_many_columns_error() -> Error {
    let message = format!("a row has more than {MAX_COLUMNS} columns");
    Error::new(Kind::Incompatible, message)
}

/// Lists the first 30 names in backticks for a message, followed by "others" if there are more.
pub(crate) fn list_first_names_for_message<'a>(
    names: impl ExactSizeIterator<Item = &'a String>,
) -> String {
    const MAX_LISTED_NAMES: usize = 30;
    let others = (names.len() > MAX_LISTED_NAMES).then(|| "others".to_owned());
    let names = names
        .take(MAX_LISTED_NAMES)
        .map(|name| format!("`{}`", short_excerpt(name)));
    names.chain(others).collect::<Vec<_>>().join(", ")
}

/// The members of a JSON object, in order.
pub(crate) fn members_of(text: &str) -> Result<Vec<RawJsonMember<'_>>> {
    members_or_elements(text, '{', "an object")
}

/// The elements of a JSON list.
pub(crate) fn elements_of(text: &str) -> Result<Vec<&str>> {
    let parts = members_or_elements(text, '[', "a list")?;
    Ok(parts.into_iter().map(|(_, value)| value).collect())
}

fn members_or_elements<'t>(
    text: &'t str,
    start: char,
    what: &str,
) -> Result<Vec<RawJsonMember<'t>>> {
    fn push<'a, E: serde::de::Error>(
        all: &mut Vec<RawJsonMember<'a>>,
        part: RawJsonMember<'a>,
    ) -> Result<(), E> {
        all.push(part);
        if all.len() > MAX_ELEMENTS {
            Err(E::custom(format_args!(
                "it has more than {MAX_ELEMENTS} values"
            )))
        } else {
            Ok(())
        }
    }

    struct MemberList<'a>(Vec<RawJsonMember<'a>>);

    impl<'de: 'a, 'a> Deserialize<'de> for MemberList<'a> {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            struct MemberListVisitor;
            impl<'de> Visitor<'de> for MemberListVisitor {
                type Value = Vec<RawJsonMember<'de>>;

                fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    f.write_str("an object")
                }

                fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                    let mut all = Vec::new();
                    while let Some((Name(name), value)) =
                        map.next_entry::<Name<'de>, &'de RawValue>()?
                    {
                        push(&mut all, (name, value.get()))?;
                    }
                    Ok(all)
                }

                fn visit_seq<A: SeqAccess<'de>>(
                    self,
                    mut list: A,
                ) -> Result<Self::Value, A::Error> {
                    let mut all = Vec::new();
                    while let Some(value) = list.next_element::<&'de RawValue>()? {
                        push(&mut all, ("".into(), value.get()))?;
                    }
                    Ok(all)
                }
            }
            deserializer
                .deserialize_any(MemberListVisitor)
                .map(MemberList)
        }
    }

    #[derive(serde::Deserialize)]
    struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

    if !text.trim_start().starts_with(start) {
        return Err(Error::new(Kind::Difference, format!("it is not {what}")));
    }
    let MemberList(all) = serde_json::from_str(text).map_err(|cause| {
        Error::new(Kind::Difference, format!("it is not {what}: {cause}")).with_cause(cause)
    })?;
    Ok(all)
}

/// Splits a JSON object of named vectors into names and JSON values, and leaves out the vectors that are null.
pub(crate) fn vectors_by_name(value: &str) -> Result<Vec<RawJsonMember<'_>>> {
    if value == "null" {
        return Ok(Vec::new());
    }
    let mut vectors = members_of(value)?;
    vectors.retain(|(_, vector)| *vector != "null");
    Ok(vectors)
}

pub(crate) fn is_uuid(value: &str) -> bool {
    let text = value
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    text.is_some_and(|text| ObjectId::parse(text).is_ok())
}

/// True if the JSON value is an object that maps names to vectors. `{"f32":…}` is a single vector instead.
pub(crate) fn is_map_of_vectors(value: &str) -> bool {
    value.starts_with('{')
        && !members_of(value).is_ok_and(|members| {
            members
                .iter()
                .any(|(name, value)| name == "f32" && value.starts_with('"'))
        })
}

/// Returns why this JSON value is not a valid vector; `None` if no fault is found. A list without strings, nulls,
/// objects or positive exponents passes without being decoded, because decoding would take too long.
pub(crate) fn invalid_vector_reason(json: &str) -> Option<String> {
    let bytes = json.as_bytes();
    let is_large =
        memchr::memchr2_iter(b'e', b'E', bytes).any(|at| bytes.get(at + 1) != Some(&b'-'));
    let has_others = memchr::memchr3(b'"', b'n', b'{', bytes).is_some();
    if json.starts_with('[') && !is_large && !has_others {
        return None;
    }
    let error = decode_vector(json, &mut Vec::new()).err()?;
    Some(format!("its vector is invalid: {}", error.message()))
}

pub(crate) fn is_python_client_metadata(value: &str) -> bool {
    value == "null"
        || members_of(value).is_ok_and(|members| {
            members
                .iter()
                .all(|(name, _)| PYTHON_CLIENT_METADATA_NAMES.contains(&&**name))
        })
}

/// The digits of a JSON integer, which may be in quotes; `None` for any other value.
pub(crate) fn integer_digits(value: &str) -> Option<&str> {
    let digits = value.trim_matches('"');
    digits.parse::<i64>().is_ok().then_some(digits)
}

/// The content of a JSON string. Any other JSON value is returned unchanged.
pub(crate) fn unquote_if_json_string(value: &str) -> String {
    serde_json::from_str(value).unwrap_or_else(|_| value.to_owned())
}

/// The first 60 characters of a text, which are enough to identify it in a message.
pub(crate) fn short_excerpt(text: &str) -> &str {
    let end = text.char_indices().nth(60).map(|(end, _)| end);
    &text[..end.unwrap_or(text.len())]
}

/// Reduces a JSON line to its id, tenant and class, to identify an object that is not restored.
pub(crate) fn identifying_members_only(line: &str) -> Option<String> {
    let mut key = JsonObjectWriter::default();
    for (name, value) in members_of(line).ok()? {
        if matches!(&*name, "id" | "tenant" | "class") {
            key.add_raw_member(&name, Some(value));
        }
    }
    Some(key.close())
}

/// Replaces unquoted `NaN`, `Infinity` and `-Infinity`, which JSON does not allow, with `null`. Returns the new text
/// and the first word replaced; `None` if there is no such word.
pub(crate) fn replace_non_finite_with_null(text: &str) -> Option<(String, &'static str)> {
    const NON_FINITE_WORDS: [&str; 3] = ["-Infinity", "Infinity", "NaN"];
    let mut out = String::with_capacity(text.len());
    let mut first = None;
    let mut rest = text;
    let mut is_text = false;
    while let Some(letter) = rest.chars().next() {
        let bare = NON_FINITE_WORDS
            .iter()
            .find(|number| !is_text && rest.starts_with(**number));
        let length = match bare {
            Some(number) => {
                first = first.or(Some(*number));
                out.push_str("null");
                number.len()
            }
            None if is_text && letter == '\\' => {
                let escaped = rest.chars().take(2).map(char::len_utf8).sum();
                out.push_str(&rest[..escaped]);
                escaped
            }
            None => {
                is_text ^= letter == '"';
                out.push(letter);
                letter.len_utf8()
            }
        };
        rest = &rest[length..];
    }
    first.map(|first| (out, first))
}
