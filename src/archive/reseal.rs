//! Writes new checksums for an archive that was edited on purpose.
//!
//! The archive is read like one of another program: parsed, counted and hashed. A document is written to a temporary
//! file, which then replaces it. In a folder, only the metadata and the manifest are written, and `schema.json` takes
//! precedence over `metadata.json`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use super::ends::sink::{ArchiveSink, SinkOptions};
use super::formats::{Format, folder_layout_of};
use super::header::{Header, sealed_flag};
use super::layout::folder::manifest::read_archive_file;
use super::layout::foreign::{ForeignFileAnalysis, ForeignObjectReader, Reading};
use super::layout::{Location, Sealed, UnitPage, UnitReader as _};
use super::open::{hint_for_file_inside_archive, split_path};
use super::tenants::hash_of_tenant_names;
use super::trailer::Ending;
use super::unfinished::UnfinishedArchive;
use crate::archive::Trailer;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::damaged;
use crate::job::{Bounds, Cursor, Lane, Receipt};
use crate::model::Definition;
use crate::pipe::{Budget, Page, Sink as _};
use crate::printed;
use crate::storage::{Storage, hurried};

const PAGE_BUDGET: Budget = Budget::of(1000, 2 << 20);

/// Writes new checksums for the archive at `path` in its current state. Converts a document of another program to our
/// format.
pub async fn reseal(path: &Path) -> Result<Sealed> {
    if let Some(hint) = hint_for_file_inside_archive(path, &hurried()) {
        let message = format!(
            "new checksums for `{}` alone would damage its archive",
            path.display()
        );
        return Err(Error::new(Kind::Usage, message)
            .with_kept("nothing was changed")
            .with_hint(hint));
    }
    let (storage, name) = split_path(path, &hurried())?;
    reseal_in(storage, name).await.map_err(|error| {
        error.within(format_args!(
            "cannot write new checksums into `{}`",
            path.display()
        ))
    })
}

pub(crate) async fn reseal_in(storage: Arc<dyn Storage>, name: &str) -> Result<Sealed> {
    let at = Location::new(&storage, name);
    if storage.is_folder(name)? {
        reseal_folder(&at)
    } else {
        reseal_document(&at).await
    }
}

async fn reseal_document(at: &Location) -> Result<Sealed> {
    let survey = ForeignFileAnalysis::of(at, &Reading::default())?;
    // All objects are written as objects of one collection.
    survey.wrong_class.refuse_any()?;
    if !survey.unread.is_empty() {
        let message = format!(
            "the new file would lack objects: {}",
            survey.unread.join("; ")
        );
        return Err(Error::new(Kind::Incompatible, message)
            .with_kept("the file was not changed")
            .with_hint("correct or remove these objects first"));
    }
    let ending = ending_for_reseal(&survey.header, &survey.others)?;
    let mut header = survey.header.clone();
    if !header.options.tenants_hash.is_empty() {
        header.options.tenants_hash = hash_of_tenant_names(&ending.tenants);
    }
    let copy = UnfinishedArchive::new(at.storage.clone(), header, Format::Json, survey.codec);
    let copy = copy.with_name(&at.key);
    let outcome = replace_document(at, &survey, &ending, &copy).await;
    if outcome.is_err() {
        // Nobody resumes the copy. The first error is the one to report.
        let _ = copy.discard();
    }
    outcome
}

async fn replace_document(
    at: &Location,
    survey: &ForeignFileAnalysis,
    ending: &Ending,
    copy: &UnfinishedArchive,
) -> Result<Sealed> {
    let sink = copy.begin(SinkOptions::default())?;
    let receipts = copy_objects(survey.open_object_reader()?, sink).await?;
    let receipts: Vec<&Receipt> = receipts.iter().collect();
    let sealed = copy.seal(&receipts, ending, true)?;
    at.storage.replace(&copy.staging_location().key, &at.key)?;
    Ok(sealed)
}

/// Copies objects into a new archive, and keeps the receipts.
pub(super) struct NewArchiveObjectWriter {
    sink: ArchiveSink,
    receipts: Vec<Receipt>,
    tenants: BTreeSet<String>,
}

impl NewArchiveObjectWriter {
    pub fn new(sink: ArchiveSink) -> Self {
        NewArchiveObjectWriter {
            sink,
            receipts: Vec::new(),
            tenants: BTreeSet::new(),
        }
    }

