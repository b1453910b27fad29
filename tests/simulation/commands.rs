//! The commands of the operator, and their command lines.

use std::sync::OnceLock;

use crate::archives::Archive;
use crate::model::Collection;
use crate::plan::{Place, Setup, Step};
use crate::sites::{Site, Sites};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    Backup(Backup),
    /// Restores an archive under a new name; `age` 0 is the newest one.
    Restore {
        to: Site,
        age: usize,
        verifies: bool,
    },
    Copy {
        to: Site,
        catches_up: bool,
    },
    /// Copies under a block, and switches the alias of the applications.
    Move,
    /// Makes the collection equal to the newest archive.
    Replace,
    /// Restores the newest archive under a new name, and switches the alias of the applications.
    Switch,
    Sync,
    Clear(Clear),
    Prune {
        keep_last: usize,
    },
    Drill,
    /// Compares the newest archive with its collection.
    Compare,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    pub is_of_all: bool,
    pub is_differential: bool,
    pub blocks_writes: bool,
    pub verifies: bool,
    pub keep_last: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clear {
    pub is_by_id: bool,
    pub backs_up: bool,
    pub blocks_writes: bool,
}

impl Command {
    pub fn verb(self) -> &'static str {
        match self {
            Command::Backup(_) => "backup",
            Command::Restore { .. } => "restore",
            Command::Copy { .. } => "copy",
            Command::Move => "move",
            Command::Replace => "replace",
            Command::Switch => "switch",
            Command::Sync => "sync",
            Command::Clear(_) => "clear",
            Command::Prune { .. } => "prune",
            Command::Drill => "drill",
            Command::Compare => "compare",
        }
    }

    /// False if it leaves nothing to resume or to cancel.
    pub fn is_job(self) -> bool {
        !matches!(self, Command::Prune { .. } | Command::Compare)
    }

    pub fn has_checkpoint(self, setup: &Setup) -> bool {
        setup.has_checkpoint && self.is_job() && !matches!(self, Command::Sync | Command::Drill)
    }

    /// True if it takes `--partition`.
    pub fn can_be_shared(self) -> bool {
        match self {
            Command::Backup(backup) => !backup.is_of_all && !backup.blocks_writes,
            _ => matches!(self, Command::Restore { .. }),
        }
    }

    /// True if it reads a collection that applications use.
    pub fn reads_server(self) -> bool {
        !matches!(
            self,
            Command::Restore { .. } | Command::Switch | Command::Prune { .. } | Command::Drill
        )
    }

    pub fn uses_destination(self) -> bool {
        match self {
            Command::Copy { .. } | Command::Move | Command::Sync => false,
            Command::Clear(clear) => clear.backs_up,
            _ => true,
        }
    }

    pub fn blocks_writes(self) -> bool {
        match self {
            Command::Backup(backup) => backup.blocks_writes,
            Command::Clear(clear) => clear.blocks_writes,
            _ => self == Command::Move,
        }
    }

    /// True if the operator names the profile of the main site.
    pub fn has_profile(self) -> bool {
        self.blocks_writes()
            || matches!(self, Command::Clear(_) | Command::Replace | Command::Switch)
    }

    /// True if it cannot activate tenants itself.
    pub fn needs_active_tenants(self) -> bool {
        self.blocks_writes() && self != Command::Move || self == Command::Replace
    }

    /// True if it promises something while applications write.
    pub fn allows_writers(self) -> bool {
        match self {
            Command::Clear(clear) => clear.blocks_writes,
            _ => !matches!(self, Command::Compare | Command::Replace | Command::Switch),
        }
    }

    /// The number of archives of a collection that it keeps, if it deletes any.
    pub fn keep_last(self) -> Option<usize> {
        match self {
            Command::Backup(backup) => backup.keep_last,
            Command::Prune { keep_last } => Some(keep_last),
            _ => None,
        }
    }

    /// The server of `--url`.
    pub fn site(self) -> Site {
        match self {
            Command::Restore { to, .. } => to,
            Command::Drill => Site::Spare,
            _ => Site::Main,
        }
    }

    /// The server on which it fills a collection.
    pub fn target_site(self) -> Option<Site> {
        match self {
            Command::Restore { to, .. } | Command::Copy { to, .. } => Some(to),
            Command::Move | Command::Replace | Command::Switch => Some(Site::Main),
            Command::Sync | Command::Drill => Some(Site::Spare),
            _ => None,
        }
    }
}

