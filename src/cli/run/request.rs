//! Hands a request to the library, asks its questions, and turns its outcomes into the result of the command.

use std::io::IsTerminal as _;
use std::sync::Arc;

use crate::api::{Limits, Outcomes, Question, Request, RestoreOptions, Risk, Runner};
use crate::catalog::is_differential_archive_name;
use crate::cli::config::Purpose;
use crate::cli::confirm::{Confirmer, Input, Policy as Answers};
use crate::cli::exit::ExitCode;
use crate::cli::flags::job::{JobFlags, TuningArgs};
use crate::cli::protect::refuse_protected;
use crate::cli::run::connect::ResolvedConnection;
use crate::cli::run::surroundings::RecordedInvocation;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::cli::screen::{Screen, Slot};
use crate::commands::request::{Access, RequiredAccess};
use crate::commands::run::{Caller, CollectionResult};
use crate::count::counted;
use crate::engine::Stop;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::inventory::read_archive_outline;
use crate::job::{JobId, Verdict};
use crate::printed::PrintedCommand;
use crate::session::question::Confirm;
use crate::session::server::{Server, Servers};
use crate::session::{OperationFuture, Session};

impl From<Access> for Purpose {
    fn from(access: Access) -> Self {
        match access {
            Access::Read => Purpose::Read,
            Access::Write => Purpose::Write,
            Access::Destroy => Purpose::Destroy,
        }
    }
}

impl From<Outcomes> for CommandOutcome {
    fn from(outcomes: Outcomes) -> Self {
        let archives = outcomes
            .finished()
            .filter_map(|(_, it)| it.archive.as_ref());
        CommandOutcome {
            code: ExitCode(outcomes.exit_code()),
            archives: archives.map(|path| path.display().to_string()).collect(),
            is_step: outcomes.is_step,
            error: outcomes.error.map(|(_, error)| error),
        }
    }
}

/// The servers of a command, each with its profile.
pub(super) struct Connections {
    pub main: ResolvedConnection,
    /// The source of a copy.
    pub source: Option<ResolvedConnection>,
}

impl Connections {
    pub fn to(main: ResolvedConnection) -> Self {
        Connections { main, source: None }
    }

    pub fn servers(&self) -> Servers {
        let server = |end: &ResolvedConnection| Server {
            reached: Some(end.reached.clone()),
            ..Server::from_connection(&end.connection)
        };
        let main = server(&self.main);
        let mut source = self.source.as_ref().map(server);
        if let Some(same) = source
            .as_mut()
            .filter(|it| it.connection.url == main.connection.url)
        {
            same.shared = main.shared.clone();
        }
        Servers { main, source }
    }

    /// Refuses to delete or overwrite a collection that the profile protects now.
    pub fn refuse_destroying_protected(&self, needs: &RequiredAccess) -> Result<()> {
        let mut names = needs.destroyed.iter();
        names.try_for_each(|name| refuse_protected(name, &self.main.protect))
    }
}

impl CommandContext {
    /// Overrides `limits` with those that are typed, set by variables, or recorded as flags.
    pub(super) fn override_limits_with_flags(
        &self,
        job: &JobFlags,
        mut limits: Limits,
    ) -> Result<Limits> {
        limits.replicas = job.replicas.applied_over(limits.replicas)?;
        Ok(self.override_limits_with_tuning(&job.tuning, limits))
    }

    pub(super) fn override_limits_with_tuning(
        &self,
        tuning: &TuningArgs,
        mut limits: Limits,
    ) -> Limits {
        let is_given = |id| self.line.given_flag_values(id).is_some();
        let typed = tuning.tuning();
        limits.tuning.batch_size = typed.batch_size.or(limits.tuning.batch_size);
        limits.tuning.workers = typed.workers.or(limits.tuning.workers);
        if !tuning.rate.is_empty() {
            limits.tuning.objects_per_second = typed.objects_per_second;
            limits.tuning.bytes_per_second = typed.bytes_per_second;
        }
        if is_given("max_memory") {
            limits.tuning.max_memory = typed.max_memory;
        }
        if is_given("retry_for") {
            limits.retry_for = tuning.patience();
        }
        limits.allow_degraded |= tuning.allow_degraded;
        limits
    }

