//! What a terminal of 80 columns shows.
#![cfg(target_os = "linux")]

use support::program::{Moment, Pty, World, start};

use super::in_shell;

/// The output of a command in such a terminal.
fn shown(world: &World, words: &str) -> String {
    let terminal = Pty::open();
    let mut command = in_shell(world, &format!("stty cols 80 && elysiactl {words}"));
    command.env("TERM", "xterm").env("NO_COLOR", "1");
    command
        .stdin(terminal.end())
        .stdout(terminal.end())
        .stderr(terminal.end());
    let mut child = command.spawn().unwrap();
    // The command keeps an end of the terminal open, too.
    drop(command);
    let shown = terminal.shows();
    child.wait().unwrap();
    shown.replace("\r\n", "\n")
}

#[test]
#[ignore = "thorough"]
fn the_bar_and_the_log_name_the_step_that_an_estimate_is_for() {
    let world = World::with(1500);
    world.run("col backup Article").with(0);
    let restore = "col restore latest --name Big --rate 100/s --batch-size 20 --log-file log";
    let screen = shown(&world, restore);
    let log = std::fs::read_to_string(world.at("log")).unwrap();
    let is_estimate = |line: &&str| {
        line.contains("writing objects of `Big`") && line.contains(" left in this step")
    };
    assert!(log.lines().any(|it| is_estimate(&it)), "{log}");
    let pictures = screen.split("\r\x1b[2K").filter(is_estimate);
    assert_eq!(
        pictures.map(|it| it.chars().count()).max(),
        Some(80),
        "{screen}"
    );
}

#[test]
fn the_lines_of_a_printed_command_can_be_pasted_whole() {
    let world = World::with(20);
    world.run("col backup Article").with(0);
    let batches = ("POST", "/v1/batch/objects");
    world.run_killed("col restore latest --name B", 1, batches, Moment::Before);
    let screen = shown(
        &world,
        &format!("jobs show {}", world.unfinished().unwrap()),
    );
    let from_command = screen
        .lines()
        .skip_while(|it| !it.contains("elysiactl jobs resume"));
    let mut pasted = String::new();
    for line in from_command {
        pasted += &format!("{line}\n");
        if !line.ends_with('\\') {
            break;
        }
    }
    start(in_shell(&world, &pasted)).wait().with(0);
    assert_eq!(world.store().count("B"), 20);
}

#[test]
fn init_wraps_its_sentences_and_keeps_the_lines_for_cron_whole() {
    let screen = shown(&World::with(3), "config init -o vault");
    let lines: Vec<&str> = screen.lines().collect();
    let (sentences, cron) = lines.split_at(lines.len() - 2);
    let fits = |line: &&str| line.chars().count() <= 80 || line.trim_start().starts_with('`');
    assert!(sentences.iter().all(fits), "{screen}");
    assert!(cron.iter().all(|it| it.contains(" * * * ")), "{screen}");
}
