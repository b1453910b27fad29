//! Writes a list in which the target of a reference is missing.
//!
//! The server refuses to replace a list by such a one, but appends it. So the property is removed and then appended,
//! whatever `appendable` says. The list is sent in one request, because a merge would take a part of it for an
//! application's write. With tenants, the server refuses the missing targets, and stores the others.
//!
//! Where an append would outdate indexes, the job's judge may choose another way; see `dead_lists`.

use std::sync::atomic::Ordering;

use crate::count::counted;
use crate::error::Result;
use crate::model::{Key, Tenant};
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::references::batch::{ObjectWriteProgress, ReferenceBatch};
use crate::weaviate::references::calls::{ReferenceWriteOutcome, StoredVectors};
use crate::weaviate::references::links::ObjectReferences;
use crate::weaviate::references::sink::{ReferenceSink, must_skip};
use crate::weaviate::write::lookout::ConcurrentWriteLookout;

impl ReferenceSink {
    /// Replaces the list at position `at` of an object by its targets that are not `missing`. The others leave the list,
    /// and become a fault of the object. The outcome is `Dangling` if the list must be appended after all.
    pub(super) async fn replace_without(
        &self,
        object: &mut ObjectWriteProgress,
        at: usize,
        missing: &[bool],
    ) -> Result<ReferenceWriteOutcome> {
        // The append of a list without any existing target stores nothing, and its removal leaves no empty list.
        if !(missing.contains(&true) && missing.contains(&false)) {
            return Ok(ReferenceWriteOutcome::Dangling);
        }
        let mut links = object.links.clone();
        let targets = links.lists[at].targets.iter().zip(missing);
        let failures = Vec::from_iter(targets.map(|(beacon, is_missing)| {
            is_missing.then(|| format!("no object found for {beacon}"))
        }));
        report_refused(&mut links, at, &failures);

        let answer = self
            .client
            .replace_references(&self.name, &links.key, &links.lists[at])
            .await?;
        if answer == ReferenceWriteOutcome::Done {
            object.links = links;
            // A doubt alone has no object with a fault indexed again.
            object.awaits_reindexing |= object.is_doubted;
        }
        Ok(answer)
    }

    /// Has the judge record the objects of a batch whose indexes an append has outdated so far.
    pub(super) fn record_outdated_objects(&self, batch: &ReferenceBatch) -> Result<()> {
        let outdated = batch.objects.iter().filter(|it| it.has_outdated_indexes);
        let keys = Vec::from_iter(outdated.map(|it| it.links.key.clone()));
        match &self.judge {
            Some(judge) if !keys.is_empty() => judge.record_outdated(&keys),
            _ => Ok(()),
        }
    }

    /// Has the judge record the first object to which the sink appends, before it does. A killed job then knows of it even
    /// if it never repeats the append. A tenant may refuse the whole list, so its objects are recorded only afterwards.
    fn announce_first_append(&self, key: &Key) -> Result<()> {
        if let Some(judge) = &self.judge
            && key.tenant == Tenant::NONE
            && !self.has_announced_append.load(Ordering::Relaxed)
        {
            judge.record_outdated(std::slice::from_ref(key))?;
            self.has_announced_append.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Writes the list at position `at` of an object by removing and appending it, which may be repeated. References
    /// that the server refuses leave the list, and become a fault of the object. `None` if the lookout spares it.
    pub(super) async fn append_dangling(
        &self,
        object: &mut ObjectWriteProgress,
        at: usize,
        lookout: Option<&dyn ConcurrentWriteLookout>,
    ) -> Result<Option<ReferenceWriteOutcome>> {
        let key = object.links.key.clone();
        let alone = ObjectReferences {
            key: key.clone(),
            lists: vec![object.links.lists[at].clone()],
            faults: Vec::new(),
        };

        let mut vectors = StoredVectors::default();
        if self.has_vectorizer || object.is_doubted {
            let fetched = self.client.fetch_object_with_vectors(&self.name, &key);
            let Some(body) = fetched.await? else {
                return Ok(Some(ReferenceWriteOutcome::Missing));
            };
            if self.has_vectorizer {
                vectors = StoredVectors::parse(&key, &body)?;
            }
            // A lost append may have stored the list. If that took longer than the time-out, so would another.
            let stored = self.collect_links(&RestPage::parse_single_object(body, &key.tenant)?)?;
            if object.is_doubted && stored.iter().any(|it| alone.matches_stored(it)) {
                object.set_outdated_indexes(self.append_rule.outdates_indexes);
                return Ok(Some(ReferenceWriteOutcome::Done));
            }
        }

        if must_skip(lookout, &key).await? {
            return Ok(None);
        }
        let property = &alone.lists[0].property;
        let removed = self
            .client
            .remove_references(&self.name, &key, property, vectors);
        match removed.await? {
            ReferenceWriteOutcome::Done => {}
            answer => return Ok(Some(answer)),
        }

        if must_skip(lookout, &key).await? {
            return Ok(None);
        }
        self.announce_first_append(&key)?;
        let appended = self.client.append_references(&self.name, &[&alone]).await;
        object.has_lost_append = appended.is_err();
        let is_all_refused = match &appended {
            Ok(failures) => failures.iter().all(Option::is_some),
            // With a judge, a tenant gets only a list in which no target was found.
            Err(_) => self.judge.is_some() && key.tenant != Tenant::NONE,
        };
        object.set_outdated_indexes(self.append_rule.outdates_indexes && !is_all_refused);
        Ok(Some(report_refused(&mut object.links, at, &appended?)))
    }
}

/// Moves the references that the server has refused from the list at position `at` to the faults of the object.
/// `failures` has an entry for each reference of the list.
fn report_refused(
    links: &mut ObjectReferences,
    at: usize,
    failures: &[Option<String>],
) -> ReferenceWriteOutcome {
    let Some(words) = failures.iter().flatten().next() else {
        return ReferenceWriteOutcome::Done;
    };
    let refused = failures.iter().flatten().count();
    let list = &mut links.lists[at];
    links.faults.push(format!(
        "the server refuses {refused} of {} in `{}`: {words}",
        counted(failures.len() as u64, "reference"),
        list.property
    ));

    let mut failures = failures.iter();
    list.targets.retain(|_| failures.next() == Some(&None));
    if list.targets.is_empty() {
        ReferenceWriteOutcome::Dangling
    } else {
        ReferenceWriteOutcome::Done
    }
}
