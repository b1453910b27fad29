//! Which targets a job may train: those that it has created and still fills, and its standbys.

use std::collections::BTreeMap;

use crate::archive::Training;
use crate::commands::live::indexes::{EarlyTraining, SourceTraining, Trainer, TrainingSink};
use crate::commands::live::tenants::paused;
use crate::commands::live::tenants::sink::ActivatingSink;
use crate::commands::receiver::Target;
use crate::error::Result;
use crate::job::Job;
use crate::model::{Definition, Tenant};
use crate::pipe::Sink;
use crate::weaviate::Quantizers;

/// How much the state of a source says about its target.
#[derive(Clone, Copy)]
pub(in crate::commands) enum Likeness {
    Same,
    /// The target gets only some of the objects.
    Selection,
    /// The target has another quantizer.
    Other,
}

impl Likeness {
    pub fn apply(self, source: Training) -> Training {
        match self {
            Likeness::Same => source,
            Likeness::Selection => source.of_selection(),
            Likeness::Other => Training::default(),
        }
    }
}

impl Target<'_> {
    /// For a source with this definition.
    pub fn likeness(&self, source: &Definition, is_selection: bool) -> Result<Likeness> {
        let both = Quantizers::of(source)?.zip(Quantizers::of(&self.definition)?);
        let is_alike = both.is_some_and(|(theirs, ours)| ours.are_like(&theirs));
        Ok(match (is_alike, is_selection) {
            (true, false) => Likeness::Same,
            (true, true) => Likeness::Selection,
            (false, _) => Likeness::Other,
        })
    }

    /// `None` if the collection, which has the definition `made`, has nothing to train.
    pub fn trainer(&self, made: &Definition) -> Result<Option<Trainer>> {
        Ok(Quantizers::of(made)?.map(|quantizers| Trainer {
            session: self.session.clone(),
            live: self.handle(made),
            folder: self.folder.clone(),
            guard: self.guard.clone(),
            inactive: self.inactive.clone(),
            quantizers,
        }))
    }

    /// Makes the sink of the first pass train and activate tenants. `totals` are the final numbers of objects, where they are known.
    pub fn training<K: Sink>(
        &self,
        sink: K,
        job: &Job,
        made: &Definition,
        source: SourceTraining,
        totals: &[(Tenant, u64)],
    ) -> Result<ActivatingSink<TrainingSink<K>>> {
        self.forget_searched()?;
        // The other processes of a partitioned job would not wait.
        let may_train = self.is_created()? && !self.inactive.is_share();
        let mut early = None;
        if let Some(trainer) = self.trainer(made)?.filter(|_| may_train) {
            let totals = BTreeMap::from_iter(totals.iter().cloned());
            // The journal may have been lost during a training.
            let has_begun =
                self.has_begun(job) || !paused::recorded(&self.folder, &self.name)?.is_empty();
            early = Some(EarlyTraining::new(trainer, source, totals, has_begun)?);
        }
        let sink = TrainingSink::new(sink, early);
        Ok(ActivatingSink::new(sink, &self.inactive, &[]))
    }
}
