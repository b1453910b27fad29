//! The flags for roles and users.

use crate::cli::args::added::{AccessFlags, WithAccessFlag};
use crate::cli::run::Run;
use crate::commands::request::AccessOptions;
use crate::error::{Error, IoContext as _, Kind, Result};

impl Run {
    pub(super) fn is_with_access(&self) -> Result<bool> {
        let args: WithAccessFlag = self.line.added()?;
        Ok(args.with_access)
    }

    /// The options of a restore or a copy; `None` without `--with-access`.
    pub(super) fn access_options(&self) -> Result<Option<AccessOptions>> {
        let args: AccessFlags = self.line.added()?;
        if args
            .new_keys_to
            .as_ref()
            .is_some_and(|it| it.as_os_str() == "-")
        {
            return Err(Error::new(Kind::Usage, "keys are never printed")
                .with_hint("pass the path of a file to --new-keys-to"));
        }
        let absolute = args.new_keys_to.map(std::path::absolute).transpose();
        let new_keys_to = absolute.doing(|| "cannot use the path of --new-keys-to".to_owned())?;
        Ok(self
            .is_with_access()?
            .then_some(AccessOptions { new_keys_to }))
    }

    /// Refuses `--with-access` for an archive in a pipe.
    pub(super) fn refuse_piped_access(&self) -> Result<()> {
        if !self.is_with_access()? {
            return Ok(());
        }
        let message = "--with-access needs a folder or a bucket: roles and users are stored beside the archives";
        Err(Error::new(Kind::Usage, message).with_hint("use no pipe, or leave --with-access out"))
    }
}
