//! One printed command does the whole job.

use elysiactl::sandbox::{Settings, sample_id};
use serde_json::json;
use support::program::World;

use super::{filled, printed, says, send, shop};

const BACKUP: &str =
    "col backup --all -o n --with-access --verify --keep-last 1 --cluster-label prod";
const STATUS: &str = "status --from n --cluster-label prod";

/// A server with a role and a user, which are backed up in `n`.
fn with_saved_roles() -> World {
    let world = filled(&["Lamps"]);
    world.store().enable_roles();
    let permission = json!({"action": "read_data", "data": {"collection": "*"}});
    let role = json!({"name": "reader", "permissions": [permission]});
    send(&world, "POST", "authz/roles", &role);
    send(&world, "POST", "users/db/shop", &json!({}));
    world.run(BACKUP).with(0);
    world
}

/// An empty server that sees the archives of `old`.
fn replacement_of(old: &World) -> World {
    let world = shop();
    world.store().enable_roles();
    std::os::unix::fs::symlink(old.at("n"), world.at("n")).unwrap();
    world
}

#[test]
fn the_recovery_that_status_prints_brings_roles_and_users() {
    let old = with_saved_roles();
    let recovery = printed(&old.run(STATUS).with(0).stdout, "col restore --all");
    let world = replacement_of(&old);
    let ended = world.run(&recovery).with(0);
    assert!(!ended.stderr.contains("leaves out"), "{ended:#?}");
    assert!(world.store().key_of("shop").is_some());
    world.run(STATUS).with(0);
}

#[test]
fn the_hints_after_a_restore_without_roles_bring_the_users() {
    let old = with_saved_roles();
    let restore = "col restore --all --from n --verify --resume";
    for is_repeated in [false, true] {
        let world = replacement_of(&old);
        let mut ended = says(world.run(restore), 0, "leaves out");
        if is_repeated {
            let words = format!("{restore} --with-access --new-keys-to keys.json");
            ended = world.run(&words).with(8);
        }
        let hint = printed(&ended.stderr, "col restore");
        world.run(&format!("{hint} --force")).with(0);
        assert!(world.store().key_of("shop").is_some());
    }
}

#[test]
#[ignore = "thorough"]
fn vanished_roles_are_reported_and_kept_until_they_are_back_or_given_up() {
    for (fix, is_back) in [("col restore", true), ("backups prune", false)] {
        let old = with_saved_roles();
        let world = replacement_of(&old);
        world.run("col restore --all --from n").with(0);
        says(world.run(STATUS), 13, "have vanished");
        let is_kept_for_roles = || {
            let plan = world.run("backups prune --from n --keep-last 1 --dry-run");
            plan.with(0)
                .stdout
                .contains("roles and users that the server has lost")
        };
        for _ in 0..2 {
            says(world.run(BACKUP), 0, "1 role, 1 user");
        }
        assert!(is_kept_for_roles());
        let status = says(world.run(STATUS), 13, "have vanished");
        let command = printed(&status.stdout, fix);
        world.run(&format!("{command} --force")).with(0);
        assert_eq!(world.store().key_of("shop").is_some(), is_back);
        world.run(STATUS).with(0);
        let ended = world.run(BACKUP).with(0);
        assert!(!ended.stderr.contains("vanished"), "{ended:#?}");
        assert!(!is_kept_for_roles());
    }
}

#[test]
fn a_printed_path_of_a_key_is_absolute_and_keeps_its_link() {
    let world = World::new(Settings {
        api_key: Some("secret".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Lamps", 1, 4, 1);
    std::fs::write(world.at("of-this-pod"), "secret").unwrap();
    std::os::unix::fs::symlink("of-this-pod", world.at("key")).unwrap();
    let run = |words: &str| world.run(&format!("{words} --api-key-file key")).with(0);
    run("col backup --all -o n --verify");
    let recovery = printed(&run("status --from n").stdout, "col restore");
    let flag = format!("--api-key-file {}", world.at("key"));
    assert!(recovery.ends_with(&flag), "{recovery}");
}

#[test]
fn one_command_brings_a_tenant_back_in_all_collections_that_had_it() {
    let world = shop();
    let user = sample_id("User", 1, 0);
    let by = json!({"by": [{"beacon": format!("weaviate://localhost/User/{user}")}]});
    for (name, property, values) in [
        (
            "User",
            json!({"name": "title", "dataType": ["text"]}),
            json!({"title": "a"}),
        ),
        ("Doc", json!({"name": "by", "dataType": ["User"]}), by),
    ] {
        let schema = json!({"class": name, "properties": [property], "multiTenancyConfig": {"enabled": true}});
        send(&world, "POST", "schema", &schema);
        let tenants = json!([{"name": "x"}, {"name": "y"}, {"name": "z"}]);
        send(&world, "POST", &format!("schema/{name}/tenants"), &tenants);
        for tenant in ["x", "y", "z"] {
            let id = sample_id(name, 1, 0);
            let object = json!({"class": name, "id": id, "tenant": tenant, "properties": values});
            send(&world, "POST", "objects", &object);
        }
    }
    let contents = || ["Doc", "User"].map(|name| world.store().dump(name));
    let before = contents();
    world.run("col backup --all -o n").with(0);
    for name in ["Doc", "User"] {
        send(
            &world,
            "DELETE",
            &format!("schema/{name}/tenants"),
            &json!(["x"]),
        );
    }
    world.run("col backup --all -o n").with(0);
    let refused = world.run("col restore --all --from n --tenant x --merge --force");
    let hint = printed(&refused.with(10).stderr, "col restore");
    world.run(&format!("{hint} --force")).with(0);
    assert!(contents() == before);
}
