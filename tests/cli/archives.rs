//! Damaged, foreign and missing archives are refused before any request to the server.

use std::path::PathBuf;

use support::program::words::{fails_at_last, named};
use support::program::{Exit, Moment, World};

/// A server with a collection, and an archive of it in each format.
fn world() -> (World, Vec<PathBuf>) {
    let world = World::with_objects(120);
    let flags = [
        "",
        "-z",
        "--compression zstd",
        "--compression lz4",
        "--format jsonl",
    ];
    let archives = flags.iter().enumerate().map(|(at, flags)| {
        world
            .run(&format!(
                "col backup Article -o out{at} --batch-size 30 {flags}"
            ))
            .succeeds()
            .path()
    });
    let archives: Vec<PathBuf> = archives.map(|path| world.path().join(path)).collect();
    let documents = archives.iter().filter(|path| path.is_file()).count();
    assert_eq!((documents, archives.len()), (4, 5));
    (world, archives)
}

/// Requires that `col verify` and `col restore` refuse the archive, and that the server is unchanged.
#[track_caller]
fn is_refused(world: &World, archive: &str, codes: &[i32], what: &str) {
    let writes = world.writes();
    for words in [
        format!("col verify {archive}"),
        format!("col restore {archive} --name Copy"),
    ] {
        let ended = world.run(&words);
        assert!(
            ended.code.is_some_and(|code| codes.contains(&code)),
            "{what}: `{words}`: {ended:#?}"
        );
        assert!(ended.stderr.contains("error: "), "{what}: {ended:#?}");
        assert_eq!(ended.stdout, "", "{what}");
    }
    assert_eq!(world.writes(), writes, "{what} reached the server");
    assert_eq!(world.store().collections(), ["Article"], "{what}");
    assert_eq!(world.unfinished(), None, "{what}");
}

