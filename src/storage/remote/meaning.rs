//! Converts errors of object stores: their cause, whether a retry may help, and what the user can do.

use std::error::Error as _;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use object_store::Error as Cause;
use object_store::client::{HttpError, HttpErrorKind};

use super::reply::{RefusalReason, StoreErrorReply, causes};
use super::service::ObjectStoreProvider;
use crate::error::{Error, Kind, Reaction};

/// The start of the error message for a refused certificate. The client does not pass on the error's type.
const INVALID_CERTIFICATE_MESSAGE: &str = "invalid peer certificate";

/// The addresses at which a machine, a container or a pod in a cloud gets its credentials.
const CREDENTIAL_SERVICE_HOSTS: [&str; 3] =
    ["//169.254.", "//[fd00:ec2::", "metadata.google.internal"];

/// The kind of a request to an object store: read, list, write or remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreOperation {
    Read,
    List,
    Write,
    Remove,
}

impl StoreOperation {
    pub fn verb(self) -> &'static str {
        match self {
            StoreOperation::Read => "read",
            StoreOperation::List => "list",
            StoreOperation::Write => "write",
            StoreOperation::Remove => "remove",
        }
    }
}

/// Converts an object store's error to ours. `doing` is the failed operation. `has_served` is true if a request of this
/// process has succeeded before. The settings are right then, so a refused certificate or a wrong clock counts as a
/// temporary outage.
pub(super) fn convert_store_error(
    cause: Cause,
    doing: &str,
    action: StoreOperation,
    service: ObjectStoreProvider,
    has_served: bool,
) -> Error {
    let outage_if = |may_pass: bool, error: Error| {
        if !(may_pass && has_served) {
            return error;
        }
        error
            .with_kind(Kind::Exhausted)
            .with_reaction(Reaction::Transient { after: None })
    };
    let Some(reply) = StoreErrorReply::from_client_error(&cause) else {
        let is_of_certificate = innermost_message(&cause).contains(INVALID_CERTIFICATE_MESSAGE);
        return outage_if(
            is_of_certificate,
            error_without_reply(cause, doing, service),
        );
    };
    // If the machine's service for credentials fails or does not respond, that may be temporary.
    if is_credential_service_error(&cause) {
        // Azure's service also answers 404 while it is updated, but Amazon's does so for a machine without a role.
        let status = reply.status;
        if matches!(status, 408 | 410 | 429 | 500..) || status == 404 && has_served {
            let why = format!("the service for credentials answered with status {status}");
            return Error::transient(format!("{doing}: {why}"));
        }
        let message = format!("{doing}: there are no credentials for the object store");
        return Error::new(Kind::Unauthorised, message)
            .with_hint(format!("set {}", service.credential_variable_names()));
    }
    let error = error_from_reply(&reply, doing, action, service);
    outage_if(reply.refusal_reason() == RefusalReason::WrongClock, error).with_cause(reply)
}

