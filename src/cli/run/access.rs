//! The flags for roles and users.

use crate::api::RestoreOptions;
use crate::cli::flags::receiver::AccessFlags;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::run::Run;
use crate::commands::request::AccessOptions;
use crate::commands::{Session, run_on_blocking_thread, warning_of_omission};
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

impl Run {
    /// Warns if a restore of everything leaves out the roles and users of its backup.
    pub(super) async fn warn_of_omitted_access(
        &self,
        session: &Session,
        args: &RestoreArgs,
        requests: &[RestoreOptions],
    ) -> Result<()> {
        let is_whole = args.choice.all && requests.iter().all(|it| it.tenants.is_empty());
        let archives = Vec::from_iter(requests.iter().filter_map(|it| it.opened.clone()));
        if !is_whole || args.access.with_access || archives.is_empty() {
            return Ok(());
        }
        let session = session.clone();
        let search = move || warning_of_omission(&session, &archives);
        if let Some(warning) = run_on_blocking_thread(search).await? {
            self.screen.warn_despite_quiet(&warning);
        }
        Ok(())
    }
}
