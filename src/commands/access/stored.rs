//! Stores roles, users and assignments as one file of a run at a destination. Only this module reads and writes its
//! bytes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::archive::encryption::{Recipients, keyring};
use crate::catalog::{AccessSummary, RunFiles, RunRecord};
use crate::commands::request::EncryptTo;
use crate::error::{Error, Kind, Result};
use crate::inventory::runs::Runs;
use crate::model::AccessRules;
use crate::recorded::is_resumable_exit_code;
use crate::session::Session;
use crate::storage::Storage;
use crate::storage::small_file::to_bytes;
use crate::weaviate::Capability;

const FILE: &str = "access.json";
const ENCRYPTED: &str = "access.json.age";
const VERSION: u32 = 1;
/// The version of a file in which a user has an expiry. Earlier releases refuse it; they would ignore the expiry.
const VERSION_WITH_EXPIRY: u32 = 2;

#[derive(Serialize, Deserialize)]
struct AccessDocument<T> {
    version: u32,
    /// Whether the server kept `.*`. It is stored only if a pattern is ambiguous, and never by releases up to 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keeps_dot_star: Option<bool>,
    access: T,
}

/// Writes the file with the roles and users of `run`. Readers ignore the file until the record of the run is saved.
pub(in crate::commands) fn write_rules_of_run(
    run: &mut RunRecord,
    storage: &Arc<dyn Storage>,
    rules: &AccessRules,
    encrypt_to: Option<&EncryptTo>,
) -> Result<()> {
    run.access = Some(AccessSummary::of(rules));
    let document = AccessDocument {
        version: if rules.has_expiry() {
            VERSION_WITH_EXPIRY
        } else {
            VERSION
        },
        keeps_dot_star: rules
            .has_ambiguous_pattern()
            .then_some(rules.dialect.keeps_dot_star),
        access: rules,
    };
    let Some(EncryptTo { keys, .. }) = encrypt_to else {
        return run.write_attachment(&**storage, FILE, &to_bytes(&document)?);
    };
    let mut recipients = Recipients::for_keyring_passphrase();
    if !keys.is_empty() {
        // The keys of the run's archives are added, so that whoever opens one of them opens this file, too, also after
        // a rekey.
        let mut keys = keys.clone();
        for saved in run.collections.iter().filter_map(|it| it.archive.as_ref()) {
            let archive = Archive::find_ours(storage, &saved.file)?;
            keys.extend(archive.and_then(|it| Some(it.feature_summary().features.encryption?.key)));
        }
        recipients = Recipients::of_keys(&keys)?;
    }
    run.write_attachment(
        &**storage,
        ENCRYPTED,
        &recipients.encrypt(&to_bytes(&document)?)?,
    )
}

/// Reads the roles and users that belong to the newest of the `archives`: those of its run, or else of the last run
/// before it that has any.
pub(super) fn read_newest_archive_rules(
    session: &Session,
    archives: &[Archive],
) -> Result<AccessRules> {
    let newest = newest_archive(archives)?;
    let (storage, _) = newest.place();
    let Some(run) = find_run_with_rules(session, archives)? else {
        let path = newest.path();
        let message = format!(
            "no roles and users were backed up with `{}`",
            path.display()
        );
        return Err(Error::new(Kind::NotFound, message)
            .with_kept("nothing was changed")
            .with_hint("leave --with-access out; only a backup with that flag stores them"));
    };
    let rules = read_rules_of_run(&run, storage)?;
    if !archives
        .iter()
        .any(|it| run.has_archive_with_seal(it.hash()))
    {
        session.warn(&format!(
            "roles and users are those of the earlier run {}, from {}",
            run.id,
            run.started.strftime("%Y-%m-%d %H:%M")
        ));
    }
    Ok(rules)
}

/// The newest of the `archives`, which decides whose roles and users are used.
pub(super) fn newest_archive(archives: &[Archive]) -> Result<&Archive> {
    let newest = archives.iter().max_by_key(|it| it.header().started);
    newest.ok_or_else(|| Error::new(Kind::Usage, "no archive was named"))
}

