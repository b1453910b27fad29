//! The small collections of a restore or a copy on a remote server are checked side by side, with the same results.
//!
//! The rules of the order are tested beside `session/side_by_side/mod.rs`.

use elysiactl::sandbox::{Fault, Settings};
use serde_json::json;
use support::program::{Exit, World};
use support::{sample, status};

use crate::network::far_tenants::Crowd;
use crate::network::far_tenants::sweep::{Interruption, run_interrupted};
use crate::network::relay::{Relay, Surplus};

const COPY: &str = "col copy * --to : --name-suffix Copy --verify";
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// Small collections on a server, and their archives.
struct Sources {
    world: World,
    names: Vec<String>,
}

impl Sources {
    fn new(collections: usize) -> Sources {
        let world = World::new(Settings::default());
        let names = Vec::from_iter((0..collections).map(|at| format!("Notes{at:02}")));
        for name in &names {
            world.store().fill(name, 5, 4, 1);
        }
        world.run("col backup --all").succeeds();
        Sources { world, names }
    }

    fn new_server(&self) -> World {
        World::like(&self.world.store().snapshot())
    }

    /// The verified restore that gives each collection a copy.
    fn restore(&self) -> String {
        let from = self.world.at("backups");
        let names = self.names.join(" ");
        format!("col restore --from {from} --latest {names} --name-suffix Copy --verify")
    }

    #[track_caller]
    fn assert_copied(&self, world: &World) {
        for name in &self.names {
            world.assert_equal(name, &format!("{name}Copy"));
        }
    }
}

#[test]
fn only_a_remote_server_gets_comparisons_side_by_side_after_one_check_of_its_health() {
    let sources = Sources::new(3);
    for (is_far, health_checks) in [(false, 1 + 3), (true, 1 + 1)] {
        let world = sources.new_server();
        if is_far {
            world.move_far_away();
        }
        let comparisons = Crowd::of(&world, "GET", "/v1/aliases");
        let flushes = Crowd::of(&world, FLUSH.0, FLUSH.1);
        let ended = world.run(&format!("{} -v", sources.restore())).succeeds();

        sources.assert_copied(&world);
        assert_eq!(comparisons.most_requests() > 1, is_far);
        assert_eq!(flushes.most_requests(), 1);
        assert_eq!(world.sandbox.count("POST", "/grpc.health"), health_checks);
        let words = ended.words();
        let place = |name: &String| words.find(&format!("comparing objects of `{name}Copy`"));
        let places = Vec::from_iter(sources.names.iter().map(|it| place(it).expect(&words)));
        assert!(places.is_sorted(), "{words}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_difference_in_any_of_twenty_collections_is_reported_with_its_name() {
    let sources = Sources::new(20);
    for (row, words) in [&sources.restore(), COPY].into_iter().enumerate() {
        for at in sample::of_row(row * 10, 20, 0..20) {
            let world = sources.new_server().far_away();
            let store = world.store().clone();
            let name = format!("{}Copy", sources.names[at]);
            let changed = name.clone();
            // The first flush follows all batches.
            world.at_request(1, FLUSH, move || {
                let id = store.dump(&changed)[0].id;
                let mut object = (*store.object(&changed, "", id).unwrap()).clone();
                object.properties = json!({"views": -1}).to_string().into();
                store.put(&changed, "", id, Some(object));
            });

            let ended = world.run(words).exits(Exit::Difference);
            let is_blamed = |it: &&String| ended.has(&format!("note: `{it}Copy`: "));
            let blamed = Vec::from_iter(sources.names.iter().filter(is_blamed));
            assert_eq!(blamed, [&sources.names[at]], "{ended:#?}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_later_collection_repairs_its_index_and_says_so() {
    let sources = Sources::new(3);
    let world = sources.new_server().far_away();
    let store = world.store().clone();
    world.at_request(1, FLUSH, move || {
        let id = store.dump("Notes02Copy")[0].id;
        store.unindex("Notes02Copy", "", &[id], None);
    });
    let ended = world.run(&sources.restore()).succeeds();
    ended.assert_has("note: `Notes02Copy`: ");
    sources.assert_copied(&world);
}

#[test]
#[ignore = "thorough"]
fn a_limit_of_five_connections_costs_a_restore_neither_grpc_nor_a_search() {
    let sources = Sources::new(9);
    for verifies in [true, false] {
        let world = sources.new_server().far_away();
        let rest = Relay::limited(&world.sandbox.url(), 5, Surplus::IsClosed).url;
        let grpc = Relay::limited(&world.sandbox.grpc_url(), 5, Surplus::IsClosed).url;
        let mut restore = format!("{} -v --url {rest} --grpc-url {grpc}", sources.restore());
        if !verifies {
            restore = restore.replace(" --verify", "");
        }
        let ended = world.run(&restore).succeeds();
        assert!(!ended.has("using REST"), "{ended:#?}");
        assert_eq!(ended.has("searches find"), verifies, "{ended:#?}");
        sources.assert_copied(&world);
    }
}

/// Runs the job once for each request and interruption in the sample.
fn sweep(sources: &Sources, words: &str) {
    let interruptions = [
        Interruption::Kill,
        Interruption::Fault(Fault::ResetAfter),
        Interruption::Fault(status(429)),
    ];
    for (row, interruption) in interruptions.iter().enumerate() {
        let mut struck = 0;
        for request in sample::of_row(row * 23, 71, 1..) {
            let world = sources.new_server().far_away();
            if !run_interrupted(&world, words, request, interruption) {
                break;
            }
            struck += 1;
            sources.assert_copied(&world);
        }
        assert!(struck > 0, "{interruption:?} has met no request");
    }
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_restore_is_exact() {
    let sources = Sources::new(3);
    sweep(&sources, &sources.restore());
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_copy_is_exact() {
    sweep(&Sources::new(3), COPY);
}
