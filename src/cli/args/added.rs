//! Flags that are no members of the public structs: a new member would break programs that build these structs.
//!
//! A group of flags is a struct here and a row of [`GROUPS`] for each of its commands. The command reads it with
//! [`CommandLine::added`](super::CommandLine::added). A struct has no doc comment, because clap would use that as the
//! description of the command.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, Args, Command, CommandFactory, ValueEnum};
use jiff::Timestamp;

use super::keys::{DecryptFlags, DifferentialFlags, EncryptFlags, IndexKeyFlags};
use super::machines::{CheckpointFlags, PartitionFlags, WatchFlags};
use super::{Cli, values};
use crate::archive::{ColumnOptions, VectorType};
use crate::commands::request::MaxDeletes;
use crate::error::{Error, Kind, Result};

type Augment = fn(Command) -> Command;

/// The group of commands, the command, and its flags.
const GROUPS: &[(&str, &str, Augment)] = &[
    ("col", "backup", VectorFlags::augment_args),
    ("col", "backup", AppendFlags::augment_args),
    ("col", "clear", AppendFlags::augment_args),
    ("col", "create", DefinitionFlags::augment_args),
    ("col", "restore", ColumnFlags::augment_args),
    ("col", "restore", restore_choice),
    ("backups", "ls", ListFlags::augment_args),
    ("backups", "check", CheckFlags::augment_args),
    ("backups", "prune", PruneFlags::augment_args),
    ("jobs", "resume", JobsResumeFlags::augment_args),
    ("backups", "check", DrillAgeFlags::augment_args),
    ("col", "backup", backup_access),
    ("col", "restore", restore_access),
    ("col", "copy", AccessFlags::augment_args),
    ("col", "diff", diff_access),
    ("col", "backup", ReplicaFlags::augment_args),
    ("col", "restore", ReplicaFlags::augment_args),
    ("col", "clear", ReplicaFlags::augment_args),
    ("col", "verify", ReplicaFlags::augment_args),
    ("col", "copy", CopyFlags::augment_args),
    ("col", "copy", ReplicaFlags::augment_args),
    ("col", "copy", TargetReplicaFlags::augment_args),
    ("col", "diff", ReplicaFlags::augment_args),
    ("col", "diff", TargetReplicaFlags::augment_args),
    ("jobs", "resume", ReplicaFlags::augment_args),
    ("jobs", "resume", TargetReplicaFlags::augment_args),
    ("col", "backup", DifferentialFlags::augment_args),
    ("col", "backup", EncryptFlags::augment_args),
    ("col", "clear", EncryptFlags::augment_args),
    ("col", "backup", IndexKeyFlags::augment_args),
    ("jobs", "resume", IndexKeyFlags::augment_args),
    ("col", "backup", DecryptFlags::augment_args),
    ("col", "restore", DecryptFlags::augment_args),
    ("col", "clear", DecryptFlags::augment_args),
    ("col", "create", DecryptFlags::augment_args),
    ("col", "verify", DecryptFlags::augment_args),
    ("col", "diff", DecryptFlags::augment_args),
    ("jobs", "resume", DecryptFlags::augment_args),
    ("col", "backup", CheckpointFlags::augment_args),
    ("col", "restore", CheckpointFlags::augment_args),
    ("col", "copy", CheckpointFlags::augment_args),
    ("col", "clear", CheckpointFlags::augment_args),
    ("jobs", "ls", CheckpointFlags::augment_args),
    ("jobs", "show", CheckpointFlags::augment_args),
    ("jobs", "watch", CheckpointFlags::augment_args),
    ("jobs", "resume", CheckpointFlags::augment_args),
    ("jobs", "cancel", CheckpointFlags::augment_args),
    ("jobs", "prune", CheckpointFlags::augment_args),
    ("col", "backup", PartitionFlags::augment_args),
    ("col", "restore", restore_partition),
    ("jobs", "watch", WatchFlags::augment_args),
    ("col", "restore", IndexWaitFlag::augment_args),
    ("col", "copy", copy_index_wait),
    ("jobs", "resume", IndexWaitFlag::augment_args),
];

#[derive(Args, Clone, Debug, Default)]
struct IndexWaitFlag {
    /// Do not wait until the server has indexed the objects; the result says what is queued and unchecked
    #[arg(long)]
    no_wait_for_index: bool,
}

fn copy_index_wait(command: Command) -> Command {
    let alone = |flag: Arg| flag.conflicts_with("switch_alias");
    IndexWaitFlag::augment_args(command).mut_arg("no_wait_for_index", alone)
}