fn error_from_reply(
    reply: &StoreErrorReply,
    doing: &str,
    action: StoreOperation,
    service: ObjectStoreProvider,
) -> Error {
    let code = match reply.code.as_str() {
        "" => String::new(),
        code => format!(" ({code})"),
    };
    let error = |kind, why: &str| Error::new(kind, format!("{doing}: {why}{code}"));
    let answered = format!("{} answered with status {}", reply.sender(), reply.status);
    let refusal = match action {
        StoreOperation::Read | StoreOperation::List => Kind::SourceRefused,
        StoreOperation::Write | StoreOperation::Remove => Kind::TargetRefused,
    };
    let credentials = service.credential_variable_names();

    let trouble = match reply.refusal_reason() {
        RefusalReason::WrongCredentials
            if service == ObjectStoreProvider::S3 && has_s3_session_token_expired() =>
        {
            RefusalReason::ExpiredToken
        }
        trouble => trouble,
    };

    match trouble {
        RefusalReason::NoBucket => error(Kind::NotFound, "the bucket does not exist")
            .with_hint("check the name of the bucket and the endpoint, or create the bucket"),
        // New credentials are all that a resume needs.
        RefusalReason::ExpiredToken => error(Kind::Exhausted, "the credentials have expired")
            .with_hint(format!("renew the credentials, such as {}", service.token_variable())),
        RefusalReason::WrongClock => error(
            Kind::Unauthorised,
            "the clocks of this machine and of the store differ too much",
        )
        .with_hint("correct the clock, for example with NTP, then run the command again"),
        RefusalReason::WrongRegion => error(Kind::Usage, "the bucket is in another region").with_hint(
            match reply.region.as_str() {
                "" => "set AWS_REGION to the region of the bucket".to_owned(),
                region => format!("set AWS_REGION={region}"),
            },
        ),
        RefusalReason::WrongCredentials => error(Kind::Unauthorised, "the credentials are not accepted")
            .with_hint(format!(
                "check the credentials in the environment, such as {credentials}; temporary ones may have expired"
            )),
        RefusalReason::RefusedLogin => {
            error(Kind::Unauthorised, "the login is not accepted").with_hint(service.login_hint())
        }
        RefusalReason::Denied => error(Kind::Unauthorised, "the credentials do not allow it")
            .with_hint(permission_hint(action, service)),
        RefusalReason::Locked => error(Kind::TargetRefused, "the store has locked the object").with_hint(
            "wait until the lock ends; with --append-only, a backup neither replaces nor deletes objects",
        ),
        RefusalReason::ColdStorage => error(Kind::SourceRefused, "the object is in cold storage")
            .with_hint(format!(
                "{} for every object of the archive, wait until they can be read, then run the command again",
                service.cold_storage_hint()
            )),
        RefusalReason::Encryption => error(refusal, "the settings for server-side encryption do not fit")
            .with_hint(service.encryption_error_hint()),
        RefusalReason::Full => error(Kind::Exhausted, "the bucket or the store is full")
            .with_hint("free space in the store, or raise its quota"),
        RefusalReason::Transient => Error::transient(format!("{doing}: {answered}{code}")),
        // A file holds whole batches, so --part-size alone may not make it small enough.
        RefusalReason::Unknown if reply.status == 413 => error(Kind::Failed, &answered).with_hint(
            "raise the limit on the size of requests in the store's proxy, then resume; or repeat a backup's command \
             with --resume and a smaller --part-size and --batch-size",
        ),
        RefusalReason::Directory | RefusalReason::Unknown if reply.status == 404 => {
            Error::new(Kind::NotFound, format!("{doing}: not found"))
        }
        RefusalReason::Directory | RefusalReason::Unknown => error(Kind::Failed, &answered),
    }
}

/// True if the S3 session token in the environment has expired. MinIO forgets temporary credentials that have expired,
/// and calls them unknown. Its session tokens are JSON web tokens.
fn has_s3_session_token_expired() -> bool {
    let end = || {
        let token = std::env::var(ObjectStoreProvider::S3.token_variable()).ok()?;
        let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?);
        let claims: serde_json::Value = serde_json::from_slice(&claims.ok()?).ok()?;
        claims["exp"].as_i64()
    };
    end().is_some_and(|end| end <= jiff::Timestamp::now().as_second())
}

/// The hint for a denied request. It lists likely causes, because a store does not say which rule of a policy applies.
fn permission_hint(action: StoreOperation, service: ObjectStoreProvider) -> String {
    let key = format!(
        "check the permissions of {}",
        service.credential_variable_names()
    );
    match (action, service) {
        (StoreOperation::Read, ObjectStoreProvider::S3) => format!(
            "{key}; some stores, such as older versions of Ceph, also need s3:ListBucket on the whole bucket \
             to say that an object is missing"
        ),
        (StoreOperation::Read | StoreOperation::List, _) => key,
        (StoreOperation::Remove, _) => {
            "use credentials that may delete; with --append-only, a backup deletes nothing".into()
        }
        (StoreOperation::Write, ObjectStoreProvider::S3) => format!(
            "{key}; if the bucket demands encryption, set AWS_SERVER_SIDE_ENCRYPTION to AES256 or aws:kms; \
             if it forbids replacing objects, back up with --append-only"
        ),
        (StoreOperation::Write, _) => {
            format!("{key}; if they may not replace objects, back up with --append-only")
        }
    }
}

fn is_credential_service_error(cause: &Cause) -> bool {
    let text = cause.to_string();
    CREDENTIAL_SERVICE_HOSTS.iter().any(|it| text.contains(it))
}

fn error_without_reply(cause: Cause, doing: &str, service: ObjectStoreProvider) -> Error {
    let why = innermost_message(&cause);
    let message = format!("{doing}: {why}");
    let error = match &cause {
        Cause::NotFound { .. } => Error::new(Kind::NotFound, format!("{doing}: not found")),
        _ if why.contains(INVALID_CERTIFICATE_MESSAGE) => Error::new(Kind::Failed, message)
            .with_hint("set AWS_CA_BUNDLE to a file with the certificate of the store's authority"),
        _ if is_network_error(&cause) && is_credential_service_error(&cause) => {
            let lack = "no credentials were found, and no service for credentials answers";
            Error::transient(format!("{doing}: {lack}: {why}"))
                .with_hint(format!("set {}", service.credential_variable_names()))
        }
        _ if is_network_error(&cause) => {
            Error::transient(message).with_hint("start the store or check its endpoint")
        }
        _ => Error::new(Kind::Failed, message),
    };
    error.with_cause(cause)
}

