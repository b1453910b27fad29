//! A collection into which an application inserts, so that its counts prove nothing. Jobs measure its replicas.

use std::collections::BTreeSet;

use super::{Cluster, Setup, USUAL, WITHOUT_GRAPHQL};
use elysiactl::sandbox::{Activity, Dumped};
use support::program::Exit;
use uuid::Uuid;

/// Every count, also one over gRPC.
const COUNT: (&str, &str) = ("POST", "/v1/graphql");
const MEASURES: &str = "measuring whether a replica lacks objects";

impl Cluster {
    /// A cluster whose third node has missed 120 objects. Returns the ids of all objects.
    pub(super) fn with_gap(setup: Setup) -> (Self, BTreeSet<Uuid>) {
        let cluster = Cluster::new(setup);
        cluster.miss(|store| store.fill("Article", 120, 4, 2));
        let ids = ids(&cluster.store().dump("Article"));
        (cluster, ids)
    }

    /// From now on, an application inserts an object into each tenant before each count.
    pub(super) fn keep_inserting(&self) {
        self.insert_before_counts(3_000);
    }

    fn insert_before_counts(&self, counts: u64) {
        for number in 1..=counts {
            let store = self.store().clone();
            let insert = move || store.fill("Article", 2, 4, 1_000 + number);
            self.world.at_request(number, COUNT, insert);
        }
    }
}

fn ids(objects: &[Dumped]) -> BTreeSet<Uuid> {
    objects.iter().map(|it| it.id).collect()
}

/// With and without tenants, over GraphQL and without it.
fn ways() -> [(Setup, &'static str); 4] {
    let with_tenants = |setup| Setup {
        has_tenants: true,
        ..setup
    };
    [
        (USUAL, "--transport rest"),
        (WITHOUT_GRAPHQL, ""),
        (with_tenants(USUAL), ""),
        (with_tenants(WITHOUT_GRAPHQL), ""),
    ]
}

#[test]
fn a_backup_of_a_collection_in_use_stops_while_a_replica_lacks_objects() {
    let (cluster, all) = Cluster::with_gap(USUAL);
    cluster.keep_inserting();
    let backup = "col backup Article --resume --retry-for 50ms";

    let stopped = cluster.world.run(backup).exits(Exit::Exhausted);
    stopped.assert_has_words("it lacks about");
    assert_eq!(cluster.world.archives("backups"), [""; 0]);

    cluster.store().repair_replicas();
    cluster.world.run(backup).succeeds();
    assert!(ids(&cluster.archived()).is_superset(&all));
}

#[test]
#[ignore = "thorough"]
fn no_read_of_a_collection_in_use_succeeds_while_a_replica_lacks_objects() {
    for (setup, flags) in ways() {
        let (cluster, _) = Cluster::with_gap(setup);
        cluster.keep_inserting();
        for words in [
            "col backup Article",
            "col backup Article --output -",
            "col copy Article Copy",
            "col copy Article Standby --sync",
        ] {
            let words = format!("{words} {flags} --retry-for 50ms");
            let stopped = cluster.world.run(&words).exits(Exit::Exhausted);
            stopped.assert_has_words("it lacks about");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_of_a_collection_in_use_waits_for_the_repair() {
    for (setup, flags) in ways() {
        let (cluster, all) = Cluster::with_gap(setup);
        cluster.keep_inserting();
        let backup = format!("col backup Article --verify {flags}");
        cluster.run_until_repaired(&backup).succeeds();
        assert!(ids(&cluster.archived()).is_superset(&all), "{setup:?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_later_sync_measures_its_source_too() {
    let cluster = Cluster::new(USUAL);
    let sync = "col copy Article Standby --sync --resume --retry-for 50ms";
    cluster.world.run(sync).succeeds();
    cluster.miss(|store| store.fill("Article", 120, 4, 2));
    let all = ids(&cluster.store().dump("Article"));
    cluster.keep_inserting();

    cluster.world.run(sync).exits(Exit::Exhausted);
    cluster.store().repair_replicas();
    cluster.world.run(sync).succeeds();
    assert!(ids(&cluster.store().dump("Standby")).is_superset(&all));
}

#[test]
#[ignore = "thorough"]
fn a_repair_that_ends_before_the_measurement_hides_no_gap() {
    let cluster = Cluster::new(USUAL);
    let sync = "col copy Article Standby --sync -v";
    cluster.world.run(sync).succeeds();
    cluster.miss(|store| store.fill("Article", 120, 4, 2));
    let all = ids(&cluster.store().dump("Article"));
    cluster.keep_inserting();

    // The repair comes with the last count before the measurement, which follows the first listing.
    let store = cluster.store().clone();
    let repair = move || store.repair_replicas();
    cluster.world.at_request(3, COUNT, repair);
    let ended = cluster.world.run(sync).succeeds();
    assert!(!ended.has("is stale"), "{ended:#?}");
    assert!(ids(&cluster.store().dump("Standby")).is_superset(&all));
}

#[test]
#[ignore = "thorough"]
fn a_healthy_cluster_in_use_is_measured_once_and_succeeds_without_a_warning() {
    for (setup, flags) in ways() {
        for is_balanced in [false, true] {
            let cluster = Cluster::new(Setup {
                is_balanced,
                ..setup
            });
            cluster.keep_inserting();
            let backup = format!("col backup Article --verify -v {flags}");
            let ended = cluster.world.run(&backup).succeeds();
            assert_eq!(ended.stderr.matches(MEASURES).count(), 1, "{ended:#?}");
            assert!(!ended.has("warning"), "{ended:#?}");
            ended.assert_has("replicas: unproven");
        }
    }
}

#[test]
fn an_idle_cluster_is_not_measured() {
    let cluster = Cluster::new(USUAL);
    let ended = cluster
        .world
        .run("col backup Article --verify -v")
        .succeeds();
    assert!(!ended.has(MEASURES) && !ended.has("unproven"), "{ended:#?}");
}

#[test]
fn a_measurement_is_no_proof() {
    let cluster = Cluster::new(USUAL);
    cluster.keep_inserting();
    let backup = "col backup Article --consistency all";
    cluster.world.run(backup).exits(Exit::Incomplete);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_deactivated_during_the_measurement_ends_no_backup() {
    let cluster = Cluster::new(Setup {
        has_tenants: true,
        ..USUAL
    });
    cluster.insert_before_counts(29);
    let store = cluster.store().clone();
    let deactivate = move || store.set_activity("Article", "amber", Activity::Cold);
    cluster.world.at_request(30, COUNT, deactivate);
    let backup = "col backup Article --activate-tenants -v";
    cluster.world.run(backup).succeeds().assert_has(MEASURES);
}
