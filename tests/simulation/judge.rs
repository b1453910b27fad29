//! The promises, checked after each step: exit code 0 means exact, nothing acknowledged is lost, and nothing is left.
//! The opposite holds too: without a fault, a backup exits with 0.

use std::collections::BTreeSet;

use elysiactl::sandbox::{Activity, Dumped, Store};
use serde_json::Value;

use crate::archives::{self, Archive};
use crate::commands::{Clear, Command, SUCCESS_MARK, Task, standby};
use crate::faults::Fault;
use crate::model::{self, ADDED, Collection, Contents, Ledger, Promise, Tenants};
use crate::plan::Setup;
use crate::sites::{Site, Sites};

const NO_WITNESS: &str = "every object that the job remembers";

/// A broken promise.
#[derive(Debug)]
pub struct Finding {
    /// The same words for all findings of a kind.
    pub what: String,
    pub details: String,
    /// True if the program has only given up under faults. A time-out on a busy machine can cause that.
    pub is_refusal: bool,
}

impl Finding {
    pub fn new(what: &str, details: impl Into<String>) -> Self {
        Finding {
            what: what.to_owned(),
            details: details.into(),
            is_refusal: false,
        }
    }

    pub fn refusal(what: &str, details: impl Into<String>) -> Self {
        Finding {
            is_refusal: true,
            ..Finding::new(what, details)
        }
    }
}

pub type Verdict<T = ()> = Result<T, Finding>;

fn require(holds: bool, what: &str, details: impl std::fmt::Debug) -> Verdict {
    if holds {
        return Ok(());
    }
    Err(Finding::new(what, format!("{details:?}")))
}

/// What has happened in a step.
#[derive(Default)]
pub struct Outcome {
    /// True if the command has ended with exit code 0.
    pub is_success: bool,
    /// False if the last run had nothing left to do.
    pub has_finished_a_job: bool,
    pub runs: u64,
    pub crashes: u64,
    pub struck: BTreeSet<Fault>,
    pub has_cancelled: bool,
    pub has_restarted: bool,
    /// True if the command was typed again when no job was unfinished.
    pub has_repeated: bool,
    /// The length of the ledger when the last run started.
    pub entries_before_last_run: usize,
    /// The objects of the collection that somebody else has put in the place of the target.
    pub foreign: Option<Vec<Dumped>>,
    /// A refusal without a reason. The step is still judged, because it may also have done harm.
    pub refusal: Option<Finding>,
    /// Standard error of all runs.
    pub printed: String,
}

impl Outcome {
    pub fn has(&self, fault: Fault) -> bool {
        self.struck.contains(&fault)
    }

    /// True if the first sync was cancelled. Its target stays, and is no standby.
    pub fn has_spoiled_standby(&self, task: &Task<'_>) -> bool {
        let is_first = !task.has_standby || self.has(Fault::LostStateFolder);
        task.step.command == Command::Sync && is_first && self.has_cancelled && !self.is_success
    }

    /// True if a plan may have counted a stale replica. An old server counts one, and some deletions are never repaired.
    pub fn may_miscount(&self, setup: &Setup) -> bool {
        self.has(Fault::StaleNode) || setup.cluster.is_some() && setup.is_old()
    }

    fn has_any(&self, faults: &[Fault]) -> bool {
        faults.iter().any(|it| self.has(*it))
    }

    fn has_lost_a_block(&self) -> bool {
        self.has_any(&[
            Fault::Restart,
            Fault::RestartBetweenRuns,
            Fault::LostStateFolder,
        ])
    }
}

/// The objects of a collection.
pub fn held(store: &Store, name: &str) -> Verdict<Contents> {
    held_with(store, name, |_| false)
}

/// The same, where the objects of some tenants may lack their references.
fn held_with(store: &Store, name: &str, may_lack: impl Fn(&str) -> bool) -> Verdict<Contents> {
    let definition = store.definition(name).unwrap_or_default();
    let has_references = definition["properties"].to_string().contains("parent");
    let (unlinked, whole) = store
        .dump(name)
        .into_iter()
        .partition(|it| may_lack(&it.tenant) && !it.properties.contains("parent"));
    let unknown = |object| Finding::new("an object was never written like this", object);
    let mut contents = model::contents(whole, has_references.then_some(name)).map_err(unknown)?;
    contents.extend(model::contents(unlinked, None).map_err(unknown)?);
    Ok(contents)
}

