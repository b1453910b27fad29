//! Jobs that are killed again and again. Each attempt may make a tenth of the requests of an undisturbed run, and the
//! job must end with at most twice as many in all. The sample has half the data and attempts of the same length, so
//! each of them may make a fifth of the requests. Only its first two attempts keep to a tenth: a job commits early from
//! its third attempt on, so the work of those two may be lost, and must not weigh more than in the whole sweep.
//!
//! Copies are tried only with inactive tenants: the comparison of the active objects' ids needs one whole attempt.

use std::sync::atomic::{AtomicBool, Ordering};

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, Store, When, sample_definition};
use elysiactl::testing::journal::StateDir;
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use support::sample;

const ANY_REQUEST: (&str, &str) = ("", "");
const BACKUP: &str = "col backup Article -o out --activate-tenants --verify";
/// A backup that only prepares another job, so that it need not be verified.
const SAVE: &str = "col backup Article -o out --activate-tenants";
const RESTORE: &str = "col restore --from out --latest Article --name Copy --verify";
const COPY: &str = "col copy Article Copy --activate-tenants --verify";
const DRILL: &str = "backups drill --from out --same-cluster";
const RECIPIENT: &str = "age1r6drar03zxfz2rrar9tm05lyx2c770tfxcuhfkfarzenuvpd04aqwwguea";

/// So many that the start of an attempt and one window are cheap beside a tenth of a job.
const TENANTS: usize = 800;
/// With pages of [`SHORT_PAGE`] objects, these need enough requests for the same.
const OBJECTS: usize = 12_000;
const SHORT_PAGE: usize = 10;

/// The part of a number of tenants, objects or attempts that this run takes.
fn scaled(whole: usize) -> usize {
    sample::size(whole / 2, whole)
}

/// The collection `Article` on a server.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Data {
    InactiveTenants,
    /// Twice as many, for a job whose start costs more beside its requests for each tenant.
    MoreTenants,
    /// Four times as many, for a backup, which needs the fewest requests for each tenant.
    MostTenants,
    NoTenants,
    /// No tenants, and enough objects for a job that starts cheaply and has few stages. The sample has them all.
    FewerObjects,
    /// No tenants, on three nodes.
    Replicas,
}

impl Data {
    /// A server with these data, on which `prepare` has run.
    fn world(self, prepare: &[&str]) -> World {
        let mut store = Store::new();
        let mut definition = sample_definition("Article");
        let tenants = match self {
            Data::InactiveTenants => scaled(TENANTS),
            Data::MoreTenants => scaled(2 * TENANTS),
            Data::MostTenants => scaled(4 * TENANTS),
            Data::NoTenants | Data::FewerObjects | Data::Replicas => 0,
        };
        definition["multiTenancyConfig"] = json!({"enabled": tenants > 0});
        if tenants == 0 {
            // Short pages also cut searches short, so the check of an index would search for each object alone.
            definition["vectorIndexConfig"] = json!({"skip": true});
        }
        if self == Data::Replicas {
            store = Store::cluster(3);
            definition["replicationConfig"] = json!({"factor": 3});
        }
        store.create(&definition).unwrap();
        for number in 0..tenants {
            store.add_tenant("Article", &format!("t{number:04}"), Activity::Cold);
        }
        let objects = match self {
            Data::InactiveTenants | Data::MoreTenants | Data::MostTenants => 2 * tenants,
            Data::FewerObjects => OBJECTS / 2,
            Data::NoTenants | Data::Replicas => scaled(OBJECTS),
        };
        store.fill("Article", objects, 2, 1);
        store.advance_clock(std::time::Duration::from_hours(1));
        let world = World::over(Settings::default(), store);
        for words in prepare {
            world.run(words).succeeds();
        }
        world
    }

    fn shorten_pages(self, world: &World) {
        if matches!(self, Data::NoTenants | Data::FewerObjects | Data::Replicas) {
            let fault = Fault::ShortPage(SHORT_PAGE);
            world.sandbox.faults().add(Rule::any(When::Always, fault));
        }
    }
}

/// True if the journal of the first job has objects. Its state may lack all that quick attempts have done.
fn has_committed_objects(world: &World) -> bool {
    let jobs = StateDir::open(&world.state_dir()).unwrap();
    let folder = jobs.open_job(&world.jobs()[0].job).unwrap();
    folder.open_store().unwrap().job.tally.accepted > 0
}

/// The last attempt of a job, and what it took to get there.
struct Attempts {
    world: World,
    last: Ended,
    /// What all attempts have printed to standard error.
    said: String,
    /// What an undisturbed run has reported about `--verify`.
    expected: Value,
}

