//! `col check` and its repair.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Fault, Object, Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World, start};
use support::sample;

const PATCH: (&str, &str) = ("PATCH", "/v1/objects");
const REPAIR: &str = "col check Article --repair --force";
const SYNC: &str = "col copy Article Spare --sync";

/// A recent object may still be on its way into the index.
fn pass_time(world: &World) {
    world.store().advance_clock(Duration::from_mins(2));
}

/// Takes every fifth object out of the index, beginning with the first.
fn make_holes(world: &World, name: &str) {
    for object in world.store().dump(name).iter().step_by(5) {
        world
            .store()
            .unindex(name, &object.tenant, &[object.id], None);
    }
    pass_time(world);
}

fn damaged(objects: usize) -> World {
    let world = World::with_objects(objects);
    make_holes(&world, "Article");
    world
}

fn with_tenants() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b", "c"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 15, 4, 1);
    make_holes(&world, "Article");
    world
}

fn change_first(world: &World, name: &str, change: impl FnOnce(&mut Object)) {
    let store = world.store();
    let id = world.store().dump(name)[0].id;
    let mut object = Object::clone(&store.object(name, "", id).unwrap());
    change(&mut object);
    object.updated += 1;
    store.put(name, "", id, Some(object));
}

fn retitle(object: &mut Object) {
    object.properties = json!({"title": "new"}).to_string().into();
}

fn named(ended: &Ended) -> Vec<String> {
    let lines = ended
        .json()
        .into_iter()
        .filter(|it| it["type"] == "unfindable");
    lines
        .map(|it| it["id"].as_str().unwrap().to_owned())
        .collect()
}

fn holes(world: &World) -> Vec<String> {
    let all = world.store().unfindable("Article");
    all.iter().map(|(_, id)| id.to_string()).collect()
}

#[test]
#[ignore = "thorough"]
fn the_check_names_exactly_the_holes_and_its_hint_mends_them() {
    for transport in ["rest", "grpc"] {
        let world = damaged(50);
        world.store().fill("Author", 5, 4, 2);
        let check = format!("col check Article Author --transport {transport}");
        let before = world.store().dump("Article");
        assert_eq!(
            named(
                &world
                    .run(&format!("{check} --json"))
                    .exits(Exit::Difference)
            ),
            holes(&world)
        );
        let ended = world.run(&check).exits(Exit::Difference);
        ended.assert_has(&format!(
            "missing from the index: 10 objects by vector: {}",
            before[0].id
        ));
        let check = check.replace(" Author", "");
        ended.assert_has(&format!("`elysiactl {check} --repair --resume`"));
        let mut writes = world.writes();
        writes.retain(|it| !it.ends_with("/Search") && !it.ends_with("Health/Check"));
        assert_eq!(writes, [""; 0]);

        let ended = world
            .run(&format!("{check} --repair --resume --force"))
            .succeeds();
        ended.assert_has("done: repair of `Article`: 50 objects");
        ended.assert_has("repaired 10 objects");
        assert_eq!(world.sandbox.count(PATCH.0, PATCH.1), 20);
        assert_eq!(holes(&world), [""; 0]);
        assert_eq!(world.store().dump("Article"), before);
        world.run(&check).succeeds();
    }
}

#[test]
fn a_repair_needs_consent() {
    let world = damaged(10);
    world
        .run("col check Article --repair")
        .exits(Exit::Declined);
    world
        .run(&format!("{REPAIR} --dry-run --json"))
        .succeeds()
        .json();
    for (words, variable, code) in [
        ("col check Article", "ELYSIACTL_REPAIR", Exit::Usage),
        (REPAIR, "ELYSIACTL_DRY_RUN", Exit::Done),
    ] {
        let mut command = world.command(words);
        command.env(variable, "true");
        start(command).wait().exits(code);
    }
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    for setting in [r#"protect = ["Art*"]"#, r#"access = "read""#] {
        let profile = format!("[profile.default]\n{setting}\n");
        std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        world
            .run("col check A* --repair --force")
            .exits(Exit::Usage);
        world.run("col check A*").exits(Exit::Difference);
    }
    assert_eq!(world.writes(), [""; 0]);
    assert!(world.jobs().is_empty());
}

