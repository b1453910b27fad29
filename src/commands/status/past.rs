//! What the finished jobs of the state directory have recorded about a server. Another machine knows none of it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::catalog::Entry;
use crate::commands::request::{LeftOut, RestoreOptions, Work};
use crate::commands::run::is_verdict;
use crate::commands::run::recorded::Recorded;
use crate::commands::session::notes::{DELETED_OBJECTS, OWN_TIME, REPLACING_OBJECTS};
use crate::job::JobKind;
use crate::journal::{State, StateDir};

#[derive(Default)]
pub(super) struct Past {
    replacements: Vec<Replacement>,
    /// Each alias that was switched, with the collection whose data its new collection has.
    pub switched: Vec<(String, String)>,
    /// The collections that a restore of everything has held back, with its start. No later job has restored them.
    pub held: BTreeMap<String, Timestamp>,
}

/// What a restore with `--replace` has done to one collection.
struct Replacement {
    collection: String,
    started: Timestamp,
    deleted: u64,
    /// The number of objects in its archive.
    archived: u64,
}

impl Past {
    /// A job that cannot be read says nothing.
    pub fn read(state: &StateDir, address: &str) -> Self {
        let all = state.jobs().into_iter().flatten().flat_map(|it| it.state);
        let mut jobs = Vec::from_iter(all.filter(|job| {
            matches!(job.spec.identity.kind, JobKind::Restore | JobKind::Copy)
                && job.exit_code.is_some_and(is_verdict)
                && job.address.as_deref() == Some(address)
        }));
        jobs.sort_by_cached_key(|job| (job.started_at().ok(), OWN_TIME.of(job).ok()));
        let mut past = Past::default();
        for job in jobs {
            let (Ok(Recorded { request, .. }), Ok(started)) =
                (Recorded::of_job(state, &job), job.started_at())
            else {
                continue;
            };
            match request.work {
                Work::Restore(all) => past.add_restore(&job, started, all, &request.left_out),
                Work::Copy(all) if job.exit_code == Some(0) => past.switched.extend(
                    all.into_iter()
                        .filter_map(|it| Some((it.switch_alias?, it.collection.to_string()))),
                ),
                _ => {}
            }
        }
        past
    }

    fn add_restore(
        &mut self,
        job: &State,
        started: Timestamp,
        all: Vec<RestoreOptions>,
        left_out: &[LeftOut],
    ) {
        let identity = &job.spec.identity;
        if all.iter().any(|it| it.everything.is_some()) {
            self.held
                .extend(left_out.iter().map(|it| (it.subject.clone(), started)));
        }
        let names = identity.collections.iter().zip(identity.targets());
        for (member, (options, (archived, target))) in (0..).zip(all.into_iter().zip(names)) {
            self.held.remove(target);
            let counts =
                [DELETED_OBJECTS, REPLACING_OBJECTS].map(|it| it.of_member(member).of(job));
            if let [Ok(Some(deleted)), Ok(Some(archived))] = counts {
                self.replacements.push(Replacement {
                    collection: target.to_owned(),
                    started,
                    deleted,
                    archived,
                });
            }
            let alias = options.switch_alias.filter(|_| job.exit_code == Some(0));
            self.switched.extend(alias.map(|it| (it, archived.clone())));
        }
    }

    /// How many objects of this archive `--replace` may have deleted up to the time `until`. A job also deletes objects
    /// that were created after the archive, so it counts only as far as its own archive is smaller.
    pub fn deleted_of(&self, archive: &Entry, until: Timestamp) -> u64 {
        let jobs = self.replacements.iter().filter(|it| {
            it.collection == archive.collection && (archive.timestamp..=until).contains(&it.started)
        });
        let deleted = jobs
            .clone()
            .map(|it| it.deleted)
            .fold(0, u64::saturating_add);
        let surplus = jobs.map(|it| archive.object_count.saturating_sub(it.archived));
        deleted.min(surplus.max().unwrap_or(0))
    }
}
