//! A pattern is treated like a name.

use support::program::Exit;

use super::{filled, shop, use_profile};

#[test]
fn status_reports_a_pattern_without_a_match() {
    let world = filled(&["Lamps"]);
    std::fs::create_dir(world.at("n")).unwrap();
    world
        .run("status Lmap* --from n")
        .exits(Exit::Difference)
        .assert_has("matches: Lmap*");
}

#[test]
fn a_pattern_without_a_match_lets_the_others_be_saved() {
    let world = filled(&["Lamps"]);
    use_profile(&world, "keep_last = 1");
    for _ in 0..2 {
        let ended = world.run("col backup --json");
        ended
            .exits(Exit::NotFound)
            .assert_has("no collection matches `Order*`");
        assert_eq!(world.archives("n").len(), 1);
    }
    world
        .run("status")
        .exits(Exit::Difference)
        .assert_has("matches: Order*");
    world
        .run("col check Lamps Order*")
        .exits(Exit::NotFound)
        .assert_has("Lamps");
    world.store().fill("Orders", 1, 4, 1);
    world.run("col backup").succeeds();
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_pattern_may_begin_with_a_small_letter() {
    let world = shop();
    for words in [
        "col restore lamps.json orders.json",
        "col backup lamp* order* -o n --verify",
        "col restore orders-later.json --merge --force",
        "col restore --all --from n --replace --force --exclude order*",
        "status lamp* --from n",
        "backups check lamp* --from n",
        "backups prune lamp* --from n --dry-run",
        "col copy * --to : --name-suffix Copy --exclude order*",
        "col verify latest:lamps --from n",
        "col restore --from n latest:lamps --name Back",
    ] {
        let ended = world.run(words).succeeds();
        assert!(!ended.stderr.contains("matches no"), "{ended:#?}");
    }
    let store = world.store();
    assert_eq!(store.count("Orders"), 4);
    assert_eq!(
        store.collections(),
        ["Back", "Lamps", "LampsCopy", "Orders"]
    );
}

#[test]
fn an_exclusion_without_a_match_gets_a_warning() {
    let world = filled(&["Lamps", "Orders"]);
    for words in [
        "col backup --all",
        "col backup Lamps Orders",
        "col copy * --to : --name-suffix Copy",
    ] {
        let ended = world.run(&format!("{words} --exclude Odrers"));
        ended
            .succeeds()
            .assert_has("--exclude `Odrers` matches no collection");
    }
}
