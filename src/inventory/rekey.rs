//! `backups rekey`: lets further keys open encrypted archives.
//!
//! It adds one key file to each archive, with a checksum of its own. Nothing else is changed, so the keys that opened
//! an archive before still do.

use std::path::{Path, PathBuf};

use crate::archive::Archive;
use crate::archive::encryption::Recipients;
use crate::error::{Error, Kind, Result};
use crate::inventory::listing::Listing;
use crate::inventory::{Scope, open_existing_destination, record};
use crate::session::Session;

/// The path of an encrypted archive, and whether `backups rekey` has added a key file to it. An archive gets no key
/// file if it already has an intact one for the recipients.
pub(crate) type Rekeyed = (PathBuf, Result<bool>);

/// Adds a key file for `recipients` to the encrypted archives in the scope. A dry run only opens their keys.
pub(crate) fn rekey(
    session: &Session,
    from: &Path,
    scope: &Scope,
    recipients: &Recipients,
) -> Result<Vec<Rekeyed>> {
    let storage = open_existing_destination(from, &session.context().policy)?;
    let mut listing = Listing::read(&storage)?;
    listing.warn_of_unusable_archives(session);
    listing.check_has_archives(&*storage)?;
    listing.retain_archives_in_scope(scope)?;

    let add = |file: &str| {
        session.stop.check()?;
        let gone = || Error::new(Kind::NotFound, "the archive was deleted meanwhile");
        let archive = Archive::find_ours(&storage, file)?.ok_or_else(gone)?;
        let envelope = archive.locked_archive().ok_or_else(gone)?;
        let name = recipients.key_file_name();
        if envelope.outline.key_files.contains(&name) {
            match envelope.verify_added_key_file(&name) {
                Err(error) if error.kind() == Kind::Difference => {}
                checked => return checked.map(|()| false),
            }
        }

        let key = envelope.unlock_private_key()?.ok_or_else(gone)?;
        if !session.is_dry_run {
            let storage = record::storage_with_archive_permissions(&archive)?;
            envelope.add_key_file(&*storage, &name, &key.wrapped_for(recipients)?)?;
            super::description::save_summary_file(
                &Archive::find_ours(&storage, file)?.ok_or_else(gone)?,
            )?;
        }
        Ok(true)
    };

    let mut rekeyed = Vec::new();
    for archived in &listing.archives {
        let file = &archived.entry.file;
        let outline = listing.outline_of_archive(archived);
        if let Some(encryption) = outline.features.encryption {
            let has_key = encryption.recipients == *recipients;
            rekeyed.push((
                storage.path(file),
                if has_key { Ok(false) } else { add(file) },
            ));
        }
    }

    if rekeyed.is_empty() {
        let message = format!("no archive in `{}` is encrypted", from.display());
        return Err(Error::new(Kind::NotFound, message).with_hint(
            "make a new backup with --encrypt-to; an archive cannot be encrypted afterwards",
        ));
    }
    Ok(rekeyed)
}
