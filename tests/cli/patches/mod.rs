//! A copy and a restore with `--schema-patch`: what the objects become, and what is refused before any write.

mod properties;
mod tenants;
mod vectors;

use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::program::{Ended, Exit, World};
use uuid::Uuid;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const OLLAMA: &str = "text2vec-ollama";
const COHERE: &str = "text2vec-cohere";

/// Each makes the collection `New` from `Old`: from the server, from our archive, and from another program's file.
const VERBS: [&str; 3] = [
    "col copy Old New",
    "col restore --from out --latest Old --name New",
    "col restore old.json --name New",
];

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn property(name: &str, kind: &str) -> Value {
    json!({"name": name, "dataType": [kind]})
}

fn plain_vector() -> Value {
    json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"})
}

fn write(world: &World, name: &str, content: &Value) {
    std::fs::write(world.at(name), content.to_string()).unwrap();
}

/// A server with the collection `Old`, its archive in `out`, and the file `old.json`. Objects without an id get 1, 2, …
fn world(mut schema: Value, mut objects: Value) -> World {
    let world = World::new(Settings {
        modules: vec![OLLAMA.to_owned(), COHERE.to_owned()],
        ..Settings::default()
    });
    schema["class"] = json!("Old");
    for (number, object) in (1..).zip(objects.as_array_mut().unwrap()) {
        if object["id"].is_null() {
            object["id"] = json!(id(number).to_string());
        }
    }
    write(
        &world,
        "old.json",
        &json!({"schema": schema, "objects": objects}),
    );
    world.run("col restore old.json").succeeds();
    world.run("col backup Old -o out").succeeds();
    world
}

/// Runs a command with this patch, after it has deleted `New`.
#[track_caller]
fn patched(world: &World, words: &str, patch: &Value) -> Ended {
    support::send(world.sandbox.addr(), "DELETE", "/v1/schema/New", "");
    write(world, "patch.json", patch);
    world.run(&format!("{words} --schema-patch patch.json"))
}

/// Requires that the dry run and the real run end with this code and these words, and send no write.
#[track_caller]
fn refused(world: &World, words: &str, patch: &Value, code: Exit, said: &str) -> Ended {
    patched(world, &format!("{words} --dry-run"), patch)
        .exits(code)
        .assert_has(said);
    let before = world.writes();
    let ended = world
        .run(&format!("{words} --schema-patch patch.json"))
        .exits(code);
    ended.assert_has(said);
    assert_eq!(world.writes(), before);
    assert_eq!(world.unfinished(), None);
    ended
}

/// The patch that a hint prints after these words.
#[track_caller]
fn patch_after(ended: &Ended, words: &str) -> Value {
    let (_, rest) = ended.stderr.split_once(words).unwrap();
    let mut values = serde_json::Deserializer::from_str(rest).into_iter();
    values.next().unwrap().unwrap()
}

/// The values of a property in the order of the ids.
fn values(world: &World, collection: &str, name: &str) -> Value {
    let all = world.store().dump(collection).into_iter();
    all.map(|it| serde_json::from_str::<Value>(&it.properties).unwrap()[name].take())
        .collect()
}

/// The definition of a property of `New`; null if there is none.
fn defined(world: &World, name: &str) -> Value {
    let definition = world.store().definition("New").unwrap();
    let mut all = definition["properties"].as_array().unwrap().iter();
    all.find(|it| it["name"] == name)
        .cloned()
        .unwrap_or_default()
}

/// Writes an object of `Old`, as an application would.
fn put(address: std::net::SocketAddr, mut object: Value) {
    object["class"] = json!("Old");
    let reply = support::post(
        address,
        "/v1/batch/objects",
        &json!({"objects": [object]}).to_string(),
    );
    assert!(reply.contains("SUCCESS"), "{reply}");
}
