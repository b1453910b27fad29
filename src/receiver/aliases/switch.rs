//! Carries out `--switch-alias`, which points an alias at the target of a restore or a copy.
//!
//! The plan checks that the alias can be switched, and the job records which collection it led to. If somebody points
//! the alias at a third collection in the meantime, the job refuses to move it. Applications see the switch as one
//! step, and the old collection stays as it is.

use crate::error::{Error, Kind, Result};
use crate::job::{JobId, Member};
use crate::journal::{Note, NoteName, State};
use crate::live::permissions::{self, StepNeedingPermission};
use crate::live::server::ServerHandle;
use crate::model::CollectionName;
use crate::printed;
use crate::proof::ReadyForSwitch;
use crate::receiver::aliases::create::version_supports_aliases;
use crate::receiver::{Caution, Target, TargetPlan};
use crate::recorded::{JobSettings, RecordedJob};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::Collection;

/// The key in a copy's state for the alias that `--switch-alias` names. A later attempt of a copy may add that flag, so
/// the alias is not part of the job's identity, as it is in a restore.
pub(crate) const COPY_SWITCH_ALIAS: Note<String> = Note::new(NoteName::ALIAS);

/// The key in the job's state for a warning that is shown at the job's end: the job has created a new alias, while
/// other aliases still lead to the source.
const NEW_ALIAS_WARNING: Note<String> = Note::new(NoteName::NEW_ALIAS);

/// The note of a copy with the collection that a target's alias led to before the job.
const PREVIOUS_IN_COPY: Note<String> = Note::new(NoteName::ALIASED);
/// The note of a restore with the collection that a target's alias led to before the job.
const PREVIOUS_IN_RESTORE: Note<String> = Note::new(NoteName::ALIAS_LED_TO);

/// What a job has recorded about the alias that `--switch-alias` is to point at one of its targets.
pub(crate) struct AliasSwitch {
    pub alias: CollectionName,
    /// The collection that the alias led to when the user confirmed the job; `None` if the alias did not exist.
    pub previous: Option<String>,
    /// The source collection of a copy, at which the alias may be pointed during the job without stopping the switch.
    /// `None` in a restore.
    pub source: Option<String>,
}

/// The key in the job's state for the collection that a target's alias led to before the job. Restore and copy store it
/// under different names.
fn previous_alias_target_note(state: &State, member: Member) -> Note<String> {
    let is_copy = RecordedJob::of(state).kind().has_source_server();
    let note = if is_copy {
        PREVIOUS_IN_COPY
    } else {
        PREVIOUS_IN_RESTORE
    };
    note.of_member(member)
}

impl AliasSwitch {
    /// True if the job is to point an alias at any of its targets.
    pub(in crate::receiver) fn job_switches_any_alias(state: &State) -> bool {
        let job = &state.spec.identity;
        let mut members = (0..).zip(job.targets());
        JobSettings::of(job).switches_alias()
            || members.any(|(member, _)| COPY_SWITCH_ALIAS.of_member(member).is_in(state))
    }

    /// Reads from the job's state which alias is to be pointed at the target `member`; `None` if the job switches no
    /// alias for it.
    pub(in crate::receiver) fn from_job_state(
        state: &State,
        member: Member,
    ) -> Result<Option<Self>> {
        let job = &state.spec.identity;
        let at = member as usize;
        let target = job.targets().nth(at).unwrap_or_default();
        let noted = COPY_SWITCH_ALIAS.of_member(member).of(state)?;
        let Some(alias) = noted.as_deref().or(JobSettings::of(job).alias_of(target)) else {
            return Ok(None);
        };
        let source = job.collections.get(at).unwrap_or(&job.source);
        Ok(Some(AliasSwitch {
            alias: CollectionName::parse(alias)?,
            previous: previous_alias_target_note(state, member).of(state)?,
            source: noted.is_some().then(|| source.clone()),
        }))
    }

    /// True if the alias already leads to the target; `now` is the collection that it currently leads to. Fails if
    /// somebody has pointed the alias at a third collection, which is neither its previous one nor the source.
    pub(super) fn check_if_leads_to_target(
        &self,
        job: &JobId,
        target: &str,
        now: Option<&str>,
    ) -> Result<bool> {
        let known = [
            Some(target),
            self.previous.as_deref(),
            self.source.as_deref(),
        ];
        let third = match now {
            Some(third) if !known.contains(&now) => third,
            _ => return Ok(now == Some(target)),
        };
        let message = format!(
            "alias `{}` now leads to `{third}`, which applications may have written to",
            self.alias
        );
        Err(Error::new(Kind::Mismatch, message)
            .with_kept(format!("`{target}` stays, and the alias was not changed"))
            .with_hint(format!(
                "to keep everything as it is, run `{}`",
                printed::jobs_cancel(&job)
            )))
    }
}

