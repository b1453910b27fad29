//! Completion scripts and manual pages, generated from the flags.

use std::path::Path;

use clap_complete::Shell;
use clap_complete::env::Shells;

use crate::error::{Error, IoContext, Kind, Result};

/// The variable with which a completion script starts the program. Its value is the name of the shell.
pub const VARIABLE: &str = "_ELYSIACTL_COMPLETE";

/// The completion script of `shell`. It asks the program, so it also offers the names of collections, jobs and archives.
pub fn completions(shell: Shell) -> Result<Vec<u8>> {
    let mut script = Vec::new();
    let name = "elysiactl";
    let doing = || "cannot write the completion script".to_owned();
    let shells = Shells::builtins();
    if let Some(writer) = shells.completer(&shell.to_string()) {
        let written = writer.write_registration(VARIABLE, name, name, name, &mut script);
        written.doing(doing)?;
    }
    if shell == Shell::Zsh {
        // A file in $fpath is run at the first completion, and must answer it.
        script.extend(ZSH_AUTOLOAD_SNIPPET.as_bytes());
    }
    Ok(script)
}

const ZSH_AUTOLOAD_SNIPPET: &str = r#"[[ "$funcstack[1]" = _elysiactl ]] && _clap_dynamic_completer_elysiactl "$@"
"#;

/// The manual page of a command, such as `["col", "backup"]`, or of the program if `path` is empty.
pub fn manual(path: &[String]) -> Result<Vec<u8>> {
    let mut command = with_manual_page_name(super::command(), "elysiactl");
    for name in path {
        let below = command.find_subcommand(name).cloned().ok_or_else(|| {
            Error::new(Kind::Usage, format!("unknown command `{}`", path.join(" ")))
                .with_hint("run `elysiactl --help` for a list of commands")
        })?;
        let full = format!("{}-{}", command.get_name(), below.get_name());
        command = with_manual_page_name(below, &full);
    }
    render_manual_page(command)
}

/// Writes the manual pages of all commands into `folder`, which is created. Returns their number.
pub fn write_manuals(folder: &Path) -> Result<usize> {
    std::fs::create_dir_all(folder).doing(|| format!("cannot create `{}`", folder.display()))?;
    write_manuals_recursively(with_manual_page_name(super::command(), "elysiactl"), folder)
}

fn write_manuals_recursively(command: clap::Command, folder: &Path) -> Result<usize> {
    let path = folder.join(format!("{}.1", command.get_name()));
    let mut written = 1;
    for below in command.get_subcommands() {
        let full = format!("{}-{}", command.get_name(), below.get_name());
        written += write_manuals_recursively(with_manual_page_name(below.clone(), &full), folder)?;
    }
    std::fs::write(&path, render_manual_page(command)?)
        .doing(|| format!("cannot write `{}`", path.display()))?;
    Ok(written)
}

// clap needs names that live as long as the program. There are about twenty, created once before the program exits.
fn with_manual_page_name(command: clap::Command, name: &str) -> clap::Command {
    let name: &'static str = Box::leak(name.to_owned().into_boxed_str());
    command.name(name).disable_help_subcommand(true)
}

fn render_manual_page(command: clap::Command) -> Result<Vec<u8>> {
    let mut page = Vec::new();
    clap_mangen::Man::new(command)
        .render(&mut page)
        .doing(|| "cannot write the manual page".to_owned())?;
    Ok(page)
}
