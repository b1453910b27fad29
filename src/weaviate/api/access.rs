//! Roles, database users and the assignments of roles.
//!
//! The lists of roles and users silently omit what the key may not read, and a server without RBAC lists no roles. A
//! request for a name that does not exist tells these apart, because it is refused without the permission.

use std::collections::BTreeSet;

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::StatusCode;
use secrecy::SecretString;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::json;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::{
    AccessRules, Assignment, Dialect, HolderKind, METADATA_READER, Permission, User,
};
use crate::weaviate::Capability;
use crate::weaviate::client::Client;
use crate::weaviate::http::reply::Reply;

/// A name that is unlikely to match any pattern in a permission but `*`.
const PERMISSION_PROBE_NAME: &str = "ELYSIACTL_no_such_name";
/// The built-in roles that the API can assign.
const ASSIGNABLE_BUILT_IN_ROLES: [&str; 2] = ["admin", "viewer"];
/// The built-in roles that only the server's environment assigns, on every version.
const ROLES_ASSIGNED_BY_ENVIRONMENT: [&str; 2] = ["root", "read-only"];
/// The words with which the server refuses to list the holders of a role that only its environment assigns. A root
/// user gets the list.
const ASSIGNED_BY_ENVIRONMENT: &str = "role or changing its assignments is not allowed";

#[derive(Deserialize)]
struct ListedRole {
    name: String,
    permissions: Option<BTreeSet<Permission>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedUser {
    user_id: String,
    db_user_type: String,
    active: bool,
    #[serde(default, deserialize_with = "deserialize_expiry")]
    expires_at: Option<Timestamp>,
}

impl ListedUser {
    fn user(&self) -> User {
        User {
            is_active: self.active,
            expires_at: self.expires_at,
        }
    }
}

/// Reads an expiry. A server accepts the last day of the year 9999, which a [`Timestamp`] cannot hold, so such a user
/// expires a day earlier.
fn deserialize_expiry<'de, D: Deserializer<'de>>(
    from: D,
) -> std::result::Result<Option<Timestamp>, D::Error> {
    let Some(text) = Option::<String>::deserialize(from)? else {
        return Ok(None);
    };
    let mut parsed = text.parse();
    if parsed.is_err() && text.starts_with("9999-12-3") {
        parsed = Timestamp::from_second(Timestamp::MAX.as_second());
    }
    parsed.map(Some).map_err(D::Error::custom)
}

#[derive(Deserialize)]
struct ListedHolder {
    #[serde(rename = "userId", alias = "groupId")]
    name: String,
    #[serde(rename = "userType")]
    user_type: Option<String>,
}

/// The calls for roles, database users and the assignments of roles.
#[derive(Clone, Copy)]
pub struct AccessCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl AccessCalls<'_> {
    /// The custom roles, the database users, and the assignments that the API can make. Refuses a server without RBAC,
    /// and a key that may not read all of them.
    pub(crate) async fn rules(self) -> Result<AccessRules> {
        let roles = self.roles().await?;
        self.probe_permission_status(&format!("users/db/{PERMISSION_PROBE_NAME}"), "read_users")
            .await?;
        let groups = format!("authz/groups/{PERMISSION_PROBE_NAME}/roles/oidc");
        // Older servers have no such path.
        let has_groups = self
            .probe_permission_status(&groups, "read_groups")
            .await?
            .is_success();
        let mut rules = AccessRules {
            dialect: self.dialect(),
            ..AccessRules::default()
        };
        let users: Vec<ListedUser> = self
            .client
            .parse("list users", &self.client.get("users/db").await?)?;
        for user in users.into_iter().filter(|it| it.db_user_type == "db_user") {
            rules.users.insert(user.user_id.clone(), user.user());
        }
        for ListedRole { name, permissions } in roles {
            if self.is_assigned_by_environment(&name) {
                continue;
            }
            match self.role_assignments(&name, "user").await {
                // A later server has another such role.
                Err(error)
                    if error.reaction() == Reaction::Forbidden
                        && error.message().contains(ASSIGNED_BY_ENVIRONMENT) =>
                {
                    continue;
                }
                users => rules.assignments.extend(users?),
            }
            if has_groups {
                let groups = self.role_assignments(&name, "group").await?;
                rules.assignments.extend(groups);
            }
            if !ASSIGNABLE_BUILT_IN_ROLES.contains(&name.as_str()) {
                rules.roles.insert(name, permissions.unwrap_or_default());
            }
        }
        Ok(rules)
    }

