//! Collections with three replicas, of which one has missed writes.

mod counts;
mod gaps;
mod unmeasured;

use std::collections::BTreeSet;
use std::time::Duration;

use elysiactl::sandbox::{
    Activity, Dumped, Fault, Object, Rule, Settings, Store, When, sample_definition,
};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};
use support::sample;
use support::status;
use uuid::Uuid;

const TIME_BASED: &str = "TimeBasedResolution";
const DELETE_ON_CONFLICT: &str = "DeleteOnConflict";
const STRATEGIES: [&str; 3] = [TIME_BASED, "NoAutomatedResolution", DELETE_ON_CONFLICT];
/// The node that misses writes.
const STALE: usize = 3;

const BLOCK: (&str, &str) = ("PUT", "/v1/schema/Article/shards/");
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const SEARCH_BY_DRY_RUN: (&str, &str) = ("DELETE", "/v1/batch/objects");
const MOVE: &str = "col copy Article Copy --block-writes --switch-alias Current --drain 1ms";

/// How a cluster is set up.
#[derive(Clone, Copy, Debug)]
struct Setup {
    strategy: &'static str,
    has_tenants: bool,
    version: &'static str,
    is_balanced: bool,
    factor: usize,
    has_graphql: bool,
}

const USUAL: Setup = Setup {
    strategy: TIME_BASED,
    has_tenants: false,
    version: "1.40.0",
    is_balanced: false,
    factor: 3,
    has_graphql: true,
};

const WITHOUT_GRAPHQL: Setup = Setup {
    has_graphql: false,
    ..USUAL
};

/// Each strategy, with or without tenants. The whole sweep has each strategy with both.
fn setups() -> impl Iterator<Item = Setup> {
    let table = sample::table(2, STRATEGIES, [false, true]).into_iter();
    table.flat_map(|(strategy, tenancies)| {
        tenancies.into_iter().map(move |has_tenants| Setup {
            strategy,
            has_tenants,
            ..USUAL
        })
    })
}

/// Three nodes with 60 objects in `Article`. The program talks to the third node, or to a balancer.
struct Cluster {
    world: World,
    nodes: Vec<World>,
}

impl Cluster {
    fn new(setup: Setup) -> Self {
        let store = Store::cluster(3);
        let mut definition = sample_definition("Article");
        definition["replicationConfig"] =
            json!({"factor": setup.factor, "deletionStrategy": setup.strategy});
        definition["multiTenancyConfig"] = json!({"enabled": setup.has_tenants});
        let settings = || Settings {
            version: setup.version.to_owned(),
            graphql: setup.has_graphql,
            ..Settings::default()
        };
        // A server creates the collection, so that it gets the defaults of this version.
        let creator = World::over(settings(), store.node(1));
        let reply = support::post(
            creator.sandbox.addr(),
            "/v1/schema",
            &definition.to_string(),
        );
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        for tenant in ["amber", "blue"] {
            store.add_tenant("Article", tenant, Activity::Hot);
        }
        store.fill("Article", 60, 4, 1);
        store.advance_clock(Duration::from_mins(10));
        let front = if setup.is_balanced {
            store.balancer()
        } else {
            store.node(STALE)
        };
        Cluster {
            world: World::over(settings(), front),
            nodes: (1..=3)
                .map(|node| World::over(settings(), store.node(node)))
                .collect(),
        }
    }

    /// A cluster whose third node was down while objects were inserted, updated and deleted.
    fn stale(setup: Setup, inserted: usize) -> Self {
        let cluster = Cluster::new(setup);
        cluster.miss(|store| change(store, inserted));
        cluster
    }

    fn store(&self) -> &Store {
        self.world.store()
    }

    fn miss(&self, writes: impl FnOnce(&Store)) {
        self.store().set_down(STALE, true);
        writes(self.store());
        self.store().set_down(STALE, false);
        self.store().advance_clock(Duration::from_mins(10));
    }

