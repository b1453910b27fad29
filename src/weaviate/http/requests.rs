//! Sends a request over REST and reads its reply up to a maximum size.
//!
//! A request is repeated only if a limit has refused it, once after status 401 if there is a new key, and once to
//! confirm a redirect that may be from a gateway.
//! Replies have a maximum size, so that an endless one cannot exhaust the memory. Redirects are refused,
//! because they could send the key to another host.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use reqwest::{Method, StatusCode, header};

use super::Http;
use crate::error::{Error, Reaction, Result};
use crate::retry::Route;
use crate::sync::erased;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::reply::{Reply, SMALL_REPLY_BYTES, parse_http_date, parse_retry_after};
use crate::weaviate::http::transfer::Transfer;

/// The round-trip time above which a server counts as remote. The server's quickest answer is compared with it.
const LONG_ROUND_TRIP: Duration = Duration::from_millis(30);
/// The maximum size of replies with a single object, which may be very large, or with a list of all tenants. Larger
/// replies are reported as too large.
const MAX_REPLY_BYTES: usize = 256 << 20;
/// The maximum size of a page with several objects. If it is exceeded, a page of half the size is requested.
const MAX_PAGE_BYTES: usize = 64 << 20;
/// The maximum size of all other replies: definitions, counts, names.
const MAX_OTHER_REPLY_BYTES: usize = 32 << 20;
/// The maximum size of a sample of several objects.
pub(in crate::weaviate) const MAX_SAMPLE_BYTES: usize = 256 << 10;
/// The limit of a caller that takes every reply within the maximum sizes of its protocol.
pub(in crate::weaviate) const ANY_REPLY_BYTES: usize = usize::MAX;
/// The maximum size of a refusal. Only its text matters, which is at the start.
const MAX_ERROR_REPLY_BYTES: usize = 64 << 10;

/// The maximum size of a reply, which depends on the request.
fn max_reply_bytes(path: &str) -> usize {
    let is_of_several = path.starts_with("objects?") && !path.contains("&limit=1&");
    let is_of_any_size = ["objects", "batch/objects"]
        .iter()
        .any(|of| path.starts_with(of));
    match (is_of_several, is_of_any_size || path.ends_with("/tenants")) {
        (true, _) => MAX_PAGE_BYTES,
        (false, true) => MAX_REPLY_BYTES,
        (false, false) => MAX_OTHER_REPLY_BYTES,
    }
}

impl Http {
    /// Sends a GET, and returns its reply with any status.
    pub(in crate::weaviate) async fn get_unchecked(&self, path: &str) -> Result<Reply> {
        self.send_with_rate_limit_retries(&Method::GET, path, None, TimeoutKind::Read)
            .await
    }

    /// Sends a request and checks its status. After status 401 it sends the request once more, if there is a new key.
    pub(in crate::weaviate) async fn send_renewing_key(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
        patience: TimeoutKind,
    ) -> Result<Reply> {
        let key = self.key();
        let reply = self
            .send_with_rate_limit_retries(&method, path, body.clone(), patience)
            .await?;
        if reply.status == StatusCode::UNAUTHORIZED
            && Box::pin(self.key.renew(key.as_deref())).await
        {
            return self.check_status(
                self.send_with_rate_limit_retries(&method, path, body, patience)
                    .await?,
            );
        }
        self.check_status(reply)
    }

    /// Sends a request at the pace that the server allows, and returns its reply with any status.
    pub(in crate::weaviate) async fn send_with_rate_limit_retries(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
        patience: TimeoutKind,
    ) -> Result<Reply> {
        // On the heap, because every call of the server has this future within its own.
        erased(async move {
            let mut repeats = None;
            loop {
                let pass = self.shared.throttle.enter().await;
                let reply = self.send_request_once(method, path, body.clone(), patience);
                let reply = reply.await?;
                let limit = reply.rate_limit_signal();
                pass.release_and_adjust_throttle(limit);
                if reply.is_diversion() && self.shared.routes.has_rest.load(Ordering::Relaxed) {
                    return erased(self.confirm_diversion(method, path, body, patience, reply))
                        .await;
                }
                let Some(limit) = limit else {
                    return Ok(reply);
                };
                let repeats =
                    repeats.get_or_insert_with(|| self.start_rate_limit_retries(patience));
                if !repeats
                    .wait_if_retry_allowed(limit, self.unavailable_error(&reply))
                    .await
                {
                    return Ok(reply);
                }
            }
        })
        .await
    }

    /// Judges a request that a gateway has `diverted` although the server has answered before. That is an outage unless
    /// the server still tells its version. Then the request is sent once more, because either the outage has just ended,
    /// or the gateway always diverts this route.
    async fn confirm_diversion(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
        patience: TimeoutKind,
        diverted: Reply,
    ) -> Result<Reply> {
        let meta = self
            .send_request_once(&Method::GET, "meta", None, TimeoutKind::Read)
            .await?;
        if !meta.status.is_success() || meta.has_non_json_body() {
            return Err(self.diverted_error(&diverted));
        }
        self.send_request_once(method, path, body, patience).await
    }

