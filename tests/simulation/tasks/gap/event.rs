//! Makes the one change of a gap. The server may refuse it, so only the states before and after it say what has changed.

use std::time::Duration;

use fastrand::Rng;
use serde_json::json;
use support::program::start;

use super::archives::Damage;
use super::draw::{Edit, Event, Harm};
use super::history::Moment;
use super::requests::BYSTANDER;
use super::watch::Watch;
use crate::tasks::draw::{Draw, Verb};
use crate::tasks::model::{Collection, Model, Tenant};
use crate::tasks::scene;
use crate::tasks::shell::Shell;

/// A clear by id tells the objects of applications from its own by a clock with whole seconds.
const NEXT_SECOND: Duration = Duration::from_millis(1_100);
/// New objects have the ranks from here on, so their ids lie anywhere among the others.
const NEW_RANKS: u64 = 256;

pub struct Actor<'a, 's> {
    pub shell: &'a mut Shell<'s>,
    pub watch: &'a Watch,
    /// When the job began, and when it stopped.
    pub start: &'a Moment,
    pub stop: &'a Moment,
    pub random: Rng,
}

impl Actor<'_, '_> {
    /// Returns the damage that it has done to an archive.
    pub fn cause(&mut self, event: Event) -> Option<Damage> {
        let application = self.shell.server.for_application();
        match event {
            Event::Application(name, edit) => self.edit(name, edit),
            Event::Archive(folder, harm) => return self.harm(folder, harm),
            Event::Alias(to) => {
                let with = |alias: Option<&str>| Model {
                    alias: alias.map(str::to_owned),
                    ..Model::default()
                };
                application.change(&with(self.stop.server.alias.as_deref()), &with(to));
            }
            Event::DeleteScratch => {
                for name in self.watch.requests().iter().filter_map(|it| it.scratch()) {
                    application.delete_collection(name);
                }
            }
            // Other tasks share a real server, so it only loses its connections and its blocks.
            Event::Restart => {
                self.watch.cut_connections();
                application.unblock("Doc");
                if let Some(store) = self.shell.store {
                    store.crash(1);
                }
            }
            // A restore that has not chosen its archive yet would rightly take the new one.
            Event::OtherBackup("backups")
                if self.shell.draw.verb.is_restore() && !self.has_chosen_archives() => {}
            Event::OtherBackup(folder) => {
                self.run_other_job(&format!(
                    "col backup @Doc -o {folder} --activate-tenants --verify --keep-last 1"
                ));
            }
            Event::OtherClear(name) => {
                self.run_other_job(&format!("col clear @{name} --with-inactive --force"))
            }
            Event::PruneJobs => _ = self.shell.run("jobs prune --older-than 0s"),
        }
        None
    }

    fn has_chosen_archives(&self) -> bool {
        self.stop
            .jobs
            .iter()
            .any(|job| !job.is_done && job.archives.iter().any(|it| it.contains("Doc_")))
    }

    /// Cancels the job if it fails, so that only the watched one is unfinished.
    fn run_other_job(&mut self, words: &str) {
        let unwatched = |words: &str| format!("{words} --transport rest --header {BYSTANDER}=yes");
        let running = start(self.shell.process(&unwatched(words)));
        let pid = running.pid().unsigned_abs();
        self.shell.record(words, running.wait());
        for left in self
            .shell
            .jobs()
            .iter()
            .filter(|it| !it.is_done && it.pid == pid)
        {
            self.shell
                .run(&unwatched(&format!("jobs cancel {} --force", left.job)));
        }
    }

    fn harm(&mut self, folder: &str, harm: Harm) -> Option<Damage> {
        let is_read = folder == "backups" && self.shell.draw.verb.is_restore();
        let mut archives = self.stop.archives.iter().filter(|it| it.folder == folder);
        let archive = archives.find(|it| is_read || self.start.archive(it).is_none())?;
        if harm == Harm::Remove {
            archive.remove();
            return None;
        }
        let damage = archive.damage(&mut self.random)?;
        if harm == Harm::DamageAndVerify && archive.is_finished {
            let ended = self.shell.run(&format!("col verify {}", archive.name()));
            assert_eq!(ended.code, Some(13), "{ended:#?}");
        }
        Some(damage)
    }

