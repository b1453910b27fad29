//! Collections that refer to each other: named together, followed to their targets, restored as one job.

use std::path::Path;

use elysiactl::sandbox::{
    Activity, Fault, Rule, Settings, Store, When, sample_definition, sample_id,
};
use serde_json::{Value, json};
use support::program::words::named;
use support::program::{Exit, Moment, World};

const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40");

/// `Article` refers to `Author`, which refers to `City`; `Draft` refers to none and is referred to by none.
pub fn world() -> World {
    let world = World::over(Settings::default(), Store::new());
    for (name, target) in [
        ("City", None),
        ("Author", Some("City")),
        ("Draft", None),
        ("Article", Some("Author")),
    ] {
        let Some(target) = target else {
            world.store().fill(name, 25, 4, 1);
            continue;
        };
        let references = (0..25).map(|at| {
            let beacon = format!("weaviate://localhost/{target}/{}", sample_id(target, 1, at));
            json!({"id": sample_id(name, 1, at), "properties": {"to": [{"beacon": beacon}]}})
        });
        let mut definition = sample_definition(name);
        let properties = definition["properties"].as_array_mut().unwrap();
        properties.insert(0, json!({"name": "to", "dataType": [target]}));
        let objects: Vec<Value> = references.collect();
        let document = json!({"schema": definition, "objects": objects}).to_string();
        std::fs::write(world.path().join("made.json"), document).unwrap();
        world.run("col restore ./made.json").succeeds();
    }
    world
}

fn collections(world: &World, folder: &str) -> Vec<String> {
    let archives = world.archives(folder).into_iter();
    let name = |archive: String| archive.split('_').next().unwrap().to_owned();
    archives.map(name).collect()
}

#[test]
#[ignore = "thorough"]
fn collections_are_chosen_by_name_by_pattern_and_by_what_they_refer_to() {
    let world = world();
    for (number, (words, expected)) in [
        ("Article --with-references", "Article Author City"),
        ("Article --with-references --exclude city", "Article Author"),
        ("Article", "Article"),
        ("--all", "Article Author City Draft"),
        ("--all --exclude 'A*,City'", "Draft"),
        ("A* Draft", "Article Author Draft"),
    ]
    .into_iter()
    .enumerate()
    {
        let folder = format!("out{number}");
        let words = words.replace('\'', "");
        world
            .run(&format!("col backup {words} -o {folder} --schema-only"))
            .succeeds();
        assert_eq!(collections(&world, &folder).join(" "), expected, "{words}");
    }
}

