//! The command `status`, which says whether the data of a server is safe, and the checks of `config init`, which say
//! whether a backup would work.
//!
//! `status` reads three sources of facts: the server, the backup destination and the state directory. Its answer is a
//! list of findings, in which every problem has a remedy. A source that cannot be read is a problem of its own, and the
//! findings of the other sources are still shown.
//!
//! `catalog` decides which archives a restore would take, and `cli` prints the findings and sets the exit code.
//!
//! After `catalog` has chosen, `status` runs the restore's own checks on the archives, through `restore/forecast.rs`.

mod access;
mod active_tenant_notes;
mod active_tenants;
mod aliases;
mod archives;
mod backup_trial;
mod context;
mod counts;
mod dropped_vectors;
mod due_tenants;
mod finding;
mod forbidden;
mod forced_schema;
mod forecast;
mod held_back;
mod job_history;
mod jobs;
mod losses;
mod lost_archives;
mod lost_target;
mod merge_command;
mod mismatched_copies;
mod patterns;
mod recovery;
mod restore_obstacles;
mod server;
mod tenants;
mod unloaded;
mod vanished;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::{self, Choice, Holdings};
use crate::commands::backup::check_destination_of_profile;
use crate::commands::run::unlisted_collections::collections_last_seen;
use crate::error::Result;
use crate::inventory::{Overview, is_within_max_age};
use crate::model::Selector;
use crate::printed::{Flag, PrintedCommand};
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::{Client, Connection, Role};
pub(crate) use backup_trial::BackupTrial;
use context::StatusContext;
pub(crate) use finding::Finding;
use job_history::JobHistory;
use jobs::StateDirFindings;
use recovery::{RestoreAllForecast, empty_server_problem};
use server::ServerState;

/// The options of `status`: which destination and collections it checks, and how old a backup, a drill or the last sync
/// of a standby may be before that is a problem.
#[derive(Clone)]
pub(crate) struct StatusRequest {
    /// The backup destination whose archives are checked: a folder or the URL of an object store.
    pub from: PathBuf,
    /// The `--cluster-label` under which the server's archives are stored. `None` if they are stored under the server's
    /// address.
    pub label: Option<String>,
    /// True if the checked destination, `from`, is the backup destination of the user's profile.
    pub is_of_profile: bool,
    /// True if the profile tells backups to leave inactive tenants out.
    pub skips_inactive: bool,
    /// The time after which the profile's backups read an inactive tenant again, if the profile has `activate_every`.
    pub activate_every: Option<Duration>,
    /// The collections whose backups `status` checks.
    pub selector: Selector,
    /// True if the user has selected other collections than the profile does, and so asks only about those. Otherwise
    /// the collections outside the profile's list count too, because `col restore --all` also restores them.
    pub is_narrowed: bool,
    /// The greatest age at which an archive still counts as a recent backup (`--max-age`).
    pub max_age: Duration,
    /// The greatest age at which a drill (a test restore) still counts. With `None`, a missing or old drill is no
    /// problem.
    pub max_drill_age: Option<Duration>,
    /// The longest time that a standby may be behind its source before `status` reports a problem.
    pub max_lag: Duration,
    /// The flags that `status` puts into the commands that it suggests.
    pub remedy_flags: RemedyFlags,
}

impl StatusRequest {
    /// True if a backup that started at `start` is at most `max_age` old, and is not dated in the future.
    fn is_within_max_age(&self, start: Timestamp) -> bool {
        is_within_max_age(start, self.max_age, Timestamp::now())
    }
}

/// The flags with which the commands that `status` suggests reach the same archives. `printed` adds those for the profile
/// and the server.
#[derive(Clone)]
pub(crate) struct RemedyFlags {
    /// The `--from` flag that names the backup destination. `None` if the profile supplies the destination.
    pub from: Option<Flag>,
    /// The `--cluster-label` flag. `None` if no label was given, or if the profile has the same one.
    pub label: Option<Flag>,
    /// The `col backup` command that selects the checked collections, without the other flags.
    pub backup: PrintedCommand,
    /// The flags of `col backup` for a verified backup to the destination, such as `--verify` and `--output`.
    pub output: Vec<Flag>,
    /// The additional flags that `col backup` needs if the server has offloaded tenants, such as `--skip-inactive`.
    pub offloaded: Vec<Flag>,
}