    /// Carries out a new request from the command line.
    pub(super) async fn run_new_request(
        &self,
        session: &Session,
        ends: &Connections,
        mut request: Request,
    ) -> Result<CommandOutcome> {
        ends.refuse_destroying_protected(&request.work.required_access())?;
        request.partition = self.line.command.partition();
        let runner = self.runner(session, ends, &mut request)?;
        self.report_request_outcomes(session, &request, runner.run(&request).await)
    }

    /// Creates the runner of `request`, which prints on the screen and asks at the terminal. Also stores in the request
    /// the flags that a resume needs, and records the planned work in the metrics.
    pub(super) fn runner(
        &self,
        session: &Session,
        ends: &Connections,
        request: &mut Request,
    ) -> Result<Runner> {
        if self.line.command.takes_node_urls() {
            ends.add_nodes_of_profiles(&mut request.limits);
        }
        self.forbid_pruning_if_limit_unreadable(request);
        let surroundings = RecordedInvocation::of(&self.line, &self.environment, &self.resumed)
            .retain_settings_trusted_at(&self.place);
        request.caller = serde_json::to_value(surroundings).map_err(|cause| {
            Error::new(Kind::Failed, "cannot record the command line").with_cause(cause)
        })?;
        if let Some(Err(error)) = self
            .screen
            .metrics()
            .map(|it| it.record_planned_work(&request.work))
        {
            self.screen.warn(&error.to_string());
        }
        let screen = self.screen.clone();
        Ok(Runner(Caller {
            session: Session {
                reached: Some(ends.main.reached.clone()),
                ..session.clone()
            },
            servers: ends.servers(),
            confirm: Arc::new(self.confirmation_prompter(
                session,
                request.is_forced,
                &ends.main.protect,
            )),
            slots: Some(Arc::new(move |slot| Arc::new(Slot(screen.clone(), slot)))),
        }))
    }

    /// Says what retention has deleted and what drills have found, and returns the result of the command.
    pub(super) fn report_request_outcomes(
        &self,
        session: &Session,
        request: &Request,
        outcomes: Outcomes,
    ) -> Result<CommandOutcome> {
        let results =
            outcomes.results_by_collection(request, &session.state, &self.screen.started_jobs());
        self.screen
            .send_collection_results(outcomes.run.as_ref(), results);
        for (name, outcome) in outcomes.finished() {
            let path = outcome.archive.as_ref();
            let path = path.filter(|it| is_differential_archive_name(&it.to_string_lossy()));
            if let Some((metrics, path)) = self.screen.metrics().zip(path)
                && let Ok(outline) = read_archive_outline(path)
            {
                metrics.record_if_differential(name, &outline);
            }
        }
        for (plan, pruned) in &outcomes.pruned {
            self.show_temporarily_kept(plan);
            self.show_pruned(pruned, plan.verdicts.len(), false)?;
        }
        self.report_drill_results(&outcomes.drilled)?;
        if let (Some((shares, missing)), true) = (&outcomes.shares, self.line.output.json) {
            let members = serde_json::json!({"shares": shares, "missing": missing});
            self.screen.data_of("shares", String::new, members)?;
        }
        let mut done = CommandOutcome::from(outcomes);
        self.report_unreadable_limit(request, &mut done);
        Ok(done)
    }

    /// Adds to the summary a collection that needs no new job, because the earlier `job` has restored it.
    pub(super) fn report_already_restored(
        &self,
        request: &RestoreOptions,
        job: &JobId,
        verdict: Option<Verdict>,
    ) {
        let result = CollectionResult::for_already_restored_collection(request, job, verdict);
        self.screen.send_collection_results(None, vec![result]);
    }

