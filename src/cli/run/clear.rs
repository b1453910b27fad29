//! `col clear` and `col rm`.

use std::path::PathBuf;

use crate::api::{ClearOptions, Limits, Request};
use crate::archive::encryption::keyring;
use crate::cli::config::Purpose;
use crate::cli::flags::clear::{ClearArgs, ClearMethod as MethodArg};
use crate::cli::flags::collections::RmArgs;
use crate::cli::protect::refuse_protected;
use crate::cli::run::request::Connections;
use crate::cli::run::{CommandContext, CommandOutcome};
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::request::EncryptTo;
use crate::commands::{ClearInactive, ClearMethod};
use crate::error::{Kind, Result};
use crate::model::{CollectionName, is_pattern};
use crate::printed::{self, Flag};
use crate::session::Unfinished;

/// The settings for the backup that `--backup-to` makes before a command deletes data.
pub(super) struct PreDeletionBackupSettings {
    pub backup_to: Option<PathBuf>,
    pub encrypt_to: Option<EncryptTo>,
    pub is_append_only: bool,
}

impl PreDeletionBackupSettings {
    pub fn of(run: &CommandContext, backup_to: Option<PathBuf>, append_only: bool) -> Result<Self> {
        let encrypt_to = backup_to.as_ref().map(|_| run.encrypt_to());
        let encrypt_to = encrypt_to.transpose()?.flatten();
        if encrypt_to.is_some() && !keyring::has_user_secrets() {
            let message = "--backup-to needs the private key to test its archive";
            return Err(usage_error_nothing_changed(message)
                .with_hint("pass the private key with --decrypt-with"));
        }
        Ok(PreDeletionBackupSettings {
            is_append_only: backup_to.is_some() && (append_only || run.profile()?.append_only),
            backup_to,
            encrypt_to,
        })
    }
}

pub(super) async fn run(run: &CommandContext, args: &ClearArgs) -> Result<CommandOutcome> {
    let ends = Connections::to(run.connect(Purpose::Destroy)?);
    let names = refuse_if_protected(&args.names, &ends.main.protect)?;
    let mut session = run.session_for_jobs(&args.job.tuning, &args.resume)?;
    run.fail_fast_if_interactive(&mut session);
    let PreDeletionBackupSettings {
        backup_to,
        encrypt_to,
        is_append_only,
    } = PreDeletionBackupSettings::of(run, args.backup_folder()?, args.append_only)?;
    let options = |name| ClearOptions {
        delete_schema: args.delete_schema,
        method: match args.method {
            MethodArg::Auto => ClearMethod::Auto,
            MethodArg::Recreate => ClearMethod::Recreate,
            MethodArg::ById => ClearMethod::ById,
        },
        tenants: args.tenants.clone(),
        subset: args.objects.subset(),
        backup_to: backup_to.clone(),
        encrypt_to: encrypt_to.clone(),
        is_append_only,
        inactive: inactive_tenant_policy(args),
        with_new: args.with_new,
        block_writes: args.block_writes,
        ..ClearOptions::new(name)
    };
    let limits = run.override_limits_with_flags(&args.job, Limits::default())?;
    let mut request = Request::clear(names.into_iter().map(options)).limits(limits);
    request.is_forced = args.force;
    run.run_new_request(&session, &ends, request).await
}

pub(super) async fn remove(run: &CommandContext, args: &RmArgs) -> Result<CommandOutcome> {
    let ends = Connections::to(run.connect(Purpose::Destroy)?);
    let mut session = run.session_for_changes_without_job()?;
    // `rm` has no --resume and no --restart: it always continues an interrupted deletion.
    session.unfinished = Unfinished::Resume;
    run.fail_fast_if_interactive(&mut session);
    let names = refuse_if_protected(&args.names, &ends.main.protect)?;
    let options = |name| ClearOptions {
        delete_schema: true,
        // Inactive tenants are deleted, too.
        inactive: ClearInactive::Delete,
        with_new: args.with_new,
        is_removal: true,
        ..ClearOptions::new(name)
    };
    // All nodes delete the collection, including nodes that are down now, as soon as they are up again.
    let limits = Limits::default()
        .allow_degraded(true)
        .retry_for(session.policy.patience);
    let mut request = Request::clear(names.into_iter().map(options)).limits(limits);
    request.is_forced = args.force;
    let mut done = run.run_new_request(&session, &ends, request).await?;
    done.error = done.error.map(|error| match error.kind() {
        Kind::Mismatch => error.with_hint(format!(
            "find the unfinished job with `{}`, then run `{}` or `{}`",
            printed::jobs_ls(),
            printed::jobs_resume(&"ID"),
            printed::jobs_cancel(&"ID")
        )),
        _ => error,
    });
    Ok(done)
}

/// Refuses all collections if one is protected, by its name as typed or as the server writes it. Sends no request.
fn refuse_if_protected(names: &[String], protect: &[String]) -> Result<Vec<CollectionName>> {
    let check = |name: &String| {
        if is_pattern(name) {
            let message = format!("`{name}` is a pattern, and deletions take only names");
            return Err(usage_error_nothing_changed(message).with_hint(format!(
                "deletions take no pattern; list the matches with `{} | jq -r '.collection // empty' > names.txt`, \
                 check that file, and pass @names.txt",
                printed::col_ls().operands([name.clone()]).with([Flag::Json])
            )));
        }
        refuse_protected(name, protect)?;
        let name = CollectionName::parse(name)?;
        refuse_protected(name.as_str(), protect)?;
        Ok(name)
    };
    names.iter().map(check).collect()
}

fn inactive_tenant_policy(args: &ClearArgs) -> ClearInactive {
    match (
        args.activate_tenants,
        args.skip_inactive,
        args.with_inactive,
    ) {
        (true, ..) => ClearInactive::Activate,
        (_, true, _) => ClearInactive::Skip,
        (.., true) => ClearInactive::Delete,
        _ => ClearInactive::Refuse,
    }
}
