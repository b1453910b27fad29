//! A power cut of the server undoes confirmed writes. A job names these objects, and leaves out what applications edit.

use std::ops::RangeInclusive;
use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Object, Rule, Settings, Store, When};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

use super::{fail_always, hold_election};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const APPEND: (&str, &str) = ("POST", "/v1/batch/references");
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const NODES: (&str, &str) = ("GET", "/v1/cluster/statistics");
const LOST: &str = "the server has lost confirmed writes in a restart: 4 objects";
const COMPARISON: &str = "comparing objects of";
/// The objects of the first batch whose writes the power cut undoes.
const UNDONE: RangeInclusive<u128> = 3..=6;
/// An object of the first batch that an application edits.
const EDITED: u128 = 8;

/// `Doc` with 30 objects, and the command that writes it to `Copy`.
struct Scene {
    world: World,
    tenant: &'static str,
    words: String,
}

/// Creates a collection with 30 objects in each of the `tenants`. They refer to each other if it `has_references`.
fn create(world: &World, class: &str, tenants: &[&str], title: &str, has_references: bool) {
    let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
    properties.extend(has_references.then(|| json!({"name": "next", "dataType": [class]})));
    let tenancy = json!({"enabled": tenants != [""]});
    let schema = json!({"class": class, "vectorizer": "none", "properties": properties, "multiTenancyConfig": tenancy});
    let reply = support::post(world.sandbox.addr(), "/v1/schema", &schema.to_string());
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    for tenant in tenants {
        if !tenant.is_empty() {
            world.store().add_tenant(class, tenant, Activity::Hot);
        }
        // The first object is written twice, so that it exists before it refers to itself.
        for (step, id) in [1].into_iter().chain(1..=30).enumerate() {
            let mut properties = json!({"title": title});
            if has_references && step > 0 {
                let beacon = format!("weaviate://localhost/{class}/{}", Uuid::from_u128(1));
                properties["next"] = json!([{"beacon": beacon}]);
            }
            let object = json!({"class": class, "tenant": tenant, "id": Uuid::from_u128(id), "vector": [1, id], "properties": properties});
            let body = json!({"objects": [object]}).to_string();
            let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
            assert!(reply.contains("SUCCESS"), "{reply}");
        }
    }
    world.store().advance_clock(Duration::from_mins(10));
}

/// Changes an object of `Copy` without a request.
fn change(store: &Store, tenant: &str, id: u128, edit: impl FnOnce(&mut Object, &mut Value)) {
    let id = Uuid::from_u128(id);
    let mut object = Object::clone(&store.object("Copy", tenant, id).unwrap());
    let mut properties: Value = serde_json::from_str(&object.properties).unwrap();
    edit(&mut object, &mut properties);
    object.properties = properties.to_string().into();
    store.put("Copy", tenant, id, Some(object));
}

fn remove_references(properties: &mut Value) {
    properties.as_object_mut().unwrap().remove("next").unwrap();
}

/// Takes the [`UNDONE`] objects back to the time before their references, and restarts the server.
fn lose_references(store: &Store, tenant: &str) {
    for id in UNDONE {
        change(store, tenant, id, |object, properties| {
            remove_references(properties);
            object.updated = object.created;
        });
    }
    store.crash(1);
}

/// Edits of an application: a new title, the deletion of a list, and a batch that replaces an object without its list.
fn edit_as_application(store: &Store, tenant: &str) {
    let later = Duration::from_mins(1);
    store.advance_clock(later);
    let later = later.as_millis() as i64;
    change(store, tenant, EDITED, |object, properties| {
        properties["title"] = "edited".into();
        object.updated += later;
    });
    for (id, is_replaced) in [(EDITED + 1, false), (EDITED + 2, true)] {
        change(store, tenant, id, |object, properties| {
            properties.as_object_mut().unwrap().remove("next");
            object.updated += later;
            if is_replaced {
                object.created = object.updated;
            }
        });
    }
}

