//! A server with archives, and a second one to restore them on.

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::schema::{check_line, schema};
use support::program::{Ended, World};

/// `Book` refers to `Author` and has an alias. `Shop` has an inactive tenant and switches tenants on by itself.
pub fn library(objects: usize) -> World {
    let world = World::new(Settings::default());
    let store = world.store();
    store.fill("Author", objects, 4, 1);
    let mut book = sample_definition("Book");
    let reference = json!({"name": "by", "dataType": ["Author"]});
    book["properties"].as_array_mut().unwrap().push(reference);
    store.create(&book).unwrap();
    let book = |at: usize| {
        let beacon = format!("weaviate://localhost/Author/{}", sample_id("Author", 1, at));
        json!({"class": "Book", "properties": {"by": [{"beacon": beacon}]}, "vector": [1, at]})
    };
    insert(&world, (0..objects).map(book));
    store.add_alias("Current", "Book");
    let mut shop = sample_definition("Shop");
    shop["multiTenancyConfig"] = json!({"enabled": true, "autoTenantActivation": true});
    store.create(&shop).unwrap();
    for tenant in ["warm", "cold"] {
        store.add_tenant("Shop", tenant, Activity::Hot);
    }
    store.fill("Shop", 2 * objects, 4, 2);
    store.set_activity("Shop", "cold", Activity::Cold);
    back_up(&world);
    world
}

pub fn back_up(world: &World) {
    world
        .run("col backup --all --activate-tenants -o out")
        .succeeds();
}

#[track_caller]
pub fn insert(world: &World, objects: impl Iterator<Item = Value>) {
    let body = json!({"objects": objects.collect::<Vec<_>>()}).to_string();
    let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
    assert!(
        reply.contains("SUCCESS") && !reply.contains("FAILED"),
        "{reply}"
    );
}

/// An empty server, and the command that drills the archives of `source` on it.
pub fn spare(source: &World) -> (World, String) {
    let words = format!("backups drill --from {}", source.at("out"));
    (World::over(Settings::default(), Store::new()), words)
}

/// The lines of this type. All lines must be as the schema describes them.
#[track_caller]
pub fn lines(ended: &Ended, kind: &str) -> Vec<Value> {
    let mut lines = ended.json();
    let schema = schema();
    lines.iter().for_each(|line| check_line(&schema, line));
    lines.retain(|line| line["type"] == kind);
    lines
}

#[track_caller]
pub fn assert_clean(world: &World) {
    assert_eq!(world.store().collections(), [""; 0]);
    assert_eq!(world.store().aliases().len(), 0);
    assert_eq!(world.unfinished(), None);
}
