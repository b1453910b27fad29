//! The keys of the notes in a job's `state.json` stay as the releases have written them.
//!
//! The declarations are private, so they are read from the sources as text.

use std::collections::BTreeSet;

use crate::layers::product;
use crate::released::lists::list;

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
    let listed = BTreeSet::from_iter(listed.iter().map(String::as_str));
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
