//! What a command was asked for. Every job and every run stores it as `request.json` before its first effect, so that a
//! resume needs nothing but an id.
//!
//! The file holds absolute paths and no secrets. The ids of `--ids` are in a file of their own, because there may be
//! millions. A member that is added later needs a default, so that older files can be read.

mod access;
mod backup;
mod check;
mod clear;
mod copy;
mod drill;
mod later_options;
mod limits;
mod partition;
mod printed_flags;
mod restore;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{Error, Kind, Result};
use crate::job::JobKind;
use crate::live::lookup;
use crate::model::{CollectionName, IdSet, Selector};
use crate::session::subset::Subset;
pub(crate) use access::AccessOptions;
pub use backup::{BackupOptions, BlockedUntil, Differential, Labels};
pub(crate) use backup::{EncryptTo, KeptPeriods};
pub(crate) use check::CheckOptions;
pub use clear::{ClearInactive, ClearMethod, ClearOptions};
pub(crate) use copy::MaxDeletes;
pub use copy::{BlockWrites, CopyOptions};
pub(crate) use drill::{DrillOptions, DrillSettings};
pub use limits::Limits;
pub(crate) use partition::{Partition, Task};
pub(crate) use restore::{OmittedAccess, RestoreAllRequest};
pub use restore::{RestoreOptions, Retry};

const VERSION: u32 = 1;
/// The name of the file that holds the request, in the folder of a job or a run.
pub(super) const FILE: &str = "request.json";

/// The kind of work that a command asks for, such as a backup, with the options for each of its collections.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Work {
    /// A backup, with one job for each collection.
    Backup(Vec<BackupOptions>),
    /// A restore, with one job for all archives.
    Restore(Vec<RestoreOptions>),
    /// A copy, with one job for all collections.
    Copy(Vec<CopyOptions>),
    /// A clear, with one job for each collection.
    Clear(Vec<ClearOptions>),
    /// A drill, with one job for each group of collections.
    Drill(Vec<DrillOptions>),
    /// A repair of indexes, with one job for each collection.
    Repair(Vec<CheckOptions>),
}

/// A backup, a restore, a copy or a clear of one or more collections, with its limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    version: u32,
    pub(crate) work: Work,
    pub(crate) limits: Limits,
    /// The names or patterns by which the user selected the collections. A pattern may match other collections when the
    /// same command runs again.
    pub(crate) selector: Option<Selector>,
    /// True if the names of `selector` stand in the running `col backup`, and do not come from a profile.
    #[serde(skip)]
    pub(crate) has_typed_names: bool,
    /// Set if roles and users are backed up, restored or copied, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) access: Option<AccessOptions>,
    /// Set if a restore of a whole server leaves saved roles and users out, and is incomplete unless the target has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) omitted_access: Option<OmittedAccess>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<Partition>,
    /// True if the user has confirmed every deletion in advance.
    pub(crate) is_forced: bool,
    /// True if a bare `--resume` has found this recorded request, and the user has typed no id.
    #[serde(skip)]
    pub(crate) names_no_job: bool,
    /// The parts of the request that failed before the job started, such as an unreadable archive. Every attempt of the
    /// request ends with these errors.
    pub(crate) left_out: Vec<LeftOut>,
    /// Says which limit of a backup could not be read. Such a backup deletes no archive, in any attempt of this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unreadable_limit: Option<String>,
    /// What the calling program needs for a resume, such as its hooks.
    pub(crate) caller: Value,
    has_ids: bool,
    /// The indexes of the collections whose `--ids` are stored in a file of their own. It is empty unless the
    /// collections differ in their ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    own_ids: Vec<usize>,
}

/// A part of a request that failed before the job started.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LeftOut {
    pub subject: String,
    kind: Kind,
    message: String,
    kept: Option<String>,
    hint: Option<String>,
    cause: Option<String>,
    /// True if the error of another part names this one too, so that it needs no message of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_named_elsewhere: bool,
}

