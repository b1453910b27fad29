//! Comparisons as `col diff` and `col verify` make them without flags for replicas.

use std::path::Path;

use elysiactl::error::Result;
use elysiactl::testing::compare::{Comparison, DiffRequest, End};
use elysiactl::testing::session::Session;
use elysiactl::testing::weaviate::Replicas;

/// Compares two collections or archives.
pub async fn diff(session: &Session, request: &DiffRequest) -> Result<Comparison> {
    elysiactl::testing::compare::diff(session, request, [&Replicas::default(); 2]).await
}

/// Compares an archive with a live collection, and lists at most `limit` differences.
pub async fn verify_live(
    session: &Session,
    archive: &Path,
    live: &End,
    skip_inactive: bool,
    limit: usize,
) -> Result<Comparison> {
    let request = DiffRequest {
        one: End::Archive(archive.to_owned()),
        two: live.clone(),
        limit,
        skip_inactive,
    };
    elysiactl::testing::compare::verify_live(session, &request, &Replicas::default()).await
}
