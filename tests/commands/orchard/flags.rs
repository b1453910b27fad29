//! One flag for several collections need not fit each of them.

use elysiactl::sandbox::Activity;
use support::program::{Exit, World};

use super::{NIGHT, file, orchard, properties};

#[track_caller]
fn assert_lacks_only_email(world: &World, suffix: &str) {
    let growers = properties(world, &format!("Grower{suffix}"));
    assert_eq!(growers, [r#"{"name":"hill"}"#, r#"{"name":"vale"}"#]);
    assert_eq!(world.store().count(&format!("Apple{suffix}")), 3);
}

#[test]
fn a_property_of_a_patch_must_fit_one_collection() {
    let world = orchard("apples growers");
    world.run(NIGHT).succeeds();
    let patch = format!("--schema-patch {}", file("no-email.patch.json"));
    let copy = "col copy Apple Grower --to : --name-suffix Copy";
    std::fs::write(world.at("typo.json"), r#"{"properties": {"emial": null}}"#).unwrap();
    for command in [copy, "col restore --all --from n --name-suffix Copy"] {
        let refused = world.run(&format!("{command} --schema-patch typo.json"));
        refused
            .exits(Exit::Usage)
            .assert_has_words("any of the collections: Apple, Grower");
    }
    for _ in 0..2 {
        world.run(&format!("{copy} --sync {patch}")).succeeds();
        assert_lacks_only_email(&world, "Copy");
    }
    world.run("col rm Apple Grower --force").succeeds();
    world
        .run(&format!("col restore --all --from n --verify {patch}"))
        .succeeds();
    assert_lacks_only_email(&world, "");
}

#[test]
#[ignore = "thorough"]
fn a_word_of_tenant_must_fit_one_collection() {
    let world = orchard("crates growers ladders");
    world.run(NIGHT).succeeds();
    let crates = world.store().dump("Crate");
    world.store().remove_tenant("Crate", "west");
    // A restore of all tenants would bring this one back.
    world.store().remove_tenant("Ladder", "east");
    let restore = "col restore --all --from n --merge --force --verify --tenant";
    let typo = world
        .run(&format!("{restore} west,wset"))
        .exits(Exit::NotFound);
    typo.assert_has_words("none of the archives has a tenant `wset`");
    let plan = world.run(&format!("{restore} west --dry-run")).succeeds();
    plan.assert_has_words("not touched Ladder");
    assert_eq!(world.store().count("Crate"), 2);
    world.run(&format!("{restore} w*")).succeeds();
    assert!(world.store().dump("Crate") == crates && world.store().tenants("Ladder").is_empty());
    world.run(&format!("{restore} west,east")).succeeds();
    assert_eq!(world.store().count("Ladder"), 1);
}

#[test]
fn a_word_of_tenant_must_fit_one_file_of_another_program() {
    let world = World::new(Default::default());
    let files = format!("{} {}", file("crates.json"), file("ladders.json"));
    world
        .run(&format!("col restore {files} --tenant west --verify"))
        .succeeds();
    assert_eq!(world.store().collections(), ["Crate"]);
    assert_eq!(properties(&world, "Crate"), [r#"{"name":"flat"}"#]);
}

#[test]
fn a_tenant_that_only_an_older_archive_has_is_no_success() {
    let world = orchard("crates ladders");
    world.store().add_tenant("Ladder", "west", Activity::Hot);
    let older = world.run("col backup Crate -o n").path();
    let older = older.file_name().unwrap().to_string_lossy();
    world.store().remove_tenant("Crate", "west");
    world.run(NIGHT).succeeds();
    world.store().remove_tenant("Ladder", "west");
    let restore = "col restore --from n --tenant west --merge --force";
    let alone = world
        .run(&format!("{restore} --latest Crate"))
        .exits(Exit::NotFound);
    alone.assert_has_words(&format!("has no tenant `west`, but the older `{older}`"));
    let all = world.run(&format!("{restore} --all")).exits(Exit::NotFound);
    all.assert_has_words(&older);
    assert!(world.store().tenants("Ladder").contains_key("west"));
    let hint = all
        .stderr
        .split('`')
        .find_map(|it| it.strip_prefix("elysiactl col restore"));
    world
        .run(&format!("col restore {} --force", hint.unwrap()))
        .succeeds();
    assert_eq!(world.store().count("Crate"), 3);
}
