//! Replies, and the formats of error bodies.

use serde_json::{Value, json};

use crate::sandbox::server::write;

const JSON: &str = "application/json";

/// A reply that was not sent yet.
#[derive(Debug, Clone)]
pub(in crate::sandbox) struct Reply {
    pub(in crate::sandbox) status: u16,
    pub(in crate::sandbox) content_type: Option<&'static str>,
    pub(in crate::sandbox) header: Option<(&'static str, String)>,
    pub(in crate::sandbox) body: String,
}

/// The result of a handler; both variants are sent to the client.
pub(in crate::sandbox) type Answer = Result<Reply, Reply>;

impl Reply {
    /// A reply without body and content type.
    pub(in crate::sandbox) fn empty(status: u16) -> Reply {
        Reply {
            status,
            content_type: None,
            header: None,
            body: String::new(),
        }
    }

    /// The server's reply after a handler panicked.
    pub(in crate::sandbox) fn panicked() -> Reply {
        Reply::error(500, "internal server error; details are in the server log")
    }

    /// Like `empty`, with a content type.
    pub(in crate::sandbox) fn empty_json(status: u16) -> Reply {
        Reply {
            content_type: Some(JSON),
            ..Reply::empty(status)
        }
    }

    /// A reply with a JSON body.
    pub(in crate::sandbox) fn text(status: u16, mut body: String) -> Reply {
        body.push('\n');
        Reply {
            status,
            content_type: Some(JSON),
            header: None,
            body,
        }
    }

    /// A reply with an HTML page, like a proxy sends it.
    pub(in crate::sandbox) fn page(status: u16, body: String) -> Reply {
        Reply {
            status,
            content_type: Some("text/html"),
            header: None,
            body,
        }
    }

    pub(in crate::sandbox) fn json(status: u16, body: &Value) -> Reply {
        let mut text = String::new();
        write::value(&mut text, body);
        Reply::text(status, text)
    }

    pub(in crate::sandbox) fn ok(body: &Value) -> Reply {
        Reply::json(200, body)
    }

    /// An error of a handler.
    pub(in crate::sandbox) fn error(status: u16, message: impl Into<String>) -> Reply {
        Reply::json(status, &json!({"error": [{"message": message.into()}]}))
    }

    /// An error of a change of the schema.
    pub(in crate::sandbox) fn schema_error(message: impl Into<String>) -> Reply {
        Reply::json(
            422,
            &json!({"allowed": null, "error": [{"message": message.into()}]}),
        )
    }

    /// An error of the framework. Codes from 600 are sent with status 422.
    pub(in crate::sandbox) fn framework(code: u16, message: impl Into<String>) -> Reply {
        let status = if code >= 600 { 422 } else { code };
        Reply::json(status, &json!({"code": code, "message": message.into()}))
    }

    /// The reply to a request that exceeds a configured limit.
    pub(in crate::sandbox) fn usage_limit(limit: &str, value: usize) -> Reply {
        let message = format!("{limit} count limit of {value} reached for this instance.");
        let body = json!({"errorCode": "USAGE_LIMIT_EXCEEDED", "limit": limit, "message": message, "value": value});
        Reply::json(429, &body)
    }

    /// The reply 404 without a body.
    pub(in crate::sandbox) fn not_found() -> Reply {
        Reply::empty(404)
    }

    /// The text of a refusal; empty if the body has none.
    pub(in crate::sandbox) fn message(&self) -> String {
        let body: Value = serde_json::from_str(&self.body).unwrap_or_default();
        let text = body["error"][0]["message"]
            .as_str()
            .or(body["message"].as_str());
        text.unwrap_or_default().to_owned()
    }
}