/// The run whose roles and users [`read_newest_archive_rules`] takes for these archives, if there is one.
pub(super) fn find_run_with_rules(
    session: &Session,
    archives: &[Archive],
) -> Result<Option<RunRecord>> {
    let newest = newest_archive(archives)?;
    let header = newest.header();
    let (storage, _) = newest.place();
    if !RunFiles::list_all(&**storage)?
        .iter()
        .any(RunFiles::may_have_attachments)
    {
        return Ok(None);
    }
    let Runs(mut runs) = Runs::read(session, &**storage, Some(&header.options.cluster))?;
    let is_own = |run: &RunRecord| {
        archives
            .iter()
            .any(|archive| run.has_archive_with_seal(archive.hash()))
    };
    // The archives' own run is looked up by their seals, because an archive has its start in whole seconds and so may
    // seem older than that run.
    let last_own = runs.iter().rposition(is_own);
    let before = runs
        .iter()
        .take_while(|run| run.started <= header.started)
        .count();
    runs.truncate(before.max(last_own.map_or(0, |at| at + 1)));
    Ok(runs.into_iter().rfind(RunRecord::has_attachments))
}

/// The summary of a run's roles and users. `None` if the run is of an earlier release, and their file is damaged or
/// needs a missing key.
pub(in crate::commands) fn access_summary_of_run(
    run: &RunRecord,
    storage: &dyn Storage,
) -> Option<AccessSummary> {
    let of_file = || Some(AccessSummary::of(&read_document(run, storage).ok()?.access));
    match &run.access {
        Some(summary) if summary.may_count_built_in_role() => {
            of_file().or_else(|| Some(summary.without_built_in_role()))
        }
        Some(summary) => Some(summary.clone()),
        None => of_file(),
    }
}

/// Reads the roles and users that `run` has stored, and decrypts them if necessary.
pub(super) fn read_rules_of_run(
    run: &RunRecord,
    storage: &Arc<dyn Storage>,
) -> Result<AccessRules> {
    let document = read_document(run, &**storage)?;
    let mut rules = document.access;
    rules.dialect.keeps_dot_star = match document.keeps_dot_star {
        Some(stored) => stored,
        None => rules.has_ambiguous_pattern() && has_server_kept_dot_star(run, storage)?,
    };
    Ok(rules)
}

/// True if the archives of `run` are from a server that keeps `.*`. Without archives the answer is no, which gives each
/// pattern its narrower meaning.
fn has_server_kept_dot_star(run: &RunRecord, storage: &Arc<dyn Storage>) -> Result<bool> {
    for saved in run.archives() {
        match Archive::find_ours(storage, &saved.file) {
            Ok(Some(archive)) => {
                let version = archive.header().weaviate_version.as_str();
                return Ok(Capability::RegexDotStar.is_in(version));
            }
            Err(error) if is_resumable_exit_code(error.kind().exit_code()) => return Err(error),
            // The archive is deleted or damaged.
            Ok(None) | Err(_) => {}
        }
    }
    Ok(false)
}

fn read_document(run: &RunRecord, storage: &dyn Storage) -> Result<AccessDocument<AccessRules>> {
    let locked = || {
        keyring::no_matching_key_error()
            .within(format_args!("the roles and users of run {}", run.id))
    };
    let bytes = match run.read_attachment(storage, ENCRYPTED)? {
        Some(stored) => Some(keyring::decrypt_with_any_key(&stored).ok_or_else(locked)?),
        None => run.read_attachment(storage, FILE)?,
    };
    let mut document = parse_access_file(&bytes.unwrap_or_default(), &run.id)?;
    document.access.remove_built_in_role();
    Ok(document)
}

fn parse_access_file(bytes: &[u8], run: &str) -> Result<AccessDocument<AccessRules>> {
    let found = serde_json::from_slice::<AccessDocument<AccessRules>>(bytes).ok();
    let found = found.filter(|it| [VERSION, VERSION_WITH_EXPIRY].contains(&it.version));
    found.ok_or_else(|| {
        let message = format!("the roles and users of run {run} have an unknown format");
        Error::new(Kind::Incompatible, message).with_hint("use a later release of elysiactl")
    })
}
