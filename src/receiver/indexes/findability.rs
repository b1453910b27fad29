//! The result of checking that searches find the objects which a restore or a copy has written.
//!
//! The `searchable` module searches and repairs. This module keeps the findings for each target in the job's state, so
//! that they survive a resume, and turns them into the verdict and the notes of the report.

use serde::{Deserialize, Serialize};

use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::job::Verdict;
use crate::journal::{Note, NoteName};
use crate::live::indexes::{
    CheckGaps, MISSING_FROM_INDEX, Miss, UNREACHED_BY_SEARCH, duplicate_vectors_message,
    keys_of_misses,
};
use crate::model::Key;
use crate::printed::{PrintedCommand, Verb};
use crate::receiver::Target;
use crate::receiver::plan::time_to_live::TimeToLiveRule;

/// The key in the job's state for the result of a target's search check, a [`SearchCheckResult`] as JSON. It is not set
/// until the check has found something to report.
const FINDABILITY: Note<String> = Note::new(NoteName::SEARCHES);
/// The maximum number of unfindable or missing objects that the report names as examples.
const MAX_NAMED_OBJECTS: usize = 3;

/// What a job has found when it searched its target for the written objects: how many were missed, repaired or lost,
/// and what could not be checked.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SearchCheckResult {
    pub unfindable: UnfindableObjects,
    /// The number of objects that searches missed at first, and find after they were indexed again.
    pub mended: u64,
    /// The number of objects that the server had acknowledged but did not have, and that the job has written again.
    pub lost: u64,
    pub absent: ObjectsMissingFromTarget,
    /// The number of objects that a graph index does not lead to, however often they are inserted. That is the limited
    /// recall of such an index, and does not lower the verdict.
    pub cut_off: u64,
    /// The size of the largest group of equal vectors in a graph index that has unreachable objects; 0 if there is
    /// none.
    pub duplicates: usize,
    /// The number of objects whose write had an unknown outcome, and that could only be written again unchanged,
    /// because they have no vector to nudge. Filters may miss such objects.
    pub unmended: u64,
    /// The number of vectors that the server had not indexed yet when the job stopped waiting because of
    /// `--no-wait-for-index`. `Some(0)` if their number is unknown, and `None` if no queue was left.
    pub queued: Option<u64>,
    /// The sentence about a vector compression that is trained in the source, and that the API key may not train.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub untrained: Option<String>,
    /// What the search check could not cover, and the searches that were refused or have failed.
    pub gaps: CheckGaps,
}

impl SearchCheckResult {
    /// The number of stored objects that searches miss although they were repaired.
    pub fn still_missed(&self) -> u64 {
        self.unfindable.count + self.cut_off
    }
}

/// The number of objects that are stored in the target but that some search does not find, with a few examples.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct UnfindableObjects {
    count: u64,
    first: Vec<String>,
}

impl UnfindableObjects {
    /// Counts the objects that searches have missed, and keeps the first few as examples, each with the index that
    /// missed it.
    pub fn count_and_sample_misses(&mut self, misses: &[Miss]) {
        self.count += keys_of_misses(misses).len() as u64;
        let named = misses
            .iter()
            .take(MAX_NAMED_OBJECTS.saturating_sub(self.first.len()));
        self.first
            .extend(named.map(|it| format!("{} by {}", it.key, it.index)));
    }
}

/// The number of objects that are missing from the target although the job has written or found them, and that the job
/// has not written again, with a few examples.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ObjectsMissingFromTarget {
    pub count: u64,
    pub first: Vec<String>,
}

impl ObjectsMissingFromTarget {
    /// Counts the objects with these keys as missing from the target, and keeps the first few as examples.
    pub(in crate::receiver) fn count_and_sample_keys(&mut self, keys: &[Key]) {
        self.count += keys.len() as u64;
        let named = keys
            .iter()
            .take(MAX_NAMED_OBJECTS.saturating_sub(self.first.len()));
        self.first.extend(named.map(Key::to_string));
    }
}

