//! The state directory of one process that works from a checkpoint. It holds copies only, and is deleted at the end.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::Result;
use crate::journal::durable;
use crate::journal::lock::{Lock, is_folder_locked, is_older_than};

/// The name of the marker file that keeps a scratch directory for [`KEPT_FOR`], because a message has named a file in
/// it.
const KEPT: &str = "kept";
const KEPT_FOR: Duration = Duration::from_hours(7 * 24);

/// The age below which a scratch directory is never deleted, because its process may not have locked it yet.
const NEW: Duration = Duration::from_mins(1);

const START: &str = "elysiactl-scratch-";

pub(super) struct Scratch {
    pub path: PathBuf,
    _lock: Lock,
}

impl Scratch {
    /// Creates and locks a scratch state directory in `parent`, and deletes those that ended processes have left there.
    pub fn create(parent: &Path) -> Result<Self> {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let path = entry.path();
            let limit = if path.join(KEPT).exists() {
                KEPT_FOR
            } else {
                NEW
            };
            let is_scratch = entry.file_name().to_string_lossy().starts_with(START);
            if is_scratch && is_older_than(&path, limit) && !is_folder_locked(&path) {
                // A failure is ignored, because a leftover directory only takes space.
                let _ = fs::remove_dir_all(&path);
            }
        }
        let path = parent.join(format!("{START}{}", uuid::Uuid::new_v4().simple()));
        durable::create_folder(&path)?;
        let _lock = Lock::take(&path.join("lock"), "the scratch folder")?;
        Ok(Scratch { path, _lock })
    }

    pub fn mark_as_kept(&self) {
        // A failure is ignored, because the checkpoint has the same files.
        let _ = fs::write(self.path.join(KEPT), "");
    }

    pub fn delete_unless_kept(&self) {
        if !self.path.join(KEPT).exists() {
            // What is left is deleted by a later process.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    fn make_older(folder: &Path, age: Duration) {
        let folder = fs::File::open(folder).unwrap();
        folder.set_modified(SystemTime::now() - age).unwrap();
    }

    #[test]
    fn only_abandoned_scratch_folders_are_deleted() {
        let parent = tempfile::tempdir().unwrap();
        let hour = Duration::from_hours(1);
        let in_use = Scratch::create(parent.path()).unwrap();
        make_older(&in_use.path, hour);
        let folders = [
            (format!("{START}abandoned"), "lock", hour, false),
            (format!("{START}kept"), KEPT, hour, true),
            (format!("{START}expired"), KEPT, KEPT_FOR + hour, false),
            ("of-another-program".to_owned(), "lock", hour, true),
        ];
        for (name, file, age, _) in &folders {
            let folder = parent.path().join(name);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join(file), "").unwrap();
            make_older(&folder, *age);
        }

        Scratch::create(parent.path()).unwrap();
        assert!(in_use.path.exists());
        for (name, .., stays) in folders {
            assert_eq!(parent.path().join(&name).exists(), stays, "{name}");
        }
    }
}
