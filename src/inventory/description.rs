//! Describes one archive for a listing, without opening it if it has many tenants.
//!
//! The table of contents of an archive lists every tenant, so opening each archive of a large collection would cost
//! seconds and much memory. A backup therefore writes the description of such an archive into the hidden file
//! `.NAME.summary.json`. That file is only a cache. It counts while the archive has the same files, lengths and seal,
//! and otherwise the archive is opened.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::archive::{Archive, FeatureOutline, ReplicaReadGuarantee};
use crate::catalog::{AliasesAndReferences, Entry, PointSummary, SUMMARY, TenantsOfArchive};
use crate::error::Result;
use crate::inventory::archived::{aliases_and_references, entry_from_archive};
use crate::inventory::record::storage_with_archive_permissions;
use crate::inventory::tenants::{
    lacks_wanted_offloaded_tenants, restore_point_summary, tenants_of_archive,
};
use crate::storage::small_file::{read_bytes, to_bytes};
use crate::storage::{MANIFEST, Storage};

/// The number of tenants above which an archive counts as large and gets a summary file. A smaller archive is always
/// opened, which also checks its seal.
const MANY_TENANTS: u64 = 1_000;

/// The number of parts above which an archive counts as large. Even the list of their names takes much memory.
const MANY_PARTS: usize = 1_000;

/// The largest size, in bytes, of a summary file that is read.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The number of bytes at the end of a manifest or a document that surely include its seal.
const SEAL_BYTES: u64 = 192;

/// What a listing knows about one archive that could be opened.
pub(super) struct Description {
    pub entry: Entry,
    pub outline: FeatureOutline,
    pub origin: Origin,
}

/// What a listing knows about an archive beyond its catalogue entry.
pub(super) struct Origin {
    /// The name of the archived collection, also after its entry was filed under an alias.
    pub collection: String,
    pub traits: Vec<String>,
    /// The hashes of the names of the named vectors, if the archive has vectors and shows them.
    pub vectors: Option<BTreeSet<String>>,
    /// True if the backup could not measure the replicas, and so has exited with 3.
    pub is_unmeasured: bool,
    pub parts: PartsOfArchive,
    pub finished: Option<Timestamp>,
    /// The tenants of the archive, if it has no summary of its restore point. For an archive with a summary, only
    /// `lacks_offloaded` is set.
    pub tenants: Arc<TenantsOfArchive>,
    pub summary: Option<Arc<PointSummary>>,
    /// True if the archive lists so many tenants or parts that only one such archive should be open at a time.
    pub is_large: bool,
    /// True if the archive was made together with those of other collections.
    pub is_of_run: bool,
    pub links: Option<AliasesAndReferences>,
    /// The open archive, if the listing keeps it open. That is done for the last archive of each collection in an
    /// object store, because it saves several requests.
    pub opened: Option<Archive>,
}

/// What a listing remembers about the parts of an archive, or about the frames of a single file, which have no paths.
pub(super) struct PartsOfArchive {
    pub are_many: bool,
    /// The path of the largest part within the archive.
    pub largest: Option<String>,
    pub second_largest: Option<String>,
}

impl PartsOfArchive {
    fn of(archive: &Archive) -> Self {
        let files = match (archive.locked_archive(), archive.trailer()) {
            (Some(envelope), _) => envelope.files(),
            (None, Some(trailer)) => &trailer.integrity.frames[..],
            (None, None) => &[],
        };
        let mut by_size = Vec::from_iter(files.iter().filter(|it| !it.path.is_empty()));
        by_size.sort_by_key(|it| (it.count > 0, it.length));
        PartsOfArchive {
            are_many: files.len() > MANY_PARTS,
            largest: by_size.pop().map(|it| it.path.clone()),
            second_largest: by_size
                .pop()
                .filter(|it| it.count > 0)
                .map(|it| it.path.clone()),
        }
    }

