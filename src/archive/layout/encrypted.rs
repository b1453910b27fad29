//! Parts of any format, each encrypted as one age file after it was compressed.

use std::sync::Arc;

use super::folder::part_format::PartFormat;
use super::{Encoder, UnitReader};
use crate::archive::encryption::{ENCRYPTED_EXTENSION, Encryption, PrivateKey, keyring};
use crate::archive::header::Header;
use crate::error::Result;
use crate::format::Codec;
use crate::model::{Key, Times};
use crate::pipe::{Buffer, Buffers, Vector, Visit};

pub(crate) struct EncryptedPartFormat {
    pub plain: Arc<dyn PartFormat>,
    pub encryption: Encryption,
    /// The private key of the archive, which only reading needs.
    pub key: Option<PrivateKey>,
}

impl PartFormat for EncryptedPartFormat {
    fn name(&self) -> &'static str {
        self.plain.name()
    }

    fn codec(&self) -> Codec {
        self.plain.codec()
    }

    fn folder(&self) -> &'static str {
        self.plain.folder()
    }

    fn extension(&self) -> String {
        self.plain.extension() + ENCRYPTED_EXTENSION
    }

    fn unencrypted_format(&self) -> Option<&dyn PartFormat> {
        Some(&*self.plain)
    }

    fn encoder(&self, header: &Header, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        Ok(Box::new(EncryptingEncoder {
            plain: self.plain.encoder(header, part_bytes)?,
            encryption: self.encryption.clone(),
            stored: None,
        }))
    }

    fn reader(
        &self,
        header: &Header,
        stored: Buffer,
        buffers: &Buffers,
    ) -> Result<Box<dyn UnitReader>> {
        let key = self
            .key
            .as_ref()
            .ok_or_else(keyring::no_matching_key_error)?;
        let mut plain = buffers.take(stored.len());
        key.decrypt(&stored, &mut plain)?;
        drop(stored);
        self.plain.reader(header, plain, buffers)
    }
}

struct EncryptingEncoder {
    plain: Box<dyn Encoder>,
    encryption: Encryption,
    /// The encrypted bytes of the finished part, kept for a retry. Each encryption gives other bytes, but a write that
    /// is tried again must write the same.
    stored: Option<Vec<u8>>,
}

impl Visit for EncryptingEncoder {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.plain.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.plain.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.plain.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.plain.end()
    }
}

impl Encoder for EncryptingEncoder {
    fn is_full(&self) -> bool {
        self.plain.is_full()
    }

    fn finish(&mut self) -> Result<&[u8]> {
        let stored = match self.stored.take() {
            Some(stored) => stored,
            None => self.encryption.encrypt(self.plain.finish()?)?,
        };
        Ok(self.stored.insert(stored))
    }

    fn finish_unencrypted(&mut self) -> Result<&[u8]> {
        self.plain.finish()
    }

    fn restart(&mut self) {
        self.stored = None;
        self.plain.restart();
    }
}
