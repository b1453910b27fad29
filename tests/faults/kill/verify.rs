//! Interrupts `--verify`. The job remains, and the next run repeats the comparison without moving objects again.

use elysiactl::sandbox::{Activity, Fault, RequestInfo, Rule, Settings, When, sample_definition};
use elysiactl::testing::job::{Facts, Step};
use elysiactl::testing::journal::StateDir;
use rustix::process::Signal;
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

/// The pages of a comparison; the jobs here use pages of 40 objects.
const COMPARED: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=100");
const READ_BACK: (&str, &str) = ("GET", "/v1/objects?class=Copy");
const BACKUP: &str = "col backup Article -o out --batch-size 40 --workers 2 --verify";

#[derive(Clone, Copy, Debug)]
enum Cut {
    Killed(Moment),
    Lost,
    Stopped,
}

const CUTS: [Cut; 4] = [
    Cut::Killed(Moment::Before),
    Cut::Killed(Moment::After),
    Cut::Lost,
    Cut::Stopped,
];

/// Runs the program and interrupts it at the second of these requests.
fn cut_short(world: &World, cut: Cut, words: &str, kind: (&str, &str)) -> Ended {
    cut_short_at(world, cut, words, kind, 2)
}

/// Like [`cut_short`], at the n-th of these requests.
fn cut_short_at(world: &World, cut: Cut, words: &str, kind: (&str, &str), nth: u64) -> Ended {
    let ended = match cut {
        Cut::Killed(moment) => world.run_killed(words, nth, kind, moment),
        Cut::Lost => {
            let gone = When::Nth(nth..=u64::MAX);
            let rule = Rule::new(kind.0, kind.1, gone, Fault::ResetBefore);
            world.sandbox.faults().add(rule);
            world
                .run(&format!("{words} --retry-for 1ms"))
                .exits(Exit::Exhausted)
        }
        Cut::Stopped => {
            let running = world.start_held(words, nth, kind);
            running.signal(Signal::TERM);
            running.wait().exits(Exit::Interrupted)
        }
    };
    world.sandbox.faults().clear();
    assert_eq!(ended.stdout, "", "{ended:#?}");
    ended
}

/// The number of requests in a run that start like this.
fn requests_of(world: &World, words: &str, kind: (&str, &str)) -> (Ended, usize) {
    let before = world.sandbox.requests().len();
    let ended = world.run(words);
    let requests = world.sandbox.requests();
    let is_it = |method: &str, path: &str| {
        // The number must not be the start of a longer one.
        let rest = path.strip_prefix(kind.1);
        method == kind.0 && rest.is_some_and(|rest| !rest.starts_with('0'))
    };
    let new = requests[before..].iter();
    let count = new.filter(|request| is_it(&request.method, &request.path));
    (ended, count.count())
}

/// The report of the last job of this kind.
fn report(world: &World, kind: &str) -> serde_json::Value {
    let mut jobs = world.jobs();
    jobs.retain(|job| job.spec.identity.kind.to_string() == kind);
    let folder = world
        .state_dir()
        .join("jobs")
        .join(jobs.pop().unwrap().job.as_str());
    serde_json::from_slice(&std::fs::read(folder.join("report.json")).unwrap()).unwrap()
}

