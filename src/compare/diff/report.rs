//! The result of a comparison: the listed differences, their number, and what could not be compared.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::format::{Digest, Part, Tallies};
use crate::job::{TenantTally, Verdict};
use crate::model::Key;

/// How an object or an alias differs between the two ends of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Only the first end has the object or alias.
    Missing,
    /// Only the second end has the object or alias.
    Extra,
    /// Both ends have the object, with different contents.
    Different,
    /// The first end has the same key more than once.
    RepeatedInOne,
    /// The second end has the same key more than once.
    RepeatedInTwo,
}

impl Change {
    /// The name of this kind of difference in JSON output.
    pub fn name(self) -> &'static str {
        match self {
            Change::Missing => "missing",
            Change::Extra => "extra",
            Change::Different => "different",
            Change::RepeatedInOne => "repeated in A",
            Change::RepeatedInTwo => "repeated in B",
        }
    }
}

/// One difference between the two ends of a comparison: in a setting, an alias, a tenant or an object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Difference {
    /// A setting of the schema that differs.
    Setting {
        /// A JSON pointer with both values, such as `/replicationConfig/factor: A has 1, B has 3`.
        detail: String,
    },
    /// An alias that only one end has.
    Alias {
        /// The name of the alias.
        name: String,
        /// Which end has the alias: the first for `Missing`, the second for `Extra`.
        change: Change,
    },
    /// A tenant that only one end has, or whose state differs.
    Tenant {
        /// The name of the tenant.
        name: String,
        /// The tenant's state at the first end; `None` if it does not exist there.
        one: Option<String>,
        /// The tenant's state at the second end; `None` if it does not exist there.
        two: Option<String>,
    },
    /// An object that only one end has, that differs, or that is repeated.
    Object {
        /// The tenant and id of the object.
        key: Key,
        /// How the object differs.
        change: Change,
        /// The first `MAX_LISTED_PARTS` properties and vectors in which the object differs.
        parts: Vec<Part>,
        /// The number of all properties and vectors in which the object differs.
        part_count: usize,
    },
}

/// The maximum number of differing parts that are listed for one object.
pub const MAX_LISTED_PARTS: usize = 20;

/// The numbers of differences that a comparison has found, by kind, including those that are not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of schema settings that differ.
    pub settings: u64,
    /// The number of aliases that only one end has.
    pub aliases: u64,
    /// The number of tenants that only one end has, or whose state differs.
    pub tenants: u64,
    /// The number of objects that only the first end has.
    pub missing: u64,
    /// The number of objects that only the second end has.
    pub extra: u64,
    /// The number of objects that both ends have with different contents.
    pub different: u64,
    /// How many of the `different` objects have a value or a vector that a merge must not erase. No job records it.
    pub protected: u64,
    /// The number of objects that repeat a key at the same end. The first object with each key is not counted.
    pub repeated: u64,
    /// The number of objects that were not compared, because they could not be read at one of the ends.
    pub unreadable: u64,
    /// The number of differences with a known reason, for each reason. The other counts do not include these
    /// differences.
    pub explained: BTreeMap<&'static str, u64>,
}

impl Counts {
    /// The total number of differences.
    pub fn differences(&self) -> u64 {
        self.settings + self.aliases + self.tenants + self.objects()
    }

    /// The number of objects that differ in any way.
    pub fn objects(&self) -> u64 {
        self.missing + self.extra + self.different + self.repeated
    }

    /// Adds the numbers of differing, unreadable and explained objects from `objects`. The numbers of settings, aliases
    /// and tenants stay as they are.
    pub(super) fn add_object_counts(&mut self, objects: Counts) {
        self.missing += objects.missing;
        self.extra += objects.extra;
        self.different += objects.different;
        self.protected += objects.protected;
        self.repeated += objects.repeated;
        self.unreadable += objects.unreadable;
        for (why, count) in objects.explained {
            *self.explained.entry(why).or_default() += count;
        }
    }

    pub(super) fn count_object_difference(&mut self, change: Change) {
        let counter = match change {
            Change::Missing => &mut self.missing,
            Change::Extra => &mut self.extra,
            Change::Different => &mut self.different,
            Change::RepeatedInOne | Change::RepeatedInTwo => &mut self.repeated,
        };
        *counter += 1;
    }
}

/// The number and the digests of the objects that a comparison has read at one end.
#[derive(Clone, Debug, Default)]
pub struct EndTally {
    /// The name of the end as the user sees it.
    pub title: String,
    /// The number of objects that were read.
    pub objects: u64,
    /// The digest of all objects that were read at this end.
    pub digest: Digest,
    /// The number and the digest of the objects that were read in each tenant, sorted by the tenant's name.
    pub tenants: Vec<TenantTally>,
}

impl EndTally {
    /// Creates the tally of an end with this title, at which no object has been read yet.
    pub(super) fn empty_with_title(title: &str) -> Self {
        EndTally {
            title: title.to_owned(),
            ..EndTally::default()
        }
    }

    /// Builds the tally of a whole end from the object counts and digests of its tenants.
    pub(super) fn from_tallies(title: String, tallies: Tallies) -> Self {
        EndTally {
            title,
            objects: tallies.count(),
            digest: tallies.digest(),
            tenants: tallies.into_sorted(),
        }
    }
}

/// The result of comparing two ends.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The words for the two ends in a job's findings, such as "the archive" and "the collection".
    pub(crate) ends: [&'static str; 2],
    /// True if earlier attempts of a job have compared some of the objects.
    pub(crate) is_resumed: bool,
    /// The number and the digests of the objects that were read at the first end.
    pub one: EndTally,
    /// The number and the digests of the objects that were read at the second end.
    pub two: EndTally,
    /// The numbers of differences by kind, including those that are not listed.
    pub counts: Counts,
    /// The first differences that were found, up to the requested limit. Those of objects are sorted by key.
    pub shown: Vec<Difference>,
    /// Descriptions of what was not compared, one sentence fragment each. If this list is not empty, the ends may
    /// differ even if no difference was found.
    pub left_out: Vec<String>,
    /// Remarks for the user that do not affect the verdict, one sentence fragment each.
    pub notes: Vec<String>,
}

impl Default for Comparison {
    fn default() -> Self {
        Comparison {
            ends: ["the archive", "the collection"],
            is_resumed: false,
            one: EndTally::default(),
            two: EndTally::default(),
            counts: Counts::default(),
            shown: Vec::new(),
            left_out: Vec::new(),
            notes: Vec::new(),
        }
    }
}

impl Comparison {
    /// The exit code of a program whose result is this comparison.
    pub fn exit_code(&self) -> u8 {
        self.verdict().exit_code()
    }

    /// Returns the verdict of the comparison. It is `Complete` only if everything was compared and nothing differs.
    pub fn verdict(&self) -> Verdict {
        match self.counts.differences() {
            0 if self.left_out.is_empty() && self.counts.unreadable == 0 => Verdict::Complete,
            0 => Verdict::Incomplete,
            _ => Verdict::Different,
        }
    }
}
