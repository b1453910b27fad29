//! Brings roles, users and assignments to the target of a restore or a copy.
//!
//! The transfer adds what is missing, and changes or removes nothing. What the server refuses is reported and does not
//! stop the rest.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::Timestamp;
use tokio::sync::OnceCell;

use crate::archive::Archive;
use crate::commands::access::key_file::KeyFile;
use crate::commands::access::limits::fit_to_target;
use crate::commands::access::{
    check_version_and_read_rules, connect_and_read_rules, drop_nameless_permissions, stored,
};
use crate::commands::request::{AccessOptions, Request, Work};
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::Verdict;
use crate::model::{AccessItem, AccessRules, CollectionName, HolderKind, User};
use crate::session::server::{Server, Servers};
use crate::session::{
    OperationFuture, Outcome, Session, is_missing_permission_error, is_permanent_refusal,
};
use crate::weaviate::{Client, Role};

const INCOMPLETE: &str = "incomplete: some roles, users or assignments are missing at the target";

/// Adds the wanted roles, users and assignments to the target server of a restore or a copy.
pub(in crate::commands) struct Transfer<'a> {
    session: &'a Session,
    client: Arc<Client>,
    options: &'a AccessOptions,
    /// The roles, users and assignments that the target is to have, with the new names of the collections. The plan
    /// fits them to the target.
    wanted: AccessRules,
    is_incomplete: AtomicBool,
    /// Set once this attempt has tried to add every missing role, user and assignment.
    applied: OnceCell<()>,
    has_added: AtomicBool,
}

impl<'a> Transfer<'a> {
    /// Reads the roles and users of both ends and shows the plan. Refuses a target or an API key that cannot take them.
    /// Returns `None` unless the request is a restore or a copy with `--with-access`.
    pub async fn plan_if_access_requested(
        session: &'a Session,
        request: &'a Request,
        servers: &Servers,
    ) -> Result<Option<Self>> {
        let Some(options) = &request.access else {
            return Ok(None);
        };
        let mut renames: Vec<(CollectionName, CollectionName)> = Vec::new();
        let wanted = match &request.work {
            Work::Restore(all) if !all.is_empty() => {
                let policy = session.context().policy;
                let mut archives = Vec::new();
                for it in all {
                    let open =
                        || Archive::open_with(&it.archive, &policy, &it.foreign_file_options());
                    let archive = it.opened.clone().map_or_else(open, Ok)?;
                    let old = &archive.header().collection;
                    renames.extend(it.name.clone().map(|new| (old.clone(), new)));
                    archives.push(archive);
                }
                stored::read_newest_archive_rules(session, &archives)?
            }
            Work::Copy(all) => {
                let names = all.iter();
                renames.extend(names.map(|it| (it.collection.clone(), it.name.clone())));
                connect_and_read_rules(session, servers.source_of_copy()?).await?
            }
            _ => return Ok(None),
        };
        renames.retain(|(old, new)| old != new);
        let mut transfer = Transfer::new(session, &servers.main, options, wanted, &renames)?;
        transfer.show_and_check_plan().await?;
        Ok(Some(transfer))
    }

    /// Prepares a transfer of only the `wanted` roles and users, without any collection. Like
    /// [`Self::plan_if_access_requested`], it shows the plan and refuses a target or an API key that cannot take them.
    pub(super) async fn plan_without_collections(
        session: &'a Session,
        target: &Server,
        options: &'a AccessOptions,
        wanted: AccessRules,
    ) -> Result<Self> {
        let mut transfer = Transfer::new(session, target, options, wanted, &[])?;
        transfer.show_and_check_plan().await?;
        Ok(transfer)
    }

    fn new(
        session: &'a Session,
        target: &Server,
        options: &'a AccessOptions,
        mut wanted: AccessRules,
        renames: &[(CollectionName, CollectionName)],
    ) -> Result<Self> {
        let patterns = Vec::from_iter(wanted.regular_expressions());
        if !renames.is_empty() && !patterns.is_empty() {
            session.warn(&format!(
                "permissions with these regular expressions may not match the new names: {}",
                some_of(&patterns)
            ));
        }
        wanted.rename(renames);
        let has_nameless = drop_nameless_permissions(session, &mut wanted);
        Ok(Transfer {
            session,
            client: target.new_client(Role::Target)?,
            options,
            wanted,
            is_incomplete: AtomicBool::new(has_nameless),
            applied: OnceCell::new(),
            has_added: AtomicBool::new(false),
        })
    }

    /// The roles, users and assignments that the target has after the transfer, besides its own.
    pub fn wanted_rules(&self) -> &AccessRules {
        &self.wanted
    }

