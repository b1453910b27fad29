//! Decides whether a repeated restore or copy can skip its work, because an earlier job has finished it and the target
//! is unchanged.
//!
//! When a job ends, it records the schema, the tenants and the object counts of each target. A repeated command
//! compares that record with the server. If the targets no longer exist, a new job runs; if they have changed or cannot
//! be identified, the command is refused. If only inactive tenants can identify a target, a few are activated for a moment,
//! and the finished job records that.

use std::collections::{BTreeMap, BTreeSet};

use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::job::{JobId, Verdict};
use crate::journal::State;
use crate::live::identity::{
    FinishedContents, IdentityDoubt, IdentityMarks, IsSameCollection, identify_collection,
    identify_collection_activating_tenants, is_at_job_address,
};
use crate::live::obligations::definition::active_tenants_among;
use crate::model::{CollectionName, Tenant};
use crate::receiver::aliases::switch::AliasSwitch;
use crate::receiver::{Target, TargetPlan};
use crate::session::{Outcome, Session};
use crate::weaviate::Collection;

const MERGE_AGAIN: &str = "to merge again, leave out --resume";

impl Target<'_> {
    /// Counts the objects in each active tenant of the target after all were written. Returns the counts, and records
    /// them so that a repeated command can tell whether the target has changed.
    pub async fn count_objects_and_record(&self) -> Result<Vec<(Tenant, u64)>> {
        let counts = self.object_counts_by_tenant(&self.definition).await?;
        self.guard.update_and_save_marks(|marks| {
            marks.left = Some(FinishedContents {
                tenants: Vec::new(),
                counts: counts.clone(),
                ended: self.client.server_time_after_last_reply(),
            });
        })?;
        Ok(counts)
    }

    /// Records the target's schema and tenants as they are at the end of the job, so that the same command, if it is
    /// run again, can recognise the collection.
    pub async fn record_final_schema_and_tenants(&self) -> Result<()> {
        // After the final count, a job changes only tenants and their settings.
        if let IdentityMarks {
            definition: Some(known),
            left: Some(_),
            ..
        } = self.guard.current_identity_marks()
            && !known.has_tenants()?
        {
            return Ok(());
        }
        let Collection::Found(definition) = self.client.collection(&self.name).await? else {
            return Ok(());
        };
        let tenants = if definition.has_tenants()? {
            self.client.tenants().list(&self.name).await?
        } else {
            Vec::new()
        };
        self.guard.update_and_save_marks(|marks| {
            marks.definition = Some(definition);
            marks.left.get_or_insert_default().tenants = tenants;
        })
    }
}

impl TargetPlan {
    /// What the job with this `state` has recorded about the target; `None` if it has no such record.
    pub fn marks_of_job(&self, session: &Session, state: &State) -> Result<Option<IdentityMarks>> {
        let key = IdentityMarks::storage_key(&state.spec.identity, &self.name);
        let text = session.state.identity_of(&state.job, key.as_deref())?;
        text.map(|it| IdentityMarks::parse(&it)).transpose()
    }

