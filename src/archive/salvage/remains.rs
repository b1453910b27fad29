//! Reads what is left of damaged blocks: whole lines, or the rows of a Parquet file before the damage.
//!
//! A compressed block consists of frames with a checksum each, so only the damaged frame leaves doubts. No checksum
//! covers the lines of that frame, or those of a plain block: each of them is checked as far as the format allows.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::value::RawValue;

use crate::archive::formats::folder_layout_of;
use crate::archive::header::Header;
use crate::archive::layout::{Location, UnitPage, page_from_lines};
use crate::archive::trailer::Frame;
use crate::error::Result;
use crate::format::{Codec, Digester, Framing, LineWriter, Lines, Shape, Vectors, decode_damaged};
use crate::model::{Definition, Key};
use crate::pipe::{Budget, Buffers, Walk as _};
use crate::storage::none_if_not_found;

/// The maximum size of a block that this program writes, in bytes, stored or as text.
pub(super) const MAX_BLOCK_BYTES: usize = 256 << 20;

/// The members that an object in an archive can have.
const OBJECT_MEMBER_NAMES: [&str; 8] = [
    "id",
    "class",
    "properties",
    "vector",
    "vectors",
    "tenant",
    "creationTimeUnix",
    "lastUpdateTimeUnix",
];

/// The objects that a salvage has recovered from one block of a damaged archive.
#[derive(Default)]
pub(super) struct RecoveredBlock {
    pub objects: Vec<UnitPage>,
    /// The number of objects that no checksum covers.
    pub unchecked: u64,
}

impl RecoveredBlock {
    /// A block with a correct checksum.
    pub fn intact(objects: Vec<UnitPage>) -> Self {
        RecoveredBlock {
            objects,
            unchecked: 0,
        }
    }

    /// The number of objects.
    pub fn count(&self) -> u64 {
        self.objects.iter().map(UnitPage::len).sum()
    }
}

/// Reads damaged blocks of one archive.
pub(super) struct DamagedBlockReader {
    header: Header,
    codec: Codec,
    class: String,
    /// The names of the defined properties.
    properties: BTreeSet<String>,
    digester: Digester,
}

/// An object that was found in a damaged block.
struct RecoveredObject {
    line: String,
    key: Key,
    is_checked: bool,
    /// The object's properties that the definition lacks.
    undefined: Vec<String>,
}

impl DamagedBlockReader {
    /// Creates a reader for the damaged blocks of an archive. `definitions` are those at the start and at the end of
    /// the backup, as far as they are known.
    pub fn of(header: &Header, definitions: &[&Definition]) -> Result<Self> {
        let mut properties = BTreeSet::new();
        for definition in definitions {
            let all = definition.properties()?.into_iter();
            properties.extend(all.map(|property| property.name));
        }
        Ok(DamagedBlockReader {
            header: header.clone(),
            codec: Codec::parse(&header.options.compression)?,
            class: serde_json::Value::from(header.collection.as_str()).to_string(),
            properties,
            digester: Digester::new(Shape::of(&header.definition)?),
        })
    }

    /// The objects that are left in the stored bytes of a block.
    pub fn read(&mut self, stored: &[u8]) -> Result<RecoveredBlock> {
        block_without_damaged_objects(&self.recover_objects(stored)?)
    }

    /// Like [`Self::read`], but sorts the objects by key. Drops objects whose key is outside the range of `frame`,
    /// because that key is damaged.
    pub fn read_sorted(&mut self, stored: &[u8], frame: &Frame) -> Result<RecoveredBlock> {
        let mut found = self.recover_objects(stored)?;
        let range = frame.first.as_ref().zip(frame.last.as_ref());
        found.retain(|it| range.is_some_and(|(first, last)| first.0 <= it.key && it.key <= last.0));
        found.sort_by(|one, two| one.key.cmp(&two.key));
        block_without_damaged_objects(&found)
    }

    fn recover_objects(&mut self, stored: &[u8]) -> Result<Vec<RecoveredObject>> {
        let mut found = Vec::new();
        if self.header.options.format == "parquet" {
            self.recover_from_parquet_rows(stored, &mut found)?
        } else {
            self.recover_from_frames(stored, &mut found)
        }
        Ok(found)
    }

    /// Decodes frame after frame. After a damaged one, the next one is found by its first bytes.
    fn recover_from_frames(&mut self, stored: &[u8], found: &mut Vec<RecoveredObject>) {
        if self.codec == Codec::None {
            return self.recover_from_lines(stored, false, found);
        }
        let mut at = 0;
        while at < stored.len() {
            if Codec::recognise(&stored[at..]) != self.codec {
                at += 1;
                continue;
            }
            let (text, length) = decode_damaged(self.codec, &stored[at..], MAX_BLOCK_BYTES);
            self.recover_from_lines(&text, length.is_some(), found);
            at += length.unwrap_or(1);
        }
    }

