//! The folder of one job, protected by its lock. This module names the files that every kind of job may have, such as
//! `state.json` and `journal/`. The other records are declared by their owners, as a [`JobRecord`](super::JobRecord).
//!
//! Every write except [`Rejects::append`] is durable on return. Data that exists nowhere else is stored in plain
//! files, not in the journal, because a journal may lose its last commits without an error. Examples are the
//! definition of a collection that will be deleted, and the tenants to deactivate again.

mod obligation_files;
mod parsed_files;

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};

use super::lock::Lock;
use super::{Hooks, KeptIds, Obligation, Opened, Rejects, Rollback, State, Store, StoreKind};
use crate::count::counted;
use crate::error::{Error, IoContext as _, Kind, Restart, Result};
use crate::job::{Job, JobId, JobKind};
use crate::journal::store::record::{FirstRelease, damaged_journal_error};
use crate::journal::store::{file_store, sled_store};
use crate::journal::{durable, space, stamp};
use crate::printed;
use crate::sync::Mutex;
pub(super) use obligation_files::is_obligation_file;
use obligation_files::{ObligationFiles, obligation_file_name};
use parsed_files::ParsedFiles;

/// The folder of a job that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub struct JobFolder {
    id: JobId,
    path: PathBuf,
    /// The lock that lets only one thread write at a time, because files are replaced through a fixed temporary name.
    writing: Mutex<()>,
    /// The lock that is held from the reading of a [`JobRecord`](super::JobRecord) until its changed content is
    /// written.
    updating_records: Mutex<()>,
    parsed: ParsedFiles,
    hooks: Hooks,
    /// True while the job is being created under a hidden name. The folder is then synced once at the end, and not
    /// after each file.
    is_hidden: bool,
    lock: Lock,
}

impl JobFolder {
    /// Returns the file name `TOPIC-COLLECTION`. A long collection name is replaced by its hash, because it could
    /// exceed the limit for file names.
    pub(crate) fn file_name_for_collection(topic: &str, collection: &str) -> String {
        match collection.len() {
            0..=200 => format!("{topic}-{collection}"),
            _ => format!("{topic}-{}", blake3::hash(collection.as_bytes()).to_hex()),
        }
    }

    pub(super) fn from_lock(id: JobId, path: PathBuf, lock: Lock, hooks: Hooks) -> Self {
        JobFolder {
            id,
            path,
            writing: Mutex::default(),
            updating_records: Mutex::default(),
            parsed: ParsedFiles::default(),
            hooks,
            is_hidden: false,
            lock,
        }
    }

    /// Marks the job as still being created under a hidden name, so that its folder is not synced after each file.
    pub(super) fn marked_as_being_created(self) -> Self {
        JobFolder {
            is_hidden: true,
            ..self
        }
    }

    /// Renames a new job's folder from its hidden name to `path`; durable on return.
    pub(super) fn rename_to_final_path(self, path: PathBuf) -> Result<Self> {
        let what = format!("job {}", self.id);
        let lock = self.lock.rename_folder(&self.path, &path, &what)?;
        durable::sync_parent(&path)?;
        Ok(JobFolder {
            path,
            lock,
            is_hidden: false,
            ..self
        })
    }

    /// The id of the job.
    pub fn id(&self) -> &JobId {
        &self.id
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn lock_for_writing(&self) -> MutexGuard<'_, ()> {
        // The lock is safe to use after a panic, because a file has either its old or its new content.
        self.writing.lock()
    }

    /// Opens and reads the journal, or creates it if the job has no commits yet.
    ///
    /// Fails with [`Kind::JournalDamaged`] if the journal is damaged, or if it is missing or empty although
    /// `state.json` names a commit. `state.json` must therefore be written after the first commit. If the journal is
    /// intact but has fewer commits than `state.json` says, [`Opened::rollback`] is set.
    pub fn open_store(&self) -> Result<Opened> {
        self.hooks
            .notify_checkpoint(|it| it.rebuild_local_journal(&self.path))?;
        let state = self.state()?;
        let opened = self.open_checked_journal(&state);
        opened.map_err(|error| match error.kind() {
            Kind::JournalDamaged => with_lost_journal_hint(error, &state),
            _ => error,
        })
    }

