//! Decides which jobs look for foreign objects, and tells those objects from the job's own.
//!
//! A *foreign object* has an id of the source, and an application has written it to a collection that the job has
//! created, before the job came to that id. A restore or a plain copy keeps it, as `--on-conflict skip` does. The job
//! stays no merge, and its own objects get their references in any case. But once its state records such an object, its
//! `--verify` follows a merge's rules.
//!
//! Usually the journal proves that the job has not written an object yet. Where it does not, an object is foreign only
//! if its contents prove that. In doubt, the job writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::error::Result;
use crate::job::{Job, Member};
use crate::journal::{JobFolder, Note, NoteName};
use crate::listing::versions::{Version, Versions};
use crate::model::Key;
use crate::pipe::reject_reasons::{LACKS_REFERENCES, STAYS_DELETED};
use crate::pipe::{Page, Selection};
use crate::receiver::Target;
use crate::receiver::aliases::switch::AliasSwitch;
use crate::receiver::conflicts::content_hashes::{ContentMatch, HashedContent};
use crate::receiver::conflicts::last_writes::WriteRecorder;
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::receiver::keys_file::LazyKeysFile;
use crate::receiver::writing::sinks::SinkFactory;
use crate::recorded::notes::{
    CATCH_UP, FIRST_FOREIGN_OBJECT, JOURNAL_LOST, JOURNAL_ROLLED_BACK, REPLACES_A_JOB,
    job_start_millis,
};
use crate::recorded::{ExactKind, RecordedJob};
use crate::weaviate::MAX_CLOCK_SKEW_MS;

/// The note for a target to which the job has written objects without a look, because the server has refused it.
const HAS_REFUSED_LOOK: Note<bool> = Note::new(NoteName::REFUSED_LOOK);

/// How a foreign object counts in the result. The job does not write it in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForeignObject {
    Equal,
    /// It differs from the source's object, which has this update time.
    Kept(i64),
    Rejected(&'static str),
}

/// What the journal says about the job's writes before this attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EarlierWrites {
    None,
    /// The journal should have all of them. A late request or an older copy of the journal may still show others.
    Recorded,
    /// The journal may lack batches, as after a takeover.
    Unrecorded,
}

impl Target<'_> {
    /// True if the job looks for foreign objects before each batch. A drill has no applications, and a sync or a live
    /// migration makes its target equal to its source.
    pub fn looks_for_foreign_objects(&self) -> Result<bool> {
        let state = self.folder.cached_state()?;
        let kind = RecordedJob::of(&state).kind();
        let is_plain_copy = kind == ExactKind::Copy
            && !CATCH_UP.is_in(&state)
            && !AliasSwitch::job_switches_any_alias(&state);
        Ok((kind == ExactKind::Restore || is_plain_copy)
            && !self.rules.merge
            && !JOURNAL_LOST.is_in(&state))
    }

    /// True once the job has found a foreign object in the target.
    pub fn has_foreign_objects(&self) -> Result<bool> {
        is_foreign_object_recorded(&self.folder, self.member)
    }

    /// True if the target may have objects that differ from the source because the job has kept them.
    pub fn may_keep_objects(&self) -> Result<bool> {
        Ok(self.rules.may_keep_existing() || self.has_foreign_objects()?)
    }

    /// The sentence for the result of a job that has written objects without a look; `None` for any other job.
    pub fn refused_look_note(&self) -> Result<Option<String>> {
        let note = HAS_REFUSED_LOOK.of_member(self.member);
        Ok(note.is_in(&*self.folder.cached_state()?).then(|| {
            format!(
                "the job could not look for objects of applications, because the server refuses a \
                 filter by id; any that had an id of {} were overwritten",
                self.rules.words.origin
            )
        }))
    }

    fn earlier_writes(&self) -> Result<EarlierWrites> {
        let state = self.folder.cached_state()?;
        let may_have_moved = self.is_resumed && self.session.state.checkpoint().is_some();
        Ok(if may_have_moved || JOURNAL_ROLLED_BACK.is_in(&state) {
            EarlierWrites::Unrecorded
        } else if self.is_resumed || REPLACES_A_JOB.is_in(&state) {
            EarlierWrites::Recorded
        } else {
            EarlierWrites::None
        })
    }
}

fn is_foreign_object_recorded(folder: &JobFolder, member: Member) -> Result<bool> {
    let note = FIRST_FOREIGN_OBJECT.of_member(member);
    Ok(note.is_in(&*folder.cached_state()?))
}

