//! Objects that no page can contain. They must be skipped and reported, and all others backed up. A server that
//! cannot read any object is a different case.

use std::sync::atomic::{AtomicBool, Ordering};

use elysiactl::sandbox::{Activity, Fault, When, sample_definition};
use serde_json::json;
use support::{Fixture, status};
use uuid::Uuid;

use crate::network::calls::PAGES;

/// Selects some of the ids of a collection.
type Choice = fn(&[Uuid]) -> Vec<Uuid>;

async fn assert_passed_over(fixture: &Fixture, unreadable: &[Uuid], what: &str) {
    let count = fixture.ids().len();
    for id in unreadable {
        fixture.sandbox.faults().make_unreadable(*id);
    }
    let saved = fixture.back_up().await.unwrap();
    let end = (saved.exit_code, saved.tally.accepted, saved.tally.rejected);
    let gone = unreadable.len();
    assert_eq!(end, (3, (count - gone) as u64, gone as u64), "{what}");
    let mut named = fixture.rejects("backup");
    named.sort();
    let ids: Vec<Uuid> = named.iter().map(|(id, _)| id.parse().unwrap()).collect();
    let mut expected = unreadable.to_vec();
    expected.sort();
    assert_eq!(ids, expected, "{what}");
    assert!(
        named.iter().all(|(_, why)| why.contains("500")),
        "{named:?}"
    );
    fixture.assert_archived(&saved, unreadable, what).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn unreadable_objects_are_skipped_and_reported_at_any_position() {
    let places: [(&str, Choice); 5] = [
        ("one in the middle", |ids| vec![ids[77]]),
        ("two neighbours", |ids| ids[120..122].to_vec()),
        ("the first", |ids| vec![ids[0]]),
        ("the last", |ids| vec![ids[ids.len() - 1]]),
        ("first, last and a page's edges", |ids| {
            vec![ids[0], ids[49], ids[50], ids[ids.len() - 1]]
        }),
    ];
    let worker_counts = [1, 4];
    for ((what, choose), worker_counts) in support::sample::table(2, places, worker_counts) {
        for workers in worker_counts {
            let fixture = Fixture::with_objects(250).workers(workers).start().await;
            let unreadable = choose(&fixture.ids());
            assert_passed_over(&fixture, &unreadable, &format!("{what}, {workers} workers")).await;
            fixture.sandbox.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_of_only_unreadable_objects_reports_all_of_them() {
    let fixture = Fixture::with_objects(3).start().await;
    let ids = fixture.ids();
    assert_passed_over(&fixture, &ids, "all").await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_search_for_an_unreadable_object_survives_a_bad_network() {
    let fixture = Fixture::with_objects(120).start().await;
    let id = fixture.ids()[60];
    fixture.sandbox.faults().make_unreadable(id);
    let rule = fixture.fault(
        ("POST", "/v1/graphql"),
        When::Nth(40..=42),
        Fault::ResetBefore,
    );
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.rejected), (3, 1));
    assert_eq!(fixture.struck(rule), 3);
    assert_eq!(fixture.rejects("backup")[0].0, id.to_string());
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn objects_added_while_unreadable_ones_are_skipped_are_counted() {
    let fixture = Fixture::with_objects(120).start().await;
    let id = fixture.ids()[60];
    fixture.sandbox.faults().make_unreadable(id);
    let store = fixture.sandbox.store().clone();
    let once = AtomicBool::new(false);
    fixture.sandbox.on_request(move |request| {
        // Before the position that was already read.
        if request.path.contains("limit=1&after=") && !once.swap(true, Ordering::Relaxed) {
            store.fill("Article", 130, 4, 2);
        }
    });
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.rejected), (3, 1), "{saved:?}");
    assert!(
        saved
            .notes
            .iter()
            .any(|note| note.contains("objects added while")),
        "{saved:?}"
    );
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_object_that_becomes_readable_is_not_skipped_because_of_another_tenant() {
    let fixture = Fixture::empty().start().await;
    let store = fixture.sandbox.store();
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    store.add_tenant("Article", "amber", Activity::Hot);
    store.add_tenant("Article", "blue", Activity::Hot);
    store.fill("Article", 20, 4, 1);
    let dump = store.dump("Article");
    let blue = dump
        .iter()
        .find(|object| object.tenant == "blue")
        .unwrap()
        .id;
    fixture.sandbox.faults().make_unreadable(blue);
    // The page is halved five times, from 50 objects to one. It then fails once more and its object is skipped.
    let pages = ("GET", "/v1/objects?class=Article&limit=");
    let rule = fixture.fault(pages, When::Nth(1..=8), status(500));
    let saved = fixture.back_up().await.unwrap();
    let end = (saved.exit_code, saved.tally.accepted, saved.tally.rejected);
    assert_eq!(end, (3, 19, 1));
    assert_eq!(fixture.struck(rule), 8);
    assert_eq!(fixture.rejects("backup")[0].0, blue.to_string());
    fixture
        .assert_archived(&saved, &[blue], "two tenants")
        .await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_server_that_can_read_nothing_loses_no_object() {
    for workers in [1, 4] {
        let mut fixture = Fixture::with_objects(250).workers(workers).start().await;
        fixture.patience = std::time::Duration::from_secs(3);
        // Counting still works, so the search would find each object and report it as unreadable.
        let all = ("GET", "/v1/objects?");
        let first = fixture.fault(PAGES, When::Nth(3..=3), Fault::ResetBefore);
        let rule = fixture.fault(all, When::Always, status(500));
        let error = fixture.back_up().await.unwrap_err();
        assert_eq!(error.kind().exit_code(), 5, "{error:?}");
        assert!(fixture.struck(rule) > 10 && fixture.struck(first) <= 1);
        assert!(fixture.rejects("backup").is_empty());
        fixture.sandbox.faults().clear();
        let saved = fixture.back_up().await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 250));
        fixture
            .assert_archived(&saved, &[], "after the server was mended")
            .await;
        fixture.sandbox.stop().await;
    }
}
