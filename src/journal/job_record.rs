//! The small records that a job keeps in files beside its journal, such as the tenants that it must deactivate again.
//!
//! The module that owns a record declares it once, as a [`JobRecord`] constant: its file, its type, whether a job that
//! starts over inherits it, and what damage to the file means. This module reads, locks and writes all of them alike.
//! Every write replaces the whole file and is durable on return. `format.md` beside this file lists the records, and a
//! test in `tests/project` compares that list with the declarations.

use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{JobFolder, StateDir, durable};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::JobId;

/// The declaration of a record in the folder of a job. `F` is [`OneFile`] or [`FilePerCollection`], and `T` is the
/// content of one file.
pub(crate) struct JobRecord<F, T> {
    pub file: F,
    pub encoding: Encoding<T>,
    pub on_restart: OnRestart,
    pub on_damage: OnDamage,
}

/// The name of a record's file, if all collections of the job share that file.
pub(crate) struct OneFile(pub &'static str);

/// How the files of a record are named, if each collection of the job has its own: `TOPIC-COLLECTION`.
pub(crate) enum FilePerCollection {
    /// The file is named after the topic and the collection. A long collection name is replaced by its hash, so that
    /// the file name is never too long.
    Topic(&'static str),
    /// The file is named after the topic and the full collection name, however long, because released jobs have such
    /// files.
    TopicAndFullName(&'static str),
}

/// What happens to a record when `--restart` replaces its job by a new one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnRestart {
    /// The new job gets a copy, because the record describes the server and not the progress of the job. Such a record
    /// must be listed in `commands/driver/inheritance.rs`.
    Inherited,
    /// The record is deleted with the replaced job.
    Dropped,
}

/// What a reader does if the file of a record cannot be decoded.
#[derive(Clone, Copy)]
pub(crate) enum OnDamage {
    /// A damaged record counts as missing, because its loss costs only time or a detail of a report.
    Ignore,
    /// A damaged record stops the job, and the user is told to start the job over.
    StartOver,
    /// A damaged record stops the job, and the user is told to delete the file and then to start over. The new job
    /// would otherwise inherit the damage.
    DeleteAndStartOver,
    /// A damaged record stops the job, and the user is told to delete the file. The hint names the `consequence` of
    /// that deletion, if there is one.
    Delete { consequence: Option<&'static str> },
}

/// Why the content of a record could not be decoded or encoded.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The functions that convert between the content of a record and the bytes of its file.
pub(crate) struct Encoding<T> {
    pub decode: fn(&[u8]) -> Result<T, Cause>,
    pub encode: fn(&T) -> Result<Vec<u8>, Cause>,
}

impl<T: Serialize + DeserializeOwned> Encoding<T> {
    /// The encoding of a record as one line of JSON, with the members of a struct in the order of their declaration.
    pub const JSON: Self = Encoding {
        decode: |bytes| Ok(serde_json::from_slice(bytes)?),
        encode: |content| Ok(serde_json::to_vec(content)?),
    };

    /// The encoding of a record as one line of JSON, with the members of a struct sorted by name.
    pub const SORTED_JSON: Self = Encoding {
        decode: Self::JSON.decode,
        encode: |content| Ok(serde_json::to_value(content)?.to_string().into_bytes()),
    };

    /// The encoding of a record as indented JSON with sorted members, for a file that people read too.
    pub const INDENTED_JSON: Self = Encoding {
        decode: Self::JSON.decode,
        encode: |content| Ok(format!("{:#}\n", serde_json::to_value(content)?).into_bytes()),
    };
}

impl Encoding<Vec<String>> {
    /// The encoding of a list of names as text, with one name in each line.
    pub const LINES: Self = Encoding {
        decode: |bytes| Ok(str::from_utf8(bytes)?.lines().map(str::to_owned).collect()),
        encode: |names| Ok(names.join("\n").into_bytes()),
    };
}

impl<T> JobRecord<OneFile, T> {
    /// The file of this record in the folder of a job that this process has locked.
    pub fn in_folder<'a>(&'a self, folder: &'a JobFolder) -> RecordFile<'a, T> {
        self.record_file_named(folder, self.file.0.to_owned())
    }

    /// Reads this record of any job, without taking the job's lock; `None` if the job has none.
    pub fn read_unlocked(&self, jobs: &StateDir, job: &JobId) -> Result<Option<T>> {
        self.read_file_unlocked(jobs, job, self.file.0)
    }
}

impl<T> JobRecord<FilePerCollection, T> {
    /// The file of this record for one collection, in the folder of a job that this process has locked.
    pub fn in_folder<'a>(&'a self, folder: &'a JobFolder, collection: &str) -> RecordFile<'a, T> {
        self.record_file_named(folder, self.file.file_name(collection))
    }

    /// Reads this record for one collection of any job, without taking the job's lock; `None` if the job has none.
    pub fn read_unlocked(
        &self,
        jobs: &StateDir,
        job: &JobId,
        collection: &str,
    ) -> Result<Option<T>> {
        self.read_file_unlocked(jobs, job, &self.file.file_name(collection))
    }

    /// The path of this record's file for one collection of any job, for a message.
    pub fn path_in_job(&self, jobs: &StateDir, job: &JobId, collection: &str) -> PathBuf {
        jobs.folder(job).join(self.file.file_name(collection))
    }
}

impl<F, T> JobRecord<F, T> {
    fn record_file_named<'a>(&'a self, folder: &'a JobFolder, name: String) -> RecordFile<'a, T> {
        RecordFile {
            folder,
            name,
            encoding: &self.encoding,
            on_restart: self.on_restart,
            on_damage: self.on_damage,
        }
    }

    fn read_file_unlocked(&self, jobs: &StateDir, job: &JobId, name: &str) -> Result<Option<T>> {
        let Some(bytes) = jobs.read_about(job, name)? else {
            return Ok(None);
        };
        let decoded = (self.encoding.decode)(&bytes);
        self.on_damage
            .ignore_or_report_damage(decoded, &format!("`{name}` of job {job}"))
    }
}

impl FilePerCollection {
    fn file_name(&self, collection: &str) -> String {
        match self {
            FilePerCollection::Topic(topic) => {
                JobFolder::file_name_for_collection(topic, collection)
            }
            FilePerCollection::TopicAndFullName(topic) => format!("{topic}-{collection}"),
        }
    }
}

impl OnDamage {
    /// Returns the decoded content of a record. If decoding has failed, returns `None` or an error with the matching
    /// hint, as this rule says. `described` names the file in that error.
    fn ignore_or_report_damage<T>(
        self,
        decoded: Result<T, Cause>,
        described: &str,
    ) -> Result<Option<T>> {
        const DELETE: &str = "delete it from the folder of the job";
        let error = match decoded {
            Ok(content) => return Ok(Some(content)),
            Err(cause) => Error::new(Kind::JournalDamaged, format!("cannot read {described}"))
                .with_cause(cause),
        };
        let restart = Restart::pass_to("start over");
        Err(match self {
            OnDamage::Ignore => return Ok(None),
            OnDamage::StartOver => error.with_restart_hint(restart),
            OnDamage::DeleteAndStartOver => {
                error.with_restart_hint(restart.preceded_by(format!("{DELETE}, and ")))
            }
            OnDamage::Delete { consequence: None } => error.with_hint(DELETE),
            OnDamage::Delete {
                consequence: Some(consequence),
            } => error.with_hint(format!("{DELETE}; {consequence}")),
        })
    }
}

/// One file of a declared record, in the folder of a job that this process has locked.
pub(crate) struct RecordFile<'a, T> {
    folder: &'a JobFolder,
    name: String,
    encoding: &'a Encoding<T>,
    on_restart: OnRestart,
    on_damage: OnDamage,
}

impl<T> RecordFile<'_, T> {
    /// The path of the file, for a message.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join(&self.name)
    }

    /// Reads the record; `None` if it was never saved.
    pub fn read(&self) -> Result<Option<T>> {
        let Some(bytes) = self.folder.read_bytes(&self.name)? else {
            return Ok(None);
        };
        let decoded = (self.encoding.decode)(&bytes);
        self.on_damage
            .ignore_or_report_damage(decoded, &format!("`{}`", self.name))
    }

    /// Writes `content` to the record's file, replacing what the file held. The write is durable on return.
    pub fn save(&self, content: &T) -> Result<()> {
        let bytes = (self.encoding.encode)(content).map_err(|cause| {
            Error::new(Kind::Failed, format!("cannot write `{}`", self.name)).with_cause(cause)
        })?;
        self.save_encoded(&bytes)
    }

    /// Replaces the record by content that the caller has encoded as the declaration says.
    pub fn save_encoded(&self, bytes: &[u8]) -> Result<()> {
        self.folder.save_file(&self.name, bytes)
    }

    /// Reads the record, and replaces it by what `change` returns, unless that is `None`. Other updates of the job's
    /// records wait meanwhile, so none is lost. For the same reason, `change` must not update a record itself.
    pub fn update(&self, change: impl FnOnce(Option<T>) -> Result<Option<T>>) -> Result<()> {
        let _updating = self.folder.lock_record_updates();
        match change(self.read()?)? {
            Some(changed) => self.save(&changed),
            None => Ok(()),
        }
    }

    /// Empties the file of the record, if it has any content.
    pub fn clear(&self) -> Result<()> {
        match self.folder.read_bytes(&self.name)? {
            Some(bytes) if !bytes.is_empty() => self.save_encoded(b""),
            _ => Ok(()),
        }
    }

    /// Reads the copy of this record's file that a new job inherits when it replaces this job; `None` if the record is
    /// not inherited, or was never saved.
    pub fn read_for_replacing_job(&self) -> Result<Option<InheritedFile>> {
        if self.on_restart == OnRestart::Dropped {
            return Ok(None);
        }
        let bytes = self.folder.read_bytes(&self.name)?;
        Ok(bytes.map(|bytes| InheritedFile {
            name: self.name.clone(),
            bytes,
        }))
    }
}

