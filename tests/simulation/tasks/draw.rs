//! Everything that a seed decides. No choice avoids another one; a flag is left out only if its command does not take it.

use fastrand::Rng;

pub const TENANTS: [&str; 3] = ["a", "b", "c"];

#[derive(Debug)]
pub struct Draw {
    pub seed: u64,
    pub verb: Verb,
    pub schema: Schema,
    /// The number of documents in each tenant. A collection without tenants has the first number.
    pub sizes: [u64; 3],
    pub active_at_backup: ActiveTenants,
    pub active_now: ActiveTenants,
    /// What an application has done to `Doc` since the backup, each in the tenant with this number.
    pub changes: Vec<(Change, usize)>,
    /// The tenant in which an application has at last deleted a user that documents refer to.
    pub deleted_user: Option<&'static str>,
    pub format: &'static str,
    pub flags: Flags,
    pub interruption: Option<Interruption>,
    /// True if the program gets no address for gRPC, and a clone of the server listens on the usual port of its host.
    pub has_clone: bool,
    pub encryption: Encryption,
}

/// Whether the archives in `backups` are encrypted, and which keys the job gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    None,
    PublicKey,
    BothKeys,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// The collections of the job are lost, and restored under their names.
    Restore,
    RestoreAll,
    RestoreBeside,
    RestoreAndSwitch,
    Merge(Policy),
    Replace,
    Copy,
    CopyAndSwitch,
    /// The target was equal to the source, and the application has changed the target.
    CopyInto(Policy),
    /// The second run of `col copy --sync`.
    Sync,
    Clear,
    /// A second backup into the same folder. Only tasks with a gap have this verb and the next one.
    Backup,
    Drill,
}

/// A verb that is listed several times is drawn more often.
pub const VERBS: [Verb; 22] = [
    Verb::Restore,
    Verb::RestoreAll,
    Verb::RestoreBeside,
    Verb::RestoreAndSwitch,
    Verb::Merge(Policy::Overwrite),
    Verb::Merge(Policy::Skip),
    Verb::Merge(Policy::Newer),
    Verb::Merge(Policy::Fail),
    Verb::Replace,
    Verb::Replace,
    Verb::Copy,
    Verb::Copy,
    Verb::CopyAndSwitch,
    Verb::CopyInto(Policy::Overwrite),
    Verb::CopyInto(Policy::Skip),
    Verb::CopyInto(Policy::Newer),
    Verb::CopyInto(Policy::Fail),
    Verb::Sync,
    Verb::Clear,
    Verb::Clear,
    Verb::Clear,
    Verb::Clear,
];

/// The values of `--on-conflict`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Policy {
    Overwrite,
    Skip,
    Newer,
    Fail,
}

/// The schemas of the two collections, `Doc` and `User`.
#[derive(Debug)]
pub struct Schema {
    pub has_tenants: bool,
    pub users_have_tenants: bool,
    pub activates_automatically: bool,
    pub creates_automatically: bool,
    pub refers_to_users: bool,
    pub refers_to_itself: bool,
    pub vectors: Vectors,
    pub index: &'static str,
    /// True if the alias `Live` leads to `Doc`.
    pub has_alias: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vectors {
    None,
    Unnamed,
    Named,
}

/// True for each of [`TENANTS`] that is active.
#[derive(Debug)]
pub struct ActiveTenants {
    pub docs: [bool; 3],
    pub users: [bool; 3],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Insert,
    Update,
    Delete,
    /// Writes an object again with the same values, but without its references.
    OmitReferences,
    /// Adds a property to the schema, and a value of it to an object.
    AddProperty,
    EmptyTenant,
    AddTenant,
    DeleteTenant,
}

#[derive(Debug)]
pub struct Flags {
    /// True if the job takes `User` as well as `Doc`.
    pub includes_users: bool,
    pub tenant: Option<&'static str>,
    /// `--where` selects the objects from this rank on.
    pub least_rank: Option<u64>,
    pub skips_references: bool,
    pub skips_vectors: bool,
    pub inactive: Inactive,
    /// The flags that must not change the result.
    pub neutral: Vec<&'static str>,
}

/// What the operator has said about the inactive tenants that a copy or a clear reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inactive {
    Unsaid,
    Activate,
    Skip,
}

