//! Metrics for Prometheus: over HTTP while a job runs, and as a file for node_exporter's textfile collector.
//!
//! The counters of a job continue where its last run stopped, so at the end they equal its report.

mod numbers;
mod server;
mod textfile;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::archive::{FeatureOutline, ReplicaReadGuarantee};
use crate::catalog::DrillMark;
use crate::cli::exit::ExitCode;
use crate::cli::listeners::{Ending, Listener, Slots};
use crate::cli::output::Clock;
use crate::commands::request::{BackupOptions, Work};
use crate::error::{Error, Result};
use crate::event::{Event, Notice, Reporter};
use crate::job::{JobKind, LaneId, Verdict};
use crate::model::CollectionName;
use crate::sync::Mutex;
use numbers::{Labels, MetricsRegistry};
use server::MetricsServer;
use textfile::MetricsTextFile;

/// The label `kind` of a drill.
const DRILL_KIND_LABEL: &str = "drill";

/// A listener that turns events into Prometheus metrics.
pub struct Metrics {
    clock: Clock,
    numbers: Arc<MetricsRegistry>,
    running_jobs: Mutex<Slots<JobMetrics>>,
    collections: Mutex<RunCollectionFacts>,
    file: Option<MetricsTextFile>,
    server: Option<MetricsServer>,
}

/// What is known about the collections of the run.
#[derive(Default)]
struct RunCollectionFacts {
    /// The number of collections that have a job of their own.
    selected: usize,
    /// All collections of the server, if the run has listed them.
    existing: Option<Vec<CollectionName>>,
    /// The label `kind` of drills and repairs, which must not count as successful restores.
    own_kind: Option<&'static str>,
    /// The labels of the standbys that the run syncs.
    standbys: Vec<Labels>,
    /// When the sync of the standbys started, in Unix seconds.
    sync_started: i64,
}

impl RunCollectionFacts {
    fn is_deleted(&self, name: &str) -> bool {
        let existing = self.existing.as_ref();
        existing.is_some_and(|all| all.iter().all(|found| found.as_str() != name))
    }
}

/// What the metrics listener knows about the current job.
#[derive(Default)]
struct JobMetrics {
    /// The labels of the job's metrics; empty while no job runs.
    labels: Labels,
    /// The number of jobs in this slot so far.
    jobs: usize,
    /// True if the job handles only a part of its collection. Its success must not silence an alert about the whole.
    is_partial: bool,
    /// When the last batch of a lane was written. It is not committed yet.
    written: HashMap<LaneId, Duration>,
    /// The end of a complete job, in Unix seconds. It counts only if nothing fails after it.
    success: Option<(Labels, i64)>,
    /// True if the completed job has not proven that it read all replicas.
    is_unproven: bool,
}

impl Metrics {
    /// Starts the server and opens the file, if they are wanted. Does without a file or an address that cannot be used, and
    /// returns why.
    pub(crate) fn open(
        listen: Option<SocketAddr>,
        file: Option<&Path>,
        clock: Clock,
    ) -> (Self, Vec<Error>) {
        let mut failures = Vec::new();
        let file = file.and_then(|path| {
            MetricsTextFile::open(path)
                .map_err(|it| failures.push(it))
                .ok()
        });
        let numbers = Arc::new(MetricsRegistry::new(
            file.as_ref().map(MetricsTextFile::file_name_as_label),
        ));
        if let Some(file) = &file {
            numbers.carry_over_from_file(&file.read(), |_| false);
        }
        let server = listen.map(|address| MetricsServer::start(address, numbers.clone()));
        let server = server.and_then(|started| started.map_err(|it| failures.push(it)).ok());
        let metrics = Metrics {
            clock,
            numbers,
            running_jobs: Mutex::default(),
            collections: Mutex::default(),
            file,
            server,
        };
        (metrics, failures)
    }

