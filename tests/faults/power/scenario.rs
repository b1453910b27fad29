//! A command with its server, and what must be true after it, whatever happened in between.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use elysiactl::sandbox::{Activity, Dumped, Settings, Store, sample_definition};
use elysiactl::testing::archive;
use elysiactl::testing::format::Digest;
use elysiactl::testing::journal::StateDir;
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::program::{Ended, World};

use crate::power::disk::Files;
use crate::power::recording::{Fault, Machine, State};

const ARTICLE: &str = "Article";
/// The destination of all backups.
const BACKUPS: &str = "b";
const OBJECTS: usize = 60;

/// The error describes a broken promise.
pub type Verdict = Result<(), String>;

pub fn require(is_true: bool, otherwise: impl FnOnce() -> String) -> Verdict {
    is_true.then_some(()).ok_or_else(otherwise)
}

/// What a command does with `Article`.
#[derive(Clone, Copy, PartialEq)]
pub enum Goal {
    Archive,
    /// An equal collection `Copy`.
    Copy,
    Empty,
    ArchiveThenEmpty,
}

#[derive(Clone, Copy)]
pub struct Scenario {
    /// `ARCHIVE` stands for the result of `earlier`, and `RECIPIENT` for a public key.
    pub words: &'static str,
    pub goal: Goal,
    /// A backup that has succeeded before.
    pub earlier: Option<&'static str>,
    pub tenants: &'static [(&'static str, Activity)],
    pub variables: &'static [(&'static str, &'static str)],
}

/// What a job may change only for a time.
#[derive(Debug, PartialEq)]
struct Configuration {
    tenants: BTreeMap<String, Activity>,
    blocked: Vec<String>,
    definition: Option<String>,
}

impl Configuration {
    fn of(store: &Store, collection: &str) -> Configuration {
        let definition = store.definition(collection).map(|mut definition| {
            definition["class"] = Value::Null;
            let properties = definition["properties"].as_array_mut().unwrap();
            properties.sort_by_key(|property| property["name"].to_string());
            definition.to_string()
        });
        Configuration {
            definition,
            tenants: store.tenants(collection),
            blocked: store.read_only_shards(collection),
        }
    }
}

/// A scenario on its machine.
pub struct Trial {
    pub machine: Machine,
    pub words: String,
    /// The state before the command.
    pub start: State,
    /// True if a run has failed since the machine was started.
    pub has_crashed: bool,
    goal: Goal,
    configuration: Configuration,
    objects: Vec<Dumped>,
    /// The name and the objects of the earlier archive.
    earlier: Option<(String, Vec<Dumped>)>,
    /// The hashes of destinations whose archives were restored and compared.
    compared: BTreeSet<[u8; 32]>,
    /// The digest of an archive that was restored to `objects`. Others with this digest are only verified.
    digest: Option<Digest>,
}

impl Trial {
    pub fn of(scenario: Scenario) -> Trial {
        let mut machine = Machine::new(World::new(Settings::default()));
        machine.variables = scenario.variables;
        let store = machine.world.store().clone();
        let mut definition = sample_definition(ARTICLE);
        if !scenario.tenants.is_empty() {
            definition["multiTenancyConfig"] = json!({"enabled": true, "autoTenantCreation": true});
        }
        store.create(&definition).unwrap();
        for (tenant, activity) in scenario.tenants {
            store.add_tenant(ARTICLE, tenant, *activity);
        }
        store.fill(ARTICLE, OBJECTS, 4, 1);
        store.add_alias("Current", ARTICLE);
        machine.boot(&machine.state());

        let recipient = machine.run("key new key", Fault::None).succeeds().stdout;
        let mut words = scenario.words.replace("RECIPIENT", &recipient);
        let earlier = scenario.earlier.map(|backup| {
            let backup = backup.replace("RECIPIENT", &recipient);
            let path = machine.run(&backup, Fault::None).succeeds().path();
            words = words.replace("ARCHIVE", path.to_str().unwrap());
            (name_of(&path), store.dump(ARTICLE))
        });
        if scenario.goal == Goal::Archive {
            store.fill(ARTICLE, OBJECTS / 4, 4, 2);
        }
        Trial {
            start: machine.state(),
            machine,
            words,
            has_crashed: false,
            goal: scenario.goal,
            configuration: Configuration::of(&store, ARTICLE),
            objects: store.dump(ARTICLE),
            earlier,
            compared: BTreeSet::new(),
            digest: None,
        }
    }

    fn store(&self) -> &Store {
        self.machine.world.store()
    }

    /// The id of the unfinished job. The state of every job must be readable.
    pub fn unfinished(&self) -> Result<Option<String>, String> {
        let jobs = list_jobs(&StateDir::look(&self.machine.world.state_dir()));
        let mut unfinished = None;
        for job in jobs.unwrap() {
            if !job.state.map_err(|error| error.to_string())?.is_done {
                unfinished = Some(job.id.to_string());
            }
        }
        Ok(unfinished)
    }

