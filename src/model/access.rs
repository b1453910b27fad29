//! Roles, users and their assignments: who may do what on a server. There are no keys in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{CollectionName, matches_glob};

/// The member of a permission's scope that holds a name or a pattern of collections.
const COLLECTION: &str = "collection";
/// The member of a permission's scope that holds an id or a pattern of objects.
const OBJECT: &str = "object";

/// A role that newer servers have built in. On older ones, a user can create a role of this name.
pub(crate) const METADATA_READER: &str = "operator_metadata_reader";

/// What a server's API manages. Built-in roles, and the users of its environment, appear only in assignments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AccessRules {
    pub roles: BTreeMap<String, BTreeSet<Permission>>,
    pub users: BTreeMap<String, User>,
    pub assignments: BTreeSet<Assignment>,
    /// The dialect of the server that has listed the rules, or for which they were translated.
    #[serde(skip)]
    pub dialect: Dialect,
}

/// How a server understands permissions and users. A newer dialect is greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Dialect {
    /// True if `.*` in a pattern matches any text. An older server replaces every `*` by `.*`, so there `Doc.*` does not
    /// match `Doc`. A server that keeps `.*` spells that pattern `Doc..*`.
    pub keeps_dot_star: bool,
    /// True if a permission on some objects applies to all objects.
    pub ignores_objects: bool,
    /// True if a user can expire. An older server ignores the expiry of a new user.
    pub has_expiry: bool,
}

/// An action and what it applies to, as the server writes them: `{"action": "read_data", "data": {"collection": "*"}}`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Permission {
    action: String,
    #[serde(flatten)]
    scopes: BTreeMap<String, BTreeMap<String, String>>,
}

/// A database user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct User {
    /// False if somebody has deactivated the user. An expiry does not change it.
    pub is_active: bool,
    /// When the user's key stops working; `None` if never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
}

impl User {
    /// The user as it counts at the time `now`. An expired user counts as deactivated, because a server refuses to
    /// create one with an expiry in the past.
    pub fn as_of(self, now: Timestamp) -> User {
        if self.expires_at.is_some_and(|end| end <= now) {
            return User {
                is_active: false,
                expires_at: None,
            };
        }
        self
    }

    /// True if the key of this user can work after that of `other` has expired.
    pub fn outlives(self, other: User, now: Timestamp) -> bool {
        match other.expires_at {
            None => false,
            Some(end) if end <= now => self.as_of(now).is_active,
            Some(end) => self.expires_at.is_none_or(|own| own > end),
        }
    }

    /// The expiry in words: `never`, or `at` and the time.
    pub fn describe_expiry(self) -> String {
        self.expires_at
            .map_or_else(|| "never".to_owned(), |end| format!("at {end}"))
    }
}

/// Somebody has a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub kind: HolderKind,
    pub holder: String,
    pub role: String,
}

/// Who can have a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HolderKind {
    /// A user with an API key.
    User,
    OidcUser,
    OidcGroup,
}

/// A part of some rules that others lack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccessItem {
    Role(String, BTreeSet<Permission>),
    /// One permission of a role that both have.
    Permission(String, Permission),
    User(String, User),
    Assignment(Assignment),
}

impl AccessRules {
    /// What `other` lacks, in an order in which it can be added.
    pub fn missing_in(&self, other: &AccessRules) -> Vec<AccessItem> {
        let mut items = Vec::new();
        for (name, permissions) in &self.roles {
            let Some(there) = other.roles.get(name) else {
                items.push(AccessItem::Role(name.clone(), permissions.clone()));
                continue;
            };
            let missing = permissions.difference(there);
            items.extend(missing.map(|it| AccessItem::Permission(name.clone(), it.clone())));
        }
        let users = self.users.iter();
        let users = users.filter(|(name, _)| !other.users.contains_key(*name));
        items.extend(users.map(|(name, user)| AccessItem::User(name.clone(), *user)));
        let assignments = self.assignments.difference(&other.assignments);
        items.extend(assignments.cloned().map(AccessItem::Assignment));
        items
    }

