//! `status` and the scheduled backup notice what was emptied, deleted or hidden since the last backup, and each alarm
//! can be ended.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Exit, World, start};

/// Writes the profile, with these further `keys` in its backup table.
fn write_profile(world: &World, keys: &str) {
    let text = format!("[profile.default.backup]\noutput = '~/vault'\nverify = true\n{keys}");
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), text).unwrap();
}

/// Runs `status`, which must end with `exit`, and returns the finding whose message contains `text`.
#[track_caller]
fn finding(world: &World, exit: Exit, text: &str) -> Value {
    let lines = world.run("status --json").exits(exit).json();
    let has_text = |line: &&Value| line["message"].as_str().is_some_and(|it| it.contains(text));
    let found = lines.iter().find(has_text);
    found.unwrap_or_else(|| panic!("{lines:#?}")).clone()
}

/// Runs the first command of the remedy.
#[track_caller]
fn apply_remedy(world: &World, finding: &Value, flags: &str) {
    let mut spans = finding["remedy"].as_str().unwrap().split('`');
    let command = spans.find_map(|it| it.strip_prefix("elysiactl ")).unwrap();
    world.run(&format!("{command} {flags}")).succeeds();
}

/// A saved collection `Shop` with this number of tenants of four objects each. Only `t0` to `t{active - 1}` are active.
fn shop(tenants: usize, active: usize) -> World {
    let world = World::with_objects(0);
    let store = world.store();
    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    (0..tenants).for_each(|it| store.add_tenant("Shop", &format!("t{it}"), Activity::Hot));
    store.fill("Shop", 4 * tenants, 4, 1);
    (active..tenants).for_each(|it| store.set_activity("Shop", &format!("t{it}"), Activity::Cold));
    write_profile(&world, "activate_tenants = true");
    world.run("col backup").succeeds();
    world
}

/// Deletes the objects of a tenant of `Shop`, except for the first `kept`.
fn thin(world: &World, tenant: &str, kept: usize) {
    let objects = world.store().dump("Shop").into_iter();
    for object in objects.filter(|it| it.tenant == tenant).skip(kept) {
        world.store().put("Shop", tenant, object.id, None);
    }
}

#[test]
fn inactive_tenants_do_not_hide_that_a_collection_was_cleared() {
    let world = shop(10, 2);
    let before = world.store().dump("Shop");
    world
        .run("col clear Shop --with-inactive --force")
        .succeeds();
    let message = "`Shop`: its 2 active tenants have 0 objects, and had 8";
    let problem = finding(&world, Exit::Difference, message);
    apply_remedy(&world, &problem, "--force");
    assert!(world.store().dump("Shop") == before);
    world.run("status").succeeds();
}

#[test]
fn a_backup_ends_the_alarm_about_several_emptied_tenants() {
    let world = shop(30, 2);
    thin(&world, "t0", 0);
    thin(&world, "t1", 0);
    finding(
        &world,
        Exit::Difference,
        "its 2 active tenants have 0 objects",
    );
    world.run("col backup").succeeds();
    finding(
        &world,
        Exit::Done,
        "were emptied since the backup before the last",
    );
}

#[test]
fn a_small_loss_in_the_active_tenants_is_a_note_and_deactivation_is_none() {
    let world = shop(12, 2);
    world.store().set_activity("Shop", "t1", Activity::Cold);
    let calm = world.run("status").succeeds();
    assert!(!calm.stdout.contains("tenant"), "{calm:#?}");

    thin(&world, "t0", 2);
    let halved = finding(
        &world,
        Exit::Done,
        "its 1 active tenant has 2 objects, and had 4",
    );
    assert_eq!(halved["level"], "note");
    thin(&world, "t0", 0);
    let emptied = finding(&world, Exit::Done, "1 tenant of Shop was emptied");
    apply_remedy(&world, &emptied, "--force");
    assert_eq!(world.store().count("Shop"), 48);
}

#[test]
fn one_emptied_tenant_among_active_ones_is_named() {
    let world = shop(4, 4);
    thin(&world, "t2", 0);
    finding(&world, Exit::Done, "was emptied since the last backup: t2");
}

#[test]
fn empty_active_tenants_get_a_note_if_the_archive_hides_their_counts() {
    let world = shop(4, 2);
    let public = world.run("key new key").succeeds().stdout;
    world
        .run(&format!("col backup --encrypt-to {public}"))
        .succeeds();
    thin(&world, "t0", 0);
    thin(&world, "t1", 0);
    finding(&world, Exit::Done, "its 2 active tenants have 0 objects");
}

/// The saved collections `Article` and the much smaller `Author`, to which `Article` may refer.
fn articles_and_authors(has_reference: bool) -> World {
    let world = World::new(Settings::default());
    world.store().fill("Author", 2, 4, 1);
    let mut definition = sample_definition("Article");
    if has_reference {
        let reference = json!({"name": "author", "dataType": ["Author"]});
        definition["properties"]
            .as_array_mut()
            .unwrap()
            .push(reference);
    }
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 20, 4, 1);
    write_profile(&world, "");
    world
}

