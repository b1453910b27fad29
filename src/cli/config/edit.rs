//! Changes one profile in config.toml, and keeps the rest of the file with its comments.

use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

use toml_edit::{DocumentMut, Item, Table, TableLike, Value};

use super::places;
use crate::cli::flags::Environment;
use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext as _, Kind, Result};

/// config.toml with changes that are not saved yet.
pub(crate) struct ProfileEdit {
    pub path: PathBuf,
    name: String,
    document: DocumentMut,
}

impl ProfileEdit {
    /// Opens config.toml to edit the profile `name`, and adds that profile if it is missing.
    pub fn open(name: &str, environment: &Environment) -> Result<Self> {
        let path = places::config_file(environment).ok_or_else(|| {
            Error::new(Kind::Usage, "there is no folder for config.toml")
                .with_hint("set HOME or XDG_CONFIG_HOME")
        })?;
        let text = match environment.read_settings_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.doing(|| format!("cannot read `{}`", path.display()))?,
        };
        // The parser's own message may quote a secret.
        let mut document: DocumentMut = text.parse().map_err(|_| invalid_config_error(&path))?;
        // Comments at the end belong to what stands before them, and not to a new table.
        let last = document.trailing().as_str().unwrap_or_default().to_owned();
        let is_new = document
            .get("profile")
            .and_then(|it| it.get(name))
            .is_none();
        get_or_create_table(&mut document, &["profile", name])
            .ok_or_else(|| invalid_config_error(&path))?;
        if is_new
            && !last.is_empty()
            && let Some(new) = document["profile"][name].as_table_mut()
        {
            new.decor_mut().set_prefix(format!("{last}\n"));
            document.set_trailing("");
        }
        Ok(ProfileEdit {
            path,
            name: name.to_owned(),
            document,
        })
    }

    /// Sets a key of the profile, or of its table `below`.
    pub fn set(&mut self, below: Option<&str>, key: &str, value: impl Into<Value>) -> Result<()> {
        let path = Vec::from_iter(["profile", self.name.as_str()].into_iter().chain(below));
        let table = get_or_create_table(&mut self.document, &path)
            .ok_or_else(|| invalid_config_error(&self.path))?;
        let mut value: Value = value.into();
        if let Some(old) = table.get_mut(key).and_then(Item::as_value_mut) {
            value.decor_mut().clone_from(old.decor());
            *old = value;
        } else {
            table.insert(key, Item::Value(value));
        }
        Ok(())
    }

    pub fn remove(&mut self, key: &str) {
        if let Some(profile) = get_or_create_table(&mut self.document, &["profile", &self.name]) {
            profile.remove(key);
        }
    }

    /// A copy of `environment` that reads config.toml with the unsaved changes.
    pub fn applied_to(&self, environment: &Environment) -> Environment {
        environment
            .clone()
            .with_file_cache([(self.path.clone(), self.document.to_string())])
    }

    /// Replaces config.toml atomically; durable on return. A link to the file, its owner and its mode stay.
    pub fn save(&self) -> Result<()> {
        let path = self
            .path
            .canonicalize()
            .unwrap_or_else(|_| self.path.clone());
        let folder = path.with_file_name("");
        let temporary = disk::temporary(&path);
        let write = || {
            disk::make_folders(&folder)?;
            let mut file = disk::lock_temporary(&temporary)?;
            file.write_all(self.document.to_string().as_bytes())?;
            if let Ok(old) = path.metadata() {
                // Only root may give a file away.
                let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
                file.set_permissions(old.permissions())?;
            }
            file.sync_with_metadata()?;
            std::fs::rename(&temporary, &path)?;
            disk::sync_folder(&folder).map(drop)
        };
        write().doing(|| format!("cannot write `{}`", path.display()))
    }
}

/// Returns a nested TOML table, and creates the tables on its path that are missing.
fn get_or_create_table<'a>(
    document: &'a mut DocumentMut,
    path: &[&str],
) -> Option<&'a mut dyn TableLike> {
    let mut item = document.as_item_mut();
    for (depth, key) in path.iter().enumerate() {
        let mut new = Table::new();
        new.set_implicit(depth == 0);
        let new = if item.is_inline_table() {
            Item::Value(new.into_inline_table().into())
        } else {
            Item::Table(new)
        };
        item = item.as_table_like_mut()?.entry(key).or_insert(new);
    }
    item.as_table_like_mut()
}

fn invalid_config_error(path: &Path) -> Error {
    Error::new(Kind::Usage, format!("`{}` is not valid", path.display()))
        .with_hint("run `elysiactl config show` for the reason")
}