    /// Compares the target with what a finished job has recorded about it. Returns `None` if it is proven to be the
    /// same collection, with the same schema, tenants, tenant states and counts; otherwise the reason why not. With
    /// `may_grow`, applications may have added to the collection and changed the states of tenants.
    pub async fn describe_change_since_job(
        &self,
        session: &Session,
        state: &State,
        may_grow: bool,
    ) -> Result<Option<String>> {
        let client = &self.client;
        let name = &self.name;
        let Some(mut marks) = self.marks_of_job(session, state)? else {
            let why = "the job was run by an earlier release and cannot identify it";
            return Ok(Some(why.to_owned()));
        };
        marks.may_gain_properties |= may_grow;

        let policy = session.context().policy;
        let mut same = identify_collection(&policy, client, name, &marks).await?;
        if matches!(same, IsSameCollection::Unknown(IdentityDoubt::Inactive(_))) {
            let found = Box::pin(self.identify_by_inactive_tenants(session, &state.job, &marks));
            same = found.await?.unwrap_or(same);
        }
        match same {
            IsSameCollection::Yes(_) => {}
            IsSameCollection::No(why) => return Ok(Some(why)),
            IsSameCollection::Unknown(doubt) if session.is_moved => {
                session.warn(&format!("{doubt}; continuing because of --moved"));
            }
            IsSameCollection::Unknown(doubt) => return Ok(Some(doubt.to_string())),
        }

        let Some(left) = marks.left else {
            return Ok(Some("the job has no record of the counts".to_owned()));
        };
        let mut tenants = Vec::new();
        let mut readable = vec![Tenant::NONE];
        if self.wanted.definition.has_tenants()? {
            tenants = session.server_handle(client).tenants(name).await?;
            readable = active_tenants_among(&tenants);
        }
        let counts = session
            .server_handle(client)
            .counts_of(name, &readable)
            .await?;
        let counts = readable.into_iter().zip(counts).collect();
        Ok(describe_tenant_or_count_change(
            &left,
            &FinishedContents {
                tenants,
                counts,
                ended: None,
            },
            may_grow,
        ))
    }

    /// Identifies the target of a finished `job` by activating a few tenants. Returns `None` if the job cannot record that:
    /// in a dry run, or while another process owns it at a checkpoint.
    async fn identify_by_inactive_tenants(
        &self,
        session: &Session,
        job: &JobId,
        marks: &IdentityMarks,
    ) -> Result<Option<IsSameCollection>> {
        let client = &self.client;
        let name = &self.name;
        if session.is_dry_run {
            session.warn(&format!(
                "a dry run activates no tenant, so only the command itself can tell whether `{name}` is complete already"
            ));
            return Ok(None);
        }
        let checkpoint = session.state.checkpoint();
        let log = checkpoint.and_then(|it| Some((it, it.log_name_of_job(job)?)));
        let log = log.filter(|(checkpoint, log)| !checkpoint.holds_log(log));
        let ownership = log.map(|(it, log)| it.take_log_if_free(&log)).transpose()?;
        if matches!(ownership, Some(Err(_))) {
            return Ok(None);
        }
        let policy = session.context().policy;
        let folder = session.state.open_job(job)?;
        let same = identify_collection_activating_tenants(&policy, client, name, marks, &folder);
        same.await.map(Some)
    }

    /// Builds the error that refuses to repeat a finished job, because its target is no longer the same. `why` says what
    /// has changed.
    pub fn changed_since_job_error(&self, state: &State, why: &str) -> Error {
        if !self.rules.merge {
            return self.already_written_error(state, why);
        }
        let message = format!("this merge has already finished (job {})", state.job);
        Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed")
            .with_hint(MERGE_AGAIN)
            .with_cause(format!("`{}`: {why}", self.name))
    }

    /// Builds the error which says that a finished job has written the target, and `why` that does not count.
    fn already_written_error(&self, state: &State, why: &str) -> Error {
        let job = &state.job;
        let name = &self.name;
        let words = self.rules.words;
        let message = format!(
            "job {job} already wrote {} to `{name}`, but {why}",
            words.origin
        );
        let error = Error::new(Kind::Mismatch, message).with_kept("nothing was changed");
        if self.rules.merge {
            error.with_hint(MERGE_AGAIN)
        } else {
            words.advise_on_existing_target(error)
        }
    }
}

/// Describes how the tenants or object counts of a collection differ `now` from those recorded `then`; `None` if they
/// do not. With `may_grow`, only lost tenants and lower counts are differences.
fn describe_tenant_or_count_change(
    then: &FinishedContents,
    now: &FinishedContents,
    may_grow: bool,
) -> Option<String> {
    let names = BTreeSet::from_iter(now.tenants.iter().map(|it| &it.name));
    let has_all = then.tenants.iter().all(|it| names.contains(&it.name));
    if now.tenants != then.tenants && !(may_grow && has_all) {
        return Some("its tenants or their states have changed".to_owned());
    }
    let counts = BTreeMap::from_iter(then.counts.iter().cloned());
    let (tenant, count) = now.counts.iter().find(|(tenant, count)| {
        let then = counts.get(tenant).unwrap_or(count);
        count < then || count > then && !may_grow
    })?;
    let mut why = format!("it holds {}", counted(*count, "object"));
    why.extend(tenant.name().map(|name| format!(" in tenant `{name}`")));
    Some(why)
}

