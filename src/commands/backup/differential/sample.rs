//! A random choice among the objects that have the update time of their base.
//!
//! A classification, and a named vector that is dropped and added again, change objects and leave their times.

use crate::archive::Indexed;

/// Finds a change of 2 % of the objects in 99 of 100 runs.
const SIZE: usize = 256;

#[derive(Default)]
pub(super) struct Sample {
    chosen: Vec<Indexed>,
    offered: usize,
}

impl Sample {
    /// Every offered object has the same chance to stay.
    pub fn offer(&mut self, object: &Indexed) {
        self.offered += 1;
        if self.chosen.len() < SIZE {
            self.chosen.push(object.clone());
        } else if let Some(place) = self.chosen.get_mut(fastrand::usize(..self.offered)) {
            *place = object.clone();
        }
    }

    pub fn in_order(mut self) -> Vec<Indexed> {
        self.chosen.sort_by(|one, two| one.key.cmp(&two.key));
        self.chosen
    }
}
