//! How the ids of a collection were spelled, if not as usual.
//!
//! An archive records it in one note, and its objects have the usual spelling, so that every release can restore it.

use super::trailer::Trailer;
use crate::model::IdSpelling;

/// Begins the note with the spelling. This text is part of the format.
const NOTE_PREFIX: &str = "spelling of ids: ";

impl Trailer {
    /// The note that records this spelling; `None` for the usual one.
    pub(crate) fn id_spelling_note(spelling: IdSpelling) -> Option<String> {
        (spelling != IdSpelling::Usual).then(|| format!("{NOTE_PREFIX}{spelling}"))
    }

    /// The spelling in which a restore writes the ids.
    pub(crate) fn id_spelling(&self) -> IdSpelling {
        let noted = self.note_text_after_prefix(NOTE_PREFIX);
        noted.and_then(|it| it.parse().ok()).unwrap_or_default()
    }
}
