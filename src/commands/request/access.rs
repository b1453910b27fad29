//! What `--with-access` adds to a request.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The options of `--with-access`, which moves roles, users and their assignments.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AccessOptions {
    /// The absolute path of the file for the keys of new users. Without it, no user is created.
    pub new_keys_to: Option<PathBuf>,
}
