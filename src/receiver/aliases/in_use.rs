//! Protects a target collection that applications reach through an alias while its restore or copy is unfinished.
//!
//! In a collection that it has created, a job overwrites the objects of an interrupted batch, and a restart deletes
//! that collection. Both would lose what applications have written through an alias. So each job records which aliases
//! it expects, and this module refuses a resume, a restart or `--remove-target` that could lose such writes. Moving an
//! alias is the task of the `switch` module.
//!
//! If the API key may not read the aliases, the check has not passed. An action that deletes is then refused, and one
//! that only overwrites gets a warning.

use std::collections::BTreeMap;

use crate::error::{Error, Kind, Result};
use crate::job::{Pass, Phase};
use crate::journal::{Flag, JobFolder, Note, NoteName, State};
use crate::live::identity::IdentityMarks;
use crate::model::CollectionName;
use crate::printed;
use crate::receiver::Target;
use crate::receiver::aliases::switch::AliasSwitch;
use crate::receiver::target_setup::created_collection::CreatedCollection;
use crate::recorded::notes::CATCH_UP;
use crate::recorded::{ExactKind, RecordedJob};
use crate::retry::Policy;
use crate::session::shares::SHARE;
use crate::session::{Session, is_missing_permission_error, is_permanent_refusal};
use crate::weaviate::{Client, Collection};

/// The key in the job's state for the aliases that the job expects to lead to a target: those that led to its name
/// before the job, and those that the job has pointed there. The names are separated by spaces.
pub(in crate::receiver) const EXPECTED_ALIASES: Note<String> =
    Note::new(NoteName::EXPECTED_ALIASES);

/// A flag in the job's state that says that a copy has begun to give its targets the aliases of their sources. Earlier
/// releases recorded only this flag, and not the names of the aliases.
const COPIES_ALIASES: Flag = Flag::new(NoteName::COPIES_ALIASES);

/// What a command is about to do with an unfinished job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::receiver) enum JobAction {
    Resume,
    Restart,
    RemoveTarget,
}

/// The facts about an alias that leads to a target, and about the unfinished job that writes that target. These facts
/// decide whether the job may be resumed or restarted, or its target deleted.
#[derive(Clone, Copy, Debug)]
struct AliasToUnfinishedTarget {
    /// True if the alias is the one that `--switch-alias` names.
    is_switch_alias: bool,
    /// True if somebody other than the job has pointed the alias at the target since the job began.
    is_foreign: bool,
    /// True if the job has created the target collection and has not yet handed it over to the user.
    is_created: bool,
    is_merge: bool,
    is_sync: bool,
    /// True if the job makes the target equal to its source, as a copy with `--catch-up` or `--sync` does.
    mirrors_source: bool,
    /// True if the user has passed `--moved`, and so vouches that the target is still the job's collection.
    is_vouched_for: bool,
}

impl AliasToUnfinishedTarget {
    /// True if the action must be refused, because it could lose what applications have written through the alias.
    fn could_lose_application_writes(self, action: JobAction) -> bool {
        let is_own = self.is_created && !self.is_merge;
        match (action, self.is_switch_alias) {
            (JobAction::Resume, true) => self.is_foreign && (is_own || self.mirrors_source),
            (JobAction::Resume, false) => {
                self.is_foreign && is_own && !(self.mirrors_source && self.is_vouched_for)
            }
            (_, true) => self.is_created || self.is_merge,
            (_, false) => self.is_foreign && self.is_created && !self.is_sync,
        }
    }

    /// True if the action deletes the target, or those of its objects that the source lacks. The resume of a sync does
    /// not count, because a sync checks by itself whether others have changed its target.
    fn action_deletes_target_data(self, action: JobAction) -> bool {
        action != JobAction::Resume || self.mirrors_source && !self.is_sync
    }
}

impl Target<'_> {
    /// Adds an alias to those that the job expects to lead to the target. The job calls this before it points the alias
    /// there, so that a resume does not take the alias for the work of somebody else.
    pub(in crate::receiver) fn record_expected_alias(&self, alias: &str) -> Result<()> {
        let note = EXPECTED_ALIASES.of_member(self.member);
        let all = note.of(&self.folder.state()?)?.unwrap_or_default() + " " + alias;
        self.folder
            .update_state(|state| note.set(state, &all))
            .map(drop)
    }
}

