//! `col backup`.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::job::{JobFlags, ResumeArgs};
use super::keys::EncryptFlags;
use super::machines::PartitionFlags;
use super::subset::SelectionFlags;
use super::values;
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Kind, Result};
use crate::storage::Destination;

/// The format of an archive.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// One JSON document
    #[default]
    Json,
    /// A folder of JSON lines
    Jsonl,
    /// A folder of Parquet files
    Parquet,
}

/// The compression of an archive.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// gzip
    Gzip,
    /// zstd
    Zstd,
    /// lz4
    Lz4,
    /// No compression
    None,
}

/// The largest value of `--part-size`.
const MAX_PART_SIZE_BYTES: u64 = 256_000_000;

/// Back up collections, one archive each
///
/// An archive counts as a backup only when it is complete. If the job is interrupted, the same command with --resume
/// continues where it stopped. The path of each finished archive is printed on standard output. Without a collection
/// name, `col backup --resume` continues the only unfinished backup for this server. But if `config init` has set up
/// nightly backups, `col backup --resume` runs or continues the nightly backup.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col backup Article -o ./backups --resume\n  \
    elysiactl col backup --all --format jsonl --activate-tenants --resume --verify --keep-last 7")]
pub(crate) struct BackupArgs {
    /// Collections: names, a comma list, a glob, or @FILE [default: those of the profile]
    #[arg(value_name = "NAME", required_unless_present_any = ["all", "resume"])]
    pub names: Vec<String>,
    /// True for `--resume` without collections. A list that turns out to be empty is not that.
    #[arg(skip)]
    pub names_nothing: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Afterwards check the archive for damage and compare it with the collection
    #[arg(long)]
    pub verify: bool,
    #[command(flatten)]
    pub selection: SelectionFlags,
    /// Back up the vectors (the default)
    #[arg(long, conflicts_with = "skip_vectors")]
    pub include_vectors: bool,
    /// Back up the schema and all objects (the default)
    #[arg(long, conflicts_with = "schema_only")]
    pub include_data: bool,
    /// Back up the schema only
    #[arg(long, conflicts_with_all = ["filter", "ids"])]
    pub schema_only: bool,
    /// Back up every collection
    #[arg(long, conflicts_with = "names")]
    pub all: bool,
    /// Leave out these collections: a comma list, a glob, or @FILE
    #[arg(long, value_name = "NAME")]
    pub exclude: Vec<String>,
    /// Also back up the collections that the named ones refer to
    #[arg(long)]
    pub with_references: bool,
    #[command(flatten)]
    pub archive: ArchiveFlags,
    #[command(flatten)]
    pub differential: DifferentialFlags,
    #[command(flatten)]
    pub keys: EncryptFlags,
    /// Activate inactive tenants, a few at a time, and deactivate them afterwards
    #[arg(long, help_heading = "Inactive tenants")]
    pub activate_tenants: bool,
    /// Activate and save an inactive tenant only if it may have changed or was last saved this long ago; skip offloaded tenants
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration, conflicts_with = "block_writes", help_heading = "Inactive tenants")]
    pub activate_every: Option<Duration>,
    /// Leave out inactive and offloaded tenants, or with --activate-tenants only offloaded ones; the archive names them
    #[arg(long, help_heading = "Inactive tenants")]
    pub skip_inactive: bool,
    /// Block writes while the collection is read, so that the archive is an exact point in time
    #[arg(long, conflicts_with_all = ["schema_only", "activate_tenants"], help_heading = "While applications write")]
    pub block_writes: bool,
    /// Unblock writes and stop the job if reading takes longer than this [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration, requires = "block_writes", help_heading = "While applications write")]
    pub block_writes_at_most: Option<Duration>,
    /// Also back up the roles, users and role assignments of the server, without keys
    #[arg(long, help_heading = "Roles and users")]
    pub with_access: bool,
    /// Back up this many collections at the same time; they share --max-memory and --rate
    #[arg(long, value_name = "N", default_value = "1", value_parser = values::at_least_one, help_heading = "Several collections")]
    pub parallel_collections: NonZeroU32,
    /// Stop at the first collection that fails
    #[arg(long, help_heading = "Several collections")]
    pub fail_fast: bool,
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// Start over if the unfinished backup is older than this
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = values::duration)]
    pub resume_within: Duration,
    #[command(flatten)]
    pub partition: PartitionFlags,
    #[command(flatten)]
    pub job: JobFlags,
}

/// The flags that say where and how a backup writes its archives.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Archive")]
pub(crate) struct ArchiveFlags {
    /// Folder for the archives, created if missing, or an address such as s3://BUCKET/FOLDER; `-` is standard output
    #[arg(short, long, value_name = "DEST", default_value = "./backups")]
    pub output: String,
    /// Format of the archive [default: json; jsonl in an object store]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub format: Option<Format>,
    /// Compress the archive: gzip for json, zstd for jsonl and parquet
    #[arg(short = 'z', long)]
    pub compress: bool,
    /// Compression method [default: none for json, zstd for jsonl and parquet]
    #[arg(long, value_enum, value_name = "CODEC", conflicts_with = "compress")]
    pub compression: Option<Compression>,
    /// After a successful --verify, delete all but the last N complete archives and those that the profile's retention keeps
    #[arg(long, value_name = "N", value_parser = values::at_least_one, requires = "verify")]
    pub keep_last: Option<NonZeroU32>,
    /// With --keep-last, also keep all archives with one of these tags
    #[arg(long = "keep-tag", value_name = "TAG")]
    pub keep_tags: Vec<String>,
    /// Tag the archives, to select them with `backups ls` and `backups prune`: a comma list, repeatable
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Store this note in the archives
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
    /// Name of the cluster in the archives, if its address may change [default: the address]
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
    /// Size of the files in a folder archive; a file can be one batch larger, and each worker holds one in memory
    #[arg(long, value_name = "SIZE", default_value = "3MB", value_parser = values::size)]
    pub part_size: u64,
    /// Let the files' Unix group read the archive: modes 0640 and 0750 instead of 0600 and 0700
    #[arg(long)]
    pub group_readable: bool,
    /// Never replace or delete anything at the backup's destination; for Object Lock, and for credentials that cannot delete
    #[arg(long)]
    pub append_only: bool,
}

