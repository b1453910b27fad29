//! Finds out what a replacement would write and delete. Changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::{Assurance, Selection};
use crate::commands::compare::diff::{self, RestoredPart};
use crate::commands::earlier::Earlier;
use crate::commands::listing::versions::Versions;
use crate::commands::live::lookup;
use crate::commands::live::obligations::definition::active;
use crate::commands::receiver::{Additions, Caution, check_merge};
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::precheck::selection::archived_tenants;
use crate::commands::session::Session;
use crate::count::{grouped, some_of};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan, Reporter};
use crate::model::{CollectionName, Definition, Tenant};
use crate::weaviate::Collection;

/// How an existing collection differs from the archive.
pub(in crate::commands::restore) struct Survey {
    different: u64,
    missing: u64,
    pub extra: u64,
    /// `None` in a dry run.
    pub surplus: Option<Versions>,
    /// What identifies the collection that was compared.
    pub shards: Vec<String>,
    /// All active tenants of the collection.
    pub active: Vec<Tenant>,
    /// Those of them that are replaced.
    pub replaced: Vec<Tenant>,
    pub has_other_tenants: bool,
}

impl Survey {
    pub fn describe(&self, plan: &mut Plan) {
        let written = self.different + self.missing;
        let [all, different, missing] = [written, self.different, self.missing].map(grouped);
        plan.typed(
            "objects to write",
            format!("{all} ({different} changed, {missing} missing)"),
            written,
        );
        plan.number("objects to delete", self.extra);
    }
}

/// Keeps the plan of the comparison from being shown as that of the command.
struct WithoutPlan(Arc<dyn Reporter>);

impl Reporter for WithoutPlan {
    fn event(&self, event: &Event<'_>) {
        if !matches!(event, Event::Planned(_)) {
            self.0.event(event);
        }
    }
}

impl ArchivePlan {
    /// Sets `survey` if the collection exists. What the job would refuse is refused before the long comparison.
    pub(in crate::commands::restore) async fn take_survey(
        &mut self,
        session: &Session,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let tenants = archived_tenants(&self.archive, &self.selection)?;
        if tenants.is_empty() && !self.request.tenants.is_empty() {
            let message = "the backup has read none of these tenants, because they were inactive";
            return Err(Error::new(Kind::Incompatible, message).with_kept("nothing was changed"));
        }
        self.check_aliases_lead_here(session).await?;
        self.existing(session)
            .check(earlier.map(|it| &it.state.job))
            .await?;
        let Collection::Found(found) = self.there.clone() else {
            return Ok(());
        };
        check_merge(
            session,
            self.rules(),
            &self.name,
            (&self.fitted.definition, &found),
        )?;
        let (client, name, policy) = (
            self.client.clone(),
            self.name.clone(),
            session.context().policy,
        );
        let shards = lookup::incarnation(session, &client, &name, &found)
            .await?
            .shards;
        let precheck = self.precheck(session);
        let mut selection = policy
            .run("check the archive", || precheck.inspect())
            .await?
            .selection;
        if selection.tenants.is_some() {
            self.archive
                .check_stored(&Selection::default(), || session.stop.check())
                .await?;
        }
        let (mut hot, mut others) = (vec![Tenant::NONE], Vec::new());
        if found.has_tenants()? {
            others = policy.run("list tenants", || client.tenants(&name)).await?;
            hot = active(&others);
            others.retain(|it| !tenants.contains(&Tenant::named(&it.name)));
            selection.tenants = Some(tenants.clone());
        }
        let surplus = (!session.is_dry_run)
            .then(|| Versions::temporary(&session.state))
            .transpose()?;
        let counts = self
            .compare_with_target(session, selection, surplus.as_ref())
            .await?;
        self.add_cautions(
            &found,
            &Vec::from_iter(others.iter().map(|it| it.name.as_str())),
        )?;
        self.survey = Some(Survey {
            different: counts.different + counts.unreadable,
            missing: counts.missing,
            extra: counts.extra,
            surplus,
            shards,
            replaced: hot
                .iter()
                .filter(|it| tenants.contains(it))
                .cloned()
                .collect(),
            active: hot,
            has_other_tenants: !others.is_empty(),
        });
        Ok(())
    }

    async fn compare_with_target(
        &self,
        session: &Session,
        selection: Selection,
        surplus: Option<&Versions>,
    ) -> Result<diff::Counts> {
        let comparing = Session {
            reporter: Arc::new(WithoutPlan(session.reporter.clone())),
            ..session.clone()
        };
        let part = RestoredPart {
            archive: self.archive.clone(),
            selection,
            definition: self.fitted.definition.clone(),
            client: &self.client,
            renames: self.renames.clone(),
            name: &self.name,
            rejected: BTreeSet::new(),
            merged: false,
            keeps: false,
        };
        let found = session
            .stop
            .cuts_short(diff::find_surplus(&comparing, part, surplus))
            .await;
        Ok(found.map_err(diff::of_target)?.counts)
    }

    /// After a switch, the archived name is no longer that of the collection which applications use.
    async fn check_aliases_lead_here(&self, session: &Session) -> Result<()> {
        if self.request.name.is_some() {
            return Ok(());
        }
        let (name, policy) = (&self.name, session.context().policy);
        for alias in self.archive.aliases() {
            let alias = CollectionName::parse(alias)?;
            let found = match policy
                .run("find the alias", || self.client.alias_target(&alias))
                .await
            {
                Err(error) if error.kind() == Kind::Unauthorised => None,
                found => found?,
            };
            if let Some(other) = found.filter(|it| it != name) {
                let message = format!(
                    "the archive has `{name}`, whose alias `{alias}` now leads to `{other}`"
                );
                return Err(Error::new(Kind::Usage, message)
                    .with_kept("nothing was changed")
                    .with_hint(format!("say which collection is replaced: --name {name}={other} or --name {name}={name}")));
            }
        }
        Ok(())
    }

    fn add_cautions(&mut self, found: &Definition, other_tenants: &[&str]) -> Result<()> {
        let mut add = |topic, text| self.cautions.push(Caution { topic, text });
        if !other_tenants.is_empty() && self.request.tenants.is_empty() {
            let names = some_of(other_tenants);
            add(
                "other tenants",
                format!("tenants that the backup did not read are not changed: {names}"),
            );
        }
        let later = Additions::of(found, &self.wanted.definition)?;
        if !later.is_empty() {
            let names = later.words();
            add(
                "later properties",
                format!(
                    "properties that the archive lacks lose their values, and stay in the definition: {names}"
                ),
            );
        }
        if self
            .archive
            .assurance()
            .is_some_and(|it| it != Assurance::Proven)
        {
            let text = "it is not proven that the backup read every replica; an object that it missed is deleted";
            add("unproven archive", text.to_owned());
        }
        Ok(())
    }
}