#[test]
#[ignore = "thorough"]
fn a_truncated_archive_is_refused() {
    let (world, archives) = world();
    for archive in archives.iter().filter(|path| path.is_file()) {
        let bytes = std::fs::read(archive).unwrap();
        for length in [0, 1, 40, bytes.len() / 2, bytes.len() - 1] {
            let path = world.at("cut");
            std::fs::write(&path, &bytes[..length]).unwrap();
            let what = format!("{} cut at {length}", archive.display());
            is_refused(&world, &path, &[13, 14], &what);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_garbled_archive_is_refused() {
    let (world, archives) = world();
    for archive in archives.iter().filter(|path| path.is_file()) {
        let bytes = std::fs::read(archive).unwrap();
        for place in [bytes.len() / 3, bytes.len() / 2, bytes.len() - 20] {
            let mut garbled = bytes.clone();
            garbled[place] ^= 0x15;
            let path = world.at("garbled");
            std::fs::write(&path, garbled).unwrap();
            let ended = world.run(&format!("col verify {path}"));
            let what = format!("{} garbled at {place}: {ended:#?}", archive.display());
            assert!(matches!(ended.code, Some(13 | 14)), "{what}");
            // A restore finds a damaged frame only when it reads it, but never reports a success.
            let ended = world.run(&format!("col restore {path} --name Copy --restart --force"));
            assert!(matches!(ended.code, Some(13 | 14)), "{what}: {ended:#?}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_folder_that_lacks_a_part_is_refused() {
    let (world, archives) = world();
    let folder = archives.iter().find(|path| path.is_dir()).unwrap();
    for name in [
        "manifest.json",
        "metadata.json",
        "objects/part-00000-00000001.jsonl.zst",
    ] {
        let path = folder.join(name);
        let Ok(bytes) = std::fs::read(&path) else {
            panic!("{name} is not in {:?}", walk(folder));
        };
        std::fs::remove_file(&path).unwrap();
        let ended = world.run(&format!("col verify {}", folder.display()));
        assert!(matches!(ended.code, Some(13 | 14)), "{name}: {ended:#?}");
        std::fs::write(&path, bytes).unwrap();
        world
            .run(&format!("col verify {}", folder.display()))
            .succeeds();
    }
}

fn walk(folder: &std::path::Path) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(walk(&path))
        } else {
            all.push(path)
        }
    }
    all
}

#[test]
fn an_archive_of_a_newer_version_is_refused() {
    let world = World::with_objects(0);
    let path = world.at("future.json");
    let document = r#"{"metadata":{"version":"2.0","collection":"A","sealed":true},"schema":{"class":"A"},"objects":[]}"#;
    std::fs::write(&path, document).unwrap();
    is_refused(&world, &path, &[14], "version 2.0");
}

#[test]
fn a_file_that_is_not_an_archive_and_a_missing_file_have_different_errors() {
    let world = World::with_objects(3);
    std::fs::write(world.path().join("notes.txt"), "not an archive").unwrap();
    std::fs::create_dir(world.path().join("empty")).unwrap();
    for command in ["col verify", "col restore"] {
        let cases = [
            (
                "notes.txt",
                Exit::Incompatible,
                "error: `notes.txt`: this is not an archive\n  hint: an archive is a JSON \
                 document, plain or compressed, or a folder with a `manifest.json`; files of \
                 other programs may be JSON, `.csv` or Parquet\n",
            ),
            (
                "empty",
                Exit::Incompatible,
                "error: `empty`: the folder is not an archive: it has no `metadata.json`\n  \
                 hint: if it holds archives, name one of them, or restore from it with --from and --latest <NAME> or --all\n",
            ),
            (
                "none.json",
                Exit::NotFound,
                "error: there is no archive `none.json`\n",
            ),
        ];
        for (archive, code, expected) in cases {
            fails_at_last(&world, &format!("{command} {archive}"), code, expected);
        }
    }
    assert_eq!(world.writes(), [""; 0]);
}

#[test]
fn a_document_of_another_program_is_restored_with_a_warning() {
    let world = World::with_objects(0);
    let document = r#"{
        "schema": {"class": "Note", "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]},
        "objects": [
            {"id": "00000000-0000-4000-8000-000000000001", "properties": {"text": "one"}},
            {"id": "00000000-0000-4000-8000-000000000002", "properties": {"text": "two"}}
        ],
        "metadata": {"version": "1.0", "collection": "Note", "timestamp": "2026-02-01T10:30:00"}
    }"#;
    std::fs::write(world.path().join("note.json"), document).unwrap();
    let ended = world.run("col restore note.json").succeeds();
    assert!(
        named(&world, &ended.stderr).contains("warning: "),
        "{ended:#?}"
    );
    assert_eq!(world.store().count("Note"), 2);
}

#[test]
fn an_edited_document_is_refused_until_it_is_resealed() {
    let world = World::with_objects(20);
    let archive = world
        .path()
        .join(world.run("col backup Article -o out").succeeds().path());
    let text = std::fs::read_to_string(&archive).unwrap();
    std::fs::write(&archive, text.replacen("\"views\":", "\"views\": ", 1)).unwrap();
    let path = archive.display();
    is_refused(&world, &path.to_string(), &[13], "edited");
    let ended = world
        .run(&format!("col verify {path}"))
        .exits(Exit::Difference);
    assert_eq!(
        named(&world, &ended.stderr),
        format!(
            "error: `{}`: the checksum is wrong: the archive is damaged or was edited\n  hint: \
             use an undamaged copy, or save what is intact with \
             `elysiactl col verify <ARCHIVE> --salvage <DEST>`; if you edited it on purpose, run \
             `elysiactl col verify <ARCHIVE> --reseal`\n",
            named(&world, &path.to_string())
        )
    );
    world.run(&format!("col verify {path} --reseal")).succeeds();
    world
        .run(&format!("col restore {path} --name Copy"))
        .succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn the_objects_of_a_resealed_archive_are_verified() {
    let world = World::with_objects(20);
    let archive = world
        .path()
        .join(world.run("col backup Article -o out").succeeds().path());
    let text = std::fs::read_to_string(&archive).unwrap();
    std::fs::write(&archive, text.replacen("\"views\":", "\"sights\":", 1)).unwrap();
    let path = archive.display();
    world.run(&format!("col verify {path} --reseal")).succeeds();
    let writes = world.writes();
    let ended = world
        .run(&format!("col restore {path} --name Copy"))
        .exits(Exit::Incompatible);
    assert!(ended.stderr.contains("`sights`"), "{ended:#?}");
    assert_eq!(world.writes(), writes);
}

#[test]
#[ignore = "thorough"]
fn what_is_intact_of_a_damaged_archive_is_saved_and_restored_as_incomplete() {
    let (world, archives) = world();
    for (number, archive) in archives.iter().enumerate() {
        let file = if archive.is_file() {
            archive.clone()
        } else {
            walk(&archive.join("objects")).remove(0)
        };
        let mut bytes = std::fs::read(&file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, bytes).unwrap();
        let words = format!("col verify {} --salvage saved{number}", archive.display());
        let ended = world
            .run(&format!("{words} --json"))
            .exits(Exit::Incomplete);
        let found = &ended.json()[0];
        let [lost, unchecked] = ["missing_objects", "unchecked_objects"]
            .map(|name| found[name].as_u64().unwrap() as usize);
        assert!((1..=30).contains(&(lost + unchecked)), "{found}");
        let [saved] = world
            .archives(&format!("saved{number}"))
            .try_into()
            .unwrap();
        let words = format!("col restore saved{number}/{saved} --name Copy{number}");
        let ended = world.run(&format!("{words} --json"));
        assert!(matches!(ended.code, Some(3 | 13)), "{ended:#?}");
        // The server refuses an unchecked object if the bit has spoilt a value such as its date.
        let summary = ended.json().pop().unwrap();
        let rejected = summary["objects_rejected"].as_u64().unwrap() as usize;
        assert!(rejected <= unchecked, "{ended:#?}");
        let stored = world.store().count(&format!("Copy{number}"));
        assert_eq!(stored, 120 - lost - rejected, "{ended:#?}");
    }
    // A copy of an intact archive, which may lie in the same folder.
    let made = world.run("col backup Article -o again").succeeds().path();
    world
        .run(&format!("col verify {} --salvage again", made.display()))
        .succeeds();
    assert_eq!(world.archives("again").len(), 2);
}

#[test]
fn a_resumed_backup_deletes_old_archives_as_its_first_run_was_told() {
    let world = World::with_objects(60).over_rest();
    let backup = "col backup Article -o out --verify --batch-size 20";
    world.run(backup).succeeds();
    let page = ("GET", "/v1/objects");
    world.run_killed(&format!("{backup} --keep-last 1"), 2, page, Moment::After);
    let job = world.unfinished().unwrap();
    let shown = world.run(&format!("jobs show {job} --json")).succeeds();
    assert_eq!(shown.json()[0]["keep_last"], 1);
    let resumed = world.run(&format!("jobs resume {job}")).succeeds();
    assert!(
        resumed.stderr.contains("1 archive deleted, 1 kept"),
        "{resumed:#?}"
    );
    assert_eq!(world.archives("out").len(), 1);
}

#[test]
fn tags_and_notes_are_listed_and_select_archives() {
    let world = World::with_objects(3);
    world
        .run("col backup Article --tag weekly --note before-upgrade")
        .succeeds();
    world.run("col backup Article").succeeds();
    let listed = world.run("backups ls --note upgrade").succeeds().stdout;
    assert_eq!(listed.matches("Article").count(), 1, "{listed}");
    assert!(listed.contains("weekly  before-upgrade"), "{listed}");
}
