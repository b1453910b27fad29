//! The values of arguments: collections of the server, jobs of the state directory, archives of a destination.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Duration;

use clap::{Arg, Command, ValueHint};
use clap_complete::engine::{
    ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter,
};

use super::super::connect;
use crate::catalog::{self, Entry};
use crate::cli::flags::{self, CommandLine, Environment, GlobalConnectionFlags};
use crate::commands;
use crate::count::counted;
use crate::journal::StateDir;
use crate::recorded::JobList;
use crate::storage::{self, Destination};
use crate::weaviate::{Client, Role};

/// How long completion waits for the server's names. Together with the start of the program this is less than 200 ms.
const SERVER_TIMEOUT: Duration = Duration::from_millis(120);

/// The variable that overrides [`SERVER_TIMEOUT`], for a remote server.
const TIMEOUT_VARIABLE: &str = "ELYSIACTL_COMPLETION_LIMIT";

/// A value with a description.
type ValueWithDescription = (String, String);

/// The kind of values that shell completion offers for an argument.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ArgumentKind {
    Collections,
    /// Collections, and paths of archives.
    Ends,
    Jobs,
    UnfinishedJobs,
    /// Ids of archives.
    Archives,
    /// Paths of archives and other files; with `--from`, ids.
    Files,
    /// Collections that have archives.
    Archived,
}

/// The kind of an argument, by the path of its command and its id.
fn argument_kind(path: &str, id: &str) -> Option<ArgumentKind> {
    match (path, id) {
        ("col ls" | "col show" | "col rm" | "col clear" | "col backup" | "col check", "names")
        | ("col backup", "exclude") => Some(ArgumentKind::Collections),
        ("col copy", "ends") | ("col diff", "one" | "two") => Some(ArgumentKind::Ends),
        ("jobs resume" | "jobs cancel", "id") => Some(ArgumentKind::UnfinishedJobs),
        (path, "id") if path.starts_with("jobs ") => Some(ArgumentKind::Jobs),
        ("backups show" | "backups rm", "id") => Some(ArgumentKind::Archives),
        ("col restore" | "col verify" | "col create", "files" | "file") => {
            Some(ArgumentKind::Files)
        }
        (path, "collections") if path.starts_with("backups ") => Some(ArgumentKind::Archived),
        _ => None,
    }
}

/// Attaches the completion of values to all arguments of the command.
pub(super) fn add_value_completions(
    command: Command,
    line: &[OsString],
    environment: &Environment,
) -> Command {
    let line = line.iter().map(|word| word.to_string_lossy().into_owned());
    let line = Arc::new(PartialCommandLine {
        words: line.collect(),
        environment: environment.clone(),
    });
    add_completions_recursively(command, "", &line)
}

fn add_completions_recursively(
    command: Command,
    path: &str,
    line: &Arc<PartialCommandLine>,
) -> Command {
    // Hidden flags are offered only if there is nothing else. Those of clap cannot be hidden.
    let command = if line.is_completing_flag() {
        command
    } else {
        command.disable_help_flag(true).disable_version_flag(true)
    };
    let is_hidden = |arg: &Arg| arg.get_long().is_some() && !line.is_completing_flag();
    let command = command.mut_args(|arg| {
        let is_hidden = is_hidden(&arg) || arg.is_hide_set();
        let arg = arg.hide(is_hidden);
        match argument_kind(path, arg.get_id().as_str()) {
            Some(kind) => arg.add(ArgValueCompleter::new(ArgumentCompleter(
                kind,
                line.clone(),
            ))),
            None => with_path_completion(arg),
        }
    });
    command.mut_subcommands(|next| {
        let path = format!("{path} {}", next.get_name());
        add_completions_recursively(next, path.trim_start(), line)
    })
}

fn with_path_completion(arg: Arg) -> Arg {
    let name = arg.get_value_names().and_then(|names| names.first());
    match name.map(|name| name.as_str()) {
        Some("DIR" | "DEST") => arg.value_hint(ValueHint::DirPath),
        Some("FILE" | "PATH") => arg.value_hint(ValueHint::AnyPath),
        _ => arg,
    }
}

/// The incomplete command line that the shell asks to complete.
struct PartialCommandLine {
    words: Vec<String>,
    environment: Environment,
}

struct ArgumentCompleter(ArgumentKind, Arc<PartialCommandLine>);

impl ValueCompleter for ArgumentCompleter {
    fn complete(&self, current: &OsStr) -> Vec<CompletionCandidate> {
        let kind = self.0;
        let line = self.1.clone();
        let (send, receive) = mpsc::channel();
        // Nobody waits for the thread: the program ends after the answer.
        std::thread::spawn(move || send.send(line.values(kind).unwrap_or_default()));
        let values = receive
            .recv_timeout(self.1.server_timeout())
            .unwrap_or_default();
        let typed = current.to_string_lossy();
        let fitting = values
            .into_iter()
            .filter(|(value, _)| value.starts_with(&*typed));
        let mut found: Vec<CompletionCandidate> = fitting
            .map(|(value, about)| CompletionCandidate::new(value).help(Some(about.into())))
            .collect();
        if matches!(kind, ArgumentKind::Files | ArgumentKind::Ends) {
            let mut paths = PathCompleter::any().complete(current);
            paths.retain(|path| !found.iter().any(|one| one.get_value() == path.get_value()));
            found.extend(paths);
        }
        found
    }
}

