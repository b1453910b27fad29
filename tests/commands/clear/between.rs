//! Changes between two runs of a clear, and the obligations of interrupted jobs.

use std::time::Duration;

use elysiactl::api::{ClearInactive, ClearMethod, Connection, Unfinished};
use elysiactl::error::Kind;
use elysiactl::sandbox::{Activity, Settings, When};
use elysiactl::testing::commands;
use elysiactl::testing::journal::Obligation;
use support::{api, status};

use crate::clear::fixture::{CREATION, ClearFixture, DELETION, NAME, NEXT_SECOND, OBJECTS};

/// The job stops right before the deletion, or right before the creation.
const BEFORE_DELETION: ((&str, &str), u64) = (DELETION, 1);
const BEFORE_CREATION: ((&str, &str), u64) = (CREATION, 2);

async fn both() -> [ClearFixture; 2] {
    [
        ClearFixture::plain().await,
        ClearFixture::with_tenants().await,
    ]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_resume_clears_the_same_collection() {
    for (place, nth) in [BEFORE_DELETION, BEFORE_CREATION] {
        for fixture in both().await {
            let shape = fixture.shape();
            fixture.break_at(place, nth).await;
            assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
            assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_resume_does_not_delete_a_collection_that_an_application_recreated() {
    for (place, nth) in [BEFORE_DELETION, BEFORE_CREATION] {
        for fixture in both().await {
            let shape = fixture.shape();
            fixture.break_at(place, nth).await;
            // Its objects are only two milliseconds newer.
            fixture.store().advance_clock(Duration::from_millis(2));
            if fixture.store().collections().is_empty() && shape[1] != "{}" {
                crate::clear::fixture::make_with_tenants(fixture.store())
            } else {
                fixture.recreated_by_an_application()
            }
            let theirs = fixture.store().dump(NAME);
            if (place, nth) == BEFORE_CREATION && shape[1] == "{}" {
                // It is what the job would create, and all its objects are new.
                assert_eq!(fixture.clear().await.unwrap().exit_code, 3);
                assert!(!theirs.is_empty() && fixture.store().dump(NAME) == theirs);
                continue;
            }
            let kind = fixture.kind().await;
            assert!(
                matches!(kind, Kind::TargetRefused | Kind::Mismatch),
                "{kind:?}"
            );
            assert!(!theirs.is_empty() && fixture.store().dump(NAME) == theirs);
            // The only copy of the definition is kept.
            fixture.cancel().await.unwrap_err();
            assert!(fixture.store().dump(NAME) == theirs);
            assert_eq!(fixture.jobs().len(), 1);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_created_between_two_runs_are_recreated() {
    let fixture = ClearFixture::with_tenants().await;
    fixture.break_at(DELETION, 1).await;
    fixture.store().add_tenant(NAME, "late", Activity::Cold);
    let shape = fixture.shape();
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_job_creates_the_collection_first() {
    for fixture in both().await {
        let shape = fixture.shape();
        fixture.break_at(CREATION, 2).await;
        assert_eq!(fixture.store().collections().len(), 0);
        fixture.cancel().await.unwrap();
        assert_eq!((fixture.shape(), fixture.jobs().len()), (shape, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_job_finishes_what_was_half_created() {
    let fixture = ClearFixture::with_tenants().await;
    let shape = fixture.shape();
    fixture
        .break_at(("POST", "/v1/schema/Article/tenants"), 1)
        .await;
    assert_ne!(fixture.shape(), shape);
    fixture.cancel().await.unwrap();
    assert_eq!((fixture.shape(), fixture.jobs().len()), (shape, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_job_creates_the_collection_first() {
    for fixture in both().await {
        let shape = fixture.shape();
        fixture.break_at(CREATION, 2).await;
        assert_eq!(fixture.restart().await.unwrap().exit_code, 0);
        assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
        let done = fixture.jobs();
        assert!(done.len() == 1 && done[0].state.as_ref().unwrap().is_done);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn obligations_are_kept_while_the_server_is_down() {
    let mut fixture = ClearFixture::plain().await;
    let shape = fixture.shape();
    fixture.break_at(CREATION, 2).await;
    let here = std::mem::replace(
        &mut fixture.request.connection,
        Connection::to("http://127.0.0.1:1"),
    );
    let mut session = fixture.session();
    session.is_moved = true;
    session.policy.patience = Some(Duration::from_millis(50));
    let id = fixture.jobs().remove(0).id;
    let away = fixture.request.connection.clone();
    let error = api::cancel_job(&session, &id, &away).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted);
    assert!(
        error.kept().unwrap().contains("definition.json"),
        "{error:?}"
    );
    let owed = fixture
        .state()
        .open_job(&id)
        .unwrap()
        .obligations()
        .unwrap();
    assert!(
        matches!(&owed[..], [Obligation::DroppedCollection { .. }]),
        "{owed:?}"
    );
    fixture.request.connection = here;
    fixture.cancel().await.unwrap();
    assert_eq!(fixture.shape(), shape);
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_are_unfinished_or_have_obligations_are_not_pruned() {
    let fixture = ClearFixture::plain().await;
    fixture.break_at(CREATION, 2).await;
    let prune = || commands::prune_jobs(&fixture.state(), Duration::ZERO, false);
    let pruned = prune().unwrap();
    assert!(pruned.removed.is_empty() && pruned.refused.is_empty());
    let id = fixture.jobs().remove(0).id;
    let folder = fixture.state().open_job(&id).unwrap();
    folder.update_state(|state| state.is_done = true).unwrap();
    drop(folder);
    let other = ClearFixture::plain().await;
    let refused = prune().unwrap().refused;
    assert_eq!((refused.len(), refused[0].1.kind()), (1, Kind::Mismatch));
    assert_eq!((fixture.jobs().len(), other.jobs().len()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_definition_is_checked_again_after_a_server_upgrade() {
    let mut fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
    fixture.break_at(DELETION, 1).await;
    let settings = Settings {
        version: "1.41.4".to_owned(),
        ..Settings::default()
    };
    fixture.move_to(settings).await;
    fixture.fault(CREATION, When::Always, status(422));
    let error = fixture.clear().await.unwrap_err();
    assert_eq!(
        (error.kind(), fixture.store().count(NAME)),
        (Kind::TargetRefused, OBJECTS)
    );
    assert_eq!(fixture.sandbox.count(DELETION.0, DELETION.1), 0);
    fixture.sandbox.faults().clear();
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!(fixture.store().count(NAME), 0);
}

/// A key with every permission except listing shards.
async fn without_shards(method: ClearMethod) -> ClearFixture {
    let fixture = ClearFixture::plain().await.by(method);
    let shards = ("GET", "/v1/schema/Article/shards");
    fixture.fault(shards, When::Always, status(403));
    fixture
}

/// Requests that stop a clear of each method halfway.
const HALF_DONE: [(ClearMethod, (&str, &str), u64); 3] = [
    (ClearMethod::Recreate, DELETION, 1),
    (ClearMethod::Recreate, CREATION, 2),
    (ClearMethod::ById, ("DELETE", "/v1/batch/objects"), 2),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_clear_is_resumed_without_permission_to_list_shards() {
    for (method, place, nth) in HALF_DONE {
        let fixture = without_shards(method).await;
        let shape = fixture.shape();
        fixture.fault(place, When::Nth(nth..=nth), status(401));
        fixture.clear().await.unwrap_err();
        let ended = fixture.clear().await.unwrap();
        assert_eq!(ended.exit_code, 0, "{method:?} at {place:?}");
        assert_eq!((fixture.shape(), fixture.store().count(NAME)), (shape, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_recreated_collection_is_not_cleared_without_permission_to_list_shards() {
    for (method, place, nth) in HALF_DONE {
        let fixture = without_shards(method).await;
        fixture.fault(place, When::Nth(nth..=nth), status(401));
        fixture.clear().await.unwrap_err();
        fixture.store().advance_clock(NEXT_SECOND);
        fixture.recreated_by_an_application();
        let theirs = fixture.store().dump(NAME);
        // Once the old collection is deleted, the new one is what the job would create: its objects are kept.
        let code = match fixture.clear().await {
            Ok(outcome) => outcome.exit_code,
            Err(error) => error.kind().exit_code(),
        };
        let expected: &[u8] = if place == CREATION { &[3] } else { &[7, 8] };
        assert!(expected.contains(&code), "{method:?} at {place:?}: {code}");
        assert!(!theirs.is_empty() && fixture.store().dump(NAME) == theirs);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_collection_is_not_recreated_on_another_server() {
    let mut fixture = ClearFixture::plain().await;
    let shape = fixture.shape();
    fixture.break_at(CREATION, 2).await;
    let first = fixture.store().clone();
    let home = fixture.sandbox.url();
    let away = ClearFixture::of(elysiactl::sandbox::Store::new(), Settings::default()).await;
    fixture.request.connection = Connection::to(away.sandbox.url());
    for outcome in [fixture.clear().await.map(drop), fixture.cancel().await] {
        let error = outcome.unwrap_err();
        assert_eq!(error.kind(), Kind::Mismatch, "{error}");
        let words = format!(
            "it belongs to `Article` at {home}, and this command connects to {}",
            away.sandbox.url()
        );
        assert!(error.message().contains(&words), "{error}");
        assert!(error.hint().unwrap().contains(&format!("--url {home}")));
    }
    assert!(away.store().collections().is_empty());
    // The server has moved, and the user created the collection there from the recorded definition.
    fixture.is_moved = true;
    let session = fixture.session();
    let kept = fixture
        .state()
        .folder(&fixture.jobs()[0].id)
        .join("definition.json");
    let connection = fixture.request.connection.clone();
    commands::create_collection(&session, &connection, &kept, None)
        .await
        .unwrap();
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!(crate::clear::fixture::shape(away.store()), shape);
    assert!(first.collections().is_empty());
    assert_eq!(
        commands::prune_jobs(&fixture.state(), Duration::ZERO, false)
            .unwrap()
            .removed
            .len(),
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn objects_added_after_the_confirmation_need_a_new_one() {
    for fixture in both().await {
        fixture.break_at(DELETION, 1).await;
        let session = fixture.session();
        // Without new objects, the clear gets as far as the deletion again, and asks nothing.
        let refusal = fixture.fault(DELETION, When::Always, status(401));
        let stopped = fixture.clear_unasked().await.unwrap_err();
        assert_eq!(stopped.kind(), Kind::Unauthorised, "{stopped}");
        assert!(fixture.struck(refusal) > 0);
        fixture.sandbox.faults().clear();

        fixture.store().fill(NAME, 50, 8, 9);
        let asked = fixture.clear_unasked().await.unwrap_err();
        assert_eq!(asked.kind(), Kind::Declined, "{asked}");
        let id = fixture.jobs().remove(0).id;
        let resumed = api::resume_job(&session, &id, &fixture.request.connection).await;
        assert_eq!(resumed.unwrap_err().kind(), Kind::Mismatch);
        assert_eq!(fixture.store().count(NAME), OBJECTS + 50);
        assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
        assert_eq!(fixture.store().count(NAME), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_deletes_no_more_than_its_plan_has_shown() {
    for fixture in both().await {
        fixture.break_at(DELETION, 1).await;
        let mut session = fixture.session();
        session.unfinished = Unfinished::Restart;
        let store = fixture.store().clone();
        let write = move || store.fill(NAME, 50, 8, 9);
        let outcome = api::clear_after(&session, &fixture.request, write).await;
        assert_eq!(outcome.unwrap_err().kind(), Kind::Difference);
        assert_eq!(fixture.store().count(NAME), OBJECTS + 50);
    }
}

/// The archive lacks the new objects, so the next run makes another one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_clear_starts_over_if_its_archive_lacks_new_objects() {
    let mut fixture = ClearFixture::plain().await.by(ClearMethod::Recreate);
    let folder = tempfile::tempdir().unwrap();
    fixture.request.inactive = ClearInactive::Refuse;
    fixture.request.backup_to = Some(folder.path().to_owned());
    fixture.fault(DELETION, When::Nth(1..=1), status(401));
    fixture.clear().await.unwrap_err();
    fixture.store().fill(NAME, 50, 8, 9);
    assert_eq!(fixture.kind().await, Kind::Difference);
    assert_eq!(fixture.store().count(NAME), OBJECTS + 50);
    let is_done = |job: &elysiactl::testing::journal::Listed| job.state.as_ref().unwrap().is_done;
    assert!(fixture.jobs().iter().all(is_done));
    fixture.store().advance_clock(NEXT_SECOND);
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!(fixture.store().count(NAME), 0);
}

/// If all tenants are inactive, nothing identifies the collection.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_clear_of_inactive_tenants_can_be_cancelled_or_restarted() {
    for is_cancelled in [true, false] {
        let store = elysiactl::sandbox::Store::new();
        crate::clear::fixture::make_with_tenants(&store);
        for tenant in ["a", "c"] {
            store.set_activity(NAME, tenant, Activity::Cold);
        }
        let fixture = ClearFixture::of(store, Settings::default()).await;
        let fixture = fixture.by(ClearMethod::Recreate);
        let shape = fixture.shape();
        fixture.break_at(DELETION, 1).await;
        let refused = fixture.clear().await.unwrap_err();
        assert_eq!(refused.kind(), Kind::Mismatch, "{refused}");
        assert!(refused.hint().unwrap().contains("--restart"), "{refused:?}");
        if is_cancelled {
            fixture.cancel().await.unwrap();
            assert_eq!(fixture.jobs().len(), 0);
            assert_eq!(fixture.store().count(NAME), OBJECTS);
        } else {
            assert_eq!(fixture.restart().await.unwrap().exit_code, 0);
            assert_eq!(fixture.store().count(NAME), 0);
        }
        assert_eq!(fixture.shape(), shape);
    }
}

/// Whoever finds the job must see at once that a collection is missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_description_of_the_job_names_the_collection_that_is_deleted_and_not_recreated() {
    let fixture = ClearFixture::plain().await;
    fixture.break_at(CREATION, 2).await;
    let described = || {
        let jobs = fixture.jobs();
        let plan = commands::describe_job(&fixture.state(), &jobs[0]).unwrap();
        plan.members["unfinished_changes"].clone()
    };
    assert_eq!(
        described(),
        serde_json::json!(["collection `Article` was deleted and must be re-created"])
    );
    assert_eq!(fixture.clear().await.unwrap().exit_code, 0);
    assert_eq!(described(), serde_json::json!([]));
}
