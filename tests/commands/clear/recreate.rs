//! Clears that delete and re-create the collection.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use elysiactl::api::{ClearInactive, ClearMethod};
use elysiactl::error::Kind;
use elysiactl::sandbox::{Fault, Settings, Store, When, sample_definition};
use serde_json::json;
use support::program::World;
use support::{api, clear_request, status};

use crate::clear::fixture::{
    CREATION, ClearFixture, DELETION, NAME, OBJECTS, filled, make_with_tenants,
};

const LOST: [Fault; 4] = [
    Fault::ResetBefore,
    Fault::ResetAfter,
    Fault::EmptyBefore,
    Fault::EmptyAfter,
];

async fn clear_survives(of: (&str, &str), nth: u64) {
    for fault in LOST {
        for fixture in [
            ClearFixture::plain().await,
            ClearFixture::with_tenants().await,
        ] {
            let shape = fixture.shape();
            let nth = fixture.nth(of, nth);
            let rule = fixture.fault(of, When::Nth(nth..=nth), fault.clone());
            let outcome = fixture.clear().await.unwrap();
            assert_eq!(
                (outcome.exit_code, fixture.store().count(NAME)),
                (0, 0),
                "{fault:?}"
            );
            assert_eq!(
                (fixture.shape(), fixture.sandbox.faults().struck(rule)),
                (shape, 1)
            );
            assert_eq!(fixture.store().collections(), [NAME], "{fault:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_lost_reply_to_the_deletion_is_harmless() {
    clear_survives(DELETION, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_lost_reply_to_the_scratch_creation_is_harmless() {
    clear_survives(CREATION, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_lost_reply_to_the_creation_is_harmless() {
    clear_survives(CREATION, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_lost_reply_to_the_scratch_deletion_is_harmless() {
    clear_survives(("DELETE", "/v1/schema/ELYSIACTL"), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn witnesses_are_found_with_a_small_page_limit() {
    let store = Store::new();
    make_with_tenants(&store);
    let settings = Settings {
        query_maximum_results: 3,
        ..Settings::default()
    };
    let fixture = ClearFixture::of(store, settings).await;
    let shape = fixture.shape();
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn at_the_tenant_limit_objects_are_deleted_by_id() {
    let store = Store::new();
    make_with_tenants(&store);
    for tenant in store.tenants(NAME).keys() {
        store.set_activity(NAME, tenant, elysiactl::sandbox::Activity::Hot);
    }
    let mut settings = Settings::default();
    settings.usage_limits.tenants = Some(2);
    let fixture = ClearFixture::of(store, settings).await;
    let shape = fixture.shape();
    let fixture = fixture.by(ClearMethod::Recreate);
    assert_eq!(fixture.kind().await, Kind::TargetRefused);
    assert_eq!(fixture.store().count(NAME), OBJECTS);
    let fixture = fixture.by(ClearMethod::Auto);
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
    assert_eq!(fixture.store().collections(), [NAME]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alias_is_refused_with_the_real_name() {
    let fixture = ClearFixture::plain().await;
    fixture.store().add_alias("Essay", NAME);
    let request = clear_request(&support::rest(&fixture.sandbox), "Essay");
    let refused = api::plan_clear(&fixture.session(), &request).await;
    let error = refused.err().unwrap();
    assert!(error.hint().unwrap().contains("`Article`"), "{error}");
    assert_eq!(fixture.store().count(NAME), OBJECTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offloaded_tenant_is_refused() {
    let fixture = ClearFixture::with_tenants().await;
    let body = r#"[{"name":"a","activityStatus":"HOT"},{"name":"b","activityStatus":"FROZEN"}]"#;
    let tenants = Fault::Status {
        status: 200,
        retry_after: None,
        body: body.to_owned(),
    };
    fixture.fault(("GET", "/v1/schema/Article/tenants"), When::Always, tenants);
    let error = fixture.clear().await.unwrap_err();
    assert_eq!(error.kind(), Kind::TargetRefused);
    assert!(error.message().contains("`b`"), "{error}");
    assert_eq!(
        (fixture.store().count(NAME), fixture.jobs().len()),
        (OBJECTS, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn recreate_deletes_nothing_if_the_scratch_check_fails() {
    let fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
    fixture.fault(CREATION, When::Always, status(422));
    let error = fixture.clear().await.unwrap_err();
    assert!(
        error.kept().unwrap().starts_with("nothing was deleted"),
        "{error}"
    );
    assert_eq!(fixture.store().count(NAME), OBJECTS);
    assert_eq!(fixture.sandbox.count(DELETION.0, DELETION.1), 0);
    assert_eq!(fixture.store().collections(), [NAME]);
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_deletes_by_id_if_the_scratch_check_fails() {
    let fixture = ClearFixture::plain().await;
    let shards = fixture.store().shards(NAME);
    fixture.fault(CREATION, When::Always, status(422));
    let outcome = fixture.clear().await.unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, OBJECTS as u64)
    );
    assert_eq!(
        (fixture.store().count(NAME), fixture.store().shards(NAME)),
        (0, shards)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_collection_with_the_scratch_name_is_kept() {
    let fixture = ClearFixture::plain().await;
    fixture.once(("GET", "/v1/schema/ELYSIACTL"), false, |store, path| {
        let name = path.rsplit('/').next().unwrap();
        store.create(&sample_definition(name)).unwrap();
        store.fill(name, 3, 8, 1);
    });
    assert_eq!(fixture.kind().await, Kind::Mismatch);
    let names = fixture.store().collections();
    let scratch = names.iter().find(|name| *name != NAME).unwrap();
    assert_eq!(
        (fixture.store().count(scratch), fixture.store().count(NAME)),
        (3, OBJECTS)
    );
    fixture.cancel().await.unwrap();
    assert_eq!(fixture.store().count(scratch), 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn delete_schema_deletes_the_collection_and_keeps_aliases() {
    for fault in LOST {
        for mut fixture in [
            ClearFixture::plain().await,
            ClearFixture::with_tenants().await,
        ] {
            fixture.request.delete_schema = true;
            fixture.store().add_alias("Essay", NAME);
            fixture.fault(DELETION, When::Nth(1..=1), fault.clone());
            assert_eq!(fixture.clear().await.unwrap().exit_code, 0, "{fault:?}");
            assert_eq!(fixture.store().collections().len(), 0, "{fault:?}");
            assert_eq!(fixture.store().aliases().len(), 1);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collection_recreated_after_its_deletion_is_an_error() {
    let mut fixture = ClearFixture::plain().await;
    fixture.request.delete_schema = true;
    fixture.once(DELETION, true, |store, _| store.fill(NAME, 3, 8, 77));
    let error = fixture.clear().await.unwrap_err();
    assert_eq!(error.kind(), Kind::TargetRefused);
    assert!(error.message().contains("was deleted"), "{error}");
    assert_eq!(error.kept(), Some("the new collection was not changed"));
    // The next run is a new job.
    assert_eq!((fixture.store().count(NAME), fixture.jobs().len()), (3, 0));
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
}

const SCRATCH: &str = "/v1/schema/ELYSIACTL";

#[tokio::test(flavor = "multi_thread")]
async fn a_key_without_create_permission_deletes_by_id() {
    for forbidden in [
        &[("GET", SCRATCH)][..],
        &[CREATION],
        &[CREATION, ("DELETE", SCRATCH)],
    ] {
        let fixture = ClearFixture::plain().await;
        let shards = fixture.store().shards(NAME);
        let shape = fixture.shape();
        for of in forbidden {
            fixture.fault(*of, When::Always, status(403));
        }
        assert_eq!(fixture.clear().await.unwrap().exit_code, 0, "{forbidden:?}");
        assert_eq!((fixture.store().count(NAME), fixture.shape()), (0, shape));
        assert_eq!(fixture.store().shards(NAME), shards, "{forbidden:?}");
        assert_eq!(fixture.store().collections(), [NAME]);

        let fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
        for of in forbidden {
            fixture.fault(*of, When::Always, status(403));
        }
        assert_eq!(fixture.kind().await, Kind::Unauthorised, "{forbidden:?}");
        assert_eq!(fixture.store().count(NAME), OBJECTS);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_key_clears_nothing() {
    let fixture = ClearFixture::plain().await;
    fixture.fault(CREATION, When::Nth(1..=1), status(401));
    assert_eq!(fixture.kind().await, Kind::Unauthorised);
    assert_eq!(fixture.store().count(NAME), OBJECTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeletable_scratch_collection_stops_the_clear() {
    let fixture = ClearFixture::plain().await;
    fixture.fault(("DELETE", SCRATCH), When::Always, status(403));
    assert_eq!(fixture.kind().await, Kind::Unauthorised);
    assert_eq!(fixture.store().count(NAME), OBJECTS);
    assert_eq!(fixture.store().collections().len(), 2);
    fixture.sandbox.faults().clear();
    fixture.cancel().await.unwrap();
    assert_eq!(fixture.store().collections(), [NAME]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plan_names_the_collections_that_refer_to_this_one() {
    let store = filled();
    let by = json!({"name": "about", "dataType": [NAME]});
    let definition = json!({"class": "Review", "vectorizer": "none", "properties": [by]});
    store.create(&definition).unwrap();
    let fixture = ClearFixture::of(store, Settings::default()).await;
    let plan = api::plan_clear(&fixture.session(), &fixture.request).await;
    let plan = plan.unwrap();
    assert_eq!(plan.members["referred_to_by"], json!(["Review.about"]));
    let words = "Review.about; these references will point to missing objects";
    assert!(
        plan.fields
            .contains(&("referred to by".into(), words.into()))
    );
}

/// The user cannot confirm the deletion of objects that the plan does not count.
#[tokio::test(flavor = "multi_thread")]
async fn inactive_tenants_are_refused_without_a_flag() {
    let mut fixture = ClearFixture::with_tenants().await.by(ClearMethod::Recreate);
    fixture.request.inactive = ClearInactive::Refuse;
    let before = fixture.store().dump(NAME);
    let refused = fixture.clear().await.unwrap_err();
    assert_eq!(refused.kind(), Kind::TargetRefused, "{refused}");
    assert!(refused.message().contains("inactive tenant"), "{refused}");
    assert!(refused.hint().unwrap().contains("--with-inactive"));
    assert!(fixture.store().dump(NAME) == before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_objects_of_activated_tenants_are_counted() {
    let mut fixture = ClearFixture::with_tenants().await.by(ClearMethod::Recreate);
    fixture.request.inactive = ClearInactive::Activate;
    let shape = fixture.shape();
    let all = fixture.store().count(NAME) as u64;
    let outcome = fixture.clear().await.unwrap();
    assert_eq!((outcome.exit_code, outcome.tally.accepted), (0, all));
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collection_that_is_written_all_the_time_is_deleted_if_that_is_asked_for() {
    for delete_schema in [true, false] {
        for fixture in [
            ClearFixture::plain().await,
            ClearFixture::with_tenants().await,
        ] {
            let mut fixture = fixture.by(ClearMethod::Auto);
            fixture.request.delete_schema = delete_schema;
            for with_new in [false, true] {
                fixture.request.with_new = with_new;
                let session = fixture.session();
                let store = fixture.store().clone();
                let write = move || store.fill(NAME, 50, 8, 9 + u64::from(with_new));
                let outcome = api::clear_after(&session, &fixture.request, write).await;
                if with_new {
                    assert_eq!(outcome.unwrap().exit_code, 0)
                } else {
                    let error = outcome.unwrap_err();
                    assert_eq!(error.kind(), Kind::Difference, "{error}");
                    let way_out = if delete_schema {
                        "--with-new"
                    } else {
                        "--method by-id"
                    };
                    assert!(error.hint().unwrap().contains(way_out), "{error:?}");
                    assert_eq!(fixture.jobs().len(), 0);
                    assert_eq!(fixture.store().count(NAME), OBJECTS + 50);
                }
            }
            let is_there = !fixture.store().collections().is_empty();
            assert_eq!(is_there, !delete_schema);
            assert!(!is_there || fixture.store().count(NAME) == 0);
        }
    }
}

/// As many objects as before, with the same ids: only their update times tell.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_changed_after_its_backup_was_compared_is_not_deleted() {
    for delete_schema in [false, true] {
        let mut fixture = ClearFixture::plain().await.by(ClearMethod::Auto);
        let folder = tempfile::tempdir().unwrap();
        fixture.request.backup_to = Some(folder.path().to_owned());
        fixture.request.inactive = ClearInactive::Refuse;
        fixture.request.delete_schema = delete_schema;
        // The last look at the collection before its deletion.
        let store = fixture.store().clone();
        let is_changed = AtomicBool::new(false);
        let state = fixture.path().join("state/jobs");
        fixture.sandbox.on_request(move |_| {
            if !is_changed.load(Ordering::SeqCst) && has_clear_with_archive(&state) {
                is_changed.store(true, Ordering::SeqCst);
                store.fill(NAME, OBJECTS, 8, 1);
            }
        });
        let error = fixture.clear().await.unwrap_err();
        assert_eq!(error.kind(), Kind::Difference, "{error:?}");
        assert!(
            error
                .message()
                .contains("lacks 200 objects added or changed"),
            "{error}"
        );
        assert_eq!(fixture.store().count(NAME), OBJECTS);
    }
}

/// An application deletes objects of the activated tenant while the clear compares that tenant with its archive, so the
/// server counts fewer than the clear has read.
#[test]
fn a_count_that_differs_from_a_read_is_no_uncounted_deletion() {
    let world = World::new(Settings::default()).over_rest();
    make_with_tenants(world.store());
    let store = world.store().clone();
    let jobs = world.state_dir().join("jobs");
    let deleted = Arc::new(AtomicBool::new(false));
    let has_deleted = deleted.clone();
    world.sandbox.on_request(move |request| {
        let is_page = request.matches("GET", "/v1/objects?") && request.path.contains("tenant=b");
        if is_page && request.status.is_some() && has_clear_with_archive(&jobs) {
            let last = store.dump(NAME).into_iter().rfind(|it| it.tenant == "b");
            store.put(NAME, "b", last.unwrap().id, None);
            deleted.store(true, Ordering::SeqCst);
        }
    });

    let clear = "col clear Article --force --method recreate --activate-tenants --backup-to saved";
    let ended = world.run(clear).succeeds();
    assert!(has_deleted.load(Ordering::SeqCst));
    assert_eq!(world.store().count(NAME), 0);
    assert!(!ended.has("without being counted"), "{ended:#?}");
}

/// True if one of the `jobs` is a clear that has made its archive.
fn has_clear_with_archive(jobs: &Path) -> bool {
    let folders = std::fs::read_dir(jobs).into_iter().flatten().flatten();
    folders
        .filter_map(|job| std::fs::read_to_string(job.path().join("state.json")).ok())
        .any(|state| state.contains("last update archived"))
}