/// Without a fault, the commands that run unattended exit with 0, whatever the applications do.
pub fn no_false_alarm(
    sites: &Sites,
    task: &Task<'_>,
    outcome: &Outcome,
    code: Option<i32>,
) -> Verdict {
    let is_excused = match (code, task.step.command) {
        (Some(0), _) => true,
        _ if !outcome.struck.iter().all(|it| it.is_ordinary()) => true,
        // A step with planned faults has a `--retry-for` that a busy machine can use up.
        (Some(5), _) => !task.step.faults().all(Fault::is_ordinary),
        // No witness is left, and no further reading is possible: the tasks have ended, or it is the second time.
        (Some(3 | 8), Command::Backup(_)) if outcome.printed.contains(NO_WITNESS) => {
            sites.setup.has_tenants
                && (task.step.shares > 0 || outcome.printed.contains("all objects are read again"))
        }
        // `exit_code` judges what a copy says about writes to its source.
        (Some(3 | 13), Command::Copy { .. }) => true,
        (_, Command::Backup(_) | Command::Copy { .. } | Command::Sync | Command::Drill) => {
            outcome.runs > 1 + u64::from(task.step.shares)
        }
        _ => true,
    };
    require(
        is_excused,
        "a failure without a fault",
        (code, &outcome.struck),
    )
}