/// The file that the hook of a successful job creates.
pub const SUCCESS_MARK: &str = "succeeded";

/// The objects per second of a step with a rate limit.
pub const RATE: u32 = 8;

/// A step with the names that it has in this history.
pub struct Task<'a> {
    pub step: &'a Step,
    /// The collection at the start of the step.
    pub source: Collection,
    /// The collection that the command creates.
    pub target: String,
    /// True if an earlier step has created the target.
    pub has_standby: bool,
    /// The archive that the command reads.
    pub archive: Option<Archive>,
    day: usize,
}

impl<'a> Task<'a> {
    /// `None` if there is no archive for the command, or if the program lacks the command.
    pub fn new(sites: &Sites, step: &'a Step, day: usize, archives: &[Archive]) -> Option<Self> {
        let source = sites.application().collections[step.subject].clone();
        let mut newest = archives.iter().rev().filter(|it| it.is_complete);
        let archive = match step.command {
            Command::Restore { age, .. } => Some(newest.take(age + 1).last()?),
            Command::Prune { .. } => Some(newest.next()?),
            Command::Drill if knows("drill") => Some(newest.next()?),
            Command::Compare => Some(newest.find(|it| it.collection == source.name)?),
            Command::Replace | Command::Switch if knows("--replace") => Some(newest.next()?),
            Command::Drill | Command::Replace | Command::Switch => return None,
            Command::Sync if !knows("--sync") => return None,
            _ => None,
        };
        let target = match step.command {
            Command::Sync => standby(&source.name),
            Command::Replace => source.name.clone(),
            _ => format!("Day{day}"),
        };
        Some(Task {
            has_standby: sites.store(Site::Spare).definition(&target).is_some(),
            step,
            source,
            target,
            archive: archive.cloned(),
            day,
        })
    }

    /// The flags that tell where the job is kept.
    pub fn job_flags(&self, sites: &Sites) -> String {
        let mut line = Line(String::new());
        let state = sites.world(Site::Main).state_dir();
        line.add(
            sites.setup.types_state_dir,
            &format!("--state-dir {}", state.display()),
        );
        let has_checkpoint = self.step.command.has_checkpoint(&sites.setup);
        line.add(
            has_checkpoint,
            &format!("--checkpoint {}", sites.shared("checkpoints")),
        );
        line.0
    }

    pub fn metrics_file(&self) -> String {
        format!("day{}.prom", self.day)
    }

    /// What the operator types when this number of shares is done.
    pub fn next_line(&self, sites: &Sites, shares_done: u32) -> String {
        let shares = self.step.shares;
        let id = format!("--run-id day{}", self.day);
        match shares {
            0 => self.line(sites),
            _ if shares_done < shares => format!(
                "{} --partition {shares_done}/{shares} {id}",
                self.line(sites)
            ),
            _ => format!("jobs finish {id} {}", self.job_flags(sites)),
        }
    }

    fn line(&self, sites: &Sites) -> String {
        let command = self.step.command;
        let setup = &sites.setup;
        let mut line = Line(self.command_line(sites));
        line.add(true, &self.job_flags(sites));

        if command.is_job() {
            let size = self.step.batch_size;
            let workers = self.step.workers;
            line.add(true, &format!("--batch-size {size} --workers {workers}"));
            line.add(
                true,
                &format!("--on-success '/bin/mkdir -p {SUCCESS_MARK}'"),
            );
            line.add(true, &format!("--metrics-file {}", self.metrics_file()));
            line.add(self.step.has_rate(), &format!("--rate {RATE}/s"));
            line.add(command.has_profile(), "--profile main");
        }
        if matches!(command, Command::Prune { .. }) {
            return line.0;
        }

        line.add(
            !self.step.faults().all(|it| it.is_ordinary()),
            "--retry-for 600ms",
        );
        let activates =
            command.reads_server() && command.is_job() && !command.needs_active_tenants();
        line.add(setup.has_tenants && activates, "--activate-tenants");

        let is_spare = command.target_site() == Some(Site::Spare);
        line.add(is_spare, "--replication-factor 1");
        if is_spare && command.site() == Site::Main {
            let spare = &sites.world(Site::Spare).sandbox;
            line.add(true, &format!("--target-url {}", spare.url()));
            line.add(true, &format!("--target-grpc-url {}", spare.grpc_url()));
        }
        if command.site() == Site::Main {
            for node in &sites.nodes {
                line.add(true, &format!("--node-url {}", node.sandbox.url()));
            }
        }

        if command.uses_destination() {
            let writes = matches!(command, Command::Backup(_) | Command::Clear(_));
            let is_write_once = setup.place == Place::WriteOnceBucket;
            line.add(writes && is_write_once, "--append-only");
            line.add(writes && setup.is_encrypted, "--encrypt-to @backup.pub");
            let decrypts = setup.is_encrypted && !matches!(command, Command::Backup(_));
            line.add(decrypts, "--decrypt-with backup.key");
        }

        line.0
    }

