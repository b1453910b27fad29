//! An archive at a destination, with the result of its last verification.

use std::path::Path;
use std::sync::Arc;

use crate::archive::{
    Archive, Contents, Options, ReplicaReadGuarantee, Trailer, short_name, tenants_hash,
};
use crate::catalog::{
    AliasesAndReferences, Entry, HALF_FILLED_TAG, Verification, describe_left_out_tenants,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::tenants::left_out_tenant_names;
use crate::storage::Storage;

/// An archive at a destination, with its catalogue entry and the result of its last verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archived {
    /// What the archive's header and table of contents say.
    pub entry: Entry,
    /// The result of the archive's last verification, if it had one.
    pub verification: Option<Verification>,
}

/// Whether an archive is verified, complete, incomplete or damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The archive holds every object and was verified.
    Verified,
    /// The archive holds every object, and was not verified.
    Complete,
    /// The archive lacks objects, or differed from its collection.
    Incomplete,
    /// The last verification found damage in the archive.
    Bad,
}

impl Status {
    /// The word for this state in lists and in JSON, such as `verified`.
    pub fn name(self) -> &'static str {
        match self {
            Status::Verified => "verified",
            Status::Complete => "complete",
            Status::Incomplete => "incomplete",
            Status::Bad => "damaged",
        }
    }

    /// True if the archive is complete or verified, so that a restore can rely on it.
    pub fn is_good(self) -> bool {
        matches!(self, Status::Verified | Status::Complete)
    }
}

impl Archived {
    /// The catalogue entry of the archive `name`; `None` for files of other programs and for unfinished archives.
    pub(super) fn read_named_catalog_entry(
        storage: &Arc<dyn Storage>,
        name: &str,
    ) -> Result<Option<Entry>> {
        let found = Archive::find_ours(storage, name)?;
        Ok(found.map(|archive| entry_from_archive(&archive)))
    }

    /// True if the archive's last verification found damage or a difference.
    pub(crate) fn has_failed_verification(&self) -> bool {
        self.verification.as_ref().is_some_and(|it| !it.is_good)
    }

    /// The state of the archive, from its entry and its last verification.
    pub fn status(&self) -> Status {
        match &self.verification {
            Some(found) if found.is_intact => Status::Incomplete,
            Some(found) if !found.is_good => Status::Bad,
            _ if !self.entry.is_complete => Status::Incomplete,
            Some(_) => Status::Verified,
            None => Status::Complete,
        }
    }
}

/// Opens the archive at `path`, which lies in the root of `storage`, and returns its catalogue entry.
pub(crate) fn read_catalog_entry_at(storage: &Arc<dyn Storage>, path: &Path) -> Result<Entry> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let found = match Archived::read_named_catalog_entry(storage, &name) {
        Err(error) if error.kind() == Kind::NotFound => None,
        found => found?,
    };
    found.ok_or_else(|| {
        let message = format!("there is no archive `{}`", path.display());
        Error::new(Kind::NotFound, message)
    })
}

/// Returns the start time, with any sequence number, in the name that a backup of this collection has given to its
/// archive, such as `20260201_103000_2`; `None` for other names.
pub(super) fn timestamp_in_archive_name<'a>(file: &'a str, collection: &str) -> Option<&'a str> {
    let rest = file
        .strip_prefix(&short_name(collection))?
        .strip_prefix('_')?;
    let stamp = rest.split_once('_')?.1.split('.').next()?;
    let is_number = |word: &str| word.parse::<u32>().is_ok();
    (stamp.find('_') == Some(8) && stamp.split('_').all(is_number)).then_some(stamp)
}

/// The time `start` as the name of an archive spells it, such as `20260201_103000`.
pub(super) fn archive_name_timestamp(start: jiff::Timestamp) -> String {
    start.strftime("%Y%m%d_%H%M%S").to_string()
}

/// The catalogue entry of an archive that elysiactl has written.
pub(super) fn entry_from_archive(archive: &Archive) -> Entry {
    let header = archive.header();
    let (_, name) = archive.place();
    let options = &header.options;
    let mark = archive
        .replica_read_guarantee()
        .and_then(ReplicaReadGuarantee::tag);
    let is_half_filled = options
        .tags
        .iter()
        .any(|it| it.starts_with(HALF_FILLED_TAG));

    Entry {
        // Only tests write archives without a job.
        id: match options.job.as_str() {
            "" => archive.hash().chars().take(8).collect(),
            job => job.to_owned(),
        },
        collection: header.collection.to_string(),
        timestamp: header.started,
        file: name.to_owned(),
        size: archive.bytes(),
        object_count: match header.contents {
            Contents::Full => archive.object_count(),
            Contents::SchemaOnly => header.object_count,
        },
        format: options.format.clone(),
        compression: options.compression.clone(),
        contents: header.contents.name().to_owned(),
        selection: describe_archive_scope(archive),
        cluster: options.cluster.clone(),
        is_complete: archive.is_complete() && !is_half_filled,
        tags: options
            .tags
            .iter()
            .cloned()
            .chain(mark.map(str::to_owned))
            .collect(),
        note: options.note.clone(),
        weaviate_version: header.weaviate_version.clone(),
        seal: archive.hash().to_owned(),
    }
}

/// The aliases and references of the archived collection; `None` if the archive is encrypted and its key is missing.
pub(super) fn aliases_and_references(archive: &Archive) -> Option<AliasesAndReferences> {
    if !archive.is_readable() {
        return None;
    }
    let properties = archive.last_definition().references().unwrap_or_default();
    let targets = properties.iter().flat_map(|it| it.targets());
    Some(AliasesAndReferences {
        aliases: archive.aliases().to_vec(),
        references: targets.map(ToString::to_string).collect(),
    })
}

/// Returns one phrase for each limit that the user has put on a backup with these `options`, such as its tenants or its
/// filter.
fn phrases_for_backup_filters(options: &Options) -> Vec<String> {
    let mut parts = Vec::new();
    if !options.tenants.is_empty() {
        parts.push(format!("tenants {}", options.tenants.join(", ")));
    }
    if let Some(filter) = &options.filter {
        parts.push(format!("where {filter}"));
    }
    if !options.ids.is_empty() {
        parts.push(format!("ids {}", options.ids));
    }
    if !options.properties.is_empty() {
        parts.push(format!("properties {}", options.properties.join(", ")));
    }
    if !options.vectors {
        parts.push("without vectors".to_owned());
    }
    parts
}

/// Returns the user's limits on a backup with these `options` as one text. Archives belong to the same group only if
/// that text is equal.
pub(crate) fn describe_backup_filters(options: &Options) -> String {
    phrases_for_backup_filters(options).join("; ")
}

/// A text that says what the archive is limited to. Two archives with the same text can replace each other.
fn describe_archive_scope(archive: &Archive) -> String {
    let mut parts = phrases_for_backup_filters(&archive.header().options);
    let left_out = left_out_tenant_names(archive);
    if !left_out.is_empty() {
        // The text has a hash of the left-out tenants, because their names may be very many, and an archive that lacks
        // other tenants holds other data.
        let hash = tenants_hash(left_out.iter().copied());
        parts.push(describe_left_out_tenants(
            left_out.len(),
            &hash,
            archive.trailer().is_some_and(|it| {
                it.note_text_after_prefix(Trailer::LEFT_OUT_TENANTS_NOTE_PREFIX)
                    .is_some()
            }),
        ));
    }
    parts.join("; ")
}
