//! What `status` says after an accident, and after a recovery that has not ended.

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition, sample_id};
use serde_json::json;
use support::program::{Exit, World};

use super::shop::{
    archives, column, counts, fix, follow, lines, new_machine, plain, problems, recover_by_status,
    saved, shop, tenanted, write_profiles,
};

const ALL: &str = "col restore --all --verify --resume";

fn lose_the_server(world: &World) {
    world.store().restore(&Store::new().snapshot());
}

/// Follows the first choice of the first problem until `status` has none.
fn solve(world: &World) {
    for _ in 0..6 {
        let lines = world.run("status --json").json();
        let Some(problem) = lines.iter().find(|it| it["is_problem"] == true) else {
            return;
        };
        let choice = problem["remedy"]
            .as_str()
            .unwrap()
            .split("; or")
            .next()
            .unwrap();
        for (number, command) in choice.split("`elysiactl ").skip(1).enumerate() {
            let flags = if command.starts_with("col restore") {
                "--force"
            } else {
                ""
            };
            follow(world, choice, number, flags).succeeds();
        }
    }
    panic!("the fixes lead nowhere: {:#?}", problems(world));
}

#[test]
#[ignore = "thorough"]
fn the_replace_of_one_tenant_does_not_explain_the_loss_of_the_others() {
    // The replace may also delete many objects that the archive never had.
    for imported in [0, 200] {
        let world = saved(tenanted(&["a", "b", "c", "d"]), "keep_last = 1");
        let whole = archives(&world, "Doc").remove(0);
        world.run("col clear Doc --method by-id --force").succeeds();
        if imported == 0 {
            world.run("col backup").succeeds();
        } else {
            world.store().fill("Doc", imported, 4, 2);
            world.run("col clear Doc --tenant b,c,d --force").succeeds();
        }
        world
            .run(&format!("col restore {whole} --tenant a --replace --force"))
            .succeeds();
        solve(&world);
        assert_eq!(counts(&recover_by_status(&world)), "Doc=40");
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_that_has_kept_a_write_explains_what_it_has_deleted_and_no_more() {
    let world = saved(plain(&["Leaf"]), "");
    let good = archives(&world, "Leaf").remove(0);
    let store = world.store().clone();
    store.fill("Leaf", 30, 4, 2);
    world.run("col backup").succeeds();
    world.at_request(1, ("DELETE", "/v1/batch/objects"), move || {
        store.fill("Leaf", 1, 4, 3)
    });
    world
        .run(&format!("col restore {good} --replace --force"))
        .exits(Exit::Incomplete);
    assert!(!column(&problems(&world), "remedy").contains("--merge"));
    for at in 0..3 {
        world
            .store()
            .put("Leaf", "", sample_id("Leaf", 1, at), None);
    }
    let remedy = column(&problems(&world), "remedy");
    assert!(
        remedy.contains("removed 30 of these objects, and no job explains the other 2"),
        "{remedy}"
    );
    assert!(
        remedy.find("col backup").unwrap() < remedy.find("--merge").unwrap(),
        "{remedy}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_small_collection_is_part_of_the_loss_of_its_server() {
    for is_created_again in [true, false] {
        let world = plain(&["Small"]);
        world.store().fill("Main", 100, 4, 1);
        let world = saved(world, "keep_last = 1");
        lose_the_server(&world);
        world
            .store()
            .fill(if is_created_again { "Main" } else { "New" }, 30, 4, 2);
        world.run("col backup").succeeds();
        if !is_created_again {
            world.run("col restore --latest Main").succeeds();
            world.run("col backup").succeeds();
        }
        solve(&world);
        assert_eq!(recover_by_status(&world).store().count("Small"), 10);
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_does_not_decide_about_a_collection_that_has_shrunk_and_was_held_back() {
    for is_wanted in [true, false] {
        let world = plain(&["Small"]);
        world.store().fill("Main", 50, 4, 1);
        let world = saved(world, "keep_last = 1");
        world
            .run("col clear Small --method by-id --force")
            .succeeds();
        world.store().fill("Small", 2, 4, 2);
        world.run("col backup").succeeds();
        lose_the_server(&world);
        world.run(ALL).exits(Exit::Declined);
        world.run("col backup").succeeds();
        world
            .run("status --state-dir elsewhere")
            .exits(Exit::Difference);
        let expected = if is_wanted {
            solve(&world);
            "Main=50 Small=12"
        } else {
            follow(&world, &column(&problems(&world), "remedy"), 2, "").succeeds();
            "Main=50"
        };
        assert_eq!(counts(&recover_by_status(&world)), expected);
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_does_not_decide_about_a_collection_that_an_application_has_created_again() {
    for (is_deleted, expected) in [(true, "Main=50 Small=10"), (false, "Main=50 Small=18")] {
        let world = plain(&["Small"]);
        world.store().fill("Main", 50, 4, 1);
        let world = saved(world, "");
        world.run("col rm Main Small --force").succeeds();
        world.store().fill("Small", 8, 4, 2);
        world.run(ALL).exits(Exit::TargetRefused);
        if is_deleted {
            world.run("col rm Small --force").succeeds();
        }
        world.run("col backup").succeeds();
        solve(&world);
        assert_eq!(counts(&world), expected);
    }
}

#[test]
fn an_empty_server_at_a_new_address_is_told_to_restore() {
    let old = saved(plain(&["A"]), "");
    let new = new_machine(&old);
    write_profiles(&new, &[("default", &new, "")]);
    fix(&new, "");
    assert_eq!(counts(&new), "A=10");
}

#[test]
#[ignore = "thorough"]
fn status_knows_what_the_restore_says_about_a_vectorizer() {
    let with_module = || Settings {
        modules: vec!["text2vec-ollama".to_owned()],
        ..Settings::default()
    };
    let world = World::new(with_module());
    let mut schema = sample_definition("A");
    schema["vectorizer"] = json!("text2vec-ollama");
    support::post(world.sandbox.addr(), "/v1/schema", &schema.to_string());
    world.store().fill("A", 5, 4, 1);
    let world = saved(world, "");
    assert!(
        !world
            .run("status")
            .succeeds()
            .stdout
            .contains("--revectorize")
    );
    world.store().fill("A", 2, 0, 2);
    world.run("col backup").succeeds();
    let printed = world.run("status").succeeds().stdout;
    lose_the_server(&world);
    world.run(ALL).exits(Exit::Declined);
    follow(&world, &printed, 0, "--dry-run").succeeds();
    let status = format!("status --from out --cluster-label {}", world.sandbox.url());
    let found = column(
        &lines(&new_machine(&world), &status, "finding", Exit::Difference),
        "message",
    );
    assert!(
        found.contains("does not have the vectorizer module"),
        "{found}"
    );
}

#[test]
#[ignore = "thorough"]
fn the_schema_on_the_server_shows_the_references_of_an_encrypted_archive() {
    let world = shop();
    let key = world.run("key new key").succeeds().stdout;
    write_profiles(
        &world,
        &[(
            "default",
            &world,
            "activate_tenants = true\ncollections = ['Order']",
        )],
    );
    world
        .run(&format!("col backup --encrypt-to {key}"))
        .succeeds();
    assert!(column(&problems(&world), "message").contains("it refers to `Customer`"));
    fix(&world, "");
    assert!(
        world
            .run("status")
            .succeeds()
            .stdout
            .contains("--decrypt-with")
    );
}

#[test]
#[ignore = "thorough"]
fn the_growth_of_one_tenant_does_not_hide_what_a_replace_cannot_explain() {
    let world = saved(tenanted(&["a"]), "");
    let good = archives(&world, "Doc").remove(0);
    let store = world.store();
    store.fill("Doc", 100, 4, 2);
    store.add_tenant("Doc", "b", Activity::Hot);
    store.fill("Doc", 20, 4, 3);
    world.run("col backup").succeeds();
    world
        .run(&format!("col restore {good} --tenant a --replace --force"))
        .succeeds();
    store.remove_tenant("Doc", "b");
    store.add_tenant("Doc", "c", Activity::Hot);
    store.fill("Doc", 10, 4, 4);
    world.run("col backup").succeeds();
    assert!(column(&problems(&world), "remedy").contains("--merge"));
}
