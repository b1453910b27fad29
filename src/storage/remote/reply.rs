//! What an object store answered to a request that it refused, and the reason for the refusal.
//!
//! The client provides status and body only in the text of its errors, so this module reads that text; nothing else does.
//! Only the code and the first line of the message are ever shown, because a body may repeat the session token.

use std::error::Error;
use std::fmt;

use object_store::Error as Cause;

/// The maximum number of characters of a store's error message that are shown.
const MAX_MESSAGE_CHARS: usize = 240;

/// The reply of an object store to a request that it refused.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreErrorReply {
    /// The HTTP status; 200 for an error about one key within the reply to a bulk delete.
    pub status: u16,
    /// The store's error code, such as `AccessDenied`; empty if the reply has none.
    pub code: String,
    pub message: String,
    /// Further explanations of Azure and Google; never shown.
    pub details: String,
    /// The region of the bucket, if the store names it.
    pub region: String,
    /// True if the reply is not the store's, but that of the service which issues its tokens.
    pub is_of_token_service: bool,
}

/// Why a store refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RefusalReason {
    NoBucket,
    ExpiredToken,
    WrongClock,
    WrongRegion,
    WrongCredentials,
    /// The service for tokens does not accept the login, for example because it has expired.
    RefusedLogin,
    /// The credentials are known, and do not allow the request.
    Denied,
    /// Object Lock, a retention policy or a legal hold.
    Locked,
    /// The object is in a storage class that cannot be read at once, such as Glacier.
    ColdStorage,
    Encryption,
    Full,
    /// Azure with a hierarchical namespace keeps a directory.
    Directory,
    Transient,
    Unknown,
}

/// For each reason of a refusal, the error codes of S3, MinIO, R2, Google and Azure that mean it whatever the message
/// says. The codes are separated by spaces.
const CODES_BY_REASON: [(RefusalReason, &str); 11] = [
    (RefusalReason::NoBucket, "NoSuchBucket ContainerNotFound"),
    (
        RefusalReason::ExpiredToken,
        "ExpiredToken ExpiredTokenException TokenRefreshRequired",
    ),
    (RefusalReason::WrongClock, "RequestTimeTooSkewed"),
    (
        RefusalReason::WrongRegion,
        "PermanentRedirect IllegalLocationConstraintException InvalidRegion InvalidRegionName",
    ),
    (
        RefusalReason::WrongCredentials,
        "InvalidAccessKeyId SignatureDoesNotMatch InvalidToken InvalidTokenId InvalidSecurity",
    ),
    (
        RefusalReason::Locked,
        "ObjectLocked ObjectLockedByBucketPolicy RetentionPolicyNotMet ObjectUnderActiveHold \
         BlobImmutableDueToPolicy BlobImmutableDueToLegalHold",
    ),
    (
        RefusalReason::ColdStorage,
        "InvalidObjectState BlobArchived BlobBeingRehydrated",
    ),
    (
        RefusalReason::Encryption,
        "ServerSideEncryptionConfigurationNotFoundError InvalidEncryptionAlgorithmError",
    ),
    (
        RefusalReason::Full,
        "QuotaExceeded XMinioAdminBucketQuotaExceeded XMinioStorageFull",
    ),
    (
        RefusalReason::Directory,
        "DirectoryIsNotEmpty OperationNotSupportedOnDirectory",
    ),
    (
        RefusalReason::Transient,
        "InternalError SlowDown ServiceUnavailable RequestTimeout OperationAborted IncompleteBody KMS.ThrottlingException \
         IDPCommunicationError Throttling BadDigest Md5Mismatch XAmzContentSHA256Mismatch XAmzContentChecksumMismatch \
         ConditionalRequestConflict temporarily_unavailable",
    ),
];

/// The phrases that identify a reason in a store's message. Stores report these reasons under general codes, such as
/// `AccessDenied` and `InvalidRequest`.
const PHRASES_BY_REASON: [(RefusalReason, &[&str]); 6] = [
    (
        RefusalReason::Locked,
        &[
            "protected by object lock",
            "worm protected",
            "is immutable",
            "retention policy",
            "legal hold",
        ],
    ),
    (
        RefusalReason::ExpiredToken,
        &[
            "token is expired",
            "token has expired",
            "signed expiry time",
            "not valid in the specified time frame",
            "not valid in the specified key time frame",
        ],
    ),
    (RefusalReason::WrongClock, &["date header too"]),
    (
        RefusalReason::WrongRegion,
        &["region is wrong", "the region '"],
    ),
    (
        RefusalReason::Encryption,
        &[
            "server side encryption",
            "server-side encryption",
            "server-side-encryption",
            "encryption key",
            "kms:",
            "kms key",
            "sse-c",
        ],
    ),
    (
        RefusalReason::Directory,
        &["non-empty directory", "on a directory"],
    ),
];

impl StoreErrorReply {
    /// Extracts the store's reply from an error of the client; `None` if the store did not answer.
    pub fn from_client_error(cause: &Cause) -> Option<StoreErrorReply> {
        let typed = causes(cause).find_map(|error| error.downcast_ref::<StoreErrorReply>());
        typed
            .cloned()
            .or_else(|| StoreErrorReply::parse(&cause.to_string()))
    }

