//! Writes objects: batches over REST and gRPC, the server's result for each object, and the sink of a job.

pub(super) mod lookout;
pub(super) mod model_errors;
pub(super) mod outcomes;
pub(super) mod reasons;
pub(super) mod request;
pub(super) mod sink;