impl Target<'_> {
    /// The objects that the search check has found missing from the target, and that the job has not written again.
    pub fn objects_recorded_as_missing(&self) -> Result<ObjectsMissingFromTarget> {
        Ok(self.read_search_check_result()?.absent)
    }

    /// Reads the result of the target's search check from the job's state. The result is empty if nothing is recorded.
    pub(super) fn read_search_check_result(&self) -> Result<SearchCheckResult> {
        let text = FINDABILITY
            .of_member(self.member)
            .of(&*self.folder.cached_state()?)?;
        serde_json::from_str(text.as_deref().unwrap_or("{}")).map_err(|cause| {
            Error::new(
                Kind::JournalDamaged,
                "cannot read the job's check of the indexes",
            )
            .with_cause(cause)
        })
    }

    /// Saves the result of the target's search check in the job's state, if it has changed.
    pub(super) fn save_search_check_result(&self, found: &SearchCheckResult) -> Result<()> {
        if *found != self.read_search_check_result()? {
            let note = FINDABILITY.of_member(self.member);
            let text = serde_json::json!(found).to_string();
            self.folder.update_state(|state| note.set(state, &text))?;
        }
        Ok(())
    }

    /// Records that the API key may not train a vector compression that the source has trained. That makes the target
    /// incomplete, with this `sentence`.
    pub fn record_refused_training(&self, sentence: String) -> Result<()> {
        self.save_search_check_result(&SearchCheckResult {
            untrained: Some(sentence),
            ..self.read_search_check_result()?
        })
    }

    /// False if, by the recorded search check, applications would miss objects of the target in their searches, or
    /// vectors still wait to be indexed.
    pub fn has_passed_search_check(&self) -> Result<bool> {
        let is_queued = self.read_search_check_result()?.queued.is_some();
        Ok(!is_queued && self.search_verdict_with_notes(&mut Vec::new())? == Verdict::Complete)
    }

    /// The report's remarks on expected effects that do not lower the verdict: that the lifetimes of expiring objects
    /// start again, and that `--skip-references` has left references out.
    pub fn ttl_and_skipped_reference_notes(&self) -> Result<Vec<String>> {
        let references = "cross-references were left out because of --skip-references";
        let references = self.rules.skip_references.then_some(references);
        let all = TimeToLiveRule::restarted_lifetimes_note(&self.definition)?
            .into_iter()
            .chain(references);
        Ok(all.map(str::to_owned).collect())
    }

    /// Returns the target's verdict as far as the search check and restarts of the server decide it: different if stored
    /// objects cannot be found or writes were undone, and incomplete if searches fail or may miss objects, or a
    /// training was refused. Adds a sentence for each finding to `notes`.
    pub fn search_verdict_with_notes(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let found = self.read_search_check_result()?;
        let mut verdict = Verdict::Complete;
        let check = PrintedCommand::of(Verb::Check, &self.name).on_server(self.client.address());
        let check = format!("`{check}`");

        if !found.gaps.failures.is_empty() || found.untrained.is_some() {
            verdict = Verdict::Incomplete;
        }
        notes.extend(found.untrained);
        if let UnfindableObjects {
            count: count @ 1..,
            first,
        } = found.unfindable
        {
            notes.push(format!(
                "{MISSING_FROM_INDEX}: {}, such as {}; {check} lists them; \
                 delete them and write them again",
                counted(count, "object"),
                first.join(", ")
            ));
            verdict = Verdict::Different;
        }

        if found.cut_off > 0 {
            let cause = (found.duplicates > 0)
                .then(|| format!("; {}", duplicate_vectors_message(found.duplicates)));
            let count = counted(found.cut_off, "object");
            notes.push(format!(
                "{UNREACHED_BY_SEARCH}: {count}{}",
                cause.unwrap_or_default()
            ));
        }
        for (count, what) in [
            (
                found.lost,
                "written again, because the server had lost them or another program had deleted \
                 them",
            ),
            (
                found.unmended,
                "without a vector and written twice, so filters may miss them if the server has \
                 crashed in between",
            ),
        ] {
            notes.extend((count > 0).then(|| format!("{what}: {}", counted(count, "object"))));
        }
        notes.extend(self.rewritten_objects().note(found.mended)?);

        if let Some(queued) = found.queued {
            let count = if queued > 0 {
                grouped(queued)
            } else {
                "some".to_owned()
            };
            notes.push(format!(
                "vectors that the server has not indexed yet: {count}; searches were not checked \
                 because of --no-wait-for-index; {check} waits and checks"
            ));
        }
        if self.client.degraded().is_some() {
            let note = format!(
                "once every node is up and has the objects, {check} with a --node-url for each \
                 node shows whether searches find them"
            );
            notes.push(note);
        }

        let gaps = found.gaps;
        notes.extend(
            gaps.failures
                .into_iter()
                .chain(gaps.refusals)
                .chain(gaps.notes),
        );
        Ok(verdict.max(self.verdict_on_restarts(notes)?))
    }
}
