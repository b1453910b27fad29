//! Encrypted archives, in the format of [age](https://age-encryption.org).
//!
//! Each archive has a key pair of its own. Every file is one age file for its public half. The private half is stored only
//! in key files, which are age files for the user's recipients or passphrase. So writing needs no secret, and another
//! recipient costs one small file.

#![expect(
    deprecated,
    reason = "X25519 is what `age-keygen` makes and every `age` program reads"
)]

pub(crate) mod keyring;
pub(crate) mod wrapped_key;

use std::io::{Read as _, Write as _};

use age::secrecy::ExposeSecret as _;
use age::x25519;
use serde::{Deserialize, Serialize};

use super::tenants::tenants_hash;
use crate::error::{Error, Kind, Result};
use crate::format::damaged;
use crate::sync::Mutex;

/// The ending of an encrypted file.
pub(crate) const ENCRYPTED_EXTENSION: &str = ".age";

/// The name of the key file that an encrypted archive gets when it is created.
const KEY_FILE: &str = "key.age";

/// The work of scrypt as a power of two, as in the `age` program: about a second and 256 MB.
const SCRYPT_WORK_FACTOR: u8 = 18;

/// Held while scrypt works, so that its memory is needed only once.
static SCRYPT_LOCK: Mutex<()> = Mutex::new(());

const PASSPHRASE_NAME_PREFIX: &str = "passphrase ";

/// Who can decrypt: public keys, sorted, or a name for one passphrase.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Recipients(Vec<String>);

impl Recipients {
    /// The recipients with these public keys. Fails if a key is invalid.
    pub fn of_keys(keys: &[String]) -> Result<Self> {
        let parsed = keys
            .iter()
            .map(|key| Ok(parse_public_key(key)?.to_string()));
        let mut keys = parsed.collect::<Result<Vec<String>>>()?;
        keys.sort();
        keys.dedup();
        Ok(Recipients(keys))
    }

    /// The recipients who know the passphrase of the keyring. The name of the passphrase is random: a hash would be
    /// faster to guess than scrypt.
    pub fn for_keyring_passphrase() -> Self {
        let name = uuid::Uuid::new_v4().simple().to_string();
        Recipients(vec![format!("{PASSPHRASE_NAME_PREFIX}{}", &name[..8])])
    }

    pub fn is_passphrase(&self) -> bool {
        self.0
            .iter()
            .any(|name| name.starts_with(PASSPHRASE_NAME_PREFIX))
    }

    pub fn names(&self) -> &[String] {
        &self.0
    }

    /// The name of a key file that is added to an archive for these recipients.
    pub fn key_file_name(&self) -> String {
        let hash = tenants_hash(self.0.iter().map(String::as_str));
        format!("key-{}{ENCRYPTED_EXTENSION}", &hash[..16])
    }

    /// Encrypts `plain` as an age file that these recipients can decrypt.
    pub fn encrypt(&self, plain: &[u8]) -> Result<Vec<u8>> {
        if !self.is_passphrase() {
            return encrypt_for(&self.0, plain);
        }
        encrypt_with_passphrase(keyring::passphrase()?, plain)
    }
}

impl std::fmt::Display for Recipients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join(", "))
    }
}

/// The public keys of an encrypted archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Encryption {
    /// The public half of the archive's own key pair.
    pub key: String,
    /// The recipients who can open the archive's first key file.
    pub recipients: Recipients,
    /// A second key that opens the index, and nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index_key: Option<String>,
}

impl Encryption {
    /// Makes a key pair. Returns the name and the content of the key file, too; the private half is not kept in any other
    /// form.
    pub fn new(
        recipients: Recipients,
        index_key: Option<String>,
    ) -> Result<(Self, (String, Vec<u8>))> {
        let private = PrivateKey::new();
        let key_file = private.wrapped_for(&recipients)?;
        let encryption = Encryption {
            key: private.public(),
            recipients,
            index_key,
        };
        Ok((encryption, (KEY_FILE.to_owned(), key_file)))
    }

    pub fn encrypt(&self, plain: &[u8]) -> Result<Vec<u8>> {
        encrypt_for(std::slice::from_ref(&self.key), plain)
    }

