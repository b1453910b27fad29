//! Two servers, an interrupted job, and what happens to its collection before the job continues. A copy has its other end
//! on a third server, which stays as it is.

use std::path::{Path, PathBuf};
use std::time::Duration;

use elysiactl::api::{ClearInactive, ClearMethod, Connection, Inactive, Unfinished};
use elysiactl::sandbox::{
    Activity, Fault, Rule, Sandbox, Settings, Store, When, sample_definition,
};
use elysiactl::testing::session::Session;
use serde_json::json;
use support::{
    BackupRequest, ClearRequest, CopyRequest, RestoreRequest, backup_request, clear_request,
    copy_request, rest, restore_request,
};

pub const NAME: &str = "Article";
pub const OBJECTS: usize = 120;
const TENANTS: [&str; 3] = ["amber", "blue", "coral"];

/// The interrupted job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Backup,
    Restore,
    /// Of which the target may change.
    CopyTo,
    /// Of which the source may change.
    CopyFrom,
    ClearById,
    /// Before the collection is deleted.
    ClearByCreation,
    /// After the collection is deleted and before it is re-created.
    ClearDeleted,
}

impl Verb {
    pub const ALL: [Verb; 7] = [
        Verb::Backup,
        Verb::Restore,
        Verb::CopyTo,
        Verb::CopyFrom,
        Verb::ClearById,
        Verb::ClearByCreation,
        Verb::ClearDeleted,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Verb::Backup => "backup",
            Verb::Restore => "restore",
            Verb::CopyTo => "copy, target",
            Verb::CopyFrom => "copy, source",
            Verb::ClearById => "clear by id",
            Verb::ClearByCreation => "clear recreate",
            Verb::ClearDeleted => "clear, deleted",
        }
    }

    pub fn is_copy(self) -> bool {
        matches!(self, Verb::CopyTo | Verb::CopyFrom)
    }
}

/// How the interrupted job continues or ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Resume,
    JobsResume,
    Restart,
    Cancel,
}

impl Way {
    pub const ALL: [Way; 4] = [Way::Resume, Way::JobsResume, Way::Restart, Way::Cancel];

    pub fn name(self) -> &'static str {
        match self {
            Way::Resume => "--resume",
            Way::JobsResume => "jobs resume",
            Way::Restart => "--restart",
            Way::Cancel => "jobs cancel",
        }
    }
}

/// What can identify the collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Plain,
    Tenants,
    AllInactive,
    Unlisted,
}

impl Kind {
    pub const ALL: [Kind; 4] = [
        Kind::Plain,
        Kind::Tenants,
        Kind::AllInactive,
        Kind::Unlisted,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Plain => "plain",
            Kind::Tenants => "tenants",
            Kind::AllInactive => "all inactive",
            Kind::Unlisted => "no shard list",
        }
    }

    pub fn has_tenants(self) -> bool {
        matches!(self, Kind::Tenants | Kind::AllInactive)
    }

    fn activity(self) -> Activity {
        match self {
            Kind::AllInactive => Activity::Cold,
            _ => Activity::Hot,
        }
    }
}

/// What happened while the job was interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Situation {
    Same,
    CreatedAgainEmpty,
    CreatedAgainWithData,
    Busy,
    OtherServerEmpty,
    OtherServerWithData,
    OtherServerCopy,
    Moved,
    /// The user vouches for a collection that does not belong to the job.
    VouchedWrongly,
}

impl Situation {
    pub const ALL: [Situation; 9] = [
        Situation::Same,
        Situation::CreatedAgainEmpty,
        Situation::CreatedAgainWithData,
        Situation::Busy,
        Situation::OtherServerEmpty,
        Situation::OtherServerWithData,
        Situation::OtherServerCopy,
        Situation::Moved,
        Situation::VouchedWrongly,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Situation::Same => "same",
            Situation::CreatedAgainEmpty => "re-created empty",
            Situation::CreatedAgainWithData => "re-created with data",
            Situation::Busy => "busy",
            Situation::OtherServerEmpty => "other server, empty",
            Situation::OtherServerWithData => "other server, with data",
            Situation::OtherServerCopy => "other server, physical copy",
            Situation::Moved => "moved, vouched for",
            Situation::VouchedWrongly => "other server with data, vouched for",
        }
    }

    pub fn is_elsewhere(self) -> bool {
        matches!(
            self,
            Situation::OtherServerEmpty
                | Situation::OtherServerWithData
                | Situation::OtherServerCopy
                | Situation::Moved
                | Situation::VouchedWrongly
        )
    }
}

/// Two servers, and a folder for jobs and archives.
pub struct World {
    pub here: Sandbox,
    pub there: Sandbox,
    pub kind: Kind,
    pub archive: Option<PathBuf>,
    /// The other end of a copy.
    pub beyond: Option<Sandbox>,
    folder: tempfile::TempDir,
}