    pub(super) fn confirmation_prompter(
        &self,
        session: &Session,
        force: bool,
        protect: &[String],
    ) -> ConfirmationPrompter {
        ConfirmationPrompter {
            screen: self.screen.clone(),
            stop: session.stop.clone(),
            answers: Answers {
                force,
                no_input: self.line.output.no_input,
                protect: protect.to_vec(),
            },
        }
    }
}

/// Asks at the terminal. A signal while it waits means no.
pub(super) struct ConfirmationPrompter {
    screen: Arc<Screen>,
    stop: Stop,
    answers: Answers,
}

impl ConfirmationPrompter {
    /// Asks for the name of a collection whose data is deleted.
    pub async fn confirm_deletion_by_name(&self, plan: &Plan, name: &str) -> Result<()> {
        let plan = self.screen.plan_for_prompt(plan);
        let name = name.to_owned();
        self.ask(!self.answers.force, move |confirmer| {
            confirmer.destroy(&plan, &name)
        })
        .await
    }

    /// Asks for a yes; `flag` confirms in advance.
    pub async fn confirm_yes_or_no(
        &self,
        plan: &Plan,
        question: String,
        flag: &'static str,
    ) -> Result<()> {
        let plan = self.screen.plan_for_prompt(plan);
        self.ask(true, move |confirmer| {
            confirmer.agree(&plan, &question, flag)
        })
        .await
    }

    async fn confirm_restore_without_objects(&self, plan: &Plan, flags: &[String]) -> Result<()> {
        let collections = counted(flags.len() as u64, "collection");
        let question = format!("{collections} will be restored without objects.");
        let hint = format!(
            "to take the last archives with objects, run `{} {}`; pass --force to restore the empty ones",
            PrintedCommand::same(),
            flags.join(" ")
        );
        let answer = self.confirm_yes_or_no(plan, question, "--force").await;
        answer.map_err(|error| error.with_hint(hint))
    }

    /// Asks `question` on a blocking thread. `waits` is false if the answer was given in advance.
    async fn ask(
        &self,
        waits: bool,
        question: impl FnOnce(Confirmer) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let confirmer = Confirmer::new(
            self.answers.clone(),
            Input::stdin(),
            self.screen.stderr().clone(),
        );
        self.screen.set_prompt_open(waits);
        let asked = tokio::task::spawn_blocking(move || question(confirmer));
        tokio::select! {
            () = self.stop.asked(), if waits => {
                // The cursor is still behind the question.
                self.screen.stderr().line("");
                Err(Error::new(Kind::Declined, "not confirmed: interrupted while waiting for the answer")
                    .with_kept("nothing was changed"))
            }
            answer = asked => {
                self.screen.set_prompt_open(false);
                answer.map_err(|cause| {
                    Error::new(Kind::Failed, "cannot ask for confirmation").with_cause(cause)
                })?
            }
        }
    }
}

impl Confirm for ConfirmationPrompter {
    fn confirm<'a>(&'a self, Question { plan, risk }: &'a Question) -> OperationFuture<'a, ()> {
        match risk {
            Risk::DataLoss(name) => Box::pin(self.confirm_deletion_by_name(plan, name.as_str())),
            Risk::Cost(cost) => {
                Box::pin(self.confirm_yes_or_no(plan, format!("{cost}."), "--revectorize"))
            }
            Risk::FlatObjects(text) => {
                Box::pin(self.confirm_yes_or_no(plan, format!("{text}."), "--flat"))
            }
            Risk::EmptyArchives(flags) => {
                Box::pin(self.confirm_restore_without_objects(plan, flags))
            }
        }
    }

    fn can_ask(&self) -> bool {
        !self.answers.no_input && std::io::stdin().is_terminal()
    }
}