impl LeftOut {
    pub fn from_error(subject: &str, error: &Error) -> Self {
        LeftOut {
            subject: subject.to_owned(),
            kind: error.kind(),
            message: error.message().to_owned(),
            kept: error.kept().map(str::to_owned),
            hint: error.hint().map(str::to_owned),
            cause: std::error::Error::source(error).map(ToString::to_string),
            is_named_elsewhere: false,
        }
    }

    pub fn to_error(&self) -> Error {
        let error = Error::new(self.kind, &self.message);
        let error = self.kept.iter().fold(error, Error::with_kept);
        let error = self.cause.iter().cloned().fold(error, Error::with_cause);
        self.hint.iter().fold(error, Error::with_hint)
    }
}

/// How far a job may change a server: it only reads, it writes, or it may destroy data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// The job adds something, or blocks writes for a while.
    Write,
    /// The job may delete or overwrite something.
    Destroy,
}

/// The access to its servers that a request needs. The caller checks at every start that it is allowed.
pub(crate) struct RequiredAccess {
    pub main: Access,
    /// The access to the source of a copy; `None` for other verbs.
    pub source: Option<Access>,
    /// The collections whose data is deleted or overwritten.
    pub destroyed: Vec<String>,
}

impl Work {
    pub fn kind(&self) -> JobKind {
        match self {
            Work::Backup(_) => JobKind::Backup,
            Work::Restore(_) | Work::Drill(_) | Work::Repair(_) => JobKind::Restore,
            Work::Copy(_) => JobKind::Copy,
            Work::Clear(_) => JobKind::Clear,
        }
    }

    /// The collections that get a job each; empty if one job does all the work.
    pub fn collections_with_own_job(&self) -> Vec<&CollectionName> {
        match self {
            Work::Backup(all) => all.iter().map(|it| &it.collection).collect(),
            Work::Clear(all) => all.iter().map(|it| &it.collection).collect(),
            Work::Drill(all) => all.iter().map(|it| &it.collection).collect(),
            Work::Repair(all) => all.iter().map(|it| &it.collection).collect(),
            Work::Restore(_) | Work::Copy(_) => Vec::new(),
        }
    }

    /// True if the work may end before the server has indexed its vectors. That holds only for a restore or a copy that
    /// switches no alias.
    pub fn may_skip_index_wait(&self) -> bool {
        match self {
            Work::Copy(all) => all.iter().all(|it| it.switch_alias.is_none()),
            Work::Restore(all) => all.iter().all(|it| it.switch_alias.is_none()),
            _ => false,
        }
    }

    pub fn required_access(&self) -> RequiredAccess {
        let either = |is_higher: bool, higher, lower| if is_higher { higher } else { lower };
        let mut needs = RequiredAccess {
            main: Access::Destroy,
            source: None,
            destroyed: Vec::new(),
        };
        match self {
            Work::Backup(all) => {
                let blocks = all.iter().any(|it| it.block_writes.is_some());
                needs.main = either(blocks, Access::Write, Access::Read);
            }
            Work::Restore(all) => {
                let merges = |it: &&RestoreOptions| {
                    it.retry
                        .as_ref()
                        .map_or(it.merge && !it.fills || it.replace, |it| it.is_merge)
                };
                let name = |it: &RestoreOptions| {
                    let archived = it
                        .opened
                        .as_ref()
                        .map(|archive| &archive.header().collection);
                    it.name.as_ref().or(archived).map(ToString::to_string)
                };
                needs.destroyed = all.iter().filter(merges).filter_map(name).collect();
                needs.main = either(
                    all.iter()
                        .any(|it| merges(&it) || it.switch_alias.is_some()),
                    Access::Destroy,
                    Access::Write,
                );
            }
            Work::Copy(all) => {
                let overwritten = all.iter().filter(|it| it.merge || it.sync.is_some());
                needs.destroyed = overwritten.map(|it| it.name.to_string()).collect();
                let switches = all.iter().any(|it| it.switch_alias.is_some());
                let replaces = switches || !needs.destroyed.is_empty();
                needs.main = either(replaces, Access::Destroy, Access::Write);
                let blocks = all.iter().any(|it| it.block_writes.is_some());
                needs.source = Some(either(blocks, Access::Destroy, Access::Read));
            }
            Work::Clear(_) | Work::Repair(_) => {
                needs.destroyed = self
                    .collections_with_own_job()
                    .iter()
                    .map(ToString::to_string)
                    .collect();
            }
            Work::Drill(_) => needs.main = Access::Write,
        }
        needs
    }

