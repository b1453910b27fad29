//! The keys that are needed to salvage an encrypted archive into another encrypted one.

use crate::archive::encryption::{ENCRYPTED_EXTENSION, Encryption, PrivateKey, keyring};
use crate::archive::features::Features;
use crate::archive::header::Header;
use crate::archive::layout::Location;
use crate::archive::layout::folder::manifest::read_archive_file;
use crate::archive::layout::folder::version_2::{Opening, read_key_files};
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

    /// The content of a file up to its first damage.
    pub fn decrypt_until_damage(&self, stored: &[u8]) -> Vec<u8> {
        let mut plain = Vec::new();
        // The caller counts the objects that are missing.
        let _ = self.key.decrypt(stored, &mut plain);
        plain
    }

    /// The start of an archive that the same keys open.
    pub fn opening_with_same_keys(
        &self,
        header: &Header,
        spelling: (&str, Codec),
    ) -> Result<Opening> {
        let features = Features {
            encryption: Some(self.encryption.clone()),
            ..Features::default()
        };
        Opening::new(header, spelling, features, self.key_files.clone())
    }
}