impl Scene {
    /// A job that writes references. `words` are `restore` or `copy`, with further flags.
    fn with_references(words: &str, tenants: &[&'static str]) -> Self {
        Scene::over(Store::new(), words, tenants, true)
    }

    /// A job that overwrites every object of `Copy`.
    fn with_overwrites(words: &str) -> Self {
        let scene = Scene::over(Store::new(), &format!("{words} --force"), &[""], false);
        create(&scene.world, "Copy", &[""], "bad", false);
        scene
    }

    fn over(store: Store, words: &str, tenants: &[&'static str], has_references: bool) -> Self {
        let world = World::over(Settings::default(), store).over_rest();
        create(&world, "Doc", tenants, "good", has_references);
        let (verb, flags) = words.split_once(' ').unwrap_or((words, ""));
        let ends = match verb {
            "restore" => {
                let archive = world.run("col backup Doc -o out").path();
                format!("{} --name", archive.display())
            }
            _ => "Doc".to_owned(),
        };
        Scene {
            words: format!(
                "col {verb} {ends} Copy {flags} --batch-size 10 --workers 1 --resume -v"
            ),
            tenant: tenants[0],
            world,
        }
    }

    fn at(
        &self,
        number: u64,
        request: (&str, &str),
        action: impl FnOnce(&Store, &str) + Send + 'static,
    ) {
        let store = self.world.store().clone();
        let tenant = self.tenant;
        self.world
            .at_request(number, request, move || action(&store, tenant));
    }

    /// Returns an action that brings back the [`UNDONE`] objects as they are now, and restarts the server.
    fn power_cut(&self) -> impl FnOnce(&Store, &str) + Send + use<> {
        let ids = UNDONE.map(Uuid::from_u128);
        let store = self.world.store();
        let old = Vec::from_iter(ids.map(|id| (id, store.object("Copy", "", id).unwrap())));
        move |store: &Store, tenant: &str| {
            for (id, object) in old {
                store.put("Copy", tenant, id, Some(Object::clone(&object)));
            }
            store.crash(1);
        }
    }

    fn run(&self) -> Ended {
        self.world.run(&self.words)
    }

    /// Requires exit code 13 for the [`UNDONE`] objects, and runs the command that the job has printed.
    #[track_caller]
    fn fail_and_repair(&self) -> Ended {
        let ended = self.run().exits(Exit::Difference);
        ended.assert_has_words(LOST);
        let words = ended.words();
        let (_, rest) = words.split_once("again, run `elysiactl ").unwrap();
        let (command, _) = rest.split_once('`').unwrap();
        self.world.run(&format!("{command} --force")).succeeds();
        ended
    }

    /// The objects of `Copy` that differ from those of `Doc`, each as its tenant and its number.
    fn differing(&self) -> Vec<(String, u128)> {
        let [source, target] = ["Doc", "Copy"].map(|it| self.world.store().dump(it));
        assert_eq!(source.len(), target.len());
        let pairs = source.into_iter().zip(target);
        pairs
            .filter(|(one, two)| one.properties.replace("/Doc/", "/Copy/") != two.properties)
            .map(|(_, two)| (two.tenant, two.id.as_u128()))
            .collect()
    }
}

fn edited(tenant: &str, ids: RangeInclusive<u128>) -> Vec<(String, u128)> {
    ids.map(|id| (tenant.to_owned(), id)).collect()
}

#[test]
fn lost_references_are_named_and_the_command_spares_the_edits_of_applications() {
    for verb in ["restore", "copy"] {
        let scene = Scene::with_references(verb, &[""]);
        scene.at(3, APPEND, lose_references);
        scene.at(3, APPEND, edit_as_application);
        let ended = scene.fail_and_repair();
        ended.assert_has_words("has changed the references of 2 objects more");
        assert_eq!(scene.differing(), edited("", EDITED..=EDITED + 2), "{verb}");
    }
}

#[test]
#[ignore = "thorough"]
fn lost_overwrites_are_named_and_the_command_spares_the_edits_of_applications() {
    for words in ["restore --merge", "restore --replace", "copy --merge"] {
        // The second moment is during the check of the indexes.
        for (number, request) in [(3, BATCH), (1, FLUSH)] {
            let scene = Scene::with_overwrites(words);
            scene.at(number, request, scene.power_cut());
            scene.at(number, request, edit_as_application);
            scene.fail_and_repair();
            assert_eq!(scene.differing(), edited("", EDITED..=EDITED), "{words}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_command_spares_the_same_ids_in_another_tenant() {
    let scene = Scene::with_references("restore", &["a", "b"]);
    scene.at(1, FLUSH, lose_references);
    scene.at(1, FLUSH, |store, _| {
        change(store, "b", *UNDONE.start(), |object, properties| {
            properties["title"] = "edited".into();
            object.updated += 1;
        });
    });
    scene.fail_and_repair();
    assert_eq!(scene.differing(), [("b".to_owned(), *UNDONE.start())]);
}

#[test]
#[ignore = "thorough"]
fn a_power_cut_between_two_attempts_is_noticed() {
    for shows_nodes in [true, false] {
        let scene = Scene::with_overwrites("restore --merge");
        let cut = scene.power_cut();
        let hide_nodes = || {
            if !shows_nodes {
                fail_always(&scene.world, NODES, 403);
            }
        };
        hide_nodes();
        scene
            .world
            .run_killed(&scene.words, 3, BATCH, Moment::Before);
        cut(scene.world.store(), "");
        hide_nodes();
        scene.fail_and_repair();
        assert_eq!(scene.differing(), []);
    }
}

#[test]
#[ignore = "thorough"]
fn lost_references_move_no_alias() {
    for words in [
        "restore --switch-alias Live --force",
        "copy --switch-alias Live --force",
        "copy --switch-alias Live --block-writes --force",
    ] {
        let scene = Scene::with_references(words, &[""]);
        scene.world.store().add_alias("Live", "Doc");
        scene.at(3, APPEND, lose_references);
        scene.run().exits(Exit::Difference).assert_has_words(LOST);
        assert_eq!(scene.world.store().aliases()["Live"], "Doc", "{words}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_first_sync_copies_the_lost_references_again() {
    let mut scene = Scene::with_references("copy --sync", &[""]);
    scene.words = scene.words.replace(" --resume", "");
    scene.at(3, APPEND, lose_references);
    scene.run().succeeds();
    assert_eq!(scene.differing(), []);
    scene.run().succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_edits_of_applications_are_no_difference_after_a_restart() {
    for (scene, request) in [
        (Scene::with_references("restore", &[""]), APPEND),
        (Scene::with_references("copy", &[""]), APPEND),
        (Scene::with_overwrites("restore --merge"), BATCH),
        (Scene::with_overwrites("copy --merge"), BATCH),
    ] {
        scene.at(3, request, edit_as_application);
        scene.at(3, request, |store, _| store.crash(1));
        scene.run().succeeds().assert_has(COMPARISON);
        assert!(scene.differing().contains(&(String::new(), EDITED)));
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_compares_nothing_without_a_restart() {
    for case in ["calm", "resume", "lost link", "election"] {
        let nodes = if case == "election" { 3 } else { 1 };
        let scene = Scene::over(Store::cluster(nodes), "restore", &[""], true);
        let world = &scene.world;
        match case {
            "resume" => drop(world.run_killed(&scene.words, 2, APPEND, Moment::Before)),
            "lost link" => {
                let cut = Rule::new(BATCH.0, BATCH.1, When::Nth(2..=2), Fault::ResetBefore);
                world.sandbox.faults().add(cut);
            }
            "election" => hold_election(world, 2, BATCH),
            _ => {}
        }
        let ended = scene.run().succeeds();
        assert!(!ended.has(COMPARISON), "{case}: {ended:#?}");
        assert_eq!(scene.differing(), []);
    }
}
