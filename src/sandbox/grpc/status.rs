//! The gRPC statuses of refusals.

use prost::Message as _;
use serde_json::Value;
use tonic::{Code, Status};

use crate::sandbox::grpc::messages::calls::{Any, ErrorInfo, RichStatus};
use crate::sandbox::server::reply::Reply;

/// The gRPC status for a refusal that REST would return as `reply`.
pub(super) fn refusal(reply: &Reply) -> Status {
    let body: Value = serde_json::from_str(&reply.body).unwrap_or_default();
    let text = reply.message();
    match body["errorCode"].as_str() {
        Some(reason) => usage_limit(reason, &text, &body),
        None => Status::unknown(text),
    }
}

fn usage_limit(reason: &str, text: &str, body: &Value) -> Status {
    let named = |name: &str, value: String| (name.to_owned(), value);
    let info = ErrorInfo {
        reason: reason.to_owned(),
        domain: "weaviate.usagelimits".to_owned(),
        metadata: [
            named(
                "limit",
                body["limit"].as_str().unwrap_or_default().to_owned(),
            ),
            named("value", body["value"].to_string()),
            named("message", text.to_owned()),
        ]
        .into(),
    };
    let rich = RichStatus {
        code: Code::ResourceExhausted as i32,
        message: text.to_owned(),
        details: vec![Any {
            type_url: "type.googleapis.com/google.rpc.ErrorInfo".to_owned(),
            value: info.encode_to_vec(),
        }],
    };
    Status::with_details(Code::ResourceExhausted, text, rich.encode_to_vec().into())
}

/// The gRPC code for an HTTP status.
pub(super) fn code_of(status: u16) -> Code {
    match status {
        400 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        408 | 504 => Code::DeadlineExceeded,
        413 | 429 => Code::ResourceExhausted,
        501 => Code::Unimplemented,
        502 | 503 => Code::Unavailable,
        _ => Code::Unknown,
    }
}

/// The gRPC status for an HTTP status that a fault prescribes.
pub(super) fn scripted(status: u16, retry_after: Option<String>, body: String) -> Status {
    let mut refusal = Status::new(code_of(status), body);
    if let Some(Ok(asked)) = retry_after.map(|asked| asked.parse()) {
        refusal.metadata_mut().insert("retry-after", asked);
    }
    refusal
}
