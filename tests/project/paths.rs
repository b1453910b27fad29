//! The repository can be cloned on a file system that ignores case, as a Mac's does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::docs::pages::root;

/// The files that git tracks. `None` if git is missing, or this copy of the sources is no repository.
fn tracked_files() -> Option<Vec<PathBuf>> {
    let mut git = Command::new("git");
    git.args(["ls-files", "-z"]).current_dir(root());
    let listed = String::from_utf8(git.output().ok()?.stdout).unwrap();
    let files = Vec::from_iter(listed.split_terminator('\0').map(PathBuf::from));
    (!files.is_empty()).then_some(files)
}

/// The files on the disk, except those of git and of the build.
fn present_files() -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root().join(&folder)).unwrap() {
            let entry = entry.unwrap();
            let path = folder.join(entry.file_name());
            if !entry.file_type().unwrap().is_dir() {
                files.push(path);
            } else if path != Path::new("target") && path != Path::new(".git") {
                folders.push(path);
            }
        }
    }
    files
}

/// The groups of these files, and of their folders, whose paths differ only in case.
fn collisions(files: &[PathBuf]) -> Vec<BTreeSet<&Path>> {
    let mut spellings: BTreeMap<String, BTreeSet<&Path>> = BTreeMap::new();
    for path in files.iter().flat_map(|file| file.ancestors()) {
        let folded = path.to_string_lossy().to_lowercase();
        spellings.entry(folded).or_default().insert(path);
    }
    spellings.into_values().filter(|it| it.len() > 1).collect()
}

#[test]
fn no_two_tracked_paths_differ_only_in_case() {
    let files = tracked_files().unwrap_or_else(present_files);
    assert!(files.contains(&PathBuf::from("src/lib.rs")), "{files:?}");
    let found = collisions(&files);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_and_folders_that_differ_only_in_case_collide() {
    let files = ["a/T1", "a/t1", "a/t2", "Big/x", "big/y"].map(PathBuf::from);
    let pair = |paths: [&'static str; 2]| BTreeSet::from(paths.map(Path::new));
    assert_eq!(
        collisions(&files),
        [pair(["a/T1", "a/t1"]), pair(["Big", "big"])]
    );
}
