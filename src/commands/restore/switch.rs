//! `--switch-alias`: points an alias at the restored collection, and leaves the old one as it is.
//!
//! The alias moves after the collection is handed over to the user. So no restart and no cancellation deletes a
//! collection that applications write to.

use std::collections::BTreeSet;

use crate::commands::restore::ArchivePlan;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MemberFacts;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::Verdict;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::change;
use crate::live::tenants::presence::fetch_visible_tenants;
use crate::model::{CollectionName, Tenant};
use crate::receiver::{Caution, curl_put_command};
use crate::session::Session;
use crate::weaviate::TenantStatus;

impl ArchivePlan {
    /// Looks up the collection that the alias of `--switch-alias` leads to now, and stores it in the plan of the
    /// target. Refuses an alias that cannot be switched.
    pub(super) async fn plan_alias_switch(&mut self, session: &Session) -> Result<()> {
        let (Some(alias), target) = (&self.request.switch_alias, &mut self.target) else {
            return Ok(());
        };
        let archived = &self.archive.header().collection;
        let mut known = target.plan_alias_switch(session, alias, archived).await?;
        let client = &target.client;
        let name = &target.name;
        let refusal =
            |kind, message: String| Error::new(kind, message).with_kept("nothing was changed");
        let is_visible = target.is_alias_already_switched() && !target.collection_exists();
        if is_visible || alias == name.as_str() {
            let message =
                format!("applications that use `{alias}` would see `{name}` before it is complete");
            return Err(refusal(Kind::Usage, message).with_hint("pass another name with --name"));
        }
        let Some(old) = &target.aliased else {
            // An unknown alias may be a typo, with which applications would keep the old collection.

            known.extend_from_slice(self.archive.aliases());
            if !known.is_empty() && !known.contains(alias) {
                let names = Vec::from_iter(BTreeSet::from_iter(known.iter().map(String::as_str)));
                let hint = format!("the aliases of `{archived}` are: {}", some_of(&names));
                return Err(
                    refusal(Kind::NotFound, format!("there is no alias `{alias}`")).with_hint(hint),
                );
            }

            return Ok(());
        };

        let policy = session.context().policy;
        let mut later = policy
            .run("list tenants", || fetch_visible_tenants(client, old))
            .await?;
        let archived = BTreeSet::from_iter(self.archive.tenants().iter().map(|it| &it.name));
        later.retain(|it| !archived.contains(&it.name));
        if !later.is_empty() && self.archive.is_ours() {
            let names = some_of(&Vec::from_iter(later.iter().map(|it| it.name.as_str())));
            let text = format!("tenants that the archive lacks stay with `{old}`: {names}");
            target.cautions.push(Caution::new("other tenants", text));
        }
        Ok(())
    }

    pub(super) fn add_switch_to_plan(&self, plan: &mut Plan) {
        let (Some(alias), name) = (&self.request.switch_alias, &self.target.name) else {
            return;
        };
        plan.words(
            "alias",
            format!("`{alias}` moves to `{name}` once that is complete and searchable"),
        );
        if let Some(old) = self.target.aliased.as_ref().filter(|it| *it != name) {
            plan.words("old collection", format!(
                "`{old}` is kept; later writes, and references from other collections, stay with it"
            ));
        }
    }
}

impl CollectionRestore<'_> {
    fn previous_alias_target(&self) -> Result<Option<CollectionName>> {
        let noted = self
            .target
            .recorded_alias_switch()?
            .and_then(|it| it.previous);
        noted.as_deref().map(CollectionName::parse).transpose()
    }

    /// Activates the restored tenants that are active in the collection which the alias leaves. Applications expect the
    /// tenants that they use now to be active, whatever their states were during the backup.
    pub(super) async fn activate_tenants_like_old_collection(&self) -> Result<()> {
        let (Some(old), target) = (self.previous_alias_target()?, &self.target) else {
            return Ok(());
        };
        let used = BTreeSet::from_iter(active_tenants_among(
            &fetch_visible_tenants(&target.client, &old).await?,
        ));
        let mut own = fetch_visible_tenants(&target.client, &target.name).await?;
        own.retain(|it| it.status == TenantStatus::Cold);
        let due = &BTreeSet::from_iter(own.iter().map(|it| Tenant::named(&it.name))) & &used;
        if due.is_empty() {
            return Ok(());
        }
        change::set_tenant_states(
            &target.client,
            &target.name,
            &change::pair_tenants_with_status(&due, TenantStatus::Hot),
        )
        .await?;
        // Counting the tenants waits until they are loaded.
        target
            .client
            .counts()
            .of_tenants(&target.name, &Vec::from_iter(due))
            .await
            .map(drop)
    }

    /// The verdict on `--switch-alias`. Adds to `notes` how to move the alias back, or why it was not moved.
    pub(super) fn verdict_on_alias_switch(
        &self,
        facts: &MemberFacts,
        notes: &mut Vec<String>,
    ) -> Result<Verdict> {
        let (Some(alias), Some(is_switched)) = (&self.request.switch_alias, facts.is_switched)
        else {
            return Ok(Verdict::Complete);
        };
        let command = |name: &CollectionName| {
            curl_put_command(
                &self.target.client,
                &format!("aliases/{alias}"),
                &serde_json::json!({"class": name.as_str()}),
            )
        };
        let old = self.previous_alias_target()?;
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
