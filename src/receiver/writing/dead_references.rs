//! Finds out whether the objects that a finished job has outdated still refer to missing objects.
//!
//! A repeated `col restore --all` skips a collection that is restored. It stays incomplete while such a reference is
//! there. `outdated_objects` has the record of these objects. This module only reads from the server.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::journal::State;
use crate::live::handle::{CollectionHandle, Fields};
use crate::model::{Beacon, CollectionName, Key, ObjectId};
use crate::receiver::TargetPlan;
use crate::receiver::writing::outdated_objects::{OutdatedObjects, Remedies};
use crate::session::Session;
use crate::weaviate::Collection;

/// The number of objects whose references are checked together. The first dead one ends the check.
const OBJECTS_PER_CHECK: usize = 100;

impl TargetPlan {
    /// True if objects that one of the finished `jobs` has outdated in the target still have dead references. Warns of
    /// them.
    pub async fn warn_if_references_still_dead(
        &self,
        session: &Session,
        jobs: &[&State],
    ) -> Result<bool> {
        let Collection::Found(definition) = &self.current_collection else {
            return Ok(false);
        };
        for job in jobs {
            let Some(outdated) = OutdatedObjects::of_job(&session.state, &job.job, &self.name)?
            else {
                continue;
            };
            let change = self.describe_change_since_job(session, job, true).await?;
            if change.is_some() {
                continue;
            }

            let live = CollectionHandle::new(session, &self.client, &self.name, definition);
            let is_dead = match outdated.keys_if_all_recorded() {
                Some(keys) => has_dead_reference(session, &live, &keys).await?,
                None => true,
            };
            let finding = outdated.describe(&self.name);
            if !is_dead {
                session.emit_note(&format!(
                    "{finding}; these references are not dead any more, but only a copy to a new \
                     collection corrects the filters"
                ));
                continue;
            }
            let remedies = Remedies {
                name: &self.name,
                definition,
                rules: self.rules,
                address: self.client.address(),
            };
            session.warn(&format!("{finding}; {}", remedies.describe(job)?));
            return Ok(true);
        }
        Ok(false)
    }
}

/// True unless all references of the objects with these sorted `keys` lead to an object. There must be no tenants.
async fn has_dead_reference(
    session: &Session,
    live: &CollectionHandle,
    keys: &[Key],
) -> Result<bool> {
    let source = live.new_object_source(Fields::Properties, []);
    for some in keys.chunks(OBJECTS_PER_CHECK) {
        let page = live.read_by_keys(&source, some).await?;
        let mut targets: BTreeMap<CollectionName, BTreeSet<Key>> = BTreeMap::new();
        for beacon in live.definition.beacons_in(&*page.objects)? {
            let Some((name, id)) = parse_target(&beacon) else {
                return Ok(true);
            };
            targets.entry(name).or_default().insert(Key::of(id));
        }

        for (name, wanted) in targets {
            let Collection::Found(definition) = live.server_handle().collection(&name).await?
            else {
                return Ok(true);
            };
            let referred = CollectionHandle::new(session, &live.client, &name, &definition);
            let ids = referred.new_object_source(Fields::Keys, []);
            let wanted = Vec::from_iter(wanted);
            if referred.read_by_keys(&ids, &wanted).await?.keys.len() < wanted.len() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The collection and the id that a beacon names; `None` if it lacks one of them.
fn parse_target(beacon: &str) -> Option<(CollectionName, ObjectId)> {
    let parsed = Beacon::parse(beacon)?;
    let name = CollectionName::parse(parsed.collection?).ok()?;
    Some((name, ObjectId::parse(parsed.id).ok()?))
}