    /// Describes the `listed` paths and lengths of the parts of an archive whose `largest` part is known.
    fn of_listed(listed: Vec<(String, u64)>, largest: Option<String>) -> Self {
        let are_many = listed.len() > MANY_PARTS;
        let others = listed
            .into_iter()
            .filter(|(name, _)| Some(name) != largest.as_ref());
        PartsOfArchive {
            are_many,
            second_largest: others.max_by_key(|(_, size)| *size).map(|(name, _)| name),
            largest,
        }
    }
}

impl Description {
    /// Reads the description of the archive `name`; `None` if that is no finished archive of elysiactl.
    /// `has_summary_file` says whether the listing of the destination shows a summary file for that archive.
    pub fn read(
        storage: &Arc<dyn Storage>,
        name: &str,
        has_summary_file: bool,
    ) -> Result<Option<Self>> {
        if has_summary_file && let Some(stored) = SummaryFile::read(&**storage, name)? {
            return Ok(Some(stored));
        }
        Ok(Archive::find_ours(storage, name)?.map(|it| Description::from_archive(&it)))
    }

    /// Describes an archive that was opened without its key.
    fn from_archive(archive: &Archive) -> Self {
        let header = archive.header();
        let summary = restore_point_summary(archive);
        let listed = archive
            .tenants()
            .len()
            .max(header.options.skipped_tenants.len());
        let parts = PartsOfArchive::of(archive);
        let is_large = parts.are_many
            || summary.as_ref().map_or(listed as u64, |it| it.tenants) > MANY_TENANTS;
        let tenants = match summary {
            Some(_) => empty_tenant_lists(lacks_wanted_offloaded_tenants(archive)),
            None => tenants_of_archive(archive),
        };
        Description {
            entry: entry_from_archive(archive),
            outline: archive.feature_summary(),
            origin: Origin {
                collection: header.collection.to_string(),
                traits: header.options.incarnation.clone(),
                vectors: archive.vector_hashes(),
                is_unmeasured: archive.replica_read_guarantee()
                    == Some(ReplicaReadGuarantee::Unmeasured),
                parts,
                finished: header.finished,
                tenants: Arc::new(tenants),
                summary: summary.map(Arc::new),
                is_large,
                is_of_run: !header.options.group.is_empty(),
                links: aliases_and_references(archive),
                opened: (!is_large).then(|| archive.clone()),
            },
        }
    }
}

/// A description of an archive's tenants that names none, and says only whether offloaded tenants are missing.
fn empty_tenant_lists(lacks_offloaded: bool) -> TenantsOfArchive {
    TenantsOfArchive {
        lacks_offloaded,
        ..TenantsOfArchive::default()
    }
}

