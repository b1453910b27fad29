//! elysiactl: backup, restore, clear, copy and verify of Weaviate collections that survive any interruption.
//!
//! **Programs that use this library start at [`api`].** The other modules stay compatible, but are the inside of the
//! program.
//!
//! Backup, restore, clear and copy share one engine, which moves batches from a source to a sink. A job is a set of
//! lanes. The batches of a lane follow each other; only different lanes run in parallel. The position of a lane is
//! stored in the journal and nowhere else: a source answers "which objects come after this cursor?", so a retry and a
//! resume are the same call. A receipt is recorded after every batch. Before a batch whose effect could be confused
//! with that of another program, an intent is recorded too. The committer alone writes to the journal. The engine
//! reports its progress as events, and listeners print them.
//!
//! Imports go down the floors, never up:
//!
//! | floor | rooms |
//! |---|---|
//! | 8 | `compat` |
//! | 7 | `cli` |
//! | 6 | `api` |
//! | 5 | `commands`, `sandbox` |
//! | 4 | `engine`, `archive`, `catalog` |
//! | 3 | `journal`, `weaviate`, `format` (none knows another) |
//! | 2 | `pipe`, `event`, `storage` |
//! | 1 | `job`, `retry`, `disk` |
//! | 0 | `model`, `error`, `count`, `sync` |

// The nested futures of a job come close to the default of 128.
#![recursion_limit = "256"]

pub mod api;
pub mod archive;
pub mod catalog;
pub mod cli;
pub mod commands;
mod compat;
pub mod count;
pub mod disk;
pub mod engine;
pub mod error;
pub mod event;
pub mod format;
#[cfg(test)]
mod fuzz;
pub mod job;
pub mod journal;
pub mod model;
pub mod pipe;
pub mod retry;
pub mod sandbox;
pub mod storage;
pub mod sync;
pub mod weaviate;
