//! URLs of object stores, and the clients for them.
//!
//! Credentials, endpoint, region, path style, proxies and certificates come from the environment variables that the
//! official tools of each store use, and for S3 also from the profiles of the AWS tools.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::{Certificate, ClientOptions, ObjectStore, RetryConfig};

use super::profile::AwsProfile;
use super::service::ObjectStoreProvider;
use super::transport::{READ_TIMEOUT, StoreHttpConnector};
use super::{meaning, settings};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::storage::read_small;

/// A location in an object store: the service, a bucket or container, and a key prefix without a slash at its start or
/// end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::storage) struct BucketAddress {
    pub service: ObjectStoreProvider,
    pub bucket: String,
    pub prefix: String,
}

impl fmt::Display for BucketAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.service.scheme(), self.bucket)?;
        if self.prefix.is_empty() {
            Ok(())
        } else {
            write!(f, "/{}", self.prefix)
        }
    }
}

/// The optional features of S3 that a client uses. Some S3-compatible stores lack them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct S3Features {
    pub bulk_delete: bool,
    pub checksums: bool,
}

/// An object store that can also list keys by any prefix, not only by folder.
pub(super) trait Bucket: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Bucket for T {}

impl BucketAddress {
    /// Creates a client for the bucket. Sends no request.
    pub(super) fn connect(&self, features: S3Features) -> Result<Arc<dyn Bucket>> {
        // The client of the crate uses the installed provider. Installing it twice changes nothing.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let store: object_store::Result<Arc<dyn Bucket>> = match self.service {
            ObjectStoreProvider::S3 => {
                let builder = self.s3_builder(features)?;
                builder.build().map(|store| Arc::new(store) as _)
            }
            ObjectStoreProvider::Google => {
                let builder = GoogleCloudStorageBuilder::from_env()
                    .with_client_options(client_options_from_environment("GOOGLE_")?)
                    .with_bucket_name(&self.bucket)
                    .with_http_connector(StoreHttpConnector::Google)
                    .with_retry(no_retries());
                let store = builder.build();
                if store.is_err() {
                    settings::refuse_unsupported_google_credentials()?;
                }
                store.map(|store| Arc::new(store) as _)
            }
            ObjectStoreProvider::Azure => {
                let builder = super::azure::builder_from_environment(
                    client_options_from_environment("AZURE_")?,
                )?
                .with_container_name(&self.bucket)
                .with_retry(no_retries());
                let store = builder.clone().build().and_then(|plain| {
                    let connector = StoreHttpConnector::Azure(plain.credentials().clone());
                    builder.with_http_connector(connector).build()
                });
                store.map(|store| Arc::new(store) as _)
            }
        };
        store.map_err(|cause| {
            let message = format!(
                "cannot use `{self}`: {}",
                meaning::innermost_message(&cause)
            );
            Error::new(Kind::Usage, message)
                .with_hint("correct the setting of the object store, or remove it")
                .with_cause(cause)
        })
    }

    /// A hash of the current credentials in the AWS profile, which shows when they have been renewed. `None` if a new
    /// client would not take its credentials from the profile.
    pub(super) fn profile_credentials_hash(&self) -> Option<blake3::Hash> {
        if self.service != ObjectStoreProvider::S3 || has_credentials_in_variables() {
            return None;
        }
        let profile = AwsProfile::of_environment().ok()?;
        let (key, secret, token) = profile.credentials().ok()??;
        Some(blake3::hash(
            [key, secret, token.unwrap_or_default()].concat().as_bytes(),
        ))
    }

    /// Configures an S3 client from the environment and the AWS profile. Environment variables win over the profile, as
    /// in the AWS tools.
    fn s3_builder(&self, features: S3Features) -> Result<AmazonS3Builder> {
        let profile = AwsProfile::of_environment()?;
        // The variables are checked first, so only a value of the profile can fail here.
        let check = |setting, value: &str| {
            settings::check(setting, value).map_err(|error| error.within("the AWS profile"))
        };
        let or_profile = |variables: &[&str], setting: &str| {
            let set = variables.iter().find_map(|name| std::env::var(name).ok());
            set.or_else(|| profile.get(setting).map(str::to_owned))
        };

        let mut options = client_options_from_environment("AWS_")?;
        if let Some(path) = or_profile(&["AWS_CA_BUNDLE"], "ca_bundle") {
            for certificate in read_pem_certificates(Path::new(&path))? {
                options = options.with_root_certificate(certificate);
            }
        }
        let variables = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
        let endpoint = match variables.iter().find_map(|name| std::env::var(name).ok()) {
            None => profile.endpoint()?,
            set => set,
        };
        // Whoever names an endpoint without TLS means it.
        if endpoint
            .as_ref()
            .is_some_and(|url| url.starts_with("http:"))
        {
            options = options.with_allow_http(true);
        }

        let mut builder = AmazonS3Builder::from_env()
            .with_client_options(options)
            .with_bucket_name(&self.bucket)
            .with_http_connector(StoreHttpConnector::S3)
            .with_retry(no_retries());
        if !features.bulk_delete {
            builder = builder.with_disable_bulk_delete(true);
        }
        // A bucket with Object Lock refuses uploads without a checksum.
        let chosen = builder.get_config_value(&AmazonS3ConfigKey::Checksum);
        if features.checksums && chosen.is_none() {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }

        if let Some(endpoint) = endpoint {
            check("endpoint", &endpoint)?;
            builder = builder.with_endpoint(endpoint);
        }
        if let Some(region) = or_profile(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region") {
            check("region", &region)?;
            builder = builder.with_region(region);
        }

        if !has_credentials_in_variables()
            && let Some((key, secret, token)) = profile.credentials()?
        {
            check("access_key_id", key)?;
            check("token", token.unwrap_or_default())?;
            builder = builder
                .with_access_key_id(key)
                .with_secret_access_key(secret);
            builder = token.map_or(builder.clone(), |token| builder.with_token(token));
        }

        Ok(builder)
    }
}