/// Finds the foreign objects among the existing objects of a batch, and records them for the later stages.
pub(super) struct ForeignObjects {
    folder: Arc<JobFolder>,
    member: Member,
    earlier: EarlierWrites,
    /// An object of the source with a later update time may have been different when an earlier attempt read it.
    source_unchanged_until: i64,
    /// The keys that the job was about to write; set only if the source may repeat ids.
    planned: Option<Versions>,
    existing: TargetObjectReader,
    recorder: WriteRecorder,
    kept: LazyKeysFile,
    unlinked: LazyKeysFile,
}

impl SinkFactory<'_> {
    /// Prepares the search for foreign objects. `None` if the job does not look for them, or if no object could be told
    /// from the job's own.
    pub(super) fn foreign_objects(&self, job: &Job) -> Result<Option<ForeignObjects>> {
        let target = self.target;
        let folder = &target.folder;
        let earlier = target.earlier_writes()?;
        let is_comparable = self.can_recognise_changes() && !self.has_repeated_ids;
        if !target.looks_for_foreign_objects()?
            || earlier == EarlierWrites::Unrecorded && !is_comparable
        {
            return Ok(None);
        }

        let mut planned = None;
        if self.has_repeated_ids || self.is_edited && earlier != EarlierWrites::Unrecorded {
            let path = folder.prepare_versions_file_path(target.member)?;
            let path = path.with_extension("planned");
            // An earlier release has begun the job without this file.
            if !path.exists() && target.may_have_received_batches(job) {
                return Ok(None);
            }
            planned = Some(Versions::open(&path)?);
            JobFolder::sync_parent_folder(&path)?;
        }

        let state = folder.cached_state()?;
        let source_unchanged_until = if RecordedJob::of(&state).kind().has_source_server() {
            job_start_millis(&state)? - MAX_CLOCK_SKEW_MS
        } else {
            i64::MAX
        };
        // Where contents decide, a vector that neither the job nor the server writes shows an application's object.
        let with_vectors = target.rules.with_vectors
            || earlier == EarlierWrites::Recorded && self.made.computed_vectors()?.is_empty();
        Ok(Some(ForeignObjects {
            folder: folder.clone(),
            member: target.member,
            earlier,
            source_unchanged_until,
            planned,
            existing: self.existing_objects_reader(with_vectors)?,
            recorder: self.new_write_recorder()?,
            kept: LazyKeysFile::new(folder, target.member, "kept"),
            unlinked: LazyKeysFile::new(folder, target.member, "unlinked"),
        }))
    }
}

impl ForeignObjects {
    /// Returns the foreign objects among those of the `pages` that a look has `found` in the target.
    pub async fn among_found(
        &self,
        pages: &[Page],
        found: &BTreeSet<Key>,
    ) -> Result<BTreeMap<Key, ForeignObject>> {
        let mut candidates = found.clone();
        if let Some(planned) = &self.planned {
            candidates = found - &planned.keys_with_version(found)?;
        }
        if self.earlier == EarlierWrites::Unrecorded {
            candidates = self.keys_with_foreign_contents(pages, &candidates).await?;
        }

        let mut foreign = BTreeMap::new();
        for (key, ours, theirs) in read_both_versions(&self.existing, pages, &candidates).await? {
            if self.earlier == EarlierWrites::None || !may_be_written_from(&ours, &theirs) {
                foreign.insert(key, classify(&ours, &theirs));
            }
        }
        Ok(foreign)
    }

    /// Records that objects are about to be written without a look. The record is durable on return.
    pub fn record_refused_look(&self) -> Result<()> {
        let note = HAS_REFUSED_LOOK.of_member(self.member);
        if !note.is_in(&*self.folder.cached_state()?) {
            self.folder.update_state(|state| note.set(state, &true))?;
        }
        Ok(())
    }

    /// Returns the foreign objects of an interrupted batch: those that its first attempt has recorded. The job may have
    /// written any other.
    pub async fn of_interrupted_batch(
        &self,
        pages: &[Page],
    ) -> Result<BTreeMap<Key, ForeignObject>> {
        let mut foreign = BTreeMap::new();
        if !is_foreign_object_recorded(&self.folder, self.member)? {
            return Ok(foreign);
        }
        let keys = Vec::from_iter(pages.iter().flat_map(|page| &page.keys).cloned());
        let recorded = self.recorder.writes.keys_left_unwritten(keys)?;
        for (key, ours, theirs) in read_both_versions(&self.existing, pages, &recorded).await? {
            foreign.insert(key, classify(&ours, &theirs));
        }
        for key in recorded {
            let deleted = ForeignObject::Rejected(STAYS_DELETED);
            foreign.entry(key).or_insert(deleted);
        }
        Ok(foreign)
    }

