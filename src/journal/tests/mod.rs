//! The tests of this module and their shared code.

pub(super) mod checkpoint;
pub(super) mod conformance;
pub(super) mod crash;
pub(super) mod fixture;
pub(super) mod folder;
pub(super) mod fuzz;
pub(super) mod media;
