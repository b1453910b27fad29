//! The formats that users choose, and the layouts that implement them. Only this module selects layouts.

use std::sync::Arc;

use super::features::Base;
use super::header::{Header, other_version_error};
use super::layout::document::{self, DocumentLayout};
use super::layout::folder::FolderLayout;
use super::layout::folder::manifest::{FolderHeader, not_an_archive, read_folder_header};
use super::layout::folder::version_2::{LockedArchive, UnlockedArchive};
use super::layout::foreign::{self, ForeignFileOptions};
use super::layout::jsonl::JsonLinesPartFormat;
use super::layout::parquet::ParquetPartFormat;
use super::layout::{ArchiveContents, Layout, Location};
use crate::error::{Error, Kind, Result};
use crate::format::{Codec, damaged};
use crate::storage::{Staging, Storage, none_if_not_found};

/// The layout of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// One JSON document.
    Json,
    /// A folder of parts with JSON lines.
    Jsonl,
    /// A folder of parts that are Parquet files.
    Parquet,
}

impl Format {
    /// Its name on the command line: `json`, `jsonl` or `parquet`.
    pub fn name(self) -> &'static str {
        match self {
            Format::Json => "json",
            Format::Jsonl => "jsonl",
            Format::Parquet => "parquet",
        }
    }

    /// The format with this name.
    pub fn parse(name: &str) -> Result<Self> {
        match name {
            "json" => Ok(Format::Json),
            "jsonl" => Ok(Format::Jsonl),
            "parquet" => Ok(Format::Parquet),
            _ => Err(Error::new(Kind::Usage, format!("unknown format `{name}`"))
                .with_hint("use json, jsonl or parquet")),
        }
    }

    /// The layout for this format.
    pub(crate) fn layout(self, codec: Codec) -> Arc<dyn Layout> {
        match self {
            Format::Json => Arc::new(DocumentLayout(codec)),
            Format::Jsonl => Arc::new(FolderLayout(Arc::new(JsonLinesPartFormat(codec)))),
            Format::Parquet => Arc::new(FolderLayout(Arc::new(ParquetPartFormat(codec)))),
        }
    }
}

/// The layout of a folder, according to its header.
pub(super) fn folder_layout_of(header: &Header) -> Result<FolderLayout> {
    let options = &header.options;
    let codec = Codec::parse(&options.compression);
    let codec = codec.map_err(|error| error.with_kind(Kind::Incompatible))?;
    match options.format.as_str() {
        "jsonl" => Ok(FolderLayout(Arc::new(JsonLinesPartFormat(codec)))),
        "parquet" => Ok(FolderLayout(Arc::new(ParquetPartFormat(codec)))),
        other => Err(other_version_error(format!(
            "folders of format `{other}` cannot be read"
        ))),
    }
}

/// The collections of a server's export; `None` if there is none.
pub(super) fn exported_collections(
    storage: &dyn Storage,
    key: &str,
) -> Result<Option<Vec<String>>> {
    if storage.is_folder(key)? {
        foreign::exported(storage, key)
    } else {
        Ok(None)
    }
}

/// True for an export of a server, or for one collection in it.
pub(super) fn is_export(at: &Location) -> Result<bool> {
    if at.storage.is_folder(&at.key)? {
        at.storage.exists(&at.key_of_file(foreign::EXPORT_METADATA))
    } else {
        Ok(!at.storage.exists(&at.key)? && at.storage.exists(foreign::EXPORT_METADATA)?)
    }
}

/// Opens a finished archive that this program wrote; `None` for anything else. Reads no objects, and of version
/// 2.0 only the envelope.
pub(super) fn open_if_native_archive(at: &Location) -> Result<Option<ArchiveContents>> {
    // One request tells all: a destination may have thousands of archives.
    let entries = at.storage.list(&at.key)?;
    if entries.is_empty() && !at.storage.is_folder(&at.key)? {
        return document::open_if_ours(at);
    }
    let is_finished = entries.iter().any(|(name, _)| name == "manifest.json");
    let staging = Staging::of(&*at.storage, &at.key);
    if !is_finished || !staging.is_published_with(&entries) && staging.is_unfinished()? {
        return Ok(None);
    }
    let Some(head) = none_if_not_found(read_folder_header(at))?.flatten() else {
        return Ok(None);
    };
    if head.features.is_some() {
        return Ok(Some(
            read_envelope(at, head)?
                .require_all_files_present()?
                .into_contents(),
        ));
    }
    folder_layout_of(&head.header)?
        .open_with(at, head)
        .map(Some)
}

