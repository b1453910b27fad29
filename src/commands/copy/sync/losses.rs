//! Counts the objects that a sync would delete or overwrite in a standby, and checks them against `--max-deletes`.

use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::Treatment;
use crate::commands::request::MaxDeletes;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::model::Key;

/// The numbers of objects that a sync would delete or overwrite in a standby, and the number of all its objects.
#[derive(Clone, Default)]
pub(super) struct Losses {
    pub all: u64,
    /// The number of objects that the source no longer has, in tenants that it still has.
    pub deleted: u64,
    /// The number of the deleted objects whose time to live is over. They do not count against the limit.
    pub expired: u64,
    pub in_deleted_tenants: u64,
    /// The number of objects that differ from the source, and of which the standby may have the later version.
    pub overwritten: u64,
    /// With `--adopt`: the first object of the collection whose last write the source may lack.
    pub unsynced: Option<Key>,
}

impl Standby<'_> {
    /// Fails if the sync would delete or overwrite more objects than `--max-deletes` allows. `later` is the number of
    /// further deletions that were found after the scan.
    pub fn check_max_deletes(&self, losses: &Losses, later: u64) -> Result<()> {
        let deleted = losses.deleted - losses.expired + losses.in_deleted_tenants + later;
        let lost = deleted + losses.overwritten;
        let limit = match self.request.sync.unwrap_or_default() {
            MaxDeletes::Default if losses.unsynced.is_some() => MaxDeletes::Objects(0),
            MaxDeletes::Default if self.is_source_new => MaxDeletes::TENTH,
            limit => limit,
        };
        if limit.allows_deleting(lost, losses.all) {
            return Ok(());
        }

        let source = &self.request.collection;
        let name = &self.request.name;
        let tenants = self.tenants_where(|it| it.treatment == Treatment::Delete);
        let cause = match (&losses.unsynced, tenants.len() as u64) {
            (Some(key), _) => {
                format!("; it may have writes that the source lacks, such as to object {key}")
            }
            _ if self.is_source_new => {
                format!("; `{source}` was deleted and re-created, or all its objects were")
            }
            _ if losses.overwritten > 0 => format!("; `{source}` has gone back to older versions"),
            (_, 0) => String::new(),
            (_, count) => format!("; `{source}` has lost {}", counted(count, "tenant")),
        };
        let verb = if losses.overwritten == 0 {
            "delete"
        } else {
            "delete or overwrite"
        };

        let message = format!(
            "the sync would {verb} {} of {} in `{name}`, and --max-deletes allows {limit}{cause}",
            grouped(lost),
            counted(losses.all, "object")
        );
        let hint = format!(
            "`col diff` lists them; if the source needs them, copy them back with `col copy --merge`; otherwise pass --max-deletes {lost}"
        );
        Err(Error::new(Kind::Declined, message)
            .with_kept("the standby still has them")
            .with_hint(hint))
    }
}
