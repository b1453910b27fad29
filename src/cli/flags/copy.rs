//! `col copy`.

use std::time::Duration;

use clap::Args;

use super::globals::HeaderArg;
use super::job::{JobFlags, ResumeArgs};
use super::receiver::{RolesAndUsersFlags, SchemaChangeFlags, WriteFlags};
use super::servers::TargetArgs;
use super::subset::SelectionFlags;
use super::values;
use crate::commands::request::MaxDeletes;
use crate::error::{Error, Kind, Result};

/// Copy collections to other names or another server
///
/// The copy includes the schema, objects, vectors, references, and tenants with their states. Aliases are copied if the
/// collection keeps its name. No archive is written. If applications change source objects during the copy, the job
/// counts those objects and exits with 3; --catch-up copies such changes.
///
/// With --to, all named collections are sources, and one job copies them with their references to each other.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  \
    elysiactl col copy Article ArticleCopy\n  \
    elysiactl col copy old:Article new:Article --resume\n  \
    elysiactl col copy old:Article old:Author --to new: --resume")]
pub(crate) struct CopyArgs {
    /// The source A and the target B, each as [PROFILE:]COLLECTION; with --to, the sources as names or globs
    #[arg(value_name = "COLLECTION", required_unless_present = "resume")]
    pub ends: Vec<String>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; protected collections are still refused
    #[arg(long)]
    pub force: bool,
    /// Afterwards compare every object of source and target
    #[arg(long)]
    pub verify: bool,
    #[command(flatten)]
    pub selection: SelectionFlags,
    /// Leave out the cross-references and the properties that hold them
    #[arg(long)]
    pub skip_references: bool,
    /// With --to: leave these collections out: a comma list, a glob, or @FILE
    #[arg(long, value_name = "NAME", requires = "to")]
    pub exclude: Vec<String>,
    /// With --to: also copy the collections that the named ones refer to
    #[arg(long, requires = "to")]
    pub with_references: bool,
    #[command(flatten)]
    pub write: WriteFlags,
    /// Copy all named collections to this server: `PROFILE:`, a URL, or `:` for the server of the sources
    #[arg(long, value_name = "SERVER", group = "target_server")]
    pub to: Option<String>,
    /// With --to: give a collection another name
    #[arg(long = "name", value_name = "OLD=NEW", requires = "to")]
    pub names: Vec<String>,
    /// With --to: append this to the name of every collection
    #[arg(long, value_name = "S", conflicts_with = "names", requires = "to")]
    pub name_suffix: Option<String>,
    /// Copy a collection without tenants, or the one tenant of --tenant, into this tenant of the target
    #[arg(long, value_name = "TENANT", conflicts_with = "shards")]
    pub tenant_for_all: Option<String>,
    /// Add the missing time or zone to dates: 2024-01-01 becomes 2024-01-01T00:00:00Z
    #[arg(long, requires = "schema_patch", help_heading = "Schema")]
    pub coerce_dates: bool,
    #[command(flatten)]
    pub definition: SchemaChangeFlags,
    /// Activate inactive tenants of the source to read them, a few at a time
    #[arg(
        long,
        conflicts_with = "skip_inactive",
        help_heading = "Inactive tenants"
    )]
    pub activate_tenants: bool,
    /// Leave inactive tenants out
    #[arg(long, help_heading = "Inactive tenants")]
    pub skip_inactive: bool,
    #[command(flatten)]
    pub changes: LiveCopyFlags,
    #[command(flatten)]
    pub server: TargetArgs,
    #[command(flatten)]
    pub access: RolesAndUsersFlags,
    #[command(flatten)]
    pub resume: ResumeArgs,
    #[command(flatten)]
    pub job: JobFlags,
    /// Like --node-url, for the server of B
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        help_heading = "Clusters"
    )]
    pub target_node_url: Vec<String>,
    /// Header for the target server, such as the API key of its vectorizer
    #[arg(long = "target-header", value_name = "NAME=@FILE", value_parser = HeaderArg::from_argument, help_heading = "Server of B")]
    pub target_headers: Vec<HeaderArg>,
}

/// The flags for copying a collection while applications write to it: catching up, blocking writes, switching an alias,
/// and syncing a standby.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "While applications write")]
pub(crate) struct LiveCopyFlags {
    /// Afterwards copy what applications have changed in the source, until few changes remain
    #[arg(long)]
    pub catch_up: bool,
    /// Like --catch-up, and block writes to the source while the last changes are copied
    #[arg(long)]
    pub block_writes: bool,
    /// Allow writes again and stop if the last changes are not copied within this time
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = values::positive_duration, requires = "block_writes")]
    pub block_writes_at_most: Duration,
    /// At the end, point this alias to the target; created if missing. ALIAS=SOURCE picks the copy of SOURCE
    #[arg(long, value_name = "ALIAS", conflicts_with = "no_wait_for_index")]
    pub switch_alias: Vec<String>,
    /// Keep writes to the source blocked this long after the alias is switched [default: 500ms on one node, up to 65s on a cluster or with vectorizers]
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration, requires = "block_writes", requires = "switch_alias")]
    pub drain: Option<Duration>,
    /// Keep writes to the source blocked after a successful copy
    #[arg(long, requires = "block_writes")]
    pub leave_blocked: bool,
    /// Keep the target as a standby: the first sync creates it, and each later one copies and deletes what has changed
    #[arg(long, conflicts_with_all = ["merge", "catch_up", "block_writes", "switch_alias", "tenant_for_all"])]
    pub sync: bool,
    /// Refuse a sync that would delete or roll back more objects than this number or percentage [default: 10%; up to 5 objects in a small collection]
    #[arg(long, value_name = "N|N%", requires = "sync")]
    pub max_deletes: Option<MaxDeletes>,
    /// Use an existing collection that no sync created as the standby; it is compared with the source first
    #[arg(long, requires = "sync")]
    pub adopt: bool,
}

impl CopyArgs {
    pub(super) fn expand_lists_and_check(&mut self) -> Result<()> {
        match self.to.as_deref() {
            None if self.ends.len() == 2 => {}
            None => {
                return Err(Error::new(Kind::Usage, "a copy needs one source and one target")
                    .with_hint("write `col copy A B`, or `col copy A... --to PROFILE:` for several collections"));
            }
            Some(url) if url.contains("://") => self.server.target_url = Some(url.to_owned()),
            Some(other) if !other.ends_with(':') => {
                return Err(Error::new(Kind::Usage, "the value of --to is not a server")
                    .with_hint("write a profile with a colon, such as `new:`, a URL with http:// or https://, or `:` for the server of the sources"));
            }
            Some(_) if self.server.target_grpc_url.is_some() => {
                return Err(Error::new(
                    Kind::Usage,
                    "--target-grpc-url needs a URL in --to",
                ));
            }
            Some(_) => {}
        }
        if self.to.is_some() {
            self.ends = values::expand_some(&self.ends, "collections")?;
        }
        self.exclude = values::expand_list(&self.exclude)?;
        self.names = values::expand_list(&self.names)?;
        self.selection.expand_lists_and_check(None)
    }
}
