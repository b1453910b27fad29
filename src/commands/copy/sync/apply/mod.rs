//! Changes a standby as the scan has found necessary: settings, properties and tenants, then objects, at last the
//! states of tenants and aliases.
//!
//! This module changes the schema, the tenants and the aliases, and saves the result. `windows` does the step between.

mod centroids;
mod objects;
mod order;
mod settings;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::Synced;
use crate::commands::copy::job_settings::CHANGES_STANDBYS;
use crate::commands::copy::migration::batch::Copier;
use crate::commands::copy::sync::SyncOutcome;
use crate::commands::copy::sync::activation::tenant_names;
use crate::commands::copy::sync::record;
use crate::commands::copy::sync::scan::Scan;
use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::{TenantPair, Treatment};
use crate::count::{counted, some_of};
use crate::error::{Kind, Result};
use crate::event::Event;
use crate::job::Verdict;
use crate::listing::versions::Versions;
use crate::live::source::Inactive;
use crate::live::tenants::inactive::TENANTS_CREATED_AT_ONCE;
use crate::live::tenants::presence::fetch_visible_tenants;
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::Reject;
use crate::proof::ReadyForSwitch;
use crate::receiver::empty_blob_hashes_warning;
use crate::sync::Mutex;
use crate::weaviate::{TenantState, TenantStatus};
pub(super) use centroids::has_centroids_of_centroids;
use settings::SettingSender;
pub(super) use windows::sync_objects;

const MAY_HAVE_LOST_WRITES: &str =
    "the standby's server may have lost the last writes in a restart; repeat the sync";

/// Applies the differences that a scan has found to one standby, so that it equals its source.
pub(super) struct StandbyUpdater<'a> {
    member: &'a CollectionCopy<'a>,
    standby: Standby<'a>,
    /// Its `changed` objects have the versions that the standby had before the sync, and the new ones are uncertain.
    scan: Scan,
    copier: Copier,

    /// The objects that must be copied again, once every new object to which they may refer is written.
    postponed: Versions,
    /// The objects that could not be copied, with the reasons.
    rejected: Mutex<BTreeMap<Key, String>>,
    /// The objects that lack only references to objects that the source does not have either. Each sync checks them
    /// again.
    dangling: Mutex<BTreeSet<Key>>,
    /// The number of objects that the standby had, and that the source has deleted since the scan.
    vanished: AtomicU64,
    /// True if the sync has changed the standby's time to live. The old one may have deleted objects since the scan.
    has_new_time_to_live: bool,
    done: Mutex<&'a mut Synced>,
}

/// What a sync has done with an alias of the source whose name is taken at the standby's server.
enum TakenAlias {
    Moved,
    /// The alias stays with an older standby, for the reason in this sentence.
    HeldBack(String),
    /// The name belongs to something that is no standby of the same source server.
    Foreign,
}

impl<'a> StandbyUpdater<'a> {
    /// Records that the sync begins to change a standby, and gives the standby the properties, tenants and settings of its
    /// source. Returns the updater that then copies and deletes its objects.
    pub async fn start_syncing_schema_and_tenants(
        member: &'a CollectionCopy<'a>,
        mut standby: Standby<'a>,
        mut scan: Scan,
        done: &'a mut Synced,
    ) -> Result<Self> {
        let doing = format!("copy what was changed in `{}`", member.request.collection);
        member
            .session
            .reporter
            .event(&Event::Stage { doing: &doing });

        Box::pin(standby.watch_for_outage(!scan.tenants.is_empty())).await?;
        let created = standby.tenants_to_create();
        let deleted = standby.tenants_where(|it| it.treatment == Treatment::Delete);
        let about = &mut standby.record.about;
        about.tenants.extend(created.iter().cloned());
        about.last_created = about.last_created.max(scan.counts.last_created);
        about.deleted_tenants = deleted.iter().cloned().collect();
        standby.save_addresses_and_source_schema()?;
        let target = &member.target;
        target
            .folder
            .update_state(|state| CHANGES_STANDBYS.set(state))?;

        if let count @ 1.. = scan.counts.losses.overwritten {
            let count = counted(count, "object");
            let name = &target.name;
            member.session.warn(&format!(
                "the sync overwrites {count} of which `{name}` may have the later version"
            ));
        }

        // The schema no longer identifies the standby, because its settings change, and the server adds new members of
        // nested objects to it by itself.
        let guard = &target.guard;
        guard.update_and_save_marks(|marks| marks.definition = None)?;
        // The settings come first, because a new property may name a new preset of stop words.
        let sender = SettingSender::new(member, &mut standby);
        let has_new_time_to_live = Box::pin(sender.send_lacking_settings()).await?;
        let new = standby.properties_missing_in_standby()?;
        if !new.is_empty() {
            standby.now.target = member.add_properties_to_target(&new).await?;
            guard.update_and_save_marks(|marks| marks.definition = None)?;
        }

        delete_and_create_tenants(member, &standby, &deleted, &created).await?;
        for tenant in &deleted {
            standby.tenants.remove(tenant);
        }
        for tenant in &created {
            let pair = standby.tenants.entry(tenant.clone());
            pair.and_modify(|it| it.standby = Some(TenantStatus::Hot));
        }

        if member.target.must_search_for_earlier_writes()? {
            scan.tenants
                .extend(standby.tenants_where(|it| it.treatment == Treatment::Follow));
        }
        scan.changed = standby.record.standby_versions_of(&scan.changed).await?;
        done.deleted += scan.counts.losses.in_deleted_tenants;
        done.tenants_created += created.len() as u64;
        done.tenants_deleted += deleted.len() as u64;

        Ok(StandbyUpdater {
            copier: Copier::new(member, &standby.now, standby.build_comparison(&[])?)?,

            postponed: standby.record.create_temporary_key_file()?,
            rejected: Mutex::default(),
            dangling: Mutex::default(),
            vanished: AtomicU64::new(0),
            has_new_time_to_live,
            done: Mutex::new(done),
            member,
            standby,
            scan,
        })
    }

