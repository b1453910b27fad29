//! Compares output after replacing the parts that differ from run to run.

use super::{Ended, Exit, World};

/// Replaces the address by URL, the state folder by STATE, the folder by DIR, and job ids by JOB. Removes the time in
/// front of an error.
pub fn named(world: &World, text: &str) -> String {
    let flag = format!("--state-dir {}", world.state_dir().display());
    let mut text = text
        .replace(&flag, "--state-dir STATE")
        .replace(&world.sandbox.url(), "URL")
        .replace(&world.path().display().to_string(), "DIR");
    for job in world.jobs() {
        text = text.replace(job.job.as_str(), "JOB");
    }
    let lines = text.split_inclusive('\n');
    let lines = lines.map(|line| match line.split_once("Z error: ") {
        Some((time, _)) if !time.contains(' ') => &line[time.len() + 2..],
        _ => line,
    });
    lines.collect()
}

/// Requires that the command fails with this exit code and error text, prints nothing, and changes nothing on the
/// server.
#[track_caller]
pub fn fails(world: &World, words: &str, code: Exit, expected: &str) -> Ended {
    let before = world.writes();
    let ended = world.run(words).exits(code);
    assert_eq!(named(world, &ended.stderr), expected, "`{words}`");
    assert_eq!(ended.stdout, "", "`{words}`");
    assert_eq!(world.writes(), before, "`{words}` changed something");
    ended
}

/// Like `fails`, but compares only the end of the error text.
#[track_caller]
pub fn fails_at_last(world: &World, words: &str, code: Exit, expected: &str) -> Ended {
    let ended = world.run(words).exits(code);
    let text = named(world, &ended.stderr);
    let error = text.find("error: ").map_or("", |at| &text[at..]);
    assert_eq!(error, expected, "`{words}`: {text}");
    ended
}

/// True if the text matches the pattern, in which `*` stands for any characters except spaces.
pub fn is_like(text: &str, pattern: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else {
        return text == pattern;
    };
    let Some(rest) = text.strip_prefix(before) else {
        return false;
    };
    let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
    (1..=end).any(|at| rest.is_char_boundary(at) && is_like(&rest[at..], after))
}
