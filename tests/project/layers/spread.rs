//! Limits the number of files over which the methods of one type are spread.
//!
//! A method needs no import, so files with an `impl` of the same type can call each other in a circle that `circles`
//! cannot see. Types are told apart by their names, and the implementation of a trait does not count.

use std::collections::{BTreeMap, BTreeSet};

use crate::layers::product;
use crate::layers::source::{Source, Token};

const MAX_FILES: usize = 10;
const MAX_METHODS: usize = 230;

/// The types that have more than [`MAX_FILES`] files. These numbers may only fall.
const WIDE_TYPES: [(&str, usize); 9] = [
    ("Target", 35),
    ("Client", 29),
    ("StatusContext", 23),
    ("Backup", 18),
    ("CommandContext", 17),
    ("CollectionCopy", 16),
    ("IndexCheck", 13),
    ("RestoreOperation", 11),
    ("TargetPlan", 11),
];

/// The files that have an `impl` of one type, and the number of its methods.
#[derive(Default)]
struct Spread {
    files: BTreeSet<String>,
    methods: usize,
}

fn spread_of_types(files: &[(String, String)]) -> BTreeMap<String, Spread> {
    let mut types: BTreeMap<String, Spread> = BTreeMap::new();
    for (path, text) in files {
        let source = Source::read(path, text);
        let tokens = source.tokens();
        for at in (0..tokens.len()).filter(|at| begins_impl_block(tokens, *at)) {
            let block = &tokens[at + 1..];
            if let Some(name) = implemented_type(block) {
                let spread = types.entry(name.to_owned()).or_default();
                spread.files.insert(path.clone());
                spread.methods += count_methods(block);
            }
        }
    }
    types
}

/// True for an `impl` that begins an item, and false for one in a signature.
fn begins_impl_block(tokens: &[Token], at: usize) -> bool {
    tokens[at].text == "impl"
        && (at == 0 || matches!(tokens[at - 1].text.as_str(), "{" | "}" | ";" | "]"))
}

/// The name of the type in the tokens after an `impl`; `None` if the block implements a trait.
fn implemented_type(block: &[Token]) -> Option<&str> {
    let mut name = None;
    let mut depth = 0;
    let mut previous = "";
    for token in block {
        match token.text.as_str() {
            "{" | "where" => break,
            "<" => depth += 1,
            ">" if previous != "-" => depth -= 1,
            "for" if depth == 0 => return None,
            word if depth == 0 => name = Some(word),
            _ => {}
        }
        previous = &token.text;
    }
    name
}

fn count_methods(block: &[Token]) -> usize {
    let mut methods = 0;
    let mut depth = 0;
    for pair in block.windows(2) {
        match pair[0].text.as_str() {
            "{" => depth += 1,
            "}" if depth == 1 => break,
            "}" => depth -= 1,
            // `fn(` is the type of a parameter.
            "fn" if depth == 1 && pair[1].text != "(" => methods += 1,
            _ => {}
        }
    }
    methods
}

/// One line for each type that is too wide or too large, and for each number in `wide_types` that is too high.
fn violations(files: &[(String, String)], wide_types: &[(&str, usize)]) -> Vec<String> {
    let types = spread_of_types(files);
    let mut found = Vec::new();
    for (name, spread) in &types {
        let listed = wide_types.iter().find(|(wide, _)| wide == name);
        let allowed = listed.map_or(MAX_FILES, |(_, count)| *count);
        let count = spread.files.len();
        if count > allowed {
            found.push(format!(
                "`{name}` has methods in {count} files, and may have them in {allowed}; give the new ones their own type"
            ));
        }
        if spread.methods > MAX_METHODS {
            found.push(format!(
                "`{name}` has {} methods, and may have {MAX_METHODS}; take a part out",
                spread.methods
            ));
        }
    }
    for (name, allowed) in wide_types {
        let count = types.get(*name).map_or(0, |it| it.files.len());
        if count < *allowed {
            found.push(format!(
                "`{name}` has methods in only {count} files; lower its number in `WIDE_TYPES`"
            ));
        }
    }
    found
}

#[test]
#[ignore = "thorough"]
fn no_type_spreads_over_more_files_or_has_too_many_methods() {
    let found = violations(&product(), &WIDE_TYPES);
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

fn files_with(count: usize, text: &str) -> Vec<(String, String)> {
    let file = |number| (format!("part{number}.rs"), text.to_owned());
    (0..count).map(file).collect()
}

#[test]
fn only_the_methods_of_a_type_itself_are_counted() {
    for (text, methods) in [
        ("impl A { fn a() {} pub async fn b(&self) {} }", Some(2)),
        (
            "impl A { fn a() {} } impl A { fn b() {} } fn c() {}",
            Some(2),
        ),
        (
            "impl<'a, F: Fn() -> u8> super::A<'a, F> { fn a() {} }",
            Some(1),
        ),
        (
            "impl<T> A<T> where T: Send { fn a(b: fn()) { fn c() {} } }",
            Some(1),
        ),
        ("impl From<A> for A { fn from() {} }", None),
        ("fn a(b: impl A) -> impl A {}", None),
        ("#[cfg(test)] impl A { fn a() {} }", None),
    ] {
        let types = spread_of_types(&files_with(1, text));
        assert_eq!(types.get("A").map(|it| it.methods), methods, "{text}");
    }
}

#[test]
fn a_type_may_have_ten_files_or_exactly_its_listed_number() {
    let faults = |count, listed: &[_]| violations(&files_with(count, "impl A {}"), listed).len();
    assert_eq!(faults(10, &[]), 0);
    assert_eq!(faults(11, &[]), 1);
    assert_eq!(faults(12, &[("A", 12)]), 0);
    assert_eq!(faults(13, &[("A", 12)]), 1);
    assert_eq!(faults(11, &[("A", 12)]), 1);
}

#[test]
fn the_methods_of_all_files_count_towards_one_limit() {
    let half = format!("impl A {{ {} }}", "fn a() {} ".repeat(MAX_METHODS / 2));
    let mut files = files_with(2, &half);
    assert_eq!(violations(&files, &[]), [""; 0]);
    files.extend(files_with(1, "impl A { fn b() {} }"));
    assert_eq!(violations(&files, &[]).len(), 1);
}