    fn edit(&mut self, name: &str, edit: Edit) {
        let draw = self.shell.draw;
        let application = self.shell.server.for_application();
        match self.shell.store {
            Some(store) => store.advance_clock(NEXT_SECOND),
            None if draw.verb == Verb::Clear => std::thread::sleep(NEXT_SECOND),
            None => {}
        }
        // A reference needs the tenant to be active that it leads to, so the users belong to the model.
        let mut users = self.stop.server.collections.clone();
        users.retain(|it, _| it.starts_with("User"));
        let only = |collection: Option<&Collection>| {
            let mut collections = users.clone();
            collections.extend(collection.map(|it| (name.to_owned(), it.clone())));
            Model {
                collections,
                alias: None,
            }
        };
        let mut now = self.stop.server.collections.get(name).cloned();
        for next in steps(draw, name, now.clone(), edit, &mut self.random) {
            application.change(&only(now.as_ref()), &only(next.as_ref()));
            now = next;
        }
    }
}

/// The states through which the collection passes; `None` where it does not exist.
fn steps(
    draw: &Draw,
    name: &str,
    now: Option<Collection>,
    edit: Edit,
    random: &mut Rng,
) -> Vec<Option<Collection>> {
    let new_rank = NEW_RANKS + random.u64(..NEW_RANKS);
    let new_object = scene::object(draw, "new", new_rank);
    let new_tenant = Tenant {
        is_active: true,
        objects: [(new_rank, new_object.clone())].into(),
    };

    if edit == Edit::RecreateCollection {
        let model = scene::at_backup(draw).collections.remove("Doc").unwrap();
        let mut other = model.renamed(|it| if it == "Doc" { name } else { it }.to_owned());
        other.tenants = [(other.tenants.keys().next().unwrap().clone(), new_tenant)].into();
        return vec![None, Some(other)];
    }

    let Some(mut next) = now.filter(|it| !it.tenants.is_empty() || edit == Edit::DeleteCollection)
    else {
        return Vec::new();
    };
    // The first tenant may be the large one.
    let first = next.tenants.keys().next().filter(|_| random.bool());
    let name = first
        .or(random.choice(next.tenants.keys()))
        .cloned()
        .unwrap_or_default();
    let tenant = next.tenants.entry(name.clone()).or_default();
    // Other objects refer to that of rank 0.
    let rank = random.choice(Vec::from_iter(
        tenant.objects.keys().copied().filter(|it| *it > 0),
    ));

    match edit {
        Edit::Insert => _ = tenant.objects.insert(new_rank, new_object),
        Edit::Update => {
            if let Some(object) = rank.and_then(|it| tenant.objects.get_mut(&it)) {
                object.values.insert("edition".to_owned(), json!(9));
            }
        }
        Edit::Delete => tenant.objects.retain(|it, _| Some(*it) != rank),
        Edit::EmptyTenant => tenant.objects.clear(),
        Edit::ToggleTenant => tenant.is_active = !tenant.is_active,
        Edit::AddTenant => _ = next.tenants.insert("e".to_owned(), new_tenant),
        Edit::DeleteTenant => _ = next.tenants.remove(&name),
        Edit::RecreateTenant => {
            let mut without = next.clone();
            without.tenants.remove(&name);
            let empty = Tenant {
                is_active: true,
                ..Tenant::default()
            };
            next.tenants.insert(name, empty);
            return vec![Some(without), Some(next)];
        }
        Edit::DeleteCollection | Edit::RecreateCollection => return vec![None],
    }
    vec![Some(next)]
}
