//! Parses the result of each object of a batch, from the replies of both protocols.

use serde::Deserialize;

use crate::count::counted;
use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{Key, ObjectId};
use crate::pipe::server_time;
use crate::weaviate::checks::unloaded::UnloadedPart;
use crate::weaviate::http::text::sanitize_and_truncate;
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue, malformed};
use crate::weaviate::write::model_errors::is_model_busy;

/// The server's result for an object.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::weaviate) enum ObjectWriteOutcome {
    Accepted,
    Rejected(String),
    /// Not stored for a transient reason. Other objects of the batch may be stored.
    Postponed(String),
    /// Not sent, or not sent again, because an application has changed it. Whoever asked for that reports it.
    Skipped,
}

#[derive(Deserialize)]
struct StoredObject<'a> {
    #[serde(borrow)]
    id: std::borrow::Cow<'a, str>,
    result: StoredResult,
}

#[derive(Deserialize)]
pub(in crate::weaviate) struct StoredResult {
    status: String,
    errors: Option<StoredErrors>,
}

#[derive(Deserialize)]
struct StoredErrors {
    error: Option<Vec<StoredError>>,
}

#[derive(Deserialize)]
struct StoredError {
    message: String,
}

/// Texts for failures that are caused by the state of the server and not by the object, so the batch is retried. Before
/// 1.38.10, a read-only shard reports only its first object as failed, although it stores none. The last five texts
/// concern a node that cannot be reached or has just restarted.
const TRANSIENT_ERROR_TEXTS: [&str; 13] = [
    "too many open files",
    "store is read-only",
    "cannot reach enough replicas",
    "cannot achieve consistency level",
    "context deadline exceeded",
    "not enough memory",
    "no valid entrypoint available",
    "no usable entrypoint",
    "connect: Post \"http",
    "resolve node name \"",
    "local index \"",
    "\": status code: 503",
    "request not found",
];

/// The error for a module that has no API key, or may not send the server's key to the address in the schema. No other
/// object would get a vector either.
fn missing_module_key_error(reason: &str) -> Option<Error> {
    let is_key_withheld =
        reason.contains("custom base URL") && reason.contains(" header, or list it in ");
    if !reason.contains("no api key found") && !is_key_withheld {
        return None;
    }
    let mut words = reason.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
    let header = words.find(|it| it.starts_with("X-")).unwrap_or("<NAME>");
    let message = format!("the vectorizer of the target has no API key: {reason}");
    Some(Error::new(Kind::Incompatible, message).with_hint(format!(
        "write the key into a file, and run the command again with --resume --header \
         {header}=@<FILE>; a copy that names its target by --target-url or a profile takes \
         --target-header instead"
    )))
}

/// The transient error for a batch with objects that must be sent again later. `key_at` returns the key of the object at
/// a position in `outcomes`.
pub(in crate::weaviate) fn error_if_postponed<'a>(
    outcomes: &[ObjectWriteOutcome],
    key_at: impl FnOnce(usize) -> &'a Key,
) -> Option<Error> {
    let postponed: Vec<(usize, &String)> = outcomes
        .iter()
        .enumerate()
        .filter_map(|(position, outcome)| match outcome {
            ObjectWriteOutcome::Postponed(reason) => Some((position, reason)),
            _ => None,
        })
        .collect();
    let (position, reason) = postponed.first()?;
    let objects = match postponed.len() {
        1 => format!("object {}", key_at(*position)),
        count => counted(count as u64, "object"),
    };
    let error = Error::transient(format!(
        "the server cannot compute the vectors of {objects} now: {reason}"
    ));
    Some(error.with_hint(
        "check the service behind the vectorizer module, then resume; if it works for other texts, \
         see `elysiactl help -k schema#if-the-model-refuses-a-text`",
    ))
}

/// The text for a panic in a module. Then the whole batch has failed, and not only the objects that are named.
const MODULE_PANIC_TEXT: &str = "panic occurred";

