//! Converts a gRPC status to an error.

use std::fmt::Display;

use tonic::{Code, Status};

use crate::error::{Error, Kind, Reaction};
use crate::weaviate::grpc::GrpcClient;
use crate::weaviate::grpc::status::{gateway_status, is_too_large, is_unauthorised, rate_limit_in};
use crate::weaviate::hints::CHECK_GRPC_URL_HINT;
use crate::weaviate::http::Http;
use crate::weaviate::http::certificates;
use crate::weaviate::http::reply::parse_retry_after;
use crate::weaviate::http::text::{is_read_only, sanitize_and_truncate};
use crate::weaviate::http::tls::TlsProblem;
use crate::weaviate::http::web_page::FIREWALL_HINT;

impl Http {
    /// Converts the status of a failed gRPC call to an error, by its code. Where the server uses the same code for
    /// everything, the text decides.
    pub(in crate::weaviate) fn grpc_status_to_error(
        &self,
        grpc: &GrpcClient,
        status: &Status,
    ) -> Error {
        let said = sanitize_and_truncate(status.message());
        let address = &grpc.address;
        let refused = |what: &str| self.refusal_error(format!("{address} {what}: {said}"));
        let transient = |what: &str| {
            let way = grpc.proxy_error_suffix();
            Error::transient(format!("{address} {what}{way}: {said}"))
                .of_request_limit(rate_limit_in(status).is_some())
        };
        let asked = status.metadata().get("retry-after");
        let after = asked.and_then(|asked| parse_retry_after(asked.to_str().ok()?, None));

        if is_unauthorised(status) {
            return Error::new(
                Kind::Unauthorised,
                format!("{address} does not accept the credentials: {said}"),
            )
            .with_hint(self.credentials_hint(&said));
        }
        if is_too_large(status) {
            return refused("rejects the message as too large").with_reaction(Reaction::TooLarge);
        }
        if let Some(name) = missing_collection_name(&said) {
            return self.missing_collection_error(name);
        }
        if gateway_status(status)
            .is_some_and(|it| certificates::is_transient_certificate_refusal(address, it))
        {
            return transient("is not available").with_hint(certificates::GATEWAY_CERTIFICATE_HINT);
        }

        match status.code() {
            Code::PermissionDenied => Error::new(
                Kind::Unauthorised,
                format!("{address} does not allow this: {said}"),
            )
            .with_reaction(Reaction::Forbidden)
            .with_hint(self.denied_call_hint(address, status)),
            Code::ResourceExhausted if !status.details().is_empty() => {
                refused("has reached a usage limit")
                    .of_object_limit(String::from_utf8_lossy(status.details()).contains("objects"))
                    .with_hint("raise the usage limit of the server; retrying does not help")
            }
            Code::DeadlineExceeded => {
                transient("is not available").with_reaction(Reaction::TimedOut { after })
            }
            Code::Unavailable => transient("is not available")
                .with_reaction(Reaction::Transient { after })
                .with_hint(format!(
                    "start the server or {CHECK_GRPC_URL_HINT}, then resume"
                )),
            Code::Cancelled | Code::Aborted | Code::ResourceExhausted => {
                transient("is not available").with_reaction(Reaction::Transient { after })
            }
            Code::Unknown if rate_limit_in(status).is_some() => transient("is busy"),
            Code::Unknown | Code::Internal | Code::DataLoss if is_permanent_failure(&said) => {
                self.with_tenant_hint(refused("refused"), &said)
            }
            Code::Unknown | Code::Internal | Code::DataLoss if is_read_only(&said) => {
                transient("is read-only")
            }
            Code::Unknown | Code::Internal | Code::DataLoss => {
                transient("failed").with_reaction(Reaction::Suspect)
            }
            Code::FailedPrecondition => match TlsProblem::of(&said) {
                Some(trouble) => certificates::transient_if_worked_before(
                    address,
                    refused("cannot be used").with_hint(trouble.hint),
                ),
                None => refused("refused"),
            },
            _ => refused("refused"),
        }
    }

