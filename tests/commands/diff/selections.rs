//! A backup or restore of selected data is compared with exactly that selection.

use std::path::{Path, PathBuf};

use elysiactl::api::{Codec, Format, Inactive, Outcome};
use elysiactl::error::{Kind, Result};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Rule, When};
use elysiactl::testing::compare::{Comparison, Difference};
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::api::{backup, restore};
use support::compare::verify_live;
use support::{RestoreRequest, backup_request, rest, restore_request, unavailable};

use crate::diff::fixture::*;

/// Backs up these tenants of `One` with `--verify`.
async fn try_back_up(fixture: &DiffFixture, tenants: &[&str], folder: &str) -> Result<Outcome> {
    let folder = fixture.path().join(folder);
    let mut request = backup_request(&rest(&fixture.sandbox), "One", &folder);
    request.tenants = tenants.iter().map(|name| (*name).to_owned()).collect();
    request.verify = true;
    request.inactive = Inactive::Activate;
    backup(&fixture.session(), &request).await
}

async fn back_up(fixture: &DiffFixture, tenants: &[&str], folder: &str) -> PathBuf {
    let saved = try_back_up(fixture, tenants, folder).await.unwrap();
    assert_eq!(saved.exit_code, 0, "{saved:?}");
    saved.archive.unwrap()
}

async fn against(fixture: &DiffFixture, path: &Path, skip_inactive: bool) -> Result<Comparison> {
    verify_live(
        &fixture.session(),
        path,
        &fixture.live("One"),
        skip_inactive,
        100,
    )
    .await
}

async fn change(fixture: &DiffFixture, tenant: &str, number: u32) {
    let mut changed = of_tenant(tenant, number..number + 1);
    changed[0]["properties"]["views"] = json!(1_000_000);
    fixture.write("One", &changed).await;
}

async fn delete(fixture: &DiffFixture, tenant: &str, number: u32) {
    let id = object(number)["id"].as_str().unwrap().to_owned();
    let path = format!("/v1/objects/One/{id}?tenant={tenant}");
    fixture.call("DELETE", &path, "").await;
}

/// Changes one object and deletes another: both differences are found in the selected tenant, and none in the others.
async fn changes_are_found(fixture: &DiffFixture, path: &Path, selected: &str, other: &str) {
    let alike = fixture.store().snapshot();
    change(fixture, other, 1).await;
    delete(fixture, other, 2).await;
    let found = against(fixture, path, false).await.unwrap();
    assert_eq!(found.exit_code(), 0, "{found:?}");
    change(fixture, selected, 1).await;
    delete(fixture, selected, 2).await;
    let found = against(fixture, path, false).await.unwrap();
    let counts = (found.counts.different, found.counts.missing);
    assert_eq!((counts, found.exit_code()), ((1, 1), 13), "{found:?}");
    fixture.store().restore(&alike);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_backup_by_pattern_is_compared_with_the_selected_tenants() {
    let fixture = DiffFixture::with_tenants().await;
    for (at, tenants) in [&["a*"][..], &["?", "a"], &["a", "em*"]].iter().enumerate() {
        let path = back_up(&fixture, tenants, &format!("out{at}")).await;
        let objects = if tenants.contains(&"?") { 40 } else { 20 };
        assert_identical(&against(&fixture, &path, false).await.unwrap(), objects);
        if objects == 20 {
            changes_are_found(&fixture, &path, "a", "b").await;
        }
    }
}

/// The table of contents of such an archive lists all tenants, including those that were not selected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_archive_of_an_earlier_version_is_compared_with_its_selected_tenants() {
    let fixture = DiffFixture::with_tenants().await;
    for name in ["pattern.json", "names.json"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/commands/diff/earlier")
            .join(name);
        assert_identical(&against(&fixture, &path, false).await.unwrap(), 20);
        changes_are_found(&fixture, &path, "a", "b").await;
        let back = restored(&fixture, &path, |request| request.verify = true).await;
        assert_eq!(back.exit_code, 0, "{back:?}");
        assert_eq!(tenants_of(&fixture), ["a"]);
        fixture.call("DELETE", "/v1/schema/Copy", "").await;
    }
}

fn tenants_of(fixture: &DiffFixture) -> Vec<String> {
    fixture.store().tenants("Copy").into_keys().collect()
}

