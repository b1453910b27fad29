//! What a job was asked to do: the part that must be the same on resume, and the part that may change between attempts.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_fields,
    reason = "the stored form of the settings"
)]

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::printed;

/// The short name of a job, as users see it: eight hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct JobId(String);

impl JobId {
    /// A new random id.
    pub fn random() -> Self {
        JobId(uuid::Uuid::new_v4().simple().to_string()[..8].to_owned())
    }

    /// Parses a job id that a user typed or that is the name of a folder. Anything but eight lower-case hexadecimal
    /// digits is a usage error.
    pub fn parse(text: &str) -> Result<Self> {
        let well_formed = text.len() == 8
            && text
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if well_formed {
            Ok(JobId(text.to_owned()))
        } else {
            Err(Error::new(Kind::Usage, format!("`{text}` is not a job id"))
                .with_hint(format!("run `{}` for a list of jobs", printed::jobs_ls())))
        }
    }

    /// The id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The kind of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JobKind {
    /// Writes a collection into an archive.
    Backup,
    /// Writes an archive into a collection.
    Restore,
    /// Deletes the objects of a collection, or the collection itself.
    Clear,
    /// Writes a collection into another collection.
    Copy,
}

impl fmt::Display for JobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            JobKind::Backup => "backup",
            JobKind::Restore => "restore",
            JobKind::Clear => "clear",
            JobKind::Copy => "copy",
        })
    }
}

/// What to do with an object that exists at the target and differs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConflictPolicy {
    /// Replace the existing object.
    #[default]
    Overwrite,
    /// Keep the existing object.
    Skip,
    /// Replace the existing object if the one in the source is newer.
    Newer,
    /// Stop the job before its first write.
    Fail,
}

impl fmt::Display for ConflictPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ConflictPolicy::Overwrite => "overwrite",
            ConflictPolicy::Skip => "skip",
            ConflictPolicy::Newer => "newer",
            ConflictPolicy::Fail => "fail",
        })
    }
}

/// The part of a request that must be the same when the job is resumed.
///
/// It holds no server addresses. Whether a collection is still the same one is checked separately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The kind of the job.
    pub kind: JobKind,
    /// What the job reads: the name of a collection, or the absolute path of an archive.
    pub source: String,
    /// What the job writes to: the name of a collection, or the absolute path of the destination folder. It is empty
    /// for a clear.
    pub target: String,
    /// The collections of a job that restores or copies several together.
    pub collections: Vec<String>,
    /// The selected tenants; empty means all.
    pub tenants: Vec<String>,
    /// The filter of `--where`, as the user typed it.
    pub filter: Option<String>,
    /// The selected properties; empty means all.
    pub properties: Vec<String>,
    /// False if the job moves only the schemas and no objects.
    pub with_data: bool,
    /// False to leave vectors out.
    pub with_vectors: bool,
    /// The archive's format (`json`, `jsonl`, `parquet`); empty where there is no archive to write.
    pub format: String,
    /// The archive's compression (`none`, `gzip`, `zstd`, `lz4`).
    pub compression: String,
    /// What to do with objects that already exist in the target.
    pub conflict: ConflictPolicy,
    /// True to restore into an existing collection.
    pub merge: bool,
    /// Hexadecimal seal or hash of the archive that is read; empty if the job reads no archive.
    pub archive_hash: String,
    /// Other settings that change the outcome, such as the method of a clear: name and value.
    pub settings: Vec<(String, String)>,
}

impl Identity {
    /// Creates the identity of a job that moves one whole collection from `source` to `target`, with default settings.
    pub fn of(kind: JobKind, source: &str, target: &str) -> Self {
        Identity {
            kind,
            source: source.to_owned(),
            target: target.to_owned(),
            collections: Vec::new(),
            tenants: Vec::new(),
            filter: None,
            properties: Vec::new(),
            with_data: true,
            with_vectors: true,
            format: String::new(),
            compression: String::new(),
            conflict: ConflictPolicy::Overwrite,
            merge: false,
            archive_hash: String::new(),
            settings: Vec::new(),
        }
    }

    /// The name of the setting of a job that selects objects by their ids.
    pub const IDS: &str = "ids";

    /// The name of the setting that marks a restore as a drill. The source of a drill is a backup destination. Its
    /// target names the first archived collection, although a drill does not write to that collection.
    pub(crate) const DRILL: &str = "drill";

    /// Appends an entry to [`Identity::settings`].
    pub(crate) fn add_setting(&mut self, name: &str, value: &str) {
        self.settings.push((name.to_owned(), value.to_owned()));
    }

    /// Returns the value of the entry with this name in [`Identity::settings`], if there is one.
    pub(crate) fn setting_value(&self, name: &str) -> Option<&str> {
        let found = self.settings.iter().find(|setting| setting.0 == name);
        found.map(|setting| setting.1.as_str())
    }

    /// True if the user has selected only a part of the collection.
    pub fn is_partial(&self) -> bool {
        let selects_objects = self.filter.is_some()
            || !self.tenants.is_empty()
            || self.settings.iter().any(|(name, _)| name == Identity::IDS);
        selects_objects || !self.properties.is_empty() || !self.with_data || !self.with_vectors
    }

    /// True if the job writes several collections.
    pub fn is_group(&self) -> bool {
        matches!(self.kind, JobKind::Restore | JobKind::Copy) && self.collections.len() > 1
    }

    /// The names of the collections that a restore or a copy writes.
    pub fn targets(&self) -> impl Iterator<Item = &str> {
        let is_drill = self.setting_value(Identity::DRILL).is_some();
        self.target.split(", ").filter(move |_| !is_drill)
    }

