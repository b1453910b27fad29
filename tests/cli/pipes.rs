//! `-`: an archive on standard output, and one on standard input.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::{Exit, Moment, World, start};
use support::sample;

fn piped(world: &World, words: &str, output: &str) -> support::program::Ended {
    let mut command = world.command(words);
    command.stdout(File::create(world.path().join(output)).unwrap());
    let status = command.status().unwrap();
    assert_eq!(status.code(), Some(0), "{words}");
    world.run(&format!("col verify ./{output}"))
}

fn restored(world: &World, words: &str, input: &str) -> support::program::Ended {
    let mut command = world.command(words);
    command.stdin(Stdio::from(File::open(world.path().join(input)).unwrap()));
    start(command).wait()
}

/// What is left in the state directory.
fn left(world: &World) -> usize {
    let folder = world.state_dir().join("pipes");
    std::fs::read_dir(folder).map_or(0, Iterator::count)
}

#[test]
#[ignore = "thorough"]
fn a_collection_goes_through_a_pipe_and_comes_back() {
    let world = World::with_objects(230);
    for flags in ["", "-z --verify", "--compression zstd", "--compression lz4"] {
        let words = format!("col backup Article -o - {flags}");
        piped(&world, &words, "piped").succeeds();
        assert_eq!(left(&world), 0);
        restored(&world, "col restore - --name Copy --verify", "piped").succeeds();
        world.assert_equal("Article", "Copy");
        assert_eq!(left(&world), 0);
        world.run("col rm Copy --force").succeeds();
    }
}

#[test]
fn a_pipe_that_breaks_is_an_error() {
    let world = World::with_objects(230);
    let mut command = world.command("col backup Article -o -");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    command.stdout(writer);
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(
        said.contains("cannot write the archive to standard output") && !said.contains("done: "),
        "{said}"
    );
    assert_eq!((left(&world), world.unfinished()), (0, None));
    let jobs = world.run("jobs ls --json").succeeds().json();
    assert_eq!(
        (&jobs[0]["status"], &jobs[0]["exit_code"]),
        (&"failed".into(), &1.into())
    );
    let unfinished = world.run("jobs ls --unfinished --json").succeeds();
    assert_eq!(unfinished.json().len(), 1, "only the summary");
}

#[test]
fn a_dry_run_creates_nothing_for_the_archive() {
    let world = World::with_objects(30);
    let mut command = world.command("col backup Article -o - --dry-run");
    command.stdout(File::create(world.path().join("plan")).unwrap());
    assert_eq!(command.status().unwrap().code(), Some(0));
    let plan = std::fs::read_to_string(world.path().join("plan")).unwrap();
    assert!(plan.contains("standard output"), "{plan}");
    assert_eq!(left(&world), 0);
}

const DEFINITION: &str = r#"{"class":"A","properties":[{"name":"title","dataType":["text"]}]}"#;

#[test]
fn tables_on_standard_input_are_recognised_by_their_header() {
    let id = "00000000-0000-4000-8000-000000000001";
    for (text, flags, code) in [
        (format!("id,title\n{id},a\n"), "", Exit::Done),
        (format!("title\tuuid\na\t{id}\n"), "", Exit::Done),
        (
            format!("key;title\n{id};a\n"),
            "--id-column key",
            Exit::Done,
        ),
        ("title,n\na,1\n".to_owned(), "", Exit::Incompatible),
    ] {
        let world = World::with_objects(1);
        std::fs::write(world.path().join("schema.json"), DEFINITION).unwrap();
        std::fs::write(world.path().join("table"), &text).unwrap();
        let words = format!("col restore - --schema schema.json {flags}");
        let ended = restored(&world, &words, "table").exits(code);
        assert_eq!(
            world.store().count("A"),
            usize::from(code == Exit::Done),
            "{ended:#?}"
        );
    }
}

#[test]
fn errors_about_standard_input_do_not_name_its_copy() {
    let world = World::with_objects(130);
    piped(&world, "col backup Article -o - -z", "whole").succeeds();
    let whole = std::fs::read(world.path().join("whole")).unwrap();
    for (bytes, says) in [
        (
            &whole[..whole.len() * 3 / 4],
            "standard input: the archive has no checksum",
        ),
        (
            b"hello".as_slice(),
            "standard input: this is not an archive",
        ),
        (b"".as_slice(), "standard input is empty"),
    ] {
        std::fs::write(world.path().join("input"), bytes).unwrap();
        for words in ["col restore - --name Copy", "col verify -"] {
            let ended = restored(&world, words, "input");
            assert!(matches!(ended.code, Some(13 | 14)), "{ended:#?}");
            assert!(ended.stderr.contains(says), "{ended:#?}");
            assert!(!ended.stderr.contains("pipes"), "{ended:#?}");
            let hint = "elysiactl col verify - --salvage <DEST>";
            assert_eq!(ended.stderr.contains(hint), bytes.len() > 9, "{ended:#?}");
        }
    }
    std::fs::write(world.path().join("input"), &whole[..whole.len() * 3 / 4]).unwrap();
    restored(&world, "col verify - --salvage saved", "input").exits(Exit::Incomplete);
    assert_eq!((world.archives("saved").len(), left(&world)), (1, 0));
}

