//! `--switch-alias`: points an alias at the restored collection, and leaves the old one as it is.
//!
//! The alias moves after the collection is handed over to the user. So no restart and no cancellation deletes a
//! collection that applications write to.

use std::collections::BTreeSet;

use crate::commands::earlier::{Earlier, Fate};
use crate::commands::live::obligations::definition::active;
use crate::commands::live::permissions::{self, Step};
use crate::commands::live::tenants::change;
use crate::commands::receiver::{
    Caution, Created, alias_in_use, check_not_switched_early, has_aliases, locked_out_roles,
    look_up_alias, put_by_hand,
};
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::member::Member;
use crate::commands::session::Session;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::Verdict;
use crate::journal::{Note, State};
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Collection, TenantState, TenantStatus};

/// The collection that the alias led to when the user confirmed the job.
const PREVIOUS: Note<String> = Note::named("alias led to");

/// Empty for a collection without tenants, and for a missing one.
async fn tenants_of(client: &Client, name: &CollectionName) -> Result<Vec<TenantState>> {
    match client.collection(name).await? {
        Collection::Found(found) if found.has_tenants()? => client.tenants(name).await,
        _ => Ok(Vec::new()),
    }
}

impl ArchivePlan {
    /// Sets `aliased`, and refuses an alias that cannot be switched.
    pub(super) async fn plan_switch(&mut self, session: &Session) -> Result<()> {
        let (Some(alias), client, name) = (&self.request.switch_alias, &self.client, &self.name)
        else {
            return Ok(());
        };
        let refusal =
            |kind, message: String| Error::new(kind, message).with_kept("nothing was changed");
        if !has_aliases(&self.version) {
            let message = format!(
                "{} runs Weaviate {}, which has no aliases",
                client.address(),
                self.version
            );
            return Err(refusal(Kind::Incompatible, message));
        }
        self.aliased = look_up_alias(session, client, alias).await?;
        let is_visible =
            self.aliased.as_ref() == Some(name) && matches!(self.there, Collection::Missing);
        if is_visible || alias == name.as_str() {
            let message =
                format!("applications that use `{alias}` would see `{name}` before it is complete");
            return Err(refusal(Kind::Usage, message).with_hint("pass another name with --name"));
        }
        let step = if self.aliased.is_some() {
            Step::SwitchAlias
        } else {
            Step::CreateAlias
        };
        permissions::check(session, client, name.as_str(), &[Some(step)]).await?;
        let Some(old) = &self.aliased else {
            // With a typo, applications would keep the old collection.
            let archived = &self.archive.header().collection;
            let mut known = session.at(client).aliases(archived).await?;
            known.extend_from_slice(self.archive.aliases());
            if !known.is_empty() && !known.contains(alias) {
                let names = Vec::from_iter(BTreeSet::from_iter(known.iter().map(String::as_str)));
                let hint = format!("the aliases of `{archived}` are: {}", some_of(&names));
                return Err(
                    refusal(Kind::NotFound, format!("there is no alias `{alias}`")).with_hint(hint),
                );
            }
            let text = format!("there is no alias `{alias}` yet; it is created");
            self.cautions.push(Caution {
                topic: "new alias",
                text,
            });
            return Ok(());
        };
        self.cautions
            .extend(locked_out_roles(session, client, old, name).await?);
        let policy = session.context().policy;
        let mut later = policy
            .run("list tenants", || tenants_of(client, old))
            .await?;
        let archived = BTreeSet::from_iter(self.archive.tenants().iter().map(|it| &it.name));
        later.retain(|it| !archived.contains(&it.name));
        if !later.is_empty() && self.archive.is_ours() {
            let names = some_of(&Vec::from_iter(later.iter().map(|it| it.name.as_str())));
            let text = format!("tenants that the archive lacks stay with `{old}`: {names}");
            self.cautions.push(Caution {
                topic: "other tenants",
                text,
            });
        }
        Ok(())
    }

