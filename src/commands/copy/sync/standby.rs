//! A standby with its source and its record, and the checks that it is still a standby.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use crate::commands::copy::CopyOptions;
use crate::commands::copy::changes::{Comparison, End, vectors_target_may_compute};
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::commands::copy::collection_plan::{CollectionPlan, derive_wanted_schema};
use crate::commands::copy::sync::lost_writes::{LostWrites, UnexpectedVersion};
use crate::commands::copy::sync::record::{START_OVER, StandbyDescription, StandbyRecord};
use crate::commands::copy::sync::settings::{
    Schemas, SettingChanges, without_unsupported_settings,
};
use crate::commands::copy::sync::tenants::{self, TenantPair, Treatment};
use crate::commands::copy::sync::time_to_live::AcceptedExpiry;
use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::listing::versions::Version;
use crate::live::handle::CollectionHandle;
use crate::live::lookup;
use crate::live::tenants::presence;
use crate::model::{CollectionName, Definition, Key, Renames, Tenant, stored_name};
use crate::pipe::{Page, Selection};
use crate::receiver::{
    ContentHasher, Contents, MissingProperties, TimeToLiveRule, adapt_schema_to_version,
};
use crate::session::Session;
use crate::weaviate::{Client, TenantStatus, dropped_vectors, with_names};

/// A standby with its source and its record, as they were at the start of a sync's scan.
pub(super) struct Standby<'a> {
    pub session: &'a Session,
    pub request: &'a CopyOptions,
    pub source: &'a Arc<Client>,
    pub target: &'a Arc<Client>,
    renames: &'a Renames,
    /// The folder of the job; `None` in a dry run, which changes neither the record nor the states of tenants.
    pub folder: Option<&'a JobFolder>,
    pub record: StandbyRecord,
    /// The record of earlier syncs from this standby to its source, which exists after a failover.
    pub opposite: Option<StandbyRecord>,
    pub now: Definitions,
    pub settings: SettingChanges,
    pub expiry: AcceptedExpiry,
    selection: Selection,
    /// The tenants of source and standby, each with what the sync does with it. A collection without tenants has only
    /// [`Tenant::NONE`].
    pub tenants: BTreeMap<Tenant, TenantPair>,
    /// The time just before the scan, in Unix milliseconds by the source's clock.
    pub source_time: i64,
    /// The time just before the scan, in Unix seconds by this machine's clock.
    pub started: i64,
    /// True if the source was deleted and re-created since the last sync.
    pub is_source_new: bool,
    /// True if objects have changed in the source without a new update time.
    pub has_silent_changes: bool,
    /// True if the source has deleted a tenant while this sync was reading it. The standby still has that tenant as the
    /// last sync left it.
    pub has_stale_tenant: bool,
    pub lost: LostWrites,
    /// The names of the shards of source and standby.
    shards: [Vec<String>; 2],
}

/// Whether an object that an interrupted sync has written can still change through that write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InterruptedWrites {
    AreFinished,
    MayContinue,
}

impl<'a> Standby<'a> {
    pub async fn open_for_running_job(member: &'a CollectionCopy<'a>) -> Result<Self> {
        let ends = [&member.source, &member.target.client];
        let folder = &*member.target.folder;
        let standby = Standby::open(
            member.session,
            &member.request,
            ends,
            &member.target.renames,
            &member.target.version,
            Some(folder),
        )
        .await?;
        // Identify the standby by its shards from now on, because the sync may delete the objects that were its
        // witnesses.
        member.target.guard.update_and_save_marks(|marks| {
            marks.witnesses.clear();
            marks.shards.clone_from(&standby.shards[1]);
        })?;
        Ok(standby)
    }

    /// Opens a standby from its plan, for checks that change neither its record nor the states of tenants, as in a dry
    /// run.
    pub async fn open_for_checks(
        session: &'a Session,
        planned: &'a CollectionPlan,
    ) -> Result<Self> {
        let ends = [&planned.ends.source, &planned.ends.target];
        Standby::open(
            session,
            &planned.request,
            ends,
            &planned.target.renames,
            &planned.target.version,
            None,
        )
        .await
    }

