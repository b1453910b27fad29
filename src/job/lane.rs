//! Lanes, which are the ranges of objects that one worker each reads in order, and the records of their batches.

use serde::{Deserialize, Serialize};

use crate::model::{Key, ObjectId, Tenant};

/// The number of a lane within its job. It is never reused for another range.
pub type LaneId = u32;

/// The index of a collection among those of a job; 0 in a job of one collection.
pub type Member = u32;

/// One walk of a job over all its objects. Each lane belongs to one pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Pass {
    /// The pass that moves objects with their properties and vectors.
    Objects,
    /// The pass that writes cross-references, after all objects exist.
    References,
}

/// The position at which a lane continues. All objects of the lane before that position are done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cursor {
    /// The position at the beginning of a lane, where no object is done yet.
    Start,
    /// Every object up to and including this key is done.
    After(Key),
    /// A position in an archive: the lane continues at object `ordinal` of the frame or part `frame`. A file of another
    /// program counts as one frame.
    At {
        /// The position of the frame or part in the archive's manifest.
        frame: u64,
        /// The position of the object in that frame.
        ordinal: u64,
    },
}

/// The range of objects that a lane reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bounds {
    /// The keys greater than `after` and not greater than `until`. `None` means that there is no such bound.
    Keys {
        /// The last key before the range.
        after: Option<Key>,
        /// The last key that belongs to the range.
        until: Option<Key>,
    },
    /// Frames or parts `from..to` of an archive.
    Frames {
        /// The position of the first frame or part in the range.
        from: u64,
        /// The position after the last frame or part in the range.
        to: u64,
    },
}

impl Bounds {
    /// The bounds that contain every key of a collection.
    pub const ALL_KEYS: Bounds = Bounds::Keys {
        after: None,
        until: None,
    };

    /// Returns consecutive ranges that together cover all keys, divided after each of the sorted `cuts`.
    pub(crate) fn divide_all_keys_at(mut cuts: Vec<Key>) -> Vec<Bounds> {
        cuts.dedup();
        let starts = std::iter::once(None).chain(cuts.iter().cloned().map(Some));
        let ends = cuts.iter().cloned().map(Some).chain([None]);
        let range = |(after, until)| Bounds::Keys { after, until };
        starts.zip(ends).map(range).collect()
    }

    /// True if the key lies within these bounds. Bounds of frames contain every key.
    pub(crate) fn contains_key(&self, key: &Key) -> bool {
        let Bounds::Keys { after, until } = self else {
            return true;
        };
        after.as_ref().is_none_or(|it| it < key) && until.as_ref().is_none_or(|it| key <= it)
    }

    /// True if a key of this tenant can lie within these bounds. Bounds of frames may contain every tenant.
    pub(crate) fn may_contain_tenant(&self, tenant: &Tenant) -> bool {
        let Bounds::Keys { after, until } = self else {
            return true;
        };
        after.as_ref().is_none_or(|it| it.tenant <= *tenant)
            && until.as_ref().is_none_or(|it| *tenant <= it.tenant)
    }

    /// True if these bounds can contain a key of the tenant. Unlike [`Bounds::may_contain_tenant`], it is false if the
    /// bounds begin right after the tenant's last possible key.
    pub(crate) fn has_keys_left_in_tenant(&self, tenant: &Tenant) -> bool {
        let is_passed = |key: &Key| key.tenant == *tenant && key.id == ObjectId::MAX;
        self.may_contain_tenant(tenant)
            && !matches!(self, Bounds::Keys { after: Some(key), .. } if is_passed(key))
    }

    /// Returns bounds with the same range of ids, but in `tenant`. These bounds must lie within one tenant.
    pub(crate) fn same_ids_in_tenant(&self, tenant: &Tenant) -> Bounds {
        let Bounds::Keys { after, until } = self else {
            return self.clone();
        };
        Bounds::Keys {
            after: after.as_ref().map(|key| key.in_tenant(tenant)),
            until: until.as_ref().map(|key| key.in_tenant(tenant)),
        }
    }

    /// True if no key or frame can lie within these bounds.
    pub fn is_empty(&self) -> bool {
        match self {
            Bounds::Keys {
                after: Some(after),
                until: Some(until),
            } => after >= until,
            Bounds::Keys { .. } => false,
            Bounds::Frames { from, to } => from >= to,
        }
    }

    /// Cuts the range at `end`, and returns the part that stays with the lane and the part that is split off. Returns
    /// `None` if `end` is not strictly between `cursor` and the end of the range, or if one of them counts frames and
    /// the other keys.
    pub fn cut(&self, cursor: &Cursor, end: &Cursor) -> Option<(Bounds, Bounds)> {
        let (kept, off) = match (self, end) {
            (Bounds::Keys { after, until }, Cursor::After(key)) => {
                let low = match cursor {
                    Cursor::After(done) => Some(done),
                    _ => after.as_ref(),
                };
                if low.is_some_and(|low| key <= low) {
                    return None;
                }
                (
                    Bounds::Keys {
                        after: after.clone(),
                        until: Some(key.clone()),
                    },
                    Bounds::Keys {
                        after: Some(key.clone()),
                        until: until.clone(),
                    },
                )
            }
            (Bounds::Frames { from, to }, Cursor::At { frame, ordinal: 0 }) => {
                let low = match cursor {
                    Cursor::At { frame, .. } => *frame,
                    _ => *from,
                };
                if *frame <= low {
                    return None;
                }
                (
                    Bounds::Frames {
                        from: *from,
                        to: *frame,
                    },
                    Bounds::Frames {
                        from: *frame,
                        to: *to,
                    },
                )
            }
            _ => return None,
        };
        (!kept.is_empty() && !off.is_empty()).then_some((kept, off))
    }
}

