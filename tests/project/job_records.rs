//! The page about the journal lists the files of a job as the code declares them.
//!
//! The declarations are private, so they are read from the sources as text.

use std::collections::BTreeSet;

use crate::layers::product;

const PAGE: &str = include_str!("../../src/journal/format.md");

/// One `JobRecord` constant, with its file and its rules in the words of the page.
struct Declaration {
    constant: String,
    file: String,
    after_restart: &'static str,
    if_damaged: &'static str,
}

/// The text between the first `start` and the `end` that follows it.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).expect(start);
    rest.split_once(end).expect(end).0
}

/// Reads the declaration that follows the word `const`.
fn declaration(text: &str) -> Declaration {
    let name = between(text, "(\"", "\")");
    let variant = |kind: &str| {
        let (_, rest) = text.split_once(kind).expect(kind);
        rest.split([',', ' ']).next().unwrap().to_owned()
    };
    Declaration {
        constant: between(text, "", ":").to_owned(),
        file: if text.contains("file: OneFile") {
            name.to_owned()
        } else {
            format!("{name}-COLLECTION")
        },
        after_restart: match variant("OnRestart::").as_str() {
            "Inherited" => "inherited",
            "Dropped" => "dropped",
            other => panic!("the page has no words for {other}"),
        },
        if_damaged: match variant("OnDamage::").as_str() {
            "Ignore" => "ignored",
            "StartOver" => "stops; start over",
            "Delete" => "stops; delete it",
            "DeleteAndStartOver" => "stops; delete it and start over",
            other => panic!("the page has no words for {other}"),
        },
    }
}

fn declarations() -> Vec<Declaration> {
    let mut all = Vec::new();
    for (path, text) in product() {
        let constants = text.split("const ").skip(1);
        let records = constants.filter(|constant| {
            constant
                .split_once(": ")
                .is_some_and(|(name, rest)| !name.contains(' ') && rest.starts_with("JobRecord<"))
        });
        let before = all.len();
        all.extend(records.map(declaration));
        if path != "journal/job_record.rs" {
            let built = text.matches("on_damage: OnDamage::").count();
            assert_eq!(all.len() - before, built, "{path}: a record is no constant");
        }
    }
    all
}

fn source(path: &str) -> String {
    let file = format!("{}/src/{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(file).expect(path)
}

#[test]
fn the_page_lists_every_declared_record_with_its_rules() {
    let declared = BTreeSet::from_iter(
        declarations()
            .iter()
            .map(|it| format!("`{}`, {}, {}", it.file, it.after_restart, it.if_damaged)),
    );
    let rows = between(PAGE, "| record |", "\n\n").lines().skip(2);
    let listed = BTreeSet::from_iter(rows.map(|row| {
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        format!("{}, {}, {}", cells[1], cells[3], cells[4])
    }));
    assert_eq!(listed, declared);
}

#[test]
fn the_page_lists_every_file_that_the_folder_of_a_job_names() {
    let folder = source("journal/folder/mod.rs");
    let calls = [
        "self.file_path(\"",
        "self.save_file(\"",
        "self.read_text(\"",
    ];
    let names = calls.iter().flat_map(|call| folder.split(call).skip(1));
    let names = Vec::from_iter(names.map(|rest| between(rest, "", "\"")));
    assert!(names.contains(&"state.json"));
    for name in names {
        let is_listed = PAGE.contains(&format!("`{name}`")) || PAGE.contains(&format!("`{name}/`"));
        assert!(is_listed, "the page lacks `{name}`");
    }
}

#[test]
fn a_restart_carries_exactly_the_inherited_records() {
    // rustfmt may break a line before a method call.
    let inheritance =
        String::from_iter(source("commands/driver/inheritance.rs").split_whitespace());
    for record in declarations() {
        let is_carried = inheritance.contains(&format!("{}.in_folder", record.constant));
        let is_inherited = record.after_restart == "inherited";
        assert_eq!(is_carried, is_inherited, "{}", record.file);
    }
}
