//! `col restore`: writes archives to collections.
//!
//! This file starts and cancels a restore, and defines the two types that its other files share: the operation, and the
//! plan of one archive. `archive_plan` makes that plan, `life_cycle` has the steps before and around the job, and `verb`
//! has the job's stages.

mod already_done;
mod ambiguous_files;
mod archive_pages;
mod archive_plan;
mod awaited_tenants;
mod cautions;
mod collection_restore;
mod damage;
mod dangling_references;
pub(super) mod drill;
mod dry_run;
pub(crate) mod earlier_options;
mod expired;
mod facts;
pub(super) mod forecast;
mod foreign_file_gaps;
mod group;
pub(super) mod holders;
mod job_identity;
mod left_alone;
mod life_cycle;
mod missing_targets;
mod missing_tenants;
pub(super) mod opening;
mod options;
mod plan;
mod precheck;
mod provisional;
mod questions;
mod references;
mod replace;
mod replacement_checks;
mod report;
mod retry;
pub(super) mod scratch;
mod searchable;
mod stand_ins;
mod switch;
mod target_name;
mod tenant_marks;
mod tenant_move;
mod tenant_patterns;
pub(crate) mod triage;
mod unfinished_job;
mod unloaded;
mod verb;

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::OnceCell;

use super::backup::safety_archive::SafetyArchive;
use super::driver::Driver;
use super::request::RestoreOptions;
use crate::archive::{Archive, Selection};
use crate::error::Result;
use crate::inventory::read_marks::{self, ArchivesInUse};
use crate::inventory::related::SharedDestinations;
use crate::job::{self, Identity};
use crate::journal::JobFolder;
use crate::model::{CollectionName, ExpirySettings};
use crate::receiver::{self, TargetPlan};
use crate::recorded::{JobSettings, unfinished};
use crate::session::server::Server;
use crate::session::{OperationFuture, Outcome, Session};
use crate::weaviate::{Client, Role};
pub(crate) use damage::{any_job_awaits_other_archive, apply_use_archive_flag};
pub(super) use facts::expected_object_counts;
use group::Group;
pub(super) use job_identity::inherit_verify_flag;
use life_cycle::build_restore_verb;
use precheck::contents;
use replace::survey::Survey;
pub(super) use retry::{change_options_for_retry, restrict_to_stored_rejects};

/// What is known about an archive and its target before anything is written.
pub(super) struct ArchivePlan {
    request: RestoreOptions,
    /// The archive as the restore reads it: with its holders, a moved tenant and the conversion of its objects.
    archive: Archive,
    /// The archive that was named, without its holders and without a moved tenant.
    stored: Archive,
    /// The sentence which says that the backup's `--verify` has found the archive different from its collection.
    recorded_difference: Option<String>,
    target: TargetPlan,
    /// True if an earlier request has shown that the API key may read the objects of the target.
    is_known_readable: bool,
    /// The part of the archive that is restored, as far as it is known without reading it.
    selection: Selection,
    /// The time to live of the target, if the selection leaves out expired objects.
    expiry: Option<ExpirySettings>,
    /// The summary of the archived objects. It is empty until the archive has been read.
    contents: OnceCell<contents::Contents>,

    /// The differences between the archive and the target, for `--replace`. `None` without that flag, if the collection
    /// is missing, or if an earlier job continues.
    survey: Option<Survey>,
    /// The archive of `--backup-to`, if this attempt has made it.
    safety_archive: Option<Arc<SafetyArchive>>,
}

/// The plans of the archives that the job reads. With `--retry-rejects`, an archive without rejected objects is
/// skipped; it is only needed for the new names in references.
fn plans_with_anything_to_restore(group: &[ArchivePlan]) -> impl Iterator<Item = &ArchivePlan> {
    group
        .iter()
        .filter(|planned| planned.request.has_anything_to_restore())
}

fn target_plans(group: &[ArchivePlan]) -> Vec<&TargetPlan> {
    group.iter().map(|planned| &planned.target).collect()
}

