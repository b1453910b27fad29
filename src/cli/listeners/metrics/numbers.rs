//! The metrics with their names and labels. The names are part of the interface: dashboards and alerts use them.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::{prometheus_text, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::archive::{Base, Changes};
use crate::engine::Memory;
use crate::error::{Error, Reaction};
use crate::job::{JobId, JobKind, Tally};

/// The names and values of a metric's labels, in the order in which they are written.
pub(super) type Labels = Vec<(&'static str, String)>;

/// The time of the last success, which is read back from the file.
const LAST_SUCCESS_METRIC: &str = "elysiactl_last_success_timestamp_seconds";
/// The metric with the time of the last success whose read of replicas was not proven. It is read back from the file.
const LAST_UNPROVEN_METRIC: &str = "elysiactl_last_unproven_timestamp_seconds";
/// The metric with the time when a collection was first selected. It is read back from the file.
const FIRST_ATTEMPT_METRIC: &str = "elysiactl_first_attempt_timestamp_seconds";
/// The metric with the start of a standby's last complete sync. It is read back from the file.
const STANDBY_SYNCED_METRIC: &str = "elysiactl_standby_synced_timestamp_seconds";
/// The metric with the restore time of the last drill. It is read back from the file.
const DRILL_SECONDS_METRIC: &str = "elysiactl_drill_restore_seconds";
const DRILL_RECALL_METRIC: &str = "elysiactl_drill_recall_ratio";

type FloatGauges = Family<Labels, Gauge<f64, AtomicU64>>;

/// The upper limits of the buckets in the histogram of batch durations, in seconds.
const BATCH_SECONDS_BUCKETS: [f64; 12] = [
    0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0,
];
const COMMIT_SECONDS_BUCKETS: [f64; 10] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0];

/// All metrics of this process.
pub(super) struct MetricsRegistry {
    registry: Registry,
    objects: Family<Labels, Counter>,
    rejects: Family<Labels, Counter>,
    bytes: Family<Labels, Counter>,
    retries: Family<Labels, Counter>,
    batch_seconds: Family<Labels, Histogram>,
    commit_seconds: Family<Labels, Histogram>,
    successes: Family<Labels, Gauge>,
    unproven: Family<Labels, Gauge>,
    first_attempts: Family<Labels, Gauge>,
    drill_seconds: FloatGauges,
    drill_recalls: FloatGauges,
    differential_objects: Family<Labels, Gauge>,
    saved_bytes: Family<Labels, Gauge>,
    synced: Family<Labels, Gauge>,
    lags: Family<Labels, Gauge>,
    memory: Gauge,
    peak_memory: Gauge,
}

/// The labels of a job's counters.
pub(super) fn job_labels(job: &JobId, kind: &str, subject: &str) -> Labels {
    vec![
        ("job", job.to_string()),
        ("kind", kind.to_string()),
        ("collection", subject.to_owned()),
    ]
}

/// The labels of a metric that outlives its jobs.
pub(super) fn kind_and_collection_labels(kind: &str, collection: &str) -> Labels {
    vec![
        ("kind", kind.to_owned()),
        ("collection", collection.to_owned()),
    ]
}

/// The labels without the id of the job, for metrics that outlive it.
fn labels_without_job_id(labels: &Labels) -> Labels {
    let lasting = labels.iter().filter(|(name, _)| *name != "job");
    lasting.cloned().collect()
}

/// Sets the gauge to `time`, unless it has a later one.
fn set_if_later(times: &Family<Labels, Gauge>, labels: &Labels, time: i64) {
    let gauge = times.get_or_create(labels);
    gauge.set(time.max(gauge.get()));
}

impl MetricsRegistry {
    /// Registers all metrics. `file` becomes a label of every series, because node_exporter refuses the same series in
    /// two files.
    pub fn new(file: Option<String>) -> Self {
        let label = file.map(|name| ("file".into(), name.into()));
        let numbers = MetricsRegistry {
            registry: Registry::with_labels(label.into_iter()),
            objects: Family::default(),
            rejects: Family::default(),
            bytes: Family::default(),
            retries: Family::default(),
            batch_seconds: Family::new_with_constructor(|| Histogram::new(BATCH_SECONDS_BUCKETS)),
            commit_seconds: Family::new_with_constructor(|| Histogram::new(COMMIT_SECONDS_BUCKETS)),
            successes: Family::default(),
            unproven: Family::default(),
            first_attempts: Family::default(),
            drill_seconds: Family::default(),
            drill_recalls: Family::default(),
            differential_objects: Family::default(),
            saved_bytes: Family::default(),
            synced: Family::default(),
            lags: Family::default(),
            memory: Gauge::default(),
            peak_memory: Gauge::default(),
        };
        numbers.with_all_metrics_registered()
    }

