//! Writes a list in which the target of a reference is missing.
//!
//! The server refuses to replace a list by such a one, but appends it. So the property is removed and then appended,
//! whatever `appendable` says. The list is sent in one request, because a merge would take a part of it for an
//! application's write. With tenants, the server refuses the missing targets, and stores the others.

use crate::count::counted;
use crate::error::Result;
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::references::batch::ObjectWriteProgress;
use crate::weaviate::references::calls::{ReferenceWriteOutcome, StoredVectors};
use crate::weaviate::references::links::ObjectReferences;
use crate::weaviate::references::sink::{ReferenceSink, must_skip};
use crate::weaviate::write::lookout::ConcurrentWriteLookout;

impl ReferenceSink {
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
        let appended = self.client.append_references(&self.name, &[&alone]).await;
        object.has_lost_append = appended.is_err();
        let is_all_refused = appended
            .as_ref()
            .is_ok_and(|failures| failures.iter().all(Option::is_some));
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