#[derive(Args, Clone, Debug, Default)]
struct VectorFlags {
    /// Back up the vectors (the default)
    #[arg(long, conflicts_with = "skip_vectors")]
    include_vectors: bool,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct AppendFlags {
    /// Never replace or delete anything at the backup's destination; for Object Lock, and for keys that cannot delete
    #[arg(long)]
    pub append_only: bool,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DefinitionFlags {
    /// Without FILE: number of replicas of each shard [default: as the server decides]
    #[arg(long, visible_alias = "replication", value_name = "N", value_parser = values::at_least_one, conflicts_with = "file")]
    pub replication_factor: Option<NonZeroU32>,
    /// Without FILE: number of shards [default: as the server decides]
    #[arg(long, value_name = "N", value_parser = values::at_least_one, conflicts_with = "file")]
    pub shards: Option<NonZeroU32>,
    /// Without FILE: the module that computes vectors, such as text2vec-openai [default: none]
    #[arg(long, value_name = "MODULE", conflicts_with = "file")]
    pub vectorizer: Option<String>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct JobsResumeFlags {
    /// Start over if the unfinished backup is older than this [default: as in the first run]
    #[arg(long, value_name = "TIME", value_parser = values::duration, help_heading = "Resume")]
    pub resume_within: Option<Duration>,
    /// Discard the unfinished job and start over with the same request
    #[arg(long, help_heading = "Resume")]
    pub restart: bool,
    /// Do not ask before a restart, or before clearing a collection that the run has not reached yet
    #[arg(long, help_heading = "Resume")]
    pub force: bool,
    /// For a restore: take this archive instead of the damaged one of its collection; repeatable
    #[arg(long, value_name = "FILE", help_heading = "Resume")]
    pub use_archive: Vec<String>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ChoiceFlags {
    /// Take exactly the archives of this run: an id from `backups ls --runs`, or `latest`
    #[arg(long, value_name = "ID", conflicts_with = "at")]
    pub run: Option<String>,
    /// Take the last run that has ended by this time, such as "2026-02-01 10:30" (UTC), or 3d for three days ago
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    pub at: Option<Timestamp>,
    /// Leave out these collections: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
    /// Only archives of the cluster with this label or address
    #[arg(long, value_name = "LABEL")]
    pub cluster_label: Option<String>,
    /// Take this archive instead of the chosen one of its collection: a path or an id; repeatable
    #[arg(long, value_name = "FILE")]
    pub use_archive: Vec<String>,
}

fn restore_choice(command: Command) -> Command {
    let point = |flag: Arg| {
        flag.requires("from")
            .conflicts_with_all(["latest", "retry_rejects"])
    };
    let other = |flag: Arg| flag.conflicts_with("retry_rejects");
    ChoiceFlags::augment_args(command)
        .mut_arg("files", |files| {
            files.required_unless_present_any(["run", "at"])
        })
        .mut_arg("run", point)
        .mut_arg("at", point)
        .mut_arg("exclude", other)
        .mut_arg("cluster_label", other)
        .mut_arg("use_archive", other)
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct WithAccessFlag {
    /// Also add the roles, users and role assignments that the target lacks
    #[arg(long)]
    pub with_access: bool,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct AccessFlags {
    #[command(flatten)]
    pub wish: WithAccessFlag,
    /// Create the missing database users, and write their new keys to this private file
    #[arg(long, value_name = "FILE", requires = "with_access")]
    pub new_keys_to: Option<PathBuf>,
}

fn backup_access(command: Command) -> Command {
    let help = "Also back up the roles, users and role assignments of the server, without keys";
    WithAccessFlag::augment_args(command).mut_arg("with_access", |flag| flag.help(help))
}

fn restore_access(command: Command) -> Command {
    let alone = |flag: Arg| flag.conflicts_with("retry_rejects");
    AccessFlags::augment_args(command).mut_arg("with_access", alone)
}

fn restore_partition(command: Command) -> Command {
    let alone = |flag: Arg| flag.conflicts_with("retry_rejects");
    PartitionFlags::augment_args(command).mut_arg("partition", alone)
}

fn diff_access(command: Command) -> Command {
    let help = "Also compare the roles, users and role assignments";
    WithAccessFlag::augment_args(command).mut_arg("with_access", |flag| flag.help(help))
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ListFlags {
    /// List the backups of several collections instead of their archives
    #[arg(long, conflicts_with_all = ["tags", "note"])]
    pub runs: bool,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CheckFlags {
    /// Do not check these collections: names, a comma list, a glob, or @FILE
    #[arg(long, value_name = "COLLECTION")]
    pub exclude: Vec<String>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct PruneFlags {
    /// Delete all archives of the named collections, also the last ones
    #[arg(long, requires = "collections", conflicts_with_all = [
        "keep_last", "keep_daily", "keep_weekly", "keep_monthly", "keep_yearly", "keep_within", "keep_tags",
    ])]
    pub retire: bool,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct CopyFlags {
    /// Copy a collection without tenants into this tenant of the target
    #[arg(long, value_name = "TENANT", conflicts_with_all = ["tenants", "shards"])]
    pub tenant_for_all: Option<String>,
    /// Keep the target as a standby: the first run creates it, and each later one copies and deletes what has changed
    #[arg(long, conflicts_with_all = ["merge", "catch_up", "block_writes", "switch_alias", "tenant_for_all"])]
    pub sync: bool,
    /// Refuse a sync that would delete more objects of a standby than this number or share
    #[arg(long, value_name = "N|N%", default_value = "10%", requires = "sync")]
    pub max_deletes: MaxDeletes,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DrillAgeFlags {
    /// Also require that the last drill of each collection has passed, at most this long ago
    #[arg(long, value_name = "TIME", value_parser = values::positive_duration)]
    pub max_drill_age: Option<Duration>,
}

#[derive(Args, Clone, Debug, Default)]
pub(super) struct ReplicaFlags {
    /// Address of one node of the cluster; name every node to prove that all replicas were read
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    node_url: Vec<String>,
    /// What a read of a replicated collection must show [default: quorum]
    #[arg(long, value_enum, value_name = "LEVEL")]
    consistency: Option<ConsistencyLevel>,
}

#[derive(Args, Clone, Debug, Default)]
struct TargetReplicaFlags {
    /// Like --node-url, for the server of B
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    target_node_url: Vec<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ConsistencyLevel {
    /// Believe the replica that answers
    One,
    /// Compare the replicas; warn if nothing proves that every object was read
    Quorum,
    /// Like quorum, but exit with 3 without a proof
    All,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ColumnFlags {
    /// Read the column FROM as the property or vector TO, or as id or tenant; FROM= leaves it out
    #[arg(
        long = "column",
        value_name = "FROM=TO",
        conflicts_with = "retry_rejects"
    )]
    column: Vec<String>,
    /// The member that holds the properties, such as payload, metadata or _source [default: properties]
    #[arg(long, value_name = "MEMBER", conflicts_with = "retry_rejects")]
    properties_from: Option<String>,
    /// The type of the numbers in vectors that are stored as bytes [default: f32]
    #[arg(long, value_name = "TYPE", value_parser = ["f16", "bf16", "f32", "f64", "i8"], conflicts_with = "retry_rejects")]
    vector_type: Option<String>,
}

impl ColumnFlags {
    pub fn options(self) -> Result<ColumnOptions> {
        let mut renames = std::collections::BTreeMap::new();
        for pair in &self.column {
            let wrong = |what: &str| Error::new(Kind::Usage, format!("--column: `{pair}` {what}"));
            let (from, to) = pair
                .rsplit_once('=')
                .ok_or_else(|| wrong("is not FROM=TO"))?;
            if renames
                .insert(from.to_owned(), to.trim().to_owned())
                .is_some()
            {
                return Err(wrong("names a column for the second time"));
            }
        }
        let vector_type = self.vector_type.map(|name| match name.as_str() {
            "f16" => VectorType::F16,
            "bf16" => VectorType::Bf16,
            "f64" => VectorType::F64,
            "i8" => VectorType::I8,
            _ => VectorType::F32,
        });
        Ok(ColumnOptions {
            renames,
            properties_from: self.properties_from,
            vector_type,
        })
    }
}

/// The program's command with all added flags.
pub(super) fn augment(command: Command) -> Command {
    GROUPS
        .iter()
        .fold(command, |command, (group, name, augment)| {
            // Unlike `mut_subcommand`, this keeps the order of the commands.
            command.mut_subcommands(|above| {
                if above.get_name() != *group {
                    return above;
                }
                above.mut_subcommands(|it| {
                    if it.get_name() == *name {
                        augment(it)
                    } else {
                        it
                    }
                })
            })
        })
}

/// False for a flag that was added to the command at `path` while another command had it already: its variable may be
/// set for that one.
pub(super) fn reads_variable(path: &[&str], flag: &str) -> bool {
    fn has(command: &Command, flag: &str) -> bool {
        let mut flags = command.get_arguments();
        flags.any(|arg| arg.get_long() == Some(flag))
    }
    fn is_anywhere(command: &Command, flag: &str) -> bool {
        has(command, flag) || command.get_subcommands().any(|it| is_anywhere(it, flag))
    }
    if path == ["col", "check"] && matches!(flag, "dry-run" | "retry-for") {
        return true;
    }
    let program = Cli::command();
    let mut names = path.iter();
    let own = names.try_fold(&program, |above, name| above.find_subcommand(name));
    has(&program, flag) || own.is_some_and(|own| has(own, flag)) || !is_anywhere(&program, flag)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::super::{CommandLine, Environment};
    use super::*;

    #[test]
    fn an_added_flag_ignores_the_variable_of_another_command() {
        let environment = Environment::of([("ELYSIACTL_RESUME_WITHIN", "1h")]);
        let parse = |words: &str| {
            CommandLine::parse(words.split(' ').map(OsString::from), &environment).unwrap()
        };
        let within = |words: &str| parse(words).added::<JobsResumeFlags>().unwrap();
        assert_eq!(within("e jobs resume 1").resume_within, None);
        let typed = within("e jobs resume 1 --resume-within 2s").resume_within;
        assert_eq!(typed, Some(Duration::from_secs(2)));
        let backup = parse("e col backup A").invocation;
        assert!(backup.variables.contains_key("resume-within"));
    }
}
