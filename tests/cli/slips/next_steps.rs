//! A note or a hint names the true cause and a step that works, and is absent where it does not apply.

use elysiactl::sandbox::sample_definition;
use serde_json::json;
use support::program::start;

use super::{filled, in_shell, shop};

/// The first text between backticks that begins with `start`.
#[track_caller]
fn quoted<'a>(text: &'a str, start: &str) -> &'a str {
    text.split('`')
        .find(|it| it.starts_with(start))
        .expect(text)
}

#[test]
fn the_patch_for_any_vector_in_the_place_of_the_unnamed_one_is_named_and_works() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps --verify").with(0);
    let mut schema = sample_definition("Lamps");
    schema.as_object_mut().unwrap().remove("vectorizer");
    schema["vectorConfig"] =
        json!({"glow": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    world.store().restore(&shop().store().snapshot());
    world.store().create(&schema).unwrap();
    let status = world.run("status").with(13).stdout;
    let (write, merge) = (
        quoted(&status, "echo"),
        quoted(&status, "elysiactl col restore"),
    );
    for (flags, code) in [("--force", 14), ("--force-schema --dry-run", 0)] {
        let ended = world.run(&format!("col restore --latest Lamps --merge {flags}"));
        ended
            .with(code)
            .assert_has(write)
            .assert_has("--schema-patch glow-vector.json");
    }
    let merged = start(in_shell(&world, &format!("{write} && {merge} --force")));
    merged.wait().with(0).assert_has("verified");
    assert_eq!(world.store().count("Lamps"), 10);
}
