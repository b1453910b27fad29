//! Checks whether the server is ready. For some seconds after a start, it answers before its collections are loaded.
//!
//! Observed on 1.40: gRPC is available 8 s before REST. Then definitions, shards and tenants are loaded one by one,
//! and requests for those not loaded yet fail with "could not be found". During all this time,
//! `/v1/.well-known/ready` returns 503. So a refusal, or a schema that was read after a failure, counts only after
//! the server reports that it is ready.
//!
//! It also returns 503 for reasons that may last: an unhealthy member of the cluster, a module that does not respond,
//! or maintenance. So a second request is sent: in `/v1/cluster/statistics`, each node reports whether its own
//! collections are loaded, with the same flags as in `ready` (1.40). Nodes that cannot be reached do not answer our
//! requests either.
//!
//! Behind a load balancer, the node that says it is ready need not be the one that has refused. So a refusal that a loading
//! node may have caused also needs the statistics of all nodes. They may be hidden from the key, or come a moment too late;
//! so `unloaded` also judges a refusal that names a missing index.
//!
//! A gateway may answer 404 to everything while the server restarts, with any body. So "not found" counts only while the
//! server itself is found.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reqwest::StatusCode;

use serde::Deserialize;

use crate::error::{Error, Kind, Reaction, Result};
use crate::sync::erased;
use crate::weaviate::client::Client;

/// A lower bound for the duration of a restart. No node restarts and answers again within this time.
const SHORTEST_RESTART: Duration = Duration::from_secs(1);

impl Client {
    /// Fails with a transient error while the server reports that it is not ready.
    pub async fn check_ready(&self) -> Result<()> {
        self.check_and_cache_ready().await
    }

    /// Implements [`Client::check_ready`]. Remembers that the server was ready until the next transient failure.
    pub(in crate::weaviate) async fn check_and_cache_ready(&self) -> Result<()> {
        let asked = self.http.get_unchecked(".well-known/ready");
        let is_ready = match asked.await?.status {
            StatusCode::SERVICE_UNAVAILABLE => self.are_all_nodes_loaded().await,
            StatusCode::NOT_FOUND => self.expect_gateway_route().await.map(|()| true)?,
            _ => true,
        };
        self.is_known_ready.store(is_ready, Ordering::Relaxed);
        if is_ready {
            Ok(())
        } else {
            Err(Error::transient(format!(
                "{} is not ready; its collections may still be loading",
                self.address()
            )))
        }
    }

    /// Fails with a transient error if the server or one of its nodes is still loading. Call it after a refusal, with
    /// the server's text as `said`, because loading may be the cause.
    pub(in crate::weaviate) async fn fail_if_any_node_loading(&self, said: &str) -> Result<()> {
        erased(async move {
            self.check_and_cache_ready().await?;
            self.fail_on_missing_index_message(said).await?;
            if !self.has_loading_node().await {
                return Ok(());
            }
            self.is_known_ready.store(false, Ordering::Relaxed);
            Err(Error::transient(format!(
                "a node of {} is not ready; its collections may still be loading",
                self.address()
            )))
        })
        .await
    }

    /// True if the server has several nodes, and one of them answers and is not ready.
    async fn has_loading_node(&self) -> bool {
        let known = &self.http.shared.readiness;
        let is_recent = known
            .all_ready
            .lock()
            .is_some_and(|it| it.elapsed() < SHORTEST_RESTART);
        if is_recent || known.are_statistics_hidden.load(Ordering::Relaxed) {
            return false;
        }
        let asked = Instant::now();
        let Some(found) = self.fetch_cluster_statistics().await else {
            return false;
        };
        if found.statistics.iter().all(|node| node.ready) {
            *known.all_ready.lock() = Some(asked);
        }
        found.statistics.len() > 1 && found.reachable().any(|node| !node.ready)
    }

