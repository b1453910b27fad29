//! Records the references of existing objects that a merge is about to overwrite without them, so that a cancelled job
//! can still add these references.
//!
//! The record is a file in the job's folder. A resume finds the references in its source, but `jobs cancel` has no
//! source and takes them from this file. In the place of the other properties the file holds hashes, which tell whether
//! an object is still as the job has written it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::between_passes::ChangedObjectsLookout;
use crate::count::counted;
use crate::error::Result;
use crate::job::Cursor;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::live::handle::CollectionHandle;
use crate::live::identity::{
    IdentityGuard, IdentityMarks, check_server_address_unchanged,
    identify_collection_activating_tenants,
};
use crate::live::indexes::reindexer_with_recorded_doubts;
use crate::live::server::ServerHandle;
use crate::live::tenants::scope::TenantScope;
use crate::model::{CollectionName, Key, Renames, Times};
use crate::pipe::{Page, Visit, Walk};
use crate::receiver::conflicts::content_hashes::{ContentHasher, HashedContent};
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::receiver::writing::direct_batch::write_page_with_retries;
use crate::receiver::writing::missing_targets::MissingTargetJudge;
use crate::receiver::writing::outdated_objects::describe_outdated_objects;
use crate::session::Session;
use crate::session::server::Server;
use crate::sync::Mutex;
use crate::weaviate::{Collection, ReferenceSink, Role};

