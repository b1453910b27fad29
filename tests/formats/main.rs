//! Every kind of collection comes back whole, from every format and every store.

mod across;
mod archives;
mod live;
mod parquet;
mod properties;
mod roundtrip;
mod stores;