    fn node_urls(&self) -> String {
        let flags = self
            .nodes
            .iter()
            .map(|node| format!(" --node-url {}", node.sandbox.url()));
        flags.collect()
    }

    /// The objects of the only archive in `backups`.
    fn archived(&self) -> Vec<Dumped> {
        let archives = self.world.archives("backups");
        assert_eq!(archives.len(), 1, "{archives:?}");
        let other = World::new(Settings::default());
        let path = self.world.at("backups");
        let restore = format!("col restore {path}/{} --replication-factor 1", archives[0]);
        other.run(&restore).succeeds();
        other.store().dump("Article")
    }

    /// Lets the server repair its replicas once the program has said that it waits.
    fn run_until_repaired(&self, words: &str) -> Ended {
        let running = self.world.start(words);
        running.says("is stale");
        self.store().repair_replicas();
        running.wait()
    }

    /// While the block arrives, the other nodes acknowledge writes that the third one refuses.
    fn write_during_block(&self, inserted: usize) {
        let store = self.store().clone();
        self.world.at_request(1, BLOCK, move || {
            store.set_deaf(STALE, true);
            change(&store, inserted);
            store.set_deaf(STALE, false);
        });
    }

    #[track_caller]
    fn assert_on_every_replica(&self, name: &str, expected: &[Dumped]) {
        for node in 1..=3 {
            let found = self.store().replica(node).dump(name);
            assert!(
                found == expected,
                "node {node} has {} of {} objects",
                found.len(),
                expected.len()
            );
        }
    }
}

/// Updates five objects, deletes four, and inserts some.
fn change(store: &Store, inserted: usize) {
    for (at, dumped) in store.dump("Article").iter().step_by(6).take(9).enumerate() {
        let updated = (at < 5).then(|| updated(store, dumped, 1_000));
        store.put("Article", &dumped.tenant, dumped.id, updated);
    }
    store.fill("Article", inserted, 4, 2);
}

/// The object with other properties, and a stamp that is later by this many milliseconds.
fn updated(store: &Store, dumped: &Dumped, later: i64) -> Object {
    let mut object = Object::clone(&store.object("Article", &dumped.tenant, dumped.id).unwrap());
    object.properties = r#"{"title":"changed"}"#.into();
    object.updated += later;
    object
}