/// True if the cause is an HTTP or I/O error, which means that no complete reply arrived.
fn is_network_error(cause: &Cause) -> bool {
    causes(cause).any(|error| error.is::<HttpError>() || error.is::<std::io::Error>())
}

/// True if a request failed because its connection broke or it timed out. False if it could not connect at all.
pub(super) fn is_broken_or_timed_out(error: &Error) -> bool {
    let mut of_http = causes(error).filter_map(|error| error.downcast_ref::<HttpError>());
    error.is_transient() && of_http.any(|it| it.kind() != HttpErrorKind::Connect)
}

/// The message of the innermost error, as a short reason. The full chain is available as the cause.
pub(super) fn innermost_message(cause: &Cause) -> String {
    causes(cause).last().unwrap_or(cause).to_string()
}

/// True if the store refused to change an object because it has locked it.
pub(crate) fn is_object_lock_error(error: &Error) -> bool {
    refusal_reason_of(error) == Some(RefusalReason::Locked)
}

/// True if the error says that the object is in cold storage, such as Glacier.
pub(crate) fn is_cold_storage_error(error: &Error) -> bool {
    refusal_reason_of(error) == Some(RefusalReason::ColdStorage)
}

fn refusal_reason_of(error: &Error) -> Option<RefusalReason> {
    error
        .source()?
        .downcast_ref()
        .map(StoreErrorReply::refusal_reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_service_for_credentials_is_not_called_an_outage_of_the_store() {
        for (service, host, hint) in [
            (
                ObjectStoreProvider::S3,
                "169.254.169.254",
                "set AWS_ACCESS_KEY_ID",
            ),
            (
                ObjectStoreProvider::Google,
                "metadata.google.internal",
                "set GOOGLE_",
            ),
            (ObjectStoreProvider::Azure, "169.254.169.254", "set AZURE_"),
            (ObjectStoreProvider::S3, "127.0.0.1", "start the store"),
        ] {
            let text = format!("Error performing GET http://{host}/ in 1s - HTTP error");
            let store = "store";
            let source = std::io::Error::other(text).into();
            let cause = Cause::Generic { store, source };
            let error =
                convert_store_error(cause, "cannot list", StoreOperation::List, service, false);
            assert!(error.is_transient() && error.hint().unwrap().starts_with(hint));
            let names_credentials = error.message().contains("no credentials were found");
            assert_eq!(names_credentials, hint.starts_with("set"), "{error}");
        }
    }

    #[test]
    fn an_expired_login_of_gcloud_is_named_with_its_remedy() {
        let text = r#"Error performing token request: Server returned non-2xx status code: 400 Bad Request: {
            "error": "invalid_grant", "error_description": "reauth related error (invalid_rapt)"}"#;
        let cause = Cause::Generic {
            store: "GCS",
            source: text.into(),
        };
        let service = ObjectStoreProvider::Google;
        let error = convert_store_error(cause, "cannot list", StoreOperation::List, service, true);
        assert_eq!(
            (error.kind(), error.reaction()),
            (Kind::Unauthorised, Reaction::Permanent)
        );
        assert!(error.message().ends_with("(invalid_grant)"), "{error}");
        assert!(error.source().unwrap().to_string().contains("invalid_rapt"));
        assert!(error.hint().unwrap().contains("gcloud auth"));
    }

    #[test]
    fn a_service_for_credentials_is_retried_unless_it_says_that_there_are_none() {
        for (status, at_first, later) in [
            (400, false, false),
            (403, false, false),
            (404, false, true),
            (410, true, true),
            (429, true, true),
            (503, true, true),
        ] {
            for (has_served, is_retried) in [(false, at_first), (true, later)] {
                let text = format!(
                    "Error performing GET http://169.254.169.254/metadata/identity/oauth2/token in 1ms - \
                     Server returned non-2xx status code: {status} Refused: "
                );
                let store = "MicrosoftAzure";
                let source = text.into();
                let cause = Cause::Generic { store, source };
                let error = convert_store_error(
                    cause,
                    "cannot read",
                    StoreOperation::Read,
                    ObjectStoreProvider::Azure,
                    has_served,
                );
                assert_eq!(error.is_transient(), is_retried, "{status}: {error}");
                assert_eq!(error.kind() == Kind::Unauthorised, !is_retried, "{status}");
            }
        }
    }
}
