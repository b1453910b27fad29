//! `config init`: drafts a profile, tries it as a scheduled backup will use it, and only then saves it.

use std::io::IsTerminal as _;
use std::path::Path;

use serde_json::json;
use toml_edit::Array;

use super::{CommandContext, CommandOutcome, connect, cron};
use crate::archive::encryption::{encrypt_for, keyring};
use crate::cli::config::address::Address;
use crate::cli::config::backups::RETENTION_KEYS;
use crate::cli::config::edit::ProfileEdit;
use crate::cli::config::profile::Profile;
use crate::cli::config::{DEFAULT_PROFILE, Origin, Purpose, Settings, require_profile_if_named};
use crate::cli::confirm::Input;
use crate::cli::flags::Environment;
use crate::cli::flags::backups::destination;
use crate::cli::flags::setup::InitArgs;
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::{BackupTrial, check_destination_not_vanished, mark_as_backup_destination};
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::inventory::encryption::{SourceCluster, check_plain_backups_allowed};
use crate::journal::KeyFrom;
use crate::model::Selector;
use crate::session::{Session, run_on_blocking_thread};
use crate::storage;
use crate::weaviate::Connection;

const BACKUP_TABLE_NAME: Option<&str> = Some("backup");

pub(super) async fn run(run: &CommandContext, args: &InitArgs) -> Result<CommandOutcome> {
    let name = run
        .line
        .globals
        .connection
        .profile
        .as_deref()
        .unwrap_or(DEFAULT_PROFILE);
    let before = run.profile()?;
    if before.backup.is_some() && !args.force {
        let message = format!("profile `{name}` already has backup settings");
        return Err(usage_error_nothing_changed(message)
            .with_hint("pass --profile with a new name, or --force to change this one"));
    }
    let mut edit = ProfileEdit::open(name, &run.environment)?;
    let input = Input::stdin();
    let settings = ask_server_if_unset(run, &edit.applied_to(&run.environment), &input)?;
    if let Some(own) = before.url.as_deref().map(Address::parse).transpose()?
        && !own.is_same_server(&Address::parse(&settings.url.value)?)
    {
        let message = format!(
            "profile `{name}` is for {own}, not for {}",
            settings.address()
        );
        return Err(
            usage_error_nothing_changed(message).with_hint("pass --profile with a new name")
        );
    }
    let output = choose_archive_destination(run, args, &before, &input)?;
    set_connection_settings(&mut edit, &settings)?;
    set_encryption_keys(&mut edit, run)?;
    edit.set(BACKUP_TABLE_NAME, "output", &output)?;
    let is_append_only = args.append_only || before.append_only;
    if args.append_only {
        edit.set(None, "append_only", true)?;
    }
    if let Some(label) = &args.cluster_label {
        edit.set(BACKUP_TABLE_NAME, "cluster_label", label)?;
    }

    let place = Path::new(&output);
    let starts_over =
        check_backup_prerequisites(run, args, &settings, place, is_append_only).await?;
    if starts_over {
        mark_as_backup_destination(place, false)?;
        run.screen.warn(&format!(
            "the earlier archives in `{output}` are gone, and the backups start over; if it is a share, check that it is mounted"
        ));
    }
    if before.backup.is_none() {
        set_recommended_backup_settings(&mut edit)?;
    }
    let written = require_profile_if_named(Some(name), &edit.applied_to(&run.environment))?;
    edit.save()?;
    if is_append_only {
        run.screen.note("these backups delete nothing; apply the retention with `backups prune`, and with credentials that may delete");
    }
    print_saved_profile(run, name, &edit.path, written)?;
    cron::warn_of_shell_dependencies(run, &settings.reached().key, place);
    Ok(CommandOutcome::default())
}

