//! Tells what a gRPC status means: a limit, a missing route, bad credentials, or a message that is too large.
//!
//! `grpc/refusal.rs` decides which failed calls are worth a retry. `weaviate/retries.md` lists those decisions, together
//! with the ones for REST and for single objects of a batch.

use tonic::{Code, Status};

use crate::weaviate::http::throttle::{RateLimitSignal, TOO_MANY_QUERIES};

/// The metadata key under which a gRPC status keeps the HTTP status of the gateway's reply that it was made from.
pub(super) const GATEWAY_STATUS_KEY: &str = "gateway-status";

pub(super) fn gateway_status(status: &Status) -> Option<u16> {
    let text = status.metadata().get(GATEWAY_STATUS_KEY)?;
    text.to_str().ok()?.parse().ok()
}

/// The kind of limit on requests that may have refused the call, if any.
pub(super) fn rate_limit_in(status: &Status) -> Option<RateLimitSignal> {
    match (gateway_status(status), status.code()) {
        (Some(429), _) => Some(RateLimitSignal::Stated),
        (Some(503), _) => Some(RateLimitSignal::Suspected),
        (None, Code::ResourceExhausted) if status.details().is_empty() && !is_too_large(status) => {
            Some(RateLimitSignal::Stated)
        }
        (None, Code::Unknown) if status.message() == TOO_MANY_QUERIES => {
            Some(RateLimitSignal::Stated)
        }
        _ => None,
    }
}

/// True if the call has not reached the server, or has got no answer in time.
pub(in crate::weaviate) fn is_unanswered(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded)
        && gateway_status(status) != Some(429)
}

/// True if a gateway has no route for the call. Some gateways translate their 404 to `Unimplemented`, but only the
/// server itself adds a reason to that code.
pub(super) fn is_missing_gateway_route(status: &Status) -> bool {
    status.code() == Code::Unimplemented
        && (gateway_status(status).is_some() || status.message().is_empty())
}

pub(super) fn is_unauthorised(status: &Status) -> bool {
    const WORDS: [&str; 4] = [
        "invalid api key",
        "anonymous access not enabled",
        "no authentication scheme",
        "extract auth",
    ];
    status.code() == Code::Unauthenticated
        || WORDS.iter().any(|words| status.message().contains(words))
}

/// True if the status says that a message or a page is too large. It recognises the texts of the server for both
/// directions, for its maximum page size, and our own text for a reply that exceeds the limit.
pub(super) fn is_too_large(status: &Status) -> bool {
    const WORDS: [&str; 3] = [
        "larger than max",
        "query maximum results exceeded",
        "message length too large",
    ];
    WORDS.iter().any(|words| status.message().contains(words))
}
