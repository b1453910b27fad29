//! The probe of conditional writes disturbs no healthy store.

use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::Method;

use crate::stores::desk::Desk;
use crate::stores::object_store::StoreFault;

#[test]
fn the_probe_waits_for_a_limit_on_writes_and_keeps_no_refused_connection() {
    let desk = Desk::with(3);
    let writes = AtomicUsize::new(0);
    desk.store.fail(move |method, path| {
        let is_probe = method == Method::PUT && path.ends_with("-probe");
        (is_probe && writes.fetch_add(1, Ordering::SeqCst) == 1)
            .then_some(StoreFault::Answer(429, ""))
    });
    let ended = desk.run("col backup Article -o s3://backups/a").succeeds();
    assert!(!ended.stderr.contains("outage:"), "{ended:#?}");
    let uploads = desk.store.uploads();
    let refused = uploads.iter().find(|it| it.contains_key("if-match"));
    assert_eq!(refused.unwrap()["connection"], "close");
}
