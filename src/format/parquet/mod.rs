//! Stores objects as columns. Each Parquet file is one part of an archive.
//!
//! A [`PartWriter`] turns pages into row groups, and a [`PartReader`] returns the same objects with the same JSON
//! text. The columns depend only on the definition, so they are the same in all parts of an archive:
//!
//! - `id`, `creation_time`, `update_time`, `tenant`, `vector`;
//! - a property under its own name, or `property:NAME` if another column has that name. It has the type that the definition
//!   gives it, or is JSON text where no type fits (objects, coordinates, phone numbers, references);
//! - `vector:NAME` for a named vector;
//! - `exact:NAME` beside each property that is not JSON text: the JSON of a value that the typed column would change, for
//!   example `null`, or a date with an offset. The typed value is null then;
//! - `extra`: JSON with the properties and vectors that the definition does not have.
//!
//! A part contains everything that is needed to read it. Editing the definition later does not change how its parts
//! are read.
//!
//! A [`ForeignReader`] reads files that other programs wrote.

mod any_value;
mod cells;
mod columns;
mod extra;
mod file;
mod fill;
mod foreign;
mod numbers;
mod own_names;
mod pages;
mod read;
mod scalars;
mod show;
#[cfg(test)]
mod tests;
mod vector_pages;
mod write;

pub(crate) use cells::NonJsonValue;
pub use columns::Columns;
pub use foreign::{ForeignReader, Input};
pub(crate) use own_names::{ArchiveColumnRecognizer, SpecialArchiveColumn};
pub use read::PartReader;
pub use write::PartWriter;

use super::damaged;
use crate::error::Error;

/// The version of the column layout, stored under [`FILE_METADATA_KEY`] in the metadata of a file.
const COLUMN_LAYOUT_VERSION: &str = "1.0";

/// The key of elysiactl's entry in the metadata of a Parquet file. The entry holds the version of the column layout and
/// the number style.
const FILE_METADATA_KEY: &str = "elysiactl";

const ID_COLUMN: &str = "id";
const CREATION_TIME_COLUMN: &str = "creation_time";
const UPDATE_TIME_COLUMN: &str = "update_time";
const TENANT_COLUMN: &str = "tenant";
const VECTOR_COLUMN: &str = "vector";
const UNDECLARED_VALUES_COLUMN: &str = "extra";
const FIXED_COLUMNS: [&str; 6] = [
    ID_COLUMN,
    CREATION_TIME_COLUMN,
    UPDATE_TIME_COLUMN,
    TENANT_COLUMN,
    VECTOR_COLUMN,
    UNDECLARED_VALUES_COLUMN,
];

const NAMED_VECTOR_PREFIX: &str = "vector:";
const EXACT_JSON_PREFIX: &str = "exact:";
const PROPERTY_PREFIX: &str = "property:";

fn write_error(cause: impl std::fmt::Display) -> Error {
    Error::new(
        crate::error::Kind::Failed,
        format!("cannot write a Parquet file: {cause}"),
    )
}

fn damaged_parquet_error(cause: impl std::fmt::Display) -> Error {
    damaged(format!("the Parquet data are damaged: {cause}"))
}
