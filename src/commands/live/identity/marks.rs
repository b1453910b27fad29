//! What identifies a job's live collection: `identity.json` in the job folder, versioned, durable on return.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::job::Identity;
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::weaviate::TenantState;

const VERSION: u32 = 1;

/// The maximum number of witnesses: each of them may take a request.
const MAX_WITNESSES: usize = 64;
/// The number of first witnesses that are kept; the others are the latest ones.
const FIRST: usize = 16;

/// The name under which the marks of a copy's source are stored. Names of collections begin with a capital.
const SOURCE: &str = "source";

/// An object that the job saw or wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub key: Key,
    /// Its creation time by the server's clock, in Unix milliseconds. Each upsert sets a new one.
    pub created: i64,
}

/// The state of a collection after a finished restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Left {
    /// All tenants with their states; empty without tenants.
    pub tenants: Vec<TenantState>,
    /// The number of objects in each tenant that was counted.
    pub counts: Vec<(Tenant, u64)>,
}

/// What identifies a collection among others with the same name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Marks {
    version: u32,
    /// Sorted. Empty if they cannot be used: the collection has tenants, or the key may not list shards.
    pub shards: Vec<String>,
    /// At most 64; empty if shards identify the collection.
    pub witnesses: Vec<Witness>,
    /// The definition as the job left it, if the job writes the collection.
    pub definition: Option<Definition>,
    /// Set once the job is done.
    pub left: Option<Left>,
    /// The collection of the job that these marks belong to; `None` if it has only one.
    #[serde(skip)]
    pub of: Option<String>,
    /// Written before the last objects of a clear, the witnesses, are deleted. From then on definition and tenants
    /// identify it.
    #[serde(default)]
    pub last_deletion: Option<LastDeletion>,
    /// How often the job has taken new creation times for all witnesses. What it had read before may be from another
    /// collection.
    #[serde(default)]
    pub renewals: u32,
    /// True if the job is not harmed by properties that applications add to the `definition`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_gain_properties: bool,
}

/// The definition and tenants when the last objects of a clear by id are about to be deleted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LastDeletion {
    pub definition: Definition,
    /// Their names, sorted; empty without tenants.
    pub tenants: Vec<String>,
}

impl Default for Marks {
    fn default() -> Self {
        Marks::of_shards(Vec::new())
    }
}

impl Marks {
    /// Marks of a collection that is identified by its shards, if there are any.
    pub fn of_shards(shards: Vec<String>) -> Self {
        Marks {
            version: VERSION,
            shards,
            witnesses: Vec::new(),
            definition: None,
            left: None,
            of: None,
            last_deletion: None,
            renewals: 0,
            may_gain_properties: false,
        }
    }

    /// False if nothing was recorded yet.
    pub fn know_anything(&self) -> bool {
        !self.shards.is_empty() || !self.witnesses.is_empty() || self.definition.is_some()
    }

    /// True if shards do not identify the collection.
    pub fn need_witnesses(&self) -> bool {
        self.shards.is_empty()
    }

    /// Adds witnesses. If there are too many, the first ones and the latest ones stay.
    pub fn add(&mut self, witnesses: impl IntoIterator<Item = Witness>) {
        for witness in witnesses {
            let is_known = |other: &Witness| other.key == witness.key;
            match self.witnesses.iter().position(is_known) {
                Some(at) => self.witnesses[at] = witness,
                None => self.witnesses.push(witness),
            }
        }
        let too_many = self.witnesses.len().saturating_sub(MAX_WITNESSES);
        if too_many > 0 {
            self.witnesses.drain(FIRST..FIRST + too_many);
        }
    }

    /// The tenants that hold witnesses, those of the oldest first.
    pub fn witness_tenants(&self) -> Vec<String> {
        let named = self.witnesses.iter().filter_map(|it| it.key.tenant.name());
        let mut seen = BTreeSet::new();
        named
            .filter(|it| seen.insert(*it))
            .map(str::to_owned)
            .collect()
    }

    /// The text of `identity.json`.
    pub fn to_text(&self) -> Result<String> {
        serde_json::to_string(self).map_err(|cause| {
            Error::new(Kind::Failed, "cannot write `identity.json`").with_cause(cause)
        })
    }

    /// Writes them to the job folder.
    pub fn save(&self, folder: &JobFolder) -> Result<()> {
        folder.save_identity(self.of.as_deref(), &self.to_text()?)
    }

    /// Reads them from the job folder. Jobs of earlier releases recorded only shards, in the job's state.
    pub fn read(folder: &JobFolder, state: &State, name: &CollectionName) -> Result<Self> {
        let of = Marks::key(&state.spec.identity, name);
        let text = folder.identity(of.as_deref())?;
        let marks = match text {
            Some(text) => Marks::parse(&text)?,
            None => Marks::of_shards(state.incarnation.clone().unwrap_or_default()),
        };
        Ok(Marks { of, ..marks })
    }

    /// What identifies a source of a copy. The other marks of the job are those of its targets.
    pub fn of_source(folder: &JobFolder, name: &CollectionName) -> Result<Self> {
        let job = folder.state()?.spec.identity;
        let unknown = Marks::default().at_source(&job, name);
        match folder.identity(unknown.of.as_deref())? {
            Some(text) => Ok(Marks::parse(&text)?.at_source(&job, name)),
            None => Ok(unknown),
        }
    }

    /// The same marks, to be saved as those of a source of a copy.
    pub fn at_source(self, job: &Identity, name: &CollectionName) -> Self {
        let of = match Marks::key(job, name) {
            Some(name) => format!("{SOURCE}-{name}"),
            None => SOURCE.to_owned(),
        };
        Marks {
            of: Some(of),
            ..self
        }
    }

    /// The name under which the marks of a collection are stored; `None` in a job with one collection.
    pub fn key(job: &Identity, name: &CollectionName) -> Option<String> {
        job.is_group().then(|| name.to_string())
    }

    pub fn parse(text: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let damaged = |cause: serde_json::Error| {
            Error::new(Kind::JournalDamaged, "cannot read `identity.json`")
                .with_cause(cause)
                .with_hint("pass --restart to start over")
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
        let mut marks = Marks::default();
        for number in 0..200 {
            marks.add([witness(number, 1)]);
        }
        assert_eq!(marks.witnesses.len(), MAX_WITNESSES);
        assert_eq!(marks.witnesses[0], witness(0, 1));
        assert_eq!(marks.witnesses[FIRST - 1], witness(15, 1));
        assert_eq!(marks.witnesses[MAX_WITNESSES - 1], witness(199, 1));
        marks.add([witness(3, 9)]);
        assert_eq!(
            (marks.witnesses.len(), marks.witnesses[3].created),
            (MAX_WITNESSES, 9)
        );
    }

    #[test]
    fn marks_are_read_as_written_and_another_version_is_refused() {
        let mut marks = Marks::of_shards(vec!["a".into()]);
        marks.add([witness(1, 2)]);
        let text = marks.to_text().unwrap();
        assert_eq!(Marks::parse(&text).unwrap().to_text().unwrap(), text);
        let newer = text.replacen("\"version\":1", "\"version\":2", 1);
        let error = Marks::parse(&newer).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible, "{error}");
        assert_eq!(Marks::parse("{").unwrap_err().kind(), Kind::JournalDamaged);
    }
}
