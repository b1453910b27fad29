//! Finds out what `--replace` would write and delete, by comparing the archive with the target. Changes no object.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;

use crate::archive::{ReplicaReadGuarantee, Selection};
use crate::commands::driver::NewJob;
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::precheck::selection::selected_backed_up_tenants;
use crate::commands::restore::precheck::tenants::parse_tenant_status;
use crate::commands::restore::replace::activation::Activation;
use crate::compare::diff::{self, SurveyFiles};
use crate::count::{grouped, some_of};
use crate::earlier::Earlier;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Notice, Plan, Reporter};
use crate::job::Identity;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::Versions;
use crate::live::handle::CollectionHandle;
use crate::live::identity::{Witness, read_witnesses_across_tenants};
use crate::live::lookup;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::activation::TenantsToActivate;
use crate::model::{CollectionName, Definition, Tenant};
use crate::receiver::{Caution, MissingProperties, OTHER_WRITERS_PLAN_LINE, curl_put_command};
use crate::session::Session;
use crate::weaviate::{Collection, TenantStatus};

/// The result of the comparison for `--replace`: how an existing collection differs from the archive.
pub(in crate::commands::restore) struct Survey {
    different: u64,
    missing: u64,
    pub extra: u64,
    /// The time up to which the comparison has seen every update, in Unix milliseconds by the server's clock.
    pub seen_until: i64,
    /// The lists of objects that the comparison has written; `None` in a dry run.
    pub files: Option<SurveyFiles>,
    /// The shard names that identify the collection that was compared.
    pub shards: Vec<String>,
    /// Objects in inactive tenants that identify the collection that was compared.
    pub witnesses: Vec<Witness>,
    /// The existing tenants that are replaced.
    pub replaced: Vec<Tenant>,

    pub has_other_tenants: bool,
}

impl Survey {
    pub fn add_counts_to_plan(&self, plan: &mut Plan) {
        let written = self.different + self.missing;
        let [all, different, missing] = [written, self.different, self.missing].map(grouped);
        plan.typed(
            "objects to write",
            format!("{all} ({different} changed, {missing} missing)"),
            written,
        );
        plan.number("objects to delete", self.extra);
        plan.words(OTHER_WRITERS_PLAN_LINE.0, OTHER_WRITERS_PLAN_LINE.1);
    }
}

/// Finds witnesses, the objects that identify the collection, in these active `tenants`. One batch may overwrite all
/// first objects of a tenant, so the witnesses include an object that the archive lacks.
pub(super) async fn find_witnesses(
    live: &CollectionHandle,
    tenants: &[Tenant],
    files: Option<&SurveyFiles>,
) -> Result<Vec<Witness>> {
    let mut found = read_witnesses_across_tenants(live, tenants).await?;
    if let Some(SurveyFiles { surplus, .. }) = files
        && let Some((key, _)) = surplus.reader_for_range(None, None).next().await?
        && tenants.contains(&key.tenant)
    {
        let created = live.server_handle().created(&live.name, &key).await?;
        found.extend(created.map(|created| Witness { key, created }));
    }
    Ok(found)
}

/// Creates the temporary files in which the comparison lists the objects; `None` in a dry run.
fn create_temporary_key_lists(session: &Session) -> Result<Option<SurveyFiles>> {
    if session.is_dry_run {
        return Ok(None);
    }
    Ok(Some(SurveyFiles {
        surplus: Versions::temporary(&session.state)?,
        common: Versions::temporary(&session.state)?,
        equal: Versions::temporary(&session.state)?,
    }))
}

/// A reporter that drops plans, so that the plan of the comparison is not shown as that of the command.
struct WithoutPlan(Arc<dyn Reporter>);

impl Reporter for WithoutPlan {
    fn event(&self, event: &Event<'_>) {
        if !matches!(event, Event::Planned(_)) {
            self.0.event(event);
        }
    }

    fn notice(&self, notice: Notice<'_>) {
        self.0.notice(notice);
    }
}