    // The library adds the full stop of a description, and `_total` to the name of a counter.
    fn with_all_metrics_registered(mut self) -> Self {
        let registry = &mut self.registry;
        registry.register(
            "elysiactl_objects",
            "Objects that a job has moved or deleted, including its earlier runs",
            self.objects.clone(),
        );
        registry.register(
            "elysiactl_rejects",
            "Objects that could not be read or were refused, including earlier runs of the job",
            self.rejects.clone(),
        );
        registry.register(
            "elysiactl_bytes",
            "Bytes of these objects as they were stored or sent",
            self.bytes.clone(),
        );

        registry.register(
            "elysiactl_retries",
            "Retries of this process by reason: timeout, server_error or unavailable",
            self.retries.clone(),
        );
        registry.register(
            "elysiactl_batch_seconds",
            "Time to read and write a batch, including retries",
            self.batch_seconds.clone(),
        );
        registry.register(
            "elysiactl_commit_seconds",
            "Time from the end of a batch until it is durable in the journal",
            self.commit_seconds.clone(),
        );

        registry.register(
            LAST_SUCCESS_METRIC,
            "When the last complete job of a collection ended, in Unix time",
            self.successes.clone(),
        );
        registry.register(
            LAST_UNPROVEN_METRIC,
            "When the last complete job ended that did not prove that it read all replicas, in Unix time",
            self.unproven.clone(),
        );
        registry.register(
            FIRST_ATTEMPT_METRIC,
            "When a backup first selected a collection, in Unix time",
            self.first_attempts.clone(),
        );

        registry.register(
            DRILL_SECONDS_METRIC,
            "Time that the last drill needed until the collection could be searched",
            self.drill_seconds.clone(),
        );
        registry.register(
            DRILL_RECALL_METRIC,
            "The lowest recall@10 among the vectors of a collection in its last drill",
            self.drill_recalls.clone(),
        );

        registry.register(
            "elysiactl_differential_objects",
            "Objects of a differential archive by state: stored, deleted or unchanged",
            self.differential_objects.clone(),
        );
        registry.register(
            "elysiactl_differential_saved_bytes",
            "Bytes of its base that a differential archive has not stored again",
            self.saved_bytes.clone(),
        );

        registry.register(
            STANDBY_SYNCED_METRIC,
            "When the last complete sync started, in Unix time; the standby has every earlier write",
            self.synced.clone(),
        );
        registry.register(
            "elysiactl_standby_lag_seconds",
            "The time from then until the end of the last sync, complete or not",
            self.lags.clone(),
        );

        registry.register(
            "elysiactl_memory_bytes",
            "Memory that this process uses",
            self.memory.clone(),
        );
        registry.register(
            "elysiactl_memory_peak_bytes",
            "The most memory that this process has used",
            self.peak_memory.clone(),
        );

        self
    }

    /// Raises the counters of a job to its tally.
    pub fn raise_counters_to_tally(&self, labels: &Labels, tally: &Tally) {
        for (family, value) in [
            (&self.objects, tally.accepted),
            (&self.rejects, tally.rejected),
            (&self.bytes, tally.bytes),
        ] {
            let counter = family.get_or_create(labels);
            counter.inc_by(value.saturating_sub(counter.get()));
        }
    }

    /// Raises the counter of a job's objects to a number that includes those in files which are still being filled.
    pub fn raise_object_counter_to(&self, labels: &Labels, objects: u64) {
        let counter = self.objects.get_or_create(labels);
        counter.inc_by(objects.saturating_sub(counter.get()));
    }

    pub fn count_retry(&self, labels: &Labels, error: &Error) {
        let reason = match error.reaction() {
            Reaction::TimedOut { .. } => "timeout",
            Reaction::Suspect => "server_error",
            _ => "unavailable",
        };
        let mut labels = labels.clone();
        labels.push(("reason", reason.to_owned()));
        self.retries.get_or_create(&labels).inc();
    }

    pub fn record_batch_duration(&self, labels: &Labels, time: Duration) {
        let histogram = self
            .batch_seconds
            .get_or_create(&labels_without_job_id(labels));
        histogram.observe(time.as_secs_f64());
    }

    pub fn record_commit_duration(&self, labels: &Labels, time: Duration) {
        let histogram = self
            .commit_seconds
            .get_or_create(&labels_without_job_id(labels));
        histogram.observe(time.as_secs_f64());
    }

    /// Records `time` as that of the last successful job with these labels, unless a later one is known.
    pub fn record_success(&self, labels: &Labels, time: i64) {
        set_if_later(&self.successes, &labels_without_job_id(labels), time);
    }

    /// Records `time` as that of the last success whose read of replicas was not proven, unless a later one is known.
    pub fn record_unproven_success(&self, labels: &Labels, time: i64) {
        set_if_later(&self.unproven, &labels_without_job_id(labels), time);
    }

    pub fn record_differential(&self, labels: &Labels, base: &Base, changes: &Changes) {
        for (state, count) in [
            ("stored", changes.stored),
            ("deleted", changes.deleted),
            ("unchanged", changes.unchanged),
        ] {
            let labels = [&labels[..], &[("state", state.to_owned())]].concat();
            self.differential_objects
                .get_or_create(&labels)
                .set(count as i64);
        }
        let saved = base.saved_bytes(changes);
        self.saved_bytes.get_or_create(labels).set(saved as i64);
    }

