//! The engine of all jobs. It moves batches from a source to a sink and continues wherever the job was stopped.
//!
//! A [`Verb`] defines the stages before and after the data and the two ends of each pass. The engine runs the stages,
//! opens the passes in order, runs the lanes, and submits every step to the committer. Retries and commits each
//! happen in one place.
//!
//! The engine guarantees: an intent is durable before its effect; a commit follows its durable effect; after a crash
//! at most one batch per lane is repeated; an early stop leaves the same kind of state as a crash; events count
//! only committed objects; the pages in memory stay within one limit in bytes.
//!
//! Each limit has one owner. Only `lane_queue` decides which lanes may run together, and only `rate` how long a request
//! waits for `--rate`. Only `write_size` fits batches to the speed of the server, and only `batch_limit` ends a batch
//! that is not full.

mod batch_limit;
mod committer;
mod context;
mod ends;
mod lane_queue;
mod lanes;
mod memory;
mod page_size;
mod rate;
mod reader;
mod run;
mod shared;
mod stop;
#[cfg(test)]
mod tests;
mod threads;
mod verb;
mod worker;
mod write_size;

pub use context::Context;
pub use ends::Ends;
pub use memory::Memory;
pub(crate) use page_size::SourceMemoryNeeds;
pub use page_size::{usual_batch, usual_page};
pub(crate) use rate::{Amount, Permit, RateLimiter};
pub(crate) use run::run_job_or_share;
pub use stop::Stop;
pub use threads::threads;
pub(crate) use verb::decode_facts;
pub use verb::{Learned, Stage, Verb};
