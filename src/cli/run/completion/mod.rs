//! Answers a shell that asks how a word may continue: with commands and flags, and with the names of collections, jobs
//! and archives.
//!
//! The script of `elysiactl completions` starts this program with the variable [`VARIABLE`]. The user waits for the
//! answer, so slow sources are left out. Whatever fails adds nothing and prints nothing.

mod values;

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};

use clap_complete::env::Shells;

use crate::cli::flags::pages::VARIABLE;
use crate::cli::flags::{self, Environment};
use crate::cli::output::{Out, Paint};

/// Prints the completions if a shell's completion script has started the program. Returns true in that case.
pub(in crate::cli) fn print_completions_if_requested(
    words: &[OsString],
    environment: &Environment,
) -> bool {
    let Some(shell) = environment.get(VARIABLE) else {
        return false;
    };
    set_hook(Box::new(|_| {}));
    let answered = catch_unwind(AssertUnwindSafe(|| complete(shell, words, environment)));
    if let Ok(Some(text)) = answered {
        Out::stdout(Paint::OFF).text(&text);
    }
    true
}

fn complete(shell: &str, words: &[OsString], environment: &Environment) -> Option<String> {
    let shells = Shells::builtins();
    let shell = shells.completer(shell)?;
    // The typed line, with the name of the program, follows after `--`.
    let line = words.iter().position(|word| word == "--")? + 1;
    let line = words[line..].to_vec();
    if line.is_empty() {
        return None;
    }
    let mut command = values::add_value_completions(flags::command(), &line, environment);
    let folder = std::env::current_dir().ok();
    let mut text = Vec::new();
    shell
        .write_complete(&mut command, line, folder.as_deref(), &mut text)
        .ok()?;
    String::from_utf8(text).ok()
}
