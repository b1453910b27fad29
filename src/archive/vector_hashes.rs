//! Tells which named vectors an archive has, by the hashes of their names.
//!
//! A prune has no key, and must still see that a vector was dropped. So the manifest of an encrypted archive has these
//! hashes as a note.

use std::collections::BTreeSet;

use super::header::Contents;
use super::open::Archive;
use super::tenants::tenants_hash;
use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::dropped_vectors;

/// Begins the note with the hashes, which spaces separate. This text is part of the format.
const NOTE_PREFIX: &str = "named vectors: ";

/// The named vectors of a schema, without those whose index was dropped.
pub(crate) fn indexed_vectors(definition: &Definition) -> Result<Vec<String>> {
    let dropped = dropped_vectors(definition)?;
    let mut names = definition.vectors()?.named;
    names.retain(|it| !dropped.contains(it));
    Ok(names)
}

pub(crate) fn hash_of_vector(name: &str) -> String {
    tenants_hash([name])[..16].to_owned()
}

/// The hashes of the [`indexed_vectors`] of a schema.
pub(crate) fn hashes_of_vectors(definition: &Definition) -> Result<BTreeSet<String>> {
    let names = indexed_vectors(definition)?;
    Ok(names.iter().map(|it| hash_of_vector(it)).collect())
}

/// The note for a manifest, from the schema at the end of the backup.
pub(super) fn note(definition: &Definition) -> Result<String> {
    let hashes = Vec::from_iter(hashes_of_vectors(definition)?);
    Ok(format!("{NOTE_PREFIX}{}", hashes.join(" ")))
}

impl Archive {
    /// The hashes of the named vectors that the archive holds. `None` if it was made without objects or vectors, or if
    /// it is encrypted, of an earlier release, and was opened without its key.
    pub(crate) fn vector_hashes(&self) -> Option<BTreeSet<String>> {
        let header = self.header();
        if header.contents != Contents::Full || !header.options.vectors {
            return None;
        }
        match self.trailer()?.note_text_after_prefix(NOTE_PREFIX) {
            Some(text) => Some(text.split_whitespace().map(str::to_owned).collect()),
            None if self.is_encrypted() && !self.is_readable() => None,
            None => hashes_of_vectors(self.last_definition()).ok(),
        }
    }
}
