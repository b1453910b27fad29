//! Output on a terminal.
#![cfg(target_os = "linux")]

use support::program::{Exit, Pty, World, start};

/// Returns what the terminal shows, and the data on standard output.
fn shown(world: &World, words: &str, variables: &[(&str, &str)]) -> (String, String) {
    let pty = Pty::open();
    let mut command = world.command(words);
    command
        .stderr(pty.end())
        .env("TERM", "xterm")
        .envs(variables.iter().copied());
    command.stdout(std::process::Stdio::piped());
    let mut child = command.spawn().unwrap();
    // The command keeps an end of the terminal open, too.
    drop(command);
    let shown = pty.shows();
    let mut stdout = String::new();
    std::io::Read::read_to_string(&mut child.stdout.take().unwrap(), &mut stdout).unwrap();
    assert!(child.wait().unwrap().success(), "{shown}");
    (shown, stdout)
}

#[test]
#[ignore = "thorough"]
fn progress_on_a_terminal_is_a_bar_and_stdout_has_only_the_path() {
    let world = World::with_objects(2000);
    let words = "col backup Article -o out --batch-size 50 --rate 4000/s";
    let (shown, stdout) = shown(&world, words, &[]);
    assert!(
        shown.contains('\u{1b}') && shown.contains('\r'),
        "{shown:?}"
    );
    assert!(shown.contains('%') && shown.contains("/2,000"), "{shown:?}");
    assert!(shown.contains("done:"), "{shown:?}");
    assert!(
        stdout.starts_with("out/Article_full_") && stdout.lines().count() == 1,
        "{stdout}"
    );
}

#[test]
fn only_terminals_get_colours_and_no_color_switches_them_off() {
    let world = World::with_objects(20);
    // The archives have different folders, because two of the same second would have the same name.
    let words = "col backup Article -o";
    let is_coloured = |text: &str| text.contains("\u{1b}[1m") || text.contains("\u{1b}[3");
    let (plain, _) = shown(&world, &format!("{words} one"), &[("NO_COLOR", "1")]);
    assert!(!is_coloured(&plain), "{plain:?}");
    let (plain, _) = shown(&world, &format!("{words} two --color never"), &[]);
    assert!(!is_coloured(&plain), "{plain:?}");
    let piped = world.run("col show Nothing").exits(Exit::NotFound);
    assert!(!piped.stderr.contains('\u{1b}'), "{piped:#?}");
    let forced = world
        .run("col show Nothing --color always")
        .exits(Exit::NotFound);
    assert!(forced.stderr.contains('\u{1b}'), "{forced:#?}");
    let mut command = world.command("col show Nothing --color always");
    command.env("NO_COLOR", "1");
    assert!(
        start(command).wait().stderr.contains('\u{1b}'),
        "what was typed wins"
    );
}

#[test]
fn a_drilled_archive_fits_into_80_columns() {
    let world = World::with_objects(3);
    world.run("col backup Article --verify").succeeds();
    world.run("backups drill --same-cluster").succeeds();
    let pty = Pty::open();
    let mut shell = world.command_of("/bin/sh");
    shell
        .args(["-c", "/bin/stty cols 80 && \"$0\" backups ls"])
        .arg(env!("CARGO_BIN_EXE_elysiactl"))
        .stdin(pty.end())
        .stdout(pty.end());
    let mut child = shell.spawn().unwrap();
    // The command keeps an end of the terminal open, too.
    drop(shell);
    let shown = pty.shows();
    assert!(child.wait().unwrap().success(), "{shown}");
    let rows: Vec<&str> = shown.lines().collect();
    assert!(rows.len() == 2 && rows[1].ends_with("drilled"), "{shown}");
}