    /// A hash that is equal for two backups or clears that have the same options, whichever collections they name. A
    /// new option at its default does not change it.
    pub fn hash_of_options(&self) -> Result<String> {
        let mut work = self.clone();
        let mut hasher = blake3::Hasher::new();
        work.make_paths_absolute()?;
        for (place, ids) in work.selected_id_sets() {
            if let Some(name) =
                place.and_then(|at| self.collections_with_own_job().get(at).copied())
            {
                hasher.update(name.as_str().as_bytes());
            }
            hasher.update(&ids.to_bytes());
        }
        let mut by_verb = serde_json::to_value(&work).map_err(serialisation_error)?;
        let mut all = BTreeSet::new();
        for (verb, members) in by_verb.as_object_mut().into_iter().flatten() {
            for options in members.as_array_mut().into_iter().flatten() {
                options["collection"].take();
                later_options::remove_defaulted_later_options(verb, options)?;
                all.insert(options.to_string());
            }
        }
        for options in all {
            hasher.update(options.as_bytes());
        }
        Ok(hasher.finalize().to_hex()[..32].to_owned())
    }

    fn make_paths_absolute(&mut self) -> Result<()> {
        for path in self.paths_mut() {
            *path = lookup::absolute_path(path)?.into();
        }
        Ok(())
    }

    /// The ids of `--ids`, each set with the index of its collection, or without an index if all collections have the
    /// same.
    fn selected_id_sets(&mut self) -> Vec<(Option<usize>, IdSet)> {
        let mut subsets = self.subsets_mut();
        let differ = subsets.windows(2).any(|pair| pair[0].ids != pair[1].ids);
        if !differ {
            subsets.truncate(1);
        }
        let all = subsets.iter().enumerate();
        all.filter_map(|(at, it)| Some((differ.then_some(at), it.ids.clone()?)))
            .collect()
    }

    /// The selection of objects and properties for each collection; empty for a drill or a repair.
    fn subsets_mut(&mut self) -> Vec<&mut Subset> {
        match self {
            Work::Backup(all) => all.iter_mut().map(|it| &mut it.subset).collect(),
            Work::Restore(all) => all.iter_mut().map(|it| &mut it.subset).collect(),
            Work::Copy(all) => all.iter_mut().map(|it| &mut it.subset).collect(),
            Work::Clear(all) => all.iter_mut().map(|it| &mut it.subset).collect(),
            Work::Drill(_) | Work::Repair(_) => Vec::new(),
        }
    }

    fn paths_mut(&mut self) -> Vec<&mut PathBuf> {
        match self {
            Work::Backup(all) => all.iter_mut().map(|it| &mut it.destination).collect(),
            Work::Restore(all) => all
                .iter_mut()
                .flat_map(|it| it.backup_to.iter_mut().chain([&mut it.archive]))
                .collect(),
            Work::Copy(_) | Work::Repair(_) => Vec::new(),
            Work::Clear(all) => all.iter_mut().flat_map(|it| &mut it.backup_to).collect(),
            Work::Drill(all) => all
                .iter_mut()
                .flat_map(|it| it.archives.iter_mut().chain([&mut it.destination]))
                .collect(),
        }
    }
}

