//! Deletes an archive, so that a run which reads it or starts to read it at the same time loses nothing.
//!
//! A single-file archive is deleted at once. Of a folder archive only the manifest is deleted at first, so that nobody
//! opens the archive any more. Its other files follow with the first prune that runs at least an hour later: until
//! then, a run that could not register as a reader has a chance to end.
//!
//! On a full disk, neither the announcement of the deletion (`readers.rs`) nor the deletion mark (`deletion_mark.rs`)
//! can be written. Registered readers are respected there, too, and any other archive is deleted at once: nothing else
//! would free the space.

use std::time::Instant;

use jiff::{SignedDuration, Timestamp};

use super::awaited::AWAITED;
use super::deletion_mark::{DELETED, DELETION_TIMEOUT, DeletionMark, archive_exists};
use super::hidden_file::{
    ACCEPTED, ENCRYPTED_ENDING, REJECTS, RELEASED, REPEATED, REPORT, REPORT_PAGE, SPARED, SUMMARY,
};
use super::readers::{DeletionAnnouncement, reader_of, remove_readers_folder_of_archive};
use super::verification::VERIFIED;
use crate::error::{Error, Kind, Result};
use crate::storage::{MANIFEST, Staging, Storage};

/// How long the other files of a folder archive stay after its manifest was deleted, so that a reader which could not
/// register itself can finish.
const FOLDER_GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(1);

/// The outcome of an attempt to delete an archive with [`remove`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Removal {
    /// The archive and all of its files are deleted.
    Done,
    /// The manifest of the folder archive is deleted, so it can no longer be opened. A later prune deletes its other
    /// files and frees the space.
    Begun,
    /// The archive is kept, because a run is reading it. The text describes that run for the user.
    Read(String),
    /// Nothing was deleted, because another run has already deleted the archive.
    Gone,
}

/// Deletes `archive` from the destination, unless a run is registered as its reader. Of a folder archive usually only
/// the manifest is deleted now, and [`remove_rest`] deletes the other files later.
pub fn remove(storage: &dyn Storage, archive: &str, now: Timestamp) -> Result<Removal> {
    let mut deletion = ArchiveDeletion::new(storage, archive, now);
    loop {
        match deletion.run_next_deletion_step() {
            Ok(None) => {}
            Ok(Some(removal)) => return Ok(removal),
            // The storage may still carry out the deletion, so the announcement stays until it expires.
            Err(error) if error.is_inconclusive() => {
                return Err(error);
            }
            Err(error) => {
                // The storage's refusal is the error to report. An announcement or a mark that remains expires by
                // itself.
                let _ = deletion.withdraw_announcement_after_failure();
                return Err(error);
            }
        }
    }
}

/// The deletion of one archive, as a sequence of steps. The steps of other prunes and of readers may come between them.
struct ArchiveDeletion<'a> {
    storage: &'a dyn Storage,
    archive: &'a str,
    now: Timestamp,
    began: Instant,
    announcement: DeletionAnnouncement,
    next: DeletionStep,
}

/// The steps of the deletion of an archive, in their order.
enum DeletionStep {
    /// Write the file that tells readers about the coming deletion.
    Announce,
    /// Check that no run reads the archive, and that it still exists.
    LookForReaders,
    /// Write the deletion mark, and delete the archive or its manifest.
    Delete,
    /// Remove the announcement of the deletion, and return this outcome.
    Withdraw(Removal),
}

impl<'a> ArchiveDeletion<'a> {
    fn new(storage: &'a dyn Storage, archive: &'a str, now: Timestamp) -> Self {
        ArchiveDeletion {
            storage,
            archive,
            now,
            began: Instant::now(),
            announcement: DeletionAnnouncement::new(archive),
            next: DeletionStep::Announce,
        }
    }

    /// Performs the next step of the deletion. Returns the outcome after the last step, and `None` before.
    fn run_next_deletion_step(&mut self) -> Result<Option<Removal>> {
        self.next = match &self.next {
            DeletionStep::Announce => {
                false_if_disk_full(self.announcement.write(self.storage, self.now))?;
                DeletionStep::LookForReaders
            }
            DeletionStep::LookForReaders => {
                match reader_of(self.storage, self.archive, self.now)? {
                    Some(reader) => DeletionStep::Withdraw(Removal::Read(reader)),
                    None if !archive_exists(self.storage, self.archive)? => {
                        DeletionStep::Withdraw(Removal::Gone)
                    }
                    None => DeletionStep::Delete,
                }
            }
            DeletionStep::Delete => DeletionStep::Withdraw(self.write_mark_and_delete_archive()?),
            DeletionStep::Withdraw(removal) => {
                self.announcement.withdraw(self.storage)?;
                return Ok(Some(removal.clone()));
            }
        };
        Ok(None)
    }

