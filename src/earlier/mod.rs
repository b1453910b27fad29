//! Holds the unfinished job that has the same source and target as a new command, and decides whether that job is
//! resumed, restarted or replaced, or makes the command fail.
//!
//! That decision is the job's *fate*. A prune uses the same word for whether an archive is kept or deleted.

pub(crate) mod first_release;
mod guessed_grpc;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::{Error, Kind, Restart, Result};
use crate::event::Event;
use crate::job::Identity;
use crate::journal::{JobFolder, Obligation, State};
use crate::model::CollectionName;
use crate::printed;
use crate::recorded::notes::JOURNAL_LOST;
use crate::recorded::{ExactKind, RecordedJob};
use crate::session::{Session, Unfinished, describe_job_progress, describe_source_and_target};

/// The unfinished job that has the same source and target as a new command. It is locked; its journal is not open.
pub(crate) struct Earlier {
    pub folder: Arc<JobFolder>,
    pub state: State,
    pub fate: Fate,
}

/// What happens to an unfinished job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The command is refused, because the user has not said what to do with the job.
    Refused,
    /// The job is resumed.
    Continues,
    /// The job is undone, as the user has asked, and a new job starts.
    Restarts,
    /// The job cannot continue, and a new job starts. The value is the reason, if the user should know it.
    Replaced(Option<String>),
}

impl Earlier {
    /// Finds and locks the unfinished job with the identity `key`; `None` if there is none. The user's `wish` decides
    /// its fate. A job of the first release is converted, unless the command is refused or is a dry run.
    pub fn find_and_lock(
        session: &Session,
        key: &Identity,
        wish: Unfinished,
    ) -> Result<Option<Self>> {
        let fate = match wish {
            Unfinished::Refuse => Fate::Refused,
            Unfinished::Resume => Fate::Continues,
            Unfinished::Restart => Fate::Restarts,
        };
        let Some((folder, mut state)) = session.lock_unfinished_job(key)? else {
            return Ok(None);
        };
        if fate != Fate::Refused && !session.is_dry_run {
            state = first_release::convert_first_release_job(&folder)?;
        }
        Ok(Some(Earlier {
            folder: Arc::new(folder),
            state,
            fate,
        }))
    }

    pub fn will_be_resumed(&self) -> bool {
        self.fate == Fate::Continues
    }

    /// True if the job is a restore or a copy that is being resumed. Such a job may have written to its target even if
    /// its state shows no batch, because the state may lack the last ones.
    pub fn is_resumed_restore_or_copy(&self) -> bool {
        self.will_be_resumed() && RecordedJob::of(&self.state).kind().writes_objects()
    }

    pub fn blocks_new_command(&self) -> bool {
        self.fate == Fate::Refused
    }

    /// The folder and the state of the unfinished job.
    pub fn folder_and_state(&self) -> (&JobFolder, &State) {
        (&self.folder, &self.state)
    }

    /// True if the job has committed a batch, or may have. Opens its journal.
    pub fn may_have_committed_batch(&self) -> Result<bool> {
        Ok(JOURNAL_LOST.is_in(&self.state) || self.folder.open_store()?.job.tally.batches > 0)
    }

    /// The tenants of a collection that the job has activated and not deactivated again.
    pub fn tenants_left_active(&self, name: &CollectionName) -> Result<BTreeSet<String>> {
        let owed = self.folder.obligations()?.into_iter();
        let activated = owed.filter_map(|owed| match owed {
            Obligation::WokenTenants {
                collection,
                tenants,
                ..
            } if collection == name.as_str() => Some(tenants),
            _ => None,
        });
        Ok(activated.flatten().collect())
    }