    fn dialect(self) -> Dialect {
        let version = self.client.version();
        Dialect {
            keeps_dot_star: Capability::RegexDotStar.is_in(version),
            ignores_objects: Capability::WholeCollectionPermissions.is_in(version),
            has_expiry: Capability::UserExpiry.is_in(version),
        }
    }

    /// True for a known built-in role of this server that only its environment assigns.
    fn is_assigned_by_environment(self, role: &str) -> bool {
        ROLES_ASSIGNED_BY_ENVIRONMENT.contains(&role)
            || role == METADATA_READER
                && Capability::MetadataReaderRole.is_in(self.client.version())
    }

    /// Like [`AccessCalls::rules`], with the roles alone.
    pub(crate) async fn rules_of_roles(self) -> Result<AccessRules> {
        let roles = self.roles().await?.into_iter();
        Ok(AccessRules {
            roles: roles
                .map(|it| (it.name, it.permissions.unwrap_or_default()))
                .collect(),
            dialect: self.dialect(),
            ..AccessRules::default()
        })
    }

    async fn roles(self) -> Result<Vec<ListedRole>> {
        let reply = self.client.get("authz/roles").await?;
        let roles: Option<Vec<ListedRole>> = self.client.parse("list roles", &reply)?;
        self.probe_permission_status(
            &format!("authz/roles/{PERMISSION_PROBE_NAME}"),
            "read_roles",
        )
        .await?;
        // With RBAC there are always the built-in ones.
        roles.filter(|roles| !roles.is_empty()).ok_or_else(|| {
            let message = format!(
                "{} has no roles: RBAC is not enabled",
                self.client.address()
            );
            Error::new(Kind::Incompatible, message).with_hint(
                "start the server with AUTHORIZATION_RBAC_ENABLED=true, or leave --with-access out",
            )
        })
    }

    /// Sends a GET to `path`, which needs the permission `action` on all names, and returns the HTTP status. Fails with
    /// an error that names the permission if the key lacks it.
    async fn probe_permission_status(self, path: &str, action: &str) -> Result<StatusCode> {
        match self.client.get(path).await {
            Ok(reply) => Ok(reply.status),
            Err(error) if error.reaction() == Reaction::Forbidden => {
                let address = self.client.address();
                let message = format!("the key for {address} lacks `{action}` on `*`");
                Err(Error::new(Kind::Unauthorised, message)
                    .with_hint(self.client.http.permissions_hint()))
            }
            Err(error) => Err(error),
        }
    }

    /// The users or the groups that have a role.
    async fn role_assignments(self, role: &str, of: &str) -> Result<Vec<Assignment>> {
        let path = format!("authz/roles/{}/{of}-assignments", encode_path_segment(role));
        let reply = self.client.get(&path).await?;
        let holders: Option<Vec<ListedHolder>> = self.client.parse("list assignments", &reply)?;
        let assignment = |it: ListedHolder| Assignment {
            kind: match it.user_type.as_deref() {
                None => HolderKind::OidcGroup,
                Some("oidc") => HolderKind::OidcUser,
                Some(_) => HolderKind::User,
            },
            holder: it.name,
            role: role.to_owned(),
        };
        Ok(holders.into_iter().flatten().map(assignment).collect())
    }

    /// False if the server runs without `AUTHENTICATION_DB_USERS_ENABLED`.
    pub(crate) async fn has_database_users(self) -> Result<bool> {
        let path = format!("users/db/{PERMISSION_PROBE_NAME}");
        Ok(self.probe_permission_status(&path, "read_users").await?
            != StatusCode::UNPROCESSABLE_ENTITY)
    }

