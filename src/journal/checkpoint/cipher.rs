//! What a checkpoint needs to encrypt its objects. The keys and the method belong to its caller.

use serde::{Deserialize, Serialize};

use crate::error::Result;

/// Names a key, and is no secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyName {
    /// The public half.
    pub public: String,
    /// The path of its file on the machine that has written the record.
    pub file: String,
}

pub(crate) trait Cipher: Send + Sync {
    fn encrypt(&self, key: &KeyName, plain: &[u8]) -> Result<Vec<u8>>;

    /// Without the key, the error is of kind `Unauthorised`.
    fn decrypt(&self, key: &KeyName, stored: &[u8]) -> Result<Vec<u8>>;
}

/// The keys of a process.
#[derive(Clone)]
pub(crate) struct Keys {
    pub cipher: &'static dyn Cipher,
    /// The key for all that it writes. Without one, a log stays as encrypted as it is.
    pub own: Option<KeyName>,
    /// True if the process starts jobs. It can do without the finished ones of a key that was replaced.
    pub starts_jobs: bool,
}
