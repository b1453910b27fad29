//! The HTTP server: connections, faults, routes, and the types of requests and replies.

pub(super) mod call;
pub(super) mod delivery;
pub(super) mod fault_plan;
pub(super) mod faults;
pub(super) mod listener;
pub(super) mod reply;
pub(super) mod routes;
pub(super) mod settings;
mod slow_append;
mod unloaded;
pub(super) mod weight;
pub(super) mod wire;
pub(super) mod write;
