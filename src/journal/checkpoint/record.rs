//! One record of a checkpoint's log: who has written it, and everything that the folders of its jobs hold.
//!
//! Stored, it is a line of text, a version, the postcard encoding of head and folders, and the BLAKE3 hash of all that.
//! In version 2 the folders are encrypted. The head never is, because every process must see who holds the log.
//! Versions 3 and 4 are 1 and 2 with a list of packs after the folders, and are written only if there are packs.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::cipher::KeyName;
use crate::error::{Error, Kind, Result};
use crate::job::{JobId, LaneId, Step};
use crate::journal::folder::is_obligation_file;
use crate::journal::store::record::{decode, decode_start, encode, other_version_error};
use crate::journal::{Holder, Process, obligation};
use crate::model::Key;

const MAGIC: &[u8] = b"elysiactl checkpoint\n";
const VERSION: u8 = 1;
const ENCRYPTED: u8 = 2;
const PACKED: u8 = 3;
const PACKED_AND_ENCRYPTED: u8 = 4;

/// The folders of a record by their path in a state directory, such as `jobs/7f3c9a1b`.
pub(super) type Folders = BTreeMap<String, Folder>;

/// The unencrypted part of a checkpoint's record: its number, its writer, and whether that process holds the log. The
/// default stands for a log without records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub log: String,
    pub number: u64,
    pub writer: Option<Writer>,
    /// True if the process that has written this record still works on the jobs of the log.
    pub is_held: bool,
    /// True if a previous owner of the log may still be writing to a server.
    pub is_contested: bool,
    /// When the record was written, in Unix seconds by the writer's clock.
    pub written: i64,
    /// The longest time that one of the writer's requests to a server may take.
    pub write_timeout: Duration,
    /// The numbers of the records with which a process took the log over from one that may still be alive. They are
    /// never deleted, so that the previous owner notices the takeover.
    pub fences: Vec<u64>,
}

/// Identifies the process that has written a record of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Writer {
    /// A random number that identifies the process, because process ids are reused.
    pub nonce: u128,
    pub holder: Holder,
    pub process: Process,
}

impl Head {
    /// Returns the age of the record by this machine's clock, which may differ from the writer's.
    pub fn age(&self) -> Duration {
        let seconds = Timestamp::now().as_second().saturating_sub(self.written);
        Duration::from_secs(seconds.try_into().unwrap_or(0))
    }

    /// Returns the process that holds the log according to this record; `None` if that process is `own` or is known to
    /// have ended.
    pub fn other_process_holding_log(&self, own: &Writer) -> Option<&Writer> {
        let is_rival = |it: &&Writer| self.is_held && *it != own && !it.process.has_ended();
        self.writer.as_ref().filter(is_rival)
    }
}

/// The folder of a job or of a run, as a record of a checkpoint stores it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Folder {
    /// The files that lie directly in the folder, by name, except those that are in `packs`.
    pub files: BTreeMap<String, Content>,
    /// The job's journal, rejects and subfolders; `None` for a run, and once the journal of a job is deleted.
    pub history: Option<History>,
    /// The blobs with further files of the folder, oldest first. [`encode_folders`] stores them after all folders.
    #[serde(skip)]
    pub packs: Vec<Blob>,
}

/// The journal entries, rejects and subfolder files of an unfinished job, which a checkpoint stores as a list of
/// changes that only grows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct History {
    pub last: Segment,
    /// For each lane, the keys of the batch whose intent is recorded and whose receipt is not.
    pub intended: BTreeMap<LaneId, Vec<Key>>,
    /// The number of bytes of `rejects.jsonl` that the history has recorded.
    pub rejects_length: u64,
    /// The path prefixes of the recorded files that a share does not need, and so does not unpack.
    pub skipped: Vec<String>,
}

