//! Import circles, imports of everything, and replaced names.

use crate::circles::Imports;
use crate::product;
use crate::source::Source;

/// Old file names by module, which were replaced by standard terms.
const OLD_NAMES: [(&str, &[&str]); 9] = [
    (
        "weaviate",
        &[
            "sight",
            "trail",
            "found",
            "listing",
            "one_server",
            "erase",
            "meaning",
            "line",
            "lead",
        ],
    ),
    (
        "commands",
        &[
            "waking", "owed", "census", "kept", "remake", "proof", "degraded", "abreast", "seen",
            "account", "follow", "way", "draft", "part", "fit", "shape", "again", "lengths",
            "survey", "life", "saved", "whose",
        ],
    ),
    ("archive", &["draft", "strangers", "tiles"]),
    ("format", &["portrait"]),
    ("diff", &["found"]),
    ("job", &["law"]),
    ("cli", &["story"]),
    ("engine", &["pace"]),
    ("journal", &["story", "media", "suite", "kept"]),
];

fn circles(files: &[(String, String)]) -> Vec<String> {
    let sources: Vec<Source> = files
        .iter()
        .map(|(path, text)| Source::read(path, text))
        .collect();
    let circles = Imports::of(&sources).circles().into_iter();
    circles.map(|(_, circle)| circle.join(" -> ")).collect()
}

/// `use super::*` outside of tests hides the dependencies of a file.
fn imports_of_everything(files: &[(String, String)]) -> Vec<String> {
    let imports_all = |(path, text): &&(String, String)| {
        let names = Source::read(path, text).names();
        names.iter().any(|name| name.alias == "*")
    };
    let found = files.iter().filter(imports_all);
    found.map(|(path, _)| path.clone()).collect()
}

fn old_names(files: &[(String, String)]) -> Vec<String> {
    let is_old = |path: &&String| {
        let parts: Vec<&str> = path.trim_end_matches(".rs").split('/').collect();
        OLD_NAMES.iter().any(|(room, names)| {
            parts.contains(room) && parts.iter().any(|part| names.contains(part))
        })
    };
    let found = files.iter().map(|(path, _)| path).filter(is_old);
    found.cloned().collect()
}

#[test]
fn there_are_no_cycles_hidden_imports_or_old_names() {
    let files = product();
    assert_eq!(circles(&files), [""; 0], "import circles");
    assert_eq!(imports_of_everything(&files), [""; 0], "imports of `*`");
    assert_eq!(old_names(&files), [""; 0], "replaced names");
}

#[test]
fn each_rule_finds_its_violations() {
    let file = |path: &str, text: &str| vec![(path.to_owned(), text.to_owned())];
    let hidden = |text: &str| imports_of_everything(&file("engine/mod.rs", text)).len();
    assert_eq!(hidden("use super::*;"), 1);
    assert_eq!(hidden("use super::{a, b::*};"), 1);
    assert_eq!(hidden("#[cfg(test)] mod tests { use super::*; }"), 0);

    assert_eq!(old_names(&file("weaviate/read/trail.rs", "")).len(), 1);
    assert_eq!(old_names(&file("commands/proof/mod.rs", "")).len(), 1);
    assert_eq!(old_names(&file("weaviate/read/read_ahead.rs", "")).len(), 0);
}
