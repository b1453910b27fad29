//! Records how far a stage of a job has come, so that the next attempt continues there.
//!
//! A stage records *steps*: a range of keys that it has finished, with what it has found there. A later attempt replays
//! the steps, and works on the rest. This module alone decides which steps are still valid:
//!
//! - A step belongs to one stage and to its *basis*, such as the seal of an archive or the uptime of a server. An attempt
//!   with another basis does not see it.
//! - A job that writes to some tenants again first makes the steps that touch them void.
//! - A damaged line makes all lines before it void, because it may have been such a mark.
//!
//! A lost step costs only time. A check that must start again in each attempt uses [`StageProgress::unrecorded`].
//!
//! Every stage that records its progress does so here. What a step has found is called its *findings*. A check that
//! permits a deletion or the switch of an alias records nothing; `Target::open_stage_progress` and
//! `Backup::open_stage_progress` in `commands` decide that.

mod log;
#[cfg(test)]
pub(crate) mod tests;
mod units;
mod walk;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{InheritedFile, JobFolder};
use crate::error::{Error, Kind, Result};
use crate::job::Bounds;
use crate::model::{Key, ObjectId, Tenant};
use crate::sync::Mutex;
use log::{ProgressLog, checksum};
pub(crate) use units::UnitWalk;
pub(crate) use walk::KeyWalk;

/// The longest time between two flushes of a stage's progress. A power failure or a lost machine costs at most this
/// much work.
const FLUSH_EVERY: Duration = Duration::from_secs(2);

/// The divisor that spaces the recorded steps of a stage, to keep the log short. The next step is due when the new work
/// reaches the attempt's earlier work divided by this number, or after [`FLUSH_EVERY`].
const STEPS_PER_DOUBLING: u64 = 20;

/// The name of the note with the tenants that a stage covers.
const COVERED_TENANTS: &str = "tenants";

/// The argument of [`append_invalidation`] that invalidates the steps of all tenants.
const ALL_TENANTS: Option<std::iter::Empty<Tenant>> = None;

/// One line of the progress log. `stage` is a hash of the name and the basis of a stage.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Step {
        stage: String,
        keys: Bounds,
        found: Box<RawValue>,
    },
    /// A named value of the stage that concerns no range of keys. The value stays valid until another one with the same
    /// name follows.
    Note {
        stage: String,
        name: String,
        value: Box<RawValue>,
    },
    /// Invalidates earlier steps: those of one `stage` that touch one of the `tenants`. `None` stands for all stages or
    /// all tenants.
    Void {
        stage: Option<String>,
        tenants: Option<BTreeSet<Tenant>>,
    },
}

/// A handle with which one stage records its finished steps for one collection, and reads those of earlier attempts. It
/// is cheap to clone.
#[derive(Clone)]
pub(crate) struct StageProgress(Option<Recorded>);

#[derive(Clone)]
struct Recorded {
    log: Arc<ProgressLog>,
    stage: String,
    outlasts_writes: bool,
    flushed: Arc<Mutex<Instant>>,
}

/// The line numbers in the progress log before which steps are invalid: one for all tenants, and one for each tenant
/// that was invalidated separately.
#[derive(Default)]
struct Invalidations {
    all: u64,
    of_tenants: BTreeMap<Tenant, u64>,
}

impl Invalidations {
    fn invalidates_step(&self, line: u64, keys: &Bounds) -> bool {
        let (first, last) = match keys {
            Bounds::Keys { after, until } if !keys.is_empty() => (after.as_ref(), until.as_ref()),
            _ => (None, None),
        };
        let first = first.map_or(Bound::Unbounded, |key| match key.id {
            ObjectId::MAX => Bound::Excluded(&key.tenant),
            _ => Bound::Included(&key.tenant),
        });
        let last = last.map_or(Bound::Unbounded, |key| Bound::Included(&key.tenant));
        let mut touched = self.of_tenants.range::<Tenant, _>((first, last));
        line < self.all || touched.any(|(_, mark)| line < *mark)
    }
}

impl StageProgress {
    /// The progress of the named stage for a collection of the job. Reads and writes nothing yet.
    pub fn for_collection(folder: &Arc<JobFolder>, collection: &str, stage: &str) -> Self {
        StageProgress(Some(Recorded {
            log: Arc::new(ProgressLog::for_collection(folder, collection)),
            stage: checksum(stage.as_bytes()),
            outlasts_writes: false,
            flushed: Arc::new(Mutex::new(Instant::now())),
        }))
    }

