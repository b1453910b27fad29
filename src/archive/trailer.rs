//! The end of an archive: the table of contents, and the seal over everything.
//!
//! The seal is a blake3 hash over the header, the hash of every frame or part in order, and the table of contents, all
//! in their stored form. So it identifies every byte of the archive.

use std::io::{BufReader, Read as _};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::header::{Contents, Header, other_version_error};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::{Digest, Tallies, damaged};
use crate::job::{Receipt, TenantTally, VectorTally};
use crate::model::{Definition, Key, ObjectId, Tenant};
use crate::pipe::Selection;
use crate::printed;

/// The maximum size of a table of contents.
pub(super) const MAX_TRAILER_BYTES: usize = 1 << 30;

/// A tenant with its state, as spelled by the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantState {
    /// The tenant's name.
    pub name: String,
    /// `HOT`, `COLD`, `ACTIVE`, `INACTIVE`, `OFFLOADED`, …
    #[serde(rename = "activityStatus", default)]
    pub status: String,
}

/// What a backup records at the end of an archive in addition to the receipts: its end time, tenants, aliases and
/// notes.
#[derive(Clone, Debug, Default)]
pub struct Ending {
    /// The end of the backup; the zero time means unknown.
    pub finished: jiff::Timestamp,
    /// How often the backup was resumed.
    pub resumed: u32,
    /// The selected tenants with their states.
    pub tenants: Vec<TenantState>,
    /// The number of other tenants in the collection.
    pub other_tenants: u64,
    /// The names of the collection's aliases.
    pub aliases: Vec<String>,
    /// The definition at the end of the backup, if it changed.
    pub definition_at_end: Option<Definition>,
    /// Sentences about missing objects and changes during the backup.
    pub notes: Vec<String>,
    /// The number of objects that existed before the backup started and are missing in the archive.
    pub lost: u64,
    /// Why the archive may lack further objects, one sentence each.
    pub doubts: Vec<String>,
    /// True if somebody may have edited the objects; then their vectors are not described.
    pub is_edited: bool,
}

/// The table of contents at the end of an archive: its frames, checksums, counts, tenants and notes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trailer {
    /// The number of objects in the archive.
    pub object_count: u64,
    /// The selected tenants with their states; in archives of earlier versions every tenant.
    #[serde(default)]
    pub tenants: Vec<TenantState>,
    /// The number of other tenants in the collection.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub other_tenants: u64,
    /// The names of the collection's aliases.
    #[serde(default)]
    pub aliases: Vec<String>,
    /// The definition at the end of the backup, if it changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition_at_end: Option<Definition>,
    /// Sentences about missing objects and changes during the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The number of objects that existed before the backup started and are missing in the archive; not in older
    /// archives.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// Why the archive may lack further objects, one sentence each; not in older archives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
    /// The end of the backup; only in documents of version 1.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<String>,
    /// Checksums and counts.
    pub integrity: Integrity,
}

/// Checksums and counts of an archive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Integrity {
    /// The version of this member; 1.
    pub version: u32,
    /// The number of objects that could not be read.
    pub rejected: u64,
    /// The digest of all objects; `None` if the backup computed none.
    pub digest: Option<Hex>,
    /// Count and digest of each tenant, sorted by name; one entry without a name for a collection without tenants.
    pub tenants: Vec<TenantEntry>,
    /// The frames of a document or the parts of a folder, in order.
    pub frames: Vec<Frame>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Count and digest of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantEntry {
    /// The tenant's name; empty without tenants.
    pub tenant: Tenant,
    /// The number of objects.
    pub count: u64,
    /// The digest of the tenant's objects.
    pub digest: Option<Hex>,
    /// The dimensions of the tenant's vectors. Missing in older archives, after a reseal, and without a digest.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "without_spare_room"
    )]
    pub vectors: Option<Vec<VectorTally>>,
}

/// Deserializes a tenant's list of vector tallies without spare capacity, which would add up over many tenants.
fn without_spare_room<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Vec<VectorTally>>, D::Error> {
    Ok(Option::<Vec<VectorTally>>::deserialize(from)?
        .as_deref()
        .map(<[_]>::to_vec))
}

/// An entry of the table of contents, for one frame of a document or one part of a folder: its place, keys and
/// checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The path of a part within its folder; empty for a frame.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// The offset of a frame in its document, including the separator; 0 for a part.
    pub offset: u64,
    /// The stored length in bytes, including the separator.
    pub length: u64,
    /// The number of objects.
    pub count: u64,
    /// The first key.
    pub first: Option<KeyText>,
    /// The last key.
    pub last: Option<KeyText>,
    /// blake3 of its stored bytes.
    pub blake3: Hex,
}

