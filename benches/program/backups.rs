//! Backups in each format: beside their ceiling, with `--verify`, and beside the official Python client.

use std::path::Path;
use std::process::{Command, Stdio};

use elysiactl::api::{Codec, Format};

use crate::table::Table;
use crate::{Failure, Run, measure};

/// Each format with its default compression, and its goal with a core of its own.
const FORMATS: [(&str, f64); 3] = [
    ("jsonl/zstd", 0.91),
    ("parquet/zstd", 0.90),
    ("json/none", 0.75),
];

const SHARED: &str = "shared cores";

fn ceiling(cores: &str, format: &str) -> String {
    format!("{cores}: discard, beside {format}")
}

impl Run {
    /// With the server on the same cores, and with `--server-pid` also on one core each.
    pub fn save_in_turns(&self, table: &mut Table, round: usize) -> Result<(), Failure> {
        self.save_each(table, SHARED, round);
        if let Some(server) = self.args.server_pid {
            let _pinned = [Pinned::to(server, 0)?, Pinned::to(std::process::id(), 1)?];
            self.save_each(table, "one core each", round);
        }
        Ok(())
    }

    /// Measurements that are compared follow each other closely, because the speed of a shared machine changes within a
    /// minute. Their order changes with the round.
    fn save_each(&self, table: &mut Table, cores: &str, round: usize) {
        for (format, goal) in FORMATS {
            let plain = format!("{cores}: {format}");
            let goal = if cores == SHARED { 0.0 } else { goal };
            let mut turns = ["discard", "journal", "verified"];
            turns.rotate_left((round - 1) % 3);
            for turn in turns {
                let backup = ["backup", "BenchD1", format, "-", turn];
                let measured = self.server.measure(match turn {
                    "discard" => &["discard", "BenchD1", "4", "1000"],
                    _ => &backup,
                });
                match turn {
                    "discard" => table.add(&ceiling(cores, format), "", 0.0, measured),
                    "journal" => table.add(&plain, &ceiling(cores, format), goal, measured),
                    _ => table.add(&format!("{plain} --verify"), &plain, 0.5, measured),
                }
            }
        }
    }

    /// `col verify` of an archive in each format.
    pub async fn check_archives(&self, table: &mut Table) -> Result<(), Failure> {
        for (name, _) in FORMATS {
            let (format, codec) = name.split_once('/').ok_or("no compression")?;
            let format = (Format::parse(format)?, Codec::parse(codec)?);
            let archive = self.archive("BenchD1", format).await?;
            let words = ["verify", archive.to_str().unwrap_or_default()];
            let measured = self.server.measure(&words);
            table.add(&format!("col verify {name}"), "", 0.0, measured);
            archive.parent().map(std::fs::remove_dir_all).transpose()?;
        }
        Ok(())
    }

    /// The iterator of the official client, alone and with a JSON line for each object.
    pub fn iterate(&self, table: &mut Table, python: &Path) {
        let file = self.folder.join("iterated.jsonl");
        for (name, output) in [("discard", Path::new("-")), ("JSON lines", &file)] {
            let mut command = Command::new(python);
            command.args(["-c", include_str!("../iterator.py")]);
            command.args([&self.server.url, &self.server.grpc, "BenchD1"]);
            command.arg(output);
            let row = format!("Python iterator, {name}");
            table.add(
                &row,
                &ceiling(SHARED, FORMATS[0].0),
                0.0,
                measure::reported(command),
            );
        }
    }
}

/// A process whose threads and new children run on one core, until this is dropped.
struct Pinned {
    process: u32,
    cores_before: String,
}

impl Pinned {
    fn to(process: u32, core: u32) -> Result<Self, Failure> {
        let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
        let mut lines = status.lines();
        let before = lines.find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let pinned = Pinned {
            process,
            cores_before: before.ok_or("no list of cores")?.trim().to_owned(),
        };
        pinned.allow(&core.to_string())?;
        Ok(pinned)
    }

    fn allow(&self, cores: &str) -> Result<(), Failure> {
        let words = ["--all-tasks", "--cpu-list", "--pid", cores];
        let mut taskset = Command::new("taskset");
        taskset.args(words).arg(self.process.to_string());
        if taskset.stdout(Stdio::null()).status()?.success() {
            Ok(())
        } else {
            Err(format!("cannot set the cores of process {}", self.process).into())
        }
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        if let Err(error) = self.allow(&self.cores_before) {
            eprintln!("{error}");
        }
    }
}
