//! The hints of refused deletions lead to exactly what the user meant.

use elysiactl::sandbox::Activity;
use serde_json::json;
use support::program::{Ended, Exit, World, start};

use crate::tables::{self, arrived, restore};

/// Runs a line of a hint or of the manual in a shell.
pub fn run_in_shell(world: &World, line: &str) -> Ended {
    let program = world.command("");
    let folder = std::path::Path::new(program.get_program())
        .parent()
        .unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let mut shell = world.command_of("bash");
    shell.args(["-o", "pipefail", "-c", line]).env("PATH", path);
    start(shell).wait()
}

/// A collection `T` whose texts are paths of Windows and numbers.
fn chunks() -> World {
    let world = tables::world(&[("source", "text"), ("page", "text")]);
    let table =
        "source,page\ndata\\report.pdf,2\ndata\\report.pdf,16\ndata\\menu.pdf,9\n\"a\nb\",17";
    restore(&world, "a.csv", table, "--derive-ids").succeeds();
    world
}

fn run_where(world: &World, words: &str, filter: &str) -> Ended {
    let mut command = world.command(words);
    command.args(["--where", filter]);
    start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn the_list_for_a_refused_pattern_has_only_its_matches() {
    let world = World::with_objects(1);
    for name in ["Trial_a", "Trial_b", "Collection"] {
        world.store().fill(name, 1, 4, 1);
    }
    let said = world
        .run("col rm Trial_* --force")
        .exits(Exit::Usage)
        .stderr;
    let (_, hint) = said.split_once("hint:").unwrap();
    let line = hint.split('`').nth(1).unwrap();

    run_in_shell(&world, line).succeeds();
    world.run("col rm @names.txt --force").succeeds();
    assert_eq!(world.store().collections(), ["Article", "Collection"]);
}

#[test]
fn a_filter_by_a_reference_leads_to_ids_and_the_manual() {
    let world = World::with_objects(1);
    let properties = json!([{"name": "ofArticle", "dataType": ["Article"]}]);
    let schema = json!({"class": "Passage", "vectorizer": "none", "properties": properties});
    world.store().create(&schema).unwrap();
    for filter in ["ofArticle='a'", "ofArticle.title='a'"] {
        let words = format!("col clear Passage --force --where {filter}");
        let ended = world.run(&words).exits(Exit::Usage);
        ended.assert_says("--ids");
        ended.assert_says("help -k clear#delete-some-objects");
    }
}

#[test]
fn a_clear_refuses_a_path_whose_backslash_would_be_an_escape() {
    let world = chunks();
    for flags in ["--force", "--dry-run", "--force --backup-to out"] {
        let words = format!("col clear T {flags}");
        let ended = run_where(&world, &words, r#"source != "data\report.pdf""#).exits(Exit::Usage);
        ended.assert_says("single quotes keep a backslash");
        ended.assert_says(r"\u000d for a carriage return");
    }
    run_where(&world, "col clear T --force", r#"source = "C:\docs""#)
        .exits(Exit::Usage)
        .assert_says("single quotes keep a backslash");
    assert_eq!(world.store().count("T"), 4);
    assert!(!world.path().join("out").exists());
}

#[test]
fn other_spellings_and_other_commands_keep_their_backslashes() {
    let world = chunks();
    run_where(&world, "col copy T Lines", r#"source = "a\nb""#).succeeds();
    assert_eq!(world.store().count("Lines"), 1);
    for (filter, left) in [
        (r"source = 'data\report.pdf'", 2),
        (r#"source = "a\u000ab""#, 1),
        (r#"source = "data\\menu.pdf""#, 0),
    ] {
        run_where(&world, "col clear T --force", filter).succeeds();
        assert_eq!(world.store().count("T"), left, "{filter}");
    }
}

#[test]
fn a_number_that_is_ordered_against_texts_leads_to_a_list_and_not_to_quotes() {
    let world = chunks();
    let ended = run_where(&world, "col clear T --force", "page > 15").exits(Exit::Usage);
    ended
        .assert_says(r#""9" is above "15""#)
        .assert_says("--ids");
    assert!(!ended.has("in quotes"), "{ended:#?}");
    run_where(&world, "col clear T --force", "page = 15")
        .exits(Exit::Usage)
        .assert_says("write a text in quotes");

    let (_, hint) = ended.stderr.split_once("hint:").unwrap();
    let filter = format!("page {}", hint.split('`').nth(1).unwrap());
    run_where(&world, "col clear T --force", &filter).succeeds();
    let mut pages = Vec::from_iter(arrived(&world).iter().map(|it| it["page"].to_string()));
    pages.sort();
    assert_eq!(pages, [r#""2""#, r#""9""#]);
}

#[test]
#[ignore = "thorough"]
fn too_many_inactive_tenants_lead_to_the_recipe_of_the_manual() {
    let world = tables::world(&[("status", "text")]);
    let schema = json!({"class": "Order", "multiTenancyConfig": {"enabled": true},
        "properties": [{"name": "status", "dataType": ["text"]}]});
    tables::write(&world, "t.json", schema.to_string());
    let tenants = Vec::from_iter((0..10).map(|it| format!("t{it}")));
    let rows = String::from_iter(tenants.iter().map(|it| format!("{it},paid\n{it},open\n")));
    restore(
        &world,
        "a.csv",
        format!("tenant,status\n{rows}"),
        "--derive-ids",
    )
    .succeeds();
    for tenant in &tenants {
        world.store().set_activity("Order", tenant, Activity::Cold);
    }

    for (flags, code) in [
        ("", Exit::TargetRefused),
        ("--activate-tenants", Exit::Usage),
    ] {
        run_where(
            &world,
            &format!("col clear Order --force {flags}"),
            "status = 'paid'",
        )
        .exits(code)
        .assert_says("at most 8")
        .assert_says("help -k clear#many-inactive-tenants");
    }
    world
        .run("col clear --help")
        .assert_has_words("at most eight");

    let page = include_str!("../../docs/clear.md");
    let (_, passage) = page.split_once("## Many inactive tenants").unwrap();
    let recipe = passage
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("text");
    let listed = json!(Vec::from_iter(tenants.iter().map(|it| json!({"name": it}))));
    run_in_shell(&world, &format!("curl() {{ echo '{listed}'; }}{recipe}")).succeeds();
    let left = world.store().dump("Order");
    assert_eq!(left.len(), 10);
    assert!(left.iter().all(|it| it.properties.contains("open")));
    assert!(
        world
            .store()
            .tenants("Order")
            .values()
            .all(|it| *it == Activity::Cold)
    );
}
