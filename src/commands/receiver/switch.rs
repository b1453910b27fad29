//! `--switch-alias`: points an alias at a target, and leaves the old collection as it is.

use crate::commands::live::permissions::{self, Step};
use crate::commands::live::server::ServerHandle;
use crate::commands::receiver::roles::locked_out_roles;
use crate::commands::receiver::tenants::has_aliases;
use crate::commands::receiver::{Caution, Target, TargetPlan};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{JobId, JobKind, Member};
use crate::journal::{Note, State};
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::Collection;

/// The alias of a copy. A later attempt may name it, so it is no part of the identity as in a restore.
pub(in crate::commands) const ALIAS: Note<String> = Note::named("alias");

/// What the job says at its end about an alias that it has created although the source has others.
const NEW_ALIAS: Note<String> = Note::named("new alias");

/// What a job has recorded about the alias of one target.
pub(in crate::commands) struct Switch {
    pub alias: CollectionName,
    /// The collection that it led to when the user confirmed the job.
    pub previous: Option<String>,
    /// The source of a copy, to which the alias may be pointed in the meantime.
    pub source: Option<String>,
}

fn previous(state: &State, member: Member) -> Note<String> {
    let is_copy = state.spec.identity.kind == JobKind::Copy;
    Note::named(if is_copy { "aliased" } else { "alias led to" }).of_member(member)
}

impl Switch {
    pub(super) fn of(state: &State, member: Member) -> Result<Option<Self>> {
        let (job, at) = (&state.spec.identity, member as usize);
        let setting = format!("alias of {}", job.targets().nth(at).unwrap_or_default());
        let noted = ALIAS.of_member(member).of(state)?;
        let Some(alias) = noted.as_deref().or(job.setting(&setting)) else {
            return Ok(None);
        };
        let source = job.collections.get(at).unwrap_or(&job.source);
        Ok(Some(Switch {
            alias: CollectionName::parse(alias)?,
            previous: previous(state, member).of(state)?,
            source: noted.is_some().then(|| source.clone()),
        }))
    }

    /// True if the alias `now` leads to the target. Refuses if somebody has pointed it at a third collection.
    pub(super) fn is_done(&self, job: &JobId, target: &str, now: Option<&str>) -> Result<bool> {
        let known = [
            Some(target),
            self.previous.as_deref(),
            self.source.as_deref(),
        ];
        let Some(third) = now.filter(|_| !known.contains(&now)) else {
            return Ok(now == Some(target));
        };
        let message = format!(
            "alias `{}` now leads to `{third}`, which applications may have written to",
            self.alias
        );
        Err(Error::new(Kind::Mismatch, message)
            .with_kept(format!("`{target}` stays, and the alias was not changed"))
            .with_hint(format!(
                "to keep everything as it is, run `elysiactl jobs cancel {job}`"
            )))
    }
}

impl TargetPlan {
    /// Sets `aliased`, and refuses an alias that cannot be switched. If the alias is missing, returns the aliases of the
    /// `source`, because the user may have meant one of them.
    pub async fn plan_switch(
        &mut self,
        session: &Session,
        alias: &str,
        source: &CollectionName,
    ) -> Result<Vec<String>> {
        let (client, name, alias) = (&self.client, &self.name, CollectionName::parse(alias)?);
        let (address, version) = (client.address(), &self.version);
        let refuse = |kind, message: String, hint: &str| {
            Err(Error::new(kind, message)
                .with_kept("nothing was changed")
                .with_hint(hint))
        };
        if !has_aliases(version) {
            let message = format!("{address} runs Weaviate {version}, which has no aliases");
            return refuse(Kind::Incompatible, message, "leave out --switch-alias");
        }
        if let Collection::Found(_) = session.at(client).collection(&alias).await? {
            let message =
                format!("`{alias}` at {address} is a collection and cannot become an alias");
            return refuse(
                Kind::TargetRefused,
                message,
                "pass another name to --switch-alias",
            );
        }
        self.aliased = session.at(client).alias_target(&alias).await?;
        let step = self
            .aliased
            .as_ref()
            .map_or(Step::CreateAlias, |_| Step::SwitchAlias);
        permissions::check(session, client, name.as_str(), &[Some(step)]).await?;
        if let Some(old) = &self.aliased {
            let cautions = locked_out_roles(session, client, old, name).await?;
            self.cautions.extend(cautions);
            return Ok(Vec::new());
        }
        let (others, _) = session.at(client).visible_aliases(source).await?;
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
                    "`{alias}` is a new alias; `{others}` still leads to `{source}`, so its applications do not move"
                ),
            )
        };
        self.cautions.push(caution);
        Ok(others)
    }

    /// True if the alias of `--switch-alias` already leads to the target.
    pub fn is_aliased(&self) -> bool {
        self.aliased.as_ref() == Some(&self.name)
    }

    pub(super) fn note_switch(&self, state: &mut State) {
        if let Some(old) = &self.aliased {
            previous(state, self.member).set(state, &old.to_string());
        }
        if let Some(caution) = self.cautions.iter().find(|it| it.topic == "other alias") {
            NEW_ALIAS.of_member(self.member).set(state, &caution.text);
        }
    }
}

impl Target<'_> {
    /// `None` unless an attempt of the job has named an alias for this target.
    pub fn switch(&self) -> Result<Option<Switch>> {
        Switch::of(&self.folder.state()?, self.member)
    }

    /// A note for the end of the job if applications may not use its alias.
    pub fn note_of_new_alias(&self) -> Result<Option<String>> {
        NEW_ALIAS.of_member(self.member).of(&self.folder.state()?)
    }

    /// True if the alias leads to the target. Refuses if somebody has pointed it at a third collection.
    pub async fn is_switched(&self, policy: &Policy) -> Result<bool> {
        let Some(switch) = self.switch()? else {
            return Ok(false);
        };
        let now = ServerHandle::new(policy, &self.client)
            .alias_target(&switch.alias)
            .await?;
        let now = now.as_ref().map(CollectionName::as_str);
        switch.is_done(self.folder.id(), self.name.as_str(), now)
    }

    /// Points the alias at the target, if there is one. For applications that is one step.
    pub async fn switch_alias(&self, policy: &Policy) -> Result<()> {
        let Some(Switch { alias, .. }) = self.switch()? else {
            return Ok(());
        };
        self.guard.check().await?;
        self.claim_alias(alias.as_str())?;
        let (client, name) = (&self.client, &self.name);
        if let Err(error) = ServerHandle::new(policy, client)
            .point_alias(alias.as_str(), name)
            .await
        {
            // Only the reply may be lost.
            let found = client.alias_target(&alias).await;
            if !found.is_ok_and(|it| it.as_ref() == Some(name)) {
                return Err(error);
            }
        }
        let note = format!("alias `{alias}` now leads to `{name}`");
        self.session.reporter.event(&Event::Note(&note));
        Ok(())
    }
}
