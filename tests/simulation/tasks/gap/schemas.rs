//! Gaps in which an application changes the schema of a stopped job's target, points an alias at it, or creates it again.
//!
//! The job continues, or it is refused, and the operator follows its hint: a cancellation and a `skip` merge. In the end
//! every object of the source is there, and the application has lost no write.

use std::sync::Arc;

use elysiactl::sandbox::Settings;
use fastrand::Rng;
use serde_json::json;
use support::program::{Ended, World, start};

use super::draw::{Gap, Stop};
use super::requests::Kind;
use super::watch::Watch;
use crate::tasks::draw::{Draw, Policy, Verb, one_of};
use crate::tasks::model::{Model, Object, Tenant};
use crate::tasks::shell::{Judged, Shell, exits};
use crate::tasks::{command, expected, scene};

/// The rank of the object that the application adds.
const NEW_RANK: u64 = 300;
/// The flags of a task that do not go with a `skip` merge, each with the number of its values.
const NOT_IN_MERGE: [(&str, usize); 8] = [
    ("--replace", 0),
    ("--backup-to", 1),
    ("--switch-alias", 1),
    ("--catch-up", 0),
    ("--block-writes", 0),
    ("--drain", 1),
    ("--merge", 0),
    ("--on-conflict", 1),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaEvent {
    Property,
    Vector,
    Tuning,
    Alias,
    EqualRecreation,
}

impl SchemaEvent {
    pub const ALL: [SchemaEvent; 5] = [
        SchemaEvent::Property,
        SchemaEvent::Vector,
        SchemaEvent::Tuning,
        SchemaEvent::Alias,
        SchemaEvent::EqualRecreation,
    ];
}

/// True for the restores and copies, except a sync.
pub fn concerns(verb: Verb) -> bool {
    verb.has_target() && !matches!(verb, Verb::Sync | Verb::Clear)
}

struct Run<'a> {
    shell: Shell<'a>,
    event: SchemaEvent,
    target: String,
    /// What the application has written: the tenant, the rank and the object.
    written: Vec<(String, u64, Object)>,
}

/// Returns how the task has ended, for the figures. `requests` is the number that its rehearsal has made.
pub fn carry_out(task: &Draw, gap: &Gap, event: SchemaEvent, requests: usize) -> Judged<String> {
    let world = World::new(Settings::default());
    let watch = Arc::<Watch>::default();
    let mut run = Run {
        shell: Shell::new(task, &world, None, &watch),
        event,
        target: task.target_of("Doc"),
        written: Vec::new(),
    };
    let count = (gap.share * requests as f64) as usize;
    let ending = run.stop_change_and_finish(&watch, gap, count);
    ending.map_err(|why| {
        let why = run.shell.explain(&why);
        format!("{:?}, {event:?} at request {count}: {why}", task.verb)
    })
}

