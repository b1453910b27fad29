//! `col check --repair`: a job of the kind `restore` with one stage and no batches.
//!
//! The indexes themselves hold its progress. So each attempt scans from the start, finds only what is still missing,
//! and needs no proof that the collection is that of the attempt before.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use crate::commands::check::repair_writes::Mending;
use crate::commands::check::report::{CheckReport, LISTED};
use crate::commands::check::scan::{Scan, ScanPlan};
use crate::commands::copy::RepairedStandby;
use crate::commands::driver::{Driver, NewJob, Operation};
use crate::commands::request::{CheckOptions, Work};
use crate::count::counted;
use crate::earlier::{Earlier, Fate};
use crate::engine::{self, Ends, Verb};
use crate::error::Result;
use crate::event::Plan;
use crate::job::{Identity, Job, JobKind, Pass, Summary, Tally};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::handle::CollectionHandle;
use crate::live::identity::check_server_address_unchanged;
use crate::live::indexes::{
    CheckGaps, RepairRounds, RewrittenObjects, UNSTABLE_INDEX_MESSAGE, has_nudges_to_undo,
    reindexer_with_recorded_doubts, undo_nudges,
};
use crate::live::obligations;
use crate::live::permissions::{self, StepNeedingPermission};
use crate::model::CollectionName;
use crate::pipe::Group;
use crate::printed;
use crate::recorded::notes::RESUME_COUNT;
use crate::recorded::setting_names::REPAIR;
use crate::session::facts::require_stage_result;
use crate::session::question::{Question, Risk};
use crate::session::server::Server;
use crate::session::{self, ClaimedJob, OperationFuture, Outcome, Session};
use crate::sync::Mutex;
use crate::weaviate::{Client, CollectionSink, CollectionSource, Role};

/// Runs `col check --repair` for one collection as a job, which has the server index again the objects that searches
/// miss.
pub(in crate::commands) fn repair_collection<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    options: &'a CheckOptions,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        // Every option is named, so that a new one does not compile until it is decided here.
        let CheckOptions {
            collection,
            tenants,
            // A later attempt may change this.
            inactive: _,
        } = options;
        let mut identity = Identity::of(JobKind::Restore, "", collection.as_str());
        identity.tenants.clone_from(tenants);
        identity.add_setting(REPAIR, "yes");
        let mut operation = RepairOperation {
            session: driver.session,
            client: server.new_client(Role::Target)?,
            options,
            identity,
            standby: None,
            follows_another: false,
        };
        driver.plan_and_run(&mut operation).await
    })
}

/// Repairs the indexes of these `tenants` as a stage of another job, whose `folder` records the temporary changes. That
/// job must undo them afterwards, whatever the result: its nudges and its activations.
pub(in crate::commands) fn repair_tenants_within_job<'a>(
    session: &'a Session,
    live: &'a CollectionHandle,
    folder: &'a Arc<JobFolder>,
    tenants: &'a BTreeSet<String>,
) -> OperationFuture<'a, CheckReport> {
    Box::pin(async move {
        let plan = ScanPlan::for_tenants(session, live, tenants).await?;
        let is_resumed = RESUME_COUNT.is_in(&folder.state()?);
        let mending = Mending {
            reindexer: reindexer_with_recorded_doubts(&plan.client, folder, &plan.definition)?,
            folder: folder.clone(),
            rewritten: RewrittenObjects::new(folder, 0),
            standby: None,
            follows_another: is_resumed || session.policy.progress.retries() > 0,
            is_first_scan: AtomicBool::new(true),
            repaired: Mutex::default(),
        };
        repair_in_rounds(session, &plan, &mending).await
    })
}

/// Undoes the temporary changes of an unfinished repair, and deletes the job.
pub(in crate::commands) async fn cancel_repair(
    session: &Session,
    server: &Server,
    folder: JobFolder,
) -> Result<()> {
    let client = server.new_client(Role::Target)?;
    let state = folder.state()?;
    check_server_address_unchanged(session, &state, &client)?;
    undo_temporary_changes(session, &client, &folder).await?;
    session::cancel::delete_job_and_notify(session, folder, &state)
}

/// Restores the vectors that the repair has left changed by one bit, and deactivates the tenants that it has activated.
fn undo_temporary_changes<'a>(
    session: &'a Session,
    client: &'a Arc<Client>,
    folder: &'a JobFolder,
) -> OperationFuture<'a, ()> {
    Box::pin(async move {
        let name = CollectionName::parse(folder.state()?.collection())?;
        let values = undo_nudges(session, client, folder).await;
        values.and(
            obligations::undo_changes_without_identity_check(session, folder, client, &name).await,
        )
    })
}

