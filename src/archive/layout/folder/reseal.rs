//! Writes new checksums for a folder whose files were edited on purpose.

use super::manifest::{read_archive_file, write_metadata_and_manifest};
use super::part_format::PartFormat;
use super::parts::{has_part_file_name, list_file_lengths};
use crate::archive::header::{Contents, Header};
use crate::archive::layout::{Location, Sealed};
use crate::archive::trailer::{Ending, Frame, KeyText, Trailer};
use crate::error::{Error, Kind, Result};
use crate::format::{Digester, Shape, Tallies};
use crate::pipe::{Budget, Buffers};

const PAGE_BUDGET: Budget = Budget::of(1000, 2 << 20);

/// Reads every part and writes a new manifest. `header` and `ending` come from the current files.
pub(super) fn reseal(
    format: &dyn PartFormat,
    at: &Location,
    header: &Header,
    ending: &Ending,
) -> Result<Sealed> {
    let mut tallies = Tallies::default();
    let mut frames = Vec::new();
    for path in list_file_lengths(at, format.folder())?.into_keys() {
        let frame = tally_and_checksum_part(format, at, &path, header, &mut tallies);
        if !has_part_file_name(&path) && !frame.as_ref().is_ok_and(|frame| frame.count > 0) {
            continue;
        }
        frames.push(frame.map_err(|error| error.within(path))?);
    }
    let mut sealed = header.without_final_fields();
    sealed.finished = header.finished;
    sealed.resumed = header.resumed;
    if header.contents == Contents::Full {
        sealed.object_count = tallies.count();
    }
    let schema = sealed.definition.text().as_bytes();
    at.storage.put(&at.key_of_file("schema.json"), schema)?;
    write_metadata_and_manifest(at, &sealed, &Trailer::of(tallies, frames, ending, true))
}

/// Reads a part, adds its objects to `tallies`, and returns its new entry for the table of contents.
fn tally_and_checksum_part(
    format: &dyn PartFormat,
    at: &Location,
    path: &str,
    header: &Header,
    tallies: &mut Tallies,
) -> Result<Frame> {
    let bytes = read_archive_file(at, path)?;
    let file = Frame::of_file(path.to_owned(), &bytes);
    let buffers = Buffers::default();
    let mut stored = buffers.take(0);
    *stored = bytes;
    let mut reader = format.reader_for_edited_part(header, stored, &buffers)?;
    let mut digester = Digester::new(Shape::of(&header.definition)?);
    let mut count = 0;
    let mut first = None;
    let mut last = None;
    loop {
        let taken = reader.take(PAGE_BUDGET)?;
        if let Some(other) = taken.unreadable.first() {
            let message = format!("object {}: {}", other.key, other.reason);
            return Err(Error::new(Kind::Incompatible, message));
        }
        if taken.keys.is_empty() {
            break;
        }
        taken.objects.walk(&mut digester)?;
        count += taken.len();
        first = first.or_else(|| taken.keys.first().cloned().map(KeyText));
        last = taken.keys.into_iter().next_back().map(KeyText);
    }
    tallies.merge(digester.take().list());
    Ok(Frame {
        count,
        first,
        last,
        ..file
    })
}
