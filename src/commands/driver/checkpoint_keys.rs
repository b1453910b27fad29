//! Keeps a checkpoint from showing the schemas, tenants and ids that encrypted archives hide.
//!
//! `--index-key` encrypts every job. Without it, a restore and a clear encrypt theirs for the key or passphrase that
//! opens their archive. A backup may have only a public key, and could not read such a job again. So a new one is not
//! stored at the checkpoint, and is refused if it cannot do without. A job that has begun keeps its checkpoint.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Driver;
use super::log_names::whole_job_log_name;
use crate::archive::encryption::wrapped_key::WrappedKey;
use crate::archive::encryption::{PrivateKey, Recipients, encrypt_for, keyring};
use crate::commands::request::{BackupOptions, EncryptTo, RestoreOptions, Work};
use crate::error::{Error, Kind, Remedy, Result};
use crate::journal::Checkpoint;
use crate::journal::checkpoint::{Cipher, KeyName, Keys};
use crate::live::lookup;
use crate::recorded::{JobList, unfinished};
use crate::session::Unfinished;

/// Encrypts and decrypts the files of a checkpoint with age.
struct AgeCipher;

impl Cipher for AgeCipher {
    fn encrypt(&self, key: &KeyName, plain: &[u8]) -> Result<Vec<u8>> {
        let public = key.public.split(' ').next().unwrap_or_default();
        encrypt_for(&[public.to_owned()], plain)
    }

    fn decrypt(&self, name: &KeyName, stored: &[u8], may_wait: bool) -> Result<Vec<u8>> {
        let key = match name.public.split_once(' ') {
            Some((public, wrapped)) => open_wrapped_key(public, wrapped, &name.file, may_wait)?,
            None => find_index_key(name)?,
        };
        let mut plain = Vec::new();
        let decrypted = key.decrypt(stored, &mut plain);
        decrypted.map_err(|error| error.with_kind(Kind::JournalDamaged))?;
        Ok(plain)
    }
}

/// The index key with this name, from the keyring or from the file that the name has.
fn find_index_key(KeyName { public, file }: &KeyName) -> Result<PrivateKey> {
    let key = keyring::find_by_public_key(public).or_else(|| {
        let file = Some(Path::new(file)).filter(|it| it.is_file())?;
        keyring::add_index_key(file).ok()?;
        keyring::find_by_public_key(public)
    });
    let hint = || format!("pass --index-key FILE, with the private key of {public}");
    key.ok_or_else(|| missing_key_error(file).with_hint(hint()))
}

/// The private half of a key that [`name_of_wrapped_key`] has named.
fn open_wrapped_key(public: &str, wrapped: &str, file: &str, may_wait: bool) -> Result<PrivateKey> {
    let key = WrappedKey {
        public: public.to_owned(),
        wrapped: STANDARD.decode(wrapped).unwrap_or_default(),
        file: file.into(),
    };
    key.open(may_wait).ok_or_else(|| {
        missing_key_error(file).with_remedy(
            Remedy::PassArchiveKey,
            "put the key or passphrase of the job's archive there, or resume or cancel the job \
             with --decrypt-with FILE",
        )
    })
}

fn missing_key_error(file: &str) -> Error {
    let message = format!("it is encrypted, and its key is not in `{file}`");
    Error::new(Kind::Unauthorised, message)
}

fn name_of_wrapped_key(key: &WrappedKey) -> KeyName {
    KeyName {
        public: format!("{} {}", key.public, STANDARD.encode(&key.wrapped)),
        file: recorded_path(&key.file),
    }
}

/// The absolute path of a key's file. Links are not followed: the target of a mounted secret has another path in each pod.
fn recorded_path(file: &Path) -> String {
    let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    file.display().to_string()
}

/// Lets the checkpoint decrypt encrypted jobs, and makes it encrypt all that it writes with the `--index-key` in
/// `file`, if there is one. `starts_jobs` is true for a process that starts jobs, which can do without the finished
/// jobs of a key that was replaced.
pub(crate) fn set_checkpoint_encryption_key(
    checkpoint: &Checkpoint,
    file: Option<&Path>,
    starts_jobs: bool,
) -> Result<()> {
    let name = |file: &Path| -> Result<KeyName> {
        Ok(KeyName {
            public: keyring::add_index_key(file)?,
            file: recorded_path(file),
        })
    };
    checkpoint.set_encryption_keys(Keys {
        cipher: &AgeCipher,
        own: file.map(name).transpose()?,
        starts_jobs,
    });
    Ok(())
}