    fn parse(text: &str) -> Option<StoreErrorReply> {
        if let Some((request, rest)) = text.split_once("status code: ") {
            let status = rest.get(..3)?.parse().ok()?;
            if request.contains("Error performing token request")
                && let Some(reply) = StoreErrorReply::from_token_service(status, rest)
            {
                return Some(reply);
            }
            return Some(StoreErrorReply::from_status_and_body(status, rest));
        }
        if let Some((_, body)) = text.split_once("returned error response: ") {
            return Some(StoreErrorReply::from_status_and_body(200, body));
        }
        // One key of a bulk delete. Azure has a status where S3 has a code.
        let (_, rest) = text.split_once(" request failed for key ")?;
        let (words, code) = rest.strip_suffix(')')?.rsplit_once(" (code: ")?;
        let status = code.parse().ok();
        Some(StoreErrorReply {
            status: status.unwrap_or(200),
            code: status.map_or_else(|| first_line_unescaped(code), |_| String::new()),
            message: first_line_unescaped(words.split_once(": ")?.1),
            ..StoreErrorReply::default()
        })
    }

    fn from_status_and_body(status: u16, body: &str) -> StoreErrorReply {
        let element = |name: &str| {
            let (_, rest) = body.split_once(&format!("<{name}>"))?;
            Some(first_line_unescaped(rest.split_once('<')?.0))
        };
        let details = element("AuthenticationErrorDetail").or_else(|| element("Details"));
        StoreErrorReply {
            status,
            code: element("Code").unwrap_or_default(),
            message: element("Message").unwrap_or_default(),
            details: details.unwrap_or_default(),
            region: element("Region").unwrap_or_default(),
            is_of_token_service: false,
        }
    }

    /// Reads the JSON with which a service for tokens refuses a request (RFC 6749, 5.2); `None` for any other text.
    fn from_token_service(status: u16, text: &str) -> Option<StoreErrorReply> {
        let body: serde_json::Value = serde_json::from_str(&text[text.find('{')?..]).ok()?;
        let description = body["error_description"].as_str().unwrap_or_default();
        Some(StoreErrorReply {
            status,
            code: first_line_unescaped(body["error"].as_str()?),
            message: first_line_unescaped(description),
            is_of_token_service: true,
            ..StoreErrorReply::default()
        })
    }

    pub fn refusal_reason(&self) -> RefusalReason {
        let has_code = |codes: &str| codes.split_whitespace().any(|code| code == self.code);
        if let Some((trouble, _)) = CODES_BY_REASON.iter().find(|(_, codes)| has_code(codes)) {
            return *trouble;
        }
        if matches!(self.status, 408 | 429 | 500 | 502..) {
            return RefusalReason::Transient;
        }
        if self.is_of_token_service {
            return RefusalReason::RefusedLogin;
        }
        let is_said = |phrases: &[&str]| phrases.iter().any(|phrase| self.mentions(phrase));
        if let Some((trouble, _)) = PHRASES_BY_REASON
            .iter()
            .find(|(_, phrases)| is_said(phrases))
        {
            return *trouble;
        }
        match (self.status, self.code.as_str()) {
            (_, code) if code.to_lowercase().starts_with("kms") => RefusalReason::Encryption,
            (301, _) => RefusalReason::WrongRegion,
            (401, _) | (_, "AuthenticationFailed") => RefusalReason::WrongCredentials,
            (403, _) | (_, "AccessDenied") => RefusalReason::Denied,
            _ => RefusalReason::Unknown,
        }
    }

    /// True if the store calls the credentials expired or unknown.
    pub fn refuses_credentials(&self) -> bool {
        matches!(
            self.refusal_reason(),
            RefusalReason::ExpiredToken | RefusalReason::WrongCredentials
        )
    }

    /// Who has answered, for a message.
    pub fn sender(&self) -> &'static str {
        if self.is_of_token_service {
            "the service for tokens"
        } else {
            "the store"
        }
    }

    /// True if the message or the details of the reply contain `phrase`, which is in lower case.
    pub fn mentions(&self, phrase: &str) -> bool {
        let texts = [&self.message, &self.details];
        texts.iter().any(|it| it.to_lowercase().contains(phrase))
    }
}

/// The first line of an XML text, unescaped and cut to [`MAX_MESSAGE_CHARS`] characters.
fn first_line_unescaped(text: &str) -> String {
    let first = text.trim().chars().take_while(|it| !it.is_control());
    let entities = [
        ("&#39;", "'"),
        ("&apos;", "'"),
        ("&#34;", "\""),
        ("&quot;", "\""),
        ("&amp;", "&"),
    ];
    let first: String = first.take(MAX_MESSAGE_CHARS).collect();
    let unescape = |text: String, (entity, letter): &(&str, &str)| text.replace(entity, letter);
    entities.iter().fold(first, unescape)
}

impl fmt::Display for StoreErrorReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} answered with status {}", self.sender(), self.status)?;
        if !self.code.is_empty() {
            write!(f, " and code {}", self.code)?;
        }
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        Ok(())
    }
}

impl Error for StoreErrorReply {}

/// The causes of `error`, from the outermost to the innermost.
pub(super) fn causes(error: &dyn Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |error| (*error).source())
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFUSALS: [&str; 4] = [
        r#"Error performing token request: status code: 400 Bad Request: {"error":"invalid_grant","error_description":"a\nb"}"#,
        "status code: 403 Forbidden: <Error><Code>AccessDenied</Code><Message>it&#39;s\nno</Message><Region>r</Region></Error>",
        "returned error response: <Code>InternalError</Code><Details>legal hold</Details>",
        "DeleteObjects request failed for key a: is immutable (code: 409)",
    ];

    fn read_refusal(text: &str) -> bool {
        let Some(reply) = StoreErrorReply::parse(text) else {
            return false;
        };
        assert!(!reply.to_string().contains(char::is_control));
        reply.refusal_reason() != RefusalReason::Unknown
    }

    crate::fuzz::fuzz!(
        refusals_of_stores,
        REFUSALS,
        crate::fuzz::of_text(read_refusal)
    );
}