/// Runs the command `status`: reads the server, the destination and the state directory, and returns all findings.
/// Problems come first, and causes come before their symptoms.
pub(crate) async fn collect_status_findings(
    session: &Session,
    connection: &Connection,
    request: &StatusRequest,
) -> Result<Vec<Finding>> {
    let client = Client::new(connection, Role::Source)?;
    let cluster = request
        .label
        .as_deref()
        .unwrap_or(client.address())
        .to_owned();
    let own_session = session.clone();
    let own_request = request.clone();
    let label = cluster.clone();
    let (mut server, overview) = tokio::join!(
        ServerState::read_version_schemas_and_health(session, &client),
        run_on_blocking_thread(move || Overview::read(
            &own_session,
            &own_request.from,
            &label,
            &own_request.selector,
            own_request.max_age
        )),
    );

    let mut all = vec![server::server_health_finding(&client, &server)];
    let unknown = client.grpc_check().require_address().err();
    all.extend(unknown.map(|it| backup_trial::unusable_grpc_finding(&client, &it)));

    let overview = overview.and_then(|found| {
        if request.is_of_profile {
            check_destination_of_profile(session, &request.from)?;
        }
        Ok(found)
    });
    if let Err(error) = &overview {
        all.push(Finding::problem_from_error(
            "destination",
            error,
            "check --from and the access to it",
        ));
    }

    let unreadable = |topic, error| {
        Finding::problem_from_error(topic, &error, "check --state-dir and the access to it")
    };
    let mut local = StateDirFindings::default();
    if let Err(error) = local
        .add_job_findings(&session.state, &client, server.as_ref().ok())
        .await
    {
        all.push(unreadable("jobs", error));
    }
    all.append(&mut local.findings);

    if let Ok(server) = &mut server {
        let found = server
            .record_unloaded_collections(session, &client, request)
            .await;
        all.extend(
            found
                .err()
                .map(|it| Finding::problem_from_error("shards", &it, "read the log of the server")),
        );
        all.extend(server.read_only_shard_findings(&client, &local.blocked_collections));
    }

    if let Ok(overview) = &overview {
        let check = BackupCheck {
            session,
            connection,
            client: &client,
            request,
            unfinished_targets: &local.unfinished_targets,
            has_unfinished_backup: local.has_unfinished_backup,
        };
        check
            .add_archive_findings(&cluster, overview.as_ref(), server.as_mut().ok(), &mut all)
            .await?;
    } else if let Ok(server) = &server {
        all.extend(server.unloaded_collection_problems(&client, None));
    }

    if let Err(error) = local.add_standby_findings(&session.state, client.address(), request) {
        all.push(unreadable("standbys", error));
    }
    all.extend(local.findings);

    session.stop.check()?;
    all.sort_by_key(|it| !it.is_problem);
    Ok(all)
}

/// The step of `status` that compares the archives at the destination with the server.
struct BackupCheck<'a> {
    session: &'a Session,
    connection: &'a Connection,
    client: &'a Client,
    request: &'a StatusRequest,
    /// The collections of the server that an unfinished restore or copy writes to.
    unfinished_targets: &'a BTreeSet<String>,
    has_unfinished_backup: bool,
}

