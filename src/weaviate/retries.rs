//! Checks that the table in `retries.md` matches the code.

use super::grpc::{GrpcClient, status_from_proxy_reply};
use crate::error::{Error, Reaction};
use crate::model::{Key, ObjectId};
use crate::weaviate::Role;
use crate::weaviate::client::Client;
use crate::weaviate::http::connection::Connection;
use crate::weaviate::wire::protobuf::WriteProtobufFields;
use crate::weaviate::write::outcomes::{
    ObjectWriteOutcome, error_if_postponed, outcomes_from_grpc_reply,
};

const RETRY_TABLE: &str = include_str!("retries.md");

/// The rows of the table in `retries.md`. The columns are: where, answer, reaction.
fn retry_table_rows() -> Vec<[&'static str; 3]> {
    let cells = |line: &'static str| -> Option<[&'static str; 3]> {
        let line = line.strip_prefix("| ")?.strip_suffix(" |")?;
        let cells: Vec<&str> = line.split(" | ").collect();
        match cells[..] {
            [place, answer, becomes, _why] => Some([place, answer, becomes]),
            _ => panic!("not four cells: {line}"),
        }
    };
    RETRY_TABLE.lines().filter_map(cells).skip(1).collect()
}

fn reaction_label(error: &Error) -> &'static str {
    match error.reaction() {
        Reaction::Permanent | Reaction::Forbidden => "final",
        Reaction::Transient { .. } => "retried",
        Reaction::TimedOut { .. } => "halved",
        Reaction::Suspect => "split",
        Reaction::TooLarge | Reaction::Split => "smaller",
    }
}

fn grpc_code_from_name(name: &str) -> tonic::Code {
    match name {
        "CANCELLED" => tonic::Code::Cancelled,
        "UNKNOWN" => tonic::Code::Unknown,
        "INVALID_ARGUMENT" => tonic::Code::InvalidArgument,
        "DEADLINE_EXCEEDED" => tonic::Code::DeadlineExceeded,
        "PERMISSION_DENIED" => tonic::Code::PermissionDenied,
        "RESOURCE_EXHAUSTED" => tonic::Code::ResourceExhausted,
        "ABORTED" => tonic::Code::Aborted,
        "UNIMPLEMENTED" => tonic::Code::Unimplemented,
        "UNAVAILABLE" => tonic::Code::Unavailable,
        "UNAUTHENTICATED" => tonic::Code::Unauthenticated,
        other => panic!("no code: {other}"),
    }
}

fn reaction_to_object_error(reason: &str) -> &'static str {
    let mut reply = Vec::new();
    reply.add_message(2, |failure| failure.add_bytes(2, reason.as_bytes()));
    match outcomes_from_grpc_reply(&reply, 2) {
        Err(error) => reaction_label(&error),
        Ok(outcomes) => match &outcomes[0] {
            ObjectWriteOutcome::Rejected(_) => "rejected",
            ObjectWriteOutcome::Postponed(_) => {
                let key = Key::of(ObjectId::NIL);
                let error = error_if_postponed(&outcomes, |_| &key);
                assert!(error.is_some_and(|error| error.is_transient()));
                "later"
            }
            ObjectWriteOutcome::Accepted | ObjectWriteOutcome::Skipped => "accepted",
        },
    }
}

#[test]
fn the_table_of_retries_says_what_the_code_does() {
    let connection = Connection::to("http://localhost:1");
    let grpc = GrpcClient::new(&connection, "http://localhost:2", None).unwrap();
    let rows = retry_table_rows();
    for [place, answer, expected] in &rows {
        // In each row, the server is contacted for the first time.
        let client = Client::new(&connection, Role::Target).unwrap();
        let (first, rest) = answer.split_once(' ').unwrap_or((answer, ""));
        let found = match *place {
            "REST" => reaction_label(
                &client
                    .http
                    .error_for_reply_text(first.parse().unwrap(), rest),
            ),
            "gRPC" => {
                let status = tonic::Status::new(grpc_code_from_name(first), rest);
                reaction_label(&client.http.grpc_status_to_error(&grpc, &status))
            }
            "gRPC proxy" => {
                let status = status_from_proxy_reply(first.parse().unwrap());
                reaction_label(&client.http.grpc_status_to_error(&grpc, &status))
            }
            "object" => reaction_to_object_error(answer),
            other => panic!("no such place: {other}"),
        };
        assert_eq!(found, *expected, "{place}: {answer}");
    }
    for (place, least) in [
        ("REST", 28),
        ("gRPC", 14),
        ("gRPC proxy", 9),
        ("object", 12),
    ] {
        let count = rows.iter().filter(|row| row[0] == place).count();
        assert!(count >= least, "{place}: {count} rows");
    }
}

#[test]
fn every_status_that_is_retried_is_in_the_table() {
    let connection = Connection::to("http://localhost:1");
    let rows = retry_table_rows();
    for status in 300..=599u16 {
        let client = Client::new(&connection, Role::Target).unwrap();
        let found = reaction_label(&client.http.error_for_reply_text(status, ""));
        let is_listed = rows
            .iter()
            .any(|row| row[0] == "REST" && row[1].starts_with(&status.to_string()));
        assert!(
            found == "final" || is_listed,
            "{status} is {found}, and not in retries.md"
        );
    }
}