    /// Returns the progress of a stage like [`StageProgress::for_collection`], for a stage that reads only the archive
    /// of the collection. Such stages have a log of their own, which stays valid when the job writes to the collection.
    pub fn for_archive(folder: &Arc<JobFolder>, collection: &str, stage: &str) -> Self {
        StageProgress::for_collection(folder, &archive_log_name(collection), stage)
    }

    /// Reads the files that hold the progress of [`StageProgress::for_archive`], so that a job that replaces the one in
    /// `folder` can inherit them.
    pub fn read_archive_progress_files(
        folder: &Arc<JobFolder>,
        collection: &str,
    ) -> Result<Vec<InheritedFile>> {
        ProgressLog::for_collection(folder, &archive_log_name(collection)).read_files_to_inherit()
    }

    /// The progress of work that starts again in each attempt. It records nothing and replays nothing.
    pub fn unrecorded() -> Self {
        StageProgress(None)
    }

    pub fn is_recorded(&self) -> bool {
        self.0.is_some()
    }

    /// Returns a handle for a separate part of this stage's progress. A later attempt sees the steps in that part only
    /// if it passes an equal `basis`, such as the seal of the same archive.
    pub fn with_basis(&self, basis: &impl Serialize) -> Result<Self> {
        let Some(recorded) = &self.0 else {
            return Ok(self.clone());
        };
        let stage = checksum(encode(&(&recorded.stage, basis))?.get().as_bytes());
        let recorded = recorded.clone();
        Ok(StageProgress(Some(Recorded { stage, ..recorded })))
    }

    /// Returns the same progress with steps that [`StageProgress::invalidate_steps_of_tenants`] does not invalidate.
    /// Use it for a stage that writes objects itself.
    pub fn with_steps_surviving_writes(mut self) -> Self {
        if let Some(recorded) = &mut self.0 {
            recorded.outlasts_writes = true;
        }
        self
    }

