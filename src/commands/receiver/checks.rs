//! What the plan of a restore or a copy refuses before anything is written. A dry run makes the same checks.

use std::collections::BTreeSet;

use serde_json::json;

use crate::commands::live::lookup;
use crate::commands::live::permissions::{self, Step};
use crate::commands::live::tenants::presence::visible_tenants;
use crate::commands::receiver::by_hand::put_by_hand;
use crate::commands::receiver::modules::lacking_modules;
use crate::commands::receiver::{Caution, TargetPlan, Wording, incompatible};
use crate::commands::session::Session;
use crate::commands::session::question::{Question, Risk};
use crate::count::{counted, some_of};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::model::{CollectionName, DataType, Definition, Tenant};
use crate::weaviate::{Capability, Client, Collection, TenantStatus};

impl TargetPlan {
    /// The definition of the collection to merge into, if there is one.
    pub fn merged_into(&self) -> Option<&Definition> {
        match &self.there {
            Collection::Found(found) if self.rules.merge => Some(found),
            _ => None,
        }
    }

    pub fn exists(&self) -> bool {
        matches!(self.there, Collection::Found(_))
    }

    /// Refuses a server that lacks a setting, a module or nodes for the definition. `is_new` if the job creates the collection.
    pub async fn check_server(&self, session: &Session, is_new: bool) -> Result<()> {
        self.check_lacks(session)?;
        self.check_names(is_new)?;
        if !is_new {
            return Ok(());
        }
        let (definition, verb) = (&self.fitted.definition, self.rules.words.verb);
        let by_patch = |patch| format!("pass --schema-patch <FILE> with a file that holds {patch}");
        if let Some(lacking) = lacking_modules(session, &self.client, definition).await? {
            let without = match lacking.has_vectorizer && !self.rules.merge {
                true => format!("pass --vectorizer none to {verb} without it"),
                false => format!("{verb} without it: {}", by_patch(lacking.patch)),
            };
            return Err(incompatible(
                lacking.message,
                format!("enable the module on the server, or {without}"),
            ));
        }
        if let Some((nodes, error)) = lacking_nodes(session, &self.client, definition).await? {
            return Err(error
                .with_kept("nothing was written")
                .with_hint(format!("pass --replication-factor {nodes}")));
        }
        Ok(())
    }

    /// Tells the cautions, and refuses what the server or the key does not allow. `tenants` are the patterns of `--tenant`.
    pub async fn check(
        &self,
        session: &Session,
        tenants: &[String],
        writes: bool,
        deletes: bool,
    ) -> Result<()> {
        self.check_server(session, !self.exists()).await?;
        self.cautions.iter().for_each(|it| it.tell(session));
        let has_tenants = self.fitted.definition.has_tenants()?;
        if has_tenants {
            // With a key that cannot see all tenants, the job could not count what it has written.
            lookup::check_sees_all_tenants(session, &self.client, &self.name, tenants).await?;
        }
        let creates_expiry = !self.exists()
            && self.fitted.definition.has_ttl()?
            && Capability::TimeToLivePermission.is_in(self.version.as_str());
        let steps = [
            writes.then_some(Step::WriteObjects),
            (writes && has_tenants && !self.exists()).then_some(Step::CreateTenants),
            (deletes || creates_expiry).then_some(Step::DeleteObjects),
        ];
        permissions::check(session, &self.client, self.name.as_str(), &steps).await
    }

    /// Names the tenants of the collection `name` that the job will activate, and refuses if it may not.
    async fn plan_activation(&mut self, session: &Session, name: &CollectionName) -> Result<()> {
        let (policy, list) = (session.context().policy, || {
            visible_tenants(&self.client, name)
        });
        let mut needed = policy.run("list tenants", list).await?;
        needed.retain(|it| {
            it.status != TenantStatus::Hot && self.filled.contains(&Tenant::named(&it.name))
        });
        if let Some(first) = needed.iter().find(|it| it.status != TenantStatus::Cold) {
            let body = json!([{"name": first.name, "activityStatus": "HOT"}]);
            let command = put_by_hand(&self.client, &format!("schema/{name}/tenants"), &body);
            let message = format!(
                "tenant `{}` of `{name}` is offloaded, and the objects of `{}` need it",
                first.name, self.name
            );
            return Err(Error::new(Kind::TargetRefused, message)
                .with_kept("nothing was written")
                .with_hint(format!(
                    "select other tenants with --tenant, or load it with {command}"
                )));
        }
        if needed.is_empty() {
            return Ok(());
        }
        let names = some_of(&Vec::from_iter(needed.iter().map(|it| it.name.as_str())));
        let mut text = format!(
            "inactive tenants of `{name}` are activated, and deactivated afterwards: {names}"
        );
        if session.is_dry_run && *name == self.name {
            text += "; a dry run cannot read them, so they are not in these numbers";
        }
        self.cautions.push(Caution::new("activation", text));
        let steps = [Some(Step::ActivateTenants)];
        permissions::check(session, &self.client, name.as_str(), &steps).await
    }
}

