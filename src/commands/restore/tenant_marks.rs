//! Marks the tenants that a restore changes, so that the next backup does not take them to equal their holders.
//!
//! Each attempt sets a mark before its first write, and the job sets another one at its end, because a backup may have
//! read a tenant in between. A tenant gets no mark if the restore writes what its newest holder has, unless a merge
//! mixes that with other objects. The marks go to the destination of the archive, and to that of the server's own
//! backups.
//!
//! The finished archives do not always show the holders that the next backup will find. An unfinished backup is a
//! holder that may differ, and a run that has found the collection deleted ends all holders. In both cases, each tenant
//! that the restore creates or writes to gets a mark. The first mark then has all its tenants, since it may never end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::collection_restore::CollectionRestore;
use super::facts::MemberFacts;
use super::precheck::selection::selected_backed_up_tenants;
use super::scratch::is_scratch_collection;
use crate::archive::{Archive, Hex, short_name};
use crate::catalog::{
    ArchiveRef, HistoryKey, LastCopy, RestoreMark, TenantHash, TenantsFromArchive,
};
use crate::commands::request::RestoreOptions;
use crate::error::Result;
use crate::inventory::points::{
    has_unfinished_archive, is_newest_backup_of_server, was_found_deleted_since,
};
use crate::inventory::record::storage_with_archive_permissions;
use crate::inventory::{DestinationContents, left_out_tenant_names, restore_point_summary};
use crate::job::{Job, Receipt};
use crate::live::lookup::absolute_path;
use crate::model::Tenant;
use crate::receiver::{MergeOutcomeCounts, TargetFacts as _};
use crate::session::{Session, run_on_blocking_thread};
use crate::storage::{self, Storage};
use crate::weaviate::{Collection, TenantState};

/// What one restore writes into the tenants of one collection.
struct TenantChanges {
    session: Session,
    request: RestoreOptions,
    /// The restored archive, together with the older archives that hold the tenants which it has left out.
    archive: Arc<Archive>,
    tenants: BTreeSet<Tenant>,
    /// The tenants in which the restore has written or deleted objects. Until it has ended, that may be any.
    written: BTreeSet<Tenant>,
    /// The tenants in which a merge has put archived objects beside other ones, so that they equal no archive.
    mixed: BTreeSet<Tenant>,
    target: String,
    address: String,
    job: String,
}

/// The tenants of a restore that may differ from their newest holders at one destination.
struct Differences {
    storage: Arc<dyn Storage>,
    /// The tenants that may differ from their holders, whether the restore creates them or they exist already.
    differing: BTreeSet<Tenant>,
    /// True if the next backup may find other holders than the finished archives show.
    are_holders_unsure: bool,
    /// Maps each tenant to the archive from which it is restored. Lists only archives that are backups of the target
    /// collection and lie at this destination.
    sources: BTreeMap<Tenant, Arc<ArchiveRef>>,
    /// The earlier marks of the same job, which its new mark replaces.
    replaced: Vec<RestoreMark>,
}

impl RestoreOptions {
    /// True if the restored objects may differ from the archived ones.
    fn alters_objects(&self) -> bool {
        self.skip_vectors
            || self.skip_references
            || self.revectorize
            || !self.subset.properties.is_empty()
            || self.reshape.patch.is_some()
            || self.reshape.schema.is_some()
    }

    /// True if only some objects of each tenant are restored.
    fn restores_only_some_objects(&self) -> bool {
        self.subset.selects_objects() || self.retry.is_some()
    }
}

