//! Stores the marks of a collection: the shard names, witnesses and schema by which a job recognises it later.
//!
//! The marks are in `identity.json` in the job's folder. The file has a version, and is durable when it has been saved.
//! The parent module compares the marks with the collection on the server.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Restart, Result};
use crate::job::Identity;
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::weaviate::TenantState;

/// The version of the format of `identity.json`. A file with another version is refused.
const VERSION: u32 = 1;

/// The maximum number of witnesses that are kept for a collection. It is limited because checking each witness may take
/// a request.
const MAX_WITNESSES: usize = 64;
/// How many of the earliest witnesses stay when there are too many. The other places go to the latest witnesses.
const EARLIEST_WITNESSES_KEPT: usize = 16;

/// The key under which the marks of a copy's source are stored in the job's folder. It cannot collide with the key of a
/// target, because the names of collections begin with a capital.
const SOURCE_KEY: &str = "source";

/// An object that a job has read or written, with its creation time. As long as the object has that creation time, its
/// collection was not deleted and re-created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub key: Key,
    /// The creation time of the object by the server's clock, in Unix milliseconds. Each upsert sets a new one.
    pub created: i64,
}

/// The tenants and object counts of a target collection after a restore or a copy has written everything. A repeated
/// command compares them with the server to see whether the target has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FinishedContents {
    /// All tenants of the target with their states at the end of the job; empty for a collection without tenants.
    pub tenants: Vec<TenantState>,
    /// The number of objects at the end of the job, for each tenant of the target that was counted.
    pub counts: Vec<(Tenant, u64)>,
    /// A time after the job's last write, in Unix milliseconds by the server's clock. Jobs of 0.1.5 and earlier lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<i64>,
}

/// What a job records to tell its collection from others with the same name: shard names, witnesses and the schema.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IdentityMarks {
    version: u32,
    /// The sorted names of the collection's shards. The list is empty if shards cannot identify the collection: it has
    /// tenants, or the API key may not list shards.
    pub shards: Vec<String>,
    /// The objects whose creation times identify the collection, at most 64. The list is empty if the shard names
    /// identify the collection.
    pub witnesses: Vec<Witness>,
    /// The schema of the collection as the job last recorded it, if the job writes to the collection. A different
    /// schema on the server fails the identity check, unless it is the `accepted` one.
    pub definition: Option<Definition>,
    /// The last changed schema with which the job has continued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedSchema>,
    /// The tenants and object counts of the target collection, which are set once the job has written everything to it.
    pub left: Option<FinishedContents>,
    /// The key under which these marks are stored in the job's folder. It says to which of the job's collections they
    /// belong, and is `None` if the job has only one.
    #[serde(skip)]
    pub of: Option<String>,
    /// The schema and tenant names that a clear or `restore --replace` records before it deletes its last witnesses.
    /// From then on, that schema and those names identify the collection.
    #[serde(default)]
    pub last_deletion: Option<LastDeletion>,
    /// How often the job has accepted new creation times because all its witnesses were rewritten. What the job had
    /// read before such a renewal may be from another collection.
    #[serde(default)]
    pub renewals: u32,
    /// True if properties that applications add to the schema do not harm the job, so that the identity check ignores
    /// them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_gain_properties: bool,
}

/// A schema that others have given to the target of a job, in a collection that shards or witnesses have identified.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AcceptedSchema {
    pub definition: Definition,
    /// How it differs from the schema that the job had recorded, in words for the user.
    pub changes: String,
}

/// The schema and tenants of a collection just before a job deletes its last witnesses, as a clear by id does. They
/// identify the collection once no witness remains.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LastDeletion {
    pub definition: Definition,
    /// The sorted names of the collection's tenants; empty for a collection without tenants.
    pub tenants: Vec<String>,
}

impl Default for IdentityMarks {
    fn default() -> Self {
        IdentityMarks::from_shard_names(Vec::new())
    }
}

impl IdentityMarks {
    /// Creates marks that hold only the given shard names. If `shards` is empty, the marks identify nothing until
    /// witnesses are added.
    pub fn from_shard_names(shards: Vec<String>) -> Self {
        IdentityMarks {
            version: VERSION,
            shards,
            witnesses: Vec::new(),
            definition: None,
            accepted: None,
            left: None,
            of: None,
            last_deletion: None,
            renewals: 0,
            may_gain_properties: false,
        }
    }

    /// True if the job has recorded anything about the collection's identity: shard names, a witness or a schema.
    pub fn has_any_mark(&self) -> bool {
        !self.shards.is_empty() || !self.witnesses.is_empty() || self.definition.is_some()
    }

    /// True if no shard names are recorded, so that witnesses must identify the collection.
    pub fn relies_on_witnesses(&self) -> bool {
        self.shards.is_empty()
    }

    /// True if the present `shards` of a collection prove that it is not the recorded one.
    pub fn has_other_shards(&self, shards: &[String]) -> bool {
        !self.shards.is_empty() && !shards.is_empty() && self.shards != shards
    }

    /// Adds witnesses to the marks, and replaces the creation time of those that are already known. If there are too
    /// many, the earliest and the latest witnesses stay.
    pub fn add_witnesses(&mut self, witnesses: impl IntoIterator<Item = Witness>) {
        for witness in witnesses {
            let is_known = |other: &Witness| other.key == witness.key;
            match self.witnesses.iter().position(is_known) {
                Some(at) => self.witnesses[at] = witness,
                None => self.witnesses.push(witness),
            }
        }
        let too_many = self.witnesses.len().saturating_sub(MAX_WITNESSES);
        if too_many > 0 {
            self.witnesses
                .drain(EARLIEST_WITNESSES_KEPT..EARLIEST_WITNESSES_KEPT + too_many);
        }
    }

