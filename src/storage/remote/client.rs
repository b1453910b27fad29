//! The client of a bucket. It stops using a feature when an S3-compatible store turns out to lack it, replaces
//! credentials that have expired, and confirms a "not found" that may be a gateway's.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use object_store::{Error as Cause, ObjectStore};

use super::address::{Bucket, BucketAddress, S3Features};
use super::meaning::{self, StoreOperation};
use super::renewal::RenewalWait;
use super::reply::{RefusalReason, StoreErrorReply};
use super::service::ObjectStoreProvider;
use super::{foreign_replies, lost_route};
use crate::error::{Error, Result};
use crate::sync::Mutex;

/// For each [`ObjectStoreProvider`], whether a request of this process has succeeded. It is global, because all clients
/// of a service have the same source of credentials, and later jobs of a command get new clients.
static HAS_REQUEST_SUCCEEDED: [AtomicBool; 3] = [const { AtomicBool::new(false) }; 3];

/// The wait for new credentials in the AWS profile, which all clients share too.
static PROFILE_RENEWAL: RenewalWait = RenewalWait::new();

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

    /// Sends a request to the bucket, and repeats it at once if a new client may fare better: one without a feature that
    /// the store lacks, or with new credentials. `doing` begins the message of an error.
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
        let mut has_new_token = false;
        loop {
            let used = self.current.lock().clone();
            let outcome = self.send_confirming_absence(&used.bucket, doing, &request);
            let cause = match outcome.await? {
                Ok(value) => {
                    has_served.store(true, Ordering::Relaxed);
                    if let Some(credentials) = used.credentials {
                        PROFILE_RENEWAL.note_accepted(credentials);
                    }
                    return Ok(value);
                }
                Err(cause) => cause,
            };

            let has_served = has_served.load(Ordering::Relaxed);
            if service == ObjectStoreProvider::S3 {
                if self.adapt_s3_client(&used, action, &cause)? {
                    continue;
                }
            } else if has_served && !has_new_token && self.replace_refused_token(&used, &cause) {
                has_new_token = true;
                continue;
            }

            let awaits_renewal = has_served && may_be_renewed_soon(&used, &cause);
            let error = meaning::convert_store_error(cause, doing, action, service, has_served);
            if !awaits_renewal {
                return Err(error);
            }
            let message = format!(
                "{}; waiting for new ones in the AWS profile",
                error.message()
            );
            return Err(Error::transient(message)
                .with_hint_of(&error)
                .with_cause(error));
        }
    }

    /// Sends a request and returns its outcome. Fails if a gateway has lost its route to the store. After any other
    /// foreign 404, the request is sent once more, because the route may have come back just before it was checked.
    async fn send_confirming_absence<T, F>(
        &self,
        bucket: &Arc<dyn Bucket>,
        doing: &str,
        request: &impl Fn(Arc<dyn ObjectStore>) -> F,
    ) -> Result<object_store::Result<T>>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let store: Arc<dyn ObjectStore> = bucket.clone();
        let first = foreign_replies::watch(request(store.clone())).await;
        if first.has_foreign_not_found && lost_route::has_bucket_served(&self.address) {
            lost_route::fail_if_listing_is_lost(&**bucket, &self.address, doing).await?;
            return Ok(request(store).await);
        }
        if first.outcome.is_ok() && !first.has_foreign_not_found {
            lost_route::record_serving_bucket(&self.address);
        }
        Ok(first.outcome)
    }

    /// Replaces the client of S3 if the store lacks a feature that it has `used`, or if its refused credentials have been
    /// renewed since. Returns false if a new client would fail for the same `cause`.
    fn adapt_s3_client(
        &self,
        used: &ConfiguredClient,
        action: StoreOperation,
        cause: &Cause,
    ) -> Result<bool> {
        let fewer = without_refused_features(used.features, action, cause);
        // MinIO calls expired credentials unknown, and denies revoked ones.
        let has_expired = |it: StoreErrorReply| {
            it.refuses_credentials() || it.refusal_reason() == RefusalReason::Denied
        };
        let is_renewed = StoreErrorReply::from_client_error(cause).is_some_and(has_expired)
            && self
                .address
                .profile_credentials_hash()
                .is_some_and(|now| Some(now) != used.credentials);
        if fewer == used.features && !is_renewed {
            return Ok(false);
        }
        *self.current.lock() = ConfiguredClient::open(&self.address, fewer)?;
        Ok(true)
    }

    /// Replaces the client that was `used` if the store has refused its token, and returns true if there is a new one.
    /// A client counts the age of its token without the time in which the machine sleeps, so it keeps an expired one.
    fn replace_refused_token(&self, used: &ConfiguredClient, cause: &Cause) -> bool {
        if !StoreErrorReply::from_client_error(cause).is_some_and(|it| it.refuses_credentials()) {
            return false;
        }
        let mut current = self.current.lock();
        // Requests that are refused together share one new client.
        if Arc::ptr_eq(&current.bucket, &used.bucket) {
            // Without a new client, the refusal is the error to report.
            let Ok(new) = ConfiguredClient::open(&self.address, used.features) else {
                return false;
            };
            *current = new;
        }
        true
    }
}

/// True if the store has refused credentials that came from the AWS profile, and the time for their renewal is not up.
fn may_be_renewed_soon(used: &ConfiguredClient, cause: &Cause) -> bool {
    let Some(credentials) = used.credentials else {
        return false;
    };
    StoreErrorReply::from_client_error(cause).is_some_and(|it| it.refuses_credentials())
        && PROFILE_RENEWAL.note_refusal_and_check_pending(credentials, Instant::now())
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
