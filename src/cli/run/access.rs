//! The flags for roles and users.

use crate::api::RestoreOptions;
use crate::archive::Archive;
use crate::cli::config::Purpose;
use crate::cli::exit::ExitCode;
use crate::cli::flags::backups::destination;
use crate::cli::flags::receiver::RolesAndUsersFlags;
use crate::cli::flags::restore::RestoreArgs;
use crate::cli::run::request::Connections;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::commands::request::{AccessOptions, OmittedAccess};
use crate::commands::{self, SavedAccess};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::job::Verdict;
use crate::printed::PrintedCommand;
use crate::session::{Session, run_on_blocking_thread};

impl RolesAndUsersFlags {
    /// The options for adding roles and users in a restore or a copy; `None` without `--with-access`.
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
pub(super) fn refuse_access_flag_with_pipe(with_access: bool) -> Result<()> {
    if !with_access {
        return Ok(());
    }
    let message =
        "--with-access needs a folder or a bucket: roles and users are stored beside the archives";
    Err(Error::new(Kind::Usage, message).with_hint("use no pipe, or leave --with-access out"))
}

impl CommandContext {
    /// Finds the roles and users without which a restore of a whole server is incomplete. Any other restore with `--all`
    /// only gets a warning that it leaves them out.
    pub(super) async fn find_omitted_access(
        &self,
        session: &Session,
        args: &RestoreArgs,
        requests: &[RestoreOptions],
    ) -> Result<Option<OmittedAccess>> {
        let has_all_tenants = requests.iter().all(|it| it.tenants.is_empty());
        let archives = Vec::from_iter(requests.iter().filter_map(|it| it.opened.clone()));
        if !args.choice.all
            || !has_all_tenants
            || args.access.with_access
            || archives.is_empty()
            || self.is_access_turned_off()
        {
            return Ok(None);
        }

        let is_whole = args.files.is_empty()
            && args.choice.exclude.is_empty()
            && !requests.iter().any(restores_only_part)
            && self.line.command.partition().is_none();
        if is_whole && !session.is_dry_run {
            let session = session.clone();
            let archives = archives.clone();
            let found = run_on_blocking_thread(move || OmittedAccess::find(&session, &archives));
            if let Some(omitted) = found.await? {
                return Ok(Some(omitted));
            }
        }
        if let Some(restore) = command_to_restore_omitted_roles(session, args, archives).await? {
            self.screen
                .warn_despite_quiet(&commands::omitted_access_warning(&restore));
        }
        Ok(None)
    }

    /// True if the variable or the profile does without roles and users, in a command that lacks `--with-access`. The
    /// variable would have set that flag if it were on.
    fn is_access_turned_off(&self) -> bool {
        let table = self.profile().ok().and_then(|it| it.backup);
        self.environment.get("ELYSIACTL_WITH_ACCESS").is_some()
            || table.is_some_and(|it| it.text("with_access").is_some() && !it.is_on("with_access"))
    }
}

/// True if the restore leaves objects, properties or vectors of its archive out.
fn restores_only_part(request: &RestoreOptions) -> bool {
    request.subset.selects_objects()
        || !request.subset.properties.is_empty()
        || request.skip_vectors
        || request.skip_data
}

/// The command that adds the roles and users of the backup with these `archives`, if it has any.
pub(super) async fn command_to_restore_omitted_roles(
    session: &Session,
    args: &RestoreArgs,
    archives: Vec<Archive>,
) -> Result<Option<PrintedCommand>> {
    let session = session.clone();
    let keys = args.access.new_keys_to.clone();
    run_on_blocking_thread(move || {
        commands::command_adding_omitted_access(&session, &archives, keys.as_deref())
    })
    .await
}

/// Carries out a restore of a run that excludes every collection, and so adds only roles and users. Returns `None` for
/// any other restore.
pub(super) async fn restore_if_access_only(
    run: &CommandContext,
    args: &RestoreArgs,
) -> Result<Option<CommandOutcome>> {
    let choice = &args.choice;
    let excludes_all = args.files.is_empty() && choice.exclude.iter().any(|it| it == "*");
    if !excludes_all {
        return Ok(None);
    }
    let Some(id) = &choice.run else {
        return Ok(None);
    };
    let Some(options) = args.access.options()? else {
        return Ok(None);
    };
    let from = destination(choice.from.as_deref().unwrap_or_default())?;
    let saved = SavedAccess {
        from: crate::live::lookup::absolute_path(&from)?,
        run: id.clone(),
        cluster: choice.cluster_label.clone(),
    };
    let ends = Connections::to(run.connect(Purpose::Write)?);
    let session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
    let servers = ends.servers();
    let restore = commands::restore_access_only(&session, &servers.main, saved, &options);
    let mut done = CommandOutcome::default();
    if Box::pin(restore).await? != Verdict::Complete {
        done.code = ExitCode::INCOMPLETE;
    }
    Ok(Some(done))
}
