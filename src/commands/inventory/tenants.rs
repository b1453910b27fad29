//! Reads from an archive which tenants it holds and which it has left out.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::{Archive, Contents, SKIPPED, TenantState, Trailer};
use crate::catalog::{TenantHash, TenantsOfArchive};
use crate::weaviate::TenantStatus;

fn was_readable(tenant: &TenantState) -> bool {
    let status = serde_json::from_value(tenant.status.as_str().into());
    matches!(status, Ok(TenantStatus::Hot | TenantStatus::Cold))
}

/// `skipped` is the list in the header, and `states` that in the table of contents.
fn unread<'a>(skipped: &'a [String], states: &'a [TenantState]) -> Vec<&'a str> {
    let others = states.iter().filter(|it| !was_readable(it));
    let all = skipped.iter().chain(others.map(|it| &it.name));
    all.map(String::as_str).collect()
}

/// The tenants whose objects are not in the archive. Without its key, an encrypted archive has no true names.
pub(in crate::commands) fn left_out(archive: &Archive) -> Vec<&str> {
    let header = archive.header();
    match header.contents {
        Contents::SchemaOnly => Vec::new(),
        Contents::Full => unread(&header.options.skipped_tenants, archive.tenants()),
    }
}

/// The note by which a new archive shows the same tenants to readers without a key.
pub(in crate::commands) fn note_of_left_out(
    skipped: &[String],
    states: &[TenantState],
) -> Option<String> {
    let hashes = BTreeSet::from_iter(
        unread(skipped, states)
            .into_iter()
            .map(TenantHash::from_name),
    );
    let words = Vec::from_iter(hashes.iter().map(TenantHash::to_string));
    (!words.is_empty()).then(|| format!("{}{}", Trailer::LEFT_OUT, words.join(" ")))
}

/// The tenants in that note. Archives of earlier releases have none.
pub(super) fn noted(archive: &Archive) -> Option<BTreeSet<TenantHash>> {
    let mut notes = archive.trailer()?.notes.iter();
    let words = notes.find_map(|it| it.strip_prefix(Trailer::LEFT_OUT))?;
    words.split(' ').map(TenantHash::parse).collect()
}

pub(in crate::commands) fn shows_names(archive: &Archive) -> bool {
    archive.is_readable() || !archive.is_encrypted()
}

pub(super) fn tenants(archive: &Archive) -> TenantsOfArchive {
    let (names, states) = (BTreeSet::from_iter(left_out(archive)), archive.tenants());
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
        left_out: if shows_names(archive) || names.is_empty() {
            Some(names.iter().copied().map(TenantHash::from_name).collect())
        } else {
            noted(archive)
        },
        held: shows_names(archive).then(|| held.collect()),
        lacks_offloaded: !names.is_empty()
            && states
                .iter()
                .any(|it| it.status != SKIPPED && !was_readable(it)),
    }
}
