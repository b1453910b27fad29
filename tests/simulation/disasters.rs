//! Weeks of backups end with the loss of the server at a random moment. If `status` has no problem, `col restore --all`
//! brings back what the last backups saved. Otherwise its fixes lose nothing, and lead there.
//!
//! A history may have several accidents, jobs that nobody finishes, and an earlier loss of the server during whose recovery
//! an application wrote. Every third one is encrypted, and `status` has no key. The tenants of `Users` wake, change, sleep and
//! are deleted, and the backups skip the inactive ones.

use std::collections::{BTreeMap, BTreeSet};

use elysiactl::sandbox::{Activity, Dumped, Settings, Store, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, Moment, World, start};
use support::sample;

use crate::seeds::seeds;

const NAMES: [&str; 4] = ["Big", "Small", "V1", "V2"];

const USERS: &str = "Users";
const TENANTS: [&str; 4] = ["a", "b", "c", "d"];

/// The objects and the aliases of a collection.
type Saved = (String, Vec<String>);

struct Site {
    world: World,
    dice: fastrand::Rng,
    /// What the last backup of each collection has seen, unless a later one has found it gone.
    saved: BTreeMap<String, Saved>,
    /// The profile's list; empty for all.
    listed: Vec<&'static str>,
    story: Vec<String>,
    /// The public key of an encrypting profile.
    key: Option<String>,
    /// The objects that accidents have taken after a backup had saved them. The fixes must bring them back.
    owed: BTreeSet<String>,
    /// The tenants of the last archive of `Users`, with what was last read of each.
    tenants: BTreeMap<String, SavedTenant>,
    /// Changes the tenants. Its own dice leave the other events of a seed as they are.
    tenant_dice: fastrand::Rng,
}

#[derive(Default)]
struct SavedTenant {
    objects: Vec<Dumped>,
    /// The archives that have read it since it was created.
    copies: Vec<String>,
}

fn state(world: &World, name: &str) -> Saved {
    let aliases = world
        .store()
        .aliases()
        .into_iter()
        .filter(|(_, collection)| *collection == name);
    (
        format!("{:?}", world.store().dump(name)),
        aliases.map(|(alias, _)| alias).collect(),
    )
}

/// The objects of the server, each as its collection and its id.
fn ids(world: &World) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for name in world.store().collections() {
        all.extend(
            world
                .store()
                .dump(&name)
                .iter()
                .map(|it| format!("{name} {}", it.id)),
        );
    }
    all
}

impl Site {
    fn new(seed: u64) -> Self {
        let world = World::new(Settings::default());
        for (name, count) in [("Big", 40), ("Small", 3), ("V1", 10)] {
            world.store().fill(name, count, 4, 0);
        }
        world.store().add_alias("Shop", "V1");
        let mut users = sample_definition(USERS);
        users["multiTenancyConfig"] = json!({"enabled": true});
        world.store().create(&users).unwrap();
        for tenant in TENANTS {
            world.store().add_tenant(USERS, tenant, Activity::Hot);
        }
        world.store().fill(USERS, 8, 4, 0);
        let key = (seed % 3 == 1).then(|| world.run("key new key").succeeds().stdout);
        let mut site = Site {
            key,
            owed: BTreeSet::new(),
            tenants: BTreeMap::new(),
            tenant_dice: fastrand::Rng::with_seed(!seed),
            world,
            dice: fastrand::Rng::with_seed(seed),
            saved: BTreeMap::new(),
            listed: Vec::new(),
            story: vec![format!("seed {seed}")],
        };
        site.write_profile();
        site.run("col backup");
        site
    }

    fn write_profile(&self) {
        let url = self.world.sandbox.url();
        let out = self.world.at("out");
        let list = if self.listed.is_empty() {
            String::new()
        } else {
            format!("collections = {:?}", self.listed)
        };
        let key = String::from_iter(
            self.key
                .iter()
                .map(|it| format!("encrypt_to = ['{}']\n", it.trim())),
        );
        let text = format!(
            "[profile.default]\n\
             url = '{url}'\n\
             {key}[profile.default.backup]\n\
             output = '{out}'\n\
             verify = true\n\
             resume = true\n\
             skip_inactive = true\n\
             keep_last = 1\n\
             {list}"
        );
        std::fs::create_dir_all(self.world.at("config/elysiactl")).unwrap();
        std::fs::write(self.world.at("config/elysiactl/config.toml"), text).unwrap();
    }

