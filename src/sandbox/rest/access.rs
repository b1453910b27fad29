//! The routes for roles, database users and assignments. The server has no OIDC, and no users in its environment.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::sandbox::server::call::Call;
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::server::settings::Settings;
use crate::sandbox::store::access::{DatabaseUser, Rbac};
use crate::weaviate::Capability;

const ASSIGNABLE_BUILT_IN: [&str; 2] = ["admin", "viewer"];
const METADATA_READER: &str = "operator_metadata_reader";

/// Answers a request below `authz` or `users/db`.
pub(in crate::sandbox) fn route(call: &Call<'_>, method: &str, parts: &[&str]) -> Answer {
    let mut data = call.store.write();
    let now = data.now();
    let Some(rbac) = &mut data.rbac else {
        return match (method, parts) {
            ("GET", [_, _]) => Ok(Reply::ok(&json!([]))),
            (_, ["users", ..]) => Err(Reply::error(422, "db user management is not enabled")),
            _ => Err(Reply::not_found()),
        };
    };
    let body: Value = serde_json::from_str(call.body).unwrap_or_default();
    let settings = call.settings;
    match (method, parts) {
        ("GET", ["authz", "roles"]) => {
            let names = rbac
                .roles
                .keys()
                .map(String::as_str)
                .chain(built_in_roles(settings));
            let names: BTreeSet<&str> = names.collect();
            Ok(Reply::ok(
                &names.iter().map(|it| role(rbac, settings, it)).collect(),
            ))
        }
        (_, ["authz", "roles"]) => create_role(rbac, settings, &body),
        (_, ["authz", "roles", name]) if has_role(rbac, settings, name) => {
            Ok(Reply::ok(&role(rbac, settings, name)))
        }
        (_, ["authz", "roles", name, "add-permissions"]) => {
            let permissions = rbac.roles.get_mut(*name).ok_or_else(Reply::not_found)?;
            add_permissions(permissions, settings, &body);
            Ok(Reply::empty(200))
        }
        (_, ["authz", "roles", name, "user-assignments"]) => {
            let shown = |user| json!({"userId": user, "userType": "db_user"});
            Ok(Reply::ok(
                &holders(&rbac.user_roles, name).map(shown).collect(),
            ))
        }
        (_, ["authz", "roles", name, "group-assignments"]) => {
            let shown = |group| json!({"groupId": group, "groupType": "oidc"});
            Ok(Reply::ok(
                &holders(&rbac.group_roles, name).map(shown).collect(),
            ))
        }
        (_, ["authz", "groups", group, "roles", _]) => {
            let shown = |name| json!({"name": name, "permissions": null});
            Ok(Reply::ok(
                &roles(&rbac.group_roles, group).map(shown).collect(),
            ))
        }
        (_, ["authz", kind, holder, "assign"]) => assign(rbac, settings, kind, holder, &body),
        (_, ["users", "db"]) => {
            let shown = rbac.users.iter().map(|(name, it)| user(rbac, name, it));
            Ok(Reply::ok(&shown.collect()))
        }
        ("GET", ["users", "db", name]) => {
            let found = rbac.users.get(*name).ok_or_else(Reply::not_found)?;
            Ok(Reply::ok(&user(rbac, name, found)))
        }
        (_, ["users", "db", name]) => {
            let expires_at = requested_expiry(rbac, settings, &body, now)?;
            create_user(rbac, name, expires_at)
        }
        (_, ["users", "db", name, change]) => change_user(rbac, name, change),
        _ => Err(Reply::not_found()),
    }
}

fn built_in_roles(settings: &Settings) -> Vec<&'static str> {
    let mut roles = vec!["admin", "read-only", "root", "viewer"];
    if settings.has(Capability::MetadataReaderRole) {
        roles.push(METADATA_READER);
    }
    roles
}

fn has_role(rbac: &Rbac, settings: &Settings, name: &str) -> bool {
    built_in_roles(settings).contains(&name) || rbac.roles.contains_key(name)
}