#[test]
#[ignore = "thorough"]
fn a_backup_through_a_stale_node_has_the_newest_versions_and_no_deleted_object() {
    for (setup, transports) in sample::table(2, setups(), ["rest", "grpc"]) {
        for transport in transports {
            let cluster = Cluster::stale(setup, 0);
            let truth = cluster.store().dump("Article");
            let ended = cluster
                .world
                .run(&format!(
                    "col backup Article --transport {transport} --batch-size 7"
                ))
                .succeeds();
            assert!(!ended.stderr.contains("proven"), "{ended:#?}");
            assert!(cluster.archived() == truth, "{setup:?} over {transport}");
            assert_eq!(cluster.world.sandbox.count("DELETE", "/"), 0);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn objects_that_the_answering_replica_lacks_rule_out_success() {
    for setup in setups() {
        // As many insertions as deletions: the stale replica has the right number of objects.
        let cluster = Cluster::stale(setup, 4);
        let truth = cluster.store().dump("Article");
        let commands = [
            "col backup Article",
            "col backup Article --output -",
            "col copy Article Copy",
            "col diff Article Article",
            "col clear Article --force --backup-to cleared",
        ];
        for words in commands {
            cluster
                .world
                .run(&format!("{words} --retry-for 50ms"))
                .exits(Exit::Exhausted)
                .assert_has("is stale");
        }
        assert!(cluster.store().dump("Article") == truth, "{setup:?}");
        assert_eq!(cluster.world.archives("backups"), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_and_a_copy_wait_for_the_repair_and_read_what_they_have_missed() {
    for setup in setups() {
        let cluster = Cluster::stale(setup, 7);
        cluster.run_until_repaired("col backup Article").succeeds();
        assert!(
            cluster.archived() == cluster.store().dump("Article"),
            "{setup:?}"
        );

        let cluster = Cluster::stale(setup, 7);
        cluster
            .run_until_repaired("col copy Article Copy")
            .succeeds();
        cluster.assert_on_every_replica("Copy", &cluster.store().dump("Article"));
    }
}

#[test]
#[ignore = "thorough"]
fn replicas_that_movement_has_added_are_compared() {
    let state = json!({"shardingState": {"shards": [{"shard": "s", "replicas": ["node1", "node2", "node3"]}]}});
    let nodes =
        json!({"nodes": [{"shards": null}, {"shards": [{"name": "s", "numberOfReplicas": 3}]}]});
    for (version, told) in [
        ("1.40.0", None),
        ("1.39.0", Some(("/v1/replication/sharding-state", state))),
        ("1.39.0", Some(("/v1/nodes/Article", nodes))),
    ] {
        let cluster = Cluster::new(Setup {
            version,
            factor: 1,
            ..USUAL
        });
        cluster.store().add_replicas("Article");
        cluster.miss(|store| change(store, 0));
        if let Some((path, body)) = told {
            let answer = Fault::Status {
                status: 200,
                retry_after: None,
                body: body.to_string(),
            };
            cluster
                .world
                .sandbox
                .faults()
                .add(Rule::new("GET", path, When::Always, answer));
        }
        let truth = cluster.store().dump("Article");
        cluster.world.run("col backup Article --verify").succeeds();
        assert!(cluster.archived() == truth, "{version}");
    }
}

#[test]
#[ignore = "thorough"]
fn an_inactive_tenant_is_not_read_from_a_stale_replica() {
    let cluster = Cluster::stale(
        Setup {
            has_tenants: true,
            ..USUAL
        },
        4,
    );
    for tenant in ["amber", "blue"] {
        cluster
            .store()
            .set_activity("Article", tenant, Activity::Cold);
    }
    let words = "col backup Article --activate-tenants --resume --retry-for 50ms";
    cluster
        .world
        .run(words)
        .exits(Exit::Exhausted)
        .assert_has("is stale");
    cluster.store().repair_replicas();
    cluster.world.run(words).succeeds();
    assert!(cluster.archived() == cluster.store().dump("Article"));
}

#[test]
#[ignore = "thorough"]
fn the_addresses_of_the_nodes_prove_a_read_on_every_version() {
    let servers = [("1.40.0", true), ("1.32.0", false)];
    for (setup, servers) in sample::table(2, setups(), servers) {
        for (version, is_balanced) in servers {
            let cluster = Cluster::stale(
                Setup {
                    version,
                    is_balanced,
                    ..setup
                },
                4,
            );
            let truth = cluster.store().dump("Article");
            let nodes = cluster.node_urls();
            let words = format!(
                "col clear Article --force --backup-to backups --consistency all --batch-size 7 {nodes}"
            );
            cluster.world.run(&words).succeeds();
            assert!(cluster.archived() == truth, "{setup:?} on {version}");
        }
    }
}

/// An older server would repair a replica with the listed parts of an object only.
#[test]
#[ignore = "thorough"]
fn an_older_server_compares_its_replicas_object_by_object() {
    for (version, by_id) in [
        ("1.37.13", 60),
        ("1.37.14", 0),
        ("1.38.6", 60),
        ("1.38.11", 0),
        ("1.39.0-rc.0", 60),
        ("1.39.0", 0),
    ] {
        let world = Cluster::new(Setup { version, ..USUAL }).world;
        let ended = world.run("col backup Article").succeeds();
        let warnings = ended.stderr.matches("a request for each object").count();
        assert_eq!(warnings, usize::from(by_id > 0), "{ended:#?}");
        let requests = world.sandbox.requests();
        let paths = requests.iter().map(|it| it.path.as_str());
        let asked: BTreeSet<_> = paths
            .filter(|it| it.starts_with("/v1/objects/Article/"))
            .collect();
        assert_eq!(asked.len(), by_id, "{version}");
    }
}

#[test]
fn writes_are_blocked_on_the_patch_releases_that_report_refused_batches() {
    for (version, code) in [
        ("1.38.9", Exit::Incompatible),
        ("1.38.10", Exit::Done),
        ("1.39.0", Exit::Incompatible),
        ("1.39.1", Exit::Done),
    ] {
        let world = Cluster::new(Setup { version, ..USUAL }).world;
        world.run("col backup Article --block-writes").exits(code);
    }
}

#[test]
fn too_few_addresses_and_those_of_another_cluster_are_refused() {
    let cluster = Cluster::new(USUAL);
    let other = Cluster::new(USUAL);
    let first = format!("--node-url {}", cluster.nodes[0].sandbox.url());
    let twice = cluster
        .world
        .run(&format!("col backup Article {first} {first}/v1"))
        .exits(Exit::Usage);
    twice.assert_has("2 different nodes, not 1");
    let by_name = first.replace("127.0.0.1", "localhost");
    let words = format!("col backup Article {first} {by_name}");
    cluster
        .world
        .run(&words)
        .exits(Exit::Usage)
        .assert_has("2 different nodes, not 1");
    let foreign = cluster
        .world
        .run(&format!("col backup Article {}", other.node_urls()))
        .exits(Exit::Usage);
    foreign.assert_has("is not a node of the cluster");
}

#[test]
#[ignore = "thorough"]
fn two_addresses_of_a_stale_node_are_no_majority() {
    let cluster = Cluster::new(USUAL);
    cluster.miss(|store| store.fill("Article", 3, 4, 2));
    let urls = [&cluster.world, &cluster.nodes[STALE - 1]].map(|it| it.sandbox.url());
    let flags = format!(
        "--node-url {} --node-url {} --retry-for 1s",
        urls[0], urls[1]
    );
    for words in [
        "col backup Article",
        "col clear Article --backup-to kept --force",
        "col copy Article Other",
        MOVE,
    ] {
        let ended = cluster
            .world
            .run(&format!("{words} {flags}"))
            .exits(Exit::Exhausted);
        ended.assert_has("lead to the same one");
        assert_eq!(cluster.store().dump("Article").len(), 63);
    }
}

#[test]
#[ignore = "thorough"]
fn a_read_does_not_delete_an_object_that_was_inserted_again() {
    let cluster = Cluster::new(Setup {
        strategy: DELETE_ON_CONFLICT,
        has_tenants: true,
        ..USUAL
    });
    let store = cluster.store();
    let truth = cluster.store().dump("Article");
    for dumped in truth.iter().take(3) {
        let object = store.object("Article", &dumped.tenant, dumped.id).unwrap();
        store.put("Article", &dumped.tenant, dumped.id, None);
        cluster.miss(|store| {
            store.put(
                "Article",
                &dumped.tenant,
                dumped.id,
                Some(Object::clone(&object)),
            )
        });
    }
    cluster
        .world
        .run(&format!(
            "col backup Article --verify {}",
            cluster.node_urls()
        ))
        .succeeds();
    assert!(cluster.archived() == truth);
    for flags in ["--retry-for 50ms", "--consistency one"] {
        cluster.nodes[0].run(&format!("col backup Article --restart --verify {flags}"));
    }
    assert!(store.dump("Article") == truth);
}

#[test]
#[ignore = "thorough"]
fn a_read_without_a_proof_is_marked() {
    let cluster = Cluster::new(USUAL);
    cluster.keep_inserting();
    let world = &cluster.world;
    world
        .run("col backup Article --metrics-file metrics")
        .succeeds();
    world
        .run("backups ls")
        .succeeds()
        .assert_has("replicas:unproven");
    let metrics = std::fs::read_to_string(world.at("metrics")).unwrap();
    assert!(
        metrics.contains("elysiactl_last_unproven_timestamp_seconds{"),
        "{metrics}"
    );
    world
        .run("col restore latest --from backups --name Latest")
        .succeeds();

    world
        .run("col backup Article --output one --consistency one")
        .succeeds();
    world
        .run("backups ls --from one")
        .succeeds()
        .assert_has("replicas:not-compared");
}

#[test]
fn the_collections_of_a_run_share_the_wait_for_background_repair() {
    let world = Cluster::new(Setup {
        version: "1.36.0",
        ..USUAL
    })
    .world;
    for name in ["One", "Two"] {
        let mut definition = sample_definition(name);
        definition["replicationConfig"] = json!({"factor": 3, "asyncEnabled": true});
        world.store().create(&definition).unwrap();
        world.store().fill(name, 2, 4, 1);
    }
    let ended = world
        .run("col backup One Two --retry-for 2s -v")
        .exits(Exit::Incomplete);
    let waits = ended.stderr.matches("repair its replicas").count();
    assert!(waits <= 1, "{ended:#?}");
}

#[test]
fn what_cannot_be_proven_is_refused_before_any_change() {
    let old = Cluster::new(Setup {
        version: "1.32.0",
        ..USUAL
    });
    let new = Cluster::new(USUAL);
    for (cluster, flags) in [(&old, ""), (&new, "--consistency one")] {
        for words in [MOVE, "col clear Article --force --backup-to backups"] {
            cluster
                .world
                .run(&format!("{words} {flags}"))
                .exits(Exit::Incompatible)
                .assert_has("needs a proof");
        }
        assert_eq!(cluster.world.writes(), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_move_has_the_writes_that_its_node_missed_while_the_block_arrived() {
    for setup in setups() {
        let other = if setup.has_tenants {
            ("1.40.0", true)
        } else {
            ("1.32.0", false)
        };
        for (version, is_balanced) in [("1.40.0", false), other] {
            let cluster = Cluster::new(Setup {
                version,
                is_balanced,
                ..setup
            });
            let nodes = if version == "1.32.0" {
                cluster.node_urls()
            } else {
                String::new()
            };
            cluster.store().add_alias("Current", "Article");
            cluster.write_during_block(2);
            // With this strategy only background repair heals the source, and a comparison through one address waits for it.
            let waits = setup.strategy == DELETE_ON_CONFLICT && nodes.is_empty();
            let verify = if waits { "" } else { "--verify" };
            cluster
                .world
                .run(&format!("{MOVE} {verify} --force {nodes}"))
                .succeeds();
            assert_eq!(cluster.store().count("Article"), 58);
            cluster.assert_on_every_replica("Copy", &cluster.store().dump("Article"));
            assert_eq!(cluster.store().aliases()["Current"], "Copy");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_blocked_backup_and_a_blocked_clear_have_those_writes_too() {
    for words in [
        "col backup Article --batch-size 7",
        "col clear Article --force --backup-to backups",
    ] {
        let cluster = Cluster::new(USUAL);
        cluster.write_during_block(4);
        cluster
            .world
            .run(&format!("{words} --block-writes --transport grpc"))
            .succeeds();
        let expected = Cluster::stale(USUAL, 4).store().dump("Article");
        assert!(cluster.archived() == expected, "{words}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_key_that_may_not_delete_ends_the_block_and_waits_for_the_repair() {
    let cluster = Cluster::new(USUAL);
    let (method, path) = SEARCH_BY_DRY_RUN;
    let rule = Rule::new(
        method,
        &format!("{path}?consistency_level"),
        When::Always,
        status(403),
    );
    cluster.world.sandbox.faults().add(rule);
    cluster.store().add_alias("Current", "Article");
    cluster.write_during_block(4);
    let running = cluster.world.start(MOVE);
    running.says("waiting for it");
    assert_eq!(cluster.store().read_only_shards("Article"), [""; 0]);
    assert_eq!(cluster.store().aliases()["Current"], "Article");
    cluster.store().repair_replicas();
    running.wait().succeeds();
    cluster.assert_on_every_replica("Copy", &cluster.store().dump("Article"));
}

#[test]
#[ignore = "thorough"]
fn a_move_that_is_killed_at_any_request_of_the_block_loses_no_write() {
    let points = [
        (1, BLOCK),
        (1, SEARCH_BY_DRY_RUN),
        (40, SEARCH_BY_DRY_RUN),
        (2, BATCH),
        (1, ("PUT", "/v1/aliases/")),
    ];
    for (number, kind) in points {
        let cluster = Cluster::new(USUAL);
        cluster.store().add_alias("Current", "Article");
        cluster.write_during_block(2);
        let words = format!("{MOVE} --resume");
        let killed = cluster
            .world
            .run_killed(&words, number, kind, Moment::After);
        assert!(killed.signal.is_some(), "{killed:#?}");
        cluster
            .world
            .run(&format!("{words} {}", cluster.node_urls()))
            .succeeds();
        cluster.assert_on_every_replica("Copy", &cluster.store().dump("Article"));
        assert_eq!(cluster.store().aliases()["Current"], "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_and_a_copy_reach_a_replica_that_was_down_for_a_moment() {
    for (setup, nodes) in sample::table(2, setups(), [1, STALE]) {
        for node in nodes {
            let cluster = Cluster::new(setup);
            cluster.world.run("col backup Article").succeeds();
            for (name, words) in [
                ("Restored", "col restore latest --from backups --name"),
                ("Copy", "col copy Article"),
            ] {
                for (number, is_deaf) in [(2, true), (4, false)] {
                    let store = cluster.store().clone();
                    cluster
                        .world
                        .at_request(number, BATCH, move || store.set_deaf(node, is_deaf));
                }
                cluster
                    .world
                    .run(&format!("{words} {name} --batch-size 10 --workers 1"))
                    .succeeds();
                cluster.assert_on_every_replica(name, &cluster.store().dump("Article"));
            }
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_does_not_succeed_while_a_node_is_down() {
    for version in ["1.40.0", "1.32.0"] {
        let cluster = Cluster::new(Setup { version, ..USUAL });
        let backup = format!("col backup Article {}", cluster.node_urls());
        cluster.world.run(&backup).succeeds();
        let store = cluster.store().clone();
        cluster
            .world
            .at_request(2, BATCH, move || store.set_down(1, true));
        let words = "col restore latest --from backups --name Restored --batch-size 10 --resume --retry-for 50ms";
        cluster
            .world
            .run(words)
            .exits(Exit::Exhausted)
            .assert_has("`node1` is down");
        cluster.store().set_down(1, false);
        cluster.world.run(words).succeeds();
        cluster.assert_on_every_replica("Restored", &cluster.store().dump("Article"));
    }
}

#[test]
#[ignore = "thorough"]
fn random_failures_never_make_a_wrong_backup_succeed() {
    for (seed, setup) in (0..).zip(setups()) {
        let cluster = Cluster::stale(
            Setup {
                is_balanced: true,
                ..setup
            },
            4,
        );
        let when = When::Chance(0.03, seed);
        cluster.world.sandbox.faults().add(Rule::new(
            "GET",
            "/v1/objects",
            when,
            Fault::ResetAfter,
        ));
        let ended = cluster
            .world
            .run("col backup Article --batch-size 9 --retry-for 2s");
        match ended.code {
            Some(0) => assert!(
                cluster.archived() == cluster.store().dump("Article"),
                "{setup:?}"
            ),
            _ => assert_eq!(setup.strategy, DELETE_ON_CONFLICT, "{ended:#?}"),
        }
    }
}

#[test]
#[ignore = "thorough"]
fn one_replica_causes_no_request_about_replicas() {
    let world = World::with_objects(30);
    world
        .run("col copy Article Copy --block-writes --verify")
        .succeeds();
    world.run("col backup Article").succeeds();
    for request in world.sandbox.requests() {
        let path = &request.path;
        assert!(
            !path.contains("consistency_level") && !path.contains("node_name"),
            "{path}"
        );
    }
    // The target is flushed before the block, and during it if objects of the job's first second are copied again.
    let flushes = world
        .sandbox
        .count(SEARCH_BY_DRY_RUN.0, SEARCH_BY_DRY_RUN.1);
    assert!(matches!(flushes, 1 | 2), "{flushes}");
}

#[test]
#[ignore = "thorough"]
fn an_update_that_appears_long_after_its_stamp_is_caught_up() {
    for (flags, code) in [
        ("", Exit::Incomplete),
        ("--catch-up", Exit::Done),
        ("--block-writes", Exit::Done),
    ] {
        let world = World::with_objects(30);
        let store = world.store().clone();
        store.advance_clock(Duration::from_mins(10));
        world.at_request(2, BATCH, move || {
            let first = &store.dump("Article")[0];
            store.put("Article", "", first.id, Some(updated(&store, first, 1)));
        });
        world
            .run(&format!(
                "col copy Article Copy --batch-size 10 --workers 1 {flags}"
            ))
            .exits(code);
        assert_eq!(
            world.store().dump("Copy") == world.store().dump("Article"),
            code == Exit::Done
        );
    }
}

/// The listing and the read by id must agree on it, or the last pass is repeated until its time is over.
#[test]
#[ignore = "thorough"]
fn a_move_ends_with_an_update_that_only_one_replica_got_while_the_block_arrived() {
    for deaf in [1, 2] {
        let cluster = Cluster::new(USUAL);
        let store = cluster.store().clone();
        cluster.world.at_request(1, BLOCK, move || {
            let object = &store.dump("Article")[0];
            let newer = updated(&store, object, 1_000);
            [deaf, STALE]
                .into_iter()
                .for_each(|node| store.set_deaf(node, true));
            store.put("Article", "", object.id, Some(newer));
            [deaf, STALE]
                .into_iter()
                .for_each(|node| store.set_deaf(node, false));
        });
        cluster
            .world
            .run(&format!("{MOVE} --block-writes-at-most 30s"))
            .succeeds();
        let copied = cluster.store().dump("Copy");
        assert_eq!(copied.len(), 60);
        assert!(copied[0].properties.contains("changed"), "{deaf}");
    }
}

#[test]
fn a_short_page_does_not_end_a_tenant_whose_stamps_are_all_listed() {
    let cluster = Cluster::new(Setup {
        has_tenants: true,
        ..USUAL
    });
    let world = &cluster.world;
    world.run("col backup Article -o backups").succeeds();
    let short = Rule::any(When::Always, Fault::ShortPage(7));
    world.sandbox.faults().add(short);
    let archive = &world.archives("backups")[0];
    world
        .run(&format!(
            "col verify backups/{archive} --live Article --retry-for 1ms"
        ))
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_replica_that_refuses_writes_is_missing_if_that_is_allowed() {
    const AT_QUORUM: (&str, &str) = ("POST", "/v1/batch/objects?consistency_level=QUORUM");
    for said in [
        r#"cannot reach enough replicas: required 3 replicas, got 2: replica "c": "c": read only "s""#,
        r#"cannot reach enough replicas: required 3 replicas, got 2: replica "c": "c": status code: 418, error: 418 Maintenance mode; "#,
    ] {
        let cluster = Cluster::new(USUAL);
        let world = &cluster.nodes[0];
        let truth = cluster.store().dump("Article");
        let archive = world.run("col backup Article").succeeds().path();
        cluster.store().set_deaf(STALE, true);
        let faults = world.sandbox.faults().clone();
        faults.fail_object(truth[0].id, elysiactl::sandbox::ObjectFault::Says(said));
        let restore = format!("col restore {} --transport rest", archive.display());
        world
            .run(&format!("{restore} --name Waits --retry-for 50ms"))
            .exits(Exit::Exhausted);
        assert_eq!(world.sandbox.count(AT_QUORUM.0, AT_QUORUM.1), 0);

        let id = truth[0].id;
        world.at_request(1, AT_QUORUM, move || faults.clear_object(id));
        let ended = world.run(&format!(
            "{restore} --name Copy --allow-degraded --retry-for 5s"
        ));
        ended
            .exits(Exit::Incomplete)
            .assert_has("some replicas were missing");
        assert_eq!(cluster.store().replica(1).dump("Copy").len(), truth.len());
    }
}

#[test]
fn a_node_in_maintenance_is_found_before_a_listing_waits_for_it() {
    let cluster = Cluster::new(USUAL);
    let path = "/v1/objects/Article/ffffffff-ffff-ffff-ffff-ffffffffffff";
    let said =
        "repo: object by id: search index article: status code: 418, error: 418 Maintenance mode";
    let fault = Fault::Status {
        status: 500,
        retry_after: None,
        body: json!({"error": [{"message": said}]}).to_string(),
    };
    let rule = Rule::new("GET", path, When::Nth(1..=1), fault);
    cluster.world.sandbox.faults().add(rule);
    let ended = cluster.world.run("col backup Article --allow-degraded");
    ended
        .exits(Exit::Incomplete)
        .assert_has("in maintenance mode");
}

#[test]
fn a_replica_that_misses_the_deletions_of_a_replace_does_not_bring_the_objects_back() {
    let cluster = Cluster::new(USUAL);
    let world = &cluster.nodes[0];
    let store = cluster.store().clone();
    let archive = world.run("col backup Article -o out").succeeds().path();
    store.fill("Article", 80, 4, 1);
    world.at_request(1, ("DELETE", "/v1/batch/objects"), move || {
        store.set_deaf(STALE, true)
    });
    world
        .run(&format!(
            "col restore {} --replace --force",
            archive.display()
        ))
        .succeeds();
    for node in 1..=3 {
        assert_eq!(cluster.store().replica(node).count("Article"), 60);
    }
}

/// Among many other objects, those of a batch are requested by their ids. A filter would ask only the stale replica.
#[test]
#[ignore = "thorough"]
fn a_merge_that_compares_no_replicas_still_rechecks_scattered_objects_at_quorum() {
    let cluster = Cluster::new(USUAL);
    let world = &cluster.world;
    let store = cluster.store();
    let dumped = store.dump("Article");
    let [stale, archived, newest] =
        [("stale", 0), ("archived", 1_000), ("newest", 2_000)].map(|(title, later)| {
            Vec::from_iter(dumped.iter().map(|original| {
                let mut object = updated(store, original, later);
                object.properties = json!({"title": title}).to_string().into();
                (original.id, object)
            }))
        });
    let put = |versions: &[(Uuid, Object)]| {
        for (id, object) in versions {
            store.put("Article", "", *id, Some(object.clone()));
        }
    };
    put(&archived);
    world.run("col backup Article -o backups").succeeds();
    put(&stale);
    store.fill("Article", 2_500, 4, 2);
    // The first request has only the first object. The others are checked again before they are sent.
    cluster.miss(|_| put(&newest[1..]));

    let archive = &world.archives("backups")[0];
    world
        .run(&format!(
            "col restore backups/{archive} --merge --on-conflict newer --consistency one --force"
        ))
        .succeeds();
    for (id, expected) in archived[..1].iter().chain(&newest[1..]) {
        let found = store.replica(1).object("Article", "", *id).unwrap();
        assert_eq!(found.properties, expected.properties);
    }
}