    /// Runs a command, and notes what a backup has saved.
    fn run(&mut self, words: &str) -> Ended {
        let before = self.world.archives("out");
        let mut command = self.world.command("");
        command.args(shlex::split(&self.with_key(words)).unwrap());
        let ended = start(command).wait();
        self.story.push(format!("{words}: {:?}", ended.code));
        let mut new = self.world.archives("out");
        new.retain(|it| !before.contains(it));
        if let Some(archive) = new.iter().find(|it| it.starts_with(USERS)) {
            self.note_tenants(archive);
        }
        for name in NAMES {
            if new.iter().any(|it| it.starts_with(name))
                && !ended
                    .stderr
                    .contains(&format!("`{name}` may be incomplete"))
            {
                self.saved.insert(name.to_owned(), state(&self.world, name));
            } else if !self.has(name) && !new.is_empty() {
                self.saved.remove(name);
            }
        }
        ended
    }

    fn note_tenants(&mut self, archive: &str) {
        let store = self.world.store();
        let states = store.tenants(USERS);
        self.tenants.retain(|name, _| states.contains_key(name));
        for (name, state) in states {
            let saved = self.tenants.entry(name.clone()).or_default();
            if state == Activity::Hot {
                saved.objects = store.dump(USERS);
                saved.objects.retain(|it| it.tenant == name);
                saved.copies.push(archive.to_owned());
            }
        }
    }

    /// Notes a backup that has read every tenant.
    fn note_all_tenants(&mut self) {
        let mut archives = self.world.archives("out");
        archives.retain(|it| it.starts_with(USERS));
        for (name, saved) in &mut self.tenants {
            saved.objects = self.world.store().dump(USERS);
            saved.objects.retain(|it| it.tenant == *name);
            saved.copies.extend(archives.last().cloned());
        }
    }

    /// Wakes some tenants and writes to them, and lets the others sleep. At most one tenant is ever deleted.
    fn use_tenants(&mut self, day: u64) {
        let store = self.world.store().clone();
        for name in store.tenants(USERS).into_keys() {
            match self.tenant_dice.u8(..8) {
                0 | 1 => {
                    store.set_activity(USERS, &name, Activity::Hot);
                    let model = store.dump(USERS).remove(0);
                    let object = store.object(USERS, &model.tenant, model.id).unwrap();
                    store.put(
                        USERS,
                        &name,
                        sample_id(&name, day, 0),
                        Some((*object).clone()),
                    );
                }
                2 if name == "d" => store.remove_tenant(USERS, &name),
                _ => store.set_activity(USERS, &name, Activity::Cold),
            }
        }
    }

    /// The objects that the last backups have saved of `Users`.
    fn saved_users(&self) -> Vec<Dumped> {
        self.tenants
            .values()
            .flat_map(|it| it.objects.clone())
            .collect()
    }

    /// Gives a restore the private key.
    fn with_key(&self, words: &str) -> String {
        let restores = words.starts_with("col restore") || words.starts_with("jobs resume");
        if self.key.is_none() || !restores {
            return words.to_owned();
        }
        format!("{words} --decrypt-with {}", self.world.at("key"))
    }

    /// Two accidents hit a server that is sound and saved. Backups go on meanwhile, and nobody looks at their results.
    fn accidents(&mut self) {
        self.listed.clear();
        self.write_profile();
        self.world.store().fill("Big", 120, 4, 100);
        self.world.store().fill("Small", 6, 4, 100);
        self.run("col backup --activate-tenants");
        self.note_all_tenants();
        self.recover();
        self.owed = ids(&self.world);
        let first = self.dice.u8(..4);
        for kind in [first, self.dice.u8(first + 1..6)] {
            self.story.push(format!("accident {kind}"));
            self.accident(kind);
            if self.dice.bool() {
                self.run("col backup");
            }
        }
    }

