//! Restores the roles and users of one run without any collection: `col restore --run ID --exclude '*' --with-access`.
//!
//! No archive is read, and no collection, tenant or alias is created. There is no job either, because a repeated command
//! adds only what is still missing.

use std::collections::BTreeMap;
use std::path::Path;

use crate::catalog::RunRecord;
use crate::commands::access::stored;
use crate::commands::access::transfer::Transfer;
use crate::commands::request::AccessOptions;
use crate::error::{Error, Kind, Result};
use crate::inventory;
use crate::inventory::runs::Runs;
use crate::job::Verdict;
use crate::model::AccessRules;
use crate::printed::{self, Flag};
use crate::session::server::Server;
use crate::session::{Session, run_on_blocking_thread};

/// Names the backup run whose roles and users are restored, and its destination.
pub(crate) struct SavedAccess {
    /// The destination of the backups.
    pub from: String,
    /// The id of the run, the first characters of that id, or `latest`.
    pub run: String,
    /// The label or the address of the run's cluster, if the user has named one.
    pub cluster: Option<String>,
}

/// Adds those of the `saved` roles, users and assignments that `target` lacks. A dry run only shows the plan.
pub(crate) async fn restore_access_only(
    session: &Session,
    target: &Server,
    saved: SavedAccess,
    options: &AccessOptions,
) -> Result<Verdict> {
    let own = session.clone();
    let wanted = run_on_blocking_thread(move || saved.read_rules(&own)).await?;
    let transfer = Transfer::plan_without_collections(session, target, options, wanted).await?;
    if session.is_dry_run {
        return Ok(Verdict::Complete);
    }
    transfer
        .add_missing_items_once()
        .await
        .map_err(|it| transfer.mention_additions_in_error(it))?;
    if transfer.warn_of_failed_additions() {
        return Ok(Verdict::Incomplete);
    }
    Ok(Verdict::Complete)
}

impl SavedAccess {
    /// Reads the roles and users of the run from the destination. Does blocking I/O.
    fn read_rules(&self, session: &Session) -> Result<AccessRules> {
        let storage =
            inventory::open_existing_destination(Path::new(&self.from), &session.context().policy)?;
        let Runs(runs) = Runs::read(session, &*storage, self.cluster.as_deref())?;
        stored::read_rules_of_run(self.find_requested_run(&runs)?, &storage)
    }

    /// Finds the one run with roles and users that the user has named. Fails if none or several of the `runs` match.
    fn find_requested_run<'a>(&self, runs: &'a [RunRecord]) -> Result<&'a RunRecord> {
        let id = self.run.as_str();
        let saving = runs.iter().filter(|it| it.has_attachments());
        let found: Vec<&RunRecord> = if id == "latest" {
            let last_of_each = BTreeMap::from_iter(saving.map(|it| (&it.cluster, it)));
            last_of_each.into_values().collect()
        } else {
            saving
                .filter(|it| !id.is_empty() && it.id.starts_with(id))
                .collect()
        };
        let error = match found[..] {
            [run] => return Ok(run),
            [] => Error::new(
                Kind::NotFound,
                format!("there is no run `{id}` with roles and users"),
            ),
            _ => Error::new(Kind::Usage, format!("`{id}` can mean several runs")),
        };
        let list = printed::backups_ls().with([Flag::Runs]);
        Err(error.with_hint(format!("pass the id of a run from `{list}`")))
    }
}
