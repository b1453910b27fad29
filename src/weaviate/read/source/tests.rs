//! Tests the size of pages, and the order in which they are requested.

use crate::sandbox::{Fault, Rule, Sandbox, Settings, When};
use crate::weaviate::read::source::*;
use crate::weaviate::{IdSource, Role};

async fn sources() -> (Sandbox, Arc<Client>, impl Fn(ReadPlan) -> CollectionSource) {
    sources_of(Settings::default()).await
}

async fn sources_of(
    settings: Settings,
) -> (Sandbox, Arc<Client>, impl Fn(ReadPlan) -> CollectionSource) {
    let sandbox = Sandbox::start(settings).await.unwrap();
    sandbox.store().fill("Article", 40, 8, 1);
    let client = Client::new(&sandbox.connection(), Role::Source).unwrap();
    let name = CollectionName::parse("Article").unwrap();
    client.reach_grpc(None).await.unwrap();
    client
        .grpc_check()
        .confirm(&name, &Tenant::NONE)
        .await
        .unwrap();
    let client = Arc::new(client);
    let shared = client.clone();
    let source =
        move |plan| CollectionSource::new(shared.clone(), name.clone(), vec![Tenant::NONE], plan);
    (sandbox, client, source)
}

#[tokio::test]
async fn pages_have_fewer_keys_if_the_objects_are_large() {
    let (_sandbox, client, source) = sources().await;
    let keys = source(ReadPlan::KeysOverGrpc);
    assert_eq!(keys.keys_at_once(), Some(10_000));
    client.note_object_sizes(3, 3 * (256 << 10));
    assert_eq!(keys.keys_at_once(), Some(256));
    client.note_object_sizes(1, 1 << 30);
    assert_eq!(keys.keys_at_once(), Some(100));
    assert_eq!(source(ReadPlan::Rest).keys_at_once(), None);
}

#[tokio::test]
async fn the_size_of_a_page_of_ids_is_that_of_the_listed_objects() {
    let (_sandbox, _client, source) = sources().await;
    let lane = Lane::alone(Bounds::ALL_KEYS);
    let budget = Budget::of(10, usize::MAX);
    let size = async |plan| {
        let page = IdSource::new(source(plan))
            .fetch(&lane, &lane.cursor, budget)
            .await;
        let page = page.unwrap();
        assert_eq!(page.keys.len(), 10);
        page.bytes
    };
    let keys = size(ReadPlan::KeysOverGrpc).await;
    let objects = size(ReadPlan::PropertiesOverRest).await;
    assert!(keys <= 10 * 64 && objects > 10 * 100, "{keys} {objects}");
}

fn budget_with_prefetch(objects: u32) -> Budget {
    Budget {
        prefetch_next: true,
        ..Budget::of(objects, usize::MAX)
    }
}

/// Reads a lane to its end in pages of ten objects.
async fn read_all(source: &CollectionSource, lane: &mut Lane) -> Vec<Vec<Key>> {
    let mut pages = Vec::new();
    loop {
        let page = source
            .fetch(lane, &lane.cursor, budget_with_prefetch(10))
            .await
            .unwrap();
        lane.cursor = page.end.clone();
        pages.push(page.keys);
        if page.is_last {
            return pages;
        }
    }
}

