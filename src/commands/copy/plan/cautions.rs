//! Decides which vectors a copy leaves for the target to compute or keep, and adds cautions to the plan about what the
//! user may not expect.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::count::counted;
use crate::error::Result;
use crate::model::is_same_setting;
use crate::receiver::{
    TimeToLiveRule, VectorComputation, VectorModelChange, vector_names, vectors_missing_in_source,
};
use crate::session::Session;

impl CollectionPlan {
    /// Chooses the vectors that are not copied: those that only the target has, and with `--revectorize` those of an
    /// old model. A resumed job keeps its `recorded` choice, so that a collection never gets vectors of two models.
    /// Returns the names of the vectors that only the target has, each with words for the objects that lack it.
    pub fn choose_omitted_vectors(
        &mut self,
        recorded: Option<BTreeSet<String>>,
    ) -> Result<Vec<(String, String)>> {
        if self.request.skip_vectors {
            return self.add_revectorize_cautions(&[]).map(|()| Vec::new());
        }

        let source = &self
            .request
            .reshape
            .schema_with_renames_applied(&self.ends.found.definition)?;
        let rules = self.request.rules_for_writing_target();
        let there = self.target.schema_to_merge_into();
        let target = there.unwrap_or(&self.target.fitted.definition);

        let centroids = rules.lost_ref2vec_warning(target)?;
        let models =
            VectorModelChange::find_all(source, &self.target.fitted.definition, there, false)?;
        let lacking = there.map_or(Ok(Vec::new()), |it| vectors_missing_in_source(source, it))?;
        let mut left_out = BTreeSet::from_iter(lacking.clone());
        self.target.cautions.extend(centroids);

        let flags = self.flags_for_new_vectors();
        if self.request.revectorize && self.request.sync.is_none() {
            left_out.extend(VectorModelChange::outdated_vector_names(&models));
        }
        self.selection.left_out = recorded.unwrap_or(left_out);

        for model in &models {
            if self.selection.left_out.contains(&model.vector) {
                self.request.revectorize = true;
            } else {
                self.target
                    .cautions
                    .push(model.old_vectors_kept_warning(flags));
            }
        }
        self.add_revectorize_cautions(&models)?;

        Ok(lacking
            .into_iter()
            .map(|it| (it, "any object".to_owned()))
            .collect())
    }

    /// The flags with which the server replaces the vectors of an old model. A sync leaves out no single vectors, because
    /// all syncs of a standby must agree and its record holds only `--skip-vectors`.
    fn flags_for_new_vectors(&self) -> &'static str {
        match self.request.sync {
            Some(_) => "--skip-vectors --revectorize",
            None => "--revectorize",
        }
    }

    /// Refuses to copy the source's vectors into a collection to which the user's changes give another model. For a
    /// standby, the first sync has decided that. A job that `follows` its source may get objects even from an empty one.
    pub fn refuse_vectors_of_other_model(&self, follows: bool) -> Result<()> {
        let is_empty = self.seen.count == 0 && self.seen.to_activate.is_empty();
        if self.request.skip_vectors || self.is_standby || is_empty && !follows {
            return Ok(());
        }
        let reshape = &self.request.reshape;
        self.target.refuse_vectors_of_other_model(
            &reshape.schema_with_renames_applied(&self.ends.found.definition)?,
            &self.selection.left_out,
            self.flags_for_new_vectors(),
        )
    }

    /// Adds cautions to the plan that say what a flag lets overwritten objects lose. `lacking` is the result of
    /// [`Self::choose_omitted_vectors`].
    pub async fn add_overwrite_cautions(
        &mut self,
        session: &Session,
        lacking: Vec<(String, String)>,
    ) -> Result<()> {
        let Some(there) = self.target.schema_to_merge_into() else {
            return Ok(());
        };
        let source = &self.ends.found.definition;
        let protected = self
            .request
            .protected_parts(source, there, &self.selection.left_out)?;
        self.target
            .add_overwrite_cautions(session, &protected, lacking)
            .await
    }

    /// Adds cautions to the plan that say which vectors `--revectorize` computes. For a standby, only the first sync
    /// adds them.
    fn add_revectorize_cautions(&mut self, models: &[VectorModelChange]) -> Result<()> {
        if self.request.revectorize && !self.is_standby {
            let keeps_vectors = !self.request.skip_vectors;
            let said = self.with_vectors_to_compute(|it, objects| {
                it.revectorize_cautions(models, keeps_vectors, objects)
            })?;
            self.target.cautions.extend(said);
        }
        Ok(())
    }

    /// Describes the vectors that the target's server would compute for every object, so that the user can confirm the
    /// cost. Returns `None` if there are none, or if that is confirmed already.
    pub fn describe_unconfirmed_vector_cost(&self) -> Result<Option<String>> {
        if self.request.revectorize || self.is_standby && !self.request.skip_vectors {
            return Ok(None);
        }
        self.with_vectors_to_compute(|it, objects| {
            it.describe_computed_vectors("would compute", objects)
        })
    }

    /// Calls `ask` with the schemas that decide which vectors the target's server computes, and returns its result.
    /// `ask` also gets a function that takes the names of a vector and returns a phrase such as "at least 5 objects"
    /// for the objects that need it computed, or `None` if the vector is copied.
    pub fn with_vectors_to_compute<T>(
        &self,
        ask: impl FnOnce(&VectorComputation<'_>, &dyn Fn(&[String]) -> Option<String>) -> Result<T>,
    ) -> Result<T> {
        let request = &self.request;
        let seen = &self.seen;
        let source = request
            .reshape
            .schema_with_renames_applied(&self.ends.found.definition)?;
        let known = vector_names(&source)?;
        let mut objects = counted(seen.count, "object");
        if !seen.to_activate.is_empty() {
            objects = format!("at least {objects}");
        } else if request.subset.selects_objects() {
            objects = format!("at most {objects}");
        }
        let is_kept = |name: &String| {
            !request.skip_vectors && known.contains(name) && !self.selection.left_out.contains(name)
        };
        let computing = self.target.schemas_for_vector_computation(&source);
        ask(&computing, &|names| {
            (!names.iter().any(is_kept)).then(|| objects.clone())
        })
    }

    /// Adds a caution to the plan if objects that are alive in the source have expired by the target's time to live. It
    /// counts only active tenants.
    pub async fn add_expired_objects_caution(&mut self, session: &Session) -> Result<()> {
        let source = &self.ends.found.definition;
        let rules = self.request.rules_for_writing_target();
        let there = self.target.schema_to_merge_into();
        let target = there.unwrap_or(&self.target.fitted.definition);
        let target = &self
            .request
            .reshape
            .schema_with_renames_undone(source, target)?;
        let is_same = is_same_setting(
            &source.value()?["objectTtlConfig"],
            &target.value()?["objectTtlConfig"],
        );
        if is_same || self.is_standby {
            return Ok(());
        }
        let own_time = Timestamp::now().as_millisecond();
        let now = self.seen.server_time.unwrap_or(own_time);
        let copied =
            TimeToLiveRule::narrow_selection_to_unexpired(self.selection.clone(), source, now)?;
        if let Some(expired) = TimeToLiveRule::select_already_expired(copied, target, now)? {
            let count = self.seen.count_matching_objects(session, &expired);
            self.target.cautions.extend(
                count
                    .await?
                    .and_then(|it| rules.expired_objects_warning(it)),
            );
        }
        Ok(())
    }
}