/// A job that finishes with another exit code than 0 needs a reason. Crashes and lost replies are none.
pub fn exit_code(sites: &Sites, task: &Task<'_>, outcome: &Outcome, code: i32) -> Verdict {
    let command = task.step.command;
    let collection = sites.application().collections[task.step.subject].clone();
    let has_writes = !collection.ledger.entries.is_empty();
    let is_replaced = outcome.has_any(&[
        Fault::Recreation,
        Fault::RecreationDuringRun,
        Fault::ForeignTarget,
    ]);
    let may_be_done = outcome.has_repeated || outcome.has(Fault::SecondRun);
    // Until its alias moves, a switch is a restore.
    let command = match command {
        Command::Switch => Command::Restore {
            to: Site::Main,
            age: 0,
            verifies: false,
        },
        other => other,
    };

    let has_reason = match (code, command) {
        (2, _) => false,
        // A job never continues with another collection.
        _ if is_replaced => true,
        // A comparison does not wait for a node.
        (3 | 13, _) if outcome.printed.contains("not compared: every replica") => outcome
            .struck
            .iter()
            .any(|it| !it.is_crash() && !it.is_between_runs()),
        // The collection differs from the archive, or has tenants that cannot be read.
        (3 | 13, Command::Compare) => {
            let archive = task.archive.as_ref().unwrap();
            archive.contents != collection.ledger.now
                || archive.tenants != collection.tenants
                || collection.tenants.values().any(|it| *it != Activity::Hot)
        }
        // The second process has changed the collection since the first one made its plan.
        (13, Command::Clear(_)) if outcome.has(Fault::SecondRun) => true,
        // The plan was made while the collection was half re-created.
        (13, Command::Clear(_))
            if outcome.has_restarted
                && outcome.printed.contains("is re-created without objects") =>
        {
            true
        }
        // The plan has counted a stale replica, so the operator has confirmed too few objects.
        (13, Command::Clear(_))
            if outcome.may_miscount(&sites.setup) && outcome.printed.contains("now holds") =>
        {
            true
        }
        // The finished job has deactivated them.
        (3, Command::Restore { .. } | Command::Copy { .. })
            if may_be_done && outcome.printed.contains("inactive tenant") =>
        {
            true
        }
        // Nothing shows that an empty collection with tenants is still what a finished job has left.
        (8, Command::Restore { .. })
            if may_be_done && outcome.printed.contains("already restored") =>
        {
            sites.setup.has_tenants
                && task
                    .archive
                    .as_ref()
                    .is_some_and(|it| !it.has_active_objects())
        }
        // A run that cannot record the end of its block still ends it. The next one cannot tell when that happened.
        (3, Command::Move)
            if outcome.has(Fault::FullDisk)
                && outcome.printed.contains("at the end of --drain") =>
        {
            true
        }
        // The tasks have ended, so what a stale replica has hidden from them cannot be read again.
        (13, Command::Backup(_))
            if task.step.shares > 0
                && outcome.has_any(&[Fault::StaleNode, Fault::NodeDown])
                && !sites.setup.names_nodes() =>
        {
            true
        }
        // The target lacks that object.
        (3 | 13, _) if outcome.has(Fault::RefusedObject) => true,
        // Writes may have passed while the block was lifted.
        (3 | 13, _) if command.blocks_writes() && outcome.has_lost_a_block() => true,
        // Only objects identify a collection with tenants, and applications may have rewritten all that the job remembers.
        // That stops a resume, a move and a clear; `no_false_alarm` judges the others.
        (3 | 8, _)
            if has_writes && sites.setup.has_tenants && outcome.printed.contains(NO_WITNESS) =>
        {
            true
        }
        // A copy says that its source has changed, and a clear that it has kept newer objects.
        (3 | 13, _) => has_writes && matches!(command, Command::Copy { .. } | Command::Clear(_)),
        // The pause is simulated by an earlier start of the job, which no longer fits a name that it has chosen.
        (8, _)
            if outcome.has(Fault::LongPause) && outcome.printed.contains("all possible names") =>
        {
            true
        }
        // By the clock of the target, the job's last writes came hours after its last sign of life.
        (8, _)
            if outcome.has(Fault::ClockJump) && outcome.printed.contains("others have written") =>
        {
            true
        }
        // The target exists, and applications have written since.
        (8, Command::Copy { .. } | Command::Move) if has_writes && may_be_done => true,
        // A sync does not overwrite a collection that is no standby.
        (7 | 8, _) if outcome.has_spoiled_standby(task) => true,
        // A restart does not delete a target that may be in use.
        (8, Command::Move) if outcome.has_restarted => true,
        // A restart does not delete a target that nothing identifies.
        (8, Command::Restore { .. } | Command::Copy { .. })
            if outcome.has_restarted && outcome.printed.contains("cannot be identified") =>
        {
            true
        }
        // The last stage hands the complete target over. From then on a restart treats it as that of a finished job.
        (7, Command::Restore { .. } | Command::Copy { .. } | Command::Move)
            if outcome.has_restarted && !outcome.has_cancelled =>
        {
            let found = held(sites.store(command.target_site().unwrap()), &task.target)?;
            match &task.archive {
                Some(archive) => found == archive.contents,
                None => collection
                    .ledger
                    .explains(&found, Promise::EveryObject)
                    .is_ok(),
            }
        }
        // The target of a cancelled job may stay, and a new job does not overwrite it.
        (7 | 8, Command::Restore { .. } | Command::Copy { .. } | Command::Move) => {
            outcome.has_cancelled
        }
        _ => false,
    };

    let what = format!("exit code {code} without a reason");
    require(has_reason, &what, &outcome.struck).map_err(|it| Finding::refusal(&what, it.details))
}

/// Judges a step that has ended, and brings the model up to date.
pub struct Judge<'a> {
    pub sites: &'a Sites,
    pub task: &'a Task<'a>,
    pub outcome: &'a Outcome,
    pub day: usize,
    pub archives: &'a mut Vec<Archive>,
    /// False once a lease may belong to a job that nobody knows.
    pub knows_every_job: bool,
}