/// A range of objects that one worker reads in order, with the position that it has reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// The number of the lane within its job.
    pub id: LaneId,
    /// The pass that the lane belongs to.
    pub pass: Pass,
    /// The index of the lane's collection among those of the job.
    pub member: Member,
    /// The range of objects that the lane reads.
    pub bounds: Bounds,
    /// The position of the lane. Everything before it is durable at the sink and committed.
    pub cursor: Cursor,
    /// The sequence number of the lane's next batch.
    pub seq: u64,
    /// The number of objects that the lane's committed batches have handed to the sink.
    pub objects: u64,
    /// The record of a batch that was about to be written, but has no receipt yet. The sink may or may not have stored
    /// that batch.
    pub intent: Option<Intent>,
    /// True if the lane is finished.
    pub is_drained: bool,
}

impl Lane {
    /// A lane at the beginning of its range.
    pub fn new(id: LaneId, pass: Pass, (member, bounds): (Member, Bounds)) -> Self {
        Lane {
            id,
            pass,
            member,
            bounds,
            cursor: Cursor::Start,
            seq: 0,
            objects: 0,
            intent: None,
            is_drained: false,
        }
    }

    /// Creates a lane for a read outside of any job, which no journal records.
    pub fn alone(bounds: Bounds) -> Self {
        Lane::new(0, Pass::Objects, (0, bounds))
    }
}

/// The journal's record that a batch is about to be written to the sink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The sequence number of the batch.
    pub seq: u64,
    /// The cursor after the batch.
    pub end: Cursor,
    /// The number of objects in the batch.
    pub count: u32,
    /// The BLAKE3 hash of the batch's keys. It proves that a repeated batch has the same objects.
    pub hash: [u8; 32],
}

/// The position of a batch in a single-file archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Offset from the start of the file, in bytes.
    pub offset: u64,
    /// The length of the batch in bytes, including its separator.
    pub length: u64,
}

/// The number, the digest and the vector counts of one tenant's objects within a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantTally {
    /// The tenant; empty in a collection without tenants.
    pub tenant: Tenant,
    /// The number of the tenant's objects in the batch.
    pub count: u64,
    /// The sum of the objects' digests mod 2^256, little-endian; zero if the job computes none.
    pub digest: [u8; 32],
    /// How many of the tenant's objects have each vector; `None` if the job does not read the content of objects.
    pub vectors: Option<Vec<VectorTally>>,
}

/// The number of objects whose vector has a certain length.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VectorTally {
    /// The name of the vector; empty for the unnamed one.
    pub name: String,
    /// The number of dimensions; for a multi-vector, of each row.
    pub dimensions: u32,
    /// The number of objects that have this vector with these dimensions.
    pub count: u64,
}

/// The record of a committed batch. It is kept until the job ends; the receipts of a backup become the manifest of
/// the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The lane of the batch.
    pub lane: LaneId,
    /// The sequence number of the batch within the lane.
    pub seq: u64,
    /// The position of the batch in a single-file archive. The positions of all receipts cover the file without gaps.
    pub place: Option<Place>,
    /// Number of objects in the batch.
    pub count: u32,
    /// Bytes moved: the stored length for a backup, the sent length for a restore.
    pub bytes: u64,
    /// The first and the last key of the batch, in the order in which the lane has read them.
    pub span: Option<(Key, Key)>,
    /// The BLAKE3 hash of the stored bytes of the batch's frame or part.
    pub hash: [u8; 32],
    /// The number of the batch's objects that are now at the sink.
    pub accepted: u32,
    /// Number of objects that the server refused or could not return.
    pub rejected: u32,
    /// The length of `rejects.jsonl` including the lines of this batch, in bytes.
    pub rejects_length: u64,
    /// The counts of each tenant in the batch, in the order in which the tenants first appear.
    pub tenants: Vec<TenantTally>,
    /// One bit for each object of the batch, which is set if this job wrote the object.
    pub written: Written,
    /// How many of the batch's objects the target already had, and what became of them.
    pub conflicts: Conflicts,
}

/// Counts the objects of a batch that the target already had, by what became of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflicts {
    /// The number of existing objects that were equal and were not written again.
    pub equal: u32,
    /// The number of existing objects that differed and were replaced.
    pub overwritten: u32,
    /// The number of existing objects that differed and were kept.
    pub kept: u32,
}

/// One bit for each object that a batch handed to the sink, in order: set if the job wrote the object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    objects: u32,
    /// The bits, eight objects to a byte; `None` if all objects were written.
    bits: Option<Vec<u8>>,
}

impl Written {
    /// Records that every one of this many `objects` was written.
    pub fn all(objects: u32) -> Self {
        Written {
            objects,
            bits: None,
        }
    }

    /// Builds the record from one value for each object: true if it was written, false if it was rejected or skipped.
    pub fn of(objects: impl Iterator<Item = bool>) -> Self {
        let mut count = 0;
        let mut bits = Vec::new();
        let mut is_all = true;
        for is_written in objects {
            if count % 8 == 0 {
                bits.push(0);
            }
            if let Some(last) = bits.last_mut() {
                *last |= u8::from(is_written) << (count % 8);
            }
            is_all &= is_written;
            count += 1;
        }
        Written {
            objects: count,
            bits: (!is_all).then_some(bits),
        }
    }

    /// The number of objects that the batch handed to the sink.
    pub fn count(&self) -> u32 {
        self.objects
    }

    /// True if the job wrote the object at this position in the batch.
    pub fn has(&self, at: u64) -> bool {
        let is_set = |bits: &Vec<u8>| {
            let byte = bits.get((at / 8) as usize);
            byte.is_some_and(|byte| byte >> (at % 8) & 1 == 1)
        };
        at < u64::from(self.objects) && self.bits.as_ref().is_none_or(is_set)
    }
}
