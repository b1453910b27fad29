//! The files that describe a folder archive: `metadata.json`, `schema.json`, and `manifest.json`, which marks it as
//! complete.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::parts::{has_part_file_name, list_file_lengths};
use crate::archive::features::Features;
use crate::archive::header::{Header, VERSION_2, other_version_error, sealed_flag};
use crate::archive::layout::{Location, Sealed};
use crate::archive::trailer::{self, Frame, MAX_TRAILER_BYTES, Trailer, broken_seal_error, hex};
use crate::error::{Error, Kind, Result};
use crate::format::damaged;
use crate::model::Definition;
use crate::printed;
use crate::storage::none_if_not_found;

/// The text of `metadata.json`.
pub(super) fn metadata_file_text(header: &Header, is_sealed: bool) -> String {
    header.to_unclosed_json(is_sealed) + "}"
}

/// The parsed `metadata.json` of a folder archive, with its stored bytes.
pub(in crate::archive) struct FolderHeader {
    pub header: Header,
    pub is_sealed: bool,
    /// The features of an archive of version 2.0; `None` for earlier versions.
    pub features: Option<Features>,
    pub(super) metadata: Vec<u8>,
}

/// Reads `metadata.json`; `None` if another program wrote it.
pub(in crate::archive) fn read_folder_header(at: &Location) -> Result<Option<FolderHeader>> {
    #[derive(Deserialize)]
    struct Wire<'a> {
        #[serde(borrow)]
        metadata: &'a RawValue,
        #[serde(borrow)]
        schema: &'a RawValue,
        #[serde(borrow, default)]
        features: Option<&'a RawValue>,
    }
    let bytes = read_archive_file(at, "metadata.json")?;
    let Ok(wire) = serde_json::from_slice::<Wire<'_>>(&bytes) else {
        return Ok(None);
    };
    let Some(is_sealed) = sealed_flag(wire.metadata.get()) else {
        return Ok(None);
    };
    let definition = Definition::parse(wire.schema.get().to_owned())
        .map_err(|error| error.with_kind(Kind::Difference))?;
    let header = match wire.features {
        None => Header::parse(wire.metadata.get(), definition)?,
        Some(_) => Header::parse_version(wire.metadata.get(), definition, &[VERSION_2])?,
    };
    let features = wire.features.map(|text| serde_json::from_str(text.get()));
    let features = features.transpose().map_err(|cause| {
        other_version_error("the archive has a feature that this program does not know")
            .with_cause(cause)
    })?;
    // The seal of version 2.0 covers these bytes as they are.
    if features.is_none() && metadata_file_text(&header, is_sealed).as_bytes() != bytes {
        return Err(damaged("`metadata.json` is damaged or was edited"));
    }
    Ok(Some(FolderHeader {
        header,
        is_sealed,
        features,
        metadata: bytes,
    }))
}

/// The error for a folder in which [`read_folder_header`] finds no header.
pub(in crate::archive) fn not_an_archive() -> Error {
    damaged("`metadata.json` does not describe an archive")
}

/// All bytes of a file of the archive. The file counts as missing only if a second reading agrees.
pub(in crate::archive) fn read_archive_file(at: &Location, path: &str) -> Result<Vec<u8>> {
    let read = || {
        at.storage
            .read_whole(&at.key_of_file(path), MAX_TRAILER_BYTES as u64)
    };
    none_if_not_found(read())?.map_or_else(read, Ok)
}

/// The bytes of `manifest.json`, which only a finished folder has.
pub(super) fn read_manifest(at: &Location) -> Result<Vec<u8>> {
    let bytes = none_if_not_found(read_archive_file(at, "manifest.json"))?;
    bytes.ok_or_else(|| {
        let salvage = printed::verify_salvage();
        damaged("the folder has no `manifest.json`: it is unfinished").with_hint(format!(
            "if its backup cannot be resumed, save its objects with `{salvage}`"
        ))
    })
}