    /// What is true at any time: each visible archive is exact, and no backup or object is lost. Starts the machine
    /// in this state.
    pub fn check_safe(&mut self, state: &State) -> Verdict {
        self.machine.boot(state);
        let mut archives = self.machine.world.archives(BACKUPS);
        let newest = archives.last().cloned();
        archives.retain(|name| Some(name) == newest.as_ref() || !is_pruned(&state.files, name));
        let is_deleting = self.store().count(ARTICLE) < self.objects.len();
        let needs_one =
            self.earlier.is_some() || self.goal == Goal::ArchiveThenEmpty && is_deleting;
        require(!needs_one || !archives.is_empty(), || {
            "the only backup is lost".into()
        })?;
        let mut hash = blake3::Hasher::new();
        for (path, content) in &state.files {
            if archives
                .iter()
                .any(|it| path.starts_with(Path::new(BACKUPS).join(it)))
            {
                hash.update(path.as_os_str().as_encoded_bytes());
                hash.update(content.as_deref().unwrap_or_default());
            }
        }
        if !self.compared.contains(hash.finalize().as_bytes()) {
            for archive in &archives {
                self.check_archive(archive)?;
                self.machine.boot(state);
            }
            self.compared.insert(hash.finalize().into());
        }
        Ok(())
    }

    fn check_archive(&mut self, name: &str) -> Verdict {
        let verified = archive::verify(&self.machine.world.path().join(BACKUPS).join(name));
        let verified = verified
            .ok()
            .filter(|it| it.is_whole && it.warnings.is_empty());
        let digest = verified.map(|it| it.digest);
        if digest.is_some() && digest == self.digest {
            return Ok(());
        }
        let state = tempfile::tempdir_in(&self.machine.outside).unwrap();
        let words = format!(
            "col restore {BACKUPS}/{name} --name Check --decrypt-with key --state-dir {}",
            state.path().display()
        );
        let ended = self.machine.run(&words, Fault::None);
        require(ended.code == Some(0), || {
            format!("{name} cannot be restored: {}", ended.stderr)
        })?;
        // The archive of a clear that is repeated after its end is empty.
        let is_second =
            self.goal == Goal::ArchiveThenEmpty && self.machine.world.archives(BACKUPS)[0] != name;
        let restored = self.store().dump("Check");
        if restored == self.objects {
            self.digest = digest;
            return Ok(());
        }
        let is_earlier = self
            .earlier
            .as_ref()
            .is_some_and(|(archive, objects)| *archive == name && *objects == restored);
        require(is_earlier || is_second && restored.is_empty(), || {
            format!("{name} has other objects than the collection")
        })
    }

    /// What is true after a job has ended or was cancelled: no temporary change is left.
    pub fn check_settled(&self) -> Verdict {
        let now = Configuration::of(self.store(), ARTICLE);
        require(now == self.configuration, || {
            format!("{ARTICLE} has {now:?}")
        })?;
        let mut others = self.store().collections();
        others.retain(|name| name != ARTICLE && name != "Copy");
        require(others.is_empty(), || format!("{others:?} is left"))
    }

    /// What exit code 0 promises.
    pub fn check_success(&mut self, state: &State, ended: &Ended) -> Verdict {
        // A run that cannot record the end of its block still ends it. The next one cannot tell when that happened.
        let is_unproven = self.has_crashed
            && ended.code == Some(3)
            && ended.stderr.contains("at the end of --drain");
        require(ended.code == Some(0) || is_unproven, || {
            format!("{ended:#?}")
        })?;
        self.check_safe(state)?;

        // An earlier run may have crashed before the end of its job was durable.
        if let Some(job) = self.unfinished()? {
            require(self.has_crashed, || format!("job {job} is unfinished"))?;
            let ended = self.machine.run(&format!("jobs resume {job}"), Fault::None);
            require(ended.code == Some(0), || format!("{ended:#?}"))?;
        }
        self.check_settled()?;

        let is_cleared = matches!(self.goal, Goal::Empty | Goal::ArchiveThenEmpty);
        let expected: &[Dumped] = if is_cleared { &[] } else { &self.objects };
        require(self.store().dump(ARTICLE) == expected, || {
            format!("{ARTICLE} has {} objects", self.store().count(ARTICLE))
        })?;

        match self.goal {
            Goal::Archive => {
                let name = name_of(&ended.path());
                let is_there = self.machine.world.archives(BACKUPS).contains(&name);
                require(is_there, || format!("{name} was reported and is lost"))
            }
            Goal::Copy => {
                let copy = Configuration::of(self.store(), "Copy");
                require(copy == self.configuration, || {
                    format!("the copy has {copy:?}")
                })?;
                let is_switched = self.store().aliases()["Current"] == "Copy";
                require(is_switched == self.words.contains("--switch-alias"), || {
                    "the alias has the wrong target".into()
                })?;
                require(self.store().dump("Copy") == self.objects, || {
                    "the copy has other objects".into()
                })
            }
            Goal::Empty | Goal::ArchiveThenEmpty => Ok(()),
        }
    }
}

/// True if a prune has announced the deletion of the archive, or has deleted its manifest.
fn is_pruned(files: &Files, name: &str) -> bool {
    let announcement = format!("{BACKUPS}/.readers/{name}/prune-");
    let mut paths = files.keys().map(|path| path.to_string_lossy());
    let path = Path::new(BACKUPS).join(name);
    paths.any(|path| path.starts_with(&announcement))
        || files[&path].is_none() && !files.contains_key(&path.join("manifest.json"))
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap().to_str().unwrap().to_owned()
}
