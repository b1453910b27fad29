//! `col backup`.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::flags::backup::ArchiveFlags;
pub use crate::cli::flags::backup::{Compression, Format};
use crate::cli::flags::job::{ResumeArgs, TuningArgs};
use crate::cli::flags::subset::SubsetArgs;
use crate::cli::flags::values;
use crate::error::Result;

/// Back up collections, one archive each
///
/// An archive gets its name only when it is complete. If the run is interrupted, the same command with --resume continues
/// from the last checkpoint. The path of each finished archive is printed on standard output.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col backup Article -o ./backups --resume\n  \
    elysiactl col backup --all --format jsonl --activate-tenants --resume --verify --keep-last 7")]
pub struct BackupArgs {
    /// Collections: names, a comma list, a glob, or @FILE
    #[arg(value_name = "NAME", required_unless_present = "all")]
    pub names: Vec<String>,
    /// Folder for the archives, created if missing, or an address such as s3://BUCKET/FOLDER; `-` is standard output
    #[arg(short, long, value_name = "DEST", default_value = "./backups")]
    pub output: String,
    /// Back up the definition and all objects (the default)
    #[arg(long, conflicts_with = "schema_only")]
    pub include_data: bool,
    /// Back up the definition only
    #[arg(long, conflicts_with_all = ["filter", "ids"])]
    pub schema_only: bool,
    /// Format of the archive [default: json; jsonl in an object store]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub format: Option<Format>,
    /// Compress the archive: gzip for json, zstd for jsonl and parquet
    #[arg(short = 'z', long)]
    pub compress: bool,
    /// Compression method [default: none for json, zstd for jsonl and parquet]
    #[arg(long, value_enum, value_name = "CODEC", conflicts_with = "compress")]
    pub compression: Option<Compression>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Back up every collection
    #[arg(long, conflicts_with = "names")]
    pub all: bool,
    /// Leave out these collections: a comma list, a glob, or @FILE
    #[arg(long, value_name = "NAME")]
    pub exclude: Vec<String>,
    /// Also back up the collections that they refer to
    #[arg(long)]
    pub with_references: bool,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Only a part of the objects.
    #[command(flatten)]
    pub subset: SubsetArgs,
    /// Leave the vectors out
    #[arg(long)]
    pub skip_vectors: bool,
    /// Activate inactive tenants, eight at a time, and deactivate them afterwards
    #[arg(long)]
    pub activate_tenants: bool,
    /// Leave out inactive tenants; the archive names them
    #[arg(long)]
    pub skip_inactive: bool,
    /// Block writes while the collection is read, so that the archive is an exact point in time
    #[arg(long, conflicts_with_all = ["schema_only", "activate_tenants"])]
    pub block_writes: bool,
    /// Allow writes again and stop if the collection is not read within this time [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration, requires = "block_writes")]
    pub block_writes_at_most: Option<Duration>,
    /// Afterwards check the archive for damage and compare it with the collection
    #[arg(long)]
    pub verify: bool,
    /// After a successful --verify keep the last N complete archives of the collection and delete older ones
    #[arg(long, value_name = "N", value_parser = values::at_least_one, requires = "verify")]
    pub keep_last: Option<NonZeroU32>,
    /// Tag the archives, to select them with `backups ls` and `backups prune`: a comma list, repeatable
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Keep this text in the archives
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
    /// Name of the cluster in the archives, if its address may change [default: the address]
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
    /// Size of the files in a folder archive; each worker holds one in memory
    #[arg(long, value_name = "SIZE", default_value = "3MB", value_parser = values::size)]
    pub part_size: u64,
    /// Let the group of the files read the archive: modes 0640 and 0750 instead of 0600 and 0700
    #[arg(long)]
    pub group_readable: bool,
    /// Back up this many collections at the same time; they share --max-memory and --rate
    #[arg(long, value_name = "N", default_value = "1", value_parser = values::at_least_one)]
    pub parallel_collections: NonZeroU32,
    /// Stop at the first collection that fails
    #[arg(long)]
    pub fail_fast: bool,
    /// Whether to continue an unfinished job.
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// Start over if the unfinished backup is older than this
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = values::duration, help_heading = "Resume")]
    pub resume_within: Duration,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
}

impl BackupArgs {
    fn archive(&self) -> ArchiveFlags {
        ArchiveFlags {
            output: self.output.clone(),
            format: self.format,
            compress: self.compress,
            compression: self.compression,
            group_readable: self.group_readable,
            ..ArchiveFlags::default()
        }
    }

    /// The format: as typed, otherwise json, or jsonl in an object store, which cannot append to a file.
    pub fn chosen_format(&self) -> Format {
        self.archive().chosen_format()
    }

    /// The compression that follows from `-z`, `--compression` and the format.
    pub fn chosen_compression(&self) -> Compression {
        self.archive().chosen_compression()
    }

    /// The folder for the archives, or its address.
    pub fn folder(&self) -> Result<PathBuf> {
        self.archive().folder()
    }

    /// True if the archive goes to standard output.
    pub fn is_piped(&self) -> bool {
        self.archive().is_piped()
    }
}
