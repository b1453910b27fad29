//! The state directory, with a folder `jobs/<id>/` for each job.
//!
//! The folder of a job is created under a hidden name and renamed when it is complete. Before it is deleted, it is
//! hidden again. So every visible folder has a `state.json`. Listing jobs reads only these files and never opens a
//! journal.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::folder::{JobFolder, identity_file_name, read_obligations, read_state};
use super::index::{Index, IndexEntry};
use super::lock::{self, Claim, Holder, Lock, is_folder_locked, is_older_than};
use super::note::{LOCAL_START_TIME, RUN};
use super::{Checkpoint, Hooks, Obligation, State, Store, StoreKind, durable, space};
use crate::disk;
use crate::error::{Error, IoContext, Kind, Result};
use crate::job::{Identity, JobId, Spec};
use crate::printed;

/// The age from which the hidden folder of a job that was being created counts as left by a crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// The number of the newest finished jobs with one source and target that are read. It exceeds the number that can
/// start within a second, because start times are exact only to the second.
const NEWEST: usize = 32;

/// The state directory, which holds all jobs of a user.
#[derive(Clone, Debug)]
pub struct StateDir {
    jobs: PathBuf,
    job_index: Arc<Index>,
    pub(crate) run_index: Arc<Index>,
    pub(super) hooks: Hooks,
    warning: Option<String>,
}

/// One job in a listing of the state directory: its id, its state, and whether a process works on it.
#[derive(Debug)]
pub struct Listed {
    /// The id of the job.
    pub id: JobId,
    /// The job's state, or why it cannot be read.
    pub state: Result<State>,
    /// True if a process is working on the job.
    pub is_running: bool,
    /// The process that works on the job, if it is known.
    pub holder: Option<Holder>,
}

impl StateDir {
    /// Opens the state directory at `path`, and creates it if it is missing. Checks that it is writable, supports
    /// locks, and has enough free space.
    pub fn open(path: &Path) -> Result<Self> {
        StateDir::inherit_directory_owner(path);
        let jobs = path.join("jobs");
        let refused = |error: Error| {
            // `NotFound` would tell the caller that the requested job or collection does not exist.
            let kind = match error.kind() {
                Kind::NotFound => Kind::Failed,
                kind => kind,
            };
            error
                .with_kind(kind)
                .within(format!(
                    "cannot use the state directory `{}`",
                    path.display()
                ))
                .with_hint("use another one with `--state-dir`, or set `XDG_STATE_HOME`")
        };
        let can_sync = || disk::sync_folder(&jobs).doing(|| "cannot sync it".to_owned());
        durable::create_folder(&jobs).map_err(refused)?;
        check_writable(&jobs).map_err(refused)?;
        check_space(&jobs)?;
        let warning = (!can_sync().map_err(refused)?).then(|| disk::unsynced_folder(path));
        let state_dir = StateDir {
            job_index: Arc::new(Index::new(jobs.clone(), true)),
            run_index: Arc::new(Index::new(path.join("runs"), true)),
            jobs,
            hooks: Hooks::default(),
            warning,
        };
        delete_abandoned_folders(&state_dir.jobs);
        delete_abandoned_folders(&path.join("runs"));
        Ok(state_dir)
    }

    /// Opens the directory for reading only. Nothing is created or checked; a missing directory has no jobs.
    pub fn look(path: &Path) -> Self {
        StateDir::inherit_directory_owner(path);
        StateDir {
            jobs: path.join("jobs"),
            job_index: Arc::new(Index::new(path.join("jobs"), false)),
            run_index: Arc::new(Index::new(path.join("runs"), false)),
            hooks: Hooks::default(),
            warning: None,
        }
    }

    /// Makes the files that root creates in this state directory from now on belong to the directory's owner, if that
    /// is another user.
    pub(crate) fn inherit_directory_owner(path: &Path) {
        disk::owner::respect(path, |name| ["jobs", "scratch"].contains(&name));
    }

