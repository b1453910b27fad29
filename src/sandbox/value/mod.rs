//! Property values and vectors: which ones are accepted, and how they are stored and returned.

pub(super) mod beacon;
pub(super) mod centroid;
pub(super) mod date;
pub(super) mod json;
pub(super) mod phone;
pub(super) mod scalar;

pub(super) mod values;
pub(super) mod vectors;
