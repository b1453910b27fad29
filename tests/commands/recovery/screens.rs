//! During a recovery, each message is true and appears once, and its commands work.

use elysiactl::sandbox::{Activity, sample_definition, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};

use crate::recovery::shop::{
    NIGHT, archives, contents, counts, damage, follow, lines, new_machine, newest, plain, shop,
    tenanted,
};

const ALL: &str = "col restore --all --from out --verify --resume";
const STATUS: &str = "status --from out";

/// A server with the empty collections `User` and `Doc`, which refers to `User`.
fn linked(has_tenants: bool) -> World {
    let world = plain(&[]);
    for name in ["User", "Doc"] {
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = json!({"enabled": has_tenants});
        if name == "Doc" {
            let properties = definition["properties"].as_array_mut().unwrap();
            properties.push(json!({"name": "by", "dataType": ["User"]}));
        }
        world.store().create(&definition).unwrap();
    }
    world
}

/// Adds a tenant with one user and one document that refers to that user.
fn add_customer(world: &World, tenant: &str) {
    let id = sample_id("User", 1, 0);
    let reference = json!({"by": [{"beacon": format!("weaviate://localhost/User/{id}")}]});
    for (name, properties) in [("User", json!({"title": tenant})), ("Doc", reference)] {
        world.store().add_tenant(name, tenant, Activity::Hot);
        let object = json!({"class": name, "id": id, "tenant": tenant, "properties": properties});
        let body = json!({"objects": [object]}).to_string();
        let reply = support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
        assert!(reply.contains("SUCCESS"), "{reply}");
    }
}

#[test]
fn tenants_that_vanished_on_different_days_return_with_their_references() {
    let world = linked(true);
    for tenant in ["a", "b", "c", "d"] {
        add_customer(&world, tenant);
    }
    for tenant in ["early", "late"] {
        add_customer(&world, tenant);
        world.run(NIGHT).succeeds();
        world.store().remove_tenant("Doc", tenant);
        world.store().remove_tenant("User", tenant);
    }
    let findings = lines(&world, STATUS, "finding", Exit::Done);
    let note = findings.iter().find(|it| it["topic"] == "tenants").unwrap();
    let remedy = note["remedy"].as_str().unwrap();
    assert_eq!(remedy.matches("`elysiactl ").count(), 2, "{remedy}");
    for number in 0..2 {
        follow(&world, remedy, number, "--force").succeeds();
    }
    assert_eq!(counts(&world), "Doc=6 User=6");
    for tenant in ["early", "late"] {
        let document = world.store().object("Doc", tenant, sample_id("User", 1, 0));
        assert!(document.unwrap().properties.contains("beacon"), "{tenant}");
    }
}

/// `Note` has three archives, of which the second is empty. `Tag` has lost nothing.
fn emptied_and_filled_again() -> World {
    let world = plain(&["Note", "Tag"]);
    world.run(NIGHT).succeeds();
    for object in world.store().dump("Note") {
        world.store().put("Note", "", object.id, None);
    }
    world.run(NIGHT).succeeds();
    world.store().fill("Note", 10, 4, 1);
    world.run(NIGHT).succeeds();
    world
}

#[test]
#[ignore = "thorough"]
fn the_summary_of_a_destination_names_what_a_recovery_leaves_out() {
    let shown = emptied_and_filled_again()
        .run(STATUS)
        .exits(Exit::Difference)
        .stdout;
    let summary = shown
        .lines()
        .find(|it| it.contains("can restore Tag"))
        .unwrap();
    assert!(summary.starts_with("note "), "{shown}");
    assert!(
        summary.ends_with("but not Note, until the loss is accepted"),
        "{shown}"
    );
    assert!(shown.contains("  after a disaster, run"), "{shown}");
}

#[test]
#[ignore = "thorough"]
fn an_archive_that_has_its_size_again_is_not_advised_against() {
    let old = emptied_and_filled_again();
    let ended = new_machine(&old)
        .run("col restore --latest --from out")
        .succeeds();
    ended.assert_has("has its size again in the chosen archive: 10 objects");
    assert!(!ended.has("--use-archive"), "{ended:#?}");
}