    /// A warning about the file system of this directory, if there is one.
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// Wraps every journal that is opened from now on, like `storage::Hooked` does for a storage. Tests use it to
    /// observe, count, delay and fail commits.
    #[must_use]
    pub fn wrapping(
        self,
        wrap: impl Fn(Box<dyn Store>) -> Box<dyn Store> + Send + Sync + 'static,
    ) -> Self {
        StateDir {
            hooks: Hooks {
                wrap: Some(Arc::new(wrap)),
                ..self.hooks
            },
            ..self
        }
    }

    /// Takes the free space from `free_bytes` instead of the file system. Tests use it to simulate a full disk.
    #[must_use]
    pub fn measuring(self, free_bytes: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        StateDir {
            hooks: Hooks {
                free_bytes: Some(Arc::new(free_bytes)),
                ..self.hooks
            },
            ..self
        }
    }

    /// Returns the state directory with a `checkpoint` to which every change of a job is copied. Use this only for the
    /// scratch state directory of that checkpoint.
    pub(crate) fn with_checkpoint(mut self, checkpoint: Option<Arc<Checkpoint>>) -> Self {
        self.hooks.checkpoint = checkpoint;
        self
    }

    pub(crate) fn checkpoint(&self) -> Option<&Arc<Checkpoint>> {
        self.hooks.checkpoint.as_ref()
    }

    /// Returns the directory for files that must outlast the process. With a checkpoint, that is the user's own state
    /// directory and not the scratch one.
    pub(crate) fn persistent_dir_path(&self) -> &Path {
        self.checkpoint()
            .map_or(self.path(), |it| it.user_state_dir())
    }

    /// The process on any machine that works on the job or the run in this folder, as its checkpoint shows.
    pub(super) fn holder_at_checkpoint(&self, folder: &Path) -> Option<Holder> {
        self.checkpoint()?.active_holder_of_folder(folder)
    }

    /// The path of the directory.
    pub(crate) fn path(&self) -> &Path {
        self.jobs.parent().unwrap_or(&self.jobs)
    }

    /// The path of a job's folder, whether it exists or not.
    pub fn folder(&self, id: &JobId) -> PathBuf {
        self.jobs.join(id.as_str())
    }

    /// Fails with [`Kind::Exhausted`] if fewer than 64 MB are free. Creates the directory if it is missing.
    pub fn check_space(&self) -> Result<()> {
        durable::create_folder(&self.jobs)?;
        check_space(&self.jobs)
    }

    /// A temporary file for data that does not fit into memory. Its name is deleted before it is returned, so the
    /// system frees it when the process ends, even after a crash.
    pub fn scratch_file(&self) -> Result<fs::File> {
        durable::create_folder(&self.jobs)?;
        check_space(&self.jobs)?;
        disk::unnamed_file(&self.jobs)
            .doing(|| format!("cannot create a file in `{}`", self.jobs.display()))
    }

    /// Reads the state of a job and whether it is running; `None` if the job does not exist.
    pub fn job(&self, id: &JobId) -> Option<Listed> {
        let folder = self.folder(id);
        let mut state = read_state(&folder, id);
        if state.is_err() && !folder.exists() {
            return None;
        }
        let (is_running, holder) = match lock::read_lock_status(&folder.join("lock")) {
            Ok((false, _)) if state.as_ref().is_ok_and(|it| !it.is_done) => {
                let holder = self.holder_at_checkpoint(&folder);
                (holder.is_some(), holder)
            }
            Ok(found) => found,
            // An unreadable lock must not hide the other jobs.
            Err(error) => {
                state = Err(error);
                (false, None)
            }
        };
        Some(Listed {
            id: id.clone(),
            state,
            is_running,
            holder,
        })
    }

    /// Replaces the `progress.json` of a running job. The file is for information only and may be lost in a crash.
    pub fn write_progress(&self, id: &JobId, bytes: &[u8]) -> Result<()> {
        durable::write_without_sync(&self.folder(id).join("progress.json"), bytes)
    }

    /// Reads the job's `progress.json`, as [`StateDir::write_progress`] wrote it last; `None` if there is none.
    pub fn progress(&self, id: &JobId) -> Result<Option<Vec<u8>>> {
        durable::read(&self.folder(id).join("progress.json"))
    }