/// The name and the bytes of a record's file, read from a replaced job so that the job that starts over can inherit
/// them.
pub(crate) struct InheritedFile {
    pub(super) name: String,
    pub(super) bytes: Vec<u8>,
}

impl InheritedFile {
    /// Writes the inherited record into the folder of the new job.
    pub fn save_in(&self, folder: &JobFolder) -> Result<()> {
        if let Some((parent, _)) = self.name.rsplit_once('/') {
            durable::create_folder(&folder.path().join(parent))?;
        }
        folder.save_file(&self.name, &self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::JobKind;
    use crate::journal::StoreKind;
    use crate::journal::tests::fixture::spec;

    fn counts(on_restart: OnRestart, on_damage: OnDamage) -> JobRecord<OneFile, Vec<u64>> {
        JobRecord {
            file: OneFile("counts.json"),
            encoding: Encoding::JSON,
            on_restart,
            on_damage,
        }
    }

    fn new_job(dir: &tempfile::TempDir) -> JobFolder {
        let jobs = StateDir::open(dir.path()).unwrap();
        jobs.create(&spec(JobKind::Restore), StoreKind::File)
            .unwrap()
    }

    #[test]
    fn damage_means_what_the_declaration_says() {
        let dir = tempfile::tempdir().unwrap();
        let folder = new_job(&dir);
        folder.save_file("counts.json", b"[1,\xff").unwrap();
        let read = |on_damage| {
            counts(OnRestart::Dropped, on_damage)
                .in_folder(&folder)
                .read()
        };
        assert_eq!(read(OnDamage::Ignore).unwrap(), None);
        let consequence = Some("counts are lost");
        for (on_damage, hint) in [
            (OnDamage::StartOver, Some("pass --restart to start over")),
            (
                OnDamage::DeleteAndStartOver,
                Some("delete it from the folder of the job, and pass --restart to start over"),
            ),
            (
                OnDamage::Delete { consequence },
                Some("delete it from the folder of the job; counts are lost"),
            ),
        ] {
            let error = read(on_damage).unwrap_err();
            assert_eq!(error.kind(), Kind::JournalDamaged);
            assert_eq!(error.message(), "cannot read `counts.json`");
            assert_eq!(error.hint(), hint);
        }
    }

    #[test]
    fn no_concurrent_update_is_lost() {
        let dir = tempfile::tempdir().unwrap();
        let folder = new_job(&dir);
        let record = counts(OnRestart::Dropped, OnDamage::StartOver);
        let append = |number| {
            let appended = |all: Option<Vec<u64>>| [all.unwrap_or_default(), vec![number]].concat();
            record
                .in_folder(&folder)
                .update(|all| Ok(Some(appended(all))))
        };
        std::thread::scope(|scope| {
            for number in 0..8 {
                scope.spawn(move || append(number).unwrap());
            }
        });
        let mut all = record.in_folder(&folder).read().unwrap().unwrap();
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..8));
    }

    #[test]
    fn only_an_inherited_record_reaches_the_new_job() {
        for (on_restart, expected) in [
            (OnRestart::Inherited, Some(vec![7])),
            (OnRestart::Dropped, None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let [old, new] = [new_job(&dir), new_job(&dir)];
            let record = counts(on_restart, OnDamage::StartOver);
            record.in_folder(&old).save(&vec![7]).unwrap();
            if let Some(copy) = record.in_folder(&old).read_for_replacing_job().unwrap() {
                copy.save_in(&new).unwrap();
            }
            assert_eq!(record.in_folder(&new).read().unwrap(), expected);
        }
    }
}
