//! What a terminal of 80 columns shows.
#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, When};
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

/// The pictures of the bar of the `step` on this `screen`.
fn bars<'a>(screen: &'a str, step: &str) -> Vec<&'a str> {
    let pictures = screen.split("\r\x1b[2K").filter_map(|it| it.lines().last());
    pictures
        .filter(|it| it.contains(step) && it.contains('%'))
        .collect()
}

/// Delays the reply to the page of `Article` with this `number`, for ever if there is no `time`.
fn stall_page(world: &World, number: u64, time: Option<Duration>) {
    let pages = "/v1/objects?class=Article";
    let rule = Rule::new("GET", pages, When::Nth(number..=number), Fault::Stall(time));
    world.sandbox.faults().add(rule);
}

#[test]
#[ignore = "thorough"]
fn a_step_keeps_its_name_its_counts_and_one_bar_of_ten_cells() {
    let world = World::with_objects(1500);
    world.run("col backup Article").succeeds();
    let restore = "col restore latest --name Restored --rate 100/s --batch-size 20 --log-file log";
    let screen = shown(&world, restore);

    let log = std::fs::read_to_string(world.at("log")).unwrap();
    let step = "writing objects of `Restored`";
    let is_estimate = |line: &str| line.contains(step) && line.contains(" left in this step");
    assert!(log.lines().any(is_estimate), "{log}");

    let bars = bars(&screen, "writing objects");
    let is_whole = |bar: &&str| bar.contains(step) && bar.contains("/1,500") && bar.len() <= 80;
    assert!(bars.iter().all(is_whole), "{screen}");
    assert!(bars.iter().any(|it| it.contains("  step: ")), "{screen}");
    let cells = |bar: &&str| bar.find(']').unwrap() - bar.find('[').unwrap() - 1;
    assert_eq!(BTreeSet::from_iter(bars.iter().map(cells)), [10].into());
}

#[test]
#[ignore = "thorough"]
fn after_a_silence_the_estimate_is_that_of_the_work_that_is_left() {
    let world = World::with_objects(1000);
    stall_page(&world, 20, Some(Duration::from_secs(20)));
    let backup = "col backup Article --rate 100/s --batch-size 20 --workers 1 --log-file log";
    let screen = shown(&world, backup);

    let bars = bars(&screen, "backup of");
    let waited = bars.iter().rposition(|it| it.contains("stalled for"));
    let after = &bars[waited.expect("the bar shows the wait") + 1..];
    assert!(after.iter().any(|it| it.contains("s left")), "{screen}");
    // About seven seconds of work are left.
    let log = std::fs::read_to_string(world.at("log")).unwrap();
    let has_minutes = |line: &&str| line.contains("s left") && line.contains("m ");
    let lines = after.iter().copied().chain(log.lines());
    assert_eq!(Vec::from_iter(lines.filter(has_minutes)), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_silence_that_ends_in_one_retry_is_an_outage_from_the_last_data_to_the_next() {
    let world = World::with_objects(400);
    stall_page(&world, 10, None);
    stall_page(&world, 11, Some(Duration::from_secs(5)));
    let screen = shown(
        &world,
        "col backup Article --batch-size 20 --workers 1 --timeout 11s",
    );

    assert_eq!(screen.matches("outage: ").count(), 1, "{screen}");
    let (_, recovery) = screen.split_once("recovered: after ").expect(&screen);
    let (seconds, _) = recovery.split_once("s and 1 retry").expect(&screen);
    assert!(
        (16..30).contains(&seconds.parse::<u64>().unwrap()),
        "{screen}"
    );
}

#[test]
fn the_lines_of_a_printed_command_can_be_pasted_whole() {
    let world = World::with_objects(20);
    world.run("col backup Article").succeeds();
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
    start(in_shell(&world, &pasted)).wait().succeeds();
    assert_eq!(world.store().count("B"), 20);
}

#[test]
fn init_wraps_its_sentences_and_keeps_the_lines_for_cron_whole() {
    let screen = shown(&World::with_objects(3), "config init -o vault");
    let lines: Vec<&str> = screen.lines().collect();
    let (sentences, cron) = lines.split_at(lines.len() - 2);
    let fits = |line: &&str| line.chars().count() <= 80 || line.trim_start().starts_with('`');
    assert!(sentences.iter().all(fits), "{screen}");
    assert!(cron.iter().all(|it| it.contains(" * * * ")), "{screen}");
}

#[test]
fn a_page_of_the_manual_fits_and_has_no_markup() {
    let world = World::with_objects(0);
    let piped = world.run("help -k commands").succeeds().stdout;
    let screen = shown(&world, "help -k commands");
    for markup in ["## ", "|---", "](", "`"] {
        assert!(piped.contains(markup), "{markup}");
        assert!(!screen.contains(markup), "{markup}: {screen}");
    }
    let too_long = Vec::from_iter(screen.lines().filter(|it| it.chars().count() > 80));
    assert_eq!(too_long, [""; 0]);
}
