//! The secrets that this process may decrypt with.
//!
//! There is one keyring for the process, like an agent for SSH. So whoever opens an archive need not know whether it is
//! encrypted, and no secret is part of a request, which is stored.

use std::collections::BTreeMap;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use secrecy::{ExposeSecret as _, SecretString};

use super::{Encryption, PrivateKey, SCRYPT_LOCK, decrypt};
use crate::error::{Error, Kind, Result};
use crate::storage::read_small_text;
use crate::sync::Mutex;

/// The most work of scrypt that a file may ask for, as a power of two: 1 GB.
const MAX_SCRYPT_WORK_FACTOR: u8 = 20;

/// What one file of the user offers to decrypt with: private keys, or a passphrase.
#[derive(Clone)]
pub(super) struct SecretFile {
    pub path: PathBuf,
    pub keys: Vec<PrivateKey>,
    pub passphrase: Option<SecretString>,
}

impl SecretFile {
    /// Reads the private keys in a file, or the passphrase that is its only line.
    pub fn read(path: &Path) -> Result<Self> {
        let text = read_secret_file(path)?;
        let keys = parse_private_keys(&text, path)?;
        let passphrase = keys.is_empty().then(|| passphrase_in(&text, path));
        Ok(SecretFile {
            path: path.to_owned(),
            passphrase: passphrase.transpose()?,
            keys,
        })
    }
}

struct Keyring {
    files: Vec<SecretFile>,
    /// The passphrase that encrypts new archives. It is also in `files`.
    passphrase: Option<SecretString>,
    /// Index keys, and the keys of archives and checkpoints that were opened.
    others: Vec<PrivateKey>,
    /// Files that are read only if nothing else opens a checkpoint.
    offered: Vec<PathBuf>,
    /// True if a pipe may be read because a checkpoint names it.
    reads_recorded_pipes: bool,
    /// The text of each pipe that was read, by its absolute path, if a checkpoint may need it too. Any other command
    /// reads a pipe or a terminal anew for each flag, because it may give another secret each time.
    piped: BTreeMap<PathBuf, SecretString>,
}

static KEYRING: Mutex<Keyring> = Mutex::new(Keyring {
    files: Vec::new(),
    passphrase: None,
    others: Vec::new(),
    offered: Vec::new(),
    reads_recorded_pipes: false,
    piped: BTreeMap::new(),
});

/// Adds the private keys in a file, or the passphrase that is its only line.
pub(crate) fn add_keys_or_passphrase(path: &Path) -> Result<()> {
    let file = SecretFile::read(path)?;
    KEYRING.lock().files.push(file);
    Ok(())
}

/// The files that the user has passed to decrypt with.
pub(super) fn secret_files() -> Vec<SecretFile> {
    KEYRING.lock().files.clone()
}

/// Notes files with keys or passphrases that may open a checkpoint, without reading them.
pub(crate) fn offer_for_checkpoint(paths: impl IntoIterator<Item = PathBuf>) {
    KEYRING.lock().offered.extend(paths);
}

/// Lets a checkpoint be opened with the pipe that it names. Reading a pipe waits for its writer, so this is only for a
/// command that would otherwise fail.
pub(crate) fn allow_recorded_pipes() {
    KEYRING.lock().reads_recorded_pipes = true;
}

/// The files that may open a checkpoint which names the file `recorded`, in the order in which they are to be tried.
pub(super) fn files_for_checkpoint(recorded: &Path, may_wait: bool) -> Vec<PathBuf> {
    let keyring = KEYRING.lock();
    let mut files = keyring.offered.clone();
    if recorded.is_file() {
        files.insert(0, recorded.to_owned());
    } else if may_wait && keyring.reads_recorded_pipes && is_pipe(recorded) {
        files.push(recorded.to_owned());
    }
    files
}

/// Adds a key that opens no objects, so that [`find_by_public_key`] finds it.
pub(super) fn remember(key: PrivateKey) {
    KEYRING.lock().others.push(key);
}