    /// The address of the server, with the port that it got.
    pub fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(MetricsServer::address)
    }

    /// Records which collections exist, so that the metrics file drops the backups of deleted ones.
    pub(crate) fn set_existing_collections(&self, names: Vec<CollectionName>) {
        self.collections.lock().existing = Some(names);
    }

    /// Records the collections of `work` before their jobs start, because a collection that is refused gets no job. For
    /// a backup, it also writes the metrics file.
    pub(crate) fn record_planned_work(&self, work: &Work) -> Result<()> {
        self.collections.lock().selected = work.collections_with_own_job().len();
        self.collections.lock().own_kind = match work {
            Work::Drill(_) => Some(DRILL_KIND_LABEL),
            Work::Repair(_) => Some("repair"),
            _ => None,
        };
        let kind = work.kind().to_string();
        let time = self.clock.time().as_second();
        if let Work::Copy(all) = work {
            let standbys = all.iter().filter(|copy| copy.sync.is_some());
            let labels =
                standbys.map(|copy| numbers::kind_and_collection_labels(&kind, copy.name.as_str()));
            let mut collections = self.collections.lock();
            collections.standbys = labels.collect();
            collections.sync_started = time;
        }
        let Work::Backup(all) = work else {
            return Ok(());
        };
        for backup in all.iter().filter(|backup| covers_whole_collection(backup)) {
            let labels = numbers::kind_and_collection_labels(&kind, backup.collection.as_str());
            self.numbers.record_first_attempt(&labels, time);
        }
        // A run that is killed every night never reaches its end.
        self.record_success_and_write_file(&mut JobMetrics::default())
    }

    /// Records the result of a drill. The file is written at the end of the run.
    pub(crate) fn record_drill(&self, mark: &DrillMark) {
        let labels = numbers::kind_and_collection_labels(DRILL_KIND_LABEL, &mark.collection);
        self.numbers
            .record_drill_measurements(&labels, mark.restore_seconds, mark.recall);
        if mark.is_passed() {
            self.numbers.record_success(&labels, mark.time.as_second());
        }
    }

    /// If a new archive is a differential, records its counts of stored, deleted and unchanged objects, and the bytes
    /// that it has saved.
    pub(crate) fn record_if_differential(&self, collection: &str, outline: &FeatureOutline) {
        if let Some((base, changes)) = outline.features.base.as_ref().zip(outline.changes) {
            let labels =
                numbers::kind_and_collection_labels(&JobKind::Backup.to_string(), collection);
            self.numbers.record_differential(&labels, base, &changes);
        }
    }

    /// Records the success of the last job, and writes the file.
    fn record_success_and_write_file(&self, current: &mut JobMetrics) -> Result<()> {
        if let Some((labels, time)) = current.success.take() {
            self.numbers.record_success(&labels, time);
            if current.is_unproven {
                self.numbers.record_unproven_success(&labels, time);
            }
        }
        let Some(file) = &self.file else {
            return Ok(());
        };
        // Another run may have written the file in the meantime.
        let collections = self.collections.lock();
        self.numbers
            .carry_over_from_file(&file.read(), |name| collections.is_deleted(name));
        for labels in &collections.standbys {
            self.numbers
                .update_standby_lag(labels, self.clock.time().as_second());
        }
        file.write(&self.numbers.to_prometheus_text())
    }
}

/// True if the backup covers its whole collection. A partial backup never counts as a success.
fn covers_whole_collection(backup: &BackupOptions) -> bool {
    let selects_parts =
        backup.schema_only || backup.skip_vectors || !backup.subset.properties.is_empty();
    !selects_parts && backup.tenants.is_empty() && !backup.subset.selects_objects()
}

impl Reporter for Metrics {
    fn notice(&self, notice: Notice<'_>) {
        if let Notice::Gathered(objects) = notice {
            let slots = self.running_jobs.lock();
            self.numbers
                .raise_object_counter_to(&slots.current().labels, objects);
        }
    }

    fn event(&self, event: &Event<'_>) {
        let now = self.clock.elapsed();
        let mut slots = self.running_jobs.lock();
        let current = slots.of(event);
        match event {
            Event::Started {
                job,
                kind,
                subject,
                kept,
                ..
            } => {
                if current.success.is_some() {
                    // The file is written again at the end; that error is reported.
                    let _ = self.record_success_and_write_file(current);
                }
                current.jobs += 1;
                let own_kind = self.collections.lock().own_kind;
                current.is_partial = own_kind.is_some();
                current.written.clear();
                let kind = kind.to_string();
                let kind = own_kind.unwrap_or(&kind);
                current.labels = numbers::job_labels(job, kind, subject);
                self.numbers.raise_counters_to_tally(&current.labels, kept);
            }
            Event::Partial => current.is_partial = true,
            Event::Applied { lane, took, .. } => {
                self.numbers.record_batch_duration(&current.labels, *took);
                current.written.insert(*lane, now);
            }
            Event::Committed { lane, tally, .. } => {
                self.numbers.raise_counters_to_tally(&current.labels, tally);
                if let Some(written) = current.written.remove(lane) {
                    let took = now.saturating_sub(written);
                    self.numbers.record_commit_duration(&current.labels, took);
                }
            }
            Event::Retry { error, .. } => self.numbers.count_retry(&current.labels, error),
            Event::Finished { summary, .. } => {
                self.numbers
                    .raise_counters_to_tally(&current.labels, &summary.tally);
                let labels = std::mem::take(&mut current.labels);
                let is_complete = summary.verdict == Verdict::Complete && !current.is_partial;
                let time = self.clock.time().as_second();
                current.is_unproven = ReplicaReadGuarantee::find_in_notes(&summary.notes).is_some();
                current.success = is_complete.then_some((labels, time));
                if summary.verdict == Verdict::Complete {
                    let collections = self.collections.lock();
                    for labels in &collections.standbys {
                        self.numbers
                            .record_standby_sync(labels, collections.sync_started);
                    }
                }
            }
            _ => {}
        }
    }
}

