//! Keeps a restore or a copy from making a key more powerful or longer-lived than it was at the source.
//!
//! A server accepts some limits and then ignores them. So a permission or a user whose limit the target cannot keep is
//! not sent, and the command is incomplete.

use jiff::Timestamp;

use crate::archive::Archive;
use crate::commands::access::{check_version_and_read_rules, stored};
use crate::error::Result;
use crate::model::{AccessItem, AccessRules, Assignment, Permission};
use crate::session::server::Server;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::{Capability, Role};

/// Translates the `wanted` rules for the target, whose rules are `there`. Removes what the target cannot limit, and warns
/// of it. Returns true if it has removed anything.
pub(super) fn fit_to_target(
    session: &Session,
    wanted: &mut AccessRules,
    there: &AccessRules,
    now: Timestamp,
) -> bool {
    wanted.translate(there.dialect);
    let mut warnings = take_permissions_on_objects(wanted, there);
    warnings.extend(take_expiring_users(wanted, there, now));
    warnings.extend(take_roles_of_outliving_users(wanted, there, now));
    for warning in &warnings {
        session.warn(warning);
    }
    !warnings.is_empty()
}

/// Removes the permissions on some objects if the target would apply them to all. Returns a warning for each.
fn take_permissions_on_objects(wanted: &mut AccessRules, there: &AccessRules) -> Vec<String> {
    if !there.dialect.ignores_objects {
        return Vec::new();
    }
    let why = "the target's version of Weaviate would apply it to every object";
    let taken = wanted.take_permissions(Permission::names_objects);
    taken
        .iter()
        .map(|item| format!("{item} is left out: {why}"))
        .collect()
}

/// Removes the missing users who are yet to expire, with their roles, if the target would ignore the expiry. Returns a
/// warning for each.
fn take_expiring_users(
    wanted: &mut AccessRules,
    there: &AccessRules,
    now: Timestamp,
) -> Vec<String> {
    if there.dialect.has_expiry {
        return Vec::new();
    }
    let release = Capability::UserExpiry.first_release();
    let mut warnings = Vec::new();
    for name in missing_expiring_users(wanted, there, now) {
        wanted.users.remove(&name);
        wanted.assignments.retain(|it| it.user() != Some(&name));
        warnings.push(format!(
            "user `{name}` is left out: its key must expire, which needs Weaviate {release} at the target"
        ));
    }
    warnings
}

fn missing_expiring_users(
    wanted: &AccessRules,
    there: &AccessRules,
    now: Timestamp,
) -> Vec<String> {
    let users = wanted.users.iter();
    users
        .filter(|(name, user)| {
            user.as_of(now).expires_at.is_some() && !there.users.contains_key(*name)
        })
        .map(|(name, _)| name.clone())
        .collect()
}

/// Removes the missing roles of the users whose keys work longer at the target. Returns a warning for each.
fn take_roles_of_outliving_users(
    wanted: &mut AccessRules,
    there: &AccessRules,
    now: Timestamp,
) -> Vec<String> {
    let outlives = |name: &str| {
        let both = there.users.get(name).zip(wanted.users.get(name));
        both.is_some_and(|(present, saved)| present.outlives(*saved, now))
    };
    let missing = wanted.assignments.difference(&there.assignments);
    let taken: Vec<Assignment> = missing
        .filter(|it| it.user().is_some_and(outlives))
        .cloned()
        .collect();

    let mut warnings = Vec::new();
    for assignment in taken {
        wanted.assignments.remove(&assignment);
        let item = AccessItem::Assignment(assignment);
        warnings.push(format!(
            "{item} is left out: the user's key works longer at the target than at the source"
        ));
    }
    warnings
}

/// Returns true, and warns, if `target` lacks a limited permission or an expiring user of the backup with these
/// `archives`. It changes nothing, and serves a repeated restore that has no collection left to restore.
pub(crate) async fn warn_of_left_out_access(
    session: &Session,
    target: &Server,
    archives: Vec<Archive>,
) -> Result<bool> {
    let own = session.clone();
    let read = move || stored::read_newest_archive_rules(&own, &archives);
    let mut wanted = run_on_blocking_thread(read).await?;
    if !wanted.has_expiry()
        && !wanted
            .roles
            .values()
            .flatten()
            .any(Permission::names_objects)
    {
        return Ok(false);
    }

    let there = check_version_and_read_rules(session, &*target.new_client(Role::Target)?).await?;
    let now = Timestamp::now();
    let has_left_out = fit_to_target(session, &mut wanted, &there, now);
    let missing = missing_expiring_users(&wanted, &there, now);
    for name in &missing {
        session.warn(&format!(
            "user `{name}`, whose key must expire, is missing at the target"
        ));
    }
    Ok(has_left_out || !missing.is_empty())
}
