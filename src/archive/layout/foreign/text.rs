//! Takes one object after another out of a list in a JSON text.

use std::io::Read;

use super::convert::Row;
use crate::error::{Error, Result};
use crate::format::{Scanner, damaged};

pub(super) type JsonScanner = Scanner<Box<dyn Read + Send>>;

/// How a list of objects is written in JSON: as an array, as a map, or one object after another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListShape {
    Array,
    /// A JSON object with one member for each object of the list.
    Map,
    /// One object after another, without brackets around them.
    Lines,
}

/// Reads the next object of a list into `row`, with its member name if the list is a map. `done` is the number of
/// objects read before. Returns false at the end of the list.
pub(super) fn next_object(
    text: &mut JsonScanner,
    shape: ListShape,
    done: u64,
    row: &mut Row,
) -> Result<bool> {
    let end = match shape {
        ListShape::Array => Some(b']'),
        ListShape::Map => Some(b'}'),
        ListShape::Lines => None,
    };
    let next = text.peek_token()?;
    if next == end {
        if let Some(end) = end {
            text.token(end)?;
        }
        return Ok(false);
    }
    if done > 0 && shape != ListShape::Lines {
        text.token(b',')?;
    }
    row.number = done + 1;
    row.name.clear();
    if shape == ListShape::Map {
        row.name = read_member_name(text)?;
    }
    let mut bytes = std::mem::take(&mut row.text).into_bytes();
    text.value(&mut bytes)?;
    row.text = String::from_utf8(bytes).map_err(|cause| {
        damaged(format!("object {} is not UTF-8", done + 1))
            .with_hint("save the file as UTF-8")
            .with_cause(cause.utf8_error())
    })?;
    Ok(true)
}

/// Reads the name of the next member, and skips the colon after it.
pub(super) fn read_member_name(text: &mut JsonScanner) -> Result<String> {
    let name = text.text()?;
    let name =
        serde_json::from_str(&name).map_err(|cause| invalid_json_error(cause, text.position()))?;
    text.token(b':')?;
    Ok(name)
}

pub(super) fn invalid_json_error(cause: serde_json::Error, at: u64) -> Error {
    damaged(format!("the document is invalid near byte {at}: {cause}")).with_cause(cause)
}