/// Runs `words` in attempts that are each killed after a share of the requests of an undisturbed run. `before_attempt`
/// gets the number of each. Fails once all attempts together exceed `most` times these requests.
fn run_in_attempts(
    data: Data,
    prepare: &[&str],
    words: &str,
    most: usize,
    mut before_attempt: impl FnMut(&World, usize),
) -> Attempts {
    let requests = |world: &World| world.sandbox.count(ANY_REQUEST.0, ANY_REQUEST.1);
    let world = data.world(prepare);
    let before = requests(&world);
    data.shorten_pages(&world);
    world.run(words).succeeds();
    let undisturbed = requests(&world) - before;
    let expected = verification(&world);
    let world = data.world(prepare);
    let words = format!("{words} --resume");
    let before = requests(&world);
    let mut said = String::new();
    for number in 1.. {
        before_attempt(&world, number);
        data.shorten_pages(&world);
        let parts = if number <= 2 { 10 } else { scaled(10) };
        let share = (undisturbed / parts) as u64;
        let last = world.run_killed(&words, share + 1, ANY_REQUEST, Moment::Before);
        said += &last.stderr;
        let made = requests(&world) - before;
        assert!(
            made <= most * undisturbed,
            "{data:?}, `{words}`: {made} requests in {number} attempts, {undisturbed} undisturbed\n{said}"
        );
        if last.signal.is_none() {
            return Attempts {
                world,
                last,
                said,
                expected,
            };
        }
    }
    unreachable!()
}

/// Requires that the job succeeds in short attempts with the same counts and digests, and leaves the source's tenants
/// alone.
fn succeeds_in_attempts(data: Data, prepare: &[&str], words: &str) -> World {
    let ended = run_in_attempts(data, prepare, words, 2, |_, _| {});
    ended.last.succeeds();
    let world = ended.world;
    assert_eq!(verification(&world), ended.expected);
    let untouched = data.world(&[]).store().tenants("Article");
    assert_eq!(world.store().tenants("Article"), untouched);
    world
}

/// What the report of the last job says about `--verify`.
fn verification(world: &World) -> Value {
    let job = world.jobs().pop().unwrap().job;
    let report = world.state_dir().join(format!("jobs/{job}/report.json"));
    let mut report: Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
    report["verification"].take()
}

/// From now on, the first object of a collection has another title with the same times, whenever it exists.
fn spoil_first_object(world: &World, name: &'static str) {
    let store = world.store().clone();
    let first = store.dump("Article").swap_remove(0);
    world.sandbox.on_request(move |_| {
        let found = store.object(name, &first.tenant, first.id);
        if let Some(object) = found.filter(|it| !it.properties.contains("spoilt")) {
            let mut object = (*object).clone();
            let mut properties: Value = serde_json::from_str(&object.properties).unwrap();
            properties["title"] = "spoilt".into();
            object.properties = properties.to_string().into();
            store.put(name, &first.tenant, first.id, Some(object));
        }
    });
}

#[test]
#[ignore = "thorough"]
fn a_verified_backup_of_inactive_tenants_ends() {
    succeeds_in_attempts(Data::MostTenants, &[], BACKUP);
}

#[test]
#[ignore = "thorough"]
fn a_verified_backup_without_tenants_ends() {
    succeeds_in_attempts(Data::NoTenants, &[], BACKUP);
}