impl Listener for Metrics {
    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        let mut slots = self.running_jobs.lock();
        let jobs: usize = slots.all().iter().map(|current| current.jobs).sum();
        let is_alone = jobs == 1 && self.collections.lock().selected <= 1;
        slots.all().iter_mut().try_for_each(|current| {
            // With several collections the exit code may be that of another one.
            if ending.code != ExitCode::DONE && is_alone {
                current.success = None;
            }
            self.record_success_and_write_file(current)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::ManualClock;
    use crate::error::Kind;

    const SUCCESS: &str = "elysiactl_last_success_timestamp_seconds";

    fn lines(text: &str, name: &str) -> Vec<String> {
        let lines = text.lines().filter(|line| line.starts_with(name));
        lines.map(str::to_owned).collect()
    }

    fn ended(metrics: &Metrics, exit_code: u8) {
        let code = ExitCode(exit_code);
        metrics.end(&Ending::with_code(code, &[])).unwrap();
    }

    #[test]
    fn a_resumed_job_continues_its_counters_and_late_events_never_reduce_them() {
        let metrics = Metrics::open(None, None, ManualClock::default().clock()).0;
        start(&metrics, Some(300), 100);
        commit(&metrics, 300);
        commit(&metrics, 200);
        retry(&metrics);
        let text = metrics.numbers.to_open_metrics_text();
        let job = "{job=\"7f3c9a1b\",kind=\"backup\",collection=\"Article\"";
        for line in [
            format!("elysiactl_objects_total{job}}} 300"),
            format!("elysiactl_bytes_total{job}}} 3000000"),
            format!("elysiactl_rejects_total{job}}} 0"),
            format!("elysiactl_retries_total{job},reason=\"unavailable\"}} 1"),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
        assert!(text.ends_with("# EOF\n"), "{text}");
    }

    #[test]
    fn the_objects_of_an_unfinished_file_are_counted_once() {
        let metrics = Metrics::open(None, None, ManualClock::default().clock()).0;
        let objects = || {
            lines(
                &metrics.numbers.to_open_metrics_text(),
                "elysiactl_objects_total",
            )
        };
        start(&metrics, Some(300), 0);
        metrics.notice(Notice::Gathered(200));
        assert!(objects()[0].ends_with(" 200"), "{:?}", objects());
        commit(&metrics, 250);
        assert!(objects()[0].ends_with(" 250"), "{:?}", objects());
    }

    #[test]
    fn the_file_keeps_the_last_success_of_every_collection() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("elysiactl.prom");
        let hands = ManualClock::default();
        let run = || Metrics::open(None, Some(&path), hands.clock()).0;
        let read = || std::fs::read_to_string(&path).unwrap();

        let first = run();
        start(&first, Some(100), 0);
        finish(&first, 0, 100);
        ended(&first, 0);
        let labels = "{file=\"elysiactl\",kind=\"backup\",collection=\"Article\"}";
        let success = format!("{SUCCESS}{labels} 1769941800");
        assert_eq!(lines(&read(), SUCCESS).join("\n"), success);
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644);

        hands.forward(Duration::from_secs(60));
        // Incomplete, failed after its end, and failed before its start.
        for (verdict, exit_code) in [(Some(3), 3), (Some(0), 1), (None, 5)] {
            let failed = run();
            if let Some(verdict) = verdict {
                start(&failed, Some(100), 0);
                finish(&failed, verdict, 100);
            }
            ended(&failed, exit_code);
            assert_eq!(lines(&read(), SUCCESS).join("\n"), success);
        }

        let later = run();
        start(&later, Some(100), 0);
        finish(&later, 0, 100);
        ended(&later, 0);
        let success = format!("{SUCCESS}{labels} 1769941860");
        assert_eq!(lines(&read(), SUCCESS), [success]);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_of_somebody_else_and_a_missing_folder_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let open = |path: &Path| {
            let (_, mut failures) = Metrics::open(None, Some(path), ManualClock::default().clock());
            failures.remove(0)
        };
        let path = folder.path().join("notes");
        std::fs::write(&path, "mine\n").unwrap();
        let refused: Error = open(&path);
        assert!(refused.message().contains("is not a file with metrics"));
        assert_eq!(refused.kind(), Kind::Usage);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine\n");
        assert_eq!(open(&folder.path().join("no/x.prom")).kind(), Kind::Usage);
    }
}
