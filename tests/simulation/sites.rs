//! The servers, the destination and the machine of one history.

use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use elysiactl::sandbox::{Faults, Settings, Store};
use support::object_store::{BUCKET, ObjectStore, StoreFault};
use support::program::{Ended, World, start};

use crate::application::Application;
use crate::plan::{Place, Setup};

/// A server, or a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    /// The applications use it.
    Main,
    /// One node for standbys, drills and trials.
    Spare,
    /// One node without faults, on which the judge restores archives.
    Reader,
}

/// A request of the program that has arrived and is not served yet.
pub struct Request<'a> {
    /// The faults of the server that has it; `None` for the bucket.
    pub server: Option<&'a Faults>,
    pub method: &'a str,
    pub path: &'a str,
}

/// Sees each request, and decides about those to the bucket.
pub type Listener = Arc<dyn Fn(&Request<'_>) -> Option<StoreFault> + Send + Sync>;

pub struct Sites {
    pub setup: Setup,
    /// Its folder is that of the operator.
    main: World,
    /// The addresses of the nodes of the main site, if the operator passes them.
    pub nodes: Vec<World>,
    spare: World,
    reader: World,
    pub bucket: ObjectStore,
    application: Mutex<Application>,
    listener: Arc<Mutex<Option<Listener>>>,
}

impl Sites {
    pub fn start(setup: &Setup, seed: u64) -> Self {
        let settings = || Settings {
            version: setup.version.to_owned(),
            ..Settings::default()
        };
        let store = Store::cluster(if setup.cluster.is_some() { 3 } else { 1 });
        let front = match &setup.cluster {
            None => store.clone(),
            Some(cluster) if cluster.is_balanced => store.balancer(),
            Some(_) => store.node(3),
        };
        let named_nodes = if setup.names_nodes() { 3 } else { 0 };
        let nodes = (1..=named_nodes).map(|node| World::over(settings(), store.node(node)));
        let sites = Sites {
            setup: setup.clone(),
            main: World::over(settings(), front),
            nodes: nodes.collect(),
            spare: World::new(settings()),
            reader: World::new(settings()),
            bucket: ObjectStore::start(),
            application: Mutex::new(Application::start(setup, settings(), &store, seed)),
            listener: Arc::default(),
        };
        if setup.is_far {
            sites.servers().for_each(World::move_far_away);
        }
        sites.forward_requests();
        sites.set_access("write");
        if setup.is_encrypted {
            let public = sites
                .run(Site::Main, "key new backup.key")
                .succeeds()
                .stdout;
            std::fs::write(sites.main.at("backup.pub"), public).unwrap();
            sites.run(Site::Main, "key new index.key").succeeds();
        }
        sites
    }

    fn forward_requests(&self) {
        let forward = || {
            let listener = self.listener.clone();
            move |request: Request<'_>| {
                let listener = listener.lock().unwrap().clone();
                listener?(&request)
            }
        };
        for server in self.servers() {
            let forward = forward();
            let faults = server.sandbox.faults().clone();
            server.sandbox.on_request(move |request| {
                if request.status.is_none() {
                    forward(Request {
                        server: Some(&faults),
                        method: &request.method,
                        path: &request.path,
                    });
                }
            });
        }
        let forward = forward();
        self.bucket.fail(move |method, path| {
            forward(Request {
                server: None,
                method: method.as_str(),
                path,
            })
        });
    }

    /// Writes the profile of the main site.
    pub fn set_access(&self, access: &str) {
        let folder = self.path("config/elysiactl");
        let url = self.main.sandbox.url();
        let profile = format!("[profile.main]\nurl = \"{url}\"\naccess = \"{access}\"\n");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("config.toml"), profile).unwrap();
    }

    pub fn listen(&self, listener: Option<Listener>) {
        *self.listener.lock().unwrap() = listener;
    }

    /// All addresses that may have faults.
    pub fn servers(&self) -> impl Iterator<Item = &World> {
        [&self.main, &self.spare].into_iter().chain(&self.nodes)
    }

    pub fn world(&self, site: Site) -> &World {
        match site {
            Site::Main => &self.main,
            Site::Spare => &self.spare,
            Site::Reader => &self.reader,
        }
    }

    pub fn store(&self, site: Site) -> &Store {
        self.world(site).store()
    }

    pub fn application(&self) -> MutexGuard<'_, Application> {
        self.application.lock().unwrap()
    }

    pub fn pass_time(&self, time: Duration) {
        self.main.store().advance_clock(time);
        self.spare.store().advance_clock(time);
    }

    pub fn delete_collection(&self, site: Site, name: &str) {
        let address = self.world(site).sandbox.addr();
        let reply = support::send(address, "DELETE", &format!("/v1/schema/{name}"), "");
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    }

    /// A file or folder of the operator.
    pub fn path(&self, name: &str) -> PathBuf {
        self.main.path().join(name)
    }

    /// A folder that outlives the machine of the operator.
    pub fn shared(&self, name: &str) -> String {
        match self.setup.place {
            Place::Folder => self.main.at(name),
            Place::Bucket | Place::WriteOnceBucket => format!("s3://{BUCKET}/{name}"),
        }
    }

    /// Where the archives are.
    pub fn destination(&self) -> String {
        self.shared("backups")
    }

    /// A command line as a shell would split it. The variables name the server of `site`.
    pub fn command(&self, site: Site, line: &str) -> Command {
        let mut command = self.main.command("");
        let server = &self.world(site).sandbox;
        command
            .args(shlex::split(line).unwrap())
            .envs(self.bucket.environment())
            .env("WEAVIATE_URL", server.url())
            .env("WEAVIATE_GRPC_URL", server.grpc_url())
            .env("ELYSIACTL_TRANSPORT", self.setup.transport)
            .env("ELYSIACTL_JOURNAL_STORE", self.setup.journal);
        if self.setup.types_state_dir {
            command.env("XDG_STATE_HOME", self.path("unused"));
        }
        command
    }

    /// Runs a command without faults.
    pub fn run(&self, site: Site, line: &str) -> Ended {
        start(self.command(site, line)).wait()
    }
}