    /// Adds all lines that are objects. The others are damaged, or belong to the end of a document.
    fn recover_from_lines(
        &mut self,
        text: &[u8],
        is_checked: bool,
        found: &mut Vec<RecoveredObject>,
    ) {
        for line in text.split(|byte| *byte == b'\n') {
            if let Ok(line) = std::str::from_utf8(line) {
                let line = line.trim().trim_matches(',');
                found.extend(self.parse_intact_object(line, is_checked));
            }
        }
    }

    /// Parses a line as an object; `None` if the line is damaged. An unknown member name counts as damage, because its
    /// value would otherwise be dropped silently.
    fn parse_intact_object(&mut self, line: &str, is_checked: bool) -> Option<RecoveredObject> {
        if !line.starts_with("{\"") {
            return None;
        }
        let members = members_of(line)?;
        let is_known = members
            .keys()
            .all(|name| OBJECT_MEMBER_NAMES.contains(&name.as_str()));
        let class = members.get("class").map(|class| class.get());
        if !is_known || class.is_some_and(|class| class != self.class) {
            return None;
        }
        let mut undefined = Vec::new();
        if let Some(properties) = members.get("properties") {
            let names = members_of(properties.get())?.into_keys();
            undefined.extend(names.filter(|name| !self.properties.contains(name)));
        }
        let mut alone = Lines::default();
        alone.push(line).ok()?;
        // Decodes the vectors, too.
        alone.walk(&mut self.digester).ok()?;
        Some(RecoveredObject {
            line: line.to_owned(),
            key: alone.keys().pop()?,
            is_checked,
            undefined,
        })
    }

    /// Adds the rows that can be decoded, one by one, because an error discards all rows of its call.
    fn recover_from_parquet_rows(
        &mut self,
        stored: &[u8],
        found: &mut Vec<RecoveredObject>,
    ) -> Result<()> {
        let format = folder_layout_of(&self.header)?.0;
        let buffers = Buffers::default();
        let mut part = buffers.take(stored.len());
        part.extend_from_slice(stored);
        let Ok(mut rows) = format.reader(&self.header, part, &buffers) else {
            return Ok(());
        };
        let class = self.header.collection.as_str();
        let mut writer = LineWriter::new(class, Vectors::Base64, Framing::Lines);
        while let Ok(row) = rows.take(Budget::of(1, 1))
            && !row.keys.is_empty()
        {
            writer.restart();
            if row.objects.walk(&mut writer).is_ok() {
                self.recover_from_lines(writer.text(), false, found);
            }
        }
        Ok(())
    }
}

/// Builds a block from the objects that were `found`. Leaves out repeated keys, and objects without a checksum that
/// have an undeclared property name that occurs only once. Such a name is damaged: a property that was added during the
/// backup may also be undeclared, but it occurs more than once.
fn block_without_damaged_objects(found: &[RecoveredObject]) -> Result<RecoveredBlock> {
    let mut uses: BTreeMap<&str, usize> = BTreeMap::new();
    for name in found.iter().flat_map(|object| &object.undefined) {
        *uses.entry(name).or_default() += 1;
    }
    let mut lines = Lines::default();
    let mut keys = HashSet::new();
    let mut unchecked = 0;
    for object in found {
        let is_damaged = |name: &String| uses.get(name.as_str()) == Some(&1);
        if !object.is_checked && object.undefined.iter().any(is_damaged)
            || !keys.insert(&object.key)
        {
            continue;
        }
        lines.push(&object.line)?;
        unchecked += u64::from(!object.is_checked);
    }
    let objects = if lines.is_empty() {
        Vec::new()
    } else {
        vec![page_from_lines(lines, Vec::new())]
    };
    Ok(RecoveredBlock { objects, unchecked })
}

fn members_of(object: &str) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_str(object).ok()
}

/// The stored bytes of a block; fewer if its file is truncated, and none if it is missing.
pub(super) fn read_surviving_bytes(at: &Location, frame: &Frame) -> Result<Vec<u8>> {
    match frame.path.as_str() {
        "" => {
            let end = frame.offset.saturating_add(frame.length);
            read_range(at, &at.key, frame.offset..end)
        }
        path => read_range(at, &at.key_of_file(path), 0..u64::MAX),
    }
}

/// The bytes of a file in this range; none if the file is missing.
pub(super) fn read_range(at: &Location, key: &str, range: std::ops::Range<u64>) -> Result<Vec<u8>> {
    let Some(file) = none_if_not_found(at.storage.read(key))? else {
        return Ok(Vec::new());
    };
    let end = range.end.min(file.length()?);
    let length = end.saturating_sub(range.start).min(MAX_BLOCK_BYTES as u64);
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes)
}
