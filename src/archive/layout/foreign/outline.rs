//! Where the objects lie in a JSON text, found by reading it once in constant memory.
//!
//! Objects stand in lists: an array, an object that has them by id, or the text itself with one object after another. A
//! list may lie below other names, such as `data.Get.Article`.

use serde::de::IgnoredAny;
use serde_json::Value;

use super::convert::{Converter, Raw};
use super::findings::Findings;
use super::source::{Source, Text};
use crate::error::{Error, Kind, Result};
use crate::format::Scanner;

/// Lists are looked for below this number of names.
const MAX_DEPTH: usize = 4;
/// A file begins with an object that is no longer than this if it has one object after another.
const LONGEST_FIRST: u64 = 16 << 20;
/// Members that documents of ours have beside the objects.
const OWN_MEMBERS: [&str; 8] = [
    "tenants",
    "aliases",
    "notes",
    "lost",
    "doubts",
    "definition_at_end",
    "other_tenants",
    "integrity",
];

/// What programs call the list of their objects.
pub(super) const LISTS: [&str; 9] = [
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

/// How the objects of a list stand one after another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Array,
    /// An object with one member each.
    Map,
    /// Without anything around them.
    Lines,
}

/// Where a list lies.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    /// Where its first object begins, in bytes of text.
    pub start: u64,
    pub shape: Shape,
    /// How many objects it has.
    pub count: u64,
}

/// A list of objects.
#[derive(Clone)]
pub(super) struct List {
    /// The names that lead to it; none if it is the whole file.
    pub path: Vec<String>,
    pub place: Place,
    pub findings: Findings,
}

/// What a JSON text holds.
#[derive(Clone, Default)]
pub(super) struct Outline {
    pub metadata: Option<String>,
    pub schema: Option<String>,
    /// The collection that the document names.
    pub class: Option<String>,
    pub stated_count: Option<u64>,
    pub has_seal: bool,
    pub lists: Vec<List>,
    /// What [`OWN_MEMBERS`] names.
    pub others: serde_json::Map<String, Value>,
    /// Members that hold neither objects nor anything else that is known.
    pub unknown: Vec<String>,
    /// Members that were skipped although objects may be in them.
    pub skipped: Vec<String>,
}

impl Outline {
    /// Reads the whole text.
    pub fn of(source: &Source, converter: &Converter) -> Result<Self> {
        let mut outline = Outline::default();
        let mut text = source.open()?;
        if source.is_table() || is_one_after_another(source)? {
            let (start, path) = (text.position(), Vec::new());
            outline.take_list(&mut text, (start, Shape::Lines), path, converter)?;
        } else if text.peek_token()? == Some(b'[') {
            outline.descend(&mut text, Vec::new(), converter)?;
        } else {
            each_member(&mut text, |text, name| {
                outline.take_member(text, name, converter)
            })?;
        }
        match text.peek_token()? {
            Some(byte) => Err(text.unexpected(Some(byte))),
            None => Ok(outline),
        }
    }

    fn take_member(&mut self, text: &mut Text, name: &str, converter: &Converter) -> Result<()> {
        let is_known = OWN_MEMBERS.contains(&name);
        match name {
            "metadata" => once(&mut self.metadata, text),
            "schema" | "classes" => {
                once(&mut self.schema, text)?;
                if name == "classes" {
                    self.schema = self
                        .schema
                        .take()
                        .map(|all| format!("{{\"classes\":{all}}}"));
                }
                Ok(())
            }
            _ if !is_known && matches!(text.peek_token()?, Some(b'{' | b'[')) && name != "seal" => {
                let is_twice = self.lists.iter().any(|list| list.path == [name]);
                match is_twice {
                    true => Err(twice(name)),
                    false => self.descend(text, vec![name.to_owned()], converter),
                }
            }
            _ => self.take_plain(text, name),
        }
    }

