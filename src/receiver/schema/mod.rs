//! Derives the schema of a target from that of its source, and compares it with an existing collection.
//!
//! This is where `--schema`, `--schema-patch` and `--vectorizer` take effect, and where it is decided how objects are
//! converted to fit the result and which vectors the server computes.

pub(super) mod computed_vectors;
mod index_type_change;
pub(super) mod merge_compatibility;
pub(super) mod object_conversion;
mod patch;
pub(super) mod reshape;
mod respelling;
pub(super) mod schema_changes;
mod shared_patch;
pub(super) mod unnamed_vector;
pub(super) mod validation;
pub(super) mod vectorizer;
