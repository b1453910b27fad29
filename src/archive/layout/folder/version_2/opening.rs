//! How an archive of version 2.0 begins, and what it shows without a key.

use serde::{Deserialize, Serialize};

use super::SCHEMA_FILE;
use crate::archive::assurance::ReplicaReadGuarantee;
use crate::archive::encryption::{ENCRYPTED_EXTENSION, keyring};
use crate::archive::features::Features;
use crate::archive::header::{Header, Options};
use crate::archive::tenants::tenants_hash;
use crate::archive::trailer::{Frame, Integrity, TenantState, Trailer};
use crate::error::Result;
use crate::format::Codec;
use crate::model::Definition;
use crate::storage::small_file::to_bytes;

/// The files that are written at the start of an archive of version 2.0. Keys and encrypted bytes are random, so a job
/// keeps these files for its later runs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OpeningFiles {
    metadata: String,
    definition: String,
    pub features: Features,
    /// The files besides `metadata.json`, with their paths.
    pub(super) files: Vec<(String, Vec<u8>)>,
    /// For a base: the server's time before the first object is read, in Unix milliseconds.
    pub read_after: i64,
}

impl OpeningFiles {
    /// Prepares the first files of a new archive; writes nothing. `key_files` belong to the encryption of the features,
    /// if they have one.
    pub fn new(
        header: &Header,
        (format, codec): (&str, Codec),
        features: Features,
        key_files: Vec<(String, Vec<u8>)>,
    ) -> Result<Self> {
        let header = header.for_new_archive(format, codec);
        let definition = header.definition.text().to_owned();
        let schema = match &features.encryption {
            None => (SCHEMA_FILE.to_owned(), definition.clone().into_bytes()),
            Some(encryption) => (
                format!("{SCHEMA_FILE}{ENCRYPTED_EXTENSION}"),
                encryption.encrypt(definition.as_bytes())?,
            ),
        };
        let files = key_files.into_iter().chain([schema]).collect();
        Ok(OpeningFiles {
            metadata: header.metadata(false),
            definition,
            features,
            files,
            read_after: 0,
        })
    }

    /// True if the user has passed a passphrase for new archives, and this archive was begun with another.
    pub fn has_other_passphrase(&self) -> bool {
        self.features.encryption.as_ref().is_some_and(|encryption| {
            encryption.recipients.is_passphrase()
                && keyring::passphrase().is_ok()
                && keyring::unlock_archive_key(encryption, || Ok(self.files.clone())).is_err()
        })
    }

    pub(in crate::archive) fn header(&self) -> Result<Header> {
        Header::parse(&self.metadata, Definition::parse(self.definition.clone())?)
    }
}

/// The text of `metadata.json`.
pub(super) fn metadata_json_text(shown: &Header, features: &Features) -> Result<String> {
    let features = String::from_utf8_lossy(&to_bytes(features)?).into_owned();
    let metadata = shown.version_2_metadata_json();
    let schema = shown.definition.text();
    Ok(format!(
        r#"{{"metadata":{metadata},"schema":{schema},"features":{features}}}"#
    ))
}

/// The header as it is stored unencrypted. For an encrypted archive, it keeps only the collection's name of the
/// definition, and a hash replaces the selection, which shows only whether two selections are equal.
pub(super) fn public_header(header: &Header, features: &Features) -> Result<Header> {
    if features.encryption.is_none() {
        return Ok(header.clone());
    }
    let definition = serde_json::json!({"class": header.collection.as_str()}).to_string();
    Ok(Header {
        options: header.options.with_selection_hashed(),
        definition: Definition::parse(definition)?,
        ..header.clone()
    })
}

impl Options {
    /// The options as an encrypted archive shows them: a hash stands for the selection.
    pub(crate) fn with_selection_hashed(&self) -> Options {
        let selection = (&self.tenants, &self.filter, &self.ids, &self.properties);
        let is_whole = selection == (&Vec::new(), &None, &String::new(), &Vec::new());
        let selection = serde_json::json!(selection).to_string();
        let selection = format!("(encrypted: {})", &tenants_hash([selection.as_str()])[..8]);
        Options {
            tenants: Vec::new(),
            tenants_hash: String::new(),
            skipped_tenants: mask_names_with_one_hash(&self.skipped_tenants),
            filter: (!is_whole).then_some(selection),
            ids: String::new(),
            properties: Vec::new(),
            ..self.clone()
        }
    }
}

/// A copy of the table of contents `state` with only what may be stored unencrypted. It lists `files` in place of the
/// frames.
pub(super) fn public_trailer(state: &Trailer, files: Vec<Frame>, features: &Features) -> Trailer {
    let without_keys = |file: Frame| Frame {
        first: None,
        last: None,
        ..file
    };

    let mut outline = Trailer {
        object_count: state.object_count,
        tenants: state.tenants.clone(),
        other_tenants: state.other_tenants,
        aliases: Vec::new(),
        definition_at_end: None,
        notes: Vec::from_iter(
            ReplicaReadGuarantee::find_in_notes(&state.notes).map(|it| it.to_string()),
        ),
        lost: state.lost,
        doubts: state.doubts.clone(),
        finished: None,
        integrity: Integrity {
            tenants: Vec::new(),
            frames: files.into_iter().map(without_keys).collect(),
            ..state.integrity
        },
    };

    let open = state
        .notes
        .iter()
        .filter(|it| Trailer::is_left_out_tenants_note(it));
    outline.notes.extend(open.cloned());

    if features.encryption.is_some() {
        // A tenant that is neither active nor inactive was not read, and so belongs to the selection.
        let is_read = |it: &TenantState| matches!(it.status.as_str(), "HOT" | "COLD");
        outline.tenants.retain(|tenant| !is_read(tenant));
        let names: Vec<String> = outline.tenants.iter().map(|it| it.name.clone()).collect();
        for (tenant, name) in outline
            .tenants
            .iter_mut()
            .zip(mask_names_with_one_hash(&names))
        {
            tenant.name = name;
        }
        let doubt = "the archive is incomplete; its encrypted table of contents says why";
        outline.doubts = Vec::from_iter(state.doubts.first().map(|_| doubt.to_owned()));
    }

    outline
}

/// Replaces each name by the same short hash of all names.
fn mask_names_with_one_hash(names: &[String]) -> Vec<String> {
    let hash = tenants_hash(names.iter().map(String::as_str));
    vec![hash[..8].to_owned(); names.len()]
}
