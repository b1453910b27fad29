//! The stages of a backup, and their results.

use serde::{Deserialize, Serialize};

use crate::archive::TenantState;
use crate::compare::verify::stage::Verification;
use crate::engine;
use crate::error::Result;
use crate::model::Definition;
use crate::session::facts::require_stage_result;

/// The stages of a backup that run before and after its objects are read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stage {
    /// Creates the archive with its header.
    Create,
    /// Counts the objects and reads the schema again, after all objects were read.
    LookAgain,
    /// Writes the trailer of the archive, so that its ids can be read.
    Seal,
    /// Compares the archived ids with the ids in the collection.
    Compare,
    /// Writes the trailer of the archive again, now with the result of the comparison of the ids.
    SealAgain,
    /// Gives the archive its final name.
    Publish,
    /// Checks the archive for damage and compares it with the collection.
    Verify,
    /// Sends the end of the document to the reader of the pipe.
    Deliver,
}

impl engine::Stage for Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Create => "create archive",
            Stage::LookAgain => "look again",
            Stage::Seal => "seal",
            Stage::Compare => "compare",
            Stage::SealAgain => "seal again",
            Stage::Publish => "publish",
            Stage::Verify => "verify",
            Stage::Deliver => "deliver",
        }
    }
}

/// The results of the finished stages of a backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct BackupFacts {
    created: Option<Created>,
    at_end: Option<FinalInspection>,
    compared: Option<Compared>,
    verification: Option<Verification>,
    /// How many of the ids that `--ids` selects were found in at least one tenant; `None` without `--ids` or tenants.
    pub distinct_ids: Option<u64>,
    /// What the archive says about its tenants. `None` until the ids are compared, and for a backup without tenants or
    /// without objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenants: Option<ArchivedTenants>,
}

impl engine::Learned for BackupFacts {
    const VERSION: u32 = 1;
}

/// The archive that the stage [`Stage::Create`] has created, and the collection's object count at that time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Created {
    /// The name of the archive.
    pub archive: String,
    /// A hash of the archive's header.
    pub header: String,
    /// The server's count of the objects before they were read.
    pub counted: u64,
}

/// The state of the collection after all objects were read, as the stage [`Stage::LookAgain`] has found it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FinalInspection {
    /// The server's count of the objects after all were read.
    pub counted: u64,
    /// The number of tenants that keep the server's counts from proving the archive complete: activated tenants whose
    /// count differs from the number of objects read, and tenants whose state has changed.
    pub uncounted: u64,
    /// The schema at the end of the backup, if it has changed meanwhile.
    pub definition: Option<Definition>,
    /// The names of the collection's aliases, as far as the API key may list them.
    pub aliases: Vec<String>,
    /// Why the aliases could not be listed.
    pub unlisted_aliases: Option<String>,
    /// A sentence that says why writes may have been accepted although `--block-writes` had blocked them.
    #[serde(default)]
    pub interrupted: Option<String>,
}

/// What the stage [`Stage::Compare`] has found when it compared the archived ids with the ids in the collection.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Compared {
    pub census: IdDifferences,
    /// The number of objects that the server counts but does not list.
    pub unlisted: u64,
}

/// The numbers of objects whose ids are only in the archive or only in the collection, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IdDifferences {
    /// The number of objects that are missing in the archive, although they were created before the backup started.
    pub lost: u64,
    /// The number of objects that are missing in the archive, and were created after the backup started.
    pub added: u64,
    /// The number of objects that are in the archive, but were deleted from the collection.
    pub removed: u64,
}

/// The states of the tenants as a backup records them in its archive, with its remarks on tenants that have changed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ArchivedTenants {
    pub states: Vec<TenantState>,
    pub notes: Vec<String>,
    /// The tenants that the job has left out, and that were active at its end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub woken: Vec<String>,
    /// A sentence that names the tenants which may be incomplete in the archive, if there are any.
    pub doubt: Option<String>,
}

impl BackupFacts {
    pub fn set_created_archive(&mut self, created: Created) {
        self.created = Some(created);
    }

    /// The recorded result of [`Stage::Create`]. Fails if that stage has not finished.
    pub fn created_archive(&self) -> Result<&Created> {
        require_stage_result(Stage::Create, self.created.as_ref())
    }

    pub fn set_final_inspection(&mut self, at_end: FinalInspection) {
        self.at_end = Some(at_end);
    }

    /// The recorded result of [`Stage::LookAgain`]. Fails if that stage has not finished.
    pub fn recorded_final_inspection(&self) -> Result<&FinalInspection> {
        require_stage_result(Stage::LookAgain, self.at_end.as_ref())
    }

    pub fn set_id_comparison(&mut self, compared: Compared) {
        self.compared = Some(compared);
    }

    /// The recorded result of [`Stage::Compare`]. Fails if that stage has not finished.
    pub fn recorded_id_comparison(&self) -> Result<&Compared> {
        require_stage_result(Stage::Compare, self.compared.as_ref())
    }

    /// Keeps the result of [`Stage::Verify`] among the facts.
    pub fn set_verification(&mut self, found: Verification) {
        self.verification = Some(found);
    }

    /// The recorded result of [`Stage::Verify`]. Fails if that stage has not finished.
    pub fn recorded_verification(&self) -> Result<&Verification> {
        require_stage_result(Stage::Verify, self.verification.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn a_missing_fact_is_damage_and_the_error_contains_its_stage() {
        let facts = BackupFacts::default();
        let missing = [
            (facts.created_archive().err(), "create archive"),
            (facts.recorded_final_inspection().err(), "look again"),
            (facts.recorded_id_comparison().err(), "compare"),
            (facts.recorded_verification().err(), "verify"),
        ];
        for (error, stage) in missing {
            let error = error.unwrap();
            assert_eq!(error.kind(), Kind::JournalDamaged);
            assert!(error.message().contains(&format!("`{stage}`")), "{error}");
        }
    }
}