    /// The names of the tenants that hold witnesses, each once, beginning with the tenant of the oldest witness.
    pub fn witness_tenant_names(&self) -> Vec<String> {
        let named = self.witnesses.iter().filter_map(|it| it.key.tenant.name());
        let mut seen = BTreeSet::new();
        named
            .filter(|it| seen.insert(*it))
            .map(str::to_owned)
            .collect()
    }

    /// Serialises the marks as the JSON text of `identity.json`.
    pub fn to_json(&self) -> Result<String> {
        serde_json::to_string(self).map_err(|cause| {
            Error::new(Kind::Failed, "cannot write `identity.json`").with_cause(cause)
        })
    }

    /// Writes the marks to the job's folder. They are durable on return.
    pub fn save(&self, folder: &JobFolder) -> Result<()> {
        folder.save_identity(self.of.as_deref(), &self.to_json()?)
    }

    /// Reads the marks of the collection `name` from the job's folder. Jobs of earlier releases recorded only shard
    /// names, in the job's state; those are used if there is no file.
    pub fn read(folder: &JobFolder, state: &State, name: &CollectionName) -> Result<Self> {
        let of = IdentityMarks::storage_key(&state.spec.identity, name);
        let text = folder.identity(of.as_deref())?;
        let marks = match text {
            Some(text) => IdentityMarks::parse(&text)?,
            None => IdentityMarks::from_shard_names(state.incarnation.clone().unwrap_or_default()),
        };
        Ok(IdentityMarks { of, ..marks })
    }

    /// Reads the marks of the source collection `name` of a copy from the job's folder; they are empty if none were
    /// saved. The other marks of the job are those of its targets.
    pub fn read_for_copy_source(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let job = folder.state()?.spec.identity;
        let unknown = IdentityMarks::default().with_source_storage_key(&job, name);
        match folder.identity(unknown.of.as_deref())? {
            Some(text) => Ok(IdentityMarks::parse(&text)?.with_source_storage_key(&job, name)),
            None => Ok(unknown),
        }
    }

    /// Returns these marks with the storage key of the source collection `name` of a copy, so that saving them does not
    /// overwrite the marks of a target.
    pub fn with_source_storage_key(self, job: &Identity, name: &CollectionName) -> Self {
        let of = match IdentityMarks::storage_key(job, name) {
            Some(name) => format!("{SOURCE_KEY}-{name}"),
            None => SOURCE_KEY.to_owned(),
        };
        IdentityMarks {
            of: Some(of),
            ..self
        }
    }

    /// The key under which the marks of the collection `name` are stored in the job's folder; `None` in a job with one
    /// collection.
    pub fn storage_key(job: &Identity, name: &CollectionName) -> Option<String> {
        job.is_group().then(|| name.to_string())
    }

    /// Parses the text of an `identity.json`. Fails if the text is damaged or has another version.
    pub fn parse(text: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let damaged = |cause: serde_json::Error| {
            // A restart and a cancellation read the file too, before they touch the collection.
            let first = "delete it from the folder of the job, and ";
            Error::new(Kind::JournalDamaged, "cannot read `identity.json`")
                .with_cause(cause)
                .with_restart_hint(Restart::pass_to("start over").preceded_by(first))
        };
        let versioned: Versioned = serde_json::from_str(text).map_err(damaged)?;
        match versioned.version {
            VERSION => serde_json::from_str(text).map_err(damaged),
            other => Err(Error::new(
                Kind::Incompatible,
                format!("`identity.json` has version {other}, this program reads {VERSION}"),
            )
            .with_hint("use the release of elysiactl that ran the job last")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    fn witness(number: u128, created: i64) -> Witness {
        Witness {
            key: Key::of(ObjectId::from_u128(number)),
            created,
        }
    }

    #[test]
    fn the_first_and_the_last_witnesses_are_kept() {
        let mut marks = IdentityMarks::default();
        for number in 0..200 {
            marks.add_witnesses([witness(number, 1)]);
        }
        assert_eq!(marks.witnesses.len(), MAX_WITNESSES);
        assert_eq!(marks.witnesses[0], witness(0, 1));
        assert_eq!(marks.witnesses[EARLIEST_WITNESSES_KEPT - 1], witness(15, 1));
        assert_eq!(marks.witnesses[MAX_WITNESSES - 1], witness(199, 1));
        marks.add_witnesses([witness(3, 9)]);
        assert_eq!(
            (marks.witnesses.len(), marks.witnesses[3].created),
            (MAX_WITNESSES, 9)
        );
    }

    #[test]
    fn marks_are_read_as_written_and_another_version_is_refused() {
        let mut marks = IdentityMarks::from_shard_names(vec!["a".into()]);
        marks.add_witnesses([witness(1, 2)]);
        let text = marks.to_json().unwrap();
        assert_eq!(
            IdentityMarks::parse(&text).unwrap().to_json().unwrap(),
            text
        );
        let newer = text.replacen("\"version\":1", "\"version\":2", 1);
        let error = IdentityMarks::parse(&newer).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible, "{error}");
        assert_eq!(
            IdentityMarks::parse("{").unwrap_err().kind(),
            Kind::JournalDamaged
        );
    }
}
