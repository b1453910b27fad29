//! Reads an archive page by page outside the passes of a job, for checks and repairs that record no progress.

use crate::archive::ArchiveSource;
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::pipe::{Budget, Source};
use crate::retry::Policy;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// A reader of all pages of `source`, in the order of the archive.
pub(super) fn archive_pages<'a>(
    policy: &Policy,
    source: &'a ArchiveSource,
) -> Pages<&'a ArchiveSource> {
    archive_pages_within(policy, source, source.lanes())
}

/// A reader of the pages in these `ranges` of `source`.
pub(super) fn archive_pages_within<'a>(
    policy: &Policy,
    source: &'a ArchiveSource,
    ranges: Vec<Bounds>,
) -> Pages<&'a ArchiveSource> {
    Pages::new(policy, "read the archive", source, ranges, PAGE)
}