#[test]
fn a_recovery_offers_the_newest_archive_first_if_it_has_its_size_again() {
    let old = emptied_and_filled_again();
    old.store().fill("Note", 1, 4, 2);
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    let ended = new
        .run("col restore --all --from out --resume")
        .exits(Exit::Declined);
    ended.assert_has("`Note` has its size again");
    let (_, hint) = ended.stderr.split_once("hint: ").unwrap();
    assert!(hint.contains(&archives(&old, "Note")[0]), "{hint}");
    follow(&new, hint, 0, "").succeeds();
    assert_eq!(counts(&new), "Note=11 Tag=10");
}

#[test]
#[ignore = "thorough"]
fn the_hint_for_damage_says_that_the_older_archive_is_much_smaller() {
    for can_be_opened in [true, false] {
        let old = emptied_and_filled_again();
        let path = newest(&old, "Note");
        if can_be_opened {
            damage(&old, "Note");
        } else {
            std::fs::write(path.join("manifest.json"), "{").unwrap();
        }
        let new = new_machine(&old);
        let failed = new
            .run(&format!("col restore {}", path.display()))
            .exits(Exit::Difference);
        failed.assert_has("holds only 0 objects, and the damaged one held 10");
        let (_, hint) = failed.stderr.rsplit_once("hint: ").unwrap();
        assert!(hint.contains("`elysiactl backups ls"), "{hint}");
        follow(&new, hint, 0, "--json").assert_has(&archives(&old, "Note")[0]);
        let fallback = new_machine(&old).run("col restore --latest Note --from out");
        fallback.assert_has("is damaged; the older archive holds only 0 objects");
    }
}

#[test]
fn a_job_with_a_damaged_archive_takes_an_id_from_the_list_of_archives() {
    let old = emptied_and_filled_again();
    let listed = lines(&old, "backups ls --from out", "backup", Exit::Done);
    let oldest = listed
        .iter()
        .find(|it| it["file"] == archives(&old, "Note")[0]);
    let id = oldest.unwrap()["id"].as_str().unwrap();
    damage(&old, "Note");
    let new = new_machine(&old);
    new.run("col restore --latest Note --from out")
        .exits(Exit::Difference);
    let jobs = lines(&new, "jobs ls", "job", Exit::Done);
    let job = jobs[0]["job"].as_str().unwrap();
    let resume = |archive: &str| new.run(&format!("jobs resume {job} --use-archive {archive}"));
    resume("0123abcd").exits(Exit::NotFound);
    resume("gone.json")
        .exits(Exit::NotFound)
        .assert_has("there is no archive `gone.json`");
    resume(id).succeeds();
    assert_eq!(counts(&new), "Note=10");
}

#[test]
fn a_stopped_job_whose_archives_are_gone_is_named_with_its_way_out() {
    for (words, exit) in [
        (
            "backups drill Note --same-cluster --from out --resume",
            Exit::Difference,
        ),
        (
            "col restore --latest Note --name Copy --from out --resume",
            Exit::NotFound,
        ),
    ] {
        let world = plain(&["Note", "Tag"]);
        world.run(NIGHT).succeeds();
        world.run_killed(words, 1, ("POST", "/v1/batch/objects"), Moment::Before);
        std::fs::remove_dir_all(newest(&world, "Note")).unwrap();
        let job = world.unfinished().unwrap();
        let ended = world.run(words).exits(exit);
        ended.assert_has(&format!("jobs cancel {job}"));
    }
}

#[test]
fn the_archive_before_a_damaged_one_is_not_called_newer() {
    let old = plain(&["Note", "Tag"]);
    old.run(NIGHT).succeeds();
    old.run(NIGHT).succeeds();
    damage(&old, "Tag");
    let new = new_machine(&old);
    new.run(ALL).exits(Exit::Difference);
    let ended = new.run(ALL).exits(Exit::Incomplete);
    assert!(!ended.has("is not used"), "{ended:#?}");
}

#[test]
fn collections_with_objects_are_refused_in_one_message() {
    let world = plain(&["A", "B", "C"]);
    world.run(NIGHT).succeeds();
    let refused = world
        .run(&format!("{ALL} --dry-run"))
        .exits(Exit::TargetRefused);
    refused.assert_has("error: collections `A`, `B`, `C` already exist and hold objects\n");
    assert_eq!(refused.stderr.matches("--merge").count(), 1, "{refused:#?}");
    assert!(!refused.has("warning:"), "{refused:#?}");
    let summary = lines(&world, ALL, "summary", Exit::TargetRefused).remove(0);
    let results = summary["collections"].as_array().unwrap();
    assert_eq!(results.len(), 3, "{summary}");
    assert!(results.iter().all(|it| it["exit_code"] == 7), "{summary}");
}