    fn accident(&mut self, kind: u8) {
        let store = self.world.store().clone();
        match kind {
            // A bad import is undone, or the job that was to undo it is killed and forgotten.
            0 | 1 => {
                store.fill("Big", 200, 4, 101);
                let replace = "col restore --latest Big --replace --force";
                if kind == 0 {
                    self.run(replace);
                } else {
                    self.world.run_killed(
                        &self.with_key(replace),
                        1,
                        ("DELETE", "/v1/batch/objects"),
                        Moment::After,
                    );
                }
            }
            2 => drop(self.run("col clear Small --method by-id --force")),
            3 => drop(self.run("col clear Big --method by-id --force")),
            // An application writes to the new server before the recovery, which may not even begin.
            _ => {
                store.restore(&Store::new().snapshot());
                store.fill("Big", 30, 4, 102);
                if kind == 4 {
                    self.run("col restore --all --verify --resume");
                }
            }
        }
    }

    fn has(&self, name: &str) -> bool {
        self.world.store().definition(name).is_some()
    }

    fn day(&mut self, number: u64) {
        let name = self.dice.choice(NAMES).unwrap();
        let kind = self.dice.u8(..12);
        let store = self.world.store().clone();
        let behind = store.aliases()["Shop"].clone();
        self.story.push(format!("event {kind} of {name}"));
        self.use_tenants(number);

        match kind {
            0 | 1 if self.has(name) => store.fill(name, 2, 4, number),
            2 if self.has(name) => {
                (0..30).for_each(|at| store.put(name, "", sample_id(name, 0, at), None))
            }
            3 if name != behind => drop(self.run(&format!("col rm {name} --force"))),
            4 => {
                let next = if behind == "V1" { "V2" } else { "V1" };
                store.fill(next, 10, 4, number);
                store.add_alias("Shop", next);
            }
            5 => {
                self.listed = vec!["Shop", "Big"];
                self.write_profile();
            }
            6 => drop(self.run(&format!("col backup --all --exclude {name}"))),
            7 => drop(self.run(&format!("col backup {name}"))),
            8 if self.has("Big")
                && self.world.unfinished().is_none()
                && self.saved.get("Big") == Some(&state(&self.world, "Big")) =>
            {
                self.run("col rm Big --force");
                let restore = "col restore --latest Big --batch-size 2 --workers 1";
                self.world.run_killed(
                    &self.with_key(restore),
                    3,
                    ("POST", "/v1/batch/objects"),
                    Moment::After,
                );
            }
            _ => {}
        }

        if self.dice.u8(..3) > 0 {
            self.run("col backup");
        }
    }

    /// The commands that `status` prints as the first choice for its first problem; `None` if it has none.
    fn fixes(&mut self) -> Option<Vec<String>> {
        let lines = self.run("status --json").json();
        let first: &Value = lines.iter().find(|it| it["is_problem"] == true)?;
        self.story.push(first.to_string());
        let spans = first["remedy"]
            .as_str()
            .unwrap()
            .split("; or")
            .next()?
            .split('`');
        Some(
            spans
                .filter_map(|it| it.strip_prefix("elysiactl "))
                .map(str::to_owned)
                .collect(),
        )
    }

    fn recover(&mut self) {
        // The operator has asked for the deletion of the bad import.
        let bad =
            BTreeSet::from_iter((0..200).map(|at| format!("Big {}", sample_id("Big", 101, at))));
        for _ in 0..12 {
            let (before, Some(fixes)) = (ids(&self.world), self.fixes()) else {
                return;
            };
            for fix in fixes {
                let force = if fix.starts_with("col restore") {
                    " --force"
                } else {
                    ""
                };
                self.run(&(fix + force));
            }
            let after = ids(&self.world);
            assert!(
                before.difference(&after).all(|it| bad.contains(it)),
                "{:#?}",
                self.story
            );
        }
        panic!("the fixes lead nowhere: {:#?}", self.story);
    }
}

