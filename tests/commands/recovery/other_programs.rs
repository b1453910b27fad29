//! A destination may have the backups and the catalogue of another program.

use serde_json::json;
use support::program::Exit;

use super::shop::{follow_hint, plain};

#[test]
fn the_catalogue_of_another_program_stays_as_it_is() {
    let world = plain(&["A"]);
    let text = r#"[{"collection": "A", "file": "A_2024.json"}]"#;
    let file = world.at("out/.backup_catalog.json");
    std::fs::create_dir(world.at("out")).unwrap();
    std::fs::write(&file, text).unwrap();
    for _ in 0..2 {
        world
            .run("col backup A -o out --verify --keep-last 1")
            .succeeds();
    }
    assert!(
        world
            .run("backups ls --from out")
            .succeeds()
            .stdout
            .contains("verified")
    );
    assert_eq!(std::fs::read_to_string(file).unwrap(), text);
}

#[test]
fn the_backups_of_another_program_are_named_but_neither_chosen_nor_pruned() {
    let world = plain(&[]);
    let object = json!({"id": uuid::Uuid::from_u128(1), "properties": {"title": "mint"}});
    let schema = elysiactl::sandbox::sample_definition("Herb");
    let document = json!({"schema": schema, "objects": [object]}).to_string();
    std::fs::create_dir_all(world.at("out/Herb_1")).unwrap();
    for (name, text) in [
        ("Herb_1/metadata.json", "{}"),
        ("Herb_2.json", document.as_str()),
        ("settings.json", "{}"),
    ] {
        std::fs::write(world.at(&format!("out/{name}")), text).unwrap();
    }
    let named = "Herb_1, Herb_2.json; restore one by its path";
    world
        .run("backups ls --from out")
        .succeeds()
        .assert_says(named);
    world
        .run("backups check --from out --max-age 1d")
        .exits(Exit::NotFound)
        .assert_says(named);
    world
        .run("backups prune --from out --keep-last 1 --force")
        .succeeds();
    assert_eq!(world.archives("out").len(), 3);
    follow_hint(
        &world,
        &world
            .run("col restore --latest Herb --from out")
            .exits(Exit::NotFound),
    )
    .succeeds();
    assert_eq!(world.store().count("Herb"), 1);
}
