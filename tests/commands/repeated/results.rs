//! A result says no more than the job knows, and a slip in the arguments writes nothing.

use elysiactl::sandbox::ObjectFault;

use super::*;

fn archive(world: &World) -> String {
    format!("out/{}", world.archives("out")[0])
}

fn reject_one_object(world: &World) {
    let fault = ObjectFault::Says("invalid object");
    world
        .sandbox
        .faults()
        .fail_object(Uuid::from_u128(3), fault);
}

#[test]
fn only_a_complete_job_is_called_verified() {
    let world = scene(None);
    world
        .run(&format!("{RESTORE} --verify"))
        .succeeds()
        .assert_has(", verified");
    reject_one_object(&world);
    for command in [
        "col restore --from out --latest Doc --name One --verify",
        "col copy Doc Two --verify",
        "backups drill --from out --same-cluster",
    ] {
        let ended = world.run(command);
        ended.assert_has_words("5 objects, 1 rejected");
        assert!(
            ended.code != Some(0) && !ended.has(", verified"),
            "{ended:#?}"
        );
        let shown = world.run(&format!("jobs show {}", world.jobs().pop().unwrap().job));
        assert!(!shown.succeeds().stdout.contains(", verified"));
    }
}

/// Records beside the archive that it differed from its collection, and returns the path of that record.
fn record_difference(world: &World) -> String {
    world
        .run(&format!("col verify {}", archive(world)))
        .succeeds();
    let path = world.at(&format!("out/.{}.verified.json", world.archives("out")[0]));
    let mut record: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    for (member, value) in [
        ("is_good", false),
        ("differs_from_source", true),
        ("is_intact", true),
    ] {
        record[member] = json!(value);
    }
    std::fs::write(&path, record.to_string()).unwrap();
    path
}

#[test]
fn an_archive_that_differed_from_its_collection_restores_as_incomplete() {
    let world = scene(None);
    let record = record_difference(&world);
    let restore = |flags| world.run(&format!("col restore {} {flags}", archive(&world)));
    for _ in ["new", "repeated"] {
        let ended = restore("--name Copy --verify --resume").exits(Exit::Incomplete);
        ended.assert_has_words("differed from its collection when it was made");
        assert!(!ended.has(", verified"));
    }
    world.assert_equal("Doc", "Copy");
    restore("--replace --force").exits(Exit::Incompatible);
    restore("--name Empty --skip-data").succeeds();
    std::fs::write(&record, "{").unwrap();
    restore("--name Damaged").succeeds();
    std::fs::remove_file(&record).unwrap();
    std::fs::create_dir(&record).unwrap();
    restore("--name Unreadable").succeeds();
}

#[test]
fn a_repeated_recovery_from_an_archive_that_differed_stays_incomplete() {
    let world = scene(None);
    record_difference(&world);
    let warning = "differed from its collection";
    world.store().restore(&Store::new().snapshot());
    let restore = format!(
        "col restore --all --from out --verify --resume --use-archive {}",
        archive(&world)
    );
    world
        .run(&restore)
        .exits(Exit::Incomplete)
        .assert_has_words(warning);
    let writes = world.writes();
    let repeated = world.run(&restore).exits(Exit::Incomplete);
    repeated
        .assert_has_words(warning)
        .assert_has("has already restored");
    assert!(!repeated.has("--merge"), "{repeated:#?}");
    let summary = world
        .run(&format!("{restore} --json"))
        .exits(Exit::Incomplete)
        .json()
        .pop()
        .unwrap();
    assert_eq!(summary["collections"][0]["exit_code"], 3, "{summary}");
    assert_eq!(world.writes(), writes);
}

#[test]
fn changes_are_said_to_be_undone_only_in_a_tenant_that_was_written_before() {
    let world = scene(Some(Activity::Hot));
    for (flags, is_undone) in [
        ("--tenant a --tenant-for-all arctic", false),
        ("--tenant a --tenant-for-all baltic", false),
        ("", false),
        ("--tenant a --tenant-for-all celtic", false),
        ("--tenant b --tenant-for-all arctic", true),
        ("--tenant a --tenant-for-all b", true),
    ] {
        let words = format!(
            "col restore {} --merge --force --resume {flags}",
            archive(&world)
        );
        let ended = world.run(&words).succeeds();
        assert_eq!(ended.has(UNDONE), is_undone, "{flags}: {ended:#?}");
    }
}

#[test]
fn a_link_to_an_archive_shows_and_clears_its_difference() {
    let world = scene(None);
    record_difference(&world);
    std::os::unix::fs::symlink(archive(&world), world.at("link")).unwrap();
    write(&world, "Doc", "", 7, "not archived");
    let writes = world.writes();
    for flags in ["--replace", "--name Next --switch-alias Live"] {
        let refused = world.run(&format!("col restore link {flags} --force"));
        refused
            .exits(Exit::Incompatible)
            .assert_says("differed from its collection");
    }
    assert_eq!(world.writes(), writes);
    world
        .run("col restore link --name Linked")
        .exits(Exit::Incomplete);

    world.store().put("Doc", "", Uuid::from_u128(7), None);
    world.run("col verify link --live").succeeds();
    world.run("col restore link --replace --force").succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_difference_survives_a_resume_and_does_not_fail_a_retry_of_rejects() {
    let world = scene(None);
    record_difference(&world);
    let restore = format!("col restore {} {SMALL} --name", archive(&world));
    let job = kill(&world, &format!("{restore} Copy"), WRITE);
    world
        .run(&format!("jobs resume {job}"))
        .exits(Exit::Incomplete);
    reject_one_object(&world);
    world
        .run(&format!("{restore} Other"))
        .exits(Exit::Incomplete);
    world.sandbox.faults().clear_object(Uuid::from_u128(3));
    let job = world.jobs().pop().unwrap().job;
    world
        .run(&format!("col restore --retry-rejects {job}"))
        .succeeds();
}

#[test]
fn a_collection_among_the_archives_is_refused_before_the_first_write() {
    let world = scene(None);
    let file = archive(&world);
    assert!(alter(world.store(), "Doc", ""));
    let writes = world.writes();
    for words in [
        format!("{file} Staging"),
        format!("Staging {file}"),
        "latest Staging --from out".to_owned(),
    ] {
        let ended = world.run(&format!("col restore {words} --merge --force"));
        ended
            .exits(Exit::NotFound)
            .assert_has_words("--name Staging");
    }
    assert_eq!(world.writes(), writes);

    world
        .run(&format!("col restore {file} missing.json --merge --force"))
        .exits(Exit::NotFound);
    assert!(!is_altered(&world, "Doc", ""));
    create(&world, "Other", false);
    let other = world.run("col backup Other -o other").succeeds().path();
    std::fs::rename(world.path().join(other), world.at("Staging")).unwrap();
    world
        .run(&format!("col restore {file} Staging --merge --force"))
        .succeeds();
}