/// Adds a passphrase for reading and for new archives.
pub(crate) fn add_passphrase(path: &Path) -> Result<()> {
    let text = read_secret_file(path)?;
    if !parse_private_keys(&text, path)?.is_empty() {
        return Err(
            unusable_file_error(path, "has a private key, not a passphrase")
                .with_hint("pass a key with --decrypt-with, or its public half with --encrypt-to"),
        );
    }
    let passphrase = passphrase_in(&text, path)?;
    let mut keyring = KEYRING.lock();
    keyring.files.push(SecretFile {
        path: path.to_owned(),
        keys: Vec::new(),
        passphrase: Some(passphrase.clone()),
    });
    keyring.passphrase = Some(passphrase);
    Ok(())
}

/// Adds a key that opens indexes, and returns its public half.
pub(crate) fn add_index_key(path: &Path) -> Result<String> {
    let Ok([key]) =
        <[PrivateKey; 1]>::try_from(parse_private_keys(&read_secret_file(path)?, path)?)
    else {
        return Err(
            unusable_file_error(path, "does not have exactly one private key")
                .with_hint("make an index key with `elysiactl key new FILE`"),
        );
    };
    let public = key.public();
    KEYRING.lock().others.push(key);
    Ok(public)
}

/// True if the user has passed anything to decrypt objects with.
pub(crate) fn has_user_secrets() -> bool {
    !KEYRING.lock().files.is_empty()
}

pub(in crate::archive) fn passphrase() -> Result<SecretString> {
    KEYRING.lock().passphrase.clone().ok_or_else(|| {
        Error::new(Kind::Usage, "the passphrase for new archives is missing")
            .with_hint("pass --passphrase-file")
    })
}

/// The index key or archive key with this public half.
pub(crate) fn find_by_public_key(public: &str) -> Option<PrivateKey> {
    let keyring = KEYRING.lock();
    let mut others = keyring.others.iter();
    others.find(|key| key.public() == public).cloned()
}

/// Decrypts an age file with the user's secrets, the index keys or the keys of opened archives; `None` if none fits.
pub(crate) fn decrypt_with_any_key(stored: &[u8]) -> Option<Vec<u8>> {
    let others = KEYRING.lock().others.clone();
    decrypt_with(stored, &secret_files(), &others)
}

/// Decrypts an age file with the keys and passphrases in `files`, or with one of `others`; `None` if none fits.
pub(super) fn decrypt_with(
    stored: &[u8],
    files: &[SecretFile],
    others: &[PrivateKey],
) -> Option<Vec<u8>> {
    let mut keys = files.iter().flat_map(|it| &it.keys).chain(others);
    let mut passphrases = files.iter().filter_map(|it| it.passphrase.clone());
    let with = |key: &dyn age::Identity| {
        let mut plain = Vec::new();
        decrypt(key, stored, &mut plain).ok().map(|()| plain)
    };
    let with_passphrase = |passphrase| {
        let mut key = age::scrypt::Identity::new(passphrase);
        key.set_max_work_factor(MAX_SCRYPT_WORK_FACTOR);
        let _alone = SCRYPT_LOCK.lock();
        with(&key)
    };
    let by_key = keys.find_map(|key| with(&key.0));
    by_key.or_else(|| passphrases.find_map(with_passphrase))
}

/// The private key of an archive, from the first of its key files that can be opened.
pub(in crate::archive) fn unlock_archive_key(
    encryption: &Encryption,
    key_files: impl FnOnce() -> Result<Vec<(String, Vec<u8>)>>,
) -> Result<PrivateKey> {
    if let Some(key) = find_by_public_key(&encryption.key) {
        return Ok(key);
    }
    for (_, file) in key_files()? {
        let plain = decrypt_with(&file, &secret_files(), &[]).unwrap_or_default();
        let found = PrivateKey::from_key_file_text(&plain);
        if let Some(key) = found.filter(|key| key.public() == encryption.key) {
            KEYRING.lock().others.push(key.clone());
            return Ok(key);
        }
    }
    let recipients = &encryption.recipients;
    Err(
        no_matching_key_error().with_hint(if recipients.is_passphrase() {
            "pass its passphrase with --passphrase-file FILE".to_owned()
        } else {
            format!("pass --decrypt-with FILE, with the private key of {recipients}")
        }),
    )
}