    async fn send_request_once(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
        patience: TimeoutKind,
    ) -> Result<Reply> {
        let silence = if patience == TimeoutKind::Write {
            self.connection.write_timeout
        } else {
            self.connection.read_timeout
        };
        let url = format!("{}/v1/{path}", self.address());
        let mut request = self.sender().request(method.clone(), url);
        if let Some(key) = self.key() {
            request = request.bearer_auth(key);
        }
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let longest = match patience {
            TimeoutKind::ReadUpTo(bytes) => bytes.min(max_reply_bytes(path)),
            TimeoutKind::Read | TimeoutKind::Write => max_reply_bytes(path),
        };
        let mut transfer = Transfer::new(Route::Rest, silence);
        let began = Instant::now();
        let send = erased(async move { (transfer.send(request, body.as_slice()).await, transfer) });
        let (response, transfer) = self.shared.abandoned.track(send).await;
        let response = response.map_err(|why| self.lost_reply_error(why))?;
        self.is_near
            .fetch_or(began.elapsed() < LONG_ROUND_TRIP, Ordering::Relaxed);
        self.fail_if_gateway_refuses_certificate(
            self.read_reply_up_to(transfer, response, longest).await?,
        )
    }

    async fn read_reply_up_to(
        &self,
        mut transfer: Transfer,
        mut response: http::Response<reqwest::Body>,
        longest: usize,
    ) -> Result<Reply> {
        let text = |name| {
            response
                .headers()
                .get(name)
                .and_then(|value: &header::HeaderValue| value.to_str().ok())
        };
        let server_time = text(header::DATE).and_then(parse_http_date);
        let retry_after =
            text(header::RETRY_AFTER).and_then(|asked| parse_retry_after(asked, server_time));
        *self.last_reply.lock() = server_time;
        if let Some(time) = server_time {
            self.first_reply.get_or_init(|| time);
        }

        let status = response.status();
        let mut body = BytesMut::new();
        while let Some(frame) = transfer
            .receive(response.body_mut())
            .await
            .map_err(|why| self.lost_reply_error(why))?
        {
            let chunk = frame.into_data().unwrap_or_default();
            if !status.is_success() && body.len() >= MAX_ERROR_REPLY_BYTES {
                break;
            }
            if body.len() + chunk.len() > longest {
                let mebibytes = longest >> 20;
                return Err(self
                    .refusal_error(format!(
                        "the reply of {} is larger than {mebibytes} MiB",
                        self.address()
                    ))
                    .with_reaction(Reaction::TooLarge));
            }
            if body.len() <= SMALL_REPLY_BYTES && body.len() + chunk.len() > SMALL_REPLY_BYTES {
                // Reserves the size of the last reply at once, because growing by doubling could use twice as much
                // memory.
                body.reserve(self.usual_reply.load(Ordering::Relaxed).min(longest));
            }
            body.extend_from_slice(&chunk);
        }

        if body.len() > SMALL_REPLY_BYTES {
            let usual = (body.len() + body.len() / 8).min(16 << 20);
            self.usual_reply.store(usual, Ordering::Relaxed);
        }

        Ok(Reply {
            status,
            body: body.freeze(),
            server_time,
            retry_after,
        })
    }

    pub(in crate::weaviate) fn key(&self) -> Option<String> {
        self.key.current()
    }

    /// Turns the refusal of an API key into a transient error while a new key may arrive. The error stays permanent if
    /// the server refuses the key only for some requests.
    pub(in crate::weaviate) async fn transient_if_key_renewable(&self, refusal: Error) -> Error {
        if !self.key.note_refusal_and_check_renewable() {
            return refusal;
        }
        let meta = self.get_unchecked("meta").await;
        if !meta.is_ok_and(|reply| reply.status.is_success()) {
            self.key.note_expired();
        }
        if !self.key.has_just_expired() {
            return refusal;
        }
        Error::transient(format!("{refusal}; waiting for a new key")).with_cause(refusal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_maximum_size_of_a_reply_depends_on_the_request() {
        let limits = [
            ("objects?class=A&limit=1&after=", MAX_REPLY_BYTES),
            (
                "objects/A/00000000-0000-0000-0000-000000000000?include=vector",
                MAX_REPLY_BYTES,
            ),
            ("batch/objects", MAX_REPLY_BYTES),
            ("schema/A/tenants", MAX_REPLY_BYTES),
            ("objects?class=A&limit=100&after=", MAX_PAGE_BYTES),
            ("schema", MAX_OTHER_REPLY_BYTES),
            ("schema/A/shards", MAX_OTHER_REPLY_BYTES),
            ("graphql", MAX_OTHER_REPLY_BYTES),
        ];
        for (path, limit) in limits {
            assert_eq!(max_reply_bytes(path), limit, "{path}");
        }
    }
}