/// 32 bytes in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hex(pub [u8; 32]);

impl Serialize for Hex {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl<'de> Deserialize<'de> for Hex {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let digest = Digest::parse(&text).map_err(serde::de::Error::custom)?;
        Ok(Hex(digest.0))
    }
}

/// A key as text: the id, and for a tenant a `/` and its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyText(pub Key);

impl Serialize for KeyText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for KeyText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let (id, tenant) = text.split_once('/').unwrap_or((&text, ""));
        Ok(KeyText(Key {
            tenant: Tenant::named(tenant),
            id: ObjectId::parse(id).map_err(serde::de::Error::custom)?,
        }))
    }
}

impl Frame {
    pub(crate) fn of(receipt: &Receipt, path: String) -> Self {
        let key = |key: &Key| KeyText(key.clone());
        Frame {
            path,
            offset: receipt.place.map_or(0, |place| place.offset),
            length: receipt.bytes,
            count: u64::from(receipt.count),
            first: receipt.span.as_ref().map(|span| key(&span.0)),
            last: receipt.span.as_ref().map(|span| key(&span.1)),
            blake3: Hex(receipt.hash),
        }
    }
    /// The entry of a whole file with these bytes, without objects.
    pub(super) fn of_file(path: String, stored: &[u8]) -> Self {
        Frame {
            path,
            offset: 0,
            length: stored.len() as u64,
            count: 0,
            first: None,
            last: None,
            blake3: Hex(*blake3::hash(stored).as_bytes()),
        }
    }

    /// False if the frame's first and last key show that nothing in it is selected.
    pub(super) fn may_contain_selected(&self, selection: &Selection) -> bool {
        match (&self.first, &self.last) {
            (Some(first), Some(last)) => selection.touches(&first.0, &last.0),
            _ => true,
        }
    }
}

impl Trailer {
    /// The note of an archive that has got new checksums after an edit. This text is part of the format.
    pub(crate) const EDITED_NOTE: &str = "edited and resealed";
    /// Begins the note with a hash of each tenant that the backup has not read. This text is part of the format.
    pub(crate) const LEFT_OUT_TENANTS_NOTE_PREFIX: &str = "left-out tenants: ";
    /// Begins the note with the summary of the archive's restore point. This text is part of the format.
    pub(crate) const RESTORE_POINT_SUMMARY_PREFIX: &str = "restore point: ";
    /// Begins the note with the record of the archive's restore point. This text is part of the format.
    pub(crate) const RESTORE_POINT_RECORD_PREFIX: &str = "restore point by tenant: ";

    /// The note of an archive whose objects have only members that its definition declares. This text is part of the format.
    pub(crate) const ONLY_DECLARED_PROPERTIES_NOTE: &str = "all members are declared";

    /// True for a note that identifies tenants by their hashes, or names their holders. Even an encrypted archive shows
    /// such a note, because backups and retention have no key.
    pub(crate) fn is_left_out_tenants_note(note: &str) -> bool {
        let starts = [
            Trailer::LEFT_OUT_TENANTS_NOTE_PREFIX,
            Trailer::RESTORE_POINT_SUMMARY_PREFIX,
            Trailer::RESTORE_POINT_RECORD_PREFIX,
        ];
        starts.iter().any(|start| note.starts_with(start))
    }

    /// The rest of the note that begins with `start`.
    pub(crate) fn note_text_after_prefix(&self, start: &str) -> Option<&str> {
        self.notes.iter().find_map(|it| it.strip_prefix(start))
    }

    /// True if the archive has got new checksums after an edit.
    pub(crate) fn is_edited(&self) -> bool {
        self.notes.iter().any(|it| it == Trailer::EDITED_NOTE)
    }

    /// True if the backup has seen every object, and none had a member that the definition lacks.
    pub(crate) fn has_only_declared_properties(&self) -> bool {
        !self.is_edited()
            && self
                .notes
                .iter()
                .any(|it| it == Trailer::ONLY_DECLARED_PROPERTIES_NOTE)
    }