/// Writes the summary file of an archive that has many tenants and a summary. The archive must have been opened without
/// its key, because the file is not encrypted.
pub(crate) fn save_summary_file(archive: &Archive) -> Result<()> {
    if restore_point_summary(archive).is_none_or(|it| it.tenants <= MANY_TENANTS) {
        return Ok(());
    }
    let Description {
        entry,
        outline,
        origin,
    } = Description::from_archive(archive);
    let (Some(summary), storage) = (origin.summary, storage_with_archive_permissions(archive)?)
    else {
        return Ok(());
    };
    let key = SUMMARY.name(&entry.file);
    let content = to_bytes(&SummaryFile {
        fingerprint: fingerprint_and_parts(&*storage, &entry.file)?.0,
        entry,
        outline,
        traits: origin.traits,
        vectors: origin.vectors,
        is_unmeasured: origin.is_unmeasured,
        largest_part: origin.parts.largest,
        finished: origin.finished.map(|it| it.as_second()),
        lacks_offloaded: origin.tenants.lacks_offloaded,
        is_of_run: origin.is_of_run,
        links: origin.links,
        summary: (*summary).clone(),
    })?;
    let start = format!(r#"{{"blake3":"{}","content":"#, blake3::hash(&content));
    storage.put(&key, &[start.as_bytes(), &content, b"}"].concat())
}

/// The content of the file `.NAME.summary.json`.
#[derive(Serialize, Deserialize)]
struct SummaryFile {
    /// The fingerprint of the archive at the time when the file was written.
    fingerprint: String,
    entry: Entry,
    outline: FeatureOutline,
    traits: Vec<String>,
    /// `None` also in the files of earlier releases.
    #[serde(default)]
    vectors: Option<BTreeSet<String>>,
    #[serde(default)]
    is_unmeasured: bool,
    largest_part: Option<String>,
    /// The end of the backup, in Unix seconds.
    finished: Option<i64>,
    lacks_offloaded: bool,
    is_of_run: bool,
    links: Option<AliasesAndReferences>,
    summary: PointSummary,
}

impl SummaryFile {
    /// Reads the summary file of the archive `name`. Returns `None` if the file is missing or damaged, or if it no
    /// longer describes that archive.
    fn read(storage: &dyn Storage, name: &str) -> Result<Option<Description>> {
        let checked = || -> Result<Option<Description>> {
            let bytes = read_bytes(storage, &SUMMARY.name(name), MAX_FILE_BYTES)?;
            let Some(file) = bytes.and_then(|it| SummaryFile::decode(&it)) else {
                return Ok(None);
            };
            let (fingerprint, parts) = fingerprint_and_parts(storage, name)?;
            let fits = file.entry.file == name && file.fingerprint == fingerprint;
            Ok(fits.then(|| file.into_description(parts)))
        };
        match checked() {
            // The archive is opened instead, and that reports what is wrong with it.
            Err(error) if !error.is_inconclusive() => Ok(None),
            read => read,
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Checked<'a> {
            blake3: &'a str,
            content: &'a RawValue,
        }
        let Checked { blake3, content } = serde_json::from_slice(bytes).ok()?;
        let file: SummaryFile = serde_json::from_str(content.get()).ok()?;
        let is_intact = blake3::hash(content.get().as_bytes()).to_hex().as_str() == blake3;
        (is_intact && file.summary.is_known_version()).then_some(file)
    }

    fn into_description(self, listed_parts: Vec<(String, u64)>) -> Description {
        Description {
            origin: Origin {
                collection: self.entry.collection.clone(),
                traits: self.traits,
                vectors: self.vectors,
                is_unmeasured: self.is_unmeasured,
                parts: PartsOfArchive::of_listed(listed_parts, self.largest_part),
                finished: self.finished.and_then(|it| Timestamp::from_second(it).ok()),
                tenants: Arc::new(empty_tenant_lists(self.lacks_offloaded)),
                summary: Some(Arc::new(self.summary)),
                is_large: true,
                is_of_run: self.is_of_run,
                links: self.links,
                opened: None,
            },
            entry: self.entry,
            outline: self.outline,
        }
    }
}

/// Returns a checksum of the names and lengths of all files of the archive `name`, and of its seal. Also returns the
/// paths and lengths of its parts.
fn fingerprint_and_parts(
    storage: &dyn Storage,
    name: &str,
) -> Result<(String, Vec<(String, u64)>)> {
    let mut hasher = blake3::Hasher::new();
    let mut parts = Vec::new();
    let mut sealed = name.to_owned();
    if storage.is_folder(name)? {
        sealed = format!("{name}/{MANIFEST}");
        for (file, length) in storage.list(name)? {
            let files = if ["objects", "objects.parquet", "index", "deleted"].contains(&&*file) {
                storage.list(&format!("{name}/{file}"))?
            } else {
                vec![(file.clone(), length)]
            };
            hasher.update(&to_bytes(&files)?);
            if file.starts_with("objects") {
                parts.extend(
                    files
                        .into_iter()
                        .map(|(name, size)| (format!("{file}/{name}"), size)),
                );
            }
        }
    }
    let file = storage.read(&sealed)?;
    let length = file.length()?;
    let mut end = vec![0; length.min(SEAL_BYTES) as usize];
    file.read_exact_at(&mut end, length.saturating_sub(SEAL_BYTES))?;
    hasher.update(&length.to_le_bytes()).update(&end);
    Ok((hasher.finalize().to_string(), parts))
}