    /// True if the journal has the records of the first release, which [`JobFolder::open_store`] refuses.
    pub(crate) fn has_first_release_journal(&self) -> bool {
        self.open_store().is_err_and(|error| {
            std::error::Error::source(&error).is_some_and(|cause| cause.is::<FirstRelease>())
        })
    }

    fn open_checked_journal(&self, state: &State) -> Result<Opened> {
        let dir = self.file_path("journal");
        if state.is_done && !dir.exists() {
            return Err(Error::new(
                Kind::Failed,
                format!("job {} is done, its journal is deleted", self.id),
            ));
        }
        check_journal_exists(dir.exists(), state)?;
        if !dir.exists() {
            // The process that has created the job may have been killed before it synced its name.
            durable::sync_parent(&self.path)?;
        }
        let (mut store, job, ids) = open_journal(&self.path, state.store, &self.id)?;
        // Makes the names of the journal's files durable, and the name of its folder.
        durable::sync_folder(&dir)?;
        durable::sync_folder(&self.path)?;
        let expected = state.commit_number;
        let found = store.last_number();
        check_journal_exists(found > 0, state)?;
        if let Some(checkpoint) = &self.hooks.checkpoint {
            store = checkpoint.wrap_journal_with_mirror(&self.path, store);
        }
        Ok(Opened {
            store: self.hooks.wrap_store(store),
            job,
            ids,
            rollback: (found < expected).then_some(Rollback { expected, found }),
        })
    }

    /// Reads `state.json`.
    pub fn state(&self) -> Result<State> {
        self.cached_state().map(Arc::unwrap_or_clone)
    }

    /// Returns the job's state like [`JobFolder::state`], but shared from a cache instead of copied. The state grows
    /// with the collections of a job, so use this in a step for a single collection.
    pub(crate) fn cached_state(&self) -> Result<Arc<State>> {
        self.parse_file_with_cache("state.json", || read_state(&self.path, &self.id))
    }