    /// Writes these objects as one batch.
    pub async fn add(&mut self, taken: UnitPage) -> Result<()> {
        let tenants = taken.keys.iter().filter_map(|key| key.tenant.name());
        for tenant in tenants {
            if !self.tenants.contains(tenant) {
                self.tenants.insert(tenant.to_owned());
            }
        }
        let page = Page {
            unreadable: Vec::new(),
            ..taken.into_page(Cursor::Start, false)
        };
        let mut batch = self.sink.begin(&single_lane_at(self.receipts.len() as u64));
        self.sink.append(&mut batch, &page)?;
        self.receipts
            .push(self.sink.apply(&mut batch).await?.receipt);
        Ok(())
    }

    pub fn receipts(&self) -> &[Receipt] {
        &self.receipts
    }

    /// The number of objects.
    pub fn count(&self) -> u64 {
        self.receipts
            .iter()
            .map(|receipt| u64::from(receipt.accepted))
            .sum()
    }

    /// The tenants that the objects name.
    pub fn tenants(&self) -> BTreeSet<String> {
        self.tenants.clone()
    }
}

async fn copy_objects(mut objects: ForeignObjectReader, sink: ArchiveSink) -> Result<Vec<Receipt>> {
    let mut copy = NewArchiveObjectWriter::new(sink);
    loop {
        let taken = objects.take(PAGE_BUDGET)?;
        if taken.keys.is_empty() {
            return Ok(copy.receipts);
        }
        copy.add(taken).await?;
    }
}

fn single_lane_at(seq: u64) -> Lane {
    Lane {
        seq,
        ..Lane::alone(Bounds::ALL_KEYS)
    }
}

/// Builds the [`Ending`] for a reseal from the `members` of the edited archive's table of contents, and marks it as
/// edited.
fn ending_for_reseal(header: &Header, members: &Value) -> Result<Ending> {
    fn read<T: serde::de::DeserializeOwned + Default>(members: &Value, name: &str) -> Result<T> {
        match members.get(name) {
            None | Some(Value::Null) => Ok(T::default()),
            Some(value) => serde_json::from_value(value.clone())
                .map_err(|cause| damaged(format!("`{name}` is invalid")).with_cause(cause)),
        }
    }
    let definition: Option<Value> = read(members, "definition_at_end")?;
    let mut doubts: Vec<String> = read(members, "doubts")?;
    // The new table of contents counts only what is there.
    let rejected = members
        .pointer("/integrity/rejected")
        .and_then(Value::as_u64);
    doubts.extend(rejected.filter(|count| *count > 0).map(|count| {
        let count = counted(count, "object");
        format!("{count} could not be read when the archive was made")
    }));
    let mut notes: Vec<String> = read(members, "notes")?;
    notes.retain(|it| it != Trailer::EDITED_NOTE);
    notes.push(Trailer::EDITED_NOTE.to_owned());
    Ok(Ending {
        finished: header.finished.unwrap_or(header.started),
        resumed: header.resumed,
        tenants: read(members, "tenants")?,
        other_tenants: read(members, "other_tenants")?,
        aliases: read(members, "aliases")?,
        definition_at_end: definition
            .map(|value| Definition::parse(value.to_string()))
            .transpose()?,
        notes,
        // The editor may or may not have added the missing objects.
        lost: read(members, "lost")?,
        doubts,
        is_edited: true,
    })
}

fn reseal_folder(at: &Location) -> Result<Sealed> {
    let text = |file: &str| -> Result<String> {
        let bytes = read_archive_file(at, file)?;
        String::from_utf8(bytes).map_err(|_| damaged(format!("`{file}` is not UTF-8")))
    };
    let json = |file: &str| -> Result<Value> {
        serde_json::from_str(&text(file)?)
            .map_err(|cause| damaged(format!("`{file}` is not JSON")).with_cause(cause))
    };
    let head = json("metadata.json")?;
    if head.get("features").is_some() {
        let message = "an archive of version 2.0 cannot be edited";
        return Err(Error::new(Kind::Incompatible, message).with_hint(format!(
            "edit the copy that `{}` makes of an archive that is not encrypted",
            printed::verify_salvage()
        )));
    }
    let metadata = head.get("metadata").cloned().unwrap_or_default();
    let metadata = metadata.to_string();
    if sealed_flag(&metadata) != Some(true) {
        return Err(damaged("the backup was never finished"));
    }
    let header = Header::parse(&metadata, Definition::parse(text("schema.json")?)?)?;
    let ending = ending_for_reseal(&header, &json("manifest.json")?)?;
    folder_layout_of(&header)?.reseal(at, &header, &ending)
}
