//! Mistakes of an operator with flags, files and settings. None ends with 0 and a result that was not meant.

use crate::foreign::inputs;
use elysiactl::sandbox::{Activity, Settings, sample_definition};
use support::program::{Exit, World};

const SCHEMA: &str = r#"{"class":"Note","properties":[{"name":"t","dataType":["text"]}]}"#;

/// Writes a file in which `ID1`, `ID2` and so on stand for ids.
fn write(world: &World, name: &str, text: &str) {
    let text = text.replace("ID", "00000000-0000-4000-8000-00000000000");
    std::fs::write(world.path().join(name), text).unwrap();
}

fn backup(world: &World, flags: &str) -> String {
    let ended = world
        .run(&format!("col backup Article -o out {flags}"))
        .succeeds();
    ended.path().display().to_string()
}

/// `Article` with five objects in each of the tenants `a`, `b` and `c`.
fn with_tenants() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b", "c"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 15, 4, 1);
    world
}

#[test]
fn a_restore_refuses_flags_that_would_have_no_effect() {
    let world = World::with_objects(5);
    let file = backup(&world, "");
    for (words, says) in [
        (
            format!("{file} --merge --force --tenant a"),
            "has no tenants",
        ),
        (format!("{file} --name Article=A --name article=B"), "twice"),
        (
            "--retry-rejects abcdef --where views=1".to_owned(),
            "--where",
        ),
    ] {
        let ended = world
            .run(&format!("col restore {words}"))
            .exits(Exit::Usage);
        assert!(ended.stderr.contains(says), "{ended:#?}");
    }
    assert!(world.writes().is_empty());
}

#[test]
fn the_hint_says_what_a_command_lacks() {
    let world = World::new(Settings::default());
    for (words, code, hint) in [
        (
            "col backup --all",
            Exit::NotFound,
            "the server has no collections",
        ),
        ("col backup", Exit::Usage, "or pass --all"),
        ("col backup A --keep-last 1", Exit::Usage, "add --verify"),
        (
            "col restore --from out",
            Exit::Usage,
            "--latest <COLLECTION> or --all",
        ),
        ("col restore A --latest", Exit::NotFound, "with --from"),
        ("col restore latest", Exit::NotFound, "with --from"),
        ("col diff latest A", Exit::NotFound, "`latest` needs --from"),
        ("col diff A latest:A", Exit::NotFound, "with --from"),
        (
            "backups prune --from out --retire",
            Exit::Usage,
            "to be retired",
        ),
    ] {
        let ended = world.run(words).exits(code);
        assert!(ended.stderr.contains(hint), "{ended:#?}");
    }
}

#[test]
fn a_repeated_restore_with_verify_notices_changed_objects() {
    let world = World::with_objects(5);
    let words = format!(
        "col restore {} --name Copy --resume --verify",
        backup(&world, "")
    );
    world.run(&words).succeeds();
    world.run(&words).succeeds();
    let store = world.store();
    let id = world.store().dump("Copy")[0].id;
    let mut changed = (*store.object("Copy", "", id).unwrap()).clone();
    changed.vector = None;
    store.put("Copy", "", id, Some(changed));
    let ended = world.run(&words).exits(Exit::Difference);
    assert!(!ended.stderr.contains("nothing to do"), "{ended:#?}");
    assert!(world.jobs().iter().all(|job| job.exit_code == Some(0)));
}

