//! What a job says if the model behind a vectorizer refuses texts.

use std::ops::Range;

use elysiactl::sandbox::{ObjectFault, sample_id};
use support::program::{Exit, World, start};

const OLLAMA: &str =
    "failed to vectorize batch of objects: connection to Ollama API failed with error: too long";
const COHERE: &str = "connection to Cohere failed with status: 400 error: too many tokens";
const GROUP_NOTE: &str = "can fail its whole group";
const RESTORE: &str = "col restore --from out --latest Article --name Copy";

/// A backup of 30 objects in `out`, and a server that refuses those at `positions` with these words.
fn refusing(positions: Range<usize>, words: &'static str) -> World {
    let world = World::with_objects(30);
    world.run("col backup Article -o out").succeeds();
    for position in positions {
        let id = sample_id("Article", 1, position);
        world
            .sandbox
            .faults()
            .fail_object(id, ObjectFault::Says(words));
    }
    world
}

/// Lets the server accept the objects at `positions`, as it does if their texts come alone.
fn accept(world: &World, positions: Range<usize>) {
    for position in positions {
        world
            .sandbox
            .faults()
            .clear_object(sample_id("Article", 1, position));
    }
}

#[test]
fn a_restore_names_the_command_that_sends_each_refused_text_alone() {
    let world = refusing(0..10, OLLAMA);
    let ended = world.run(RESTORE).exits(Exit::Incomplete);
    let (_, note) = ended.stderr.split_once(GROUP_NOTE).expect(&ended.stderr);
    let command = note.split('`').nth(1).unwrap();
    assert!(command.contains(" --batch-size 1 "), "{command}");

    accept(&world, 2..10);
    let words = command.strip_prefix("elysiactl ").unwrap();
    let ended = world.run(words).exits(Exit::Incomplete);
    assert_eq!(world.store().count("Copy"), 28);
    assert!(!ended.has(GROUP_NOTE), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_copy_and_a_sync_name_the_flags_that_send_each_refused_text_alone() {
    for (words, expected) in [
        ("col copy Article Copy", "--merge --batch-size 1"),
        ("col copy Article Copy --sync", "--batch-size 1"),
    ] {
        let world = refusing(0..10, COHERE);
        let ended = world.run(words).exits(Exit::Incomplete);
        ended.assert_says(&format!("alone, repeat the command with {expected}"));

        accept(&world, 2..10);
        let ended = world
            .run(&format!("{words} {expected} --force"))
            .exits(Exit::Incomplete);
        assert_eq!(world.store().count("Copy"), 28);
        assert!(!ended.has(GROUP_NOTE), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_from_standard_input_is_repeated_because_its_archive_is_not_kept() {
    let world = refusing(0..10, OLLAMA);
    let archive = world.run("col backup Article -o piped").succeeds().path();
    let restore = |flags: &str| {
        let mut command = world.command(&format!("col restore - --name Copy {flags}"));
        command.stdin(std::fs::File::open(world.path().join(&archive)).unwrap());
        start(command).wait().exits(Exit::Incomplete)
    };
    restore("").assert_says("alone, repeat the command with --merge --batch-size 1");

    accept(&world, 2..10);
    restore("--merge --batch-size 1 --force");
    assert_eq!(world.store().count("Copy"), 28);
}

#[test]
#[ignore = "thorough"]
fn a_refused_first_batch_does_not_end_the_job() {
    let ended = refusing(0..30, COHERE).run(RESTORE).exits(Exit::Incomplete);
    ended.assert_says(GROUP_NOTE);
}

#[test]
#[ignore = "thorough"]
fn no_group_is_blamed_for_one_object_or_for_another_cause() {
    let wrong_key = "connection to Cohere failed with status: 401 error: invalid api token";
    for (count, words) in [(1, OLLAMA), (5, wrong_key), (5, ObjectFault::TEXT)] {
        let ended = refusing(0..count, words)
            .run(RESTORE)
            .exits(Exit::Incomplete);
        assert!(!ended.has(GROUP_NOTE), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_only_object_that_waits_for_its_vector_is_named() {
    let failure = "connection to Cohere failed with status: 500";
    let named = format!("object {}", sample_id("Article", 1, 7));
    for (positions, objects) in [(7..8, named.as_str()), (0..30, "30 objects")] {
        let words = format!("{RESTORE} --workers 1 --retry-for 100ms");
        let ended = refusing(positions, failure)
            .over_rest()
            .run(&words)
            .exits(Exit::Exhausted);
        ended.assert_says(&format!("cannot compute the vectors of {objects} now"));
        ended.assert_says("help -k schema#if-the-model-refuses-a-text");
    }
}
