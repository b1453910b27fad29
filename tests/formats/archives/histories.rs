//! Random nights with kills and retention: every archive that is kept restores the state of its night.

use std::collections::BTreeMap;
use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use fastrand::Rng;
use serde_json::json;
use support::program::{Moment, World};

use super::*;

fn create(store: &Store, has_tenants: bool, seed: u64) {
    let mut definition = sample_definition(ARTICLE);
    definition["multiTenancyConfig"] = json!({"enabled": has_tenants});
    store.create(&definition).unwrap();
    if has_tenants {
        for number in 0..12 {
            store.add_tenant(ARTICLE, &format!("t{number}"), Activity::Hot);
        }
    }
    store.fill(ARTICLE, 150, 4, seed);
}

/// What applications and administrators do in a day.
fn pass_day(world: &World, random: &mut Rng, has_tenants: bool) {
    let store = world.store();
    store.advance_clock(Duration::from_secs(random.u64(..3)));
    for _ in 0..random.usize(..4) {
        let tenant = random.choice(store.tenants(ARTICLE).into_keys());
        let tenant = if has_tenants {
            tenant.unwrap_or_default()
        } else {
            String::new()
        };
        let any = random.choice(store.dump(ARTICLE)).unwrap();
        match random.u8(..16) {
            0 => {
                world.run("col rm Article --force").succeeds();
                create(store, has_tenants, random.u64(..2));
            }
            1 => {
                let property = json!({"name": format!("p{}", random.u32(..)), "dataType": ["int"]});
                let path = "/v1/schema/Article/properties";
                let address = world.sandbox.url().replace("http://", "");
                support::post(address.parse().unwrap(), path, &property.to_string());
            }
            // The clock of the server has gone back.
            2..4 => rewrite(
                store,
                &any,
                &format!("earlier {}", random.u32(..)),
                random.i64(-90_000..-60_000),
            ),
            4..6 if has_tenants => store.set_activity(ARTICLE, &tenant, Activity::Cold),
            6 if has_tenants => store.set_activity(ARTICLE, &tenant, Activity::Hot),
            7 if has_tenants => store.remove_tenant(ARTICLE, &tenant),
            8 if has_tenants => {
                store.add_tenant(ARTICLE, &format!("n{}", random.u32(..)), Activity::Hot)
            }
            _ => change(store, random.u64(..1 << 32)),
        }
    }
}

/// Returns the number of differentials.
fn live_through(seed: u64) -> usize {
    let mut random = Rng::with_seed(seed);
    let has_tenants = !seed.is_multiple_of(3);
    let world = World::over(Settings::default(), Store::new());
    create(world.store(), has_tenants, 0);
    new_key(&world, "a");
    let inactive = ["--activate-tenants", "--skip-inactive"][usize::from(seed % 3 == 2)];
    let format = ["jsonl", "parquet"][random.usize(..2)];
    let transport = ["rest", "grpc"][random.usize(..2)];
    let encryption = ["", "--encrypt-to @a.pub"][seed as usize % 2];
    let night = format!(
        "{NIGHT} {inactive} --format {format} --transport {transport} {encryption} --batch-size 20 --resume"
    );

    let mut nights = BTreeMap::new();
    for _ in 0..7 {
        if random.bool() {
            let moment = [Moment::Before, Moment::After][random.usize(..2)];
            world.run_killed(&night, random.u64(8..30), ("", "/"), moment);
        }

        let tenants = world.store().tenants(ARTICLE);
        let archive = world.run(&night).succeeds().path();
        let full = world
            .run(&format!("col backup Article -o plain {inactive}"))
            .succeeds()
            .path();
        let mut state = world.store().dump(ARTICLE);
        if inactive == "--skip-inactive" {
            state.retain(|it| tenants[&it.tenant] == Activity::Hot);
        }
        nights.insert(name_of(&archive), (state, digest(&world, &full, "")));

        if random.u8(..3) == 0 {
            world
                .run(&format!(
                    "backups prune --from b --force --keep-last {}",
                    random.u8(1..4)
                ))
                .succeeds();
        }
        pass_day(&world, &mut random, has_tenants);
    }

    for archive in listed(&world) {
        // A run that was to be killed may have finished first.
        let Some((state, full)) = nights.get(archive["file"].as_str().unwrap()) else {
            continue;
        };
        let path = Path::new("b").join(archive["file"].as_str().unwrap());
        assert_eq!(
            digest(&world, &path, "--decrypt-with a.key"),
            *full,
            "seed {seed}: {path:?}"
        );
        assert!(
            restored(&world, &path, "--decrypt-with {}/a.key") == *state,
            "seed {seed}: {path:?}"
        );
    }

    nights.keys().filter(|name| name.contains("_diff_")).count()
}

#[test]
#[ignore = "thorough"]
fn every_kept_archive_restores_its_night_and_has_the_digest_of_a_full_backup() {
    let seeds = if is_whole_run() { 30 } else { 3 };
    let differentials: usize = (0..seeds).map(live_through).sum();
    println!("{seeds} of {seeds} histories, with {differentials} differentials");
    assert!(differentials >= 2 * seeds as usize, "{differentials}");
}
