//! `--replace` leaves what the archive has, and deletes nothing that the user was not asked about.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Dumped, sample_definition, sample_id};
use serde_json::json;
use support::program::schema::{check_line, schema};
use support::program::{Exit, Moment, World, start};

use super::{WRITE, back_up, has_title, import, with_tenants};

const DELETE: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// Changes two objects, deletes one and adds four.
fn spoil(world: &World, tenant: &str) {
    import(
        world,
        tenant,
        &[0, 3, 100, 101, 102, 103],
        &json!({"title": "spoilt"}),
    );
    world
        .store()
        .put("Article", tenant, sample_id("Article", 1, 6), None);
}

fn dump(world: &World) -> Vec<Dumped> {
    world.store().dump("Article")
}

#[test]
#[ignore = "thorough"]
fn one_command_puts_a_tenant_back_and_writes_only_what_differs() {
    let world = with_tenants();
    let restore = back_up(&world, "") + " --replace --tenant a --verify";
    spoil(&world, "b");
    let expected = dump(&world);
    spoil(&world, "a");
    import(&world, "a", &[0], &json!({"invented": "by the import"}));
    let updated = |it: &Dumped| {
        world
            .store()
            .object("Article", &it.tenant, it.id)
            .map(|it| it.updated)
    };
    let spoilt = dump(&world);
    let times = Vec::from_iter(expected.iter().map(updated));

    let question = world.run(&restore).exits(Exit::Declined);
    question.assert_has_words("objects to write 3 (2 changed, 1 missing) objects to delete 4");
    let lines = world
        .run(&format!("{restore} --dry-run --json"))
        .succeeds()
        .json();
    lines.iter().for_each(|line| check_line(&schema(), line));
    assert!(
        lines
            .iter()
            .any(|it| it["objects_to_write"] == 3 && it["objects_to_delete"] == 4)
    );
    assert!(dump(&world) == spoilt);

    world
        .run(&format!("{restore} --force"))
        .succeeds()
        .assert_has_words("deleted: 4 objects");
    assert!(dump(&world) == expected);
    let written = expected
        .iter()
        .zip(times)
        .filter(|(it, time)| updated(it) != *time);
    assert_eq!(written.count(), 3);
    support::assert_findable(world.store(), "Article", "the replacement");
}

#[test]
#[ignore = "thorough"]
fn what_is_written_after_the_question_is_not_deleted() {
    for place in ["", "--checkpoint shared"] {
        let world = World::with_objects(10);
        let expected = dump(&world);
        let restore = back_up(&world, "");
        let restore = format!("{restore} --replace --force --resume {place}");
        spoil(&world, "");
        world.run_killed(&restore, 1, DELETE, Moment::Before);
        import(&world, "", &[100, 200], &json!({"title": "later"}));
        world
            .run(&restore)
            .exits(Exit::Incomplete)
            .assert_has_words("not deleted: 2 objects");
        assert!(has_title(world.store(), 100, "later") && has_title(world.store(), 200, "later"));
        assert_eq!(world.store().count("Article"), 12);
        world.run(&restore).succeeds();
        assert!(dump(&world) == expected);
    }
}

