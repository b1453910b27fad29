//! Writes a batch outside of the lanes of a job, where the journal has no intent for it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::live::tenants::inactive::divide;
use crate::commands::receiver::Target;
use crate::error::Result;
use crate::job::{Bounds, Lane};
use crate::model::{Key, Tenant};
use crate::pipe::{Masked, Page, PropertiesOf, Reject, Sink};
use crate::retry::Policy;
use crate::weaviate::{CollectionSink, Effect, ReferenceSink};

/// The objects of a batch that are not complete in the target.
pub(in crate::commands) struct Unwritten {
    pub refused: Vec<Reject>,
    /// They were written without some of their references.
    pub unlinked: Vec<Reject>,
}

impl Target<'_> {
    /// Writes objects and their references to every replica, with retries. They are in doubt until that is done.
    pub async fn write(
        &self,
        policy: &Policy,
        (objects, references): (&CollectionSink, Option<&ReferenceSink>),
        page: &Page,
    ) -> Result<Unwritten> {
        let (batch, mender) = (batch_of(objects, page)?, &self.indexing.mender);
        self.note_written(&page.keys)?;
        batch.doubt(mender.intend(&page.keys)?);
        let refused = apply(policy, objects, batch).await?;
        let rejected: BTreeSet<&Key> = refused.iter().map(|it| &it.key).collect();
        let mut unlinked = Vec::new();
        if let Some(sink) = references {
            let stored = page.keys.iter().map(|key| !rejected.contains(key));
            let objects = Arc::new(Masked(page.objects.clone(), PropertiesOf(stored.collect())));
            let stored = Page {
                objects,
                ..page.clone()
            };
            let is_inactive = |tenant: &Tenant| self.referred.iter().any(|it| it.has(tenant));
            for window in divide(page.keys.iter().map(|it| &it.tenant), is_inactive) {
                let _in_use = self.activate(&self.referred, &window).await?;
                let part = stored.only(|key| window.binary_search(&key.tenant).is_ok());
                unlinked.extend(apply_page(policy, sink, &part).await?);
            }
        }
        mender.finish(&page.keys)?;
        let mut stored = page.keys.clone();
        stored.retain(|key| !rejected.contains(key));
        self.spread(stored, Effect::Written).await?;
        Ok(Unwritten { refused, unlinked })
    }
}

/// Applies one page, with retries. Returns the rejected objects.
pub(in crate::commands) async fn apply_page<K: Sink>(
    policy: &Policy,
    sink: &K,
    page: &Page,
) -> Result<Vec<Reject>> {
    apply(policy, sink, batch_of(sink, page)?).await
}

fn batch_of<K: Sink>(sink: &K, page: &Page) -> Result<K::Batch> {
    let mut batch = sink.begin(&Lane::alone(Bounds::ALL_KEYS));
    sink.append(&mut batch, page)?;
    Ok(batch)
}

async fn apply<K: Sink>(policy: &Policy, sink: &K, mut batch: K::Batch) -> Result<Vec<Reject>> {
    let mut tries = policy.tries("store a batch");
    let applied = loop {
        match Box::pin(sink.apply(&mut batch)).await {
            Ok(applied) => break applied,
            Err(error) => tries.pause(error).await?,
        }
    };
    policy.progress.touch();
    Ok(applied.rejects)
}
