//! elysiactl: backup, restore, clear, copy and verify of Weaviate collections that survive any interruption.
//!
//! **Programs that use this library start at [`api`].** The modules [`error`], [`event`], [`job`] and [`model`] hold
//! the types that it takes and returns. `ARCHITECTURE.md` in the repository describes the inside.

// The nested futures of a job come close to the default of 128.
#![recursion_limit = "256"]

pub mod api;
mod archive;
mod catalog;
mod cli;
mod commands;
mod compare;
mod count;
mod disk;
mod earlier;
mod engine;
pub mod error;
pub mod event;
mod format;
#[cfg(test)]
mod fuzz;
mod inventory;
pub mod job;
mod journal;
mod listing;
mod live;
pub mod model;
mod pipe;
mod printed;
mod proof;
mod proxy;
mod receiver;
mod recorded;
mod retry;
#[doc(hidden)]
pub mod sandbox;
mod session;
mod storage;
mod sync;
#[doc(hidden)]
pub mod testing;
mod weaviate;

/// Runs the command line of this process. Only `main.rs` calls it.
#[doc(hidden)]
pub fn run() -> std::process::ExitCode {
    cli::run().0.into()
}
