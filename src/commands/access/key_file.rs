//! The file of `--new-keys-to`: a JSON object with the key of each user that was created. Only its owner can read it.
//!
//! The server tells a key only once. So a user is entered with `null` before the creation. If the key then gets lost with
//! a reply or in a crash, the next try knows that nobody has it, and asks for another one.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use secrecy::{ExposeSecret as _, SecretString};

use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};
use crate::storage::read_small;

pub(super) struct KeyFile {
    path: PathBuf,
    keys: BTreeMap<String, Option<String>>,
}

impl KeyFile {
    /// Reads the key file at `path`, if it exists, and checks that it can be written. Refuses a file that holds
    /// anything but the keys of users.
    pub fn open(path: &Path) -> Result<Self> {
        let refused = |error: Error| {
            error
                .with_kind(Kind::Usage)
                .with_kept("nothing was changed")
                .with_hint("pass another path with --new-keys-to")
        };
        let foreign = || {
            let message = format!("`{}` is not a file with keys of users", path.display());
            refused(Error::new(Kind::Usage, message))
        };
        // The file is replaced as a whole, which must not happen to a link or a device.
        if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
            return Err(foreign());
        }
        let bytes = match read_small(path) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => Vec::new(),
            bytes => bytes
                .doing(|| format!("cannot read `{}`", path.display()))
                .map_err(refused)?,
        };
        let keys = match bytes.trim_ascii() {
            [] => BTreeMap::new(),
            text => serde_json::from_slice(text).map_err(|_| foreign())?,
        };
        disk::probe(parent_folder(path), |_| Ok(())).map_err(refused)?;
        let path = path.to_owned();
        Ok(KeyFile { path, keys })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn has_key(&self, user: &str) -> bool {
        matches!(self.keys.get(user), Some(Some(_)))
    }

    /// True if the creation of this user has begun, and no key is known.
    pub fn is_user_creation_unfinished(&self, user: &str) -> bool {
        matches!(self.keys.get(user), Some(None))
    }

    /// Writes the API `key` of a user to the file. With `None`, records that the user is about to be created. The entry
    /// is durable on return.
    pub fn store_key(&mut self, user: &str, key: Option<&SecretString>) -> Result<()> {
        let key = key.map(|key| key.expose_secret().to_owned());
        self.keys.insert(user.to_owned(), key);
        self.save()
    }

    /// Removes the entry of a user who was not created, and saves the file.
    pub fn forget_user(&mut self, user: &str) -> Result<()> {
        self.keys.remove(user);
        self.save()
    }

    fn save(&self) -> Result<()> {
        let temporary = disk::temporary(&self.path);
        let replace = || {
            let mut file = disk::replacing(&temporary, disk::new_secret)?;
            file.write_all(format!("{:#}\n", serde_json::json!(self.keys)).as_bytes())?;
            file.sync_contents()?;
            std::fs::rename(&temporary, &self.path)?;
            disk::sync_folder(parent_folder(&self.path)).map(drop)
        };
        replace().doing(|| format!("cannot write `{}`", self.path.display()))
    }
}

fn parent_folder(path: &Path) -> &Path {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}