impl BackupCheck<'_> {
    /// Adds the findings about the archives with the label `cluster` to `all`. `overview` is `None` if the destination
    /// does not exist, and `server` if the server could not be read.
    async fn add_archive_findings(
        &self,
        cluster: &str,
        overview: Option<&Overview>,
        mut server: Option<&mut ServerState>,
        all: &mut Vec<Finding>,
    ) -> Result<()> {
        let session = self.session;
        let client = self.client;
        let request = self.request;
        let nothing = Holdings::new(Vec::new(), Vec::new(), Timestamp::now());
        let holdings = overview.map_or(&nothing, |it| &it.stock.holdings);
        let choice = catalog::choose_archives_to_restore(holdings, cluster);

        if let Some(server) = &mut server {
            let selected = choice.selected_collections(&request.selector).into_iter();
            let archived = selected.filter_map(|(name, it)| Some((name, it.newest?)));
            let archived = Vec::from_iter(archived);
            let names = archived
                .iter()
                .map(|(name, _)| *name)
                .chain(request.selector.names.iter().map(String::as_str));
            server.read_aliases(client, names.collect()).await;
            let seen = collections_last_seen(&choice, &request.selector);
            if let Err(error) = server
                .record_forbidden_collections(session, client, seen)
                .await
            {
                all.push(Finding::problem_from_error(
                    "server",
                    &error,
                    "read the log of the server",
                ));
            }
            if let Some(Overview { stock, .. }) = overview {
                server.read_object_counts(client, stock, archived).await;
            }
        }
        let server = server.as_deref();

        let mut recovery = RestoreAllForecast::new(request, &choice, overview.map(|it| &it.stock));
        if let (Some(server), Some(overview)) = (server, overview) {
            all.extend(
                self.run_restore_forecasts(&mut recovery, overview, server)
                    .await?,
            );
        }

        let context = StatusContext {
            request,
            overview,
            choice: &choice,
            address: client.address(),
            server,
            unfinished_targets: self.unfinished_targets,
            has_unfinished_backup: self.has_unfinished_backup,
            history: &JobHistory::read_from_finished_jobs(&session.state, client.address()),
            recovery: &recovery,
        };
        if let Some(server) = server {
            all.extend(server.unloaded_collection_problems(client, Some(&context)));
        }
        all.extend(context.forbidden_collections_problem());
        let findings = context.destination_findings();
        let losses = Vec::from_iter(findings.iter().filter(|it| it.topic == "shrunk").cloned());
        all.extend(findings);
        all.extend(Box::pin(context.dropped_vector_problems(client, &losses)).await);
        all.extend(context.emptied_tenants_note(&losses));
        all.extend(context.active_tenant_notes());
        all.extend(context.vanished_aliases_note());
        all.extend(Box::pin(context.mismatched_copies_notes(session)).await);
        all.extend(context.vanished_access_findings(session, client).await);
        let unmatched = context.unmatched_patterns_problem(all);
        all.extend(unmatched);
        Ok(())
    }

    /// Runs the restore's own checks for `recovery`, and on an empty server also for the archives of other servers.
    /// Returns a problem for each other server from whose archives the empty server could be restored, and a problem if
    /// the checks could not run.
    async fn run_restore_forecasts(
        &self,
        recovery: &mut RestoreAllForecast<'_>,
        overview: &Overview,
        server: &ServerState,
    ) -> Result<Vec<Finding>> {
        let session = self.session;
        let request = self.request;
        let stock = &overview.stock;
        // A client that is derived from the first one knows the server's modules, and does not ask for them again
        // for each collection.
        let target =
            || Client::reusing_earlier_client(Some(self.client), self.connection, Role::Target);
        let mut checked = recovery
            .run_restore_checks(session, stock, server, target()?)
            .await;
        let mut problems = Vec::new();
        let others = other_restorable_servers(recovery.choice, &request.selector);
        if !others.is_empty()
            && self.unfinished_targets.is_empty()
            && server.has_no_objects_or_tenants(self.client).await
        {
            for other in &others {
                let mut recovery = RestoreAllForecast::new(request, other, Some(stock))
                    .marked_as_from_another_server();
                checked = checked.and(
                    recovery
                        .run_restore_checks(session, stock, server, target()?)
                        .await,
                );
                problems.push(empty_server_problem(&recovery));
            }
        }
        if let Err(error) = checked {
            let remedy = "check the access to the archives and to the server";
            problems.push(Finding::problem_from_error("destination", &error, remedy));
        }
        Ok(problems)
    }
}

/// Finds the other servers whose archives a new server could be restored from: those with a restorable archive of a
/// selected collection, the one with the most objects first. Empty if the checked server, `own`, has an archive itself.
fn other_restorable_servers<'a>(own: &Choice<'a>, selector: &Selector) -> Vec<Choice<'a>> {
    if own.newest_chosen_archive().is_some() {
        return Vec::new();
    }
    let mut all = catalog::choose_archives_for_each_server(own.holdings);
    all.retain(|choice| {
        choice
            .selected_collections(selector)
            .iter()
            .any(|(_, chosen)| chosen.archive.is_some() && chosen.is_included_in_restore())
    });
    all.sort_by_cached_key(|it| std::cmp::Reverse(it.total_objects_to_restore()));
    all
}