/// Maps each alias that the API key may read to the collection that the alias leads to. The map is empty if the server
/// forbids or refuses the listing.
pub(crate) async fn visible_aliases(
    policy: &Policy,
    client: &Client,
) -> Result<BTreeMap<String, String>> {
    Ok(list_aliases_if_permitted(policy, client)
        .await?
        .unwrap_or_default())
}

/// Maps each alias that the API key may read to the collection that the alias leads to. `None` if the server forbids or
/// refuses the listing.
async fn list_aliases_if_permitted(
    policy: &Policy,
    client: &Client,
) -> Result<Option<BTreeMap<String, String>>> {
    match policy.run("list aliases", || client.aliases().all()).await {
        Err(error) if is_missing_permission_error(&error) || is_permanent_refusal(&error) => {
            Ok(None)
        }
        listed => listed.map(Some),
    }
}

/// Refuses to resume or restart a job, or to remove its targets, if that would undo or delete what applications may
/// have written through an alias.
pub(in crate::receiver) async fn refuse_if_used_through_alias(
    session: &Session,
    client: &Client,
    folder: &JobFolder,
    state: &State,
    action: JobAction,
) -> Result<()> {
    let job = &state.spec.identity;
    let owed = folder.obligations()?;
    if ExactKind::of(job) == ExactKind::Drill || SHARE.is_in(state) {
        return Ok(());
    }

    let listed = list_aliases_if_permitted(&session.context().policy, client).await?;
    let is_listed = listed.is_some();
    let aliases = listed.unwrap_or_default();

    let follows = CATCH_UP.is_in(state) || RecordedJob::of(state).kind() == ExactKind::Sync;
    let mut refusal = None;
    let mut at_risk = Vec::new();
    for (member, name) in (0..).zip(job.targets()) {
        let switch = AliasSwitch::from_job_state(state, member)?;
        let name = CollectionName::parse(name)?;
        if action == JobAction::Resume
            && let Some(switch) = &switch
        {
            switch.check_if_leads_to_target(
                &state.job,
                name.as_str(),
                aliases.get(switch.alias.as_str()).map(String::as_str),
            )?;
        }

        let unseen = AliasToUnfinishedTarget {
            is_switch_alias: false,
            is_foreign: true,
            is_created: CreatedCollection::find_creation_obligation(&owed, &name).is_some(),
            is_merge: job.merge,
            is_sync: RecordedJob::of(state).kind() == ExactKind::Sync,
            mirrors_source: follows,
            is_vouched_for: session.is_moved,
        };
        if unseen.could_lose_application_writes(action) {
            at_risk.push((name.clone(), unseen.action_deletes_target_data(action)));
        }

        for (alias, _) in aliases
            .iter()
            .filter(|(_, target)| *target == name.as_str())
        {
            let switch = switch.as_ref().filter(|it| it.alias.as_str() == alias);
            let is_foreign = match EXPECTED_ALIASES.of_member(member).of(state)? {
                Some(all) => all.split(' ').all(|it| it != alias),
                // The job is from an earlier release, and has not recorded its aliases.
                None if switch.is_some() => {
                    action == JobAction::Resume && is_job_still_writing(folder, &name)?
                }
                None => follows && !COPIES_ALIASES.is_in(state),
            };
            if switch.is_some() && !is_foreign && action == JobAction::Resume {
                // Once the job has switched an alias, it expects the writes of applications and keeps them.
                return Ok(());
            }

            let situation = AliasToUnfinishedTarget {
                is_switch_alias: switch.is_some(),
                is_foreign,
                ..unseen
            };
            if situation.could_lose_application_writes(action) {
                refusal = Some(
                    alias_in_use_error(alias, &name)
                        .with_hint(alias_in_use_hint(state, action, switch, is_foreign)),
                );
            }
        }
    }
    refusal.map_or(Ok(()), Err)?;

    if is_listed {
        let names = Vec::from_iter(at_risk.iter().map(|(name, _)| name));
        let ask = || client.permissions().collections_with_hidden_aliases(&names);
        let policy = session.context().policy;
        let hidden = policy.run("check the permissions of the key", ask).await?;
        at_risk.retain(|(name, _)| hidden.contains(name));
    }

    for (name, deletes) in at_risk {
        let found = session.server_handle(client).collection(&name).await?;
        if matches!(found, Collection::Missing) {
            continue;
        }
        let error = unchecked_aliases_error(state, &name);
        if deletes {
            return Err(error);
        }
        session.warn(&format!("{error}; the resume may undo their writes"));
    }
    Ok(())
}

