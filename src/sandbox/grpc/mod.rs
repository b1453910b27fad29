//! The gRPC services `weaviate.v1.Weaviate` and `grpc.health.v1.Health`, with the same store and the same faults as
//! REST.
//!
//! The messages are defined by hand, and this module does the framing. The HTTP connection is served by `axum`, so it
//! can be cut like a REST connection. Faults and the log see a call as the request `POST
//! /weaviate.v1.Weaviate/<method>`.

mod calls;
mod exchange;
mod frame;
mod messages;
mod route;
mod service;
mod status;
mod stream;

#[cfg(test)]
mod tests;

pub(super) use exchange::handle;

/// The received messages, for tests that check what was sent.
#[cfg(test)]
pub(crate) mod sent {
    pub(crate) use super::messages::calls::BatchObjectsRequest;
    pub(crate) use super::messages::objects::{
        BatchObject, NestedFields, ObjectFields, Plain, PlainKind, Struct,
    };
}