fn has_credentials_in_variables() -> bool {
    ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]
        .iter()
        .any(|name| std::env::var_os(name).is_some())
}

/// Reads the HTTP client options from the environment variables whose names start with `beginning`. By default a
/// request has no total time limit, because a part may be large; it times out when nothing arrives.
fn client_options_from_environment(beginning: &str) -> Result<ClientOptions> {
    settings::check_variables(beginning)?;
    let usual = ClientOptions::new()
        .with_connect_timeout(Duration::from_secs(10))
        .with_read_timeout(READ_TIMEOUT)
        .with_timeout_disabled();
    let options = std::env::vars_os().fold(usual, |options, (name, value)| {
        let name = name.to_str().and_then(|name| name.strip_prefix(beginning));
        let key = name.and_then(|name| name.to_ascii_lowercase().parse().ok());
        match (key, value.into_string()) {
            (Some(key), Ok(value)) => options.with_config(key, value),
            _ => options,
        }
    });
    Ok(options)
}

/// Reads the PEM certificates in a file, which are then trusted beside those of the system. Fails if it has none.
fn read_pem_certificates(path: &Path) -> Result<Vec<Certificate>> {
    let bytes = read_small(path).doing(|| format!("cannot read `{}`", path.display()))?;
    match Certificate::from_pem_bundle(&bytes) {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => {
            let message = format!("`{}` holds no certificates in PEM format", path.display());
            Err(Error::new(Kind::Usage, message).with_hint("check AWS_CA_BUNDLE"))
        }
    }
}

/// A configuration that turns off the client's own retries, because `Policy` does them.
fn no_retries() -> RetryConfig {
    RetryConfig {
        max_retries: 0,
        ..RetryConfig::default()
    }
}
