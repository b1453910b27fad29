//! One command runs every script for real servers, and reports only what has run as passed.

use std::path::PathBuf;
use std::process::Command;

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts")
}

/// The names of the files that start with `#!`, except the command and the scripts that only record replies.
fn checks() -> Vec<String> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder()).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let is_script = std::fs::read(entry.path()).is_ok_and(|it| it.starts_with(b"#!"));
        if is_script && name != "all.py" && !name.starts_with("record_") {
            names.push(name);
        }
    }
    names
}

#[test]
fn every_script_has_a_row_in_the_command_and_in_the_readme() {
    let command = std::fs::read_to_string(folder().join("all.py")).unwrap();
    let command = String::from_iter(command.split_whitespace());
    let readme = std::fs::read_to_string(folder().join("README.md")).unwrap();
    let mut names = checks();
    assert!(names.len() >= 32, "{names:?}");
    names.retain(|name| {
        !command.contains(&format!("Check(\"{name}\""))
            || !readme.contains(&format!("| `{name}` |"))
    });
    assert!(names.is_empty(), "these lack a row: {names:?}");
}

/// Runs `all.py` without a program and a server. Returns its exit code and the words of its output.
fn run_all(arguments: &str) -> (Option<i32>, Vec<String>) {
    let logs = tempfile::tempdir().unwrap();
    let output = Command::new("python3")
        .arg("-B")
        .arg(folder().join("all.py"))
        .args(["no-program", "no-server"])
        .args(arguments.split(' '))
        .env("TMPDIR", logs.path())
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let words = text.split_whitespace().map(String::from).collect();
    (output.status.code(), words)
}

#[test]
#[ignore = "thorough"]
fn a_check_that_lacks_something_is_not_passed() {
    let (code, words) = run_all("upgrade");
    assert_eq!(words, ["upgrade", "missing", "--older-server"]);
    assert_eq!(code, Some(1));
}

#[test]
#[ignore = "thorough"]
fn a_failed_check_does_not_stop_the_next_one() {
    let (code, words) = run_all("permissions upgrade");
    assert_eq!(words[..2], ["permissions", "failed"]);
    assert!(words.contains(&"upgrade".to_owned()), "{words:?}");
    assert_eq!(code, Some(1));
}