/// The record of the overwritten objects of one collection that still lack their references.
const PENDING_REFERENCES: JobRecord<FilePerCollection, Vec<(Key, HashedContent)>> = JobRecord {
    file: FilePerCollection::Topic("references"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Delete { consequence: None },
};

/// The references that a job has yet to add to overwritten objects of one collection. Every change is saved to a file
/// in the job's folder.
pub(super) struct PendingReferences {
    folder: Arc<JobFolder>,
    collection: CollectionName,
    objects: Mutex<BTreeMap<Key, HashedContent>>,
}

impl PendingReferences {
    /// Reads the pending references of the collection `name` from the job's folder. Without a file there are none.
    pub fn open(folder: &Arc<JobFolder>, name: &CollectionName) -> Result<Self> {
        let objects = PENDING_REFERENCES.in_folder(folder, name.as_str()).read()?;
        Ok(PendingReferences {
            folder: folder.clone(),
            collection: name.clone(),
            objects: Mutex::new(objects.into_iter().flatten().collect()),
        })
    }

    /// Records the references of more objects as pending. The record is durable on return.
    pub fn add(&self, more: impl IntoIterator<Item = (Key, HashedContent)>) -> Result<()> {
        let mut objects = self.objects.lock();
        objects.extend(more);
        self.save(&objects)
    }

    /// Removes these objects from the record, once their references no longer need to be added.
    pub fn remove(&self, keys: &[Key]) -> Result<()> {
        let mut objects = self.objects.lock();
        match keys.iter().filter_map(|key| objects.remove(key)).count() {
            0 => Ok(()),
            _ => self.save(&objects),
        }
    }

    fn save(&self, objects: &BTreeMap<Key, HashedContent>) -> Result<()> {
        let file = PENDING_REFERENCES.in_folder(&self.folder, self.collection.as_str());
        file.save(&Vec::from_iter(objects.clone()))
    }
}

/// Adds the references that a cancelled job has recorded as pending to the objects that nobody has changed since. Warns
/// of the objects that may still lack references, and empties the record. Skips the `recreated` targets.
pub(crate) async fn write_pending_references(
    session: &Session,
    server: &Server,
    folder: &Arc<JobFolder>,
    recreated: &[CollectionName],
) -> Result<()> {
    let state = folder.state()?;
    for name in state.spec.identity.targets() {
        let name = CollectionName::parse(name)?;
        let owed = PendingReferences::open(folder, &name)?;
        let ours = owed.objects.lock().clone();
        if ours.is_empty() || recreated.contains(&name) {
            continue;
        }

        let client = server.new_client(Role::Target)?;
        let policy = session.first_contact_retry_policy();
        check_server_address_unchanged(session, &state, &client)?;
        ServerHandle::new(&policy, &client).meta().await?;
        let found = ServerHandle::new(&policy, &client).collection(&name);
        let Collection::Found(definition) = found.await? else {
            continue;
        };

        let mut failed = ours.len();
        let marks = IdentityMarks::read(folder, &state, &name)?;
        let same = identify_collection_activating_tenants(&policy, &client, &name, &marks, folder);
        if same.await?.is_proven() {
            let guard = Arc::new(IdentityGuard::new(
                client.clone(),
                name.clone(),
                folder.clone(),
                &state,
            )?);
            let live = CollectionHandle::new(session, &client, &name, &definition);
            failed = Box::pin(add_references_if_unchanged(
                session,
                &live,
                folder,
                guard,
                ours.clone(),
            ))
            .await?;
        }

        if failed < ours.len() {
            let objects = counted((ours.len() - failed) as u64, "object");
            let note = format!(
                "references added in `{name}`: those of {objects} that the job was writing"
            );
            session.emit_note(&note);
        }
        if failed > 0 {
            session.warn(&format!(
                "{} of `{name}` that the job was writing may lack references; a restore of the \
                 same archive with --merge adds them",
                counted(failed as u64, "object")
            ));
        }

        owed.remove(&Vec::from_iter(ours.into_keys()))?;
    }
    Ok(())
}

/// Writes the recorded references in `ours` to the objects of the collection that have not changed since. Returns the
/// number of objects that did not get all their references.
async fn add_references_if_unchanged(
    session: &Session,
    live: &CollectionHandle,
    folder: &Arc<JobFolder>,
    guard: Arc<IdentityGuard>,
    ours: BTreeMap<Key, HashedContent>,
) -> Result<usize> {
    let client = &live.client;
    let reindexer = reindexer_with_recorded_doubts(client, folder, &live.definition)?;
    let hasher = ContentHasher::with_separate_reference_lists(&live.definition)?;
    let existing = Arc::new(TargetObjectReader::new(
        live.clone(),
        hasher,
        false,
        Some(reindexer.clone()),
    )?);
    let mut tenants = Vec::from_iter(
        ours.keys()
            .filter_map(|it| it.tenant.name().map(str::to_owned)),
    );
    tenants.dedup();
    let page = Page {
        keys: ours.keys().cloned().collect(),
        objects: Arc::new(ReferenceLists(ours.clone())),
        unreadable: Vec::new(),
        unselected: Vec::new(),
        end: Cursor::Start,
        bytes: 0,
        is_last: true,
    };
    let lookout = Arc::new(ChangedObjectsLookout { existing, ours });
    let sink = ReferenceSink::new(client.clone(), &live.definition, Renames::default(), guard)?;
    let judge = MissingTargetJudge {
        client: client.clone(),
        policy: live.policy.clone(),
        folder: folder.clone(),
        name: live.name.clone(),
        followed_source: None,
    };
    let sink = sink
        .with_overwrite_guard(Box::new(move |_| Ok(lookout.clone())))
        .with_reindexer(reindexer)
        .with_dead_list_judge(judge)
        .stopping_at(live.policy.stop.clone());

    let scope = TenantScope::new(&live.policy, folder, client, &live.name);
    let work = Box::pin(write_page_with_retries(&live.policy, &sink, &page));
    let incomplete = scope.with_tenants_active(&tenants, work).await?;
    if let Some(outdated) = describe_outdated_objects(folder, &live.name)? {
        session.warn(&outdated);
    }
    Ok(incomplete.len())
}

/// Presents recorded references as objects that have only their reference properties, so that a reference sink can
/// write them.
struct ReferenceLists(BTreeMap<Key, HashedContent>);

impl Walk for ReferenceLists {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        for (key, content) in &self.0 {
            visit.object(key, Times::default())?;
            for (name, json) in content.reference_json_by_property() {
                visit.property(name, json)?;
            }
            visit.end()?;
        }
        Ok(())
    }
}
