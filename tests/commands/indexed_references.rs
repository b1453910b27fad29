//! A collection that indexes null states or times gets each object once, with its references. A list with a missing
//! target never leaves its filters wrong with exit code 0.

use std::time::Duration;

use elysiactl::sandbox::{Activity, ObjectFault, Settings, Store};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const REPLACE: (&str, &str) = ("PUT", "/v1/objects/");
const APPEND: (&str, &str) = ("POST", "/v1/batch/references");
const SMALL: &str = "--workers 1 --batch-size 2";
const WRITERS: [u128; 3] = [101, 102, 103];
const BOOKS: u128 = 6;
const NEW_WRITER: u128 = 104;
const OUTDATED: &str = "of `Book` got a reference to a missing object";

/// A source on which each `Book` but the last refers to two objects of `Writer`, and an empty server for the targets.
struct Scene {
    source: World,
    target: World,
    tenants: Vec<String>,
}

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn beacons(class: &str, targets: &[u128]) -> Value {
    let beacon = |it: &u128| json!({"beacon": format!("weaviate://localhost/{class}/{}", id(*it))});
    targets.iter().map(beacon).collect()
}

fn write(world: &World, class: &str, tenant: &str, number: u128, properties: Value) {
    let object = json!({"class": class, "tenant": tenant, "id": id(number), "properties": properties, "vector": [1, number]});
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(world.sandbox.addr(), WRITE.1, &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
}

impl Scene {
    fn new() -> Self {
        Scene::with(json!({"indexTimestamps": true}), 0)
    }

    /// Both collections have these `indexes`, and this number of `tenants` with the same objects.
    fn with(indexes: Value, tenants: usize) -> Self {
        let names = (0..tenants).map(|number| format!("t{number}"));
        let scene = Scene {
            source: World::new(Settings::default()),
            target: World::new(Settings::default()),
            tenants: names.chain((tenants == 0).then(String::new)).collect(),
        };
        let store = scene.source.store();
        let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
        for class in ["Writer", "Book"] {
            let schema = json!({"class": class, "vectorizer": "none", "properties": properties,
                "invertedIndexConfig": indexes, "multiTenancyConfig": {"enabled": tenants > 0}});
            store.create(&schema).unwrap();
            for tenant in &scene.tenants[..tenants] {
                store.add_tenant(class, tenant, Activity::Hot);
            }
            properties.push(json!({"name": "by", "dataType": ["Writer"]}));
        }
        for writer in WRITERS {
            scene.write("Writer", writer, json!({"title": "writer"}));
        }
        for book in 1..BOOKS {
            // Only the first three books refer to the first writer.
            let first = if book <= 3 { 101 } else { 102 };
            scene.write_book(book, &[first, 103]);
        }
        scene.write("Book", BOOKS, json!({"title": "anonymous"}));
        scene
    }

    fn write(&self, class: &str, number: u128, properties: Value) {
        for tenant in &self.tenants {
            write(&self.source, class, tenant, number, properties.clone());
        }
    }

    fn write_book(&self, number: u128, writers: &[u128]) {
        let by = beacons("Writer", writers);
        self.write("Book", number, json!({"title": "book", "by": by}));
    }

    fn add_reference(&self, from: &str, name: &str, to: &str) {
        let property = json!({"name": name, "dataType": [to]}).to_string();
        let path = format!("/v1/schema/{from}/properties");
        let reply = support::post(self.source.sandbox.addr(), &path, &property);
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    }

    /// Deletes the writer to which three books refer.
    fn with_dead_references(self) -> Self {
        for tenant in &self.tenants {
            self.source.store().put("Writer", tenant, id(101), None);
        }
        self
    }

    fn pass_time(&self) {
        for world in [&self.source, &self.target] {
            world.store().advance_clock(Duration::from_mins(10));
        }
    }

    /// Backs the source up, and returns the command that restores these collections.
    fn restore(&self, names: &str) -> String {
        self.pass_time();
        let backup = "col backup Book Writer -o out --activate-tenants";
        self.source.run(backup).succeeds();
        let from = self.source.at("out");
        format!("col restore --from {from} --latest {names} {SMALL}")
    }

    fn copy(&self, names: &str) -> String {
        self.pass_time();
        let from = &self.source.sandbox;
        let to = &self.target.sandbox;
        format!(
            "col copy {names} --url {} --grpc-url {} --to {} --target-grpc-url {} {SMALL}",
            from.url(),
            from.grpc_url(),
            to.url(),
            to.grpc_url()
        )
    }

    fn run(&self, words: &str) -> Ended {
        self.target.run(words)
    }

    fn count(&self, (method, path): (&str, &str)) -> usize {
        self.target.sandbox.count(method, path)
    }

    #[track_caller]
    fn assert_exact(&self) {
        for class in ["Book", "Writer"] {
            let expected = self.source.store().dump(class);
            assert_eq!(self.target.store().dump(class), expected);
        }
    }

    /// Checks that the target equals the source, and that only this number of lists was written apart from its object.
    #[track_caller]
    fn assert_exact_with_replaced_lists(&self, lists: usize) {
        self.assert_exact();
        assert_eq!((self.count(REPLACE), self.count(APPEND)), (lists, 0));
        assert_eq!(self.count(("PATCH", "/v1/objects/")), 0);
    }
}

#[test]
fn a_restore_writes_each_object_once_after_its_targets() {
    let scene = Scene::new();
    let restore = scene.restore("Book Writer");
    scene.run(&format!("{restore} --verify")).succeeds();
    scene.assert_exact_with_replaced_lists(0);
}

#[test]
fn a_copy_writes_each_object_once_after_its_targets() {
    let scene = Scene::with(json!({"indexNullState": true}), 0);
    scene.run(&scene.copy("Book Writer")).succeeds();
    scene.assert_exact_with_replaced_lists(0);
}

#[test]
#[ignore = "thorough"]
fn inactive_tenants_get_each_object_once_and_end_inactive() {
    for is_copy in [false, true] {
        let scene = Scene::with(json!({"indexTimestamps": true}), 12);
        for class in ["Book", "Writer"] {
            for tenant in &scene.tenants {
                let source = scene.source.store();
                source.set_activity(class, tenant, Activity::Cold);
            }
        }
        let words = if is_copy {
            scene.copy("Book Writer --activate-tenants")
        } else {
            scene.restore("Book Writer")
        };
        scene.run(&words).succeeds();
        scene.assert_exact_with_replaced_lists(0);
        for class in ["Book", "Writer"] {
            let expected = scene.source.store().tenants(class);
            assert_eq!(scene.target.store().tenants(class), expected);
        }
    }
}

#[test]
fn other_collections_get_their_references_by_an_append() {
    let scene = Scene::with(json!({}), 0);
    scene.run(&scene.restore("Book Writer")).succeeds();
    scene.assert_exact();
    assert_eq!((scene.count(REPLACE), scene.count(APPEND)), (0, 3));
}

#[test]
fn only_an_object_that_refers_to_its_own_collection_gets_its_lists_later() {
    let scene = Scene::new();
    scene.add_reference("Book", "sequel", "Book");
    scene.write("Book", 0, json!({"sequel": beacons("Book", &[BOOKS])}));
    scene.run(&scene.restore("Book Writer")).succeeds();
    scene.assert_exact_with_replaced_lists(1);
}

#[test]
fn a_circle_gets_its_lists_later() {
    let scene = Scene::new();
    scene.add_reference("Writer", "wrote", "Book");
    scene.write("Writer", 101, json!({"wrote": beacons("Book", &[1])}));
    scene.run(&scene.restore("Book Writer")).succeeds();
    scene.assert_exact_with_replaced_lists(6);
}

#[test]
fn an_object_of_an_application_is_kept_with_its_references() {
    let scene = Scene::new();
    let restore = scene.restore("Book Writer --verify --transport rest");
    // The third write has the first two books.
    let running = scene.target.start_held(&restore, 3, WRITE);
    let own = json!({"title": "own", "by": beacons("Writer", &[102])});
    write(&scene.target, "Book", "", 3, own);
    scene.target.sandbox.faults().release();

    running.wait().succeeds().assert_has_words("1 kept");
    let kept = scene.target.store().object("Book", "", id(3)).unwrap();
    assert!(kept.properties.contains("own") && kept.properties.contains(&id(102).to_string()));
    assert_eq!(scene.count(REPLACE), 0);
}

#[test]
#[ignore = "thorough"]
fn a_job_that_is_killed_in_its_first_pass_ends_exact_without_a_later_list() {
    for is_copy in [false, true] {
        for number in [2, 5] {
            let scene = Scene::new();
            let words = if is_copy {
                scene.copy("Book Writer --resume")
            } else {
                scene.restore("Book Writer --resume")
            };
            let target = &scene.target;
            target.run_killed(&words, number, WRITE, Moment::After);
            scene.run(&words).succeeds();
            scene.assert_exact();
            assert_eq!(scene.count(REPLACE), 0);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_is_refused_for_a_missing_target_is_not_read_back() {
    let scene = Scene::new().with_dead_references();
    let words = scene.restore("Book Writer --resume --transport rest");
    // The first list is replaced when the first pass has ended.
    scene.target.run_killed(&words, 1, REPLACE, Moment::Before);
    let second_book = format!("/v1/objects/Book/{}", id(2));
    assert_eq!(scene.count(("GET", &second_book)), 0);
}

#[test]
#[ignore = "thorough"]
fn references_into_a_deleted_tenant_cost_no_more_writes_than_other_dead_ones() {
    let writes = [false, true].map(|is_tenant_deleted| {
        let scene = Scene::with(json!({"indexNullState": true}), 2);
        for writer in WRITERS {
            scene.source.store().put("Writer", "t1", id(writer), None);
        }
        if is_tenant_deleted {
            scene.source.store().remove_tenant("Writer", "t1");
        }
        let restore = scene.restore("Book Writer --transport rest");
        scene.run(&restore).succeeds();
        scene.count(WRITE)
    });
    assert_eq!(writes[0], writes[1]);
}

#[test]
#[ignore = "thorough"]
fn an_object_that_is_stored_although_it_was_refused_is_indexed() {
    let scene = Scene::new();
    let restore = scene.restore("Book Writer --transport rest");
    let faults = scene.target.sandbox.faults();
    faults.fail_object(id(1), ObjectFault::Stored);
    // The third write has the first two books with their references.
    let running = scene.target.start_held(&restore, 4, WRITE);
    faults.clear();

    running.wait().succeeds();
    scene.assert_exact();
    assert_eq!(scene.target.store().unfindable("Book"), []);
}

#[test]
fn dead_references_make_a_restore_incomplete_and_are_named() {
    let scene = Scene::new().with_dead_references();
    let ended = scene.run(&scene.restore("Book Writer"));
    let ended = ended.exits(Exit::Incomplete);
    let books = format!("{}, {}, {};", id(1), id(2), id(3));
    ended.assert_has_words(&format!("3 objects {OUTDATED}: {books}"));
    ended.assert_has_words("remove their dead references in the source");
    assert!(!ended.words().contains("first restore"), "{ended:#?}");
    scene.assert_exact();
}

#[test]
fn the_hint_offers_the_referred_collection_if_the_job_lacks_it() {
    let scene = Scene::new();
    let writers = scene.source.store().definition("Writer").unwrap();
    scene.target.store().create(&writers).unwrap();
    let ended = scene.run(&scene.restore("Book")).exits(Exit::Incomplete);
    ended.assert_has_words(&format!("5 objects {OUTDATED}"));
    ended.assert_has_words("first restore Writer");
}

/// The words of the `col copy` command that the hint for dead references prints.
fn printed_copy(ended: &Ended) -> String {
    let words = ended.words();
    let (_, command) = words.split_once("and run `elysiactl ").unwrap();
    command.split_once('`').unwrap().0.to_owned()
}

#[test]
fn a_repeated_recovery_is_incomplete_until_its_hint_is_followed_without_a_source() {
    let scene = Scene::new().with_dead_references();
    let all = scene.restore("").replace("--latest", "--all");
    scene.run(&all).exits(Exit::Incomplete);
    let ended = scene.run(&all).exits(Exit::Incomplete);
    ended.assert_has_words("has already restored `Book`");
    ended.assert_has_words(&format!("3 objects {OUTDATED}"));

    let remove_dead_reference = |book| {
        let properties = json!({"title": "book", "by": beacons("Writer", &[103])});
        write(&scene.target, "Book", "", book, properties);
    };
    remove_dead_reference(1);
    remove_dead_reference(2);
    scene.run(&all).exits(Exit::Incomplete);
    remove_dead_reference(3);

    scene.pass_time();
    let appends = scene.count(APPEND);
    scene.run(&printed_copy(&ended)).succeeds();
    assert_eq!(scene.count(APPEND), appends);
    scene.target.assert_equal("Book", "Book_corrected");
    let ended = scene.run(&all).succeeds();
    ended.assert_has_words("only a copy to a new collection corrects the filters");
}

#[test]
#[ignore = "thorough"]
fn a_reference_that_dies_after_a_recovery_leaves_its_repetition_complete() {
    let scene = Scene::new();
    let all = scene.restore("").replace("--latest", "--all");
    scene.run(&all).succeeds();
    write(&scene.target, "Writer", "", NEW_WRITER, json!({}));
    scene.target.store().put("Writer", "", id(102), None);
    let ended = scene.run(&all).succeeds();
    assert!(!ended.words().contains(OUTDATED), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn the_hint_adds_the_targets_that_a_filter_has_left_out() {
    let scene = Scene::new();
    let restore = scene.restore("Book Writer");
    let ended = scene.run(&format!("{restore} --where title=\"book\""));
    let ended = ended.exits(Exit::Incomplete);
    let flags = "--merge --on-conflict skip";
    ended.assert_has_words(&format!(
        "first restore Writer with {flags} and without --where and --ids, then run that copy"
    ));

    let writers = restore.replace("Book Writer", "Writer");
    scene.run(&format!("{writers} {flags} --force")).succeeds();
    scene.pass_time();
    scene.run(&printed_copy(&ended)).succeeds();
    scene.target.assert_equal("Book", "Book_corrected");
}

#[test]
#[ignore = "thorough"]
fn the_count_of_objects_with_dead_references_survives_a_resume() {
    let scene = Scene::new().with_dead_references();
    let words = scene.restore("Book Writer --resume");
    scene.target.run_killed(&words, 3, APPEND, Moment::After);
    let ended = scene.run(&words).exits(Exit::Incomplete);
    ended.assert_has_words(&format!("because 3 objects {OUTDATED}"));
    scene.assert_exact();
}

#[test]
#[ignore = "thorough"]
fn dead_references_move_no_alias() {
    let Scene { source, .. } = Scene::new().with_dead_references();
    source.store().add_alias("Shelf", "Book");
    source.store().advance_clock(Duration::from_mins(10));
    source.run("col backup Book -o out").succeeds();
    for words in [
        "col restore --from out --latest Book --name Restored",
        "col copy Book Copied",
        "col copy Book Moved --block-writes",
    ] {
        let ended = source.run(&format!("{words} --switch-alias Shelf --force"));
        ended
            .exits(Exit::Incomplete)
            .assert_has_words("got a reference to a missing object");
        assert_eq!(source.store().aliases()["Shelf"], "Book", "{words}");
    }
}

#[test]
fn a_source_with_dead_references_is_not_left_blocked() {
    let Scene { source, .. } = Scene::new().with_dead_references();
    source.store().advance_clock(Duration::from_mins(10));
    let ended = source.run("col copy Book Moved --block-writes --leave-blocked --force");
    ended.exits(Exit::Incomplete);
    write(&source, "Book", "", BOOKS, json!({"title": "changed"}));
}

#[test]
fn a_drill_passes_with_dead_references() {
    let scene = Scene::new().with_dead_references();
    scene.source.run("col backup --all -o out").succeeds();
    let drill = format!("backups drill --from {}", scene.source.at("out"));
    scene.run(&drill).succeeds();
}

#[test]
fn a_tenant_gets_the_existing_targets_of_a_list_without_an_append() {
    let scene = Scene::with(json!({"indexNullState": true}), 1).with_dead_references();
    let ended = scene.run(&scene.restore("Book Writer")).succeeds();
    ended.assert_has_words("left out in 3 objects: references to missing objects");
    assert_eq!(scene.count(APPEND), 0);
    let book = scene.target.store().object("Book", "t0", id(1)).unwrap();
    let has = |writer| book.properties.contains(&id(writer).to_string());
    assert!(has(103) && !has(101), "{}", book.properties);
}

#[test]
#[ignore = "thorough"]
fn only_the_sync_that_writes_a_dead_reference_is_incomplete() {
    let scene = Scene::new().with_dead_references();
    let ended = scene.run(&scene.copy("Book Writer --sync"));
    let ended = ended.exits(Exit::Incomplete);
    ended.assert_has_words(&format!("3 objects {OUTDATED}"));
    scene.run(&scene.copy("Book Writer --sync")).succeeds();
    scene.assert_exact();
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_joins_a_sync_waits_for_the_new_objects_of_a_standby() {
    let scene = Scene::new();
    scene.run(&scene.copy("Writer --sync")).succeeds();
    scene.write("Writer", NEW_WRITER, json!({}));
    scene.write_book(1, &[NEW_WRITER]);

    scene.run(&scene.copy("Book Writer --sync")).succeeds();
    scene.assert_exact();
    assert_eq!(scene.count(APPEND), 0);
}

/// Adds a writer, and lets the first book refer to it, as an application does.
fn give_first_book_a_new_writer(store: &Store) {
    let writer = store.object("Writer", "", id(101)).unwrap();
    store.put("Writer", "", id(NEW_WRITER), Some((*writer).clone()));
    let mut book = (*store.object("Book", "", id(1)).unwrap()).clone();
    let [old, new] = [101, NEW_WRITER].map(|it| id(it).to_string());
    book.properties = book.properties.replace(&old, &new).into();
    book.updated += 1_000;
    store.put("Book", "", id(1), Some(book));
}

#[test]
fn a_catch_up_appends_no_list_whose_target_it_has_yet_to_copy() {
    let scene = Scene::new();
    let words = scene.copy("Book Writer --catch-up --transport rest");
    let source = scene.source.store().clone();
    // By then, all writers are copied.
    scene
        .target
        .at_request(4, WRITE, move || give_first_book_a_new_writer(&source));
    scene.run(&words).succeeds();
    scene.assert_exact();
    assert_eq!(scene.count(APPEND), 0);
}
