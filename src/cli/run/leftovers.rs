//! Says at each exit which writes stay blocked and which tenants stay active.

use std::path::PathBuf;

use crate::cli::screen::Screen;
use crate::error::Error;
use crate::journal::StateDir;
use crate::live::tenants::borrowed::find_all_leftovers;
use crate::printed;

/// The jobs whose blocked writes and activated tenants a command reports when it exits.
#[derive(Clone)]
pub(super) struct PendingCleanupReporter {
    pub state_dir: PathBuf,
    /// True if the jobs are copies from a checkpoint, on which a process of another machine may still work.
    pub is_shared: bool,
}

impl PendingCleanupReporter {
    /// Reports what jobs have left to clean up, such as blocked writes. It adds each leftover to the hint of the
    /// `error` that ends the command if that error is about the same job, and otherwise warns. A command that has
    /// failed reports the leftovers of all jobs, because it may have been refused before it found its own job.
    pub fn report(
        &self,
        screen: &Screen,
        mut error: Option<Error>,
        has_failed: bool,
    ) -> Option<Error> {
        let started = screen.started_jobs();
        // A state directory that cannot be read has already failed the command.
        for left in find_all_leftovers(&StateDir::look(&self.state_dir)).unwrap_or_default() {
            let is_own = started.contains(&left.job);
            // The result of a copy has a note on the block that the user has asked for.
            let is_due = if left.is_wanted {
                is_own && has_failed
            } else {
                is_own || has_failed
            };
            if !is_due {
                continue;
            }
            let mut text = left.sentence(error.as_ref());
            if self.is_shared && !is_own {
                text = format!("unless another machine runs the job, {text}");
            }
            let job = left.job.as_str();
            if error.is_none() && screen.job().as_deref() == Some(job) {
                text += &format!(
                    "; to continue instead, run `{}`",
                    printed::jobs_resume(&job)
                );
            }
            match error.take_if(|it| is_own || it.hint().is_some_and(|hint| hint.contains(job))) {
                Some(plain) => error = Some(plain.with_further_hint(&text)),
                None => screen.warn_despite_quiet(&text),
            }
        }
        error
    }
}