#[test]
#[ignore = "thorough"]
fn each_choice_for_collections_with_objects_works() {
    let old = plain(&["A", "B", "C"]);
    old.run(NIGHT).succeeds();
    for (choice, expected, code) in [
        (0, "A=11 B=11 C=10", Exit::Done),
        (1, "A=10 B=10 C=10", Exit::Done),
        (2, "A=1 B=1 C=10", Exit::TargetRefused),
    ] {
        let new = new_machine(&old);
        new.store().fill("A", 1, 4, 2);
        new.store().fill("B", 1, 4, 2);
        let refused = new.run(ALL).exits(Exit::TargetRefused);
        follow(&new, &refused.stderr, choice, "--force").succeeds();
        assert_eq!(counts(&new), expected);
        new.run(ALL).exits(code);
    }
}

#[test]
#[ignore = "thorough"]
fn one_merge_settles_collections_with_references_and_inactive_tenants() {
    let world = shop();
    world.run(NIGHT).succeeds();
    let before = contents(&world);
    let of_tenant = world
        .run(&format!("{ALL} --tenant east"))
        .exits(Exit::TargetRefused);
    assert!(!of_tenant.has("--replace"), "{of_tenant:#?}");
    let refused = world.run(ALL).exits(Exit::TargetRefused);
    refused.assert_has("already exist and hold objects or inactive tenants");
    follow(&world, &refused.stderr, 0, "--force").succeeds();
    world.run(ALL).succeeds();
    assert_eq!(contents(&world), before);
}

#[test]
fn a_restore_names_an_alias_only_if_it_creates_it() {
    let old = plain(&["Note"]);
    old.store().add_alias("Notes", "Note");
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    new.run(ALL)
        .succeeds()
        .assert_has("note: created alias `Notes` for `Note`");
    let merged = new
        .run("col restore --all --from out --merge --force")
        .succeeds();
    assert!(!merged.has("created alias"), "{merged:#?}");
}

#[test]
fn status_prints_a_fix_once_and_json_has_it_for_each_problem() {
    let world = plain(&["Missing", "Unverified"]);
    world.run("col backup Unverified -o out").succeeds();
    let shown = world.run(STATUS).exits(Exit::Difference).stdout;
    assert_eq!(shown.matches("col backup").count(), 1, "{shown}");
    assert!(shown.contains("fix: the same as above\n"), "{shown}");
    let data = world
        .run(&format!("{STATUS} --json"))
        .exits(Exit::Difference)
        .stdout;
    assert_eq!(data.matches("col backup").count(), 2, "{data}");
}

#[test]
fn one_note_names_all_collections_without_tenants() {
    let world = tenanted(&["north"]);
    world.store().fill("A", 1, 4, 1);
    world.store().fill("B", 1, 4, 1);
    world.run(NIGHT).succeeds();
    let ended = world
        .run("col restore --all --from out --tenant north --merge --force")
        .succeeds();
    ended.assert_has("note: `A`, `B` have no tenants, and stay as they are\n");
    assert_eq!(ended.stderr.matches("no tenants").count(), 1, "{ended:#?}");
}

#[test]
fn a_second_recovery_with_resume_is_told_that_the_merge_has_finished() {
    let world = tenanted(&["north", "south"]);
    world.run(NIGHT).succeeds();
    let merge = "col restore --all --from out --tenant north --merge --on-conflict skip --force";
    world.run(&format!("{merge} --resume")).succeeds();
    world.store().remove_tenant("Doc", "north");
    world
        .run(&format!("{merge} --resume"))
        .exits(Exit::Mismatch)
        .assert_has("error: this merge has already finished")
        .assert_has("hint: to merge again, leave out --resume");
    world.run(merge).succeeds();
    assert_eq!(counts(&world), "Doc=20");
}

#[test]
fn an_alias_names_a_referenced_collection_for_a_backup() {
    let world = linked(false);
    world.store().fill("Tag", 1, 4, 1);
    world.store().add_alias("Docs", "Doc");
    world.store().add_alias("Users", "User");
    for (names, is_forgotten) in [
        ("Docs,Users", false),
        ("Doc,users", false),
        ("Docs,Tag", true),
        ("Docs", true),
    ] {
        let ended = world
            .run(&format!("col backup {names} --dry-run"))
            .succeeds();
        assert_eq!(ended.has("does not name"), is_forgotten, "{ended:#?}");
    }
}
