//! The typed view of one recorded job: its kind, its members, its times and its server.
//!
//! Four rules say whether a job is at a server. They differ on purpose or since their release:
//!
//! | rule | a job without an address | another path in the URL | the source of a copy; a drill elsewhere |
//! |---|---|---|---|
//! | [`RecordedJob::is_at`] | no | no | no |
//! | [`RecordedJob::may_be_at`] | yes | no | no |
//! | [`RecordedJob::is_at_host_and_port`] | no | yes | no |
//! | [`RecordedJob::concerns`] | yes | no | yes |

use jiff::{SignedDuration, Timestamp};

use super::kind::ExactKind;
use super::notes::{DAMAGED, FIRST_FOREIGN_OBJECT, LOCAL_START_TIME, RUN, RUN_ID};
use super::settings::JobSettings;
use crate::catalog::ALIAS_TAG;
use crate::error::Result;
use crate::event::Plan;
use crate::job::{ConflictPolicy, Identity, Member};
use crate::journal::State;
use crate::model::address::Address;

/// A job that has rested for longer may be forgotten, so only its id continues it.
const MAX_RECENT_JOB_AGE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A job as its `state.json` records it.
#[derive(Clone, Copy)]
pub(crate) struct RecordedJob<'a>(&'a State);

/// One collection of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RestoredMember<'a> {
    pub number: Member,
    pub target: &'a str,
    pub archive_hash: &'a str,
}

impl<'a> RecordedJob<'a> {
    pub fn of(state: &'a State) -> Self {
        RecordedJob(state)
    }

    pub fn kind(self) -> ExactKind {
        ExactKind::of(&self.0.spec.identity)
    }

