//! Resumes the restore of collections that refer to each other from every moment: in the first pass, in the second pass,
//! and between them. No reference may be missing or duplicated.
#![allow(
    clippy::print_stdout,
    reason = "the number of crash points is the result"
)]

use std::path::PathBuf;
use std::sync::Arc;

use elysiactl::api::{Codec, Format};
use elysiactl::sandbox::{Dumped, Sandbox, sample_id};
use elysiactl::testing::journal::StoreKind;
use serde_json::{Value, json};

use crate::crash::camera::sample;
use crate::crash::pictures::check_batches;
use crate::crash::scene::{Deed, Ear, Scene, empty_server};
use support::api::{backup, restore_group};
use support::memory_folder;

const ARTICLES: usize = 12;
const AUTHORS: usize = 6;
const TOPICS: usize = 2;
/// Of each tenant.
const NOTES: usize = 2;
const TENANTS: [&str; 2] = ["blue", "red"];
const OBJECTS: usize = ARTICLES + AUTHORS + TOPICS + NOTES * TENANTS.len();
/// In the order of their archives: the first one refers to the last one, which refers to none.
const COLLECTIONS: [&str; 4] = ["Article", "Author", "Note", "Topic"];
/// The minimum number of pictures of each clean run.
const LEAST_PICTURES: usize = 80;

struct Api(reqwest::Client, String);

impl Api {
    async fn send(&self, method: reqwest::Method, path: &str, body: Value) {
        let url = format!("{}/v1/{path}", self.1);
        let request = self.0.request(method, url);
        let request = request.header("content-type", "application/json");
        let reply = request.body(body.to_string()).send().await.unwrap();
        let status = reply.status();
        assert!(
            status.is_success(),
            "{path}: {}",
            reply.text().await.unwrap()
        );
    }

    async fn set(&self, collection: &str, at: usize, property: &str, targets: &[(&str, usize)]) {
        let id = sample_id(collection, 1, at);
        let path = format!("objects/{collection}/{id}/references/{property}");
        let beacon = |(name, at): &(&str, usize)| {
            let id = sample_id(name, 1, *at);
            json!({"beacon": format!("weaviate://localhost/{name}/{id}")})
        };
        let list: Vec<Value> = targets.iter().map(beacon).collect();
        self.send(reqwest::Method::PUT, &path, list.into()).await;
    }
}

/// Articles and authors that refer to each other, to themselves, twice to the same object, and to no object; notes of
/// tenants that refer to topics, which have neither tenants nor references.
async fn server() -> Sandbox {
    let sandbox = empty_server().await;
    let store = sandbox.store();
    store.fill("Article", ARTICLES, 8, 1);
    store.fill("Author", AUTHORS, 8, 1);
    store.fill("Topic", TOPICS, 8, 1);
    // Another test in this program may have installed the provider already.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let api = Api(http, sandbox.url());
    for (collection, name, targets) in [
        ("Article", "writtenBy", json!(["Author", "Article"])),
        ("Article", "next", json!(["Article"])),
        ("Article", "about", json!(["Topic"])),
        ("Author", "wrote", json!(["Article"])),
    ] {
        let property = json!({"name": name, "dataType": targets});
        let path = format!("schema/{collection}/properties");
        api.send(reqwest::Method::POST, &path, property).await;
    }
    for at in 0..ARTICLES {
        let author = ("Author", at % AUTHORS);
        let by = [author, ("Article", 0), author];
        api.set("Article", at, "writtenBy", &by[..1 + at % 3]).await;
        api.set("Article", at, "about", &[("Topic", at % TOPICS)])
            .await;
        if at % 2 == 0 {
            let next = ("Article", (at + 1) % ARTICLES);
            api.set("Article", at, "next", &[next]).await;
        }
    }
    for at in 0..AUTHORS {
        let wrote = [("Article", at), ("Article", at + AUTHORS)];
        api.set("Author", at, "wrote", &wrote[..at % 3]).await;
    }
    add_notes(&api).await;
    sandbox
}

async fn add_notes(api: &Api) {
    let properties =
        json!([{"name": "about", "dataType": ["Topic"]}, {"name": "text", "dataType": ["text"]}]);
    let definition = json!({"class": "Note", "vectorizer": "none", "properties": properties,
        "multiTenancyConfig": {"enabled": true}});
    api.send(reqwest::Method::POST, "schema", definition).await;
    let tenants: Vec<Value> = TENANTS.iter().map(|name| json!({"name": name})).collect();
    let path = "schema/Note/tenants";
    api.send(reqwest::Method::POST, path, tenants.into()).await;
    let note = |tenant: &str, at: usize| {
        let topic = sample_id("Topic", 1, at % TOPICS);
        let about = json!([{"beacon": format!("weaviate://localhost/Topic/{topic}")}]);
        let id = sample_id("Note", 1, at);
        json!({"class": "Note", "tenant": tenant, "id": id, "properties": {"about": about, "text": tenant}})
    };
    let notes = TENANTS.iter();
    let notes = notes.flat_map(|tenant| (0..NOTES).map(move |at| note(tenant, at)));
    let body = json!({"objects": notes.collect::<Vec<Value>>()});
    api.send(reqwest::Method::POST, "batch/objects", body).await;
}

fn dump(sandbox: &Sandbox) -> [Vec<Dumped>; 4] {
    COLLECTIONS.map(|name| sandbox.store().dump(name))
}

