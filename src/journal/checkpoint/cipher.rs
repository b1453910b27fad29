//! The interface through which a checkpoint encrypts what it stores. The caller provides the keys and the method.

use serde::{Deserialize, Serialize};

use crate::error::Result;

/// Identifies the encryption key of a checkpoint. It holds no secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyName {
    /// The public key. After a space, the cipher may add the private half in encrypted form.
    pub public: String,
    /// The path of the encryption key's file on the machine that has written the checkpoint's record.
    pub file: String,
}

impl KeyName {
    /// True if the name has the private half in encrypted form. Such a key belongs to one job, and is no index key.
    pub(super) fn is_wrapped(&self) -> bool {
        self.public.contains(' ')
    }
}

pub(crate) trait Cipher: Send + Sync {
    fn encrypt(&self, key: &KeyName, plain: &[u8]) -> Result<Vec<u8>>;

    /// Decrypts stored bytes with the named key. Fails with the kind `Unauthorised` if this process does not have that
    /// key. With `may_wait`, the key may come from the pipe that its name has.
    fn decrypt(&self, key: &KeyName, stored: &[u8], may_wait: bool) -> Result<Vec<u8>>;
}

/// The cipher and the encryption key with which this process reads and writes a checkpoint.
#[derive(Clone)]
pub(crate) struct Keys {
    pub cipher: &'static dyn Cipher,
    /// This process's own encryption key, which encrypts everything that it writes to the checkpoint. Without such a
    /// key, an encrypted log keeps its key, and any other log stays unencrypted.
    pub own: Option<KeyName>,
    /// True if this process starts jobs. It then ignores a log that it cannot decrypt, if all jobs in that log are
    /// finished.
    pub starts_jobs: bool,
}
