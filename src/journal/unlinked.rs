//! When jobs may have left objects without their references, with a file `unlinked/<collection>/<job>` for each job.
//!
//! The files outlast their jobs. A later merge reads them to tell such objects from those that an application has
//! written without references on purpose.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::{IoContext, Result};
use crate::job::JobId;
use crate::journal::{StateDir, durable};

/// A time in which a job has written objects, in Unix milliseconds by the server's clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Period {
    address: String,
    since: i64,
    /// `None` while the job may still write.
    until: Option<i64>,
    /// How far the server's clock is ahead of ours.
    offset: i64,
}

/// The files of one collection name.
pub(crate) struct Unlinked(PathBuf);

impl StateDir {
    pub(crate) fn unlinked(&self, collection: &str) -> Unlinked {
        Unlinked(self.lasting_path().join("unlinked").join(collection))
    }
}

impl Unlinked {
    /// The server tells its time in whole seconds.
    const CLOCK_STEP: i64 = 1_000;

    pub fn has(&self, job: &JobId) -> bool {
        self.0.join(job.as_str()).exists()
    }

    /// Records that a job begins to write objects without their references.
    pub fn begin(&self, job: &JobId, address: &str, server_time: Option<i64>) -> Result<()> {
        let now = Timestamp::now().as_millisecond();
        let since = server_time.unwrap_or(now);
        durable::create_folder(&self.0)?;
        let period = Period {
            address: address.to_owned(),
            since,
            until: None,
            offset: since - now,
        };
        self.save(job, &period)
    }

    /// Records that the job writes no more, although references may be missing.
    pub fn end(&self, job: &JobId) -> Result<()> {
        let Some(mut period) = read(&self.0.join(job.as_str()))? else {
            return Ok(());
        };
        period
            .until
            .get_or_insert(Timestamp::now().as_millisecond() + period.offset + Self::CLOCK_STEP);
        self.save(job, &period)
    }

    /// Records that the job has left no object without its references. A file that stays only makes merges more careful.
    pub fn forget(&self, job: &JobId) {
        let _ = std::fs::remove_file(self.0.join(job.as_str()));
    }

    /// The periods of all jobs at this server, except for one.
    pub fn periods(&self, address: &str, except: &JobId) -> Result<Vec<RangeInclusive<i64>>> {
        let (mut all, listing) = (Vec::new(), || format!("cannot list `{}`", self.0.display()));
        if !self.0.exists() {
            return Ok(all);
        }
        for entry in std::fs::read_dir(&self.0).doing(listing)? {
            let path = entry.doing(listing)?.path();
            let period =
                read(&path)?.filter(|it| it.address == address && !path.ends_with(except.as_str()));
            all.extend(period.map(|it| it.since..=it.until.unwrap_or(i64::MAX)));
        }
        Ok(all)
    }

    fn save(&self, job: &JobId, period: &Period) -> Result<()> {
        durable::write(
            &self.0.join(job.as_str()),
            serde_json::json!(period).to_string().as_bytes(),
        )
    }
}

/// Another process may be writing a temporary file in the same folder, which is no period yet.
fn read(path: &Path) -> Result<Option<Period>> {
    Ok(durable::read(path)?.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}