#[test]
fn a_dry_run_warns_of_what_applications_would_lose() {
    let world = World::with_objects(5);
    for (words, says) in [
        (
            format!("restore {} --merge --skip-vectors", backup(&world, "")),
            "lose their vectors",
        ),
        (
            "copy Article Copy --where views=1 --switch-alias Current".to_owned(),
            "will not see the rest",
        ),
        (
            "copy Article Copy --skip-vectors --switch-alias Current".to_owned(),
            "will not see the rest",
        ),
    ] {
        let ended = world.run(&format!("col {words} --dry-run")).succeeds();
        assert!(ended.stderr.contains(says), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_wrong_vector_rejects_its_object_and_a_wrong_structure_refuses_the_file() {
    for (text, code, objects) in [
        ("id,t\nID1,\"a\nID2,b\n", Exit::Difference, 0),
        ("id,vector\nID1,[1. 2.]\nID2,[1]\n", Exit::Incomplete, 1),
        (
            r#"[{"id":"ID1","vector":[1e50]},{"id":"ID2","vector":[null]},{"id":"ID3","vector":[1e3]}]"#,
            Exit::Incomplete,
            1,
        ),
        (
            r#"{"result":{"rows":[{"id":"ID1","properties":{"t":"a"}}]}}"#,
            Exit::Incompatible,
            0,
        ),
        (
            r#"[{"id":"ID1","properties":{"t":"a","undeclared":null}}]"#,
            Exit::Done,
            1,
        ),
    ] {
        let world = World::with_objects(1);
        write(&world, "schema", SCHEMA);
        write(&world, "file", text);
        world.run("col restore file --schema schema").exits(code);
        assert_eq!(world.store().count("Note"), objects, "{text}");
        assert_eq!(world.writes().is_empty(), objects == 0, "{text}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_collections_of_an_export_are_renamed_with_their_references() {
    let inputs = inputs();
    let export = inputs.join("../export-1.40").display().to_string();
    let words = format!("col restore {export}/nightly --schema {export}/definitions.json");
    let world = World::with_objects(1);
    let ended = world.run(&format!("{words} --name One")).exits(Exit::Usage);
    assert!(ended.stderr.contains("nightly/Ex"), "{ended:#?}");
    world
        .run(&format!("{words} --name ExBook=Book --verify"))
        .succeeds();
    world
        .run(&format!("{words} --name-suffix 2 --verify"))
        .succeeds();
    let book = world.store().definition("ExBook2").unwrap().to_string();
    assert!(book.contains("ExAuthor2"), "{book}");
}

#[test]
fn new_checksums_do_not_make_a_salvaged_archive_complete() {
    let world = World::with_objects(50);
    let text = world.run("col backup Article -o -").succeeds().stdout;
    std::fs::write(world.path().join("cut"), &text.as_bytes()[..text.len() / 2]).unwrap();
    world
        .run("col verify cut --salvage out")
        .exits(Exit::Incomplete);
    let words = format!("col verify out/{}", world.archives("out")[0]);
    world
        .run(&format!("{words} --reseal"))
        .exits(Exit::Incomplete);
    world
        .run("backups check Article --from out --max-age 1h")
        .exits(Exit::Difference);
}

#[test]
fn new_checksums_never_drop_objects_from_a_file() {
    let world = World::with_objects(1);
    for rest in [r#",{"id":"x"}]"#, r#"],"more":[{"id":"ID2"}]"#] {
        write(
            &world,
            "file",
            &format!(r#"{{"schema":{SCHEMA},"objects":[{{"id":"ID1"}}{rest}}}"#),
        );
        let read = || std::fs::read(world.path().join("file")).unwrap();
        let before = read();
        world
            .run("col verify file --reseal")
            .exits(Exit::Incompatible);
        assert_eq!(read(), before);
    }
}

#[test]
fn nothing_is_deleted_at_the_address_in_the_environment_if_the_command_names_another_server() {
    let world = World::with_objects(5);
    write(
        &world,
        "env",
        "WEAVIATE_URL=http://127.0.0.1:1\nWEAVIATE_API_KEY=k\n",
    );
    std::fs::create_dir_all(world.path().join("config/elysiactl")).unwrap();
    write(
        &world,
        "config/elysiactl/config.toml",
        "[profile.other]\nurl = \"http://127.0.0.1:1\"\n",
    );
    for flag in ["--env-file env", "--profile other"] {
        let ended = world
            .run(&format!("col clear Article --force {flag}"))
            .exits(Exit::Usage);
        assert!(ended.stderr.contains("names another server"), "{ended:#?}");
    }
    write(&world, "profile", "ELYSIACTL_PROFILE=other");
    world
        .run("col rm Article --force --env-file profile")
        .exits(Exit::Usage);
    for flag in ["--block-writes", "--switch-alias Current"] {
        world
            .run(&format!("col copy Article Copy {flag} --profile other"))
            .exits(Exit::Usage);
    }
    assert!(world.writes().is_empty());
    let shown = world.run("config show --env-file env").succeeds();
    assert!(!shown.stdout.contains("WEAVIATE_API_KEY"), "{shown:#?}");
}

#[test]
#[ignore = "thorough"]
fn backups_of_an_emptied_collection_do_not_push_out_its_last_objects() {
    let world = World::with_objects(5);
    let first = backup(&world, "--verify --tag release");
    world.run("col clear Article --force").succeeds();
    for _ in 0..2 {
        backup(&world, "--verify --keep-last 1");
    }
    assert!(world.path().join(first).exists());
    assert_eq!(world.archives("out").len(), 2);
    let ended = world
        .run("backups prune --from out --keep-last 1 --keep-tag relase --dry-run")
        .succeeds();
    assert!(ended.stderr.contains("matches no archive"), "{ended:#?}");
}

#[test]
fn a_repeated_job_says_that_the_first_run_was_no_success() {
    let world = World::with_objects(5);
    write(&world, "ids", "ID1\n");
    let words = format!(
        "col restore {} --name New --ids @ids --resume",
        backup(&world, "")
    );
    world.run(&words).exits(Exit::Incomplete);
    let ended = world.run(&words).exits(Exit::Incomplete);
    assert!(
        ended.stderr.contains("ended with exit code 3"),
        "{ended:#?}"
    );
}

#[test]
fn a_merge_of_an_archive_without_vectors_keeps_the_vectors_of_equal_objects() {
    let world = World::with_objects(5);
    let before = world.store().dump("Article");
    let file = backup(&world, "--skip-vectors");
    let ended = world
        .run(&format!("col restore {file} --merge --force"))
        .succeeds();
    assert!(world.store().dump("Article") == before, "{ended:#?}");
    assert!(!ended.stderr.contains("lose their"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_merge_deactivates_only_tenants_that_it_has_created() {
    let world = with_tenants();
    let store = world.store();
    for tenant in ["b", "c"] {
        store.set_activity("Article", tenant, Activity::Cold);
    }
    let file = backup(&world, "--activate-tenants");
    world
        .run(&format!("col restore {file} --name Copy"))
        .succeeds();
    for words in [
        format!("restore {file} --name Copy"),
        "copy Article Copy --activate-tenants".to_owned(),
    ] {
        store.set_activity("Copy", "b", Activity::Hot);
        store.remove_tenant("Copy", "c");
        let ended = world
            .run(&format!("col {words} --merge --force"))
            .succeeds();
        let states: Vec<Activity> = store.tenants("Copy").into_values().collect();
        assert_eq!(states, [Activity::Hot, Activity::Hot, Activity::Cold]);
        assert!(ended.stderr.contains("stay active"), "{ended:#?}");
    }
}

#[test]
fn a_destination_in_place_of_a_collection_gets_the_name_of_the_flag() {
    let world = World::with_objects(5);
    world.run("col backup Article").succeeds();
    let ended = world
        .run("backups ls s3://bucket/weaviate")
        .exits(Exit::Usage);
    assert!(ended.stderr.contains("with --from"), "{ended:#?}");
}

#[test]
fn a_location_in_place_of_a_collection_is_refused_with_the_flag_for_it() {
    let world = World::with_objects(1);
    for words in ["ls s3://box/a", "check ./out", "prune /srv/out"] {
        let ended = world.run(&format!("backups {words}")).exits(Exit::Usage);
        assert!(ended.stderr.contains("--from"), "{ended:#?}");
    }
}