#[test]
#[ignore = "thorough"]
fn status_predicts_the_restore_of_everything() {
    for seed in seeds(sample::size(3, 60)) {
        let mut site = Site::new(seed);
        (1..site.dice.u64(4..12)).for_each(|day| site.day(day));
        site.recover();
        if seed % 2 == 1 {
            site.accidents();
            site.recover();
            site.run("col backup");
            site.recover();
        }
        let new = World::new(Settings::default());
        let printed = site.run("status").stdout;
        let command = printed
            .split('`')
            .find_map(|it| it.strip_prefix("elysiactl "))
            .unwrap();
        let restored = new.run(&site.with_key(command));
        let story = format!("{:#?}\n{restored:#?}", site.story);
        assert_eq!(restored.code, Some(0), "{story}");
        assert_eq!(site.owed.difference(&ids(&new)).next(), None, "{story}");
        let behind = new.store().aliases().get("Shop").cloned();
        assert!(
            behind
                .as_ref()
                .is_some_and(|it| site.saved[it].1 == ["Shop"]),
            "{story}"
        );
        // The server has lost `Users` in some histories, and a collection this small counts as deleted on purpose.
        if site.has(USERS) {
            assert_eq!(new.store().dump(USERS), site.saved_users(), "{story}");
        }
        for (name, (objects, aliases)) in &site.saved {
            // A switch has left it behind, and the restore names it.
            let is_left = !aliases.is_empty() && behind.as_ref() != Some(name);
            if !is_left || new.store().definition(name).is_some() {
                assert_eq!(&state(&new, name).0, objects, "{name}: {story}");
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn no_lost_record_or_archive_lets_a_restore_succeed_without_a_tenant() {
    const RUNBOOK: &str = "col restore --all --verify --resume --batch-size 2 --workers 1";
    let mut refused = 0;
    let mut completed = 0;
    for seed in seeds(sample::size(6, 60)) {
        let mut site = Site::new(seed);
        for day in 1..site.dice.u64(3..7) {
            site.use_tenants(day);
            site.run("col backup");
        }

        let mut archives = site.world.archives("out");
        archives.retain(|it| it.starts_with(USERS));
        let mut sleeping = site.tenants.values();
        let sleeping = sleeping.find(|it| it.copies.last() != archives.last());
        let loses_copies = seed % 2 == 0 && sleeping.is_some();
        let lost = match &sleeping {
            Some(sleeping) if loses_copies => sleeping.copies.as_slice(),
            _ => &[],
        };
        for archive in lost {
            // A lifecycle rule removes the hidden files, too.
            for entry in std::fs::read_dir(site.world.at("out")).unwrap() {
                let path = entry.unwrap().path();
                let name = path.file_name().unwrap().to_string_lossy().into_owned();
                if name == *archive || name.starts_with(&format!(".{archive}.")) {
                    std::fs::remove_dir_all(&path)
                        .or_else(|_| std::fs::remove_file(&path))
                        .unwrap();
                }
            }
        }

        site.world.store().restore(&Store::new().snapshot());
        if !loses_copies {
            let words = site.with_key(RUNBOOK);
            let request = site.dice.u64(1..8);
            site.world.run_killed(
                &words,
                request,
                ("POST", "/v1/batch/objects"),
                Moment::After,
            );
            std::fs::remove_dir_all(site.world.state_dir()).unwrap();
        }

        // The operator runs the runbook, and then the restores that each attempt prints.
        let mut commands = vec![RUNBOOK.to_owned()];
        for _ in 0..4 {
            let Some(command) = commands.pop() else { break };
            let ended = site.run(&command);
            let is_whole = site.has(USERS) && site.world.store().dump(USERS) == site.saved_users();
            assert!(
                is_whole || ended.code != Some(0),
                "{:#?}\n{ended:#?}",
                site.story
            );
            let printed = ended
                .stderr
                .split('`')
                .filter_map(|it| it.strip_prefix("elysiactl "));
            let mut printed = printed.filter(|it| it.contains(USERS) && it.contains("--merge"));
            commands.extend(printed.next_back().map(|it| format!("{it} --force")));
            refused += usize::from(!is_whole);
            completed += usize::from(is_whole);
        }
    }

    assert!(refused > 0 && completed > 0, "{refused} {completed}");
}