impl World {
    /// The collection is on the first server; the second one is empty.
    pub async fn new(kind: Kind) -> World {
        let world = World {
            here: Sandbox::start(Settings::default()).await.unwrap(),
            there: Sandbox::start(Settings::default()).await.unwrap(),
            kind,
            archive: None,
            beyond: None,
            folder: support::memory_folder(),
        };
        create(world.here.store(), kind, OBJECTS, 1);
        if kind == Kind::Unlisted {
            world.hide_shards();
        }
        world
    }

    /// The key has every permission except listing shards.
    fn hide_shards(&self) {
        let path = format!("/v1/schema/{NAME}/shards");
        for sandbox in [&self.here, &self.there].into_iter().chain(&self.beyond) {
            let refused = Fault::Status {
                status: 403,
                retry_after: None,
                body: r#"{"error":[{"message":"no"}]}"#.to_owned(),
            };
            let rule = Rule::new("GET", &path, When::Always, refused);
            sandbox.faults().add(rule);
        }
    }

    /// Starts the other end of a copy. Its target is empty.
    pub async fn add_end(&mut self, verb: Verb) {
        let beyond = Sandbox::start(Settings::default()).await.unwrap();
        if verb == Verb::CopyTo {
            beyond.store().restore(&self.here.store().snapshot());
            self.here.store().restore(&Store::new().snapshot());
        }
        self.beyond = Some(beyond);
        if self.kind == Kind::Unlisted {
            self.hide_shards();
        }
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn session(&self, unfinished: Unfinished) -> Session {
        let mut session = support::session(&self.path().join("state"));
        session.unfinished = unfinished;
        session.tuning.workers = Some(1);
        session.tuning.batch_size = Some(20);
        session
    }

    pub fn backup(&self, connection: &Connection) -> BackupRequest {
        BackupRequest {
            inactive: match self.kind {
                Kind::AllInactive => Inactive::Activate,
                _ => Inactive::Refuse,
            },
            ..backup_request(connection, NAME, &self.path().join("out"))
        }
    }

    pub fn restore(&self, connection: &Connection) -> RestoreRequest {
        restore_request(connection, self.archive.as_ref().unwrap(), None)
    }

    /// The servers of a copy, source first.
    pub fn ends(&self, connection: &Connection, verb: Verb) -> (Connection, Connection) {
        let beyond = rest(self.beyond.as_ref().unwrap());
        match verb {
            Verb::CopyFrom => (connection.clone(), beyond),
            _ => (beyond, connection.clone()),
        }
    }

    pub fn copy(&self, connection: &Connection, verb: Verb) -> CopyRequest {
        let (source, target) = self.ends(connection, verb);
        CopyRequest {
            inactive: match self.kind {
                Kind::AllInactive => Inactive::Activate,
                _ => Inactive::Refuse,
            },
            ..copy_request(&source, &target, NAME)
        }
    }

    pub fn clear(&self, connection: &Connection, verb: Verb) -> ClearRequest {
        ClearRequest {
            method: match verb {
                Verb::ClearById => ClearMethod::ById,
                _ => ClearMethod::Recreate,
            },
            inactive: match (self.kind, verb) {
                (Kind::AllInactive, Verb::ClearById) => ClearInactive::Activate,
                (Kind::AllInactive, _) => ClearInactive::Delete,
                _ => ClearInactive::Refuse,
            },
            ..clear_request(connection, NAME)
        }
    }

    /// Applies the situation and returns the server for the next run.
    pub fn happen(&self, situation: Situation) -> Connection {
        let here = self.here.store();
        // Creation times are in milliseconds.
        let moment = Duration::from_millis(2);
        here.advance_clock(moment);
        self.there.store().advance_clock(moment);
        match situation {
            Situation::Same => {}
            Situation::CreatedAgainEmpty => self.create_again(here, 0),
            Situation::CreatedAgainWithData => self.create_again(here, OBJECTS / 2),
            // An application writes every object again: each gets a new creation time.
            Situation::Busy => here.fill(NAME, OBJECTS, 4, 1),
            Situation::OtherServerEmpty => {}
            Situation::OtherServerWithData | Situation::VouchedWrongly => {
                create(self.there.store(), self.kind, OBJECTS / 2, 7);
            }
            Situation::OtherServerCopy | Situation::Moved => {
                self.there.store().restore(&here.snapshot());
            }
        }
        if situation.is_elsewhere() {
            rest(&self.there)
        } else {
            rest(&self.here)
        }
    }

    /// Deletes the collection and creates it again with other objects.
    pub fn create_again(&self, store: &Store, objects: usize) {
        let other = Store::new();
        create(&other, self.kind, objects, 7);
        store.restore(&other.snapshot());
    }
}

/// Creates `Article` of this kind, with or without objects.
pub fn create(store: &Store, kind: Kind, objects: usize, seed: u64) {
    let mut definition = sample_definition(NAME);
    if kind.has_tenants() {
        definition["multiTenancyConfig"] = json!({"enabled": true});
    }
    store.create(&definition).unwrap();
    if kind.has_tenants() {
        for tenant in TENANTS {
            store.add_tenant(NAME, tenant, kind.activity());
        }
    }
    if objects > 0 {
        store.fill(NAME, objects, 4, seed);
    }
}
