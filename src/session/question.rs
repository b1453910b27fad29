//! The questions that the user must confirm before a risky job starts, such as one that deletes data or costs money.
//!
//! Each kind of job makes its own questions, and `driver` asks them. How they are shown and answered is left to the
//! caller, which implements `Confirm`.

use crate::event::Plan;
use crate::model::CollectionName;
use crate::session::OperationFuture;

/// A request to confirm the plan of a job before the job starts, with the risk that makes the confirmation necessary.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Question {
    /// The plan that shows what the job would do.
    pub plan: Plan,
    /// The reason why the plan must be confirmed.
    pub risk: Risk,
}

/// The reason why the user must confirm the plan of a job before the job starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Risk {
    /// The job deletes or overwrites data of the named collection, or that data may get lost.
    DataLoss(CollectionName),
    /// The server would compute vectors, which may cost money. The text says how many vectors.
    Cost(String),
    /// The objects in a file have no `properties` member. The text says how the objects would be read.
    FlatObjects(String),
    /// Some archives to restore are empty, because their collections had lost their objects. For each such archive, the
    /// list has the flag that restores the last archive with objects instead.
    EmptyArchives(Vec<String>),
}

impl Risk {
    /// Makes the question that asks the user to confirm `plan` because of this risk.
    pub(crate) fn into_question(self, plan: Plan) -> Question {
        Question { plan, risk: self }
    }
}

/// Answers the questions that must be confirmed before a risky job starts, for example by asking the user at a
/// terminal.
pub(crate) trait Confirm: Send + Sync {
    /// Asks for confirmation of one question. Succeeds if the answer is yes, and fails otherwise.
    fn confirm<'a>(&'a self, question: &'a Question) -> OperationFuture<'a, ()>;

    /// True if somebody is there to answer. If false, every question is refused, except those that were confirmed in
    /// advance.
    fn can_ask(&self) -> bool;
}