    fn take_plain(&mut self, text: &mut Text, name: &str) -> Result<()> {
        self.has_seal |= name == "seal";
        let value = checked_text(text)?;
        match name {
            "object_count" | "totalResults" => self.stated_count = value.parse().ok(),
            "class" | "collection" => self.class = serde_json::from_str(&value).ok(),
            name if OWN_MEMBERS.contains(&name) && name != "integrity" => {
                let value = serde_json::from_str(&value);
                let value = value.map_err(|cause| not_json(cause, text.position()))?;
                self.others.insert(name.to_owned(), value);
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes an array or an object, and the lists of objects in it.
    fn descend(&mut self, text: &mut Text, path: Vec<String>, converter: &Converter) -> Result<()> {
        if text.peek_token()? == Some(b'[') {
            text.token(b'[')?;
            return match text.peek_token()? {
                Some(b'{' | b']') => {
                    let at = (text.position(), Shape::Array);
                    self.take_list(text, at, path, converter)
                }
                _ => {
                    self.unknown
                        .push(format!("`{}` (a list, not of objects)", path.join(".")));
                    let is_for_objects = path
                        .first()
                        .is_some_and(|name| LISTS.contains(&name.as_str()));
                    if skip_array(text)? || is_for_objects {
                        self.skipped.push(format!("`{}`", path.join(".")));
                    }
                    Ok(())
                }
            };
        }
        if path.len() > MAX_DEPTH {
            self.skipped.push(format!("`{}`", path.join(".")));
            return text.value(&mut Vec::new());
        }
        text.token(b'{')?;
        text.peek_token()?;
        let start = text.position();
        if text.peek_token()? == Some(b'}') {
            return self.take_list(text, (start, Shape::Map), path, converter);
        }
        let mut name = member_name(text)?;
        // GraphQL replies have their lists below `data.Get`.
        if text.peek_token()? == Some(b'{') && name != "Get" {
            let mut list = List::new((start, Shape::Map), path);
            let object = text.text()?;
            list.add(converter, &object, Some(&name));
            return self.finish_list(text, list, converter);
        }
        loop {
            match text.peek_token()? {
                Some(b'{' | b'[') => {
                    let below = path.iter().cloned().chain([name]).collect();
                    self.descend(text, below, converter)?;
                }
                _ => drop(checked_text(text)?),
            }
            if text.peek_token()? != Some(b',') {
                return text.token(b'}');
            }
            text.token(b',')?;
            name = member_name(text)?;
        }
    }

    fn take_list(
        &mut self,
        text: &mut Text,
        at: (u64, Shape),
        path: Vec<String>,
        converter: &Converter,
    ) -> Result<()> {
        self.finish_list(text, List::new(at, path), converter)
    }

    fn finish_list(
        &mut self,
        text: &mut Text,
        mut list: List,
        converter: &Converter,
    ) -> Result<()> {
        let (mut name, mut object) = (String::new(), String::new());
        let shape = list.place.shape;
        while next_object(text, shape, list.place.count == 0, (&mut name, &mut object))? {
            let name = (shape == Shape::Map).then_some(name.as_str());
            list.add(converter, &object, name);
        }
        self.lists.push(list);
        Ok(())
    }
}

impl List {
    fn new((start, shape): (u64, Shape), path: Vec<String>) -> Self {
        List {
            path,
            place: Place {
                start,
                shape,
                count: 0,
            },
            findings: Findings::default(),
        }
    }

    fn add(&mut self, converter: &Converter, text: &str, name: Option<&str>) {
        self.findings.add(converter, Raw { text, name });
        self.place.count += 1;
    }
}

/// Takes the next object of a list, and its name if it has one; false at the end.
pub(super) fn next_object(
    text: &mut Text,
    shape: Shape,
    is_first: bool,
    (name, object): (&mut String, &mut String),
) -> Result<bool> {
    let end = match shape {
        Shape::Array => Some(b']'),
        Shape::Map => Some(b'}'),
        Shape::Lines => None,
    };
    let next = text.peek_token()?;
    if next == end {
        if let Some(end) = end {
            text.token(end)?;
        }
        return Ok(false);
    }
    if !is_first && shape != Shape::Lines {
        text.token(b',')?;
    }
    if shape == Shape::Map {
        *name = member_name(text)?;
    }
    let mut bytes = std::mem::take(object).into_bytes();
    text.value(&mut bytes)?;
    *object = String::from_utf8(bytes).map_err(|cause| {
        Error::new(Kind::Difference, "an object is not UTF-8").with_cause(cause)
    })?;
    Ok(true)
}

/// True if the file is one object after another, or a single one, and not a document that holds them.
fn is_one_after_another(source: &Source) -> Result<bool> {
    let is_document = |names: &[String]| {
        let mut names = names.iter();
        names.any(|name| ["schema", "objects", "classes"].contains(&name.as_str()))
    };
    // Most documents show it at once, and need not be read to their end.
    if is_document(&top_names(source.open_beginning(64 << 10)?)) {
        return Ok(false);
    }
    let mut text = source.open_beginning(LONGEST_FIRST)?;
    if text.peek_token()? != Some(b'{') {
        return Ok(false);
    }
    // Whatever is wrong with the text is found by those who read it.
    let Ok(first) = text.text() else {
        return Ok(false);
    };
    let names = top_names(Scanner::new(first.as_bytes()));
    let has = |wanted: &[&str]| names.iter().any(|name| wanted.contains(&name.as_str()));
    let is_object = has(&["id", "uuid", "_additional"]) && !has(&LISTS);
    Ok(!is_document(&names) && (is_object || matches!(text.peek_token(), Ok(Some(b'{')))))
}

/// The names of an object's members; what cannot be read has none.
fn top_names(mut text: Scanner<impl std::io::Read>) -> Vec<String> {
    let mut names = Vec::new();
    let mut read = || -> Result<()> {
        text.token(b'{')?;
        loop {
            let name = text.text()?;
            names.push(serde_json::from_str(&name).unwrap_or(name));
            text.token(b':')?;
            text.value(&mut Vec::new())?;
            text.token(b',')?;
        }
    };
    // It ends at the closing brace at the latest.
    let _ = read();
    names
}

fn each_member(text: &mut Text, mut take: impl FnMut(&mut Text, &str) -> Result<()>) -> Result<()> {
    text.token(b'{')?;
    if text.peek_token()? == Some(b'}') {
        return text.token(b'}');
    }
    loop {
        let name = member_name(text)?;
        take(text, &name)?;
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b'}'),
        }
    }
}

/// The name of the next member, with the colon behind it.
fn member_name(text: &mut Text) -> Result<String> {
    let name = text.text()?;
    let name = serde_json::from_str(&name).map_err(|cause| not_json(cause, text.position()))?;
    text.token(b':')?;
    Ok(name)
}

/// Skips the rest of an array. Returns true if objects may be in it.
fn skip_array(text: &mut Text) -> Result<bool> {
    let (mut value, mut has_objects) = (Vec::new(), false);
    loop {
        text.value(&mut value)?;
        has_objects |= value.contains(&b'{') && value.contains(&b':');
        match text.peek_token()? {
            Some(b',') => text.token(b',')?,
            _ => return text.token(b']').map(|()| has_objects),
        }
    }
}

/// The next value, which must be JSON.
fn checked_text(text: &mut Text) -> Result<String> {
    let value = text.text()?;
    let _: IgnoredAny =
        serde_json::from_str(&value).map_err(|cause| not_json(cause, text.position()))?;
    Ok(value)
}

fn once(slot: &mut Option<String>, text: &mut Text) -> Result<()> {
    match slot.replace(checked_text(text)?) {
        Some(_) => Err(twice("metadata` or `schema")),
        None => Ok(()),
    }
}

fn twice(name: &str) -> Error {
    Error::new(Kind::Difference, format!("the document has `{name}` twice"))
}

fn not_json(cause: serde_json::Error, at: u64) -> Error {
    Error::new(
        Kind::Difference,
        format!("the document is invalid near byte {at}: {cause}"),
    )
    .with_cause(cause)
}