    /// Every job, oldest first. Jobs with an unreadable state come last, with the reason.
    pub fn jobs(&self) -> Result<Vec<Listed>> {
        // A job may be deleted during the listing.
        let ids = list_ids(&self.jobs)?;
        Ok(sort_oldest_first(
            ids.iter().filter_map(|id| self.job(id)).collect(),
        ))
    }

    /// Lists jobs like [`StateDir::jobs`], but without those that are finished and have nothing to undo. The index
    /// skips such jobs, so their number does not slow the listing down.
    pub(crate) fn jobs_with_work_left(&self) -> Result<Vec<Listed>> {
        let mut jobs = Vec::new();
        self.job_index.visit_unindexed_folders(|id| {
            let job = self.job(id)?;
            let settled = self.index_entry_if_finished(&job);
            jobs.extend(settled.is_none().then_some(job));
            settled
        })?;
        Ok(sort_oldest_first(jobs))
    }

    /// Returns the index entry for a job that is done, is not running, and has neither a journal nor obligations left.
    /// `None` for any other job.
    fn index_entry_if_finished(&self, job: &Listed) -> Option<IndexEntry> {
        let state = job.state.as_ref().ok()?;
        // Until the journal is gone, a power cut may bring back an earlier state.
        let is_final = state.is_done
            && !job.is_running
            && self
                .checkpoint()
                .is_none_or(|it| it.has_final_record_of(&job.id))
            && !self.folder(&job.id).join("journal").try_exists().ok()?
            && self.obligations_of(&job.id).ok()?.is_empty();
        let run = RUN.of(state).ok()?.unwrap_or_default();
        let started = state.started_at().ok()?;
        is_final.then(|| IndexEntry::new(started, [&run, &state.spec.identity.key()]))
    }

    /// Lists the jobs that may belong to a run, oldest first. The list has all of them, but also others, so the caller
    /// must filter it.
    pub(crate) fn candidate_jobs_for_run(&self, run: &JobId) -> Result<Vec<Listed>> {
        let mut jobs = self.jobs_with_work_left()?;
        let mut ids = self.job_index.finished_ids_with_term(run.as_str())?;
        // Another thread may have indexed a job just now, which would then be listed twice.
        ids.retain(|id| jobs.iter().all(|job| job.id != *id));
        jobs.extend(ids.iter().filter_map(|id| self.job(id)));
        Ok(sort_oldest_first(jobs))
    }

    /// Lists the jobs that started at `time` or later, and all that have work left.
    pub(crate) fn candidate_jobs_since(&self, time: jiff::Timestamp) -> Result<Vec<Listed>> {
        let mut jobs = self.jobs_with_work_left()?;
        let ids = self.job_index.finished_ids_since(time)?;
        jobs.extend(ids.iter().filter_map(|id| self.job(id)));
        Ok(jobs)
    }

    /// The last finished job with exactly this identity.
    pub(crate) fn last_finished_job(&self, identity: &Identity) -> Result<Option<State>> {
        let wanted = |job: Listed| {
            job.state
                .ok()
                .filter(|it| it.is_done && it.spec.identity == *identity)
        };
        let unsettled = self.jobs_with_work_left()?.into_iter().filter_map(wanted);
        let ids = self.job_index.finished_ids_with_term(&identity.key())?;
        let settled = ids.iter().find_map(|id| wanted(self.job(id)?));
        Ok(unsettled.chain(settled).max_by_key(start_order))
    }

    /// Lists the newest finished jobs with this source and target, oldest first. The list also has all unfinished jobs
    /// and may have others, so the caller must filter it.
    pub(crate) fn candidate_jobs_for_identity(&self, identity: &Identity) -> Result<Vec<Listed>> {
        let mut jobs = self.jobs_with_work_left()?;
        let ids = self.job_index.finished_ids_with_term(&identity.key())?;
        jobs.extend(ids.iter().take(NEWEST).filter_map(|id| self.job(id)));
        Ok(sort_oldest_first(jobs))
    }

