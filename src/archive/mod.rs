//! Archives: one backup in a JSON document or a folder of parts, with checksums over everything.
//!
//! Writing: a [`Header`] becomes an [`UnfinishedArchive`], which creates an [`ArchiveSink`]. When the job's receipts
//! are complete, the archive is sealed and published. Until then it has a hidden name; a published archive is never
//! changed.
//!
//! Reading: [`Archive::open`] checks the header and the table of contents and provides an [`ArchiveSource`]; `verify`
//! reads every byte. Documents of other programs can be read, but not written. This module knows neither servers nor
//! journals.
//!
//! The format version is 1.0, 1.1 for a [`StreamedDocument`], and 2.0 for a folder with features, such as encryption;
//! other versions are refused by name.
//!
//! An archive counts only when it is finished: a folder gets its manifest last, and a single file is renamed last.

mod assurance;
pub(crate) mod encryption;
mod ends;
mod expired;
mod features;
mod formats;
mod header;
mod id_spelling;
mod index;
mod layout;
mod open;
mod reseal;
mod restore_point;
mod salvage;
mod tenants;
#[cfg(test)]
pub(crate) mod tests;
mod trailer;
mod training;
mod unfinished;
pub(crate) mod vector_hashes;
mod verify;
mod view;
mod workspace;
mod wrong_class;

pub(crate) use crate::format::values::cells::VectorType;
pub use crate::pipe::{Selection, dimensions, is_tenant_name};
pub(crate) use assurance::ReplicaReadGuarantee;
pub use ends::sink::{ArchiveSink, Batch, SinkOptions};
pub use ends::source::ArchiveSource;
pub(crate) use features::{Base, Changes, FeatureOutline, Features};
pub use formats::Format;
pub use header::{Contents, Header, Options};
pub(crate) use index::{
    DigestAndIndexVisitor, Index, IndexWriter, ObjectIndexEntry, SortedIndexEntries,
};
pub use layout::Sealed;
pub use layout::document::stream::StreamedDocument;
pub(crate) use layout::folder::version_2::{BaseIndex, OpeningFiles};
pub use layout::foreign::Reading;
pub(crate) use layout::foreign::{ColumnMappingOptions, ForeignFileOptions};
pub use open::Archive;
pub(crate) use open::split_path;
pub use reseal::reseal;
pub(crate) use restore_point::{TenantsSuppliedByArchive, open_older_archive};
pub use salvage::{Salvaged, salvage};
pub(crate) use tenants::SKIPPED_TENANT_STATUS;
pub use tenants::tenants_hash;
pub use trailer::{Ending, Hex, TenantEntry, TenantState, Trailer};
pub(crate) use training::QuantizerTrainingStates;
pub use unfinished::{UnfinishedArchive, short_name};
pub use verify::{Verdict, verify};
pub(crate) use workspace::{DifferentialListKind, Workspace};