impl CollectionRestore<'_> {
    /// Marks the tenants that the restore changes, before the first write of an attempt. Only the first attempt can see
    /// which tenants the job creates. A failure is not reported here, but when the mark is set again at the end.
    pub(super) async fn mark_tenants_before_writing(&self, is_first_attempt: bool) {
        let _ = self.write_tenant_marks(is_first_attempt, None).await;
    }

    /// Marks the changed tenants again at the end of the job. If the mark may not reach the server's backups, warns
    /// which backup must follow.
    pub(super) async fn mark_tenants_after_writing(&self, job: &Job, facts: &MemberFacts) {
        let name = &self.target.name;
        let why = match self.write_tenant_marks(false, Some((job, facts))).await {
            Err(error) => format!("cannot record that tenants of `{name}` were restored ({error})"),
            Ok(()) if self.may_be_hidden_from_backups(job, facts) => format!(
                "without a profile, only the folder of the archive records that tenants of `{name}` have changed"
            ),
            Ok(()) => return,
        };
        self.session.warn(&format!(
            "{why}, so a backup that leaves inactive tenants out may not save them; make the next \
             backup with --activate-tenants"
        ));
    }

    /// True if the restore has changed existing tenants of a collection whose backups leave inactive tenants out, and
    /// nothing says where these backups go: the archive was named by its path, so it may be a copy.
    fn may_be_hidden_from_backups(&self, job: &Job, facts: &MemberFacts) -> bool {
        if self.request.backups_at.is_some() || self.request.is_restore_point {
            return false;
        }
        let Ok(before) = facts.result_of_create_stage() else {
            return false;
        };
        let existing = &before.active | &before.inactive;
        let tenants = selected_backed_up_tenants(&self.archive, &self.selection);
        let changed = self.written_tenants(&(&existing & &tenants.unwrap_or_default()), job, facts);
        let leaves_tenants_out = || {
            let summary = restore_point_summary(&self.archive).map(|it| it.backup);
            summary.is_some_and(|it| it.skips_inactive || it.activate_every.is_some())
                || self.archive.is_ours() && !left_out_tenant_names(&self.archive).is_empty()
        };
        !changed.is_empty() && leaves_tenants_out()
    }

    /// True if the finished `job` has written all objects of its tenants as they were archived.
    fn wrote_all_objects_unaltered(&self, job: &Job) -> bool {
        let rejected = job.references.get(&self.number).map_or(0, |it| it.rejected);
        rejected + job.tally_of(self.number).rejected == 0
            && !self.request.alters_objects()
            && !self.request.restores_only_some_objects()
    }

    /// Returns those of the `tenants` in which the finished `job` may have written or deleted objects.
    fn written_tenants(
        &self,
        tenants: &BTreeSet<Tenant>,
        job: &Job,
        facts: &MemberFacts,
    ) -> BTreeSet<Tenant> {
        // The job does not record in which tenants it has deleted.
        if facts.deleted.gone > 0 {
            return tenants.clone();
        }
        let is_own = |it: &&Receipt| {
            job.lane(it.lane)
                .is_some_and(|lane| lane.member == self.number)
        };
        let spans = job.receipts.iter().filter(is_own).flat_map(|it| &it.span);
        let written = spans.flat_map(|(first, last)| {
            let first = &first.tenant;
            let last = &last.tenant;
            tenants.range::<Tenant, _>(first.min(last)..=first.max(last))
        });
        written.cloned().collect()
    }

    /// Writes a mark to each destination at which some tenant needs one. With `asks_server`, the tenants that the server
    /// lacks now count as created. `ended` has the job and its results once all is written.
    async fn write_tenant_marks(
        &self,
        asks_server: bool,
        ended: Option<(&Job, &MemberFacts)>,
    ) -> Result<()> {
        let Some(mut changes) = self.planned_tenant_changes()? else {
            return Ok(());
        };
        let is_whole = ended.is_some_and(|(job, _)| self.wrote_all_objects_unaltered(job));
        if let Some((job, facts)) = ended {
            changes.written = self.written_tenants(&changes.tenants, job, facts);
            let has_kept = MergeOutcomeCounts::from_receipts(job, self.number).kept > 0;
            let mixed = changes.written.iter();
            let mixed = mixed.filter(|it| has_kept || facts.fuller.contains(it));
            changes.mixed = mixed.cloned().collect();
        }
        let changes = Arc::new(changes);
        let own = changes.clone();
        let mut result = Ok(());
        // One destination that refuses its mark must not keep the other from getting one.
        for storage in run_on_blocking_thread(move || own.open_destinations()).await? {
            let marked = self.mark_at_destination(&changes, storage, asks_server, is_whole);
            result = result.and(marked.await);
        }
        result
    }

    /// Writes the mark for these `changes` to one destination, if some tenant needs a mark there.
    async fn mark_at_destination(
        &self,
        changes: &Arc<TenantChanges>,
        storage: Arc<dyn Storage>,
        asks_server: bool,
        is_whole: bool,
    ) -> Result<()> {
        let own = changes.clone();
        let Some(found) = run_on_blocking_thread(move || own.tenants_to_mark(storage)).await?
        else {
            return Ok(());
        };
        let mut asked = &found.differing;
        if !asks_server || found.are_holders_unsure || self.request.restores_only_some_objects() {
            asked = &changes.tenants;
        }
        let is_created = |tenant: &&Tenant| {
            let hash = TenantHash::from_name(tenant.as_str());
            asks_server || found.replaced.iter().any(|it| it.has_created_tenant(&hash))
        };
        let mut created = BTreeSet::from_iter(asked.iter().filter(is_created).cloned());
        if asks_server && self.request.merge && !created.is_empty() {
            for existing in self.existing_tenants_among(&created).await? {
                created.remove(&Tenant::named(&existing.name));
            }
        }
        let own = changes.clone();
        run_on_blocking_thread(move || own.write_mark(&found, &created, is_whole)).await
    }

    /// The states of those of these `tenants` that the server has. There are none if it lacks the collection.
    async fn existing_tenants_among(&self, tenants: &BTreeSet<Tenant>) -> Result<Vec<TenantState>> {
        let client = &self.target.client;
        let name = &self.target.name;
        let server = self.session.server_handle(client);
        if !matches!(server.clone().collection(name).await?, Collection::Found(_)) {
            return Ok(Vec::new());
        }
        let names = BTreeSet::from_iter(tenants.iter().map(Tenant::to_string));
        server.fetch_selected_tenant_states(name, &names).await
    }

    /// What this restore writes into tenants; `None` if it writes to none, or is a drill.
    fn planned_tenant_changes(&self) -> Result<Option<TenantChanges>> {
        if self.request.skip_data
            || is_scratch_collection(&self.target.name)
            || !self.target.definition.has_tenants()?
        {
            return Ok(None);
        }
        let mut tenants = selected_backed_up_tenants(&self.archive, &self.selection)?;
        tenants.remove(&Tenant::NONE);
        Ok((!tenants.is_empty()).then(|| TenantChanges {
            session: self.session.with_short_retries(),
            request: self.request.clone(),
            archive: self.archive.clone(),
            written: tenants.clone(),
            tenants,
            mixed: BTreeSet::new(),
            target: self.target.name.to_string(),
            address: self.target.client.address().to_owned(),
            job: self.target.folder.id().to_string(),
        }))
    }
}

