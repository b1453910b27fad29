//! The target refuses single objects or whole batches. Each refused object must be reported, and all others restored.

use std::path::{Path, PathBuf};

use elysiactl::api::Transport;
use elysiactl::sandbox::{Fault, ObjectFault, When};
use serde_json::{Value, json};
use support::{Fixture, status};

use crate::network::calls::{BATCHES, sample};

/// A document like another program writes it, with the collection's objects and some changes.
pub fn foreign(fixture: &Fixture, change: impl Fn(usize, &mut Value)) -> PathBuf {
    let store = fixture.sandbox.store();
    let objects: Vec<Value> = store
        .dump("Article")
        .iter()
        .enumerate()
        .map(|(index, object)| {
            let vector: Vec<f32> = object.vector.iter().copied().map(f32::from_bits).collect();
            let properties: Value = serde_json::from_str(&object.properties).unwrap();
            let mut object = json!({"id": object.id, "properties": properties, "vector": vector});
            change(index, &mut object);
            object
        })
        .collect();
    let document = json!({
        "metadata": {"collection": "Article"}, "schema": store.definition("Article"), "objects": objects,
    });
    let path = fixture.path().join("foreign.json");
    std::fs::write(&path, document.to_string()).unwrap();
    path
}

async fn assert_refused(fixture: &Fixture, archive: &Path, refused: &[usize], reason: &str) {
    let ids = fixture.ids();
    let count = ids.len();
    let back = fixture.restore(archive, "Copy").await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    let gone = refused.len();
    assert_eq!(end, (3, (count - gone) as u64, gone as u64), "{back:?}");
    let missing: Vec<_> = refused.iter().map(|index| ids[*index]).collect();
    let named = fixture.rejects("Copy");
    let mut found: Vec<uuid::Uuid> = named.iter().map(|(id, _)| id.parse().unwrap()).collect();
    found.sort();
    assert_eq!(found, missing);
    assert!(
        named.iter().all(|(_, why)| why.contains(reason)),
        "{named:?}"
    );
    fixture.assert_equal("Copy", &missing, "with refused objects");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_refused_object_is_reported_and_the_others_are_stored() {
    for workers in [1, 4] {
        let fixture = Fixture::with_objects(250).workers(workers).start().await;
        let archive = fixture.archive().await;
        let ids = fixture.ids();
        for index in [0, 49, 50, 130, 249] {
            fixture
                .sandbox
                .faults()
                .fail_object(ids[index], ObjectFault::Refused);
        }
        assert_refused(
            &fixture,
            &archive,
            &[0, 49, 50, 130, 249],
            ObjectFault::TEXT,
        )
        .await;
        assert!(fixture.sandbox.store().count("Copy") == 245);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_module_that_panics_rejects_only_the_object_that_causes_it() {
    for over_grpc in [false, true] {
        let mut fixture = Fixture::with_objects(250).workers(2).start().await;
        if over_grpc {
            fixture.transport = Transport::Grpc;
        }
        let archive = fixture.archive().await;
        let ids = fixture.ids();
        for index in [3, 130, 131] {
            let faults = fixture.sandbox.faults();
            faults.fail_object(ids[index], ObjectFault::Panics);
        }
        assert_refused(&fixture, &archive, &[3, 130, 131], ObjectFault::PANIC).await;
        assert_eq!(fixture.sandbox.store().count("Copy"), 247);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_reported_as_failed_but_stored_is_reported_as_such() {
    let fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    fixture
        .sandbox
        .faults()
        .fail_object(sample(5), ObjectFault::Stored);
    fixture
        .sandbox
        .faults()
        .fail_object(sample(6), ObjectFault::Refused);
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!(end, (3, 118, 2), "{back:?}");
    let named = fixture.rejects("Copy");
    let is_there = |id: uuid::Uuid| {
        let found = named.iter().find(|(named, _)| *named == id.to_string());
        found
            .unwrap()
            .1
            .contains("the collection has an object with this id")
    };
    assert!(is_there(sample(5)) && !is_there(sample(6)), "{named:?}");
    let store = fixture.sandbox.store();
    let mut stored = store.dump("Article");
    stored.retain(|it| it.id != sample(6));
    assert!(store.dump("Copy") == stored);
    assert_eq!(store.unfindable("Copy"), [(String::new(), sample(5))]);
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_refused_batch_is_split_until_the_object_that_causes_it_is_found() {
    // Of the objects 0 to 7, the sixth is refused. The requests are 0-7, (0-3), 4-7, 4-5, (4), 5, (6-7); those in
    // brackets succeed.
    for refusal in [422, 400, 413] {
        let fixture = Fixture::with_objects(8).start().await;
        let archive = fixture.archive().await;
        let rules = [1..=1, 3..=4, 6..=6]
            .map(|which| fixture.fault(BATCHES, When::Nth(which), status(refusal)));
        assert_refused(&fixture, &archive, &[5], &refusal.to_string()).await;
        let struck: Vec<u64> = rules.iter().map(|rule| fixture.struck(*rule)).collect();
        assert_eq!(struck, [1, 2, 1]);
        assert_eq!(fixture.sandbox.count(BATCHES.0, BATCHES.1), 7);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_object_that_makes_every_batch_fail_is_found_and_reported() {
    // As above, but with errors that may be transient. Each request is tried three times, and a stored object is
    // stored again for comparison.
    for fault in [status(500), Fault::EmptyBefore] {
        let fixture = Fixture::with_objects(8).start().await;
        let archive = fixture.archive().await;
        for which in [1..=3, 5..=6, 8..=8] {
            fixture.fault(BATCHES, When::Nth(which), fault.clone());
        }
        // Six times, the other object is accepted and this one is not.
        for which in (11..=21).step_by(2) {
            fixture.fault(BATCHES, When::Nth(which..=which), fault.clone());
        }
        assert_refused(&fixture, &archive, &[5], "").await;
        assert_eq!(fixture.sandbox.count(BATCHES.0, BATCHES.1), 21);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_whose_requests_failed_by_chance_is_stored() {
    let fixture = Fixture::with_objects(8).start().await;
    let archive = fixture.archive().await;
    // As above, but the last attempt succeeds.
    for which in [
        1..=3,
        5..=6,
        8..=8,
        11..=11,
        13..=13,
        15..=15,
        17..=17,
        19..=19,
    ] {
        fixture.fault(BATCHES, When::Nth(which), Fault::EmptyBefore);
    }
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    assert_eq!(
        (back.exit_code, back.tally.accepted, back.tally.rejected),
        (0, 8, 0)
    );
    assert_eq!(fixture.sandbox.count(BATCHES.0, BATCHES.1), 21);
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vectors_that_rest_does_not_support_are_refused_with_a_reason() {
    let fixture = Fixture::with_objects(60).start().await;
    let archive = foreign(&fixture, |index, object| {
        if index == 7 {
            // NaN, 0, 0, 0 as little-endian bytes.
            object["vector"] = json!({"f32": "AADAfwAAAAAAAAAAAAAAAA=="});
        }
    });
    assert_refused(&fixture, &archive, &[7], "NaN or infinity").await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_server_that_fails_during_a_batch_does_not_reject_objects() {
    for (fault, workers) in [(status(500), 1), (Fault::EmptyBefore, 1), (status(500), 4)] {
        let mut fixture = Fixture::with_objects(250).workers(workers).start().await;
        let archive = fixture.archive().await;
        fixture.patience = std::time::Duration::from_secs(1);
        // Three equal failures split the batch. Its first half is accepted, and then every request fails.
        fixture.fault(BATCHES, When::Nth(1..=3), fault.clone());
        let rule = fixture.fault(BATCHES, When::Nth(5..=u64::MAX), fault);
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(error.kind().exit_code(), 5, "{error:?}");
        assert!(fixture.struck(rule) > 3);
        assert_eq!(fixture.rejects("Copy"), []);
        fixture.sandbox.faults().clear();
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 250), "{back:?}");
        fixture.assert_equal("Copy", &[], "after the server was mended");
        fixture.sandbox.stop().await;
    }
}
