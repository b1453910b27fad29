//! `status`: is the data safe? And for `config init`: would a backup work?
//!
//! A source of facts that cannot be read is a problem of its own, and the others are still shown.

mod archives;
mod finding;
mod forecast;
mod gaps;
mod jobs;
mod losses;
mod past;
mod recovery;
mod scene;
mod server;
mod tenants;
mod trial;
mod undecided;
mod unloaded;

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::{self, Choice, Holdings};
use crate::commands::backup::check_destination_is_there;
use crate::commands::inventory::{Overview, is_recent};
use crate::commands::session::{Session, apart};
use crate::error::Result;
use crate::model::Selector;
use crate::weaviate::{Client, Connection, Role};
pub(crate) use finding::Finding;
use jobs::LocalState;
use past::Past;
use recovery::{Recovery, of_other_server};
use scene::Scene;
use server::{LastBackup, ServerState};
pub(crate) use trial::Trial;

/// What counts as safe.
#[derive(Clone)]
pub(crate) struct StatusRequest {
    pub from: PathBuf,
    /// The label of the cluster in the archives, if it is not its address.
    pub label: Option<String>,
    /// True if `from` is the destination of the profile.
    pub is_of_profile: bool,
    /// True if the profile tells backups to leave inactive tenants out.
    pub skips_inactive: bool,
    pub selector: Selector,
    /// True if the user asks only about the selected collections. A profile's list leaves the others in a restore.
    pub is_narrowed: bool,
    pub max_age: Duration,
    pub max_drill_age: Option<Duration>,
    pub max_lag: Duration,
    pub words: RemedyWords,
}

impl StatusRequest {
    fn is_recent(&self, start: Timestamp) -> bool {
        is_recent(start, self.max_age, Timestamp::now())
    }
}

/// The words that printed commands need. Each text is empty or starts with a blank.
#[derive(Clone)]
pub(crate) struct RemedyWords {
    pub profile: String,
    /// What reaches the server, besides the profile.
    pub server: String,
    /// What finds the destination, besides the profile.
    pub from: String,
    pub label: String,
    /// What a verified backup of all selected collections needs besides these.
    pub backup: String,
    /// The same for collections that the command names.
    pub output: String,
    /// What a backup needs besides these if tenants are offloaded.
    pub offloaded: &'static str,
}

/// All findings. Problems come first, and causes before their symptoms.
pub(crate) async fn find_status(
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
    let (own, asked, label) = (session.clone(), request.clone(), cluster.clone());
    let (mut server, overview) = tokio::join!(
        ServerState::read(session, &client),
        apart(move || Overview::read(&own, &asked.from, &label, &asked.selector, asked.max_age)),
    );
    let mut all = vec![server::describe(&client, &server, &request.words)];
    let overview = overview.and_then(|found| {
        if request.is_of_profile {
            check_destination_is_there(&session.state, &request.from, &request.words.profile)?;
        }
        Ok(found)
    });
    if let Err(error) = &overview {
        all.push(Finding::failure(
            "destination",
            error,
            "check --from and the access to it",
        ));
    }
    let unreadable =
        |topic, error| Finding::failure(topic, &error, "check --state-dir and the access to it");
    let mut local = LocalState::default();
    if let Err(error) = local.read_jobs(&session.state, client.address(), server.as_ref().ok()) {
        all.push(unreadable("jobs", error));
    }
    all.append(&mut local.findings);
    if let Ok(server) = &mut server {
        let found = server.find_unloaded(session, &client, request).await;
        all.extend(
            found
                .err()
                .map(|it| Finding::failure("shards", &it, "read the log of the server")),
        );
        all.extend(server.judge_shards(&client, &local.blocked));
    }
    if let Ok(overview) = &overview {
        let nothing = Holdings::new(Vec::new(), Vec::new(), Timestamp::now());
        let holdings = overview.as_ref().map_or(&nothing, |it| &it.stock.holdings);
        let choice = catalog::choose(holdings, &cluster);
        if let Ok(server) = &mut server {
            let selected = choice.selected(&request.selector).into_iter();
            let archived = selected
                .filter_map(|(name, it)| Some((name, LastBackup::of(holdings, it.newest?))));
            let archived = Vec::from_iter(archived);
            let names = archived
                .iter()
                .map(|it| it.0)
                .chain(request.selector.names.iter().map(String::as_str));
            server.add_aliases(&client, names.collect()).await;
            server.add_counts(&client, &request.from, archived).await;
        }
        let mut recovery = Recovery::new(request, &choice);
        if let (Ok(server), Some(Overview { stock, .. })) = (&server, overview) {
            // It knows the modules of the server, and does not ask again for each collection.
            let target = || Client::after(Some(&client), connection, Role::Target);
            let mut checked = recovery.check(session, stock, server, target()?).await;
            let others = others_with_archives(&choice, &request.selector);
            if !others.is_empty() && local.written.is_empty() && server.is_empty(&client).await {
                for other in &others {
                    let mut recovery = Recovery::new(request, other).of_another_server();
                    checked = checked.and(recovery.check(session, stock, server, target()?).await);
                    all.push(of_other_server(&recovery));
                }
            }
            let failure = |it| {
                Finding::failure(
                    "destination",
                    &it,
                    "check the access to the archives and to the server",
                )
            };
            all.extend(checked.err().map(failure));
        }
        let scene = Scene {
            request,
            overview: overview.as_ref(),
            choice: &choice,
            address: client.address(),
            server: server.as_ref().ok(),
            unfinished: &local.written,
            past: &Past::read(&session.state, client.address()),
            recovery: &recovery,
        };
        all.extend(
            scene
                .server
                .iter()
                .flat_map(|it| it.judge_unloaded(&client, Some(&scene))),
        );
        all.extend(scene.judge());
    } else if let Ok(server) = &server {
        all.extend(server.judge_unloaded(&client, None));
    }
    if let Err(error) = local.read_standbys(&session.state, client.address(), request) {
        all.push(unreadable("standbys", error));
    }
    all.extend(local.findings);
    session.stop.check()?;
    all.sort_by_key(|it| !it.is_problem);
    Ok(all)
}

/// If the `own` server has no archive: the other servers that have selected ones, the largest first.
fn others_with_archives<'a>(own: &Choice<'a>, selector: &Selector) -> Vec<Choice<'a>> {
    if own.last_archive().is_some() {
        return Vec::new();
    }
    let mut all = catalog::choose_each(own.holdings);
    all.retain(|it| {
        it.selected(selector)
            .iter()
            .any(|it| it.1.archive.is_some() && it.1.is_restored())
    });
    all.sort_by_cached_key(|it| std::cmp::Reverse(it.object_count()));
    all
}