/// Creates one archive of each collection.
async fn archives(sandbox: &Sandbox, folder: &std::path::Path) -> Vec<PathBuf> {
    let mut archives = Vec::new();
    for name in COLLECTIONS {
        let session = support::session(&folder.join("state"));
        let mut request = support::backup_request(&sandbox.connection(), name, folder);
        request.format = Format::Json;
        request.codec = Codec::Zstd;
        let outcome = backup(&session, &request).await.unwrap();
        assert_eq!(outcome.exit_code, 0, "{outcome:?}");
        archives.push(outcome.archive.unwrap());
    }
    archives
}

async fn groups_end_alike(store: StoreKind, workers: u32) {
    let folder = memory_folder();
    let source = server().await;
    let archives = archives(&source, folder.path()).await;
    let end = dump(&source);
    assert!(
        end[0][0].properties.contains("weaviate://"),
        "{:?}",
        end[0][0]
    );

    let scene = Scene::new(Deed::Group(archives), store, workers).in_batches_of(5);
    let sandbox = empty_server().await;
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    let outcome = outcome.unwrap();
    assert_eq!(outcome.exit_code, 0, "{outcome:?}");
    assert!(dump(&sandbox) == end, "the clean run differs");
    let mut sound = 0;
    for (number, picture) in sample(&pictures) {
        let moment = format!("picture {number}, {}", picture.moment);
        let sandbox = scene.put_back(picture).await;
        let ear = Arc::new(Ear::default());
        let outcome = scene.run(&sandbox.connection(), ear.clone()).await;
        let outcome = outcome.unwrap_or_else(|error| panic!("{moment}: {error}"));
        let found = (outcome.exit_code, outcome.tally.accepted as usize);
        assert_eq!(found, (0, OBJECTS), "{moment}: {outcome:?}");
        assert!(dump(&sandbox) == end, "{moment}: the collections differ");
        for name in COLLECTIONS {
            support::assert_findable(sandbox.store(), name, &moment);
        }
        check_batches(&scene, picture, &ear, &moment);
        for job in scene.jobs() {
            assert!(!job.is_running && job.state.unwrap().is_done, "{moment}");
        }
        sound += 1;
    }
    println!(
        "restore of four collections with references, {workers} lanes, {store} store: {sound} of {} crash points",
        pictures.len()
    );
    assert!(pictures.len() >= LEAST_PICTURES, "{}", pictures.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_group_with_references_has_the_same_result_with_the_file_store() {
    groups_end_alike(StoreKind::File, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_group_with_references_and_four_lanes_has_the_same_result_with_sled() {
    groups_end_alike(StoreKind::Sled, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_group_under_new_names_equals_its_archives() {
    let folder = memory_folder();
    let server = server().await;
    let archives = archives(&server, folder.path()).await;
    let renamed = |(archive, name): (&PathBuf, &String)| {
        let mut request = support::restore_request(&server.connection(), archive, Some(name));
        request.verify = true;
        request
    };
    let names = COLLECTIONS.map(|name| format!("{name}Copy"));
    let requests: Vec<_> = archives.iter().zip(&names).map(renamed).collect();
    let session = support::session(&folder.path().join("renamed"));
    let outcome = restore_group(&session, &requests).await.unwrap();
    assert_eq!(outcome.exit_code, 0, "{outcome:?}");
    for name in &names {
        let objects = server.store().dump(name);
        let leads_back = |text: &str| {
            let mut old = COLLECTIONS.iter().map(|name| format!("/{name}/"));
            old.any(|name| text.contains(&name))
        };
        assert!(
            !objects.iter().any(|object| leads_back(&object.properties)),
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_group_that_moves_has_the_same_result_from_every_moment() {
    let sandbox = server().await;
    let end = dump(&sandbox);
    let scene = Scene::new(Deed::GroupMigration(&COLLECTIONS), StoreKind::File, 4);
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    let numbers = support::sample::one_in(60, 0..pictures.len());
    let chosen = Vec::from_iter(numbers.map(|it| &pictures[it]));
    for picture in &chosen {
        let sandbox = scene.put_back(picture).await;
        let moment = &picture.moment;
        let outcome = scene.run_silently(&sandbox.connection()).await;
        let outcome = outcome.unwrap_or_else(|error| panic!("{moment}: {error}"));
        assert_eq!(outcome.exit_code, 0, "{moment}: {outcome:?}");
        for (name, mut objects) in COLLECTIONS.into_iter().zip(end.clone()) {
            for (object, to) in (0..objects.len()).flat_map(|at| COLLECTIONS.map(|to| (at, to))) {
                let text = &mut objects[object].properties;
                *text = text.replace(&format!("/{to}/"), &format!("/{to}Copy/"));
            }
            let store = sandbox.store();
            let copy = format!("{name}Copy");
            assert!(store.dump(&copy) == objects, "{moment}: {copy} differs");
            support::assert_findable(store, &copy, moment);
            assert_eq!(store.aliases()[&format!("{name}Current")], copy);
            assert!(store.read_only_shards(name).is_empty(), "{moment}");
        }
    }
    println!(
        "move of four collections with references: {} of {} crash points",
        chosen.len(),
        pictures.len()
    );
    assert!(pictures.len() >= LEAST_PICTURES);
}