    /// Ends the sync of one standby: sets the states of its tenants, creates its aliases, and saves its record and the
    /// result. Returns whether the standby needs another scan.
    pub async fn finish_and_save_record(mut self) -> Result<SyncOutcome> {
        let member = self.member;
        member.require_same_ends().await?;

        self.sync_tenant_states().await?;
        let is_active =
            |it: TenantPair| it.treatment == Treatment::Follow && !it.needs_source_activation();
        let active = self.standby.tenants_where(is_active);
        Box::pin(member.train_standby_compression(&self.standby.now.target, active)).await?;
        let sender = SettingSender::new(member, &mut self.standby);
        self.has_new_time_to_live |= Box::pin(sender.send_lacking_settings()).await?;

        member.record_missing_replicas()?;
        member
            .source_assurance_recorder()
            .record(self.scan.assurance)?;

        let has_met_outage = Box::pin(self.standby.check_for_outage()).await?;
        let mut left_out = if has_met_outage {
            // The result of a further scan replaces this one.
            vec![MAY_HAVE_LOST_WRITES.to_owned()]
        } else {
            self.sync_aliases().await?
        };
        left_out.extend(self.describe_lacking_settings());
        left_out.extend(empty_blob_hashes_warning(&self.standby.now.target)?);
        let is_wanted = |it: TenantPair| {
            it.source == Some(TenantStatus::Cold) && member.request.inactive == Inactive::Skip
        };
        let skipped = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Skip && is_wanted(it));
        let unread = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Skip && !is_wanted(it));
        left_out.extend(unsynced_tenants_note(
            &unread,
            "inactive or offloaded tenant",
            "cannot be read",
        ));
        let hidden = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Hidden);
        left_out.extend(unsynced_tenants_note(
            &hidden,
            "tenant",
            "the key may not see in the source",
        ));

        let rejected = std::mem::take(&mut *self.rejected.lock());
        let searches = member.target.search_verdict_with_notes(&mut Vec::new())?;
        let is_complete =
            rejected.is_empty() && left_out.is_empty() && searches == Verdict::Complete;
        let about = &mut self.standby.record.about;
        if is_complete && !self.has_new_time_to_live {
            about.synced = Some(self.standby.started);
        }
        about.lacking_settings = Some(self.standby.settings.lacking_paths());
        about.is_promoted = false;
        self.standby.record.save()?;

        let mut done = self.done.lock();
        done.dangling = self.dangling.lock().len() as u64;
        done.rejects = rejected
            .into_iter()
            .map(|(key, reason)| Reject { key, reason })
            .collect();
        done.left_out = left_out;
        done.tenants_skipped = skipped.len() as u64;
        Ok(if has_met_outage {
            SyncOutcome::MetOutage
        } else if self.standby.has_stale_tenant || self.has_new_time_to_live {
            SyncOutcome::Outdated
        } else {
            SyncOutcome::Settled
        })
    }

    /// Activates each tenant of the standby that is active in the source, and deactivates the others.
    async fn sync_tenant_states(&self) -> Result<()> {
        let is_active = |status: Option<TenantStatus>| status == Some(TenantStatus::Hot);
        for status in [TenantStatus::Hot, TenantStatus::Cold] {
            let wanted = is_active(Some(status));
            let differing = self.standby.tenants_where(|tenant| {
                matches!(tenant.treatment, Treatment::Follow | Treatment::Skip)
                    && tenant.standby.is_some()
                    && is_active(tenant.source) == wanted
                    && is_active(tenant.standby) != wanted
            });
            self.standby
                .set_tenant_status(&tenant_names(&differing), status)
                .await?;
        }
        Ok(())
    }

    /// Gives the standby the aliases of its source, if both have the same name. Returns one sentence for each reason
    /// why some are missing.
    async fn sync_aliases(&self) -> Result<Vec<String>> {
        let member = self.member;
        let name = &self.member.request.collection;
        if *name != member.request.name {
            return Ok(Vec::new());
        }
        let policy = member.session.context().policy;
        let (aliases, unlisted) = member
            .session
            .server_handle(&member.source)
            .visible_aliases(name)
            .await?;

        let make = || member.target.create_missing_aliases(&aliases);
        let mut left = policy.run("create aliases", make).await?;
        let mut missing = Vec::new();
        for alias in std::mem::take(&mut left.taken) {
            match policy
                .run("move an alias", || self.take_alias_from_standby(&alias))
                .await
            {
                Ok(TakenAlias::Moved) => {}
                Ok(TakenAlias::HeldBack(why)) => missing.push(why),
                Err(error) if error.kind() != Kind::Unauthorised => return Err(error),
                _ => left.taken.push(alias),
            }
        }
        missing.extend(left.describe_for_report());
        missing.extend(unlisted.map(|why| format!("the aliases were not copied: {why}")));
        Ok(missing)
    }

    /// Points an alias at this standby if it leads to another standby of the same source server, and this one can
    /// take its place.
    async fn take_alias_from_standby(&self, alias: &str) -> Result<TakenAlias> {
        let member = self.member;
        let target = &self.member.target;
        let Some(old) = target
            .client
            .aliases()
            .target_of(&CollectionName::parse(alias)?)
            .await?
        else {
            return Ok(TakenAlias::Foreign);
        };
        if !record::is_recorded_standby(member.session, &old, [&member.source, &target.client])? {
            return Ok(TakenAlias::Foreign);
        }
        let mut lacks = Vec::new();
        let check = async {
            lacks = self.describe_lacks_beside(&old).await?;
            Ok(if lacks.is_empty() {
                Verdict::Complete
            } else {
                Verdict::Incomplete
            })
        };
        let Some(proof) = ReadyForSwitch::after(check).await? else {
            let name = &target.name;
            let lacks = lacks.join(", and ");
            return Ok(TakenAlias::HeldBack(format!(
                "alias `{alias}` still leads to `{old}`, because `{name}` {lacks}"
            )));
        };
        proof
            .point_alias(&member.session.stop, &target.client, alias, &target.name)
            .await?;
        let note = format!(
            "alias `{alias}` now leads to `{}`, as in the source",
            target.name
        );
        member.session.emit_note(&note);
        Ok(TakenAlias::Moved)
    }

    /// Describes what applications would miss if they moved from the standby `old` to this one.
    async fn describe_lacks_beside(&self, old: &CollectionName) -> Result<Vec<String>> {
        let target = &self.member.target;
        let mut lacks = Vec::new();
        let rejected = self.rejected.lock().len() as u64;
        if rejected > 0 {
            lacks.push(format!("lacks {}", counted(rejected, "rejected object")));
        }
        if target.search_verdict_with_notes(&mut Vec::new())? != Verdict::Complete {
            lacks.push("has failed the search check".to_owned());
        }
        if target.has_outdated_objects()? {
            lacks.push("has dead references that make its filters wrong".to_owned());
        }
        let unsynced =
            BTreeSet::from_iter(self.standby.tenants_where(|tenant| match tenant.treatment {
                Treatment::Skip | Treatment::Hidden => true,
                Treatment::Ignore => tenant.source.is_some() && tenant.standby.is_none(),
                Treatment::Follow | Treatment::Delete => false,
            }));
        if !unsynced.is_empty() {
            let there = fetch_visible_tenants(&target.client, old).await?;
            let mut names = Vec::from_iter(there.iter().map(|it| it.name.as_str()));
            names.retain(|it| unsynced.contains(&Tenant::named(it)));
            if !names.is_empty() {
                lacks.push(format!("has not synced these tenants: {}", some_of(&names)));
            }
        }
        Ok(lacks)
    }
}

