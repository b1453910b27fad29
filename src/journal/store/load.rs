//! Reads a journal and checks that every record is intact, that none is missing, and that there are no others.
//!
//! After a disk failure each record may be intact although some are outdated. So the steps must match the number and
//! the running hash in the head record, and the ids must be exactly those that the steps refer to. Then the steps are
//! applied to the job.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::job::{Job, JobId, Step};
use crate::journal::store::record;
use crate::journal::store::record::{Address, Head, RunningHash, damaged_journal_error};
use crate::journal::store::retained_ids::{KeptIds, Lanes};

/// A journal that was read and is complete.
pub(in crate::journal) struct Loaded {
    pub(in crate::journal) job: Job,
    pub(in crate::journal) ids: KeptIds,
    pub(in crate::journal) lanes: Lanes,
    pub(in crate::journal) head: Head,
}

/// Rebuilds a job from the records of its journal. It takes the records of steps in order, and all others in any order.
pub(in crate::journal) struct Loader {
    job: Option<Job>,
    lanes: Lanes,
    head: Option<Head>,
    found: BTreeMap<Address, Vec<u8>>,
    steps: u64,
    chain: RunningHash,
    /// The parts of the current step that were read so far.
    gathered: Vec<u8>,
    next_part: u16,
    id: JobId,
}

impl Loader {
    pub(in crate::journal) fn for_job(id: &JobId) -> Self {
        Loader {
            job: Some(Job::default()),
            lanes: Lanes::for_job(id),
            head: None,
            found: BTreeMap::new(),
            steps: 0,
            chain: RunningHash::default(),
            gathered: Vec::new(),
            next_part: 0,
            id: id.clone(),
        }
    }

    /// Checks one record of the journal and adds it to what is loaded. A `value` of `None` removes the record.
    pub(in crate::journal) fn add_record(
        &mut self,
        address: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let address = Address::parse(address)?;
        let Some(value) = value else {
            self.found.remove(&address);
            return Ok(());
        };
        let body = record::check_and_extract_body(address, value)?;
        match address {
            Address::Head => self.head = Some(record::decode(body)?),
            Address::Step { number, part } => self.add_step_part(number, part, body)?,
            Address::Intended { .. } | Address::Kept { .. } => {
                self.found.insert(address, body.to_vec());
            }
        }
        Ok(())
    }

    fn add_step_part(&mut self, number: u64, part: u16, body: &[u8]) -> Result<()> {
        if (number, part) != (self.steps, self.next_part) {
            return Err(damaged_journal_error(format!(
                "entry {} is missing before entry {number}",
                self.steps
            )));
        }
        let (parts, chunk) = record::split_step_record(body)?;
        self.gathered.extend_from_slice(chunk);
        self.next_part += 1;
        if self.next_part < parts {
            return Ok(());
        }
        self.next_part = 0;
        let bytes = std::mem::take(&mut self.gathered);
        self.add_encoded_step(&bytes)
    }

    fn add_encoded_step(&mut self, bytes: &[u8]) -> Result<()> {
        let (step, mark) = record::decode_step(bytes)?;
        self.lanes
            .apply_step(&step, mark)
            .map_err(into_damaged_journal_error)?;
        self.chain = record::extend_hash(&self.chain, bytes);
        self.steps += 1;
        self.apply_step(step)
    }

    fn apply_step(&mut self, step: Step) -> Result<()> {
        // The job is `None` only after an illegal step, which stops the loading.
        let Some(job) = self.job.take() else {
            return Err(damaged_journal_error(
                "an entry follows one that is not allowed",
            ));
        };
        let number = self.steps - 1;
        let next = job.next(step).map_err(|cause| {
            damaged_journal_error(format!("entry {number} does not fit the entries before it"))
                .with_cause(cause)
        })?;
        self.job = Some(next);
        Ok(())
    }

    /// Checks that the journal is complete and returns it.
    pub(in crate::journal) fn into_checked_journal(mut self) -> Result<Loaded> {
        let head = self.take_checked_head()?;
        let ids = self.lanes.collect_kept_ids(&mut self.found)?;
        if !self.found.is_empty() {
            return Err(damaged_journal_error("some ids belong to no entry"));
        }
        Ok(Loaded {
            job: self.job.take().unwrap_or_default(),
            ids,
            lanes: self.lanes,
            head,
        })
    }

    /// Takes the journal's head record out of the loader. Fails if that record belongs to another job, or does not
    /// match the steps that were read.
    fn take_checked_head(&mut self) -> Result<Head> {
        let Some(head) = self.head.take() else {
            return self.head_of_empty_journal();
        };
        if head.job != self.id {
            return Err(damaged_journal_error(format!(
                "it belongs to job {}",
                head.job
            )));
        }
        // The running hash covers all steps, so it also reveals a wrong number of steps.
        if self.next_part != 0 || head.chain != self.chain {
            return Err(damaged_journal_error(format!(
                "entries are missing or were changed ({} found, {} committed)",
                self.steps, head.steps
            )));
        }
        Ok(head)
    }

    fn head_of_empty_journal(&self) -> Result<Head> {
        if self.steps != 0 || self.next_part != 0 || !self.found.is_empty() {
            return Err(damaged_journal_error(
                "the record with the number of entries is missing",
            ));
        }
        Ok(Head {
            job: self.id.clone(),
            number: 0,
            steps: 0,
            chain: self.chain,
        })
    }
}

fn into_damaged_journal_error(error: crate::error::Error) -> crate::error::Error {
    damaged_journal_error(error.message()).with_cause(error)
}
