//! `col copy`.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::flags::job::{ResumeArgs, TuningArgs};
use crate::cli::flags::receiver::OnConflict;
use crate::cli::flags::servers::TargetArgs;
use crate::cli::flags::subset::SubsetArgs;
use crate::cli::flags::values;

/// Copy collections to other names or another server
///
/// Copies the definition, tenants with their states, objects with their vectors, references and, if the name stays the
/// same, aliases. Nothing is stored in between. Objects that applications write to the source in the meantime are counted,
/// and the exit code is 3.
///
/// With --to, all names are sources, and one job copies them together with their references to each other.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col copy Article ArticleCopy\n  \
    elysiactl col copy old:Article new:Article --resume\n  \
    elysiactl col copy old:Article old:Author --to new: --resume")]
pub struct CopyArgs {
    /// The source A and the target B, each as [PROFILE:]COLLECTION; with --to, the sources as names or globs
    #[allow(rustdoc::broken_intra_doc_links, reason = "this is help text")]
    #[arg(value_name = "COLLECTION", required = true)]
    pub ends: Vec<String>,
    /// Copy all named collections to this server: `PROFILE:`, a URL, or `:` for the server of the sources
    #[arg(long, value_name = "SERVER", group = "target_server")]
    pub to: Option<String>,
    /// With --to: leave these collections out: a comma list, a glob, or @FILE
    #[arg(long, value_name = "NAME", requires = "to")]
    pub exclude: Vec<String>,
    /// With --to: also copy the collections that the named ones refer to
    #[arg(long, requires = "to")]
    pub with_references: bool,
    /// With --to: give a collection another name
    #[arg(long = "name", value_name = "OLD=NEW", requires = "to")]
    pub names: Vec<String>,
    /// With --to: append this to the name of every collection
    #[arg(long, value_name = "S", conflicts_with = "names", requires = "to")]
    pub name_suffix: Option<String>,
    /// Copy into an existing collection
    #[arg(long)]
    pub merge: bool,
    /// What to do with an existing object that differs from that of the source
    #[arg(long, value_enum, value_name = "POLICY", default_value_t = OnConflict::Overwrite, requires = "merge")]
    pub on_conflict: OnConflict,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Continue although the definition of the target differs from that of the source
    #[arg(long)]
    pub force_schema: bool,
    /// Apply this JSON merge patch (RFC 7396) to the definition
    #[arg(long, value_name = "FILE")]
    pub schema_patch: Option<PathBuf>,
    /// Create the collection without vectorizer modules; vectors come from the source alone
    #[arg(long, value_name = "none", conflicts_with = "merge", value_parser = ["none"])]
    pub vectorizer: Option<String>,
    /// Replication factor of the new collection [default: as in the source]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub replication_factor: Option<NonZeroU32>,
    /// Shards of the new collection [default: as in the source]
    #[arg(long, value_name = "N", value_parser = values::at_least_one)]
    pub shards: Option<NonZeroU32>,
    /// Only these tenants: a comma list, a glob, or @FILE
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Only a part of the objects.
    #[command(flatten)]
    pub subset: SubsetArgs,
    /// Activate inactive tenants of the source to read them, eight at a time
    #[arg(long, conflicts_with = "skip_inactive")]
    pub activate_tenants: bool,
    /// Leave inactive tenants out
    #[arg(long)]
    pub skip_inactive: bool,
    /// Leave the vectors out
    #[arg(long)]
    pub skip_vectors: bool,
    /// Let the target's vectorizer compute missing vectors; this may cost money
    #[arg(long)]
    pub revectorize: bool,
    /// Leave out the cross-references and the properties that hold them
    #[arg(long)]
    pub skip_references: bool,
    /// Afterwards compare every object of source and target
    #[arg(long)]
    pub verify: bool,
    /// Afterwards copy what applications have changed in the source, until little is left
    #[arg(long)]
    pub catch_up: bool,
    /// At the end, point this alias to the target; created if missing. With several collections: ALIAS=SOURCE
    #[arg(long, value_name = "ALIAS")]
    pub switch_alias: Vec<String>,
    /// Like --catch-up, and block writes to the source while the last changes are copied
    #[arg(long)]
    pub block_writes: bool,
    /// Allow writes again and stop if the last changes are not copied within this time
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = values::positive_duration, requires = "block_writes")]
    pub block_writes_at_most: Duration,
    /// Leave the source blocked this long after the alias is switched [default: 500ms on one node, up to 65s]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration, requires = "block_writes", requires = "switch_alias")]
    pub drain: Option<Duration>,
    /// Leave the source blocked after success
    #[arg(long, requires = "block_writes")]
    pub leave_blocked: bool,
    /// The server of the target.
    #[command(flatten)]
    pub server: TargetArgs,
    /// Whether to continue an unfinished job.
    #[command(flatten)]
    pub resume: ResumeArgs,
    /// What may change between runs.
    #[command(flatten)]
    pub tuning: TuningArgs,
}