    pub fn settings(self) -> JobSettings<'a> {
        JobSettings::of(&self.0.spec.identity)
    }

    /// The words that follow an offer to continue the job, with a space in front, if it replaces or deletes what a
    /// collection holds. Empty for any other job.
    pub fn loss_remark(self) -> &'static str {
        let identity = &self.0.spec.identity;
        let overwrites = matches!(
            identity.conflict,
            ConflictPolicy::Overwrite | ConflictPolicy::Newer
        );
        match self.kind() {
            ExactKind::Restore if self.settings().replaces() => {
                " (it replaces objects, and deletes those that the archive lacks)"
            }
            ExactKind::Sync => " (it replaces objects, and deletes those that the source lacks)",
            // A retry only sends what was rejected.
            ExactKind::Restore | ExactKind::Copy
                if identity.merge && overwrites && self.settings().retried_job().is_none() =>
            {
                " (it replaces objects that differ)"
            }
            ExactKind::Clear => " (it deletes objects)",
            ExactKind::Deletion => " (it deletes the collection)",
            ExactKind::Backup
            | ExactKind::Restore
            | ExactKind::Drill
            | ExactKind::Repair
            | ExactKind::Copy => "",
        }
    }

    /// The first [`Self::loss_remark`] among the `jobs` of a run.
    pub fn loss_remark_of_any(jobs: impl Iterator<Item = &'a State>) -> &'static str {
        let mut remarks = jobs.map(|it| RecordedJob::of(it).loss_remark());
        remarks.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// The id of the run that the job belongs to.
    pub fn run_id(self) -> Option<String> {
        RUN.of(self.0).ok().flatten()
    }

    /// The value of `--run-id`, if the job is partitioned.
    pub fn partitioned_run_id(self) -> Option<String> {
        RUN_ID.of(self.0).ok().flatten()
    }

    /// The name by which the user has asked for the job's collection: the alias that a backup was given, or else the
    /// collection's own name.
    pub fn requested_name(self) -> &'a str {
        let alias = self
            .settings()
            .tags()
            .find_map(|tag| tag.strip_prefix(ALIAS_TAG));
        alias.unwrap_or(self.0.collection())
    }

    /// True if the job reads, writes or clears a collection with this name.
    pub(super) fn uses(self, collection: &str) -> bool {
        self.settings().sources().any(|source| source == collection) || self.has_target(collection)
    }

    pub(super) fn has_target(self, collection: &str) -> bool {
        self.0
            .spec
            .identity
            .targets()
            .any(|target| target == collection)
    }

    /// The collections of a restore, each with the hash of its archive.
    pub fn members(self) -> impl Iterator<Item = RestoredMember<'a>> {
        let pairs = self
            .0
            .spec
            .identity
            .targets()
            .zip(self.settings().archive_hashes());
        (0..)
            .zip(pairs)
            .map(|(number, (target, archive_hash))| RestoredMember {
                number,
                target,
                archive_hash,
            })
    }

    /// The number of the member that restores the archive with this hash into `target`, if the job has one.
    pub fn member_restoring(self, archive_hash: &str, target: &str) -> Option<Member> {
        self.members()
            .find(|member| member.target == target && member.archive_hash == archive_hash)
            .map(|member| member.number)
    }

    /// True if the check of this member's archive has failed, so that nothing of it was written.
    pub fn has_damaged_archive(self, member: Member) -> bool {
        matches!(DAMAGED.of_member(member).of(self.0), Ok(Some(true)))
    }

    /// The first object that the job has kept in its new collection `target`, because an application had written it.
    pub fn first_foreign_object(self, target: &str) -> Result<Option<String>> {
        let mut members = (0..).zip(self.0.spec.identity.targets());
        match members.find(|(_, name)| *name == target) {
            Some((member, _)) => FIRST_FOREIGN_OBJECT.of_member(member).of(self.0),
            None => Ok(None),
        }
    }

    /// Adds to the `plan` for deleting the job's collection `target` that it holds writes of applications, if the job
    /// has found any.
    pub fn add_foreign_objects_to_deletion_plan(self, target: &str, plan: &mut Plan) -> Result<()> {
        if let Some(key) = self.first_foreign_object(target)? {
            let lost = format!("what other programs have written, such as object {key}");
            plan.words("also deletes", lost);
        }
        Ok(())
    }

    /// True if the job has found any of its archives damaged, and so needs another one.
    pub fn awaits_other_archive(self) -> bool {
        (0..)
            .zip(&self.0.spec.identity.collections)
            .any(|(member, _)| self.has_damaged_archive(member))
    }

    /// True if `wanted` has the job's archives, except in the place of damaged ones.
    pub fn shares_intact_archives_with(self, wanted: &Identity) -> bool {
        let pairs = self
            .settings()
            .archive_hashes()
            .zip(JobSettings::of(wanted).archive_hashes());
        (0..)
            .zip(pairs)
            .all(|(member, (old, new))| old == new || self.has_damaged_archive(member))
    }

    /// The start of the job by the local clock, in Unix milliseconds. Early releases have recorded only its second.
    pub fn local_start_millis(self) -> Option<i64> {
        let exact = LOCAL_START_TIME.of(self.0).ok().flatten();
        exact.or_else(|| Some(self.0.started_at().ok()?.as_millisecond()))
    }

    /// When the job's state was written last.
    pub fn updated_at(self) -> Option<Timestamp> {
        self.0.updated.parse().ok()
    }

    /// False for a job that has rested for so long that only its id continues it.
    pub fn is_recent(self) -> bool {
        self.updated_at()
            .is_some_and(|time| Timestamp::now().duration_since(time) <= MAX_RECENT_JOB_AGE)
    }

    /// True if the job has recorded exactly this address.
    pub fn is_at(self, address: &str) -> bool {
        self.0.address.as_deref() == Some(address)
    }

    /// True if the job has recorded this address, or none.
    pub fn may_be_at(self, address: &str) -> bool {
        self.0.address.is_none() || self.is_at(address)
    }

    /// True if the job's URL has the scheme, the host and the port of `server`, whatever its path.
    pub fn is_at_host_and_port(self, server: &Address) -> bool {
        let reached = self.0.reached.as_ref().map(|reached| &reached.url);
        let Some(url) = reached.or(self.0.address.as_ref()) else {
            return false;
        };
        Address::parse(url).is_ok_and(|address| address.is_same_server(server))
    }

    /// True if the `status` of the server at `address` reports the job: it may be at that server, copies from there, or
    /// is a drill. A drill runs on a spare server, but tests the backups of the checked one.
    pub fn concerns(self, address: &str) -> bool {
        let source = self.0.source_reached.as_ref();
        self.may_be_at(address)
            || source.is_some_and(|source| source.url == address)
            || self.kind() == ExactKind::Drill
    }
}