    /// Refuses to overwrite or delete the collection of an unfinished job once applications use it.
    pub(super) async fn check_not_in_use(
        &self,
        session: &Session,
        earlier: &Earlier,
    ) -> Result<()> {
        let Some(alias) = &self.request.switch_alias else {
            return Ok(());
        };
        let found = look_up_alias(session, &self.client, alias).await?;
        if found.as_ref() != Some(&self.name) {
            return Ok(());
        }
        if earlier.fate == Fate::Restarts
            && Created::claim(&earlier.folder.obligations()?, &self.name).is_some()
        {
            return Err(alias_in_use(alias, &self.name).with_hint(format!(
                "a restart would delete it; back it up and point the alias elsewhere first, or keep the incomplete collection in use with `elysiactl jobs cancel {}`",
                earlier.state.job
            )));
        }
        let previous = PREVIOUS.of_member(self.member).of(&earlier.state)?;
        let target = (&self.name, &self.fitted.definition);
        check_not_switched_early(earlier, alias, previous.as_deref(), target)
    }

    pub(super) fn describe_switch(&self, plan: &mut Plan) {
        let (Some(alias), name) = (&self.request.switch_alias, &self.name) else {
            return;
        };
        plan.words(
            "alias",
            format!("`{alias}` moves to `{name}` once that is complete and searchable"),
        );
        if let Some(old) = self.aliased.as_ref().filter(|it| *it != name) {
            plan.words("old collection", format!(
                "`{old}` is kept; later writes, and references from other collections, stay with it"
            ));
        }
    }

    pub(super) fn note_switch(&self, state: &mut State) {
        if let Some(old) = &self.aliased {
            PREVIOUS.of_member(self.member).set(state, &old.to_string());
        }
    }
}

impl Member<'_> {
    fn previous(&self) -> Result<Option<CollectionName>> {
        let noted = PREVIOUS
            .of_member(self.number)
            .of(&self.target.folder.state()?)?;
        noted.as_deref().map(CollectionName::parse).transpose()
    }

    /// True if an earlier attempt has moved the alias. Refuses if somebody else has.
    pub(super) async fn is_switched(&self) -> Result<bool> {
        let (Some(alias), target) = (&self.request.switch_alias, &self.target) else {
            return Ok(false);
        };
        match look_up_alias(self.session, &target.client, alias).await? {
            Some(now) if now == target.name => Ok(true),
            Some(now) if Some(&now) != self.previous()?.as_ref() => {
                let message =
                    format!("alias `{alias}` was pointed at `{now}` after the start of the job");
                let job = target.folder.id();
                Err(Error::new(Kind::Mismatch, message)
                    .with_kept(format!(
                        "`{}` is restored, and the alias was not changed",
                        target.name
                    ))
                    .with_hint(format!(
                        "to keep everything as it is, run `elysiactl jobs cancel {job}`"
                    )))
            }
            _ => Ok(false),
        }
    }

    /// Applications expect the tenants to be active that they use now, whatever their states were during the backup.
    pub(super) async fn activate_used_tenants(&self) -> Result<()> {
        let (Some(old), target) = (self.previous()?, &self.target) else {
            return Ok(());
        };
        let used = BTreeSet::from_iter(active(&tenants_of(&target.client, &old).await?));
        let mut own = tenants_of(&target.client, &target.name).await?;
        own.retain(|it| it.status == TenantStatus::Cold);
        let due = &BTreeSet::from_iter(own.iter().map(|it| Tenant::named(&it.name))) & &used;
        if due.is_empty() {
            return Ok(());
        }
        change::set(
            &target.client,
            &target.name,
            &change::states(&due, TenantStatus::Hot),
        )
        .await?;
        // A tenant that can be counted is loaded.
        target
            .client
            .counts_of(&target.name, &Vec::from_iter(due))
            .await
            .map(drop)
    }

    /// Says how to return, or why the alias has stayed.
    pub(super) fn judge_switch(
        &self,
        facts: &MemberFacts,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let (Some(alias), Some(is_switched)) = (&self.request.switch_alias, facts.is_switched)
        else {
            return Ok(Verdict::Complete);
        };
        let command = |name: &CollectionName| {
            put_by_hand(
                &self.target.client,
                &format!("aliases/{alias}"),
                &serde_json::json!({"class": name.as_str()}),
            )
        };
        let old = self.previous()?;
        if is_switched {
            notes.extend(
                old.map(|old| format!("`{old}` is kept; to return to it, run {}", command(&old))),
            );
            return Ok(Verdict::Complete);
        }
        notes.push(format!(
            "alias `{alias}` was not changed, because the restore is incomplete"
        ));
        notes.extend(
            old.map(|_| format!("to switch it anyway, run {}", command(&self.target.name))),
        );
        Ok(Verdict::Incomplete)
    }
}
