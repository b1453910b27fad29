//! `col check`: finds the stored objects of a live collection that no search finds.
//!
//! The check only reads, and is no job. A repair is a job that makes the same scan and mends what it finds.

mod repair;
mod repair_writes;
mod report;
mod scan;

use crate::commands::request::CheckOptions;
use crate::error::Result;
use crate::live::identity::warn_of_unfinished_writers;
use crate::printed;
use crate::recorded::unfinished;
use crate::session::server::Server;
use crate::session::{OperationFuture, Session};
use crate::weaviate::Role;
pub(super) use repair::{cancel_repair, repair_collection, repair_tenants_within_job};
pub(crate) use report::CheckReport;
use scan::{OnMiss, Scan, ScanPlan};

/// Checks one collection, and calls `on_miss` for each object and each index in which searches miss it.
pub(crate) fn check_indexes<'a>(
    session: &'a Session,
    server: &'a Server,
    options: &'a CheckOptions,
    on_miss: OnMiss<'a>,
) -> OperationFuture<'a, CheckReport> {
    Box::pin(async move {
        let plan = ScanPlan::inspect_collection(session, server.new_client(Role::Source)?, options)
            .await?;
        warn_of_unfinished_writers(session, &plan.client, &plan.name).await?;
        warn_of_unfinished_repair(session, &plan)?;
        let scan = Scan::new(session, &plan, None, on_miss)?;
        session.stop.cuts_short(Box::pin(scan.run())).await
    })
}

/// Warns if the collection has an unfinished repair job. The check itself cannot reveal such a repair, because searches
/// also find an object whose vector the repair has left changed by one bit.
fn warn_of_unfinished_repair(session: &Session, plan: &ScanPlan) -> Result<()> {
    for state in unfinished::repairs_of(&session.state, plan.name.as_str(), plan.client.address())?
    {
        session.warn(&format!(
            "a repair of `{}` is unfinished, so some vectors may differ in one bit; run `{}`",
            plan.name,
            printed::jobs_resume(&state.job)
        ));
    }
    Ok(())
}