/// Opens an archive of any layout.
pub(super) fn open(at: &Location, file_options: &ForeignFileOptions) -> Result<ArchiveContents> {
    if is_export(at)? {
        return foreign::open_document(at, file_options);
    }
    if !at.storage.is_folder(&at.key)? {
        return match document::open_if_ours(at)? {
            Some(found) => Ok(found),
            None => foreign::open_document(at, file_options),
        };
    }
    match read_folder_header(at) {
        Ok(Some(head)) if head.features.is_some() => open_version_2(at, head),
        Ok(Some(head)) => folder_layout_of(&head.header)?.open_with(at, head),
        Ok(None) if foreign::is_folder_of_foreign_tables(at)? => {
            foreign::open_document(at, file_options)
        }
        Ok(None) => {
            let document = foreign::locate_schema_only_metadata(at)?.ok_or_else(not_an_archive)?;
            foreign::open_document(&document, file_options)
        }
        Err(error) if error.kind() == Kind::NotFound => foreign::open_document(at, file_options),
        Err(error) => Err(error),
    }
}

pub(super) fn read_envelope(at: &Location, head: FolderHeader) -> Result<LockedArchive> {
    let format = folder_layout_of(&head.header)?;
    LockedArchive::read(at, head, format)
}

/// Opens a folder of version 2.0 and its base.
fn open_version_2(at: &Location, head: FolderHeader) -> Result<ArchiveContents> {
    let own = read_envelope(at, head)?.require_all_files_present()?;
    let open_base = |base: &Base| -> Result<UnlockedArchive> {
        let opened = envelope_of_base(at, base)?
            .require_all_files_present()
            .and_then(LockedArchive::unlock);
        opened.map_err(|error| error.within(format_args!("its base `{}`", base.name)))
    };
    let base = own.outline.features.base.clone();
    let own = own.unlock()?;
    Ok(own.into_contents(base.as_ref().map(open_base).transpose()?))
}

/// Reads the envelope of the `base` of the differential at `at`. Fails if the base is missing, damaged or replaced.
pub(super) fn envelope_of_base(at: &Location, base: &Base) -> Result<LockedArchive> {
    let lost = |what: &str| {
        let message = format!("it is a differential, and its base `{}` {what}", base.name);
        damaged(message).with_hint("put the base back beside it, or choose another archive")
    };
    let at = Location::new(&at.storage, &base.name);
    let is_name = !base.name.contains('/') && !base.name.starts_with('.');
    if !is_name || !at.storage.exists(&at.key_of_file("manifest.json"))? {
        return Err(lost("is missing"));
    }
    let head = none_if_not_found(read_folder_header(&at))?.flatten();
    let head = head.ok_or_else(|| lost("is damaged"))?;
    if !head.features.as_ref().is_some_and(|it| it.is_base()) {
        return Err(lost("was replaced by another archive"));
    }
    let found = read_envelope(&at, head);
    match found.map_err(|error| error.within(format_args!("its base `{}`", base.name)))? {
        found if found.seal == base.seal => Ok(found),
        _ => Err(lost("was replaced by another archive")),
    }
}

/// The header and the layout of an unfinished archive; `None` if it is not one of ours. A crash may have damaged the
/// bytes that were written last.
pub(super) fn find_unfinished(at: &Location) -> Result<Option<(Header, Arc<dyn Layout>)>> {
    if at.storage.is_folder(&at.key)? {
        let Some(head) = read_folder_header(at)? else {
            return Ok(None);
        };
        let layout: Arc<dyn Layout> = Arc::new(folder_layout_of(&head.header)?);
        return Ok(Some((head.header, layout)));
    }
    let header = document::bytes::recover_header(&*at.storage, &at.key)?;
    let found = header.map(|header| {
        let codec = Codec::parse(&header.options.compression)?;
        Ok((header, Arc::new(DocumentLayout(codec)) as Arc<dyn Layout>))
    });
    found.transpose()
}