#[test]
#[ignore = "thorough"]
fn a_restore_from_a_pipe_continues_after_a_crash() {
    let world = World::with_objects(230);
    piped(&world, "col backup Article -o -", "piped").succeeds();
    let words = "col restore - --name Copy --batch-size 40 --workers 1";
    let mut command = world.command(words);
    command.stdin(Stdio::from(File::open(world.path().join("piped")).unwrap()));
    let killed = world.kill_command(command, 3, ("POST", "/v1/batch/objects"), Moment::After);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    assert_eq!(left(&world), 1);
    let job = world.unfinished().unwrap();
    restored(&world, &format!("{words} --resume"), "piped").succeeds();
    assert_eq!((world.unfinished(), left(&world)), (None, 0), "{job}");
    world.assert_equal("Article", "Copy");
}

#[test]
fn an_archive_is_not_written_into_nothing() {
    let world = World::with_objects(30);
    let mut command = world.command("col backup Article -o -");
    command.stdout(Stdio::null());
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(
        said.contains("standard output is closed or a device"),
        "{said}"
    );
}

#[test]
fn what_does_not_fit_through_a_pipe_is_refused() {
    let world = World::with_objects(30);
    for flags in ["--format parquet", "--resume", "--keep-last 3", "Other"] {
        let ended = world
            .run(&format!("col backup Article -o - {flags}"))
            .exits(Exit::Usage);
        assert_eq!(ended.stdout, "", "{flags}");
    }
    let ended = world.run("col restore -");
    assert_ne!(ended.code, Some(0), "{ended:#?}");
    assert!(ended.stderr.contains("error: "), "{ended:#?}");
    assert_eq!(left(&world), 0);
}

/// A collection whose document has several frames.
fn large() -> World {
    let world = World::with_objects(0);
    world.store().fill("Article", 500, 1_024, 1);
    world
}

const STREAM: &str = "col backup Article -o - --batch-size 50 --workers 1";
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=50");

#[test]
#[ignore = "thorough"]
fn objects_reach_the_reader_before_the_collection_is_read() {
    let world = large();
    let output = world.path().join("piped");
    let mut command = world.command(STREAM);
    command.stdout(File::create(&output).unwrap());
    let (arrived, arrival) = std::sync::mpsc::channel();
    world.at_request(9, PAGES, move || arrived.send(()).unwrap());
    let stall = Rule::new(PAGES.0, PAGES.1, When::Nth(9..=9), Fault::Stall(None));
    world.sandbox.faults().add(stall);
    let mut child = command.spawn().unwrap();
    arrival.recv_timeout(Duration::from_secs(120)).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    world.sandbox.faults().clear();
    assert!(output.metadata().unwrap().len() > 1 << 20);
    world
        .run("col restore ./piped --name Copy")
        .exits(Exit::Difference);
    world
        .run("col verify ./piped --salvage saved")
        .exits(Exit::Incomplete);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs resume {job}")).exits(Exit::Usage);
    world.run(&format!("jobs cancel {job}")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_streamed_document_has_its_count_at_the_end_and_tells_of_changes() {
    let world = large();
    let store = world.store().clone();
    world.at_request(9, PAGES, move || store.fill("Article", 20, 1_024, 2));
    piped(&world, STREAM, "piped").succeeds();
    let text = std::fs::read_to_string(world.path().join("piped")).unwrap();
    let document: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(document["metadata"]["version"], "1.1");
    assert_eq!(document["metadata"].get("object_count"), None);
    let count = document["objects"].as_array().unwrap().len();
    assert_eq!(document["object_count"], count);
    let note = format!(
        "not in the archive: {} objects added while the backup ran",
        520 - count
    );
    assert_eq!(document["notes"][0], note);
}

#[test]
#[ignore = "thorough"]
fn every_changed_byte_and_every_cut_of_a_streamed_document_is_noticed() {
    let world = World::with_objects(2);
    piped(&world, STREAM, "piped").succeeds();
    let path = world.path().join("piped");
    let whole = std::fs::read(&path).unwrap();
    for at in sample::one_in(13, 0..whole.len()) {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        for bytes in [&changed[..], &whole[..at]] {
            std::fs::remove_file(&path).unwrap();
            std::fs::write(&path, bytes).unwrap();
            assert!(
                elysiactl::testing::archive::verify(&path).is_err(),
                "byte {at}"
            );
        }
    }
    let edited = String::from_utf8(whole)
        .unwrap()
        .replace(r#""title":""#, r#""title":"x"#);
    std::fs::write(&path, edited).unwrap();
    world.run("col verify ./piped --reseal").succeeds();
    world.run("col restore ./piped --name Copy").succeeds();
}

#[test]
#[ignore = "thorough"]
fn neither_a_stalled_reader_nor_a_killed_run_keeps_writes_blocked() {
    let world = World::with_objects(400);
    let words = format!("{STREAM} --block-writes");
    let (_reader, writer) = std::io::pipe().unwrap();
    let mut command = world.command(&format!("{words} --block-writes-at-most 1s"));
    assert_eq!(
        command.stdout(writer).output().unwrap().status.code(),
        Some(5)
    );
    assert!(world.store().read_only_shards("Article").is_empty());
    world.run_killed(&words, 2, PAGES, Moment::Before);
    piped(&world, &words, "piped").succeeds();
    assert!(world.store().read_only_shards("Article").is_empty());
    assert_eq!(world.unfinished(), None);
}