#[test]
fn a_deleted_collection_is_a_problem_while_a_reference_leads_to_it() {
    let world = articles_and_authors(true);
    world.run("col backup").succeeds();
    world.run("col rm Author --force").succeeds();
    finding(&world, Exit::Difference, "not on the server: Author");
    world.run("col backup").succeeds();
    let problem = finding(&world, Exit::Difference, "not on the server: Author");
    assert!(
        problem["remedy"].to_string().contains("`exclude`"),
        "{problem}"
    );
    write_profile(&world, "exclude = ['Author']");
    world.run("status").succeeds();
}

#[test]
fn a_deleted_collection_is_a_problem_while_an_alias_leads_to_it() {
    let world = articles_and_authors(false);
    world.store().add_alias("Writer", "Author");
    world.run("col backup").succeeds();
    world.run("col rm Author --force").succeeds();
    let problem = finding(&world, Exit::Difference, "not on the server: Author");
    apply_remedy(&world, &problem, "");
    world.run("status").succeeds();
}

#[test]
fn a_vanished_alias_is_a_note() {
    let world = articles_and_authors(false);
    let without_alias = world.store().snapshot();
    world.store().add_alias("Writer", "Author");
    world.run("col backup").succeeds();
    assert!(!world.run("status").succeeds().has("vanished"));
    world.store().restore(&without_alias);
    finding(&world, Exit::Done, "vanished since the last backup: Writer");
}

#[test]
fn the_level_tells_a_deleted_collection_from_a_saved_one() {
    let world = articles_and_authors(false);
    world.run("col backup").succeeds();
    world.run("col rm Author --force").succeeds();
    world.run("col backup").succeeds();
    assert_eq!(
        finding(&world, Exit::Done, "not on the server")["level"],
        "note"
    );
    assert_eq!(
        finding(&world, Exit::Done, "verified archive")["level"],
        "ok"
    );
    world.store().fill("New", 1, 4, 1);
    let unsaved = finding(&world, Exit::Difference, "no complete archive");
    assert_eq!(unsaved["level"], "problem");
}

const KEY: &str = "--api-key-file key";

fn answer(world: &World, path: &str, status: u16, body: &Value) {
    let fault = Fault::Status {
        status,
        retry_after: None,
        body: body.to_string(),
    };
    let rule = Rule::new("GET", path, When::Always, fault);
    world.sandbox.faults().add(rule);
}

/// `Doc` and `Invoice` have been saved. Since then the server lists only `Doc`, and the key's role has only that.
fn only_doc_is_listed() -> World {
    only_doc_is_listed_after(|world| {
        world.store().fill("Invoice", 2, 4, 1);
        world.run(&format!("col backup {KEY}")).succeeds();
    })
}

/// Like [`only_doc_is_listed`], after a `history` that begins with `Doc` and a profile.
fn only_doc_is_listed_after(history: impl FnOnce(&World)) -> World {
    let world = World::new(Settings {
        api_key: Some("secret".to_owned()),
        ..Settings::default()
    });
    std::fs::write(world.at("key"), "secret").unwrap();
    world.store().fill("Doc", 9, 4, 1);
    let without_invoice = world.store().snapshot();
    write_profile(&world, "");
    history(&world);

    world.store().restore(&without_invoice);
    let permission = json!({"action": "read_collections", "collections": {"collection": "Doc"}});
    let aliases = json!({"action": "read_aliases", "aliases": {"collection": "*"}});
    let report = json!({"roles": [{"name": "backup", "permissions": [permission, aliases]}]});
    answer(&world, "/v1/users/own-info", 200, &report);
    world
}

#[test]
fn a_collection_that_the_key_may_no_longer_read_does_not_count_as_deleted() {
    let world = only_doc_is_listed();
    answer(
        &world,
        "/v1/schema/Invoice",
        403,
        &json!({"error": [{"message": "forbidden"}]}),
    );
    let status = format!("status {KEY}");
    let backup = format!("col backup {KEY}");
    let alarm = world.run(&status).exits(Exit::Difference);
    alarm.assert_has("may no longer read: Invoice");
    for _ in 0..2 {
        let night = world.run(&backup).exits(Exit::Unauthorised);
        night.assert_says("`exclude`").assert_says("--retire");
    }
    assert_eq!(world.archives("vault").len(), 4);
    world.run(&status).exits(Exit::Difference);

    let spare = World::new(Settings::default());
    spare
        .run(&format!("col restore --all --from {}", world.at("vault")))
        .succeeds();
    assert_eq!(spare.store().count("Invoice"), 2);

    write_profile(&world, "exclude = ['Invoice']");
    world.run(&backup).succeeds();
    world.run(&status).succeeds();
}