    async fn open(
        session: &'a Session,
        request: &'a CopyOptions,
        [source, target]: [&'a Arc<Client>; 2],
        renames: &'a Renames,
        target_version: &str,
        folder: Option<&'a JobFolder>,
    ) -> Result<Self> {
        let record = StandbyRecord::open(session, request, [source, target])?;
        let started = Timestamp::now();
        let source_time = session.server_handle(source).server_time();
        let source_time = source_time.await?.unwrap_or(started.as_millisecond());

        let one = LiveEnd::read_from_server(session, source, &request.collection).await?;
        let two = LiveEnd::read_from_server(session, target, &request.name).await?;
        let selection = request.subset.to_checked_selection(&one.definition)?;

        let record = match record {
            Some(record) => record,
            None => {
                let about = StandbyDescription::new(request, [source, target], &one.definition)?;
                StandbyRecord::create_for_adopted_collection(
                    session,
                    &request.name,
                    two.complete_adopted_description(request, renames, about)?,
                )?
            }
        };

        let now = Definitions {
            source: one.definition,
            target: two.definition,
        };
        let settings = find_setting_changes(request, renames, target_version, &record.about, &now)?;
        let expiry = choose_accepted_expiry(request, &record.about, &now, &settings)?;

        let mut standby = Standby {
            opposite: StandbyRecord::open_for_reverse_sync(session, request, [source, target])?,
            has_silent_changes: false,
            has_stale_tenant: false,
            lost: LostWrites::default(),
            selection: TimeToLiveRule::narrow_selection_to_unexpired(
                selection,
                &now.source,
                source_time,
            )?,
            tenants: tenants::pair_tenants_by_name(
                request,
                [one.tenants, two.tenants],
                folder.is_some(),
            ),
            is_source_new: have_shards_changed(&record.about.source_shards, &one.shards),
            shards: [one.shards, two.shards],
            started: started.as_second(),
            now,
            settings,
            expiry,
            session,
            request,
            source,
            target,
            renames,
            folder,
            record,
            source_time,
        };

        for tenant in standby.tenants_where(|it| it.treatment == Treatment::Delete) {
            let treatment = standby
                .treatment_of_vanished_tenant(&tenant, Treatment::Delete)
                .await?;
            standby
                .tenants
                .entry(tenant)
                .and_modify(|it| it.treatment = treatment);
        }
        Ok(standby)
    }

    /// Decides what to do with a tenant that the source's list lacks, and returns `if_deleted` if the server confirms
    /// its deletion. The server is asked by name, because a list leaves out the tenants that the API key may not see.
    async fn treatment_of_vanished_tenant(
        &self,
        tenant: &Tenant,
        if_deleted: Treatment,
    ) -> Result<Treatment> {
        if *tenant == Tenant::NONE || !self.now.source.has_tenants()? {
            return Ok(Treatment::Ignore);
        }
        let policy = self.session.context().policy;
        let name = &self.request.collection;
        let ask =
            || presence::find_deleted_tenants(self.source, name, std::slice::from_ref(tenant));
        match policy.run("check tenants", ask).await {
            Ok(deleted) if deleted.is_empty() => Ok(Treatment::Ignore),
            Ok(_) => Ok(if_deleted),
            Err(error) if error.kind() == Kind::Unauthorised => Ok(Treatment::Hidden),
            Err(error) => Err(error),
        }
    }

    /// Checks after an error whether tenants that are being synced were deleted or deactivated in the source, and
    /// decides again what the sync does with each of them. Returns true if there are any such tenants.
    pub async fn exclude_unavailable_source_tenants(&mut self, error: &Error) -> Result<bool> {
        if error.kind() != Kind::SourceRefused || !self.now.source.has_tenants()? {
            return Ok(false);
        }
        let now = list_tenants(self.session, self.source, &self.request.collection).await?;
        let mut has_lost = false;
        for (tenant, then) in self.tenants.clone() {
            let pair = match now.get(&tenant).copied() {
                status if then.treatment != Treatment::Follow || status == then.source => continue,
                Some(TenantStatus::Hot) => continue,
                None => TenantPair {
                    treatment: self
                        .treatment_of_vanished_tenant(&tenant, Treatment::Ignore)
                        .await?,
                    ..then
                },
                status => TenantPair::new(
                    self.request,
                    &tenant,
                    [status, then.standby],
                    self.folder.is_some(),
                ),
            };
            self.has_stale_tenant |= pair.treatment == Treatment::Ignore;
            self.tenants.insert(tenant, pair);
            has_lost = true;
        }
        Ok(has_lost)
    }

    pub fn tenants_where(&self, holds: impl Fn(TenantPair) -> bool) -> Vec<Tenant> {
        let found = self.tenants.iter().filter(|(_, pair)| holds(**pair));
        found.map(|(tenant, _)| tenant.clone()).collect()
    }

    pub fn syncs_tenant(&self, tenant: &Tenant) -> bool {
        self.tenants
            .get(tenant)
            .is_some_and(|it| it.treatment == Treatment::Follow)
    }

    /// Fails if the standby was re-created, has a tenant that no sync has created, or no longer fits the source's
    /// schema. Warns about a changed setting of the source that the standby does not need.
    pub fn check_identity_and_schema(&self) -> Result<()> {
        let about = &self.record.about;
        if have_shards_changed(&about.standby_shards, &self.shards[1]) {
            return Err(self.record_refusal_and_build_error("it was deleted and re-created"));
        }
        let mut existing = self.tenants.iter().filter(|(_, it)| it.standby.is_some());
        if let Some((tenant, _)) = existing.find(|(tenant, _)| !about.has_tenant(tenant)) {
            return Err(
                self.record_refusal_and_build_error(&format!("it has the new tenant `{tenant}`"))
            );
        }

        self.refuse_dropped_vectors()?;
        let source = &self.request.collection;
        let name = &self.request.name;
        if let Some(what) = self.describe_incompatible_schema_change()? {
            let message = format!("standby `{name}` cannot follow `{source}`: {what}");
            return Err(Error::new(Kind::Incompatible, message)
                .with_kept("nothing was changed")
                .with_hint(START_OVER));
        }

        let is_compared =
            |it: TenantPair| matches!(it.treatment, Treatment::Follow | Treatment::Delete);
        if self.record.is_adopted
            && self.folder.is_some()
            && let Some(tenant) = self
                .tenants_where(|it| it.standby.is_some() && !is_compared(it))
                .first()
        {
            let message = format!("cannot adopt `{name}` without comparing its tenant `{tenant}`");
            return Err(Error::new(Kind::Mismatch, message)
                .with_kept("nothing was changed")
                .with_hint("select all its tenants, and pass --activate-tenants"));
        }

        if let Some(first) = &self.settings.ignored {
            self.session.warn(&format!(
                "a setting of `{source}` has changed, and `{name}` does not follow it: {first}"
            ));
        }
        Ok(())
    }

    /// Describes a change of the source's schema after which its objects do not fit the standby; `None` if there is
    /// none.
    fn describe_incompatible_schema_change(&self) -> Result<Option<String>> {
        let before = &self.record.about.source_definition;
        let now = &self.now.source;
        if self.now.target.has_tenants()? != now.has_tenants()? {
            return Ok(Some("only one of them has tenants".to_owned()));
        }
        let known = before.properties()?;
        for property in now.properties()? {
            let name = &property.name;
            let kind = property.type_name();
            let earlier = known
                .iter()
                .find(|it| stored_name(&it.name) == stored_name(name));
            if earlier.is_some_and(|it| it.type_name() != kind) {
                return Ok(Some(format!("property `{name}` now has the type {kind}")));
            }
        }
        let known = [
            before.vectors()?.named,
            self.now.target.vectors()?.named,
            dropped_vectors(now)?,
        ];
        let is_new = |name: &String| !known.iter().flatten().any(|it| it == name);
        let new = now.vectors()?.named.into_iter().find(is_new);
        if self.request.skip_vectors {
            return Ok(None);
        }
        Ok(new.map(|name| format!("it lacks the new vector `{name}`")))
    }

    /// Removes the deleted tenants from the standby's record, and compacts its files unless this is a dry run.
    pub async fn compact_record(&mut self) -> Result<()> {
        let about = &mut self.record.about;
        for tenant in &about.deleted_tenants {
            if self
                .tenants
                .get(tenant)
                .is_none_or(|it| it.standby.is_none())
            {
                about.tenants.remove(tenant);
            }
        }
        if self.folder.is_none() {
            return Ok(());
        }
        self.record.compact().await
    }

    /// True if objects of the source may differ from the standby although they have the recorded update times.
    pub fn are_recorded_versions_unreliable(&self) -> Result<bool> {
        let before = &self.record.about.source_definition;
        Ok(self.is_source_new
            || self.has_silent_changes
            || self.now.source_vector_names_changed(before)?)
    }

    /// Saves the current addresses and the source's schema and shards in the standby's record, and deletes the record
    /// of syncs in the other direction. It is durable on return.
    pub fn save_addresses_and_source_schema(&mut self) -> Result<()> {
        if self.are_recorded_versions_unreliable()? {
            self.record.source.clear()?;
        }
        let is_unlisted = |it: &TenantPair| it.standby.is_some() && !it.lists_standby;
        let about = &mut self.record.about;
        // The time to live may be turned off before the next scan, which must still expect expired objects.
        about.may_lack_expired = self.now.target.has_ttl()?
            || about.may_lack_expired && self.tenants.values().any(is_unlisted);
        about.lacking_settings = Some(self.settings.lacking_paths());
        about.accepted_expiry.clone_from(&self.expiry.next);
        about.source_address = self.source.address().to_owned();
        about.standby_address = self.target.address().to_owned();
        about.source_definition = self.now.source.clone();
        about.source_shards.clone_from(&self.shards[0]);
        self.record.save()?;
        self.opposite.take().map_or(Ok(()), |it| it.remove())
    }

    pub fn properties_missing_in_standby(&self) -> Result<MissingProperties> {
        let removed = &self.record.about.removed;
        self.now
            .properties_missing_in_target(self.request, self.renames, removed)
    }

    /// Builds a comparison of source and standby that lists these tenants, and can read objects of any tenant by their
    /// ids.
    pub fn build_comparison(&self, tenants: &[Tenant]) -> Result<Comparison> {
        let name = &self.request.collection;
        let source = CollectionHandle::new(self.session, self.source, name, &self.now.source);
        let comparison = Comparison::new(
            self.session,
            self.request,
            source,
            self.target,
            &self.now.target,
            tenants,
            self.renames.clone(),
        )?;
        Ok(comparison.with_selection(&self.selection))
    }

    /// Hashes the objects of a page that was read from the source or the standby. Their references are hashed
    /// separately, because they are written last.
    pub fn hash_page(&self, end: &End, page: &Page) -> Result<Contents> {
        let computed = vectors_target_may_compute(self.request, &self.now.target)?;
        ContentHasher {
            computed,
            ..self.content_hasher(end)?
        }
        .hash_objects(&*page.objects)
    }

    /// Reads an object from the standby, and returns its hash as earlier releases recorded it in an intent, which
    /// includes computed vectors.
    async fn read_legacy_hash(
        &self,
        comparison: &Comparison,
        key: &Key,
    ) -> Result<Option<Version>> {
        let page = comparison
            .target
            .read_objects(std::slice::from_ref(key))
            .await?;
        let found = self
            .content_hasher(&comparison.target)?
            .hash_objects(&*page.objects)?;
        Ok(found
            .get(key)
            .map(|it| Version::Updated(it.checksum_without_references())))
    }

    fn content_hasher(&self, end: &End) -> Result<ContentHasher> {
        let names = self
            .request
            .reshape
            .reference_names_after_patch(&self.now.source)?;
        let hasher = if self.request.skip_references {
            ContentHasher::ignoring_properties(end.shape.clone(), names)
        } else {
            ContentHasher {
                references: names,
                ..ContentHasher::ignoring_properties(end.shape.clone(), BTreeSet::new())
            }
        };
        Ok(hasher)
    }

    /// Reads the objects with these keys from the standby, and returns their hashed contents. The keys must be sorted,
    /// and their tenants active or missing.
    pub async fn read_content_hashes(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<Contents> {
        let exists = |key: &&Key| {
            self.tenants
                .get(&key.tenant)
                .is_some_and(|it| it.standby.is_some())
        };
        let keys: Vec<Key> = keys.iter().filter(exists).cloned().collect();
        let page = comparison.target.read_objects(&keys).await?;
        self.hash_page(&comparison.target, &page)
    }

    /// Reads objects from the standby like [`Standby::read_content_hashes`], and fails if one is neither as a sync has
    /// left it, nor as it was before a lost write, nor equal to its source.
    pub async fn read_hashes_refusing_foreign_changes(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<Contents> {
        self.read_and_record_own_changes(comparison, keys, InterruptedWrites::AreFinished)
            .await
    }

    /// Like [`Standby::read_hashes_refusing_foreign_changes`], for a scan. The server may still be appending a list of
    /// an interrupted sync, so the object keeps its intent until it is copied.
    pub async fn refuse_foreign_changes(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<()> {
        let writes = if self.now.target.references()?.is_empty() {
            InterruptedWrites::AreFinished
        } else {
            InterruptedWrites::MayContinue
        };
        self.read_and_record_own_changes(comparison, keys, writes)
            .await
            .map(drop)
    }

    async fn read_and_record_own_changes(
        &self,
        comparison: &Comparison,
        keys: &[Key],
        writes: InterruptedWrites,
    ) -> Result<Contents> {
        let found = self.read_content_hashes(comparison, keys).await?;
        let expires = self.now.target.has_ttl()? || self.record.about.may_lack_expired;

        let mut late = Vec::new();
        let mut rewritten = Vec::new();
        let mut lost = Vec::new();
        let mut former = self.record.former.reader_for_keys(keys);
        for (key, expected) in keys
            .iter()
            .zip(self.record.recorded_versions_and_intents(keys)?)
        {
            let content = found.get(key);
            let version = content.map(|it| Version::Updated(it.times.updated));
            if version == expected.version {
                continue;
            }

            let is_own = match content {
                Some(content) => {
                    expected.intent == Some(Version::Updated(content.checksum_without_references()))
                        || self.request.revectorize
                            && expected.intent.is_some()
                            && expected.intent == self.read_legacy_hash(comparison, key).await?
                }
                None => expected.intent == Some(Version::Uncertain) || expires,
            };
            if is_own && content.is_some() && writes == InterruptedWrites::MayContinue {
                continue;
            }
            let object = UnexpectedVersion {
                found: content.map(|it| it.times.updated),
                recorded: expected.version,
                former: former.version_of_key(key)?,
            };
            let retries = self.session.policy.progress.retries();
            if !is_own && self.lost.recognise(key, object, retries) {
                lost.push(key.clone());
            } else if !is_own
                && self.syncs_tenant(&key.tenant)
                && version.is_some()
                && expected.version.is_some()
            {
                rewritten.push(key.clone());
            } else if !is_own {
                let what = match (version, expected.version) {
                    (None, _) => "deleted",
                    (_, None) => "added",
                    _ => "changed",
                };
                return Err(
                    self.record_refusal_and_build_error(&format!("object {key} was {what}"))
                );
            }
            late.push((key.clone(), version.unwrap_or(Version::Deleted)));
        }

        // An object that still equals its source is accepted, because a repair of the indexes from another machine
        // changes only update times.
        if !rewritten.is_empty() {
            let page = comparison.source.read_objects(&rewritten).await?;
            let ours = self.hash_page(&comparison.source, &page)?;
            for key in &rewritten {
                let both = ours.get(key).zip(found.get(key));
                if !both.is_some_and(|(ours, theirs)| ours.equals_existing_object(theirs)) {
                    return Err(
                        self.record_refusal_and_build_error(&format!("object {key} was changed"))
                    );
                }
            }
        }

        if self.folder.is_some() && !lost.is_empty() {
            // This comes first, or a kill could leave a record by which the objects are up to date.
            let copied = &self.record.source;
            copied.set_version_of_keys(&lost, Version::Uncertain)?;
            copied.make_durable()?;
        }
        if self.folder.is_some() && !late.is_empty() {
            self.record.record_versions_and_clear_intents(late)?;
        }
        Ok(found)
    }

    /// Builds the error for a standby that another program has written to, and notes that in its record for `status`.
    fn record_refusal_and_build_error(&self, why: &str) -> Error {
        if !self.session.is_dry_run
            && let Err(error) = self.record.record_foreign_write()
        {
            self.session
                .warn(&format!("`status` will not show this refusal: {error}"));
        }
        foreign_write_error(&self.request.name, self.target, why)
    }
}

/// Decides what a sync does about the settings of a standby whose server has this `version`.
fn find_setting_changes(
    request: &CopyOptions,
    renames: &Renames,
    version: &str,
    about: &StandbyDescription,
    now: &Definitions,
) -> Result<SettingChanges> {
    let reshape = &request.reshape;
    let mut wanted = derive_wanted_schema(request, &now.source, renames)?;
    if request.force_schema {
        wanted.definition = without_unsupported_settings(&wanted.definition, version)?;
    }
    let schemas = Schemas {
        recorded: &reshape.schema_with_renames_applied(&about.source_definition)?,
        source: &reshape.schema_with_renames_applied(&now.source)?,
        wanted: &adapt_schema_to_version(&wanted.definition, Some(&now.source), version)?
            .definition,
        standby: &now.target,
        was_synced: about.synced.is_some(),
    };
    SettingChanges::find(&schemas, about.lacking_settings.as_ref())
}

/// Chooses the time to live by which a sync tells expired objects from deleted ones.
fn choose_accepted_expiry(
    request: &CopyOptions,
    about: &StandbyDescription,
    now: &Definitions,
    settings: &SettingChanges,
) -> Result<AcceptedExpiry> {
    let reshape = &request.reshape;
    let standby = reshape.schema_with_renames_undone(&now.source, &now.target)?;
    // An earlier release, or a first sync that was resumed, may have recorded a time to live that the standby never got.
    let last = if about.lacking_settings.is_none() && settings.holds_back_time_to_live() {
        &standby
    } else {
        let accepted = about.accepted_expiry.as_ref();
        accepted.unwrap_or(&about.source_definition)
    };
    AcceptedExpiry::choose(last, &now.source, &standby)
}

/// The error for a standby that another program has written to.
pub(super) fn foreign_write_error(name: &CollectionName, client: &Client, why: &str) -> Error {
    let address = client.address();
    let message = format!(
        "`{name}` at {address} is no longer a standby, because another program has written to it: {why}"
    );
    let hint = format!(
        "if applications use it now, stop the syncs, and sync in the other direction with --adopt; {START_OVER}"
    );
    Error::new(Kind::Mismatch, message)
        .with_kept("the sync has left that change as it is")
        .with_hint(hint)
}

/// True if the names of shards show that a collection was re-created.
fn have_shards_changed(then: &[String], now: &[String]) -> bool {
    !then.is_empty() && !now.is_empty() && then != now
}

/// The current schema, shard names and tenants of a sync's source or standby.
struct LiveEnd {
    definition: Definition,
    shards: Vec<String>,
    tenants: BTreeMap<Tenant, TenantStatus>,
}

async fn list_tenants(
    session: &Session,
    client: &Client,
    name: &CollectionName,
) -> Result<BTreeMap<Tenant, TenantStatus>> {
    let all = session.server_handle(client).tenants(name).await?;
    Ok(all
        .iter()
        .map(|it| (Tenant::named(&it.name), it.status))
        .collect())
}

impl LiveEnd {
    /// Fills in `about` for an existing collection that `--adopt` turns into a standby: its shard names, its tenants,
    /// and how its schema relates to that of the source.
    fn complete_adopted_description(
        &self,
        request: &CopyOptions,
        renames: &Renames,
        mut about: StandbyDescription,
    ) -> Result<StandbyDescription> {
        about.standby_shards.clone_from(&self.shards);
        about.tenants.extend(
            self.tenants
                .keys()
                .filter(|it| **it != Tenant::NONE)
                .cloned(),
        );
        if request.reshape.patch.is_some() {
            let lacking =
                MissingProperties::between_schemas(&about.source_definition, &self.definition)?;
            about
                .removed
                .extend(lacking.names().into_iter().map(str::to_owned));
        } else {
            // Record the adopted collection's own schema, so that every difference from the source is judged like a
            // change of the source.
            about.source_definition = with_names(&self.definition, &renames.reversed())?;
        }
        Ok(about)
    }

    async fn read_from_server(
        session: &Session,
        client: &Client,
        name: &CollectionName,
    ) -> Result<Self> {
        let definition = lookup::connect_and_find_collection(session, client, name)
            .await?
            .definition;
        let shards = lookup::wait_for_shard_names(session, client, name, &definition)
            .await?
            .shards;
        let mut tenants = BTreeMap::from([(Tenant::NONE, TenantStatus::Hot)]);
        if definition.has_tenants()? {
            tenants = list_tenants(session, client, name).await?;
        }
        let active = tenants
            .iter()
            .find(|(_, status)| **status == TenantStatus::Hot);
        if let Some((tenant, _)) = active {
            lookup::check_grpc_is_same_server(session, client, name, tenant).await?;
        }
        Ok(LiveEnd {
            definition,
            shards,
            tenants,
        })
    }
}
