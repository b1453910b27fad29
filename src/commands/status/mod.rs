//! `status`: is the data safe? And for `config init`: would a backup work?
//!
//! A source of facts that cannot be read is a problem of its own, and the others are still shown.

mod archives;
mod finding;
mod jobs;
mod server;
mod trial;

use std::path::PathBuf;
use std::time::Duration;

use crate::commands::inventory::Overview;
use crate::commands::session::{Session, apart};
use crate::error::Result;
use crate::model::Selector;
use crate::weaviate::{Client, Connection, Role};
pub(crate) use finding::Finding;
use jobs::LocalState;
use server::ServerState;
pub(crate) use trial::Trial;

/// What counts as safe.
#[derive(Clone)]
pub(crate) struct StatusRequest {
    pub from: PathBuf,
    /// The label of the cluster in the archives, if it is not its address.
    pub label: Option<String>,
    pub selector: Selector,
    pub max_age: Duration,
    pub max_drill_age: Option<Duration>,
    pub max_lag: Duration,
    pub words: RemedyWords,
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
}

/// All findings, problems first.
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
    let (own, asked) = (session.clone(), request.clone());
    let (mut server, overview) = tokio::join!(
        ServerState::read(session, &client),
        apart(move || Overview::read(&own, &asked.from, &cluster, &asked.selector, asked.max_age)),
    );
    let mut all = vec![server::describe(&client, &server, &request.words)];
    match &overview {
        Ok(overview) => {
            if let Ok(server) = &mut server {
                let archived = overview
                    .collections
                    .iter()
                    .map(|it| it.freshness.collection.as_str());
                server
                    .add_aliases(&client, archived.clone().collect())
                    .await;
                server.add_counts(&client, archived.collect()).await;
            }
            all.extend(archives::judge(request, overview, server.as_ref().ok()));
        }
        Err(error) => all.push(Finding::failure(
            "destination",
            error,
            "check --from and the access to it",
        )),
    }
    let unreadable =
        |topic, error| Finding::failure(topic, &error, "check --state-dir and the access to it");
    let mut local = LocalState::default();
    if let Err(error) = local.read_jobs(&session.state, client.address()) {
        all.push(unreadable("jobs", error));
    }
    if let Err(error) = local.read_standbys(&session.state, client.address(), request) {
        all.push(unreadable("standbys", error));
    }
    all.extend(local.findings);
    if let Ok(server) = &server {
        all.extend(server.judge_shards(&client, &local.blocked));
    }
    session.stop.check()?;
    all.sort_by_key(|it| !it.is_problem);
    Ok(all)
}