    /// Invalidates the steps of all stages that touch these tenants of a collection. Call this before the job writes to
    /// those tenants again. It is durable on return.
    pub fn invalidate_steps_of_tenants<'t>(
        folder: &Arc<JobFolder>,
        collection: &str,
        tenants: impl IntoIterator<Item = &'t Tenant>,
    ) -> Result<()> {
        let tenants = tenants.into_iter().cloned();
        append_invalidation(
            &ProgressLog::for_collection(folder, collection),
            None,
            Some(tenants),
        )
    }

    /// Invalidates the steps of all stages for a whole collection, as [`StageProgress::invalidate_steps_of_tenants`]
    /// does for some tenants.
    pub fn invalidate_steps_of_collection(folder: &Arc<JobFolder>, collection: &str) -> Result<()> {
        append_invalidation(
            &ProgressLog::for_collection(folder, collection),
            None,
            ALL_TENANTS,
        )
    }

    /// Invalidates all steps of this stage, so that it starts from the beginning.
    pub fn start_over(&self) -> Result<()> {
        self.0.as_ref().map_or(Ok(()), |it| {
            append_invalidation(&it.log, Some(&it.stage), ALL_TENANTS)
        })
    }

    /// Declares the tenants that the stage works on in this attempt. If an earlier attempt left one of them out, the
    /// steps that have passed over it become invalid.
    pub fn record_tenants_of_attempt(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let Some(recorded) = &self.0 else {
            return Ok(());
        };
        let earlier: Option<BTreeSet<Tenant>> = self.last_note(COVERED_TENANTS)?;
        match &earlier {
            Some(earlier) if earlier == tenants => return Ok(()),
            Some(earlier) => {
                let new = tenants.difference(earlier).cloned();
                append_invalidation(&recorded.log, Some(&recorded.stage), Some(new))?;
            }
            None => {}
        }
        self.record_note(COVERED_TENANTS, tenants)
    }

    /// Records that the stage has finished these keys, and what it has found there.
    pub fn record_step(&self, keys: &Bounds, found: &impl Serialize) -> Result<()> {
        self.append_line(|stage| {
            let keys = keys.clone();
            let found = encode(found)?;
            Ok(Line::Step { stage, keys, found })
        })
    }

    /// Records, like [`StageProgress::record_step`], that the stage has finished all keys of the sorted `tenants`, and
    /// what it has found there.
    pub fn record_finished_tenants(
        &self,
        tenants: &[Tenant],
        found: &impl Serialize,
    ) -> Result<()> {
        let key = |tenant, id| Key::of(id).in_tenant(tenant);
        let keys = Bounds::Keys {
            after: tenants.first().map(|it| key(it, ObjectId::from_u128(0))),
            until: tenants.last().map(|it| key(it, ObjectId::MAX)),
        };
        self.record_step(&keys, found)
    }

    /// Records a named value that concerns the whole stage, and no particular range of keys.
    pub fn record_note(&self, name: &str, value: &impl Serialize) -> Result<()> {
        self.append_line(|stage| {
            let name = name.to_owned();
            let value = encode(value)?;
            Ok(Line::Note { stage, name, value })
        })
    }

    fn append_line(&self, line: impl FnOnce(String) -> Result<Line>) -> Result<()> {
        let Some(recorded) = &self.0 else {
            return Ok(());
        };
        let line = encode(&line(recorded.stage.clone())?)?;
        let flushes = recorded.flushed.lock().elapsed() >= FLUSH_EVERY;
        recorded.log.append(line.get(), flushes)?;
        if flushes {
            *recorded.flushed.lock() = Instant::now();
        }
        Ok(())
    }

    /// Returns the value that the stage has last recorded under the name `wanted`, if it is still readable.
    pub fn last_note<T: DeserializeOwned>(&self, wanted: &str) -> Result<Option<T>> {
        let mut last = None;
        self.read_lines(|_, own, line| match line {
            Some(Line::Note { stage, name, value }) if stage == own.stage && name == wanted => {
                last = Some(value);
            }
            Some(_) => {}
            None => last = None,
        })?;
        Ok(last.and_then(|it| serde_json::from_str(it.get()).ok()))
    }

    /// Calls `each` for every valid step, in the order in which they were recorded.
    pub fn for_each_valid_step<T: DeserializeOwned>(
        &self,
        mut each: impl FnMut(Bounds, T),
    ) -> Result<()> {
        let marks = self.read_invalidations()?;
        self.read_lines(|number, own, line| {
            if let Some(Line::Step { stage, keys, found }) = line
                && stage == own.stage
                && !marks.invalidates_step(number, &keys)
                // The findings of another release may have another form. Their keys are then worked on again.
                && let Ok(found) = serde_json::from_str(found.get())
            {
                each(keys, found);
            }
        })
    }

    fn read_invalidations(&self) -> Result<Invalidations> {
        let mut marks = Invalidations::default();
        self.read_lines(|number, own, line| match line {
            Some(Line::Void { stage, tenants }) => {
                let applies = stage.map_or(!own.outlasts_writes, |it| it == own.stage);
                match tenants {
                    _ if !applies => {}
                    Some(all) => marks
                        .of_tenants
                        .extend(all.into_iter().map(|it| (it, number))),
                    None => marks.all = number,
                }
            }
            Some(_) => {}
            None => marks.all = number,
        })?;
        Ok(marks)
    }

    /// Calls `each` with the number of every line of the log, and with the line unless it is damaged.
    fn read_lines(&self, mut each: impl FnMut(u64, &Recorded, Option<Line>)) -> Result<()> {
        let Some(recorded) = &self.0 else {
            return Ok(());
        };
        let mut number = 0;
        recorded.log.for_each_line(|text| {
            number += 1;
            let line = text.and_then(|it| serde_json::from_slice(it).ok());
            each(number, recorded, line);
        })
    }
}

/// Appends a line that invalidates the earlier steps of `stage` that touch these `tenants`. `None` stands for all
/// stages or all tenants.
fn append_invalidation(
    log: &ProgressLog,
    stage: Option<&String>,
    tenants: Option<impl Iterator<Item = Tenant>>,
) -> Result<()> {
    if log.is_empty()? {
        return Ok(());
    }
    let stage = stage.cloned();
    let tenants = tenants.map(BTreeSet::from_iter);
    if tenants.as_ref().is_some_and(BTreeSet::is_empty) {
        return Ok(());
    }
    log.append(encode(&Line::Void { stage, tenants })?.get(), true)
}

/// The name of the log about the archive of a collection. No collection can have this name.
fn archive_log_name(collection: &str) -> String {
    format!("archive of {collection}")
}

fn encode(value: &impl Serialize) -> Result<Box<RawValue>> {
    serde_json::value::to_raw_value(value).map_err(|cause| {
        Error::new(Kind::Failed, "cannot record the progress of the job").with_cause(cause)
    })
}
