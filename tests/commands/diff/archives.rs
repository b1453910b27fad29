//! Comparisons with archives: of every layout, edited, and written by other programs.

use elysiactl::api::{Codec, Format};
use elysiactl::error::Kind;
use elysiactl::sandbox::Activity;
use elysiactl::testing::compare::{Change, Difference, reseal};
use serde_json::{Value, json};
use support::api;

use crate::diff::fixture::*;

const LAYOUTS: [(Format, Codec); 3] = [
    (Format::Json, Codec::None),
    (Format::Json, Codec::Gzip),
    (Format::Jsonl, Codec::Zstd),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn archives_of_every_layout_equal_the_collection_and_each_other() {
    let objects: Vec<Value> = (0..1_500).map(object).collect();
    let fixture = DiffFixture::of(&objects).await;
    let mut paths = Vec::new();
    for (format, codec) in LAYOUTS {
        paths.push(fixture.back_up("One", format, codec).await);
    }
    for path in &paths {
        let found = fixture
            .diff(archive(path), fixture.live("One"))
            .await
            .unwrap();
        assert_identical(&found, 1_500);
        // The collection has another name, but the same objects.
        let found = fixture
            .diff(fixture.live("Two"), archive(path))
            .await
            .unwrap();
        assert_identical(&found, 1_500);
    }
    for other in &paths[1..] {
        let found = fixture
            .diff(archive(&paths[0]), archive(other))
            .await
            .unwrap();
        assert_identical(&found, 1_500);
    }
    fixture.delete("One", 1_499).await;
    fixture.delete("One", 0).await;
    let found = fixture
        .diff(archive(&paths[2]), fixture.live("One"))
        .await
        .unwrap();
    assert_eq!((found.counts.missing, found.counts.differences()), (2, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_changed_tenant_state_is_the_only_difference_from_an_archive() {
    let fixture = DiffFixture::with_tenants().await;
    fixture.store().add_tenant("One", "asleep", Activity::Cold);
    for (format, codec) in LAYOUTS {
        let path = fixture.back_up("One", format, codec).await;
        let found = fixture.diff(archive(&path), archive(&path)).await.unwrap();
        assert_eq!(
            (found.counts.differences(), found.exit_code()),
            (0, 3),
            "{found:?}"
        );
        // The tenant was inactive during the backup and is not in the archive, so it need not be active now.
        let found = fixture
            .diff(archive(&path), fixture.live("One"))
            .await
            .unwrap();
        assert_eq!(
            (found.counts.differences(), found.one.objects),
            (0, 40),
            "{found:?}"
        );
        let found = fixture
            .diff(archive(&path), fixture.live("Two"))
            .await
            .unwrap();
        assert!(matches!(only(&found), Difference::Tenant { name, .. } if name == "asleep"));
    }
}

#[tokio::test]
async fn a_missing_alias_is_found_and_aliases_of_renamed_collections_are_not_compared() {
    let fixture = DiffFixture::alike().await;
    fixture.store().add_alias("Other", "One");
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    assert_identical(&fixture.compare().await, 25);
    fixture.store().add_alias("Other", "Two");
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    let expected = Difference::Alias {
        name: "Other".into(),
        change: Change::Missing,
    };
    assert_eq!(only(&found), &expected);
}

#[tokio::test]
async fn a_document_of_another_program_is_compared_whatever_the_order_of_its_objects() {
    let fixture = DiffFixture::alike().await;
    let schema = fixture.store().definition("One").unwrap();
    let mut objects: Vec<Value> = (0..25).rev().map(object).collect();
    objects.swap(3, 19);
    let path = fixture.path().join("foreign.json");
    let write = |objects: &[Value]| {
        let document = json!({"schema": schema, "objects": objects});
        std::fs::write(&path, format!("{document:#}")).unwrap();
    };
    write(&objects);
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    assert_identical(&found, 25);
    let found = fixture
        .diff(fixture.live("Two"), archive(&path))
        .await
        .unwrap();
    assert_identical(&found, 25);

    objects[7]["class"] = json!("Other");
    write(&objects);
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    assert!(
        found.left_out[0].contains("1 object of other collections"),
        "{found:?}"
    );
    assert_eq!((found.counts.extra, found.counts.differences()), (1, 1));
    objects[7]["class"] = json!("One");

    objects[4]["properties"]["views"] = json!(1_000);
    let gone = objects.remove(9);
    objects.push(objects[0].clone());
    write(&objects);
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    let counts = &found.counts;
    assert_eq!(
        (counts.different, counts.extra, counts.repeated),
        (1, 1, 1),
        "{found:?}"
    );
    assert_eq!(counts.differences(), 3);
    let is_gone = |difference: &Difference| {
        matches!(difference, Difference::Object { key, change: Change::Extra, .. }
            if gone["id"] == key.id.to_string())
    };
    assert!(found.shown.iter().any(is_gone), "{found:?}");
}

/// An edited and resealed document is one of ours, but its table of contents says nothing about the order of ids.
#[tokio::test]
#[ignore = "thorough"]
async fn an_edited_document_with_unordered_objects_is_sorted_and_compared() {
    let fixture = DiffFixture::of(&(0..1_200).map(object).collect::<Vec<_>>()).await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    let mut document: Value =
        serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
    let objects = document["objects"].as_array_mut().unwrap();
    // The objects are swapped within one frame, so that the first and last id of the frame stay the same.
    objects.swap(300, 700);
    std::fs::write(&path, format!("{document:#}")).unwrap();
    reseal(&path).await.unwrap();
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    assert_identical(&found, 1_200);

    document["objects"].as_array_mut().unwrap().swap(0, 1_199);
    std::fs::write(&path, format!("{document:#}")).unwrap();
    reseal(&path).await.unwrap();
    let found = fixture
        .diff(fixture.live("One"), archive(&path))
        .await
        .unwrap();
    assert_identical(&found, 1_200);
    // Objects that do not fit into memory are sorted in a file that has no name.
    let jobs = fixture.path().join("state/jobs");
    let names = std::fs::read_dir(jobs).unwrap();
    let scratch = names.filter(|entry| {
        entry
            .as_ref()
            .unwrap()
            .file_name()
            .to_string_lossy()
            .contains("scratch")
    });
    assert_eq!(scratch.count(), 0);
}

#[tokio::test]
async fn an_archive_without_vectors_or_objects_never_counts_as_identical() {
    let fixture = DiffFixture::alike().await;
    let folder = fixture.path().join("out");
    let mut request = support::backup_request(&support::rest(&fixture.sandbox), "One", &folder);
    request.with_vectors = false;
    let saved = api::backup(&fixture.session(), &request).await.unwrap();
    let path = saved.archive.unwrap();
    let found = fixture
        .diff(archive(&path), fixture.live("One"))
        .await
        .unwrap();
    assert_eq!(
        (found.counts.differences(), found.exit_code()),
        (0, 3),
        "{found:?}"
    );
    assert_eq!((found.one.objects, found.two.objects), (25, 25));
    request.with_data = false;
    let saved = api::backup(&fixture.session(), &request).await.unwrap();
    let found = fixture
        .diff(archive(&saved.archive.unwrap()), fixture.live("One"))
        .await
        .unwrap();
    assert_eq!(
        (found.counts.differences(), found.exit_code()),
        (0, 3),
        "{found:?}"
    );
}

#[tokio::test]
async fn a_damaged_archive_is_an_error_instead_of_missing_objects() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes
        .windows(8)
        .position(|bytes| bytes == b"object 7")
        .unwrap();
    bytes[at + 7] = b'8';
    std::fs::write(&path, bytes).unwrap();
    let outcome = fixture.diff(archive(&path), fixture.live("One")).await;
    let error = outcome.unwrap_err();
    assert_eq!(error.kind(), Kind::Difference);
    assert!(error.message().contains("damaged"), "{error:?}");
    let outcome = fixture
        .diff(fixture.live("One"), archive(&path.join("none")))
        .await;
    assert_eq!(outcome.unwrap_err().kind(), Kind::NotFound);
}