/// Cancels an unfinished restore, and frees its `archives` for `backups prune`.
pub(super) async fn cancel_restore(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    archives: &[PathBuf],
    remove_target: bool,
) -> Result<()> {
    let state = folder.state()?;
    let holders = holders::noted_holder_paths(&state);
    let identity = state.spec.identity;
    receiver::cancel_restore_or_copy(session, server, folder, remove_target).await?;
    if !remove_target && JobSettings::of(&identity).replaces() {
        session.warn(
            "what the job has replaced stays, so the collection may differ from the archive and \
             from its earlier state; to make it equal to the archive, repeat the restore",
        );
    }
    let archives = archives.iter().chain(&holders).map(PathBuf::as_path);
    if let Err(error) = read_marks::remove_read_marks(&identity, archives) {
        session.warn(&format!(
            "`backups prune` will keep the archives of this job for another week: {error}"
        ));
    }
    Ok(())
}

/// Restores archives as one job: first all definitions, then all objects, then all references. Before anything is
/// written, every archive's header, version and checksums are checked, unsupported settings are reported, and every
/// reference must lead to a collection.
pub(super) fn restore<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    requests: &'a [RestoreOptions],
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let session = driver.session;
        let mut operation = RestoreOperation::open_archives(session, server, requests.to_vec())?;
        // The answer to this question changes how the files are read, and so the identity of the job. Therefore it is
        // asked first.
        if driver.confirm.can_ask() && !session.is_dry_run {
            let questions = operation.questions_about_missing_properties_key().await?;
            driver.ask_for_confirmation(&questions).await?;
            if !questions.is_empty() {
                let mut requests = operation.requests;
                for request in &mut requests {
                    request.reading.flat = true;
                    request.opened = None;
                }
                operation = RestoreOperation::open_archives(session, server, requests)?;
            }
        }
        operation.driver = Some(driver);
        operation.swap_damaged_job_archives()?;
        if !driver.is_resumed_by_id {
            operation.refuse_replace_during_other_merge()?;
        }
        let outcome = driver.plan_and_run(&mut operation).await;
        let outcome = outcome.map_err(|error| {
            let error = operation.requests.iter().fold(error, |error, request| {
                replacement_checks::extend_hint_for_refused_options(request, error)
            });
            let error = operation.add_exclude_flag_hint(error);
            operation.mark_damage_and_add_hint(driver, operation.add_col_rm_hint(error))
        });
        if let Some(in_use) = &mut operation.in_use {
            // An unfinished job needs its archives again.
            let may_be_unfinished = outcome.is_err() || driver.request.partition.is_some();
            in_use.is_kept =
                may_be_unfinished && may_have_unfinished_job(session, &operation.group.identity);
        }
        outcome
    })
}

/// True if an unfinished job has the same archives and collections as `identity`, or if the jobs cannot be listed.
fn may_have_unfinished_job(session: &Session, identity: &Identity) -> bool {
    !unfinished::with_same_ends(&session.state, identity).is_ok_and(|jobs| jobs.is_empty())
}

pub(crate) struct RestoreOperation<'a> {
    session: &'a Session,
    server: Server,
    client: Arc<Client>,
    requests: Vec<RestoreOptions>,
    group: Group,
    in_use: Option<ArchivesInUse>,
    /// The driver that runs this restore. `None` if the operation only inspects the targets, or is a part of a drill.
    driver: Option<&'a Driver<'a>>,
    /// What the other jobs of the command have read of the destination. `None` if this is its only job.
    destinations: Option<SharedDestinations>,
    /// The collections whose archives have failed their check in this attempt.
    damaged: Vec<job::Member>,
    /// True if this attempt has failed after it has finished some collections.
    has_complete: bool,
}

impl<'a> RestoreOperation<'a> {
    /// Checks the options and opens the archives. Sends no request to the server.
    pub fn open_archives(
        session: &'a Session,
        server: &Server,
        mut requests: Vec<RestoreOptions>,
    ) -> Result<Self> {
        for request in &mut requests {
            replacement_checks::refuse_incompatible_options(request)?;
            request.merge |= request.replace;
            if let Some(alias) = &mut request.switch_alias {
                *alias = CollectionName::parse(alias)?.to_string();
            }
        }
        Ok(RestoreOperation {
            server: server.clone(),
            group: Group::open_archives(session, &requests)?,
            client: server.new_client(Role::Target)?,
            session,
            requests,
            in_use: None,
            driver: None,
            destinations: None,
            damaged: Vec::new(),
            has_complete: false,
        })
    }
}
