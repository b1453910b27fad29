//! Records the objects whose indexes a job has outdated, and judges its target by them.
//!
//! An object is *outdated* if its collection indexes null states or times, and the job has appended a list with a missing
//! target to it. Filters and aggregations then give wrong answers, and no later write corrects all of them. So the
//! target is incomplete, and no alias moves to it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::count::{counted, some_of};
use crate::error::Result;
use crate::job::{JobId, Verdict};
use crate::journal::{
    Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart, State, StateDir,
};
use crate::model::{CollectionName, Definition, Key, ObjectId};
use crate::printed::{PrintedCommand, Verb};
use crate::receiver::{Target, TargetRules};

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

/// The objects of one collection that a job has outdated, as its record has them.
pub(super) struct OutdatedObjects {
    ids: Vec<String>,
    path: PathBuf,
}

impl OutdatedObjects {
    /// Reads the record of any `job` for the collection `name`; `None` if the job has outdated no object of it.
    pub fn of_job(jobs: &StateDir, job: &JobId, name: &CollectionName) -> Result<Option<Self>> {
        let path = OUTDATED_OBJECTS.path_in_job(jobs, job, name.as_str());
        let ids = OUTDATED_OBJECTS.read_unlocked(jobs, job, name.as_str())?;
        Ok(ids.map(|ids| OutdatedObjects { ids, path }))
    }

    fn is_full(&self) -> bool {
        self.ids.len() >= MAX_RECORDED
    }

    /// The sorted keys of the objects; `None` if the record may lack some.
    pub fn keys_if_all_recorded(&self) -> Option<Vec<Key>> {
        if self.is_full() {
            return None;
        }
        let key_of = |id: &String| ObjectId::parse(id).ok().map(Key::of);
        self.ids.iter().map(key_of).collect()
    }

    /// Says which objects of the collection `name` are outdated, and what follows.
    pub fn describe(&self, name: &CollectionName) -> String {
        let all = &self.ids;
        let at_least = if self.is_full() { "at least " } else { "" };
        let count = counted(all.len() as u64, "object");
        let mut named = all[..all.len().min(MAX_NAMED)].join(", ");
        if all.len() > MAX_NAMED {
            named += &format!(", and the others in `{}`", self.path.display());
        }
        format!(
            "filters by null state or time can be wrong, because {at_least}{count} of `{name}` got \
             a reference to a missing object: {named}"
        )
    }
}

/// Says which objects of the collection `name` the job has outdated, and what follows; `None` if there are none.
pub(in crate::receiver) fn describe_outdated_objects(
    folder: &JobFolder,
    name: &CollectionName,
) -> Result<Option<String>> {
    let file = OUTDATED_OBJECTS.in_folder(folder, name.as_str());
    let path = file.path();
    let outdated = file.read()?.map(|ids| OutdatedObjects { ids, path });
    Ok(outdated.map(|it| it.describe(name)))
}

/// What the advice on a target with outdated objects depends on.
pub(super) struct Remedies<'a> {
    pub name: &'a CollectionName,
    pub definition: &'a Definition,
    pub rules: TargetRules,
    /// The address of the target's server.
    pub address: &'a str,
}

impl Remedies<'_> {
    /// Says how the user gets a collection with right filters, after this `job` has outdated objects.
    pub fn describe(&self, job: &State) -> Result<String> {
        let name = self.name;
        let verb = self.rules.words.verb;
        let copy = PrintedCommand::of(Verb::Copy, name)
            .operands([format!("{name}_corrected")])
            .on_server(self.address);
        let mut advice = format!(
            "remove their dead references in the source, and {verb} the corrected data to a new \
             collection; or remove them in `{name}`, and run `{copy}`"
        );

        let referred = self.definition.referred_collections()?;
        let mut lacking = Vec::from_iter(referred.iter().map(CollectionName::as_str));
        let mut flags = "--merge --on-conflict skip".to_owned();
        if self.rules.is_selection {
            flags += " and without --where and --ids";
        } else {
            let in_job = BTreeSet::from_iter(job.spec.identity.targets());
            lacking.retain(|name| !in_job.contains(name));
        }
        if !lacking.is_empty() {
            let names = some_of(&lacking);
            advice += &format!(
                "; if the source has the missing objects, remove nothing: first {verb} {names} \
                 with {flags}, then run that copy"
            );
        }
        Ok(advice)
    }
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
        let remedies = Remedies {
            name: &self.name,
            definition: &self.definition,
            rules: self.rules,
            address: self.client.address(),
        };
        let advice = remedies.describe(&*self.folder.cached_state()?)?;
        notes.push(format!("{finding}; {advice}"));
        Ok(Verdict::Incomplete)
    }
}