/// Reads and checks the manifest and the definition, and that `folder` contains exactly the listed parts.
pub(super) fn read_and_verify_manifest(
    at: &Location,
    head: &FolderHeader,
    folder: &str,
) -> Result<(Trailer, [u8; 32])> {
    let manifest = read_manifest(at)?;
    let schema = read_archive_file(at, "schema.json").map_err(|error| match error.kind() {
        Kind::NotFound => error.with_kind(Kind::Difference),
        _ => error,
    })?;
    let mut text = String::from_utf8(manifest).map_err(|_| broken_seal_error())?;
    let (length, seal) = split_off_seal(&text)
        .map(|(body, seal)| (body.len(), seal))
        .ok_or_else(broken_seal_error)?;
    text.replace_range(length.., "}");
    let trailer = Trailer::parse(&text)?;
    let body = &text[..length];
    let pieces: [&[u8]; 2] = [&head.metadata, &schema];
    if trailer::compute_seal_hash(&pieces, &trailer.integrity.frames, body.as_bytes()) != seal
        || schema != head.header.definition.text().as_bytes()
        || trailer.objects_in_frames() != trailer.object_count
    {
        return Err(broken_seal_error());
    }
    check_folder_matches_manifest(at, folder, &trailer.integrity.frames)?;
    Ok((trailer, seal))
}

/// The manifest without its seal and closing brace, and the seal.
pub(super) fn split_off_seal(text: &str) -> Option<(&str, [u8; 32])> {
    let (body, seal) = text.strip_suffix("\"}\n")?.rsplit_once(",\"seal\":\"")?;
    let hash = blake3::Hash::from_hex(seal).ok()?;
    // Only the canonical spelling is accepted: the parser would also read upper case.
    (hash.to_hex().as_str() == seal && body.starts_with('{')).then_some((body, *hash.as_bytes()))
}

/// Describes the first of `files` that is missing in `found` or has another length there. Removes the files up to that one
/// from `found`.
pub(super) fn first_missing_or_resized(
    files: &[Frame],
    found: &mut BTreeMap<String, u64>,
) -> Option<String> {
    let flaw = |Frame { path, length, .. }: &Frame| match found.remove(path) {
        Some(actual) if actual == *length => None,
        Some(actual) => Some(format!("`{path}` has {actual} bytes, expected {length}")),
        None => Some(format!("`{path}` is missing")),
    };
    files.iter().find_map(flaw)
}

fn check_folder_matches_manifest(at: &Location, folder: &str, frames: &[Frame]) -> Result<()> {
    let mut found = list_file_lengths(at, folder)?;
    if let Some(flaw) = first_missing_or_resized(frames, &mut found) {
        return Err(damaged(flaw));
    }
    match found.keys().find(|path| has_part_file_name(path)) {
        Some(path) => Err(damaged(format!("`{path}` is not in the manifest"))
            .with_hint("move that file out of the archive")),
        None => Ok(()),
    }
}

/// Writes the final metadata, and the manifest last.
pub(super) fn write_metadata_and_manifest(
    at: &Location,
    header: &Header,
    trailer: &Trailer,
) -> Result<Sealed> {
    let metadata = metadata_file_text(header, true);
    at.storage
        .put(&at.key_of_file("metadata.json"), metadata.as_bytes())?;
    let mut manifest = trailer.to_json_without_braces()?;
    manifest.insert_str(0, "{\"version\":\"1.0\",");
    let pieces = [metadata.as_bytes(), header.definition.text().as_bytes()];
    let frames = &trailer.integrity.frames;
    let seal = hex(&trailer::compute_seal_hash(
        &pieces,
        frames,
        manifest.as_bytes(),
    ));
    manifest += &format!(",\"seal\":\"{seal}\"}}\n");
    at.storage
        .put(&at.key_of_file("manifest.json"), manifest.as_bytes())?;
    Ok(Sealed {
        seal,
        object_count: trailer.object_count,
        bytes: total_part_bytes(trailer)
            + (metadata.len() + header.definition.text().len() + manifest.len()) as u64,
    })
}

/// The total size of all parts.
pub(super) fn total_part_bytes(trailer: &Trailer) -> u64 {
    let frames = trailer.integrity.frames.iter();
    frames.map(|frame| frame.length).sum()
}
