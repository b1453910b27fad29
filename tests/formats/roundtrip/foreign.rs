//! Documents that other programs wrote: whatever their shape, the same collection is restored.

use std::io::Write as _;
use std::path::Path;

use elysiactl::sandbox::Sandbox;
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::api::{backup, restore};
use support::{backup_request, rest, restore_request, sandbox_with, session};

/// The definition and the objects of a document of the collection.
fn parts(sandbox: &Sandbox) -> (Value, Vec<Value>) {
    let store = sandbox.store();
    let objects = store.dump("Article").into_iter().map(|object| {
        let vector: Vec<f32> = object.vector.into_iter().map(f32::from_bits).collect();
        let properties: Value = serde_json::from_str(&object.properties).unwrap();
        json!({"id": object.id, "properties": properties, "vector": vector})
    });
    (store.definition("Article").unwrap(), objects.collect())
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

async fn assert_restored(sandbox: &Sandbox, folder: &Path, name: &str, bytes: &[u8]) {
    let path = folder.join(name);
    std::fs::write(&path, bytes).unwrap();
    let copy = format!("Copy{}", name.replace(['.', '-'], ""));
    let session = session(&folder.join("state"));
    let back = restore(
        &session,
        &restore_request(&sandbox.connection(), &path, Some(&copy)),
    )
    .await;
    let back = back.unwrap_or_else(|error| panic!("{name}: {error:?}"));
    assert_eq!(
        (back.exit_code, back.tally.accepted),
        (0, 230),
        "{name}: {back:?}"
    );
    assert!(
        sandbox.store().dump(&copy) == sandbox.store().dump("Article"),
        "{name}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn documents_of_every_shape_are_restored() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, objects) = parts(&sandbox);
    let whole = json!({"metadata": {"collection": "Article", "object_count": 230}, "schema": schema, "objects": objects});
    let line = whole.to_string();
    let indented = serde_json::to_string_pretty(&whole).unwrap();
    let missing = json!({"schema": schema, "objects": objects}).to_string();
    let last = format!(
        "{{\"schema\":{schema},\"objects\":{},\"metadata\":{{}},\"more\":[1,{{}}]}}",
        json!(objects)
    );
    let first = format!(
        "\u{feff}{{ \"objects\" : {} ,\r\n\t\"schema\" : {schema} }}\n\n",
        json!(objects)
    );
    let two = [
        gzip(&line.as_bytes()[..5_000]),
        gzip(&line.as_bytes()[5_000..]),
    ]
    .concat();
    for (name, bytes) in [
        ("line.json", line.as_bytes()),
        ("indented.json", indented.as_bytes()),
        ("missing.json", missing.as_bytes()),
        ("last.json", last.as_bytes()),
        ("first.json", first.as_bytes()),
        ("one-member.json.gz", &gzip(indented.as_bytes())),
        ("two-members.json.gz", &two),
        (
            "frame.json.zst",
            &zstd::encode_all(line.as_bytes(), 1).unwrap(),
        ),
    ] {
        assert_restored(&sandbox, folder.path(), name, bytes).await;
    }
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_with_nan_in_its_vector_is_rejected_over_rest() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, mut objects) = parts(&sandbox);
    let nan = [f32::NAN, 1.0, f32::INFINITY, 0.0, 0.5, -0.0, 2.0, 3.0]
        .map(f32::to_le_bytes)
        .concat();
    use base64::Engine as _;
    objects[100]["vector"] = json!({"f32": base64::engine::general_purpose::STANDARD.encode(nan)});
    let path = folder.path().join("nan.json");
    std::fs::write(
        &path,
        json!({"schema": schema, "objects": objects}).to_string(),
    )
    .unwrap();
    let session = session(&folder.path().join("state"));
    let back = restore(
        &session,
        &restore_request(&rest(&sandbox), &path, Some("Copy")),
    )
    .await
    .unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!(end, (3, 229, 1), "{back:?}");
    let mut expected = sandbox.store().dump("Article");
    let gone = expected.remove(100);
    assert!(sandbox.store().dump("Copy") == expected);
    let job = &list_jobs(&session.state).unwrap()[0];
    let rejects = folder
        .path()
        .join("state")
        .join("jobs")
        .join(job.id.as_str())
        .join("rejects.jsonl");
    let line = std::fs::read_to_string(&rejects).unwrap();
    assert!(
        line.contains(&gone.id.to_string()) && line.contains("NaN or infinity"),
        "{line}"
    );
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nan_and_infinity_keep_their_bits_over_grpc() {
    use base64::Engine as _;
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, mut objects) = parts(&sandbox);
    // Several kinds: with a sign, with a payload, and both infinities.
    let bits = [
        0x7fc0_0000u32,
        0xffc0_0001,
        0x7f80_0000,
        0xff80_0000,
        0x8000_0000,
        1,
    ];
    let bytes = bits.map(u32::to_le_bytes).concat();
    let bytes = base64::engine::general_purpose::STANDARD.encode([&bytes[..], &[0; 8]].concat());
    objects[100]["vector"] = json!({"f32": bytes});
    let path = folder.path().join("nan.json");
    let document = json!({"schema": schema, "objects": objects});
    std::fs::write(&path, document.to_string()).unwrap();
    let session = session(&folder.path().join("state"));
    let server = sandbox.connection();
    let request = restore_request(&server, &path, Some("Copy"));
    let back = restore(&session, &request).await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 230), "{back:?}");
    let stored = sandbox.store().dump("Copy");
    assert_eq!(stored[100].vector[..6], bits);
    let request = backup_request(&server, "Copy", &folder.path().join("out"));
    let archive = backup(&session, &request).await.unwrap().archive.unwrap();
    let request = restore_request(&server, &archive, Some("Again"));
    assert_eq!(restore(&session, &request).await.unwrap().exit_code, 0);
    assert!(sandbox.store().dump("Again") == stored);
    // The first object of each restore is sent over REST, to prove that both addresses lead to one server.
    assert_eq!(sandbox.count("POST", "/v1/batch"), 2);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_object_with_invalid_unicode_is_rejected_and_the_others_are_restored() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, mut objects) = parts(&sandbox);
    objects[100]["properties"]["title"] = json!("@");
    let document = json!({"schema": schema, "objects": objects}).to_string();
    // Half of a surrogate pair: a server would silently store something else.
    let document = document.replace("\"@\"", "\"\\ud800\"");
    let path = folder.path().join("half.json");
    std::fs::write(&path, document).unwrap();
    let mut expected = sandbox.store().dump("Article");
    expected.remove(100);
    for (name, server) in [
        ("OverGrpc", sandbox.connection()),
        ("OverRest", rest(&sandbox)),
    ] {
        let session = session(&folder.path().join(name));
        let back = restore(&session, &restore_request(&server, &path, Some(name))).await;
        let back = back.unwrap();
        let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
        assert_eq!(end, (3, 229, 1), "{name}: {back:?}");
        assert!(sandbox.store().dump(name) == expected, "{name}");
    }
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_object_nested_60_000_levels_deep_is_rejected_and_the_others_are_restored() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (mut schema, mut objects) = parts(&sandbox);
    let nested = json!([{"name": "a", "dataType": ["text"]}]);
    let deep = json!({"name": "deep", "dataType": ["object"], "nestedProperties": nested});
    schema["properties"].as_array_mut().unwrap().push(deep);
    objects[100]["properties"]["deep"] = json!("@");
    let document = json!({"schema": schema, "objects": objects}).to_string();
    let mut expected = sandbox.store().dump("Article");
    expected.remove(100);
    let lists = "[".repeat(60_000) + &"]".repeat(60_000);
    let members = "{\"a\":".repeat(60_000) + "1" + &"}".repeat(60_000);
    let listed = "[{\"a\":".repeat(60_000) + "1" + &"}]".repeat(60_000);
    for (kind, deep) in [("Objects", members), ("Lists", lists), ("Both", listed)] {
        let path = folder.path().join(format!("{kind}.json"));
        std::fs::write(&path, document.replace("\"@\"", &deep)).unwrap();
        let verdict = elysiactl::testing::archive::verify(&path).unwrap();
        assert_eq!(verdict.object_count, 230);
        for (way, server) in [("Grpc", sandbox.connection()), ("Rest", rest(&sandbox))] {
            let name = format!("{kind}{way}");
            let session = session(&folder.path().join(&name));
            let back = restore(&session, &restore_request(&server, &path, Some(&name))).await;
            let back = back.unwrap();
            let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
            assert_eq!(end, (3, 229, 1), "{name}: {back:?}");
            assert!(sandbox.store().dump(&name) == expected, "{name}");
            let rejected = rejects_in(&folder.path().join(&name));
            let reason = "property `deep` is nested 128 levels deep or more";
            assert_eq!(rejected[0]["reason"], reason, "{name}");
        }
    }
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_with_fewer_objects_than_it_declares_is_restored_with_a_warning() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, objects) = parts(&sandbox);
    let path = folder.path().join("short.json");
    let document = json!({"schema": schema, "objects": objects, "object_count": 231});
    std::fs::write(&path, document.to_string()).unwrap();
    let session = session(&folder.path().join("state"));
    let request = restore_request(&sandbox.connection(), &path, Some("Copy"));
    let back = restore(&session, &request).await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (3, 230), "{back:?}");
    assert!(back.notes[0].contains("says that it has 231"), "{back:?}");
    sandbox.stop().await;
}

