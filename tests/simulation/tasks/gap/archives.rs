//! The archives of `Doc` with their marks. They are read and damaged as files, without the code of the program.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use fastrand::Rng;
use serde_json::Value;

use crate::tasks::command::{key, key_in};
use crate::tasks::server::rank;

/// The folder of the backups, and that of `--backup-to`.
const FOLDERS: [&str; 2] = ["backups", "saved"];
/// The first bytes of a compressed file.
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The properties of an object without its references. They differ between any two versions of the object.
pub type Values = BTreeMap<String, Value>;

#[derive(Clone, Debug, PartialEq)]
pub struct Archive {
    pub path: PathBuf,
    pub folder: &'static str,
    pub is_finished: bool,
    pub is_intact: bool,
    pub verified: Option<Mark>,
    pub drilled: Option<Mark>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Mark {
    pub is_good: bool,
    written: SystemTime,
}

/// A changed byte with those before it. They show the damage also after the file has grown or moved.
pub struct Damage {
    offset: usize,
    bytes: Vec<u8>,
}

impl Damage {
    /// Makes the archives as they were.
    pub fn undo(&self, archives: &[Archive]) {
        for file in archives
            .iter()
            .flat_map(|it| object_files(&it.path))
            .filter(|it| self.is_in(it))
        {
            let mut bytes = std::fs::read(&file).unwrap();
            bytes[self.offset + self.bytes.len() - 1] ^= 1;
            std::fs::write(file, bytes).unwrap();
        }
    }

    fn is_in(&self, file: &Path) -> bool {
        let bytes = std::fs::read(file).unwrap_or_default();
        bytes
            .get(self.offset..)
            .is_some_and(|it| it.starts_with(&self.bytes))
    }
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|it| it.path()));
    paths.sort();
    paths
}

fn name_of(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

fn mark(path: &Path, is_good: impl Fn(&Value) -> bool) -> Option<Mark> {
    Some(Mark {
        is_good: is_good(&serde_json::from_slice(&std::fs::read(path).ok()?).ok()?),
        written: path.metadata().ok()?.modified().ok()?,
    })
}

/// The files with the objects of an archive.
fn object_files(archive: &Path) -> Vec<PathBuf> {
    if archive.is_file() {
        return vec![archive.to_owned()];
    }
    let parts = ["objects", "objects.parquet"]
        .into_iter()
        .flat_map(|it| entries(&archive.join(it)));
    parts
        .filter(|it| name_of(it).starts_with("part-"))
        .collect()
}

/// The positions of the objects' ranks in JSON.
fn ranks_in(text: &[u8]) -> Vec<usize> {
    Vec::from_iter((0..text.len()).filter(|at| text[..*at].ends_with(b"\"rank\":")))
}

/// A position in each frame of a compressed document that has objects.
fn frames_with_objects(bytes: &[u8]) -> Vec<usize> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Ok(length @ 1..) = zstd::zstd_safe::find_frame_compressed_size(&bytes[at..]) {
        let text = zstd::decode_all(&bytes[at..at + length]).unwrap_or_default();
        found.extend((!ranks_in(&text).is_empty()).then_some(at + length * 3 / 4));
        at += length;
    }
    found
}

/// The archives below the operator's folder, without those whose deletion has begun.
pub fn list(home: &Path, damage: Option<&Damage>) -> Vec<Archive> {
    let mut archives = Vec::new();
    for folder in FOLDERS {
        for path in entries(&home.join(folder)) {
            let name = name_of(&path);
            let beside = |ending: &str| path.with_file_name(format!(".{name}.{ending}"));
            let is_finished = !name.starts_with('.');
            if !name.contains("Doc_")
                || !is_finished && !name.ends_with(".partial")
                || beside("deleted").exists()
            {
                continue;
            }
            let is_damaged = |file: &PathBuf| damage.is_some_and(|it| it.is_in(file));
            archives.push(Archive {
                folder,
                is_finished,
                is_intact: !object_files(&path).iter().any(is_damaged),
                verified: mark(&beside("verified.json"), |it| it["is_good"] == true),
                drilled: mark(&beside("drilled.json"), |it| it["exit_code"] == 0),
                path: path.clone(),
            });
        }
    }
    archives
}

impl Archive {
    pub fn name(&self) -> String {
        format!("{}/{}", self.folder, name_of(&self.path))
    }

    pub fn is_usable(&self) -> bool {
        self.is_finished && self.is_intact
    }

    /// Changes one bit of an object. `None` if the archive has no objects yet.
    pub fn damage(&self, random: &mut Rng) -> Option<Damage> {
        let file = random.choice(object_files(&self.path))?;
        let mut bytes = std::fs::read(&file).ok().filter(|it| !it.is_empty())?;
        let at = if self.path.is_file() && bytes.starts_with(&ZSTD) {
            random.choice(frames_with_objects(&bytes))?
        } else if self.path.is_file() {
            random.choice(ranks_in(&bytes))?
        } else {
            bytes.len() * 3 / 4
        };
        bytes[at] ^= 1;
        // The job may have the file open, and must not find it shorter.
        let file = std::fs::File::options().write(true).open(file).ok()?;
        std::os::unix::fs::FileExt::write_at(&file, &bytes[at..=at], at as u64).unwrap();
        let offset = at.saturating_sub(200);
        Some(Damage {
            offset,
            bytes: bytes[offset..=at].to_vec(),
        })
    }

    /// Its marks stay.
    pub fn remove(&self) {
        // A held job may write into the folder at this moment.
        let _ = std::fs::remove_file(&self.path).or_else(|_| std::fs::remove_dir_all(&self.path));
    }

    /// The objects of an intact archive in `json` or `jsonl`, by tenant and rank.
    pub fn objects(&self) -> BTreeMap<(String, u64), Values> {
        let objects = if self.path.is_file() {
            let mut bytes = std::fs::read(&self.path).unwrap();
            if bytes.starts_with(&ZSTD) {
                bytes = zstd::decode_all(bytes.as_slice()).unwrap();
            }
            let document: Value = serde_json::from_slice(&bytes).unwrap();
            document["objects"].as_array().unwrap().clone()
        } else {
            self.lines()
        };
        let entry = |object: &Value| {
            let tenant = object["tenant"].as_str().unwrap_or_default().to_owned();
            let properties = object["properties"]
                .as_object()
                .cloned()
                .unwrap_or_default();
            let values = properties
                .into_iter()
                .filter(|(_, value)| !value.is_array() && !value.is_null());
            (
                (tenant, rank(object["id"].as_str().unwrap())),
                Values::from_iter(values),
            )
        };
        objects.iter().map(entry).collect()
    }

    fn lines(&self) -> Vec<Value> {
        let wrapped = std::fs::read(self.path.join("key.age")).ok();
        let key = wrapped.map(|it| key_in(&age::decrypt(&key(), &it).unwrap()));
        let mut lines = Vec::new();
        for part in object_files(&self.path) {
            let mut bytes = std::fs::read(part).unwrap();
            if let Some(key) = &key {
                bytes = age::decrypt(key, &bytes).unwrap();
            }
            let text = zstd::decode_all(bytes.as_slice()).unwrap();
            lines.extend(
                serde_json::Deserializer::from_slice(&text)
                    .into_iter::<Value>()
                    .map(Result::unwrap),
            );
        }
        lines
    }
}
