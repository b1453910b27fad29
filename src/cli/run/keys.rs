//! The keys of a command, from its flags or its profile; `key new` and `backups rekey`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use secrecy::ExposeSecret as _;
use serde_json::json;

use super::{Done, Run};
use crate::api::Outcomes;
use crate::archive::encryption::{PrivateKey, Recipients, keyring};
use crate::cli::args::Command;
use crate::cli::args::added_commands::AddedCommand;
use crate::cli::args::backups::destination;
use crate::cli::args::collections::ColCommand;
use crate::cli::args::keys::RekeyArgs;
use crate::cli::args::tools::JobsCommand;
use crate::cli::args::values::expand_some;
use crate::cli::config::{self, KeySettings};
use crate::commands::request::EncryptTo;
use crate::commands::{self, Outcome, Scope, apart};
use crate::count::counted;
use crate::disk;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::event::{Event, Reporter as _};

impl Run {
    fn profile_keys(&self) -> Result<KeySettings> {
        Ok(match &self.invocation.cli.command {
            // A job continues with the profile of its first run.
            Command::Jobs(_) if self.resumed.profile.is_none() => KeySettings::default(),
            Command::Jobs(_) => config::keys(self.resumed.profile.as_deref(), &self.environment)?,
            _ => {
                let name = self.invocation.cli.connection.profile.as_deref();
                config::keys(name, &self.environment)?
            }
        })
    }

    fn key_settings(&self) -> Result<KeySettings> {
        Ok(self.over(self.profile_keys()?))
    }

    /// A flag replaces the profile's setting. A typed passphrase replaces its recipients, too.
    fn over(&self, profile: KeySettings) -> KeySettings {
        let paths = |id| {
            Some(Vec::from_iter(
                self.line.given(id)?.into_iter().map(PathBuf::from),
            ))
        };
        let path = |id| paths(id).and_then(|mut all| all.pop());
        let text = |it: std::ffi::OsString| it.to_string_lossy().into_owned();
        let typed = self.line.given("encrypt_to");
        KeySettings {
            encrypt_to: match typed {
                Some(typed) => typed.into_iter().map(text).collect(),
                None if path("passphrase_file").is_some() => Vec::new(),
                None => profile.encrypt_to,
            },
            passphrase_file: path("passphrase_file").or(profile.passphrase_file),
            decrypt_with: paths("decrypt_with").unwrap_or(profile.decrypt_with),
            index_key: path("index_key").or(profile.index_key),
        }
    }

    /// Fills the keyring, if the command may open archives.
    pub(super) fn load_keys(&self) -> Result<()> {
        match &self.invocation.cli.command {
            _ if matches!(self.line.added_command, Some(AddedCommand::Check(_))) => Ok(()),
            Command::Col(ColCommand::Ls(_) | ColCommand::Show(_)) => Ok(()),
            Command::Col(ColCommand::Rm(_) | ColCommand::Copy(_)) => Ok(()),
            Command::Col(_) | Command::Jobs(JobsCommand::Resume(_)) => {
                // A mistake in the profile is reported by a command that connects.
                load(&self.over(self.profile_keys().unwrap_or_default()))
            }
            _ => Ok(()),
        }
    }

    /// Who can decrypt new archives; `None` if no key is configured.
    pub(super) fn encrypt_to(&self) -> Result<Option<EncryptTo>> {
        let settings = self.key_settings()?;
        let keys = expand_some(&settings.encrypt_to, "recipients")?;
        let is_typed = |id| self.line.given(id).is_some();
        if is_typed("encrypt_to") && is_typed("passphrase_file") {
            let message =
                "an archive is encrypted either with --encrypt-to or with --passphrase-file";
            return Err(Error::new(Kind::Usage, message).with_hint(
                "pass one of them; `elysiactl backups rekey` adds the other one later",
            ));
        }
        if keys.is_empty() && settings.passphrase_file.is_none() {
            let message = "--index-key is for encrypted archives";
            return match is_typed("index_key") {
                true => Err(Error::new(Kind::Usage, message).with_hint("pass --encrypt-to, too")),
                false => Ok(None),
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

fn load(settings: &KeySettings) -> Result<()> {
    let mut files = settings.decrypt_with.iter();
    files.try_for_each(|path| keyring::add_keys(path))?;
    if let Some(path) = &settings.passphrase_file {
        keyring::add_passphrase(path)?;
    }
    let index_key = settings.index_key.as_deref().map(keyring::add_index_key);
    index_key.transpose().map(drop)
}

pub(super) fn new_key(run: &Run, path: &Path) -> Result<Done> {
    let key = PrivateKey::new();
    let mut file = disk::new_file(path).map_err(|cause| match cause.kind() {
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
    file.write_all(key.file().expose_secret().as_bytes())
        .and_then(|()| file.sync_all())
        .and_then(|()| disk::sync_folder(&folder?))
        .doing(|| format!("cannot write `{}`", path.display()))?;
    run.screen.event(&Event::Note(&format!(
        "the private key is in `{}`; keep a copy away from the server and its backups, because nothing else opens the archives",
        path.display()
    )));
    let members = json!({"public_key": key.public(), "file": path.display().to_string()});
    run.screen.data_of("key", || key.public(), members)?;
    Ok(Done::default())
}

pub(super) async fn rekey(run: &Run, args: &RekeyArgs) -> Result<Done> {
    let settings = run.key_settings()?;
    load(&settings)?;
    let keys = expand_some(&settings.encrypt_to, "recipients")?;
    let recipients = match settings.passphrase_file {
        _ if !keys.is_empty() => Recipients::of_keys(&keys)?,
        Some(_) if !settings.decrypt_with.is_empty() => Recipients::of_new_passphrase(),
        _ => {
            return Err(Error::new(Kind::Usage, "the new recipients are missing").with_hint(
                "pass --encrypt-to RECIPIENT, or the old key with --decrypt-with and the new passphrase with --passphrase-file",
            ));
        }
    };
    let mut session = run.looking_session()?;
    session.is_dry_run = args.dry_run;
    let from = destination(&args.scope.from)?;
    let scope = Scope {
        collections: args.scope.collections.clone(),
        cluster: args.scope.cluster_label.clone(),
    };
    let rekeyed = apart(move || commands::rekey(&session, (&from, &scope), &recipients)).await?;
    let (mut all, mut added, mut before) = (Outcomes::default(), 0, 0);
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
                all.add(&*run.screen, &path, failed);
            }
        }
    }
    let verb = if args.dry_run { "would get" } else { "got" };
    let note = format!(
        "{} {verb} a key file; {before} had one",
        counted(added, "archive")
    );
    run.screen.event(&Event::Note(&note));
    Ok(all.into())
}
