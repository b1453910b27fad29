//! A server with one collection, and everything that a job on it needs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::{Connection, Outcome, Transport};
use elysiactl::error::Result;
use elysiactl::sandbox::{
    Activity, Fault, Rule, Sandbox, Settings, Store, When, sample_definition,
};
use elysiactl::testing::journal::StoreKind;
use elysiactl::testing::session::Session;
use serde_json::json;

use crate::api::{backup, clear, restore};
use crate::{BackupRequest, ClearRequest, Recorder, RestoreRequest};

/// The collection of every fixture.
pub const COLLECTION: &str = "Article";

/// A sandbox with the collection `Article`, a folder for jobs and archives, and the settings for the next job, which a
/// test may change between two runs.
///
/// ```no_run
/// # async fn example() {
/// let mut fixture = support::Fixture::with_objects(300).workers(2).start().await;
/// fixture.batch_size = 20;
/// let saved = fixture.back_up().await.unwrap();
/// let restored = fixture.restore(&saved.archive.unwrap(), "Copy").await.unwrap();
/// assert_eq!(restored.exit_code, 0);
/// # }
/// ```
pub struct Fixture {
    pub sandbox: Sandbox,
    /// What the jobs reported.
    pub recorder: Arc<Recorder>,
    pub journal: StoreKind,
    pub workers: u32,
    pub batch_size: u32,
    /// How long a job retries without progress.
    pub patience: Duration,
    /// How long a job waits for one reply.
    pub timeout: Duration,
    /// REST only, unless the test changes it.
    pub transport: Transport,
    /// The sandbox, unless the test changes it.
    pub grpc_url: String,
    folder: tempfile::TempDir,
}

/// The settings of a fixture before it is started.
pub struct Builder {
    settings: Settings,
    store: Store,
    tenants: Vec<(String, Activity)>,
    objects: usize,
    workers: u32,
    transport: Transport,
}

impl Fixture {
    /// A server with this number of objects in `Article`.
    pub fn with_objects(objects: usize) -> Builder {
        Builder {
            objects,
            ..Fixture::empty()
        }
    }

    /// A server without any collection.
    pub fn empty() -> Builder {
        Fixture::with_store(Store::new())
    }

    /// A server with data that the test has created.
    pub fn with_store(store: Store) -> Builder {
        Builder {
            settings: Settings::default(),
            store,
            tenants: Vec::new(),
            objects: 0,
            workers: 1,
            transport: Transport::Rest,
        }
    }

    pub fn store(&self) -> &Store {
        self.sandbox.store()
    }

    /// The temporary folder of this fixture.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// A session with the current settings. Its jobs are kept in the folder `state`; two folders stand for two hosts.
    pub fn session(&self, state: &str) -> Session {
        let state = self.path().join(state);
        let mut session = crate::session_reporting_to(&state, self.recorder.clone());
        session.store = self.journal;
        session.tuning.workers = Some(self.workers);
        session.tuning.batch_size = Some(self.batch_size);
        session.policy.patience = Some(self.patience);
        session
    }

    pub fn connection(&self) -> Connection {
        Connection {
            transport: self.transport,
            grpc_url: Some(self.grpc_url.clone()),
            read_timeout: self.timeout,
            write_timeout: self.timeout,
            ..self.sandbox.connection()
        }
    }

    pub fn backup_request(&self) -> BackupRequest {
        crate::backup_request(&self.connection(), COLLECTION, &self.path().join("out"))
    }

    /// Restores the archive as collection `name`.
    pub fn restore_request(&self, archive: &Path, name: &str) -> RestoreRequest {
        crate::restore_request(&self.connection(), archive, Some(name))
    }

    pub fn clear_request(&self) -> ClearRequest {
        crate::clear_request(&self.connection(), COLLECTION)
    }

    pub async fn back_up(&self) -> Result<Outcome> {
        backup(&self.session("backup"), &self.backup_request()).await
    }

    /// Backs up the current collection over REST, so that a test counts only its own gRPC calls; returns the path.
    pub async fn archive(&self) -> PathBuf {
        let mut request = self.backup_request();
        request.connection.transport = Transport::Rest;
        request.destination = self.path().join("clean-out");
        let saved = backup(&self.session("clean"), &request).await;
        saved.unwrap().archive.unwrap()
    }

    pub async fn restore(&self, archive: &Path, name: &str) -> Result<Outcome> {
        restore(&self.session(name), &self.restore_request(archive, name)).await
    }

    /// Clears a collection, and agrees to the question.
    pub async fn clear(&self, request: &ClearRequest) -> Result<Outcome> {
        clear(&self.session("clear"), request, true).await
    }

    /// Adds a fault for the requests of this method and path; returns its number for [`Fixture::struck`].
    pub fn fault(&self, (method, path): (&str, &str), when: When, fault: Fault) -> usize {
        let rule = Rule::new(method, path, when, fault);
        self.sandbox.faults().add(rule)
    }

    /// How often a fault was applied.
    pub fn struck(&self, fault: usize) -> u64 {
        self.sandbox.faults().struck(fault)
    }
}

impl Builder {
    /// Adds these tenants and distributes the objects among them.
    pub fn tenants(mut self, tenants: &[(&str, Activity)]) -> Self {
        let owned = tenants
            .iter()
            .map(|(name, state)| ((*name).to_owned(), *state));
        self.tenants = owned.collect();
        self
    }

    /// Starts the server with these settings.
    pub fn settings(self, settings: Settings) -> Self {
        Builder { settings, ..self }
    }

    /// The number of workers; the default is one.
    pub fn workers(self, workers: u32) -> Self {
        Builder { workers, ..self }
    }

    /// The default is REST only.
    pub fn transport(self, transport: Transport) -> Self {
        Builder { transport, ..self }
    }

    pub async fn start(self) -> Fixture {
        if !self.tenants.is_empty() {
            self.create_with_tenants();
        }
        if self.objects > 0 {
            self.store.fill(COLLECTION, self.objects, 4, 1);
        }
        let sandbox = Sandbox::start_with(self.settings, self.store)
            .await
            .unwrap();
        Fixture {
            grpc_url: sandbox.grpc_url(),
            sandbox,
            recorder: Arc::default(),
            journal: StoreKind::File,
            workers: self.workers,
            batch_size: 50,
            patience: Duration::from_secs(20),
            timeout: Duration::from_secs(20),
            transport: self.transport,
            folder: crate::memory_folder(),
        }
    }

    fn create_with_tenants(&self) {
        let mut definition = sample_definition(COLLECTION);
        definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantActivation": true});
        self.store.create(&definition).unwrap();
        for (name, activity) in &self.tenants {
            self.store.add_tenant(COLLECTION, name, *activity);
        }
    }
}