/// Restores a document of the collection as `Copy`, after a change of its first objects.
async fn restored_changed(
    sandbox: &Sandbox,
    folder: &Path,
    change: impl Fn(usize, &mut Value),
) -> elysiactl::error::Result<elysiactl::api::Outcome> {
    let (schema, mut objects) = parts(sandbox);
    let numbered = objects.iter_mut().enumerate();
    numbered.for_each(|(number, object)| change(number, object));
    let path = folder.join("changed.json");
    // The definition comes last, so all objects are read before it.
    let document = format!("{{\"objects\":{},\"schema\":{schema}}}", json!(objects));
    std::fs::write(&path, document).unwrap();
    let session = session(&folder.join("state"));
    let request = restore_request(&sandbox.connection(), &path, Some("Copy"));
    restore(&session, &request).await
}

fn rejects(folder: &Path) -> Vec<Value> {
    rejects_in(&folder.join("state"))
}

fn rejects_in(state: &Path) -> Vec<Value> {
    let job = std::fs::read_dir(state.join("jobs")).unwrap().next();
    let file = job.unwrap().unwrap().path().join("rejects.jsonl");
    let text = std::fs::read_to_string(file).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_of_another_collection_are_rejected_and_the_others_are_restored() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let outcome = restored_changed(&sandbox, folder.path(), |number, object| match number {
        0..3 => object["class"] = json!("Other"),
        3 => object["class"] = json!(5),
        // An object without a class, or with the server's lower-case spelling of it, belongs to the collection.
        4 => object["class"] = json!(null),
        5 => object["class"] = json!("article"),
        _ => object["class"] = json!("Article"),
    });
    let back = outcome.await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!(end, (3, 226, 4), "{back:?}");
    let said =
        "not restored: 4 objects of other collections than `Article`: `Other` (3), others (1)";
    assert!(back.notes.iter().any(|note| note == said), "{back:?}");
    assert!(sandbox.store().dump("Copy") == sandbox.store().dump("Article")[4..]);
    let rejects = rejects(folder.path());
    let reason = "its class is `Other`, not `Article`";
    assert_eq!((rejects.len(), &rejects[0]["reason"]), (4, &json!(reason)));
    sandbox.stop().await;
}