/// A role as the server lists it. The permissions of the built-in roles that cover every resource are left out.
fn role(rbac: &Rbac, settings: &Settings, name: &str) -> Value {
    if name == METADATA_READER && built_in_roles(settings).contains(&name) {
        return json!({"name": name, "permissions": permissions_of_metadata_reader()});
    }
    let permissions = rbac.roles.get(name).cloned().unwrap_or_default();
    json!({"name": name, "permissions": permissions})
}

fn permissions_of_metadata_reader() -> Value {
    json!([
        {"action": "read_collections", "collections": {"collection": "*"}},
        {"action": "read_tenants", "tenants": {"collection": "*", "tenant": "*"}},
        {"action": "read_nodes", "nodes": {"collection": "*", "verbosity": "verbose"}},
        {"action": "read_cluster"},
        {"action": "read_aliases", "aliases": {"alias": "*", "collection": "*"}},
        {"action": "read_replicate", "replicate": {"collection": "*", "shard": "*"}},
        {"action": "read_users", "users": {"users": "*"}},
        {"action": "read_roles", "roles": {"role": "*", "scope": "all"}},
        {"action": "read_groups", "groups": {"group": "*", "groupType": "oidc"}},
        {"action": "read_backups", "backups": {"collection": "*"}},
    ])
}

fn user(rbac: &Rbac, name: &str, user: &DatabaseUser) -> Value {
    const NEVER: &str = "0001-01-01T00:00:00.000Z";
    let roles: Vec<&String> = roles(&rbac.user_roles, name).collect();
    let mut listed = json!({
        "active": user.is_active, "apiKeyFirstLetters": user.key.get(..3), "createdAt": NEVER, "dbUserType": "db_user",
        "lastUsedAt": NEVER, "roles": roles, "userId": name,
    });
    if let Some(end) = &user.expires_at {
        listed["expiresAt"] = end.as_str().into();
    }
    listed
}

type Assignments = BTreeSet<(String, String)>;

fn holders<'a>(all: &'a Assignments, role: &'a str) -> impl Iterator<Item = &'a String> {
    all.iter()
        .filter(move |(_, assigned)| assigned == role)
        .map(|(holder, _)| holder)
}

fn roles<'a>(all: &'a Assignments, holder: &'a str) -> impl Iterator<Item = &'a String> {
    all.iter()
        .filter(move |(name, _)| name == holder)
        .map(|(_, role)| role)
}

fn create_role(rbac: &mut Rbac, settings: &Settings, body: &Value) -> Answer {
    let name = body["name"].as_str().unwrap_or_default();
    if built_in_roles(settings).contains(&name) {
        let message = format!("you cannot create role with the same name as built-in role {name}");
        return Err(Reply::error(400, message));
    }
    if rbac.roles.contains_key(name) {
        let message = format!("role with name {name} already exists");
        return Err(Reply::error(409, message));
    }
    add_permissions(
        rbac.roles.entry(name.to_owned()).or_default(),
        settings,
        body,
    );
    Ok(Reply::empty(201))
}

/// The server fills in the patterns that a permission leaves out.
fn add_permissions(permissions: &mut Vec<Value>, settings: &Settings, body: &Value) {
    for mut permission in body["permissions"].as_array().cloned().unwrap_or_default() {
        let patterns: [(&str, &[&str]); 3] = [
            ("data", &["collection", "object", "tenant"]),
            ("tenants", &["collection", "tenant"]),
            ("aliases", &["collection", "alias"]),
        ];
        for (scope, names) in patterns {
            if let Some(Value::Object(scope)) = permission.get_mut(scope) {
                for name in names {
                    scope.entry(*name).or_insert_with(|| "*".into());
                }
            }
        }
        if settings.has(Capability::WholeCollectionPermissions)
            && let Some(object) = permission.pointer_mut("/data/object")
        {
            *object = "*".into();
        }
        if settings.has(Capability::RegexDotStar) {
            list_dot_stars(&mut permission);
        }
        if !permissions.contains(&permission) {
            permissions.push(permission);
        }
    }
}