/// Builds the sentence that names the tenants which could not be synced; `None` if there are none. `which` is the
/// reason, such as "cannot be read".
fn unsynced_tenants_note(tenants: &[Tenant], noun: &str, which: &str) -> Option<String> {
    let names: Vec<&str> = tenants.iter().map(Tenant::as_str).collect();
    let count = counted(names.len() as u64, noun);
    (!names.is_empty()).then(|| format!("not synced: {count}, which {which}: {}", some_of(&names)))
}

/// Deletes the tenants in `deleted` from the standby, after checking that no other program has written to them, and
/// creates the tenants in `created`.
async fn delete_and_create_tenants(
    member: &CollectionCopy<'_>,
    standby: &Standby<'_>,
    deleted: &[Tenant],
    created: &[Tenant],
) -> Result<()> {
    let target = &member.target;
    if !deleted.is_empty() {
        // Check the source's identity, because every tenant would look deleted if the source were gone or replaced.
        member.require_same_ends().await?;
        Box::pin(standby.refuse_foreign_tenant_changes(deleted)).await?;
        let deleted = tenant_names(deleted);
        member
            .session
            .server_handle(&target.client)
            .delete_tenants(&target.name, &deleted)
            .await?;
    }
    let active = |name| TenantState {
        name,
        status: TenantStatus::Hot,
    };
    let created: Vec<TenantState> = tenant_names(created).into_iter().map(active).collect();
    for some in created.chunks(TENANTS_CREATED_AT_ONCE) {
        member
            .session
            .server_handle(&target.client)
            .create_tenants(&target.name, some)
            .await?;
    }
    Ok(())
}
