//! A job with its folder and its server, which can be run repeatedly.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::api::{
    BlockWrites, ClearMethod, Codec, Connection, Format, Outcome, RestoreOptions, Transport,
};
use elysiactl::error::Result;
use elysiactl::event::{Event, Reporter, Silent};
use elysiactl::job::{Tally, Tuning};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Sandbox, Settings, Snapshot, Store};
use elysiactl::testing::commands;
use elysiactl::testing::journal::{Listed, StateDir, StoreKind};
use elysiactl::testing::session::Session;
use support::api;
use support::program::is_lasting;
use support::{BackupRequest, ClearRequest, CopyRequest, RestoreRequest};

use crate::crash::camera::{Camera, Picture, Told, WatchedStorage, WatchedStore};

pub const COLLECTION: &str = "Article";

/// The kind of job.
#[derive(Clone)]
pub enum Deed {
    Backup(Format, Codec),
    Restore(PathBuf),
    /// A restore that replaces a collection, or switches an alias.
    Rollback(Box<RestoreOptions>),
    /// One job that restores several archives.
    Group(Vec<PathBuf>),
    Clear(ClearMethod),
    /// To the collection `Copy` on the same server.
    Copy,
    /// The same, with blocked writes and a switch of the alias `Current` at the end.
    Migration,
    /// Several collections to names that end in `Copy`, with blocked writes and an alias for each.
    GroupMigration(&'static [&'static str]),
}

/// A job that can be run repeatedly in the same folder.
pub struct Scene {
    root: tempfile::TempDir,
    pub deed: Deed,
    pub store: StoreKind,
    pub workers: u32,
    pub batch: u32,
    /// The protocol for objects. If a test selects none, gRPC is used if possible.
    pub transport: Transport,
}

impl Scene {
    pub fn new(deed: Deed, store: StoreKind, workers: u32) -> Self {
        Scene {
            root: support::memory_folder(),
            deed,
            store,
            workers,
            batch: 25,
            transport: Transport::Grpc,
        }
    }

    /// The same job with this protocol.
    pub fn over(self, transport: Transport) -> Self {
        Scene { transport, ..self }
    }

    /// The same job with this batch size.
    pub fn in_batches_of(self, batch: u32) -> Self {
        Scene { batch, ..self }
    }

    pub fn backup(store: StoreKind) -> Self {
        Scene::new(Deed::Backup(Format::Json, Codec::Zstd), store, 1)
    }

    /// What a crash leaves: the state directory and the destination.
    pub fn live(&self) -> PathBuf {
        self.root.path().join("live")
    }

    pub fn state(&self) -> PathBuf {
        self.live().join("state")
    }

    pub fn backups(&self) -> PathBuf {
        self.live().join("backups")
    }

    pub fn session(&self, reporter: Arc<dyn Reporter>) -> Session {
        std::fs::create_dir_all(self.live()).unwrap();
        Session {
            store: self.store,
            tuning: Tuning {
                batch_size: Some(self.batch),
                workers: Some(self.workers),
                ..Tuning::default()
            },
            ..support::session_reporting_to(&self.state(), reporter)
        }
    }

    pub fn backup_request(&self, server: &Connection) -> BackupRequest {
        let mut request = support::backup_request(&self.reach(server), COLLECTION, &self.backups());
        if let Deed::Backup(format, codec) = &self.deed {
            request.format = *format;
            request.codec = *codec;
        }
        // An archive begins with the address of the cluster or with its label, and the address of the next server differs.
        request.labels.cluster = "cluster".to_owned();
        request
    }

    pub fn restore_request(&self, server: &Connection) -> RestoreRequest {
        let archive = match &self.deed {
            Deed::Restore(archive) => archive.clone(),
            _ => self.archives().remove(0),
        };
        support::restore_request(&self.reach(server), &archive, None)
    }

    fn group_requests(&self, server: &Connection, archives: &[PathBuf]) -> Vec<RestoreRequest> {
        let request =
            |archive: &PathBuf| support::restore_request(&self.reach(server), archive, None);
        archives.iter().map(request).collect()
    }

