//! An encrypted base and its differential, killed at each request, and the restore of both.

use elysiactl::sandbox::{Activity, Settings};
use support::program::{Moment, World};

use super::encryption::{assert_hidden, secret_world};
use super::*;

/// Kills the command at one request after the other, until it finishes first. `check` gets each result.
fn kill_at_every_request(world: &World, words: &str, prepare: impl Fn(), check: impl Fn(&Ended)) {
    let step = if is_whole_run() { 1 } else { 23 };
    for (kills, request) in (1..).step_by(step).enumerate() {
        prepare();
        let first = world.run_killed(words, request, ("", "/"), Moment::After);
        if first.code.is_some() {
            assert!(request > 10, "{first:#?}");
            println!("{kills} of {kills} kills: `{words}`");
            return check(&first.succeeds());
        }
        if words.contains("--encrypt-to") {
            assert_hidden(world);
        }
        let again = world
            .unfinished()
            .map_or(words.to_owned(), |job| format!("jobs resume {job}"));
        check(&world.run(&again).succeeds());
    }
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_backup_ends_the_same_and_shows_nothing_wherever_it_is_killed() {
    let world = secret_world(48);
    world
        .store()
        .set_activity(ARTICLE, "SECRET2", Activity::Cold);
    let night =
        format!("{NIGHT} --encrypt-to @a.pub --compression none --activate-tenants --verify");
    for (flags, word) in [
        ("--batch-size 12 --full-every 0s", "_full_"),
        ("--batch-size 3", "_diff_"),
    ] {
        let full = world
            .run("col backup Article -o plain --activate-tenants")
            .succeeds()
            .path();
        let expected = digest(&world, &full, "");
        kill_at_every_request(
            &world,
            &format!("{night} {flags}"),
            || (),
            |ended| {
                assert!(name_of(&ended.path()).contains(word), "{ended:#?}");
                assert_eq!(
                    digest(&world, &ended.path(), "--decrypt-with a.key"),
                    expected
                );
                assert_eq!(world.store().tenants(ARTICLE)["SECRET2"], Activity::Cold);
                assert_eq!(world.hidden("b"), [""; 0]);
            },
        );
        change(world.store(), 1);
    }
}

#[test]
#[ignore = "thorough"]
fn the_restore_of_an_encrypted_differential_ends_the_same_wherever_it_is_killed() {
    let source = secret_world(60);
    let night = format!("{NIGHT} --encrypt-to @a.pub --batch-size 10");
    source.run(&night).succeeds();
    change(source.store(), 1);
    let archive = source.path().join(source.run(&night).succeeds().path());
    let world = World::new(Settings::default());
    let empty = world.store().snapshot();
    let words = format!(
        "col restore {} --decrypt-with {} --batch-size 7",
        archive.display(),
        source.at("a.key")
    );
    kill_at_every_request(
        &world,
        &words,
        || world.store().restore(&empty),
        |_| {
            assert!(world.store().dump(ARTICLE) == source.store().dump(ARTICLE));
        },
    );
}
