//! Evaluates the status of a REST reply: whether it can be used, and which error it means.
//!
//! This module decides which failed REST requests are worth a retry. `grpc/refusal.rs` decides that for gRPC calls, and
//! `write/outcomes.rs` for single objects of a batch. `weaviate/retries.md` lists the decisions in one table.

use std::sync::atomic::Ordering;

use crate::error::{Error, Kind, Reaction, Result};
use crate::proxy;
use crate::weaviate::http::certificates;
use crate::weaviate::http::reply::{Reply, means_timed_out, means_unavailable};
use crate::weaviate::http::text::{innermost_cause, is_read_only};
use crate::weaviate::http::tls::TlsProblem;
use crate::weaviate::http::transfer::TransferError;
use crate::weaviate::http::web_page::{
    CLOSED_GATEWAY_HINT, FIREWALL_HINT, describe as describe_page,
};
use crate::weaviate::http::{Http, Role};

const LOST_CONNECTION_PREFIX: &str = "lost the connection to";
const TIMED_OUT: Reaction = Reaction::TimedOut { after: None };

impl Http {
    /// Fails with a transient error if a gateway refuses a certificate that has worked. Every reply passes here, also
    /// one whose status the caller evaluates itself.
    pub(super) fn fail_if_gateway_refuses_certificate(&self, reply: Reply) -> Result<Reply> {
        let status = reply.status;
        if status.is_success() && !reply.has_non_json_body() {
            certificates::record_working_address(self.address());
        }
        // Weaviate answers 400, too, and so does a gateway for other reasons, such as the size of a body.
        let blames_certificate = |text: String| {
            describe_page(&text).is_some() && text.to_ascii_lowercase().contains("certificate")
        };
        if certificates::is_transient_certificate_refusal(self.address(), status.as_u16())
            && (status.as_u16() != 400 || blames_certificate(reply.body_prefix_text()))
        {
            return Err(self
                .unavailable_error(&reply)
                .with_hint(certificates::GATEWAY_CERTIFICATE_HINT));
        }
        Ok(reply)
    }

    pub(in crate::weaviate) fn check_status(&self, reply: Reply) -> Result<Reply> {
        let status = reply.status;
        if status.is_success() && reply.has_non_json_body() {
            let what =
                describe_page(&reply.body_prefix_text()).unwrap_or_else(|| "a text".to_owned());
            return Err(self.not_weaviate_error(&format!(
                "{} returned {what} instead of JSON: {status}",
                self.address()
            )));
        }

        if status.is_success() {
            self.has_answered.store(true, Ordering::Relaxed);
            self.shared.routes.has_rest.store(true, Ordering::Relaxed);
            self.key.note_accepted();
            return Ok(reply);
        }

        let said = reply.server_message();
        let message = |what: &str| {
            format!(
                "{} {what}: {status}{}",
                self.address(),
                server_message_suffix(&said)
            )
        };
        Err(match status.as_u16() {
            404 if reply.has_non_json_body() => return Err(self.missing_route_error(&reply)),
            407 => match &self.proxy {
                Some(proxy) => proxy::refused(proxy),
                None => return Ok(reply),
            },
            401 => Error::new(
                Kind::Unauthorised,
                message("does not accept the credentials"),
            )
            .with_hint(self.credentials_hint(&said)),
            403 => Error::new(Kind::Unauthorised, message("does not allow this"))
                .with_reaction(Reaction::Forbidden)
                .with_hint(self.forbidden_hint(&reply)),
            300..=399 => self.refusal_error(message("redirects elsewhere")).with_hint(
                "pass the final address with --url; redirects are not followed, to protect the key",
            ),
            413 => self
                .refusal_error(message("rejects the request as too large"))
                .with_reaction(Reaction::TooLarge),
            429 if reply.is_usage_limit() => self
                .refusal_error(message("has reached a usage limit"))
                .of_object_limit(reply.is_object_limit())
                .with_hint("raise the usage limit of the server; retrying does not help"),
            400 if was_request_truncated(&said) => {
                Error::timed_out(message("received an incomplete request"))
            }
            code if means_timed_out(code) => {
                self.unavailable_error(&reply).with_reaction(Reaction::TimedOut {
                    after: reply.retry_after,
                })
            }
            code if means_unavailable(code) => self.unavailable_error(&reply),
            500 if is_read_only(&said) => Error::transient(message("is read-only")),
            500 => Error::transient(message("failed")).with_reaction(Reaction::Suspect),
            501 | 505..=599 => self.refusal_error(message("failed")),
            _ => return Ok(reply),
        })
    }

