//! Seeded histories of a source, with syncs that are killed at random. Every sync that ends leaves an equal standby.

use elysiactl::sandbox::{Activity, Dumped};
use serde_json::json;
use support::program::{Exit, Moment};
use support::sample;

use crate::sync::sites::{PASSED, Sites, add_property, create, delete, drop_collection, update};

const FLAGS: &str = "--activate-tenants --max-deletes 100% --batch-size 7";
const TENANTS: [&str; 4] = ["a", "b", "c", "d"];

struct History {
    sites: Sites,
    random: fastrand::Rng,
    tenants: &'static [&'static str],
    /// The number of changes so far, which makes each one differ from all others.
    changes: u64,
    /// How far the clocks of the servers are ahead, in milliseconds.
    ahead: i64,
}

impl History {
    /// An update time that the source's clock is about to reach looks like a write during the sync, so none is that near.
    fn pass_time(&mut self) {
        let store = self.sites.source.store();
        let updated = |it: &Dumped| store.object("Article", &it.tenant, it.id).unwrap().updated;
        let times = Vec::from_iter(store.dump("Article").iter().map(updated));
        loop {
            self.sites.pass_time();
            self.ahead += PASSED;
            let now = jiff::Timestamp::now().as_millisecond() + self.ahead;
            if !times
                .iter()
                .any(|it| (now - 2_000..now + 2 * PASSED).contains(it))
            {
                return;
            }
        }
    }

    fn change_source(&mut self) {
        self.changes += 1;
        let world = &self.sites.source;
        let number = self.changes;
        let store = world.store();
        let random = &mut self.random;
        let mut objects = store.dump("Article");
        objects.retain(|_| random.u8(..4) == 0);
        let tenant = TENANTS[random.usize(..TENANTS.len())];
        let exists = store.tenants("Article").contains_key(tenant);
        match random.u8(..12) {
            0..=1 => store.fill("Article", random.usize(1..9), 4, 100 + number),
            2..=4 => {
                // The clock may go back. No time is used twice.
                let later = (1 << (number % 30)) * if random.bool() { 1 } else { -1 };
                let properties = json!({"title": format!("change {number}")});
                objects
                    .iter()
                    .for_each(|it| update(store, it, &properties, later));
            }
            5 => objects.iter().for_each(|it| delete(store, it)),
            6 => add_property(world, &format!("added{number}")),
            7 if random.u8(..3) == 0 => {
                let definition = store.definition("Article").unwrap();
                drop_collection(world, "Article");
                create(store, random.usize(..20), self.tenants);
                let properties = definition["properties"].as_array().unwrap().iter();
                let names = properties.filter_map(|it| it["name"].as_str());
                names
                    .filter(|it| it.starts_with("added"))
                    .for_each(|it| add_property(world, it));
            }
            _ if self.tenants.is_empty() => {}
            _ if !exists => store.add_tenant("Article", tenant, Activity::Hot),
            8 => store.remove_tenant("Article", tenant),
            9 => store.set_activity("Article", tenant, Activity::Hot),
            _ => store.set_activity("Article", tenant, Activity::Cold),
        }
    }

    fn run(seed: u64) {
        let tenants: &[&str] = if seed.is_multiple_of(3) {
            &[]
        } else {
            &TENANTS[..3]
        };
        let mut history = History {
            sites: Sites::synced(20, tenants),
            random: fastrand::Rng::with_seed(seed),
            tenants,
            changes: 0,
            ahead: 2 * PASSED,
        };

        for round in 0..8 {
            (0..3).for_each(|_| history.change_source());
            history.pass_time();
            let sites = &history.sites;
            let random = &mut history.random;
            let moment = format!("seed {seed}, round {round}");
            if random.u8(..3) == 0 {
                // The source stays as the user has left it only if no tenant is activated there.
                let words = sites.words(
                    "Article",
                    &FLAGS.replace("activate-tenants", "skip-inactive"),
                );
                sites
                    .standby
                    .run_killed(&words, random.u64(10..60), ("", "/"), Moment::After);
                continue;
            }

            let ended = sites.sync(FLAGS);
            assert_eq!(ended.code, Some(0), "{moment}: {ended:#?}");
            sites.assert_equal("Article", &moment);
        }

        // After all that, the record is still exact.
        let sites = &history.sites;
        sites
            .source
            .store()
            .add_tenant("Article", "z", Activity::Hot);
        sites.source.store().fill("Article", 5, 4, 99);
        sites.sync(FLAGS).succeeds();

        let standby = sites.standby.store();
        let objects = standby.dump("Article");
        let object = &objects[history.random.usize(..objects.len())];
        update(standby, object, &json!({"title": "promoted"}), 1);
        sites.sync(FLAGS).exits(Exit::Mismatch);
    }
}

#[test]
#[ignore = "thorough"]
fn every_sync_of_a_random_history_leaves_an_equal_standby() {
    (0..sample::size(2, 40)).for_each(History::run);
}
