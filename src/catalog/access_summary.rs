//! What the record of a run says about its roles and users.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::count::counted;
use crate::model::{AccessRules, METADATA_READER};

/// The greatest number of hashes in a summary. If none of them is left, the others are taken to be gone, too.
const MAX_HASHES: usize = 100;

/// The roles and users of a run without their names, so that a command without the encryption key can compare them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AccessSummary {
    pub roles: u64,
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
        self.hashes.is_empty() && self.assignments == 0
    }

    /// True if the hashes are those of only some roles and users.
    fn is_sample(&self) -> bool {
        self.roles.saturating_add(self.users) > self.hashes.len() as u64
    }

    /// True if the summary may mislead, because a release up to 0.2.0 has counted the built-in [`METADATA_READER`].
    pub fn may_count_built_in_role(&self) -> bool {
        self.hashes.contains(&hash_of_built_in_role()) || self.is_sample() && self.roles == 1
    }

    /// True if the only role that the summary counts is the built-in [`METADATA_READER`].
    pub fn counts_only_built_in_role(&self) -> bool {
        self.roles == 1 && self.hashes.contains(&hash_of_built_in_role())
    }

    /// The summary without the built-in [`METADATA_READER`]. If only assignments remain, it has no hashes of them, and
    /// shows no loss.
    pub fn without_built_in_role(&self) -> Self {
        let mut rest = self.clone();
        if rest.hashes.remove(&hash_of_built_in_role()) {
            rest.roles = rest.roles.saturating_sub(1);
        }
        rest
    }

    /// True if a server with the `present` rules has lost all of the run's roles, or all of its users.
    pub fn has_vanished_from(&self, present: &AccessRules) -> bool {
        self.vanished_part(present).is_some()
    }

    /// What a server with the `present` rules has lost entirely: "roles", "users" or "roles and users".
    pub fn vanished_part(&self, present: &AccessRules) -> Option<&'static str> {
        if self.hashes.is_empty() {
            return None;
        }
        if self.hashes.is_disjoint(&hashes_of_names(present))
            && self.hashes.is_disjoint(&hashes_of_assignments(present))
        {
            return Some("roles and users");
        }
        // If the hashes are only a sample, it may have no role, and only the number of roles can be compared.
        let is_saved =
            |role: &String| self.is_sample() || self.hashes.contains(&hash_of_role(role));
        if self.roles > 0 && !present.roles.keys().any(is_saved) {
            return Some("roles");
        }
        // Other users are no loss, because a new user often takes the place of an old one to change a key.
        (self.users > 0 && present.users.is_empty()).then_some("users")
    }
}

impl fmt::Display for AccessSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let roles = counted(self.roles, "role");
        let users = counted(self.users, "user");
        let assignments = counted(self.assignments, "assignment");
        write!(f, "{roles}, {users} and {assignments}")
    }
}

fn hashes_of_names(rules: &AccessRules) -> BTreeSet<String> {
    let roles = rules.roles.keys().map(|it| hash_of_role(it));
    let users = rules.users.keys().map(|it| short_hash("user", it));
    roles.chain(users).collect()
}

/// The hash of a custom role. It differs from that of a built-in role with the same name.
fn hash_of_role(name: &str) -> String {
    let kind = if name == METADATA_READER {
        "custom role"
    } else {
        "role"
    };
    short_hash(kind, name)
}

fn hash_of_built_in_role() -> String {
    short_hash("role", METADATA_READER)
}

fn hashes_of_assignments(rules: &AccessRules) -> BTreeSet<String> {
    let all = rules.assignments.iter();
    all.map(|it| short_hash(&it.role, &it.holder)).collect()
}

fn short_hash(kind: &str, name: &str) -> String {
    blake3::hash(format!("{kind}\n{name}").as_bytes()).to_hex()[..16].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(roles: &str, users: &str) -> AccessRules {
        let user = serde_json::json!({"is_active": true});
        let roles = roles
            .split_whitespace()
            .map(|it| (it.to_owned(), BTreeSet::new()));
        let users = users
            .split_whitespace()
            .map(|it| (it.to_owned(), serde_json::from_value(user.clone()).unwrap()));
        AccessRules {
            roles: roles.collect(),
            users: users.collect(),
            ..AccessRules::default()
        }
    }

    #[test]
    fn all_roles_or_all_users_vanish_on_their_own() {
        let saved = AccessSummary::of(&rules("r s", "u v"));
        for (roles, users, vanished) in [
            ("r s", "u v", None),
            ("s", "v", None),
            ("r", "new", None),
            ("", "u", Some("roles")),
            ("new", "u", Some("roles")),
            ("r", "", Some("users")),
            ("", "", Some("roles and users")),
        ] {
            assert_eq!(
                saved.vanished_part(&rules(roles, users)),
                vanished,
                "{roles}; {users}"
            );
        }
        for only_one_kind in [rules("r", ""), rules("", "u")] {
            assert_eq!(
                AccessSummary::of(&only_one_kind).vanished_part(&only_one_kind),
                None
            );
        }
    }

    #[test]
    fn a_sample_without_the_role_is_no_loss() {
        let users = Vec::from_iter((0..2_000).map(|it| format!("u{it}"))).join(" ");
        let saved = AccessSummary::of(&rules("r", &users));
        assert!(!saved.hashes.contains(&short_hash("role", "r")));
        assert_eq!(saved.vanished_part(&rules("r", &users)), None);
        assert_eq!(saved.vanished_part(&rules("", &users)), Some("roles"));
    }
}
