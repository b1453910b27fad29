//! The command `health`: checks within seconds whether a server is usable.
//!
//! It checks REST, readiness, gRPC, the nodes and the shards, and changes nothing. The results are returned as a
//! `Plan`, which `cli` prints.

use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};

use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::live::{lookup, read_only};
use crate::printed::{PrintedCommand, Verb};
use crate::session::Session;
use crate::weaviate::{Client, Connection, Role, Transport, is_read_only_mode_error};

/// The time limit of all checks of `health` together. A server that does not answer at all is reported by the first
/// check, the request for its version.
const TOTAL_TIME_LIMIT: Duration = Duration::from_secs(5);
/// The least time that the remaining checks of `health` get, even if the request for the version has used up the time
/// limit.
const MIN_TIME_FOR_CHECKS: Duration = Duration::from_millis(500);

/// Checks a server's version, readiness, gRPC, nodes and read-only shards, and returns the results for display. Fails
/// if the server is not ready, or if a check that every job needs gets no answer.
pub async fn health(session: &Session, connection: &Connection) -> Result<Plan> {
    let began = Instant::now();
    let client = Client::new(connection, Role::Source)?;
    let version = lookup::connect_and_check_version(session, &client).await?;

    let left = match session.policy.wait_for_server {
        Some(_) => TOTAL_TIME_LIMIT,
        None => TOTAL_TIME_LIMIT
            .saturating_sub(began.elapsed())
            .max(MIN_TIME_FOR_CHECKS),
    };
    let (is_ready, grpc, nodes, shards) = tokio::join!(
        run_check_with_timeout(left, "the readiness check", async {
            Ok(client.is_ready().await)
        }),
        run_check_with_timeout(left, "gRPC", client.reach_grpc(None)),
        run_check_with_timeout(left, "the list of nodes", client.node_states()),
        run_check_with_timeout(
            left,
            "the list of shards",
            read_only::list_read_only_shards(&client)
        ),
    );
    let is_ready = is_ready?;
    let nodes = nodes?;

    let mut plan = Plan::new("health");
    plan.field("server", client.address())
        .field("version", version)
        .flag("ready", is_ready);

    let words = match (
        client.transport(),
        client.grpc_check().require_address().and(grpc),
    ) {
        (Transport::Rest, _) => "not used".to_owned(),
        (_, Ok(())) => "yes".to_owned(),
        (Transport::Grpc, Err(error)) => return Err(error),
        (Transport::Auto, Err(error)) if connection.grpc_url.is_none() => {
            format!("no: {error}; {}", error.hint().unwrap_or_default())
        }
        (Transport::Auto, Err(error)) => format!("no: {error}"),
    };
    plan.typed("grpc", words, client.reaches_grpc());

    let mut members = Map::new();
    for (node, status) in nodes {
        plan.words(format!("node {node}"), &status);
        members.insert(node, Value::from(status));
    }
    plan.member("nodes", members);

    let words = match &shards {
        Ok(all) if all.is_empty() => None,
        Ok(all) => {
            let count = counted(all.values().map(|it| it.len() as u64).sum(), "shard");
            let names = some_of(&Vec::from_iter(all.keys().map(String::as_str)));
            Some(format!(
                "{count} of {names}; the server's disk may be full, and `{}` has the remedy",
                PrintedCommand::new(Verb::Status)
            ))
        }
        Err(error) if is_read_only_mode_error(error) => Some(error.to_string()),
        Err(error) => Some(format!("unknown: {error}")),
    };
    if let Some(words) = words {
        plan.words("read-only", words);
    }
    plan.member("read_only_shards", json!(shards.ok()));

    if is_ready {
        Ok(plan)
    } else {
        Err(Error::new(
            Kind::Exhausted,
            format!("{} is not ready", client.address()),
        ))
    }
}

/// Runs one health check, and fails with an error that mentions `name` if the check takes longer than `limit`.
async fn run_check_with_timeout<T>(
    limit: Duration,
    name: &str,
    check: impl Future<Output = Result<T>>,
) -> Result<T> {
    let late = |_| {
        let limit = humantime::format_duration(Duration::from_millis(limit.as_millis() as u64));
        Err(Error::new(
            Kind::Exhausted,
            format!("{name}: no answer within {limit}"),
        ))
    };
    tokio::time::timeout(limit, check)
        .await
        .unwrap_or_else(late)
}
