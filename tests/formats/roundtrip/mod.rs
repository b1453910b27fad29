//! A restored backup is equal to the original, for each kind of collection, format and destination.

mod definitions;
mod foreign;
mod kinds;
mod merge;
mod parts;
mod refused;
mod sight;
mod tenants;
mod vectors;

use std::sync::Arc;

use elysiactl::api::{Codec, Connection, Format};
use elysiactl::model::{CollectionName, ObjectId};
use elysiactl::sandbox::{Sandbox, Settings};
use elysiactl::testing::compare::verify;
use elysiactl::testing::job::{Bounds, Cursor, Lane};
use elysiactl::testing::model::{Key, Tenant};
use elysiactl::testing::pipe::{Budget, Source};
use elysiactl::testing::weaviate::{Client, CollectionSource, ReadPlan, Role};
use support::api::{backup, restore};
use support::{backup_request, folder_and_session, restore_request, sandbox_with, session};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_kind_of_collection_is_restored_equal_in_every_layout() {
    let settings = Settings {
        ttl_schedule: true,
        ..Settings::default()
    };
    let sandbox = Sandbox::start(settings).await.unwrap();
    // Each kind meets two layouts.
    let step = support::matrix::archives().len() / 2;
    let bad = support::matrix::table(&sandbox.connection(), step, "Kind", session).await;
    assert!(bad.is_empty(), "{}", bad.join("\n"));
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_collection_is_restored_equal_in_every_format_and_compression() {
    let objects = support::sample::size(234_u64, 1_234);
    let sandbox = sandbox_with("Article", objects as usize).await;
    let connection = sandbox.connection();

    for (format, codec) in [
        (Format::Json, Codec::None),
        (Format::Json, Codec::Gzip),
        (Format::Json, Codec::Zstd),
        (Format::Json, Codec::Lz4),
        (Format::Jsonl, Codec::Zstd),
        (Format::Jsonl, Codec::None),
        (Format::Jsonl, Codec::Gzip),
        (Format::Parquet, Codec::Zstd),
        (Format::Parquet, Codec::None),
        (Format::Parquet, Codec::Gzip),
        (Format::Parquet, Codec::Lz4),
    ] {
        let (folder, session) = folder_and_session();
        let mut request = backup_request(&connection, "Article", &folder.path().join("backups"));
        request.format = format;
        request.codec = codec;
        let saved = backup(&session, &request).await.unwrap();
        assert_eq!(
            (saved.exit_code, saved.tally.accepted),
            (0, objects),
            "{saved:?}"
        );

        let copy = format!("Copy{}{}", format.name(), codec.name());
        let archive = saved.archive.unwrap();
        assert_eq!(verify(&archive).unwrap().object_count, objects);
        let back = restore(
            &session,
            &restore_request(&connection, &archive, Some(&copy)),
        )
        .await
        .unwrap();
        assert_eq!(
            (back.exit_code, back.tally.accepted),
            (0, objects),
            "{back:?}"
        );

        assert!(
            sandbox.store().dump("Article") == sandbox.store().dump(&copy),
            "{format:?} {codec:?} differs"
        );
    }

    sandbox.stop().await;
}

/// Objects beyond the end of a lane once counted towards the size of its last page: all other pages became tiny.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_beyond_the_end_of_a_lane_do_not_count_towards_its_size() {
    let sandbox = sandbox_with("Article", 300).await;
    let name = CollectionName::parse("Article").unwrap();
    let client = Client::new(&sandbox.connection(), Role::Source).unwrap();
    client.reach_grpc(None).await.unwrap();
    client
        .grpc_check()
        .confirm(&name, &Tenant::NONE)
        .await
        .unwrap();
    let client = Arc::new(client);
    for plan in [ReadPlan::Rest, ReadPlan::Joined, ReadPlan::Grpc] {
        let source = CollectionSource::new(client.clone(), name.clone(), vec![Tenant::NONE], plan);
        let budget = Budget::of(300, usize::MAX);
        let all = Lane::alone(Bounds::ALL_KEYS);
        let all = source.fetch(&all, &Cursor::Start, budget).await.unwrap();
        let few = Lane::alone(Bounds::Keys {
            after: None,
            until: Some(all.keys[9].clone()),
        });
        let few = source.fetch(&few, &Cursor::Start, budget).await.unwrap();
        assert_eq!((all.keys.len(), few.keys.len()), (300, 10));
        let usual = all.bytes / 300;
        let seen = few.bytes / 10;
        assert!(
            (usual / 2..=usual * 2).contains(&seen),
            "{plan:?}: {usual} {seen}"
        );
    }
    sandbox.stop().await;
}

/// A page larger than its budget was once read forever if all its objects lay beyond the lane's end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lane_ends_even_if_a_page_is_larger_than_its_budget() {
    let sandbox = sandbox_with("Article", 300).await;
    let client = Arc::new(Client::new(&Connection::to(sandbox.url()), Role::Source).unwrap());
    let name = CollectionName::parse("Article").unwrap();
    let source = CollectionSource::new(client, name, vec![Tenant::NONE], ReadPlan::Rest);
    let middle = Key::of(ObjectId::from_u128(u128::MAX / 2));
    let bounds = Bounds::Keys {
        after: None,
        until: Some(middle.clone()),
    };
    let mut lane = Lane::alone(bounds);
    let mut keys = Vec::new();
    for fetches in 1.. {
        assert!(fetches < 20, "the lane never ends");
        let page = source
            .fetch(&lane, &lane.cursor, Budget::of(50, 1))
            .await
            .unwrap();
        keys.extend(page.keys);
        lane.cursor = page.end;
        if page.is_last {
            break;
        }
    }
    let dump = sandbox.store().dump("Article");
    let expected = dump
        .iter()
        .filter(|object| object.id.as_u128() <= u128::MAX / 2)
        .count();
    assert_eq!(keys.len(), expected);
    assert!(keys.iter().all(|key| *key <= middle));
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_kind_of_collection_is_copied_equal() {
    let start = || {
        Sandbox::start(Settings {
            ttl_schedule: true,
            ..Settings::default()
        })
    };
    let from = start().await.unwrap();
    let to = start().await.unwrap();
    let bad = support::matrix::table_across(
        &from.connection(),
        &to.connection(),
        &support::matrix::COPIES,
        2,
        "Kind",
        session,
    )
    .await;
    assert!(bad.is_empty(), "{}", bad.join("\n"));
}
