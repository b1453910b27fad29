//! Single values as JSON text, and their conversion to the type of a property.

pub(crate) mod cells;
pub(crate) mod dates;
pub(crate) mod json;
mod lists;
mod numbers;
pub(crate) mod references;