#[test]
#[ignore = "thorough"]
fn tenants_that_the_backup_did_not_read_are_not_touched() {
    let world = with_tenants();
    world.store().set_activity("Article", "b", Activity::Cold);
    let restore = back_up(&world, "--skip-inactive") + " --replace --force";
    world.store().set_activity("Article", "b", Activity::Hot);
    world.store().add_tenant("Article", "new", Activity::Hot);
    spoil(&world, "new");
    let expected = dump(&world);
    for (flags, code) in [("", Exit::Incomplete), ("--tenant a", Exit::Done)] {
        spoil(&world, "a");
        world.run(&format!("{restore} {flags}")).exits(code);
        assert!(dump(&world) == expected);
    }
    world
        .run(&format!("{restore} --tenant b"))
        .exits(Exit::Incompatible);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_was_empty_is_emptied() {
    let world = with_tenants();
    for it in dump(&world) {
        world.store().put("Article", &it.tenant, it.id, None);
    }
    let restore = back_up(&world, "") + " --replace --force --resume";
    spoil(&world, "a");
    world.run_killed(&restore, 1, DELETE, Moment::After);
    world.run(&restore).succeeds();
    assert_eq!(world.store().count("Article"), 0);
}

#[test]
#[ignore = "thorough"]
fn the_backup_before_it_undoes_it() {
    let world = with_tenants();
    let restore = back_up(&world, "");
    spoil(&world, "a");
    let spoilt = dump(&world);
    let flags = "--replace --force --tenant a";
    world
        .run(&format!(
            "col restore --from out --latest {flags} --backup-to ./out"
        ))
        .exits(Exit::Usage);
    world
        .run(&format!("{restore} {flags} --backup-to before"))
        .succeeds();
    assert_eq!(world.store().count("Article"), 30);
    world
        .run(&format!(
            "col restore before/{} {flags}",
            world.archives("before")[0]
        ))
        .succeeds();
    assert!(dump(&world) == spoilt);
}

#[test]
#[ignore = "thorough"]
fn what_is_written_after_the_question_is_not_overwritten() {
    for flags in ["", "--backup-to before"] {
        let world = World::with_objects(10);
        let restore = format!("{} --replace --force --resume {flags}", back_up(&world, ""));
        spoil(&world, "");
        world.run_killed(&restore, 1, WRITE, Moment::Before);
        import(&world, "", &[0], &json!({"title": "later"}));
        world
            .run(&restore)
            .exits(Exit::Incomplete)
            .assert_has_words("not overwritten: 1 object");
        assert!(has_title(world.store(), 0, "later") && !has_title(world.store(), 3, "spoilt"));
        assert!(flags.is_empty() || world.archives("before").len() == 1);
    }
}

#[test]
#[ignore = "thorough"]
fn what_a_resumed_safety_backup_lacks_is_not_deleted() {
    let world = World::with_objects(10);
    let flags = "--replace --force --resume --backup-to before --batch-size 2 --workers 1";
    let restore = format!("{} {flags}", back_up(&world, ""));
    import(&world, "", &Vec::from_iter(10..30), &json!({}));
    let pages = ("GET", "/v1/objects?class=Article&limit=2&");
    world.run_killed(&restore, 10, pages, Moment::Before);
    import(&world, "", &Vec::from_iter(30..50), &json!({}));
    world.store().advance_clock(Duration::from_secs(2));
    let ended = world.run(&restore);
    let saved = format!("before/{}", world.archives("before")[0]);
    world
        .run(&format!("col restore {saved} --name Saved"))
        .succeeds();
    let has = |name, at| {
        world
            .store()
            .object(name, "", sample_id("Article", 1, at))
            .is_some()
    };
    assert!((30..50).any(|at| !has("Saved", at)), "{ended:#?}");
    assert!(
        (0..50).all(|at| has("Saved", at) || has("Article", at)),
        "{ended:#?}"
    );
    ended
        .exits(Exit::Incomplete)
        .assert_says("or during the backup");
    world.run(&restore).succeeds();
    assert_eq!(world.store().count("Article"), 10);
}

#[test]
#[ignore = "thorough"]
fn nothing_is_replaced_if_a_resumed_safety_backup_lacks_objects_of_an_inactive_tenant() {
    let world = with_tenants();
    let flags = "--replace --force --resume --backup-to before --batch-size 2 --workers 1";
    let restore = format!("{} {flags}", back_up(&world, ""));
    let pages = ("GET", "/v1/objects?class=Article&limit=2&");
    world.run_killed(&restore, 9, pages, Moment::Before);
    import(&world, "a", &Vec::from_iter(30..40), &json!({}));
    world.store().set_activity("Article", "a", Activity::Cold);
    import(&world, "c", &[40], &json!({}));
    world.store().advance_clock(Duration::from_secs(2));
    world
        .run(&restore)
        .exits(Exit::Difference)
        .assert_says("that an inactive tenant may have");
    assert_eq!(world.store().count("Article"), 41);
    world
        .run(&restore)
        .succeeds()
        .assert_says("deleted: 11 objects");
    let saved = format!("before/{}", world.archives("before")[1]);
    world
        .run(&format!("col restore {saved} --name Saved"))
        .succeeds();
    assert_eq!(world.store().count("Saved"), 41);
}

#[test]
#[ignore = "thorough"]
fn a_partial_or_damaged_archive_changes_nothing() {
    let world = with_tenants();
    let partial = [
        "--schema-only",
        "--skip-vectors",
        "--where views>5",
        "--property title",
        "--tenant a",
    ];
    let mut refused = Vec::from(partial.map(|flags| back_up(&world, flags)));
    let whole = back_up(&world, "--batch-size 5 --workers 1");
    world
        .sandbox
        .faults()
        .make_unreadable(sample_id("Article", 1, 9));
    refused.push(back_up(&world, ""));
    world.sandbox.faults().clear();
    let foreign = json!({"schema": world.store().definition("Article"), "objects": []});
    std::fs::write(world.at("foreign.json"), foreign.to_string()).unwrap();
    refused.push("col restore ./foreign.json".to_owned());

    spoil(&world, "a");
    let spoilt = dump(&world);
    for restore in refused {
        let ended = world.run(&format!("{restore} --replace --force"));
        ended
            .exits(Exit::Incompatible)
            .assert_has_words("needs a whole archive");
    }

    for flags in [
        "--skip-data",
        "--skip-vectors",
        "--where views>5",
        "--name A_SYSTEM",
    ] {
        world
            .run(&format!("{whole} --replace --force {flags}"))
            .exits(Exit::Usage);
    }

    let mut command = world.command(&format!("{whole} --merge --force"));
    command.env("ELYSIACTL_REPLACE", "1");
    start(command).wait().exits(Exit::Usage);

    // The last object is in another tenant.
    let path = world.path().join(whole.rsplit(' ').next().unwrap());
    let mut text = std::fs::read_to_string(&path).unwrap();
    let at = text.rfind("\"views\"").unwrap();
    text.replace_range(at + 1..at + 2, "w");
    std::fs::write(path, text).unwrap();
    world
        .run(&format!("{whole} --replace --force --tenant a"))
        .exits(Exit::Difference);
    assert!(dump(&world) == spoilt);
}

#[test]
#[ignore = "thorough"]
fn requests_grow_with_pages() {
    let world = World::with_objects(1_000);
    let expected = dump(&world);
    let restore = back_up(&world, "--batch-size 250");
    world.store().fill("Article", 2_500, 4, 2);
    let before = world.sandbox.requests().len();
    world
        .run(&format!("{restore} --replace --force --transport grpc"))
        .succeeds();
    let requests = world.sandbox.requests().len() - before;
    assert!(dump(&world) == expected && requests < 200, "{requests}");
}

#[test]
fn a_merge_says_how_many_other_objects_stay() {
    let world = with_tenants();
    let restore = back_up(&world, "");
    ["a", "b"].iter().for_each(|tenant| spoil(&world, tenant));
    let mut command = world.command(&format!("{restore} --merge --force --tenant a"));
    // They are set for clears and moves.
    command.envs([
        ("ELYSIACTL_BACKUP_TO", "before"),
        ("ELYSIACTL_SWITCH_ALIAS", "Live"),
    ]);
    start(command)
        .wait()
        .succeeds()
        .assert_has_words("other objects that stay in the collection: 4");
}

#[test]
#[ignore = "thorough"]
fn a_resume_does_not_take_the_backup_of_the_half_restored_state() {
    // Another machine does not know of the job, and cannot mark its archive.
    for is_marked in [true, false] {
        let world = World::with_objects(10);
        back_up(&world, "");
        spoil(&world, "");
        let restore = "col restore --from out --latest --force --resume --replace";
        world.run_killed(restore, 1, WRITE, Moment::Before);
        if is_marked {
            world
                .run("col backup Article -o out")
                .exits(Exit::Incomplete);
            world.run(restore).succeeds().assert_has_words("resumed:");
        } else {
            world
                .run("col backup Article -o out --state-dir other")
                .succeeds();
            let resume = format!("jobs resume {}", world.unfinished().unwrap());
            world
                .run(&format!("{restore} Article"))
                .exits(Exit::Mismatch)
                .assert_has_words(&resume);
            world.run(restore).succeeds().assert_has_words("the newer");
        }
        assert!(!has_title(world.store(), 0, "spoilt"));
    }
}

/// The pages with vectors that a command reads before its first write.
fn pages_before_writing(world: &World, words: &str) -> usize {
    let earlier = world.sandbox.requests().len();
    world.run(words).succeeds();
    let requests = world.sandbox.requests().split_off(earlier).into_iter();
    let reads = requests.take_while(|it| !it.matches(WRITE.0, WRITE.1));
    let is_page = |path: &str| path.starts_with("/v1/objects?") && path.contains("include=vector");
    reads.filter(|it| is_page(&it.path)).count()
}

#[test]
fn objects_that_the_survey_has_found_equal_are_not_read_again() {
    let world = World::with_objects(40).over_rest();
    // The survey does not vouch for an object that was written in the second in which it starts.
    for Dumped { id, .. } in dump(&world) {
        let mut object = (*world.store().object("Article", "", id).unwrap()).clone();
        object.updated -= 10_000;
        world.store().put("Article", "", id, Some(object));
    }
    let restore = back_up(&world, "") + " --replace --force";
    let expected = dump(&world);
    import(&world, "", &[0], &json!({"title": "spoilt"}));
    let of_diff = restore
        .replace("col restore", "col diff")
        .replace("--replace --force", "Article");
    let earlier = world.sandbox.count("GET", "/v1/objects?");
    world.run(&of_diff).exits(Exit::Difference);
    let of_diff = world.sandbox.count("GET", "/v1/objects?") - earlier;
    // Two more pages are the samples from which the checks learn the dimensions.
    assert_eq!(pages_before_writing(&world, &restore), of_diff + 2);
    assert!(dump(&world) == expected);
}

#[test]
fn a_job_without_the_record_of_equal_objects_compares_all_of_them() {
    let world = World::with_objects(40);
    let restore = back_up(&world, "") + " --replace --force --resume";
    let expected = dump(&world);
    spoil(&world, "");
    world.run_killed(&restore, 1, WRITE, Moment::Before);
    let job = world.unfinished().unwrap();
    let files = std::fs::read_dir(world.state_dir().join(format!("jobs/{job}/versions"))).unwrap();
    let mut files = files.map(|it| it.unwrap().path());
    let record = files.find(|it| it.to_string_lossy().contains(".equal-"));
    std::fs::remove_file(record.unwrap()).unwrap();
    world.run(&restore).succeeds().assert_has_words("37 equal");
    assert!(dump(&world) == expected);
}

#[test]
fn a_resumed_replace_counts_the_writes_of_its_interrupted_batch() {
    assert_interrupted_batch_counts("--replace");
}

#[test]
fn a_resumed_merge_counts_the_writes_of_its_interrupted_batch() {
    assert_interrupted_batch_counts("--merge");
}

fn assert_interrupted_batch_counts(mode: &str) {
    for has_references in [false, true] {
        let world = World::new(Default::default());
        let mut definition = sample_definition("Article");
        let properties = definition["properties"].as_array_mut().unwrap();
        properties.extend(has_references.then(|| json!({"name": "next", "dataType": ["Article"]})));
        world.store().create(&definition).unwrap();
        import(&world, "", &[0, 1, 2, 3, 4, 5], &json!({"title": "good"}));
        let restore = back_up(&world, "--workers 1") + " --force --resume --workers 1 " + mode;
        import(&world, "", &[0, 1, 2], &json!({"title": "spoilt"}));
        world
            .store()
            .put("Article", "", sample_id("Article", 1, 3), None);
        // The first write adds an object, and the second overwrites others.
        world.run_killed(&restore, 2, WRITE, Moment::After);
        world
            .run(&restore)
            .succeeds()
            .assert_has_words("2 equal (not written again), 3 overwritten, 0 kept; 1 object added");
    }
}

#[test]
fn the_plan_for_a_deleted_tenant_says_that_it_is_created() {
    let world = with_tenants();
    let restore = back_up(&world, "");
    world.store().remove_tenant("Article", "b");
    for (flags, conflicts) in [
        ("--tenant b --merge", "conflicts none: only missing tenants"),
        (
            "--tenant b --replace",
            "conflicts none: only missing tenants",
        ),
        ("--merge", "conflicts existing objects with the same id"),
    ] {
        let asked = world
            .run(&format!("{restore} {flags}"))
            .exits(Exit::Declined);
        asked.assert_has_words("missing tenants will be created: b ");
        asked.assert_has_words(conflicts);
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_that_passes_over_a_later_backup_asks_for_a_new_one() {
    const ADVICE: &str =
        "run `col backup` now, because the newest archive of `Article` is from before this restore";
    let world = World::with_objects(5);
    let by_path = back_up(&world, "");
    let good = jiff::Timestamp::now().as_second() + 1;
    while jiff::Timestamp::now().as_second() <= good {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    import(&world, "", &[0], &json!({"title": "spoilt"}));
    back_up(&world, "");
    let time = jiff::Timestamp::from_second(good).unwrap();
    let undo = format!("col restore Article --from out --at {time} --replace --force --resume");
    world.run_killed(&undo, 1, WRITE, Moment::After);
    world.run(&undo).succeeds().assert_has_words(ADVICE);
    for (words, is_advised) in [
        (format!("{by_path} --replace --force"), true),
        (format!("{by_path} --name Before"), false),
        (
            "col restore --latest --from out --replace --force".to_owned(),
            false,
        ),
    ] {
        let ended = world.run(&words).succeeds();
        assert_eq!(ended.stderr.contains(ADVICE), is_advised, "{ended:#?}");
    }
}