    /// Withdraws the announcement after the storage has refused the deletion, so that others can read the archive
    /// again. The deletion mark is removed too, if the archive still exists.
    fn withdraw_announcement_after_failure(&self) -> Result<()> {
        self.announcement.withdraw(self.storage)?;
        if archive_exists(self.storage, self.archive)? {
            self.storage.remove(&DELETED.file.name(self.archive))?;
        }
        Ok(())
    }

    /// Writes the deletion mark, and deletes a single-file archive or the manifest of a folder archive. If the disk is
    /// too full for the mark, the whole folder is deleted at once. Fails if the announcement is close to expiring.
    fn write_mark_and_delete_archive(&self) -> Result<Removal> {
        let storage = self.storage;
        let archive = self.archive;
        if self.began.elapsed() > DELETION_TIMEOUT.unsigned_abs() / 2 {
            // Readers are about to ignore the announcement.
            let path = storage.path(archive);
            return Err(Error::new(
                Kind::Exhausted,
                format!(
                    "the storage is too slow to delete `{}` safely",
                    path.display()
                ),
            )
            .with_hint("run `elysiactl backups prune` again later"));
        }
        // Once the mark is written, the next prune deletes whatever remains of the archive.
        let mark = DeletionMark::with_start_time(self.now);
        let is_marked = false_if_disk_full(DELETED.save(storage, archive, &mark))?;
        if storage.is_folder(archive)? {
            storage.remove_file(&format!("{archive}/{MANIFEST}"))?;
            if is_marked {
                return Ok(Removal::Begun);
            }
            // A power cut must not bring back a manifest without its files.
            storage.sync_folder(archive)?;
        }
        remove_archive_and_side_files(storage, archive)?;
        Ok(Removal::Done)
    }
}

/// Writes a deletion mark for an unfinished folder archive at an append-only destination, so that a later prune deletes
/// its files. Does nothing if the archive has a manifest, or its backup has finished.
pub(crate) fn mark_unfinished_archive_for_deletion(
    storage: &dyn Storage,
    archive: &str,
) -> Result<()> {
    let staging = Staging::of(storage, archive);
    if staging.has_folder_without_manifest()? && !staging.has_report_file()? {
        let mark = DeletionMark::with_start_time(Timestamp::now());
        DELETED.save(storage, archive, &mark)?;
    }
    Ok(())
}

/// The time until which the object store forbids the deletion of a folder archive, if it has locked it. Only the
/// manifest is checked, because it is the archive's newest file.
pub(crate) fn archive_object_lock_expiry(
    storage: &dyn Storage,
    archive: &str,
) -> Result<Option<Timestamp>> {
    storage.locked_until(&format!("{archive}/{MANIFEST}"))
}

/// Turns the result of a write into true if it succeeded, and false if the disk is full. Other errors are passed on.
fn false_if_disk_full(written: Result<()>) -> Result<bool> {
    match written {
        Err(error) if error.is_disk_full() => Ok(false),
        written => written.map(|()| true),
    }
}

/// Deletes all files of an archive and the hidden files beside it, except the result of a drill. The deletion mark goes
/// last, so that after a crash the next prune finds what remains.
fn remove_archive_and_side_files(storage: &dyn Storage, archive: &str) -> Result<()> {
    storage.remove(archive)?;
    for file in [REPORT, REPORT_PAGE, REJECTS] {
        let plain = file.name(archive);
        storage.remove_file(&plain)?;
        storage.remove_file(&format!("{plain}{ENCRYPTED_ENDING}"))?;
    }
    for file in [
        REPEATED,
        VERIFIED.file,
        ACCEPTED,
        RELEASED,
        SPARED,
        SUMMARY,
        AWAITED.file,
    ] {
        storage.remove_file(&file.name(archive))?;
    }
    remove_readers_folder_of_archive(storage, archive)?;
    storage.remove_file(&DELETED.file.name(archive))
}

