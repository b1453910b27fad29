//! Decides whether a foreign 404 comes from a gateway that has lost its route to the store.
//!
//! Each job asks for absent files, and some proxies replace the store's reply to that with their own page. So a foreign
//! 404 is an outage only if the bucket has served this process, and a listing of the destination fails too.

use std::collections::BTreeSet;

use object_store::list::PaginatedListOptions;

use super::address::{Bucket, BucketAddress};
use super::foreign_replies;
use super::meaning::{self, StoreOperation};
use super::reply::StoreErrorReply;
use crate::error::{Error, Result};
use crate::sync::Mutex;

/// The buckets that have served this process, each with the scheme of its service. It is a static because later jobs of
/// a command get new clients.
static SERVING_BUCKETS: Mutex<BTreeSet<(&str, String)>> = Mutex::new(BTreeSet::new());

fn bucket_key(address: &BucketAddress) -> (&'static str, String) {
    (address.service.scheme(), address.bucket.clone())
}

pub(super) fn record_serving_bucket(address: &BucketAddress) {
    SERVING_BUCKETS.lock().insert(bucket_key(address));
}

pub(super) fn has_bucket_served(address: &BucketAddress) -> bool {
    SERVING_BUCKETS.lock().contains(&bucket_key(address))
}

/// Fails with a transient error if a listing of the folder at `address` does not reach the store. A refusal by the store
/// itself, as for credentials that may not list, shows that the route is there. `doing` begins the message.
pub(super) async fn fail_if_listing_is_lost(
    bucket: &dyn Bucket,
    address: &BucketAddress,
    doing: &str,
) -> Result<()> {
    let folder = (!address.prefix.is_empty()).then(|| format!("{}/", address.prefix));
    let options = PaginatedListOptions {
        delimiter: Some("/".into()),
        max_keys: Some(1),
        ..PaginatedListOptions::default()
    };
    let listing = foreign_replies::watch(bucket.list_paginated(folder.as_deref(), options)).await;
    let Err(cause) = listing.outcome else {
        return Ok(());
    };

    let has_code = StoreErrorReply::from_client_error(&cause).is_some_and(|it| !it.code.is_empty());
    let error =
        meaning::convert_store_error(cause, doing, StoreOperation::List, address.service, true);
    if listing.has_foreign_not_found && !has_code || error.is_transient() {
        let message = format!("{doing}: a gateway answered with status 404 in place of the store");
        return Err(Error::transient(message).with_hint("start the store or check its gateway"));
    }
    Ok(())
}
