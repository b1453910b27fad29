//! A random sample of the objects that have the same update time as in the base, which are read to find hidden changes.
//!
//! A classification, and a named vector that is dropped and added again, change objects and leave their update times as
//! they were.

use crate::archive::ObjectIndexEntry;

/// The number of objects in the sample. It is enough to find a change of 2 % of the objects in 99 of 100 backups.
const SIZE: usize = 256;

/// A random sample of at most [`SIZE`] objects, which shows whether contents have changed without a new update time.
#[derive(Default)]
pub(super) struct Sample {
    chosen: Vec<ObjectIndexEntry>,
    offered: usize,
}

impl Sample {
    /// Considers `object` for the sample. Every offered object has the same chance to be in it at the end.
    pub fn maybe_add_at_random(&mut self, object: &ObjectIndexEntry) {
        self.offered += 1;
        if self.chosen.len() < SIZE {
            self.chosen.push(object.clone());
        } else if let Some(place) = self.chosen.get_mut(fastrand::usize(..self.offered)) {
            *place = object.clone();
        }
    }

    pub fn into_sorted(mut self) -> Vec<ObjectIndexEntry> {
        self.chosen.sort_by(|one, two| one.key.cmp(&two.key));
        self.chosen
    }
}