    /// The users who are active here, and deactivated or expired in `other`.
    pub fn deactivated_in<'a>(
        &'a self,
        other: &'a AccessRules,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a str> {
        self.users.iter().filter_map(move |(name, user)| {
            let is_off = user.as_of(now).is_active && !other.users.get(name)?.as_of(now).is_active;
            is_off.then_some(name.as_str())
        })
    }

    /// The users who will expire at another time in `other`, or on only one side.
    pub fn expiring_differently_in<'a>(
        &'a self,
        other: &'a AccessRules,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a str> {
        self.users.iter().filter_map(move |(name, user)| {
            let differs =
                user.as_of(now).expires_at != other.users.get(name)?.as_of(now).expires_at;
            differs.then_some(name.as_str())
        })
    }

    /// True if a user has an expiry.
    pub fn has_expiry(&self) -> bool {
        self.users.values().any(|it| it.expires_at.is_some())
    }

    /// True if a pattern has `..*`, which servers of every dialect list, with different meanings. A server that keeps
    /// `.*` lists no other dot before a star.
    pub fn has_ambiguous_pattern(&self) -> bool {
        let scopes = self
            .roles
            .values()
            .flatten()
            .flat_map(|it| it.scopes.values());
        scopes
            .flat_map(BTreeMap::values)
            .any(|it| it.contains("..*"))
    }

    /// Spells each pattern so that it matches the same names on a server of the dialect `to`, as that server lists it.
    pub fn translate(&mut self, to: Dialect) {
        let from = std::mem::replace(&mut self.dialect, to);
        for permissions in self.roles.values_mut() {
            *permissions = permissions
                .iter()
                .map(|it| it.translated(from, to))
                .collect();
        }
    }

    /// Lets permissions follow collections to their new names. One that has the old name gets the new one. One whose
    /// pattern matches only the old name stays, and is joined by one with the new name.
    pub fn rename(&mut self, renames: &[(CollectionName, CollectionName)]) {
        let dialect = self.dialect;
        let follow = |permission: &Permission| {
            let Some(pattern) = permission.collection() else {
                return vec![permission.clone()];
            };
            if let Some((_, new)) = renames.iter().find(|(old, _)| old.as_str() == pattern) {
                return vec![permission.on(new)];
            }
            let lost = renames.iter();
            let lost = lost.filter(|(old, new)| {
                permission.applies_to(old, dialect) && !permission.applies_to(new, dialect)
            });
            let added = lost.map(|(_, new)| permission.on(new));
            added.chain([permission.clone()]).collect()
        };
        for permissions in self.roles.values_mut() {
            *permissions = permissions.iter().flat_map(follow).collect();
        }
    }

    /// The roles that are known to lose an action when an alias moves from `old` to `new`, even with the permissions
    /// that they get from `added`, which has the same dialect. A regular expression may match `new`, so it counts as
    /// access.
    pub fn losing_access(
        &self,
        old: &CollectionName,
        new: &CollectionName,
        added: Option<&AccessRules>,
    ) -> Vec<&str> {
        let mut losing = Vec::new();
        for (role, permissions) in &self.roles {
            let more = added.and_then(|it| it.roles.get(role));
            let kept = permissions
                .iter()
                .chain(more.into_iter().flatten())
                .filter(|it| {
                    it.applies_to(new, self.dialect)
                        || it.regular_expression(self.dialect).is_some()
                });
            let kept = BTreeSet::from_iter(kept.map(|it| &it.action));
            let mut used = permissions
                .iter()
                .filter(|it| it.works_through_alias() && it.applies_to(old, self.dialect));
            if used.any(|it| !kept.contains(&it.action)) {
                losing.push(role.as_str());
            }
        }
        losing
    }

    /// The patterns that are neither names nor globs. Only the server knows which collections they match.
    pub fn regular_expressions(&self) -> BTreeSet<&str> {
        let permissions = self.roles.values().flatten();
        permissions
            .filter_map(|it| it.regular_expression(self.dialect))
            .collect()
    }

    /// Removes the permissions on a user or a group without a name, and returns them. Servers up to 1.36 cut a name at its
    /// first `/` when they list it, and every server takes an empty name for `*`.
    pub fn take_nameless(&mut self) -> Vec<AccessItem> {
        self.take_permissions(|permission| {
            let mut patterns = permission.scopes.values().flatten();
            patterns
                .any(|(what, name)| name.is_empty() && ["group", "users"].contains(&what.as_str()))
        })
    }

    /// Removes the permissions that `is_taken` accepts, and returns them.
    pub fn take_permissions(&mut self, is_taken: impl Fn(&Permission) -> bool) -> Vec<AccessItem> {
        let mut taken = Vec::new();
        for (role, permissions) in &mut self.roles {
            let found = permissions.iter().filter(|it| is_taken(it));
            taken.extend(found.map(|it| AccessItem::Permission(role.clone(), it.clone())));
            permissions.retain(|it| !is_taken(it));
        }
        taken
    }

    /// Removes the built-in [`METADATA_READER`] and its assignments, which releases up to 0.2.0 have saved like a custom
    /// role. A custom role of that name stays: it cannot have `read_backups`, which came with the built-in role.
    pub fn remove_built_in_role(&mut self) {
        let mut permissions = self.roles.get(METADATA_READER).into_iter().flatten();
        if permissions.any(|it| it.action == "read_backups") {
            self.roles.remove(METADATA_READER);
            self.assignments.retain(|it| it.role != METADATA_READER);
        }
    }

    /// Removes the permissions that name exactly this collection.
    pub fn leave_out(&mut self, collection: &CollectionName) {
        for permissions in self.roles.values_mut() {
            permissions.retain(|it| it.collection() != Some(collection.as_str()));
        }
    }
}