    /// Refuses to resume the job if the settings that the new command has `asked` for differ from those that the job
    /// was started with, and reports the differences. Limits, such as the rate, may differ.
    pub fn refuse_changed_settings(&self, session: &Session, asked: &Identity) -> Result<()> {
        let differences = self.state.spec.identity.differences(asked);
        if differences.is_empty() || !self.will_be_resumed() {
            return Ok(());
        }
        session.reporter.event(&Event::Differences(&differences));
        let names = differences.iter().map(|(name, ..)| format!("`{name}`"));
        let message = format!(
            "job {} was started with different settings: {}",
            self.state.job,
            names.collect::<Vec<_>>().join(", ")
        );
        let identity = &self.state.spec.identity;
        // The id does not bring back an archive that was overwritten. A drill has only chosen a newer one.
        let way_on = if identity.archive_hash == asked.archive_hash
            || ExactKind::of(identity) == ExactKind::Drill
        {
            let resume = printed::jobs_resume(&self.state.job);
            let remark = RecordedJob::of(&self.state).loss_remark();
            format!(
                "run `{resume}` to continue with the settings of the first attempt{remark}, or "
            )
        } else {
            "use the archive and the settings of the first attempt, or ".to_owned()
        };
        Err(Error::new(Kind::Mismatch, message)
            .with_restart_hint(Restart::pass_to("start over").preceded_by(way_on)))
    }

    /// The error for a command that meets this unfinished job without `--resume` or `--restart`. It leaves the decision
    /// to the user.
    pub fn unfinished_job_error(&self, session: &Session) -> Error {
        let State { job, stopped, .. } = &self.state;
        // After a kill the tally in the state is a little behind, and that in the journal is not. A dry run does not
        // open the journal, because that changes its files.
        let opened = (!session.is_dry_run).then(|| self.folder.open_store().ok());
        let tally = opened.flatten().map_or(self.state.tally, |it| it.job.tally);
        let why = stopped.as_ref().map(|it| format!(": {}", it.message));
        let message = format!(
            "an earlier {} of {} is unfinished (job {job}){}",
            RecordedJob::of(&self.state).kind().noun(),
            describe_source_and_target(&self.state.spec.identity),
            why.unwrap_or_default()
        );
        let remark = RecordedJob::of(&self.state).loss_remark();
        let hint = match (&self.state.reached, &session.reached) {
            (Some(there), Some(here)) if there.url != here.url => format!(
                "that job belongs to {}, and this command connects to {}; run `{}`{remark} or `{}` \
                 first, or use another --state-dir for each server",
                there.url,
                here.url,
                printed::jobs_resume(&job),
                printed::jobs_cancel(&job)
            ),
            _ => "pass --resume to continue, or --restart to start over".to_owned(),
        };
        Error::new(Kind::Mismatch, message)
            .with_kept(describe_job_progress(&self.folder, &self.state, &tally))
            .with_hint(hint)
    }

    /// The error for a partitioned job that cannot continue. One task cannot start over for all.
    pub fn partitioned_restart_error(&self) -> Error {
        let job = &self.state.job;
        let mut message = String::new();
        if let Fate::Replaced(Some(why)) = &self.fate {
            // The text after the last semicolon says that the job starts over, which a partitioned one does not.
            message = format!(
                "{}; ",
                why.rsplit_once("; ").map_or(&**why, |(start, _)| start)
            );
        }
        message += &format!("job {job} is partitioned and cannot start over by itself");
        Error::new(Kind::Mismatch, message).with_hint(format!(
            "run `{}`, then start its tasks again",
            printed::jobs_cancel(&job)
        ))
    }

    /// The error for a job that is resumed by its id although its plan must be confirmed again.
    pub fn needs_confirmation_error(&self) -> Error {
        let job = RecordedJob::of(&self.state);
        let command = match job.kind() {
            ExactKind::Restore if job.settings().replaces() => "restore --replace",
            ExactKind::Restore | ExactKind::Drill | ExactKind::Repair => "restore --merge",
            ExactKind::Copy | ExactKind::Sync => "copy --merge",
            ExactKind::Backup | ExactKind::Clear | ExactKind::Deletion => "clear",
        };
        let message = format!(
            "job {} has not changed anything yet, and collection `{}` cannot be identified as the confirmed one, or has grown",
            self.state.job,
            self.state.collection()
        );
        Error::new(Kind::Mismatch, message).with_hint(format!(
            "run `elysiactl col {command} … --resume` to see and confirm the plan; if you know that it is the same collection, pass --moved"
        ))
    }
}
