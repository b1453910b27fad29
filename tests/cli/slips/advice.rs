//! After an accident or a slip, the advice is short and true, and its commands work.

use elysiactl::sandbox::{Activity, sample_definition};
use serde_json::json;
use support::program::{Exit, World};

use super::{create_with_tenants, filled, in_shell, printed, shop, write_titles};

/// The lines of the fix for the first problem that `status` prints.
fn steps(world: &World) -> Vec<String> {
    let text = world.run("status").exits(Exit::Difference).stdout;
    let mut lines = text.split_once("fix: ").unwrap().1.lines();
    let first = lines.next().into_iter();
    let all = first.chain(lines.take_while(|it| it.starts_with(' ')));
    all.map(|it| it.trim().to_owned()).collect()
}

#[test]
fn the_fix_for_an_emptied_collection_has_one_short_step_in_each_line() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps --verify").succeeds();
    world.run("col clear Lamps --force").succeeds();
    let check = |count: usize| {
        let steps = steps(&world);
        let text = steps.join(" ");
        assert_eq!(steps.len(), count, "{text}");
        assert_eq!(text.matches("`elysiactl ").count(), count, "{text}");
        assert!(steps[1].starts_with("once it exits with 0, or if the loss is intended"));
        let prose = String::from_iter(text.split('`').step_by(2));
        assert!(prose.split_whitespace().count() <= 25, "{text}");
        assert!(!text.contains("tenant"), "{text}");
        text
    };
    check(2);
    world.run("col backup Lamps --verify").succeeds();
    let text = check(3);
    for start in ["col restore", "col backup", "backups prune"] {
        let force = if start == "col restore" {
            "--force"
        } else {
            ""
        };
        world
            .run(&format!("{} {force}", printed(&text, start)))
            .succeeds();
    }
    assert_eq!(world.store().count("Lamps"), 10);
    world.run("status").succeeds();
}

#[test]
fn the_advised_backup_continues_an_unfinished_one_that_activates_tenants() {
    let world = filled(&["Lamps"]);
    let backup = "col backup --all --activate-tenants --verify --resume --batch-size 2";
    world.run(backup).succeeds();
    let pages = ("GET", "/v1/objects?class=Lamps&limit=2");
    world.run_killed(backup, 2, pages, support::program::Moment::Before);
    world.run("col clear Lamps --force").succeeds();
    let text = world.run("status").exits(Exit::Difference).stdout;
    let advised = Vec::from_iter(text.lines().filter(|it| it.contains("col backup")));
    let keeps_flag = |it: &&str| it.contains("--activate-tenants");
    assert!(
        !advised.is_empty() && advised.iter().all(keeps_flag),
        "{text}"
    );
}

#[test]
fn a_deleted_tenant_returns_from_the_last_backup_and_overwrites_no_other_collection() {
    let world = shop();
    let tenants = ["east", "north", "south"];
    for name in ["Cart", "Shop"] {
        create_with_tenants(&world, name, &tenants);
    }
    world.run("col backup --all --verify").succeeds();
    let bring_back = || {
        let said = world.run("status").succeeds();
        said.assert_has("vanished since the last backup: north");
        let fix = said.stdout.split_once("bring them back").unwrap().1;
        let command = printed(fix, "col restore");
        world.run(&format!("{command} --force")).succeeds();
        assert_eq!(world.store().count("Shop"), 9);
        assert!(!command.contains("--force-schema"), "{command}");
        command
    };
    world.store().remove_tenant("Cart", "north");
    world.store().remove_tenant("Shop", "north");
    let command = bring_back();
    assert!(
        command.starts_with("col restore --all --tenant north --merge --verify"),
        "{command}"
    );
    world.store().remove_tenant("Cart", "north");
    world.store().remove_tenant("Shop", "north");
    assert_eq!(bring_back(), command);
    world.store().remove_tenant("Shop", "north");
    write_titles(&world, "Cart", &["north"], "newer");
    let command = bring_back();
    assert!(
        command.starts_with("col restore --latest Shop "),
        "{command}"
    );
}

