//! The doubts of a job about the objects of one collection.
//!
//! A *doubt* is a write whose outcome is unknown, for example because the job was interrupted. The server may have
//! stored the object without indexing it. The object may also still have a *nudge*: a one-bit change of a vector or of
//! coordinates that makes the server index the object again.
//!
//! A job remembers its doubts across a crash, besides the intents in its journal. `reindexer.rs` resolves them, and
//! `live/indexes/interrupted.rs` stores them in the job's folder.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::model::Key;
use crate::weaviate::index::outages::Outages;
use crate::weaviate::index::points::Nudge;

const FORMAT_VERSION: u8 = 1;
/// The maximum number of nudges (temporary changes of one bit) that are remembered after they were undone. It also
/// limits the remembered objects that were indexed again.
const MAX_UNDONE_NUDGES: usize = 10_000;

/// A job's durable record of the objects that may be missing from the indexes, and of those that may still have a
/// nudge: a temporary change of one bit that makes the server index the object again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Doubts {
    /// The objects whose write has begun and is not known to have ended.
    pub(super) unfinished: BTreeSet<Key>,
    nudges: BTreeMap<Key, (Nudge, Progress)>,
    /// The first objects that were indexed again. That can leave them cut off in a young graph.
    pub(super) indexed_again: BTreeSet<Key>,
    /// The number of objects that were in doubt and could only be written again as they are.
    pub(super) unmended: u64,
    /// The outages of replicas. They are stored after the other fields. Older records lack them.
    #[serde(skip)]
    pub(super) outages: Outages,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Progress {
    Sent,
    /// An earlier request with the nudge may still be on its way.
    SentAgain,
    /// The true value is back, unless that earlier request arrives late.
    Undone,
}

impl Doubts {
    /// Reads what [`Doubts::to_bytes`] wrote. No bytes mean no doubts.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let parsed = match bytes {
            [] => Some(Doubts::default()),
            [FORMAT_VERSION, rest @ ..] => match postcard::take_from_bytes(rest) {
                Ok((doubts, [])) => Some(doubts),
                Ok((doubts, rest)) => postcard::from_bytes(rest)
                    .ok()
                    .map(|outages| Doubts { outages, ..doubts }),
                Err(_) => None,
            },
            _ => None,
        };
        let message = "cannot read the job's list of interrupted writes";
        parsed.ok_or_else(|| Error::new(Kind::JournalDamaged, message))
    }

    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        postcard::to_extend(&(self, &self.outages), vec![FORMAT_VERSION]).map_err(|cause| {
            Error::new(Kind::Failed, "cannot record interrupted writes").with_cause(cause)
        })
    }

    /// The sorted keys of the objects that may still have a nudge: a temporary change of one bit in a vector or in
    /// coordinates, which makes the server index the object again.
    pub fn keys_with_flipped_bits(&self) -> Vec<Key> {
        let open = self
            .nudges
            .iter()
            .filter(|(_, (_, progress))| *progress != Progress::Undone);
        open.map(|(key, _)| key.clone()).collect()
    }

    /// The objects whose write has begun and is not known to have ended.
    pub fn unfinished(&self) -> &BTreeSet<Key> {
        &self.unfinished
    }

    /// Every object that this record names, sorted.
    pub(super) fn keys(&self) -> BTreeSet<Key> {
        self.nudges
            .keys()
            .chain(&self.unfinished)
            .cloned()
            .collect()
    }

    pub(super) fn nudge_of(&self, key: &Key) -> Option<Nudge> {
        self.nudges.get(key).map(|(nudge, _)| *nudge)
    }

    pub(super) fn add_nudge(&mut self, key: Key, nudge: Nudge) {
        let earlier = self.nudges.get(&key);
        let progress = earlier.map_or(Progress::Sent, |_| Progress::SentAgain);
        self.nudges.insert(key, (nudge, progress));
    }

    /// Records that the object has its true value and is indexed. True if it was nudged.
    pub(super) fn mark_restored_and_indexed(&mut self, key: &Key) -> bool {
        self.unfinished.remove(key);
        let Some((nudge, progress)) = self.nudges.remove(key) else {
            return false;
        };
        if self.indexed_again.len() < MAX_UNDONE_NUDGES {
            self.indexed_again.insert(key.clone());
        }
        if progress != Progress::Sent && self.nudges.len() < MAX_UNDONE_NUDGES {
            self.nudges.insert(key.clone(), (nudge, Progress::Undone));
        }
        true
    }

    pub(super) fn forget(&mut self, key: &Key) {
        self.unfinished.remove(key);
        self.nudges.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_opens_with_and_without_its_outages() {
        let mut doubts = Doubts::parse(&[FORMAT_VERSION, 0, 0, 0, 7]).unwrap();
        assert_eq!((doubts.unmended, doubts.outages.count), (7, None));
        doubts.outages.count = Some(2);
        let again = Doubts::parse(&doubts.to_bytes().unwrap()).unwrap();
        assert_eq!((again.unmended, again.outages.count), (7, Some(2)));
    }
}
