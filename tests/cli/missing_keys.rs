//! A server that wants a key is never taken for an empty one, and the hints say that no key was sent.

use elysiactl::sandbox::{Fault, Rule, Settings, When};
use support::program::{Ended, Exit, World};

fn answer(world: &World, path: &str, status: u16, body: &str) {
    let fault = Fault::Status {
        status,
        retry_after: None,
        body: body.to_owned(),
    };
    let faults = world.sandbox.faults();
    faults.add(Rule::new("GET", path, When::Always, fault));
}

/// A server with an admin list, as it answers a caller without a key. Its list of collections is empty.
fn with_admin_list() -> World {
    let world = World::new(Settings::default());
    let refusal = r#"{"error":[{"message":"authorization, forbidden action: user 'anonymous' has insufficient permissions"}]}"#;
    for path in ["/v1/schema/", "/v1/nodes", "/v1/objects"] {
        answer(&world, path, 403, refusal);
    }
    world
}

#[track_caller]
fn assert_asks_for(ended: Ended, flag: &str) {
    let said = ended.stdout + &ended.stderr;
    let is_right = said.contains("no key was sent") && said.contains(flag);
    assert!(is_right && !said.contains("grant the key"), "{said}");
}

#[test]
fn a_server_that_hides_its_collections_is_not_an_empty_one() {
    let world = with_admin_list();
    for (words, code) in [
        ("col ls", Exit::Unauthorised),
        ("config init -o b", Exit::Unauthorised),
        ("status --from b", Exit::Difference),
        ("col backup --all -o b", Exit::Unauthorised),
        ("health", Exit::Unauthorised),
        ("col backup Notes -o b", Exit::Unauthorised),
    ] {
        assert_asks_for(world.run(words).exits(code), "--api-key-file");
    }
    assert!(!world.path().join("config/elysiactl/config.toml").exists());
    World::new(Settings::default()).run("col ls").succeeds();
}

#[test]
fn an_empty_reply_in_the_place_of_the_list_is_no_outage() {
    let world = with_admin_list();
    answer(&world, "/v1/schema", 200, "");
    let refused = world.run("col backup --all -o b").exits(Exit::Unauthorised);
    assert_eq!(world.sandbox.count("GET", "/v1/schema"), 2);
    assert_asks_for(refused, "--api-key-file");
}

#[test]
fn the_hint_names_the_flag_for_the_server_and_for_its_way_to_sign_in() {
    let source = World::with_objects(3);
    let oidc = World::new(Settings::default());
    let refusal = r#"{"code":401,"message":"anonymous access not enabled. Please authenticate through one of the available methods: [OIDC]"}"#;
    answer(&oidc, "/v1/", 401, refusal);
    let copy = |to: &World| source.run(&format!("col copy Article --to {}", to.sandbox.url()));
    assert_asks_for(
        copy(&with_admin_list()).exits(Exit::Unauthorised),
        "--target-api-key-file",
    );
    assert_asks_for(copy(&oidc).exits(Exit::Unauthorised), "--target-token-file");
    let advice = "--token-file, or set `api_key_command`";
    assert_asks_for(oidc.run("health").exits(Exit::Unauthorised), advice);
}
