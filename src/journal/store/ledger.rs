//! The implementation of [`Store`] on top of a [`Medium`]. It decides what is written, and in which order it becomes
//! durable.
//!
//! A commit is `write`, `flush`, `sync_data`, and is acknowledged only after the last call has returned. After any
//! error the ledger refuses all calls, because it is unknown what reached the disk; it must be opened again.

use std::collections::BTreeMap;

use crate::error::{Error, Kind, Result};
use crate::job::{Cursor, Job, JobId, LaneId, Step};
use crate::journal::store::ids;
use crate::journal::store::load::Loader;
use crate::journal::store::record;
use crate::journal::store::record::{Address, Head, IdsMark};
use crate::journal::store::retained_ids::{KeptIds, Lanes};
use crate::journal::{Entry, Store};
use crate::model::Key;

/// The changes of a commit: a value to store, or `None` to remove the record.
pub(in crate::journal) type Changes = BTreeMap<Address, Option<Vec<u8>>>;

type Records = Vec<(Address, Vec<u8>)>;

/// Receives the records from [`Medium::load`]: the address, and the value or `None` for a removal.
pub(in crate::journal) type RecordReceiver<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<()> + 'a;

/// The storage that holds a journal's records: a sled database or a file.
pub(in crate::journal) trait Medium: Send + 'static {
    /// Passes every stored record to `take`; the records of steps come in order. This method is called once, before any
    /// other.
    fn load(&mut self, take: &mut RecordReceiver<'_>) -> Result<()>;
    /// Writes all changes of a commit, or none of them. The changes need not be durable on return.
    fn write(&mut self, changes: &Changes) -> Result<()>;
    /// Passes all written data to the operating system.
    fn flush(&mut self) -> Result<()>;
    /// Makes all flushed data durable.
    fn sync_data(&mut self) -> Result<()>;
}

/// A journal that stores its records in a [`Medium`], with what it must know to append the next commit.
pub(in crate::journal) struct Ledger<M> {
    medium: M,
    head: Head,
    lanes: Lanes,
    poison: Option<String>,
}

impl<M: Medium> Ledger<M> {
    /// Loads and checks the journal in `medium`. Returns it with the job's recovered progress and the retained ids.
    pub(in crate::journal) fn open(mut medium: M, id: &JobId) -> Result<(Self, Job, KeptIds)> {
        let mut loader = Loader::for_job(id);
        medium.load(&mut |address, value| loader.add_record(address, value))?;
        let loaded = loader.into_checked_journal()?;
        let ledger = Ledger {
            medium,
            head: loaded.head,
            lanes: loaded.lanes,
            poison: None,
        };
        Ok((ledger, loaded.job, loaded.ids))
    }

    #[cfg(test)]
    pub(in crate::journal) fn medium_mut(&mut self) -> &mut M {
        &mut self.medium
    }

    fn commit(&mut self, entries: &[Entry]) -> Result<()> {
        let mut changes = Changes::new();
        for entry in entries {
            self.add_entry_to_commit(entry, &mut changes)?;
        }
        self.head.number += 1;
        let head = record::add_version_and_checksum(Address::Head, &record::encode(&self.head)?);
        changes.insert(Address::Head, Some(head));
        self.medium.write(&changes)?;
        self.medium.flush()?;
        // sled's flush does not sync the file.
        self.medium.sync_data()
    }

    fn add_entry_to_commit(&mut self, entry: &Entry, changes: &mut Changes) -> Result<()> {
        let (mark, records) = self.pack_ids_of_entry(entry)?;
        for obsolete in self.lanes.apply_step(&entry.step, mark)? {
            changes.insert(obsolete, None);
        }
        let bytes = record::encode_step(&entry.step, mark)?;
        let step = record::split_step_into_records(self.head.steps, &bytes)?;
        for (address, value) in records.into_iter().chain(step) {
            changes.insert(address, Some(value));
        }
        self.head.chain = record::extend_hash(&self.head.chain, &bytes);
        self.head.steps += 1;
        Ok(())
    }

    fn pack_ids_of_entry(&mut self, entry: &Entry) -> Result<(Option<IdsMark>, Records)> {
        match &entry.step {
            Step::Intended(lane, intent) => {
                let lane = *lane;
                let place = |part| Address::Intended { lane, part };
                self.pack_ids_of_batch(lane, intent.seq, &intent.end, &entry.keys, place)
            }
            Step::Committed(lane, receipt, cursor) => {
                let lane = *lane;
                let seq = receipt.seq;
                let place = |part| Address::Kept { lane, seq, part };
                self.pack_ids_of_batch(lane, seq, cursor, &entry.keys, place)
            }
            _ if entry.keys.is_empty() => Ok((None, Vec::new())),
            _ => Err(Error::new(
                Kind::Failed,
                "ids were submitted without a batch",
            )),
        }
    }

    fn pack_ids_of_batch(
        &mut self,
        lane: LaneId,
        seq: u64,
        cursor: &Cursor,
        keys: &[Key],
        place: impl Fn(u16) -> Address,
    ) -> Result<(Option<IdsMark>, Records)> {
        let (bodies, running) =
            ids::pack_ids(lane, seq, cursor, keys, self.lanes.running_hash(lane))?;
        let parts = record::checked_part_number(bodies.len())?;
        let records = bodies.into_iter().zip(0..parts).map(|(body, part)| {
            let address = place(part);
            (address, record::add_version_and_checksum(address, &body))
        });
        Ok((Some(IdsMark { parts, running }), records.collect()))
    }
}

impl<M: Medium> Store for Ledger<M> {
    fn append(&mut self, entries: &[Entry]) -> Result<()> {
        if let Some(cause) = &self.poison {
            return Err(Error::new(
                Kind::Failed,
                format!("the journal was closed by an earlier error: {cause}"),
            ));
        }
        if entries.is_empty() {
            return Ok(());
        }
        let number = self.head.number;
        let outcome = self.commit(entries);
        if let Err(error) = &outcome {
            self.head.number = number;
            self.poison = Some(error.message().to_owned());
        }
        outcome
    }

    fn last_number(&self) -> u64 {
        self.head.number
    }
}