#[derive(Clone, Copy, Debug)]
pub struct Interruption {
    /// True for SIGKILL, false for SIGINT.
    pub kills: bool,
    /// The signal comes after this many REST requests that change something, and then this many messages of any kind.
    pub changes: u32,
    pub messages: u32,
    pub recovery: Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The printed command; after a kill, `jobs resume` with the id of the job.
    Printed,
    /// The same command with `--resume`.
    Repeat,
    /// The same command with `--restart`.
    Restart,
    Cancel,
}

impl Verb {
    pub fn is_copy(self) -> bool {
        matches!(
            self,
            Verb::Copy | Verb::CopyAndSwitch | Verb::CopyInto(_) | Verb::Sync
        )
    }

    /// True if the job reads an archive.
    pub fn is_restore(self) -> bool {
        !self.is_copy() && !matches!(self, Verb::Clear | Verb::Backup)
    }

    /// False if the job must leave the server as it is.
    pub fn has_target(self) -> bool {
        !matches!(self, Verb::Backup | Verb::Drill)
    }

    pub fn switches_alias(self) -> bool {
        matches!(self, Verb::RestoreAndSwitch | Verb::CopyAndSwitch)
    }

    /// True if the targets are `DocNext` and `UserNext`.
    pub fn renames(self) -> bool {
        self.is_copy() || matches!(self, Verb::RestoreBeside | Verb::RestoreAndSwitch)
    }

    pub fn policy(self) -> Option<Policy> {
        match self {
            Verb::Merge(policy) | Verb::CopyInto(policy) => Some(policy),
            _ => None,
        }
    }
}

pub fn one_in(random: &mut Rng, cases: u8) -> bool {
    random.u8(..cases) == 0
}

pub fn one_of<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

impl Draw {
    /// The same task without its alias, for a server that has none; `None` if the task is to switch one.
    pub fn for_server(mut self, has_aliases: bool) -> Option<Self> {
        self.schema.has_alias &= has_aliases;
        (has_aliases || !self.verb.switches_alias()).then_some(self)
    }

    pub fn new(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        Draw::with_verb(seed, one_of(random, &VERBS), random)
    }

    pub fn with_verb(seed: u64, verb: Verb, random: &mut Rng) -> Self {
        let schema = Schema::random(random);
        let changes = [
            (Change::Insert, 2),
            (Change::Update, 3),
            (Change::Delete, 2),
            (Change::OmitReferences, 4),
            (Change::AddProperty, 4),
            (Change::EmptyTenant, 5),
            (Change::AddTenant, 5),
            (Change::DeleteTenant, 5),
        ];
        let happens = |(change, cases)| one_in(random, cases).then(|| (change, random.usize(..3)));
        Draw {
            seed,
            verb,
            changes: changes.into_iter().filter_map(happens).collect(),
            sizes: [(); 3].map(|()| one_of(random, &[0, 1, 5, 5, 6, 7])),
            active_at_backup: ActiveTenants::random(random),
            active_now: ActiveTenants::random(random),
            format: one_of(random, &["json", "jsonl", "parquet"]),
            flags: Flags::random(random, verb, &schema),
            interruption: random.bool().then(|| Interruption::random(random)),
            deleted_user: one_in(random, 6).then(|| one_of(random, &TENANTS)),
            has_clone: one_in(random, 8),
            encryption: Encryption::None,
            schema,
        }
    }

