//! Takes one object after another out of a list in a JSON text.

use super::convert::Row;
use super::json_text::JsonScanner;
use crate::error::Result;

/// The member names under which other programs commonly store their list of objects.
pub(super) const OBJECT_LIST_NAMES: [&str; 9] = [
    "objects",
    "data",
    "documents",
    "items",
    "records",
    "rows",
    "results",
    "entries",
    "collections",
];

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
    row.text = text.text_in(std::mem::take(&mut row.text))?;
    row.start = Some(text.last());
    Ok(true)
}

/// Reads the name of the next member, and skips the colon after it.
pub(super) fn read_member_name(text: &mut JsonScanner) -> Result<String> {
    let name = text.text()?;
    let name = text.parse_last(&name)?;
    text.token(b':')?;
    Ok(name)
}

/// Reads a JSON object, and lets `take` read the value of each member.
pub(super) fn each_member(
    text: &mut JsonScanner,
    mut take: impl FnMut(&mut JsonScanner, &str) -> Result<()>,
) -> Result<()> {
    text.token(b'{')?;
    if text.peek_token()? == Some(b'}') {
        return text.token(b'}');
    }
    loop {
        let name = read_member_name(text)?;
        take(text, &name)?;
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b'}'),
        }
    }
}

/// The hint for a broken line among JSON lines.
pub(super) const BROKEN_LINE_HINT: &str = "correct or remove that line; if the file has one object in each line, \
    the filter `jq -cR 'fromjson?'` drops all lines that are not JSON";
