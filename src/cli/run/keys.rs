//! The keys of a command, from its flags or its profile; `key new` and `backups rekey`.

use std::io::Write as _;
use std::path::Path;

use secrecy::ExposeSecret as _;
use serde_json::json;

use super::{CommandContext, CommandOutcome};
use crate::api::Outcomes;
use crate::archive::encryption::{PrivateKey, Recipients, keyring};
use crate::cli::config::find_named_or_default_profile;
use crate::cli::flags::backups::{RekeyArgs, destination};
use crate::cli::flags::keys::EncryptionKeySettings;
use crate::cli::flags::values::expand_some;
use crate::cli::flags::{Command, CommandLine, Environment};
use crate::commands::request::EncryptTo;
use crate::count::counted;
use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::inventory::{self, Scope};
use crate::session::{Outcome, run_on_blocking_thread};

/// Completes the typed encryption settings with those of the profile. A flag replaces the profile's setting. A typed
/// passphrase replaces its recipients, too.
fn with_profile_defaults(
    mut typed: EncryptionKeySettings,
    profile: EncryptionKeySettings,
) -> EncryptionKeySettings {
    if typed.encrypt_to.is_empty() && typed.passphrase_file.is_none() {
        typed.encrypt_to = profile.encrypt_to;
    }
    if typed.decrypt_with.is_empty() {
        typed.decrypt_with = profile.decrypt_with;
    }
    typed.passphrase_file = typed.passphrase_file.or(profile.passphrase_file);
    typed.index_key = typed.index_key.or(profile.index_key);
    typed
}

/// The encryption settings of the command `line`, completed from its profile.
pub(super) fn key_settings_with_profile(
    line: &CommandLine,
    environment: &Environment,
) -> Result<EncryptionKeySettings> {
    let name = line.globals.connection.profile.as_deref();
    let profile = find_named_or_default_profile(name, environment)?.unwrap_or_default();
    let typed = line.command.encryption_key_settings().unwrap_or_default();
    Ok(with_profile_defaults(typed, profile.keys))
}

/// Offers the secrets of the command `line` and of its profile to its checkpoint, if it reads that before it fills the
/// keyring. All errors are left to the command.
pub(super) fn offer_secrets_to_checkpoint(line: &CommandLine, environment: &Environment) {
    if !matches!(line.command, Command::Jobs(_)) && !line.command.lacks_job_id() {
        return;
    }
    let name = line.globals.connection.profile.as_deref();
    let profile = find_named_or_default_profile(name, environment);
    let mut of_profile = profile.ok().flatten().unwrap_or_default().keys;
    if matches!(line.command, Command::Jobs(_)) {
        // Such a command may need no key, and a pipe may have no writer.
        of_profile.decrypt_with.retain(|it| it.is_file());
        of_profile.passphrase_file.take_if(|it| !it.is_file());
    }
    let typed = line.command.encryption_key_settings().unwrap_or_default();
    let settings = with_profile_defaults(typed, of_profile);
    let files = settings.decrypt_with.into_iter();
    keyring::offer_for_checkpoint(files.chain(settings.passphrase_file));
}

impl CommandContext {
    fn key_settings(&self) -> Result<EncryptionKeySettings> {
        let typed = self
            .line
            .command
            .encryption_key_settings()
            .unwrap_or_default();
        Ok(with_profile_defaults(typed, self.profile()?.keys))
    }

    /// Fills the keyring, if the command may open archives.
    pub(super) fn load_keyring_if_needed(&self) -> Result<()> {
        let Some(typed) = self.line.command.encryption_key_settings() else {
            return Ok(());
        };
        // A mistake in the profile is reported by a command that connects.
        let settings = with_profile_defaults(typed, self.profile().unwrap_or_default().keys);
        if self.line.command.is_key_optional() {
            return self.load_optional_keys(&settings);
        }
        load_into_keyring(&settings)?;
        self.place
            .set_checkpoint_key(&self.line, settings.index_key.as_deref())
    }

    /// Fills the keyring of a command that also works without a key. Only a typed file must be usable, because a profile
    /// or a variable may be shared with the machine that has the key.
    fn load_optional_keys(&self, settings: &EncryptionKeySettings) -> Result<()> {
        let load = |flag: &str, path: &Path, add: fn(&Path) -> Result<()>| {
            let is_given = self
                .line
                .given_flag_values(&flag.replace('-', "_"))
                .is_some();
            if is_given && !self.line.globals.variables.contains_key(flag) {
                return add(path);
            }
            // A pipe may have no writer.
            if path.is_file()
                && let Err(error) = add(path)
            {
                self.screen.note(&format!("a key is not used: {error}"));
            }
            Ok(())
        };
        for path in &settings.decrypt_with {
            load("decrypt-with", path, keyring::add_keys_or_passphrase)?;
        }
        let mut passphrases = settings.passphrase_file.iter();
        passphrases.try_for_each(|path| load("passphrase-file", path, keyring::add_passphrase))
    }

