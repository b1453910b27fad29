//! One printed command does the whole job.

use elysiactl::sandbox::{Activity, Rule, Settings, When, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{create_with_tenants, filled, printed, send, shop};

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
    world.run(BACKUP).succeeds();
    world
}

#[test]
fn the_command_for_a_disaster_has_the_roles_and_users_while_the_server_is_down() {
    let world = with_saved_roles();
    let recovery = |code| {
        let shown = world.run(STATUS).exits(code).stdout;
        let mut spans = shown.split('`');
        let command = spans.find(|it| it.contains("col restore --all"));
        command.expect(&shown).to_owned()
    };
    let usual = recovery(Exit::Done);
    assert!(usual.contains("--with-access --new-keys-to"), "{usual}");
    let faults = world.sandbox.faults();
    faults.add(Rule::any(When::Always, support::status(501)));
    assert_eq!(recovery(Exit::Difference), usual);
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
    let recovery = printed(&old.run(STATUS).succeeds().stdout, "col restore --all");
    let world = replacement_of(&old);
    let ended = world.run(&recovery).succeeds();
    assert!(!ended.stderr.contains("leaves out"), "{ended:#?}");
    assert!(world.store().key_of("shop").is_some());
    world.run(STATUS).succeeds();
}

#[test]
fn the_hints_after_a_restore_without_roles_bring_the_users() {
    let old = with_saved_roles();
    let restore = "col restore --all --from n --verify --resume";
    for is_repeated in [false, true] {
        let world = replacement_of(&old);
        let mut ended = world.run(restore).exits(Exit::Incomplete);
        ended.assert_has("leaves out");
        if is_repeated {
            let words = format!("{restore} --with-access --new-keys-to keys.json");
            ended = world.run(&words).exits(Exit::Mismatch);
        }
        let hint = printed(&ended.stderr, "col restore");
        world.run(&format!("{hint} --force")).succeeds();
        assert!(world.store().key_of("shop").is_some());
    }
}

#[test]
#[ignore = "thorough"]
fn vanished_roles_are_reported_and_kept_until_they_are_back_or_given_up() {
    for (fix, is_back) in [("col restore", true), ("backups prune", false)] {
        let old = with_saved_roles();
        let world = replacement_of(&old);
        world
            .run("col restore --all --from n")
            .exits(Exit::Incomplete);
        world
            .run(STATUS)
            .exits(Exit::Difference)
            .assert_has("have vanished");
        let is_kept_for_roles = || {
            let plan = world.run("backups prune --from n --keep-last 1 --dry-run");
            plan.succeeds()
                .stdout
                .contains("roles and users that the server has lost")
        };
        for _ in 0..2 {
            world.run(BACKUP).succeeds().assert_has("1 role, 1 user");
        }
        assert!(is_kept_for_roles());
        let status = world.run(STATUS).exits(Exit::Difference);
        status.assert_has("have vanished");
        let command = printed(&status.stdout, fix);
        world.run(&format!("{command} --force")).succeeds();
        assert_eq!(world.store().key_of("shop").is_some(), is_back);
        world.run(STATUS).succeeds();
        let ended = world.run(BACKUP).succeeds();
        assert!(!ended.stderr.contains("vanished"), "{ended:#?}");
        assert!(!is_kept_for_roles());
    }
}

#[test]
fn vanished_roles_are_reported_although_a_user_stays() {
    let old = with_saved_roles();
    let world = replacement_of(&old);
    world
        .run("col restore --all --from n")
        .exits(Exit::Incomplete);
    send(&world, "POST", "users/db/shop", &json!({}));
    world
        .run(STATUS)
        .exits(Exit::Difference)
        .assert_has("all roles have vanished");
    world
        .run(BACKUP)
        .succeeds()
        .assert_has("all roles have vanished");
    let status = world.run(STATUS).exits(Exit::Difference);
    let finding = status.stdout.split_once("have vanished").unwrap().1;
    world.run(&printed(finding, "col restore")).succeeds();
    send(&world, "GET", "authz/roles/reader", &json!({}));
    world.run(STATUS).succeeds();
}

#[test]
fn status_prints_one_resume_for_a_killed_backup_and_its_tenants() {
    for names in ["A", "A B"] {
        let world = shop();
        for name in names.split(' ') {
            create_with_tenants(&world, name, &["x"]);
            world.store().set_activity(name, "x", Activity::Cold);
        }
        let backup = format!("col backup {names} -o n --verify --activate-tenants");
        world.run_killed(&backup, 1, ("PUT", "/v1/schema/A/tenants"), Moment::After);
        let status = world.run("status --from n").exits(Exit::Difference);
        status.assert_has("has left tenants of `A` active");
        assert_eq!(
            status.stdout.matches("jobs resume").count(),
            1,
            "{status:#?}"
        );
        world
            .run(&printed(&status.stdout, "jobs resume"))
            .succeeds();
        assert_eq!(world.store().tenants("A")["x"], Activity::Cold);
    }
}

