//! The architecture rules: modules import only from lower layers and never in cycles. sled, clap, indicatif and backoff
//! are each used in one module only. Only `cli` prints. No type spreads over more files.
//!
//! The sources are read as text, without comments, literals and test modules.

mod circles;
mod shape;
mod source;
mod spread;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use source::{Source, Token};

/// The modules with their layers, from the table in `ARCHITECTURE.md`.
static LAYERS: LazyLock<BTreeMap<&str, u8>> = LazyLock::new(|| {
    let mut layers = BTreeMap::new();
    for line in include_str!("../../../ARCHITECTURE.md").lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        if let ["", layer, modules, ..] = cells[..]
            && let Ok(layer) = layer.parse()
        {
            layers.extend(
                modules
                    .split(", ")
                    .map(|name| (name.trim_matches('`'), layer)),
            );
        }
    }
    layers
});

/// The exception within one layer: an invalid name is an error.
const SIDEWAYS: (&str, &str) = ("model", "error");

/// Crates, each with the only place where it may be used.
const AT_HOME: [(&str, &str); 5] = [
    ("sled", "journal/store/sled_store.rs"),
    ("clap", "cli/"),
    ("indicatif", "cli/"),
    ("backoff", "retry/mod.rs"),
    ("prometheus_client", "cli/listeners/metrics/"),
];

const PRINTS: [&str; 5] = ["println", "eprintln", "print", "eprint", "dbg"];

/// The violations in one file, one line each; `path` is relative to `src`.
fn violations(path: &str, text: &str) -> Vec<String> {
    let source = Source::read(path, text);
    let mut found = Vec::new();
    for (line, module) in source.top_modules() {
        if let Some(why) = climbs(source.top_module(), &module) {
            found.push(format!("src/{path}:{line}: {why}"));
        }
    }
    for (at, Token { text, line }) in source.tokens().iter().enumerate() {
        if let Some((name, home)) = AT_HOME.iter().find(|(name, _)| name == text)
            && !path.starts_with(home)
            && !source.is_member(at)
        {
            found.push(format!(
                "src/{path}:{line}: {name} is named outside of {home}"
            ));
        }
        let is_print = PRINTS.contains(&text.as_str()) && source.is_macro(at);
        if is_print && !path.starts_with("cli/") && path != "main.rs" {
            found.push(format!("src/{path}:{line}: {text}! outside of cli"));
        }
        if text == "unsafe" {
            found.push(format!("src/{path}:{line}: unsafe"));
        }
    }
    found
}

fn climbs(from: &str, to: &str) -> Option<String> {
    if from == "lib" || (from, to) == ("main", "run") || from == to || (from, to) == SIDEWAYS {
        return None;
    }
    match (LAYERS.get(from), LAYERS.get(to)) {
        (None, _) => Some(format!("{from} is in no layer")),
        (_, None) => Some(format!("{to} is in no layer")),
        (Some(here), Some(there)) if here > there => None,
        _ => Some(format!("{from} imports {to}")),
    }
}

fn rust_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            rust_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Path and text of every Rust file in a folder of the repository; the paths are relative to it.
fn read_all(folder: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files = Vec::new();
    rust_files(&root, &mut files);
    assert!(files.len() > 50, "the files of {folder} are missing");
    files.sort();
    let read = |file: &PathBuf| {
        let path = file.strip_prefix(&root).unwrap().to_str().unwrap();
        (path.to_owned(), std::fs::read_to_string(file).unwrap())
    };
    files.iter().map(read).collect()
}

/// The files of the program, without test-only files.
pub fn product() -> Vec<(String, String)> {
    let mut files = read_all("src");
    let tests = source::test_modules(&files);
    files.retain(|(path, _)| !tests.iter().any(|module| path.starts_with(module)));
    files
}

#[test]
#[ignore = "thorough"]
fn imports_only_go_to_lower_layers_and_crates_stay_in_their_module() {
    let files = product();
    let found = files.iter().flat_map(|(path, text)| violations(path, text));
    let found: Vec<String> = found.collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

#[test]
fn a_module_with_children_is_a_folder_with_mod_rs() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    rust_files(&root, &mut files);
    files.retain(|file| file.with_extension("").is_dir());
    assert_eq!(files, Vec::<PathBuf>::new());
}