/// True if the targets are still as the finished job with this `state` has written them, so that a repeated command has
/// nothing to do. A target to which the job has switched an alias counts as unchanged while the alias leads to it.
/// False if none of the targets exists any more, so that a new job must run. Any other case is an error.
pub(crate) async fn are_finished_targets_unchanged(
    session: &Session,
    group: &[&TargetPlan],
    state: &State,
) -> Result<bool> {
    if !group.iter().any(|it| it.collection_exists()) {
        return Ok(false);
    }
    for target in group {
        if let Some(home) = &state.address
            && !is_at_job_address(state, &target.client)
            && !session.is_moved
        {
            let why = format!(
                "at {home}, and this command connects to {}",
                target.client.address()
            );
            return Err(target.already_written_error(state, &why));
        }
        let switch = AliasSwitch::from_job_state(state, target.member)?;
        let has_succeeded = state.exit_code == Some(0);
        let why = match switch {
            // Once the alias leads to the target, its changes are those of applications, and are expected.
            Some(_) if has_succeeded && target.is_alias_already_switched() => None,
            Some(it) if has_succeeded => {
                Some(format!("alias `{}` no longer leads to it", it.alias))
            }
            _ => {
                target
                    .describe_change_since_job(session, state, false)
                    .await?
            }
        };
        if let Some(why) = why {
            return Err(target.changed_since_job_error(
                state,
                &format!("the collection may have changed since: {why}"),
            ));
        }
    }
    Ok(true)
}

/// Tells the user that a repeated command has not compared `count` inactive tenants of the collection `name` again.
pub(crate) fn note_uncompared_tenants(session: &Session, name: &CollectionName, count: usize) {
    if count > 0 {
        let tenants = counted(count as u64, "inactive tenant");
        session.emit_note(&format!(
            "not compared: {tenants} of `{name}`, because a repeated command reads only active ones"
        ));
    }
}

/// Tells the user that a finished job has already done the requested work, which `done` describes. Returns that job's
/// `outcome` unchanged.
pub(crate) fn report_job_already_done(
    session: &Session,
    state: &State,
    done: &str,
    outcome: Outcome,
) -> Outcome {
    let rest = if outcome.exit_code == Verdict::Different.exit_code() {
        ", but differences were found; pass --merge to write the objects again"
    } else {
        "; nothing to do"
    };
    let note = format!("job {} already {done}{rest}", state.job);
    session.emit_note(&note);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::live::tenants::change::pair_tenants_with_status;
    use crate::weaviate::TenantStatus;

    fn left(counts: &[(&str, u64)]) -> FinishedContents {
        FinishedContents {
            ended: None,
            tenants: pair_tenants_with_status(
                counts.iter().map(|(name, _)| *name),
                TenantStatus::Hot,
            ),
            counts: counts
                .iter()
                .map(|(name, count)| (Tenant::named(name), *count))
                .collect(),
        }
    }

    #[test]
    fn a_collection_that_may_grow_must_not_have_lost_anything() {
        for (now, is_same, has_grown) in [
            (&[("a", 2), ("b", 2)][..], true, true),
            (&[("a", 3), ("b", 2)], false, true),
            (&[("a", 2), ("b", 2), ("c", 1)], false, true),
            (&[("a", 9), ("b", 1)], false, false),
            (&[("a", 2)], false, false),
        ] {
            let is_fine = |may_grow| {
                describe_tenant_or_count_change(&left(&[("a", 2), ("b", 2)]), &left(now), may_grow)
                    .is_none()
            };
            assert_eq!([false, true].map(is_fine), [is_same, has_grown], "{now:?}");
        }
    }
}
