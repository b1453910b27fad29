//! A server with `OPERATIONAL_MODE=ReadOnly`. The texts are those of 1.39.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::{Exit, Moment, World};

const REFUSAL: &str = "read-only mode is enabled temporally at the config level: write operations are not allowed during this time";

/// Two active tenants and an inactive one, with ten objects each.
fn read_only() -> World {
    read_only_with(&[("POST", "/grpc.health", 503, REFUSAL.to_owned())])
}

/// Like [`read_only`], with these further replies in place of a refused check of gRPC's health.
fn read_only_with(replies: &[(&str, &str, u16, String)]) -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["amber", "blue", "coral"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 30, 4, 1);
    world
        .store()
        .set_activity("Article", "blue", Activity::Cold);
    let nodes =
        json!({"nodes": [{"name": "node1", "status": "HEALTHY", "operationalMode": "ReadOnly"}]});
    let refusal = json!({"error": [{"message": REFUSAL}]});
    let usual = [
        ("GET", "/v1/nodes", 200, nodes.to_string()),
        ("PUT", "/v1/schema", 503, refusal.to_string()),
    ];
    for (method, path, status, body) in usual.iter().chain(replies).cloned() {
        let fault = Fault::Status {
            status,
            retry_after: None,
            body,
        };
        world
            .sandbox
            .faults()
            .add(Rule::new(method, path, When::Always, fault));
    }
    world
}

fn assert_has_active_tenants(world: &World) {
    world.sandbox.faults().clear();
    let folder = world.at("backups");
    let archives = world.archives("backups");
    assert_eq!(archives.len(), 1);
    world.run(&format!("col restore {folder}/{} --name Copy", archives[0]));
    assert_eq!(world.store().dump("Copy").len(), 20);
}

#[test]
#[ignore = "thorough"]
fn a_backup_has_the_active_tenants_and_is_incomplete() {
    for transport in ["rest", "grpc"] {
        let world = read_only();
        let words = format!(
            "col backup Article --activate-tenants --verify --retry-for 1s --transport {transport}"
        );
        let ended = world.run(&words).exits(Exit::Incomplete);
        assert!(
            ended.stderr.contains("refuses to activate tenants: blue"),
            "{ended:#?}"
        );
        assert_eq!(world.sandbox.count("PUT", "/"), 0);
        assert_has_active_tenants(&world);
    }
}

#[test]
fn the_mode_is_noticed_although_grpc_is_healthy() {
    let world = read_only_with(&[]);
    let words = "col backup Article --activate-tenants --retry-for 1s --transport grpc";
    world.run(words).exits(Exit::Incomplete);
    assert_has_active_tenants(&world);
}

#[test]
fn a_gateway_that_hides_the_nodes_does_not_stop_the_activation() {
    let world = read_only();
    world.sandbox.faults().clear();
    let fault = Fault::Status {
        status: 502,
        retry_after: None,
        body: String::new(),
    };
    let rule = Rule::new("GET", "/v1/nodes", When::Always, fault);
    world.sandbox.faults().add(rule);
    let words = "col backup Article --activate-tenants --retry-for 1s --transport grpc";
    world.run(words).succeeds();
}

#[test]
fn such_a_backup_stays_incomplete_if_it_continues_after_the_mode_has_ended() {
    let world = read_only();
    let words = "col backup Article --activate-tenants --transport grpc --batch-size 2 --resume --retry-for 1s";
    world.run_killed(
        words,
        8,
        ("POST", "/weaviate.v1.Weaviate/Search"),
        Moment::Before,
    );
    assert!(world.unfinished().is_some());
    world.sandbox.faults().clear();
    let ended = world.run(words).exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("refuses to activate tenants: blue"),
        "{ended:#?}"
    );
}

#[test]
fn health_names_the_mode() {
    let ended = read_only().run("health --transport grpc").succeeds();
    assert!(
        ended
            .stdout
            .contains("OPERATIONAL_MODE=ReadOnly refuses all writes on node1"),
        "{ended:#?}"
    );
    assert!(!ended.stdout.contains("unknown"), "{ended:#?}");
}
