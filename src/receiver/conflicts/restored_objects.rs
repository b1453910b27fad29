//! Finds the objects that `--on-conflict newer` keeps only because an earlier restore has given them a new update time.
//!
//! The server stamps a restored object with the time of the restore, so the object looks newer than an edit that was
//! made after its archive. Each restore therefore notes in its state when it wrote, and when its archives began. An
//! application may have written at the same time, so a merge still keeps such an object. It is then incomplete, and names
//! the command that overwrites them.
//!
//! Restores with `newer` need no such notes, because `original_times` knows the true age of their objects.

use std::ops::RangeInclusive;
use std::sync::Arc;

use jiff::Timestamp;

use crate::count::counted;
use crate::error::Result;
use crate::job::{ConflictPolicy, Member, Verdict};
use crate::journal::{JobFolder, Note, NoteName, State};
use crate::listing::versions::Version;
use crate::model::{Key, Tenant};
use crate::printed::PrintedCommand;
use crate::receiver::Target;
use crate::receiver::keys_file::LazyKeysFile;
use crate::receiver::target_setup::creation::PreparedCollection;
use crate::recorded::{RecordedJob, past};

/// The notes of a restore that hold a time before its first write and one after its last, in Unix milliseconds.
const WRITES_BEGAN: Note<i64> = Note::new(NoteName::WRITES_BEGAN);
const WRITES_ENDED: Note<i64> = Note::new(NoteName::WRITES_ENDED);
/// The note for each collection of a restore that holds the start of its archive, in Unix milliseconds.
const ARCHIVE_TIME: Note<i64> = Note::new(NoteName::ARCHIVE_TIME);
/// The note for each collection in which a merge has kept restored objects. It is empty until the job has counted them,
/// and then has their number and the commands that overwrite them.
const KEPT_RESTORED: Note<String> = Note::new(NoteName::KEPT_RESTORED_OBJECTS);

/// The name of the job's file with the keys of the kept objects, and of its lists of their ids.
const TOPIC: &str = "restored";

/// A finished restore into the target of a merge.
struct EarlierRestore {
    /// The update times that its objects may have got.
    writes: RangeInclusive<i64>,
    /// The start of its archive.
    archive_time: i64,
}

impl EarlierRestore {
    /// The restore of this `member` of a finished job; `None` if the job has not noted its times.
    fn of(job: &State, member: Member) -> Option<Self> {
        let time = |note: Note<i64>| note.of(job).ok().flatten();
        Some(EarlierRestore {
            writes: time(WRITES_BEGAN)?..=time(WRITES_ENDED)?,
            archive_time: time(ARCHIVE_TIME.of_member(member))?,
        })
    }

    /// True if this restore may have written the object with the update time `stored`, from an archive that is older
    /// than the `incoming` version.
    fn may_hide_edit(&self, stored: i64, incoming: i64) -> bool {
        self.writes.contains(&stored) && self.archive_time < incoming
    }
}

/// The earlier restores into the target of a merge, and the job's record of the objects that it keeps because of them.
pub(super) struct RestoredObjects {
    restores: Vec<EarlierRestore>,
    folder: Arc<JobFolder>,
    member: Member,
    kept: LazyKeysFile,
}

impl RestoredObjects {
    /// Finds the restores into `target` that the state directory knows, except those of the job's own archive or of a
    /// later one. Reads every job.
    pub fn find(target: &Target<'_>) -> Result<Self> {
        let state = target.folder.state()?;
        let own_time = ARCHIVE_TIME.of_member(target.member).of(&state)?;
        let mut members = RecordedJob::of(&state).members();
        let own = members.find(|it| it.number == target.member);
        let own_hash = own.map(|it| it.archive_hash);

        let mut restores = Vec::new();
        for state in past::finished_restores(&target.session.state)? {
            let job = RecordedJob::of(&state);
            if job.is_at(target.client.address())
                && state.spec.identity.conflict != ConflictPolicy::Newer
                && let Some(member) = job.members().find(|it| it.target == target.name.as_str())
                && Some(member.archive_hash) != own_hash
            {
                restores.extend(EarlierRestore::of(&state, member.number));
            }
        }
        restores.retain(|it| own_time.is_none_or(|own| it.archive_time <= own));

        Ok(RestoredObjects {
            restores,
            folder: target.folder.clone(),
            member: target.member,
            kept: LazyKeysFile::new(&target.folder, target.member, TOPIC),
        })
    }

