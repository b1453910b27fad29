//! Archives of version 2.0 through the real program: differentials and their bases, and encryption.
#![allow(
    clippy::print_stdout,
    reason = "the number of cases in a sweep is its result"
)]

mod differential;
mod encryption;
mod histories;
mod keys;
mod kills;
mod other_programs;
mod repairs;

use std::path::{Path, PathBuf};

use elysiactl::sandbox::{Dumped, Object, Store};
use serde_json::Value;
use support::program::{Ended, Exit, World};

const ARTICLE: &str = "Article";

/// A differential backup of `Article` into `b`.
const NIGHT: &str = "col backup Article -o b --differential";

fn is_whole_run() -> bool {
    std::env::var_os("ELYSIACTL_TEST_WHOLE").is_some()
}

/// Writes an object again with another title; its update time moves by `later` milliseconds.
fn rewrite(store: &Store, old: &Dumped, title: &str, later: i64) {
    let mut object: Object = (*store.object(ARTICLE, &old.tenant, old.id).unwrap()).clone();
    let mut properties: Value = serde_json::from_str(&object.properties).unwrap();
    properties["title"] = title.into();
    object.properties = properties.to_string().into();
    object.updated += later;
    store.put(ARTICLE, &old.tenant, old.id, Some(object));
}

/// Updates three objects, deletes two and adds four.
fn change(store: &Store, seed: u64) {
    let mut all = store.dump(ARTICLE);
    fastrand::Rng::with_seed(seed).shuffle(&mut all);
    for old in &all[..3] {
        rewrite(store, old, &format!("changed {seed}"), 7);
    }
    for old in &all[3..5] {
        store.put(ARTICLE, &old.tenant, old.id, None);
    }
    store.fill(ARTICLE, 4, 4, 100 + seed);
}

/// The line of this type in the JSON output.
#[track_caller]
fn line(ended: &Ended, of_type: &str) -> Value {
    let found = ended.json().into_iter().find(|it| it["type"] == of_type);
    found.unwrap_or_else(|| panic!("no `{of_type}` in {ended:#?}"))
}

/// The archives in `b`, oldest first.
fn listed(world: &World) -> Vec<Value> {
    let mut lines = world.run("backups ls --from b --json").succeeds().json();
    lines.retain(|it| it["type"] == "backup");
    lines
}

fn digest(world: &World, archive: &Path, flags: &str) -> Value {
    let ended = world.run(&format!("col verify {} --json {flags}", archive.display()));
    line(&ended.succeeds(), "verification")["digest"].clone()
}

/// What an empty server holds after a restore of the archive.
#[track_caller]
fn restored(world: &World, archive: &Path, flags: &str) -> Vec<Dumped> {
    let other = World::new(Default::default());
    let archive = world.path().join(archive);
    let flags = flags.replace("{}", &world.at(""));
    let ended = other.run(&format!("col restore {} {flags}", archive.display()));
    let lacks_tenants = ended
        .stderr
        .contains("inactive or offloaded tenants are not in the archive");
    ended.exits(if lacks_tenants {
        Exit::Incomplete
    } else {
        Exit::Done
    });
    other.store().dump(ARTICLE)
}

/// Writes `NAME.key` and `NAME.pub`.
fn new_key(world: &World, name: &str) {
    let public = world.run(&format!("key new {name}.key")).succeeds().stdout;
    std::fs::write(world.at(&format!("{name}.pub")), public).unwrap();
}

/// All files below a folder, also hidden ones.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).into_iter().flatten();
    let of_path = |path: PathBuf| {
        if path.is_dir() {
            files_below(&path)
        } else {
            vec![path]
        }
    };
    let mut files: Vec<PathBuf> = paths.flat_map(|it| of_path(it.unwrap().path())).collect();
    files.sort();
    files
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap().to_string_lossy().into_owned()
}

fn flip(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[at] ^= 1;
    std::fs::write(file, bytes).unwrap();
}