/// The absolute destination for the archives: that of `--output`, that of the profile as it was `before`, or the user's
/// answer.
fn choose_archive_destination(
    run: &CommandContext,
    args: &InitArgs,
    before: &Profile,
    input: &Input,
) -> Result<String> {
    let known = before.backup.as_ref().and_then(|it| it.text("output"));
    let output = match args.output.as_deref().or(known) {
        Some(output) => output.to_owned(),
        None => ask(
            run,
            input,
            "--output",
            "Folder or bucket for the archives",
            "./backups",
        )?,
    };
    if output == "-" {
        return Err(
            usage_error_nothing_changed("a profile cannot keep its archives in a pipe")
                .with_hint("pass a folder with --output"),
        );
    }
    to_absolute_path_text(&destination(&output)?)
}

/// Tries the server, the destination and the encryption keys, and prints the findings. Fails if a backup would fail.
/// Returns true if the earlier archives at `place` are gone, and the backups start over.
async fn check_backup_prerequisites(
    run: &CommandContext,
    args: &InitArgs,
    settings: &Settings,
    place: &Path,
    is_append_only: bool,
) -> Result<bool> {
    let session = run.read_only_session()?;
    let mut trial = BackupTrial::default();
    trial
        .check_connection_and_permissions(&session, trial_connection(run, settings))
        .await;
    let gone = check_destination_not_vanished(&session.state, place).err();
    let starts_over =
        gone.as_ref().is_some_and(|it| it.kind() == Kind::NotFound) && args.output.is_some();
    match gone {
        Some(error) if !starts_over => {
            trial.add_finding_for_check("destination", Err(error), "check the access to it")
        }
        _ => {
            trial
                .check_destination_is_writable(&session, place.into(), is_append_only)
                .await
        }
    }
    let mut keys = check_and_describe_encryption(run);
    if keys.is_ok() && trial.failure.is_none() && run.encrypt_to()?.is_none() {
        let allowed = check_plain_profile_allowed(run, args, &session, settings, place);
        keys = allowed.await.and(keys);
    }
    trial.add_finding_for_check(
        "keys",
        keys,
        "make a key pair with `elysiactl key new FILE`",
    );
    session.stop.check()?;
    run.print_findings(&trial.findings)?;
    if let Some(kind) = trial.failure {
        return Err(Error::new(kind, "a backup would fail with these settings")
            .with_kept("no profile was written")
            .with_hint("solve the problems above, and run the same command again"));
    }
    Ok(starts_over)
}

/// Fails if a backup of the profile, which does not encrypt, would be refused for the encrypted archives at `place`.
async fn check_plain_profile_allowed(
    run: &CommandContext,
    args: &InitArgs,
    session: &Session,
    settings: &Settings,
    place: &Path,
) -> Result<()> {
    let table = run.profile()?.backup.unwrap_or_default();
    let selector = Selector {
        names: table.values_of("collections").to_vec(),
        all: table.values_of("collections").is_empty(),
        exclude: table.values_of("exclude").to_vec(),
        with_references: false,
    };
    let address = settings.connect()?.address()?;
    let label = args
        .cluster_label
        .as_deref()
        .or(table.text("cluster_label"));
    let label = label.unwrap_or(&address).to_owned();
    let policy = session.context().policy;
    let place = place.to_owned();
    run_on_blocking_thread(move || {
        let cluster = SourceCluster {
            label: &label,
            address: &address,
            shards: &[],
        };
        check_plain_backups_allowed(&storage::open(&place, &policy)?, &selector, &cluster)
    })
    .await
}

/// Prints where the profile was saved, its rules of retention, and the lines for `crontab`.
fn print_saved_profile(
    run: &CommandContext,
    name: &str,
    path: &Path,
    written: Profile,
) -> Result<()> {
    let cron::CrontabLines { status, backup } = cron::build_crontab_lines(run, &written)?;
    let table = written.backup.unwrap_or_default();
    let rules = RETENTION_KEYS
        .split(' ')
        .filter_map(|key| Some(format!(", {key} = {}", table.text(key)?)));
    let rules = rules.collect::<String>();
    let file = path.display().to_string();
    let text = || {
        let sentences = run.screen.wrap_to_stdout_width(&format!(
            "\nWrote profile `{name}` to `{file}`{rules}.\n\
             For a check every morning and a backup every night, add these lines with \
             `crontab -e`:"
        ));
        // A line of a crontab cannot be continued.
        format!("{sentences}\n{status}\n{backup}")
    };
    run.screen.data_of(
        "profile",
        text,
        json!({"profile": name, "file": file, "cron": backup, "cron_status": status}),
    )?;
    Ok(())
}

