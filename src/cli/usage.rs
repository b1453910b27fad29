//! The error for a command that is refused before it has done anything.

use crate::error::{Error, Kind};

/// A usage error that tells the user that nothing was changed.
pub(super) fn usage_error_nothing_changed(message: impl Into<String>) -> Error {
    Error::new(Kind::Usage, message).with_kept("nothing was changed")
}