#[test]
#[ignore = "thorough"]
fn a_killed_repair_leaves_no_changed_vector_however_it_continues() {
    let ways = ["resume", "cancel", "--resume", "--restart"];
    let kills = [(1, Moment::After), (3, Moment::Before), (4, Moment::After)];
    for ((number, moment), ways) in sample::table(2, kills, ways) {
        for next in ways {
            let world = damaged(10);
            let before = world.store().dump("Article");
            world.run_killed(REPAIR, number, PATCH, moment);
            world
                .run(REPAIR)
                .exits(Exit::Mismatch)
                .assert_has("earlier repair of `Article`");
            pass_time(&world);
            let words = match next {
                "resume" | "cancel" => format!("jobs {next} {}", world.unfinished().unwrap()),
                flag => format!("{REPAIR} {flag}"),
            };
            world.run(&words).succeeds();
            assert_eq!(world.store().dump("Article"), before, "{number} {next}");
            assert!(
                next == "cancel" || holes(&world).is_empty(),
                "{number} {next}"
            );
            assert_eq!(world.unfinished(), None);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_repair_counts_as_no_restore() {
    let world = damaged(10);
    world.run_killed(REPAIR, 1, PATCH, Moment::Before);
    let job = world.unfinished().unwrap();
    let ended = world.run("col backup Article -o out").succeeds();
    assert!(!ended.stderr.contains("unfinished"), "{ended:#?}");
    world.run("jobs ls").succeeds().assert_has("repair");
    world
        .run(&format!("jobs show {job} --json"))
        .succeeds()
        .json();
    world
        .run(&format!("jobs cancel {job} --remove-target --force"))
        .exits(Exit::Usage);
    world
        .run(&format!("jobs resume {job} --metrics-file job.prom"))
        .succeeds();
    let metrics = std::fs::read_to_string(world.at("job.prom")).unwrap();
    assert!(!metrics.contains("\"restore\""), "{metrics}");
    world
        .run(&format!("col restore --retry-rejects {job}"))
        .exits(Exit::Usage);
}

#[test]
fn what_cannot_be_mended_is_a_difference() {
    let world = World::new(Settings::default());
    world.store().fill("Article", 5, 0, 1);
    let id = world.store().dump("Article")[0].id;
    world.store().unindex_ids("Article", "", &[id]);
    pass_time(&world);
    let ended = world.run(REPAIR).exits(Exit::Difference);
    ended.assert_has("1 object could not be repaired");
    ended.assert_has(&id.to_string());
}

#[test]
fn a_check_that_may_not_search_is_incomplete() {
    let world = damaged(10);
    let forbidden = Fault::Status {
        status: 403,
        retry_after: None,
        body: json!({"error": [{"message": "forbidden"}]}).to_string(),
    };
    world
        .sandbox
        .faults()
        .add(Rule::new("POST", "/v1/graphql", When::Always, forbidden));
    world
        .run("col check Article --transport rest")
        .exits(Exit::Incomplete)
        .assert_has("not checked");
}

#[test]
#[ignore = "thorough"]
fn inactive_tenants_are_named_and_only_a_repair_activates_them() {
    let world = with_tenants();
    world.store().set_activity("Article", "b", Activity::Cold);
    let states = world.store().tenants("Article");
    world
        .run(REPAIR)
        .exits(Exit::Incomplete)
        .assert_has("were not checked: b");
    world.run("col check Article").exits(Exit::Incomplete);
    world.run("col check Article --skip-inactive").succeeds();
    world.run("col check Article --tenant a,c").succeeds();
    world
        .run("col check Article --tenant d")
        .exits(Exit::NotFound);
    world
        .run("col check Article --activate-tenants")
        .exits(Exit::Usage);
    let repair = format!("{REPAIR} --activate-tenants --resume");
    world.run_killed(&repair, 1, PATCH, Moment::After);
    world.run(&repair).succeeds();
    assert_eq!(world.store().tenants("Article"), states);
    assert_eq!(holes(&world), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_closes_during_the_check_is_a_note() {
    // The searches are given up after some tries, or when the time is over.
    for (is_deleted, time) in [(false, "2s"), (true, "15m")] {
        for request in [("GET", "/v1/objects"), ("POST", "/v1/graphql")] {
            let world = with_tenants();
            let store = world.store().clone();
            let mut others = world.store().unfindable("Article");
            others.retain(|(tenant, _)| tenant != "a");
            world.at_request(1, request, move || {
                if is_deleted {
                    store.remove_tenant("Article", "a");
                } else {
                    store.set_activity("Article", "a", Activity::Cold);
                }
            });
            let ended = world
                .run(&format!(
                    "col check Article --json --transport rest --retry-for {time}"
                ))
                .exits(Exit::Difference);
            ended.assert_has("meanwhile were not checked: a");
            ended.assert_has("\"is_complete\":true");
            assert_eq!(named(&ended).len(), others.len());
        }
    }
}

#[test]
fn a_tenant_that_is_deleted_while_it_is_mended_does_not_stop_the_repair() {
    let world = with_tenants();
    let store = world.store().clone();
    world.at_request(1, PATCH, move || store.remove_tenant("Article", "a"));
    world.run(REPAIR).succeeds();
    assert_eq!(holes(&world), [""; 0]);
}

fn with_standby() -> World {
    let world = World::with_objects(10);
    pass_time(&world);
    world.run(SYNC).succeeds();
    world
}

#[test]
#[ignore = "thorough"]
fn a_repaired_standby_is_still_a_standby() {
    for elsewhere in ["", " --state-dir other"] {
        let world = with_standby();
        make_holes(&world, "Spare");
        world
            .run(&format!("col check Spare --repair --force{elsewhere}"))
            .succeeds();
        if elsewhere.is_empty() {
            change_first(&world, "Article", retitle);
        }
        world.run(SYNC).succeeds();
        world.assert_equal("Article", "Spare");
        assert_eq!(world.store().unfindable("Spare"), []);
    }
}

#[test]
#[ignore = "thorough"]
fn a_repair_does_not_hide_a_write_to_a_standby() {
    let world = with_standby();
    change_first(&world, "Spare", retitle);
    make_holes(&world, "Spare");
    world.run("col check Spare --repair --force").succeeds();
    world
        .run(SYNC)
        .exits(Exit::Mismatch)
        .assert_has("no longer a standby");
}

#[test]
fn an_alias_always_waits_for_the_index() {
    let world = World::with_objects(10);
    let copy = "col copy Article New --block-writes --switch-alias Live";
    world
        .run(&format!("{copy} --no-wait-for-index"))
        .exits(Exit::Usage);
    world.run_killed(copy, 1, ("POST", "/v1/batch/objects"), Moment::Before);
    let job = world.unfinished().unwrap();
    world
        .run(&format!("jobs resume {job} --no-wait-for-index"))
        .exits(Exit::Usage);
}
