//! The machine of the operator: its profile, its clock, and the two servers that it reaches.
//!
//! libfaketime moves the clock of the program, and the clocks of the sandboxes follow it. So days pass without waiting.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use elysiactl::api::Connection;
use elysiactl::sandbox::Settings;
use rustix::process::Signal;
use support::program::{Ended, World, start};

use super::ledger::{DAY, HOUR, Treatment};
use super::server::Server;
use super::setup::Setup;
use super::vault::{Vault, entries, key_file};
use crate::tasks::draw::{Interruption, Recovery};
use crate::tasks::relay::{Relay, Trap};

/// Where a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seat {
    /// With the profile, on the server of the applications.
    Home,
    /// With the profile, on the spare server.
    Rehearsal,
    /// On a machine without a profile and without jobs, and on the spare server.
    Elsewhere,
}

/// The addresses under which the program reaches the server of the applications.
struct Address {
    rest: Relay,
    grpc: Relay,
}

pub struct Site {
    pub setup: Setup,
    pub home: Server,
    pub spare: Server,
    pub vault: Vault,
    /// The value of `cluster_label` in the profile.
    pub label: Option<String>,
    /// Every command so far, with its output.
    pub transcript: String,
    /// How far the clock of the program is ahead of the real one, in seconds.
    ahead: i64,
    /// The next command is killed once an unfinished archive of this collection has objects.
    pub kills_reading: Option<String>,
    /// True if the last command was killed.
    was_killed: bool,
    faketime: PathBuf,
    trap: Arc<Trap>,
    address: Address,
    /// Has the folder of the operator, and the sandbox of the applications.
    pub world: World,
    _spare_world: World,
}

/// The program of the last release, if `ELYSIACTL_TEST_OLD_PROGRAM` names it.
pub fn old_program() -> Option<OsString> {
    std::env::var_os("ELYSIACTL_TEST_OLD_PROGRAM")
}

/// Finds libfaketime in the system, or where `.ci/thorough` unpacks it.
fn find_faketime() -> PathBuf {
    let unpacked = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/tools/usr/lib");
    let roots = [
        "/usr/lib".into(),
        "/usr/lib64".into(),
        "/usr/local/lib".into(),
        unpacked,
    ];
    let folders = roots
        .into_iter()
        .flat_map(|root: PathBuf| [entries(&root), vec![root]].concat());
    let mut files = folders.map(|it| it.join("faketime/libfaketimeMT.so.1"));
    files
        .find(|it| it.exists())
        .expect("the months need libfaketime")
}

impl Address {
    fn of(server: &Server, trap: &Arc<Trap>) -> Address {
        Address {
            rest: Relay::to(&server.connection.url, trap),
            grpc: Relay::to(server.connection.grpc_url.as_ref().unwrap(), trap),
        }
    }
}

impl Site {
    /// The applications use the `real` server if there is one. The spare server is always a sandbox.
    pub fn new(setup: Setup, real: Option<&Connection>) -> Site {
        let [world, spare_world] = [(); 2].map(|()| World::new(Settings::default()));
        let sandbox = |world: &World| Server {
            connection: world.sandbox.connection(),
            store: Some(world.store().clone()),
        };
        let home = real.map_or_else(
            || sandbox(&world),
            |connection| Server {
                connection: connection.clone(),
                store: None,
            },
        );
        let trap = Arc::default();
        Site {
            address: Address::of(&home, &trap),
            spare: sandbox(&spare_world),
            vault: Vault::at(world.path().join("vault")),
            label: None,
            transcript: String::new(),
            ahead: 0,
            kills_reading: None,
            was_killed: false,
            faketime: find_faketime(),
            setup,
            home,
            trap,
            world,
            _spare_world: spare_world,
        }
    }

    /// The address under which the program reaches the server of the applications.
    pub fn url(&self) -> String {
        self.address.rest.url()
    }

    /// The time of the program, in seconds.
    pub fn now(&self) -> i64 {
        jiff::Timestamp::now().as_second() + self.ahead
    }

    /// The clock of a server never goes back, so it then differs from that of the program.
    pub fn pass(&mut self, seconds: i64) {
        self.ahead += seconds;
        for store in [&self.home.store, &self.spare.store].into_iter().flatten() {
            store.advance_clock(Duration::from_secs(seconds.max(0) as u64));
        }
    }

    /// Gives the server a new address. As the runbook says, the profile gets the old one as its label.
    pub fn move_server(&mut self) {
        self.label.get_or_insert(self.address.rest.url());
        self.address = Address::of(&self.home, &self.trap);
        self.write_profile();
    }