    /// Creates a role. One with this name is left as it is.
    pub(crate) async fn create_role(
        self,
        name: &str,
        permissions: &BTreeSet<Permission>,
    ) -> Result<()> {
        let role = json!({"name": name, "permissions": permissions});
        let reply = self.client.post("authz/roles", &role).await?;
        self.require_success_or_conflict("create a role", &reply)
    }

    pub(crate) async fn add_permission(self, role: &str, permission: &Permission) -> Result<()> {
        let path = format!("authz/roles/{}/add-permissions", encode_path_segment(role));
        let body = json!({"permissions": [permission]});
        self.client
            .expect_ok("add a permission", &self.client.post(&path, &body).await?)
    }

    /// Reads one database user.
    pub(crate) async fn database_user(self, name: &str) -> Result<User> {
        let reply = self
            .client
            .get(&format!("users/db/{}", encode_path_segment(name)))
            .await?;
        let listed: ListedUser = self.client.parse("read a user", &reply)?;
        Ok(listed.user())
    }

    /// Creates a user and returns its key; `None` if the name is taken. A server refuses an expiry in the past, and any
    /// expiry if it has no licence.
    pub(crate) async fn create_user(
        self,
        name: &str,
        expires_at: Option<Timestamp>,
    ) -> Result<Option<SecretString>> {
        let path = format!("users/db/{}", encode_path_segment(name));
        let body = expires_at.map_or_else(|| json!({}), |end| json!({"expiresAt": end}));
        let reply = self.client.post(&path, &body).await?;
        if reply.status == StatusCode::CONFLICT {
            return Ok(None);
        }
        self.parse_api_key("create a user", &reply).map(Some)
    }

    /// Gives a user a new key; the old one no longer works.
    pub(crate) async fn rotate_key(self, name: &str) -> Result<SecretString> {
        let path = format!("users/db/{}/rotate-key", encode_path_segment(name));
        self.parse_api_key("replace a key", &self.client.post(&path, &json!({})).await?)
    }

    pub(crate) async fn deactivate_user(self, name: &str) -> Result<()> {
        let path = format!("users/db/{}/deactivate", encode_path_segment(name));
        self.require_success_or_conflict(
            "deactivate a user",
            &self.client.post(&path, &json!({})).await?,
        )
    }

    pub(crate) async fn assign_role(self, assignment: &Assignment) -> Result<()> {
        let (holders, member, kind) = match assignment.kind {
            HolderKind::User => ("users", "userType", "db"),
            HolderKind::OidcUser => ("users", "userType", "oidc"),
            HolderKind::OidcGroup => ("groups", "groupType", "oidc"),
        };
        let path = format!(
            "authz/{holders}/{}/assign",
            encode_path_segment(&assignment.holder)
        );
        let body = json!({"roles": [assignment.role], member: kind});
        match self.client.post(&path, &body).await {
            // The status is 500, but a retry does not help.
            Err(error) if assignment.kind == HolderKind::OidcUser && !self.has_oidc().await? => {
                let message = format!("{} has no OIDC", self.client.address());
                Err(self.client.http.refusal_error(message).with_cause(error))
            }
            reply => self.client.expect_ok("assign a role", &reply?),
        }
    }

    async fn has_oidc(self) -> Result<bool> {
        let reply = self.client.get(".well-known/openid-configuration").await?;
        Ok(reply.status != StatusCode::NOT_FOUND)
    }

    /// Fails unless the reply is a success or a conflict. Status 409 means that an earlier try has done it.
    fn require_success_or_conflict(self, doing: &str, reply: &Reply) -> Result<()> {
        match reply.status {
            StatusCode::CONFLICT => Ok(()),
            _ => self.client.expect_ok(doing, reply),
        }
    }

    fn parse_api_key(self, doing: &str, reply: &Reply) -> Result<SecretString> {
        #[derive(Deserialize)]
        struct NewKey {
            apikey: String,
        }
        let NewKey { apikey } = self.client.parse(doing, reply)?;
        Ok(apikey.into())
    }
}

/// Encodes a name as one segment of a URL path. The names of groups often have slashes.
fn encode_path_segment(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-');
    utf8_percent_encode(name, ESCAPED).to_string()
}
