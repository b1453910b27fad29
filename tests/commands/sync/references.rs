//! A standby keeps its lists of references, wherever a sync stops.

use std::sync::{Arc, Mutex};

use elysiactl::sandbox::{Activity, Dumped, Fault, Rule, Settings, Store, UsageLimits, When};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use support::{post, sample};
use uuid::Uuid;

use crate::sync::sites::Sites;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const BATCH_SIZE: usize = 2;
const AUTHORS: [u128; 4] = [1, 2, 3, 4];
const OLD_BOOKS: [u128; 2] = [101, 102];
const NEW_BOOK: u128 = 103;

/// `Author` and `Book` refer to each other, and `Author` is synced first.
struct Library {
    sites: Sites,
    tenant: &'static str,
}

impl Library {
    /// Creates both collections with this `index` turned on, if any, in which each author has the old books.
    fn new(index: &str, tenant: &'static str) -> Self {
        let settings = || Settings {
            modules: vec!["ref2vec-centroid".to_owned()],
            ..Settings::default()
        };
        let sites = Sites {
            source: World::new(settings()),
            standby: World::new(settings()),
        };
        let library = Library { sites, tenant };
        for class in ["Author", "Book"] {
            let mut schema = json!({"class": class, "vectorizer": "none"});
            if !index.is_empty() {
                schema["invertedIndexConfig"] = json!({index: true});
            }
            library.create(schema);
        }
        library.add_reference("Author", "Book");
        library.add_reference("Book", "Author");

        for book in OLD_BOOKS {
            library.write("Book", book, "Author", &[]);
        }
        for author in AUTHORS {
            library.write("Author", author, "Book", &OLD_BOOKS);
        }
        library
    }

    /// Like [`Library::new`], after the first sync. Since then, each author has got the new book.
    fn with_a_new_book(tenant: &'static str) -> Self {
        let library = Library::new("", tenant);
        library.sync_and_pass_time();
        library.write("Book", NEW_BOOK, "Author", &[]);
        for author in AUTHORS {
            library.write("Author", author, "Book", &[101, 102, NEW_BOOK]);
        }
        library
    }

    fn post(&self, path: &str, body: &Value) {
        let reply = post(self.sites.source.sandbox.addr(), path, &body.to_string());
        let is_accepted = reply.starts_with("HTTP/1.1 200") && !reply.contains("FAILED");
        assert!(is_accepted, "{reply}");
    }

    fn create(&self, mut schema: Value) {
        schema["multiTenancyConfig"] = json!({"enabled": !self.tenant.is_empty()});
        self.post("/v1/schema", &schema);
        if !self.tenant.is_empty() {
            let class = schema["class"].as_str().unwrap();
            self.source().add_tenant(class, self.tenant, Activity::Hot);
        }
    }

    /// Creates a collection whose vectors are the centroids of objects in the collection `of`.
    fn create_centroids(&self, class: &str, of: &str) {
        self.create(json!({
            "class": class, "vectorizer": "ref2vec-centroid",
            "moduleConfig": {"ref2vec-centroid": {"referenceProperties": [format!("to{of}")]}},
            "properties": [{"name": format!("to{of}"), "dataType": [of]}],
        }));
    }

    fn add_reference(&self, from: &str, to: &str) {
        let property = json!({"name": format!("to{to}"), "dataType": [to]});
        self.post(&format!("/v1/schema/{from}/properties"), &property);
    }

    /// Writes an object to the source. Its vector depends on the number of its `targets` in the collection `to`.
    fn write(&self, class: &str, id: u128, to: &str, targets: &[u128]) {
        let beacon = |id: &u128| format!("weaviate://localhost/{to}/{}", Uuid::from_u128(*id));
        let list = Vec::from_iter(targets.iter().map(|id| json!({"beacon": beacon(id)})));
        let mut object = json!({"class": class, "tenant": self.tenant, "id": Uuid::from_u128(id)});
        if !list.is_empty() {
            object["properties"] = json!({format!("to{to}"): list});
        }
        if matches!(class, "Author" | "Book") {
            object["vector"] = json!([id, 1 + targets.len()]);
        }
        self.post("/v1/batch/objects", &json!({"objects": [object]}));
    }

