//! Sorted listings of keys and versions, and how two of them are merged.

pub(crate) mod archive_scan;
pub(crate) mod key_merge;
pub(crate) mod keys;
pub(crate) mod pages;
pub(crate) mod reconcile;
pub(crate) mod versions;