    /// Returns the content of the job's file `name`, as `parse` reads it. The result is cached until the file changes.
    /// `parse` must not call this function.
    pub(crate) fn parse_file_with_cache<T: Send + Sync + 'static>(
        &self,
        name: &str,
        parse: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        self.parsed.get_or_parse(&self.file_path(name), parse)
    }

    /// Replaces the job's `state.json` and sets its time of writing. The state's `commit_number` may only name a
    /// journal commit that is already durable.
    pub fn write_state(&self, state: &State) -> Result<()> {
        self.update_state(|now| *now = state.clone()).map(drop)
    }

    /// Reads, changes and replaces `state.json`, and returns the new content. Durable on return; concurrent callers
    /// wait.
    pub fn update_state(&self, change: impl FnOnce(&mut State)) -> Result<State> {
        self.update_state_with_writer(change, |path, bytes| {
            self.write_and_notify_checkpoint(path, bytes)
        })
    }

    /// Changes `state.json` like [`JobFolder::update_state`], but a crash may bring back the previous state. Use it
    /// only for values that the journal holds, too.
    pub fn note_state(&self, change: impl FnOnce(&mut State)) -> Result<State> {
        self.update_state_with_writer(change, durable::write_without_folder_sync)
    }

    /// Reads `state.json`, applies `change`, stores the result by calling `write`, and returns the new state.
    fn update_state_with_writer(
        &self,
        change: impl FnOnce(&mut State),
        write: impl FnOnce(&Path, &[u8]) -> Result<()>,
    ) -> Result<State> {
        let _writing = self.lock_for_writing();
        let mut state = self.state()?;
        change(&mut state);
        state.updated = stamp::now_as_rfc3339();
        let path = self.file_path("state.json");
        let written = write(&path, &state.to_json()?);
        self.parsed.forget(&path);
        written.map(|()| state)
    }

    /// Opens `rejects.jsonl`, the list of the objects that the server has refused, for appending.
    pub fn rejects(&self) -> Result<Rejects> {
        let rejects = Rejects::open(&self.file_path("rejects.jsonl"))?;
        durable::sync_folder(&self.path)?;
        Ok(rejects)
    }

    /// Reads the job's `rejects.jsonl`, which lists the objects that the server has refused; `None` if the file does
    /// not exist.
    pub fn rejected(&self) -> Result<Option<String>> {
        self.read_text("rejects.jsonl")
    }

    /// Writes `retried.jsonl`: the rejects of an earlier job that this job sends again.
    pub fn save_retried(&self, text: &str) -> Result<()> {
        self.save_file("retried.jsonl", text.as_bytes())
    }

    /// Reads the obligations that the job has not fulfilled yet, in the order in which they were saved.
    pub fn obligations(&self) -> Result<Vec<Obligation>> {
        self.cached_obligations().map(Arc::unwrap_or_clone)
    }

    /// Returns the job's obligations like [`JobFolder::obligations`], but shared from a cache instead of copied. A job
    /// has one obligation for each collection that it creates.
    pub(crate) fn cached_obligations(&self) -> Result<Arc<Vec<Obligation>>> {
        Ok(self.cached_obligation_files()?.all.clone())
    }

    fn cached_obligation_files(&self) -> Result<Arc<ObligationFiles>> {
        self.parse_file_with_cache(&obligation_file_name(0), || {
            ObligationFiles::read(&self.path)
        })
    }

    /// Records an obligation. Call this before the effect that must be undone. Saving the same obligation again
    /// changes nothing.
    pub fn save_obligation(&self, obligation: &Obligation) -> Result<()> {
        self.replace_obligations(&[], Some(obligation.clone()))
    }

    /// Removes a fulfilled obligation from the job's files. An obligation that the job does not have is ignored.
    pub fn discharge(&self, obligation: &Obligation) -> Result<()> {
        self.replace_obligations(std::slice::from_ref(obligation), None)
    }

    /// Removes the `fulfilled` obligations from the job's files, and records `left`, the part of them that is still to
    /// do. That is one atomic write unless the obligations lie in different files; `left` is then recorded first.
    pub(crate) fn replace_obligations(
        &self,
        fulfilled: &[Obligation],
        left: Option<Obligation>,
    ) -> Result<()> {
        let _writing = self.lock_for_writing();
        let first = self.file_path(&obligation_file_name(0));
        let files = self.cached_obligation_files()?;
        // Without another owner, the list is changed in place.
        self.parsed.forget(&first);
        let mut files = Arc::unwrap_or_clone(files);
        for number in files.replace_obligations(fulfilled, left) {
            let written = self.write_and_notify_checkpoint(
                &self.file_path(&obligation_file_name(number)),
                &files.encode_file(number)?,
            );
            // Another thread may have read the files meanwhile.
            self.parsed.forget(&first);
            written?;
        }
        self.parsed.cache_written_content(&first, Arc::new(files));
        Ok(())
    }

    /// Durably replaces the named file in the job's folder. Use it for a file of the request or a list for the user; a
    /// record that the job reads again is declared as a [`JobRecord`](super::JobRecord) instead.
    pub(crate) fn save_file(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let _writing = self.lock_for_writing();
        self.write_and_notify_checkpoint(&self.file_path(name), bytes)
    }

    fn write_and_notify_checkpoint(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.stream_file_and_notify(path, &|file| file.write_all(bytes))
    }

    /// Replaces the job's file at `path` with what `content` writes, and reports the change to the checkpoint. While
    /// the job is being created, its folder is not synced and nothing is reported.
    fn stream_file_and_notify(&self, path: &Path, content: durable::Content<'_>) -> Result<()> {
        let written = if self.is_hidden {
            durable::stream_without_folder_sync(path, content)
        } else {
            durable::write_streamed(path, content)
        };
        self.parsed.forget(path);
        if written.is_err() || self.is_hidden {
            return written;
        }
        self.hooks
            .notify_checkpoint(|it| it.record_file_change(&self.path, path))
    }

    /// Writes the schema of the job's collection to `definition.json`. Call this before the collection is deleted.
    pub fn save_definition(&self, text: &str) -> Result<()> {
        self.save_file("definition.json", text.as_bytes())
    }

    /// Reads the collection schema that the job has saved in `definition.json`; `None` if the file does not exist.
    pub fn definition(&self) -> Result<Option<String>> {
        self.read_text("definition.json")
    }

    /// Records what identifies the live collection of the job; for a job of several collections, one call for each.
    pub fn save_identity(&self, collection: Option<&str>, text: &str) -> Result<()> {
        self.save_file(&identity_file_name(collection), text.as_bytes())
    }

    /// Reads what identifies the live collection of the job, as [`JobFolder::save_identity`] has written it; `None` if
    /// nothing was saved.
    pub fn identity(&self, collection: Option<&str>) -> Result<Option<String>> {
        self.read_text(&identity_file_name(collection))
    }

    /// Writes `report.json`.
    pub fn write_report(&self, text: &str) -> Result<()> {
        self.save_file("report.json", text.as_bytes())
    }

    /// Writes `report.json` with what `content` writes, which may be too much to hold in memory.
    pub(crate) fn stream_report(&self, content: durable::Content<'_>) -> Result<()> {
        let _writing = self.lock_for_writing();
        self.stream_file_and_notify(&self.file_path("report.json"), content)
    }

    /// The content of `report.json`, if it was written.
    pub fn report(&self) -> Result<Option<String>> {
        self.read_text("report.json")
    }

    /// Writes `verification.json`, the result of the comparison at the end of the job.
    pub fn write_verification(&self, text: &str) -> Result<()> {
        self.save_file("verification.json", text.as_bytes())
    }

    /// Writes `verification.json` with what `content` writes, which may be too much to hold in memory.
    pub(crate) fn stream_verification(&self, content: durable::Content<'_>) -> Result<()> {
        let _writing = self.lock_for_writing();
        self.stream_file_and_notify(&self.file_path("verification.json"), content)
    }

    /// The content of `verification.json`, if it was written.
    pub fn verification(&self) -> Result<Option<String>> {
        self.read_text("verification.json")
    }

    /// The content of `verification.json`, indented as a member of the report, if it was written. It is read line by
    /// line, because it grows with the tenants.
    pub(crate) fn indented_verification(&self) -> Result<Option<String>> {
        let path = self.file_path("verification.json");
        let doing = || format!("cannot read `{}`", path.display());
        let file = match std::fs::File::open(&path) {
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            opened => opened.doing(doing)?,
        };
        let mut lines = BufReader::new(file);
        let mut text = String::new();
        // JSON has no line breaks within strings, so this only indents.
        while lines.read_line(&mut text).doing(doing)? > 0 {
            text.push_str("  ");
        }
        text.truncate(text.trim_end().len());
        Ok(Some(text))
    }

    /// Makes other updates of the job's declared records wait until the guard is dropped.
    pub(super) fn lock_record_updates(&self) -> MutexGuard<'_, ()> {
        self.updating_records.lock()
    }

    /// Reads the named file in the job's folder; `None` if there is none.
    pub(super) fn read_bytes(&self, name: &str) -> Result<Option<Vec<u8>>> {
        durable::read(&self.file_path(name))
    }

    fn read_text(&self, name: &str) -> Result<Option<String>> {
        let path = self.file_path(name);
        let text = durable::read(&path)?.map(String::from_utf8).transpose();
        text.map_err(|cause| {
            let message = format!("`{}` is not text", path.display());
            Error::new(Kind::Failed, message).with_cause(cause)
        })
    }

    /// Renames a damaged journal to `journal.damaged-<time>` and returns its new path; `None` if there is no journal.
    /// The next [`JobFolder::open_store`] creates an empty one. Drop every store of this job before the call.
    pub fn set_journal_aside(&self) -> Result<Option<PathBuf>> {
        let aside = self.rename_damaged_journal()?;
        // The state changes after the rename. A crash between the two leaves a job whose journal is missing, which is
        // an error, and not a job that looks new.
        let mut state = self.state()?;
        state.commit_number = 0;
        self.write_state(&state)?;
        Ok(aside)
    }

    fn rename_damaged_journal(&self) -> Result<Option<PathBuf>> {
        let from = self.file_path("journal");
        if !from.exists() {
            return Ok(None);
        }
        let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S");
        let name = format!("journal.damaged-{time}");
        let names = std::iter::once(name.clone()).chain((2..).map(|n| format!("{name}-{n}")));
        let free = names
            .map(|name| self.file_path(&name))
            .find(|to| !to.exists());
        let to = free.unwrap_or_else(|| self.file_path(&name)); // one of endlessly many is free
        durable::rename(&from, &to)?;
        Ok(Some(to))
    }

    /// Ends a job that has failed with an error of this `kind` and cannot be resumed. Marks it as finished, and only
    /// then deletes its journal.
    pub(crate) fn close_after_failure(&self, kind: Kind) -> Result<()> {
        self.update_state(|state| {
            state.is_done = true;
            state.exit_code = Some(kind.exit_code());
        })?;
        self.delete_journal()
    }

    /// Deletes the journal of a finished job. Write the final state first. Summary, report and rejects remain.
    pub fn delete_journal(&self) -> Result<()> {
        self.hooks
            .notify_checkpoint(|it| it.remove_history(&self.path))?;
        for folder in [
            self.file_path("journal"),
            self.file_path("versions"),
            self.archive_workspace_path(),
            self.file_path("facts"),
        ] {
            durable::delete_folder_without_sync(&folder)?;
        }
        durable::sync_folder(&self.path)
    }

    /// The folder for the local files of a backup into an archive of version 2.0. It is deleted with the journal.
    pub(crate) fn archive_workspace_path(&self) -> PathBuf {
        self.file_path("archive")
    }

    /// Returns the path of the file that records the update times of one collection's objects, and creates its folder.
    /// It is deleted with the journal.
    pub(crate) fn prepare_versions_file_path(&self, member: crate::job::Member) -> Result<PathBuf> {
        let folder = self.file_path("versions");
        durable::create_folder(&folder)?;
        Ok(folder.join(member.to_string()))
    }

    /// Fails with [`Kind::Exhausted`] if the file system is almost full. Call this before each group of batches.
    pub fn check_space(&self) -> Result<()> {
        space::check_enough_free(self.hooks.free_bytes(&self.path)?, &self.path)
    }

    /// Deletes the folder and its content. Refused while obligations are left, except for changes that may stay.
    pub fn remove(self) -> Result<()> {
        let owed = self.obligations()?.into_iter();
        let owed = owed.filter(|owed| !owed.may_stay()).count();
        if owed > 0 {
            return Err(Error::new(
                Kind::Mismatch,
                format!(
                    "job {} has {} to undo",
                    self.id,
                    counted(owed as u64, "temporary change")
                ),
            )
            .with_hint(format!(
                "they are listed in `{}`",
                self.file_path("obligations.json").display()
            )));
        }
        self.hooks
            .notify_checkpoint(|it| it.remove_folder_from_log(&self.path))?;
        self.lock
            .delete_folder(&self.path, &format!("job {}", self.id))
    }
}