    /// The table of contents for `frames`, whose batches have these `receipts`.
    pub(crate) fn new(
        receipts: &[&Receipt],
        frames: Vec<Frame>,
        ending: &Ending,
        has_digest: bool,
    ) -> Self {
        let mut tallies = Tallies::default();
        for receipt in receipts {
            tallies.merge(&receipt.tenants);
        }
        let mut trailer = Trailer::of(tallies, frames, ending, has_digest);
        let rejected = receipts.iter().map(|receipt| u64::from(receipt.rejected));
        trailer.integrity.rejected = rejected.sum();
        trailer
    }

    /// The table of contents for `frames` with these tallies.
    pub(crate) fn of(
        tallies: Tallies,
        frames: Vec<Frame>,
        ending: &Ending,
        has_digest: bool,
    ) -> Self {
        let digest = |digest: Digest| has_digest.then_some(Hex(digest.0));
        let entry = |tally: TenantTally| TenantEntry {
            digest: digest(Digest(tally.digest)),
            tenant: tally.tenant,
            count: tally.count,
            vectors: if has_digest && !ending.is_edited {
                tally.vectors
            } else {
                None
            },
        };
        Trailer {
            object_count: tallies.count(),
            tenants: ending.tenants.clone(),
            other_tenants: ending.other_tenants,
            aliases: ending.aliases.clone(),
            definition_at_end: ending.definition_at_end.clone(),
            notes: ending.notes.clone(),
            lost: ending.lost,
            doubts: ending.doubts.clone(),
            finished: None,
            integrity: Integrity {
                version: 1,
                rejected: 0,
                digest: digest(tallies.digest()),
                tenants: tallies.into_sorted().into_iter().map(entry).collect(),
                frames,
            },
        }
    }

    /// Serializes the table of contents as a JSON object without its outer braces.
    pub(crate) fn to_json_without_braces(&self) -> Result<String> {
        let mut text = serde_json::to_string(self).map_err(|cause| {
            Error::new(Kind::Failed, "cannot write the table of contents").with_cause(cause)
        })?;
        text.pop();
        text.remove(0);
        Ok(text)
    }

    /// Parses the output of [`Trailer::to_json_without_braces`], in braces.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let trailer: Trailer = serde_json::from_str(text).map_err(damaged_trailer_error)?;
        trailer.checked()
    }

    /// Parses the output of [`Trailer::to_json_without_braces`] without copying it, because it grows with the tenants.
    pub(crate) fn parse_json_without_braces(members: &[u8]) -> Result<Self> {
        let text = BufReader::new(b"{".chain(members).chain(&b"}"[..]));
        let trailer: Trailer = serde_json::from_reader(text).map_err(damaged_trailer_error)?;
        trailer.checked()
    }

    /// Returns the table of contents if it is usable. Refuses an unknown version of the checksums, and implausible
    /// counts or sizes.
    pub(super) fn checked(self) -> Result<Self> {
        match self.integrity.version {
            1 if !self.has_plausible_totals() => {
                Err(damaged("the table of contents has invalid counts or sizes"))
            }
            1 => Ok(self),
            other => Err(other_version_error(format!(
                "the checksums have version {other}; this program reads version 1"
            ))),
        }
    }

    /// True if no sum of the counts and sizes can overflow, because readers add them up.
    fn has_plausible_totals(&self) -> bool {
        /// More objects or bytes than any archive has.
        const IMPLAUSIBLE_TOTAL: u64 = 1 << 60;
        let frames = &self.integrity.frames;
        let tenants = &self.integrity.tenants;
        let of_vectors = tenants.iter().filter_map(|entry| entry.vectors.as_ref());
        let all = (frames.iter().map(|frame| frame.count))
            .chain(frames.iter().map(|frame| frame.length))
            .chain(tenants.iter().map(|entry| entry.count))
            .chain(of_vectors.flatten().map(|tally| tally.count))
            .chain([self.object_count, self.lost, self.integrity.rejected]);
        let sum = all.fold(0, u64::saturating_add);
        let ends = frames.iter().map(|frame| frame.offset);
        sum < IMPLAUSIBLE_TOTAL && ends.max().is_none_or(|offset| offset < IMPLAUSIBLE_TOTAL)
    }

    /// Why the archive is incomplete, if it says so.
    pub(crate) fn incompleteness_reason(&self) -> Option<String> {
        if !self.doubts.is_empty() {
            return Some(self.doubts.join("; "));
        }
        let lost = counted(self.lost, "object");
        (self.lost > 0).then(|| {
            format!("the archive is incomplete: it lacks {lost} that existed before the backup")
        })
    }

    /// True if the archive holds every object that the backup was to read.
    pub fn is_complete(&self) -> bool {
        self.lost == 0 && self.integrity.rejected == 0 && self.doubts.is_empty()
    }

    /// The number of objects according to the frames.
    pub(crate) fn objects_in_frames(&self) -> u64 {
        self.integrity
            .frames
            .iter()
            .fold(0, |sum, frame| sum.saturating_add(frame.count))
    }
}

