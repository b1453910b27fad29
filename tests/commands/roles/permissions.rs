//! A permission allows at the target what it has allowed at the source, or is left out.

use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{
    BACKUP, NEW, OLD, RESTORES, add_reader, assert_diffs_exit, edit_runs, get, run_files, server,
    source, target, target_flags,
};

const ID: &str = "00000000-0000-4000-8000-000000000001";

/// Patterns with the same meaning, as an older and a newer server spell them.
const PATTERNS: [(&str, &str); 8] = [
    ("Doc.*", "Doc..*"),
    ("Two..*", "Two...*"),
    ("A.*b.*", "A..*b..*"),
    ("Glob*", "Glob*"),
    ("Dot.x", "Dot.x"),
    (r"Escaped\.*", r"Escaped\.*"),
    (r"Slash\\.*", r"Slash\\..*"),
    ("Plain", "Plain"),
];

/// The sorted values that the permissions of the role `shop` have for this member of their scope.
fn scopes(world: &World, member: &str) -> Vec<String> {
    let role = get(world, "authz/roles/shop");
    let permissions = role["permissions"].as_array().unwrap().iter();
    let text = |it: &Value| it["data"][member].as_str().unwrap().to_owned();
    let mut found: Vec<String> = permissions.map(text).collect();
    found.sort();
    found
}

/// A backed-up server whose role `shop` may read the data of each scope.
fn saved(version: &str, scopes: &[Value]) -> World {
    let world = source(version);
    add_reader(&world, "shop", scopes);
    world.run(BACKUP).succeeds();
    world
}

/// A backed-up older server whose role `shop` may read these objects of `Doc`, and all of `Other`.
fn with_object(object: &str) -> World {
    let limited = json!({"collection": "Doc", "object": object});
    saved(OLD, &[limited, json!({"collection": "Other"})])
}

fn patterns_of(version: &str) -> Vec<&'static str> {
    let spell = |(old, new)| if version == NEW { new } else { old };
    let mut patterns = PATTERNS.map(spell).to_vec();
    patterns.sort_unstable();
    patterns
}

fn with_patterns(version: &str) -> World {
    let scope = |it: &&str| json!({"collection": it, "tenant": it});
    saved(
        version,
        &Vec::from_iter(patterns_of(version).iter().map(scope)),
    )
}

#[test]
fn a_permission_on_one_object_is_left_out_by_every_restore_and_its_repetition() {
    let source = with_object(ID);
    for restore in RESTORES {
        let target = target(NEW, &source);
        for _ in 0..2 {
            let ended = target.run(restore).exits(Exit::Incomplete);
            ended.assert_has_words("would apply it to every object");
            assert_eq!(scopes(&target, "collection"), ["Other"]);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_copy_leaves_a_permission_on_one_object_out_only_where_it_would_widen() {
    let source = with_object(ID);
    for (version, exit, diff, objects) in [
        ("1.38.15", Exit::Done, Exit::Done, &["*", ID][..]),
        ("1.38.16", Exit::Incomplete, Exit::Difference, &["*"]),
        ("1.39.5", Exit::Done, Exit::Done, &["*", ID]),
        ("1.39.6", Exit::Incomplete, Exit::Difference, &["*"]),
    ] {
        let target = target(version, &source);
        add_reader(&target, "shop", &[]);
        source
            .run(&format!("col copy Doc Doc {}", target_flags(&target)))
            .exits(exit);
        assert_eq!(scopes(&target, "object"), objects);
        assert_diffs_exit(&source, &target, diff);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_restore_that_has_left_a_permission_out_is_incomplete() {
    let source = with_object(ID);
    let target = target(NEW, &source);
    target.run_killed(RESTORES[1], 1, ("POST", "/v1/authz/roles"), Moment::After);
    let job = target.unfinished().unwrap();
    target
        .run(&format!("jobs resume {job}"))
        .exits(Exit::Incomplete);
    assert_eq!(scopes(&target, "collection"), ["Other"]);
}

#[test]
fn a_pattern_for_all_objects_is_no_limit() {
    for object in ["*", ".*"] {
        let source = with_object(object);
        let target = target(NEW, &source);
        for _ in 0..2 {
            target.run(RESTORES[0]).succeeds();
        }
        assert_eq!(scopes(&target, "collection"), ["Doc", "Other"]);
        assert_diffs_exit(&source, &target, Exit::Done);
    }
}

#[test]
fn patterns_keep_their_meaning_in_both_directions() {
    for (from, to) in [(OLD, NEW), (NEW, OLD)] {
        let source = with_patterns(from);
        let target = target(to, &source);
        for _ in 0..2 {
            target.run(RESTORES[1]).succeeds();
        }
        assert_eq!(scopes(&target, "collection"), patterns_of(to));
        assert_eq!(scopes(&target, "tenant"), patterns_of(to));
        assert_diffs_exit(&source, &target, Exit::Done);
    }
}

#[test]
#[ignore = "thorough"]
fn a_copy_spells_patterns_as_its_target_does() {
    let source = saved(OLD, &[json!({"collection": "Doc.*"})]);
    for (version, pattern) in [
        (OLD, "Doc.*"),
        ("1.40.8", "Doc.*"),
        ("1.40.9", "Doc..*"),
        ("1.41.0", "Doc.*"),
        ("1.41.1", "Doc..*"),
    ] {
        let target = server(version);
        source
            .run(&format!("col copy Doc Doc {}", target_flags(&target)))
            .succeeds();
        assert_eq!(scopes(&target, "collection"), [pattern]);
    }
}

#[test]
fn the_archives_of_an_earlier_backup_tell_what_its_patterns_mean() {
    for from in [OLD, NEW] {
        let source = with_patterns(from);
        let forget =
            |file: &mut Value| drop(file.as_object_mut().unwrap().remove("keeps_dot_star"));
        edit_runs(&source, |_| {}, forget);
        for to in [OLD, NEW] {
            let target = target(to, &source);
            target.run(RESTORES[2]).succeeds();
            assert_eq!(scopes(&target, "collection"), patterns_of(to));
        }
    }
}

#[test]
fn a_diff_tells_patterns_apart_that_only_look_alike() {
    let scope = [json!({"collection": "Doc..*"})];
    let old = saved("1.40.8", &scope);
    let new = target(NEW, &old);
    add_reader(&new, "shop", &scope);
    new.run("col restore --from n --all")
        .exits(Exit::Incomplete);
    assert_diffs_exit(&old, &new, Exit::Difference);
}

#[test]
fn a_pattern_follows_only_a_renamed_collection_that_it_matches() {
    for (version, pattern, expected) in [
        (OLD, "Doc.*", &["Doc..*"][..]),
        (OLD, "Do.*", &["Do..*", "Next"]),
        (NEW, "Do..*", &["Do..*", "Next"]),
    ] {
        let source = saved(version, &[json!({"collection": pattern})]);
        let target = target(NEW, &source);
        target
            .run("col restore --from n latest --name Next --with-access")
            .succeeds();
        assert_eq!(scopes(&target, "collection"), expected);
    }
}

#[test]
fn a_backup_without_expiry_or_ambiguous_pattern_keeps_the_first_format() {
    let source = saved(NEW, &[json!({"collection": "Doc*"})]);
    let (_, mut file) = run_files(&source, "access.json").remove(0);
    file.as_object_mut().unwrap().remove("access");
    assert_eq!(file, json!({"version": 1}));
}
