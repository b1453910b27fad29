//! Converts errors of object stores: whether a retry may help, and what the user can do.

use std::error::Error as _;

use object_store::Error as Cause;
use object_store::client::HttpError;

use super::service::Service;
use crate::error::{Error, Kind, Result};

/// What the words of a refused certificate begin with; its type does not get through.
const WRONG_CERTIFICATE: &str = "invalid peer certificate";

/// The addresses at which a machine, a container or a pod in a cloud gets its credentials.
const CREDENTIAL_SERVICES: [&str; 3] = ["//169.254.", "//[fd00:ec2::", "metadata.google.internal"];

/// The error codes for a missing bucket: of S3 and Google, and of Azure.
const NO_BUCKET: [&str; 2] = ["NoSuchBucket", "ContainerNotFound"];

/// Converts the error. `doing` is the failed operation.
pub(super) fn of(cause: Cause, doing: &str, service: Service) -> Error {
    let why = reason(&cause);
    let error = |kind| Error::new(kind, format!("{doing}: {why}"));
    let error = match &cause {
        Cause::NotFound { .. } => error(Kind::NotFound),
        Cause::PermissionDenied { .. } | Cause::Unauthenticated { .. } => error(Kind::Unauthorised)
            .with_hint(format!(
                "check the credentials in the environment, such as {}",
                service.credentials()
            )),
        _ if is_about_credentials(&cause) => Error::new(
            Kind::Unauthorised,
            format!("{doing}: there are no credentials for the object store"),
        )
        .with_hint(format!("set {}", service.credentials())),
        _ if why.contains(WRONG_CERTIFICATE) => error(Kind::Failed)
            .with_hint("set AWS_CA_BUNDLE to a file with the certificate of the store's authority"),
        _ if is_transient(&cause) => Error::transient(format!("{doing}: {why}")),
        _ => error(Kind::Failed),
    };
    error.with_cause(cause)
}

/// True if the environment has no credentials, and the machine has none either. If its service for credentials does not
/// respond, that may be temporary.
fn is_about_credentials(cause: &Cause) -> bool {
    let text = cause.to_string();
    status(cause).is_some_and(|status| status < 500)
        && CREDENTIAL_SERVICES
            .iter()
            .any(|address| text.contains(address))
}

/// The HTTP status of the reply, if there was one. The crate provides it only in the text of its error.
pub(super) fn status(cause: &Cause) -> Option<u16> {
    let text = cause.to_string();
    let (_, rest) = text.split_once("status code: ")?;
    rest.get(..3)?.parse().ok()
}

pub(super) fn is_transient(cause: &Cause) -> bool {
    match status(cause) {
        // Not implemented.
        Some(501) => false,
        Some(408 | 429 | 500..) => true,
        // S3 returns this if the body of a request does not arrive in time.
        Some(400) => cause.to_string().contains("RequestTimeout"),
        Some(_) => false,
        None => is_of_the_network(cause),
    }
}

/// True if no complete reply arrived.
fn is_of_the_network(cause: &Cause) -> bool {
    let mut next = cause.source();
    while let Some(error) = next {
        if error.is::<HttpError>() || error.is::<std::io::Error>() {
            return true;
        }
        next = error.source();
    }
    false
}

/// A short reason. The full chain is available as the cause.
fn reason(cause: &Cause) -> String {
    let text = cause.to_string();
    let has_code = |code| text.contains(&format!("<Code>{code}</Code>"));
    match cause {
        _ if NO_BUCKET.into_iter().any(has_code) => "the bucket does not exist".to_owned(),
        Cause::NotFound { .. } => "not found".to_owned(),
        Cause::PermissionDenied { .. } => "the credentials do not allow it".to_owned(),
        Cause::Unauthenticated { .. } => "the credentials are not accepted".to_owned(),
        _ => match status(cause) {
            Some(status) => format!("the store answered with status {status}"),
            None => {
                let mut last: &dyn std::error::Error = cause;
                while let Some(next) = last.source() {
                    last = next;
                }
                last.to_string()
            }
        },
    }
}

/// Converts the error "not found" to `None`.
pub(super) fn found<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == Kind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