impl TenantChanges {
    /// Opens the destinations that may have backups of the target collection. Does blocking I/O.
    fn open_destinations(&self) -> Result<Vec<Arc<dyn Storage>>> {
        let mut places = Vec::new();
        if self.archive.is_ours() {
            places.push(storage_with_archive_permissions(&self.archive)?);
        }
        if let Some(backups) = &self.request.backups_at {
            let own = places
                .first()
                .map(|it| absolute_path(&it.path("")))
                .transpose()?;
            let theirs = absolute_path(backups)?;
            if own.is_none_or(|it| it.trim_end_matches('/') != theirs.trim_end_matches('/')) {
                places.push(storage::open(backups, &self.session.context().policy)?);
            }
        }
        Ok(places)
    }

    /// The tenants that may differ from their holders at the destination `storage`, or `None` if no tenant needs a mark
    /// there. Does blocking I/O.
    fn tenants_to_mark(&self, storage: Arc<dyn Storage>) -> Result<Option<Differences>> {
        let short_name = short_name(&self.target);
        let all = RestoreMark::read_all(&*storage, &short_name)?.into_iter();
        let (replaced, others): (Vec<_>, Vec<_>) = all.partition(|it| it.job() == self.job);

        let is_plain = self.keeps_collection_and_tenant_names() && !self.request.alters_objects();
        // Unfinished archives are looked for first, so that one which is published meanwhile is among the finished ones.
        let is_being_saved = self.request.merge && has_unfinished_archive(&*storage, &self.target)?;
        let are_holders_unsure =
            is_being_saved || is_plain && was_found_deleted_since(&*storage, &self.archive)?;
        if is_plain
            && !are_holders_unsure
            && !self.request.restores_only_some_objects()
            && replaced.len() + others.len() + self.mixed.len() == 0
            && is_newest_backup_of_server(&*storage, &self.archive, &self.address)?
        {
            return Ok(None);
        }

        let stock = DestinationContents::read_for_collection(&storage, &self.target, &[])?;
        let newest = stock.holdings.newest_of_histories();
        let cluster = &self.archive.header().options.cluster;
        let concerned =
            stock
                .holdings
                .histories_affected_by_restore(&newest, cluster, &self.address);
        if concerned.is_empty() && !is_being_saved {
            return Ok(None);
        }

        let sources = self.source_archive_by_tenant(&stock);
        let mut differing = if are_holders_unsure {
            self.written.clone()
        } else {
            self.mixed.clone()
        };
        for place in concerned {
            let archive = &stock.holdings.archives[place];
            let unseen = Vec::from_iter(others.iter().filter(|it| !archive.has_seen_mark(&it.id)));
            let mut equal = BTreeSet::new();
            if is_plain {
                equal = self.tenants_matching_newest_holders(&stock, place, &sources)?;
                equal.retain(|tenant| {
                    let hash = TenantHash::from_name(tenant.as_str());
                    !unseen
                        .iter()
                        .any(|it| it.is_at(&self.address) && it.covers(&hash))
                });
            }
            differing.extend(self.tenants.difference(&equal).cloned());
        }

        Ok(Some(Differences {
            storage,
            differing,
            are_holders_unsure,
            sources,
            replaced,
        }))
    }

