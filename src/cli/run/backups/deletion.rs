//! `backups prune` and `backups rm`: show which archives would be deleted, ask, delete them and print the result.
//! `inventory` decides which archives may go.

use jiff::Timestamp;
use serde_json::Value;

use super::rows::{HEADING, NUMERIC_COLUMNS, archive_as_json, archive_row_cells};
use super::scope;
use crate::catalog::Policy;
use crate::cli::flags::backups::{BackupsPruneArgs, BackupsRmArgs, DEFAULT_KEEP_LAST, destination};
use crate::cli::flags::retention_time;
use crate::cli::numbers;
use crate::cli::render::render_table;
use crate::cli::run::{CommandContext, CommandOutcome, DEFAULT_GRACE_PERIOD};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::inventory::{
    self, Fate, PrunePlan, PruneRequest, PrunedArchives, Scope, Verdict, format_to_minute,
};
use crate::journal::StateDir;
use crate::session::{Session, run_on_blocking_thread};

/// The maximum number of archives that a question names.
const MAX_ARCHIVES_IN_PROMPT: usize = 20;

pub(super) async fn prune(run: &CommandContext, args: &BackupsPruneArgs) -> Result<CommandOutcome> {
    if !args.accept_loss.is_empty() {
        return accept_losses(run, args).await;
    }
    let times = run
        .line
        .given_flag_values("keep_within")
        .into_iter()
        .flatten();
    for warning in
        times.filter_map(|it| retention_time::ambiguous_unit_warning(&it.to_string_lossy()))
    {
        run.screen.warn_despite_quiet(&warning);
    }
    // The jobs are only read, and their disk may be the one that is full.
    let session = run.base_session(
        StateDir::look(&run.state_dir()?),
        Some(DEFAULT_GRACE_PERIOD),
    )?;
    let mut scope = scope(&args.scope);
    // The retention of a profile is that of its own server.
    scope.cluster = scope.cluster.or(run.from_profile.server.clone());
    let request = PruneRequest {
        from: destination(&args.scope.from)?,
        scope,
        groups_of: Vec::new(),
        policy: args.policy(),
    };
    if args.retire {
        let prune = async |request| plan_and_delete(run, &session, args, request).await;
        let retired = super::retirement::retire_collections(run, &session, args, request, prune);
        return Box::pin(retired).await;
    }
    plan_and_delete(run, &session, args, request).await
}

/// Plans the prune of the `request`, and shows it or carries it out.
pub(super) async fn plan_and_delete(
    run: &CommandContext,
    session: &Session,
    args: &BackupsPruneArgs,
    request: PruneRequest,
) -> Result<CommandOutcome> {
    let plan = plan_deletion(session, &request, args.retire).await?;
    let rule = (args.uses_default_policy() && !args.retire).then(|| {
        format!("keep the last {DEFAULT_KEEP_LAST} of each collection, because no --keep flag or profile gives a rule")
    });
    // A question has the rule in its plan.
    if let Some(rule) = &rule
        && (args.deletion.dry_run || args.deletion.force)
    {
        run.screen.note(&format!("the default applies: {rule}"));
    }
    if args.deletion.dry_run {
        return show_prune_verdicts(run, &plan);
    }
    confirm_and_delete(run, session, request, plan, rule, args.deletion.force)
        .await
        .map(|_| CommandOutcome::default())
}

pub(super) async fn remove(run: &CommandContext, args: &BackupsRmArgs) -> Result<CommandOutcome> {
    let session = run.base_session(
        StateDir::look(&run.state_dir()?),
        Some(DEFAULT_GRACE_PERIOD),
    )?;
    let request = PruneRequest {
        from: destination(&args.from)?,
        scope: Scope::default(),
        groups_of: Vec::new(),
        policy: Policy {
            tags: args.keep_tags.clone(),
            ..Policy::default()
        },
    };
    let own = session.clone();
    let asked = request.clone();
    let id = args.id.clone();
    let plan = run_on_blocking_thread(move || {
        inventory::plan_single_archive_removal(&own, &asked, &id, Timestamp::now())
    })
    .await?;
    if args.deletion.dry_run {
        return show_prune_verdicts(run, &plan);
    }
    let pruned =
        confirm_and_delete(run, &session, request, plan, None, args.deletion.force).await?;
    if pruned.deleted.is_empty() && pruned.by_others == 0 {
        return Err(Error::new(
            Kind::Failed,
            format!("archive `{}` was not deleted", args.id),
        ));
    }
    Ok(CommandOutcome::default())
}

/// Asks the user to confirm the deletion of the planned archives, deletes them, and prints the result. `default_rule`
/// describes the rule of retention, if the user has given none.
async fn confirm_and_delete(
    run: &CommandContext,
    session: &Session,
    request: PruneRequest,
    plan: PrunePlan,
    default_rule: Option<String>,
    force: bool,
) -> Result<PrunedArchives> {
    let count = plan.deleted().count();
    if count > 0 && !force {
        let question = deletion_prompt_plan(&request, &plan, default_rule);
        let wanted = format!("{} will be deleted.", counted(count as u64, "archive"));
        run.confirmation_prompter(session, false, &[])
            .confirm_yes_or_no(&question, wanted, "--force")
            .await?;
    }
    run.show_temporarily_kept(&plan);
    let judged = plan.verdicts.len();
    let pruned = delete_planned(session, request, plan).await?;
    run.show_pruned(&pruned, judged, true)?;
    Ok(pruned)
}

