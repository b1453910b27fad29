//! A reply and its text, and the HTTP statuses that mean "timed out" or "unavailable" for both REST and gRPC.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::StatusCode;

use crate::retry::LONGEST_ASKED;
use crate::weaviate::http::text::sanitize_and_truncate;
use crate::weaviate::http::throttle::RateLimitSignal;
use crate::weaviate::http::web_page::describe as describe_page;

/// Replies up to this size are read without reserving memory.
pub(in crate::weaviate) const SMALL_REPLY_BYTES: usize = 64 << 10;

/// An HTTP reply whose body was read completely.
pub(in crate::weaviate) struct Reply {
    pub status: StatusCode,
    pub body: Bytes,
    pub server_time: Option<SystemTime>,
    pub retry_after: Option<Duration>,
}

impl Reply {
    /// The end of the message for an unavailable server: "is not available". It also names the delay that the server
    /// requests, if that is longer than elysiactl waits.
    pub fn unavailable_message_suffix(&self) -> String {
        let asked = self.retry_after.filter(|asked| *asked > LONGEST_ASKED);
        let asked = asked.map(|asked| Duration::from_secs(asked.as_secs()));
        match asked {
            Some(asked) => format!(
                "is not available (it asks to wait {}; retrying after {})",
                humantime::format_duration(asked),
                humantime::format_duration(LONGEST_ASKED)
            ),
            None => "is not available".to_owned(),
        }
    }

    /// The start of the body, as text.
    pub fn body_prefix_text(&self) -> String {
        String::from_utf8_lossy(&self.body[..self.body.len().min(SMALL_REPLY_BYTES)]).into_owned()
    }

    /// The text of the server: the messages in its known error formats, or else the start of the body.
    pub fn server_message(&self) -> String {
        // A long reply has none of the known formats, so only its start is parsed.
        let start = &self.body[..self.body.len().min(SMALL_REPLY_BYTES)];
        let Ok(value) = serde_json::from_slice::<serde_json::Value>(start) else {
            let text = String::from_utf8_lossy(start);
            return describe_page(&text).unwrap_or_else(|| sanitize_and_truncate(&text));
        };
        let list = value.get("error").and_then(|list| list.as_array());
        let messages: Vec<&str> = list
            .into_iter()
            .flatten()
            .filter_map(|error| error.get("message")?.as_str())
            .collect();
        match (
            messages.is_empty(),
            value.get("message").and_then(|message| message.as_str()),
        ) {
            (false, _) => sanitize_and_truncate(&messages.join("; ")),
            (true, Some(message)) => sanitize_and_truncate(message),
            (true, None) => sanitize_and_truncate(&value.to_string()),
        }
    }

    /// True if the body does not come from Weaviate, which returns JSON or nothing.
    pub fn has_non_json_body(&self) -> bool {
        let body = self.body.trim_ascii_start();
        !body.is_empty() && !matches!(body[0], b'{' | b'[' | b'"')
    }

    /// True for a 404 without a reason in one of the server's forms. The server sends an empty one for what does not exist,
    /// and so does a gateway that has lost its route for a moment. Neither has carried the request out.
    pub fn is_unexplained_not_found(&self) -> bool {
        let is_of_server = |body: serde_json::Value| {
            body["error"].is_array() || self.server_message().starts_with("path /v1/")
        };
        self.status == StatusCode::NOT_FOUND
            && !serde_json::from_slice(&self.body).is_ok_and(is_of_server)
    }

    /// True for a redirect, and for the status with which a network asks for a login.
    pub fn is_diversion(&self) -> bool {
        self.status.is_redirection() || self.status == StatusCode::NETWORK_AUTHENTICATION_REQUIRED
    }

    /// True if the reply reports a limit on what the server may hold. Waiting does not help then.
    pub fn is_usage_limit(&self) -> bool {
        self.body_prefix_text().contains("USAGE_LIMIT_EXCEEDED")
    }

    /// True if the reply reports a limit on the number of objects.
    pub fn is_object_limit(&self) -> bool {
        self.body_prefix_text().contains(r#""limit":"objects""#)
    }

    /// The kind of limit on requests that may have caused this reply, if any.
    pub fn rate_limit_signal(&self) -> Option<RateLimitSignal> {
        match self.status {
            StatusCode::TOO_MANY_REQUESTS if !self.is_usage_limit() => {
                Some(RateLimitSignal::Stated)
            }
            StatusCode::SERVICE_UNAVAILABLE if self.has_non_json_body() => {
                Some(RateLimitSignal::Suspected)
            }
            _ => None,
        }
    }
}

/// True if an HTTP status means that a proxy waited too long for the server, or the server for the request.
pub(in crate::weaviate) fn means_timed_out(status: u16) -> bool {
    matches!(status, 408 | 504 | 524)
}

/// True if an HTTP status means that the server is unavailable for now. Cloudflare uses statuses from 520 for errors of
/// the server behind it.
pub(in crate::weaviate) fn means_unavailable(status: u16) -> bool {
    matches!(status, 425 | 429 | 502 | 503 | 520..=523 | 530)
}

/// Parses a number of seconds, or a date relative to the server's own clock. Any other text is ignored.
pub(in crate::weaviate) fn parse_retry_after(
    text: &str,
    now: Option<SystemTime>,
) -> Option<Duration> {
    let text = text.trim();
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A number that is too large means a long delay, which is limited in any case.
        let seconds = text.parse().unwrap_or(u64::from(u32::MAX));
        return Some(Duration::from_secs(seconds.min(u64::from(u32::MAX))));
    }
    let now = now.unwrap_or_else(SystemTime::now);
    parse_http_date(text)?.duration_since(now).ok()
}

/// Parses a date of RFC 9110, such as `Sun, 06 Nov 1994 08:49:37 GMT`.
pub(crate) fn parse_http_date(text: &str) -> Option<SystemTime> {
    let parsed = jiff::fmt::rfc2822::DateTimeParser::new()
        .parse_timestamp(text.trim())
        .ok()?;
    Some(parsed.into())
}