impl Judge<'_> {
    pub fn judge(mut self) -> Verdict {
        let command = self.task.step.command;
        let mut collections = self.sites.application().collections.clone();
        if matches!(
            command,
            Command::Backup(_) | Command::Clear(_) | Command::Prune { .. }
        ) && command.uses_destination()
        {
            self.check_destination(&collections)?;
        }
        let subject = &mut collections[self.task.step.subject];
        match command {
            Command::Clear(clear) => self.check_clear(clear, subject)?,
            Command::Move => self.check_move(subject)?,
            Command::Replace => self.check_replacement(subject)?,
            Command::Switch => self.check_switch(subject)?,
            _ if self.outcome.is_success => self.check_result(subject)?,
            _ => {}
        }
        if self.outcome.is_success
            && let Some(site) = command.target_site()
        {
            self.check_target_is_searchable(site)?;
        }
        if let Some(foreign) = &self.outcome.foreign {
            let store = self.sites.store(command.target_site().unwrap());
            let is_untouched = store.dump(&self.task.target) == *foreign;
            require(is_untouched, "a collection of somebody else is changed", "")?;
        }
        for collection in &collections {
            self.check_live(collection)?;
        }
        self.check_nothing_is_left(&collections)?;
        self.sites.application().collections = collections;
        self.check_request_is_kept()
    }

    /// What a read promises in this step.
    fn promise(&self, is_unproven: bool) -> Promise {
        if is_unproven && !self.sites.setup.names_nodes() {
            Promise::SomeObjects
        } else {
            Promise::EveryObject
        }
    }

    fn check_live(&self, collection: &Collection) -> Verdict {
        let store = self.sites.store(Site::Main);
        let name = &collection.name;
        let aliased = store.aliases().remove(&collection.alias);
        require(aliased.as_ref() == Some(name), "an alias is wrong", aliased)?;
        model::compare(&collection.ledger.now, &held(store, name)?)
            .map_err(|why| Finding::new("acknowledged writes are lost", why))?;
        for tenant in &collection.ledger.contested_tenants {
            store.set_activity(name, tenant, Activity::Hot);
        }
        if self.outcome.has(Fault::RecreationDuringRun) {
            // No job can know which of the two collections its last requests have reached.
            self.sites.application().repair(self.task.step.subject);
        }
        self.check_shape(Site::Main, name, &collection.tenants)
    }

    /// Requires the definition of the applications, and these tenants.
    fn check_shape(&self, site: Site, name: &str, tenants: &Tenants) -> Verdict {
        let store = self.sites.store(site);
        let found = store.tenants(name);
        require(found == *tenants, "tenants differ", (name, found, tenants))?;
        let mut expected = self.sites.application().definition(name);
        if site == Site::Spare {
            expected["replicationConfig"] = Value::Null;
        }
        let mut found = store.definition(name).unwrap_or_default();
        if let Some(properties) = found["properties"].as_array_mut() {
            // The objects show whether it is missing.
            properties.retain(|it| it["name"] != ADDED || it["dataType"][0] != "int");
        }
        require(includes(&found, &expected), "a definition differs", found)
    }

    fn check_nothing_is_left(&self, collections: &[Collection]) -> Verdict {
        let source = &self.task.source.name;
        let mut known = vec![source.clone(), standby(source), self.task.target.clone()];
        known.extend(
            collections
                .iter()
                .flat_map(|it| [it.name.clone(), standby(&it.name)]),
        );
        for store in [Site::Main, Site::Spare].map(|it| self.sites.store(it)) {
            for name in store.collections() {
                require(known.contains(&name), "a collection is left", &name)?;
                let is_blocked = !store.read_only_shards(&name).is_empty();
                require(!is_blocked, "writes stay blocked", &name)?;
            }
        }
        let mut left = archives::leftovers(self.sites);
        // A kill after the end of a job leaves its lease to the next backup of the collection.
        for archive in self.archives.iter() {
            let is_later = |it: &Archive| it.day > archive.day;
            let has_ended = archive.day == self.day && self.outcome.is_success;
            if !has_ended && !self.complete(&archive.collection).any(is_later) {
                left.retain(|name| !name.ends_with(&format!(".{}.lease", archive.id)));
            }
        }
        let is_clean = left.is_empty() || !self.knows_every_job;
        require(is_clean, "files are left at the destination", left)
    }

    /// A resumed job is the job that was asked for.
    fn check_request_is_kept(&self) -> Verdict {
        let command = self.task.step.command;
        // The hooks in a checkpoint are never run.
        let is_due = self.outcome.is_success
            && command.is_job()
            && !command.has_checkpoint(&self.sites.setup);
        let has_run = self.sites.path(SUCCESS_MARK).exists();
        let metrics = std::fs::read_to_string(self.sites.path(&self.task.metrics_file()));
        let is_shown = metrics.is_ok_and(|it| it.contains("last_success_timestamp_seconds{"));
        let lacks_metrics = is_due && self.outcome.has_finished_a_job && !is_shown;
        let has_expired = matches!(command, Command::Backup(_))
            && self.outcome.printed.contains("too old to be resumed");
        let dropped = [
            (is_due && !has_run).then_some("--on-success"),
            lacks_metrics.then_some("--metrics-file"),
            has_expired.then_some("--resume-within"),
        ];
        let dropped: Vec<&str> = dropped.into_iter().flatten().collect();
        require(dropped.is_empty(), &format!("dropped {dropped:?}"), "")
    }

    /// What exit code 0 promises of a command that creates or compares a collection.
    fn check_result(&self, subject: &Collection) -> Verdict {
        let task = self.task;
        let command = self.task.step.command;
        let promise = self.promise(self.outcome.printed.contains("is not proven"));
        let archive = task.archive.as_ref();
        match command {
            Command::Restore { to, .. } => {
                let archive = archive.unwrap();
                let ledger = Ledger::starting_with(archive.contents.clone());
                self.check_target(to, &ledger, &archive.tenants, Promise::PointInTime)
            }
            Command::Copy { to, .. } => {
                self.check_target(to, &subject.ledger, &subject.tenants, promise)
            }
            Command::Sync => {
                let ledger = subject.ledger.after(self.outcome.entries_before_last_run);
                self.check_target(Site::Spare, &ledger, &subject.tenants, promise)
            }
            Command::Compare => subject
                .ledger
                .explains(&archive.unwrap().contents, promise)
                .map_err(|why| Finding::new("a comparison approves a difference", why)),
            _ => Ok(()),
        }
    }

    fn check_target(
        &self,
        site: Site,
        ledger: &Ledger,
        tenants: &Tenants,
        promise: Promise,
    ) -> Verdict {
        let store = self.sites.store(site);
        let name = &self.task.target;
        // References come in a second pass, which cannot read a deleted tenant. The copy must say so.
        let is_said = self
            .outcome
            .printed
            .contains("before all objects and references were copied");
        let is_deleted = |tenant: &str| {
            is_said && ledger.changed_tenants.contains(tenant) && !tenants.contains_key(tenant)
        };
        let mut found = held_with(store, name, is_deleted)?;
        let explained = ledger.explains(&found, promise);
        explained.map_err(|why| Finding::new("the target is not exact", why))?;
        // A replace reads and writes nothing in a tenant that its archive lacks, and names it.
        let mut lines = self.outcome.printed.lines();
        let spared = lines.find_map(|it| it.split_once("did not read are not changed: "));
        let spared = Vec::from_iter(spared.into_iter().flat_map(|(_, names)| names.split(", ")));
        found.retain(|key, _| !spared.contains(&key.0.as_str()));
        for node in 1..=3 {
            let mut replica = held_with(&store.replica(node), name, is_deleted)?;
            replica.retain(|key, _| found.contains_key(key));
            model::compare(&found, &replica)
                .map_err(|why| Finding::new("a replica of the target lacks objects", why))?;
        }
        // A tenant that has changed meanwhile may have either state.
        let mut expected = store.tenants(name);
        expected.retain(|tenant, _| ledger.changed_tenants.contains(tenant));
        expected.extend(model::without(tenants, &ledger.changed_tenants));
        self.check_shape(site, name, &expected)
    }

    /// Whichever collection the alias leads to is the live one from now on.
    fn check_move(&self, subject: &mut Collection) -> Verdict {
        let store = self.sites.store(Site::Main);
        let outcome = self.outcome;
        if store.aliases().get(&subject.alias) != Some(&self.task.target) {
            return require(!outcome.is_success, "the alias is not switched", "");
        }
        self.check_shape(Site::Main, &subject.name, &subject.tenants)?;
        subject.name.clone_from(&self.task.target);
        if outcome.has_lost_a_block() && !outcome.is_success {
            // The last writes may be only in the source, and the exit code has said so.
            subject.ledger = Ledger::starting_with(held(store, &subject.name)?);
        }
        Ok(())
    }

    /// However it has ended, each object is as before or as archived, and other tenants are as before.
    fn check_replacement(&self, subject: &mut Collection) -> Verdict {
        let store = self.sites.store(Site::Main);
        let archive = self.task.archive.as_ref().unwrap();
        let mut wanted = subject.ledger.now.clone();
        let mut tenants = archive.tenants.clone();
        wanted.retain(|(tenant, _), _| !tenant.is_empty() && !tenants.contains_key(tenant));
        wanted.extend(archive.contents.clone());
        let found = store.tenants(&subject.name);
        tenants.retain(|name, _| self.outcome.is_success || found.contains_key(name));
        if self.outcome.has(Fault::LostStateFolder) {
            // Nothing tells a new job that the first one has created them.
            tenants
                .iter_mut()
                .for_each(|(name, it)| *it = *found.get(name).unwrap_or(it));
        }
        tenants.extend(subject.tenants.clone());
        subject.tenants = tenants;
        if self.outcome.is_success {
            subject.ledger = Ledger::starting_with(wanted);
            return self.check_target(
                Site::Main,
                &subject.ledger,
                &subject.tenants,
                Promise::PointInTime,
            );
        }
        let mut found = Contents::new();
        for object in store.dump(&subject.name) {
            let key = (object.tenant, object.id);
            let properties = serde_json::from_str::<Value>(&object.properties).unwrap();
            let version = properties["views"].as_u64().unwrap();
            // Its references may be missing. The next steps need whole objects.
            let whole = std::sync::Arc::unwrap_or_clone(
                store.object(&subject.name, &key.0, key.1).unwrap(),
            );
            let linked = self
                .sites
                .setup
                .has_references
                .then_some(subject.name.as_str());
            let is_whole = model::properties(key.1, version, linked)["parent"].is_null()
                == properties["parent"].is_null();

            store.put(&subject.name, &key.0, key.1, is_whole.then_some(whole));
            found.insert(key, version);
        }
        for key in found.keys().chain(wanted.keys()) {
            let is_known = [&subject.ledger.now, &wanted]
                .iter()
                .any(|it| it.get(key) == found.get(key));
            require(is_known, "a replacement has lost an object", key)?;
        }
        subject.ledger = Ledger::starting_with(held(store, &subject.name)?);
        Ok(())
    }

    /// An alias that has moved leads to the whole archive, and the old collection is unchanged.
    fn check_switch(&self, subject: &mut Collection) -> Verdict {
        let store = self.sites.store(Site::Main);
        let archive = self.task.archive.as_ref().unwrap();
        if store.aliases().get(&subject.alias) != Some(&self.task.target) {
            return require(!self.outcome.is_success, "the alias is not switched", "");
        }
        self.check_target_is_searchable(Site::Main)?;
        model::compare(&subject.ledger.now, &held(store, &subject.name)?)
            .map_err(|why| Finding::new("the old collection is changed", why))?;
        subject
            .tenants
            .retain(|name, it| *it == Activity::Hot && archive.tenants.contains_key(name));
        subject.tenants = archive
            .tenants
            .clone()
            .into_iter()
            .chain(subject.tenants.clone())
            .collect();
        subject.name.clone_from(&self.task.target);
        subject.ledger = Ledger::starting_with(archive.contents.clone());
        self.check_target(
            Site::Main,
            &subject.ledger,
            &subject.tenants,
            Promise::PointInTime,
        )
    }

    fn check_target_is_searchable(&self, site: Site) -> Verdict {
        let missed = self.sites.store(site).unfindable(&self.task.target);
        require(missed.is_empty(), "no search finds some objects", missed)
    }

    fn check_clear(&self, clear: Clear, subject: &mut Collection) -> Verdict {
        if self.outcome.has(Fault::Recreation) {
            // The new collection must stay as it is.
            return Ok(());
        }
        let ledger = &subject.ledger;
        let outcome = self.outcome;
        let left = held(self.sites.store(Site::Main), &subject.name)?;
        let new = self.archives.iter().filter(|it| it.day == self.day);
        let archived: Vec<&Contents> = new.map(|it| &it.contents).collect();
        let is_cleared = left
            .iter()
            .all(|(key, it)| ledger.start.get(key) != Some(it));
        require(is_cleared || !outcome.is_success, "objects remain", &left)?;
        let is_safe = if clear.blocks_writes {
            ledger.explains_clear(&archived, &left)
        } else {
            let has = |contents: &Contents, key| contents.get(key) == ledger.now.get(key);
            let is_kept = |key| has(&left, key) || archived.iter().any(|it| has(it, key));
            left.keys().all(|key| has(&left, key))
                && (!clear.backs_up || ledger.now.keys().all(is_kept))
        };
        require(is_safe, "a clear has deleted what no archive holds", "")?;
        subject.ledger = Ledger::starting_with(left);
        Ok(())
    }

    fn check_destination(&mut self, collections: &[Collection]) -> Verdict {
        let before = std::mem::take(self.archives);
        let mut listed = archives::list(self.sites, self.day)?;
        for archive in &mut listed {
            match before.iter().find(|it| it.file == archive.file) {
                Some(known) => {
                    let is_intact = archive.is_complete || !known.is_complete;
                    require(is_intact, "an archive is no longer complete", &known.file)?;
                    archive.clone_from(known);
                }
                None if archive.is_complete => {
                    archive.read(self.sites)?;
                    self.check_new_archive(archive, collections)?;
                }
                None => {}
            }
        }
        listed.sort_by_key(|it| it.day);
        *self.archives = listed;
        if let (Command::Backup(backup), true) = (self.task.step.command, self.outcome.is_success) {
            let is_asked = |it: &&Collection| backup.is_of_all || it.name == self.task.source.name;
            for name in collections.iter().filter(is_asked).map(|it| &it.name) {
                let mut new = self
                    .complete(name)
                    .filter(|it| it.day == self.day)
                    .peekable();
                require(new.peek().is_some(), "an archive is missing", name)?;
                let is_verified = !backup.verifies || new.any(|it| it.is_verified);
                require(is_verified, "--verify is dropped", name)?;
            }
        }
        self.check_retention(&before)
    }

    fn complete(&self, name: &str) -> impl Iterator<Item = &Archive> {
        let all = self.archives.iter();
        all.filter(move |it| it.is_complete && it.collection == name)
    }

    /// Every archive that is listed as complete is exact, however its backup has ended.
    fn check_new_archive(&self, archive: &Archive, collections: &[Collection]) -> Verdict {
        let source = collections.iter().find(|it| it.name == archive.collection);
        let Some(source) = source else {
            return require(false, "an archive appears late", &archive.file);
        };
        let promise = match self.task.step.command {
            // A second backup may have followed a deletion.
            Command::Clear(_) => Promise::SomeObjects,
            command if command.blocks_writes() => Promise::PointInTime,
            _ => self.promise(archive.is_unproven),
        };
        let explained = source.ledger.explains(&archive.contents, promise);
        let details = |why| format!("{}: {why}", archive.file);
        explained.map_err(|why| Finding::new("an archive is not exact", details(why)))?;
        let [found, expected] = [&archive.tenants, &source.tenants]
            .map(|it| model::without(it, &source.ledger.changed_tenants));
        // A second machine cannot know which tenants the first one has activated.
        let is_equal = found == expected
            || self.outcome.has(Fault::SecondMachine) && found.keys().eq(expected.keys());
        require(
            is_equal,
            "the tenants of an archive differ",
            &archive.tenants,
        )
    }

    /// The archives of the last steps stay, and differentials keep their bases.
    fn check_retention(&self, before: &[Archive]) -> Verdict {
        let is_gone = |old: &&Archive| self.archives.iter().all(|it| it.file != old.file);
        let gone: Vec<&Archive> = before.iter().filter(is_gone).collect();
        for old in gone.iter().filter(|it| it.is_complete) {
            let newer = self
                .complete(&old.collection)
                .filter(|it| it.second >= old.second);
            let keep_last = self.task.step.command.keep_last();
            let may_go = keep_last.is_some_and(|count| newer.count() >= count);
            require(may_go, "an archive is deleted too early", &old.file)?;
        }
        let may_lack_base =
            |it: &&Archive| it.is_differential && it.is_complete && !gone.is_empty();
        for known in self.archives.iter().filter(may_lack_base) {
            let mut again = known.clone();
            again.read(self.sites)?;
            require(
                again.contents == known.contents,
                "an archive has changed",
                &known.file,
            )?;
        }
        Ok(())
    }
}

/// True if `found` has everything that `expected` has. The server adds defaults.
fn includes(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (_, Value::Null) => true,
        (_, Value::Object(members)) => members.iter().all(|(name, it)| includes(&found[name], it)),
        (Value::Array(found), Value::Array(expected)) => {
            let is_there = |it| found.iter().any(|other| includes(other, it));
            found.len() == expected.len() && expected.iter().all(is_there)
        }
        _ => found == expected,
    }
}
