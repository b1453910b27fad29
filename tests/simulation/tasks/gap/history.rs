//! What has happened in a task with a gap, as the server, the files and the relays show it.

use std::collections::BTreeSet;

use elysiactl::testing::journal::State;

use super::archives::{self, Archive, Damage};
use super::draw::Event;
use super::requests::Request;
use crate::tasks::draw::Draw;
use crate::tasks::model::{Model, Object, Tenant};
use crate::tasks::shell::Shell;

/// Everything that exists at one time.
#[derive(Clone)]
pub struct Moment {
    pub server: Model,
    pub archives: Vec<Archive>,
    pub jobs: Vec<State>,
}

/// Where an object may be: its collection, its tenant and its rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place<'a> {
    pub collection: &'a str,
    pub tenant: &'a str,
    pub rank: u64,
}

pub struct History<'a> {
    pub task: &'a Draw,
    /// `None` if the job has ended before its gap.
    pub event: Option<Event>,
    /// True if the process that was running before the change has continued after it.
    pub is_held: bool,
    /// When the job began, right before the change, right after it, and when the operator had finished.
    pub start: Moment,
    pub stop: Moment,
    pub changed: Moment,
    pub end: Moment,
    /// The requests of all attempts. The change came after the first `gap`, and the first attempt made `first_attempt`.
    pub requests: Vec<Request>,
    pub gap: usize,
    pub first_attempt: usize,
    /// The exit code of each attempt that ended after the change.
    pub exit_codes: Vec<Option<i32>>,
    pub is_cancelled: bool,
    /// True if the attempt before the change has said that the target of `Doc` is complete.
    pub is_called_complete: bool,
    /// The tenants and ranks of the objects in the target of `Doc` that an index lacks at the end. Only the sandbox tells.
    pub unfindable: Vec<(String, u64)>,
}

impl Moment {
    pub fn new(shell: &Shell<'_>, server: Model, damage: Option<&Damage>) -> Self {
        Moment {
            server,
            archives: archives::list(shell.world.path(), damage),
            jobs: shell.jobs(),
        }
    }

    /// The archive with the same name.
    pub fn archive(&self, other: &Archive) -> Option<&Archive> {
        self.archives.iter().find(|it| it.path == other.path)
    }
}

impl<'a> Place<'a> {
    /// The places of all objects that any of the models has in this collection.
    pub fn all(collection: &'a str, models: &[&'a Model]) -> BTreeSet<Self> {
        let found = models
            .iter()
            .filter_map(|it| it.collections.get(collection));
        let of_tenant = |(tenant, it): (&'a String, &'a Tenant)| {
            it.objects.keys().map(move |rank| Place {
                collection,
                tenant,
                rank: *rank,
            })
        };
        found
            .flat_map(|it| &it.tenants)
            .flat_map(of_tenant)
            .collect()
    }

    pub fn object<'m>(&self, model: &'m Model) -> Option<&'m Object> {
        model.object(self.collection, self.tenant, self.rank)
    }

    pub fn values<'m>(&self, model: &'m Model) -> Option<&'m archives::Values> {
        self.object(model).map(|it| &it.values)
    }

    pub fn tenant<'m>(&self, model: &'m Model) -> Option<&'m Tenant> {
        model
            .collections
            .get(self.collection)?
            .tenants
            .get(self.tenant)
    }
}

impl std::fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.collection, self.tenant, self.rank)
    }
}

impl History<'_> {
    /// True if no command that the program has named has ended the job.
    pub fn is_unfinished(&self) -> bool {
        self.end.jobs.iter().any(|it| !it.is_done)
    }

    pub fn is_success(&self) -> bool {
        !self.is_cancelled && self.exit_codes.last() == Some(&Some(0))
    }

    /// True if the change has written or deleted this object.
    pub fn is_touched(&self, place: Place<'_>) -> bool {
        place.object(&self.stop.server) != place.object(&self.changed.server)
    }

    pub fn is_replaced(&self, collection: &str) -> bool {
        self.event.is_some_and(|it| it.replaces(collection))
    }

    /// True if the event has left the collections, the alias and the job's archives as they were.
    pub fn is_unchanged(&self) -> bool {
        self.changed
            .server
            .differences(&[&self.stop.server])
            .is_empty()
            && self.harmed_archive().is_none()
            && !["Doc", "DocNext"].iter().any(|it| self.is_replaced(it))
    }

    /// The archive that the change has damaged or removed, as it was before.
    pub fn harmed_archive(&self) -> Option<&Archive> {
        if !matches!(self.event, Some(Event::Archive(..))) {
            return None;
        }
        let is_harmed = |it: &&Archive| self.changed.archive(it).is_none_or(|it| !it.is_intact);
        self.stop.archives.iter().find(is_harmed)
    }

    /// What the job would have found if the change had come before it. A deleted collection counts as empty.
    pub fn start_after_change(&self) -> Model {
        let mut model = self.start.server.clone();
        let stop = &self.stop.server;
        let changed = &self.changed.server;
        for (name, collection) in &mut model.collections {
            let tenants = |it: &Model| {
                it.collections
                    .get(name)
                    .map(|it| it.tenants.clone())
                    .unwrap_or_default()
            };
            let old = tenants(stop);
            let new = tenants(changed);

            for (tenant, it) in &new {
                if old
                    .get(tenant)
                    .is_none_or(|old| old.is_active != it.is_active)
                {
                    collection
                        .tenants
                        .entry(tenant.clone())
                        .or_default()
                        .is_active = it.is_active;
                }
            }

            for place in Place::all(name, &[stop, changed])
                .into_iter()
                .filter(|it| self.is_touched(*it))
            {
                let objects = &mut collection
                    .tenants
                    .entry(place.tenant.to_owned())
                    .or_default()
                    .objects;
                match place.object(changed) {
                    Some(object) => objects.insert(place.rank, object.clone()),
                    None => objects.remove(&place.rank),
                };
            }

            collection
                .tenants
                .retain(|it, _| it.is_empty() || new.contains_key(it) || !old.contains_key(it));
        }
        model
    }
}
