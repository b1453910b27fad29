//! A month of nightly backups of all collections, restarted by a service manager while one collection fails.

use std::collections::BTreeMap;

use elysiactl::sandbox::{Activity, Rule, Settings, When, sample_definition};
use support::program::{Exit, World};
use support::sample;

const NIGHTLY: &str =
    "col backup --all -o backups --resume --verify --keep-last 7 --retry-for 1ms -q";
const HEALTHY: [&str; 2] = ["Article", "Zoo"];
/// It is backed up between the healthy ones.
const FAILING: &str = "Broken";

/// The nights of the archives of each collection. In night N, every collection has N objects.
fn nights(world: &World) -> BTreeMap<String, Vec<usize>> {
    let mut all = BTreeMap::<String, Vec<usize>>::new();
    for line in world
        .run("backups ls --from backups --json")
        .succeeds()
        .json()
    {
        if let (Some(name), Some(objects)) = (line["collection"].as_str(), line["objects"].as_u64())
        {
            all.entry(name.to_owned())
                .or_default()
                .push(objects as usize);
        }
    }
    for nights in all.values_mut() {
        nights.sort_unstable();
        nights.dedup();
    }
    all
}

#[test]
#[ignore = "thorough"]
fn thirty_nights_keep_every_night_of_the_healthy_collections() {
    let world = World::new(Settings::default());
    let bad_nights = 11..=sample::size(12_usize, 15);
    let mut of_failing = Vec::new();
    for night in 1..=30 {
        for name in HEALTHY.into_iter().chain([FAILING]) {
            world.store().fill(name, night, 2, 1);
        }
        if bad_nights.contains(&night) {
            let listing = format!("/v1/objects?class={FAILING}");
            world.sandbox.faults().add(Rule::new(
                "GET",
                &listing,
                When::Always,
                support::unavailable(),
            ));
            // The restarts go on for the whole day.
            for _ in 0..8 {
                world.run(NIGHTLY).exits(Exit::Exhausted);
                world.pass_hours(3);
            }
            world.sandbox.faults().clear();
        } else {
            world.run(NIGHTLY).succeeds();
            world.pass_hours(24);
            of_failing.push(night);
        }
        let found = nights(&world);
        let last_seven: Vec<usize> = (night.max(7) - 6..=night).collect();
        for name in HEALTHY {
            assert_eq!(found[name], last_seven, "{name} after night {night}");
        }
        assert_eq!(
            found[FAILING],
            of_failing[of_failing.len().max(7) - 7..],
            "after night {night}"
        );
    }
    assert_eq!(world.unfinished(), None);
    assert_eq!(world.archives("backups").len(), 3 * 7);
}

#[test]
#[ignore = "thorough"]
fn after_exit_code_3_an_hourly_backup_saves_the_healthy_collections_and_a_loop_counts_once() {
    let world = World::new(Settings::default());
    let mut schema = sample_definition(FAILING);
    schema["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.store().create(&schema).unwrap();
    world.store().add_tenant(FAILING, "far", Activity::Frozen);
    let back_up = |objects, minutes| {
        world.pass_minutes(minutes);
        world.store().fill("Article", objects, 2, 1);
        world
            .run(&NIGHTLY.replace("last 7", "last 2"))
            .exits(Exit::Incomplete);
    };
    (1..=3).for_each(|objects| back_up(objects, 60));
    assert_eq!(nights(&world)["Article"], [2, 3]);
    // Every second restart begins a new run.
    (4..=12).for_each(|objects| back_up(objects, 20));
    assert_eq!(nights(&world)["Article"], [2, 3, 9, 11]);
}
