//! The checks that a restore or a copy makes before it writes anything. A dry run makes the same checks.
//!
//! They refuse a job that would fail halfway: the server lacks a module or enough nodes, the API key lacks a
//! permission, a tenant is offloaded, or a reference points to a collection that does not exist. They also make the
//! user confirm the cost of computing vectors. Nothing here changes the server.

use std::collections::BTreeSet;

use serde_json::json;

use crate::count::{counted, some_of};
use crate::error::{AdvisedOption, Error, Kind, Result};
use crate::event::Plan;
use crate::live::lookup;
use crate::live::permissions::{self, StepNeedingPermission};
use crate::live::tenants::presence::fetch_visible_tenants;
use crate::model::{CollectionName, DataType, Definition, Tenant};
use crate::receiver::plan::curl_command::curl_put_command;
use crate::receiver::plan::missing_modules::find_missing_modules;
use crate::receiver::{Caution, RestoreOrCopyWording, TargetPlan, incompatible_error};
use crate::session::Session;
use crate::session::question::{Question, Risk};
use crate::weaviate::{Capability, Client, Collection, TenantStatus};

impl TargetPlan {
    /// The schema of the existing collection that the job merges into; `None` if the collection does not exist or the
    /// job is not a merge.
    pub fn schema_to_merge_into(&self) -> Option<&Definition> {
        match &self.current_collection {
            Collection::Found(found) if self.rules.merge => Some(found),
            _ => None,
        }
    }

    /// True if a collection with the target's name exists on the server. An alias with that name does not count.
    pub fn collection_exists(&self) -> bool {
        matches!(self.current_collection, Collection::Found(_))
    }

    /// Refuses the job if the server cannot take the target's schema, because of an unsupported setting or a reserved
    /// property name. If the job creates the collection (`is_new`), so are index settings that the server refuses,
    /// missing modules and too few nodes.
    pub async fn check_server_supports_schema(
        &self,
        session: &Session,
        is_new: bool,
    ) -> Result<()> {
        self.refuse_unsupported_settings_unless_forced(session)?;
        self.check_reserved_property_names(is_new)?;
        if !is_new {
            return Ok(());
        }
        self.check_index_settings()?;
        let definition = &self.fitted.definition;
        let verb = self.rules.words.verb;
        let by_patch = |patch| format!("pass --schema-patch <FILE> with a file that holds {patch}");
        if let Some(lacking) = find_missing_modules(session, &self.client, definition).await? {
            let (option, without) = if lacking.has_vectorizer && !self.rules.merge {
                (
                    AdvisedOption::Vectorizer,
                    format!("pass --vectorizer none to {verb} without it"),
                )
            } else {
                (
                    AdvisedOption::SchemaPatch,
                    format!("{verb} without it: {}", by_patch(lacking.patch)),
                )
            };
            let hint = format!("enable the module on the server, or {without}");
            return Err(incompatible_error(lacking.message, hint).advising(&[option]));
        }
        if let Some((nodes, error)) =
            find_replication_node_shortage(session, &self.client, definition).await?
        {
            return Err(error
                .with_nothing_written()
                .with_hint(format!("pass --replication-factor {nodes}"))
                .advising(&[AdvisedOption::ReplicationFactor]));
        }
        Ok(())
    }

    /// Checks that the server supports the target's schema and that the API key has the permissions that the job needs,
    /// and reports the plan's cautions to the user. `tenants` are the patterns of `--tenant`; `writes` and `deletes`
    /// say whether the job writes and deletes objects.
    pub async fn check_server_and_permissions(
        &self,
        session: &Session,
        tenants: &[String],
        writes: bool,
        deletes: bool,
    ) -> Result<()> {
        self.check_server_supports_schema(session, !self.collection_exists())
            .await?;
        self.cautions
            .iter()
            .for_each(|it| it.emit_warning_or_note(session));
        let has_tenants = self.fitted.definition.has_tenants()?;
        if has_tenants {
            // With a key that cannot see all tenants, the job could not count what it has written.
            lookup::check_all_tenants_visible(session, &self.client, &self.name, tenants).await?;
        }
        let creates_expiry = !self.collection_exists()
            && self.fitted.definition.has_ttl()?
            && Capability::TimeToLivePermission.is_in(self.version.as_str());
        let steps = [
            writes.then_some(StepNeedingPermission::WriteObjects),
            (writes && has_tenants && !self.collection_exists())
                .then_some(StepNeedingPermission::CreateTenants),
            (deletes || creates_expiry).then_some(StepNeedingPermission::DeleteObjects),
        ];
        permissions::check_api_key_permissions(session, &self.client, self.name.as_str(), &steps)
            .await
    }