    /// True if the tenants return under their own names to the collection that the archive was made of.
    fn keeps_collection_and_tenant_names(&self) -> bool {
        let archive = &self.archive;
        archive.is_ours()
            && archive.tenant_move().is_none()
            && archive.header().collection.as_str() == self.target
    }

    /// For each tenant whose objects come from an archive in `stock`, that archive.
    fn source_archive_by_tenant(
        &self,
        stock: &DestinationContents,
    ) -> BTreeMap<Tenant, Arc<ArchiveRef>> {
        let with_seal = |seal: &str| {
            let mut all = stock.holdings.archives.iter();
            let found =
                all.find(|it| it.entry.seal == seal && self.keeps_collection_and_tenant_names())?;
            let read = found.summary.as_ref().map(|it| it.read);
            Some(Arc::new(ArchiveRef::to(&found.entry, read)))
        };
        let own = with_seal(self.archive.hash());
        let mut sources =
            BTreeMap::from_iter(self.tenants.iter().map(|it| (it.clone(), own.clone())));
        for holder in self
            .request
            .tenant_sources
            .iter()
            .flat_map(|it| &it.holders)
        {
            let source = with_seal(&holder.seal);
            sources.extend(
                holder
                    .tenants
                    .iter()
                    .map(|it| (Tenant::named(it), source.clone())),
            );
        }
        sources
            .into_iter()
            .filter_map(|(tenant, source)| Some((tenant, source?)))
            .collect()
    }

