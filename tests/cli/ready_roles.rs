//! The ready roles of `docs/permissions.md`, as printed. The sandbox enforces no role, so the test refuses the requests
//! of each action that the role lacks. `tests/scripts/permissions.py` tries a real server.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::World;

const PAGE: &str = include_str!("../../docs/permissions.md");
/// An action, and the method and path of the requests that need it.
type Requests = (&'static str, &'static str, &'static str);
/// The reads and writes whose refusal no job foresees at its start.
const READS: [Requests; 6] = [
    ("read_nodes", "GET", "/v1/nodes"),
    ("read_cluster", "GET", "/v1/cluster"),
    ("read_aliases", "GET", "/v1/aliases"),
    ("read_roles", "GET", "/v1/authz/roles"),
    ("read_users", "GET", "/v1/users/db"),
    ("read_groups", "GET", "/v1/authz/groups"),
];
const WRITES: [Requests; 2] = [
    ("delete_data", "DELETE", "/v1/batch/objects"),
    ("update_collections", "PUT", "/v1/schema/Article"),
];

/// A server whose API key has the printed role with this name, and that enforces it for these `requests`.
fn server_with_role(name: &str, requests: &[Requests]) -> World {
    let blocks = PAGE.split("```json").skip(1);
    let role = blocks
        .map(|it| serde_json::from_str::<Value>(it.split("```").next().unwrap()).unwrap())
        .find(|it| it["name"] == name)
        .unwrap();
    let world = World::new(Settings {
        api_key: Some("secret".to_owned()),
        ..Settings::default()
    });
    std::fs::write(world.path().join("key"), "secret").unwrap();
    world.store().enable_roles();

    let answer = |method: &str, path: &str, status: u16, body: Value| {
        let reply = Fault::Status {
            status,
            retry_after: None,
            body: body.to_string(),
        };
        let rule = Rule::new(method, path, When::Always, reply);
        world.sandbox.faults().add(rule);
    };
    answer("GET", "/v1/users/own-info", 200, json!({"roles": [role]}));
    let permissions = role["permissions"].as_array().unwrap();
    for &(action, method, path) in requests {
        if !permissions.iter().any(|it| it["action"] == action) {
            answer(method, path, 403, json!({}));
        }
    }
    world
}

#[test]
fn the_ready_roles_back_up_and_restore_without_skipping_a_step() {
    let source = server_with_role("elysiactl-backup", &READS);
    let store = source.store();
    let mut definition = sample_definition("Article");
    definition["vectorIndexConfig"] = json!({"sq": {"enabled": true}});
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in ["active", "inactive"] {
        store.add_tenant("Article", tenant, Activity::Hot);
    }
    store.fill("Article", 10, 4, 1);
    store.train("Article");
    store.set_activity("Article", "inactive", Activity::Cold);
    store.add_alias("Current", "Article");
    let backup = source.run("col backup --all --activate-tenants --with-access --api-key-file key");

    let target = server_with_role("elysiactl-restore", &[&READS[..], &WRITES].concat());
    let from = source.at("backups");
    let restore = target.run(&format!(
        "col restore --all --from {from} --api-key-file key"
    ));
    for ended in [backup, restore] {
        let ended = ended.succeeds();
        assert!(!ended.has("permission"), "{ended:#?}");
    }
    assert!(target.sandbox.count("DELETE", "/v1/batch/objects") > 0);
    assert_eq!(target.store().compressed_shards("Article").len(), 2);
    assert_eq!(target.store().aliases()["Current"], "Article");
}
