//! Counts the objects that a job has written again to repair indexes, which gives them new update times.
//!
//! They are often more than searches have missed, because a repair also writes islands and neighbours. The count is kept
//! in the job's state. An object counts once in each attempt, however often that attempt writes it.

use std::sync::Arc;

use crate::count::counted;
use crate::error::Result;
use crate::job::Member;
use crate::journal::{JobFolder, Note, NoteName, StateDir};
use crate::listing::versions::{Version, Versions};
use crate::model::Key;
use crate::sync::Mutex;

const COUNT: Note<u64> = Note::new(NoteName::REWRITTEN_OBJECTS);

/// The objects of one collection that a job has written again.
pub(crate) struct RewrittenObjects {
    folder: Arc<JobFolder>,
    count: Note<u64>,
    /// The keys of this attempt, in a temporary file that the first repair creates.
    keys: Mutex<Option<Versions>>,
}

impl RewrittenObjects {
    pub fn new(folder: &Arc<JobFolder>, member: Member) -> Arc<Self> {
        Arc::new(RewrittenObjects {
            folder: folder.clone(),
            count: COUNT.of_member(member),
            keys: Mutex::default(),
        })
    }

    fn count(&self) -> Result<u64> {
        Ok(self.count.of(&*self.folder.cached_state()?)?.unwrap_or(0))
    }

    /// Counts those of the distinct `keys` that this attempt has not written before.
    pub(super) fn add(&self, state: &StateDir, keys: &[Key]) -> Result<()> {
        let mut file = self.keys.lock();
        let known = match &*file {
            Some(known) => known,
            None => file.insert(Versions::temporary(state)?),
        };
        let new = keys.len() - known.keys_with_version(keys)?.len();
        known.set_version_of_keys(keys, Version::Uncertain)?;
        let count = self.count()? + new as u64;
        self.folder.update_state(|it| self.count.set(it, &count))?;
        Ok(())
    }

    /// The sentence for the result of a job that has repaired this many `missed` objects; `None` if no object was written
    /// again.
    pub fn note(&self, missed: u64) -> Result<Option<String>> {
        // Jobs of earlier releases have counted only the missed objects.
        let count = Some(self.count()?).filter(|it| *it > 0).unwrap_or(missed);
        let rewritten = match count {
            0 => return Ok(None),
            1 => "1 object was written again, so its update time has changed".to_owned(),
            _ => format!(
                "{} were written again, so their update times have changed",
                counted(count, "object")
            ),
        };
        if missed == 0 {
            return Ok(Some(format!("to repair the server's index, {rewritten}")));
        }
        let missed = counted(missed, "object");
        Ok(Some(format!(
            "the server's index lacked {missed}; {rewritten}"
        )))
    }
}