    fn open_key_file(&self) -> Result<Option<KeyFile>> {
        let path = self.options.new_keys_to.as_deref();
        path.map(KeyFile::open).transpose()
    }

    /// The `wanted` roles, users and assignments that can be added to the target, whose rules are `there`. Also returns
    /// the users who cannot be added, because no file was named for their keys.
    fn missing_access_items<'w>(
        &self,
        wanted: &'w AccessRules,
        there: &AccessRules,
        now: Timestamp,
    ) -> (Vec<AccessItem>, Vec<&'w str>) {
        let users = wanted.users.keys().map(String::as_str);
        let left_out: Vec<&str> = users
            .filter(|it| self.options.new_keys_to.is_none() && !there.users.contains_key(*it))
            .collect();
        let mut items = wanted.missing_in(there);
        items.retain(|item| match item {
            AccessItem::User(name, _) => !left_out.contains(&name.as_str()),
            AccessItem::Assignment(it) if it.kind == HolderKind::User => {
                !left_out.contains(&it.holder.as_str())
            }
            _ => true,
        });
        for item in &mut items {
            if let AccessItem::User(_, user) = item {
                *user = user.as_of(now);
            }
        }
        (items, left_out)
    }

    async fn show_and_check_plan(&mut self) -> Result<()> {
        let session = self.session;
        let client = &self.client;
        let keys = self.open_key_file()?;
        let there = check_version_and_read_rules(session, client).await?;
        let now = Timestamp::now();
        let finished = without_unfinished_users(there.clone(), keys.as_ref());
        *self.is_incomplete.get_mut() |= fit_to_target(session, &mut self.wanted, &finished, now);
        let (items, left_out) = self.missing_access_items(&self.wanted, &there, now);

        let mut plan = Plan::new("add the missing roles, users and assignments");
        plan.field("server", client.address());
        let words: Vec<String> = items.iter().map(ToString::to_string).collect();
        for item in &words {
            plan.words("add", item);
        }
        session.show_plan(plan.member("access_added", words));

        if !left_out.is_empty() {
            session.warn(&format!(
                "these users are created only with --new-keys-to FILE, because keys cannot be restored: {}",
                some_of(&left_out)
            ));
        }

        let users = items.iter().filter_map(|item| match item {
            AccessItem::User(name, _) => Some(name.as_str()),
            _ => None,
        });
        if let Some(keys) = &keys {
            self.check_users_creatable(&users.collect::<Vec<_>>(), keys)
                .await?;
        }

        let actions: BTreeSet<&str> = items
            .iter()
            .flat_map(permissions_needed_to_add)
            .copied()
            .collect();
        let actions = Vec::from_iter(actions);
        let lacking = session
            .server_handle(client)
            .actions_denied_to_key("*", &actions)
            .await?;
        if lacking.is_empty() {
            return Ok(());
        }
        let address = client.address();
        let lacking = lacking.join(", ");
        let message = format!("the key for {address} lacks these permissions: {lacking}");
        Err(Error::new(Kind::Unauthorised, message)
            .with_kept("nothing was changed")
            .with_hint("grant the key the permissions listed in `elysiactl help -k permissions`"))
    }

    /// Fails if the `users` cannot be created: the server has no database users, or the file `keys` already has a key
    /// for one of them.
    async fn check_users_creatable(&self, users: &[&str], keys: &KeyFile) -> Result<()> {
        let address = self.client.address();
        let server = self.session.server_handle(&self.client);
        let error = if let Some(user) = users.iter().find(|user| keys.has_key(user)) {
            let path = keys.path().display();
            let message = format!("`{path}` has a key of `{user}`, who is no user at {address}");
            Error::new(Kind::Usage, message).with_hint("pass another path with --new-keys-to")
        } else if !users.is_empty() && !server.has_database_users().await? {
            Error::new(Kind::Incompatible, format!("{address} has no database users")).with_hint(
                "start the server with AUTHENTICATION_DB_USERS_ENABLED=true, or leave --new-keys-to out",
            )
        } else {
            return Ok(());
        };
        Err(error.with_kept("nothing was changed"))
    }

    /// Adds the missing roles, users and assignments, and reports what still differs. Does nothing if this attempt has
    /// done so before.
    pub fn add_missing_items_once(&self) -> OperationFuture<'_, ()> {
        Box::pin(async {
            self.applied
                .get_or_try_init(|| self.add_missing_items())
                .await
                .copied()
        })
    }

    /// Returns `error` with a remark that roles or users were added. If this attempt has added none, the error is
    /// unchanged.
    pub fn mention_additions_in_error(&self, error: Error) -> Error {
        if !self.has_added.load(Ordering::Relaxed) {
            return error;
        }
        let rest = error
            .kept()
            .map(|kept| format!("; apart from that, {kept}"));
        error.with_kept(format!(
            "roles or users were added{}",
            rest.unwrap_or_default()
        ))
    }

    async fn add_missing_items(&self) -> Result<()> {
        let session = self.session;
        let client = &self.client;
        let mut keys = self.open_key_file()?;
        let there = check_version_and_read_rules(session, client).await?;
        let there = without_unfinished_users(there, keys.as_ref());

        // The target may have changed since the plan, for example by an upgrade.
        let now = Timestamp::now();
        let mut wanted = self.wanted.clone();
        let has_left_out = fit_to_target(session, &mut wanted, &there, now);
        let (items, left_out) = self.missing_access_items(&wanted, &there, now);

        let mut refused = Vec::new();
        for item in &items {
            session.stop.check()?;
            if is_role_of_refused_expiring_user(item, &wanted, &refused) {
                refused.push(item);
                continue;
            }
            match self.add_item_to_target(item, keys.as_mut()).await {
                Err(error)
                    if is_permanent_refusal(&error) || is_missing_permission_error(&error) =>
                {
                    session.warn(&format!("{item} is not added: {error}"));
                    refused.push(item);
                }
                Err(error) => return Err(error),
                Ok(()) => self.has_added.store(true, Ordering::Relaxed),
            }
        }

        // Most replies have no body, so only the lists show what was done.
        let there = check_version_and_read_rules(session, client).await?;
        let (missing, _) = self.missing_access_items(&wanted, &there, now);
        for item in missing.iter().filter(|item| !refused.contains(item)) {
            session.warn(&format!(
                "{item} is missing, although the server accepted it"
            ));
        }
        let is_incomplete =
            has_left_out || !missing.is_empty() || !left_out.is_empty() || !refused.is_empty();
        self.is_incomplete
            .fetch_or(is_incomplete, Ordering::Relaxed);

        self.warn_of_remaining_differences(&wanted, &there, now);
        let added = items.iter().filter(|it| !refused.contains(it));
        let added: Vec<&AccessItem> = added.filter(|it| !missing.contains(it)).collect();
        let note = describe_added_items(&added, self.options.new_keys_to.as_deref());
        session.emit_note(&note);
        Ok(())
    }

    async fn add_item_to_target(
        &self,
        item: &AccessItem,
        keys: Option<&mut KeyFile>,
    ) -> Result<()> {
        let client = &self.client;
        let policy = self.session.context().policy;
        let doing = &format!("add {item}");
        match (item, keys) {
            (AccessItem::Role(name, all), _) => {
                policy
                    .run(doing, || client.access().create_role(name, all))
                    .await
            }
            (AccessItem::Permission(role, it), _) => {
                policy
                    .run(doing, || client.access().add_permission(role, it))
                    .await
            }
            (AccessItem::Assignment(it), _) => {
                policy.run(doing, || client.access().assign_role(it)).await
            }
            (AccessItem::User(name, user), Some(keys)) => {
                self.create_user_and_store_key(name, *user, keys).await
            }
            (AccessItem::User(..), None) => Ok(()),
        }
    }

    async fn create_user_and_store_key(
        &self,
        name: &str,
        user: User,
        keys: &mut KeyFile,
    ) -> Result<()> {
        let client = &self.client;
        let policy = self.session.context().policy;
        let doing = "create a user";
        let mut may_be_ours = keys.is_user_creation_unfinished(name);
        keys.store_key(name, None)?;
        let mut tries = policy.tries(doing);
        let key = loop {
            let error = match client.access().create_user(name, user.expires_at).await {
                Ok(Some(key)) => break key,
                Ok(None) if may_be_ours => {
                    break policy
                        .run(doing, || client.access().rotate_key(name))
                        .await?;
                }
                Ok(None) => Error::new(Kind::TargetRefused, "another user has this name"),
                Err(error) => error,
            };
            may_be_ours |= error.is_transient();
            if !may_be_ours {
                keys.forget_user(name)?;
            }
            tries.pause(error).await?;
        };
        // An earlier attempt, or an older node of a cluster, may have created the user without the expiry.
        if user.expires_at.is_some() {
            let created = policy
                .run(doing, || client.access().database_user(name))
                .await?;
            if created.expires_at != user.expires_at {
                let message = "the server has not stored the expiry, so the key is discarded";
                return Err(Error::new(Kind::TargetRefused, message));
            }
        }
        if !user.is_active {
            self.session
                .server_handle(client)
                .deactivate_user(name)
                .await?;
        }
        keys.store_key(name, Some(&key))
    }

    /// Warns of each `wanted` role or user that has more rights at the target, is active on only one side, or has
    /// another expiry. `there` has the roles and users of the target.
    fn warn_of_remaining_differences(
        &self,
        wanted: &AccessRules,
        there: &AccessRules,
        now: Timestamp,
    ) {
        let session = self.session;
        for item in there.missing_in(wanted) {
            let is_about_wanted = match &item {
                AccessItem::Permission(..) => true,
                AccessItem::Assignment(it) => {
                    it.kind == HolderKind::User && wanted.users.contains_key(&it.holder)
                }
                AccessItem::Role(..) | AccessItem::User(..) => false,
            };
            if is_about_wanted {
                session.warn(&format!("only the target has {item}; it stays"));
            }
        }
        for user in wanted.deactivated_in(there, now) {
            session.warn(&format!(
                "user `{user}` stays deactivated, as at the target"
            ));
        }
        for user in there.deactivated_in(wanted, now) {
            session.warn(&format!("user `{user}` stays active, as at the target"));
        }
        for user in there.expiring_differently_in(wanted, now) {
            let expiry = there.users[user].describe_expiry();
            session.warn(&format!("user `{user}` expires {expiry}, as at the target"));
        }
    }

    /// Returns true, and warns, if a role, a user or an assignment could not be added.
    pub(super) fn warn_of_failed_additions(&self) -> bool {
        let is_incomplete = self.is_incomplete.load(Ordering::Relaxed);
        if is_incomplete {
            self.session.warn(INCOMPLETE);
        }
        is_incomplete
    }

    /// Marks the `outcome` of the job as incomplete if a role, a user or an assignment could not be added.
    pub fn mark_outcome_if_incomplete(&self, outcome: &mut Outcome) {
        if self.warn_of_failed_additions() {
            outcome.notes.push(INCOMPLETE.to_owned());
            outcome.exit_code = outcome.exit_code.max(Verdict::Incomplete.exit_code());
        }
    }
}

