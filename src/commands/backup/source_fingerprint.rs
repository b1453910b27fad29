//! Records the *traits* that tell the archives of a collection with tenants from those of a collection with the same
//! name in another cluster. A trait is a short hash of an object or of a tenant's name.
//!
//! The shards of such a collection are named after its tenants, and prove nothing. Two archives count as those of one
//! collection if they have seen the same object with the same creation time, or if the same writer has seen the same
//! tenant. Retention treats different sources separately, so tenants that are created, deactivated and deleted must not
//! make one collection look like two.

use std::collections::BTreeSet;

use crate::archive::{Options, tenants_hash};
use crate::journal::{Holder, Note, NoteName, State};
use crate::live::identity::IdentityMarks;
use crate::live::source::InspectedSource;
use crate::session::Session;

/// A note with the short hashes of objects and tenant names that identify the collection, separated by spaces.
pub(super) const TRAITS: Note<String> = Note::new(NoteName::TRAITS);

/// How many hashes of objects, and how many hashes of tenant names, are kept to identify a collection. The lowest
/// hashes are kept, so the set changes only if one of those objects or tenants comes or goes.
const MOST: usize = 8;

/// Records in the job's state the short hashes of witnesses and tenant names that tell a collection with tenants from
/// one of the same name in another cluster. Does nothing for a collection without tenants.
pub(super) fn record_source_fingerprint(
    state: &mut State,
    session: &Session,
    address: &str,
    seen: &InspectedSource,
    marks: &IdentityMarks,
) {
    if seen.tenants.is_empty() {
        return;
    }
    let traits = [
        tenant_name_fingerprints(session, address, seen),
        witness_fingerprints(marks),
    ];
    TRAITS.set(state, &traits.concat().join(" "));
}

fn witness_fingerprints(marks: &IdentityMarks) -> Vec<String> {
    let objects = marks.witnesses.iter();
    hash_and_keep_lowest(objects.map(|it| format!("{} {}", it.key, it.created)))
}

/// The traits that only an archive of this very collection can have. The names of tenants are not among them, because a
/// collection that was created again may have the same ones.
pub(super) fn unique_traits(marks: &IdentityMarks) -> Vec<String> {
    [marks.shards.clone(), witness_fingerprints(marks)].concat()
}

/// Returns the lowest short hashes of the collection's tenant names, which help to recognise its archives. If `address`
/// is a loopback address, the hashes also depend on this host and its state directory.
pub(super) fn tenant_name_fingerprints(
    session: &Session,
    address: &str,
    seen: &InspectedSource,
) -> Vec<String> {
    // A loopback address means another server on each host, so the host and the state directory are hashed, too. Any
    // other address means the same server for every writer.
    let is_local = ["://localhost", "://127.", "://[::1]"]
        .iter()
        .any(|it| address.contains(it));
    let mut writer = String::new();
    if is_local {
        let host = Holder::this().host.unwrap_or_default();
        writer = format!("{host} {}", session.state.persistent_dir_path().display());
    }
    let tenants = seen
        .tenants
        .iter()
        .map(|it| format!("{writer} {}", it.name));
    hash_and_keep_lowest(tenants)
}

/// Computes a short hash of each text, and returns the [`MOST`] lowest hashes in sorted order.
fn hash_and_keep_lowest(texts: impl Iterator<Item = String>) -> Vec<String> {
    let hash = |text: String| {
        format!(
            "{}{}",
            Options::NON_SHARD_ENTRY_PREFIX,
            &tenants_hash([text.as_str()])[..8]
        )
    };
    let hashes: BTreeSet<String> = texts.map(hash).collect();
    hashes.into_iter().take(MOST).collect()
}