    /// Creates a job with nothing but its first `state.json`, for tests.
    pub fn create(&self, spec: &Spec, store: StoreKind) -> Result<JobFolder> {
        self.create_job_with_notes(spec, store, |_| (), |_| Ok(()))
    }

    /// Creates a job, durable and locked, with the files that `fill` writes into its folder. `note` may change its first
    /// state before that is written. A crash leaves the complete job or none.
    pub(crate) fn create_job_with_notes(
        &self,
        spec: &Spec,
        store: StoreKind,
        note: impl FnOnce(&mut State),
        fill: impl FnOnce(&JobFolder) -> Result<()>,
    ) -> Result<JobFolder> {
        let id = self.unused_id();
        let hidden = self.jobs.join(format!(".new-{id}"));
        durable::create_folder_without_sync(&hidden)?;
        let lock = Lock::take(&hidden.join("lock"), &format!("job {id}"))?;
        let mut state = State::new(id.clone(), spec.clone(), store);
        note(&mut state);
        durable::write_without_folder_sync(&hidden.join("state.json"), &state.to_json()?)?;
        let folder = JobFolder::from_lock(id.clone(), hidden.clone(), lock, self.hooks.clone())
            .marked_as_being_created();
        fill(&folder)?;
        durable::sync_folder(&hidden)?;
        let folder = folder.rename_to_final_path(self.folder(&id))?;
        self.hooks
            .notify_checkpoint(|it| it.add_job(&spec.identity.key(), &id))?;
        Ok(folder)
    }

    pub(super) fn unused_id(&self) -> JobId {
        let mut id = JobId::random();
        while self.folder(&id).exists() || self.path().join("runs").join(id.as_str()).exists() {
            id = JobId::random();
        }
        id
    }

    /// Locks an existing job. [`Kind::Locked`] names the process that holds the lock.
    pub fn open_job(&self, id: &JobId) -> Result<JobFolder> {
        let folder = self.folder(id);
        if !folder.exists() {
            return Err(Error::new(Kind::NotFound, format!("there is no job {id}"))
                .with_hint(format!("run `{}` for a list of jobs", printed::jobs_ls())));
        }
        let lock = Lock::take(&folder.join("lock"), &format!("job {id}"))?;
        Ok(JobFolder::from_lock(
            id.clone(),
            folder,
            lock,
            self.hooks.clone(),
        ))
    }

    /// Lets `read` look at a temporary copy of a job's state, journal and facts. Opening the journal itself would change
    /// its files, and would need the lock that a resume may be about to take.
    pub(crate) fn read_copy_of_job<T>(
        &self,
        id: &JobId,
        read: impl FnOnce(&JobFolder) -> Result<T>,
    ) -> Result<T> {
        let copy = std::env::temp_dir().join(format!("elysiactl-{}", uuid::Uuid::new_v4()));
        durable::create_folder_without_sync(&copy)?;
        let found = ["state.json", "journal", "facts"]
            .into_iter()
            .try_for_each(|it| copy_if_present(&self.folder(id).join(it), &copy.join(it)))
            .doing(|| format!("cannot copy job {id}"))
            .and_then(|()| Lock::take(&copy.join("lock"), "the copy"))
            .map(|lock| JobFolder::from_lock(id.clone(), copy.clone(), lock, Hooks::default()))
            .and_then(|folder| read(&folder));
        durable::delete_folder_without_sync(&copy).and(found)
    }

    /// Reads what identifies a job's live collection, like [`JobFolder::identity`], without taking the lock of the job.
    pub fn identity_of(&self, id: &JobId, collection: Option<&str>) -> Result<Option<String>> {
        let path = self.folder(id).join(identity_file_name(collection));
        let text = durable::read(&path)?.map(String::from_utf8).transpose();
        text.map_err(|cause| {
            let what = format!("`{}` is not text", path.display());
            Error::new(Kind::JournalDamaged, what).with_cause(cause)
        })
    }