/// Asks for the server if nothing names one.
fn ask_server_if_unset(
    run: &CommandContext,
    environment: &Environment,
    input: &Input,
) -> Result<Settings> {
    let mut globals = run.line.globals.clone();
    let settings = connect::resolve_settings(&globals, environment, Purpose::Read, None)?;
    if settings.url.origin != Origin::Default {
        return Ok(settings);
    }
    globals.connection.url = Some(ask(
        run,
        input,
        "--url",
        "Address of Weaviate",
        &settings.url.value,
    )?);
    if matches!(
        settings.reached().key,
        KeyFrom::Nowhere | KeyFrom::Variable(_)
    ) {
        let file = ask(
            run,
            input,
            "--api-key-file",
            "Path of the file with the API key",
            "none",
        )?;
        if file != "none" && !Path::new(&file).exists() {
            // The answer may be the key itself.
            return Err(usage_error_nothing_changed("there is no such file")
                .with_hint("write the key into a file, and answer with its path"));
        }
        globals.connection.api_key_file = (file != "none").then(|| file.into());
    }
    connect::resolve_settings(&globals, environment, Purpose::Read, None)
}

fn ask(
    run: &CommandContext,
    input: &Input,
    flag: &str,
    question: &str,
    usual: &str,
) -> Result<String> {
    let missing = || {
        usage_error_nothing_changed(format!("{flag} is missing"))
            .with_hint("pass --url and --output, or answer at a terminal")
    };
    if run.line.output.no_input || !std::io::stdin().is_terminal() {
        return Err(missing());
    }
    run.screen.stderr().text(&format!("{question} [{usual}]: "));
    let answer = input.read_answer_line().ok_or_else(missing)?;
    Ok(match (answer.trim(), run.environment.get("HOME")) {
        ("", _) => usual.to_owned(),
        (path, Some(home)) if path.starts_with("~/") => path.replacen('~', home, 1),
        (answer, _) => answer.to_owned(),
    })
}

/// Makes a path absolute without resolving links: a mounted secret gets another target when it is renewed.
fn to_absolute_path_text(path: &Path) -> Result<String> {
    if storage::is_remote(path) {
        return Ok(path.display().to_string());
    }
    let absolute =
        std::path::absolute(path).doing(|| format!("cannot use `{}`", path.display()))?;
    Ok(absolute.display().to_string())
}

fn set_connection_settings(edit: &mut ProfileEdit, settings: &Settings) -> Result<()> {
    let is_new = |origin: &Origin| !matches!(origin, Origin::Profile(_) | Origin::Url);
    for (key, address) in [("url", &settings.url), ("grpc_url", &settings.grpc_url)] {
        if is_new(&address.origin) {
            edit.set(None, key, &address.value)?;
        }
    }
    let reached = settings.reached();
    let key_file = match &reached.key {
        KeyFrom::KeyFile(path) => Some(("api_key_file", "token_file", path)),
        KeyFrom::TokenFile(path) => Some(("token_file", "api_key_file", path)),
        _ => None,
    };
    if let Some((key, other, path)) = key_file {
        edit.remove(other);
        edit.remove("api_key_command");
        edit.set(None, key, to_absolute_path_text(path)?)?;
    }
    for (key, path) in [
        ("ca_cert", &settings.ca_cert),
        ("client_cert", &settings.client_cert),
        ("client_key", &settings.client_key),
    ] {
        if let Some(path) = path.as_ref().filter(|it| is_new(&it.origin)) {
            edit.set(None, key, to_absolute_path_text(&path.value)?)?;
        }
    }
    for header in &reached.headers {
        if let Some(file) = &header.file {
            edit.set(
                Some("headers"),
                &header.name,
                format!("@{}", file.display()),
            )?;
        }
    }
    Ok(())
}

