//! Records in the folder of a restore where each tenant comes from that its archive has left out.
//!
//! The positions in the journal depend on the holders, so a job keeps those with which it began.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::count::{counted, some_of};
use crate::error::Result;
use crate::inventory::format_to_minute;
use crate::job::JobId;
use crate::journal::{
    Encoding, FilePerCollection, JobFolder, JobRecord, Note, NoteName, OnDamage, OnRestart,
    StateDir,
};

/// A note with the paths of the holders of one collection of a job, one in each line. A prune keeps what an unfinished
/// job names.
pub(crate) const HOLDERS: Note<String> = Note::new(NoteName::OLDER_ARCHIVES);

/// The record of the older archives from which a restore takes the tenants of one target collection.
const TENANT_SOURCES: JobRecord<FilePerCollection, TenantSources> = JobRecord {
    file: FilePerCollection::Topic("holders"),
    encoding: Encoding::SORTED_JSON,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::StartOver,
};

/// Says from which older archives a restore takes the selected tenants that one archive has left out, and which of
/// those tenants it cannot restore as they were last saved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TenantSources {
    /// The seal of the archive that has left the tenants out.
    pub(crate) seal: String,
    /// The older archives from which tenants are restored, newest first.
    pub(crate) holders: Vec<UsedHolder>,
    pub(crate) gaps: Vec<Gap>,
    /// The existing tenants that a merge leaves unchanged and counts at its end, each with the number of objects in its
    /// holder. A tenant that has half of that number or fewer is then recorded as awaited.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) left_alone: BTreeMap<String, u64>,
    /// The number of tenants that a merge after a loss leaves unchanged, and neither counts nor reports as a gap.
    #[serde(default)]
    pub(crate) uncounted: u64,
    /// True if the collection seemed lost and created again when the job was planned, so that the inactive tenants in
    /// `left_alone` are worth activating to count them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_recovery: bool,
    /// The existing tenants that are merged although the user has not named them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) merged: BTreeSet<String>,
    /// The number of tenants whose holders could not be confirmed to contain them, because the search had no encryption
    /// key.
    #[serde(skip)]
    pub(crate) unconfirmed: u64,
}

/// An older archive, with the tenants that are restored from it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UsedHolder {
    pub file: String,
    pub seal: String,
    pub started: Timestamp,
    /// The id of the backup run that has made the archive, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    pub tenants: Vec<String>,
}

/// Tenants that are not restored as they were last saved. Each gap makes a restore incomplete.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Gap {
    pub cause: GapCause,
    pub tenants: Vec<String>,
}

/// The reason why tenants are not restored as they were last saved. The texts name an archive and say what is wrong
/// with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapCause {
    /// No backup has read the tenants, or the archive of such a backup is gone without a trace.
    NoCopy,
    /// The holder of the tenants cannot be read, or does not fit the newest schema.
    UnusableHolder(String),
    /// The tenants come from the archive before their holder, which is damaged or gone.
    Outdated(String),
    /// A restore has changed the tenants on the server, and no backup has read them since.
    ChangedByRestore,
    /// The target has the tenants already, and they may be newer than their holder.
    OnServer,
}

impl Gap {
    pub fn to_sentence(&self) -> String {
        let names = some_of(&Vec::from_iter(self.tenants.iter().map(String::as_str)));
        match &self.cause {
            GapCause::NoCopy => format!(
                "inactive or offloaded tenants are in no archive and are not restored: {names}"
            ),
            GapCause::UnusableHolder(why) => {
                format!("inactive tenants are not restored, because {why}: {names}")
            }
            GapCause::Outdated(why) => format!(
                "inactive tenants come from an older copy and may lack later changes, because {why}: {names}"
            ),
            GapCause::ChangedByRestore => format!(
                "inactive tenants lack what an earlier restore wrote into them, because no backup has read them since: {names}"
            ),
            GapCause::OnServer => format!(
                "these tenants were inactive during the backup and are left alone, because they exist and may be newer than their older archives: {names}"
            ),
        }
    }
}

impl TenantSources {
    /// Reads where the `job` takes the tenants of its target `collection` from; `None` if it has no such record.
    pub(crate) fn read(jobs: &StateDir, job: &JobId, collection: &str) -> Result<Option<Self>> {
        TENANT_SOURCES.read_unlocked(jobs, job, collection)
    }

    /// Writes this record of the tenants' holders into the job's folder, for the target `collection`; durable on
    /// return.
    pub(crate) fn save(&self, folder: &JobFolder, collection: &str) -> Result<()> {
        TENANT_SOURCES.in_folder(folder, collection).save(self)
    }

    /// The tenants that come from older archives.
    pub(crate) fn tenants_from_holders(&self) -> BTreeSet<&str> {
        let all = self.holders.iter().flat_map(|it| &it.tenants);
        all.map(String::as_str).collect()
    }

    /// Returns the tenants that are not restored as they were last saved, limited to the causes for which `is_meant` is
    /// true.
    pub(crate) fn tenants_with_gap_cause(
        &self,
        is_meant: fn(&GapCause) -> bool,
    ) -> BTreeSet<String> {
        let gaps = self.gaps.iter().filter(|it| is_meant(&it.cause));
        gaps.flat_map(|it| it.tenants.iter().cloned()).collect()
    }

    /// Returns the start time of the backup that made the oldest holder; `None` without holders.
    pub(crate) fn oldest_holder_time(&self) -> Option<Timestamp> {
        self.holders.iter().map(|it| it.started).min()
    }

    /// A phrase such as "3 inactive tenants from 2 older archives, the oldest of 2026-02-01 02:30 UTC"; `None` without
    /// holders.
    pub(crate) fn describe_holders(&self) -> Option<String> {
        let time = format_to_minute(self.oldest_holder_time()?);
        let tenants = counted(self.tenants_from_holders().len() as u64, "inactive tenant");
        let archives = counted(self.holders.len() as u64, "older archive");
        Some(format!("{tenants} from {archives}, the oldest of {time}"))
    }
}
