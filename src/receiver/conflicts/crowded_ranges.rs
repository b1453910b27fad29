//! Remembers where a target has too many objects to read them as a range of ids.
//!
//! A lookup learns that by listing several times as many ids as its batch has. Each batch of a shuffled file spans nearly
//! all ids, and would learn the same again. The answer only chooses between two exact ways to read.

use std::collections::HashMap;

use crate::model::{Key, ObjectId, Tenant};
use crate::sync::Mutex;

/// The last batch of each tenant whose range had too many objects.
#[derive(Default)]
pub(super) struct CrowdedRanges(Mutex<HashMap<Tenant, CrowdedRange>>);

/// The middle half of a batch's ids. Other batches of a shuffled file span it, and those of a sorted file do not.
struct CrowdedRange {
    first: ObjectId,
    last: ObjectId,
    /// The range of the whole batch had at least this many objects.
    objects: usize,
}

impl CrowdedRanges {
    /// Notes that at least this many `objects` lie in the range of `keys`, which are sorted and of one tenant.
    pub fn note(&self, keys: &[Key], objects: usize) {
        let quarter = keys.len() / 4;
        if let [first, .., last] = &keys[quarter..keys.len() - quarter] {
            let range = CrowdedRange {
                first: first.id,
                last: last.id,
                objects,
            };
            self.0.lock().insert(first.tenant.clone(), range);
        }
    }

    /// True if the range of `keys`, which are sorted and of one tenant, probably has more than `most` objects.
    pub fn is_crowded(&self, keys: &[Key], most: usize) -> bool {
        let [first, .., last] = keys else {
            return false;
        };
        self.0.lock().get(&first.tenant).is_some_and(|known| {
            known.objects > most && first.id <= known.first && known.last <= last.id
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_that_spans_a_crowded_one_is_crowded() {
        let key = |id| Key::of(ObjectId::from_u128(id));
        let ranges = CrowdedRanges::default();
        ranges.note(&[10, 30, 70, 90].map(key), 500);
        let shuffled = [15, 80].map(key);
        assert!(ranges.is_crowded(&shuffled, 499));
        assert!(!ranges.is_crowded(&shuffled, 500), "a larger batch");
        assert!(!ranges.is_crowded(&[91, 200].map(key), 100), "sorted");
        assert!(!ranges.is_crowded(&[40, 60].map(key), 100), "narrow");
        let elsewhere = shuffled.map(|key| key.in_tenant(&Tenant::named("other")));
        assert!(!ranges.is_crowded(&elsewhere, 100));
    }
}
