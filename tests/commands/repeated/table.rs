//! Runs every cell of the table in `docs/scripts.md`, and compares what happens with the cell's words.

use super::*;

const DELETE: (&str, &str) = ("DELETE", "/v1/batch/objects");

/// The commands for a row, each with the collection that the row calls its target.
fn commands_of(row: &str) -> Vec<(String, &'static str)> {
    let into_copy = |verb, flags| (format!("{verb} {flags} --force"), "Copy");
    match row {
        "backup, drill, clear, repair" => vec![
            ("col backup Doc -o again".into(), "Doc"),
            ("backups drill --from out --same-cluster".into(), "Doc"),
            ("col clear Doc --method by-id --force".into(), "Doc"),
            ("col check Doc --repair --force".into(), "Doc"),
        ],
        "restore" => vec![into_copy(RESTORE, "--verify")],
        "restore `--all`" => vec![("col restore --from out --all --verify".into(), "Doc")],
        "restore `--merge`" => vec![into_copy(RESTORE, "--merge --verify")],
        "the same with `skip` or `newer`" => vec![
            into_copy(RESTORE, "--merge --on-conflict skip --verify"),
            into_copy(RESTORE, "--merge --on-conflict newer --verify"),
        ],
        "restore `--replace`" => vec![into_copy(RESTORE, "--replace --verify")],
        "copy" => vec![into_copy(COPY, "--verify")],
        "copy `--merge`" => vec![into_copy(COPY, "--merge --verify")],
        "copy `--sync`" => vec![into_copy(COPY, "--sync --verify")],
        _ => panic!("no command for the row `{row}`"),
    }
}

/// Runs the command, and says in the words of the table what it has done.
fn observe(world: &World, command: &str) -> String {
    let ids = || Vec::from_iter(world.jobs().into_iter().map(|it| it.job));
    let before = ids();
    let unfinished = world.unfinished();
    let writes = world.writes();
    let ended = world.run(command);
    let has_new_job = ids().iter().any(|it| !before.contains(it));
    let is_overwriting_restore = has_new_job && command.starts_with("col restore");
    assert_eq!(
        ended.words().contains(UNDONE),
        is_overwriting_restore,
        "{ended:#?}"
    );
    if ended.code == Some(0) && (has_new_job || unfinished.is_some()) {
        assert_eq!(world.unfinished(), None, "{ended:#?}");
        return if has_new_job {
            "runs again"
        } else {
            "continues"
        }
        .to_owned();
    }
    assert_eq!(world.writes(), writes, "{ended:#?}");
    format!("exits {}", ended.code.unwrap())
}

/// What the command does if its job is unfinished, finished, and followed by an edit, a new object and a deletion.
fn observe_row(command: &str, target: &str) -> Vec<String> {
    let world = scene(None);
    if command.contains("--all") {
        world.run("col rm Doc --force").succeeds();
    } else if command.contains("--merge") || command.contains("--replace") {
        create(&world, "Copy", false);
    }
    let (request, tuning) = match command.split(' ').nth(1) {
        Some("backup") => (("GET", "/v1/objects"), SMALL),
        Some("clear") => (DELETE, SMALL),
        Some("check") => (("POST", "/v1/graphql"), ""),
        _ => (WRITE, SMALL),
    };
    let command = format!("{command} {tuning} --resume");
    kill(&world, &command, request);
    let mut cells = vec![observe(&world, &command), observe(&world, &command)];
    world.store().advance_clock(Duration::from_mins(5));
    write(&world, target, "", 1, "altered");
    cells.push(observe(&world, &command));
    let is_undone = (target == "Copy" || request == DELETE) && cells[2] == "runs again";
    assert_eq!(is_altered(&world, target, ""), !is_undone);
    write(&world, target, "", 1, "source");
    write(&world, target, "", 7, "later");
    cells.push(observe(&world, &command));
    for id in [2, 7] {
        world.store().put(target, "", Uuid::from_u128(id), None);
    }
    cells.push(observe(&world, &command));
    cells
}

#[test]
#[ignore = "thorough"]
fn every_cell_of_the_manual_is_what_the_command_does() {
    let page = include_str!("../../../docs/scripts.md");
    let lines = page
        .lines()
        .skip_while(|it| !it.starts_with("| job | unfinished |"));
    let rows = Vec::from_iter(lines.skip(2).take_while(|it| it.starts_with('|')));
    assert_eq!(rows.len(), 9);
    let mut failed = Vec::new();
    for row in rows {
        let cells = Vec::from_iter(
            row.trim_matches('|')
                .split('|')
                .map(|it| it.trim_matches([' ', '*'])),
        );
        for (command, target) in commands_of(cells[0]) {
            let found = catch_unwind(|| observe_row(&command, target)).unwrap_or_default();
            failed.extend((found != cells[1..]).then_some((command, found)));
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}
