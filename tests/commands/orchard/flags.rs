//! One flag for several collections need not fit each of them.

use support::program::World;

use super::{NIGHT, assert_says, file, orchard, properties};

#[track_caller]
fn assert_lacks_only_email(world: &World, suffix: &str) {
    let growers = properties(world, &format!("Grower{suffix}"));
    assert_eq!(growers, [r#"{"name":"hill"}"#, r#"{"name":"vale"}"#]);
    assert_eq!(world.store().count(&format!("Apple{suffix}")), 3);
}

#[test]
fn a_property_of_a_patch_must_fit_one_collection() {
    let world = orchard("apples growers");
    world.run(NIGHT).with(0);
    let patch = format!("--schema-patch {}", file("no-email.patch.json"));
    let copy = "col copy Apple Grower --to : --name-suffix Copy";
    std::fs::write(world.at("typo.json"), r#"{"properties": {"emial": null}}"#).unwrap();
    for command in [copy, "col restore --all --from n --name-suffix Copy"] {
        let refused = world.run(&format!("{command} --schema-patch typo.json"));
        assert_says(&refused.with(2), "any of the collections: Apple, Grower");
    }
    for _ in 0..2 {
        world.run(&format!("{copy} --sync {patch}")).with(0);
        assert_lacks_only_email(&world, "Copy");
    }
    world.run("col rm Apple Grower --force").with(0);
    world
        .run(&format!("col restore --all --from n --verify {patch}"))
        .with(0);
    assert_lacks_only_email(&world, "");
}
