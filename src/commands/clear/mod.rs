//! `col clear`: deletes the objects of a collection, or the collection itself.
//!
//! Deleting and re-creating a collection is exact, and about a hundred times faster than deleting its objects. Between
//! the two calls the collection exists only in the job folder. So the definition, the tenants and the shard names are
//! written to plain files with fsync before the first call, and a scratch collection shows that this server re-creates
//! the definition exactly. Objects are deleted by id if only some tenants are selected, or if that check fails.

mod agreement;
mod archived_copy;
mod backup_first;
mod claim;
mod facts;
mod give_up;
mod method;
mod plan;
mod recreate;
mod request;
mod scratch_check;
mod selected;
mod verb;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::identity::Guard;
use super::obligations::blocked_writes;
use super::obligations::blocked_writes::left_for_clear;
use super::session::{Claimed, Outcome, Session, Unfinished};
use super::subset::Subset;
use crate::commands::session::Running;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobKind};
use crate::journal::{JobFolder, Note};
use crate::model::CollectionName;
use crate::weaviate::{Connection, TenantStatus};
use archived_copy::ArchivedCopy;
use claim::{claim, forget_unfinished};
pub use plan::{ClearPlan, plan_clear};
use recreate::{Planned, Recreation};
pub(super) use request::{cancel, resume};
use verb::Clear;

/// The latest update time of what a clear by id deletes, by the server's clock in Unix milliseconds: what was written after
/// the plan is kept.
const LAST_UPDATE: Note<i64> = Note::named("last update to delete");

/// What to do if the collection changed since the user confirmed its plan.
fn see_new_plan(delete_schema: bool) -> &'static str {
    match delete_schema {
        true => {
            "run the command again to see and confirm the new plan; if applications write to the collection all the time, pass --with-new to delete new objects, too"
        }
        false => {
            "run the command again to see and confirm the new plan; if applications write to the collection all the time, pass --method by-id, which keeps new objects"
        }
    }
}

/// How a collection is cleared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClearMethod {
    /// Re-create the collection if that is exact on this server, otherwise delete by id.
    #[default]
    Auto,
    /// Delete the collection and create it again.
    Recreate,
    /// Delete the objects in batches.
    ById,
}

impl ClearMethod {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            ClearMethod::Auto => "auto",
            ClearMethod::Recreate => "recreate",
            ClearMethod::ById => "by-id",
        }
    }

    /// The method of that name.
    pub fn parse(name: &str) -> Result<Self> {
        [ClearMethod::Auto, ClearMethod::Recreate, ClearMethod::ById]
            .into_iter()
            .find(|method| method.name() == name)
            .ok_or_else(|| {
                Error::new(Kind::Usage, format!("unknown method `{name}`"))
                    .with_hint("use auto, recreate or by-id")
            })
    }
}

/// What `col clear` was asked for. The user has already confirmed it.
#[derive(Clone, Debug)]
pub struct ClearRequest {
    /// The server.
    pub connection: Connection,
    /// Its name.
    pub collection: CollectionName,
    /// True to delete the collection as well.
    pub delete_schema: bool,
    /// The method.
    pub method: ClearMethod,
    /// The tenants to clear; empty means all.
    pub tenants: Vec<String>,
    /// The objects to delete. A selection of properties makes no sense here.
    pub subset: Subset,
    /// Where to back the collection up before anything is deleted.
    pub backup_to: Option<PathBuf>,
    /// What happens to inactive tenants.
    pub inactive: ClearInactive,
    /// True to delete what is written after the plan, too. It is needed where the whole collection is deleted: by id, what
    /// is written after the plan is kept.
    pub with_new: bool,
    /// True to block writes from the start of the backup until the collection is deleted.
    pub block_writes: bool,
}

/// What happens to inactive tenants, whose objects cannot be counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClearInactive {
    /// Refuse to clear a collection that has inactive tenants.
    #[default]
    Refuse,
    /// Activate them to count their objects, then deactivate them again.
    Activate,
    /// Keep them and their objects.
    Skip,
    /// Delete their objects without counting them.
    Delete,
}

/// The names of settings in a job's identity.
const INACTIVE: &str = "inactive tenants";
const NEW: &str = "new objects";
const WRITES: &str = "writes";

impl ClearInactive {
    /// The setting in a job's identity.
    fn setting(self) -> Option<(String, String)> {
        let word = match self {
            ClearInactive::Refuse => return None,
            ClearInactive::Activate => "activated",
            ClearInactive::Skip => "left as they are",
            ClearInactive::Delete => "deleted uncounted",
        };
        Some((INACTIVE.to_owned(), word.to_owned()))
    }

    /// Reads the setting back from a job's identity.
    pub(super) fn of(identity: &Identity) -> Self {
        let setting = identity.settings.iter().find(|(name, _)| name == INACTIVE);
        match setting.map(|(_, word)| word.as_str()) {
            None => ClearInactive::Refuse,
            Some("activated") => ClearInactive::Activate,
            Some("left as they are") => ClearInactive::Skip,
            Some(_) => ClearInactive::Delete,
        }
    }
}

