//! Checks that the receipts of a document follow each other without gaps from the end of the header.

use crate::archive::trailer::Frame;
use crate::error::{Error, Kind, Restart, Result};
use crate::job::Receipt;

/// Receipts that have bytes, in the order of the file.
pub(crate) struct ContiguousReceipts<'a> {
    pub(crate) receipts: Vec<&'a Receipt>,
    /// The offset at which the last receipt's frame ends.
    pub(crate) end: u64,
}

impl<'a> ContiguousReceipts<'a> {
    /// Checks that `receipts` follow each other without gap or overlap from `start`. Batches without objects have the
    /// length 0 and may be anywhere.
    pub(crate) fn of(receipts: &[&'a Receipt], start: u64) -> Result<Self> {
        let mut placed = Vec::with_capacity(receipts.len());
        for receipt in receipts {
            match receipt.place {
                Some(place) if place.length > 0 => placed.push((place, *receipt)),
                None if receipt.count > 0 => {
                    return Err(journal_mismatch_error(
                        "a batch has no place in it".to_owned(),
                    ));
                }
                _ => {}
            }
        }
        placed.sort_by_key(|(place, _)| place.offset);
        let mut end = start;
        for (place, _) in &placed {
            if place.offset != end {
                return Err(journal_mismatch_error(format!(
                    "bytes {end} to {} belong to no batch or to two",
                    place.offset
                )));
            }
            end = end
                .checked_add(place.length)
                .ok_or_else(|| journal_mismatch_error("it has no end".to_owned()))?;
        }
        Ok(ContiguousReceipts {
            receipts: placed.into_iter().map(|(_, receipt)| receipt).collect(),
            end,
        })
    }

    /// The entries for the table of contents, one frame for each receipt.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let frame = |receipt: &&Receipt| Frame::of(receipt, String::new());
        self.receipts.iter().map(frame).collect()
    }
}

fn journal_mismatch_error(why: String) -> Error {
    Error::new(
        Kind::JournalDamaged,
        format!("the journal does not describe the unfinished archive: {why}"),
    )
    .with_restart_hint(Restart::start_over())
}