#[test]
#[ignore = "thorough"]
fn a_verified_backup_of_replicas_ends() {
    succeeds_in_attempts(Data::Replicas, &[], BACKUP);
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_backup_ends() {
    let words = format!("{BACKUP} --encrypt-to {RECIPIENT}");
    succeeds_in_attempts(Data::NoTenants, &[], &words);
}

#[test]
#[ignore = "thorough"]
fn a_differential_backup_ends_and_keeps_what_it_has_found() {
    let words = format!("{BACKUP} --differential");
    let first = Data::NoTenants.world(&[]).store().dump("Article")[0].id;
    let delete = format!("col clear Article --ids {first} --force");
    let ended = run_in_attempts(Data::NoTenants, &[&words, &delete], &words, 2, |_, _| {});
    let last = ended.last.succeeds();
    let unchanged = sample::size("5,999", "11,999");
    let sentence = format!("0 objects stored, 1 deleted, {unchanged} unchanged");
    assert!(last.stderr.contains(&sentence), "{last:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_verified_restore_of_inactive_tenants_ends() {
    succeeds_in_attempts(Data::InactiveTenants, &[SAVE], RESTORE).assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_verified_restore_without_tenants_ends() {
    // The batches are short like the pages. Otherwise one step of the search check, which takes 400 short pages in place
    // of a few full ones, would be longer than an attempt.
    let words = format!("{RESTORE} --batch-size 4");
    succeeds_in_attempts(Data::NoTenants, &[SAVE], &words).assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_verified_copy_of_inactive_tenants_ends() {
    succeeds_in_attempts(Data::MoreTenants, &[], COPY).assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_copy_of_a_few_ids_in_inactive_tenants_ends() {
    let all = Data::MoreTenants.world(&[]).store().dump("Article");
    let ids = [all[0].id, all[all.len() - 1].id];
    let [first, last] = ids;
    let words = format!("col copy Article Copy --activate-tenants --ids {first},{last}");
    let world = succeeds_in_attempts(Data::MoreTenants, &[], &words);
    let copied = world.store().dump("Copy");
    assert_eq!(Vec::from_iter(copied.iter().map(|it| it.id)), ids);
}

#[test]
#[ignore = "thorough"]
fn a_drill_ends() {
    let world = succeeds_in_attempts(Data::InactiveTenants, &[SAVE], DRILL);
    assert_eq!(world.store().collections(), ["Article"]);
}

#[test]
#[ignore = "thorough"]
fn a_clear_ends() {
    for (data, objects, method) in [
        (
            Data::MoreTenants,
            scaled(4 * TENANTS),
            "recreate --activate-tenants",
        ),
        (Data::NoTenants, scaled(OBJECTS), "by-id --workers 1"),
    ] {
        let words = format!("col clear Article --force --method {method}");
        let world = succeeds_in_attempts(data, &[], &words);
        assert_eq!(world.store().dump("Article"), []);
        assert_eq!(world.jobs().pop().unwrap().tally.accepted, objects as u64);
    }
}

#[test]
#[ignore = "thorough"]
fn the_listing_after_a_clear_continues() {
    const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Article");
    let words = "col clear Article --force --where views<1000 --workers 1 --resume";
    let data = Data::FewerObjects;
    let pages = OBJECTS / 2 / SHORT_PAGE;
    let left = data.world(&[words]).store().count("Article");
    assert!((1..OBJECTS / 2).contains(&left));
    let world = data.world(&[]);
    data.shorten_pages(&world);
    // The plan of each attempt lists all objects, the deletion does so once more, and the last listing follows.
    let killed = world.run_killed(words, pages as u64 * 11 / 4, LISTING, Moment::Before);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    let before = world.sandbox.count(LISTING.0, LISTING.1);
    data.shorten_pages(&world);
    world.run(words).succeeds();
    assert_eq!(world.store().count("Article"), left);
    let listed = world.sandbox.count(LISTING.0, LISTING.1) - before;
    assert!(
        listed < pages * 3 / 2,
        "{listed} pages were listed, and one listing has {pages}"
    );
}

#[test]
#[ignore = "thorough"]
fn the_listing_after_a_low_count_keeps_the_missing_objects() {
    const LISTING: (&str, &str) = ("GET", "/v1/objects?class=Copy");
    let data = Data::FewerObjects;
    let objects = OBJECTS / 2;
    let world = data.world(&[SAVE]);
    let store = world.store().clone();
    let is_done = AtomicBool::new(false);
    world.sandbox.on_request(move |_| {
        if store.count("Copy") == objects && !is_done.swap(true, Ordering::SeqCst) {
            let all = store.dump("Copy");
            for object in [&all[50], &all[objects - 1]] {
                store.put("Copy", &object.tenant, object.id, None);
            }
        }
    });
    let words = "col restore --from out --latest Article --name Copy --resume";
    let pages = objects / SHORT_PAGE;
    data.shorten_pages(&world);
    let killed = world.run_killed(words, pages as u64 * 3 / 4, LISTING, Moment::Before);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    let before = world.sandbox.count(LISTING.0, LISTING.1);
    data.shorten_pages(&world);
    let ended = world.run(words).exits(Exit::Incomplete);
    assert!(
        ended
            .stderr
            .contains("another program has deleted them: 2 objects"),
        "{ended:#?}"
    );
    let listed = world.sandbox.count(LISTING.0, LISTING.1) - before;
    assert!(listed < pages / 2, "{listed} of {pages} pages were listed");
}

#[test]
#[ignore = "thorough"]
fn a_difference_in_the_target_outlasts_the_attempt_that_has_found_it() {
    let jobs = [
        (Data::InactiveTenants, &[SAVE][..], RESTORE),
        (Data::MoreTenants, &[], COPY),
    ];
    for (data, prepare, words) in jobs {
        let spoil = |world: &World, number: usize| {
            if number == 1 {
                spoil_first_object(world, "Copy");
            }
        };
        let ended = run_in_attempts(data, prepare, words, 2, spoil);
        let last = ended.last.exits(Exit::Difference);
        assert!(last.stderr.contains(": `title`"), "{last:#?}");
        assert_eq!(verification(&ended.world)["different"], 1);
    }
}

#[test]
#[ignore = "thorough"]
fn a_difference_in_the_archive_outlasts_the_attempt_that_has_found_it() {
    let mut is_spoilt = false;
    let spoil = |world: &World, number: usize| {
        // By now the archive has the first object, and the comparison has not begun. On a busy machine, the first
        // attempts may have committed nothing.
        if number > scaled(4) && !is_spoilt && has_committed_objects(world) {
            is_spoilt = true;
            spoil_first_object(world, "Article");
        }
    };
    // The job that finds the difference is followed by one that lists and reads everything again.
    let ended = run_in_attempts(Data::NoTenants, &[], BACKUP, 6, spoil);
    ended.last.succeeds();
    let sentence = "the archive differs from the collection";
    assert!(ended.said.contains(sentence), "{}", ended.said);
}