    /// Those of the `keys` whose objects in the target cannot come from a batch that the journal lacks. Vectors do not
    /// count, because the record of a nudge may be lost too.
    async fn keys_with_foreign_contents(
        &self,
        pages: &[Page],
        keys: &BTreeSet<Key>,
    ) -> Result<BTreeSet<Key>> {
        let without_vectors = Arc::new(Selection {
            without_vectors: true,
            ..Selection::default()
        });
        let pages: Vec<Page> = pages
            .iter()
            .map(|page| without_vectors.of(page.clone()))
            .collect::<Result<_>>()?;
        let mut foreign = BTreeSet::new();
        for (key, ours, theirs) in read_both_versions(&self.recorder.target, &pages, keys).await? {
            if ours.times.updated <= self.source_unchanged_until
                && !may_be_written_from(&ours, &theirs)
            {
                foreign.insert(key);
            }
        }
        Ok(foreign)
    }

    /// Records that these `pages` are about to be written, except for their `foreign` objects. All that a repetition of
    /// the batch needs is durable on return.
    pub fn record_before_write(
        &self,
        pages: &[Page],
        foreign: &BTreeMap<Key, ForeignObject>,
    ) -> Result<()> {
        if let Some(planned) = &self.planned {
            let keys = pages.iter().flat_map(|page| &page.keys);
            let own = keys.filter(|key| !foreign.contains_key(key));
            planned.add(own.map(|key| (key.clone(), Version::Uncertain)))?;
            planned.make_durable()?;
        }
        let Some(first) = foreign.keys().next() else {
            return Ok(());
        };

        let note = FIRST_FOREIGN_OBJECT.of_member(self.member);
        if !is_foreign_object_recorded(&self.folder, self.member)? {
            self.folder
                .update_state(|state| note.set(state, &first.to_string()))?;
        }
        self.recorder.writes.record_left_unwritten(foreign.keys())?;

        let mut kept = Vec::new();
        let mut unlinked = Vec::new();
        for (key, object) in foreign {
            match *object {
                ForeignObject::Kept(time) => kept.push((key.clone(), Version::Updated(time))),
                ForeignObject::Rejected(LACKS_REFERENCES) => unlinked.push(key.clone()),
                ForeignObject::Equal | ForeignObject::Rejected(_) => {}
            }
        }
        self.kept.open()?.add(kept)?;
        let file = self.unlinked.open()?;
        file.set_version_of_keys(&unlinked, Version::Uncertain)
    }

    /// Records for `--verify` when the job has written these objects, if the target has foreign ones.
    pub async fn record_own_writes(&self, keys: &[&Key]) -> Result<()> {
        if !is_foreign_object_recorded(&self.folder, self.member)? {
            return Ok(());
        }
        let keys = Vec::from_iter(keys.iter().copied().cloned());
        self.recorder.record_updates(keys).await
    }
}

/// Returns each of the `keys` that the target has, with its contents in the `pages` of the source and in the target.
async fn read_both_versions(
    target: &TargetObjectReader,
    pages: &[Page],
    keys: &BTreeSet<Key>,
) -> Result<Vec<(Key, HashedContent, HashedContent)>> {
    let mut both = Vec::new();
    if keys.is_empty() {
        return Ok(both);
    }
    for page in pages {
        let page = page.only(|key| keys.contains(key));
        let (mut ours, stored) = target.hash_source_and_target(&page).await?;
        for (key, theirs) in stored {
            both.extend(ours.remove(&key).map(|ours| (key, ours, theirs)));
        }
    }
    Ok(both)
}

/// True if the passes of a job can have made `theirs` from the source's object `ours`.
fn may_be_written_from(ours: &HashedContent, theirs: &HashedContent) -> bool {
    ours.equals_except_missing_references(theirs)
        || ours.references_missing_in_copy(theirs).is_some()
}

/// Decides how the foreign object `theirs` counts, as `--on-conflict skip` does.
fn classify(ours: &HashedContent, theirs: &HashedContent) -> ForeignObject {
    match ours.compare_with_existing(theirs) {
        ContentMatch::Equal => ForeignObject::Equal,
        ContentMatch::LacksReferences => ForeignObject::Rejected(LACKS_REFERENCES),
        _ => ForeignObject::Kept(ours.times.updated),
    }
}
