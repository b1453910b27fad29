//! One measurement is one process of its own: its time, its CPU seconds, its peak memory.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::Failure;

/// What a child found out about itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measured {
    pub seconds: f64,
    pub cpu_seconds: f64,
    pub peak_mb: f64,
    pub objects: u64,
    /// What lies in the folder that was written; 0 without one.
    pub disk_mb: f64,
}

impl Measured {
    pub fn rate(&self) -> f64 {
        self.objects as f64 / self.seconds
    }

    pub fn cpu_per_100k(&self) -> f64 {
        self.cpu_seconds * 100_000.0 / self.objects.max(1) as f64
    }
}

/// The moment from which on something is measured.
pub struct Start {
    at: Instant,
    cpu_seconds: f64,
}

impl Start {
    pub fn now() -> Self {
        Start {
            at: Instant::now(),
            cpu_seconds: cpu_seconds(),
        }
    }

    /// Says what it took since then, as a line of JSON.
    pub fn report(&self, objects: u64) {
        self.report_with(objects, None);
    }

    fn report_with(&self, objects: u64, folder: Option<&Path>) {
        let measured = Measured {
            seconds: self.at.elapsed().as_secs_f64(),
            cpu_seconds: cpu_seconds() - self.cpu_seconds,
            peak_mb: peak_mb("self"),
            objects,
            disk_mb: folder.map_or(0, size) as f64 / 1e6,
        };
        println!("{}", serde_json::json!(measured));
    }
}

/// Runs `work` and reports it. What was prepared before is in the peak, not in the times.
pub async fn report<E: std::fmt::Display>(work: impl Future<Output = Result<u64, E>>) {
    report_with(work, None).await;
}

/// The same, and the size of the `folder` that it has written.
pub async fn report_with<E: std::fmt::Display>(
    work: impl Future<Output = Result<u64, E>>,
    folder: Option<&Path>,
) {
    let start = Start::now();
    let objects = work.await.unwrap_or_else(|error| panic!("{error}"));
    start.report_with(objects, folder);
}

/// The bytes of a file, or of all files in a folder.
pub fn size(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => std::fs::metadata(path).map_or(0, |about| about.len()),
    }
}

/// Runs this program with these words and reads what it reports.
pub fn child(words: &[String]) -> Measured {
    let program = std::env::current_exe().expect("this program has a path");
    let mut command = Command::new(program);
    command.arg("child").args(words);
    reported(command)
}

/// Runs a program whose last line is its measurement.
pub fn reported(mut command: Command) -> Measured {
    let output = command.stderr(std::process::Stdio::inherit()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().last().unwrap_or("");
    serde_json::from_str(line).unwrap_or_else(|_| panic!("{command:?} reported nothing"))
}

/// Runs a job of elysiactl, which writes its objects and its memory to the file `metrics`.
pub fn program(mut command: Command, metrics: &Path) -> Result<Measured, Failure> {
    let began = Instant::now();
    let cpu_before = seconds_at(OF_CHILDREN);
    let status = command.arg("--metrics-file").arg(metrics).status()?;
    if !status.success() {
        return Err(format!("the program failed: {status}").into());
    }
    let seconds = began.elapsed();
    let text = std::fs::read_to_string(metrics)?;
    let metric = |name: &str| {
        let line = text.lines().find(|line| line.starts_with(name));
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        value.ok_or(format!("there is no metric {name}"))
    };
    Ok(Measured {
        seconds: seconds.as_secs_f64(),
        cpu_seconds: seconds_at(OF_CHILDREN) - cpu_before,
        peak_mb: metric("elysiactl_memory_peak_bytes")? as f64 / f64::from(1 << 20),
        objects: metric("elysiactl_objects")?,
        disk_mb: 0.0,
    })
}

/// Runs a command that works on so many objects, and need not write metrics. Its peak memory is read every 10 ms.
pub fn watched(mut command: Command, objects: u64) -> Result<Measured, Failure> {
    let began = Instant::now();
    let cpu_before = seconds_at(OF_CHILDREN);
    let mut child = command.spawn()?;
    let mut peak = 0.0_f64;
    while child.try_wait()?.is_none() {
        std::thread::sleep(Duration::from_millis(10));
        peak = peak.max(peak_mb(&child.id().to_string()));
    }
    let status = child.wait()?;
    if !status.success() {
        return Err(format!("the program failed: {status}").into());
    }
    Ok(Measured {
        seconds: began.elapsed().as_secs_f64(),
        cpu_seconds: seconds_at(OF_CHILDREN) - cpu_before,
        peak_mb: peak,
        objects,
        disk_mb: 0.0,
    })
}

/// Where `/proc/self/stat` has the times of this process, and of its children that have ended.
const OWN: usize = 11;
const OF_CHILDREN: usize = 13;

fn cpu_seconds() -> f64 {
    seconds_at(OWN)
}

/// User and system time; 0 where there is no `/proc`.
fn seconds_at(position: usize) -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = text.rsplit(") ").next().unwrap_or("");
    let ticks = after_name
        .split(' ')
        .skip(position)
        .take(2)
        .filter_map(|ticks| ticks.parse::<f64>().ok());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// The peak memory of a running process, by its name in `/proc`; 0 where there is none.
fn peak_mb(process: &str) -> f64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok())
        .map_or(0.0, |kib| kib / 1024.0)
}

/// The middle of an odd number of values, the mean of the two in the middle of an even number.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => f64::NAN,
        count => values[(count - 1) / 2].midpoint(values[count / 2]),
    }
}