struct RepairOperation<'a> {
    session: &'a Session,
    client: Arc<Client>,
    options: &'a CheckOptions,
    identity: Identity,
    standby: Option<RepairedStandby<'a>>,
    follows_another: bool,
}

impl RepairOperation<'_> {
    async fn show_plan_and_check_permissions(&self, plan: &ScanPlan) -> Result<()> {
        self.session.show_plan(&build_displayed_plan(plan));
        let activates =
            (!plan.to_activate.is_empty()).then_some(StepNeedingPermission::ActivateTenants);
        let steps = [Some(StepNeedingPermission::UpdateObjects), activates];
        permissions::check_api_key_permissions(
            self.session,
            &self.client,
            plan.name.as_str(),
            &steps,
        )
        .await
    }
}

fn build_displayed_plan(scan: &ScanPlan) -> Plan {
    let mut plan = Plan::new(format!("repair the indexes of `{}`", scan.name));
    plan.server(scan.client.address(), &scan.version)
        .member("collection", scan.name.as_str())
        .member("is_repair", true);
    for (what, count) in [
        (
            "active tenants",
            scan.active.iter().filter_map(|it| it.name()).count(),
        ),
        ("tenants to activate", scan.to_activate.len()),
        ("inactive tenants left out", scan.left_out.len()),
    ] {
        if count > 0 {
            plan.words(what, count);
        }
    }
    plan.words("changes", "the vector of each object that no search finds is written again; its update time changes")
        .words("risk", "a vector that an application writes to such an object at the same moment may be overwritten");
    plan
}

impl Operation for RepairOperation<'_> {
    type Plan = ScanPlan;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.identity
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        check_server_address_unchanged(self.session, job, &self.client)
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        undo_temporary_changes(self.session, &self.client, &earlier.folder).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<ScanPlan> {
        self.follows_another = earlier.is_some();
        ScanPlan::inspect_collection(self.session, self.client.clone(), self.options).await
    }

    async fn dry_run(&self, plan: &ScanPlan, _: Option<&Earlier>) -> Result<()> {
        self.show_plan_and_check_permissions(plan).await
    }

    async fn questions_to_confirm(
        &self,
        plan: &ScanPlan,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        if earlier.is_some_and(Earlier::will_be_resumed) {
            return Ok(Vec::new());
        }
        Ok(vec![
            Risk::DataLoss(plan.name.clone()).into_question(build_displayed_plan(plan)),
        ])
    }

    async fn show_and_check_plan(&mut self, plan: &ScanPlan, _: Option<&Earlier>) -> Result<()> {
        self.show_plan_and_check_permissions(plan).await?;
        self.standby = RepairedStandby::open_if_recorded_standby(
            self.session,
            &self.client,
            &plan.definition,
        )?;
        Ok(())
    }

    async fn decide_fate_of_earlier_job(&self, _: &ScanPlan, earlier: &Earlier) -> Result<Fate> {
        if self.session.is_moved {
            earlier.folder.update_state(|state| {
                state.address = Some(self.client.address().to_owned());
                state.reached.clone_from(&self.session.reached);
            })?;
        }
        Ok(Fate::Continues)
    }

    async fn prepare_for_new_job(
        &self,
        _: &mut ScanPlan,
        _: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        Ok(Vec::new())
    }

    fn options_to_record(&self) -> Work {
        Work::Repair(vec![self.options.clone()])
    }

    async fn create_job(&self, _: &mut ScanPlan, new: NewJob<'_>) -> Result<ClaimedJob> {
        let address = Some(self.client.address().to_owned());
        new.create(
            self.identity.clone(),
            |_| Ok(()),
            |state| state.address = address,
        )
    }

    async fn run_job(&mut self, plan: ScanPlan, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.session;
        let folder = claimed.folder.clone();
        let mending = Mending {
            reindexer: reindexer_with_recorded_doubts(&self.client, &folder, &plan.definition)?,
            folder: folder.clone(),
            rewritten: RewrittenObjects::new(&folder, 0),
            standby: self.standby.take(),
            follows_another: self.follows_another,
            is_first_scan: AtomicBool::new(true),
            repaired: Mutex::default(),
        };
        let verb = Repair {
            session,
            plan,
            mending,
        };
        let outcome = session
            .run_job(&verb, claimed, verb.plan.name.as_str())
            .await;
        if outcome.is_err() && (has_nudges_to_undo(&folder)? || !folder.obligations()?.is_empty()) {
            let is_undone = self.client.is_ready().await
                && undo_temporary_changes(&session.with_short_retries(), &self.client, &folder)
                    .await
                    .is_ok();
            if !is_undone {
                session.warn(&format!(
                    "some vectors may still differ in one bit, and activated tenants are still \
                     active; a resume or `{}` undoes that",
                    printed::jobs_cancel(&folder.id())
                ));
            }
        }
        outcome.map(Outcome::from)
    }
}