pub(super) fn read_obligations(folder: &Path) -> Result<Vec<Obligation>> {
    ObligationFiles::read(folder).map(|files| Arc::unwrap_or_clone(files.all))
}

/// Opens or creates the journal in the folder of a job.
pub(super) fn open_journal(
    folder: &Path,
    kind: StoreKind,
    id: &JobId,
) -> Result<(Box<dyn Store>, Job, KeptIds)> {
    let dir = folder.join("journal");
    durable::create_folder_without_sync(&dir)?;
    match kind {
        StoreKind::Sled => sled_store::open(&dir, id),
        StoreKind::File => file_store::open(&dir, id),
    }
}

fn check_journal_exists(is_there: bool, state: &State) -> Result<()> {
    if is_there || state.commit_number == 0 {
        return Ok(());
    }
    Err(damaged_journal_error(format!(
        "it lacks {}",
        counted(state.commit_number, "commit")
    )))
}

/// Adds to an error how the user can continue after the journal was lost.
fn with_lost_journal_hint(error: Error, state: &State) -> Error {
    match state.spec.identity.kind {
        JobKind::Backup => error.with_hint("start the backup over with `--restart`"),
        JobKind::Restore | JobKind::Copy => {
            let consequence = format!(
                ", which deletes a collection that the job has created; to keep it, run `{}`, \
                 then repeat the command with `--merge`",
                printed::jobs_cancel(&state.job)
            );
            let restart = Restart::start_over().with_flag_in_backticks();
            error.with_restart_hint(restart.followed_by(&consequence))
        }
        JobKind::Clear => error.with_hint(
            "run the clear again with `--restart`; \
             a deleted collection is re-created from `definition.json`",
        ),
    }
}

pub(super) fn identity_file_name(collection: Option<&str>) -> String {
    match collection {
        None => "identity.json".to_owned(),
        Some(name) => format!("identity-{name}.json"),
    }
}

/// Reads `state.json` from the folder of a job.
pub(super) fn read_state(folder: &Path, id: &JobId) -> Result<State> {
    let path = folder.join("state.json");
    let Some(bytes) = durable::read(&path)? else {
        return Err(Error::new(
            Kind::JournalDamaged,
            format!("`{}` is missing", path.display()),
        ));
    };
    State::parse(&bytes, id).map_err(|error| error.within(format!("`{}`", path.display())))
}
