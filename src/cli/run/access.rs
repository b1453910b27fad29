//! The flags for roles and users.

use crate::cli::flags::receiver::AccessFlags;
use crate::commands::request::AccessOptions;
use crate::error::{Error, IoContext as _, Kind, Result};

impl AccessFlags {
    /// The options of a restore or a copy; `None` without `--with-access`.
    pub(super) fn options(&self) -> Result<Option<AccessOptions>> {
        let path = self.new_keys_to.as_ref();
        if path.is_some_and(|it| it.as_os_str() == "-") {
            return Err(Error::new(Kind::Usage, "keys are never printed")
                .with_hint("pass the path of a file to --new-keys-to"));
        }
        let absolute = path.map(std::path::absolute).transpose();
        let new_keys_to = absolute.doing(|| "cannot use the path of --new-keys-to".to_owned())?;
        Ok(self.with_access.then_some(AccessOptions { new_keys_to }))
    }
}

/// Refuses `--with-access` for an archive in a pipe.
pub(super) fn refuse_piped_access(with_access: bool) -> Result<()> {
    if !with_access {
        return Ok(());
    }
    let message =
        "--with-access needs a folder or a bucket: roles and users are stored beside the archives";
    Err(Error::new(Kind::Usage, message).with_hint("use no pipe, or leave --with-access out"))
}
