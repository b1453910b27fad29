//! The supported object stores.

/// The type of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage) enum Service {
    S3,
    Google,
    Azure,
}

impl Service {
    /// The service for the scheme of a URL, if it is supported.
    pub fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" => Some(Service::S3),
            "gs" => Some(Service::Google),
            "az" => Some(Service::Azure),
            _ => None,
        }
    }

    /// The URL scheme of the service, such as `s3`.
    pub fn scheme(self) -> &'static str {
        match self {
            Service::S3 => "s3",
            Service::Google => "gs",
            Service::Azure => "az",
        }
    }

    /// The names of the environment variables with the service's credentials, for a hint.
    pub fn credentials(self) -> &'static str {
        match self {
            Service::S3 => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            Service::Google => "GOOGLE_APPLICATION_CREDENTIALS",
            Service::Azure => {
                "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY, or AZURE_STORAGE_CONNECTION_STRING"
            }
        }
    }

    /// The environment variable with a temporary token.
    pub fn token_variable(self) -> &'static str {
        match self {
            Service::S3 => "AWS_SESSION_TOKEN",
            Service::Google => "GOOGLE_BEARER_TOKEN",
            Service::Azure => "AZURE_STORAGE_SAS_TOKEN",
        }
    }

    /// How an object is brought back from cold storage.
    pub fn cold_storage_hint(self) -> &'static str {
        match self {
            Service::S3 => "run `aws s3api restore-object`",
            Service::Google => "change the storage class",
            Service::Azure => "run `az storage blob set-tier`",
        }
    }

    /// What to do about an error of server-side encryption.
    pub fn encryption_hint(self) -> &'static str {
        match self {
            Service::S3 => {
                "set AWS_SERVER_SIDE_ENCRYPTION to AES256, to aws:kms with an AWS_SSE_KMS_KEY_ID that the credentials may use, \
                 or to sse-c with AWS_SSE_CUSTOMER_KEY_BASE64, as the bucket and its objects need"
            }
            Service::Google | Service::Azure => {
                "check the default encryption key of the bucket, and that the store may use it"
            }
        }
    }
}
