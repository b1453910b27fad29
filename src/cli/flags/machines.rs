//! Flags for jobs that lose their machine or run on many.

use std::path::PathBuf;

use clap::Args;

use crate::commands::request::{Partition, Task};
use crate::error::Result;

/// The maximum number of partitions of a job, which is more than a scheduler starts for one job.
const MAX_PARTITIONS: u32 = 10_000;

/// The flags that keep a job at a checkpoint instead of in the state directory, and name the index key.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Many machines")]
pub(crate) struct CheckpointFlags {
    /// Folder or bucket that stores jobs, so that they can be seen and continued on any machine
    #[arg(long, value_name = "DEST")]
    pub checkpoint: Option<String>,
    /// File with a private key for unattended resumes and differential backups; it cannot decrypt objects
    #[arg(long, value_name = "FILE", help_heading = "Encryption")]
    pub index_key: Option<PathBuf>,
}

/// The flags that divide a job among several processes, and choose the share of this one.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Many machines")]
pub(crate) struct PartitionFlags {
    /// Divide the job into N shares and do share I, counted from 0; the process (task) that ends last finishes the job
    #[arg(long, value_name = "I/N", value_parser = parse_partition, requires_all = ["run_id", "checkpoint"], conflicts_with = "restart")]
    pub partition: Option<(u32, u32)>,
    /// Name of the --partition job: the same for all its tasks, and new for each job
    #[arg(long, value_name = "ID", value_parser = parse_run_id, requires = "partition")]
    pub run_id: Option<String>,
}

impl PartitionFlags {
    pub(super) fn to_partition(&self) -> Option<Partition> {
        let ((index, count), run_id) = self.partition.zip(self.run_id.clone())?;
        Some(Partition {
            run_id,
            count,
            task: Task::Share(index),
        })
    }
}

fn parse_partition(text: &str) -> Result<(u32, u32), String> {
    let numbers = text.split_once('/');
    match numbers.and_then(|(index, count)| index.parse().ok().zip(count.parse().ok())) {
        None => Err("expected the number of the share and the number of all, such as 0/8".into()),
        Some((_, count)) if !(1..=MAX_PARTITIONS).contains(&count) => {
            Err(format!("a job has 1 to {MAX_PARTITIONS} shares"))
        }
        Some((index, count)) if index >= count => Err(format!(
            "the shares of {count} have the numbers 0 to {}",
            count - 1
        )),
        Some(both) => Ok(both),
    }
}

/// Parses a run id. Only plain characters are allowed, because the id names a folder and appears in printed commands.
pub(super) fn parse_run_id(text: &str) -> Result<String, String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let is_name = text.len() <= 128
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(is_plain);
    let wanted =
        "expected at most 128 letters, digits, `-`, `_` and `.`, with a letter or a digit first";
    is_name.then(|| text.to_owned()).ok_or(wanted.to_owned())
}