/// The flags for differential backups, which store only the changes since a full backup.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Differential archives")]
pub(crate) struct DifferentialFlags {
    /// Store only the changes since the last base (a full backup made with this flag); without a base, write one
    #[arg(long, conflicts_with = "schema_only")]
    pub differential: bool,
    /// Write a new base if the last one is this old [default: 7d]
    #[arg(long, value_name = "TIME", value_parser = values::duration, requires = "differential")]
    pub full_every: Option<Duration>,
    /// How changed objects are found [default: time]
    #[arg(long, value_enum, value_name = "WHAT", requires = "differential")]
    pub compare: Option<ChangeDetection>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ChangeDetection {
    /// List the ids, and read the objects whose update time differs
    Time,
    /// Read every object; also finds changes without a new update time
    Content,
}

impl ArchiveFlags {
    /// The format of the archives: that of `--format`, or else json. In an object store the default is jsonl, because
    /// such a store cannot append to a file.
    pub fn chosen_format(&self) -> Format {
        let output = Destination::parse(&self.output);
        let usual = if output.is_ok_and(|output| output.is_remote()) {
            Format::Jsonl
        } else {
            Format::default()
        };
        self.format.unwrap_or(usual)
    }

    /// The compression that follows from `-z`, `--compression` and the format.
    pub fn chosen_compression(&self) -> Compression {
        match (self.compression, self.compress, self.chosen_format()) {
            (Some(named), _, _) => named,
            (None, true, Format::Json) => Compression::Gzip,
            (None, false, Format::Json) => Compression::None,
            (None, _, Format::Jsonl | Format::Parquet) => Compression::Zstd,
        }
    }

    /// The folder for the archives, or its address.
    pub fn folder(&self) -> Result<PathBuf> {
        if self.is_piped() {
            return Ok(PathBuf::new());
        }
        let output = Destination::parse(&self.output)?;
        if output.is_remote() && self.chosen_format() == Format::Json {
            return Err(usage_error_nothing_changed(
                "an archive in format json is one growing file, which object stores do not support",
            )
            .with_hint("leave --format out, or pass --format jsonl"));
        }
        if output.is_remote() && self.group_readable {
            let message = "--group-readable is for folders: who may read an object is set in the object store";
            return Err(
                usage_error_nothing_changed(message).with_hint("leave --group-readable out")
            );
        }
        output.into_folder()
    }

    /// True if the archive goes to standard output.
    pub fn is_piped(&self) -> bool {
        self.output == "-"
    }
}

impl BackupArgs {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        self.names_nothing = self.names.is_empty() && !self.all;
        for list in [&mut self.names, &mut self.exclude, &mut self.archive.tags] {
            *list = values::expand_list(list)?;
        }
        if self
            .names
            .iter()
            .any(|it| it.contains('/') || it.starts_with('.'))
        {
            let message = "a path or an address is not the name of a collection";
            return Err(Error::new(Kind::Usage, message).with_hint(
                "pass the destination with -o, as in `elysiactl col backup Article -o ./backups`",
            ));
        }
        self.archive.keep_tags = values::expand_some(&self.archive.keep_tags, "tags")?;
        self.selection
            .expand_lists_and_check(Some(self.names.len()))?;
        if self.archive.part_size > MAX_PART_SIZE_BYTES {
            let message = "--part-size is at most 256MB, because each file is held in memory";
            return Err(Error::new(Kind::Usage, message).with_hint("pass a smaller --part-size"));
        }
        self.refuse_flags_conflicting_with_pipe()?;
        self.archive.folder().map(|_| ())
    }

    /// Refuses what makes no sense for a single archive that leaves through a pipe.
    fn refuse_flags_conflicting_with_pipe(&self) -> Result<()> {
        let is_one = self.names.len() == 1 && !self.all && !self.names[0].contains(['*', '?']);
        let excluded = [
            (!is_one || self.with_references, "several collections"),
            (
                self.archive
                    .format
                    .is_some_and(|format| format != Format::Json),
                "a folder",
            ),
            (self.resume.resume, "--resume"),
            (self.archive.keep_last.is_some(), "--keep-last"),
        ];
        match excluded.iter().find(|(is_set, _)| *is_set) {
            Some((_, what)) if self.archive.is_piped() => Err(usage_error_nothing_changed(
                format!("`-o -` writes one document to standard output, which excludes {what}"),
            )
            .with_hint("pass a folder with --output")),
            _ => Ok(()),
        }
    }
}