/// Waits until `count` pages were requested; fails after some time.
async fn until_asked(sandbox: &Sandbox, calls: usize) {
    let asked = async {
        while sandbox.count_calls("Search") < calls {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    };
    let asked = tokio::time::timeout(std::time::Duration::from_secs(60), asked);
    asked.await.expect("all calls");
}

#[tokio::test]
async fn the_page_after_a_full_one_is_requested_ahead() {
    for plan in [ReadPlan::Grpc, ReadPlan::KeysOverGrpc] {
        let (sandbox, _client, source) = sources().await;
        let source = source(plan);
        let before = sandbox.count_calls("Search");
        let mut lane = Lane::alone(Bounds::ALL_KEYS);
        let first = source
            .fetch(&lane, &lane.cursor, budget_with_prefetch(10))
            .await
            .unwrap();
        until_asked(&sandbox, before + 2).await;
        let pages = read_all(&source, &mut lane).await;
        assert_eq!(pages[0], first.keys, "a cursor may be read from again");
        let lengths: Vec<usize> = pages.iter().map(Vec::len).collect();
        assert_eq!(lengths, [10, 10, 10, 10, 0]);
        assert!(pages.concat().is_sorted());
        // The first page and the following one are requested twice, and three more once.
        assert_eq!(sandbox.count_calls("Search") - before, 7);
    }
}

#[tokio::test]
async fn a_page_requested_ahead_ends_with_the_lane_even_after_a_split() {
    let (sandbox, _client, source) = sources().await;
    let source = source(ReadPlan::Grpc);
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let all = read_all(&source, &mut lane).await.concat();
    for end in [12, 20, 25] {
        let mut lane = Lane::alone(Bounds::ALL_KEYS);
        let first = source
            .fetch(&lane, &lane.cursor, budget_with_prefetch(10))
            .await
            .unwrap();
        lane.cursor = first.end;
        lane.bounds = Bounds::Keys {
            after: None,
            until: Some(all[end - 1].clone()),
        };
        let rest = read_all(&source, &mut lane).await;
        assert_eq!(rest.concat(), all[10..end], "cut after {end}");
    }
    // The end is known in advance: a full page before it, and then one of the remaining size.
    let before = sandbox.count_calls("Search");
    let mut lane = Lane::alone(Bounds::Keys {
        after: None,
        until: Some(all[9].clone()),
    });
    assert_eq!(read_all(&source, &mut lane).await.concat(), all[..10]);
    assert!(sandbox.count_calls("Search") - before <= 2);
}

#[tokio::test]
async fn a_range_is_finished_when_its_last_key_has_arrived() {
    let (sandbox, _client, source) = sources().await;
    let source = source(ReadPlan::Grpc);
    let mut whole = Lane::alone(Bounds::ALL_KEYS);
    let all = read_all(&source, &mut whole).await.concat();
    let lane = Lane::alone(Bounds::Keys {
        after: None,
        until: all.last().cloned(),
    });
    let before = sandbox.count_calls("Search");
    let page = source.fetch(&lane, &lane.cursor, Budget::of(100, usize::MAX));
    let page = page.await.unwrap();
    assert!(page.is_last && page.keys == all);
    assert_eq!(sandbox.count_calls("Search") - before, 1);
}

#[tokio::test]
async fn a_failed_page_requested_ahead_is_requested_again_when_it_is_needed() {
    let (sandbox, _client, source) = sources().await;
    let source = source(ReadPlan::Grpc);
    let refused = Fault::Status {
        status: 503,
        retry_after: None,
        body: "not now".to_owned(),
    };
    let rule = Rule::grpc("Search", When::Nth(2..=2), refused);
    let rule = sandbox.faults().add(rule);
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let first = source
        .fetch(&lane, &lane.cursor, budget_with_prefetch(10))
        .await
        .unwrap();
    lane.cursor = first.end;
    let failed = source
        .fetch(&lane, &lane.cursor, budget_with_prefetch(10))
        .await;
    assert!(failed.is_err_and(|error| error.is_transient()));
    assert_eq!(sandbox.faults().struck(rule), 1);
    let rest = read_all(&source, &mut lane).await.concat();
    assert_eq!(first.keys.len() + rest.len(), 40);
}

#[tokio::test]
async fn pages_requested_ahead_respect_the_maximum_page_size() {
    let (sandbox, _client, source) = sources_of(Settings {
        query_maximum_results: 4,
        ..Settings::default()
    })
    .await;
    let source = source(ReadPlan::Grpc);
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let before = sandbox.count_calls("Search");
    assert_eq!(read_all(&source, &mut lane).await.concat().len(), 40);
    // Twenty pages with two objects, the empty one, and two that were too large.
    assert_eq!(sandbox.count_calls("Search") - before, 23);
}

#[tokio::test]
async fn a_page_whose_objects_were_all_deleted_is_skipped() {
    let (sandbox, client, _) = sources().await;
    let name = CollectionName::parse("Article").unwrap();
    let source = CollectionSource::new(client, name, vec![Tenant::NONE], ReadPlan::Joined);
    let mut lane = Lane::alone(Bounds::ALL_KEYS);
    let first = source
        .fetch(&lane, &lane.cursor, Budget::of(10, usize::MAX))
        .await
        .unwrap();
    lane.cursor = first.end;

    // The second page is listed, but its vectors are missing, and each object has disappeared when it is read
    // separately.
    let faults = sandbox.faults();
    faults.add(Rule::grpc("Search", When::Nth(1..=1), Fault::ShortPage(0)));
    let gone = Fault::Status {
        status: 404,
        retry_after: None,
        body: String::new(),
    };
    faults.add(Rule::new(
        "GET",
        "/v1/objects/Article/",
        When::Nth(1..=20),
        gone,
    ));

    let mut read = 0;
    let mut pages = 0;
    loop {
        let page = source
            .fetch(&lane, &lane.cursor, Budget::of(10, usize::MAX))
            .await
            .unwrap();
        read += page.keys.len();
        pages += 1;
        assert!(
            page.is_last || page.end != lane.cursor,
            "an empty page leads nowhere"
        );
        lane.cursor = page.end;
        if page.is_last {
            break;
        }
        assert!(pages < 10);
    }

    assert_eq!(read, 20);
    sandbox.stop().await;
}