/// Why the whole batch failed although the reply lists single objects. One of them may be the cause.
pub(in crate::weaviate) fn whole_batch_failure(outcomes: &[ObjectWriteOutcome]) -> Option<&str> {
    let is_collateral = |outcome: &ObjectWriteOutcome| matches!(outcome, ObjectWriteOutcome::Rejected(reason) if reason.contains(MODULE_PANIC_TEXT));
    match outcomes {
        [ObjectWriteOutcome::Rejected(reason), _, ..] if outcomes.iter().all(is_collateral) => {
            Some(reason)
        }
        _ => None,
    }
}

/// The results in the order of the objects, from a REST reply. A reply without a result for each object is an error.
pub(in crate::weaviate) fn outcomes_from_rest_reply<'a>(
    reply: &[u8],
    keys: impl ExactSizeIterator<Item = &'a Key>,
) -> Result<Vec<ObjectWriteOutcome>> {
    let unreadable = |why: &str| {
        Error::transient(format!(
            "the server's reply to a batch cannot be read: {}",
            sanitize_and_truncate(why)
        ))
        .with_reaction(Reaction::Suspect)
    };
    if reply.is_empty() {
        return Err(unreadable("it is empty"));
    }
    let stored: Vec<StoredObject<'_>> =
        serde_json::from_slice(reply).map_err(|cause| unreadable(&cause.to_string()))?;
    if stored.len() != keys.len() {
        return Err(unreadable(&format!(
            "it has {} for {}",
            counted(stored.len() as u64, "result"),
            counted(keys.len() as u64, "object")
        )));
    }
    let mut outcomes = Vec::with_capacity(stored.len());
    for (stored, key) in stored.iter().zip(keys) {
        // The server repeats an id as it was spelled.
        if ObjectId::parse(&stored.id).ok() != Some(key.id) {
            return Err(unreadable(&format!(
                "it has a result for object {} instead of {key}",
                stored.id
            )));
        }
        outcomes.push(outcome_from_rest_result(&stored.result)?);
    }
    Ok(outcomes)
}

/// Converts the result that a REST batch reply has for one object or reference to an outcome. Fails if the reason for a
/// rejection is transient.
pub(in crate::weaviate) fn outcome_from_rest_result(
    result: &StoredResult,
) -> Result<ObjectWriteOutcome> {
    let messages: Vec<&str> = result
        .errors
        .iter()
        .flat_map(|errors| errors.error.iter().flatten())
        .map(|error| error.message.as_str())
        .collect();
    if result.status == "SUCCESS" && messages.is_empty() {
        return Ok(ObjectWriteOutcome::Accepted);
    }
    rejection_or_transient_error(if messages.is_empty() {
        format!("status {}", result.status)
    } else {
        messages.join("; ")
    })
}

/// True if the state of the server has caused a failure, and not the object.
pub(in crate::weaviate) fn is_transient_reason(reason: &str) -> bool {
    TRANSIENT_ERROR_TEXTS
        .iter()
        .any(|passing| reason.contains(passing))
        || UnloadedPart::of(reason).is_some()
}

/// A rejection, or a transient error if the reason may disappear.
fn rejection_or_transient_error(reason: String) -> Result<ObjectWriteOutcome> {
    if let Some(error) = missing_module_key_error(&reason) {
        return Err(error);
    }
    if is_model_busy(&reason) {
        return Ok(ObjectWriteOutcome::Postponed(reason));
    }
    if reason.contains("objects count limit of") {
        // The server refuses a request as a whole only if all its objects have met the limit.
        return Err(Error::new(Kind::TargetRefused, reason).with_reaction(Reaction::Split));
    }
    if !is_transient_reason(&reason) {
        return Ok(ObjectWriteOutcome::Rejected(reason));
    }
    let message = format!("the server cannot store objects now: {reason}");
    Err(if reason.contains("deadline exceeded") {
        Error::timed_out(message)
    } else {
        Error::transient(message)
    })
}

/// The results in the order of the objects, from gRPC's BatchObjectsReply, which lists only failures.
pub(in crate::weaviate) fn outcomes_from_grpc_reply(
    reply: &[u8],
    count: usize,
) -> Result<Vec<ObjectWriteOutcome>> {
    let mut outcomes = vec![ObjectWriteOutcome::Accepted; count];
    for field in ProtobufFields::of(reply) {
        let field = field?;
        if let (1, WireValue::Fixed32(seconds)) = field {
            server_time::add(f32::from_le_bytes(seconds));
        }
        if let (2, WireValue::Bytes(failure)) = field {
            let (index, reason) = read_failure(failure)?;
            *outcomes
                .get_mut(index)
                .ok_or_else(|| malformed("it has a result for an object that was not sent"))? =
                rejection_or_transient_error(reason)?;
        }
    }
    Ok(outcomes)
}