/// Two collections in one file have the same ids: only the object of the other collection is rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_is_restored_although_another_collection_in_the_file_has_its_id() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (schema, mut objects) = parts(&sandbox);
    let mut twin = objects[7].clone();
    twin["class"] = json!("Other");
    twin["properties"]["title"] = json!("a stranger");
    objects.push(twin);
    let path = folder.path().join("two.json");
    let document = json!({"schema": schema, "objects": objects});
    std::fs::write(&path, document.to_string()).unwrap();
    let session = session(&folder.path().join("state"));
    let request = restore_request(&sandbox.connection(), &path, Some("Copy"));
    let back = restore(&session, &request).await.unwrap();
    assert_eq!((back.exit_code, back.tally.rejected), (3, 1), "{back:?}");
    assert!(sandbox.store().dump("Copy") == sandbox.store().dump("Article"));
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_without_any_object_of_its_collection_is_refused() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let other = |_: usize, object: &mut Value| object["class"] = json!("Other");
    let outcome = restored_changed(&sandbox, folder.path(), other).await;
    let error = outcome.unwrap_err();
    assert_eq!(error.kind(), elysiactl::error::Kind::Incompatible);
    let words = "no object belongs to collection `Article`; they belong to `Other` (230)";
    assert!(error.to_string().contains(words), "{error}");
    assert!(sandbox.store().definition("Copy").is_none());
    sandbox.stop().await;
}

/// Such objects cannot be stored in a collection with tenants, and must not be dropped silently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn objects_without_a_tenant_are_refused_in_a_collection_with_tenants() {
    let sandbox = sandbox_with("Article", 230).await;
    let folder = tempfile::tempdir().unwrap();
    let (mut schema, mut objects) = parts(&sandbox);
    schema["multiTenancyConfig"]["enabled"] = json!(true);
    for object in &mut objects[..200] {
        object["tenant"] = json!("a");
    }
    let path = folder.path().join("tenants.json");
    let document = json!({"schema": schema, "objects": objects});
    std::fs::write(&path, document.to_string()).unwrap();
    for (name, server) in [
        ("OverGrpc", sandbox.connection()),
        ("OverRest", rest(&sandbox)),
    ] {
        let session = session(&folder.path().join(name));
        let request = restore_request(&server, &path, Some(name));
        let back = restore(&session, &request).await.unwrap();
        let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
        assert_eq!(end, (3, 200, 30), "{name}: {back:?}");
    }
    sandbox.stop().await;
}