#[test]
fn every_import_from_a_higher_layer_is_found() {
    for (path, text) in [
        ("job/law.rs", "use crate::engine::Stop;"),
        ("job/law.rs", "use crate::{error::Error, engine::Stop};"),
        (
            "job/law.rs",
            "use crate::{\n  error::{Error, Kind},\n  engine::{self, Stop},\n};",
        ),
        ("job/law.rs", "use super::super::engine;"),
        ("job/law.rs", "use super::{lane::Lane, super::engine};"),
        ("job/law.rs", "use super::super::{error, engine};"),
        ("retry.rs", "use super::engine::Stop;"),
        ("retry.rs", "mod inner { use super::super::engine::Stop; }"),
        (
            "retry.rs",
            "fn wait() { let _ = crate::engine::Stop::new; }",
        ),
        ("retry.rs", "pub(in crate::engine) fn wait() {}"),
        ("retry.rs", "use crate::*;"),
        ("weaviate/client.rs", "use crate::format::Codec;"),
        ("archive/open.rs", "use crate::engine::Facts;"),
        ("engine/mod.rs", "use crate::archive::Archive;"),
        ("sandbox/server.rs", "use crate::commands::backup;"),
        ("pipe.rs", "use crate::event::Event;"),
        ("error.rs", "use crate::model::Key;"),
        ("job/mod.rs", "pub use crate::engine::Stop;"),
        ("live/mod.rs", "use crate::receiver::Receiver;"),
        ("receiver/mod.rs", "use crate::commands::request::Request;"),
        ("attic.rs", "use crate::model::Key;"),
        ("commands/backup.rs", "use crate::attic::Key;"),
        (
            "main.rs",
            "use elysiactl::commands::attic; use elysiactl::attic;",
        ),
    ] {
        assert_eq!(violations(path, text).len(), 1, "{path}: {text}");
    }
}

#[test]
fn allowed_imports_pass() {
    for (path, text) in [
        ("engine/mod.rs", "use crate::{error::Error, job::Job};"),
        (
            "engine/worker.rs",
            "use super::lanes::Shared; use super::stop;",
        ),
        ("engine/worker.rs", "use super::super::job::Job;"),
        ("engine/worker.rs", "use crate::engine::stop;"),
        ("commands/demo.rs", "use crate::sandbox::Sandbox;"),
        ("model.rs", "use crate::error::Error;"),
        ("main.rs", "fn main() { elysiactl::run() }"),
        ("lib.rs", "pub mod engine; pub use crate::engine::Stop;"),
        (
            "retry.rs",
            "// crate::engine\n/* use crate::engine; /* and */ */",
        ),
        (
            "retry.rs",
            r##"const A: &str = "use crate::engine;"; const B: &str = r#"crate::engine""#; const C: char = '"';"##,
        ),
        (
            "retry.rs",
            "#[cfg(test)]\nmod tests {\n  use crate::engine::Stop;\n}\nfn after<'a>() {}",
        ),
    ] {
        assert_eq!(violations(path, text), [""; 0], "{path}: {text}");
    }
    let behind = "#[cfg(test)] mod tests { fn a() { let _ = '}'; } }\nuse crate::engine::Stop;";
    assert_eq!(
        violations("retry.rs", behind).len(),
        1,
        "what follows a test module"
    );
}

#[test]
fn misplaced_crates_prints_and_unsafe_are_found() {
    for (path, text) in [
        ("engine/mod.rs", "use sled::Db;"),
        ("journal/mod.rs", "fn open(db: sled::Db) {}"),
        ("commands/mod.rs", "#[derive(clap::Args)] struct A;"),
        ("commands/mod.rs", "use indicatif::ProgressBar;"),
        ("engine/mod.rs", "use backoff::backoff::Backoff;"),
        ("engine/mod.rs", "fn tell() { eprintln!(\"x\") }"),
        ("engine/mod.rs", "fn tell() { unsafe { x() } }"),
    ] {
        assert!(!violations(path, text).is_empty(), "{path}: {text}");
    }
    for (path, text) in [
        ("journal/store/sled_store.rs", "use sled::Db;"),
        (
            "cli/args.rs",
            "#[derive(clap::Args)] struct A; fn a() { println!() }",
        ),
        ("main.rs", "fn main() { eprintln!() }"),
        ("retry/mod.rs", "use backoff::backoff::Backoff;"),
        (
            "weaviate/sink.rs",
            "fn write() { writeln!(out); self.clap(); print(); }",
        ),
    ] {
        assert_eq!(violations(path, text), [""; 0], "{path}: {text}");
    }
}
