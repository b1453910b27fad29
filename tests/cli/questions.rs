//! Questions before data are destroyed: only the full name of the collection is a confirmation.

use rustix::process::Signal;

use support::program::words::{fails_at_last, named};
use support::program::{Ended, Exit, Pty, Running, World, start};

/// Starts the program with a terminal as standard input.
fn at_terminal(world: &World, words: &str, pty: &Pty) -> Running {
    let mut command = world.command(words);
    command.stdin(pty.end());
    start(command)
}

/// Types the answer when the question appears.
#[track_caller]
pub fn answered(world: &World, words: &str, answer: &str) -> Ended {
    let mut pty = Pty::open();
    let running = at_terminal(world, words, &pty);
    running.says("): ");
    pty.types(answer);
    running.wait()
}

#[test]
fn the_full_name_confirms_the_plan() {
    let world = World::with_objects(1250);
    let ended = answered(&world, "col clear Article", "Article\n").succeeds();
    let shown = named(&world, &ended.stderr);
    let question = "To continue, type the name of the collection (Article): ";
    let (plan, _) = shown.split_once(question).unwrap();
    for line in [
        "clear collection `Article`\n",
        "  server              URL (Weaviate 1.41.3)\n",
        "  address from        environment WEAVIATE_URL\n",
        "  objects             1,250\n",
        "  method              recreate\n",
    ] {
        assert!(plan.contains(line), "{line}: {plan}");
    }
    assert_eq!(world.store().count("Article"), 0);
    answered(&world, "col rm Article", "Article\n").succeeds();
    assert_eq!(world.store().collections(), [""; 0]);
}

#[test]
fn details_precede_a_question_only_with_verbose() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    for (words, details, risks) in [
        ("col clear Article", "reason", "downtime"),
        (
            "col restore latest --merge --on-conflict newer",
            "other writers",
            "conflicts",
        ),
    ] {
        for (flag, is_verbose) in [("", false), ("-v", true)] {
            let said = world
                .run(&format!("{words} {flag}"))
                .exits(Exit::Declined)
                .stderr;
            let has = |name: &str| said.contains(&format!("\n  {name}  "));
            for name in ["exists", "protocol", "vectors", details] {
                assert_eq!(has(name), is_verbose, "{name}: {said}");
            }
            assert!(has("server") && has("objects") && has(risks), "{said}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn any_other_answer_changes_nothing() {
    let world = World::with_objects(12);
    for answer in ["yes\n", "y\n", "article\n", "Articl\n", "\n", "\u{4}"] {
        for words in [
            "col clear Article",
            "col rm Article",
            "col clear Article --delete-schema",
        ] {
            let ended = answered(&world, words, answer).exits(Exit::Declined);
            let why = match answer {
                "\u{4}" => "the input ended without an answer",
                _ => "the answer was not `Article`",
            };
            let expected =
                format!("error: not confirmed: {why}\n  kept: nothing was changed\n  hint: ");
            assert!(ended.stderr.contains(&expected), "{answer:?}: {ended:#?}");
        }
    }
    assert_eq!(
        (world.writes(), world.store().count("Article")),
        (vec![], 12)
    );
    assert_eq!(world.jobs().len(), 0);
}

#[test]
fn without_a_terminal_or_with_no_input_nothing_is_confirmed() {
    let world = World::with_objects(12);
    let hint = "  kept: nothing was changed\n  hint: pass --force to confirm in advance\n";
    for words in [
        "col clear Article",
        "col rm Article",
        "col clear Article --method by-id",
    ] {
        let expected = format!("error: not confirmed: standard input is not a terminal\n{hint}");
        fails_at_last(&world, words, Exit::Declined, &expected);
        let pty = Pty::open();
        let ended = at_terminal(&world, &format!("{words} --no-input"), &pty)
            .wait()
            .exits(Exit::Declined);
        let expected = format!("(Article)\nerror: not confirmed: --no-input is set\n{hint}");
        assert!(ended.stderr.ends_with(&expected), "{ended:#?}");
        assert_eq!(world.writes(), [""; 0]);
    }
    let mut piped = world.command("col clear Article");
    std::fs::write(world.at("answers"), "yes\n").unwrap();
    piped.stdin(std::fs::File::open(world.at("answers")).unwrap());
    start(piped).wait().exits(Exit::Declined);
    assert_eq!(world.store().count("Article"), 12);
}

#[test]
#[ignore = "thorough"]
fn only_a_merge_into_existing_data_asks() {
    let world = World::with_objects(12);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let merge = format!("col restore {} --merge", archive.display());
    answered(&world, &merge, "no\n").exits(Exit::Declined);
    assert_eq!(world.writes(), [""; 0]);
    answered(&world, &merge, "Article\n").succeeds();
    world.run("col clear Article --force").succeeds();
    world.run(&merge).succeeds();
    assert_eq!(world.store().count("Article"), 12);
}

#[test]
fn a_signal_at_the_question_changes_nothing() {
    for signal in [Signal::INT, Signal::TERM] {
        let world = World::with_objects(12);
        let pty = Pty::open();
        let running = at_terminal(&world, "col clear Article", &pty);
        running.says("): ");
        running.signal(signal);
        let ended = running.wait().exits(Exit::Declined);
        assert!(
            ended.has("): \nerror: ") && !ended.has("stopping"),
            "{ended:#?}"
        );
        assert!(
            ended
                .stderr
                .contains("not confirmed: interrupted while waiting for the answer\n  kept: nothing was changed\n"),
            "{ended:#?}"
        );
        assert_eq!(
            (world.writes(), world.store().count("Article")),
            (vec![], 12)
        );
    }
}

#[test]
fn a_resumed_clear_does_not_ask_again() {
    let world = World::with_objects(230);
    let words = "col clear Article --method by-id --batch-size 40";
    let kind = ("DELETE", "/v1/batch/objects");
    let ended = world.run_killed(
        &format!("{words} --force"),
        3,
        kind,
        support::program::Moment::After,
    );
    assert_eq!(ended.signal, Some(9));
    world.run(&format!("{words} --resume")).succeeds();
    assert_eq!(world.store().count("Article"), 0);
}