    /// The hint for status 403. Weaviate sends no web pages, so no permission of its key helps against one.
    fn forbidden_hint(&self, reply: &Reply) -> String {
        if describe_page(&reply.body_prefix_text()).is_none() {
            self.permissions_hint()
        } else if self.shared.routes.has_rest.load(Ordering::Relaxed) {
            FIREWALL_HINT.to_owned()
        } else {
            CLOSED_GATEWAY_HINT.to_owned()
        }
    }

    /// The error for a gateway that diverts all requests to a page for a login or for maintenance.
    pub(super) fn diverted_error(&self, reply: &Reply) -> Error {
        self.unavailable_error(reply).with_hint(
            "a gateway answers in place of the server; log in to the network if it asks for that, or wait \
             until the server is back, then resume; if the server has moved, pass its new address with --url",
        )
    }

    /// The error for a refusal by this server. Its kind tells whether the server is the source or the target.
    pub(in crate::weaviate) fn refusal_error(&self, message: impl Into<String>) -> Error {
        Error::new(self.role().refused(), message)
    }

    /// The error for a status that asks to try again later.
    pub(super) fn unavailable_error(&self, reply: &Reply) -> Error {
        let what = reply.unavailable_message_suffix();
        let said = server_message_suffix(&reply.server_message());
        let after = reply.retry_after;
        Error::transient(format!("{} {what}: {}{said}", self.address(), reply.status))
            .of_request_limit(reply.rate_limit_signal().is_some())
            .with_reaction(Reaction::Transient { after })
    }

    /// The error for a path that does not exist, although every Weaviate has it.
    pub(in crate::weaviate) fn missing_route_error(&self, reply: &Reply) -> Error {
        let status = reply.status;
        let said = server_message_suffix(&reply.server_message());
        let message = format!(
            "{} has no Weaviate at this path: {status}{said}",
            self.address()
        );
        self.not_weaviate_error(&message)
    }

    /// The error for a reply that does not come from Weaviate. If Weaviate was reached before, it is transient;
    /// otherwise the address is wrong.
    fn not_weaviate_error(&self, message: &str) -> Error {
        if self.shared.routes.has_rest.load(Ordering::Relaxed) {
            Error::transient(message)
        } else {
            self.refusal_error(message).with_hint(
                "check --url: host, port, and the path below which Weaviate is served, if there is one",
            )
        }
    }

    /// The error for a reply with an unexpected status or format.
    pub(in crate::weaviate) fn unexpected_reply_error(&self, doing: &str, reply: &Reply) -> Error {
        if reply.status.is_success() {
            // After a panic, the server returns status 200 with an empty body. A proxy may truncate a body.
            let what = if reply.body.is_empty() {
                "an empty reply"
            } else {
                "a reply that is not the expected JSON"
            };
            return Error::transient(format!(
                "{} sent {what} when asked to {doing}",
                self.address()
            ))
            .with_reaction(Reaction::Suspect);
        }
        let said = reply.server_message();
        let message = format!(
            "{} refused to {doing}: {}{}",
            self.address(),
            reply.status,
            server_message_suffix(&said)
        );
        self.with_tenant_hint(self.refusal_error(message), &said)
    }

    /// Adds a hint to the error if a tenant was deactivated or deleted while a job uses it.
    pub(in crate::weaviate) fn with_tenant_hint(&self, refused: Error, said: &str) -> Error {
        let is_gone = said.contains("tenant not found");
        match (is_gone, self.role()) {
            (true, Role::Source) => {
                refused.with_hint("it was deleted meanwhile; pass --resume to continue without it")
            }
            (true, Role::Target) => {
                refused.with_hint("it was deleted meanwhile; create it again, then pass --resume")
            }
            (false, _) if said.contains("tenant not active") => {
                refused.with_hint("it was deactivated meanwhile; activate it, then pass --resume")
            }
            _ => refused,
        }
    }