/// What a later run must match to continue the job.
fn identity(request: &ClearRequest, method: ClearMethod) -> Identity {
    let mut settings = Vec::new();
    if request.delete_schema {
        settings.push(("definition".to_owned(), "deleted".to_owned()));
    } else if method != ClearMethod::Auto {
        settings.push(("method".to_owned(), method.name().to_owned()));
    }
    settings.extend(request.inactive.setting());
    if request.with_new {
        settings.push((NEW.to_owned(), "deleted".to_owned()));
    }
    if request.block_writes {
        settings.push((WRITES.to_owned(), "blocked".to_owned()));
    }
    request.subset.identify(Identity {
        tenants: request.tenants.clone(),
        settings,
        ..Identity::of(JobKind::Clear, request.collection.as_str(), "")
    })
}

/// Clears a collection as planned. The user has seen and confirmed the plan.
pub fn clear<'a>(
    session: &'a Session,
    request: &'a ClearRequest,
    plan: ClearPlan,
) -> Running<'a, Outcome> {
    Box::pin(claim_and_clear(session, request, plan))
}

async fn claim_and_clear(
    session: &Session,
    request: &ClearRequest,
    plan: ClearPlan,
) -> Result<Outcome> {
    if session.is_dry_run {
        return backup_first::dry_run(session, request, &plan);
    }
    let _claim = session.claim(&identity(request, plan.method))?;
    let plan = match session.unfinished {
        Unfinished::Restart => Box::pin(forget_unfinished(session, request, plan)).await?,
        _ => plan,
    };
    let begun = Box::pin(back_up_and_claim(session, request, &plan)).await;
    let (saved, claimed) = match begun {
        Ok(begun) => begun,
        Err(error) => return Err(backup_first::unblock(session, request, &plan, error).await),
    };
    let verb = verb(session, request, plan, saved, &claimed)?;
    let outcome = session
        .run(&verb, claimed, request.collection.as_str())
        .await;
    let put_back = verb.put_tenants_back(&outcome).await;
    let folder = verb.folder.clone();
    drop(verb);
    let summary = outcome.map_err(|error| without_job(session, folder, request, error))?;
    put_back?;
    Ok(summary.into())
}

/// Makes the backup, if there must be one, and starts or continues the job.
async fn back_up_and_claim(
    session: &Session,
    request: &ClearRequest,
    plan: &ClearPlan,
) -> Result<(Option<ArchivedCopy>, Claimed)> {
    let saved = match (
        backup_first::of_unfinished(session, request, plan)?,
        &request.backup_to,
    ) {
        (Some(saved), _) => Some(saved),
        (None, Some(destination)) => {
            Some(Box::pin(backup_first::save(session, request, plan, destination)).await?)
        }
        (None, None) => None,
    };
    let claimed = Box::pin(claim(session, request, plan, saved.as_ref())).await?;
    if request.block_writes {
        let left = left_for_clear(session, &plan.client, &request.collection)?;
        blocked_writes::take_over(&claimed.folder, &left)?;
    }
    Ok((saved, claimed))
}

/// Removes a job that cannot continue: the collection changed since it was planned, the server refused before anything
/// was deleted, or the collection is deleted for good.
fn without_job(
    session: &Session,
    folder: Arc<JobFolder>,
    request: &ClearRequest,
    error: Error,
) -> Error {
    let may_have_deleted = recreate::may_have_deleted(&folder).unwrap_or(true);
    let is_over = match may_have_deleted {
        true => request.delete_schema && error.kind() == Kind::TargetRefused,
        false => {
            error.kind() == Kind::Difference
                && folder.state().is_ok_and(|state| state.tally.batches == 0)
                && folder.obligations().is_ok_and(|owed| owed.is_empty())
        }
    };
    if !is_over {
        return match may_have_deleted {
            true => error,
            false => session.forget_refused(folder, error, |folder, _| folder.remove()),
        };
    }
    match Arc::into_inner(folder).map(JobFolder::remove) {
        Some(Ok(())) => error,
        // The job stays listed and can be cancelled.
        _ => error.with_hint("run the command again, with --restart"),
    }
}

fn verb<'a>(
    session: &'a Session,
    request: &ClearRequest,
    plan: ClearPlan,
    saved: Option<ArchivedCopy>,
    claimed: &Claimed,
) -> Result<Clear<'a>> {
    let chosen = claim::still_chosen(request, &plan, claimed)?;
    let guard = Guard::new(
        plan.client.clone(),
        request.collection.clone(),
        claimed.folder.clone(),
        &claimed.state,
    )?;
    let recreation = Recreation {
        client: plan.client.clone(),
        name: request.collection.clone(),
        folder: claimed.folder.clone(),
        planned: Some(Planned {
            counts: plan.counts.clone(),
            tenants: plan.tenants.clone(),
            archive: saved.clone(),
            with_new: request.with_new,
            is_blocked: request.block_writes,
            delete_schema: request.delete_schema,
            is_sent: AtomicBool::new(false),
        }),
        is_vouched_for: session.is_moved,
    };
    Ok(Clear {
        session,
        request: request.clone(),
        folder: claimed.folder.clone(),
        state: claimed.state.clone(),
        client: plan.client.clone(),
        version: plan.found.version.clone(),
        method: plan.method,
        chosen,
        selection: plan.selected.selection,
        to_activate: plan.to_activate,
        has_inactive: plan
            .tenants
            .iter()
            .any(|tenant| tenant.status != TenantStatus::Hot),
        read_plan: plan.read_plan,
        counts: plan.counts,
        updated_until: match &saved {
            Some(copy) => Some(copy.last_update),
            None => LAST_UPDATE.of(&claimed.state)?,
        },
        guard: Arc::new(guard),
        recreation,
    })
}