#[test]
#[ignore = "thorough"]
fn the_command_for_a_deleted_tenant_keeps_new_writes_and_needs_no_other_collection() {
    let world = filled(&["Lamps"]);
    create_with_tenants(&world, "Shop", &["east", "north", "south"]);
    let profile = format!(
        "[profile.default]\nurl = \"{}\"\nprotect = [\"Lamps\"]",
        world.sandbox.url()
    );
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
    let merge = "col restore --latest Lamps --merge --force";
    let lose_north = || {
        world.run("col backup --all --verify").succeeds();
        world.store().remove_tenant("Shop", "north");
        let said = world.run("status").succeeds().stdout;
        let fix = said.split_once("bring them back").unwrap().1;
        format!("{} --force", printed(fix, "col restore"))
    };
    let command = lose_north();
    assert!(command.contains("--all"), "{command}");
    world.run(&command).succeeds();
    world
        .run(merge)
        .exits(Exit::Usage)
        .assert_says("is protected");

    let command = lose_north();
    world.store().add_tenant("Shop", "north", Activity::Hot);
    write_titles(&world, "Shop", &["north"], "newer");
    let before = world.store().dump("Shop");
    world.run(&command).succeeds();
    assert!(world.store().dump("Shop") == before);

    // `Cart` has lost the tenant on purpose, some backups ago.
    create_with_tenants(&world, "Cart", &["east", "north", "south"]);
    world.run("col backup --all --verify").succeeds();
    world.store().remove_tenant("Cart", "north");
    world.run("col backup --all --verify").succeeds();
    world.run(&lose_north()).succeeds();
    assert_eq!(["Cart", "Shop"].map(|it| world.store().count(it)), [6, 9]);
}

#[test]
fn the_patch_for_a_collection_with_the_vector_default_is_named_and_works() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps --verify").succeeds();
    let mut schema = sample_definition("Lamps");
    schema.as_object_mut().unwrap().remove("vectorizer");
    schema["vectorConfig"] =
        json!({"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    world.store().restore(&shop().store().snapshot());
    world.store().create(&schema).unwrap();
    let hint = "pass --schema-patch default-vector.json";
    let restore = |flags| world.run(&format!("col restore {flags} --force"));
    restore("--latest Lamps --merge")
        .exits(Exit::Incompatible)
        .assert_has(hint);
    restore("--latest Lamps --merge --force-schema --dry-run")
        .succeeds()
        .assert_has(hint);
    for flags in ["--latest Lamps --replace", "--all --replace"] {
        restore(flags)
            .exits(Exit::Incompatible)
            .assert_has(hint)
            .assert_has("--merge in the place of");
    }
    let text = steps(&world).join(" ");
    let commands = Vec::from_iter(text.split('`').skip(1).step_by(2));
    let line = format!("{} && {} --force", commands[0], commands[1]);
    let merged = support::program::start(in_shell(&world, &line)).wait();
    assert!(
        !merged
            .succeeds()
            .assert_has("verified")
            .stderr
            .contains("differ")
    );
    assert_eq!(world.store().count("Lamps"), 10);
}

#[test]
fn a_restore_says_that_only_the_schema_is_saved() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps --schema-only").succeeds();
    world.store().restore(&shop().store().snapshot());
    let ended = world.run("col restore --latest Lamps");
    let said = ended
        .exits(Exit::NotFound)
        .assert_has("only the schema of `Lamps` is saved")
        .stderr
        .clone();
    assert!(!said.contains("--exclude"), "{said}");
    world.run(&printed(&said, "col restore")).succeeds();
    assert_eq!(world.store().collections(), ["Lamps"]);
}

#[test]
fn diff_finds_the_latest_archive_in_the_usual_folder() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps").succeeds();
    world.run("col diff Lamps latest:Lamps").succeeds();
    world.store().fill("Lamps", 1, 4, 2);
    world
        .run("col diff latest:Lamps Lamps")
        .exits(Exit::Difference);
}

#[test]
fn rm_needs_no_grpc_address() {
    let world = filled(&["Lamps"]);
    let mut command = world.command("col rm Lamps --force");
    command.env_remove("WEAVIATE_GRPC_URL");
    let said = support::program::start(command).wait().succeeds().stderr;
    assert!(!said.contains("warning"), "{said}");
    assert!(world.store().collections().is_empty());
}
