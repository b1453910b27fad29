//! Warnings and hints that name the cause, and what to do about it.

use std::process::Command;

use elysiactl::sandbox::{Settings, sample_definition};
use serde_json::json;
use support::program::{Exit, World};

#[track_caller]
fn assert_has(text: &str, all: &[&str]) {
    assert!(all.iter().all(|it| text.contains(it)), "{all:?}: {text}");
}

#[test]
fn a_restore_outside_the_cloud_warns_of_a_vectorizer_that_works_only_there() {
    let world = World::new(Settings {
        modules: vec!["text2vec-weaviate".to_owned()],
        ..Settings::default()
    });
    let vector = json!({"vectorIndexType": "hnsw", "vectorizer": {"text2vec-weaviate": {}}});
    let file = json!({
        "schema": {
            "class": "Riddles",
            "properties": [{"name": "text", "dataType": ["text"]}],
            "vectorConfig": {"default": vector},
        },
        "objects": [{
            "id": "00000000-0000-4000-8000-000000000001",
            "properties": {"text": "riddle"},
            "vectors": {"default": [1.0, 0.25]},
        }],
    });
    std::fs::write(world.at("riddles.json"), file.to_string()).unwrap();
    let said = world
        .run("col restore riddles.json --verify")
        .succeeds()
        .stderr;
    assert_has(
        &said,
        &[
            "warning: the vectorizer `text2vec-weaviate`",
            "help -k schema#change-the-embedding-model",
        ],
    );
}

#[test]
fn the_command_for_a_disaster_keeps_the_flag_that_accepts_the_certificate() {
    let world = World::with_objects(3);
    world.run("col backup --all -o b --verify").succeeds();
    let shown = world
        .run("status --from b --insecure-skip-verify")
        .succeeds()
        .stdout;
    let line = shown.lines().find(|it| it.contains("col restore --all"));
    assert_has(line.expect(&shown), &[" --insecure-skip-verify"]);
}

#[test]
fn a_tar_file_must_be_unpacked_first() {
    let world = World::new(Settings::default());
    std::fs::create_dir(world.at("volume")).unwrap();
    std::fs::write(world.at("volume/schema.db"), "data").unwrap();
    for (flags, name) in [("czf", "volume.tar.gz"), ("cf", "volume.tar")] {
        let mut tar = Command::new("tar");
        tar.current_dir(world.path());
        assert!(
            tar.args([flags, name, "-C", "volume", "."])
                .status()
                .unwrap()
                .success()
        );
        let said = world
            .run(&format!("col restore {name}"))
            .exits(Exit::Incompatible)
            .stderr;
        assert_has(&said, &["unpack the tar file first"]);
    }
}

#[test]
fn deletions_take_no_pattern_and_a_copy_takes_one_for_all() {
    let world = World::with_objects(3);
    for verb in ["rm", "clear"] {
        let said = world
            .run(&format!("col {verb} Art* --force"))
            .exits(Exit::Usage)
            .stderr;
        assert_has(
            &said,
            &["take no pattern", "col ls 'Art*' --json", "@names.txt"],
        );
    }
    let said = world
        .run("col copy --all --to : --name-suffix Copy")
        .exits(Exit::Usage)
        .stderr;
    assert_has(&said, &["write '*'"]);
    assert!(world.sandbox.requests().is_empty());
}

#[test]
fn the_ids_of_archives_in_a_comparison_need_their_folder() {
    let world = World::with_objects(3);
    world.run("col backup Article -o b").succeeds();
    let listed = world.run("backups ls --from b").succeeds().stdout;
    let id = listed
        .lines()
        .nth(1)
        .and_then(|it| it.split(' ').next())
        .unwrap();
    for (typed, code) in [("0123abcd", Exit::Usage), ("abcd0123", Exit::NotFound)] {
        let said = world
            .run(&format!("col diff {typed} {typed}"))
            .exits(code)
            .stderr;
        assert_has(&said, &["the id of an archive needs --from"]);
    }
    world
        .run(&format!("col diff {id} {id} --from b"))
        .succeeds();
}

#[test]
fn the_short_help_has_what_the_first_pages_use_and_an_unknown_command_lists_the_others() {
    let world = World::with_objects(0);
    let short = world.run("col restore -h").succeeds().stdout;
    assert_has(&short, &["--at 3d", "--on-conflict", "--with-access"]);
    assert_has(&short, &["--at <TIME>", "--on-conflict <POLICY>"]);
    assert_has(&world.run("--help").succeeds().stdout, &["config init"]);
    for (words, listed) in [
        ("backups info", "drill"),
        ("jobs stop", "cancel"),
        ("config set", "init"),
        ("key nonsense", "are: new\n"),
    ] {
        assert_has(
            &world.run(words).exits(Exit::Usage).stderr,
            &["the commands of", listed],
        );
    }
}

#[test]
fn a_collection_with_tenants_that_refuses_shards_is_named_so_that_it_can_be_excluded() {
    let world = World::with_objects(3);
    let empty = World::new(Settings::default());
    let mut definition = sample_definition("Stalls");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world
        .run("col backup --all -o b --cluster-label shop")
        .succeeds();
    let restore = format!(
        "col restore --all --from {} --cluster-label shop",
        world.at("b")
    );
    for (server, words) in [
        (&world, "col copy * --to : --name-suffix Copy"),
        (&empty, &restore),
    ] {
        let said = server
            .run(&format!("{words} --shards 2"))
            .exits(Exit::Usage)
            .stderr;
        assert_has(&said, &["`Stalls`", "--exclude Stalls "]);
        server
            .run(&format!("{words} --shards 2 --exclude Stalls"))
            .succeeds();
    }
}