    fn source(&self) -> &Store {
        self.sites.source.store()
    }

    fn standby(&self) -> &Store {
        self.sites.standby.store()
    }

    fn words(&self, flags: &str) -> String {
        let flags = format!("--batch-size {BATCH_SIZE} --workers 1 {flags}");
        self.sites.words("*", &flags)
    }

    fn sync(&self, flags: &str) -> Ended {
        self.sites.standby.run(&self.words(flags))
    }

    fn sync_and_pass_time(&self) {
        self.sites.pass_time();
        self.sync("").succeeds();
        self.sites.pass_time();
    }

    /// Runs `action` on the source right after the standby has stored the object with this id.
    fn when_copied(
        &self,
        class: &'static str,
        id: u128,
        action: impl FnOnce(&Store) + Send + 'static,
    ) {
        let source = self.source().clone();
        let standby = self.standby().clone();
        let tenant = self.tenant;
        let stored = move || standby.object(class, tenant, Uuid::from_u128(id));
        let before = stored().map(|it| it.updated);
        let action = Mutex::new(Some(action));
        self.sites.standby.sandbox.on_request(move |_| {
            if stored().map(|it| it.updated) != before
                && let Some(action) = action.lock().unwrap().take()
            {
                action(&source);
            }
        });
    }

    #[track_caller]
    fn assert_authors_have_their_old_books(&self) {
        let authors = self.standby().dump("Author");
        assert_eq!(authors.len(), AUTHORS.len());
        for author in authors {
            for book in OLD_BOOKS.map(Uuid::from_u128) {
                assert!(author.properties.contains(&book.to_string()), "{author:?}");
            }
        }
    }

    #[track_caller]
    fn assert_standby_equals_source(&self) {
        assert_eq!(all_objects(self.standby()), all_objects(self.source()));
    }
}

/// The objects of all collections, whose ids are unique among them.
fn all_objects(store: &Store) -> Vec<Dumped> {
    let collections = store.collections();
    collections.iter().flat_map(|it| store.dump(it)).collect()
}

#[test]
fn the_authors_keep_their_books_if_the_source_dies_while_the_books_are_copied() {
    let library = Library::with_a_new_book("");
    let faults = library.sites.source.sandbox.faults().clone();
    library.when_copied("Book", NEW_BOOK, move |_| {
        faults.add(Rule::any(When::Always, Fault::ResetBefore));
    });
    library.sync("--retry-for 1ms").exits(Exit::Exhausted);
    library.assert_authors_have_their_old_books();

    library.sites.source.sandbox.faults().clear();
    let ended = library.sync("").succeeds();
    assert!(!ended.has("warning"), "{ended:#?}");
    library.assert_standby_equals_source();
}

#[test]
fn the_authors_keep_their_books_if_the_link_to_the_standby_breaks_after_their_batch() {
    let library = Library::with_a_new_book("");
    let faults = library.sites.standby.sandbox.faults().clone();
    library.when_copied("Author", AUTHORS[1], move |_| {
        faults.add(Rule::any(When::Always, Fault::ResetBefore));
    });
    library.sync("--retry-for 1ms").exits(Exit::Exhausted);
    library.assert_authors_have_their_old_books();

    library.sites.standby.sandbox.faults().clear();
    library.sync("").succeeds();
    library.assert_standby_equals_source();
    assert_eq!(library.standby().unfindable("Author"), []);
}

#[test]
#[ignore = "thorough"]
fn an_author_with_a_missing_book_still_gets_its_other_changes() {
    const MISSING: u128 = 104;
    for (tenant, books) in [("", 2), ("a", 1)] {
        let library = Library::with_a_new_book(tenant);
        library.write("Book", MISSING, "Author", &[]);
        library.write("Author", AUTHORS[0], "Book", &[NEW_BOOK, MISSING]);
        library
            .source()
            .put("Book", tenant, Uuid::from_u128(MISSING), None);

        library.sync("").succeeds();
        let author = &library.standby().dump("Author")[0];
        assert!(
            author
                .properties
                .contains(&Uuid::from_u128(NEW_BOOK).to_string())
        );
        assert_eq!(author.properties.matches("beacon").count(), books);
    }
}

