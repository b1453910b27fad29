//! The options of a copy.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::job::ConflictPolicy;
use crate::live::source::Inactive;
use crate::model::CollectionName;
use crate::pipe::TenantMove;
use crate::receiver::Reshape;
use crate::session::subset::Subset;

/// The options for the copy of one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CopyOptions {
    /// The name of the source collection.
    pub collection: CollectionName,
    /// The name of the target collection.
    pub name: CollectionName,
    /// The selected tenants, as names or patterns; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// True to let the target's server compute missing vectors.
    pub revectorize: bool,
    /// True to leave cross-references out, and the properties that hold them.
    pub skip_references: bool,
    /// True to write to an existing collection.
    pub merge: bool,
    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// True to continue if the server creates the schema with differences or does not support some settings.
    pub force_schema: bool,
    /// The user's changes to the schema.
    pub reshape: Reshape,
    /// True to compare every object of the target with the source after the copy.
    pub verify: bool,
    /// True to also copy the changes that are made in the source while the copy runs.
    pub catch_up: bool,
    /// The alias that is moved to the target collection at the end of the copy.
    pub switch_alias: Option<String>,
    /// Set to block writes to the source while the last changes are copied.
    pub block_writes: Option<BlockWrites>,
    /// The tenant that gets the objects of a source without tenants, or those of its only selected tenant.
    #[serde(default)]
    pub tenant_for_all: Option<String>,
    /// The source tenant that is copied under another name, with that name. It is set once the schema of the source is
    /// known.
    #[serde(skip)]
    pub(crate) moved: Option<TenantMove>,
    /// True to complete a text that is converted to a date: a missing time becomes midnight, and a missing zone UTC.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) coerce_dates: bool,
    /// If set, the target is kept as a standby, and the value limits how many objects one sync may delete there.
    #[serde(default)]
    pub(crate) sync: Option<MaxDeletes>,
    /// True to take an existing collection without a record as the standby.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) adopts: bool,
    /// True if the user has not given the name of the source collection itself, so that its deletion does not stop the
    /// copy of the other collections.
    #[serde(skip)]
    pub(crate) is_matched: bool,
    /// The hash of the user's changes to the schema. It stands for `reshape` in a job that has recorded only the
    /// changed schema.
    pub(crate) reshape_hash: Option<String>,
}

impl CopyOptions {
    /// The options that copy everything in `collection` into a new collection called `name`.
    pub fn new(collection: CollectionName, name: CollectionName) -> Self {
        CopyOptions {
            collection,
            name,
            tenants: Vec::new(),
            inactive: Inactive::Refuse,
            subset: Subset::default(),
            skip_vectors: false,
            revectorize: false,
            skip_references: false,
            merge: false,
            on_conflict: ConflictPolicy::Overwrite,
            force_schema: false,
            reshape: Reshape::default(),
            verify: false,
            catch_up: false,
            switch_alias: None,
            block_writes: None,
            tenant_for_all: None,
            moved: None,
            coerce_dates: false,
            sync: None,
            adopts: false,
            is_matched: false,
            reshape_hash: None,
        }
    }
}

/// How writes to the source are blocked at the end of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockWrites {
    /// The longest time for which writes are blocked. If the last changes are not copied by then, writes are allowed
    /// again and the attempt stops.
    pub at_most: Duration,
    /// True to keep writes to the source blocked after the copy has succeeded.
    pub stays: bool,
    /// How long the source stays blocked after an alias was switched; `None` for a default that depends on the server.
    pub drain: Option<Duration>,
}

/// The most objects that one sync may delete in a standby.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MaxDeletes {
    /// A sync may delete a tenth of the standby's objects, or up to five objects if those are less than half of all.
    #[default]
    Default,
    Objects(u64),
    /// A sync may delete this percentage of the objects in the standby.
    Percent(f64),
}

impl MaxDeletes {
    pub const TENTH: MaxDeletes = MaxDeletes::Percent(10.0);
    const FEW: u64 = 5;

    /// True if this limit allows a sync to delete `deleted` objects out of a total `of`.
    pub fn allows_deleting(self, deleted: u64, of: u64) -> bool {
        match self {
            MaxDeletes::Default => {
                Self::TENTH.allows_deleting(deleted, of) || deleted <= Self::FEW && deleted * 2 < of
            }
            MaxDeletes::Objects(most) => deleted <= most,
            MaxDeletes::Percent(most) => deleted as f64 * 100.0 <= most * of as f64,
        }
    }
}

impl fmt::Display for MaxDeletes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MaxDeletes::Default => Self::TENTH.fmt(f),
            MaxDeletes::Objects(most) => write!(f, "{most}"),
            MaxDeletes::Percent(most) => write!(f, "{most}%"),
        }
    }
}

impl FromStr for MaxDeletes {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = match text.strip_suffix('%') {
            Some(number) => {
                let percent = number.trim_end().parse::<f64>().ok();
                let percent = percent.filter(|it| (0.0..=100.0).contains(it));
                percent.map(MaxDeletes::Percent)
            }
            None => text.parse().ok().map(MaxDeletes::Objects),
        };
        parsed.ok_or("expected a number of objects, or a share from 0% to 100%")
    }
}
