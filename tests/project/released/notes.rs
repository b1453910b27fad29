//! The keys of the notes in a job's `state.json` stay as the releases have written them, and recorded jobs have them.
//!
//! The declarations are private, so they are read from the sources as text.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::layers::product;
use crate::released::lists::list;
use crate::released::{entries, released};

const OWNER: &str = include_str!("../../../src/journal/note_names.rs");

/// A constant of `NoteName`, and the key that it stands for.
struct Declaration {
    constant: &'static str,
    key: &'static str,
}

fn declarations() -> Vec<Declaration> {
    let read = |text: &'static str| Declaration {
        constant: text.split(':').next().unwrap(),
        key: text.split('"').nth(1).unwrap(),
    };
    OWNER.split("pub const ").skip(1).map(read).collect()
}

#[test]
fn the_keys_of_notes_are_the_listed_ones() {
    let listed = list("notes.txt");
    let listed = BTreeSet::from_iter(listed.iter().map(|line| line.split(" | ").next().unwrap()));
    let today = BTreeSet::from_iter(declarations().iter().map(|it| it.key));
    let lost = Vec::from_iter(listed.difference(&today));
    assert!(lost.is_empty(), "older jobs would lose {lost:?}");
    let new = Vec::from_iter(today.difference(&listed));
    assert!(new.is_empty(), "add {new:?} to notes.txt");
}

/// Otherwise two constants could swap their keys, or share one.
#[test]
fn the_name_of_a_note_spells_its_key() {
    for Declaration { constant, key } in declarations() {
        assert_eq!(constant.to_lowercase().replace('_', " "), key);
    }
}

#[test]
fn each_key_has_exactly_one_note() {
    let files = product();
    let mut used = Vec::new();
    for (_, text) in &files {
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let uses = code.split("NoteName::").skip(1);
        used.extend(uses.map(|rest| rest.split([')', ',']).next().unwrap()));
    }
    for Declaration { constant, key } in declarations() {
        let count = used.iter().filter(|it| **it == constant).count();
        assert_eq!(count, 1, "the notes with the key `{key}`");
    }
}

/// Adds the keys of the notes of all jobs below `path`, also of those at a checkpoint. The numbers of collections and the
/// hashes of tenants are left out.
fn add_recorded_keys(path: &Path, keys: &mut BTreeSet<String>) {
    if path.is_dir() {
        for entry in entries(path) {
            add_recorded_keys(&entry, keys);
        }
    } else if path.ends_with("state.json") || path.to_string_lossy().contains("/files/shared/") {
        let bytes = std::fs::read(path).unwrap();
        for rest in String::from_utf8_lossy(&bytes).split("\"extra\":").skip(1) {
            let mut values = serde_json::Deserializer::from_str(rest).into_iter();
            let notes: BTreeMap<String, String> = values.next().unwrap().unwrap();
            for key in notes.keys() {
                let is_word = |it: &&str| it.chars().all(char::is_alphabetic);
                keys.insert(Vec::from_iter(key.split(' ').filter(is_word)).join(" "));
            }
        }
    }
}

#[test]
fn each_note_is_in_a_recorded_job_or_the_list_says_why_not() {
    let mut recorded = BTreeSet::new();
    add_recorded_keys(&released(""), &mut recorded);
    let listed = list("notes.txt").into_iter();
    let expected = BTreeSet::from_iter(listed.filter(|line| !line.contains(" | ")));
    let wrong = Vec::from_iter(recorded.symmetric_difference(&expected));
    assert!(wrong.is_empty(), "notes.txt is wrong about {wrong:?}");
}
