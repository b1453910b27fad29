//! Converts an unfinished job of elysiactl's first release (version 2 of the journal's records) into a job that is
//! treated as having lost its journal.
//!
//! The job's plain files say what it has changed and what identifies its collection, so they are brought into today's
//! form. Its progress is not kept: every object is moved again. The names here are those that the release wrote.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Kind, Result};
use crate::job::JobKind;
use crate::journal::{JobFolder, Note, NoteName, Obligation, State};
use crate::live::identity::{IdentityMarks, Witness};
use crate::recorded::JobSettings;
use crate::recorded::notes::{JOURNAL_LOST, LAST_COVERED_UPDATE, SAFETY_PATH, job_start_millis};
use crate::weaviate::Incarnation;

/// The note in which a restore of the first release kept the shard names of its collection.
const SHARD_NAMES: Note<String> = Note::new(NoteName::INCARNATION);
/// The note in which a backup of the first release kept its witnesses, as JSON.
const WITNESSES: Note<String> = Note::new(NoteName::WITNESSES);

/// Converts an unfinished job of elysiactl's first release to today's format, and returns the job's state. Any other
/// job stays unchanged. Safe to repeat after a crash, because the journal is set aside last.
pub(crate) fn convert_first_release_job(folder: &JobFolder) -> Result<State> {
    let state = folder.state()?;
    // That release did not record its connection, so the journals of most other jobs need not be opened.
    if state.is_done || state.reached.is_some() || !folder.has_first_release_journal() {
        return Ok(state);
    }
    let mut marks = IdentityMarks::from_shard_names(read_recorded_shard_names(folder, &state)?);
    marks.add_witnesses(recorded_witnesses(folder, &state)?);
    marks.save(folder)?;
    let began = job_start_millis(&state)?;
    folder.update_state(|state| {
        JOURNAL_LOST.set(state);
        state.commit_number = 0;
        JobSettings::convert_from_first_release(&mut state.spec.identity);
        // The clear began right after its archive was compared with the collection.
        if SAFETY_PATH.is_in(state) {
            LAST_COVERED_UPDATE.set(state, &began);
        }
    })?;
    folder.set_journal_aside()?;
    folder.state()
}

/// Reads the shard names that a job of the first release has recorded for its collection. A restore kept the names in
/// its obligations at first, and in a note of its state later.
fn read_recorded_shard_names(folder: &JobFolder, state: &State) -> Result<Vec<String>> {
    if let Some(noted) = SHARD_NAMES.of(state)? {
        return Ok(Incarnation::from_text(&noted).shards);
    }
    let created = folder
        .obligations()?
        .into_iter()
        .find_map(|owed| match owed {
            Obligation::CreatedCollection { shards, .. } if !shards.is_empty() => Some(shards),
            _ => None,
        });
    Ok(created.or(state.incarnation.clone()).unwrap_or_default())
}

/// Reads the witnesses (objects that identify the collection) that a backup or a clear of the first release has
/// recorded. Returns none for a restore or a copy: a restore kept its witnesses only in the journal.
fn recorded_witnesses(folder: &JobFolder, state: &State) -> Result<Vec<Witness>> {
    #[derive(Default, Deserialize)]
    struct ClearedCollection {
        witnesses: Vec<Witness>,
    }
    match state.spec.identity.kind {
        JobKind::Backup => parse_json_or_default(WITNESSES.of(state)?),
        JobKind::Clear => {
            Ok(parse_json_or_default::<ClearedCollection>(folder.definition()?)?.witnesses)
        }
        JobKind::Restore | JobKind::Copy => Ok(Vec::new()),
    }
}

fn parse_json_or_default<T: Default + DeserializeOwned>(text: Option<String>) -> Result<T> {
    let decoded = text.map_or(Ok(T::default()), |text| serde_json::from_str(&text));
    decoded.map_err(|cause| {
        let message = "cannot read the objects that identify the job's collection";
        Error::new(Kind::JournalDamaged, message).with_cause(cause)
    })
}