    /// Adds a caution to the plan that names the inactive tenants of collection `name` that the job will activate for a
    /// while. Refuses the job if such a tenant is offloaded, or if the API key may not activate tenants. Also notes
    /// which tenants the target lacks.
    async fn plan_tenant_activation(
        &mut self,
        session: &Session,
        name: &CollectionName,
    ) -> Result<()> {
        let policy = session.context().policy;
        let list = || fetch_visible_tenants(&self.client, name);
        let mut needed = policy.run("list tenants", list).await?;
        if *name == self.name && self.rules.retried_since.is_none() {
            let existing = BTreeSet::from_iter(needed.iter().map(|it| it.name.as_str()));
            let missing = self
                .filled
                .iter()
                .filter(|it| !existing.contains(it.as_str()));
            self.missing_tenants = missing.map(Tenant::to_string).collect();
        }

        needed.retain(|it| {
            it.status != TenantStatus::Hot && self.filled.contains(&Tenant::named(&it.name))
        });
        if let Some(first) = needed.iter().find(|it| it.status != TenantStatus::Cold) {
            let body = json!([{"name": first.name, "activityStatus": "HOT"}]);
            let command = curl_put_command(&self.client, &format!("schema/{name}/tenants"), &body);
            let message = format!(
                "tenant `{}` of `{name}` is offloaded, and the objects of `{}` need it",
                first.name, self.name
            );
            return Err(Error::new(Kind::TargetRefused, message)
                .with_nothing_written()
                .with_hint(format!(
                    "select other tenants with --tenant, or load it with {command}"
                ))
                .advising(&[AdvisedOption::Tenant]));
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

        let steps = [Some(StepNeedingPermission::ActivateTenants)];
        permissions::check_api_key_permissions(session, &self.client, name.as_str(), &steps).await
    }
}

/// Checks whether the cluster has fewer nodes than the replication factor of the schema. If so, returns the number of
/// nodes and the error that refuses the job. Returns `None` also if the API key may not list the nodes; the server then
/// decides.
pub(crate) async fn find_replication_node_shortage(
    session: &Session,
    client: &Client,
    definition: &Definition,
) -> Result<Option<(usize, Error)>> {
    let replicas = definition.replicas()?;
    if replicas < 2 {
        return Ok(None);
    }
    let nodes = session.server_handle(client).node_addresses().await?.len();
    if nodes >= replicas || nodes < 2 && !session.server_handle(client).is_single_node().await? {
        return Ok(None);
    }
    let name = definition.name()?;
    let address = client.address();
    let nodes = nodes.max(1);
    let message = format!(
        "`{name}` has the replication factor {replicas}, and {address} has only {}",
        counted(nodes as u64, "node")
    );
    Ok(Some((nodes, Error::new(Kind::TargetRefused, message))))
}

/// Finds the inactive tenants that the job must activate, in the existing collections that it writes to or refers to,
/// and adds cautions about them to the plan of each target. Also warns if references to objects that are not selected
/// will be refused. Fails if a needed tenant cannot be activated.
pub(crate) async fn plan_all_tenant_activations(
    session: &Session,
    group: Vec<&mut TargetPlan>,
) -> Result<()> {
    let created = group
        .iter()
        .filter(|it| it.schema_to_merge_into().is_none());
    let created = BTreeSet::from_iter(created.map(|it| it.name.clone()));
    for target in group {
        if target.filled.is_empty() || !target.fitted.definition.has_tenants()? {
            continue;
        }
        let mut needed = target.fitted.definition.referred_collections()?;
        if target.rules.is_selection && !needed.is_disjoint(&created) {
            let text = "with tenants, the server refuses references to objects that are not \
                selected; the job reports them and exits with 3";
            target
                .cautions
                .push(Caution::new("references", text.into()));
        }
        needed.insert(target.name.clone());
        for name in &needed - &created {
            let planned = target.plan_tenant_activation(session, &name).await;
            planned.map_err(|error| error.of_member(target.member))?;
        }
    }
    Ok(())
}

/// Finds the first reference property of the schema that the server would refuse, because the collection that it points
/// to is missing, or has tenants while the referring one has none. Returns the name of that collection and a message.
/// `others` are the collections that are created at the same time, which count as existing.
pub(crate) async fn find_unacceptable_reference_property(
    session: &Session,
    client: &Client,
    definition: &Definition,
    others: &[(&CollectionName, &Definition)],
) -> Result<Option<(CollectionName, String)>> {
    for property in definition.references()? {
        for other in property.targets() {
            let there = match others.iter().find(|(name, _)| *name == other) {
                Some(&(_, schema)) => Collection::Found(schema.clone()),
                None => session.server_handle(client).collection(other).await?,
            };
            let name = definition.name()?;
            let property = &property.name;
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

/// Refuses the job if one of its target collections has a reference property that the server would not accept, for
/// example because it points to a collection that neither exists nor is created by the job.
pub(crate) async fn check_reference_properties(
    session: &Session,
    group: &[&TargetPlan],
) -> Result<()> {
    let all = Vec::from_iter(group.iter().map(|it| (&it.name, &it.fitted.definition)));
    for target in group {
        let client = &target.client;
        let definition = &target.fitted.definition;
        if let Some((other, why)) =
            find_unacceptable_reference_property(session, client, definition, &all).await?
        {
            let RestoreOrCopyWording {
                verb,
                how_to_add_collection: together,
                ..
            } = target.rules.words;
            let rest = hint_to_keep_other_references(definition, &other)?;
            let mut options = vec![AdvisedOption::SkipReferences];
            options.extend((!rest.is_empty()).then_some(AdvisedOption::Property));
            let hint = format!("{verb} `{other}` {together}, or pass --skip-references{rest}");
            let error = match DataType::meant_by(&other) {
                Some(correction) => incompatible_error(why, correction),
                None => incompatible_error(why, hint).advising(&options),
            };
            return Err(error.of_member(target.member));
        }
    }
    Ok(())
}

/// The end of a hint, with the `--property` flag that leaves out only the references to collection `target`. Empty if
/// the schema has no references to other collections that would be worth keeping.
fn hint_to_keep_other_references(
    definition: &Definition,
    target: &CollectionName,
) -> Result<String> {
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

/// The question that asks the user to confirm that the server will compute vectors, which costs money. It shows the
/// `plan`, with `cost` as an additional line.
pub(crate) fn vectorization_cost_question(mut plan: Plan, cost: String) -> Question {
    plan.field(Caution::COMPUTED, &cost);
    Risk::Cost(cost).into_question(plan)
}

/// Refuses the job if the server would compute vectors, which costs money, and the user has not confirmed that. `cost`
/// describes the unconfirmed work, and is `None` if there is none.
pub(crate) fn refuse_unconfirmed_vectorization(cost: Option<String>) -> Result<()> {
    let Some(cost) = cost else {
        return Ok(());
    };
    let hint = "pass --revectorize to let the server compute them, \
        or replace the vectorizer with --schema-patch";
    Err(Error::new(Kind::Declined, format!("not confirmed: {cost}"))
        .with_kept("nothing was changed")
        .with_hint(hint)
        .advising(&[AdvisedOption::Revectorize, AdvisedOption::SchemaPatch]))
}
