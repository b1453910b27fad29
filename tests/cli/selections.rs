//! `--where`, `--ids` and `--property`: each verb moves or deletes exactly what is selected.

use std::collections::BTreeSet;

use elysiactl::sandbox::{Activity, Dumped, Settings, Store, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World, start};

/// About a tenth of the sample objects.
const FEW: &str = "views < 100000";
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article");

fn run(world: &World, words: &str, flags: &[&str]) -> Ended {
    let mut command = world.command(words);
    command.args(flags);
    start(command).wait()
}

fn properties(object: &Dumped) -> Value {
    serde_json::from_str(&object.properties).unwrap()
}

/// The tenants and ids of the objects with fewer views than this.
fn with_views_below(world: &World, name: &str, views: i64) -> BTreeSet<(String, String)> {
    let dump = world.store().dump(name);
    let few = dump
        .iter()
        .filter(|it| properties(it)["views"].as_i64().unwrap() < views);
    few.map(|it| (it.tenant.clone(), it.id.to_string()))
        .collect()
}

fn all(world: &World, name: &str) -> BTreeSet<(String, String)> {
    with_views_below(world, name, i64::MAX)
}

fn hot(world: &World, tenants: &[&str]) {
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in tenants {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 300, 4, 1);
}

#[test]
#[ignore = "thorough"]
fn a_backup_holds_the_matching_objects_and_is_no_complete_archive() {
    let world = World::with_objects(300);
    let wanted = with_views_below(&world, "Article", 100_000);
    assert!(wanted.len() > 10 && wanted.len() < 60, "{}", wanted.len());
    let flags = ["--where", FEW];
    let shown = run(&world, "col backup Article -o out --dry-run", &flags).succeeds();
    let count = format!("{} of 300", wanted.len());
    assert!(shown.stdout.contains(&count), "{shown:#?}");
    let ended = run(&world, "col backup Article -o out --verify", &flags).succeeds();
    let note = format!("objects that match `{FEW}`: {}", wanted.len());
    assert!(ended.stderr.contains(&note), "{ended:#?}");
    let archive = ended.path().display().to_string();
    world
        .run(&format!("col restore {archive} --name Copy --verify"))
        .succeeds();
    assert_eq!(all(&world, "Copy"), wanted);
    world
        .run(&format!("col verify {archive} --live"))
        .succeeds();
    world
        .run("col restore latest:Article --from out --name Other")
        .exits(Exit::NotFound);
    // A comparison covers the objects that match, and says so with its exit code.
    let differs = world
        .run(&format!("col diff {archive} Article"))
        .exits(Exit::Incomplete);
    assert!(differs.stderr.contains("do not match"), "{differs:#?}");
    world.store().fill("Article", 40, 4, 2);
    world
        .run(&format!("col verify {archive} --live"))
        .exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn ids_select_exactly_these_objects_and_missing_ones_are_reported() {
    let world = World::with_objects(300);
    let some: Vec<(String, String)> = all(&world, "Article").into_iter().step_by(50).collect();
    let list: Vec<&str> = some.iter().map(|(_, id)| id.as_str()).collect();
    std::fs::write(world.path().join("ids"), list.join("\n")).unwrap();
    let wanted: BTreeSet<_> = some.iter().cloned().collect();
    let ended = world
        .run("col backup Article -o out --ids @ids --verify")
        .succeeds();
    let archive = ended.path().display().to_string();
    world
        .run(&format!("col restore {archive} --name Copy"))
        .succeeds();
    assert_eq!(all(&world, "Copy"), wanted);
    world
        .run(&format!("col verify {archive} --live"))
        .succeeds();
    world
        .run("col copy Article Two --ids @ids --verify")
        .succeeds();
    assert_eq!(all(&world, "Two"), wanted);
    let whole = world.run("col backup Article -o out").succeeds().path();
    let whole = whole.display().to_string();
    world
        .run(&format!(
            "col restore {whole} --name Three --ids @ids --verify"
        ))
        .succeeds();
    assert_eq!(all(&world, "Three"), wanted);
    let nobody = "00000000-0000-0000-0000-000000000001";
    let words = format!("col copy Article Four --ids {nobody},{}", list[0]);
    let ended = world.run(&words).exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("ids without an object: 1 of 2"),
        "{ended:#?}"
    );
    world.run("col clear Article --force --ids @ids").succeeds();
    assert_eq!(world.store().count("Article"), 300 - wanted.len());
    assert!(all(&world, "Article").is_disjoint(&wanted));
}

