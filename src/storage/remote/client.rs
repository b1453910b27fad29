//! The client of a bucket. It stops using a feature when an S3-compatible store turns out to lack it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use object_store::{Error as Cause, ObjectStore};

use super::address::{Bucket, BucketAddress, S3Features};
use super::meaning::{self, StoreOperation};
use super::reply::{RefusalReason, StoreErrorReply};
use super::service::ObjectStoreProvider;
use crate::error::Result;
use crate::sync::Mutex;

/// For each [`ObjectStoreProvider`], whether a request of this process has succeeded. It is global, because all clients
/// of a service have the same source of credentials, and later jobs of a command get new clients.
static HAS_REQUEST_SUCCEEDED: [AtomicBool; 3] = [const { AtomicBool::new(false) }; 3];

pub(super) struct BucketClient {
    pub address: BucketAddress,
    current: Mutex<ConfiguredClient>,
    pub created: Instant,
}

#[derive(Clone)]
struct ConfiguredClient {
    bucket: Arc<dyn Bucket>,
    features: S3Features,
    /// The hash of the credentials that the AWS profile had when the connection was made.
    credentials: Option<blake3::Hash>,
}

impl ConfiguredClient {
    fn open(address: &BucketAddress, features: S3Features) -> Result<Self> {
        Ok(ConfiguredClient {
            credentials: address.profile_credentials_hash(),
            bucket: address.connect(features)?,
            features,
        })
    }
}

impl BucketClient {
    /// Creates a client for the bucket at `address`. Sends no request.
    pub fn new(address: &BucketAddress) -> Result<Self> {
        let features = S3Features {
            bulk_delete: true,
            checksums: true,
        };
        Ok(BucketClient {
            current: Mutex::new(ConfiguredClient::open(address, features)?),
            address: address.clone(),
            created: Instant::now(),
        })
    }

    pub fn bucket(&self) -> Arc<dyn Bucket> {
        self.current.lock().bucket.clone()
    }

    /// Sends a request to the bucket. For S3, repeats it at once with a new client if the store lacks a feature that
    /// the request used, or if the refused credentials have been renewed since. `doing` begins the message of an error.
    pub async fn send_with_fallbacks<T, F>(
        &self,
        action: StoreOperation,
        doing: &str,
        request: impl Fn(Arc<dyn ObjectStore>) -> F,
    ) -> Result<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let service = self.address.service;
        let has_served = &HAS_REQUEST_SUCCEEDED[service as usize];
        loop {
            let ConfiguredClient {
                bucket,
                features,
                credentials,
            } = self.current.lock().clone();
            let cause = match request(bucket).await {
                Ok(value) => {
                    has_served.store(true, Ordering::Relaxed);
                    return Ok(value);
                }
                Err(cause) => cause,
            };
            let fewer = without_refused_features(features, action, &cause);
            // MinIO calls expired credentials unknown, and denies revoked ones.
            let has_expired = |it: StoreErrorReply| {
                matches!(
                    it.refusal_reason(),
                    RefusalReason::ExpiredToken
                        | RefusalReason::WrongCredentials
                        | RefusalReason::Denied
                )
            };
            let is_renewed = StoreErrorReply::from_client_error(&cause).is_some_and(has_expired)
                && self
                    .address
                    .profile_credentials_hash()
                    .is_some_and(|now| Some(now) != credentials);
            if service != ObjectStoreProvider::S3 || fewer == features && !is_renewed {
                let has_served = has_served.load(Ordering::Relaxed);
                return Err(meaning::convert_store_error(
                    cause, doing, action, service, has_served,
                ));
            }
            *self.current.lock() = ConfiguredClient::open(&self.address, fewer)?;
        }
    }
}

fn without_refused_features(
    mut features: S3Features,
    action: StoreOperation,
    cause: &Cause,
) -> S3Features {
    let Some(reply) = StoreErrorReply::from_client_error(cause)
        .filter(|it| it.refusal_reason() == RefusalReason::Unknown)
    else {
        return features;
    };
    match (action, reply.status) {
        (StoreOperation::Remove, 200 | 400 | 405 | 501) => features.bulk_delete = false,
        (StoreOperation::Write, 501) => features.checksums = false,
        (StoreOperation::Write, 400) if reply.mentions("checksum") => features.checksums = false,
        _ => {}
    }
    features
}
