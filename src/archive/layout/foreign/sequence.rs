//! Tells from the start of a JSON text whether it is one object after another, or a document that holds its objects.

use super::source::ForeignSource;
use super::text::OBJECT_LIST_NAMES;
use crate::error::Result;
use crate::format::{Scanner, none_if_malformed};

/// The maximum size in bytes of the first object in a file that has one object after another.
pub(super) const MAX_FIRST_OBJECT_BYTES: u64 = 16 << 20;

/// True if the file is one object after another, or a single one, and not a document that holds them.
pub(super) fn is_object_sequence(source: &ForeignSource) -> Result<bool> {
    // Most documents show it at once, and need not be read to their end.
    if TopLevelMembers::of(source.scan_first_bytes(64 << 10)?)?.are_of_document() {
        return Ok(false);
    }
    let mut text = source.scan_first_bytes(MAX_FIRST_OBJECT_BYTES)?;
    if text.peek_token()? != Some(b'{') {
        return Ok(false);
    }

    // The first value may be too long or wrong; those who read it find out.
    let first = none_if_malformed(text.text())?;
    let members = match &first {
        Some(first) => TopLevelMembers::of(Scanner::new(first.as_bytes()))?,
        None => TopLevelMembers::of(source.scan_first_bytes(MAX_FIRST_OBJECT_BYTES)?)?,
    };
    if members.are_of_document() {
        return Ok(false);
    }

    let is_by_columns = members.has(&["id"]) && !members.has_plain_value;
    let may_be_object = !members.has(&OBJECT_LIST_NAMES) && !is_by_columns;
    if first.is_none() {
        let is_object = may_be_object && members.has(&["id", "uuid", "properties", "vector"]);
        return Ok(is_object || source.has_jsonl_extension());
    }
    let is_object = may_be_object
        && (members.has(&["id", "uuid", "_additional"]) || source.has_jsonl_extension());
    Ok(is_object || matches!(text.peek_token(), Ok(Some(b'{'))))
}

/// The top-level members of a JSON object, up to the first syntax error.
#[derive(Default)]
struct TopLevelMembers {
    names: Vec<String>,
    /// True if a member is neither an array nor an object.
    has_plain_value: bool,
}

impl TopLevelMembers {
    fn of(mut text: Scanner<impl std::io::Read>) -> Result<Self> {
        let mut members = TopLevelMembers::default();
        let mut read = || -> Result<()> {
            text.token(b'{')?;
            loop {
                let name = text.text()?;
                members
                    .names
                    .push(serde_json::from_str(&name).unwrap_or(name));
                text.token(b':')?;
                members.has_plain_value |= !matches!(text.peek_token()?, Some(b'{' | b'['));
                text.value(&mut Vec::new())?;
                text.token(b',')?;
            }
        };
        // It ends at the closing brace at the latest.
        none_if_malformed(read())?;
        Ok(members)
    }

    fn has(&self, wanted: &[&str]) -> bool {
        self.names
            .iter()
            .any(|name| wanted.contains(&name.as_str()))
    }

    fn are_of_document(&self) -> bool {
        self.has(&["schema", "objects", "classes"])
    }
}