/// A stretch of a job's history: some changes, and the blob that holds the stretch before them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Segment {
    pub before: Option<Blob>,
    pub changes: Vec<Change>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Change {
    Step(Step),
    /// Lines that were appended to `rejects.jsonl`.
    Rejects(Vec<u8>),
    /// The path and the new content of a file in a subfolder of the job.
    File(String, Content),
    /// The change that marks where a share of a partitioned job starts. Earlier changes are those of the whole job,
    /// from which the share was copied.
    Branched,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Content {
    Inline(Vec<u8>),
    Blob(Blob),
}

/// A reference to content that is too large for a record, and is stored as a file of its own in the checkpoint. Its key
/// is never reused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Blob {
    pub key: String,
    pub hash: [u8; 32],
}

/// The job and run folders of a checkpoint record in encrypted form, with the name of their key.
#[derive(Serialize, Deserialize)]
pub(super) struct EncryptedFolders {
    pub key: KeyName,
    /// True if every job in the encrypted folders is finished and has nothing to undo.
    pub are_finished: bool,
    pub stored: Vec<u8>,
}

impl Folder {
    pub fn is_finished_without_obligations(&self) -> bool {
        let is_empty = |it: &Content| matches!(it, Content::Inline(bytes) if obligation::decode(bytes).is_ok_and(|all| all.is_empty()));
        let mut obligations = self
            .files
            .iter()
            .filter(|(name, _)| is_obligation_file(name));
        self.history.is_none() && obligations.all(|(_, content)| is_empty(content))
    }
}

fn has_packs(folders: &Folders) -> bool {
    folders.values().any(|it| !it.packs.is_empty())
}

/// Encodes the folders, and after them the packs of each if any folder has some.
pub(super) fn encode_folders(folders: &Folders) -> Result<Vec<u8>> {
    if !has_packs(folders) {
        return encode(folders);
    }
    encode(&(
        folders,
        Vec::from_iter(folders.values().map(|it| &it.packs)),
    ))
}

/// Decodes what [`encode_folders`] has written.
pub(super) fn decode_folders(bytes: &[u8]) -> Result<Folders> {
    let (mut folders, rest): (Folders, _) = decode_start(bytes)?;
    if !rest.is_empty() {
        for (folder, packs) in folders.values_mut().zip(decode::<Vec<Vec<Blob>>>(rest)?) {
            folder.packs = packs;
        }
    }
    Ok(folders)
}

pub(super) fn encode_record(head: &Head, folders: &Folders) -> Result<Vec<u8>> {
    let version = if has_packs(folders) { PACKED } else { VERSION };
    encode_with_version(version, head, &encode_folders(folders)?)
}

/// Encodes a record whose `folders` were encrypted with `key`, which gave the bytes `stored`.
pub(super) fn encode_encrypted_record(
    head: &Head,
    folders: &Folders,
    key: KeyName,
    stored: Vec<u8>,
) -> Result<Vec<u8>> {
    let version = if has_packs(folders) {
        PACKED_AND_ENCRYPTED
    } else {
        ENCRYPTED
    };
    let are_finished = folders
        .values()
        .all(Folder::is_finished_without_obligations);
    let encrypted = EncryptedFolders {
        key,
        are_finished,
        stored,
    };
    encode_with_version(version, head, &encode(&encrypted)?)
}

fn encode_with_version(version: u8, head: &Head, folders: &[u8]) -> Result<Vec<u8>> {
    let mut bytes = [MAGIC, &[version], &encode(head)?, folders].concat();
    let hash = blake3::hash(&bytes);
    bytes.extend_from_slice(hash.as_bytes());
    Ok(bytes)
}

