//! Divides a part that is too large for the link to its store.
//!
//! An upload cannot continue after a cut, and the pieces of a multipart upload have at least 5 MiB. So the objects of
//! such a part go into smaller parts. They are decoded from the part, because keeping their pages would cost every
//! backup memory.

use std::time::Duration;

use crate::archive::layout::UnitReader;
use crate::error::{Error, Kind, Result};
use crate::job::Cursor;
use crate::pipe::{Budget, Pace, Page, Portion, Reject, TimeOuts};

/// The size in bytes up to which a part is never divided. If the upload of a smaller part fails, its size is not the
/// cause.
pub(super) const MAX_UNDIVIDED_PART_BYTES: usize = 64 << 10;
/// The maximum memory, in bytes, of the objects in one piece of a part that is divided for its upload.
const MAX_PIECE_MEMORY_BYTES: usize = 4 << 20;
const KIB: usize = 1 << 10;

/// An estimate of how many bytes the connection to a store can carry in one upload.
#[derive(Default)]
pub(super) struct UploadSizeLimit {
    pace: Pace,
    /// The current size limit of an upload, in KiB.
    portion: Portion,
    /// True while a size that the user chose has not failed.
    is_chosen: bool,
}

impl UploadSizeLimit {
    pub fn new(is_chosen: bool) -> Self {
        UploadSizeLimit {
            is_chosen,
            ..UploadSizeLimit::default()
        }
    }

    pub fn max_bytes(&self) -> usize {
        let timely = if self.is_chosen {
            usize::MAX
        } else {
            self.pace.most()
        };
        timely.min(self.portion.most().saturating_mul(KIB))
    }

    /// True if `bytes` is clearly too much for one upload. It allows a margin, because the size of a piece is an
    /// estimate.
    pub fn is_exceeded_by(&self, bytes: usize) -> bool {
        bytes > MAX_UNDIVIDED_PART_BYTES && bytes / 3 * 2 > self.max_bytes()
    }

    pub fn note_upload(&mut self, bytes: usize, took: Duration) {
        self.pace.carried(bytes, took);
        // A piece of half the maximum counts as a full one.
        self.portion.went_well(2 * bytes / KIB, took);
    }

    pub fn note_failed_upload(&mut self, bytes: usize, took: Duration, time_outs: &mut TimeOuts) {
        self.pace.lost(bytes, took);
        if time_outs.count() {
            self.portion.halve(bytes / KIB, took);
            self.is_chosen = false;
        }
    }
}

/// Divides the objects of a part that is too large to upload into smaller parts.
pub(super) struct PartSplitter {
    pub reader: Box<dyn UnitReader>,
    pub objects: usize,
    /// The average stored bytes of an object; at least 1.
    pub object_bytes: usize,
    pub unreadable: Vec<Reject>,
}

impl PartSplitter {
    /// Takes the next objects as a page whose part will have about `most` stored bytes or fewer.
    pub fn take(&mut self, most: usize) -> Result<Page> {
        let pieces = (self.objects * self.object_bytes).div_ceil(most).max(1);
        let wanted = self.objects.div_ceil(pieces);
        let taken = self
            .reader
            .take(Budget::of(wanted as u32, MAX_PIECE_MEMORY_BYTES))?;
        let (Some(last), Some(left)) = (
            taken.keys.last(),
            self.objects.checked_sub(taken.keys.len()),
        ) else {
            return Err(Error::new(
                Kind::Failed,
                "a file of the archive does not have the objects that were encoded",
            ));
        };
        self.objects = left;
        let passed = self
            .unreadable
            .extract_if(.., |it| left == 0 || it.key <= *last);
        let unreadable = passed.collect();
        let end = Cursor::After(last.clone());
        Ok(Page {
            unreadable,
            ..taken.into_page(end, left == 0)
        })
    }
}
