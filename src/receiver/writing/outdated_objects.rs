//! Records the objects whose indexes a job has outdated, and judges its target by them.
//!
//! An object is *outdated* if its collection indexes null states or times, and the job has appended a list with a missing
//! target to it. Filters and aggregations then give wrong answers, and no later write corrects all of them. So the
//! target is incomplete, and no alias moves to it.

use std::collections::BTreeSet;

use crate::count::{counted, some_of};
use crate::error::Result;
use crate::job::Verdict;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::model::{CollectionName, Key};
use crate::receiver::Target;

/// The record of the outdated objects of one collection, sorted.
const OUTDATED_OBJECTS: JobRecord<FilePerCollection, Vec<String>> = JobRecord {
    file: FilePerCollection::Topic("outdated"),
    encoding: Encoding::LINES,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

/// The most objects in the record, which is written whole each time.
const MAX_RECORDED: usize = 10_000;
/// The most objects that a message names itself.
const MAX_NAMED: usize = 10;

/// Adds these objects of the collection `name` to the job's record. It is durable on return.
pub(super) fn record_outdated_objects(
    folder: &JobFolder,
    name: &CollectionName,
    keys: &[Key],
) -> Result<()> {
    let file = OUTDATED_OBJECTS.in_folder(folder, name.as_str());
    file.update(|recorded| {
        let mut all = BTreeSet::from_iter(recorded.unwrap_or_default());
        let before = all.len();
        for key in keys {
            if all.len() < MAX_RECORDED {
                all.insert(key.to_string());
            }
        }
        Ok((all.len() > before).then(|| Vec::from_iter(all)))
    })
}

/// Says which objects of the collection `name` the job has outdated, and what follows; `None` if there are none.
pub(in crate::receiver) fn describe_outdated_objects(
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<Option<String>> {
    let file = OUTDATED_OBJECTS.in_folder(folder, name.as_str());
    let Some(all) = file.read()? else {
        return Ok(None);
    };
    let is_full = all.len() >= MAX_RECORDED;
    let at_least = if is_full { "at least " } else { "" };
    let count = counted(all.len() as u64, "object");
    let mut named = all[..all.len().min(MAX_NAMED)].join(", ");
    if all.len() > MAX_NAMED {
        named += &format!(", and the others in `{}`", file.path().display());
    }
    Ok(Some(format!(
        "filters by null state or time can be wrong, because {at_least}{count} of `{name}` got a \
         reference to a missing object: {named}"
    )))
}

impl Target<'_> {
    /// True if the job has outdated objects of the target.
    pub fn has_outdated_objects(&self) -> Result<bool> {
        Ok(describe_outdated_objects(&self.folder, &self.name)?.is_some())
    }

    /// Returns the target's verdict as far as outdated objects decide it. Names them in `notes`, with the remedy.
    pub fn verdict_on_outdated_objects(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let Some(finding) = describe_outdated_objects(&self.folder, &self.name)? else {
            return Ok(Verdict::Complete);
        };
        let verb = self.rules.words.verb;
        let mut note = format!(
            "{finding}; remove their dead references in the source, and {verb} the corrected data \
             to a new collection"
        );

        let state = self.folder.cached_state()?;
        let in_job = BTreeSet::from_iter(state.spec.identity.targets());
        let referred = self.definition.referred_collections()?;
        let mut lacking = Vec::from_iter(referred.iter().map(CollectionName::as_str));
        lacking.retain(|name| !in_job.contains(name));
        if !lacking.is_empty() {
            let names = some_of(&lacking);
            note += &format!("; if the source has the missing objects, first {verb} {names}");
        }
        notes.push(note);
        Ok(Verdict::Incomplete)
    }
}
