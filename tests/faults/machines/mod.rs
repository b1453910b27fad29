//! Jobs that lose their machine, and jobs on many machines: `--checkpoint` and `--partition` through the real program.

#![allow(clippy::print_stdout, reason = "the number of points is the result")]

mod bad_input;
mod checkpoints;
mod inactive_tenants;
mod late_processes;
mod many_collections;
mod partitions;
mod site;

use elysiactl::sandbox::{Activity, Dumped, Object, Settings, Store, sample_definition};
use serde_json::{Value, json};
use support::program::{Ended, World};
use support::sample::points;

const ARTICLE: &str = "Article";

/// `Article` with three tenants, of which `b` is inactive, and a reference in every fourth object.
fn shop(objects: usize) -> World {
    let store = Store::new();
    let mut definition = sample_definition(ARTICLE);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    let reference = json!({"name": "next", "dataType": [ARTICLE]});
    definition["properties"]
        .as_array_mut()
        .unwrap()
        .push(reference);
    store.create(&definition).unwrap();
    for tenant in ["a", "b", "c"] {
        store.add_tenant(ARTICLE, tenant, Activity::Hot);
    }
    store.fill(ARTICLE, objects, 4, 1);
    let all = store.dump(ARTICLE);
    for one in all.iter().step_by(4) {
        let last = all.iter().rfind(|it| it.tenant == one.tenant).unwrap().id;
        let beacon = format!("weaviate://localhost/{ARTICLE}/{last}");
        let link = json!([{"beacon": beacon, "href": format!("/v1/objects/{ARTICLE}/{last}")}]);
        set_property(&store, one, "next", link);
    }
    store.set_activity(ARTICLE, "b", Activity::Cold);
    World::over(Settings::default(), store)
}

/// Writes an object again, with an update time that lies a little further in the past.
fn set_property(store: &Store, old: &Dumped, name: &str, value: Value) {
    let mut object: Object = (*store.object(ARTICLE, &old.tenant, old.id).unwrap()).clone();
    let mut properties: Value = serde_json::from_str(&object.properties).unwrap();
    properties[name] = value;
    object.properties = properties.to_string().into();
    object.updated -= 7;
    store.put(ARTICLE, &old.tenant, old.id, Some(object));
}

/// The lines of this type in the JSON output.
fn lines(ended: &Ended, of_type: &str) -> Vec<Value> {
    let mut all = ended.json();
    all.retain(|it| it["type"] == of_type);
    all
}

/// The first command in backticks that a message has printed, without the name of the program.
#[track_caller]
fn printed(ended: &Ended, start: &str) -> String {
    let mut spans = ended.stderr.split('`');
    let found = spans.find_map(|span| {
        span.strip_prefix("elysiactl ")
            .filter(|it| it.starts_with(start))
    });
    found
        .unwrap_or_else(|| panic!("no `{start}` in {ended:#?}"))
        .to_owned()
}