    /// The collections that the job reads.
    pub fn sources(&self) -> &'static [&'static str] {
        if self.flags.includes_users {
            &["User", "Doc"]
        } else {
            &["Doc"]
        }
    }

    /// The name that a collection has for the targets of the job.
    pub fn target_of(&self, source: &str) -> String {
        let is_renamed = self.verb.renames() && self.sources().contains(&source);
        format!("{source}{}", if is_renamed { "Next" } else { "" })
    }
}

impl Schema {
    fn random(random: &mut Rng) -> Self {
        let has_tenants = !one_in(random, 3);
        Schema {
            has_tenants,
            // The server allows no reference into a tenant from a collection without tenants.
            users_have_tenants: !one_in(random, 4) && has_tenants,
            activates_automatically: one_in(random, 3),
            creates_automatically: one_in(random, 4),
            refers_to_users: !one_in(random, 3),
            refers_to_itself: one_in(random, 4),
            vectors: one_of(random, &[Vectors::None, Vectors::Unnamed, Vectors::Named]),
            index: one_of(random, &["hnsw", "flat"]),
            has_alias: random.bool(),
        }
    }
}

impl ActiveTenants {
    fn random(random: &mut Rng) -> Self {
        let mut states = || [(); 3].map(|()| random.bool());
        ActiveTenants {
            docs: states(),
            users: states(),
        }
    }
}

impl Flags {
    /// True if one of the neutral flags begins with this word.
    pub fn has(&self, flag: &str) -> bool {
        self.neutral
            .iter()
            .any(|it| it.split(' ').next() == Some(flag))
    }

    fn random(random: &mut Rng, verb: Verb, schema: &Schema) -> Self {
        let includes_users = one_in(random, 4) && verb != Verb::Clear || verb == Verb::RestoreAll;
        let all_have_tenants = schema.users_have_tenants || schema.has_tenants && !includes_users;
        let selects = !matches!(
            verb,
            Verb::RestoreAll | Verb::RestoreAndSwitch | Verb::Sync | Verb::Drill
        );
        let creates = matches!(verb, Verb::Restore | Verb::RestoreBeside | Verb::Copy);
        let neutral = [
            ("--verify", 2, !matches!(verb, Verb::Clear | Verb::Drill)),
            ("--batch-size 2", 2, true),
            ("--workers 3", 4, true),
            ("--transport rest", 3, true),
            ("--method by-id", 3, verb == Verb::Clear),
            ("--backup-to saved", 3, verb == Verb::Replace),
            (
                "--catch-up",
                4,
                matches!(verb, Verb::Copy | Verb::CopyAndSwitch),
            ),
        ];
        let is_passed =
            |(flag, cases, is_taken)| (one_in(random, cases) && is_taken).then_some(flag);
        Flags {
            neutral: neutral.into_iter().filter_map(is_passed).collect(),
            includes_users,
            tenant: (one_in(random, 4) && selects && all_have_tenants)
                .then(|| one_of(random, &TENANTS)),
            least_rank: (one_in(random, 5) && selects && verb != Verb::Replace)
                .then(|| one_of(random, &[1, 3, 99])),
            skips_references: one_in(random, 6) && creates,
            skips_vectors: one_in(random, 6) && creates,
            inactive: match random.u8(..10) {
                0 => Inactive::Unsaid,
                1..4 => Inactive::Skip,
                _ => Inactive::Activate,
            },
        }
    }
}

impl Interruption {
    fn random(random: &mut Rng) -> Self {
        let recoveries = [
            Recovery::Printed,
            Recovery::Printed,
            Recovery::Repeat,
            Recovery::Restart,
            Recovery::Cancel,
        ];
        let changes = one_of(random, &[0, 1, 1, 1, 2, 2, 3, 4, 5, 7, 10]);
        let span = if changes == 0 {
            120
        } else {
            one_of(random, &[3, 30])
        };
        Interruption {
            kills: random.bool(),
            changes,
            messages: random.u32(..span),
            recovery: one_of(random, &recoveries),
        }
    }
}
