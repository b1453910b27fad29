//! Copies what is intact of a damaged or unfinished archive into a new, complete one.
//!
//! With its table of contents, an archive says which blocks are intact and how many objects the others had. Of a damaged
//! block, every object that can still be read is taken. Without the table of contents, all blocks are read like damaged
//! ones.

mod blocks;
mod differential;
mod remains;
mod secret;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blocks::DocumentBlockSplitter;
use differential::DifferentialDamageCounts;
use remains::{DamagedBlockReader, RecoveredBlock, read_range, read_surviving_bytes};
use secret::ArchiveKeys;

use super::encryption::ENCRYPTED_EXTENSION;
use super::ends::sink::SinkOptions;
use super::formats::{Format, find_unfinished, folder_layout_of};
use super::header::Header;
use super::layout::document::bytes::read_document_header;
use super::layout::folder::manifest::read_folder_header;
use super::layout::{Location, UnitPage, UnitReader};
use super::open::{Archive, split_path};
use super::reseal::NewArchiveObjectWriter;
use super::trailer::{Ending, TenantState, Trailer};
use super::unfinished::UnfinishedArchive;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::pipe::Budget;
use crate::storage::{self, Storage, hurried};
use crate::sync::Mutex;

const PAGE_BUDGET: Budget = Budget::of(1000, 2 << 20);

/// The result of [`salvage`].
#[derive(Clone, Debug)]
pub struct Salvaged {
    /// The new archive.
    pub path: PathBuf,
    /// The number of objects that are lost; `None` if nobody can tell.
    pub lost: Option<u64>,
    /// The number of saved objects that no checksum covers.
    pub unchecked: u64,
}

/// Writes a new archive into the folder `into` with all intact objects of the archive `from`, which is not changed.
pub async fn salvage(from: &Path, into: &Path) -> Result<Salvaged> {
    let policy = hurried();
    let (storage, name) = split_path(from, &policy)?;
    let at = Location::new(&storage, name);
    if !storage.exists(name)? {
        let message = format!("there is no archive `{}`", from.display());
        return Err(Error::new(Kind::NotFound, message));
    }
    let damaged = DamagedArchive::open(&at)
        .map_err(|error| error.within(format_args!("`{}`", from.display())))?;
    let target = storage::open(into, &policy)?;
    target.make_folder("")?;
    let (copy, sink) = create_under_free_name(damaged.plan_new_archive(target)?)?;
    let written =
        copy_surviving_objects_and_publish(damaged, &copy, NewArchiveObjectWriter::new(sink)).await;
    if written.is_err() {
        // Nobody resumes the copy. The first error is the one to report.
        let _ = copy.discard();
    }
    written
}

/// Creates the archive `draft` under the first numbered name that is free.
fn create_under_free_name(
    draft: UnfinishedArchive,
) -> Result<(UnfinishedArchive, super::ArchiveSink)> {
    let mut number = 1;
    loop {
        let copy = draft.clone().numbered(number);
        if !copy.is_taken()? {
            let sink = copy.create(SinkOptions::default())?;
            return Ok((copy, sink));
        }
        number += 1;
    }
}

async fn copy_surviving_objects_and_publish(
    mut damaged: DamagedArchive,
    copy: &UnfinishedArchive,
    mut objects: NewArchiveObjectWriter,
) -> Result<Salvaged> {
    let mut unchecked = 0;
    while let Some(block) = damaged.next()? {
        unchecked += block.unchecked;
        for taken in block.objects {
            objects.add(taken).await?;
        }
    }

    let saved = objects.count();
    let lost = damaged.count_lost_objects(saved);
    let mut ending = damaged.ending(objects.tenants());
    ending.lost = lost.unwrap_or(0);
    ending.doubts.extend(match lost {
        Some(0) if damaged.has_trailer() => None,
        Some(0) => {
            Some("the archive was salvaged without its list of tenants and aliases".to_owned())
        }
        Some(lost) => Some(format!(
            "the archive was salvaged: {} lost",
            counted(lost, "object")
        )),
        None => Some("the archive was salvaged, and any number of objects may be lost".to_owned()),
    });

    let doubts = *damaged.doubts.lock();
    unchecked += doubts.unchecked;
    if doubts.lost_changes > 0 {
        ending.doubts.push(format!(
            "{} since the base lost; as many objects may be missing, outdated, or back after their deletion",
            counted(doubts.lost_changes, "change")
        ));
    }
    if unchecked > 0 {
        ending.doubts.push(format!(
            "{} saved without a valid checksum; a value may be damaged",
            counted(unchecked, "object")
        ));
    }

    let receipts: Vec<_> = objects.receipts().iter().collect();
    copy.seal(&receipts, &ending, true)?;
    Ok(Salvaged {
        path: copy.publish()?,
        lost,
        unchecked,
    })
}

/// A damaged or unfinished archive whose remaining objects are read block by block.
struct DamagedArchive {
    header: Header,
    remains: DamagedBlockReader,
    blocks: BlockSource,
    /// The keys of the archive, if it is encrypted.
    secret: Option<ArchiveKeys>,
    /// What the damaged files of a differential and its base leave in doubt.
    doubts: Arc<Mutex<DifferentialDamageCounts>>,
}

