//! The lanes of a partitioned backup: ranges of keys with about the same number of objects to read.
//!
//! An inactive tenant is never cut, because one share would deactivate it while another reads it.

use crate::archive::DifferentialListKind;
use crate::commands::backup::base_and_keys::archive_workspace_of_job;
use crate::commands::backup::job::Backup;
use crate::error::Result;
use crate::event::Event;
use crate::job::{Bounds, Member};
use crate::live::handle::Fields;
use crate::model::ObjectId;
use crate::session::shares::choose_lane_and_share_counts;

impl Backup<'_> {
    /// The ranges of keys into which the backup is divided for its shares; `None` unless this attempt plans a
    /// partitioned job.
    pub(super) async fn plan_lanes_for_shares(&self) -> Result<Option<Vec<(Member, Bounds)>>> {
        let wanted = self
            .change_counts_if_differential()?
            .map(|survey| survey.wanted);
        let objects = wanted.unwrap_or(self.seen.count);
        let Some(numbers) =
            choose_lane_and_share_counts(&self.state, &self.session.tuning, objects)?
        else {
            return Ok(None);
        };
        let doing = "divide the collection into shares";
        self.session.reporter.event(&Event::Stage { doing });
        let ranges = match wanted {
            _ if self.request.schema_only => vec![Bounds::ALL_KEYS],
            Some(wanted) => self.split_changed_keys(wanted, numbers.0)?,
            None => {
                let seen = &self.seen;
                let ranges = seen.presence.retry_if_tenants_changed(|| async move {
                    let mut counts = seen.counts.clone();
                    counts.retain(|(tenant, _)| seen.presence.is_active(tenant));
                    let source = seen
                        .live
                        .new_object_source(Fields::Keys, seen.chosen.clone())
                        .counted(counts);
                    source
                        .divide_into_even_ranges(&seen.live.policy, numbers)
                        .await
                });
                self.session.stop.cuts_short(ranges).await?
            }
        };
        Ok(Some(ranges.into_iter().map(|range| (0, range)).collect()))
    }

    /// Divides the `count` objects that a differential reads into about `lanes` ranges of equal size.
    fn split_changed_keys(&self, count: u64, lanes: u32) -> Result<Vec<Bounds>> {
        let lane_of = |at: u64| u128::from(at) * u128::from(lanes) / u128::from(count.max(1));
        let mut cuts = Vec::new();
        for (at, entry) in (0..).zip(
            archive_workspace_of_job(&self.folder)
                .load_list(DifferentialListKind::Wanted)?
                .after(None),
        ) {
            let mut key = entry?.key;
            if self.seen.to_activate.contains(&key.tenant) {
                key.id = ObjectId::MAX;
            }
            cuts.extend((at + 1 < count && lane_of(at + 1) > lane_of(at)).then_some(key));
        }
        Ok(Bounds::divide_all_keys_at(cuts))
    }
}