async fn accept_losses(run: &CommandContext, args: &BackupsPruneArgs) -> Result<CommandOutcome> {
    let mut session = run.read_only_session()?;
    session.is_dry_run = args.deletion.dry_run;
    let from = destination(&args.scope.from)?;
    let wanted = args.accept_loss.clone();
    let verb = if args.deletion.dry_run {
        "could"
    } else {
        "may"
    };
    for file in
        run_on_blocking_thread(move || inventory::accept_losses(&session, &from, &wanted)).await?
    {
        run.screen
            .note(&format!("later prunes {verb} delete `{file}`"));
    }
    Ok(CommandOutcome::default())
}

async fn plan_deletion(
    session: &Session,
    request: &PruneRequest,
    retire: bool,
) -> Result<PrunePlan> {
    let session = session.clone();
    let request = request.clone();
    let plan = if retire {
        inventory::plan_deleted_collections_prune
    } else {
        inventory::plan_prune
    };
    run_on_blocking_thread(move || plan(&session, &request, Timestamp::now())).await
}

async fn delete_planned(
    session: &Session,
    request: PruneRequest,
    plan: PrunePlan,
) -> Result<PrunedArchives> {
    let session = session.clone();
    run_on_blocking_thread(move || inventory::prune(&session, &request, &plan, Timestamp::now()))
        .await
}

fn show_prune_verdicts(run: &CommandContext, plan: &PrunePlan) -> Result<CommandOutcome> {
    let deleted = plan.deleted().count();
    if run.line.output.json {
        for verdict in &plan.verdicts {
            let (fate, reasons) = action_and_reasons(verdict);
            let mut members = archive_as_json(&verdict.archived);
            members["fate"] = fate.into();
            members["reasons"] = reasons.into();
            run.screen.data_of("pruned_backup", String::new, members)?;
        }
    } else {
        let rows = plan.verdicts.iter().map(|verdict| {
            let (fate, reasons) = action_and_reasons(verdict);
            let last = if reasons.is_empty() {
                fate.to_owned()
            } else {
                format!("{fate}: {}", reasons.join(", "))
            };
            archive_row_cells(&verdict.archived, &last)
        });
        let mut heading = HEADING;
        heading[6] = "fate";
        run.screen.table(&render_table(
            &run.screen.headings_with_time_zone(&heading),
            rows,
            &NUMERIC_COLUMNS,
        ))?;
    }
    run.screen.note(&format!(
        "{} would be deleted, {} kept",
        counted(deleted as u64, "archive"),
        grouped((plan.verdicts.len() - deleted) as u64)
    ));
    Ok(CommandOutcome::default())
}

fn action_and_reasons(verdict: &Verdict) -> (&'static str, Vec<String>) {
    match &verdict.fate {
        Fate::Deleted => ("delete", Vec::new()),
        Fate::Needed(by) => ("keep", vec![by.clone()]),
        Fate::Renamed => ("keep", vec!["renamed".to_owned()]),
        Fate::Kept(reasons) => {
            let names = reasons.iter().map(|reason| reason.name().to_owned());
            ("keep", names.collect())
        }
    }
}

fn deletion_prompt_plan(
    request: &PruneRequest,
    plan: &PrunePlan,
    default_rule: Option<String>,
) -> Plan {
    let mut question = Plan::new(format!("delete archives in `{}`", request.from.display()));
    if let Some(rule) = default_rule {
        question.words("default rule", rule);
    }
    for archived in plan.deleted().take(MAX_ARCHIVES_IN_PROMPT) {
        let entry = &archived.entry;
        let what = format!(
            "{} of {}, {}, {}",
            entry.collection,
            format_to_minute(entry.timestamp),
            counted(entry.object_count, "object"),
            numbers::bytes(entry.size)
        );
        question.words(&entry.id, what);
    }
    let more = plan
        .deleted()
        .count()
        .saturating_sub(MAX_ARCHIVES_IN_PROMPT);
    if more > 0 {
        question.words("…", format!("and {more} more; --dry-run lists all"));
    }
    question
}

impl CommandContext {
    /// Prints a note for each archive that retention keeps only because something still needs it.
    pub(in crate::cli::run) fn show_temporarily_kept(&self, plan: &PrunePlan) {
        for verdict in &plan.verdicts {
            if let Fate::Needed(by) = &verdict.fate {
                let file = &verdict.archived.entry.file;
                let note = format!("`{file}` is kept for now, because it is needed: {by}");
                self.screen.note(&note);
            }
        }
    }

    /// Prints what was deleted. With `is_result`, the names are the output of the command.
    pub(in crate::cli::run) fn show_pruned(
        &self,
        pruned: &PrunedArchives,
        judged: usize,
        is_result: bool,
    ) -> Result<()> {
        for archived in &pruned.deleted {
            let mut members = archive_as_json(archived);
            members["fate"] = "delete".into();
            members["reasons"] = Value::Array(Vec::new());
            if is_result || self.line.output.json {
                let name = || archived.entry.file.clone();
                self.screen.data_of("pruned_backup", name, members)?;
            }
        }
        let deleted = pruned.deleted.len();
        let mut note = format!(
            "{} deleted, {} kept",
            counted(deleted as u64, "archive"),
            grouped((judged - deleted - pruned.by_others) as u64)
        );
        if pruned.by_others > 0 {
            note += &format!(", {} deleted by another process", pruned.by_others);
        }
        if pruned.later > 0 {
            note += "; a prune an hour or more from now frees all their space";
        }
        self.screen.note(&note);
        Ok(())
    }
}
