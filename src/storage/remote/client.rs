//! The client of a bucket. It stops using a feature when an S3-compatible store turns out to lack it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use object_store::{Error as Cause, ObjectStore};

use super::address::{Address, Bucket, S3Features};
use super::meaning::{self, Action};
use super::reply::{RefusalReason, Reply};
use super::service::Service;
use crate::error::Result;
use crate::sync::Mutex;

/// For each [`Service`], whether a request of this process has succeeded. All clients of a service have the same source
/// of credentials, and later jobs of a command get new clients.
static HAS_REQUEST_SUCCEEDED: [AtomicBool; 3] = [const { AtomicBool::new(false) }; 3];

pub(super) struct Client {
    pub address: Address,
    current: Mutex<Connection>,
    pub created: Instant,
}

#[derive(Clone)]
struct Connection {
    bucket: Arc<dyn Bucket>,
    features: S3Features,
    /// The hash of the credentials that the AWS profile had when the connection was made.
    credentials: Option<blake3::Hash>,
}

impl Connection {
    fn to(address: &Address, features: S3Features) -> Result<Self> {
        Ok(Connection {
            credentials: address.credentials_in_file(),
            bucket: address.connect(features)?,
            features,
        })
    }
}

impl Client {
    /// Creates a client for the bucket at `address`. Sends no request.
    pub fn new(address: &Address) -> Result<Self> {
        let features = S3Features {
            bulk_delete: true,
            checksums: true,
        };
        Ok(Client {
            current: Mutex::new(Connection::to(address, features)?),
            address: address.clone(),
            created: Instant::now(),
        })
    }

    pub fn bucket(&self) -> Arc<dyn Bucket> {
        self.current.lock().bucket.clone()
    }

    /// Sends a request, and again at once if the store lacks a feature that it used, or if its credentials have been renewed.
    /// `doing` begins the message of an error.
    pub async fn send<T, F>(
        &self,
        action: Action,
        doing: &str,
        request: impl Fn(Arc<dyn ObjectStore>) -> F,
    ) -> Result<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let service = self.address.service;
        let has_served = &HAS_REQUEST_SUCCEEDED[service as usize];
        loop {
            let Connection {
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
            let has_expired = |it: Reply| {
                matches!(
                    it.refusal_reason(),
                    RefusalReason::ExpiredToken
                        | RefusalReason::WrongCredentials
                        | RefusalReason::Denied
                )
            };
            let is_renewed = Reply::of(&cause).is_some_and(has_expired)
                && self
                    .address
                    .credentials_in_file()
                    .is_some_and(|now| Some(now) != credentials);
            if service != Service::S3 || fewer == features && !is_renewed {
                let has_served = has_served.load(Ordering::Relaxed);
                return Err(meaning::of(cause, doing, action, service, has_served));
            }
            *self.current.lock() = Connection::to(&self.address, fewer)?;
        }
    }
}

fn without_refused_features(mut features: S3Features, action: Action, cause: &Cause) -> S3Features {
    let Some(reply) = Reply::of(cause).filter(|it| it.refusal_reason() == RefusalReason::Unknown)
    else {
        return features;
    };
    match (action, reply.status) {
        (Action::Remove, 200 | 400 | 405 | 501) => features.bulk_delete = false,
        (Action::Write, 501) => features.checksums = false,
        (Action::Write, 400) if reply.mentions("checksum") => features.checksums = false,
        _ => {}
    }
    features
}
