//! The command line as the structs that were released. They get no further members or variants.
//!
//! The program's own parser fills them, so each member has the id and the type of its flag in `cli::flags`.

pub mod backup;
pub mod backups;
pub mod collections;
pub mod ends;
mod lists;
pub mod restore;
pub mod tools;

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::{FromArgMatches, Parser, Subcommand};

use crate::cli::flags::CommandLine;
use crate::cli::flags::tree::VERSION;
pub use crate::cli::flags::{
    Environment, Refusal, command, env_file, globals, job, pages, subset, values, wants_json,
};
use crate::error::{Error, Kind};
use backups::BackupsCommand;
use collections::ColCommand;
use globals::{ConnectionArgs, OutputArgs};
use job::MonitoringArgs;
use tools::{CompletionsArgs, ConfigCommand, DemoArgs, JobsCommand, ManArgs, SandboxArgs};

/// Back up, restore, copy, clear, compare and verify collections of a Weaviate vector database
///
/// A job can be killed at any time and continues from its last checkpoint when the same command runs again with --resume.
/// Exit code 0 means complete; 3 means finished, but incomplete; 4 and 5 mean that the job can be resumed.
#[derive(Parser, Clone, Debug)]
#[command(
    name = "elysiactl",
    bin_name = "elysiactl",
    version,
    long_version = VERSION,
    max_term_width = 100,
    after_help = "Example:\n  elysiactl col backup Article -o ./backups --resume\n\n\
                  Most flags may also be set in the environment as ELYSIACTL_<FLAG>, such as ELYSIACTL_WORKERS=4."
)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
    /// How the server is reached.
    #[command(flatten)]
    pub connection: ConnectionArgs,
    /// What is printed.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What to do.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Back up, restore, copy, clear, compare and list collections
    #[command(subcommand, aliases = ["collection", "collections"], after_help = "Example:\n  elysiactl col ls")]
    Col(ColCommand),
    /// List, check, drill and delete archives
    #[command(
        subcommand,
        after_help = "Example:\n  elysiactl backups ls --from ./backups"
    )]
    Backups(BackupsCommand),
    /// List, resume and discard jobs
    #[command(
        subcommand,
        alias = "job",
        after_help = "Example:\n  elysiactl jobs ls"
    )]
    Jobs(JobsCommand),
    /// Show whether the server is ready, its version and its nodes
    #[command(after_help = "Example:\n  elysiactl health --url http://localhost:8080")]
    Health,
    /// Show the settings
    #[command(subcommand, after_help = "Example:\n  elysiactl config show")]
    Config(ConfigCommand),
    /// Print a completion script for a shell
    #[command(
        after_help = "Example:\n  elysiactl completions bash > /etc/bash_completion.d/elysiactl"
    )]
    Completions(CompletionsArgs),
    /// Print a manual page
    #[command(after_help = "Example:\n  elysiactl man col backup | man -l -")]
    Man(ManArgs),
    /// Run a small Weaviate-compatible server with its data in memory
    #[command(after_help = "Example:\n  elysiactl sandbox --port 0 --objects 1000")]
    Sandbox(SandboxArgs),
    /// Show a backup that is killed, resumed, restored and compared; needs no server
    #[command(after_help = "Example:\n  elysiactl demo")]
    Demo(DemoArgs),
}

/// A valid command line.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// The parsed words.
    pub cli: Cli,
    /// The variable of each flag that was set by the environment, by the flag's name (`api-key-file`).
    pub variables: BTreeMap<String, String>,
}

impl Invocation {
    /// True if the run prints its plan and changes nothing.
    pub fn is_dry_run(&self) -> bool {
        match &self.cli.command {
            Command::Col(command) => command.is_dry_run(),
            Command::Backups(command) => command.is_dry_run(),
            _ => false,
        }
    }

    /// The flags about monitoring, if the command runs a job.
    pub fn monitoring(&self) -> Option<&MonitoringArgs> {
        let tuning = match &self.cli.command {
            _ if self.is_dry_run() => None,
            Command::Col(command) => command.tuning(),
            Command::Jobs(JobsCommand::Resume(args)) => Some(&args.tuning),
            _ => None,
        };
        tuning.map(|tuning| &tuning.monitoring)
    }
}

/// Parses the words (the name of the program first) and adds flags from the environment. Refuses a command that
/// [`Command`] cannot express.
pub fn parse(
    words: impl IntoIterator<Item = OsString>,
    environment: &Environment,
) -> Result<Invocation, Refusal> {
    let line = CommandLine::parse(words, environment)?;
    let Ok(mut cli) = Cli::from_arg_matches(&line.matches) else {
        let message = "only the program itself runs this command";
        return Err(Refusal::Usage(Error::new(Kind::Usage, message)));
    };
    lists::take_expanded(&mut cli.command, line.command);
    let variables = line.globals.variables;
    Ok(Invocation { cli, variables })
}
