//! `col restore --all`, and what the other forms say when they would take something else.

use elysiactl::sandbox::{Activity, Settings, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::shop::{
    NIGHT, archives, contents, counts, damage, follow, lines, new_machine, plain, shop,
    write_profiles,
};

const ALL: &str = "col restore --all --from out --verify --resume";
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

fn hint(ended: &support::program::Ended) -> &str {
    ended.stderr.rsplit_once("hint: ").unwrap_or_default().1
}

/// What an application would send to create the collection again.
fn definition_of(world: &World, name: &str) -> Value {
    let mut definition = world.store().definition(name).unwrap();
    definition.as_object_mut().unwrap().remove("shardingConfig");
    definition
}

#[test]
#[ignore = "thorough"]
fn everything_comes_back_after_a_kill_whatever_is_backed_up_meanwhile() {
    let old = shop();
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    new.run_killed(&format!("{ALL} --batch-size 2"), 3, BATCH, Moment::After);
    new.run(NIGHT);
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
    let label = format!("--cluster-label {}", old.sandbox.url());
    let other = new_machine(&old);
    other.run(ALL).exits(Exit::Usage).assert_says(&label);
    other.run(&format!("{ALL} {label}")).succeeds();
    assert_eq!(contents(&other), contents(&old));
}

#[test]
#[ignore = "thorough"]
fn a_shorter_list_and_an_exclusion_are_no_deletions() {
    let old = plain(&["Big", "Other", "V1"]);
    old.store().add_alias("Shop", "V1");
    old.run(NIGHT).succeeds();
    old.store().fill("V1", 5, 4, 2);
    old.run("col backup Shop Other Big -o out").succeeds();
    let new = new_machine(&old);
    new.run("col restore --run latest --from out").succeeds();
    assert_eq!(counts(&new), "Big=10 Other=10 V1=15");

    old.store().fill("Other", 1, 4, 2);
    old.run(&format!("{NIGHT} --exclude Big")).succeeds();
    let new = new_machine(&old);
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
    let new = new_machine(&old);
    let summary = lines(
        &new,
        "col restore --run latest --from out",
        "summary",
        Exit::Done,
    );
    assert_eq!(counts(&new), "Big=10 Other=10 V1=15");
    assert!(summary[0].to_string().contains("is newer"), "{summary:?}");
}

#[test]
#[ignore = "thorough"]
fn a_deleted_collection_is_named_with_its_command_and_gets_no_alias() {
    let old = plain(&["Other", "V1", "V2"]);
    old.store().add_alias("Shop", "V1");
    old.run(NIGHT).succeeds();
    old.store().add_alias("Shop", "V2");
    old.run("col rm V1 --force").succeeds();
    old.run(&format!("{NIGHT} --keep-last 1")).succeeds();
    let new = new_machine(&old);
    let restored = new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
    follow(&new, &restored.stderr, 0, "").succeeds();
    assert_eq!(counts(&new), "Other=10 V1=10 V2=10");
    let new = new_machine(&old);
    new.run("col restore --latest --from out").succeeds();
    assert_eq!(new.store().aliases()["Shop"], "V2");
}

#[test]
#[ignore = "thorough"]
fn the_command_for_a_deleted_collection_gives_it_the_shape_of_the_others() {
    let old = plain(&["A", "B", "Gone"]);
    old.run(NIGHT).succeeds();
    old.run("col rm Gone --force").succeeds();
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    let restored = new
        .run(&format!("{ALL} --name-suffix Test --shards 2"))
        .succeeds();
    follow(&new, &restored.stderr, 0, "").succeeds();
    assert_eq!(counts(&new), "ATest=10 BTest=10 GoneTest=10");
    let definition = new.store().definition("GoneTest").unwrap();
    assert_eq!(definition["shardingConfig"]["desiredCount"], 2);
}

#[test]
#[ignore = "thorough"]
fn the_deletion_of_half_the_server_must_be_accepted() {
    let old = plain(&["Small"]);
    old.store().fill("Big", 200, 4, 1);
    old.run(NIGHT).succeeds();
    old.run("col rm Big --force").succeeds();
    for _ in 0..2 {
        old.run(&format!("{NIGHT} --keep-last 1")).succeeds();
    }
    let by_run = new_machine(&old).run("col restore --run latest --from out");
    by_run
        .succeeds()
        .assert_says("`Big` (200 objects); half of the server's objects");
    let new = new_machine(&old);
    let stopped = new.run(ALL).exits(Exit::Declined);
    assert_eq!(counts(&new), "Small=10");
    follow(&new, hint(&stopped), 0, "").succeeds();
    assert_eq!(counts(&new), "Big=200 Small=10");
    follow(&new, hint(&stopped), 1, "").succeeds();
    let new = new_machine(&old);
    new.run(ALL).succeeds();
    assert_eq!(counts(&new), "Small=10");
}

#[test]
#[ignore = "thorough"]
fn an_open_loss_stops_its_collection_and_offers_both_choices() {
    let old = plain(&["Leaf", "Other"]);
    old.run(NIGHT).succeeds();
    old.run("col rm Leaf --force").succeeds();
    old.store().fill("Leaf", 3, 4, 2);
    for _ in 0..2 {
        old.run(NIGHT).succeeds();
    }
    let whole = &archives(&old, "Leaf")[0];
    for words in ["--latest Leaf", "--run latest", "latest:Leaf"] {
        let restored = new_machine(&old).run(&format!("col restore {words} --from out"));
        restored
            .succeeds()
            .assert_says(&format!("the earlier `{whole}` holds 10"));
    }
    for (choice, expected) in [(0, "Leaf=10 Other=10"), (1, "Leaf=3 Other=10")] {
        let new = new_machine(&old);
        let stopped = new.run(ALL).exits(Exit::Declined);
        assert_eq!(counts(&new), "Other=10");
        follow(&new, hint(&stopped), choice, "").succeeds();
        assert_eq!(counts(&new), expected);
    }
}

#[test]
#[ignore = "thorough"]
fn collections_that_applications_have_created_again_are_filled() {
    let old = shop();
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    for name in ["Customer", "Note"] {
        let mut definition = definition_of(&old, name);
        definition["properties"].as_array_mut().unwrap().pop();
        new.store().create(&definition).unwrap();
    }
    new.store().add_tenant("Customer", "east", Activity::Hot);
    new.run_killed(&format!("{ALL} --batch-size 2"), 1, BATCH, Moment::After);
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
    new.run(ALL).succeeds().assert_says("nothing to do");
    new.run("col rm Order Customer Note --force").succeeds();
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
}

#[test]
#[ignore = "thorough"]
fn a_decision_holds_up_only_the_collections_that_refer_to_it() {
    let old = shop();
    old.store().fill("Used", 10, 4, 1);
    old.run(NIGHT).succeeds();
    let mut without_tenants = sample_definition("Customer");
    without_tenants["multiTenancyConfig"] = json!({"enabled": false});
    let mut other_distance = definition_of(&old, "Customer");
    other_distance["vectorIndexConfig"]["distance"] = "dot".into();
    let mut other_type = definition_of(&old, "Customer");
    other_type["properties"][0] =
        json!({"name": other_type["properties"][0]["name"], "dataType": ["boolean"]});
    for definition in [without_tenants, other_distance, other_type] {
        let new = new_machine(&old);
        new.store().create(&definition).unwrap();
        let stopped = new.run(ALL);
        assert_eq!(counts(&new), "Customer=0 Note=10 Used=10", "{stopped:#?}");
        assert_ne!(stopped.code, Some(0));
        follow(&new, hint(&stopped), 0, "--force").succeeds();
        new.run(ALL).succeeds();
        assert_eq!(contents(&new), contents(&old));
    }
    let new = new_machine(&old);
    new.store().fill("Used", 1, 4, 2);
    let stopped = new.run(ALL).exits(Exit::TargetRefused);
    assert_eq!(counts(&new), "Customer=8 Note=10 Order=8 Used=1");
    follow(&new, hint(&stopped), 0, "--force").succeeds();
    assert_eq!(new.store().count("Used"), 11);
}

#[test]
#[ignore = "thorough"]
fn collections_that_refer_to_each_other_come_from_one_run() {
    let old = shop();
    old.run(NIGHT).succeeds();
    old.store()
        .put("Order", "east", sample_id("Order", 1, 0), None);
    old.run(NIGHT).succeeds();
    damage(&old, "Customer");
    let last = archives(&old, "Customer").pop().unwrap();
    old.run(&format!("col verify out/{last}"))
        .exits(Exit::Difference);
    old.run("backups prune --from out --keep-last 1 --force")
        .succeeds();
    let new = new_machine(&old);
    new.run(ALL).exits(Exit::Incomplete).assert_says("is newer");
    assert_eq!(counts(&new), "Customer=8 Note=10 Order=8");
    let mixed = new_machine(&old).run("col restore --latest --from out");
    mixed
        .exits(Exit::Incomplete)
        .assert_says("not from one run");
}

#[test]
#[ignore = "thorough"]
fn an_archive_of_a_half_filled_collection_replaces_no_whole_one() {
    let world = plain(&["Leaf"]);
    world.run(NIGHT).succeeds();
    world.run("col rm Leaf --force").succeeds();
    let restore = "col restore --latest Leaf --from out --batch-size 1 --workers 1";
    world.run_killed(restore, 7, BATCH, Moment::After);
    let resume = format!("jobs resume {}", world.unfinished().unwrap());
    world
        .run(&format!("{NIGHT} --keep-last 1 -q"))
        .exits(Exit::Incomplete)
        .assert_says(&resume);
    let new = new_machine(&world);
    new.run(ALL).succeeds().assert_says("still filling");
    assert_eq!(counts(&new), "Leaf=10");
    let half = archives(&world, "Leaf").pop().unwrap();
    world
        .run(&format!("backups rm {half} --from out --force"))
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn two_profiles_share_a_destination_and_keep_to_their_own_archives() {
    let production = plain(&["Leaf"]);
    let staging = World::new(Settings::default());
    staging.store().fill("Leaf", 7, 4, 2);
    write_profiles(
        &production,
        &[
            ("default", &production, ""),
            ("staging", &staging, "keep_last = 1"),
        ],
    );
    let on_staging = |words: &str| {
        let mut command = production.command(&format!("{words} -P staging"));
        command
            .env_remove("ELYSIACTL_URL")
            .env_remove("WEAVIATE_URL");
        support::program::start(command).wait()
    };
    production.run("col backup").succeeds();
    let held = production.start_held("col backup", 1, ("GET", "/v1/objects"));
    on_staging("col backup").succeeds();
    drop(held);
    production.run("col backup").succeeds();
    let before = archives(&production, "Leaf");
    on_staging("backups prune --force")
        .succeeds()
        .assert_says("--cluster-label");
    assert_eq!(archives(&production, "Leaf"), before);
    let label = format!("--cluster-label {}", staging.sandbox.url());
    let replace = format!("col restore --latest Leaf --replace --dry-run {label}");
    assert!(
        production
            .run(&replace)
            .succeeds()
            .stdout
            .contains(&staging.sandbox.url())
    );
}

#[test]
#[ignore = "thorough"]
fn a_rollback_of_a_tenant_leaves_the_collections_without_tenants() {
    let world = shop();
    world.run(NIGHT).succeeds();
    world.store().fill("Note", 2, 4, 2);
    world
        .store()
        .put("Order", "east", sample_id("Order", 1, 0), None);
    world
        .run("col restore --latest --from out --tenant east --replace --force")
        .succeeds();
    assert_eq!(counts(&world), "Customer=8 Note=12 Order=8");
}

#[test]
#[ignore = "thorough"]
fn a_clear_prints_its_undo_and_latest_names_the_part_that_it_passes_over() {
    let world = shop();
    world.run(NIGHT).succeeds();
    let before = contents(&world);
    let cleared = world
        .run("col clear Order --tenant east --backup-to out --force")
        .succeeds();
    let dry = world.run("col restore --latest Order --from out --name Old --dry-run");
    dry.assert_says("holds only a part");
    follow(&world, &cleared.stderr, 0, "--force").succeeds();
    assert_eq!(contents(&world), before);
}

#[test]
#[ignore = "thorough"]
fn a_collection_with_the_name_of_an_alias_is_a_decision() {
    let old = shop();
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    new.store().create(&sample_definition("Notes")).unwrap();
    follow(
        &new,
        hint(&new.run(ALL).exits(Exit::TargetRefused)),
        0,
        "--force",
    )
    .succeeds();
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(&old));
}

#[test]
fn a_collection_that_has_lost_restored_objects_is_not_restored_already() {
    let old = plain(&["Leaf"]);
    old.run(NIGHT).succeeds();
    let new = new_machine(&old);
    new.run(ALL).succeeds();
    new.store().fill("Leaf", 3, 4, 2);
    new.run(ALL).succeeds();
    new.store().put("Leaf", "", sample_id("Leaf", 1, 0), None);
    new.run(ALL).exits(Exit::TargetRefused);
}