    /// The tenants that are restored from their newest holder, or from an archive with the same objects. The holders are
    /// looked up in the history of the archive `newest`.
    fn tenants_matching_newest_holders(
        &self,
        stock: &DestinationContents,
        newest: usize,
        sources: &BTreeMap<Tenant, Arc<ArchiveRef>>,
    ) -> Result<BTreeSet<Tenant>> {
        let key = HistoryKey::of(stock.holdings.entry_of_archive(newest));
        let hash = |tenant: &Tenant| TenantHash::from_name(tenant.as_str());
        let saved = stock.find_holders_of_tenants(key, &[], self.tenants.iter().map(hash))?;

        let mut equal = BTreeSet::new();
        let mut to_compare: BTreeMap<&ArchiveRef, Vec<&Tenant>> = BTreeMap::new();
        for tenant in &self.tenants {
            let line = saved.tenants.get(&hash(tenant));
            let holders = match line.map(|it| &it.copy) {
                Some(LastCopy::In(holder)) => std::slice::from_ref(&**holder),
                // The restore has decrypted the possible holders with their key, so it knows which of them has the
                // tenant.
                Some(LastCopy::Unknown) => &saved.candidates[..],
                _ => continue,
            };
            let source = sources.get(tenant);
            match holders {
                _ if holders
                    .last()
                    .zip(source)
                    .is_some_and(|(holder, source)| holder.id == source.id) =>
                {
                    equal.insert(tenant.clone());
                }
                [holder] => to_compare.entry(holder).or_default().push(tenant),
                _ => {}
            }
        }

        let ours = tenant_counts_and_digests(&self.archive);
        for (holder, tenants) in to_compare {
            let place = stock.holdings.find_named(holder);
            // A holder that cannot be opened proves nothing, so its tenants are marked.
            let opened =
                place.and_then(|at| stock.open_archive(stock.holdings.entry_of_archive(at)).ok());
            let Some(opened) = opened.filter(Archive::is_readable) else {
                continue;
            };
            let theirs = tenant_counts_and_digests(&opened);
            let is_equal = |it: &&Tenant| match (ours.get(it), theirs.get(it)) {
                (Some(ours), Some(theirs)) => ours.1.is_some() && ours == theirs,
                (ours, theirs) => ours.is_none() && theirs.is_none(),
            };
            equal.extend(tenants.into_iter().filter(is_equal).cloned());
        }
        Ok(equal)
    }

    /// Records at the destination which tenants the restore has `created`, or may have made different from their newest
    /// backup. Replaces the job's earlier marks. Does blocking I/O.
    fn write_mark(
        &self,
        found: &Differences,
        created: &BTreeSet<Tenant>,
        is_whole: bool,
    ) -> Result<()> {
        let header = self.archive.header();
        // For tenants whose source is no archive of the target collection, the mark names the restored archive, so that
        // retention keeps it with its holders.
        let named = self.archive.is_ours().then(|| ArchiveRef {
            started: header.started,
            id: header.options.job.clone(),
            file: self.archive.place().1.to_owned(),
            objects: 0,
            tenants: None,
        });

        let counts = tenant_counts_and_digests(&self.archive);
        let mut groups: BTreeMap<Option<&ArchiveRef>, TenantsFromArchive> = BTreeMap::new();
        for tenant in found.differing.union(created) {
            let source = found.sources.get(tenant).map(|it| &**it);
            let group = groups.entry(source.or(named.as_ref())).or_default();
            let hash = TenantHash::from_name(tenant.as_str());
            if source.is_some() && created.contains(tenant) {
                let objects = counts.get(tenant).map_or(0, |(objects, _)| *objects);
                let is_secret = self.archive.is_encrypted();
                group.created.insert(hash, (!is_secret).then_some(objects));
            } else {
                group.changed.insert(hash);
            }
        }

        let with_source = |(source, group): (Option<&ArchiveRef>, _)| TenantsFromArchive {
            source: source.cloned(),
            ..group
        };
        let mark = RestoreMark {
            id: RestoreMark::new_id(&self.job),
            short_name: short_name(&self.target),
            is_damaged: false,
            address: self.address.clone(),
            cluster: header.options.cluster.clone(),
            is_whole,
            is_import: self.archive.is_undated_foreign_file(),
            tenants: groups.into_iter().map(with_source).collect(),
        };

        if !mark.tenants.is_empty() {
            mark.save(&*found.storage)?;
        }
        // A failure to remove an earlier mark is ignored, because at worst a backup then reads more tenants.
        found
            .replaced
            .iter()
            .for_each(|it| drop(it.remove(&*found.storage)));
        Ok(())
    }
}

/// The number of objects and their digest for each tenant of an archive that has objects.
fn tenant_counts_and_digests(archive: &Archive) -> BTreeMap<&Tenant, (u64, Option<Hex>)> {
    let entries = archive
        .trailer()
        .into_iter()
        .flat_map(|it| &it.integrity.tenants);
    let filled = entries.filter(|it| it.count > 0);
    filled
        .map(|it| (&it.tenant, (it.count, it.digest)))
        .collect()
}
