//! Spreads the obligations of a job over files, so that a step for one collection rewrites only a small one.
//!
//! A job has one obligation for each collection that it creates. When `obligations.json` is full, further ones of that
//! kind go to `obligations.1.json`, `obligations.2.json` and so on. Every other kind stays in `obligations.json`. An
//! emptied file is kept, so the numbers have no gaps.

use std::path::Path;
use std::sync::Arc;

use crate::error::{Kind, Result};
use crate::journal::{Obligation, durable, obligation};

/// The number of obligations from which a file counts as full. The obligation for a further created collection goes
/// into the next file.
const OBLIGATIONS_PER_FILE: usize = 64;

/// The obligations of a job, and the files that hold them.
#[derive(Clone, Default)]
pub(super) struct ObligationFiles {
    pub all: Arc<Vec<Obligation>>,
    /// For each obligation in `all`, the number of the file that stores it.
    homes: Vec<usize>,
    /// The highest number that one of the job's obligation files has.
    last: usize,
}

/// The name of the file of obligations with this number.
pub(super) fn obligation_file_name(number: usize) -> String {
    match number {
        0 => "obligations.json".to_owned(),
        _ => format!("obligations.{number}.json"),
    }
}

/// True if a file of a job with this name holds obligations.
pub(in crate::journal) fn is_obligation_file(name: &str) -> bool {
    name.starts_with("obligations.") && name.ends_with(".json")
}

impl ObligationFiles {
    /// Reads the obligations in the folder of a job.
    pub fn read(folder: &Path) -> Result<Self> {
        let mut files = ObligationFiles::default();
        for number in 0.. {
            match read_obligation_file(&folder.join(obligation_file_name(number)))? {
                Some(some) => {
                    files.homes.extend(std::iter::repeat_n(number, some.len()));
                    Arc::make_mut(&mut files.all).extend(some);
                    files.last = number;
                }
                // The user may have deleted a damaged first file.
                None if number == 0 => {}
                None => break,
            }
        }
        Ok(files)
    }

    /// Removes the `fulfilled` obligations in memory, and adds the obligation `left` unless it is present. Returns the
    /// numbers of the files to write. The file of `left` comes first, so that a crash cannot lose both.
    pub fn replace_obligations(
        &mut self,
        fulfilled: &[Obligation],
        left: Option<Obligation>,
    ) -> Vec<usize> {
        let mut changed = Vec::new();
        while let Some(at) = self.all.iter().position(|it| fulfilled.contains(it)) {
            Arc::make_mut(&mut self.all).remove(at);
            changed.push(self.homes.remove(at));
        }
        let replaced = changed.last().copied();
        // A file is written even if it is unchanged, because an earlier call may have failed to make it durable.
        let first = match left {
            Some(left) => self.add_if_missing(left, replaced),
            None => replaced.unwrap_or(0),
        };
        changed.retain(|number| *number != first);
        changed.dedup();
        changed.insert(0, first);
        changed
    }

    /// Adds an obligation in memory unless it is present, and returns the number of its file. `replaced` is the number
    /// of the file that held the obligation which the new one replaces.
    fn add_if_missing(&mut self, new: Obligation, replaced: Option<usize>) -> usize {
        if let Some(at) = self.all.iter().position(|it| *it == new) {
            return self.homes[at];
        }
        let home = match &new {
            Obligation::CreatedCollection { .. } => {
                replaced.unwrap_or_else(|| self.next_obligation_file_number())
            }
            _ => 0,
        };
        Arc::make_mut(&mut self.all).push(new);
        self.homes.push(home);
        self.last = self.last.max(home);
        home
    }

    /// Returns the number of the file that gets the obligation for the next created collection: the last file, or a new
    /// one if that is full.
    fn next_obligation_file_number(&self) -> usize {
        let held = self.homes.iter().filter(|home| **home == self.last);
        self.last + usize::from(held.count() >= OBLIGATIONS_PER_FILE)
    }

    /// Encodes the obligations of the file with this `number` as that file's content.
    pub fn encode_file(&self, number: usize) -> Result<Vec<u8>> {
        let own = self
            .all
            .iter()
            .zip(&self.homes)
            .filter(|(_, home)| **home == number);
        obligation::encode(&Vec::from_iter(
            own.map(|(obligation, _)| obligation.clone()),
        ))
    }
}

/// The obligations in one file; `None` if it does not exist.
fn read_obligation_file(path: &Path) -> Result<Option<Vec<Obligation>>> {
    let Some(bytes) = durable::read(path)? else {
        return Ok(None);
    };
    let decoded = obligation::decode(&bytes).map_err(|error| error.within(path.display()));
    decoded.map(Some).map_err(|error| match error.kind() {
        Kind::JournalDamaged => error.with_hint(
            "save a copy of the folder of the job, and delete this file; then undo the job's \
             temporary changes yourself, such as blocked writes and activated tenants",
        ),
        _ => error,
    })
}
