//! Trains the vector compression of a copy's target or of a standby where the source has trained its own.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::QuantizerTrainingStates;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::error::Result;
use crate::job::Job;
use crate::live::indexes::{FillProgress, SourceTraining};
use crate::live::quantizers;
use crate::model::{Definition, Tenant};
use crate::pipe::Sink;
use crate::receiver::QuantizerLikenessToSource;

impl CollectionCopy<'_> {
    /// Records in the job whether the vector compression of each active tenant of the source is trained.
    pub(super) async fn record_source_training_states(&self) -> Result<()> {
        quantizers::record_training_states(&self.seen.live, &self.target.folder, &self.seen.chosen)
            .await
    }

    /// Returns a function that reads from the job's record which tenants the source has trained, by their names in the
    /// target.
    pub(super) fn source_training_state_reader(
        &self,
        facts: &MemberFacts,
    ) -> Result<SourceTraining> {
        let folder = self.target.folder.clone();
        let name = self.request.collection.clone();
        let tenants = self.copied_tenants(facts)?;
        let meaning = self.compare_quantizers_with_source()?;
        let in_target = Vec::from_iter(tenants.iter().map(|it| self.request.tenant_in_target(it)));
        Ok(Box::new(move || {
            let states = quantizers::recorded_training_states(&folder, &name, &tenants)?;
            let states = in_target.iter().cloned().zip(states.into_values());
            Ok(meaning.applicable_training_state(QuantizerTrainingStates::of(states.collect())))
        }))
    }

    fn compare_quantizers_with_source(&self) -> Result<QuantizerLikenessToSource> {
        let is_selection = self.request.subset.selects_objects();
        self.target
            .compare_quantizers_with_source(&self.source_definition, is_selection)
    }

    /// Wraps the sink of the objects pass, so that it has the server train the target's vector compression once a
    /// tenant has enough objects.
    pub(super) fn wrap_in_training_sink<K: Sink>(
        &self,
        sink: K,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<impl Sink + use<K>> {
        let in_target =
            |(tenant, count): &(Tenant, u64)| (self.request.tenant_in_target(tenant), *count);
        let totals = Vec::from_iter(self.seen.counts.iter().map(in_target));
        let made = &facts.full_create_stage_result()?.made.definition;
        let source = self.source_training_state_reader(facts)?;
        self.target
            .build_activating_training_sink(sink, job, made, source, &totals)
    }

    /// Trains the vector compression in those of these tenants of a standby in which the source has trained it. They
    /// must be active in both.
    pub(super) async fn train_standby_compression(
        &self,
        now: &Definition,
        tenants: Vec<Tenant>,
    ) -> Result<()> {
        let Some(trainer) = self.target.quantizer_trainer(now)? else {
            return Ok(());
        };
        if tenants.is_empty() {
            return Ok(());
        }
        let live = &self.seen.live;
        let tenants = BTreeSet::from_iter(tenants);
        let look = || Box::pin(quantizers::fetch_training_states(live, &tenants));
        let states = live.policy.run("ask for the state of the indexes", look);
        let states: BTreeMap<Tenant, Option<bool>> = states.await?;
        let source = self
            .compare_quantizers_with_source()?
            .applicable_training_state(QuantizerTrainingStates::of(states));
        let outcome =
            trainer.train_compression_where_due(&source, Some(&tenants), FillProgress::Earlier);
        let outcome = Box::pin(outcome).await?;
        for note in outcome.notes {
            self.session.emit_note(&note);
        }
        // A standby is trained only if its server shows that it has no indexing queue.
        if let Some(refusal) = outcome.refusal {
            self.target.record_refused_training(refusal.message)?;
        }
        Ok(())
    }
}
