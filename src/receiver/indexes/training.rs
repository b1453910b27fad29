//! Decides whether a job may have the quantizers (vector compression) of its target trained, and how much the source
//! says about that training.
//!
//! A job trains only the collections that it has created and still fills, and its standbys. When the server is asked to
//! train is decided in `live::indexes`; this module connects that to a target and to the sink of its first pass.

use std::collections::BTreeMap;

use crate::archive::QuantizerTrainingStates;
use crate::error::Result;
use crate::job::Job;
use crate::live::indexes::{
    CompressionTrainer, SourceTraining, TrainingDuringWrites, TrainingSink,
};
use crate::live::tenants::paused;
use crate::live::tenants::sink::ActivatingSink;
use crate::model::{Definition, Tenant};
use crate::pipe::Sink;
use crate::receiver::Target;
use crate::weaviate::TrainableQuantizers;

/// How far the training state of a source's quantizers (vector compression) applies to the target of a restore or a
/// copy.
#[derive(Clone, Copy)]
pub(crate) enum QuantizerLikenessToSource {
    /// The target has the same quantizers as the source, and gets all its objects.
    Same,
    /// The target has the same quantizers as the source but gets only some of its objects, which may be too few to
    /// train on.
    Selection,
    /// The target's quantizers differ from those of the source, or one of the two has none, so the source's training
    /// state does not apply.
    Other,
}

impl QuantizerLikenessToSource {
    /// Reduces the training state of the source's quantizers to the part that applies to the target.
    pub fn applicable_training_state(
        self,
        source: QuantizerTrainingStates,
    ) -> QuantizerTrainingStates {
        match self {
            QuantizerLikenessToSource::Same => source,
            QuantizerLikenessToSource::Selection => source.with_trained_as_unknown(),
            QuantizerLikenessToSource::Other => QuantizerTrainingStates::default(),
        }
    }
}

impl Target<'_> {
    /// Compares the target's quantizers with those in the source's schema, to tell how far the source's training state
    /// applies. `is_selection` is true if the job writes only some of the source's objects.
    pub fn compare_quantizers_with_source(
        &self,
        source: &Definition,
        is_selection: bool,
    ) -> Result<QuantizerLikenessToSource> {
        let both = TrainableQuantizers::of(source)?.zip(TrainableQuantizers::of(&self.definition)?);
        let is_alike = both.is_some_and(|(theirs, ours)| ours.has_same_kinds(&theirs));
        Ok(match (is_alike, is_selection) {
            (true, false) => QuantizerLikenessToSource::Same,
            (true, true) => QuantizerLikenessToSource::Selection,
            (false, _) => QuantizerLikenessToSource::Other,
        })
    }

    /// Builds the trainer for the target's quantizers (vector compression). `None` if the target, whose schema on the
    /// server is `made`, has nothing to train.
    pub fn quantizer_trainer(&self, made: &Definition) -> Result<Option<CompressionTrainer>> {
        Ok(
            TrainableQuantizers::of(made)?.map(|quantizers| CompressionTrainer {
                session: self.session.clone(),
                live: self.collection_handle(made),
                folder: self.folder.clone(),
                guard: self.guard.clone(),
                inactive: self.inactive.clone(),
                quantizers,
            }),
        )
    }

    /// Wraps the sink of the first pass so that it activates tenants as they are needed and, in a collection that the
    /// job has created, has the quantizers trained while objects are written. `totals` has the final number of objects
    /// of each tenant, where that is known.
    pub fn build_activating_training_sink<K: Sink>(
        &self,
        sink: K,
        job: &Job,
        made: &Definition,
        source: SourceTraining,
        totals: &[(Tenant, u64)],
    ) -> Result<ActivatingSink<TrainingSink<K>>> {
        self.forget_all_stage_progress()?;
        // The other processes of a partitioned job would not wait.
        let may_train = self.is_created_but_unreleased()? && !self.inactive.is_job_share();
        let mut early = None;
        if let Some(trainer) = self.quantizer_trainer(made)?
            && may_train
        {
            let totals = BTreeMap::from_iter(totals.iter().cloned());
            // The journal may have been lost during a training.
            let has_begun = self.may_have_received_batches(job)
                || !paused::paused_tenants(&self.folder, &self.name)?.is_empty();
            early = Some(TrainingDuringWrites::new(
                trainer, source, totals, has_begun,
            )?);
        }
        let sink = TrainingSink::new(sink, early);
        let mut referred = self.referred.clone();
        referred.retain(|it| self.early_references.collections.contains(&it.name));
        Ok(ActivatingSink::new(sink, &self.inactive, &referred))
    }
}