    pub(super) fn encrypt_index(&self, plain: &[u8]) -> Result<Vec<u8>> {
        let keys = [Some(self.key.clone()), self.index_key.clone()];
        encrypt_for(&keys.into_iter().flatten().collect::<Vec<_>>(), plain)
    }
}

/// The private half of a key pair.
#[derive(Clone)]
pub(crate) struct PrivateKey(x25519::Identity);

impl PrivateKey {
    pub fn new() -> Self {
        PrivateKey(x25519::Identity::generate())
    }

    fn parse(line: &str) -> Option<Self> {
        line.trim().parse().ok().map(PrivateKey)
    }

    /// The first key in the text of a key file.
    fn from_key_file_text(text: &[u8]) -> Option<Self> {
        String::from_utf8_lossy(text).lines().find_map(Self::parse)
    }

    pub fn public(&self) -> String {
        self.0.to_public().to_string()
    }

    /// The text of a file with this key, as `age-keygen` writes it.
    pub fn to_key_file_text(&self) -> secrecy::SecretString {
        let public = self.public();
        let private = self.0.to_string();
        format!("# public key: {public}\n{}\n", private.expose_secret()).into()
    }

    /// Encrypts this key for `recipients`, and returns the content of the key file.
    pub fn wrapped_for(&self, recipients: &Recipients) -> Result<Vec<u8>> {
        recipients.encrypt(self.to_key_file_text().expose_secret().as_bytes())
    }

    /// Appends the content of an age file to `plain`. After an error, `plain` has the part before the damage.
    pub fn decrypt(&self, stored: &[u8], plain: &mut Vec<u8>) -> Result<()> {
        decrypt(&self.0, stored, plain)
            .map_err(|cause| damaged("it cannot be decrypted").with_cause(cause))
    }
}

fn parse_public_key(text: &str) -> Result<x25519::Recipient> {
    text.trim().parse().map_err(|_| {
        // It may be a secret that was passed by mistake.
        let what = if text.trim().to_uppercase().starts_with("AGE-SECRET-KEY") {
            "a recipient is a private key"
        } else if text.len() == 62 && text.starts_with("age1") {
            "a recipient has a wrong checksum: it is mistyped"
        } else {
            "a recipient is no X25519 public key of age"
        };
        Error::new(Kind::Usage, what).with_hint(
            "pass the key that `elysiactl key new` or `age-keygen` prints: it starts with `age1` and has 62 characters; a file is passed as @FILE",
        )
    })
}

/// An age file for the holders of these public keys.
pub(crate) fn encrypt_for(keys: &[String], plain: &[u8]) -> Result<Vec<u8>> {
    let keys = keys.iter().map(|key| parse_public_key(key));
    let keys = keys.collect::<Result<Vec<_>>>()?;
    let recipients = keys.iter().map(|key| key as &dyn age::Recipient);
    encrypt(&recipients.collect::<Vec<_>>(), plain)
}

fn encrypt_with_passphrase(passphrase: secrecy::SecretString, plain: &[u8]) -> Result<Vec<u8>> {
    let mut recipient = age::scrypt::Recipient::new(passphrase);
    recipient.set_work_factor(SCRYPT_WORK_FACTOR);
    let _alone = SCRYPT_LOCK.lock();
    encrypt(&[&recipient], plain)
}

fn encrypt(recipients: &[&dyn age::Recipient], plain: &[u8]) -> Result<Vec<u8>> {
    let failed = || Error::new(Kind::Failed, "cannot encrypt");
    let encryptor = age::Encryptor::with_recipients(recipients.iter().copied())
        .map_err(|cause| failed().with_cause(cause.to_string()))?;
    // The header, and 16 bytes for each 64 kB.
    let stored = Vec::with_capacity(plain.len() + plain.len() / 4000 + 1024);
    let written = encryptor.wrap_output(stored).and_then(|mut writer| {
        writer.write_all(plain)?;
        writer.finish()
    });
    written.map_err(|cause| failed().with_cause(cause))
}

fn decrypt(key: &dyn age::Identity, stored: &[u8], plain: &mut Vec<u8>) -> Result<(), String> {
    let reader = age::Decryptor::new_buffered(stored)
        .and_then(|decryptor| decryptor.decrypt(std::iter::once(key)));
    let mut reader = reader.map_err(|cause| cause.to_string())?;
    let read = reader.read_to_end(plain);
    read.map(drop).map_err(|cause| cause.to_string())
}