/// The error for something that cannot be decrypted with this keyring.
pub(crate) fn no_matching_key_error() -> Error {
    let message = if has_user_secrets() {
        "it is encrypted, and the key or passphrase that was passed does not open it"
    } else {
        "it is encrypted, and no key was passed"
    };
    Error::new(Kind::Unauthorised, message)
        .with_hint("pass --decrypt-with FILE or --passphrase-file FILE")
}

fn read_secret_file(path: &Path) -> Result<String> {
    if path.to_string_lossy().contains("AGE-SECRET-KEY") {
        return Err(Error::new(
            Kind::Usage,
            "a private key was passed in the place of a file",
        )
        .with_hint("pass the name of the file that has the key"));
    }
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    if let Some(text) = KEYRING.lock().piped.get(&absolute) {
        return Ok(text.expose_secret().to_owned());
    }

    let is_read_once = !path.is_file();
    let text = read_small_text(path)
        .map_err(|cause| unusable_file_error(path, "cannot be read").with_cause(cause))?;
    let mut keyring = KEYRING.lock();
    if is_read_once && (keyring.reads_recorded_pipes || !keyring.offered.is_empty()) {
        keyring.piped.insert(absolute, text.as_str().into());
    }
    Ok(text)
}

fn is_pipe(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| it.file_type().is_fifo())
}

/// Parses the private keys in the text of a key file. No message quotes the file.
fn parse_private_keys(text: &str, path: &Path) -> Result<Vec<PrivateKey>> {
    if text.starts_with("age-encryption.org/") || text.starts_with("-----BEGIN") {
        return Err(
            unusable_file_error(path, "is encrypted itself, or a key of another kind")
                .with_hint("pass a file that `elysiactl key new` or `age-keygen` has written"),
        );
    }
    let lines = text.lines().map(str::trim);
    let keys = lines.filter(|line| line.to_uppercase().starts_with("AGE-"));
    keys.map(|line| {
        PrivateKey::parse(line).ok_or_else(|| {
            unusable_file_error(
                path,
                "has a private key that is damaged or not of the type X25519",
            )
        })
    })
    .collect()
}

fn passphrase_in(text: &str, path: &Path) -> Result<SecretString> {
    let lines: Vec<&str> = text.lines().filter(|it| !it.trim().is_empty()).collect();
    match lines[..] {
        [line] if super::parse_public_key(line).is_ok() => Err(unusable_file_error(
            path,
            "has a public key",
        )
        .with_hint(
            "decrypt with the file that has the private key, or encrypt with --encrypt-to @FILE",
        )),
        [line] => Ok(line.into()),
        [] => Err(unusable_file_error(path, "is empty")),
        _ => Err(unusable_file_error(
            path,
            "has no private key, and more lines than a passphrase",
        )),
    }
}

fn unusable_file_error(path: &Path, why: &str) -> Error {
    Error::new(Kind::Usage, format!("`{}` {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files() -> [String; 3] {
        let key = PrivateKey::new();
        let file = secrecy::ExposeSecret::expose_secret(&key.to_key_file_text()).to_owned();
        [file, key.public(), "\nfour words or so\n".to_owned()]
    }

    fn read_key_file(text: &str) -> bool {
        let path = Path::new("file");
        parse_private_keys(text, path).is_ok_and(|keys| !keys.is_empty())
            | passphrase_in(text, path).is_ok()
            | super::super::parse_public_key(text).is_ok()
    }

    crate::fuzz::fuzz!(key_files, files(), crate::fuzz::of_text(read_key_file));
}