/// The target's rules without the users whom an earlier attempt has created, and whose keys it has lost. They count as
/// missing.
fn without_unfinished_users(mut there: AccessRules, keys: Option<&KeyFile>) -> AccessRules {
    if let Some(keys) = keys {
        there
            .users
            .retain(|name, _| !keys.is_user_creation_unfinished(name));
    }
    there
}

/// True if `item` gives a role to a user with an expiry whom the target has `refused`. Another key with that user's
/// name, such as one of the server's environment, would keep the role for ever.
fn is_role_of_refused_expiring_user(
    item: &AccessItem,
    wanted: &AccessRules,
    refused: &[&AccessItem],
) -> bool {
    let AccessItem::Assignment(assignment) = item else {
        return false;
    };
    assignment.user().is_some_and(|holder| {
        let expires = wanted
            .users
            .get(holder)
            .is_some_and(|it| it.expires_at.is_some());
        expires
            && refused
                .iter()
                .any(|it| matches!(it, AccessItem::User(name, _) if name == holder))
    })
}

/// The actions that an API key must be permitted in order to add `item`.
fn permissions_needed_to_add(item: &AccessItem) -> &'static [&'static str] {
    match item {
        AccessItem::Role(..) => &["create_roles"],
        AccessItem::Permission(..) => &["update_roles"],
        AccessItem::User(_, user) if user.is_active => &["create_users"],
        AccessItem::User(..) => &["create_users", "update_users"],
        AccessItem::Assignment(it) if it.kind == HolderKind::OidcGroup => {
            &["assign_and_revoke_groups"]
        }
        AccessItem::Assignment(_) => &["assign_and_revoke_users"],
    }
}

fn describe_added_items(added: &[&AccessItem], key_file: Option<&Path>) -> String {
    let mut counts = [0; 4];
    for item in added {
        counts[match item {
            AccessItem::Role(..) => 0,
            AccessItem::Permission(..) => 1,
            AccessItem::User(..) => 2,
            AccessItem::Assignment(_) => 3,
        }] += 1;
    }
    let nouns = ["role", "permission", "user", "assignment"];
    let parts = counts
        .into_iter()
        .zip(nouns)
        .filter(|(count, _)| *count > 0);
    let parts: Vec<String> = parts.map(|(count, noun)| counted(count, noun)).collect();
    let keys = match key_file {
        Some(path) if counts[2] > 0 => format!("; the new keys are in `{}`", path.display()),
        _ => String::new(),
    };
    match parts[..] {
        [] => "no role, user or assignment is added".to_owned(),
        _ => format!("added {}{keys}", parts.join(", ")),
    }
}
