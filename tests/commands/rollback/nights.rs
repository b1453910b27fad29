//! The archives of an alias are one series, also across switches.

use support::program::{Moment, World};

fn collections(world: &World) -> Vec<String> {
    let archives = world.archives("out").into_iter();
    archives
        .map(|it| it.split('_').next().unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "thorough"]
fn retention_checks_and_restores_follow_a_switch_and_a_return() {
    let world = World::with_objects(10);
    world.store().fill("Another", 8, 4, 1);
    world.store().fill("Note", 2, 4, 1);
    let night = |name: &str| {
        world.store().add_alias("Live", name);
        let ended = world
            .run("col backup Live Note -o out --verify --keep-last 3 --metrics-file night.prom");
        assert!(!ended.stderr.contains("warning"), "{ended:#?}");
        ended.succeeds();
    };
    ["Article", "Another"].into_iter().for_each(night);

    let check = world
        .run("backups check --from out --max-age 1d --json")
        .succeeds()
        .json();
    let checked = check.iter().filter_map(|it| it["collection"].as_str());
    assert!(checked.eq(["Live", "Note"]), "{check:#?}");
    world
        .run("backups check Live --from out --max-age 1d")
        .succeeds();

    for (suffix, choice) in ["--latest Live", "latest:Live", "--latest", "--run latest"]
        .iter()
        .enumerate()
    {
        world
            .run(&format!(
                "col restore --from out {choice} --name-suffix {suffix}"
            ))
            .succeeds();
        assert_eq!(
            ["Another", "Article"].map(|it| world.store().count(&format!("{it}{suffix}"))),
            [8, 0]
        );
    }

    world
        .run("col restore --from out --latest Article --name Old")
        .succeeds();
    assert_eq!(world.store().count("Old"), 10);

    world
        .run("backups ls Live --from out")
        .succeeds()
        .assert_has_words("by-alias:Live");
    let metrics = std::fs::read_to_string(world.at("night.prom")).unwrap();
    assert!(
        metrics.contains("\"Live\"") && !metrics.contains("\"Article\""),
        "{metrics}"
    );

    ["Article"; 3].into_iter().for_each(night);
    // The last archive of the alias's previous collection stays.
    assert_eq!(
        collections(&world)[..5],
        ["Another", "Article", "Article", "Article", "Note"]
    );
}

#[test]
fn nights_may_change_from_the_name_of_a_collection_to_its_alias() {
    let world = World::with_objects(10);
    world.store().add_alias("Live", "Article");
    world.run("col backup Article -o out").succeeds();
    world.store().fill("Article", 2, 4, 2);
    world.store().fill("Note", 2, 4, 1);
    world.run_killed(
        "col backup Live Note -o out --batch-size 1 --workers 1",
        8,
        ("GET", "/v1/objects?"),
        Moment::Before,
    );
    let resumed = world.run(&format!("jobs resume {}", world.unfinished().unwrap()));
    resumed
        .succeeds()
        .assert_has_words("alias `Live` leads to `Article`");
    assert_eq!(collections(&world), ["Article", "Article", "Note"]);
    world
        .run("col restore --from out --latest --name-suffix Copy")
        .succeeds();
    assert_eq!(world.store().count("ArticleCopy"), 12);
}
