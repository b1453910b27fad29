//! Flags of every command: how to connect to the server, and what to print.
//!
//! `elysiactl --help` lists all of them. The help of a command shows only the most used ones, to keep the command's own
//! flags visible.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, ArgAction, Args, Command, ValueEnum};
use secrecy::SecretString;

use super::values::{self, Timeouts};
use crate::cli::listeners::LogFormat;
use crate::cli::output::ColorChoice;
use crate::cli::screen::Settings;

/// The global options in `--help` of every command. `-h` has the first three.
const GLOBALS_IN_COMMAND_HELP: [&str; 7] = [
    "url",
    "api_key_file",
    "profile",
    "json",
    "quiet",
    "verbose",
    "no_input",
];

const GLOBAL_OPTIONS_HEADING: &str = "Global options (`elysiactl --help` lists all)";

/// Gives every subcommand one short section of global options, and hides those options in the program's own `-h`, which
/// then lists only the commands.
pub(super) fn shorten_global_options(command: Command) -> Command {
    let globals: Vec<Arg> = command
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .map(|arg| {
            let id = arg.get_id().as_str();
            // Unlike `hide`, this keeps them in completions and manual pages.
            arg.clone()
                .help_heading(GLOBAL_OPTIONS_HEADING)
                .hide_short_help(!GLOBALS_IN_COMMAND_HELP[..3].contains(&id))
                .hide_long_help(!GLOBALS_IN_COMMAND_HELP.contains(&id))
        })
        .collect();
    command
        .mut_subcommands(|below| below.args(&globals))
        .mut_args(|flag| flag.hide_short_help(true))
}

/// The global flags that control output, the log and questions.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Output")]
pub struct OutputArgs {
    /// Print JSON lines on standard output, the last one a summary with the exit code
    #[arg(long, global = true)]
    pub json: bool,
    /// Print nothing on standard error if the exit code is 0
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Print more details; -vv prints every batch
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
    /// When to use colours
    #[arg(long, global = true, value_enum, value_name = "WHEN", default_value_t = When::Auto)]
    pub color: When,
    /// Append a log to this file
    #[arg(long, global = true, value_name = "PATH")]
    pub log_file: Option<PathBuf>,
    /// Format of the log
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t = LogShape::Text)]
    pub log_format: LogShape,
    /// Never ask; every question is answered with "no"
    #[arg(long, global = true)]
    pub no_input: bool,
}

impl OutputArgs {
    /// The settings for the screen; `prints_plan` is true for a dry run.
    pub fn settings(&self, prints_plan: bool) -> Settings {
        Settings {
            json: self.json,
            quiet: self.quiet,
            verbosity: self.verbose,
            color: self.color.into(),
            log_file: self.log_file.clone(),
            log_format: self.log_format.into(),
            prints_plan,
        }
    }
}

/// When colours are used.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum When {
    /// On a terminal, unless NO_COLOR is set
    #[default]
    Auto,
    /// Always
    Always,
    /// Never
    Never,
}

impl From<When> for ColorChoice {
    fn from(when: When) -> Self {
        match when {
            When::Auto => ColorChoice::Auto,
            When::Always => ColorChoice::Always,
            When::Never => ColorChoice::Never,
        }
    }
}

/// The format of the log.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogShape {
    /// Time, level, message, fields
    #[default]
    Text,
    /// One JSON object a line
    Json,
}

impl From<LogShape> for LogFormat {
    fn from(shape: LogShape) -> Self {
        match shape {
            LogShape::Text => LogFormat::Text,
            LogShape::Json => LogFormat::Json,
        }
    }
}

/// The protocol for objects.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transport {
    /// gRPC where it can be reached, else REST
    #[default]
    Auto,
    /// gRPC only
    Grpc,
    /// REST only
    Rest,
}

/// A header as typed, `NAME=VALUE` or `NAME=@FILE`. It is a secret and never printed.
#[derive(Clone, Debug)]
pub struct HeaderArg(pub SecretString);

impl HeaderArg {
    // Checked later, where the error can omit the value.
    pub(super) fn from_argument(text: &str) -> Result<Self, Infallible> {
        Ok(HeaderArg(SecretString::from(text)))
    }
}

/// The connection flags; `None` means that the environment, the profile or the default decides.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArgs {
    /// Address of Weaviate [default: http://localhost:8080]
    #[arg(long, global = true, value_name = "URL")]
    pub url: Option<String>,
    /// Address of Weaviate's gRPC endpoint [default: port 50051, if --url uses port 8080, 80 (http) or 443 (https) and has no path]
    #[arg(long, global = true, value_name = "URL")]
    pub grpc_url: Option<String>,
    /// Read the API key from this file
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        conflicts_with = "token_file"
    )]
    pub api_key_file: Option<PathBuf>,
    /// Read a bearer token (OIDC) from this file
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Send this header with every request; `@FILE` reads the value from a file; repeatable
    #[arg(long = "header", global = true, value_name = "NAME=@FILE", value_parser = HeaderArg::from_argument)]
    pub headers: Vec<HeaderArg>,
    /// Use this profile of config.toml [default: `default`, if it exists]
    #[arg(short = 'P', long, global = true, value_name = "NAME")]
    pub profile: Option<String>,
    /// Trust this certificate authority in addition to the system's (PEM)
    #[arg(long, global = true, value_name = "FILE")]
    pub ca_cert: Option<PathBuf>,
    /// Client certificate for the server (PEM)
    #[arg(long, global = true, value_name = "FILE")]
    pub client_cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, global = true, value_name = "FILE")]
    pub client_key: Option<PathBuf>,
    /// Do not verify the server's certificate; every command prints a warning
    #[arg(long, global = true)]
    pub insecure_skip_verify: bool,
    /// Time-out of a request: 60s, or connect=10s,read=30s,write=90s (the defaults)
    #[arg(long, global = true, value_name = "TIME", value_parser = values::timeouts)]
    pub timeout: Option<Timeouts>,
    /// Wait this long for a server that is not up yet; 0 waits forever [default: --retry-for for jobs, 4s for other
    /// commands]
    #[arg(long, global = true, value_name = "TIME", value_parser = values::wait_limit)]
    pub wait_for_server: Option<Duration>,
    /// Protocol for reading and writing objects
    #[arg(long, global = true, value_enum, value_name = "PROTOCOL", default_value_t = Transport::Auto)]
    pub transport: Transport,
    /// Read variables from this file, one NAME=VALUE a line; those of the environment take precedence
    #[arg(long, global = true, value_name = "FILE")]
    pub env_file: Option<PathBuf>,
    /// Folder for job journals [default: $XDG_STATE_HOME/elysiactl, else ~/.local/state/elysiactl]
    #[arg(long, global = true, value_name = "DIR")]
    pub state_dir: Option<PathBuf>,
}
