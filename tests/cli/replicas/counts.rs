//! Without GraphQL, only gRPC gives the count of the majority. A listing counts the replica that answers.

use super::{Cluster, Setup, WITHOUT_GRAPHQL};
use elysiactl::sandbox::{Activity, sample_definition};
use serde_json::json;
use support::program::Exit;

#[test]
fn a_clear_over_rest_does_not_take_a_listing_for_the_count_of_the_majority() {
    let cluster = Cluster::new(WITHOUT_GRAPHQL);
    cluster.miss(|store| store.fill("Article", 12, 4, 2));
    let truth = cluster.store().dump("Article");
    let clear = "col clear Article --force --backup-to backups --transport rest";

    let refused = cluster.world.run(clear).exits(Exit::Incompatible);
    refused.assert_has_words("without GraphQL and gRPC");
    refused.assert_has("--node-url");
    assert!(cluster.store().dump("Article") == truth);

    let nodes = cluster.node_urls();
    cluster.world.run(&format!("{clear} {nodes}")).succeeds();
    assert!(cluster.archived() == truth);
}

#[test]
fn a_backup_over_rest_has_no_proof_without_graphql() {
    let cluster = Cluster::new(WITHOUT_GRAPHQL);
    cluster.miss(|store| store.fill("Article", 12, 4, 2));
    let backup = "col backup Article --transport rest --consistency all";
    cluster.world.run(backup).exits(Exit::Incomplete);
}

#[test]
#[ignore = "thorough"]
fn a_clear_without_graphql_is_proven_by_grpc_or_by_blocked_writes() {
    for (is_balanced, flags) in [
        (false, ""),
        (true, ""),
        (false, "--transport rest --block-writes"),
    ] {
        let cluster = Cluster::new(Setup {
            is_balanced,
            ..WITHOUT_GRAPHQL
        });
        let truth = cluster.store().dump("Article");
        let clear = format!("col clear Article --force --backup-to backups {flags}");
        cluster.world.run(&clear).succeeds();
        assert!(cluster.archived() == truth, "{flags}");
    }
}

#[test]
fn a_replica_that_has_missed_every_object_does_not_pass_for_an_empty_collection() {
    for has_tenants in [false, true] {
        let cluster = Cluster::new(WITHOUT_GRAPHQL);
        let mut definition = sample_definition("Note");
        definition["replicationConfig"] = json!({"factor": 3});
        definition["multiTenancyConfig"] = json!({"enabled": has_tenants});
        cluster.store().create(&definition).unwrap();
        cluster.store().add_tenant("Note", "amber", Activity::Hot);
        let backup = "col backup Note --retry-for 50ms --consistency all";
        cluster.world.run(backup).succeeds();

        cluster.miss(|store| store.fill("Note", 20, 4, 2));
        let backup = "col backup Note --retry-for 50ms";
        let ended = cluster.world.run(backup).exits(Exit::Exhausted);
        ended.assert_has("is stale");
    }
}