fn damaged_trailer_error(cause: serde_json::Error) -> Error {
    damaged("the table of contents is damaged").with_cause(cause)
}

/// Adds to the header of a streamed document what only its trailer says.
pub(super) fn fill_header_from_trailer(header: &mut Header, trailer: &Trailer) {
    header.finished = trailer.finished.as_ref().and_then(|time| time.parse().ok());
    if header.contents == Contents::Full {
        header.object_count = trailer.object_count;
    }
}

/// Checks that the header's counts match the table of contents, and that the header is marked as sealed.
pub(super) fn check_counts(header: &Header, is_sealed: bool, trailer: &Trailer) -> Result<()> {
    let fits = match header.contents {
        Contents::Full => header.object_count == trailer.object_count,
        Contents::SchemaOnly => trailer.object_count == 0,
    };
    if fits && is_sealed {
        Ok(())
    } else {
        Err(broken_seal_error())
    }
}

pub(super) fn broken_seal_error() -> Error {
    damaged_or_edited_error("the checksum is wrong: the archive is damaged or was edited")
}

/// The error for an archive whose checksums cannot be trusted, with the ways to salvage or reseal it.
pub(super) fn damaged_or_edited_error(message: &str) -> Error {
    damaged(message).with_salvage_hint(format!(
        "use an undamaged copy, or save what is intact with `{}`; if you edited it on \
             purpose, run `{}`",
        printed::verify_salvage(),
        printed::verify_reseal()
    ))
}

/// A hash in hexadecimal.
pub(super) fn hex(hash: &[u8; 32]) -> String {
    blake3::Hash::from_bytes(*hash).to_hex().to_string()
}

/// Computes the seal of an archive: blake3 over the stored header (`head`), the checksum of each frame, and the table
/// of contents (`contents`).
pub(crate) fn compute_seal_hash(head: &[&[u8]], frames: &[Frame], contents: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for piece in head {
        hasher.update(piece);
    }
    for frame in frames {
        hasher.update(&frame.blake3.0);
    }
    hasher.update(contents);
    *hasher.finalize().as_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_archives_with_losses_have_that_member() {
        let losing = Ending {
            lost: 7,
            ..Ending::default()
        };
        for (ending, lost) in [(Ending::default(), 0), (losing, 7)] {
            let trailer = Trailer::of(Tallies::default(), Vec::new(), &ending, true);
            let text = format!("{{{}}}", trailer.to_json_without_braces().unwrap());
            assert_eq!(text.contains(r#""lost":7"#), lost == 7, "{text}");
            assert_eq!(text.contains("lost"), lost == 7, "{text}");
            assert_eq!(Trailer::parse(&text).unwrap().lost, lost);
        }
    }

    #[test]
    fn an_archive_without_the_member_for_vectors_is_read() {
        let mut tallies = Tallies::default();
        tallies.add(&Tenant::NONE, 1, Digest::default(), Some(&[]));
        let trailer = Trailer::of(tallies, Vec::new(), &Ending::default(), true);
        let text = format!("{{{}}}", trailer.to_json_without_braces().unwrap());
        assert!(text.contains(r#","vectors":[]"#), "{text}");
        let older = Trailer::parse(&text.replace(r#","vectors":[]"#, "")).unwrap();
        assert_eq!(older.integrity.tenants[0].vectors, None);
        assert_eq!(older.integrity.digest, trailer.integrity.digest);
    }

    #[test]
    fn numbers_whose_sum_overflows_are_refused() {
        let mut tallies = Tallies::default();
        tallies.add(&Tenant::NONE, 1, Digest::default(), Some(&[]));
        tallies.add(&Tenant::named("a"), 1, Digest::default(), Some(&[]));
        let trailer = Trailer::of(tallies, Vec::new(), &Ending::default(), true);
        let text = format!("{{{}}}", trailer.to_json_without_braces().unwrap());
        assert!(Trailer::parse(&text).is_ok());
        let huge = text.replace(r#""count":1"#, &format!(r#""count":{}"#, u64::MAX));
        let error = Trailer::parse(&huge).unwrap_err();
        assert_eq!(error.kind(), Kind::Difference, "{error}");
    }
}