impl Run<'_> {
    fn stop_change_and_finish(&mut self, watch: &Watch, gap: &Gap, count: usize) -> Judged<String> {
        let task = self.shell.draw;
        let before = self.shell.set_scene()?;
        self.shell.transcript.clear();
        watch.begin(&self.shell.server.prefix);
        let command = command::full(task);
        let process = self.shell.process(&command);
        let stop = match gap.stop {
            Stop::Hold => Stop::KillAfter,
            other => other,
        };
        let ended = watch.run(|| start(process), count, stop, || ());
        self.shell.record(&command, ended);

        let writes = watch.requests().into_iter();
        let writes = writes.filter(|it| it.kind == Kind::Write).count();
        let stopped = self.shell.server.read();
        let has_begun = writes > 0 || !before.collections.contains_key(&self.target);
        if !self.has_unfinished_job()
            || !has_begun
            || !stopped.collections.contains_key(&self.target)
        {
            return Ok("stopped outside of the job".to_owned());
        }

        let changed = self.change(&stopped, &mut Rng::with_seed(gap.details));
        let resumed = self.shell.run(&format!("{command} --resume"));
        let is_refused = !self.shell.unfinished().is_empty();
        if is_refused {
            self.check_refusal(&resumed, &changed)?;
            self.follow_hint(&resumed, &command)?;
        } else {
            self.check_continuation(&resumed, &changed, &before)?;
        }
        self.check_result(&before)?;
        let ending = if is_refused { "refused" } else { "continued" };
        Ok(format!("{:?}: {ending}", self.event))
    }

    fn has_unfinished_job(&self) -> bool {
        let name = self.shell.server.prefix.clone() + &self.target;
        let mut jobs = self.shell.jobs().into_iter();
        jobs.any(|job| {
            let identity = &job.spec.identity;
            !job.is_done && identity.targets().any(|it| it == name)
        })
    }

    /// True if the job would erase what the application adds in this event.
    fn would_erase(&self) -> bool {
        let task = self.shell.draw;
        let is_migration = task.verb == Verb::CopyAndSwitch
            || task.flags.has("--catch-up")
            || task.flags.has("--block-writes");
        let overwrites = is_migration || task.verb.policy() == Some(Policy::Overwrite);
        match self.event {
            SchemaEvent::Property => overwrites,
            SchemaEvent::Vector => {
                overwrites
                    || task.verb == Verb::Replace
                    || task.verb.policy() == Some(Policy::Newer)
            }
            SchemaEvent::Tuning | SchemaEvent::Alias | SchemaEvent::EqualRecreation => false,
        }
    }

    /// Makes the change, and returns what the server holds afterwards.
    fn change(&mut self, stopped: &Model, random: &mut Rng) -> Model {
        let task = self.shell.draw;
        let application = self.shell.server.for_application();
        let mut now = stopped.clone();
        let mut next = stopped.clone();
        let target = next.collections.get_mut(&self.target).unwrap();
        let mut addition = scene::object(task, "new", NEW_RANK);
        match self.event {
            SchemaEvent::Property => {
                target.properties.insert("lang".into(), "text".into());
                addition.values.insert("lang".into(), json!("de"));
            }
            SchemaEvent::Vector => {
                let vector = json!({"vectorizer": {"none": {}}, "vectorIndexType": "flat"});
                application.edit_schema(&self.target, |it| it["vectorConfig"]["extra"] = vector);
                addition.vectors.insert("extra".into(), vec![3.0, 4.0]);
            }
            SchemaEvent::Tuning => {
                application.edit_schema(&self.target, |schema| {
                    let index = match schema.pointer_mut("/vectorConfig/body") {
                        Some(named) => &mut named["vectorIndexConfig"],
                        None => &mut schema["vectorIndexConfig"],
                    };
                    let is_graph = task.schema.index == "hnsw";
                    index[if is_graph {
                        "ef"
                    } else {
                        "vectorCacheMaxObjects"
                    }] = 77.into();
                });
                return now;
            }
            SchemaEvent::Alias => {
                next.alias = Some(self.target.clone());
                application.change(&now, &next);
                return next;
            }
            SchemaEvent::EqualRecreation => {
                application.delete_collection(&(application.prefix.clone() + &self.target));
                now.collections.remove(&self.target);
                target
                    .tenants
                    .values_mut()
                    .for_each(|it| it.objects.clear());
            }
        }

        if target.tenants.is_empty() {
            let tenant = Tenant {
                is_active: true,
                ..Tenant::default()
            };
            target.tenants.insert("e".to_owned(), tenant);
        }
        let name = one_of(random, &Vec::from_iter(target.tenants.keys())).clone();
        let objects = &mut target.tenants.get_mut(&name).unwrap().objects;
        // A job that continues may overwrite an object of its interrupted batch, so the others get only a new one.
        let existing = objects.keys().next_back().filter(|_| self.would_erase());
        for rank in [existing.copied(), Some(NEW_RANK)].into_iter().flatten() {
            objects.insert(rank, addition.clone());
            self.written.push((name.clone(), rank, addition.clone()));
        }
        application.change(&now, &next);
        self.shell.server.read()
    }

    /// Requires a reason for the refusal, and that it has written nothing.
    fn check_refusal(&self, resumed: &Ended, changed: &Model) -> Judged {
        exits("the refused resume", resumed, &[8])?;
        let has_no_proof = self.shell.draw.schema.has_tenants
            && [
                "nothing proves",
                "do not belong to the job",
                "cannot be identified",
            ]
            .iter()
            .any(|it| resumed.stderr.contains(it));
        let is_due = self.would_erase()
            || has_no_proof
            || matches!(self.event, SchemaEvent::Alias | SchemaEvent::EqualRecreation)
            // The job was stopped before it could record anything of its new collection.
            || resumed.stderr.contains("do not belong to the job");
        if !is_due {
            return Err("a job that recognises its collection is refused".to_owned());
        }
        let now = self.shell.server.read();
        if values_in(&now, &self.target) != values_in(changed, &self.target) {
            return Err("the refused resume has written objects".to_owned());
        }
        Ok(())
    }

    fn check_continuation(&self, resumed: &Ended, changed: &Model, before: &Model) -> Judged {
        // An object that only the target has is reported, and `--verify` calls it a difference.
        let codes: &[i32] = match self.written[..] {
            [] => &[0],
            _ if self.shell.draw.flags.has("--verify") => &[0, 3, 13],
            _ => &[0, 3],
        };
        exits("the resume", resumed, codes)?;
        // A merge without a committed batch is planned again, which the `--force` of the operator confirms.
        let is_planned_again =
            before.collections.contains_key(&self.target) && !resumed.stderr.contains("resumed:");
        let now = self.shell.server.read();
        let is_filled = values_in(&now, &self.target) != values_in(changed, &self.target);
        if self.event == SchemaEvent::EqualRecreation && is_filled && !is_planned_again {
            return Err("a re-created collection is filled".to_owned());
        }
        Ok(())
    }

    fn follow_hint(&mut self, resumed: &Ended, command: &str) -> Judged {
        let said = resumed.words();
        let job = self.shell.unfinished().remove(0);
        if !said.contains(&format!("jobs cancel {job}"))
            || !said.contains("--merge --on-conflict skip")
        {
            return Err("the hint names no cancellation and `skip` merge".to_owned());
        }
        let mut cancelled = self.shell.run(&format!("jobs cancel {job} --force"));
        if self.event == SchemaEvent::EqualRecreation && cancelled.stderr.contains("--moved") {
            cancelled = self
                .shell
                .run(&format!("jobs cancel {job} --force --moved"));
        }
        exits("the cancellation", &cancelled, &[0])?;

        let mut merge = Vec::new();
        let mut words = command.split(' ');
        while let Some(word) = words.next() {
            match NOT_IN_MERGE.iter().find(|(flag, _)| *flag == word) {
                Some((_, values)) => words.by_ref().take(*values).for_each(drop),
                None => merge.push(word),
            }
        }
        merge.push("--merge --on-conflict skip");
        merge.extend(
            said.contains("skip --force-schema")
                .then_some("--force-schema"),
        );
        // The objects of the cancelled job may lack their references.
        exits("the merge", &self.shell.run(&merge.join(" ")), &[0, 3])
    }

    fn check_result(&self, before: &Model) -> Judged {
        let end = self.shell.server.read();
        for (tenant, rank, object) in &self.written {
            let found = end.object(&self.target, tenant, *rank);
            if found.is_none_or(|it| (&it.values, &it.vectors) != (&object.values, &object.vectors))
            {
                return Err(format!("the write to {tenant}/{rank} is lost: {found:?}"));
            }
        }
        for (tenant, it) in &expected::selected(self.shell.draw, before, "Doc").tenants {
            let mut ranks = it.objects.keys();
            if let Some(rank) = ranks.find(|it| end.object(&self.target, tenant, **it).is_none()) {
                return Err(format!("the object {tenant}/{rank} is missing"));
            }
        }
        Ok(())
    }
}

/// The tenant, the rank and the values of each object in this collection, as text.
fn values_in(model: &Model, collection: &str) -> Vec<String> {
    let mut all = Vec::new();
    for (name, tenant) in &model.collections[collection].tenants {
        let describe = |(rank, it): (&u64, &Object)| format!("{name}/{rank}: {:?}", it.values);
        all.extend(tenant.objects.iter().map(describe));
    }
    all
}
