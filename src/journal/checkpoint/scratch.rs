//! The state directory of one process that works from a checkpoint. It holds copies only, and is deleted at the end.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::Result;
use crate::journal::durable;
use crate::journal::lock::{Lock, is_held, is_older};

/// A folder with this file is kept for a while, because a message has named a file in it.
const KEPT: &str = "kept";
const KEPT_FOR: Duration = Duration::from_hours(7 * 24);

/// A younger folder may not be locked yet.
const NEW: Duration = Duration::from_mins(1);

const START: &str = "elysiactl-scratch-";

pub(super) struct Scratch {
    pub path: PathBuf,
    _lock: Lock,
}

impl Scratch {
    /// Makes a new one in `parent`, and deletes those that other processes have left there.
    pub fn create(parent: &Path) -> Result<Self> {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let path = entry.path();
            let limit = if path.join(KEPT).exists() {
                KEPT_FOR
            } else {
                NEW
            };
            let is_scratch = entry.file_name().to_string_lossy().starts_with(START);
            if is_scratch && is_older(&path, limit) && !is_held(&path) {
                // It only takes space.
                let _ = fs::remove_dir_all(&path);
            }
        }
        let path = parent.join(format!("{START}{}", uuid::Uuid::new_v4().simple()));
        durable::create_folder(&path)?;
        let _lock = Lock::take(&path.join("lock"), "the scratch folder")?;
        Ok(Scratch { path, _lock })
    }

    pub fn keep(&self) {
        // The checkpoint has the same files.
        let _ = fs::write(self.path.join(KEPT), "");
    }

    pub fn close(&self) {
        if !self.path.join(KEPT).exists() {
            // What is left is deleted by a later process.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}