    pub(super) fn lost_reply_error(&self, why: TransferError) -> Error {
        match why {
            TransferError::Silent => self
                .unreachable_error(LOST_CONNECTION_PREFIX, "timed out")
                .with_reaction(TIMED_OUT),
            TransferError::Cut(cause) => self
                .unreachable_error(LOST_CONNECTION_PREFIX, &innermost_cause(&cause))
                .with_reaction(TIMED_OUT),
            TransferError::Failed(cause) => self.no_reply_error(cause),
        }
    }

    fn no_reply_error(&self, cause: reqwest::Error) -> Error {
        let why = innermost_cause(&cause);
        if let Some(trouble) = TlsProblem::of(&why) {
            let message = format!(
                "cannot connect to {}: {}",
                self.address(),
                trouble.describe(&why)
            );
            let refusal = self.refusal_error(message).with_hint(trouble.hint);
            return certificates::transient_if_worked_before(self.address(), refusal);
        }
        if let Some(proxy) = &self.proxy
            && why.contains("proxy authorization")
        {
            return proxy::refused(proxy);
        }
        if cause.is_builder() {
            let message = format!("cannot connect to {}: {why}", self.address());
            return self.refusal_error(message).with_hint("check --url");
        }
        if why.contains("invalid HTTP version") && !self.has_answered.load(Ordering::Relaxed) {
            let message = format!(
                "{} does not answer in HTTP/1; it may be the gRPC port",
                self.address()
            );
            return self.refusal_error(message).with_hint(
                "pass the REST port, usually 8080, to --url, and the gRPC port to --grpc-url",
            );
        }
        let what = if cause.is_connect() {
            "cannot reach Weaviate at"
        } else {
            LOST_CONNECTION_PREFIX
        };
        match (cause.is_timeout(), cause.is_connect()) {
            (true, true) => self.unreachable_error(what, "timed out"),
            (true, false) => self.lost_reply_error(TransferError::Silent),
            (false, _) => self.unreachable_error(what, &why),
        }
    }

    fn unreachable_error(&self, what: &str, why: &str) -> Error {
        let way = self.proxy.as_ref().map(|proxy| format!(" through {proxy}"));
        let way = way.unwrap_or_default();
        let error = Error::transient(format!("{what} {}{way}: {why}", self.address()));
        let hint = match &self.proxy {
            None => "start the server or check --url, then resume",
            Some(_) => "check the proxy, or add the server's host to `NO_PROXY`, then resume",
        };
        error.with_hint(hint)
    }
}

#[cfg(test)]
impl Http {
    /// The error for a reply with this status and this text as the server's message.
    pub(in crate::weaviate) fn error_for_reply_text(&self, status: u16, text: &str) -> Error {
        let body = if text.is_empty() || text.starts_with('<') {
            text.to_owned()
        } else {
            serde_json::json!({"error": [{"message": text}]}).to_string()
        };
        let reply = Reply {
            status: reqwest::StatusCode::from_u16(status).expect("a status"),
            body: body.into(),
            server_time: None,
            retry_after: None,
        };
        match self.check_status(reply) {
            Ok(reply) => self.unexpected_reply_error("do this", &reply),
            Err(error) => error,
        }
    }
}

/// True if the server received an incomplete request, because the connection broke on the way.
fn was_request_truncated(said: &str) -> bool {
    const SIGNS: [&str; 6] = [
        "connection reset",
        "unexpected EOF",
        "i/o timeout",
        "broken pipe",
        "client disconnected",
        "connection timed out",
    ];
    said.contains("parsing")
        && said.contains("body")
        && SIGNS.iter().any(|sign| said.contains(sign))
}

fn server_message_suffix(said: &str) -> String {
    if said.is_empty() {
        String::new()
    } else {
        format!(", it says: {said}")
    }
}

#[cfg(test)]
mod tests;
