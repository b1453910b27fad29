//! Reads a collection: requests for pages over REST and gRPC, their replies, and the source of a job.

pub(super) mod list_page;
pub(super) mod page;
pub(super) mod read_ahead;
pub(super) mod search_page;
pub(super) mod source;
pub(super) mod times;