/// Checks the final output: what was not done, what is kept, and how to continue.
#[track_caller]
fn said(ended: &Ended, cut: Cut, undone: &str, kept: &str, job: &str) {
    let remedy = match cut {
        Cut::Killed(_) => return assert_eq!(ended.signal, Some(9)),
        Cut::Lost => "start the server or check --grpc-url, then resume; ",
        Cut::Stopped => "",
    };
    let error = &ended.stderr[ended.stderr.find("error: ").unwrap()..];
    let last = format!(
        "  kept: {kept}\n  hint: {remedy}to continue, run `elysiactl jobs resume {job} --state-dir "
    );
    assert!(error.starts_with(&format!("error: {undone}")), "{ended:#?}");
    assert!(error.contains(&last), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn after_an_interrupted_comparison_a_backup_is_compared_but_not_read_again() {
    for cut in CUTS {
        let world = World::with_objects(230);
        let ended = cut_short(&world, cut, BACKUP, COMPARED);
        let [archive] = world.archives("out").try_into().unwrap();
        let job = world.unfinished().unwrap();
        let kept = format!("the archive `out/{archive}` is finished");
        said(
            &ended,
            cut,
            "the archive was not compared with the collection: ",
            &kept,
            &job,
        );
        let pages = ("GET", "/v1/objects?class=Article&limit=40");
        let (ended, read_again) = requests_of(&world, &format!("{BACKUP} --resume"), pages);
        assert_eq!(read_again, 0, "{cut:?}");
        assert_eq!(
            ended.succeeds().path().file_name().unwrap(),
            archive.as_str()
        );
        assert_eq!(report(&world, "backup")["verification"]["objects"], 230);
        assert_eq!(world.hidden("out"), [""; 0]);
        assert_eq!(world.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn after_an_interrupted_comparison_a_restore_is_compared_but_not_written_again() {
    for cut in CUTS {
        let world = World::with_objects(230);
        let archive = world.run("col backup Article -o out").succeeds().path();
        let words = format!(
            "col restore {} --name Copy --batch-size 40 --verify",
            world.path().join(archive).display()
        );
        // The check of the indexes reads the collection first.
        let undisturbed = World::new(Settings::default());
        undisturbed.run(&words).succeeds();
        let last = undisturbed.sandbox.count(READ_BACK.0, READ_BACK.1) as u64;
        let ended = cut_short_at(&world, cut, &words, READ_BACK, last);
        let job = world.unfinished().unwrap();
        let kept = "230 of 230 objects in the target collection";
        said(
            &ended,
            cut,
            "the collection was not compared with the archive: ",
            kept,
            &job,
        );
        let batches = ("POST", "/v1/batch/objects");
        let (ended, written_again) = requests_of(&world, &format!("jobs resume {job}"), batches);
        assert_eq!((ended.code, written_again), (Some(0), 0), "{ended:#?}");
        assert_eq!(report(&world, "restore")["verification"]["objects"], 230);
        world.assert_equal("Article", "Copy");
        assert_eq!(world.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_difference_found_by_the_next_run_ends_the_job_with_exit_code_13() {
    let world = World::with_objects(230);
    cut_short(&world, Cut::Lost, BACKUP, COMPARED);
    let [archive] = world.archives("out").try_into().unwrap();
    let path = world.path().join("out").join(&archive);
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let ended = world
        .run(&format!("{BACKUP} --resume"))
        .exits(Exit::Difference);
    world
        .run("backups check --from out --max-age 1h")
        .exits(Exit::Difference);
    // A good verification removes the mark of damage.
    bytes[middle] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    world
        .run(&format!("col verify out/{}", world.archives("out")[0]))
        .succeeds();
    world
        .run("backups check --from out --max-age 1h")
        .succeeds();
    assert!(ended.stderr.contains(" is damaged: "), "{ended:#?}");
    assert_eq!(report(&world, "backup")["exit_code"], 13);
    assert_eq!((world.unfinished(), world.hidden("out")), (None, vec![]));
    // The next night makes a new backup.
    world.run(&format!("{BACKUP} --resume")).succeeds();

    let path = world.at(&format!("out/{}", world.archives("out").pop().unwrap()));
    let restore = format!("col restore {path} --name Copy --verify");
    cut_short(&world, Cut::Lost, &restore, READ_BACK);
    // Another client changes the restored collection.
    world.store().fill("Copy", 1, 4, 9);
    let ended = world
        .run(&format!("{restore} --resume"))
        .exits(Exit::Difference);
    let sentence = "is in the collection, but not in the archive";
    assert!(ended.stderr.contains(sentence), "{ended:#?}");
    assert_eq!(world.unfinished(), None);
}

#[test]
fn an_archive_that_is_missing_before_its_comparison_gives_exit_code_13() {
    let world = World::with_objects(230);
    cut_short(&world, Cut::Lost, BACKUP, COMPARED);
    let [archive] = world.archives("out").try_into().unwrap();
    std::fs::remove_file(world.path().join("out").join(&archive)).unwrap();
    let ended = world
        .run(&format!("{BACKUP} --resume"))
        .exits(Exit::Difference);
    let words = format!("there is no archive `out/{archive}`");
    assert!(ended.stderr.contains(&words), "{ended:#?}");
    assert_eq!((world.unfinished(), world.hidden("out")), (None, vec![]));
}

/// The journal records that the comparison has finished, but its result is missing.
#[test]
#[ignore = "thorough"]
fn a_comparison_whose_result_is_lost_is_not_a_success() {
    for (facts, words) in [
        (Some(Facts::Nothing), "its recorded results are missing"),
        (
            Some(Facts::Inline(b"{}".to_vec())),
            "cannot read its recorded results",
        ),
        (None, "the result of `verify` is missing"),
    ] {
        let world = World::with_objects(230);
        cut_short(&world, Cut::Lost, BACKUP, COMPARED);
        let state = StateDir::open(&world.state_dir()).unwrap();
        let folder = state.open_job(&world.jobs()[0].job).unwrap();
        let mut opened = folder.open_store().unwrap();
        let step = Step::Staged {
            stage: "verify".to_owned(),
            facts: facts.unwrap_or(opened.job.facts),
        };
        opened.store.append(&[step.into()]).unwrap();
        drop((opened.store, folder));
        let ended = world
            .run(&format!("{BACKUP} --resume"))
            .exits(Exit::JournalDamaged);
        assert!(ended.stderr.contains(words), "{ended:#?}");
        assert!(world.unfinished().is_some() && ended.stdout.is_empty());
        // The archive is complete. Starting over creates another one.
        world.run(&format!("{BACKUP} --restart")).succeeds();
        assert_eq!(world.archives("out").len(), 2);
    }
}

/// All objects of the new collection would be newer than the backup, so none would be reported as missing.
#[test]
#[ignore = "thorough"]
fn a_recreated_collection_is_not_compared_which_gives_exit_code_3() {
    let world = World::with_objects(230);
    cut_short(&world, Cut::Lost, BACKUP, COMPARED);
    world.run("col rm Article --force").succeeds();
    world.store().fill("Article", 230, 4, 1);
    let ended = world
        .run(&format!("{BACKUP} --resume"))
        .exits(Exit::Incomplete);
    let words = "the archive was not compared with the collection: collection `Article` was deleted and re-created";
    assert!(ended.stderr.contains(words), "{ended:#?}");
    assert_eq!(world.unfinished(), None);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_run_may_be_the_first_with_verify() {
    let world = World::with_objects(230);
    let plain = BACKUP.replace(" --verify", "");
    let pages = ("GET", "/v1/objects?class=Article&limit=40");
    world.run_killed(&plain, 3, pages, Moment::Before);
    cut_short(&world, Cut::Lost, &format!("{BACKUP} --resume"), COMPARED);
    // A later resume does not need the flag again.
    let (ended, pages) = requests_of(&world, &format!("{plain} --resume"), COMPARED);
    assert!(ended.code == Some(0) && pages > 0, "{ended:#?}");
    assert_eq!(report(&world, "backup")["verification"]["objects"], 230);

    let path = ended.path();
    let restore = format!("col restore {} --name Copy --resume", path.display());
    world.run_killed(&restore, 1, ("PUT", "/v1/schema"), Moment::Before);
    world.run(&restore).succeeds();
    let (ended, pages) = requests_of(&world, &format!("{restore} --verify"), READ_BACK);
    assert!(ended.code == Some(0) && pages > 0, "{ended:#?}");
    assert_eq!(report(&world, "restore")["verification"]["objects"], 230);
}

#[test]
fn cancelling_a_job_before_its_comparison_keeps_the_archive() {
    let world = World::with_objects(230);
    cut_short(&world, Cut::Lost, BACKUP, COMPARED);
    let [archive] = world.archives("out").try_into().unwrap();
    let refused = world.run(BACKUP).exits(Exit::Mismatch);
    let kept = format!("  kept: the archive `out/{archive}` is finished\n");
    assert!(refused.stderr.contains(&kept), "{refused:#?}");
    let job = world.unfinished().unwrap();
    let ended = world.run(&format!("jobs cancel {job}")).succeeds();
    let words = format!("job {job} is deleted; its finished archive is kept\n");
    assert!(ended.stderr.ends_with(&words), "{ended:#?}");
    assert_eq!(
        (world.archives("out"), world.hidden("out")),
        (vec![archive], vec![])
    );
}

/// A collection with twenty tenants of three objects each; all but the first two are inactive.
fn world_of_sleepers() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    let names: Vec<String> = (0..20).map(|number| format!("t{number:02}")).collect();
    let object = |tenant: &str, id: u32| json!({"id": format!("00000000-0000-0000-0000-{id:012}"), "tenant": tenant});
    let objects = names
        .iter()
        .flat_map(|name| (1..4).map(|id| object(name, id)));
    let document = json!({"schema": definition, "objects": objects.collect::<Vec<_>>()});
    std::fs::write(world.path().join("tenants.json"), document.to_string()).unwrap();
    world.run("col restore tenants.json").succeeds();
    for name in &names[2..] {
        world.store().set_activity("Article", name, Activity::Cold);
    }
    world
}

#[test]
#[ignore = "thorough"]
fn tenants_activated_for_a_comparison_are_always_deactivated_again() {
    const READ: (&str, &str) = ("GET", "/v1/objects?class=Article");
    let words = format!("{BACKUP} --activate-tenants");
    let undisturbed = world_of_sleepers();
    let earlier = undisturbed.sandbox.requests().len();
    undisturbed.run(&words).succeeds();
    let mut requests = undisturbed.sandbox.requests().split_off(earlier);
    // The last two changes of tenants open and close the last window of the comparison.
    for _ in 0..2 {
        let is_change = |it: &RequestInfo| it.matches("PUT", "/v1/schema/Article/tenants");
        let change = requests.iter().rposition(is_change).unwrap();
        requests.truncate(change);
    }
    requests.retain(|it| it.matches(READ.0, READ.1));
    for cut in CUTS {
        let world = world_of_sleepers();
        let before = world.store().tenants("Article");
        cut_short_at(&world, cut, &words, READ, requests.len() as u64 + 1);
        let is_put_back = world.store().tenants("Article") == before;
        // A killed run cannot deactivate the tenants, so the next run does it first.
        assert_eq!(is_put_back, !matches!(cut, Cut::Killed(_)), "{cut:?}");
        world.run(&format!("{words} --resume")).succeeds();
        assert_eq!(report(&world, "backup")["verification"]["objects"], 60);
        assert_eq!(world.store().tenants("Article"), before);
        assert_eq!((world.unfinished(), world.archives("out").len()), (None, 1));
    }
}

/// The pod was killed during the comparison, and the new one does not know the job.
#[test]
#[ignore = "thorough"]
fn a_finished_archive_stays_when_its_job_is_lost() {
    let world = World::with_objects(230);
    cut_short(&world, Cut::Killed(Moment::Before), BACKUP, COMPARED);
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    let [archive] = world.archives("out").try_into().unwrap();
    let ended = world.run(&format!("{BACKUP} --resume")).succeeds();
    assert!(!ended.stderr.contains("warning"), "{ended:#?}");
    assert!(world.archives("out").contains(&archive));
    assert_eq!(
        (world.archives("out").len(), world.hidden("out")),
        (2, vec![])
    );
}

const CLEAR: &str = "col clear Article --force --method by-id --batch-size 40 --backup-to out";

#[test]
#[ignore = "thorough"]
fn an_interrupted_backup_before_a_clear_is_resumed_and_compared() {
    for cut in CUTS {
        let world = World::with_objects(230);
        let ended = cut_short(&world, cut, CLEAR, COMPARED);
        if !matches!(cut, Cut::Killed(_)) {
            let last = "  kept: nothing was deleted\n  hint: run the same command with --resume to continue the backup and then clear\n";
            assert!(ended.stderr.ends_with(last), "{ended:#?}");
        }
        assert_eq!(world.store().count("Article"), 230);
        // The finished archive does not contain later objects, so a new one is made.
        world.store().fill("Article", 240, 4, 1);
        let snapshot = world.store().snapshot();
        world.run(&format!("{CLEAR} --resume")).succeeds();
        assert_eq!(world.store().count("Article"), 0);
        let [_, archive] = world.archives("out").try_into().unwrap();
        world
            .run(&format!("col restore out/{archive} --name Copy"))
            .succeeds();
        let before = World::like(&snapshot);
        assert!(world.store().dump("Copy") == before.store().dump("Article"));
    }
}

/// The remaining objects of a partial clear must not be backed up as the collection.
#[test]
#[ignore = "thorough"]
fn a_resumed_clear_keeps_the_archive_of_its_first_run() {
    for (method, kind) in [
        ("by-id", ("DELETE", "/v1/batch/objects")),
        ("recreate", ("POST", "/v1/schema")),
    ] {
        let world = World::with_objects(230);
        let words = CLEAR.replace("by-id", method);
        let ended = world.run_killed(&words, 2, kind, Moment::Before);
        assert_eq!(ended.signal, Some(9));
        let archives = world.archives("out");
        let ended = world.run(&format!("{words} --resume")).succeeds();
        assert_eq!(world.archives("out"), archives, "{ended:#?}");
        assert_eq!((archives.len(), world.store().count("Article")), (1, 0));
        let definition = World::with_objects(0).store().definition("Article");
        assert_eq!(world.store().definition("Article"), definition);
    }
}

#[test]
fn a_resume_does_not_back_up_the_rest_of_a_clear_that_started_without_a_backup() {
    let world = World::with_objects(230);
    let plain = CLEAR.replace(" --backup-to out", "");
    world.run_killed(&plain, 2, ("DELETE", "/v1/batch/objects"), Moment::Before);
    let ended = world
        .run(&format!("{CLEAR} --resume"))
        .exits(Exit::Mismatch);
    let words = "without a backup; a backup now would be incomplete\n  \
                 hint: leave --backup-to out to continue, or pass --restart to start over\n";
    assert!(ended.stderr.ends_with(words), "{ended:#?}");
    assert_eq!(world.archives("out"), [""; 0]);
    world.run(&format!("{plain} --resume")).succeeds();
    assert_eq!(world.store().count("Article"), 0);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_cannot_spare_new_objects_does_not_advise_deletion_by_id() {
    let world = World::with_objects(230);
    let store = world.store().clone();
    world.at_request(1, COMPARED, move || store.fill("Article", 240, 4, 1));
    let words = CLEAR.replace("--method by-id", "--delete-schema");
    let ended = world.run(&words).exits(Exit::Difference);
    ended.assert_says("stop all writes to the collection, then run the command again\n");
}

/// Objects written during the backup are in no archive and must not be deleted.
#[test]
#[ignore = "thorough"]
fn objects_added_during_the_backup_are_not_cleared() {
    for method in ["by-id", "recreate"] {
        // Before the comparison, and before its last page, which proves the end of the collection.
        for page in [1, 2] {
            let world = World::with_objects(230);
            let store = world.store().clone();
            world.at_request(page, COMPARED, move || store.fill("Article", 240, 4, 1));
            let words = CLEAR.replace("by-id", method);
            let ended = world.run(&words);
            assert_eq!(world.store().count("Article"), 240, "{ended:#?}");
            let [archive] = world.archives("out").try_into().unwrap();
            let unarchived = format!(
                "objects added or changed after the backup\n  \
                 kept: nothing was deleted; the archive is out/{archive}\n  \
                 hint: stop all writes to the collection, then run the command again; \
                 or pass --method by-id, which keeps what is not in the archive\n"
            );
            let (code, end) = match (method, page) {
                ("by-id", _) => (
                    3,
                    "not deleted: 240 objects created or changed after the start of the job\n",
                ),
                (_, 1) => (13, unarchived.as_str()),
                // Too late to be seen by the comparison.
                _ => (
                    13,
                    "changed since the plan was made: it now holds 240 objects",
                ),
            };
            assert_eq!(ended.code, Some(code), "{ended:#?}");
            assert!(ended.stderr.contains(end), "{ended:#?}");
            world.run(&words).succeeds();
            assert_eq!(world.store().count("Article"), 0);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn objects_added_after_the_comparison_are_not_cleared() {
    const COUNT: (&str, &str) = ("POST", "/v1/graphql");
    let is = |request: &RequestInfo, (method, path): (&str, &str)| {
        request.method == method && request.path.starts_with(path)
    };
    let world = World::with_objects(230);
    world.run(CLEAR).succeeds();
    let requests = world.sandbox.requests();
    let compared = requests.iter().rposition(|one| is(one, COMPARED)).unwrap();
    let counts = requests[..compared].iter().filter(|one| is(one, COUNT));
    let next = counts.count() as u64 + 1;

    let world = World::with_objects(230);
    let store = world.store().clone();
    world.at_request(next, COUNT, move || store.fill("Article", 233, 4, 1));
    let ended = world.run(CLEAR).exits(Exit::Incomplete);
    assert_eq!(world.store().count("Article"), 233, "{ended:#?}");
    let words = "not deleted: 233 objects created or changed after the start of the job";
    assert!(ended.stderr.contains(words), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_clear_keeps_the_states_of_tenants_that_its_killed_backup_had_activated() {
    use elysiactl::sandbox::{Activity, Settings, sample_definition};
    for method in ["recreate", "by-id"] {
        let world = World::new(Settings::default());
        let store = world.store();
        let mut definition = sample_definition("Article");
        definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
        store.create(&definition).unwrap();
        for tenant in ["a", "b"] {
            store.add_tenant("Article", tenant, Activity::Hot);
        }
        store.fill("Article", 20, 4, 1);
        store.set_activity("Article", "b", Activity::Cold);
        let before = store.tenants("Article");
        let clear = format!(
            "col clear Article --force --method {method} --activate-tenants --backup-to out --resume"
        );
        let activation = ("PUT", "/v1/schema/Article/tenants");
        world.run_killed(&clear, 1, activation, support::program::Moment::After);
        world.run(&clear).succeeds();
        assert_eq!(
            (store.tenants("Article"), store.dump("Article")),
            (before, vec![])
        );
    }
}
