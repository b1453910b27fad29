//! Sends a request over REST, with the checks that precede it and those that explain its failure.
//!
//! A 404 that may be from a gateway is confirmed once. `http/requests.rs` has all other repetitions.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use reqwest::Method;

use super::{Client, absence};
use crate::error::Result;
use crate::sync::erased;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::Reply;

impl Client {
    pub(in crate::weaviate) async fn get(&self, path: &str) -> Result<Reply> {
        self.send(Method::GET, path, None, TimeoutKind::Read).await
    }

    /// Sends a request and reads the whole reply. A missing reply is an error, and so are the statuses 401, 403, 3xx,
    /// 413, 429 and 5xx. The caller evaluates all other statuses, which come from a server that is ready.
    pub(in crate::weaviate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
        patience: TimeoutKind,
    ) -> Result<Reply> {
        erased(async move {
            let is_of_schema = path.starts_with("schema") || path.starts_with("aliases");
            // After a failure, the server may have been restarted.
            if is_of_schema && !self.is_known_ready.load(Ordering::Relaxed) {
                self.check_and_cache_ready().await?;
            }
            if patience == TimeoutKind::Write {
                self.run_pre_write_check(method == Method::PUT && path.starts_with("schema/"))
                    .await?;
                self.http
                    .shared
                    .schema_changes
                    .fetch_add(is_of_schema.into(), Ordering::Relaxed);
            }

            let send = || {
                self.http
                    .send_renewing_key(method.clone(), path, body.clone(), patience)
            };
            let mut answer = send().await;

            if let Ok(reply) = &answer
                && reply.status.is_client_error()
            {
                // Each node has its own objects and shards, but asks the leader for the schema.
                let is_of_node = ["objects", "batch", "graphql"]
                    .iter()
                    .any(|it| path.starts_with(it))
                    || path.contains("/shards");
                if is_of_node {
                    self.fail_if_any_node_loading(&reply.server_message())
                        .await?;
                } else {
                    self.check_and_cache_ready().await?;
                }
                if reply.is_unexplained_not_found() {
                    match absence::written_object_path(path, patience) {
                        Some(object) => erased(self.fail_if_object_exists(&object)).await?,
                        None => answer = erased(send()).await,
                    }
                }
            }

            let answer = match answer {
                Ok(reply) if reply.status.is_success() => {
                    self.http.shared.group_pause.note_answer();
                    return Ok(reply);
                }
                Ok(reply) => Ok(reply),
                Err(error) => Err(self.reclassify_error_by_server_state(error).await),
            };
            erased(self.explain_reply_if_unloaded(path, answer)).await
        })
        .await
    }
}
