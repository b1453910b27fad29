//! What the finished jobs of the state directory have done to a server on purpose. Another machine knows none of it.

use jiff::Timestamp;

use crate::commands::request::Work;
use crate::commands::run::recorded::Recorded;
use crate::job::JobKind;
use crate::journal::StateDir;

#[derive(Default)]
pub(super) struct Past {
    /// The collections that were made equal to an archive, each with the start of its job.
    replaced: Vec<(String, Timestamp)>,
    /// Each alias that was switched, with the collection whose data its new collection has.
    pub switched: Vec<(String, String)>,
}

impl Past {
    /// A job that cannot be read says nothing.
    pub fn read(state: &StateDir, address: &str) -> Self {
        let mut past = Past::default();
        for job in state.jobs().into_iter().flatten().flat_map(|it| it.state) {
            let identity = &job.spec.identity;
            if !matches!(identity.kind, JobKind::Restore | JobKind::Copy)
                || job.exit_code != Some(0)
                || job.address.as_deref() != Some(address)
            {
                continue;
            }
            match Recorded::of_job(state, &job).map(|it| it.request.work) {
                Ok(Work::Restore(all)) => {
                    let names = identity.collections.iter().zip(identity.targets());
                    for (options, (archived, target)) in all.into_iter().zip(names) {
                        let start = job.started_at().ok().filter(|_| options.replace);
                        past.replaced
                            .extend(start.map(|it| (target.to_owned(), it)));
                        past.switched
                            .extend(options.switch_alias.map(|it| (it, archived.clone())));
                    }
                }
                Ok(Work::Copy(all)) => past.switched.extend(
                    all.into_iter()
                        .filter_map(|it| Some((it.switch_alias?, it.collection.to_string()))),
                ),
                _ => {}
            }
        }
        past
    }

    /// True if `--replace` has removed from this collection what an archive of that time holds.
    pub fn has_replaced(&self, collection: &str, since: Timestamp) -> bool {
        let mut all = self.replaced.iter();
        all.any(|(name, start)| name == collection && *start >= since)
    }
}