    fn command_line(&self, sites: &Sites) -> String {
        let source = &self.source.name;
        let target = &self.target;
        let destination = sites.destination();
        let archive = self.archive.as_ref();
        let path = archive.map(|it| it.path(sites)).unwrap_or_default();
        let mut line = Line(match self.step.command {
            Command::Backup(backup) if backup.is_of_all => "col backup --all".to_owned(),
            Command::Backup(_) => format!("col backup {source}"),
            Command::Restore { .. } | Command::Replace | Command::Switch => {
                format!("col restore {path} --name {target}")
            }
            Command::Copy { .. } | Command::Move | Command::Sync => {
                format!("col copy {source} {target}")
            }
            Command::Clear(_) => format!("col clear {source} --force"),
            Command::Prune { .. } => format!("backups prune --from {destination} --force"),
            Command::Drill => {
                let collection = &archive.unwrap().collection;
                format!("backups drill {collection} --from {destination}")
            }
            Command::Compare => format!("col verify {path} --live {source}"),
        });

        line.add(self.step.command.blocks_writes(), "--block-writes");
        if let Some(count) = self.step.command.keep_last() {
            line.add(true, &format!("--keep-last {count}"));
        }

        match self.step.command {
            Command::Backup(backup) => {
                let format = sites.setup.format;
                line.add(true, &format!("-o {destination} --tag day{}", self.day));
                line.add(true, "--resume-within 7d");
                line.add(backup.is_differential, "--differential");
                let is_default = backup.is_differential && format == "json";
                line.add(!is_default, &format!("--format {format}"));
                let needs_key = sites.setup.is_encrypted && sites.setup.has_checkpoint;
                line.add(needs_key, "--index-key index.key");
                line.add(backup.verifies, "--verify");
            }
            Command::Restore { verifies, .. } => line.add(verifies, "--verify"),
            Command::Copy { catches_up, .. } => line.add(catches_up, "--catch-up"),
            Command::Move => {
                let alias = &self.source.alias;
                line.add(true, &format!("--switch-alias {alias} --drain 1ms"));
            }
            Command::Replace => line.add(true, "--replace --force"),
            Command::Switch => line.add(
                true,
                &format!("--switch-alias {} --force", self.source.alias),
            ),
            Command::Sync => line.add(true, "--sync --max-deletes 100%"),
            Command::Clear(clear) => {
                line.add(clear.is_by_id, "--method by-id");
                line.add(clear.backs_up, &format!("--backup-to {destination}"));
            }
            Command::Compare => line.add(true, "--skip-inactive"),
            Command::Prune { .. } | Command::Drill => {}
        }

        line.0
    }
}

/// The name of the standby of a collection.
pub fn standby(collection: &str) -> String {
    format!("{collection}Standby")
}

struct Line(String);

impl Line {
    /// Adds flags if they are wanted, and if the program has the first one.
    fn add(&mut self, is_wanted: bool, flags: &str) {
        if is_wanted && flags.split_whitespace().next().is_some_and(knows) {
            self.0 = format!("{} {flags}", self.0);
        }
    }
}

/// False for a command or flag that came after the release of the program under test.
pub fn knows(word: &str) -> bool {
    const ADDED: [&str; 8] = [
        "--append-only",
        "--checkpoint",
        "--differential",
        "--encrypt-to",
        "--node-url",
        "--replace",
        "--sync",
        "drill",
    ];
    static HELP: OnceLock<String> = OnceLock::new();
    let read = || {
        let world = support::program::World::with_objects(0);
        let commands = ["col backup", "col copy", "col restore", "backups"];
        let help = commands.map(|it| world.run(&format!("{it} --help")).succeeds().stdout);
        help.concat()
    };
    let is_other_program = std::env::var_os("ELYSIACTL_TEST_PROGRAM").is_some();
    !is_other_program || !ADDED.contains(&word) || HELP.get_or_init(read).contains(word)
}
