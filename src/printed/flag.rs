//! The flags of a printed command, and how a shell gets them back unchanged.

use std::fmt;
use std::path::Path;

/// The number of tenants after one `--tenant`. Linux limits the length of an argument.
const TENANTS_IN_ONE_FLAG: usize = 1_000;

/// A flag of a printed command, with its value. It is displayed with a space in front.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Flag {
    AcceptLoss(String),
    ActivateEvery(String),
    ActivateTenants,
    All,
    AppendOnly,
    BackupTo(String),
    BatchSize(u32),
    Checkpoint(String),
    ClusterLabel(String),
    CoerceDates,
    DeriveIds,
    DryRun,
    Exclude(String),
    Flat,
    ForceSchema,
    From(String),
    Ids(String),
    InsecureSkipVerify,
    Json,
    /// `--latest`, followed by these collections.
    Latest(Vec<String>),
    Merge,
    Moved,
    Name(String),
    NewKeysTo(String),
    OnConflict(String),
    Output(String),
    Property(String),
    RemoveTarget,
    Repair,
    Replace,
    ReplicationFactor(u64),
    Reseal,
    Restart,
    Resume,
    Retire,
    Revectorize,
    Run(String),
    RunId(String),
    Runs,
    Shards(u32),
    SkipData,
    SkipInactive,
    SkipReferences,
    SkipVectors,
    StateDir(String),
    Sync,
    TargetUrl(String),
    TenantForAll(String),
    /// `--tenant` with these names or patterns. Without any, nothing is displayed.
    Tenants(Vec<String>),
    Url(String),
    UseArchive(String),
    Verify,
    Where(String),
    WithAccess,
    /// `--vectorizer none`.
    WithoutVectorizers,
    /// A flag that is repeated from the running command: its name without hyphens, and its value.
    Repeated(String, String),
    /// A flag whose value the user must fill in: its name without hyphens, and the name of the value.
    Open(&'static str, &'static str),
    /// A flag with the value that the running command has for it. If that is unknown, as in a resumed job, the flag is
    /// displayed like [`Flag::Open`].
    AsTyped(&'static str, &'static str),
}

impl Flag {
    /// `--use-archive` with this path, for a command that may run in any folder.
    pub fn use_archive(path: &Path) -> Self {
        Flag::UseArchive(absolute(path))
    }

    /// `--on-conflict` with this policy.
    pub fn on_conflict(policy: impl fmt::Display) -> Self {
        Flag::OnConflict(policy.to_string())
    }

    /// True if a command with this flag must not also get the flag `other` from the running command.
    pub(super) fn overrules(&self, other: &Flag) -> bool {
        let is_place = |it: &Flag| matches!(it, Flag::StateDir(_) | Flag::Checkpoint(_));
        self.name() == other.name() || is_place(self) && is_place(other)
    }