impl ArchivePlan {
    /// Compares the target with the archive and stores the result in `survey`, if the collection exists. What the job
    /// would refuse is refused before the long comparison.
    pub(in crate::commands::restore) async fn compare_target_before_replace(
        &mut self,
        session: &Session,
        earlier: Option<&Earlier>,
        new_job: Option<(NewJob<'_>, Identity)>,
    ) -> Result<()> {
        let tenants = selected_backed_up_tenants(&self.archive, &self.selection)?;
        if tenants.is_empty() && !self.request.tenants.is_empty() && !self.request.is_restore_point
        {
            let message = "the backup has read none of these tenants, because they were inactive";
            return Err(Error::new(Kind::Incompatible, message).with_kept("nothing was changed"));
        }
        self.refuse_moved_aliases(session, false).await?;
        self.target
            .check_new_or_mergeable(session, earlier.map(|it| &it.state.job))
            .await?;
        let Collection::Found(found) = self.target.current_collection.clone() else {
            return Ok(());
        };

        let client = self.target.client.clone();
        let name = self.target.name.clone();
        let shards = lookup::wait_for_shard_names(session, &client, &name, &found)
            .await?
            .shards;
        let mut selection = self.check_archive_and_select(session).await?;
        let mut hot = vec![Tenant::NONE];
        let mut others = Vec::new();
        let mut inactive = Vec::new();
        if found.has_tenants()? {
            others = session.server_handle(&client).tenants(&name).await?;
            hot = active_tenants_among(&others);
            let cold = others.iter().filter(|it| it.status == TenantStatus::Cold);
            inactive.extend(cold.map(|it| Tenant::named(&it.name)));
            inactive.retain(|it| tenants.contains(it));
            others.retain(|it| !tenants.contains(&Tenant::named(&it.name)));
            selection.tenants = Some(tenants.clone());
        }
        let replaced = || {
            hot.iter()
                .chain(&inactive)
                .filter(|it| tenants.contains(it))
        };
        let files = create_temporary_key_lists(session)?;

        let must_activate = !inactive.is_empty() && !session.is_dry_run;
        let activating_job = if must_activate { new_job } else { None };
        let ((counts, seen_until), witnesses) = match activating_job {
            None => (
                self.count_differences_from_target(session, selection, files.as_ref(), None)
                    .await?,
                Vec::new(),
            ),
            Some((new, identity)) => {
                let live = self.target.existing_collection_handle(session, &found);
                let mut activation = Activation::in_earlier_or_provisional_job(
                    &live, &inactive, &hot, earlier, new, identity,
                )
                .await?;
                let compared = Box::pin(async {
                    let first = &inactive[..inactive.len().min(TENANTS_PER_WINDOW)];
                    let files = files.as_ref();
                    let others = Some(activation.activate_witness_tenants(first).await?);
                    let seen = self
                        .count_differences_from_target(session, selection, files, others)
                        .await?;
                    Ok::<_, Error>((seen, find_witnesses(&live, first, files).await?))
                })
                .await;
                activation.deactivate_and_clean_up(session).await?;
                compared?
            }
        };

        self.add_replace_cautions(
            &found,
            &inactive,
            &Vec::from_iter(others.iter().map(|it| it.name.as_str())),
        )?;
        self.survey = Some(Survey {
            different: counts.different + counts.unreadable,
            missing: counts.missing,
            extra: counts.extra,
            seen_until,
            files,
            shards,
            replaced: replaced().cloned().collect(),
            witnesses,
            has_other_tenants: !others.is_empty(),
        });
        Ok(())
    }

    /// Checks the archive against the target's schema, and returns which of its objects the restore takes.
    async fn check_archive_and_select(&self, session: &Session) -> Result<Selection> {
        let policy = session.context().policy;
        let precheck = self.new_precheck(session);
        let selection = policy
            .run("check the archive", || precheck.check_and_select_objects())
            .await?
            .selection;
        if selection.tenants.is_some() {
            self.archive
                .check_stored(&Selection::default(), || session.stop.check())
                .await?;
        }
        Ok(selection)
    }

    /// Compares the selected objects with the target, and returns the counts of differences and the time for
    /// [`Survey::seen_until`].
    async fn count_differences_from_target(
        &self,
        session: &Session,
        selection: Selection,
        files: Option<&SurveyFiles>,
        to_activate: Option<TenantsToActivate>,
    ) -> Result<(diff::Counts, i64)> {
        let began = session
            .server_handle(&self.target.client)
            .server_time()
            .await?;
        let comparing = Session {
            reporter: Arc::new(WithoutPlan(session.reporter.clone())),
            ..session.clone()
        };
        let part = self.archive_part_for_comparison(selection);
        let found = session
            .stop
            .cuts_short(diff::compare_and_record_surplus(
                &comparing,
                part,
                files,
                to_activate,
                began,
            ))
            .await;
        let (found, last_update) = found.map_err(diff::as_target_error)?;
        Ok((found.counts, last_update.max(began.unwrap_or(0))))
    }

    /// Fails if an archived alias now leads to another collection, unless the user has passed `--name`. After such a
    /// switch, the archived name is no longer that of the collection which applications use. `is_all` selects the hint
    /// for `--all`.
    pub(super) async fn refuse_moved_aliases(&self, session: &Session, is_all: bool) -> Result<()> {
        if self.request.name.is_some() {
            return Ok(());
        }
        let name = &self.target.name;
        for alias in self.archive.aliases() {
            let alias = CollectionName::parse(alias)?;
            let found = match session
                .server_handle(&self.target.client)
                .alias_target(&alias)
                .await
            {
                Err(error) if error.kind() == Kind::Unauthorised => {
                    session.warn(&format!(
                        "cannot check whether alias `{alias}` still leads to `{name}`: {error}"
                    ));
                    None
                }
                found => found?,
            };
            if let Some(other) = found.filter(|it| it != name) {
                let message = format!(
                    "the archive has `{name}`, whose alias `{alias}` now leads to `{other}`"
                );
                let hint = if is_all {
                    let command = curl_put_command(
                        &self.target.client,
                        &format!("aliases/{alias}"),
                        &json!({"class": name.as_str()}),
                    );
                    format!(
                        "point it to `{name}` with {command}, and run this command again; to leave it at `{other}`, pass --name {name}={name}"
                    )
                } else {
                    format!(
                        "say which collection is replaced: --name {name}={other} or --name {name}={name}"
                    )
                };
                return Err(Error::new(Kind::Usage, message)
                    .with_kept("nothing was changed")
                    .with_hint(hint));
            }
        }
        Ok(())
    }

    fn add_replace_cautions(
        &mut self,
        found: &Definition,
        inactive: &[Tenant],
        other_tenants: &[&str],
    ) -> Result<()> {
        let mut add = |topic, text| self.target.cautions.push(Caution { topic, text });
        if !other_tenants.is_empty() && self.request.tenants.is_empty() {
            let names = some_of(other_tenants);
            add(
                "other tenants",
                format!(
                    "in `{}`, tenants that the backup did not read are not changed: {names}",
                    self.target.name
                ),
            );
        }

        let inactive = BTreeSet::from_iter(inactive.iter().map(Tenant::as_str));
        let mut were_active = Vec::new();
        for tenant in self.archive.tenants() {
            if inactive.contains(tenant.name.as_str())
                && parse_tenant_status(&tenant.status)? == TenantStatus::Hot
            {
                were_active.push(tenant.name.as_str());
            }
        }
        if !were_active.is_empty() {
            let name = &self.target.name;
            let names = some_of(&were_active);
            add(
                "inactive tenants",
                format!(
                    "these tenants of `{name}` stay inactive, although they are active in the archive: {names}"
                ),
            );
        }

        let later = MissingProperties::between_schemas(found, &self.target.wanted.definition)?;
        if !later.is_empty() {
            let names = later.describe_names_and_types();
            add(
                "later properties",
                format!(
                    "properties that the archive lacks lose their values, and stay in the schema: {names}"
                ),
            );
        }

        if self
            .archive
            .replica_read_guarantee()
            .is_some_and(|it| it != ReplicaReadGuarantee::Proven)
        {
            let text = "it is not proven that the backup read every replica; an object that it missed is deleted";
            add("unproven archive", text.to_owned());
        }
        Ok(())
    }
}