impl TargetPlan {
    /// Plans `--switch-alias`: refuses an alias that cannot be switched, notes in `aliased` where it leads now, and
    /// adds cautions. If the alias does not exist, returns the aliases of `source`, because the user may have meant one
    /// of them.
    pub async fn plan_alias_switch(
        &mut self,
        session: &Session,
        alias: &str,
        source: &CollectionName,
    ) -> Result<Vec<String>> {
        let client = &self.client;
        let name = &self.name;
        let alias = CollectionName::parse(alias)?;
        let address = client.address();
        let version = &self.version;

        let refuse = |kind, message: String, hint: &str| {
            Err(Error::new(kind, message)
                .with_kept("nothing was changed")
                .with_hint(hint))
        };
        if !version_supports_aliases(version) {
            let message = format!("{address} runs Weaviate {version}, which has no aliases");
            return refuse(Kind::Incompatible, message, "leave out --switch-alias");
        }
        if let Collection::Found(_) = session.server_handle(client).collection(&alias).await? {
            let message =
                format!("`{alias}` at {address} is a collection and cannot become an alias");
            return refuse(
                Kind::TargetRefused,
                message,
                "pass another name to --switch-alias",
            );
        }

        self.aliased = session.server_handle(client).alias_target(&alias).await?;
        let step = self
            .aliased
            .as_ref()
            .map_or(StepNeedingPermission::CreateAlias, |_| {
                StepNeedingPermission::SwitchAlias
            });
        permissions::check_api_key_permissions(session, client, name.as_str(), &[Some(step)])
            .await?;

        if self.aliased.is_some() {
            return Ok(Vec::new());
        }

        let (others, _) = session
            .server_handle(client)
            .visible_aliases(source)
            .await?;
        let caution = if others.is_empty() || source == name {
            Caution::new(
                "new alias",
                format!("there is no alias `{alias}` yet; it is created"),
            )
        } else {
            let others = others.join("` and `");
            Caution::new(
                "other alias",
                format!(
                    "`{alias}` is a new alias; `{others}` still leads to `{source}`, so its \
                     applications do not move"
                ),
            )
        };
        self.cautions.push(caution);
        Ok(others)
    }

    /// True if the alias of `--switch-alias` already leads to the target.
    pub fn is_alias_already_switched(&self) -> bool {
        self.aliased.as_ref() == Some(&self.name)
    }

    /// Records in the state of a new job which collection the alias leads to before the switch, and the warning if a
    /// new alias is created beside those of the source.
    pub(in crate::receiver) fn record_planned_switch(&self, state: &mut State) {
        if let Some(old) = &self.aliased {
            previous_alias_target_note(state, self.member).set(state, &old.to_string());
        }
        if let Some(caution) = self.cautions.iter().find(|it| it.topic == "other alias") {
            NEW_ALIAS_WARNING
                .of_member(self.member)
                .set(state, &caution.text);
        }
    }
}

impl Target<'_> {
    /// The alias that `--switch-alias` is to point at this target, as the job has recorded it; `None` if no attempt of
    /// the job has named one.
    pub fn recorded_alias_switch(&self) -> Result<Option<AliasSwitch>> {
        AliasSwitch::from_job_state(&self.folder.state()?, self.member)
    }

    /// The warning for the end of the job that its alias is new, while applications may still reach the source through
    /// other aliases; `None` if that is not so.
    pub fn recorded_new_alias_warning(&self) -> Result<Option<String>> {
        NEW_ALIAS_WARNING
            .of_member(self.member)
            .of(&self.folder.state()?)
    }

    /// Asks the server whether the alias of `--switch-alias` leads to the target; false if the job has no such alias.
    /// Fails if somebody has pointed the alias at a third collection.
    pub async fn is_alias_switched(&self, policy: &Policy) -> Result<bool> {
        let Some(switch) = self.recorded_alias_switch()? else {
            return Ok(false);
        };
        let now = ServerHandle::new(policy, &self.client)
            .alias_target(&switch.alias)
            .await?;
        let now = now.as_ref().map(CollectionName::as_str);
        switch.check_if_leads_to_target(self.folder.id(), self.name.as_str(), now)
    }

    /// Points the alias of `--switch-alias` at the target, and does nothing if the job has no such alias. Applications
    /// see the switch as one step. Does not retry, because the proof holds only for now.
    pub async fn switch_alias(&self, proof: &ReadyForSwitch) -> Result<()> {
        let Some(AliasSwitch { alias, .. }) = self.recorded_alias_switch()? else {
            return Ok(());
        };
        self.guard.require_same_collection().await?;
        self.record_expected_alias(alias.as_str())?;
        let name = &self.name;
        proof
            .point_alias(&self.session.stop, &self.client, alias.as_str(), name)
            .await?;
        let note = format!("alias `{alias}` now leads to `{name}`");
        self.session.emit_note(&note);
        Ok(())
    }

    /// Switches the alias like [`Self::switch_alias`], for a proof that stays true while the job retries by `policy`. A
    /// stop ends the retries only if no alias of the group has moved.
    pub async fn switch_alias_with_retries(
        &self,
        proof: &ReadyForSwitch,
        policy: &Policy,
    ) -> Result<()> {
        let doing = "switch the alias";
        let switch = || self.switch_alias(proof);
        if proof.has_begun() {
            return self
                .session
                .stop
                .retry_within_grace(policy, doing, switch)
                .await;
        }
        policy.run(doing, switch).await
    }
}