    /// The name of the setting that holds the label of the cluster that a backup reads.
    pub(crate) const CLUSTER_LABEL: &str = "cluster label";

    /// The name of the setting that holds the backup destination of a restore of all collections. When jobs are
    /// compared, that destination takes the place of their source and target.
    pub(crate) const EVERYTHING: &str = "everything of";

    fn source_and_target(&self) -> [&str; 2] {
        let everything = self.setting_value(Self::EVERYTHING);
        everything.map_or([&self.source, &self.target], |it| [it, ""])
    }

    /// True if both jobs have the same verb, source and target, whatever their settings. Only one such job may be
    /// unfinished. The label of a cluster is a part of the source.
    pub fn is_about_the_same(&self, other: &Identity) -> bool {
        (self.kind, self.source_and_target()) == (other.kind, other.source_and_target())
            && self.setting_value(Self::CLUSTER_LABEL) == other.setting_value(Self::CLUSTER_LABEL)
    }

    /// A key that is equal for two jobs with the same verb, source and target, whatever their settings.
    pub fn key(&self) -> String {
        let mut hasher = blake3::Hasher::new();
        let kind = self.kind.to_string();
        let label = self.setting_value(Self::CLUSTER_LABEL);
        let [source, target] = self.source_and_target();
        for part in [kind.as_str(), source, target].into_iter().chain(label) {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part.as_bytes());
        }
        hasher.finalize().to_hex()[..32].to_owned()
    }

    /// Returns the name and the value of every field and setting of the identity, for display.
    pub fn fields(&self) -> Vec<(&str, String)> {
        let mut fields = vec![
            ("job", self.kind.to_string()),
            ("source", self.source.clone()),
            ("target", self.target.clone()),
            ("collections", self.collections.join(", ")),
            ("tenants", self.tenants.join(", ")),
            ("filter", self.filter.clone().unwrap_or_default()),
            ("properties", self.properties.join(", ")),
            ("data", yes_or_no(self.with_data)),
            ("vectors", yes_or_no(self.with_vectors)),
            ("format", self.format.clone()),
            ("compression", self.compression.clone()),
            ("on conflict", self.conflict.to_string()),
            ("merge", yes_or_no(self.merge)),
            ("archive hash", self.archive_hash.clone()),
        ];
        fields.extend(
            self.settings
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone())),
        );
        fields
    }

    /// The fields in which two identities differ: name, value in `self`, value in `other`.
    pub fn differences(&self, other: &Identity) -> Vec<(String, String, String)> {
        let ours = self.fields();
        let theirs = other.fields();
        let mut names: Vec<&str> = ours.iter().chain(&theirs).map(|field| field.0).collect();
        let mut seen = std::collections::HashSet::new();
        names.retain(|name| seen.insert(*name));
        let value = |fields: &[(&str, String)], name: &str| {
            fields
                .iter()
                .find(|field| field.0 == name)
                .map(|field| field.1.clone())
                .unwrap_or_default()
        };
        names
            .into_iter()
            .map(|name| (name.to_owned(), value(&ours, name), value(&theirs, name)))
            .filter(|(_, ours, theirs)| ours != theirs)
            .collect()
    }
}

fn yes_or_no(yes: bool) -> String {
    if yes { "yes" } else { "no" }.to_owned()
}

/// The part of a request that may change between the attempts of a job: batch size, workers, rate and memory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tuning {
    /// Maximum objects in a batch; `None` adapts to the size of objects.
    pub batch_size: Option<u32>,
    /// Number of parallel lanes; `None` chooses it automatically.
    pub workers: Option<u32>,
    /// Maximum objects per second.
    pub objects_per_second: Option<f64>,
    /// Maximum bytes per second.
    pub bytes_per_second: Option<f64>,
    /// Maximum memory, in bytes.
    pub max_memory: u64,
    /// The size in bytes at which a part of a folder archive is complete; `None` is the default size. It is not stored,
    /// so every attempt sets it.
    #[serde(skip)]
    pub part_bytes: Option<u64>,
}

impl Tuning {
    /// Returns the limits for each of this many parallel `jobs`, which divide the rate and the memory among them.
    pub fn shared_by(&self, jobs: usize) -> Tuning {
        let share = |rate: f64| rate / jobs.max(1) as f64;
        Tuning {
            objects_per_second: self.objects_per_second.map(share),
            bytes_per_second: self.bytes_per_second.map(share),
            max_memory: self.max_memory / jobs.max(1) as u64,
            ..self.clone()
        }
    }
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning {
            batch_size: None,
            workers: None,
            objects_per_second: None,
            bytes_per_second: None,
            max_memory: 256 << 20,
            part_bytes: None,
        }
    }
}

/// Everything that a job was asked to do, as `state.json` records it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Spec {
    /// The part that a resume must match.
    pub identity: Identity,
    /// The part that a resume may change.
    pub tuning: Tuning,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_name_the_field_and_both_values() {
        let one = Identity::of(JobKind::Backup, "A", "/b");
        let mut two = one.clone();
        two.compression = "gzip".into();
        two.settings.push(("method".into(), "by-id".into()));
        assert_eq!(
            one.differences(&two),
            [
                ("compression".into(), String::new(), "gzip".into()),
                ("method".into(), String::new(), "by-id".into())
            ]
        );
        assert!(one.is_about_the_same(&two));
        assert!(one.differences(&one).is_empty());
    }

    #[test]
    fn a_job_id_is_eight_hexadecimal_digits() {
        assert_eq!(
            JobId::parse(JobId::random().as_str())
                .unwrap()
                .as_str()
                .len(),
            8
        );
        for bad in ["", "7f3c9a", "../../etc", "ABCDEF01"] {
            assert!(JobId::parse(bad).is_err(), "{bad}");
        }
    }
}