/// The only stage of a repair, which scans the collection and has the missed objects indexed again.
#[derive(Clone, Copy)]
struct Mend;

impl engine::Stage for Mend {
    fn name(self) -> &'static str {
        "mend"
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct RepairFacts {
    summary: Option<Summary>,
}

impl engine::Learned for RepairFacts {
    const VERSION: u32 = 1;
}

struct Repair<'a> {
    session: &'a Session,
    plan: ScanPlan,
    mending: Mending<'a>,
}

impl Verb for Repair<'_> {
    type Stage = Mend;
    type Facts = RepairFacts;

    fn before(&self, _: &RepairFacts) -> Result<Vec<Mend>> {
        Ok(Vec::new())
    }

    fn after(&self, _: &RepairFacts) -> Result<Vec<Mend>> {
        Ok(vec![Mend])
    }

    async fn run(&self, _: Mend, _: &Job, _: RepairFacts) -> Result<RepairFacts> {
        let report = repair_in_rounds(self.session, &self.plan, &self.mending).await?;
        let summary = Some(repair_summary(&report, &self.mending)?);
        // Changes may be left to undo, because a tenant may have been deactivated between the two writes of an object.
        undo_temporary_changes(self.session, &self.plan.client, &self.mending.folder).await?;
        Ok(RepairFacts { summary })
    }

    async fn ends(&self, _: Pass, _: &Job, _: &RepairFacts) -> Result<Ends> {
        let sources = Group::<CollectionSource>::of(Vec::new());
        Ok(Ends::new(sources, Group::<CollectionSink>::of(Vec::new())))
    }

    fn summary(&self, _: &Job, facts: &RepairFacts) -> Result<Summary> {
        require_stage_result(Mend, facts.summary.as_ref()).cloned()
    }
}

/// Scans the collection and has the missed objects indexed again, until a scan repairs nothing or the rounds stop
/// converging. Returns the report of the last scan, with the repairs of all.
async fn repair_in_rounds(
    session: &Session,
    plan: &ScanPlan,
    mending: &Mending<'_>,
) -> Result<CheckReport> {
    let mut mended = 0;
    let mut left_by_first_round = None;
    let mut rounds = RepairRounds::default();
    // Indexing an object again can make others unreachable in a graph, so only a scan that repairs nothing counts.
    let mut report = loop {
        let scan = Scan::new(session, plan, Some(mending), &|_| Ok(()))?;
        let scan: OperationFuture<'_, CheckReport> = Box::pin(scan.run());
        let report = scan.await?;
        mended += report.mended;
        left_by_first_round.get_or_insert(report.unfindable);
        rounds.show(session, &plan.name, report.mended, report.unfindable);
        mending.is_first_scan.store(false, Ordering::Relaxed);
        if report.mended == 0 || !rounds.record_round_and_should_continue(report.mended) {
            break report;
        }
    };
    if report.mended > 0 {
        report.add_unchecked_parts(CheckGaps {
            failures: [UNSTABLE_INDEX_MESSAGE.to_owned()].into(),
            ..CheckGaps::default()
        });
    }
    // A round whose searches have failed takes its objects for repaired, and a later one misses them again.
    let missed_again = report
        .unfindable
        .saturating_sub(left_by_first_round.unwrap_or(0));
    report.mended = mended.saturating_sub(missed_again);
    Ok(report)
}

fn repair_summary(report: &CheckReport, mending: &Mending<'_>) -> Result<Summary> {
    let mut notes = vec![format!(
        "this attempt has repaired {}",
        counted(report.mended, "object")
    )];
    notes.extend(mending.rewritten.note(0)?);
    if report.repairable > 0 {
        let advice = if mending.reindexer.has_vector_length_mismatch() {
            "the vectors differ in length, and an index takes only one length; a backup and a \
             restore under a new name keep the objects with the most common length"
        } else {
            "delete each by its id and write it again, or copy the collection to a new name"
        };
        notes.push(format!(
            "{} could not be repaired; {advice}; `col check --json` lists all ids",
            counted(report.repairable, "object")
        ));
    }
    notes.extend(
        report
            .describe_misses()
            .take(LISTED)
            .chain(report.describe_missing_vectors())
            .chain(report.describe_gaps_and_causes()),
    );
    notes.push(CheckReport::LIMIT.to_owned());
    Ok(Summary {
        verdict: report.verdict(),
        tally: Tally {
            accepted: report.objects,
            ..Tally::default()
        },
        notes,
    })
}