/// Where a salvage finds the blocks of stored objects: through the table of contents, or by scanning a document or a
/// folder.
enum BlockSource {
    /// The table of contents, which is intact.
    Listed {
        archive: Archive,
        next: u64,
        lost: u64,
    },
    /// A document without a table of contents.
    Document(DocumentBlockSplitter),
    /// The keys of the parts of a folder without a table of contents.
    Folder(Location, std::vec::IntoIter<String>),
}

impl DamagedArchive {
    fn open(at: &Location) -> Result<Self> {
        let is_folder = at.storage.is_folder(&at.key)?;
        let head = match is_folder.then(|| read_folder_header(at)) {
            Some(Err(error)) if error.is_failed_read() => return Err(error),
            head => head.and_then(Result::ok).flatten(),
        };
        let head = head.filter(|head| head.features.is_some());
        let features = head.as_ref().and_then(|head| head.features.clone());
        let encryption = features.and_then(|features| features.encryption);
        let secret = encryption.map(|it| ArchiveKeys::of(at, it)).transpose()?;

        let doubts = Arc::default();
        let opened = match head {
            // Its table of contents is of use even if files are missing.
            Some(head) => Archive::of(at, differential::open(at, head, &doubts)),
            None => Archive::open_in(at.storage.clone(), &at.key),
        };
        match opened {
            Ok(archive) if archive.is_ours() => {
                return DamagedArchive::with_trailer(archive, secret, doubts);
            }
            Ok(_) => {
                let message = "it was written by another program and has no frames to save";
                return Err(
                    Error::new(Kind::Incompatible, message).with_hint("restore it as it is")
                );
            }
            Err(error)
                if error.kind() == Kind::Difference || error.kind() == Kind::Incompatible => {}
            Err(error) => return Err(error),
        }

        let unfinished = || {
            let found = find_unfinished(at)?.map(|(header, _)| header);
            found.ok_or_else(damaged_header_error)
        };

        if is_folder {
            let mut header = unfinished()?;
            if let Some(secret) = &secret {
                header.definition = secret.read_and_decrypt_definition(at)?;
            }
            let format = folder_layout_of(&header)?.0;
            let folder = at.key_of_file(format.folder());
            let mut parts = Vec::new();
            for (name, _) in at.storage.list(&folder)? {
                if name
                    .trim_end_matches(ENCRYPTED_EXTENSION)
                    .ends_with(&format.extension())
                {
                    parts.push(format!("{folder}/{name}"));
                }
            }
            let blocks = BlockSource::Folder(at.clone(), parts.into_iter());
            return DamagedArchive::without_trailer(header, blocks, secret);
        }

        let header = match read_document_header(&*at.storage, &at.key) {
            Ok(Some(opening)) => opening.header,
            // The fields that are written at the end may be damaged.
            _ => unfinished()?,
        };
        let blocks = BlockSource::Document(DocumentBlockSplitter::open(at, &header)?);
        DamagedArchive::without_trailer(header, blocks, None)
    }

    fn with_trailer(
        archive: Archive,
        secret: Option<ArchiveKeys>,
        doubts: Arc<Mutex<DifferentialDamageCounts>>,
    ) -> Result<Self> {
        let header = archive.header().clone();
        let at_end = archive
            .trailer()
            .and_then(|trailer| trailer.definition_at_end.as_ref());
        let definitions: Vec<_> = at_end.into_iter().chain([&header.definition]).collect();
        Ok(DamagedArchive {
            remains: DamagedBlockReader::of(&header, &definitions)?,
            header,
            blocks: BlockSource::Listed {
                archive,
                next: 0,
                lost: 0,
            },
            secret,
            doubts,
        })
    }

    fn without_trailer(
        header: Header,
        blocks: BlockSource,
        secret: Option<ArchiveKeys>,
    ) -> Result<Self> {
        Ok(DamagedArchive {
            remains: DamagedBlockReader::of(&header, &[&header.definition])?,
            header,
            blocks,
            secret,
            doubts: Arc::default(),
        })
    }

    /// True if the table of contents is intact.
    fn has_trailer(&self) -> bool {
        matches!(self.blocks, BlockSource::Listed { .. })
    }

    /// The header of the new archive. Without the table of contents, nobody knows which tenants were selected.
    fn new_header(&self) -> Header {
        let mut header = self.header.clone();
        if !self.has_trailer() {
            header.options.tenants.clear();
            header.options.tenants_hash.clear();
        }
        header
    }

    /// The new archive. It is encrypted if the damaged one is, with the same key.
    fn plan_new_archive(&self, target: Arc<dyn Storage>) -> Result<UnfinishedArchive> {
        let header = self.new_header();
        let options = &self.header.options;
        let format = Format::parse(&options.format)?;
        let codec = Codec::parse(&options.compression)?;
        match &self.secret {
            None => Ok(UnfinishedArchive::new(target, header, format, codec)),
            Some(secret) => {
                let opening =
                    secret.opening_files_with_same_keys(&header, (format.name(), codec))?;
                UnfinishedArchive::new_version_2(target, opening, None)
            }
        }
    }