#[test]
fn the_authors_keep_their_books_if_their_tenant_is_deactivated_during_the_sync() {
    let library = Library::with_a_new_book("a");
    library.when_copied("Book", NEW_BOOK, |source| {
        for class in ["Author", "Book"] {
            source.set_activity(class, "a", Activity::Cold);
        }
    });
    library.sync("--skip-inactive").succeeds();
    library.assert_authors_have_their_old_books();
}

#[test]
fn an_author_that_the_source_deletes_while_its_list_waits_is_no_gap_and_no_loss() {
    const NEW_AUTHOR: u128 = 5;
    let library = Library::with_a_new_book("");
    library.write("Author", NEW_AUTHOR, "Book", &[NEW_BOOK]);
    library.when_copied("Author", NEW_AUTHOR, |source| {
        source.put("Author", "", Uuid::from_u128(NEW_AUTHOR), None);
    });
    library.sync("--max-deletes 0").succeeds();
    library.assert_standby_equals_source();
}

#[test]
#[ignore = "thorough"]
fn an_old_author_that_the_source_deletes_during_the_sync_counts_for_the_limit() {
    for (limit, exit) in [(0, Exit::Declined), (1, Exit::Done)] {
        let library = Library::with_a_new_book("");
        library.when_copied("Book", NEW_BOOK, |source| {
            source.put("Author", "", Uuid::from_u128(AUTHORS[0]), None);
        });
        library.sync(&format!("--max-deletes {limit}")).exits(exit);
        assert_eq!(library.standby().count("Author"), AUTHORS.len() - limit);
    }
}

#[test]
#[ignore = "thorough"]
fn an_author_that_returns_to_the_source_after_the_scan_waits_like_a_changed_one() {
    let library = Library::with_a_new_book("");
    let id = Uuid::from_u128(AUTHORS[0]);
    let author = library.source().object("Author", "", id).unwrap();
    library.source().put("Author", "", id, None);
    // The scan lists the standby's books after the authors of both ends.
    let source = library.source().clone();
    let books = ("GET", "/v1/objects?class=Book");
    library.sites.standby.at_request(1, books, move || {
        source.put("Author", "", id, Some((*author).clone()));
    });

    let words = library.words("");
    library
        .sites
        .standby
        .run_killed(&words, 2, BATCH, Moment::Before);
    library.assert_authors_have_their_old_books();
    library.sync("").succeeds();
    library.assert_standby_equals_source();
}

#[test]
fn a_new_centroid_is_computed_from_the_new_vector_of_a_changed_target() {
    let library = Library::new("indexNullState", "");
    library.create_centroids("Reader", "Book");
    library.sync_and_pass_time();
    library.write("Book", 101, "Author", &[1]);
    library.write("Reader", 201, "Book", &[101]);

    library.sync("").succeeds();
    library.assert_standby_equals_source();
}

#[test]
#[ignore = "thorough"]
fn a_new_centroid_comes_last_although_its_changed_target_waits_for_it() {
    for is_killed in [false, true] {
        let library = Library::new("indexNullState", "");
        library.create_centroids("Reader", "Book");
        library.create_centroids("Club", "Reader");
        library.add_reference("Book", "Reader");
        library.sync_and_pass_time();
        library.write("Reader", 201, "Book", &[]);
        library.write("Book", 101, "Reader", &[201]);
        library.write("Reader", 201, "Book", &[101]);
        library.write("Club", 301, "Reader", &[201]);
        library.sites.pass_time();

        if is_killed {
            let words = library.words("");
            library
                .sites
                .standby
                .run_killed(&words, 2, BATCH, Moment::Before);
        }
        let ended = library.sync("").succeeds();
        assert!(!ended.has("warning"), "{ended:#?}");
        assert!(!ended.has("2 objects copied"), "{ended:#?}");
        library.assert_standby_equals_source();
    }
}

#[test]
#[ignore = "thorough"]
fn a_list_is_written_before_its_deleted_target_is_gone() {
    for tenant in ["", "a"] {
        let library = Library::with_a_new_book(tenant);
        let deleted = Uuid::from_u128(OLD_BOOKS[0]);
        library.source().put("Book", tenant, deleted, None);

        let ended = library.sync("--max-deletes 1").succeeds();
        assert!(!ended.has("warning"), "{ended:#?}");
        library.assert_standby_equals_source();
    }
}

