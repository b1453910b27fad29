//! Records in a job how the ids of its source are spelled, so that every attempt uses the same spelling.

use std::sync::Arc;

use crate::error::Result;
use crate::job::Member;
use crate::journal::{JobFolder, Note, NoteName};
use crate::live::source::InspectedSource;
use crate::model::IdSpelling;
use crate::weaviate::SharedIdSpelling;

/// The note for each source that has tenants, or ids with an unusual spelling.
const ID_SPELLING: Note<IdSpelling> = Note::new(NoteName::SPELLING_OF_IDS);

/// The spelling that the job has found in its source `member`; the usual one if it has read no object.
pub(crate) fn recorded_id_spelling(folder: &JobFolder, member: Member) -> Result<IdSpelling> {
    let noted = ID_SPELLING.of_member(member).of(&folder.state()?)?;
    Ok(noted.unwrap_or_default())
}

impl InspectedSource {
    /// Makes the job's next read of this source find out how its ids are spelled, unless the job has recorded that.
    pub fn probe_id_spelling(
        &self,
        folder: &Arc<JobFolder>,
        member: Member,
    ) -> Result<SharedIdSpelling> {
        let known = ID_SPELLING.of_member(member).of(&*folder.cached_state()?)?;
        // The client may outlive the job, and must not keep its folder open.
        let folder = Arc::downgrade(folder);
        let record = move |spelling: IdSpelling| {
            if let Some(folder) = folder.upgrade() {
                folder.update_state(|state| ID_SPELLING.of_member(member).set(state, &spelling))?;
            }
            Ok(())
        };
        let client = &self.live.client;
        Ok(client.probe_id_spelling_of(&self.live.name, known, &self.filled, Box::new(record)))
    }
}