    /// What is left of the next block; `None` at the end.
    fn next(&mut self) -> Result<Option<RecoveredBlock>> {
        let plain = |stored: Vec<u8>| match &self.secret {
            Some(secret) => secret.decrypt_until_damage(&stored),
            None => stored,
        };
        match &mut self.blocks {
            BlockSource::Listed {
                archive,
                next,
                lost,
            } => {
                let index = *next;
                let Some(frame) = archive.0.frame(index) else {
                    return Ok(None);
                };
                *next += 1;
                let block = match archive.0.units.read(index).and_then(read_all_objects) {
                    Ok(objects) => RecoveredBlock::intact(objects),
                    // A part of a folder may be missing.
                    Err(error) if !matches!(error.kind(), Kind::Difference | Kind::NotFound) => {
                        return Err(error);
                    }
                    // A range of a differential has no bytes of its own.
                    Err(_) if archive.feature_summary().features.base.is_some() => {
                        RecoveredBlock::default()
                    }
                    Err(_) => {
                        let (storage, key) = archive.place();
                        let stored = read_surviving_bytes(&Location::new(storage, key), frame)?;
                        self.remains.read(&plain(stored))?
                    }
                };
                *lost += frame.count.saturating_sub(block.count());
                Ok(Some(block))
            }
            BlockSource::Document(blocks) => match blocks.next()? {
                Some(stored) => self.remains.read(&stored).map(Some),
                None => Ok(None),
            },
            BlockSource::Folder(at, parts) => match parts.next() {
                Some(part) => {
                    let stored = read_range(at, &part, 0..u64::MAX)?;
                    self.remains.read(&plain(stored)).map(Some)
                }
                None => Ok(None),
            },
        }
    }

    /// The number of objects that the salvaged archive lacks, given that `saved` objects were recovered; `None` if the
    /// original number is unknown.
    fn count_lost_objects(&self, saved: u64) -> Option<u64> {
        let count = self.header.object_count;
        match &self.blocks {
            BlockSource::Listed { archive, lost, .. } => {
                Some(lost + archive.trailer().map_or(0, |trailer| trailer.lost))
            }
            _ => (count > 0).then(|| count.saturating_sub(saved)),
        }
    }

    /// Builds the [`Ending`] of the salvaged archive from the damaged one's table of contents. If that is lost, the
    /// archive gets the `tenants` that its objects name.
    fn ending(&self, tenants: BTreeSet<String>) -> Ending {
        let header = &self.header;
        let state = |name| TenantState {
            name,
            status: "HOT".to_owned(),
        };
        let trailer = match &self.blocks {
            BlockSource::Listed { archive, .. } => archive.trailer().cloned(),
            _ => None,
        };
        let known = trailer.map(ending_of);
        let ending = known.unwrap_or_else(|| Ending {
            tenants: tenants.into_iter().map(state).collect(),
            ..Ending::default()
        });
        Ending {
            finished: header.finished.unwrap_or(header.started),
            resumed: header.resumed,
            ..ending
        }
    }
}

fn ending_of(trailer: Trailer) -> Ending {
    Ending {
        tenants: trailer.tenants,
        other_tenants: trailer.other_tenants,
        aliases: trailer.aliases,
        definition_at_end: trailer.definition_at_end,
        notes: trailer.notes,
        doubts: trailer.doubts,
        ..Ending::default()
    }
}

fn damaged_header_error() -> Error {
    Error::new(
        Kind::Difference,
        "its header is damaged, so its contents are unknown",
    )
    .with_hint("use another copy of the archive")
}

/// All objects of a block, or an error if one is damaged.
fn read_all_objects(mut unit: Box<dyn UnitReader>) -> Result<Vec<UnitPage>> {
    let mut all = Vec::new();
    loop {
        let taken = unit.take(PAGE_BUDGET)?;
        if taken.keys.is_empty() {
            return Ok(all);
        }
        all.push(taken);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::tests::fuzz::{holding, our_document};

    /// Whole documents, and ones without their end.
    fn documents() -> Vec<Vec<u8>> {
        let whole = Codec::ALL.map(our_document);
        let cut = whole.iter().map(|it| it[..it.len() - 200].to_vec());
        cut.chain(whole.clone()).collect()
    }

    fn read_remains(input: &[u8]) -> bool {
        let at = Location::new(&holding("document", input), "document");
        let Ok(mut damaged) = DamagedArchive::open(&at) else {
            return false;
        };
        let mut saved = 0;
        while let Ok(Some(block)) = damaged.next() {
            saved += block.count();
        }
        let _ = (
            damaged.count_lost_objects(saved),
            damaged.ending(BTreeSet::new()),
        );
        saved > 0
    }

    crate::fuzz::fuzz!(damaged_documents, documents(), read_remains);
}
