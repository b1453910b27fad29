//! What a job has found out about the indexes of its target, and what that means for its result.

use serde::{Deserialize, Serialize};

use crate::commands::live::indexes::{Gaps, MISSING, Miss, UNREACHED, blame_duplicates, keys_of};
use crate::commands::receiver::Target;
use crate::commands::receiver::expiry::Expiry;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::job::Verdict;
use crate::journal::Note;
use crate::model::Key;

/// In the job's state: a [`Findability`] as JSON, unless there is nothing to say.
const FINDABILITY: Note<String> = Note::named("searches");
/// The number of unfindable objects that are named.
const NAMED: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Findability {
    pub unfindable: Unfindable,
    /// Objects that no search found, and that are found now.
    pub mended: u64,
    /// Objects that the server had acknowledged and did not have.
    pub lost: u64,
    pub absent: Absent,
    /// Objects that a graph does not lead to however often they are inserted. That is its recall.
    pub cut_off: u64,
    /// The size of the largest group of equal vectors in a graph that has such objects.
    pub duplicates: usize,
    /// Objects that were in doubt and could only be written again as they are.
    pub unmended: u64,
    /// The vectors for which the job has not waited; 0 if their number is unknown.
    pub queued: Option<u64>,
    pub gaps: Gaps,
}

/// The stored objects that some search does not find.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Unfindable {
    count: u64,
    first: Vec<String>,
}

impl Unfindable {
    pub fn add(&mut self, misses: &[Miss]) {
        self.count += keys_of(misses).len() as u64;
        let named = misses.iter().take(NAMED.saturating_sub(self.first.len()));
        self.first
            .extend(named.map(|it| format!("{} by {}", it.key, it.index)));
    }
}

/// The objects that are missing although the job has written or found them, and that it has not written again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::commands) struct Absent {
    pub count: u64,
    pub first: Vec<String>,
}

impl Absent {
    pub(super) fn add(&mut self, keys: &[Key]) {
        self.count += keys.len() as u64;
        let named = keys.iter().take(NAMED.saturating_sub(self.first.len()));
        self.first.extend(named.map(Key::to_string));
    }
}

impl Target<'_> {
    pub fn absent(&self) -> Result<Absent> {
        Ok(self.findability()?.absent)
    }

    pub(super) fn findability(&self) -> Result<Findability> {
        let text = FINDABILITY
            .of_member(self.member)
            .of(&self.folder.state()?)?;
        serde_json::from_str(text.as_deref().unwrap_or("{}")).map_err(|cause| {
            Error::new(
                Kind::JournalDamaged,
                "cannot read the job's check of the indexes",
            )
            .with_cause(cause)
        })
    }

    pub(super) fn record_findability(&self, found: &Findability) -> Result<()> {
        if *found != self.findability()? {
            let (note, text) = (
                FINDABILITY.of_member(self.member),
                serde_json::json!(found).to_string(),
            );
            self.folder.update_state(|state| note.set(state, &text))?;
        }
        Ok(())
    }

    /// False if applications would miss objects in their searches.
    pub fn is_searchable(&self) -> Result<bool> {
        let is_queued = self.findability()?.queued.is_some();
        Ok(!is_queued && self.judge_searches(&mut Vec::new())? == Verdict::Complete)
    }

    /// What the report says about the written objects, although it is no loss.
    pub fn remarks(&self) -> Result<Vec<String>> {
        let references = "cross-references were left out because of --skip-references";
        let references = self.rules.skip_references.then_some(references);
        let all = Expiry::restart(&self.definition)?
            .into_iter()
            .chain(references);
        Ok(all.map(str::to_owned).collect())
    }

    /// Adds the findings to `notes` and returns the verdict.
    pub fn judge_searches(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let (found, mut verdict) = (self.findability()?, Verdict::Complete);
        let check = format!(
            "`elysiactl col check {} --url {}`",
            self.name,
            self.client.address()
        );
        if !found.gaps.failures.is_empty() {
            verdict = Verdict::Incomplete;
        }
        if let Unfindable {
            count: count @ 1..,
            first,
        } = found.unfindable
        {
            notes.push(format!(
                "{MISSING}: {}, such as {}; {check} lists them; delete them and write them again",
                counted(count, "object"),
                first.join(", ")
            ));
            verdict = Verdict::Different;
        }
        if found.cut_off > 0 {
            let cause =
                (found.duplicates > 0).then(|| format!("; {}", blame_duplicates(found.duplicates)));
            let count = counted(found.cut_off, "object");
            notes.push(format!("{UNREACHED}: {count}{}", cause.unwrap_or_default()));
        }
        for (count, what) in [
            (
                found.mended,
                "indexed again, because searches did not find them",
            ),
            (
                found.lost,
                "written again, because the server had lost them or another program had deleted them",
            ),
            (
                found.unmended,
                "without a vector and written twice, so filters may miss them if the server has crashed in between",
            ),
        ] {
            notes.extend((count > 0).then(|| format!("{what}: {}", counted(count, "object"))));
        }
        if let Some(queued) = found.queued {
            let count = if queued > 0 {
                grouped(queued)
            } else {
                "some".to_owned()
            };
            notes.push(format!(
                "vectors that the server has not indexed yet: {count}; searches were not checked because of --no-wait-for-index; {check} waits and checks"
            ));
        }
        if self.client.degraded().is_some() {
            notes.push(format!("once every node is up and has the objects, {check} with a --node-url for each node shows whether searches find them"));
        }
        let gaps = found.gaps;
        notes.extend(
            gaps.failures
                .into_iter()
                .chain(gaps.refusals)
                .chain(gaps.notes),
        );
        Ok(verdict)
    }
}