    /// Runs the job like a new process would: starts or resumes it.
    pub async fn run(&self, server: &Connection, reporter: Arc<dyn Reporter>) -> Result<Outcome> {
        let session = self.session(reporter);
        match &self.deed {
            Deed::Backup(..) => api::backup(&session, &self.backup_request(server)).await,
            Deed::Restore(_) => api::restore(&session, &self.restore_request(server)).await,
            Deed::Group(archives) => {
                api::restore_group(&session, &self.group_requests(server, archives)).await
            }
            Deed::Rollback(options) => {
                api::restore_with(&session, &self.reach(server), options).await
            }
            Deed::Clear(method) => self.clear(&session, server, *method).await,
            Deed::Copy | Deed::Migration | Deed::GroupMigration(_) => {
                api::copy_group(&session, &self.copy_requests(server)).await
            }
        }
    }

    fn copy_requests(&self, server: &Connection) -> Vec<CopyRequest> {
        let server = self.reach(server);
        let migration = |source: &str, prefix: &str| CopyRequest {
            collection: CollectionName::parse(source).unwrap(),
            switch_alias: Some(format!("{prefix}Current")),
            block_writes: Some(BlockWrites {
                at_most: Duration::from_secs(60),
                stays: false,
                drain: Some(Duration::from_millis(1)),
            }),
            ..support::copy_request(&server, &server, &format!("{prefix}Copy"))
        };
        match self.deed {
            Deed::Migration => vec![migration(COLLECTION, "")],
            Deed::GroupMigration(names) => names.iter().map(|name| migration(name, name)).collect(),
            _ => vec![support::copy_request(&server, &server, "Copy")],
        }
    }

    pub async fn run_silently(&self, server: &Connection) -> Result<Outcome> {
        self.run(server, Arc::new(Silent)).await
    }

    /// The connection to the server with the protocol of this scene.
    fn reach(&self, server: &Connection) -> Connection {
        Connection {
            transport: self.transport,
            ..server.clone()
        }
    }

    async fn clear(
        &self,
        session: &Session,
        server: &Connection,
        method: ClearMethod,
    ) -> Result<Outcome> {
        let request = ClearRequest {
            method,
            inactive: match method {
                ClearMethod::Recreate => commands::ClearInactive::Delete,
                _ => commands::ClearInactive::Refuse,
            },
            ..support::clear_request(&self.reach(server), COLLECTION)
        };
        api::clear(session, &request, true).await
    }

    /// Runs the job and returns a picture of every moment.
    pub async fn photographed(&self, sandbox: &Sandbox) -> (Result<Outcome>, Vec<Picture>) {
        let camera = Camera::aim(&self.live(), &self.root.path().join("album"), sandbox);
        let mut session = self.session(camera.clone());
        let watching = camera.clone();
        session.state = session
            .state
            .wrapping(move |store| Box::new(WatchedStore(watching.clone(), store)));

        let watching = Arc::downgrade(&camera);
        sandbox.on_request(move |request| {
            let is_batch = request.path.ends_with("/BatchObjects")
                || request.path.starts_with("/v1/batch/objects");
            if is_batch
                && request.method == "POST"
                && request.status.is_some()
                && let Some(camera) = watching.upgrade()
            {
                camera.shoot("a batch is stored and not indexed".to_owned());
            }
        });

        let server = sandbox.connection();
        let outcome = match &self.deed {
            Deed::Backup(..) => {
                let watching = camera.clone();
                session.wrap_destination = Some(Arc::new(move |storage| {
                    Arc::new(WatchedStorage(watching.clone(), storage))
                }));
                api::backup(&session, &self.backup_request(&server)).await
            }
            Deed::Restore(_) => api::restore(&session, &self.restore_request(&server)).await,
            Deed::Group(archives) => {
                api::restore_group(&session, &self.group_requests(&server, archives)).await
            }
            Deed::Rollback(options) => {
                let watching = camera.clone();
                sandbox.on_request(move |request| {
                    if request.status.is_some()
                        && (request.method == "PUT" || request.method == "DELETE")
                    {
                        watching.shoot(format!("after {} {}", request.method, request.path));
                    }
                });
                api::restore_with(&session, &server, options).await
            }
            Deed::Copy => api::copy_group(&session, &self.copy_requests(&server)).await,
            Deed::Migration | Deed::GroupMigration(_) => {
                // Blocked shards, settings and the alias are changed with this method.
                let watching = camera.clone();
                sandbox.on_request(move |request| {
                    let when = request.status.map_or("before", |_| "after");
                    if request.method == "PUT" {
                        watching.shoot(format!("{when} PUT {}", request.path));
                    }
                });
                api::copy_group(&session, &self.copy_requests(&server)).await
            }
            Deed::Clear(method) => {
                // All effects of this job are on the server, so a picture is taken before and after each request.
                let watching = camera.clone();
                sandbox.on_request(move |request| {
                    let when = request.status.map_or("before", |_| "after");
                    watching.shoot(format!("{when} {} {}", request.method, request.path));
                });
                self.clear(&session, &server, *method).await
            }
        };

        (outcome, camera.take_pictures())
    }

