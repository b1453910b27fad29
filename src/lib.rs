//! elysiactl: backup, restore, clear, copy and verify of Weaviate collections that survive any interruption.
//!
//! **Programs that use this library start at [`api`].** The modules [`error`], [`event`], [`job`] and [`model`] hold
//! the types that it returns. The other public modules are the inside of the program. They stay compatible, but are
//! hidden here. `ARCHITECTURE.md` in the repository describes them.

// The nested futures of a job come close to the default of 128.
#![recursion_limit = "256"]

pub mod api;
#[cfg_attr(doc, doc(hidden))]
pub mod archive;
#[cfg_attr(doc, doc(hidden))]
pub mod catalog;
#[cfg_attr(doc, doc(hidden))]
pub mod cli;
#[cfg_attr(doc, doc(hidden))]
pub mod commands;
#[cfg_attr(doc, doc(hidden))]
pub mod count;
#[cfg_attr(doc, doc(hidden))]
pub mod disk;
#[cfg_attr(doc, doc(hidden))]
pub mod engine;
pub mod error;
pub mod event;
#[cfg_attr(doc, doc(hidden))]
pub mod format;
#[cfg(test)]
mod fuzz;
pub mod job;
#[cfg_attr(doc, doc(hidden))]
pub mod journal;
pub mod model;
#[cfg_attr(doc, doc(hidden))]
pub mod pipe;
#[cfg_attr(doc, doc(hidden))]
mod printed;
mod proxy;
pub mod retry;
#[cfg_attr(doc, doc(hidden))]
pub mod sandbox;
#[cfg_attr(doc, doc(hidden))]
pub mod storage;
#[cfg_attr(doc, doc(hidden))]
pub mod sync;
#[cfg_attr(doc, doc(hidden))]
pub mod weaviate;