/// The number of nodes and the refusal, if the definition has more replicas than that. If the key may not list the nodes,
/// the server decides.
pub(in crate::commands) async fn lacking_nodes(
    session: &Session,
    client: &Client,
    definition: &Definition,
) -> Result<Option<(usize, Error)>> {
    let replicas = definition.replicas()?;
    if replicas < 2 {
        return Ok(None);
    }
    let nodes = session.at(client).node_addresses().await?.len();
    if nodes >= replicas || nodes < 2 && !session.at(client).is_single_node().await? {
        return Ok(None);
    }
    let (name, address, nodes) = (definition.name()?, client.address(), nodes.max(1));
    let message = format!(
        "`{name}` has the replication factor {replicas}, and {address} has only {}",
        counted(nodes as u64, "node")
    );
    Ok(Some((nodes, Error::new(Kind::TargetRefused, message))))
}

/// Adds to the plans what happens to the tenants that the job writes to or refers to.
pub(in crate::commands) async fn plan_tenants(
    session: &Session,
    group: Vec<&mut TargetPlan>,
) -> Result<()> {
    let created = group.iter().filter(|it| it.merged_into().is_none());
    let created = BTreeSet::from_iter(created.map(|it| it.name.clone()));
    for target in group {
        if target.filled.is_empty() || !target.fitted.definition.has_tenants()? {
            continue;
        }
        let mut needed = target.fitted.definition.referred_collections()?;
        if target.rules.is_selection && !needed.is_disjoint(&created) {
            let text = "with tenants, the server refuses references to objects that are not selected; the job reports them and exits with 3";
            target
                .cautions
                .push(Caution::new("references", text.into()));
        }
        needed.insert(target.name.clone());
        for name in &needed - &created {
            let planned = target.plan_activation(session, &name).await;
            planned.map_err(|error| error.of_member(target.member))?;
        }
    }
    Ok(())
}

/// The first reference that the server would refuse: its target, and the reason. `others` are created at the same time.
pub(in crate::commands) async fn bad_reference(
    session: &Session,
    client: &Client,
    definition: &Definition,
    others: &[(&CollectionName, &Definition)],
) -> Result<Option<(CollectionName, String)>> {
    for property in definition.references()? {
        for other in property.targets() {
            let there = match others.iter().find(|it| it.0 == other) {
                Some(it) => Collection::Found(it.1.clone()),
                None => session.at(client).collection(other).await?,
            };
            let (name, property) = (definition.name()?, &property.name);
            let why = match there {
                Collection::Found(it) if definition.has_tenants()? || !it.has_tenants()? => {
                    continue;
                }
                Collection::Found(_) => format!("has tenants, and `{name}` has none"),
                _ => format!("does not exist at {}", client.address()),
            };
            let why = format!("property `{property}` of `{name}` refers to `{other}`, which {why}");
            return Ok(Some((other.clone(), why)));
        }
    }
    Ok(None)
}

/// Refuses such a reference in any collection of the group.
pub(in crate::commands) async fn check_references(
    session: &Session,
    group: &[&TargetPlan],
) -> Result<()> {
    let all = Vec::from_iter(group.iter().map(|it| (&it.name, &it.fitted.definition)));
    for target in group {
        let (client, definition) = (&target.client, &target.fitted.definition);
        if let Some((other, why)) = bad_reference(session, client, definition, &all).await? {
            let Wording { verb, together, .. } = target.rules.words;
            let rest = without_target(definition, &other)?;
            let hint = format!("{verb} `{other}` {together}, or pass --skip-references{rest}");
            let hint = DataType::meant_by(&other).unwrap_or(hint);
            return Err(incompatible(why, hint).of_member(target.member));
        }
    }
    Ok(())
}

/// The end of a hint that keeps the references to other collections than `target`, if there are any.
fn without_target(definition: &Definition, target: &CollectionName) -> Result<String> {
    let mut kept = definition.properties()?;
    kept.retain(|property| !property.targets().contains(target));
    if !kept.iter().any(|property| property.is_reference()) {
        return Ok(String::new());
    }
    let names: Vec<&str> = kept.iter().map(|property| property.name.as_str()).collect();
    Ok(format!(
        "; to leave out only the references to `{target}`, pass --property {}",
        names.join(",")
    ))
}

/// The question before the server computes vectors, because that costs money.
pub(in crate::commands) fn cost_question(mut plan: Plan, cost: String) -> Question {
    plan.field(Caution::COMPUTED, &cost);
    Risk::Cost(cost).of(plan)
}

/// Refuses a cost that the user has not confirmed.
pub(in crate::commands) fn check_cost(cost: Option<String>) -> Result<()> {
    let Some(cost) = cost else {
        return Ok(());
    };
    Err(Error::new(Kind::Declined, format!("not confirmed: {cost}"))
        .with_kept("nothing was changed")
        .with_hint("pass --revectorize to let the server compute them, or replace the vectorizer with --schema-patch"))
}