    /// True if an object with the update time `stored` may come from an archive that is older than the `incoming`
    /// version.
    pub fn may_hide_edit(&self, stored: i64, incoming: i64) -> bool {
        let mut all = self.restores.iter();
        all.any(|it| it.may_hide_edit(stored, incoming))
    }

    /// Durably records that the merge keeps these objects, which makes it incomplete.
    pub fn record_kept(&self, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let file = self.kept.open()?;
        file.set_version_of_keys(keys, Version::Uncertain)?;
        file.make_durable()?;

        let note = KEPT_RESTORED.of_member(self.member);
        if !note.is_in(&*self.folder.cached_state()?) {
            self.folder
                .update_state(|state| note.set(state, &String::new()))?;
        }
        Ok(())
    }
}

/// A time by the server's clock that follows all writes so far. A reply shows only the `second` of that clock, so our
/// own time `now` is more exact, if the two agree.
fn time_after_writes(second: Option<i64>, now: i64) -> i64 {
    match second {
        Some(second) if !(second..second + 1_000).contains(&now) => second + 1_000,
        _ => now,
    }
}

impl Target<'_> {
    /// Notes in the `state` of a restore that it is about to write an archive which began at `archive_time`.
    pub fn note_start_of_restore(&self, state: &mut State, archive_time: Timestamp) {
        let note = ARCHIVE_TIME.of_member(self.member);
        note.set(state, &archive_time.as_millisecond());
        if !WRITES_BEGAN.is_in(state) {
            let now = Timestamp::now().as_millisecond();
            let time = self.client.server_time_of_last_reply().unwrap_or(now);
            WRITES_BEGAN.set(state, &time);
        }
    }

    /// Notes that a restore has written its last object to any of its collections.
    pub fn record_end_of_restore(&self) -> Result<()> {
        if WRITES_BEGAN.is_in(&*self.folder.cached_state()?) {
            let second = self.client.server_time_of_last_reply();
            let time = time_after_writes(second, Timestamp::now().as_millisecond());
            self.folder
                .update_state(|state| WRITES_ENDED.set(state, &time))?;
        }
        Ok(())
    }

    /// Saves the ids of the restored objects that the merge has kept, and records the commands that overwrite them.
    /// `command` builds the merge command for a tenant.
    pub(in crate::receiver) async fn list_kept_restored_objects(
        &self,
        made: &PreparedCollection,
        command: &(dyn Fn(&Tenant) -> PrintedCommand + Sync),
    ) -> Result<()> {
        let note = KEPT_RESTORED.of_member(self.member);
        if !note.is_in(&*self.folder.cached_state()?) {
            return Ok(());
        }
        let file = self.open_object_keys_file(TOPIC)?;
        let (count, commands) = self.save_id_lists(TOPIC, &file, made, command).await?;
        // Another machine may have the file.
        if count > 0 {
            let advice = format!(
                "; unless an application wrote during that restore, overwrite {} with {commands}",
                counted(count, "such object")
            );
            self.folder.update_state(|state| note.set(state, &advice))?;
        }
        Ok(())
    }

    /// Returns the target's verdict as far as kept objects of earlier restores decide it. Says so in `notes`.
    pub fn verdict_on_kept_restored_objects(&self, notes: &mut Vec<String>) -> Result<Verdict> {
        let note = KEPT_RESTORED.of_member(self.member);
        let Some(advice) = note.of(&*self.folder.cached_state()?)? else {
            return Ok(Verdict::Complete);
        };
        notes.push(format!(
            "--on-conflict newer has kept objects that may lack later edits, because their update \
             time is that of a restore from an older archive{advice}"
        ));
        Ok(Verdict::Incomplete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_object_from_the_time_of_a_restore_hides_an_edit_after_its_archive() {
        let restore = EarlierRestore {
            writes: 50..=60,
            archive_time: 10,
        };
        for (stored, incoming, expected) in [
            (50, 11, true),
            (60, 11, true),
            (61, 11, false),
            (49, 11, false),
            (55, 10, false),
            (55, 0, false),
        ] {
            let found = restore.may_hide_edit(stored, incoming);
            assert_eq!(found, expected, "{stored} {incoming}");
        }
    }

    #[test]
    fn our_clock_ends_a_restore_only_if_it_agrees_with_the_server() {
        assert_eq!(time_after_writes(Some(5_000), 5_300), 5_300);
        assert_eq!(time_after_writes(Some(5_000), 4_900), 6_000);
        assert_eq!(time_after_writes(Some(5_000), 90_000), 6_000);
        assert_eq!(time_after_writes(None, 5_300), 5_300);
    }
}