    /// Records the start of a complete sync, unless a later one is known.
    pub fn record_standby_sync(&self, labels: &Labels, time: i64) {
        set_if_later(&self.synced, labels, time);
    }

    /// Sets the lag of a standby at this time, if it ever had a complete sync.
    pub fn update_standby_lag(&self, labels: &Labels, now: i64) {
        let synced = self.synced.get(labels).map(|gauge| gauge.get());
        if let Some(synced) = synced {
            self.lags
                .get_or_create(labels)
                .set(now.saturating_sub(synced));
        }
    }

    /// Records `time` as that of a collection's first backup attempt, unless an earlier one is known.
    pub fn record_first_attempt(&self, labels: &Labels, time: i64) {
        let gauge = self.first_attempts.get_or_create(labels);
        if gauge.get() == 0 || time < gauge.get() {
            gauge.set(time);
        }
    }

    /// Records what a drill has measured.
    pub fn record_drill_measurements(
        &self,
        labels: &Labels,
        seconds: Option<f64>,
        recall: Option<f64>,
    ) {
        for (family, value) in [
            (&self.drill_seconds, seconds),
            (&self.drill_recalls, recall),
        ] {
            if let Some(value) = value {
                family.get_or_create(labels).set(value);
            }
        }
    }

    /// Copies the timestamps and the drill results from `text`, the metrics file of an earlier run. Drops the
    /// timestamps of the backups of deleted collections.
    pub fn carry_over_from_file(&self, text: &str, is_deleted: impl Fn(&str) -> bool) {
        for line in text.lines().filter_map(MetricsFileLine::parse) {
            let labels = kind_and_collection_labels(line.kind, line.collection);
            if line.kind == JobKind::Backup.to_string() && is_deleted(line.collection) {
                self.successes.remove(&labels);
                self.unproven.remove(&labels);
                self.first_attempts.remove(&labels);
            } else if line.metric == LAST_SUCCESS_METRIC {
                self.record_success(&labels, line.value as i64);
            } else if line.metric == LAST_UNPROVEN_METRIC {
                self.record_unproven_success(&labels, line.value as i64);
            } else if line.metric == STANDBY_SYNCED_METRIC {
                self.record_standby_sync(&labels, line.value as i64);
            } else if line.metric == FIRST_ATTEMPT_METRIC {
                self.record_first_attempt(&labels, line.value as i64);
            } else if line.metric == DRILL_SECONDS_METRIC
                && self.drill_seconds.get(&labels).is_none()
            {
                self.record_drill_measurements(&labels, Some(line.value), None);
            } else if line.metric == DRILL_RECALL_METRIC
                && self.drill_recalls.get(&labels).is_none()
            {
                self.record_drill_measurements(&labels, None, Some(line.value));
            }
        }
    }

    fn measure_memory(&self) {
        if let Some(memory) = Memory::now() {
            self.memory.set(memory.resident as i64);
            self.peak_memory.set(memory.peak as i64);
        }
    }

    /// All metrics in the OpenMetrics format.
    pub fn to_open_metrics_text(&self) -> String {
        self.measure_memory();
        let mut text = String::new();
        // Writing into a string cannot fail.
        let _ = text::encode(&mut text, &self.registry);
        text
    }

    /// All metrics in the older text format, because node_exporter reads no other one.
    pub fn to_prometheus_text(&self) -> String {
        self.measure_memory();
        let mut text = String::new();
        let _ = prometheus_text::encode(&mut text, &self.registry);
        text
    }
}

/// A parsed line of the metrics file: one value for one collection.
struct MetricsFileLine<'a> {
    metric: &'a str,
    kind: &'a str,
    collection: &'a str,
    value: f64,
}

impl<'a> MetricsFileLine<'a> {
    /// Parses a line of the metrics file. The label `file` may be missing.
    fn parse(line: &'a str) -> Option<Self> {
        let (metric, rest) = line.split_once('{')?;
        let (labels, value) = rest.rsplit_once("\"} ")?;
        let (labels, collection) = labels.rsplit_once("\",collection=\"")?;
        let (_, kind) = labels.rsplit_once("kind=\"")?;
        Some(MetricsFileLine {
            metric,
            kind,
            collection,
            value: value.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn earlier_file() -> String {
        let numbers = MetricsRegistry::new(Some("a".to_owned()));
        let labels = kind_and_collection_labels("backup", "A");
        numbers.record_success(&labels, 5);
        numbers.record_standby_sync(&labels, 5);
        numbers.record_drill_measurements(&labels, Some(1.5), Some(0.5));
        let text = numbers.to_prometheus_text();
        let lines = text.lines().filter(|line| line.contains("collection="));
        lines.collect::<Vec<_>>().join("\n")
    }

    fn keep(text: &str) -> bool {
        let numbers = MetricsRegistry::new(None);
        let labels = kind_and_collection_labels("backup", "A");
        numbers.carry_over_from_file(text, |collection| collection == "B");
        numbers.update_standby_lag(&labels, 7);
        numbers.successes.get(&labels).is_some()
    }

    crate::fuzz::fuzz!(
        files_of_metrics,
        [earlier_file()],
        crate::fuzz::of_text(keep)
    );
}
