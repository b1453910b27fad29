//! Sorted listings of keys and versions, and how two of them are merged.

pub(super) mod archive_scan;
pub(super) mod key_merge;
pub(super) mod keys;
pub(super) mod pages;
pub(super) mod reconcile;
pub(super) mod versions;