#[test]
fn the_printed_restore_of_roles_creates_no_tenant_and_no_collection() {
    let old = with_saved_roles();
    let schema =
        json!({"class": "Shops", "vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    send(&old, "POST", "schema", &schema);
    send(
        &old,
        "POST",
        "schema/Shops/tenants",
        &json!([{"name": "x"}, {"name": "y"}]),
    );
    old.run(BACKUP).succeeds();
    let world = replacement_of(&old);
    let restored = world
        .run("col restore --all --from n")
        .exits(Exit::Incomplete);
    send(&world, "DELETE", "schema/Shops/tenants", &json!(["x"]));
    world.run("col rm Lamps --force").succeeds();
    let get = |path: &str| support::send(world.sandbox.addr(), "GET", path, "");
    let hint = printed(&restored.stderr, "col restore");
    world.run(&format!("{hint} --dry-run")).succeeds();
    assert!(world.store().key_of("shop").is_none());
    let status = world.run(&format!("{STATUS} -v")).exits(Exit::Difference);
    let finding = status.stdout.split_once("have vanished").unwrap().1;
    for command in [hint, printed(finding, "col restore")] {
        world.run(&command).succeeds();
        assert!(world.store().key_of("shop").is_some());
        assert!(get("/v1/schema/Lamps").starts_with("HTTP/1.1 404"));
        let tenants = get("/v1/schema/Shops/tenants");
        assert!(
            tenants.contains(r#""y""#) && !tenants.contains(r#""x""#),
            "{tenants}"
        );
    }
    world
        .run("col restore --from n --run 0x --exclude * --with-access")
        .exits(Exit::NotFound);
}

/// Removes the summary of the roles and users from the records of all runs, which earlier releases did not write.
fn forget_summaries_of_roles(world: &World) {
    let mut removed = 0;
    for file in std::fs::read_dir(world.at("n/.runs")).unwrap() {
        let path = file.unwrap().path();
        let record = serde_json::from_slice(&std::fs::read(&path).unwrap());
        if let Ok(Value::Object(mut record)) = record
            && record.remove("access").is_some()
        {
            std::fs::write(path, Value::Object(record).to_string()).unwrap();
            removed += 1;
        }
    }
    assert!(removed > 0);
}

#[test]
#[ignore = "thorough"]
fn roles_that_cannot_be_read_are_kept_when_the_server_has_none() {
    let old = with_saved_roles();
    let key = old.run("key new k").succeeds().stdout;
    let backup = format!("{BACKUP} --encrypt-to {}", key.trim());
    std::fs::remove_dir_all(old.at("n")).unwrap();
    old.run(&backup).succeeds();
    forget_summaries_of_roles(&old);
    old.run(STATUS)
        .succeeds()
        .assert_has("not compared with the server");

    let world = replacement_of(&old);
    let with_key = format!("--decrypt-with {}", old.at("k"));
    world
        .run(&format!("col restore --all --from n {with_key}"))
        .exits(Exit::Incomplete);
    world
        .run(STATUS)
        .exits(Exit::Difference)
        .assert_has("may have vanished");

    // Retention also keeps the last archive that was decrypted, so a newer one is decrypted.
    for _ in 0..2 {
        world
            .run(&backup)
            .succeeds()
            .assert_has("may have vanished");
        world
            .run(&format!("col verify latest --from n {with_key}"))
            .succeeds();
    }
    world
        .run("backups prune --from n --keep-last 1 --dry-run")
        .succeeds()
        .assert_has("roles and users that the server has lost");

    let status = world.run(STATUS).exits(Exit::Difference);
    status.assert_has("with the key of the archives");
    let restore = printed(&status.stdout, "col restore");
    world.run(&format!("{restore} {with_key}")).succeeds();
    assert!(world.store().key_of("shop").is_some());
    let accept = printed(&status.stdout, "backups prune");
    world.run(&format!("{accept} --force")).succeeds();
    world.run(STATUS).succeeds();
}

#[test]
fn the_merge_for_a_shrunk_collection_verifies_and_names_the_need_for_a_key() {
    let world = filled(&["Lamps"]);
    let key = world.run("key new k").succeeds().stdout;
    world
        .run(&format!(
            "col backup --all -o n --verify --encrypt-to {}",
            key.trim()
        ))
        .succeeds();
    world.run("col clear Lamps --force").succeeds();
    let status = world.run("status --from n").exits(Exit::Difference);
    status.assert_has("--passphrase-file) brings the objects back");
    let merge = printed(&status.stdout, "col restore");
    assert!(merge.contains(" --verify"), "{merge}");
    world
        .run(&format!("{merge} --decrypt-with k --force"))
        .succeeds();
    world.run("status --from n").succeeds();
}

#[test]
fn a_negative_time_is_not_taken_for_a_flag() {
    let ended = shop().run("col backup --all --activate-every -1d");
    ended
        .exits(Exit::Usage)
        .assert_has("cannot be negative")
        .assert_has("--activate-every");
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
    let run = |words: &str| world.run(&format!("{words} --api-key-file key")).succeeds();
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
        let schema = json!({"class": name, "vectorizer": "none", "properties": [property], "multiTenancyConfig": {"enabled": true}});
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
    world.run("col backup --all -o n").succeeds();
    for name in ["Doc", "User"] {
        send(
            &world,
            "DELETE",
            &format!("schema/{name}/tenants"),
            &json!(["x"]),
        );
    }
    world.run("col backup --all -o n").succeeds();
    let flags = "--tenant x --merge --on-conflict skip --verify";
    let refused = world.run(&format!("col restore --all --from n {flags} --force"));
    let hint = printed(&refused.exits(Exit::NotFound).stderr, "col restore");
    assert!(hint.contains(flags), "{hint}");
    world.run(&format!("{hint} --force")).succeeds();
    assert!(contents() == before);
}

#[test]
fn without_a_profile_the_printed_commands_keep_the_encryption_and_the_state_directory() {
    let world = filled(&["Lamps"]);
    let key = world.run("key new k").succeeds().stdout;
    let recipient = format!("--encrypt-to {}", key.trim());
    world
        .run(&format!("col backup --all -o n --verify {recipient}"))
        .succeeds();
    world.store().fill("Orders", 1, 4, 1);
    let status = world
        .run("status --from n --state-dir jobs")
        .exits(Exit::Difference);
    let recovery = printed(&status.stdout, "col restore");
    assert!(
        recovery.contains(&format!("--state-dir {}", world.at("jobs"))),
        "{recovery}"
    );
    let backup = printed(&status.stdout, "col backup");
    assert!(!status.has(key.trim()), "{backup}");
    world.run(&backup.replace("<KEY>", key.trim())).succeeds();
    world
        .run("col restore --from n --latest Orders --name Back")
        .exits(Exit::Unauthorised);
    world
        .run("col restore --from n --latest Orders --name Back --decrypt-with k")
        .succeeds();
}

#[test]
fn the_printed_file_for_new_keys_does_not_exist_yet() {
    let old = with_saved_roles();
    let recovery = printed(&old.run(STATUS).succeeds().stdout, "col restore --all");
    let first = replacement_of(&old);
    let world = replacement_of(&old);
    first.run(&recovery).succeeds();
    let mut words = recovery.split(' ');
    let keys = words.find(|it| it.starts_with("keys-")).unwrap();
    std::fs::copy(first.at(keys), world.at(keys)).unwrap();
    world
        .run("col restore --all --from n")
        .exits(Exit::Incomplete);
    let status = world.run(STATUS).exits(Exit::Difference);
    let finding = status.stdout.split_once("have vanished").unwrap().1;
    world.run(&printed(finding, "col restore")).succeeds();
    assert!(world.store().key_of("shop").is_some());
}

#[test]
fn a_tenant_stays_awaited_while_a_merge_leaves_it_without_references() {
    let world = shop();
    let by = json!({"name": "by", "dataType": ["Doc"]});
    let schema = json!({"class": "Doc", "vectorizer": "none", "properties": [by], "multiTenancyConfig": {"enabled": true}});
    let create = |objects: usize, has_references: bool| {
        send(&world, "POST", "schema", &schema);
        send(
            &world,
            "POST",
            "schema/Doc/tenants",
            &json!([{"name": "x"}]),
        );
        for nth in 0..objects {
            let mut object = json!({"class": "Doc", "id": sample_id("Doc", 1, nth), "tenant": "x"});
            if has_references && nth > 0 {
                let beacon = format!("weaviate://localhost/Doc/{}", sample_id("Doc", 1, 0));
                object["properties"] = json!({"by": [{"beacon": beacon}]});
            }
            send(&world, "POST", "objects", &object);
        }
    };

    create(4, true);
    let before = world.store().dump("Doc");
    world.run("col backup --all -o n --verify").succeeds();

    let inactive = json!([{"name": "x", "activityStatus": "COLD"}]);
    send(&world, "PUT", "schema/Doc/tenants", &inactive);
    world
        .run("col backup --all -o n --verify --skip-inactive")
        .succeeds();

    world.run("col rm Doc --force").succeeds();
    create(2, false);
    world
        .run("col restore --all --from n --merge --force")
        .exits(Exit::Incomplete);

    let fix = printed(
        &world.run("status --from n").exits(Exit::Difference).stdout,
        "col restore",
    ) + " --force";
    let merged = world.run(&fix).exits(Exit::Incomplete);
    merged.assert_has("without some of its references");
    world.run("status --from n").exits(Exit::Difference);

    world
        .run(&printed(&merged.stderr, "col restore --retry-rejects"))
        .succeeds();
    world.run(&fix).succeeds();
    world.run("status --from n").succeeds();
    assert!(world.store().dump("Doc") == before);
}
