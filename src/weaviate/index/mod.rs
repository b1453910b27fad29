//! The indexes of a collection: which it has, what they find, and how an object gets into them again.
//!
//! The server stores an object first and indexes it afterwards, and it stops in between if the request is cancelled. An
//! object that arrives again with the same vectors and coordinates is not indexed again. It is then listed and counted,
//! and no search finds it (1.27 to 1.40). Only a change of a vector or of a coordinate, or a deletion, makes the server
//! index the whole object again. A *nudge* is the smallest such change: the lowest bit of one number.

use crate::weaviate::client::Client;

pub(in crate::weaviate) mod batch_flushes;
pub(in crate::weaviate) mod doubts;
pub(in crate::weaviate) mod flush;
pub(in crate::weaviate) mod kinds;
pub(in crate::weaviate) mod outages;
pub(in crate::weaviate) mod points;
pub(in crate::weaviate) mod quantizers;
pub(in crate::weaviate) mod reindexer;
pub(in crate::weaviate) mod search;
pub(in crate::weaviate) mod state;

/// The calls that search, inspect, flush and repair indexes.
#[derive(Clone, Copy)]
pub struct IndexCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}