#[test]
#[ignore = "thorough"]
fn an_id_in_two_tenants_does_not_hide_a_missing_id() {
    let world = World::new(Settings::default());
    hot(&world, &["b"]);
    world.store().add_tenant("Article", "a", Activity::Hot);
    world.store().fill("Article", 1, 4, 1);
    let whole = world.run("col backup Article -o out").succeeds().path();
    world.store().set_activity("Article", "b", Activity::Cold);
    let [twice, once, nowhere] = [0, 1, 300].map(|position| sample_id("Article", 1, position));
    for (other, code) in [(once, 0), (nowhere, 3)] {
        for verb in [
            "backup Article -o out --activate-tenants".to_owned(),
            format!("copy Article Copy{code} --activate-tenants"),
            format!("restore {} --name Restored{code}", whole.display()),
        ] {
            let ended = world
                .run(&format!("col {verb} --ids {twice},{other}"))
                .exits_with_code(code);
            let is_reported = ended.stderr.contains("ids without an object: 1 of 2");
            assert_eq!(is_reported, other == nowhere, "{ended:#?}");
        }
    }
    assert_eq!(world.store().count("Copy3"), 2);
    assert_eq!(world.store().tenants("Article")["b"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn only_selected_properties_are_archived_copied_and_restored() {
    let world = World::with_objects(60);
    let only = |name: &str, expected: &[&str]| {
        let definition = world.store().definition(name).unwrap();
        let names = definition["properties"].as_array().unwrap().iter();
        let names: Vec<&str> = names.map(|it| it["name"].as_str().unwrap()).collect();
        assert_eq!(names, expected, "{name}");
        for object in world.store().dump(name) {
            let there = properties(&object);
            let there: BTreeSet<&str> = there
                .as_object()
                .unwrap()
                .keys()
                .map(String::as_str)
                .collect();
            let expected: BTreeSet<&str> = expected.iter().copied().collect();
            assert_eq!(there, expected, "{name}");
        }
        assert!(world.store().count(name) > 0);
    };

    // The filter needs a property that is left out.
    let flags = ["--where", "views >= 500000", "--property", "title,tags"];
    let ended = run(&world, "col backup Article -o out --verify", &flags).succeeds();
    let archive = ended.path().display().to_string();
    world
        .run(&format!("col restore {archive} --name One --verify"))
        .succeeds();
    only("One", &["title", "tags"]);

    run(&world, "col copy Article Two --verify", &flags).succeeds();
    only("Two", &["title", "tags"]);

    let whole = world.run("col backup Article -o out").succeeds().path();
    let words = format!("col restore {} --name Three --verify", whole.display());
    run(&world, &words, &flags).succeeds();
    only("Three", &["title", "tags"]);
    world
        .run(&format!("col verify {archive} --live"))
        .succeeds();

    // A merge would remove the other properties of existing objects.
    let merge = format!("col restore {archive} --name Article --merge --force");
    let refused = world.run(&merge).exits(Exit::Incompatible);
    assert!(
        refused.stderr.contains("would lose properties"),
        "{refused:#?}"
    );
    world.run(&format!("{merge} --on-conflict skip")).succeeds();
    assert_eq!(world.store().dump("Article").len(), 60);
    assert!(
        world
            .store()
            .dump("Article")
            .iter()
            .all(|it| it.properties.contains("views"))
    );
}

#[test]
#[ignore = "thorough"]
fn a_clear_deletes_only_what_matches_and_saves_exactly_that() {
    let world = World::new(Settings::default());
    hot(&world, &["a", "b"]);
    let before = all(&world, "Article");
    let wanted = with_views_below(&world, "Article", 100_000);
    let flags = ["--where", FEW];
    let shown = run(&world, "col clear Article --dry-run", &flags).succeeds();
    let count = format!("{} of 300", wanted.len());
    assert!(shown.stdout.contains(&count), "{shown:#?}");
    run(&world, "col clear Article", &flags).exits(Exit::Declined);
    assert_eq!(all(&world, "Article"), before);
    run(
        &world,
        "col clear Article --force --backup-to saved",
        &flags,
    )
    .succeeds();
    let kept: BTreeSet<_> = before.difference(&wanted).cloned().collect();
    assert_eq!(all(&world, "Article"), kept);
    let [archive] = world.archives("saved").try_into().unwrap();
    world
        .run(&format!("col restore saved/{archive} --name Copy"))
        .succeeds();
    assert_eq!(all(&world, "Copy"), wanted);
    // The same again finds nothing.
    run(&world, "col clear Article --force", &flags).succeeds();
    assert_eq!(all(&world, "Article"), kept);
}

#[test]
#[ignore = "thorough"]
fn tenants_and_filters_can_be_combined() {
    let world = World::over(Settings::default(), Store::new());
    hot(&world, &["a", "b", "c"]);
    let wanted = with_views_below(&world, "Article", 100_000);
    let wanted: BTreeSet<_> = wanted
        .into_iter()
        .filter(|(tenant, _)| tenant != "b")
        .collect();
    let flags = ["--where", FEW, "--tenant", "a,c"];
    run(&world, "col copy Article Copy --verify", &flags).succeeds();
    assert_eq!(all(&world, "Copy"), wanted);
    let whole = world.run("col backup Article -o out").succeeds().path();
    let words = format!("col restore {} --name Two --verify", whole.display());
    run(&world, &words, &flags).succeeds();
    assert_eq!(all(&world, "Two"), wanted);
}

#[test]
fn a_killed_job_continues_only_with_the_same_selection() {
    let world = World::with_objects(300);
    let wanted = with_views_below(&world, "Article", 500_000);
    let words = "col backup Article -o out --batch-size 40 --resume";
    let mut command = world.command(words);
    command.args(["--where", "views < 500000"]);
    world.kill_command(command, 5, PAGES, Moment::Before);
    let refused = run(&world, words, &["--where", FEW]).exits(Exit::Mismatch);
    assert!(refused.stderr.contains("views < 500000"), "{refused:#?}");
    let refused = world.run(words).exits(Exit::Mismatch);
    assert!(refused.stderr.contains("`filter`"), "{refused:#?}");
    // The job knows its selection.
    let jobs = world.run("jobs ls --json").succeeds().json();
    let job = jobs[0]["job"]
        .as_str()
        .or(jobs[0]["id"].as_str())
        .unwrap()
        .to_owned();
    let ended = world.run(&format!("jobs resume {job}")).succeeds();
    let archive = ended.path().display().to_string();
    world
        .run(&format!("col restore {archive} --name Copy"))
        .succeeds();
    assert_eq!(all(&world, "Copy"), wanted);
}

#[test]
#[ignore = "thorough"]
fn mistakes_are_found_before_anything_is_read_or_changed() {
    let world = World::with_objects(30);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let restore = format!("col restore {} --name Copy", archive.display());

    for words in [
        "col backup Article -o out",
        "col copy Article Copy",
        "col clear Article --force",
        restore.as_str(),
    ] {
        for (filter, code, hint) in [
            ("veiws < 3", Exit::NotFound, "did you mean `views`?"),
            ("views < \"3\"", Exit::Usage, "write a number"),
            (
                "views <",
                Exit::Usage,
                "expected a value, found the end of the filter",
            ),
        ] {
            let ended = run(&world, words, &["--where", filter]).exits(code);
            assert!(ended.stderr.contains(hint), "{words}: {ended:#?}");
            assert!(ended.stderr.contains("  ^") || ended.stderr.contains("\n  veiws < 3\n"));
        }
    }

    for (words, flags) in [
        (
            "col clear Article --force --delete-schema",
            &["--where", FEW][..],
        ),
        (
            "col clear Article --force --method recreate",
            &["--where", FEW],
        ),
        ("col backup Article -o out --schema-only", &["--where", FEW]),
        (
            "col backup Article B -o out",
            &["--ids", "00000000-0000-0000-0000-000000000001"],
        ),
        ("col backup Article -o out", &["--ids", "x"]),
    ] {
        run(&world, words, flags).exits(Exit::Usage);
    }

    run(
        &world,
        "col backup Article -o out",
        &["--property", "titel"],
    )
    .exits(Exit::NotFound);

    assert_eq!(world.store().collections(), ["Article"]);
    assert_eq!(world.store().count("Article"), 30);
    assert_eq!(world.archives("out").len(), 1);
}
