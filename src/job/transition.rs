//! The rules of a job: which step may follow which, and what it changes.

use std::collections::BTreeMap;

use crate::job::lane::{Bounds, Conflicts, Cursor, Intent, Lane, LaneId, Member, Pass, Receipt};
use crate::job::step::{Facts, IllegalStep, Phase, Step, Summary, Tally, illegal_step_error};

/// The state of a job after all its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The phase that the job is in.
    pub phase: Phase,
    /// The names of the finished stages, in order.
    pub stages: Vec<String>,
    /// The results of the finished stages.
    pub facts: Facts,
    /// The number of objects to move in the current pass, if known.
    pub expected: Option<u64>,
    /// All lanes, including finished ones; the index is the lane's number.
    pub lanes: Vec<Lane>,
    /// The receipts of all batches of the objects pass, and of those batches of the references pass that have met
    /// existing objects, in commit order.
    pub receipts: Vec<Receipt>,
    /// The collections that have failed in this attempt, each with its error message.
    pub set_aside: BTreeMap<Member, String>,
    /// The numbers of objects, bytes and batches that the objects pass has committed.
    pub tally: Tally,
    /// Counts of the references pass for each collection. An object counts once, however many references it has.
    pub references: BTreeMap<Member, Tally>,
    /// The length of `rejects.jsonl` at the last commit, in bytes.
    pub rejects_length: u64,
}

impl Default for Job {
    fn default() -> Self {
        Job {
            phase: Phase::Planned,
            stages: Vec::new(),
            facts: Facts::Nothing,
            expected: None,
            lanes: Vec::new(),
            receipts: Vec::new(),
            set_aside: BTreeMap::new(),
            tally: Tally::default(),
            references: BTreeMap::new(),
            rejects_length: 0,
        }
    }
}

impl Job {
    /// Applies `step` and returns the new state of the job, or why the step is not allowed now. Only this function
    /// changes the state of a job.
    pub fn next(mut self, step: Step) -> Result<Job, IllegalStep> {
        match step {
            Step::Planned => self.start_job(),
            Step::Staged { stage, facts } => self.finish_stage(stage, facts),
            Step::Opened {
                pass,
                lanes,
                expected,
            } => self.open_pass(pass, lanes, expected),
            Step::Split { parent, end, child } => self.split_lane(parent, &end, child),
            Step::Intended(lane, intent) => self.record_intent(lane, intent),
            Step::Committed(lane, receipt, cursor) => self.record_receipt(lane, *receipt, cursor),
            Step::Drained(lane) => self.finish_lane(lane),
            Step::SetAside { member, message } => self.set_collection_aside(member, message),
            Step::Reopened => self.reopen_failed_collections(),
            Step::Done(summary) => self.finish_job(summary),
        }?;
        Ok(self)
    }

    /// Applies `steps` in order to a new job.
    #[cfg(test)]
    pub fn fold(steps: impl IntoIterator<Item = Step>) -> Result<Job, IllegalStep> {
        steps.into_iter().try_fold(Job::default(), Job::next)
    }

