//! Builds the lists of unchanged, outdated and wanted objects while a differential compares the collection with its
//! base, and rebuilds them from the recorded steps after a resume.
//!
//! A step holds only the keys that differ from the base. All other entries of the base before the cursor are unchanged.

use std::iter::Peekable;

use serde::{Deserialize, Serialize};

use super::DifferentialCounts;
use crate::archive::{IndexWriter, ObjectIndexEntry, SortedIndexEntries};
use crate::error::Result;
use crate::journal::{KeyWalk, StageProgress};
use crate::live::progress::ListedObjects;
use crate::model::Key;

/// What the comparison with the base has found in the keys of one step.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct BaseComparisonStep {
    wanted: Vec<Key>,
    outdated: Vec<Key>,
    /// The number of objects that are known to be new, changed or deleted without being read.
    pub changes: u64,
    pub listed: ListedObjects,
}

pub(super) struct DifferentialLists<'a> {
    pub unchanged: IndexWriter<'a>,
    pub outdated: IndexWriter<'a>,
    pub wanted: IndexWriter<'a>,
    pub survey: DifferentialCounts,
    /// The findings of the comparison with the base since the last step that was recorded in the journal.
    pub step: BaseComparisonStep,
}

impl DifferentialLists<'_> {
    pub fn add_unchanged_base_entry(&mut self, old: ObjectIndexEntry) -> Result<()> {
        self.survey.unchanged += 1;
        self.unchanged.add(old)
    }

    /// Lists an entry of the base as outdated, and keeps its key for the record of the current step.
    pub fn add_outdated_base_entry(&mut self, old: ObjectIndexEntry) -> Result<()> {
        self.step.outdated.push(old.key.clone());
        self.outdated.add(old)
    }

    pub fn add_key_to_read(&mut self, key: Key) -> Result<()> {
        let updated = 0;
        let hash = [0; 32];
        self.survey.wanted += 1;
        self.step.wanted.push(key.clone());
        self.wanted.add(ObjectIndexEntry { key, updated, hash })
    }

    /// Rebuilds the lists of unchanged, outdated and wanted objects as far as earlier attempts have come, from their
    /// recorded steps and the index entries of the `base`. Calls `on_unchanged` for each unchanged object. Returns the
    /// walk over the keys that is to be continued, and the sums of the recorded steps.
    pub fn refill_from_earlier_steps(
        &mut self,
        progress: &StageProgress,
        base: SortedIndexEntries,
        mut on_unchanged: impl FnMut(&ObjectIndexEntry),
    ) -> Result<(KeyWalk, BaseComparisonStep)> {
        let mut base = base.peekable();
        let mut sums = BaseComparisonStep::default();
        let mut outcome = Ok(());
        let walk = progress.resume_key_walk(|step: BaseComparisonStep| {
            sums.changes += step.changes;
            sums.listed.merge_later_listing(step.listed);
            let mut wanted = step.wanted.into_iter();
            let add = || {
                wanted.try_for_each(|key| self.add_key_to_read(key))?;
                for key in &step.outdated {
                    self.add_unchanged_entries_while(&mut base, |it| it < key, &mut on_unchanged)?;
                    base.next()
                        .map_or(Ok(()), |old| self.add_outdated_base_entry(old?))?;
                }
                self.step = BaseComparisonStep::default();
                Ok(())
            };
            if outcome.is_ok() {
                outcome = { add }();
            }
        })?;
        outcome?;
        if walk.is_resumed() {
            let is_done = |key: &Key| {
                walk.remaining_keys()
                    .is_none_or(|rest| !rest.contains_key(key))
            };
            self.add_unchanged_entries_while(&mut base, is_done, &mut on_unchanged)?;
        }
        Ok((walk, sums))
    }

    /// Adds the next entries of the base as unchanged, for as long as `holds` is true for their keys.
    fn add_unchanged_entries_while(
        &mut self,
        base: &mut Peekable<SortedIndexEntries>,
        holds: impl Fn(&Key) -> bool,
        on_unchanged: &mut impl FnMut(&ObjectIndexEntry),
    ) -> Result<()> {
        while let Some(old) = base.next_if(|entry| entry.as_ref().map_or(true, |it| holds(&it.key)))
        {
            let old = old?;
            on_unchanged(&old);
            self.add_unchanged_base_entry(old)?;
        }
        Ok(())
    }
}
