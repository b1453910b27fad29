//! Writes the progress of a job into its folder once a second, where `jobs watch` reads it from another terminal.
//!
//! The file is a `status` line of the JSON output. The journal cannot be read while the job runs.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use crate::cli::listeners::json::status_line;
use crate::cli::listeners::{Ending, Listener, RunState, Slots};
use crate::cli::output::Clock;
use crate::error::Result;
use crate::event::{Event, Notice, Reporter};
use crate::journal::StateDir;
use crate::sync::Mutex;

/// The time between two writes of a job's progress file.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// A listener that writes the progress into the folder of the job.
pub struct ProgressFile {
    progress: Arc<ProgressFileWriter>,
    /// Ends the thread when it is dropped.
    _running: Sender<()>,
}

struct ProgressFileWriter {
    jobs: StateDir,
    clock: Clock,
    run: Mutex<Slots<RunState>>,
}

impl ProgressFile {
    /// Starts writing the progress of the jobs in this state directory. A thread writes, so that a slow disk does not
    /// delay the job, and the file is current while the job waits for the server.
    pub fn start(jobs: StateDir, clock: Clock) -> Self {
        let progress = Arc::new(ProgressFileWriter {
            jobs,
            clock,
            run: Mutex::default(),
        });
        let (running, ended) = channel();
        let writer = progress.clone();
        let write = move || {
            while ended.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                writer.write();
            }
        };
        // Without the thread the job runs, too; only its progress cannot be watched.
        let _ = std::thread::Builder::new()
            .name("progress".to_owned())
            .spawn(write);
        ProgressFile {
            progress,
            _running: running,
        }
    }
}

impl ProgressFileWriter {
    /// Writes the progress file of each running job. A finished job has its result in its state instead.
    fn write(&self) {
        let runs = self.run.lock().all().to_vec();
        for run in runs.iter().filter(|run| run.summary.is_none()) {
            if let (Some(job), Ok(line)) = (&run.job, status_line(run, &self.clock)) {
                // Only for information, and the next write may succeed.
                let _ = self.jobs.write_progress(job, line.as_bytes());
            }
        }
    }
}

impl Reporter for ProgressFile {
    fn notice(&self, notice: Notice<'_>) {
        self.progress
            .run
            .lock()
            .current_mut()
            .apply_notice(notice, self.progress.clock.elapsed());
    }

    fn event(&self, event: &Event<'_>) {
        let now = self.progress.clock.elapsed();
        self.progress.run.lock().of(event).update(event, now);
        if matches!(event, Event::Started { .. }) {
            self.progress.write();
        }
    }
}

impl Listener for ProgressFile {
    fn end(&self, _: &Ending<'_>) -> Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::ManualClock;

    #[test]
    fn the_progress_is_written_until_the_job_ends_and_a_missing_folder_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let jobs = StateDir::look(folder.path());
        let listener = ProgressFile::start(jobs.clone(), ManualClock::default().clock());
        start(&listener, Some(100), 0);
        assert!(jobs.progress(&job()).unwrap().is_none());
        std::fs::create_dir_all(jobs.folder(&job())).unwrap();
        let written = || {
            listener.progress.write();
            let bytes = jobs.progress(&job()).unwrap().unwrap();
            let value: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
            value["objects_done"].as_u64().unwrap()
        };
        commit(&listener, 100);
        assert_eq!(written(), 100);
        finish(&listener, 0, 200);
        assert_eq!(written(), 100);
    }
}