/// Rewrites each pattern as a server that keeps `.*` lists it: `Doc.*` becomes `Doc*`, and `Doc..*` stays.
fn list_dot_stars(value: &mut Value) {
    match value {
        Value::Object(members) => members.values_mut().for_each(list_dot_stars),
        Value::String(pattern) => {
            let mut parts: Vec<&str> = pattern.split('*').collect();
            let last = parts.pop().unwrap_or_default();
            let before_star = |part: &str| match without_wildcard_dot(part) {
                Some(rest) if without_wildcard_dot(rest).is_none() => format!("{rest}*"),
                _ => format!("{part}*"),
            };
            *pattern = parts.into_iter().map(before_star).collect::<String>() + last;
        }
        _ => {}
    }
}

/// The text before its last character, if that is a dot without a backslash that escapes it.
fn without_wildcard_dot(text: &str) -> Option<&str> {
    let rest = text.strip_suffix('.')?;
    let backslashes = rest.len() - rest.trim_end_matches('\\').len();
    backslashes.is_multiple_of(2).then_some(rest)
}

fn assign(rbac: &mut Rbac, settings: &Settings, kind: &str, holder: &str, body: &Value) -> Answer {
    let roles = body["roles"].as_array().into_iter().flatten();
    let roles: Vec<&str> = roles.filter_map(Value::as_str).collect();
    let mut built_in = built_in_roles(settings).into_iter();
    if let Some(role) = built_in.find(|it| roles.contains(it) && !ASSIGNABLE_BUILT_IN.contains(it))
    {
        let message = format!(
            "assigning: modifying '{role}' role or changing its assignments is not allowed"
        );
        return Err(Reply::error(403, message));
    }

    let has_roles = roles.iter().all(|name| has_role(rbac, settings, name));
    let assignments = match kind {
        "groups" if has_roles => &mut rbac.group_roles,
        "groups" => return Err(Reply::not_found()),
        _ if !has_roles => {
            let message = "one or more of the roles requested doesn't exist";
            return Err(Reply::error(404, message));
        }
        _ if body["userType"] == "oidc" => {
            return Err(Reply::error(500, "user exists: oidc is not enabled"));
        }
        _ if rbac.users.contains_key(holder) => &mut rbac.user_roles,
        _ => {
            return Err(Reply::error(
                404,
                "username to assign role to doesn't exist",
            ));
        }
    };
    assignments.extend(roles.iter().map(|it| (holder.to_owned(), (*it).to_owned())));
    Ok(Reply::empty(200))
}

fn new_key() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// The expiry that a request for a new user asks for, as the server lists it. An older server ignores it.
fn requested_expiry(
    rbac: &Rbac,
    settings: &Settings,
    body: &Value,
    now: i64,
) -> Result<Option<String>, Reply> {
    let Some(text) = body["expiresAt"].as_str() else {
        return Ok(None);
    };
    if !settings.has(Capability::UserExpiry) {
        return Ok(None);
    }
    if !rbac.has_licence {
        let message = "the db user expiration feature needs a well-formed Weaviate license key on this node; \
                       set exactly one of LICENSE_KEY or LICENSE_KEY_FILE to a well-formed key and restart the node";
        return Err(Reply::error(403, message));
    }
    match text.parse::<Timestamp>() {
        Ok(end) if end.as_millisecond() > now => Ok(Some(format!("{end:.3}"))),
        _ => Err(Reply::error(
            422,
            format!("expiresAt {text} is not in the future"),
        )),
    }
}

fn create_user(rbac: &mut Rbac, name: &str, expires_at: Option<String>) -> Answer {
    if rbac.users.contains_key(name) {
        return Err(Reply::error(409, format!("user '{name}' already exists")));
    }
    let key = new_key();
    let is_active = true;
    let reply = Reply::json(201, &json!({"apikey": key}));
    rbac.users.insert(
        name.to_owned(),
        DatabaseUser {
            key,
            is_active,
            expires_at,
        },
    );
    Ok(reply)
}

fn change_user(rbac: &mut Rbac, name: &str, change: &str) -> Answer {
    let user = rbac.users.get_mut(name).ok_or_else(Reply::not_found)?;
    if change == "rotate-key" {
        user.key = new_key();
        return Ok(Reply::ok(&json!({"apikey": user.key})));
    }
    if std::mem::replace(&mut user.is_active, false) {
        Ok(Reply::empty(200))
    } else {
        Err(Reply::empty(409))
    }
}
