//! Finds the cautions, which are the warnings in the plan of a restore. They tell what the user may not expect: that
//! the restore has no vectors or erases them, keeps those of another model, or writes expired objects.

use crate::commands::restore::ArchivePlan;
use crate::commands::restore::scratch::is_scratch_collection;
use crate::count::counted;
use crate::error::{Kind, Result};
use crate::receiver::{AbsentColumns, Caution, TimeToLiveRule};
use crate::session::Session;
use crate::weaviate::{dropped_vectors, is_vectorless};

impl ArchivePlan {
    /// Adds the cautions, which warn of effects that the user may not expect, to the plan of the target. Reads the
    /// archive if the cautions depend on its objects; the job needs that summary of the objects anyway.
    pub(super) async fn add_cautions(&mut self, session: &Session) -> Result<()> {
        let mut lacking = Vec::new();
        self.target.cautions = self.find_cautions(session, &mut lacking).await?;
        let protected = self.protected_parts()?;
        if !protected.is_empty() {
            self.find_unstated_parts(session).await?;
        }
        self.target
            .add_overwrite_cautions(session, &protected, lacking)
            .await
    }

    /// Notes in the plan of the target what another program's file says nothing about, and warns of its absent columns.
    /// Notes nothing for a file whose objects the job is going to report as faulty.
    async fn find_unstated_parts(&mut self, session: &Session) -> Result<()> {
        if self.archive.is_ours() || !self.request.restores_objects(&self.archive) {
            return Ok(());
        }
        let there = self.target.schema_to_merge_into();
        let precheck = self.new_precheck(session);
        let contents = match precheck.summarise_objects(there).await {
            Ok(contents) => contents,
            Err(error) if matches!(error.kind(), Kind::Incompatible | Kind::Difference) => {
                return Ok(());
            }
            Err(error) => return Err(error.of_member(self.target.member)),
        };
        let unstated = precheck.unstated_parts(contents, there)?;
        let absent = precheck.absent_columns(contents, there)?;

        if !unstated.is_empty() && self.target.collection_may_hold_objects(session).await? {
            let caution = self.absent_columns_caution(&absent);
            self.target.cautions.extend(caution);
            self.target.absent_columns = unstated;
        }
        Ok(())
    }

    /// The warning that names the `absent` columns. A document with a schema gets none for its properties alone, because
    /// it leaves out those that were empty in its collection.
    fn absent_columns_caution(&self, absent: &AbsentColumns) -> Option<Caution> {
        let has_schema = !self.archive.foreign()?.lacks_definition;
        if absent.is_empty() || absent.vectors.is_empty() && has_schema {
            return None;
        }
        let text = format!(
            "objects of `{}` are not overwritten if they would lose their {}, for which the file \
             has no column",
            self.target.name,
            absent.describe()
        );
        Some(Caution::new("absent columns", text))
    }

    /// The warnings that the plan shows about this restore. Also adds to `lacking` each vector of the target that some
    /// archived objects lack, with the number of those objects.
    async fn find_cautions(
        &self,
        session: &Session,
        lacking: &mut Vec<(String, String)>,
    ) -> Result<Vec<Caution>> {
        let request = &self.request;
        let archive = &self.archive;
        let rules = self.target.rules;
        let mut all = self.target.wanted.cautions.clone();
        // A patch that removes the vector has a note of its own.
        let mut dropped = dropped_vectors(&self.target.fitted.definition)?;
        let in_archive = dropped_vectors(archive.last_definition())?;
        dropped.retain(|name| in_archive.contains(name));
        all.extend(dropped.iter().map(|name| Caution::of_dropped_vector(name)));
        if !request.restores_objects(archive) || request.retry.is_some() {
            return Ok(all);
        }

        let precheck = self.new_precheck(session);
        let there = self.target.schema_to_merge_into();
        let target = there.unwrap_or(&self.target.fitted.definition);
        all.extend(rules.lost_ref2vec_warning(target)?);
        let timestamps_warning = rules.new_timestamps_warning(target)?;
        if !is_scratch_collection(&self.target.name) {
            all.extend(timestamps_warning);
        }
        // A backup has saved all vectors unless it was told not to, so without any, its source had none.
        let has_vectors_of_source = archive.is_ours() && archive.header().options.vectors;
        if !is_scratch_collection(&self.target.name)
            && !request.skip_vectors
            && !has_vectors_of_source
            && precheck.lacks_all_vectors()
            && !is_vectorless(target)?
        {
            all.extend(self.target.no_vectors_warning(target, rules.words.origin)?);
        }

        let computed = precheck.vector_names_to_recompute(there)?;
        let models = precheck.vectors_with_changed_model(there)?;
        for model in models.iter().filter(|it| !computed.contains(&it.vector)) {
            all.push(model.old_vectors_kept_warning("--revectorize"));
        }
        // The job reports an archive that cannot be read, and continues with the others.
        if request.revectorize
            && let Ok(contents) = precheck.summarise_objects(there).await
        {
            let source = precheck.renamed_schema()?;
            let computing = self.target.schemas_for_vector_computation(&source);
            let objects =
                |names: &[String]| contents.describe_count_needing_vector(names, &computed);
            all.extend(computing.revectorize_cautions(
                &models,
                request.restores_vectors(archive),
                objects,
            )?);
        }

        if precheck.vectors_archive_may_lack(there)?.is_empty()
            && !TimeToLiveRule::expires_by_date_property(target)?
        {
            return Ok(all);
        }
        // The job reports an archive that cannot be read, and continues with the others.
        let Ok(contents) = precheck.summarise_objects(there).await else {
            return Ok(all);
        };
        for (vector, missing) in precheck.missing_vector_counts(contents, there)? {
            // A merge of selected properties keeps a vector that the whole archive lacks, even with `--force-schema`.
            if !rules.is_narrowed || missing != contents.count {
                lacking.push((vector, counted(missing, "object")));
            }
        }

        if let Some(mut expired) = rules.expired_objects_warning(contents.expired) {
            let absent = precheck.unstated_parts(contents, there)?;
            if !absent.is_empty() {
                expired.text += &format!(
                    "; with that flag, overwritten objects lose their {}, unless the file has all \
                     columns, as the edited table of a Parquet archive does",
                    absent.describe()
                );
            }
            all.push(expired);
        }
        Ok(all)
    }
}