    /// Fetches the states of the nodes. `None` if the request fails, for example because the key lacks the permission
    /// or the server does not support it.
    async fn fetch_cluster_statistics(&self) -> Option<Statistics> {
        let asked = self.http.get_unchecked("cluster/statistics");
        let reply = asked.await.ok()?;
        if reply.status == StatusCode::FORBIDDEN {
            self.http
                .shared
                .readiness
                .are_statistics_hidden
                .store(true, Ordering::Relaxed);
        }
        let body = (reply.status == StatusCode::OK).then_some(&reply.body)?;
        serde_json::from_slice(body).ok()
    }

    /// Fails if the request for the server's version gets status 404, which means that a gateway has lost its route. A
    /// gateway need not pass on the request for readiness, but every command has asked for the version.
    async fn expect_gateway_route(&self) -> Result<()> {
        let asked = self.http.get_unchecked("meta");
        let reply = asked.await?;
        if reply.status != StatusCode::NOT_FOUND {
            return Ok(());
        }
        self.is_known_ready.store(false, Ordering::Relaxed);
        self.answers.are_doubted.store(true, Ordering::Relaxed);
        Err(self.http.missing_route_error(&reply))
    }

    /// True if all nodes report that their collections are loaded.
    async fn are_all_nodes_loaded(&self) -> bool {
        self.fetch_cluster_statistics()
            .await
            .is_some_and(|it| it.is_loaded())
    }

    /// Returns the error, or a transient one if the cause may be a server that is not ready or a key that can be
    /// renewed. A transient error makes the client distrust what it has cached, because the server may have been
    /// restarted.
    pub(in crate::weaviate) async fn reclassify_error_by_server_state(
        &self,
        error: Error,
    ) -> Error {
        erased(async move {
            if error.is_transient() {
                self.is_known_ready.store(false, Ordering::Relaxed);
                self.answers.are_doubted.store(true, Ordering::Relaxed);
                self.missing.are_asked.store(false, Ordering::Relaxed);
                self.note_refusing_replica(&error);
                self.note_transient_failure();
                return error;
            }
            if error.reaction() != Reaction::Permanent {
                return error;
            }
            if error.kind() == Kind::Unauthorised {
                return self.http.transient_if_key_renewable(error).await;
            }
            let ready = self.fail_if_any_node_loading(error.message()).await;
            ready.err().unwrap_or(error)
        })
        .await
    }
}

#[derive(Deserialize)]
struct Statistics {
    statistics: Vec<Node>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    status: Option<String>,
    #[serde(default)]
    ready: bool,
    #[serde(default)]
    db_loaded: bool,
}

impl Statistics {
    fn reachable(&self) -> impl Iterator<Item = &Node> {
        let is_there = |node: &&Node| match node.status.as_deref() {
            Some("UNAVAILABLE" | "TIMEOUT") => false,
            Some(_) | None => true,
        };
        self.statistics.iter().filter(is_there)
    }

    fn is_loaded(&self) -> bool {
        let mut there = self.reachable().peekable();
        there.peek().is_some() && there.all(|node| node.ready && node.db_loaded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_reachable_nodes_must_have_loaded_their_collections() {
        let loaded = r#"{"status":"UNHEALTHY","ready":true,"dbLoaded":true}"#;
        let away = r#"{"status":"UNAVAILABLE","name":"b"}"#;
        for (nodes, is_loaded) in [
            (vec![loaded], true),
            (vec![loaded, away, r#"{"status":"TIMEOUT"}"#], true),
            (vec![loaded, r#"{"status":"HEALTHY"}"#], false),
            (vec![loaded, r#"{"ready":true}"#], false),
            (
                vec![loaded, r#"{"status":"HEALTHY","dbLoaded":true}"#],
                false,
            ),
            (vec![away], false),
            (vec![], false),
        ] {
            let text = format!(r#"{{"statistics":[{}]}}"#, nodes.join(","));
            let found: Statistics = serde_json::from_str(&text).unwrap();
            assert_eq!(found.is_loaded(), is_loaded, "{text}");
        }
    }
}
