//! The keys that are needed to salvage an encrypted archive into another encrypted one.

use crate::archive::encryption::{ENCRYPTED_EXTENSION, Encryption, PrivateKey, keyring};
use crate::archive::features::Features;
use crate::archive::header::Header;
use crate::archive::layout::Location;
use crate::archive::layout::folder::manifest::read_archive_file;
use crate::archive::layout::folder::version_2::{OpeningFiles, read_key_files};
use crate::error::Result;
use crate::format::Codec;
use crate::model::Definition;

/// The key pair of an archive, and its key files.
pub(super) struct ArchiveKeys {
    encryption: Encryption,
    key: PrivateKey,
    key_files: Vec<(String, Vec<u8>)>,
}

impl ArchiveKeys {
    pub fn of(at: &Location, encryption: Encryption) -> Result<Self> {
        let key_files = read_key_files(at)?;
        Ok(ArchiveKeys {
            key: keyring::unlock_archive_key(&encryption, || Ok(key_files.clone()))?,
            encryption,
            key_files,
        })
    }

    pub fn read_and_decrypt_definition(&self, at: &Location) -> Result<Definition> {
        let mut text = Vec::new();
        let stored = read_archive_file(at, &format!("schema.json{ENCRYPTED_EXTENSION}"))?;
        let decrypted = self.key.decrypt(&stored, &mut text);
        decrypted.map_err(|error| error.within("its schema"))?;
        Definition::parse(String::from_utf8_lossy(&text).into_owned())
    }

    /// Decrypts a stored file as far as possible, and returns the plain bytes before its first damage.
    pub fn decrypt_until_damage(&self, stored: &[u8]) -> Vec<u8> {
        let mut plain = Vec::new();
        // The caller counts the objects that are missing.
        let _ = self.key.decrypt(stored, &mut plain);
        plain
    }

    /// Prepares the first files of a new encrypted archive, which the same keys can decrypt. `spelling` is its format
    /// and compression.
    pub fn opening_files_with_same_keys(
        &self,
        header: &Header,
        spelling: (&str, Codec),
    ) -> Result<OpeningFiles> {
        let features = Features {
            encryption: Some(self.encryption.clone()),
            ..Features::default()
        };
        OpeningFiles::new(header, spelling, features, self.key_files.clone())
    }
}
