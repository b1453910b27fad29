//! Keys of other programs beside the archives.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::stores::desk::Desk;
use crate::stores::object_store::StoreFault;

/// The first page of a listing; the store has the second one.
const PAGE: &str = "<ListBucketResult><CommonPrefixes><Prefix>a//</Prefix></CommonPrefixes>\
    <CommonPrefixes><Prefix>a/../</Prefix></CommonPrefixes>\
    <Contents><Key>a/Icon&#xD;</Key><Size>0</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>\
    <NextContinuationToken>a</NextContinuationToken></ListBucketResult>";

#[test]
fn keys_that_no_archive_can_have_do_not_stop_a_listing() {
    let desk = Desk::with(3);
    desk.run("col backup Article -o s3://backups/a").succeeds();
    let is_first = AtomicBool::new(true);
    desk.store.fail(move |_, path| {
        let is_struck = path == "/backups" && is_first.swap(false, Ordering::SeqCst);
        is_struck.then_some(StoreFault::Answer(200, PAGE))
    });
    let listed = desk
        .run("backups ls --json --from s3://backups/a")
        .succeeds();
    assert_eq!(listed.json()[0]["status"], "complete");
}
