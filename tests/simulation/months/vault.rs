//! Reads which objects the archives at the destination hold, from their files and without the code of the program.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use age::x25519::Identity;
use serde_json::Value;

use super::server::{COLLECTIONS, Place, letter_of, number_of};

/// One write of one object: its tenant, its number and its title.
pub type Stored = (Place, u32, i64);

struct Archive {
    /// The archive without which a differential cannot be read.
    base: Option<String>,
    objects: Vec<Stored>,
}

pub struct Vault {
    pub folder: PathBuf,
    key: Identity,
    /// The finished archives by their names, without those whose deletion has begun.
    archives: BTreeMap<String, Archive>,
}

/// The file with the private key of all encrypted archives.
pub fn key_file() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/91d56b5f/differentials/test.key")
}

fn key_in(text: &[u8]) -> Identity {
    let text = String::from_utf8_lossy(text);
    text.lines().find_map(|line| line.parse().ok()).unwrap()
}

pub fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    entries.map(|it| it.unwrap().path()).collect()
}

pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for path in entries(from) {
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_folder(&path, &target);
        } else {
            std::fs::copy(path, target).unwrap();
        }
    }
}

impl Vault {
    pub fn at(folder: PathBuf) -> Vault {
        let key = key_in(&std::fs::read(key_file()).unwrap());
        Vault {
            folder,
            key,
            archives: BTreeMap::new(),
        }
    }

    pub fn public_key(&self) -> String {
        self.key.to_public().to_string()
    }

    /// The names of the archives; those of one kind and collection are sorted by their age.
    pub fn names(&self) -> BTreeSet<String> {
        self.archives.keys().cloned().collect()
    }

    /// The objects in all archives that can be read.
    pub fn objects(&self) -> BTreeSet<Stored> {
        let has_base = |it: &&Archive| {
            it.base
                .as_ref()
                .is_none_or(|it| self.archives.contains_key(it))
        };
        self.archives
            .values()
            .filter(has_base)
            .flat_map(|it| &it.objects)
            .copied()
            .collect()
    }

    /// True if an unfinished archive of the `collection` has a file of objects.
    pub fn has_unfinished_objects(&self, collection: &str) -> bool {
        entries(&self.folder).iter().any(|path| {
            let name = path.file_name().unwrap().to_string_lossy();
            name.starts_with(&format!(".{collection}_"))
                && name.ends_with(".partial")
                && !entries(&path.join("objects")).is_empty()
        })
    }

    /// Reads the new archives, and forgets those that are gone.
    pub fn refresh(&mut self) {
        let mut known = std::mem::take(&mut self.archives);
        for path in entries(&self.folder) {
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let is_deleted = self.folder.join(format!(".{name}.deleted")).exists();
            if !name.starts_with('.') && path.join("manifest.json").exists() && !is_deleted {
                let archive = known.remove(&name).unwrap_or_else(|| self.read(&path));
                self.archives.insert(name, archive);
            }
        }
    }

    fn read(&self, folder: &Path) -> Archive {
        let header: Value =
            serde_json::from_slice(&std::fs::read(folder.join("metadata.json")).unwrap()).unwrap();
        let collection = COLLECTIONS
            .into_iter()
            .find(|it| header["metadata"]["collection"] == *it)
            .unwrap();
        let wrapped = std::fs::read(folder.join("key.age")).ok();
        let key = wrapped.map(|it| key_in(&age::decrypt(&self.key, &it).unwrap()));
        let mut objects = Vec::new();
        for part in entries(&folder.join("objects")) {
            let mut bytes = std::fs::read(part).unwrap();
            if let Some(key) = &key {
                bytes = age::decrypt(key, &bytes).unwrap();
            }
            let lines = zstd::decode_all(bytes.as_slice()).unwrap();
            for object in serde_json::Deserializer::from_slice(&lines).into_iter::<Value>() {
                let object = object.unwrap();
                let title = object["properties"]["title"]
                    .as_str()
                    .unwrap()
                    .parse()
                    .unwrap();
                let place = (collection, letter_of(&object["tenant"]));
                objects.push((place, number_of(object["id"].as_str().unwrap()), title));
            }
        }
        let base = header["features"]["base"]["name"]
            .as_str()
            .map(str::to_owned);
        Archive { base, objects }
    }
}
