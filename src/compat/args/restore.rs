//! `col restore` and `col verify`.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::flags::job::{ResumeArgs, TuningArgs};
pub use crate::cli::flags::receiver::OnConflict;
pub use crate::cli::flags::restore::{ForeignArgs, is_path};
use crate::cli::flags::restore::{check_renames, refuse_verify_with_kept_references};
use crate::cli::flags::subset::SubsetArgs;
use crate::cli::flags::values;
use crate::error::Result;

/// The job whose rejects are sent again has these settings.
const NOT_WITH_RETRIES: [&str; 28] = [
    "files",
    "names",
    "name_suffix",
    "skip_data",
    "merge",
    "on_conflict",
    "force",
    "schema",
    "schema_patch",
    "vectorizer",
    "replication_factor",
    "shards",
    "tenants",
    "filter",
    "ids",
    "properties",
    "skip_vectors",
    "revectorize",
    "skip_references",
    "verify",
    "from",
    "latest",
    "flat",
    "derive_ids",
    "tenant_for_all",
    "coerce_dates",
    "id_column",
    "vector_column",
];

/// Restore collections from archives
///
/// Each archive is checked before anything is written. Objects that the server rejects are listed in rejects.jsonl with
/// the reason, and the exit code is 3.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col restore --from ./backups --latest Article --verify --resume\n  \
    elysiactl col restore --from ./backups --run latest --verify --resume\n  \
    elysiactl col restore ./backups/Article_full_20260201_103000.json --name ArticleCopy")]
pub struct RestoreArgs {
    /// Archives: paths, a glob, or @FILE; with --from also ids, `latest` or `latest:COLLECTION`; `-` is standard input.
    /// With --latest, --run or --at: collections
    #[arg(value_name = "FILE", required_unless_present_any = ["latest", "retry_rejects"])]
    pub files: Vec<String>,
    /// Name of the new collection [default: as archived]; OLD=NEW for one of several, repeatable
    #[arg(long = "name", value_name = "NEW")]
    pub names: Vec<String>,
    /// Append this to the name of every collection
    #[arg(long, value_name = "S", conflicts_with = "names")]
    pub name_suffix: Option<String>,
    /// Restore the definition only
    #[arg(long, conflicts_with_all = ["filter", "ids"])]
    pub skip_data: bool,
    /// Restore into an existing collection
    #[arg(long)]
    pub merge: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// What to do with an existing object that differs from the archived one
    #[arg(long, value_enum, value_name = "POLICY", default_value_t = OnConflict::Overwrite, requires = "merge")]
    pub on_conflict: OnConflict,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Continue although the definition of the collection differs from the archived one
    #[arg(long)]
    pub force_schema: bool,
    /// Create the collection from this definition instead of the archived one, or because the file has none
    #[arg(long, value_name = "FILE")]
    pub schema: Option<PathBuf>,
    /// Apply this JSON merge patch (RFC 7396) to the definition
    #[arg(long, value_name = "FILE")]
    pub schema_patch: Option<PathBuf>,
    /// Create the collection without vectorizer modules; vectors come from the archive alone
    #[arg(long, value_name = "none", conflicts_with_all = ["merge", "revectorize"], value_parser = ["none"])]
    pub vectorizer: Option<String>,
    /// Replication factor of the new collection [default: as archived]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Shards of the new collection [default: as archived]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub shards: Option<NonZeroU32>,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Only a part of the objects.
    #[command(flatten)]
    pub subset: SubsetArgs,
    /// Leave the vectors out
    #[arg(long)]
    pub skip_vectors: bool,
    /// Let the server's vectorizer compute missing vectors; this may cost money
    #[arg(long)]
    pub revectorize: bool,
    /// Leave out the cross-references and the properties that hold them
    #[arg(long)]
    pub skip_references: bool,
    /// Afterwards compare the collection with the archive
    #[arg(long)]
    pub verify: bool,
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Restore the last complete archive of each collection at --from
    #[arg(long, requires = "from")]
    pub latest: bool,
    /// Only send the rejected objects of this finished restore again, from its archive to its collection
    #[arg(long, value_name = "JOB", conflicts_with_all = NOT_WITH_RETRIES)]
    pub retry_rejects: Option<String>,
    /// Whether to continue an unfinished job.
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
    /// How to read files of other programs.
    #[command(flatten)]
    pub foreign: ForeignArgs,
}

impl RestoreArgs {
    /// The new names: `(None, NEW)` for a single archive, `(Some(OLD), NEW)` for each of several archives.
    pub fn renames(&self) -> Vec<(Option<String>, String)> {
        crate::cli::flags::restore::parse_renames(&self.names)
    }

    /// Refuses a single new name for several archives.
    pub fn check_names(&self) -> Result<()> {
        refuse_verify_with_kept_references(self.merge && self.skip_references, self.verify)?;
        check_renames(&self.names, self.files.len())
    }
}

/// Check archives for damage, or compare one with its collection
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl col verify ./backups/Article_full_20260201_103000.json --live"
)]
pub struct VerifyArgs {
    /// Archives: paths, a glob, or @FILE; with --from also ids, `latest` or `latest:COLLECTION`; `-` is standard input
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<String>,
    /// Find the archives in this folder, or at an address such as s3://BUCKET/FOLDER
    #[arg(long, value_name = "DEST")]
    pub from: Option<String>,
    /// Also compare the archive with this collection [default: the one of the archived name]
    #[arg(long, value_name = "NAME", num_args = 0..=1)]
    pub live: Option<Option<String>>,
    /// Leave inactive tenants out of the comparison; the exit code is then 3 at best
    #[arg(long, requires = "live")]
    pub skip_inactive: bool,
    /// Give up after this time without progress; 0 retries forever [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = values::duration, requires = "live")]
    pub retry_for: Option<Duration>,
    /// Write new checksums into an archive that was edited on purpose
    #[arg(long, conflicts_with = "live")]
    pub reseal: bool,
    /// Write what is intact of a damaged or unfinished archive into a new one in this folder
    #[arg(long, value_name = "DEST", conflicts_with_all = ["live", "reseal"])]
    pub salvage: Option<PathBuf>,
}
