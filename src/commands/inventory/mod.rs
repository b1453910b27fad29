//! `backups ls|show|check|prune`, and the archives that a user names by id.
//!
//! Every decision lists the destination and opens the header and the table of contents of each archive. Only `ls` uses
//! the catalogue file instead.

pub(super) mod alias_tag;
mod aliases;
mod archived;
mod choice;
mod details;
mod earlier;
mod fresh;
mod history;
pub(super) mod listing;
pub(super) mod new_archives;
mod overview;
mod protected;
mod prune;
pub(super) mod reading;
pub(super) mod record;
mod rekey;
pub(super) mod runs;

use std::path::Path;
use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::retry::Policy;
use crate::storage::{self, Storage};

pub use archived::{Archived, Status};
pub use choice::latest_archives;
pub(super) use choice::use_archive;
pub(crate) use choice::{
    ArchiveChoice, ChosenArchives, RestorePoint, SAME_COMMAND, choose_archives, minute,
    replace_archives,
};
pub(crate) use details::{details_at, outline_at};
pub(crate) use earlier::{Baseline, Shrinkage, warn_of_shrinkage};
pub(super) use earlier::{next_older, warn_of_shrinkage_among};
pub(crate) use fresh::{CheckedCollection, check_collections};
pub use fresh::{Freshness, check_fresh};
pub(crate) use history::accept_losses;
pub(crate) use listing::list_drills;
pub use listing::{Listing, find_archives, find_exactly, list_archives, show_archive};
pub(super) use overview::Overview;
pub use prune::{Fate, PrunePlan, PruneRequest, PrunedArchives, Verdict, plan_prune, prune};
pub(crate) use prune::{plan_removal, plan_retirement};
pub(crate) use rekey::rekey;
pub(crate) use runs::{ListedRun, Remains, list_runs};

/// Which archives at a destination are meant.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Names or patterns of collections; empty means all.
    pub collections: Vec<String>,
    /// Only archives of this cluster: its label or address.
    pub cluster: Option<String>,
}

/// Opens a destination that must exist: a misspelled one looks like one without archives.
fn open(from: &Path, policy: &Policy) -> Result<Arc<dyn Storage>> {
    let storage = storage::open(from, policy)?;
    if !storage::is_remote(from) && !storage.is_folder("")? {
        let path = storage.path("");
        return Err(Error::new(
            Kind::NotFound,
            format!("there is no folder `{}`", path.display()),
        )
        .with_hint("pass the folder of the archives with --from"));
    }
    Ok(storage)
}

/// A word for a shell.
pub(crate) fn quoted(word: &str) -> String {
    shlex::try_quote(word).map_or_else(|_| word.to_owned(), Into::into)
}

/// A path for a printed command that may run in any folder.
fn quoted_path(path: &Path) -> String {
    let absolute = std::path::absolute(path)
        .ok()
        .filter(|_| !storage::is_remote(path));
    quoted(&absolute.as_deref().unwrap_or(path).to_string_lossy())
}