    /// Writes a file that no verb reads, such as a report for people, into the folder of a job, and returns its path. A
    /// crash of the machine may lose it. Only the process that works on the job, or did so last, may write it.
    pub fn write_about(&self, id: &JobId, name: &str, bytes: &[u8]) -> Result<PathBuf> {
        let path = self.folder(id).join(name);
        let doing = || format!("cannot write `{}`", path.display());
        let temporary = path.with_added_extension("tmp");
        let mut file = disk::new_temporary(&temporary).doing(doing)?;
        file.write_all(bytes).doing(doing)?;
        fs::rename(&temporary, &path).doing(doing)?;
        Ok(path)
    }

    /// Reads a file in the folder of a job without taking its lock; `None` if there is none.
    pub fn read_about(&self, id: &JobId, name: &str) -> Result<Option<Vec<u8>>> {
        durable::read(&self.folder(id).join(name))
    }

    /// Reads a job's obligations like [`JobFolder::obligations`], without taking the lock of the job.
    pub fn obligations_of(&self, id: &JobId) -> Result<Vec<Obligation>> {
        read_obligations(&self.folder(id))
    }

    /// Reads the object ids that the user has selected for a job, as [`JobFolder::save_ids`] has written them; `None`
    /// if there are none.
    pub fn ids_of(&self, id: &JobId) -> Result<Option<Vec<u8>>> {
        durable::read(&self.folder(id).join("ids"))
    }

    /// The folder of archives that come from standard input or go to standard output.
    pub fn pipes(&self) -> PathBuf {
        self.jobs.with_file_name("pipes")
    }

    /// Takes an exclusive lock on the work that `key` names, until the returned claim is dropped. If two processes
    /// start at the same time, one gets the claim; the other fails with [`Kind::Locked`] and leaves nothing behind.
    pub fn claim(&self, key: &str, what: &str) -> Result<Claim> {
        Claim::take(&self.jobs.join(format!(".claim-{key}")), what)
    }
}

/// Copies a file, or a folder with its content.
fn copy_if_present(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy_if_present(&from.join(&name), &to.join(&name))?;
        }
    } else if from.exists() {
        fs::copy(from, to)?;
    }
    Ok(())
}

/// Deletes the hidden folders that crashes and network shares have left in `parent`. Errors are ignored, because such
/// folders do no harm.
fn delete_abandoned_folders(parent: &Path) {
    for name in list_names(parent).unwrap_or_default() {
        let path = parent.join(&name);
        let is_left = name.starts_with(lock::REMOVED)
            || name.starts_with(".new-") && is_older_than(&path, ABANDONED_AFTER);
        if is_left && !is_folder_locked(&path) {
            let _ = fs::remove_dir_all(&path);
        }
    }
}

/// The ids of the jobs or the runs that have their folders in `parent`, in no order.
pub(super) fn list_ids(parent: &Path) -> Result<Vec<JobId>> {
    let names = list_names(parent)?.into_iter();
    Ok(names.filter_map(|name| JobId::parse(&name).ok()).collect())
}

fn list_names(folder: &Path) -> Result<Vec<String>> {
    let listing = || format!("cannot list `{}`", folder.display());
    let mut names = Vec::new();
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(names),
        entries => entries.doing(listing)?,
    };
    for entry in entries {
        names.extend(entry.doing(listing)?.file_name().into_string().ok());
    }
    Ok(names)
}

/// The key that orders jobs by their start, also within one second.
fn start_order(job: &State) -> (Option<jiff::Timestamp>, Option<i64>, JobId) {
    let exact = LOCAL_START_TIME.of(job).ok().flatten();
    (job.started_at().ok(), exact, job.job.clone())
}

fn sort_oldest_first(mut jobs: Vec<Listed>) -> Vec<Listed> {
    jobs.sort_by_cached_key(|job| match &job.state {
        Ok(state) => (false, start_order(state)),
        Err(_) => (true, (None, None, job.id.clone())),
    });
    jobs
}

fn check_writable(dir: &Path) -> Result<()> {
    disk::probe(dir, |file| {
        lock::check_lock_support(file, dir)?;
        disk::check_changeable(file, dir)
    })
}

/// Fails with [`Kind::Exhausted`] if fewer than 64 MB are free on the file system of `path`.
fn check_space(path: &Path) -> Result<()> {
    space::check_enough_free(space::free_bytes(path)?, path)
}