impl PartialCommandLine {
    fn server_timeout(&self) -> Duration {
        let other = self.environment.get(TIMEOUT_VARIABLE);
        let other = other.and_then(|limit| humantime::parse_duration(limit).ok());
        other.unwrap_or(SERVER_TIMEOUT)
    }

    /// True if the last word begins like a flag.
    fn is_completing_flag(&self) -> bool {
        self.words.last().is_some_and(|word| word.starts_with('-'))
    }

    fn values(&self, kind: ArgumentKind) -> Option<Vec<ValueWithDescription>> {
        match kind {
            ArgumentKind::Collections | ArgumentKind::Ends => self.collections(),
            ArgumentKind::Jobs => self.jobs(false),
            ArgumentKind::UnfinishedJobs => self.jobs(true),
            ArgumentKind::Archives => self.archives(|_, entry| entry.id.clone()),
            ArgumentKind::Files if self.flag_value("--from").is_some() => {
                self.archives(|_, entry| entry.id.clone())
            }
            ArgumentKind::Files => {
                self.archives(|folder, entry| format!("{folder}/{}", entry.file))
            }
            ArgumentKind::Archived => self.archives(|_, entry| entry.collection.clone()),
        }
    }

    /// The value of a flag, as typed.
    fn flag_value(&self, name: &str) -> Option<&str> {
        let mut words = self.words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word.strip_prefix(name) {
                Some("") => return words.next(),
                Some(rest) if rest.starts_with('=') => return Some(&rest[1..]),
                _ => {}
            }
        }
        None
    }

    /// The global flags of the typed line, such as `--url`. The line itself is not complete.
    fn globals(&self) -> Option<GlobalConnectionFlags> {
        let command = flags::command();
        let globals = command.get_arguments().filter(|arg| arg.is_global_set());
        let globals: Vec<&Arg> = globals
            .filter(|arg| arg.get_action().takes_values())
            .collect();
        let mut words: Vec<OsString> = vec!["elysiactl".into(), "col".into(), "ls".into()];
        for arg in globals {
            let Some(long) = arg.get_long() else { continue };
            let short = arg.get_short().map(|short| format!("-{short}"));
            let value = self.flag_value(&format!("--{long}"));
            let value = value.or_else(|| self.flag_value(short.as_deref()?));
            words.extend(value.map(|value| format!("--{long}={value}").into()));
        }
        Some(CommandLine::parse(words, &self.environment).ok()?.globals)
    }

    fn collections(&self) -> Option<Vec<ValueWithDescription>> {
        let connection = connect::connect_without_prompting(&self.globals()?, &self.environment)?;
        let client = Client::new(&connection, Role::Source).ok()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let all = runtime.ok()?.block_on(client.collections()).ok()?;
        let names = all.iter().filter_map(|definition| definition.name().ok());
        Some(
            names
                .map(|name| (name.to_string(), "collection".to_owned()))
                .collect(),
        )
    }

    /// The ids of the jobs for shell completion, the newest first, each with a description. With `is_unfinished`, only
    /// those of unfinished jobs.
    fn jobs(&self, is_unfinished: bool) -> Option<Vec<ValueWithDescription>> {
        let path = connect::state_dir(&self.globals()?, &self.environment).ok()?;
        let jobs = JobList::all(&StateDir::look(&path)).ok()?;
        let jobs = jobs.shown(is_unfinished).rev().filter_map(|job| {
            let state = job.state.as_ref().ok()?;
            let identity = &state.spec.identity;
            let about = format!(
                "{} of {}, {}",
                identity.kind,
                identity.source,
                commands::status(job)
            );
            Some((job.id.to_string(), about))
        });
        Some(jobs.collect())
    }

    /// The archives of a local folder for shell completion, the newest first. A remote destination is too slow to ask.
    fn archives(
        &self,
        value: impl Fn(&str, &Entry) -> String,
    ) -> Option<Vec<ValueWithDescription>> {
        let folder = self.flag_value("--from").unwrap_or("backups");
        let destination = Destination::parse(folder).ok()?;
        if destination.is_remote() {
            return None;
        }
        let storage = storage::open(destination.path(), &storage::hurried()).ok()?;
        let mut entries = catalog::cached(&*storage).ok()?;
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.timestamp));
        let mut values: Vec<ValueWithDescription> = Vec::new();
        for entry in &entries {
            let objects = counted(entry.object_count, "object");
            let time = entry.timestamp.strftime("%Y-%m-%d %H:%M");
            let about = format!("{}, {time}, {objects}", entry.collection);
            let value = value(folder.trim_end_matches('/'), entry);
            if !values.iter().any(|(known, _)| *known == value) {
                values.push((value, about));
            }
        }
        Some(values)
    }
}