/// Finishes the deletion of an archive that an earlier prune has begun. Returns true if the remaining files are now
/// deleted.
///
/// The files stay while a run reads them, and those of a folder archive for an hour after the deletion began. An
/// archive that can still be opened is never deleted here; only its outdated deletion mark is.
pub fn remove_rest(storage: &dyn Storage, archive: &str, now: Timestamp) -> Result<bool> {
    // Another prune may have removed the mark. A file of that name that is no valid mark was written by somebody else.
    let Some(mark) = DELETED.read(storage, archive)? else {
        return Ok(false);
    };
    let age = mark.age(now);
    if archive_exists(storage, archive)? {
        // A prune was killed before it deleted anything, or is about to. The archive is as good as any other.
        if age > DELETION_TIMEOUT {
            storage.remove(&DELETED.file.name(archive))?;
        }
        return Ok(false);
    }
    if storage.is_folder(archive)? && age < FOLDER_GRACE_PERIOD
        || reader_of(storage, archive, now)?.is_some()
    {
        return Ok(false);
    }
    remove_archive_and_side_files(storage, archive)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::readers::{Reading, is_deletion_announced, write_reader_or_prune_file};
    use super::*;
    use crate::archive::tests::memory::Memory;
    use crate::error::IoContext as _;
    use crate::storage::{Call, Hooked, Local};

    const DAY: SignedDuration = SignedDuration::from_hours(24);
    const MINUTE: SignedDuration = SignedDuration::from_mins(1);

    /// Creates a temporary destination with the single-file archive `a` and the folder archive `b`.
    fn destination() -> (tempfile::TempDir, Arc<dyn Storage>) {
        let folder = tempfile::tempdir().unwrap();
        let storage = Local::at(folder.path());
        storage.put("a", b"archive").unwrap();
        storage.put(".a.report.json", b"{}").unwrap();
        storage.make_folder("b/objects").unwrap();
        storage.put("b/manifest.json", b"{}").unwrap();
        storage.put("b/objects/part", b"part").unwrap();
        (folder, Arc::new(storage))
    }

    fn names(storage: &dyn Storage) -> Vec<String> {
        let names = storage.list("").unwrap().into_iter();
        names.map(|(name, _)| name).collect()
    }

    #[test]
    fn announcements_are_written_while_others_remove_their_common_folder() {
        let (_folder, storage) = destination();
        std::thread::scope(|scope| {
            for archive in ["a", "b", "c", "d"] {
                let storage = &*storage;
                let announcement = DeletionAnnouncement::new(archive);
                scope.spawn(move || {
                    for _ in 0..150 {
                        announcement.write(storage, Timestamp::now()).unwrap();
                        announcement.withdraw(storage).unwrap();
                    }
                });
            }
        });
        assert_eq!(names(&*storage), [".a.report.json", "a", "b"]);
    }

    #[test]
    fn a_full_disk_is_freed_of_archives_that_nobody_reads() {
        let (_folder, storage) = destination();
        let now = Timestamp::now();
        write_reader_or_prune_file(
            &*storage,
            ".readers/a",
            ".readers/a/1",
            "a restore",
            now + DAY,
        )
        .unwrap();
        let full = Hooked::new(storage, |call| match call {
            Call::Put(key) => {
                Err(std::io::Error::from(std::io::ErrorKind::StorageFull)).doing(|| key.clone())
            }
            _ => Ok(()),
        });
        assert_eq!(
            remove(&full, "a", now).unwrap(),
            Removal::Read("a restore".to_owned())
        );
        assert_eq!(remove(&full, "b", now).unwrap(), Removal::Done);
        assert_eq!(names(&full), [".a.report.json", ".readers", "a"]);
    }

    #[test]
    fn a_document_goes_at_once_and_the_parts_of_a_folder_an_hour_later() {
        let (_folder, storage) = destination();
        let now = Timestamp::now();
        // Another run is about to write its file.
        storage.make_folder(".readers/a").unwrap();
        storage.put(".readers/a/.x.tmp", b"{").unwrap();
        assert_eq!(remove(&*storage, "a", now).unwrap(), Removal::Done);
        assert_eq!(remove(&*storage, "b", now).unwrap(), Removal::Begun);
        assert_eq!(names(&*storage), [".b.deleted", "b"]);
        assert!(!storage.exists("b/manifest.json").unwrap());
        for (minutes, is_gone) in [(59, false), (-59, false), (61, true), (62, false)] {
            let rest = remove_rest(&*storage, "b", now + MINUTE * minutes);
            assert_eq!(rest.unwrap(), is_gone, "{minutes}");
        }
        assert_eq!(names(&*storage), [""; 0]);
    }

    #[test]
    fn an_archive_is_kept_for_its_readers_until_their_time_is_over() {
        let (_folder, storage) = destination();
        let now = Timestamp::now();
        let read = |archive: &str| Reading::begin(&storage, archive, ("x", "a restore"), DAY * 7);
        for archive in ["a", "b"] {
            let reading = read(archive).unwrap();
            let kept = Removal::Read("a restore".to_owned());
            assert_eq!(remove(&*storage, archive, now).unwrap(), kept);
            // A killed reader leaves its file.
            drop(reading);
            assert_eq!(remove(&*storage, archive, now + DAY * 6).unwrap(), kept);
            assert_ne!(remove(&*storage, archive, now + DAY * 8).unwrap(), kept);
            let refused = read(archive).err().unwrap();
            assert_eq!(refused.kind(), Kind::NotFound, "{refused}");
        }
    }

    #[test]
    fn a_prune_that_was_killed_before_it_deleted_anything_does_no_harm() {
        let (_folder, storage) = destination();
        let now = Timestamp::now();
        for archive in ["a", "b"] {
            let mut killed = ArchiveDeletion::new(&*storage, archive, now);
            killed.run_next_deletion_step().unwrap();
            let is_announced = |time| is_deletion_announced(&*storage, archive, time).unwrap();
            assert!(is_announced(now) && !is_announced(now + MINUTE * 11));
            let mark = DeletionMark::with_start_time(now - MINUTE * 11);
            DELETED.save(&*storage, archive, &mark).unwrap();
            assert!(!remove_rest(&*storage, archive, now).unwrap());
            assert!(!storage.exists(&DELETED.file.name(archive)).unwrap());
            assert!(archive_exists(&*storage, archive).unwrap());
            // The next prune leaves nothing of the killed one.
            remove(&*storage, archive, now).unwrap();
            remove_rest(&*storage, archive, now + MINUTE * 61).unwrap();
        }
        assert_eq!(names(&*storage), [""; 0]);
    }

    /// Every order in which the steps of three runs can be interleaved. `left` has the number of steps that each run
    /// still has to take, and an order lists the run of each step.
    fn orders(left: [usize; 3]) -> Vec<Vec<usize>> {
        let mut all = Vec::new();
        for run in (0..3).filter(|run| left[*run] > 0) {
            let mut rest = left;
            rest[run] -= 1;
            for mut order in orders(rest) {
                order.insert(0, run);
                all.push(order);
            }
        }
        if all.is_empty() {
            vec![Vec::new()]
        } else {
            all
        }
    }

    #[test]
    #[ignore = "thorough"]
    fn an_archive_in_use_survives_two_prunes_in_every_order_of_their_steps() {
        let now = Timestamp::now();
        // A prune has at most four steps, and a reader has three.
        let orders = orders([4, 4, 3]);
        for archive in ["a", "a/manifest.json"] {
            let mut used = 0;
            let mut deleted = 0;
            for order in &orders {
                let storage = Memory::default();
                storage.put(archive, b"{}").unwrap();
                let mut prunes = [(); 2].map(|()| Some(ArchiveDeletion::new(&storage, "a", now)));
                let mut step = 0;
                let mut is_used = false;
                for run in order {
                    if let Some(prune) = prunes.get_mut(*run) {
                        prune.take_if(|prune| prune.run_next_deletion_step().unwrap().is_some());
                        continue;
                    }
                    let note = (".readers/a", ".readers/a/x");
                    match step {
                        0 => write_reader_or_prune_file(
                            &storage,
                            note.0,
                            note.1,
                            "a restore",
                            now + DAY,
                        )
                        .unwrap(),
                        1 => is_used = !is_deletion_announced(&storage, "a", now).unwrap(),
                        _ => is_used &= archive_exists(&storage, "a").unwrap(),
                    }
                    step += 1;
                }
                let is_left = archive_exists(&storage, "a").unwrap();
                assert!(is_left || !is_used, "{order:?}");
                used += u32::from(is_used);
                deleted += u32::from(!is_left);
            }
            assert!(used > 100 && deleted > 100, "{used}, {deleted}");
        }
    }
}