    pub fn write_profile(&self) {
        let setup = &self.setup;
        let mut lines = vec![
            "[profile.default]".to_owned(),
            format!("url = {:?}", self.address.rest.url()),
            format!("grpc_url = {:?}", self.address.grpc.url()),
        ];
        lines.extend(
            setup
                .is_encrypted
                .then(|| format!("encrypt_to = [{:?}]", self.vault.public_key())),
        );
        lines.extend([
            "[profile.default.backup]\nformat = \"jsonl\"\nverify = true\nresume = true".to_owned(),
            "keep_tags = [\"hold\"]".to_owned(),
            format!("output = {:?}", self.vault.folder),
            format!("keep_last = {}", setup.keep_last),
            format!("max_age = \"{}h\"", setup.period / HOUR + 2),
            format!("differential = {}", setup.is_differential),
            format!("with_access = {}", setup.has_roles),
            match setup.current_treatment() {
                Treatment::Activate => "activate_tenants = true".to_owned(),
                Treatment::Skip => "skip_inactive = true".to_owned(),
                Treatment::Every(time) => format!("activate_every = \"{}d\"", time / DAY),
            },
        ]);
        lines.extend(setup.keeps_weeks.then(|| "keep_weekly = 3".to_owned()));
        lines.extend(
            self.label
                .iter()
                .map(|it| format!("cluster_label = {it:?}")),
        );
        let folder = self.world.path().join("config/elysiactl");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("config.toml"), lines.join("\n") + "\n").unwrap();
    }

    fn command(&self, seat: Seat, words: &[String]) -> Command {
        let mut command = match old_program() {
            Some(program) if self.setup.is_old => self.world.command_of(program),
            _ => self.world.command(""),
        };
        let spare = &self.spare.connection;
        let (url, grpc_url) = match seat {
            Seat::Home => (self.address.rest.url(), self.address.grpc.url()),
            _ => (spare.url.clone(), spare.grpc_url.clone().unwrap()),
        };
        command
            .args(words)
            .env("WEAVIATE_URL", url)
            .env("WEAVIATE_GRPC_URL", grpc_url)
            // A space in a path would split `LD_PRELOAD`, and the clock would stay as it is.
            .env("LD_LIBRARY_PATH", self.faketime.parent().unwrap())
            .env("LD_PRELOAD", self.faketime.file_name().unwrap())
            .env("FAKETIME", format!("{:+}", self.ahead))
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            // This store needs less CPU time than the default, and the months are not about journals.
            .env("ELYSIACTL_JOURNAL_STORE", "file");
        if seat == Seat::Elsewhere {
            let folder = self.world.path().join("elsewhere");
            command
                .env("XDG_STATE_HOME", &folder)
                .env("XDG_CONFIG_HOME", &folder);
        }
        // Backups, prunes and `status` run without the private key.
        if self.setup.is_encrypted && words.iter().any(|it| it == "restore" || it == "resume") {
            command.env("ELYSIACTL_DECRYPT_WITH", key_file());
        }
        command
    }

    /// Runs the program a minute from now. `kill` has the numbers of changes and of further messages until its SIGKILL.
    pub fn run(&mut self, seat: Seat, words: &[String], kill: Option<[u32; 2]>) -> Ended {
        // The clock of a real server does not follow, so a jump would make its objects look newer than the killed job.
        if !(self.was_killed && self.home.store.is_none()) {
            self.pass(60);
        }
        // The operator hands out the keys of an earlier recovery, and deletes their file.
        let _ = std::fs::remove_file(self.world.at("keys.json"));

        let launch = || start(self.command(seat, words));
        let running = match kill {
            None => launch(),
            Some([changes, messages]) => {
                let recovery = Recovery::Printed;
                self.trap
                    .run(
                        launch,
                        Interruption {
                            kills: true,
                            changes,
                            messages,
                            recovery,
                        },
                    )
                    .0
            }
        };

        let collection = self.kills_reading.take();
        if let Some(collection) = &collection {
            while !running.ends_within(Duration::from_millis(1)) {
                if self.vault.has_unfinished_objects(collection) {
                    running.signal(Signal::KILL);
                    break;
                }
            }
        }

        running.wait_for_output();
        if kill.is_some() || collection.is_some() {
            // A killed process leaves the shared memory of libfaketime behind, which would stop one with the same id.
            for name in ["sem.faketime_sem", "faketime_shm"] {
                let _ = std::fs::remove_file(format!("/dev/shm/{name}_{}", running.pid()));
            }
        }
        let ended = running.wait();
        self.was_killed = ended.code.is_none();

        let end = ended
            .code
            .map_or("killed".to_owned(), |code| format!("exit {code}"));
        self.transcript += &format!("$ elysiactl {}  # {seat:?}, {end}\n", words.join(" "));
        for line in ended.stdout.lines().chain(ended.stderr.lines()) {
            self.transcript += &format!("    {line}\n");
        }
        ended
    }
}
