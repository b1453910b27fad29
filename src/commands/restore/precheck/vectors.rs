//! Finds the vectors that a restore leaves to the target: it neither writes nor compares them.

use std::collections::BTreeSet;

use crate::archive::Trailer;
use crate::commands::restore::precheck::Precheck;
use crate::commands::restore::precheck::contents::Contents;
use crate::commands::restore::precheck::summary::vector_counts_from_trailer;
use crate::error::Result;
use crate::model::Definition;
use crate::receiver::{
    VectorModelChange, possible_source_vector_names, vector_names, vectors_missing_in_source,
};

/// The methods that tell which vectors the server computes or the archive lacks. In all of them, `there` is the schema
/// of the existing collection to merge into.
impl Precheck<'_> {
    /// The restored vectors for which the target has another vectorizer than the archive.
    pub fn vectors_with_changed_model(
        &self,
        there: Option<&Definition>,
    ) -> Result<Vec<VectorModelChange>> {
        let is_undefined = self.archive.foreign().is_some_and(|it| it.lacks_definition);
        if is_undefined || !self.request.restores_vectors(self.archive) {
            return Ok(Vec::new());
        }
        let source = self.renamed_schema()?;
        let is_edited = self.archive.trailer().is_some_and(Trailer::is_edited);
        VectorModelChange::find_all(&source, self.definition, there, is_edited)
    }

    /// The numbers of all objects and vectors in the selected tenants, if they are known without reading the archive. A
    /// selection of objects is ignored: if all objects have a vector, then so do the selected ones.
    pub fn vector_counts_without_reading(&self) -> Result<Option<Contents>> {
        if self
            .archive
            .conversion()
            .is_some_and(|it| it.changes_vectors())
        {
            return Ok(None);
        }
        let selection = self.requested_selection()?;
        Ok(vector_counts_from_trailer(self.archive, &selection))
    }

    /// True if no object of the archive has a vector. Reads nothing.
    pub fn lacks_all_vectors(&self) -> bool {
        let Some(trailer) = self.archive.trailer() else {
            return self.archive.columns().is_some_and(|it| !it.has_vectors);
        };
        let entries = trailer.integrity.tenants.iter();
        let without = entries.filter(|it| it.vectors.as_ref().is_some_and(Vec::is_empty));
        !self.archive.header().options.vectors
            || without.map(|it| it.count).fold(0, u64::saturating_add)
                == self.archive.object_count()
    }

    /// The names of the vectors that the server computes again with its new model; none without `--revectorize`.
    pub fn vector_names_to_recompute(
        &self,
        there: Option<&Definition>,
    ) -> Result<BTreeSet<String>> {
        if !self.request.revectorize {
            return Ok(BTreeSet::new());
        }
        Ok(VectorModelChange::outdated_vector_names(
            &self.vectors_with_changed_model(there)?,
        ))
    }

    /// The names of the target's vectors that the objects of the archive may lack. An archive of elysiactl holds all
    /// vectors that its collection had.
    pub fn vectors_archive_may_lack(&self, there: Option<&Definition>) -> Result<Vec<String>> {
        if !self.request.restores_vectors(self.archive) {
            return Ok(Vec::new());
        }
        match there {
            None => Ok(Vec::new()),
            Some(there) if self.archive.is_ours() => {
                vectors_missing_in_source(self.archive.last_definition(), there)
            }
            Some(there) => vector_names(there),
        }
    }

    /// The vectors of the target that some archived objects lack, each with the number of those objects.
    pub fn missing_vector_counts(
        &self,
        contents: &Contents,
        there: Option<&Definition>,
    ) -> Result<Vec<(String, u64)>> {
        let mut all = Vec::new();
        for vector in self.vectors_archive_may_lack(there)? {
            let names = possible_source_vector_names(there.unwrap_or(self.definition), &vector)?;
            let found = names
                .iter()
                .map(|name| contents.lengths.count_objects_with_vector(name));
            let missing = contents.count.saturating_sub(found.sum());
            all.extend((missing > 0).then_some((vector, missing)));
        }
        Ok(all)
    }

    /// The vectors that the server computes again, and those that no object of the archive has.
    pub fn recomputed_and_absent_vectors(
        &self,
        contents: &Contents,
        there: Option<&Definition>,
    ) -> Result<BTreeSet<String>> {
        let mut all = self.vector_names_to_recompute(there)?;
        for (vector, missing) in self.missing_vector_counts(contents, there)? {
            all.extend((missing == contents.count).then_some(vector));
        }
        Ok(all)
    }
}
