//! What the user must confirm before a job starts.

use crate::commands::session::Running;
use crate::event::Plan;
use crate::model::CollectionName;

/// A plan that needs a confirmation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Question {
    /// What would happen.
    pub plan: Plan,
    /// Why it must be confirmed.
    pub risk: Risk,
}

/// Why a plan must be confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Risk {
    /// Data of this collection is deleted or overwritten, or may get lost.
    DataLoss(CollectionName),
    /// The server would compute vectors, which may cost money. The text says how many.
    Cost(String),
    /// Objects of a file have no `properties`. The text says how they would be read.
    FlatObjects(String),
    /// Archives are empty because of a loss. The flags, one for each of them, take the last ones with objects.
    EmptyArchives(Vec<String>),
}

impl Risk {
    pub(crate) fn of(self, plan: Plan) -> Question {
        Question { plan, risk: self }
    }
}

/// Whoever answers questions.
pub(crate) trait Confirm: Send + Sync {
    /// Returns if the answer is yes, and fails otherwise.
    fn confirm<'a>(&'a self, question: &'a Question) -> Running<'a, ()>;

    /// False if every question is refused, except those that were confirmed in advance.
    fn can_ask(&self) -> bool;
}
