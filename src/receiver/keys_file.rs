//! A job's file of one target's object keys, which is opened or created when it is first needed.
//!
//! Most jobs never need such a file, and a job with many collections must keep few files open.

use std::sync::{Arc, OnceLock};

use crate::error::Result;
use crate::job::Member;
use crate::journal::JobFolder;
use crate::listing::versions::Versions;
use crate::sync::Mutex;

pub(super) struct LazyKeysFile {
    folder: Arc<JobFolder>,
    member: Member,
    extension: &'static str,
    file: OnceLock<Versions>,
    /// Held while the file is opened, which cuts off what another thread may be adding.
    opening: Mutex<()>,
}

impl LazyKeysFile {
    /// Names the file with this `extension` of the job's collection `member`.
    pub fn new(folder: &Arc<JobFolder>, member: Member, extension: &'static str) -> Self {
        LazyKeysFile {
            folder: folder.clone(),
            member,
            extension,
            file: OnceLock::new(),
            opening: Mutex::default(),
        }
    }

    /// Returns the open file. Its name is durable.
    pub fn open(&self) -> Result<&Versions> {
        let _alone = self.opening.lock();
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let path = self.folder.prepare_versions_file_path(self.member)?;
        let path = path.with_extension(self.extension);
        let file = Versions::open(&path)?;
        JobFolder::sync_parent_folder(&path)?;
        Ok(self.file.get_or_init(|| file))
    }
}
