//! The supported object stores.

/// The service behind an object store: S3 or a compatible one, Google Cloud Storage, or Azure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage) enum ObjectStoreProvider {
    S3,
    Google,
    Azure,
}

impl ObjectStoreProvider {
    /// The service for the scheme of a URL, if it is supported.
    pub fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" => Some(ObjectStoreProvider::S3),
            "gs" => Some(ObjectStoreProvider::Google),
            "az" => Some(ObjectStoreProvider::Azure),
            _ => None,
        }
    }

    /// The URL scheme of the service, such as `s3`.
    pub fn scheme(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => "s3",
            ObjectStoreProvider::Google => "gs",
            ObjectStoreProvider::Azure => "az",
        }
    }

    /// The names of the environment variables with the service's credentials, for a hint.
    pub fn credential_variable_names(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ObjectStoreProvider::Google => "GOOGLE_APPLICATION_CREDENTIALS",
            ObjectStoreProvider::Azure => {
                "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY, or AZURE_STORAGE_CONNECTION_STRING"
            }
        }
    }

    /// The environment variable with a temporary token.
    pub fn token_variable(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => "AWS_SESSION_TOKEN",
            ObjectStoreProvider::Google => "GOOGLE_BEARER_TOKEN",
            ObjectStoreProvider::Azure => "AZURE_STORAGE_SAS_TOKEN",
        }
    }

    /// The hint for a login that the service for tokens does not accept.
    pub fn login_hint(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => "log in again, then resume",
            ObjectStoreProvider::Google => {
                "run `gcloud auth application-default login`, or set GOOGLE_APPLICATION_CREDENTIALS to the key of a \
                 service account, then resume"
            }
            ObjectStoreProvider::Azure => {
                "check AZURE_TENANT_ID and AZURE_CLIENT_ID, and renew AZURE_CLIENT_SECRET or the token in \
                 AZURE_FEDERATED_TOKEN_FILE if it has expired, then resume"
            }
        }
    }

    /// The hint that tells the user how to bring an object back from this provider's cold storage.
    pub fn cold_storage_hint(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => "run `aws s3api restore-object`",
            ObjectStoreProvider::Google => "change the storage class",
            ObjectStoreProvider::Azure => "run `az storage blob set-tier`",
        }
    }

    /// The hint that tells the user what to do about an error of server-side encryption.
    pub fn encryption_error_hint(self) -> &'static str {
        match self {
            ObjectStoreProvider::S3 => {
                "set AWS_SERVER_SIDE_ENCRYPTION to AES256, to aws:kms with an AWS_SSE_KMS_KEY_ID that the credentials may use, \
                 or to sse-c with AWS_SSE_CUSTOMER_KEY_BASE64, as the bucket and its objects need"
            }
            ObjectStoreProvider::Google | ObjectStoreProvider::Azure => {
                "check the default encryption key of the bucket, and that the store may use it"
            }
        }
    }
}