/// Each object takes a request of its own. If some of them always fail, the others are not sent again, and the delays
/// do not grow.
#[test]
#[ignore = "thorough"]
fn references_are_written_although_every_third_request_fails() {
    let world = world();
    let archive = world.run("col backup Article -o out").succeeds().path();
    let lost = Rule::new(
        "POST",
        "/v1/batch/references",
        When::Nth(1..=1),
        Fault::ResetAfter,
    );
    let failing = Rule::new(
        "PUT",
        "/v1/objects/Copy/",
        When::Every(3),
        Fault::ResetBefore,
    );
    world.sandbox.faults().add(lost);
    let failing = world.sandbox.faults().add(failing);
    let words = format!("col restore {} --name Copy --json", archive.display());
    let ended = world.run(&words).succeeds();
    assert!(world.sandbox.faults().struck(failing) > 10);
    let lines = ended.json();
    let attempts = lines.iter().filter_map(|line| line["tries"].as_u64());
    assert!(attempts.max() <= Some(2), "{ended:#?}");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_backup_of_several_collections_is_resumed_by_any_command_that_names_them() {
    for words in ["Author Article", "Article", "--all"] {
        let world = World::with_objects(230);
        world.store().fill("Author", 30, 4, 1);
        let flags = "-o out --batch-size 40 --workers 1";
        let both = format!("col backup Article Author {flags}");
        let ended = world.run_killed(&both, 3, PAGES, Moment::Before);
        assert_eq!(ended.signal, Some(9), "{ended:#?}");
        let job = world.unfinished().unwrap();
        let later = world.run(&format!("col backup {words} {flags} --resume"));
        later.succeeds();
        let finished = world
            .jobs()
            .into_iter()
            .find(|state| *state.job.to_string() == *job);
        assert!(finished.unwrap().is_done, "{words}");
        assert_eq!(
            world
                .archives("out")
                .iter()
                .filter(|name| name.starts_with("Article"))
                .count(),
            1
        );
        assert_eq!(world.hidden("out"), Vec::<String>::new(), "{words}");
    }
}

#[test]
#[ignore = "thorough"]
fn without_references_a_collection_is_restored_alone() {
    let world = world();
    let archive = world.run("col backup Article -o out").succeeds().path();
    let archive = archive.display();
    for name in ["Article", "Author"] {
        world.run(&format!("col rm {name} --force")).succeeds();
    }

    let ended = world
        .run(&format!("col restore {archive}"))
        .exits(Exit::Incompatible);
    let hint = "hint: restore `Author` in the same command, or pass --skip-references";
    assert!(ended.stderr.contains(hint), "{}", ended.stderr);

    let words = format!("col restore {archive} --skip-references --verify");
    let plan = world.run(&format!("{words} --dry-run")).succeeds();
    let is_said = |line: &str| line.contains("cross-references") && line.ends_with("left out");
    assert!(
        plan.stderr.lines().chain(plan.stdout.lines()).any(is_said),
        "{plan:#?}"
    );

    world.run(&words).succeeds();
    let definition = world.store().definition("Article").unwrap();
    assert_eq!(
        definition["properties"].as_array().unwrap().len(),
        6,
        "{definition}"
    );
    assert_eq!(world.store().count("Article"), 25);
    let jobs = std::fs::read_dir(world.state_dir().join("jobs")).unwrap();
    let reports = jobs
        .filter_map(|job| std::fs::read_to_string(job.unwrap().path().join("report.json")).ok());
    assert_eq!(
        reports
            .filter(|text| text.contains("cross-references were left out"))
            .count(),
        1
    );

    // Into a collection that has the property, too.
    let world = self::world();
    let archive = world.run("col backup Article -o out").succeeds().path();
    let words = format!("col restore {} --merge --force", archive.display());
    world
        .run(&format!("{words} --skip-references --verify"))
        .exits(Exit::Usage);
    world.run(&format!("{words} --skip-references")).succeeds();
    let has_references = |world: &World| {
        let objects = world.store().dump("Article");
        objects
            .iter()
            .all(|object| object.properties.contains("weaviate://"))
    };
    // Equal objects are not written again.
    assert!(has_references(&world));
    world.run(&format!("{words} --verify")).succeeds();
    assert!(has_references(&world));
}

fn flip(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

#[test]
#[ignore = "thorough"]
fn a_damaged_archive_stops_only_the_collections_that_refer_to_it() {
    let world = world();
    world.run("col backup --all -o out").succeeds();
    for name in ["Article", "Author", "City", "Draft"] {
        world.run(&format!("col rm {name} --force")).succeeds();
    }
    let archives = world.archives("out");
    let author = archives.iter().find(|name| name.starts_with("Author"));
    let author = world.path().join("out").join(author.unwrap());
    flip(&author);
    let words = "col restore out/*.json --verify --resume";
    let ended = world.run(words).exits(Exit::Difference);
    let text = named(&world, &ended.stderr);
    let kept = "kept: 2 of 4 collections are complete: City, Draft";
    assert!(text.contains(kept), "{text}");
    assert!(text.contains("elysiactl jobs resume JOB"), "{text}");
    let folder = world
        .state_dir()
        .join("jobs")
        .join(world.unfinished().unwrap());
    let report: Value =
        serde_json::from_slice(&std::fs::read(folder.join("report.json")).unwrap()).unwrap();
    let codes = [0, 1, 2, 3].map(|at| report["collections"][at]["exit_code"].clone());
    assert_eq!(codes, [13, 13, 0, 0]);
    assert_eq!(world.store().count("Draft"), 25);
    assert_eq!(world.store().count("Article"), 0);
    // What is complete belongs to the user, who may change it before the others are restored.
    world.store().fill("Draft", 40, 4, 2);
    flip(&author);
    world.run(words).succeeds();
    assert_eq!(world.store().count("Article"), 25);
    assert!(world.unfinished().is_none());
    let objects = world.store().dump("Article");
    assert!(
        objects
            .iter()
            .all(|object| object.properties.contains("/Author/"))
    );
}

/// A restore into `Copy` that was cancelled between objects and references, and the command that merges into it.
fn without_references() -> (World, String) {
    let world = world();
    let archive = world.run("col backup Article -o out").succeeds().path();
    let words = format!("col restore {} --name Copy", archive.display());
    world.run_killed(&words, 1, ("POST", "/v1/batch/references"), Moment::Before);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs cancel {job}")).succeeds();
    (world, format!("{words} --merge --force"))
}

#[test]
#[ignore = "thorough"]
fn kept_objects_that_lack_their_references_are_reported_and_can_be_completed() {
    for policy in ["skip", "newer"] {
        let (world, merge) = without_references();
        let before = world.store().dump("Copy");
        let ended = world
            .run(&format!("{merge} --on-conflict {policy}"))
            .exits(Exit::Incomplete);
        assert!(world.store().dump("Copy") == before);
        let (_, remedy) = ended.stderr.split_once("run `elysiactl ").unwrap();
        world.run(remedy.split('`').next().unwrap()).succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn overwriting_adds_missing_references_and_removes_others() {
    let (world, merge) = without_references();
    let bare = world.run("col backup Copy -o bare").succeeds().path();
    let before = world.store().dump("Copy");
    world
        .run(&format!("{merge} --on-conflict fail"))
        .exits(Exit::TargetRefused);
    world.run(&merge).succeeds();
    world.assert_equal("Article", "Copy");
    let back = format!("col restore {} --merge --force", bare.display());
    world.run(&back).succeeds();
    assert!(world.store().dump("Copy") == before);
}

#[test]
#[ignore = "thorough"]
fn cancelling_a_group_restores_no_setting_in_a_collection_that_was_re_created() {
    let world = World::over(Settings::default(), Store::new());
    let create = |name: &str, is_automatic: bool| {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] =
            json!({"enabled": true, "autoTenantCreation": is_automatic});
        world.store().create(&definition).unwrap();
        world.store().add_tenant(name, "amber", Activity::Hot);
        world.store().fill(name, 60, 4, 1);
    };
    create("First", true);
    create("Second", true);
    world.run("col backup --all -o out").succeeds();

    let words = "col restore out/*.json --name-suffix Copy --workers 1 --batch-size 10";
    world.run_killed(words, 10, ("POST", "/v1/batch/objects"), Moment::Before);
    let job = world.unfinished().unwrap();

    // Up to 0.1.2, a job turned the setting off and recorded that.
    let file = world
        .state_dir()
        .join(format!("jobs/{job}/obligations.json"));
    let mut owed: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    for name in ["FirstCopy", "SecondCopy"] {
        let mut definition = world.store().definition(name).unwrap();
        definition["multiTenancyConfig"]["autoTenantCreation"] = false.into();
        support::send(
            world.sandbox.addr(),
            "PUT",
            &format!("/v1/schema/{name}"),
            &definition.to_string(),
        );
        let flags = json!([["autoTenantCreation", true]]);
        let pinned = json!({"kind": "pinned_flags", "url": world.sandbox.url(), "collection": name, "flags": flags});
        owed["obligations"].as_array_mut().unwrap().push(pinned);
    }
    std::fs::write(file, owed.to_string()).unwrap();

    world.run("col rm SecondCopy --force").succeeds();
    create("SecondCopy", false);

    world
        .run(&format!("jobs cancel {job}"))
        .exits(Exit::Mismatch);
    let is_automatic = |name: &str| {
        world.store().definition(name).unwrap()["multiTenancyConfig"]["autoTenantCreation"] == true
    };
    assert!(is_automatic("FirstCopy") && !is_automatic("SecondCopy"));
}

#[test]
#[ignore = "thorough"]
fn cancelling_a_group_removes_no_protected_collection() {
    let world = world();
    world.run("col backup City Draft -o out").succeeds();
    let words = "col restore out/*.json --name City=City_SYSTEM --name Draft=Other";
    world.run_killed(words, 1, ("POST", "/v1/batch/objects"), Moment::After);
    let job = world.unfinished().unwrap();
    let ended = world.run(&format!("jobs cancel {job} --remove-target --force"));
    assert!(ended.stderr.contains("protected"), "{ended:#?}");
    assert!(world.store().definition("City_SYSTEM").is_some());
}

#[test]
fn parallel_backups_do_not_wait_for_each_other_and_are_reported_apart() {
    let world = World::with_objects(230);
    world.store().fill("Author", 30, 4, 1);
    world.store().fill("City", 7, 4, 1);
    let words = "col backup --all -o out --parallel-collections 2 --batch-size 40 --json --metrics-file ./m.prom --report html";
    let running = world.start_held(words, 2, PAGES);
    running.says("done: backup of `City`: 7 objects");
    world.sandbox.faults().clear();
    let summary = running.wait().succeeds().json().pop().unwrap();
    let metrics = std::fs::read_to_string(world.path().join("m.prom")).unwrap();
    for (name, count) in [("Article", 230), ("Author", 30), ("City", 7)] {
        let mut jobs = summary["jobs"].as_array().unwrap().iter();
        assert_eq!(
            jobs.find(|job| job["subject"] == name).unwrap()["objects_done"],
            count
        );
        assert!(
            metrics.contains(&format!("collection=\"{name}\"}} {count}\n")),
            "{metrics}"
        );
    }
    assert_eq!(summary["report_files"].as_array().unwrap().len(), 3);
}

#[test]
#[ignore = "thorough"]
fn an_unreadable_archive_is_never_left_out_without_an_error() {
    let world = world();
    let author = world.run("col backup Author -o out").succeeds().path();
    world.run("col backup Article -o out").succeeds();
    let path = world.path().join(author);
    let bytes = std::fs::read(&path).unwrap();
    std::fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
    let before = world.writes().len();
    // `Article2` would refer to the original `Author`.
    world
        .run("col restore out/*.json --name-suffix 2")
        .exits(Exit::Difference);
    world
        .run("col restore --from out --latest --name-suffix 2")
        .exits(Exit::Difference);
    assert_eq!(world.writes().len(), before);
    world
        .run("backups check --from out --max-age 1h")
        .exits(Exit::Difference);
    world
        .run("backups check Article --from out --max-age 1h")
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_merge_with_another_data_type_is_refused_before_any_collection_is_created() {
    let world = world();
    world.run("col backup City Draft -o out").succeeds();
    let other = json!({"class": "Draft2", "properties": [{"name": "title", "dataType": ["int"]}]});
    world.store().create(&other).unwrap();
    let before = world.writes().len();
    world
        .run("col restore out/*.json --name-suffix 2 --merge --force")
        .exits(Exit::Incompatible);
    assert_eq!(world.writes().len(), before);
}
