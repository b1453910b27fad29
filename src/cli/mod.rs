//! The command line: the only module that prints, asks questions, or uses clap and indicatif.
//!
//! `listeners` turn events into output, and a `Screen` chooses them; `render` turns plans, errors and tables into text;
//! `confirm` asks questions. Human text goes to stderr and data to stdout. A closed pipe never causes a panic.
//!
//! Only this module parses flags. The messages of other modules may name flags in their hints.

pub mod config;
pub mod confirm;
pub mod exit;
pub(crate) mod flags;
pub mod listeners;
mod markdown;
pub mod numbers;
pub mod output;
pub mod protect;
pub mod render;
mod report;
mod run;
pub mod screen;
mod spool;
mod usage;
mod wrap;

pub use flags::{CommandLine, Environment, Refusal, command};
pub use run::run;
