//! Checks that the files in `deploy` use commands and flags that exist.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use elysiactl::testing::cli::{self, CommandLine, Environment, Refusal};

use crate::docs::pages;

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found)
        } else {
            found.push(path)
        }
    }
}

/// The path and the text of every file, without comments and with joined lines.
fn all() -> Vec<(String, String)> {
    let root = pages::root();
    let mut paths = Vec::new();
    files(&root.join("deploy"), &mut paths);
    paths.retain(|path| path.extension().is_none_or(|ending| ending != "rs"));
    paths.sort();
    let read = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).unwrap().replace("\\\n", " ");
        let lines = text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'));
        let name = path.strip_prefix(root).unwrap().display().to_string();
        (name, lines.collect::<Vec<_>>().join("\n"))
    };
    paths.iter().map(read).collect()
}

/// The arguments in a line that runs the program; in YAML, the list of arguments. A variable stands for some text.
fn arguments(line: &str) -> Option<Vec<String>> {
    if let Some(list) = line.trim().strip_prefix("args: ") {
        let list = list.replace("$(JOB_COMPLETION_INDEX)", "0");
        return Some(serde_json::from_str(&list.replace("$(RUN_ID)", "id")).unwrap());
    }
    let words: Vec<String> = line
        .split_whitespace()
        .map(|word| word.replace(['"', '\''], "").replace('$', "x"))
        .collect();
    let is_program = |word: &String| {
        let name = word.rsplit(['/', '=', '(']).next().unwrap();
        name == "elysiactl" || word == "xprogram"
    };
    let at = words.iter().position(is_program)?;
    let is_argument = |word: &&String| !["&", "&&", "|", "||", ">", "2>"].contains(&word.as_str());
    let words = words[at + 1..].iter().take_while(is_argument);
    let words: Vec<String> = words
        .map(|word| word.trim_end_matches([';', ')']).to_owned())
        .collect();
    // The name of the program in another role, such as that of an image, has no command behind it.
    let command = cli::command();
    let is_command = |word: &String| word == "--version" || command.find_subcommand(word).is_some();
    words.first().is_some_and(is_command).then_some(words)
}

#[test]
fn every_command_line_in_deploy_is_valid() {
    let mut files = BTreeSet::new();
    for (path, text) in all() {
        for line in text.lines() {
            let Some(words) = arguments(line) else {
                continue;
            };
            let line = ["elysiactl".to_owned()].into_iter().chain(words);
            let line: Vec<OsString> = line.map(OsString::from).collect();
            // The profile completes these; `recipes` runs them with it.
            if path.ends_with("backup.service") || path.contains("/base/") {
                files.insert(path.clone());
                continue;
            }
            match CommandLine::parse(line.clone(), &Environment::default()) {
                Err(Refusal::Usage(error)) => panic!("{path}: {line:?}: {error}"),
                _ => files.insert(path.clone()),
            };
        }
    }
    for folder in ["systemd", "kubernetes", "slurm", "release"] {
        let start = format!("deploy/{folder}");
        assert!(
            files.iter().any(|path| path.starts_with(&start)),
            "{folder}: {files:?}"
        );
    }
}

#[test]
fn every_variable_in_deploy_sets_a_flag() {
    let mut command = cli::command();
    command.build();
    let mut flags = BTreeSet::new();
    let mut open = vec![&command];
    while let Some(command) = open.pop() {
        let names = command.get_arguments().filter_map(clap::Arg::get_long);
        flags.extend(names.map(|name| name.replace('-', "_").to_uppercase()));
        open.extend(command.get_subcommands());
    }
    let mut count = 0;
    for (path, text) in all() {
        for (at, prefix) in text.match_indices("ELYSIACTL_") {
            let rest = &text[at + prefix.len()..];
            let end = rest.find(|letter: char| !letter.is_ascii_uppercase() && letter != '_');
            let name = &rest[..end.unwrap_or(rest.len())];
            // The commit is for the build.
            assert!(
                name == "COMMIT" || flags.contains(name),
                "{path}: ELYSIACTL_{name}"
            );
            count += 1;
        }
    }
    assert!(count > 5, "{count} variables");
}

#[test]
fn every_kubernetes_container_reports_its_last_lines_after_a_failure() {
    let mut containers = 0;
    for (path, text) in all() {
        if path.starts_with("deploy/kubernetes/") {
            let images = text.matches(" image: ").count();
            let policy = "terminationMessagePolicy: FallbackToLogsOnError";
            assert_eq!(text.matches(policy).count(), images, "{path}");
            containers += images;
        }
    }
    assert!(containers >= 4, "{containers} containers");
}