    /// Who can decrypt new archives; `None` if no key is configured.
    pub(super) fn encrypt_to(&self) -> Result<Option<EncryptTo>> {
        let settings = self.key_settings()?;
        let keys = expand_some(&settings.encrypt_to, "recipients")?;
        let typed = self
            .line
            .command
            .encryption_key_settings()
            .unwrap_or_default();
        if !typed.encrypt_to.is_empty() && typed.passphrase_file.is_some() {
            let message =
                "an archive is encrypted either with --encrypt-to or with --passphrase-file";
            return Err(Error::new(Kind::Usage, message).with_hint(
                "pass one of them; `elysiactl backups rekey` adds the other one later",
            ));
        }
        if keys.is_empty() && settings.passphrase_file.is_none() {
            let message = "--index-key is for encrypted archives";
            return if typed.index_key.is_some() && self.place.0.is_none() {
                Err(Error::new(Kind::Usage, message).with_hint("pass --encrypt-to, too"))
            } else {
                Ok(None)
            };
        }
        let keys = Recipients::of_keys(&keys)?.names().to_vec();
        let index_key = settings.index_key.as_deref().map(keyring::add_index_key);
        let index_key = index_key.transpose()?;
        if index_key.as_ref().is_some_and(|key| keys.contains(key)) {
            let message = "the index key is one of the recipients, so it would open the objects";
            return Err(Error::new(Kind::Usage, message)
                .with_hint("make a second key with `elysiactl key new FILE`"));
        }
        Ok(Some(EncryptTo { keys, index_key }))
    }
}

fn load_into_keyring(settings: &EncryptionKeySettings) -> Result<()> {
    let mut files = settings.decrypt_with.iter();
    files.try_for_each(|path| keyring::add_keys_or_passphrase(path))?;
    if let Some(path) = &settings.passphrase_file {
        keyring::add_passphrase(path)?;
    }
    let index_key = settings.index_key.as_deref().map(keyring::add_index_key);
    index_key.transpose().map(drop)
}

pub(super) fn generate_key_file(run: &CommandContext, path: &Path) -> Result<CommandOutcome> {
    let key = PrivateKey::new();
    let mut file = disk::new_secret(path).map_err(|cause| match cause.kind() {
        std::io::ErrorKind::AlreadyExists => Error::new(
            Kind::Usage,
            format!("`{}` exists and is not replaced", path.display()),
        )
        .with_hint("choose another name; archives for the old key need that file"),
        _ => {
            Error::new(Kind::Usage, format!("cannot create `{}`", path.display())).with_cause(cause)
        }
    })?;
    let folder = std::path::absolute(path).map(|it| it.with_file_name(""));
    file.write_all(key.to_key_file_text().expose_secret().as_bytes())
        .and_then(|()| file.sync_with_metadata())
        .and_then(|()| disk::sync_folder(&folder?))
        .doing(|| format!("cannot write `{}`", path.display()))?;
    run.screen.note(&format!(
        "the private key is in `{}`; keep a copy away from the server and its backups, because nothing else opens the archives",
        path.display()
    ));
    let members = json!({"public_key": key.public(), "file": path.display().to_string()});
    run.screen.data_of("key", || key.public(), members)?;
    Ok(CommandOutcome::default())
}

pub(super) async fn rekey(run: &CommandContext, args: &RekeyArgs) -> Result<CommandOutcome> {
    let settings = run.key_settings()?;
    let keys = expand_some(&settings.encrypt_to, "recipients")?;
    let recipients = match &settings.passphrase_file {
        _ if !keys.is_empty() => Recipients::of_keys(&keys)?,
        Some(_) if !settings.decrypt_with.is_empty() => Recipients::for_keyring_passphrase(),
        _ => {
            return Err(Error::new(Kind::Usage, "the new recipients are missing").with_hint(
                "pass --encrypt-to RECIPIENT, or the old key with --decrypt-with and the new passphrase with --passphrase-file",
            ));
        }
    };
    let outdated = find_outdated_profile_recipient(&run.profile()?.keys, &settings, &recipients);

    let session = run.read_only_session()?;
    let from = destination(&args.scope.from)?;
    let scope = Scope {
        collections: args.scope.collections.clone(),
        cluster: args.scope.cluster_label.clone(),
    };
    let rekeyed =
        run_on_blocking_thread(move || inventory::rekey(&session, &from, &scope, &recipients))
            .await?;

    let mut all = Outcomes::default();
    let mut added = 0;
    let mut before = 0;
    for (path, outcome) in rekeyed {
        let path = path.display().to_string();
        match outcome {
            Ok(true) => {
                added += 1;
                let members = json!({"archive": path});
                run.screen
                    .data_of("rekeyed_backup", || path.clone(), members)?;
            }
            Ok(false) => before += 1,
            Err(error) => {
                let failed: Result<Outcome> = Err(error.within(format_args!("`{path}`")));
                all.add_job_result(&*run.screen, &path, failed);
            }
        }
    }

    let verb = if args.dry_run { "would get" } else { "got" };
    let note = format!(
        "{} {verb} a key file; {before} had one",
        counted(added, "archive")
    );
    run.screen.note(&note);
    if let Some((key, setting)) = outdated {
        let warning = format!(
            "new backups are still encrypted for {key}; to replace it, change `{setting}` in the profile"
        );
        run.screen.warn(&warning);
    }
    Ok(all.into())
}

/// Finds a key or passphrase that the profile still encrypts for, although it is not among the `new` recipients of a
/// rekey. Returns its description and the name of its setting. Recipients that cannot be read are left to the next
/// backup to report.
fn find_outdated_profile_recipient(
    profile: &EncryptionKeySettings,
    used: &EncryptionKeySettings,
    new: &Recipients,
) -> Option<(String, &'static str)> {
    if profile.encrypt_to.is_empty() {
        let file = profile.passphrase_file.as_ref()?;
        let absolute = |path: &Path| path.canonicalize().ok();
        let is_new = new.is_passphrase()
            && used.passphrase_file.as_deref().and_then(absolute) == absolute(file);
        return (!is_new).then(|| {
            (
                format!("the passphrase in `{}`", file.display()),
                "passphrase_file",
            )
        });
    }
    let old = Recipients::of_keys(&expand_some(&profile.encrypt_to, "recipients").ok()?).ok()?;
    let key = old.names().iter().find(|it| !new.names().contains(it))?;
    Some((format!("`{key}`"), "encrypt_to"))
}
