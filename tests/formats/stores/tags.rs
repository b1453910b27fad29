//! Stores that refuse a condition although it holds.

use std::sync::{Arc, Mutex};

use axum::http::Method;

use crate::stores::desk::Desk;
use crate::stores::object_store::StoreFault;

const BACKUP: &str = "col backup Article -o s3://backups/a";

#[test]
fn a_tag_that_is_refused_with_quotes_is_sent_without_them() {
    let desk = Arc::new(Desk::with(3));
    desk.run(BACKUP).succeeds();
    let watched = desk.clone();
    let bare = Arc::new(Mutex::new(0));
    let count = bare.clone();
    desk.store.fail(move |method, _| {
        let headers = (method == Method::PUT).then(|| watched.store.uploads().pop())??;
        let is_quoted = headers.get("if-match")?.as_bytes().starts_with(b"\"");
        *count.lock().unwrap() += usize::from(!is_quoted);
        is_quoted.then_some(StoreFault::Answer(412, ""))
    });
    let ended = desk.run(BACKUP).succeeds();
    desk.store.heal();
    assert!(!ended.stderr.contains("412"), "{ended:#?}");
    assert_ne!(*bare.lock().unwrap(), 0);
}