#[test]
fn a_key_for_some_collections_still_sees_that_one_was_deleted() {
    let world = only_doc_is_listed();
    world.run(&format!("status {KEY}")).succeeds();
    world.run(&format!("col backup {KEY}")).succeeds();
    // The permission is taken away after a backup has found the collection deleted.
    answer(
        &world,
        "/v1/schema/Invoice",
        403,
        &json!({"error": [{"message": "forbidden"}]}),
    );
    world.run(&format!("col backup {KEY}")).succeeds();
    world.run(&format!("status {KEY}")).succeeds();
}

#[test]
fn collections_that_only_another_key_has_saved_by_name_raise_no_alarm() {
    let world = only_doc_is_listed_after(|world| {
        world.run(&format!("col backup {KEY}")).succeeds();
        world.store().fill("Invoice", 2, 4, 1);
        world.store().fill("Salary", 2, 4, 1);
        world
            .run(&format!("col backup Invoice Salary {KEY}"))
            .succeeds();
    });
    let refusal = json!({"error": [{"message": "forbidden"}]});
    answer(&world, "/v1/schema/Invoice", 403, &refusal);
    answer(&world, "/v1/schema/Salary", 403, &refusal);

    for command in ["status", "col backup", "status"] {
        world.run(&format!("{command} {KEY}")).succeeds();
    }
}

#[test]
fn a_profile_saves_roles_wherever_it_can_unless_it_says_otherwise() {
    let saves_roles = |world: &World, words: &str| {
        let ended = world.run(words).succeeds();
        ended.has("the backup includes")
    };
    let world = World::with_objects(3);
    write_profile(&world, "");
    assert!(!saves_roles(&world, "col backup"));

    world.store().enable_roles();
    assert!(saves_roles(&world, "col backup"));
    let files = std::fs::read_dir(world.at("vault/.runs")).unwrap();
    let names = Vec::from_iter(files.map(|it| it.unwrap().file_name().into_string().unwrap()));
    assert!(
        names.iter().any(|it| it.ends_with("access.json")),
        "{names:?}"
    );
    assert!(!saves_roles(&world, "col backup Article"));
    let mut command = world.command("col backup");
    command.env("ELYSIACTL_WITH_ACCESS", "0");
    assert!(!start(command).wait().succeeds().has("the backup includes"));
    write_profile(&world, "with_access = false");
    assert!(!saves_roles(&world, "col backup"));

    write_profile(&world, "");
    answer(
        &world,
        "/v1/authz/roles",
        403,
        &json!({"error": [{"message": "forbidden"}]}),
    );
    // The server had no custom role and no user, so nothing is missing.
    assert!(!saves_roles(&world, "col backup"));
}

#[test]
fn a_gateway_without_the_routes_of_roles_does_not_stop_the_night() {
    let world = World::with_objects(3);
    world.store().enable_roles();
    write_profile(&world, "");
    let page = Fault::Proxy {
        status: 404,
        body: "<html><title>404 Not Found</title></html>".to_owned(),
    };
    let rule = Rule::new("GET", "/v1/authz/roles", When::Always, page);
    world.sandbox.faults().add(rule);

    let mut command = world.command("col backup");
    command.env("ELYSIACTL_TEST_SHORT_LIMIT", "0s");
    let night = start(command).wait().succeeds();
    night.assert_says("roles and users are not saved");
    assert_eq!(world.archives("vault").len(), 1);
}

#[test]
fn a_night_never_succeeds_without_saved_roles_because_of_a_gateway() {
    let night = |status: u16, when: When, limit: &str, exit: Exit| {
        let world = World::with_objects(3);
        world.store().enable_roles();
        let role = json!({"name": "reader", "permissions": [{"action": "read_cluster"}]});
        support::post(world.sandbox.addr(), "/v1/authz/roles", &role.to_string());
        write_profile(&world, "");
        world.run("col backup").succeeds();
        let body = "<html><title>Please wait</title></html>".to_owned();
        let rule = Rule::new(
            "GET",
            "/v1/authz/roles",
            when,
            Fault::Proxy { status, body },
        );
        world.sandbox.faults().add(rule);

        let mut command = world.command(&format!("col backup --retry-for {limit}"));
        command.env("ELYSIACTL_TEST_SHORT_LIMIT", "0s");
        let ended = start(command).wait().exits(exit);
        assert_eq!(world.archives("vault").len(), 2);
        ended
    };

    night(404, When::Nth(1..=2), "1m", Exit::Done).assert_says("the backup includes");
    night(404, When::Always, "1s", Exit::Unauthorised).assert_says("with_access = false");
    night(501, When::Always, "1s", Exit::Unauthorised).assert_says("with_access = false");
}
