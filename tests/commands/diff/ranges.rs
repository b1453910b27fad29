//! A large archive is compared with its collection in several ranges of keys at the same time.

use std::collections::BTreeSet;
use std::path::PathBuf;

use elysiactl::api::Format;
use elysiactl::sandbox::{Activity, Store};
use elysiactl::testing::archive::Archive;
use elysiactl::testing::compare::{Comparison, DiffRequest, Difference};
use elysiactl::testing::model::Key;
use serde_json::{Value, json};
use support::api::backup;
use support::backup_request;
use support::compare::diff;

use crate::diff::fixture::*;

/// Enough for three ranges.
const OBJECTS: u32 = 6_000;

fn small(tenant: Option<&str>, id: uuid::Uuid, views: u32) -> Value {
    json!({"id": id, "tenant": tenant, "properties": {"views": views}})
}

/// A collection whose objects are shared by these tenants, and its verified archive.
async fn saved(tenants: &[Option<&str>], format: Format) -> (DiffFixture, PathBuf) {
    let store = Store::new();
    let mut definition = definition("One");
    definition["multiTenancyConfig"] = json!({"enabled": tenants[0].is_some()});
    store.create(&definition).unwrap();
    for tenant in tenants.iter().flatten() {
        store.add_tenant("One", tenant, Activity::Hot);
    }
    let fixture = DiffFixture::around(store).await;
    let object = |at: u32| {
        let tenant = tenants[at as usize % tenants.len()];
        small(tenant, id(u128::from(at) << 100), at)
    };
    let objects: Vec<Value> = (0..OBJECTS).map(object).collect();
    fixture.write("One", &objects).await;
    let mut request = backup_request(&fixture.connection(), "One", &fixture.path().join("out"));
    request.format = format;
    request.verify = true;
    let mut session = fixture.session();
    session.tuning.batch_size = Some(400);
    session.tuning.part_bytes = Some(1);
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(saved.exit_code, 0, "{:?}", saved.notes);
    (fixture, saved.archive.unwrap())
}

async fn compare(fixture: &DiffFixture, request: &DiffRequest, workers: u32) -> Comparison {
    let mut session = fixture.session();
    session.tuning.workers = Some(workers);
    diff(&session, request).await.unwrap()
}

/// Any end of a unit may be the end of a range, so the object there is changed and gets a new neighbour.
async fn differences_at_the_ends_of_units(tenants: &[Option<&str>], format: Format) {
    let (fixture, path) = saved(tenants, format).await;
    let opened = Archive::open(&path).unwrap();
    let frames = &opened.trailer().unwrap().integrity.frames;
    let ends: BTreeSet<Key> = frames
        .iter()
        .filter_map(|it| Some(it.last.clone()?.0))
        .collect();
    assert!(ends.len() >= 8, "{}", ends.len());
    for end in &ends {
        let ids = [0, 1].map(|more| id(u128::from_be_bytes(end.id.0) + more));
        let objects = ids.map(|id| small(end.tenant.name(), id, OBJECTS));
        fixture.write("One", &objects).await;
    }
    let mut request = request(archive(&path), fixture.live("One"));
    // The list ends in the last range.
    request.limit = 2 * ends.len() - 1;
    let found = compare(&fixture, &request, 4).await;
    let counts = &found.counts;
    let each = ends.len() as u64;
    assert_eq!(
        (counts.different, counts.extra, counts.missing),
        (each, each, 0)
    );
    assert_eq!(
        (found.one.objects, found.two.objects),
        (OBJECTS.into(), u64::from(OBJECTS) + each)
    );
    let changed = found
        .shown
        .iter()
        .step_by(2)
        .map(|difference| match difference {
            Difference::Object { key, .. } => key,
            other => panic!("{other}"),
        });
    assert!(changed.eq(&ends), "{:?}", found.shown);
    let in_one_range = compare(&fixture, &request, 1).await;
    assert_eq!(found.shown, in_one_range.shown);
    assert_eq!(found.two.tenants, in_one_range.two.tenants);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn ranges_find_every_difference_once_and_in_order() {
    differences_at_the_ends_of_units(&[None], Format::Json).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_range_may_end_within_a_tenant() {
    differences_at_the_ends_of_units(&[Some("a"), Some("b")], Format::Parquet).await;
}