impl Permission {
    fn collection(&self) -> Option<&str> {
        let mut scopes = self.scopes.values();
        scopes.find_map(|scope| scope.get(COLLECTION).map(String::as_str))
    }

    /// True if the permission is limited to some objects.
    pub fn names_objects(&self) -> bool {
        let mut scopes = self.scopes.values();
        scopes.any(|scope| scope.get(OBJECT).is_some_and(|it| it != "*"))
    }

    fn translated(&self, from: Dialect, to: Dialect) -> Permission {
        let mut translated = self.clone();
        for (what, pattern) in translated.scopes.values_mut().flatten() {
            if what != OBJECT {
                *pattern = translate_pattern(pattern, from, to);
            } else if to.ignores_objects && pattern == ".*" {
                // No id is empty, so this pattern is no limit.
                "*".clone_into(pattern);
            }
        }
        translated
    }

    /// The pattern of collections, if it is neither a name nor a glob.
    fn regular_expression(&self, dialect: Dialect) -> Option<&str> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_*:-".contains(letter);
        let pattern = self.collection()?;
        let oldest = translate_pattern(pattern, dialect, Dialect::default());
        let is_glob = oldest.replace(".*", "*").chars().all(is_plain);
        (!is_glob).then_some(pattern)
    }

    /// True for an action on objects or tenants, and for reading the schema, which applications do through an alias.
    /// Backups, aliases and changes of a schema name the collection itself.
    fn works_through_alias(&self) -> bool {
        let action = &self.action;
        action.ends_with("_data") || action.ends_with("_tenants") || action == "read_collections"
    }

    fn applies_to(&self, name: &CollectionName, dialect: Dialect) -> bool {
        self.collection().is_some_and(|pattern| {
            let oldest = translate_pattern(pattern, dialect, Dialect::default());
            matches_glob(&oldest.replace(".*", "?*"), name.as_str())
        })
    }

    fn on(&self, collection: &CollectionName) -> Permission {
        let mut moved = self.clone();
        let scopes = moved.scopes.values_mut();
        for pattern in scopes.filter_map(|scope| scope.get_mut(COLLECTION)) {
            *pattern = collection.to_string();
        }
        moved
    }
}

/// Spells a pattern that a server of the dialect `from` has listed for one of the dialect `to`. Only an unescaped dot
/// before a star differs: a server that keeps `.*` has a second dot there.
fn translate_pattern(pattern: &str, from: Dialect, to: Dialect) -> String {
    if from.keeps_dot_star == to.keeps_dot_star {
        return pattern.to_owned();
    }
    let mut translated = String::new();
    let mut follows_dot = false;
    let mut is_escaped = false;
    for letter in pattern.chars() {
        if letter == '*' && follows_dot {
            if to.keeps_dot_star {
                translated.push('.');
            } else {
                translated.pop();
            }
        }
        translated.push(letter);
        follows_dot = letter == '.' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
    }
    translated
}

impl Assignment {
    /// The name of the holder, if that is a user with an API key.
    pub fn user(&self) -> Option<&str> {
        (self.kind == HolderKind::User).then_some(self.holder.as_str())
    }
}

impl fmt::Display for AccessItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AccessItem::Role(name, _) => write!(f, "role `{name}`"),
            AccessItem::User(name, _) => write!(f, "user `{name}`"),
            AccessItem::Permission(role, Permission { action, scopes }) => {
                write!(f, "permission `{action}`")?;
                let limits = scopes.values().flatten().filter(|(_, it)| *it != "*");
                for (number, (what, pattern)) in limits.enumerate() {
                    let word = if number == 0 { " on" } else { "," };
                    write!(f, "{word} {what} `{pattern}`")?;
                }
                write!(f, " in role `{role}`")
            }
            AccessItem::Assignment(Assignment { kind, holder, role }) => {
                let kind = match kind {
                    HolderKind::User => "user",
                    HolderKind::OidcUser => "OIDC user",
                    HolderKind::OidcGroup => "OIDC group",
                };
                write!(f, "role `{role}` for {kind} `{holder}`")
            }
        }
    }
}
