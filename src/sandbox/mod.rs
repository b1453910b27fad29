//! A server that behaves like Weaviate, with data in memory. It serves REST and gRPC for the demo and the tests.
//!
//! It must answer every recorded request like the real server, with the same status, structure and defaults;
//! `tests/project/conformance` replays the recordings. The data is in a [`Store`], which supports snapshots. [`Faults`]
//! make selected connections, replies and objects fail. The sandbox writes nothing to disk. Its searches are exact.
//! Several sandboxes over one [`Store::cluster`] are the nodes of a cluster with replicas.

#[cfg(test)]
mod fuzz_tests;
mod grpc;
mod rest;
mod schema;
mod server;
mod store;
mod value;

#[cfg(test)]
pub(crate) use grpc::sent as messages;

pub use server::faults::{Fault, Faults, ObjectFault, Rule, When};
pub use server::listener::{RequestInfo, Sandbox};
pub use server::settings::{Mode, Settings, UsageLimits};
pub use store::class::Activity;
pub use store::memory::{Dumped, Snapshot, Store};
pub use store::object::{NamedVector, Object};
pub use store::sample::{sample_definition, sample_id};