    /// The hint for a call that is not allowed. A gateway that has passed on other calls does not refuse the key.
    fn denied_call_hint(&self, address: &str, status: &Status) -> String {
        if gateway_status(status).is_some() && certificates::has_address_worked_before(address) {
            FIREWALL_HINT.to_owned()
        } else {
            self.permissions_hint()
        }
    }

    /// The error for a read of a collection that the server does not have.
    pub(in crate::weaviate) fn missing_collection_error(&self, name: impl Display) -> Error {
        let message = format!("collection `{name}` no longer exists");
        self.refusal_error(message)
            .with_hint("it was deleted while it was read")
    }
}

/// The name of the collection in the server's error text, if that says that a search did not find the collection.
fn missing_collection_name(said: &str) -> Option<&str> {
    said.strip_prefix("could not find class ")?
        .strip_suffix(" in schema")
}

/// True if the text of a gRPC error names a cause that a retry does not fix, such as a missing collection or tenant.
fn is_permanent_failure(said: &str) -> bool {
    const WORDS: [&str; 7] = [
        "could not find class",
        "class not found",
        "tenant not found",
        "tenant not active",
        "has multi-tenancy enabled",
        "has multi-tenancy disabled",
        "params:",
    ];
    WORDS.iter().any(|words| said.contains(words))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::weaviate::Role;
    use crate::weaviate::client::Client;
    use crate::weaviate::http::connection::Connection;

    fn meaning(status: Status) -> Error {
        let connection = Connection::to("http://localhost:1");
        let client = Client::new(&connection, Role::Source).unwrap();
        let grpc = GrpcClient::new(&connection, "http://localhost:2", None).unwrap();
        client.http.grpc_status_to_error(&grpc, &status)
    }

    #[test]
    fn each_status_becomes_the_right_error() {
        let transient = Reaction::Transient { after: None };
        for (status, kind, reaction) in [
            (Status::unavailable("x"), Kind::Exhausted, transient),
            (
                Status::deadline_exceeded("x"),
                Kind::Exhausted,
                Reaction::TimedOut { after: None },
            ),
            (
                Status::unknown("put objects: store is read-only due to: disk"),
                Kind::Exhausted,
                transient,
            ),
            (
                Status::unknown("extract auth: unauthorized: invalid api key"),
                Kind::Unauthorised,
                Reaction::Permanent,
            ),
            (
                Status::permission_denied("x"),
                Kind::Unauthorised,
                Reaction::Forbidden,
            ),
            (
                Status::resource_exhausted(
                    "grpc: trying to send message larger than max (2 vs. 1)",
                ),
                Kind::SourceRefused,
                Reaction::TooLarge,
            ),
            (
                Status::resource_exhausted("busy"),
                Kind::Exhausted,
                transient,
            ),
            (
                Status::unknown("could not find class A in schema"),
                Kind::SourceRefused,
                Reaction::Permanent,
            ),
            (
                Status::unknown("panic occurred: runtime error"),
                Kind::Exhausted,
                Reaction::Suspect,
            ),
            (
                Status::failed_precondition("invalid peer certificate: Expired"),
                Kind::SourceRefused,
                Reaction::Permanent,
            ),
            (
                Status::unimplemented("unknown method"),
                Kind::SourceRefused,
                Reaction::Permanent,
            ),
        ] {
            let error = meaning(status.clone());
            assert_eq!(
                (error.kind(), error.reaction()),
                (kind, reaction),
                "{status}"
            );
        }
    }

    #[test]
    fn a_usage_limit_is_not_retried() {
        let status =
            Status::with_details(Code::ResourceExhausted, "limit", Bytes::from_static(b"x"));
        assert_eq!(meaning(status).reaction(), Reaction::Permanent);
    }
}