/// Builds the error for a target of which the API key may not read the aliases.
fn unchecked_aliases_error(state: &State, name: &CollectionName) -> Error {
    let message = format!(
        "cannot check whether applications write to `{name}` through an alias, because the key may \
         not list its aliases"
    );
    let hint = format!(
        "use a key with the permission read_aliases; or, if nothing uses `{name}`, run `{}`, \
         delete the collection yourself, and start again",
        printed::jobs_cancel(&state.job)
    );
    Error::new(Kind::Mismatch, message)
        .with_kept(format!("`{name}` was not changed"))
        .with_hint(hint)
}

/// True if the job has not finished writing the objects and references of the collection `name`. A job switches its
/// alias only after these passes, so such a job cannot have switched it yet.
fn is_job_still_writing(folder: &JobFolder, name: &CollectionName) -> Result<bool> {
    let job = folder.open_store()?.job;
    let marks = IdentityMarks::read(folder, &folder.state()?, name)?;
    let references = marks
        .definition
        .map_or(Ok(Vec::new()), |it| it.references())?;
    Ok(match job.phase {
        Phase::Planned | Phase::Preparing => true,
        // The phase is still `Moving` after the last pass, until the first stage after the passes has ended.
        Phase::Moving(pass) => {
            job.open_lanes().next().is_some() || pass == Pass::Objects && !references.is_empty()
        }
        Phase::Finishing | Phase::Done(_) => false,
    })
}

/// Builds the hint for an action that was refused because an alias leads to the target. The hint names the harm that
/// the action would do, and the commands with which the user can go on.
fn alias_in_use_hint(
    state: &State,
    action: JobAction,
    switch: Option<&AliasSwitch>,
    is_foreign: bool,
) -> String {
    let job = &state.job;
    let noun = RecordedJob::of(state).kind().noun();
    let harm = match action {
        JobAction::Resume => "a resume may undo their writes",
        JobAction::Restart => "a restart would delete it",
        JobAction::RemoveTarget => "--remove-target would delete it",
    };
    if !is_foreign {
        return format!(
            "{harm}; run `{}` to finish the {noun}, or `{}` to keep everything as it is",
            printed::jobs_resume(&job),
            printed::jobs_cancel(&job)
        );
    }
    let old = switch.and_then(|it| it.previous.as_ref().or(it.source.as_ref()));
    let place = old.map_or("elsewhere".to_owned(), |it| format!("back to `{it}`"));
    format!(
        "{harm}; to keep their writes, run `{}`, which says how to add the missing objects with \
         --merge --on-conflict skip; to give them up, point the alias {place} and run this command again",
        printed::jobs_cancel(&job)
    )
}

/// Builds the error for a job that would overwrite or delete a target collection which applications already reach
/// through an alias.
pub(crate) fn alias_in_use_error(alias: &str, target: &CollectionName) -> Error {
    Error::new(
        Kind::Mismatch,
        format!(
            "alias `{alias}` already leads to `{target}`, so applications may have written to it"
        ),
    )
    .with_kept(format!("`{target}` was not changed"))
    .with_hint(
        "another copy would undo their changes; if you want that, point the alias elsewhere first",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_forbids_what_would_lose_the_writes_of_applications() {
        for (words, resume, delete) in [
            ("created", false, false),
            ("created foreign", true, true),
            ("created foreign vouched", true, true),
            ("foreign", false, false),
            ("merge foreign", false, false),
            ("created merge foreign", false, true),
            ("created switch", false, true),
            ("created switch foreign", true, true),
            ("merge switch foreign", false, true),
            ("merge switch foreign follows", true, true),
            ("created foreign follows vouched", false, true),
            ("created switch foreign follows vouched", true, true),
            ("created foreign sync follows", true, false),
        ] {
            let situation = AliasToUnfinishedTarget {
                is_switch_alias: words.contains("switch"),
                is_foreign: words.contains("foreign"),
                is_created: words.contains("created"),
                is_merge: words.contains("merge"),
                is_sync: words.contains("sync"),
                mirrors_source: words.contains("follows"),
                is_vouched_for: words.contains("vouched"),
            };
            let actions = [
                JobAction::Resume,
                JobAction::Restart,
                JobAction::RemoveTarget,
            ];
            assert_eq!(
                actions.map(|it| situation.could_lose_application_writes(it)),
                [resume, delete, delete],
                "{words}"
            );
        }
    }
}
