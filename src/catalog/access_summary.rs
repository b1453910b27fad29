//! What the record of a run says about its roles and users.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::count::counted;
use crate::model::AccessRules;

/// The greatest number of hashes in a summary. If none of them is left, the others are taken to be gone, too.
const MAX_HASHES: usize = 100;

/// The roles and users of a run without their names, so that a command without the encryption key can compare them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AccessSummary {
    roles: u64,
    pub users: u64,
    assignments: u64,
    /// Hashes of the roles and users, or of the assignments if there is nothing else.
    hashes: BTreeSet<String>,
}

impl AccessSummary {
    pub fn of(rules: &AccessRules) -> Self {
        let mut hashes = hashes_of_names(rules);
        if hashes.is_empty() {
            hashes = hashes_of_assignments(rules);
        }
        AccessSummary {
            roles: rules.roles.len() as u64,
            users: rules.users.len() as u64,
            assignments: rules.assignments.len() as u64,
            hashes: hashes.into_iter().take(MAX_HASHES).collect(),
        }
    }

    /// True if there is nothing to restore.
    pub fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    /// True if the run has saved roles or users, and a server with the `present` rules has none of them.
    pub fn has_vanished_from(&self, present: &AccessRules) -> bool {
        !self.is_empty()
            && self.hashes.is_disjoint(&hashes_of_names(present))
            && self.hashes.is_disjoint(&hashes_of_assignments(present))
    }
}

impl fmt::Display for AccessSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (roles, users) = (counted(self.roles, "role"), counted(self.users, "user"));
        let assignments = counted(self.assignments, "assignment");
        write!(f, "{roles}, {users} and {assignments}")
    }
}

fn hashes_of_names(rules: &AccessRules) -> BTreeSet<String> {
    let roles = rules.roles.keys().map(|it| short_hash("role", it));
    let users = rules.users.keys().map(|it| short_hash("user", it));
    roles.chain(users).collect()
}

fn hashes_of_assignments(rules: &AccessRules) -> BTreeSet<String> {
    let all = rules.assignments.iter();
    all.map(|it| short_hash(&it.role, &it.holder)).collect()
}

fn short_hash(kind: &str, name: &str) -> String {
    blake3::hash(format!("{kind}\n{name}").as_bytes()).to_hex()[..16].to_owned()
}