    /// True if the job is finished.
    pub fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done(_))
    }

    /// The unfinished lanes of the current pass, except those of collections that are set aside.
    pub fn open_lanes(&self) -> impl Iterator<Item = &Lane> {
        let current = match self.phase {
            Phase::Moving(pass) => Some(pass),
            _ => None,
        };
        self.lanes
            .iter()
            .filter(move |lane| Some(lane.pass) == current && !lane.is_drained)
            .filter(move |lane| !self.set_aside.contains_key(&lane.member))
    }

    /// The job's lane with the number `id`; `None` if there is no such lane.
    pub fn lane(&self, id: LaneId) -> Option<&Lane> {
        self.lanes.get(id as usize)
    }

    /// Returns what the objects pass has committed for one collection of the job.
    pub fn tally_of(&self, member: Member) -> Tally {
        let mut tally = Tally::default();
        let is_its = |receipt: &&Receipt| {
            self.lane(receipt.lane)
                .is_some_and(|lane| lane.member == member && lane.pass == Pass::Objects)
        };
        self.receipts
            .iter()
            .filter(is_its)
            .for_each(|receipt| tally.add_receipt(receipt));
        tally
    }

    /// Returns the job's receipts in the order of their batches in a single-file archive. Batches without a position in
    /// a file are ordered by lane and sequence number.
    pub fn receipts_in_order(&self) -> Vec<&Receipt> {
        let mut receipts: Vec<&Receipt> = self.receipts.iter().collect();
        receipts.sort_by_key(|receipt| {
            (
                receipt.place.map(|place| place.offset),
                receipt.lane,
                receipt.seq,
            )
        });
        receipts
    }

    fn start_job(&mut self) -> Result<(), IllegalStep> {
        if self.phase != Phase::Planned {
            return illegal_step_error("the job is planned already");
        }
        self.phase = Phase::Preparing;
        Ok(())
    }

    fn finish_stage(&mut self, stage: String, facts: Facts) -> Result<(), IllegalStep> {
        let next = match &self.phase {
            Phase::Preparing => Phase::Preparing,
            Phase::Finishing => Phase::Finishing,
            Phase::Moving(_) if self.open_lanes().next().is_none() => Phase::Finishing,
            Phase::Moving(_) => return illegal_step_error("some workers have not finished"),
            phase => return illegal_step_error(format!("`{stage}` cannot end in {phase:?}")),
        };
        if self.stages.contains(&stage) {
            return illegal_step_error(format!("`{stage}` has ended already"));
        }
        self.stages.push(stage);
        self.facts = facts;
        self.phase = next;
        Ok(())
    }

    fn open_pass(
        &mut self,
        pass: Pass,
        lanes: Vec<(Member, Bounds)>,
        expected: Option<u64>,
    ) -> Result<(), IllegalStep> {
        let may_open = match (&self.phase, pass) {
            (Phase::Preparing, Pass::Objects) => true,
            (Phase::Moving(Pass::Objects), Pass::References) => self.open_lanes().next().is_none(),
            _ => false,
        };
        if !may_open {
            return illegal_step_error(format!("{pass:?} cannot begin in {:?}", self.phase));
        }
        self.phase = Phase::Moving(pass);
        self.expected = expected;
        for part in lanes {
            self.add_lane(pass, part);
        }
        Ok(())
    }

    fn add_lane(&mut self, pass: Pass, part: (Member, Bounds)) {
        let id = self.lanes.len() as LaneId;
        self.lanes.push(Lane::new(id, pass, part));
    }

    fn unfinished_lane(&mut self, id: LaneId) -> Result<&mut Lane, IllegalStep> {
        let Phase::Moving(pass) = self.phase else {
            return illegal_step_error(format!("worker {id} cannot work in {:?}", self.phase));
        };
        match self.lanes.get_mut(id as usize) {
            Some(lane) if lane.pass == pass && !lane.is_drained => Ok(lane),
            Some(_) => illegal_step_error(format!("worker {id} has finished")),
            None => illegal_step_error(format!("there is no worker {id}")),
        }
    }

    fn split_lane(
        &mut self,
        parent: LaneId,
        end: &Cursor,
        child: LaneId,
    ) -> Result<(), IllegalStep> {
        if child as usize != self.lanes.len() {
            return illegal_step_error(format!(
                "the new worker has number {child}, expected {}",
                self.lanes.len()
            ));
        }
        let lane = self.unfinished_lane(parent)?;
        // A batch whose intent is recorded stays with the lane, so the cut must lie after it.
        let taken = lane
            .intent
            .as_ref()
            .map_or(&lane.cursor, |intent| &intent.end);
        let Some((kept, off)) = lane.bounds.cut(taken, end) else {
            return illegal_step_error(format!(
                "the range of worker {parent} cannot be split at {end:?}"
            ));
        };
        let pass = lane.pass;
        let member = lane.member;
        lane.bounds = kept;
        self.add_lane(pass, (member, off));
        Ok(())
    }

    fn record_intent(&mut self, id: LaneId, intent: Intent) -> Result<(), IllegalStep> {
        let lane = self.unfinished_lane(id)?;
        if intent.seq != lane.seq {
            return illegal_step_error(format!(
                "worker {id} starts batch {}, expected {}",
                intent.seq, lane.seq
            ));
        }
        // After a crash the same batch may be intended again, but not a different one with the same number.
        if lane
            .intent
            .as_ref()
            .is_some_and(|pending| *pending != intent)
        {
            return illegal_step_error(format!(
                "worker {id} starts batch {} again with other objects",
                intent.seq
            ));
        }
        lane.intent = Some(intent);
        Ok(())
    }

    fn record_receipt(
        &mut self,
        id: LaneId,
        receipt: Receipt,
        cursor: Cursor,
    ) -> Result<(), IllegalStep> {
        let lane = self.unfinished_lane(id)?;
        if receipt.lane != id || receipt.seq != lane.seq {
            return illegal_step_error(format!(
                "worker {id} commits batch {} of worker {}, expected {}",
                receipt.seq, receipt.lane, lane.seq
            ));
        }
        if let Some(intent) = &lane.intent
            && (intent.count != receipt.count || intent.end != cursor)
        {
            return illegal_step_error(format!(
                "worker {id} commits batch {} with other objects than it started",
                receipt.seq
            ));
        }
        // A batch that was replaced by smaller ones is committed empty, only to use up its sequence number.
        let is_given_up = receipt.count == 0 && receipt.rejected == 0 && lane.cursor == cursor;
        if !is_given_up && !is_cursor_advancing(&lane.cursor, &cursor) {
            return illegal_step_error(format!(
                "worker {id} would go back from {:?} to {cursor:?}",
                lane.cursor
            ));
        }
        if receipt
            .accepted
            .checked_add(receipt.rejected)
            .is_none_or(|sum| sum < receipt.count)
        {
            return illegal_step_error(format!(
                "batch {} of worker {id} has fewer results than objects",
                receipt.seq
            ));
        }

        lane.seq += 1;
        lane.objects += u64::from(receipt.written.count());
        lane.cursor = cursor;
        lane.intent = None;

        let pass = lane.pass;
        let member = lane.member;
        self.rejects_length = self.rejects_length.max(receipt.rejects_length);
        match pass {
            Pass::Objects => {
                self.tally.add_receipt(&receipt);
                self.receipts.push(receipt);
            }
            Pass::References => {
                self.references
                    .entry(member)
                    .or_default()
                    .add_receipt(&receipt);
                if receipt.conflicts != Conflicts::default() {
                    self.receipts.push(receipt);
                }
            }
        }
        Ok(())
    }

    fn finish_lane(&mut self, id: LaneId) -> Result<(), IllegalStep> {
        let lane = self.unfinished_lane(id)?;
        if lane.intent.is_some() {
            return illegal_step_error(format!("worker {id} finishes before its batch"));
        }
        lane.is_drained = true;
        Ok(())
    }

    fn set_collection_aside(&mut self, member: Member, message: String) -> Result<(), IllegalStep> {
        if matches!(self.phase, Phase::Planned | Phase::Done(_)) {
            return illegal_step_error(format!("no collection can fail in {:?}", self.phase));
        }
        self.set_aside.insert(member, message);
        Ok(())
    }

    fn reopen_failed_collections(&mut self) -> Result<(), IllegalStep> {
        if self.set_aside.is_empty() {
            return illegal_step_error("no collection has failed");
        }
        self.set_aside.clear();
        self.stages.clear();
        self.phase = Phase::Preparing;
        Ok(())
    }

    fn finish_job(&mut self, summary: Summary) -> Result<(), IllegalStep> {
        if !self.set_aside.is_empty() {
            return illegal_step_error("a collection has failed");
        }
        match self.phase {
            Phase::Finishing => {
                self.phase = Phase::Done(summary);
                Ok(())
            }
            ref phase => illegal_step_error(format!("a job cannot be done in {phase:?}")),
        }
    }
}

fn is_cursor_advancing(from: &Cursor, to: &Cursor) -> bool {
    match (from, to) {
        (Cursor::Start, Cursor::After(_) | Cursor::At { .. }) => true,
        (Cursor::After(from), Cursor::After(to)) => from < to,
        (
            Cursor::At { frame, ordinal },
            Cursor::At {
                frame: to_frame,
                ordinal: to_ordinal,
            },
        ) => (frame, ordinal) < (to_frame, to_ordinal),
        _ => false,
    }
}