async fn try_restore(
    fixture: &DiffFixture,
    path: &Path,
    ask: impl FnOnce(&mut RestoreRequest),
) -> Result<Outcome> {
    let mut request = restore_request(&rest(&fixture.sandbox), path, Some("Copy"));
    ask(&mut request);
    restore(&fixture.session(), &request).await
}

async fn restored(
    fixture: &DiffFixture,
    path: &Path,
    ask: impl FnOnce(&mut RestoreRequest),
) -> Outcome {
    try_restore(fixture, path, ask).await.unwrap()
}

/// The number of compared objects in the report of the only restore.
fn compared(fixture: &DiffFixture) -> u64 {
    let state = fixture.session().state;
    let reports = list_jobs(&state).unwrap().into_iter().map(|listed| {
        let text = std::fs::read(state.folder(&listed.id).join("report.json")).unwrap();
        serde_json::from_slice::<Value>(&text).unwrap()
    });
    let restores = reports.filter(|report| report["kind"] == "restore");
    let found: Vec<Value> = restores
        .map(|report| report["verification"]["objects"].clone())
        .collect();
    assert_eq!(found.len(), 1, "{found:?}");
    found[0].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_of_some_tenants_is_compared_with_only_these() {
    for tenants in [&["a"][..], &["a*"], &["a", "empty"]] {
        let fixture = DiffFixture::with_tenants().await;
        let path = fixture.back_up("One", Format::Json, Codec::None).await;
        let back = restored(&fixture, &path, |request| {
            request.verify = true;
            request.tenants = tenants.iter().map(|name| (*name).to_owned()).collect();
        });
        let back = back.await;
        assert_eq!((back.exit_code, compared(&fixture)), (0, 20), "{back:?}");
        assert_eq!(
            tenants_of(&fixture).len(),
            if tenants.len() == 2 { 2 } else { 1 }
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_of_an_empty_tenant_is_no_difference() {
    let fixture = DiffFixture::with_tenants().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    let back = restored(&fixture, &path, |request| {
        request.verify = true;
        request.tenants = vec!["empty".into()];
    });
    let back = back.await;
    assert_eq!((back.exit_code, compared(&fixture)), (0, 0), "{back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_merge_of_some_tenants_is_compared_with_only_these() {
    let fixture = DiffFixture::with_tenants().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    fixture.write("Two", &of_tenant("b", 30..33)).await;
    let back = restored(&fixture, &path, |request| {
        request.name = Some(CollectionName::parse("Two").unwrap());
        request.verify = true;
        request.merge = true;
        request.tenants = vec!["a".into()];
    });
    let back = back.await;
    assert_eq!((back.exit_code, compared(&fixture)), (0, 20), "{back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_without_vectors_is_compared_without_vectors() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Jsonl, Codec::Zstd).await;
    let back = restored(&fixture, &path, |request| {
        request.verify = true;
        request.skip_vectors = true;
    });
    let back = back.await;
    assert_eq!((back.exit_code, compared(&fixture)), (0, 25), "{back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_with_a_changed_definition_is_compared_by_that_definition() {
    let fixture = DiffFixture::alike().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    let property = |(name, kind): (&str, &str)| json!({"name": name, "dataType": [kind]});
    let properties = [
        ("title", "text"),
        ("views", "number"),
        ("score", "number"),
        ("published", "date"),
        ("tags", "text[]"),
        ("more", "text"),
    ];
    let properties: Vec<Value> = properties.map(property).into();
    let back = restored(&fixture, &path, |request| {
        request.verify = true;
        request.reshape.patch = Some(json!({"properties": properties}));
    });
    let back = back.await;
    assert_eq!((back.exit_code, compared(&fixture)), (0, 25), "{back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_finished_restore_of_some_tenants_is_verified_again_with_only_these() {
    let fixture = DiffFixture::with_tenants().await;
    let path = fixture.back_up("One", Format::Json, Codec::None).await;
    for verify in [false, true] {
        let back = restored(&fixture, &path, |request| {
            request.verify = verify;
            request.tenants = vec!["a*".into()];
            request.skip_vectors = true;
        });
        let back = back.await;
        assert_eq!(back.exit_code, 0, "{back:?}");
    }
    assert_eq!(compared(&fixture), 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_archive_of_some_tenants_restores_only_these_and_reports_the_number_of_others() {
    let fixture = DiffFixture::with_tenants().await;
    for (at, tenants) in [["a"], ["a*"]].iter().enumerate() {
        let path = back_up(&fixture, tenants, &format!("out{at}")).await;
        let back = restored(&fixture, &path, |request| request.verify = true).await;
        assert_eq!(back.exit_code, 0, "{back:?}");
        assert_eq!(tenants_of(&fixture), ["a"]);
        let says = |note: &String| note.contains("2 other tenants");
        assert!(back.notes.iter().any(says), "{back:?}");
        let missing = try_restore(&fixture, &path, |request| {
            request.name = Some(CollectionName::parse("Other").unwrap());
            request.tenants = vec!["b".into()];
        });
        assert_eq!(missing.await.unwrap_err().kind(), Kind::NotFound);
        assert!(fixture.store().definition("Other").is_none());
        fixture.call("DELETE", "/v1/schema/Copy", "").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pattern_that_selects_no_tenant_is_refused_before_anything_is_created() {
    let fixture = DiffFixture::with_tenants().await;
    for tenants in [&["x*"][..], &["a", "x"]] {
        let error = try_back_up(&fixture, tenants, "none").await.unwrap_err();
        assert_eq!(error.kind(), Kind::NotFound);
    }
    assert!(!fixture.path().join("none").exists());
    assert_eq!(list_jobs(&fixture.session().state).unwrap().len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn selected_tenants_that_became_inactive_never_count_as_identical() {
    let fixture = DiffFixture::with_tenants().await;
    let path = back_up(&fixture, &["a*"], "out").await;
    fixture.store().set_activity("One", "a", Activity::Cold);
    let refused = against(&fixture, &path, false).await.unwrap_err();
    assert_eq!(refused.kind(), Kind::SourceRefused);
    let found = against(&fixture, &path, true).await.unwrap();
    // The state differs from the one in the archive, too.
    assert_eq!(found.exit_code(), 13, "{found:?}");
    assert_eq!(found.left_out.len(), 2, "{found:?}");
    // A tenant that was inactive during the backup has the same state in the archive.
    let path = back_up(&fixture, &["a*"], "asleep").await;
    let found = against(&fixture, &path, true).await.unwrap();
    assert_eq!(
        (found.counts.differences(), found.exit_code()),
        (0, 3),
        "{found:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_selected_tenant_is_a_difference_even_if_it_was_empty() {
    let fixture = DiffFixture::with_tenants().await;
    let path = back_up(&fixture, &["a*", "em*"], "out").await;
    for (name, missing) in [("a", 20), ("empty", 0)] {
        let body = json!([name]).to_string();
        let alike = fixture.store().snapshot();
        fixture
            .call("DELETE", "/v1/schema/One/tenants", &body)
            .await;
        let found = against(&fixture, &path, false).await.unwrap();
        assert_eq!(
            (found.counts.tenants, found.counts.missing),
            (1, missing),
            "{found:?}"
        );
        assert!(matches!(
            &found.shown[0],
            Difference::Tenant { two: None, .. }
        ));
        assert_eq!(found.exit_code(), 13);
        fixture.store().restore(&alike);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn two_archives_are_identical_only_if_they_have_the_same_selection() {
    let fixture = DiffFixture::with_tenants().await;
    let one = back_up(&fixture, &["a*"], "one").await;
    let same = back_up(&fixture, &["a"], "same").await;
    let found = fixture.diff(archive(&one), archive(&same)).await.unwrap();
    assert_identical(&found, 20);
    for other in [&["a", "b"][..], &["a", "empty"], &[]] {
        let path = back_up(&fixture, other, "other").await;
        let found = fixture.diff(archive(&one), archive(&path)).await.unwrap();
        assert_eq!(
            (found.counts.differences(), found.exit_code()),
            (0, 3),
            "{found:?}"
        );
        assert_eq!(found.one.objects, 20);
        assert!(
            found.left_out[0].contains("tenants other than"),
            "{found:?}"
        );
    }
    let path = back_up(&fixture, &["b"], "b").await;
    let found = fixture.diff(archive(&one), archive(&path)).await.unwrap();
    assert_eq!((found.one.objects, found.exit_code()), (0, 3), "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_archives_without_vectors_are_identical() {
    let fixture = DiffFixture::alike().await;
    let mut paths = Vec::new();
    for folder in ["one", "two"] {
        let folder = fixture.path().join(folder);
        let mut request = backup_request(&rest(&fixture.sandbox), "One", &folder);
        request.with_vectors = false;
        let saved = backup(&fixture.session(), &request).await.unwrap();
        paths.push(saved.archive.unwrap());
    }
    let found = fixture
        .diff(archive(&paths[0]), archive(&paths[1]))
        .await
        .unwrap();
    assert_identical(&found, 25);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumed_backup_reads_the_tenants_that_its_pattern_selected_at_the_start() {
    let fixture = DiffFixture::with_tenants().await;
    let later = When::Nth(3..=u64::MAX);
    let lost = Rule::new("GET", "/v1/objects?", later, unavailable());
    fixture.sandbox.faults().add(lost);
    let folder = fixture.path().join("out");
    let mut request = backup_request(&rest(&fixture.sandbox), "One", &folder);
    request.tenants = vec!["a*".into()];
    let mut session = fixture.session();
    session.policy.patience = Some(std::time::Duration::from_millis(1));
    session.tuning.batch_size = Some(3);
    assert_eq!(
        backup(&session, &request).await.unwrap_err().kind(),
        Kind::Exhausted
    );
    assert_eq!(list_jobs(&session.state).unwrap().len(), 1);
    fixture.sandbox.faults().clear();
    fixture.store().add_tenant("One", "also", Activity::Hot);
    let saved = backup(&fixture.session(), &request).await.unwrap();
    assert_eq!(saved.exit_code, 0);
    assert!(
        saved.notes[0].ends_with("not in the archive: also"),
        "{saved:?}"
    );
    let found = against(&fixture, &saved.archive.unwrap(), false).await;
    assert_eq!(found.unwrap().exit_code(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_that_skipped_all_tenants_never_counts_as_identical() {
    let fixture = DiffFixture::with_tenants().await;
    fixture.store().set_activity("One", "a", Activity::Cold);
    let mut request = backup_request(&rest(&fixture.sandbox), "One", &fixture.path().join("out"));
    request.tenants = vec!["a*".into()];
    request.inactive = Inactive::Skip;
    let saved = backup(&fixture.session(), &request).await.unwrap();
    let path = saved.archive.unwrap();
    let found = against(&fixture, &path, true).await.unwrap();
    assert_eq!((found.one.objects, found.exit_code()), (0, 3), "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn selected_tenants_of_a_document_of_another_program_are_compared() {
    let fixture = DiffFixture::with_tenants().await;
    let objects: Vec<Value> = [of_tenant("a", 0..5), of_tenant("b", 0..6)].concat();
    let mut schema = definition("One");
    schema["multiTenancyConfig"] = json!({"enabled": true});
    let document = json!({"schema": schema, "objects": objects});
    let path = fixture.path().join("foreign.json");
    std::fs::write(&path, document.to_string()).unwrap();
    let back = restored(&fixture, &path, |request| {
        request.verify = true;
        request.tenants = vec!["a*".into()];
    });
    let back = back.await;
    assert_eq!((back.exit_code, compared(&fixture)), (0, 5), "{back:?}");
    assert_eq!(tenants_of(&fixture), ["a"]);
}

/// The document has a vector that its definition lacks. It is not restored, and a note says so.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vector_that_the_definition_lacks_is_not_compared() {
    let fixture = DiffFixture::alike().await;
    let mut objects: Vec<Value> = (0..5).map(object).collect();
    objects[3]["vectors"]["other"] = json!([1, 2]);
    let document = json!({"schema": definition("One"), "objects": objects});
    let path = fixture.path().join("foreign.json");
    std::fs::write(&path, document.to_string()).unwrap();
    for verify in [false, true] {
        let back = restored(&fixture, &path, |request| request.verify = verify).await;
        let says = |note: &String| note.contains("vector `other`");
        assert_eq!(back.exit_code, 3, "{back:?}");
        assert!(verify || back.notes.iter().any(says), "{back:?}");
    }
    assert_eq!(compared(&fixture), 5);
}