impl Request {
    pub(crate) fn new(work: Work, limits: Limits) -> Self {
        Request {
            version: VERSION,
            work,
            limits,
            selector: None,
            has_typed_names: false,
            access: None,
            omitted_access: None,
            partition: None,
            is_forced: false,
            names_no_job: false,
            left_out: Vec::new(),
            unreadable_limit: None,
            caller: Value::Null,
            has_ids: false,
            own_ids: Vec::new(),
        }
    }

    /// True if the jobs of this request form a run: there are several jobs, a pattern may match several collections, or
    /// roles and users are included.
    pub(super) fn is_executed_as_run(&self) -> bool {
        let is_piped =
            matches!(&self.work, Work::Backup(all) if all.iter().any(|it| it.delivery.is_some()));
        let has_pattern = self.selector.as_ref().is_some_and(Selector::has_pattern);
        self.work.collections_with_own_job().len() > 1
            || (has_pattern || self.access.is_some()) && !is_piped
    }

    /// Stores this request and its ids, with `work` in the place of `self.work`. The callback `save` writes a file
    /// durably.
    pub(super) fn save(
        &self,
        mut work: Work,
        save: impl Fn(&str, &[u8]) -> Result<()>,
    ) -> Result<()> {
        work.make_paths_absolute()?;
        let ids = work.selected_id_sets();
        for (place, ids) in &ids {
            save(&ids_file_name(*place), &ids.to_bytes())?;
        }
        let request = Request {
            selector: self.selector.clone(),
            access: self.access.clone(),
            omitted_access: self.omitted_access.clone(),
            partition: self.partition.clone(),
            is_forced: self.is_forced,
            left_out: self.left_out.clone(),
            unreadable_limit: self.unreadable_limit.clone(),
            caller: self.caller.clone(),
            has_ids: !ids.is_empty(),
            own_ids: ids.iter().filter_map(|(place, _)| *place).collect(),
            ..Request::new(work, self.limits.clone())
        };
        let text = serde_json::to_vec_pretty(&request).map_err(serialisation_error)?;
        save(FILE, &text)
    }

    /// Reads the request in `folder`; `None` if it has none. `read` reads one of its files.
    pub(super) fn load(
        folder: &Path,
        read: impl Fn(&str) -> Result<Option<Vec<u8>>>,
    ) -> Result<Option<Self>> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let Some(text) = read(FILE)? else {
            return Ok(None);
        };
        let damaged = |name: &str| {
            let message = format!("`{}` is damaged", folder.join(name).display());
            Error::new(Kind::JournalDamaged, message)
                .with_hint("run the first command again with --resume")
        };
        let unreadable = |cause| damaged(FILE).with_cause(cause);
        let Versioned { version } = serde_json::from_slice(&text).map_err(unreadable)?;
        if version != VERSION {
            let message =
                format!("the request has version {version}; this program reads {VERSION}");
            return Err(Error::new(Kind::Incompatible, message)
                .with_hint("use the release of elysiactl that ran the job last"));
        }
        let mut request: Request = serde_json::from_slice(&text).map_err(unreadable)?;
        let read_ids = |place| {
            let name = ids_file_name(place);
            let ids = read(&name)?.as_deref().and_then(IdSet::from_bytes);
            ids.ok_or_else(|| damaged(&name))
        };
        let mut subsets = request.work.subsets_mut();
        if request.has_ids && request.own_ids.is_empty() {
            let ids = read_ids(None)?;
            subsets.iter_mut().for_each(|it| it.ids = Some(ids.clone()));
        }
        for &at in &request.own_ids {
            subsets.get_mut(at).ok_or_else(|| damaged(FILE))?.ids = Some(read_ids(Some(at))?);
        }
        Ok(Some(request))
    }
}

fn ids_file_name(place: Option<usize>) -> String {
    place.map_or("ids".to_owned(), |at| format!("ids-{at}"))
}

fn serialisation_error(cause: serde_json::Error) -> Error {
    Error::new(Kind::Failed, "cannot record the request").with_cause(cause)
}
