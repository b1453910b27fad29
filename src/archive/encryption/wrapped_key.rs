//! A key pair for data that belongs to an encrypted archive and lies elsewhere, such as the checkpoint of its restore.
//!
//! The private half travels with that data, encrypted for the secret that opens the archive. So that secret is all that
//! a reader needs, and a passphrase costs its scrypt only once, however many files there are.

use std::path::PathBuf;

use secrecy::ExposeSecret as _;

use super::keyring::{self, SecretFile};
use super::{PrivateKey, Recipients, encrypt_with_passphrase};
use crate::error::Result;

/// A key pair whose private half is encrypted. It holds no secret.
pub(crate) struct WrappedKey {
    pub public: String,
    /// The private half as an age file.
    pub wrapped: Vec<u8>,
    /// The user's file with a key or a passphrase that opens `wrapped`.
    pub file: PathBuf,
}

impl WrappedKey {
    /// Makes a key pair for these `recipients`. Returns `None` unless the user has passed the secret of one of them.
    pub fn for_recipients(recipients: &Recipients) -> Result<Option<Self>> {
        let fits = |file: &SecretFile| {
            let is_recipient = |key: &PrivateKey| recipients.names().contains(&key.public());
            recipients.is_passphrase() && file.passphrase.is_some()
                || file.keys.iter().any(is_recipient)
        };
        let file = keyring::secret_files().into_iter().find(fits);
        file.map(|it| Self::new(it, recipients)).transpose()
    }

    /// Makes a key pair for an archive that the user's secrets have opened, and whose header names these `recipients`.
    /// The secret may belong to a recipient that a rekey has added since.
    pub fn for_opened_archive(recipients: &Recipients) -> Result<Option<Self>> {
        if let Some(key) = Self::for_recipients(recipients)? {
            return Ok(Some(key));
        }
        let file = keyring::secret_files().into_iter().next();
        file.map(|it| Self::new(it, recipients)).transpose()
    }

    /// Makes a key pair that the secret in `file` opens. If that is no passphrase, the keys of `recipients` do too.
    fn new(file: SecretFile, recipients: &Recipients) -> Result<Self> {
        let key = PrivateKey::new();
        let wrapped = if let Some(passphrase) = file.passphrase {
            let text = key.to_key_file_text();
            encrypt_with_passphrase(passphrase, text.expose_secret().as_bytes())?
        } else {
            let mut readers = Vec::from_iter(file.keys.iter().map(PrivateKey::public));
            if !recipients.is_passphrase() {
                readers.extend_from_slice(recipients.names());
            }
            key.wrapped_for(&Recipients::of_keys(&readers)?)?
        };
        let public = key.public();
        keyring::remember(key);
        Ok(WrappedKey {
            public,
            wrapped,
            file: file.path,
        })
    }

    /// The private half, if a secret of the keyring, of `self.file` or of an offered file opens it. Those files do not
    /// join the keyring, so they open no archive. Only with `may_wait` can `self.file` be a pipe.
    pub fn open(&self, may_wait: bool) -> Option<PrivateKey> {
        if let Some(key) = keyring::find_by_public_key(&self.public) {
            return Some(key);
        }
        let with_files = || {
            let paths = keyring::files_for_checkpoint(&self.file, may_wait);
            let mut files = paths.iter().filter_map(|it| SecretFile::read(it).ok());
            files.find_map(|it| keyring::decrypt_with(&self.wrapped, &[it], &[]))
        };
        let text = keyring::decrypt_with_any_key(&self.wrapped).or_else(with_files)?;
        let key = PrivateKey::from_key_file_text(&text).filter(|it| it.public() == self.public)?;
        keyring::remember(key.clone());
        Some(key)
    }
}
