//! The folder layout: `metadata.json`, `schema.json`, the parts in a subfolder, and `manifest.json` last.
//!
//! Each commit is one part, named by lane and sequence number, so that a repeated batch overwrites itself. The
//! [`PartFormat`] decides what is in a part. Before the manifest is written, all files without a receipt are removed,
//! because other programs read every file in the folder and ignore the manifest.

pub(in crate::archive) mod manifest;
pub(in crate::archive) mod part_format;
mod parts;
mod reseal;
pub(in crate::archive) mod version_2;

use std::sync::Arc;

use manifest::{
    FolderHeader, metadata_file_text, not_an_archive, read_and_verify_manifest, read_folder_header,
    total_part_bytes, write_metadata_and_manifest,
};
use part_format::PartFormat;
use parts::{
    PartFileWriter, check_part_lengths, frames_from_receipts, list_file_lengths, put_empty_part,
    remove_unlisted,
};

use super::sealed_units::{ChecksummedUnits, OpenUnitReader};
use super::{ArchiveContents, Layout, Location, SealInputs, Sealed, UnitWriter};
use crate::archive::header::{Contents, Header};
use crate::archive::trailer::{Ending, Trailer, check_counts, hex};
use crate::error::Result;
use crate::format::Codec;
use crate::job::Receipt;

/// The layout of an archive that is a folder, whose part files have this format.
pub(crate) struct FolderLayout(pub Arc<dyn PartFormat>);

impl FolderLayout {
    /// Writes new checksums for an archive that was edited on purpose.
    pub fn reseal(&self, at: &Location, header: &Header, ending: &Ending) -> Result<Sealed> {
        reseal::reseal(&*self.0, at, header, ending)
    }
}

impl Layout for FolderLayout {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn codec(&self) -> Codec {
        self.0.codec()
    }

    fn extension(&self) -> String {
        String::new()
    }

    fn begin(&self, at: &Location, header: &Header) -> Result<Box<dyn UnitWriter>> {
        let storage = &at.storage;
        storage.make_folder(&at.key_of_file(self.0.folder()))?;
        let schema = header.definition.text().as_bytes();
        storage.put(&at.key_of_file("schema.json"), schema)?;
        // Written last, because this file marks the folder as ours.
        let metadata = metadata_file_text(header, false);
        storage.put(&at.key_of_file("metadata.json"), metadata.as_bytes())?;
        storage.sync_folder("")?;
        Ok(Box::new(PartFileWriter::new(at, header, &self.0)))
    }

    fn is_begun(&self, at: &Location) -> Result<bool> {
        let storage = &at.storage;
        let parts = at.key_of_file(self.0.folder());
        Ok(storage.exists(&at.key_of_file("metadata.json"))? || !storage.list(&parts)?.is_empty())
    }

    fn reopen(
        &self,
        at: &Location,
        header: &Header,
        receipts: &[&Receipt],
    ) -> Result<Box<dyn UnitWriter>> {
        check_part_lengths(
            at,
            self.0.folder(),
            &frames_from_receipts(at, receipts, &*self.0),
        )?;
        Ok(Box::new(PartFileWriter::new(at, header, &self.0)))
    }

    fn seal(&self, at: &Location, header: &Header, end: &SealInputs<'_>) -> Result<Sealed> {
        let format = &*self.0;
        let folder = self.0.folder();
        let mut frames = frames_from_receipts(at, end.receipts, format);
        let found = list_file_lengths(at, folder)?;
        // Usually one listing shows that nothing is missing and nothing is left over.
        let is_exact = found.len() == frames.len()
            && frames
                .iter()
                .all(|it| found.get(&it.path) == Some(&it.length));
        if !is_exact {
            check_part_lengths(at, folder, &frames)?;
        }
        if frames.is_empty() && header.contents == Contents::Full {
            frames.push(put_empty_part(at, header, format)?);
        }
        if is_exact {
            at.storage.sync_folder(&at.key_of_file(folder))?;
        } else {
            remove_unlisted(at, folder, &frames)?;
        }
        let trailer = Trailer::new(end.receipts, frames, end.ending, end.has_digest);
        write_metadata_and_manifest(at, header, &trailer)
    }

    fn open(&self, at: &Location) -> Result<ArchiveContents> {
        let head = read_folder_header(at)?.ok_or_else(not_an_archive)?;
        self.open_with(at, head)
    }
}

impl FolderLayout {
    /// Like [`Layout::open`], with the header that was just read.
    pub fn open_with(&self, at: &Location, head: FolderHeader) -> Result<ArchiveContents> {
        let (trailer, seal) = read_and_verify_manifest(at, &head, self.0.folder())?;
        check_counts(&head.header, head.is_sealed, &trailer)?;
        let trailer = Arc::new(trailer);
        let format = self.0.clone();
        let header = head.header.without_skipped_tenants();
        let decode: OpenUnitReader =
            Box::new(move |_, stored, buffers| format.reader(&header, stored, buffers));
        Ok(ArchiveContents {
            header: head.header,
            hash: hex(&seal),
            object_count: trailer.object_count,
            bytes: total_part_bytes(&trailer),
            doubt: trailer.incompleteness_reason(),
            foreign: None,
            units: Box::new(ChecksummedUnits::new(at, &trailer, decode)),
            trailer: Some(trailer),
        })
    }
}