/// If the driver's request reads or writes encrypted archives, makes sure that `checkpoint` stores no new job of it in
/// plain form. Fails if the job could not run then.
pub(super) fn hide_job_of_encrypted_archives(
    driver: &Driver<'_>,
    checkpoint: &Checkpoint,
) -> Result<()> {
    if checkpoint.has_own_encryption_key() {
        return Ok(());
    }
    let key = match &driver.request.work {
        Work::Backup(all) if all.iter().any(|it| it.encrypt_to.is_some()) => {
            return keep_new_backups_out(driver, checkpoint, all);
        }
        Work::Restore(all) => match all.iter().find_map(recipients_of_archive) {
            Some(recipients) => WrappedKey::for_opened_archive(&recipients)?,
            None => key_of_safety_archive(driver, all.iter().flat_map(|it| &it.encrypt_to).next())?,
        },
        Work::Clear(all) => {
            key_of_safety_archive(driver, all.iter().flat_map(|it| &it.encrypt_to).next())?
        }
        _ => None,
    };
    if let Some(key) = key {
        checkpoint.encrypt_plain_logs_with(name_of_wrapped_key(&key));
    }
    Ok(())
}

/// The recipients of the archive that a restore has opened; `None` if it is not encrypted.
fn recipients_of_archive(options: &RestoreOptions) -> Option<Recipients> {
    let features = options.opened.as_ref()?.feature_summary().features;
    Some(features.encryption?.recipients)
}

/// The key for the checkpoint of a job that encrypts a backup for `encrypt_to` before it deletes. Refuses a typed
/// command that has no secret for that backup.
fn key_of_safety_archive(
    driver: &Driver<'_>,
    encrypt_to: Option<&EncryptTo>,
) -> Result<Option<WrappedKey>> {
    let recipients = match encrypt_to {
        None => return Ok(None),
        Some(to) if to.keys.is_empty() => Recipients::for_keyring_passphrase(),
        Some(to) => Recipients::of_keys(&to.keys)?,
    };
    let key = WrappedKey::for_recipients(&recipients)?;
    if key.is_none() && !driver.is_resumed_by_id {
        return Err(
            plain_checkpoint_error("no key that was passed opens the archive")
                .with_hint("pass the private key of a recipient with --decrypt-with"),
        );
    }
    Ok(key)
}

/// Keeps the new jobs of the encrypted `backups` out of the checkpoint. Refuses new jobs that need it: the tasks of a
/// partitioned job meet there, and only it could end a block of writes after the machine is lost.
fn keep_new_backups_out(
    driver: &Driver<'_>,
    checkpoint: &Checkpoint,
    backups: &[BackupOptions],
) -> Result<()> {
    let jobs = &driver.session.state;
    let blocking = backups.iter().find(|it| it.block_writes.is_some());
    let (flag, has_job) = if let Some(partition) = &driver.request.partition {
        checkpoint.fetch_log(&whole_job_log_name(&partition.run_id))?;
        let has_job = JobList::all(jobs)?.shown(false).next().is_some();
        ("--partition", has_job)
    } else if let Some(backup) = blocking {
        let destination = lookup::absolute_path(&backup.destination)?;
        let has_job = !unfinished::backups_into(jobs, &destination)?.is_empty();
        ("--block-writes", has_job)
    } else {
        checkpoint.keep_new_jobs_out_of_plain_logs();
        if !driver.is_resumed_by_id {
            driver.session.emit_note(
                "without --index-key, new jobs of this backup are not stored at the checkpoint, \
                 and start over after an interruption",
            );
        }
        return Ok(());
    };

    if (has_job || driver.is_resumed_by_id) && driver.unfinished != Unfinished::Restart {
        return Ok(());
    }
    Err(plain_checkpoint_error(&format!("{flag} needs it"))
        .with_hint("pass --index-key FILE, with a second key from `elysiactl key new FILE`"))
}

fn plain_checkpoint_error(reason: &str) -> Error {
    let message = format!(
        "the checkpoint would show the schemas, tenants and ids that the archive hides, and {reason}"
    );
    Error::new(Kind::Usage, message).with_kept("nothing was changed")
}
