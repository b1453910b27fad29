//! Reads from an archive which tenants it holds, which it has left out, and what it records about their holders.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::{Archive, Contents, SKIPPED_TENANT_STATUS, TenantState, Trailer};
use crate::catalog::{PointRecord, PointSummary, TenantHash, TenantsOfArchive};
use crate::error::Result;
use crate::storage::small_file::to_bytes;

/// True if the tenant was active or inactive during the backup, and so neither offloaded nor skipped.
fn is_active_or_inactive(tenant: &TenantState) -> bool {
    matches!(
        tenant.status.as_str(),
        "HOT" | "COLD" | "ACTIVE" | "INACTIVE"
    )
}

/// The names of the tenants whose objects a backup has not read. `skipped` is the list in the header of its archive,
/// and `states` that in the table of contents.
pub(crate) fn unread_tenant_names<'a>(
    skipped: &'a [String],
    states: &'a [TenantState],
) -> Vec<&'a str> {
    let others = states.iter().filter(|it| !is_active_or_inactive(it));
    let all = skipped.iter().chain(others.map(|it| &it.name));
    all.map(String::as_str).collect()
}

/// Returns the names of the tenants whose objects are not in the archive. For an encrypted archive without its key,
/// these are not the real names.
pub(crate) fn left_out_tenant_names(archive: &Archive) -> Vec<&str> {
    let header = archive.header();
    match header.contents {
        Contents::SchemaOnly => Vec::new(),
        Contents::Full => unread_tenant_names(&header.options.skipped_tenants, archive.tenants()),
    }
}

/// The note with the hashes of the left-out tenants, by which a new archive shows them to readers without a key; `None`
/// if no tenant is left out.
pub(crate) fn encode_omitted_tenants_note(
    skipped: &[String],
    states: &[TenantState],
) -> Option<String> {
    let hashes = BTreeSet::from_iter(
        unread_tenant_names(skipped, states)
            .into_iter()
            .map(TenantHash::from_name),
    );
    let words = Vec::from_iter(hashes.iter().map(TenantHash::to_string));
    (!words.is_empty()).then(|| {
        format!(
            "{}{}",
            Trailer::LEFT_OUT_TENANTS_NOTE_PREFIX,
            words.join(" ")
        )
    })
}

/// The hashes in the archive's note of left-out tenants. Archives of earlier releases have no such note.
fn decode_omitted_tenants_note(archive: &Archive) -> Option<BTreeSet<TenantHash>> {
    let words = archive
        .trailer()?
        .note_text_after_prefix(Trailer::LEFT_OUT_TENANTS_NOTE_PREFIX)?;
    words.split(' ').map(TenantHash::parse).collect()
}

/// The notes in which a new archive stores the summary and the record of its restore point.
pub(crate) fn encode_restore_point_notes(
    summary: &PointSummary,
    record: &PointRecord,
) -> Result<[String; 2]> {
    let note = |start: &str, json: Vec<u8>| start.to_owned() + &String::from_utf8_lossy(&json);
    Ok([
        note(Trailer::RESTORE_POINT_SUMMARY_PREFIX, to_bytes(summary)?),
        note(Trailer::RESTORE_POINT_RECORD_PREFIX, to_bytes(record)?),
    ])
}

/// The summary of the archive's restore point. Returns `None` if it has none that this release can read.
pub(crate) fn restore_point_summary(archive: &Archive) -> Option<PointSummary> {
    PointSummary::parse(
        archive
            .trailer()?
            .note_text_after_prefix(Trailer::RESTORE_POINT_SUMMARY_PREFIX)?,
    )
}

/// The record of the archive's restore point. Returns `None` if it has none that this release can read.
pub(super) fn restore_point_record(archive: &Archive) -> Option<PointRecord> {
    serde_json::from_str(
        archive
            .trailer()?
            .note_text_after_prefix(Trailer::RESTORE_POINT_RECORD_PREFIX)?,
    )
    .ok()
}

/// True if the archive lacks offloaded tenants that its backup was not told to skip.
pub(super) fn lacks_wanted_offloaded_tenants(archive: &Archive) -> bool {
    let mut states = archive.tenants().iter();
    archive.header().contents == Contents::Full
        && states.any(|it| it.status != SKIPPED_TENANT_STATUS && !is_active_or_inactive(it))
}

pub(crate) fn has_readable_tenant_names(archive: &Archive) -> bool {
    archive.is_readable() || !archive.is_encrypted()
}

/// Returns the tenants that an archive holds and those that it has left out, as far as it shows them. For an encrypted
/// archive without its key, only the record of its restore point is used.
pub(super) fn tenants_of_archive(archive: &Archive) -> TenantsOfArchive {
    let shown = match restore_point_record(archive) {
        Some(record) if !has_readable_tenant_names(archive) => TenantsOfArchive::of_record(record),
        record => TenantsOfArchive {
            record,
            ..tenants_listed_in_contents(archive)
        },
    };
    TenantsOfArchive {
        lacks_offloaded: lacks_wanted_offloaded_tenants(archive),
        ..shown
    }
}

/// The tenants of an archive according to its header and its table of contents.
fn tenants_listed_in_contents(archive: &Archive) -> TenantsOfArchive {
    let names = BTreeSet::from_iter(left_out_tenant_names(archive));
    let states = archive.tenants();
    let entries = archive
        .trailer()
        .into_iter()
        .flat_map(|it| &it.integrity.tenants);
    let counts = BTreeMap::from_iter(entries.map(|it| (it.tenant.as_str(), it.count)));
    let held = states
        .iter()
        .map(|it| it.name.as_str())
        .filter(|it| !names.contains(it));
    let held = held.map(|name| {
        let count = counts.get(name).copied().unwrap_or(0);
        (
            TenantHash::from_name(name),
            archive.is_readable().then_some(count),
        )
    });
    TenantsOfArchive {
        left_out: if has_readable_tenant_names(archive) || names.is_empty() {
            Some(names.iter().copied().map(TenantHash::from_name).collect())
        } else {
            decode_omitted_tenants_note(archive)
        },
        held: has_readable_tenant_names(archive).then(|| held.collect()),
        ..TenantsOfArchive::default()
    }
}