    /// Restores the state of the picture and starts another server with its data.
    pub async fn put_back(&self, picture: &Picture) -> Sandbox {
        self.replace_live(&picture.folder);
        let sandbox = server_with(&picture.server).await;
        self.move_debts(&picture.url, &sandbox.url());
        sandbox
    }

    /// The new server has another port. This replaces the address in the obligations of the job, so that it looks
    /// like the same server.
    fn move_debts(&self, from: &str, to: &str) {
        for job in entries(&self.state().join("jobs")) {
            for name in ["obligations.json", "state.json"] {
                let file = job.join(name);
                if let Ok(text) = std::fs::read_to_string(&file) {
                    std::fs::write(file, text.replace(from, to)).unwrap();
                }
            }
        }
    }

    fn replace_live(&self, folder: &Path) {
        std::fs::remove_dir_all(self.live()).unwrap();
        crate::crash::camera::copy_all(folder, &self.live());
    }

    /// The visible entries at the destination.
    pub fn archives(&self) -> Vec<PathBuf> {
        let mut names: Vec<PathBuf> = entries(&self.backups());
        names.retain(|path| !is_hidden(path));
        names
    }

    /// The hidden entries except those that stay beside an archive.
    pub fn leftovers(&self) -> Vec<PathBuf> {
        let mut names = entries(&self.backups());
        names.retain(|path| is_hidden(path) && !is_lasting(&path.to_string_lossy()));
        names
    }

    /// The unfinished archive.
    pub fn unfinished_archive(&self) -> PathBuf {
        let mut names = self.leftovers();
        names.retain(|path| path.to_string_lossy().ends_with(".partial"));
        let [archive] = names.try_into().unwrap();
        archive
    }

    pub fn jobs(&self) -> Vec<Listed> {
        elysiactl::testing::recorded::list_jobs(&StateDir::open(&self.state()).unwrap()).unwrap()
    }

    /// The folder of the only job.
    pub fn job_folder(&self) -> PathBuf {
        let jobs = self.jobs();
        assert_eq!(jobs.len(), 1, "{jobs:?}");
        self.state().join("jobs").join(jobs[0].id.as_str())
    }
}

fn is_hidden(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.to_string_lossy().starts_with('.'))
}

pub fn entries(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else {
        return Vec::new();
    };
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Another server with the same data and another address.
pub async fn server_with(data: &Snapshot) -> Sandbox {
    let store = Store::new();
    store.restore(data);
    Sandbox::start_with(Settings::default(), store)
        .await
        .unwrap()
}

pub async fn empty_server() -> Sandbox {
    Sandbox::start(Settings::default()).await.unwrap()
}

/// Records the events of a run.
#[derive(Default)]
pub struct Ear {
    pub told: Mutex<Told>,
    /// The number of objects that earlier runs had committed, as this run reported it.
    pub kept: Mutex<Tally>,
    pub warnings: Mutex<Vec<String>>,
}

impl Reporter for Ear {
    fn event(&self, event: &Event<'_>) {
        self.told.lock().unwrap().hear(event);
        match event {
            Event::Started { kept, .. } => *self.kept.lock().unwrap() = *kept,
            Event::Warning(warning) => self.warnings.lock().unwrap().push((*warning).to_owned()),
            _ => {}
        }
    }
}