/// Checks and decodes the bytes of record `number` of `log`. Fails if they are damaged, belong to another record, or
/// name a file outside of a job's folder.
pub(super) fn decode_record(
    bytes: &[u8],
    log: &str,
    number: u64,
    decrypt: impl FnOnce(EncryptedFolders) -> Result<Folders>,
) -> Result<(Head, Folders)> {
    let damaged = |why: &str| Error::new(Kind::JournalDamaged, why);
    if !bytes.starts_with(MAGIC) {
        return Err(damaged("it is damaged, or another program has written it"));
    }
    let is_intact = |(sealed, hash): &(&[u8], &[u8; 32])| blake3::hash(sealed).as_bytes() == *hash;
    let sealed = bytes.split_last_chunk::<32>().filter(is_intact);
    let (version, body) = sealed
        .and_then(|(sealed, _)| sealed.get(MAGIC.len()..)?.split_first())
        .ok_or_else(|| damaged("it does not match its checksum"))?;
    let (head, folders): (Head, Folders) = match *version {
        VERSION | PACKED => {
            let (head, folders) = decode_start(body)?;
            (head, decode_folders(folders)?)
        }
        ENCRYPTED | PACKED_AND_ENCRYPTED => {
            let (head, folders) = decode(body)?;
            (head, decrypt(folders)?)
        }
        other => {
            return Err(other_version_error(
                "checkpoints",
                other.into(),
                PACKED_AND_ENCRYPTED,
            ));
        }
    };
    if head.log != log || head.number != number || number > u64::MAX / 2 {
        return Err(damaged("it belongs to another job"));
    }
    let is_sound = |(name, folder): (&String, &Folder)| {
        let id = name.strip_prefix("jobs/").or(name.strip_prefix("runs/"));
        id.is_some_and(|id| JobId::parse(id).is_ok())
            && folder.files.keys().all(|file| is_safe_file_name(file))
    };
    if folders.iter().all(is_sound) {
        Ok((head, folders))
    } else {
        Err(damaged("it names a file outside of its job"))
    }
}

/// True for a file name that is not empty, not hidden, and cannot lead into another folder.
pub(super) fn is_safe_file_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_plain(bytes: &[u8], log: &str, number: u64) -> Result<(Head, Folders)> {
        decode_record(bytes, log, number, |_| Ok(Folders::new()))
    }

    fn sealed(folder: &str, file: &str) -> Vec<u8> {
        let head = Head {
            log: "jobs/a".into(),
            number: 3,
            ..Head::default()
        };
        let files = [(file.to_owned(), Content::Inline(b"{}".to_vec()))].into();
        encode_record(
            &head,
            &[(
                folder.into(),
                Folder {
                    files,
                    ..Folder::default()
                },
            )]
            .into(),
        )
        .unwrap()
    }

    #[test]
    fn a_record_is_refused_with_any_changed_byte_and_in_another_place() {
        let bytes = sealed("jobs/7f3c9a1b", "state.json");
        assert_eq!(decode_plain(&bytes, "jobs/a", 3).unwrap().1.len(), 1);
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(decode_plain(&changed, "jobs/a", 3).is_err(), "{at}");
            assert!(decode_plain(&bytes[..at], "jobs/a", 3).is_err(), "{at}");
        }
        assert!(
            decode_plain(&bytes, "jobs/b", 3).is_err()
                && decode_plain(&bytes, "jobs/a", 4).is_err()
        );
    }

    #[test]
    fn a_record_cannot_write_outside_of_the_folder_of_its_job() {
        for (folder, file) in [
            ("../x", "state.json"),
            ("jobs/../../x", "state.json"),
            ("jobs/7f3c9a1b", "../x"),
            ("jobs/7f3c9a1b", "/x"),
            ("jobs/7f3c9a1b", ".."),
        ] {
            let error = decode_plain(&sealed(folder, file), "jobs/a", 3).unwrap_err();
            assert_eq!(error.kind(), Kind::JournalDamaged, "{folder} {file}");
        }
    }

    #[test]
    fn a_record_without_room_for_further_numbers_is_refused() {
        let log = "jobs/a".to_owned();
        let number = u64::MAX - 1;
        let bytes = encode_record(
            &Head {
                log,
                number,
                ..Head::default()
            },
            &Folders::new(),
        )
        .unwrap();
        assert!(decode_plain(&bytes, "jobs/a", number).is_err());
    }
}