fn set_encryption_keys(edit: &mut ProfileEdit, run: &CommandContext) -> Result<()> {
    let keys = run
        .line
        .command
        .encryption_key_settings()
        .unwrap_or_default();
    if let Some(path) = &keys.passphrase_file {
        edit.remove("encrypt_to");
        edit.set(None, "passphrase_file", to_absolute_path_text(path)?)?;
    }
    let recipient = |text: &String| match text.strip_prefix('@') {
        Some(path) => to_absolute_path_text(Path::new(path)).map(|path| format!("@{path}")),
        None => Ok(text.clone()),
    };
    let recipients = keys
        .encrypt_to
        .iter()
        .map(recipient)
        .collect::<Result<Array>>()?;
    let files = keys
        .decrypt_with
        .iter()
        .map(|it| to_absolute_path_text(it))
        .collect::<Result<Array>>()?;
    for (key, list) in [("encrypt_to", recipients), ("decrypt_with", files)] {
        if !list.is_empty() {
            edit.set(None, key, list)?;
        }
    }
    Ok(())
}

fn set_recommended_backup_settings(edit: &mut ProfileEdit) -> Result<()> {
    edit.set(BACKUP_TABLE_NAME, "format", "jsonl")?;
    for key in ["activate_tenants", "verify", "resume"] {
        edit.set(BACKUP_TABLE_NAME, key, true)?;
    }
    for (key, count) in [
        ("keep_last", 7_i64),
        ("keep_daily", 7),
        ("keep_weekly", 4),
        ("keep_monthly", 6),
    ] {
        edit.set(BACKUP_TABLE_NAME, key, count)?;
    }
    edit.set(BACKUP_TABLE_NAME, "max_age", "26h")?;
    edit.set(BACKUP_TABLE_NAME, "keep_jobs", "30d")
}

/// The connection with which a new profile is tried. Refuses a secret that later commands would lack, because the
/// profile cannot name it.
fn trial_connection(run: &CommandContext, settings: &Settings) -> Result<Connection> {
    for warning in &settings.warnings {
        run.screen.warn(warning);
    }
    let reached = settings.reached();
    if let Some(header) = reached.headers.iter().find(|it| it.file.is_none()) {
        let message = format!("the value of header `{}` is not stored", header.name);
        return Err(usage_error_nothing_changed(message).with_hint(format!(
            "write it into a file, and pass --header '{}=@FILE'",
            header.name
        )));
    }
    // A key in the environment is sent to the server of a profile only if the environment names that server, too.
    if let KeyFrom::Variable(key) = &reached.key
        && cron::address_variable(&run.environment).is_none()
    {
        return Err(
            usage_error_nothing_changed(format!("the key in `{key}` is not stored"))
                .with_hint("write it into a file, and pass --api-key-file"),
        );
    }
    settings.connect()
}

fn check_and_describe_encryption(run: &CommandContext) -> Result<String> {
    run.load_keyring_if_needed()?;
    let words = match run.encrypt_to()? {
        None => "archives are not encrypted; --encrypt-to changes that",
        Some(to) if to.keys.is_empty() => "archives are encrypted with the passphrase",
        Some(to) if keyring::decrypt_with_any_key(&encrypt_for(&to.keys, b"trial")?).is_some() => {
            "archives are encrypted, and the private key opens them"
        }
        Some(_) if run.line.given_flag_values("decrypt_with").is_none() => {
            "archives are encrypted; a restore needs --decrypt-with"
        }
        Some(_) => {
            let message = "the private key belongs to none of the recipients";
            return Err(usage_error_nothing_changed(message)
                .with_hint("pass its public key with --encrypt-to"));
        }
    };
    Ok(words.to_owned())
}
