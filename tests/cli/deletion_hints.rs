//! The hints of refused deletions lead to exactly what the user meant.

use serde_json::json;
use support::program::{Exit, World, start};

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

    let mut shell = world.command_of("bash");
    shell
        .args(["-c", &line.replacen("elysiactl", "\"$0\"", 1)])
        .arg(world.command("").get_program())
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    start(shell).wait().succeeds();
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
        ended.assert_says("docs/howto/clear.md#delete-some-objects");
    }
}