fn read_failure(failure: &[u8]) -> Result<(usize, String)> {
    let mut index = 0;
    let mut reason = String::new();
    for field in ProtobufFields::of(failure) {
        match field? {
            (1, value) => {
                index = usize::try_from(value.number())
                    .map_err(|_| malformed("an index is too large"))?;
            }
            (2, value) => reason = sanitize_and_truncate(value.text()?),
            _ => {}
        }
    }
    Ok((index, reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::weaviate::wire::protobuf::WriteProtobufFields;

    fn failures(list: &[(u64, &str)]) -> Vec<u8> {
        let mut reply = Vec::new();
        for (index, reason) in list {
            reply.add_message(2, |failure| {
                failure.add_number(1, *index);
                failure.add_bytes(2, reason.as_bytes());
            });
        }
        reply
    }

    #[test]
    fn grpc_lists_only_failures() {
        let outcomes =
            outcomes_from_grpc_reply(&failures(&[(2, "bad date"), (0, "bad uuid")]), 3).unwrap();
        let bad = |reason: &str| ObjectWriteOutcome::Rejected(reason.to_owned());
        assert_eq!(
            outcomes,
            [
                bad("bad uuid"),
                ObjectWriteOutcome::Accepted,
                bad("bad date")
            ]
        );
        assert_eq!(
            outcomes_from_grpc_reply(&[], 1).unwrap(),
            [ObjectWriteOutcome::Accepted]
        );
    }

    #[test]
    fn a_batch_whose_objects_all_failed_by_a_panic_failed_as_a_whole() {
        let panic = || ObjectWriteOutcome::Rejected("panic occurred: nil".to_owned());
        let other = || ObjectWriteOutcome::Rejected("no such prop".to_owned());
        assert_eq!(
            whole_batch_failure(&[panic(), panic()]),
            Some("panic occurred: nil")
        );
        for apart in [
            vec![],
            vec![panic()],
            vec![panic(), ObjectWriteOutcome::Accepted],
            vec![other(), other()],
        ] {
            assert_eq!(whole_batch_failure(&apart), None, "{apart:?}");
        }
    }

    #[test]
    fn a_reply_about_other_objects_is_an_error() {
        assert!(outcomes_from_grpc_reply(&failures(&[(3, "x")]), 3).is_err());
        assert!(outcomes_from_grpc_reply(&[0x12, 9], 3).is_err());
        let key = Key::of(ObjectId::NIL);
        for reply in [
            "",
            "[]",
            "{}",
            r#"[{"id":"x","result":{"status":"SUCCESS"}}]"#,
        ] {
            assert!(
                outcomes_from_rest_reply(reply.as_bytes(), [&key].into_iter()).is_err(),
                "{reply}"
            );
        }
    }

    #[test]
    fn transient_failures_are_retried() {
        for reason in [
            "store is read-only due to: x",
            "connect: Post \"http://10.0.0.3:7001/indices/A/shards/s/objects\": dial tcp 10.0.0.3:7001: connect: connection refused",
            "connect: Post \"http://10.0.0.3:7001/indices/A/shards/s/objects\": EOF",
            "resolve node name \"node3\" to host",
            "status code: 422, error: local index \"A\" not found",
        ] {
            let error = outcomes_from_grpc_reply(&failures(&[(0, reason)]), 9).unwrap_err();
            assert!(error.is_transient(), "{reason}");
        }
    }

    #[tokio::test]
    async fn the_time_in_a_reply_is_passed_on() {
        let reply = [&[0x0d][..], &2f32.to_le_bytes()].concat();
        let (outcomes, time) =
            server_time::measure(async { outcomes_from_grpc_reply(&reply, 1).unwrap() }).await;
        assert_eq!(
            (outcomes, time.unwrap().as_secs()),
            (vec![ObjectWriteOutcome::Accepted], 2)
        );
    }
}