#[test]
#[ignore = "thorough"]
fn the_deletions_come_first_if_the_standby_has_no_room_for_the_new_objects() {
    let mut library = Library::with_a_new_book("");
    for book in OLD_BOOKS {
        library
            .source()
            .put("Book", "", Uuid::from_u128(book), None);
    }
    for author in AUTHORS {
        library.write("Author", author, "Book", &[NEW_BOOK]);
    }
    let author = Uuid::from_u128(AUTHORS[0]);
    library.source().put("Author", "", author, None);

    let full = Settings {
        usage_limits: UsageLimits {
            objects: Some(AUTHORS.len() + OLD_BOOKS.len()),
            ..UsageLimits::default()
        },
        ..Settings::default()
    };
    let state = library.sites.standby.state_dir();
    let standby = World::over(full, library.standby().clone());
    let _earlier = std::mem::replace(&mut library.sites.standby, standby);

    let flags = format!("--max-deletes 3 --moved --state-dir {}", state.display());
    library.sync(&flags).succeeds();
    library.assert_standby_equals_source();
}

/// Gives the source new authors and books, and lets new and old ones refer to any of the other kind.
fn change_at_random(library: &Library, dice: &mut fastrand::Rng) {
    let authors = Vec::from_iter(1..=dice.u128(5..=8));
    let books = Vec::from_iter(101..=dice.u128(103..=106));
    for author in &authors[AUTHORS.len()..] {
        library.write("Author", *author, "Book", &[]);
    }
    for book in &books[OLD_BOOKS.len()..] {
        library.write("Book", *book, "Author", &[]);
    }

    for (class, ids, to, targets) in [
        ("Author", &authors, "Book", &books),
        ("Book", &books, "Author", &authors),
    ] {
        for id in ids {
            if dice.u8(..5) > 0 {
                let list = dice.choose_multiple(targets.iter().copied(), 3);
                library.write(class, *id, to, &list);
            }
        }
    }
}

/// A sync that stops for good at a request leaves what the standby holds at that moment. So one sync shows them all.
fn check_every_stop(case: usize) {
    let mut dice = fastrand::Rng::with_seed(sample::draw(case, usize::MAX) as u64);
    let index = ["", "indexNullState", "indexTimestamps"][case / 2 % 3];
    let library = Library::new(index, ["a", ""][case % 2]);
    library.create_centroids("Reader", "Book");
    library.write("Reader", 201, "Book", &OLD_BOOKS);
    library.sync_and_pass_time();
    let before = all_objects(library.standby());
    change_at_random(&library, &mut dice);
    library.write("Reader", 201, "Book", &[101, NEW_BOOK]);
    let after = all_objects(library.source());

    let stops = Arc::new(Mutex::new(Vec::new()));
    for world in [&library.sites.source, &library.sites.standby] {
        let stops = stops.clone();
        let standby = library.standby().clone();
        world.sandbox.on_request(move |_| {
            stops.lock().unwrap().push(all_objects(&standby));
        });
    }
    let ended = library.sync("").succeeds();
    assert!(!ended.has("warning"), "case {case}: {ended:#?}");
    library.assert_standby_equals_source();

    let mut has_seen_a_change = false;
    for (number, objects) in stops.lock().unwrap().iter().enumerate() {
        for old in &before {
            let now = objects.iter().find(|it| it.id == old.id).unwrap();
            assert!(
                now == old || after.contains(now),
                "case {case}, stop {number}: {now:?}"
            );
            has_seen_a_change |= now != old;
        }
    }
    assert!(has_seen_a_change, "case {case}");
}

#[test]
fn wherever_a_sync_stops_each_object_is_as_before_or_as_in_the_source() {
    check_every_stop(0);
}

#[test]
#[ignore = "thorough"]
fn wherever_a_sync_stops_with_any_index_and_with_or_without_tenants() {
    (1..sample::size(12, 120)).for_each(check_every_stop);
}