    /// The name of the flag without its hyphens.
    pub fn name(&self) -> &str {
        match self {
            Flag::AcceptLoss(_) => "accept-loss",
            Flag::ActivateEvery(_) => "activate-every",
            Flag::ActivateTenants => "activate-tenants",
            Flag::All => "all",
            Flag::AppendOnly => "append-only",
            Flag::BackupTo(_) => "backup-to",
            Flag::BatchSize(_) => "batch-size",
            Flag::Checkpoint(_) => "checkpoint",
            Flag::ClusterLabel(_) => "cluster-label",
            Flag::CoerceDates => "coerce-dates",
            Flag::DeriveIds => "derive-ids",
            Flag::DryRun => "dry-run",
            Flag::Exclude(_) => "exclude",
            Flag::Flat => "flat",
            Flag::ForceSchema => "force-schema",
            Flag::From(_) => "from",
            Flag::Ids(_) => "ids",
            Flag::InsecureSkipVerify => "insecure-skip-verify",
            Flag::Json => "json",
            Flag::Latest(_) => "latest",
            Flag::Merge => "merge",
            Flag::Moved => "moved",
            Flag::Name(_) => "name",
            Flag::NewKeysTo(_) => "new-keys-to",
            Flag::OnConflict(_) => "on-conflict",
            Flag::Output(_) => "output",
            Flag::Property(_) => "property",
            Flag::RemoveTarget => "remove-target",
            Flag::Repair => "repair",
            Flag::Replace => "replace",
            Flag::ReplicationFactor(_) => "replication-factor",
            Flag::Reseal => "reseal",
            Flag::Restart => "restart",
            Flag::Resume => "resume",
            Flag::Retire => "retire",
            Flag::Revectorize => "revectorize",
            Flag::Run(_) => "run",
            Flag::RunId(_) => "run-id",
            Flag::Runs => "runs",
            Flag::Shards(_) => "shards",
            Flag::SkipData => "skip-data",
            Flag::SkipInactive => "skip-inactive",
            Flag::SkipReferences => "skip-references",
            Flag::SkipVectors => "skip-vectors",
            Flag::StateDir(_) => "state-dir",
            Flag::Sync => "sync",
            Flag::TargetUrl(_) => "target-url",
            Flag::TenantForAll(_) => "tenant-for-all",
            Flag::Tenants(_) => "tenant",
            Flag::Url(_) => "url",
            Flag::UseArchive(_) => "use-archive",
            Flag::Verify => "verify",
            Flag::Where(_) => "where",
            Flag::WithAccess => "with-access",
            Flag::WithoutVectorizers => "vectorizer",
            Flag::Repeated(name, _) => name,
            Flag::Open(name, _) | Flag::AsTyped(name, _) => name,
        }
    }
}

impl fmt::Display for Flag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match self {
            Flag::AcceptLoss(value)
            | Flag::ActivateEvery(value)
            | Flag::BackupTo(value)
            | Flag::Checkpoint(value)
            | Flag::ClusterLabel(value)
            | Flag::Exclude(value)
            | Flag::From(value)
            | Flag::Ids(value)
            | Flag::Name(value)
            | Flag::NewKeysTo(value)
            | Flag::OnConflict(value)
            | Flag::Output(value)
            | Flag::Property(value)
            | Flag::Run(value)
            | Flag::RunId(value)
            | Flag::StateDir(value)
            | Flag::TargetUrl(value)
            | Flag::TenantForAll(value)
            | Flag::Url(value)
            | Flag::UseArchive(value)
            | Flag::Where(value)
            | Flag::Repeated(_, value) => write_value(f, name, value),
            Flag::Latest(names) => {
                write!(f, " --{name}")?;
                names.iter().try_for_each(|it| write!(f, " {}", quoted(it)))
            }
            Flag::Tenants(all) => all
                .chunks(TENANTS_IN_ONE_FLAG)
                .try_for_each(|some| write_value(f, name, &some.join(","))),
            Flag::ReplicationFactor(factor) => write!(f, " --{name} {factor}"),
            Flag::WithoutVectorizers => write!(f, " --{name} none"),
            Flag::BatchSize(count) | Flag::Shards(count) => write!(f, " --{name} {count}"),
            Flag::Open(_, value) | Flag::AsTyped(_, value) => write!(f, " --{name} <{value}>"),
            _ => write!(f, " --{name}"),
        }
    }
}

fn write_value(f: &mut fmt::Formatter<'_>, name: &str, value: &str) -> fmt::Result {
    // A value that begins with a hyphen would be taken for a flag.
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    // `OLD=NEW` needs no quotes as an argument, although it would as the first word of a command.
    match value.split_once('=') {
        Some((old, new)) if name == "name" => {
            write!(f, " --{name}{separator}{}={}", quoted(old), quoted(new))
        }
        _ => write!(f, " --{name}{separator}{}", quoted(value)),
    }
}

/// A word for a shell.
pub(crate) fn quoted(word: &str) -> String {
    shlex::try_quote(word).map_or_else(|_| word.to_owned(), Into::into)
}

/// A path for a command that may run in any folder. An address stays as it is.
///
/// Links are kept, because their targets may change: Kubernetes mounts a secret as a link into a folder of one pod.
pub(crate) fn absolute(path: &Path) -> String {
    let given = path.to_string_lossy();
    match std::path::absolute(path) {
        Ok(absolute) if !given.contains("://") => absolute.to_string_lossy().into_owned(),
        _ => given.into_owned(),
    }
}
