//! Makes the record of the new archive's restore point, and decides which inactive tenants `--activate-every` reads.
//!
//! At its start, a job finds where each tenant was last saved and which tenants are due. It keeps both in
//! `tenants.json`, so that every attempt and share works with the same answer. At its end, it enters what it has read.
//! The rules are in `catalog/point`; this module gathers the facts for them.
//!
//! A *due* tenant is an inactive tenant that `--activate-every` must read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::base_and_keys::Lineage;
use super::facts::ArchivedTenants;
use super::job::Backup;
use super::point_start::PointStart;
use super::source_fingerprint::tenant_name_fingerprints;
use super::tenants::TenantRoster;
use crate::archive::{Options, short_name};
use crate::catalog::{
    ArchiveRef, BackupContext, CatalogArchive, Condition, HistoryKey, PointRecord, PointSummary,
    ReadTenant, RecordedTenant, RestoreMark, RunRecord, SchemaShape, TenantHash,
};
use crate::commands::request::BackupOptions;
use crate::error::Result;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::{
    DestinationContents, describe_backup_filters, encode_restore_point_notes, unread_tenant_names,
};
use crate::job::Job;
use crate::live::source::{Inactive, InspectedSource};
use crate::live::tenants::temporary_activation::was_used_by_others;
use crate::model::{Definition, Tenant};
use crate::session::Session;
use crate::storage::Storage;

/// How far in the future an archive that holds a tenant may be dated before its age counts as unknown.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);

impl BackupOptions {
    /// True if the archive of a collection with this schema records its restore point.
    pub(super) fn records_restore_point(&self, definition: &Definition) -> Result<bool> {
        Ok(definition.has_tenants()? && !self.schema_only && self.delivery.is_none())
    }

    /// The user's selection as the text that the catalogue entry of the archive will have.
    pub(super) fn selection_text_for_catalogue(&self) -> String {
        let mut options = Options::default();
        self.copy_selection_to_header(&mut options);
        if self.encrypt_to.is_some() {
            options = options.with_selection_hashed();
        }
        describe_backup_filters(&options)
    }
}

/// The earlier archives of the collection that a backup saves.
pub(super) struct EarlierArchives<'a> {
    pub session: &'a Session,
    pub request: &'a BackupOptions,
    pub storage: &'a Arc<dyn Storage>,
    /// The address of the server.
    pub address: &'a str,
    /// What the jobs of the same command have already read from the destination, so that it is not read again.
    pub shared: Option<&'a NewArchives>,
}

impl EarlierArchives<'_> {
    /// Reads the marks with which restores have recorded the tenants that they changed in the collection. Call this
    /// before the tenants are listed: a tenant that a mark names and that is not listed counts as deleted.
    pub fn read_restore_marks(&self) -> Result<Vec<RestoreMark>> {
        RestoreMark::read_all(
            &**self.storage,
            &short_name(self.request.collection.as_str()),
        )
    }

    /// Finds the holders of the tenants that the job may leave out. With `--activate-every`, also decides which inactive
    /// tenants are due. `definition` is the schema of the new archive.
    pub fn find_holders_and_due_tenants(
        &self,
        seen: &InspectedSource,
        marks: &[RestoreMark],
        lineage: &Lineage,
        definition: &Definition,
    ) -> Result<PointStart> {
        let mut start = PointStart {
            seen_marks: marks.iter().map(|it| it.id.clone()).collect(),
            ..PointStart::default()
        };
        let every = if seen.to_activate.is_empty() {
            None
        } else {
            self.request.activate_every
        };
        if every.is_none() && seen.skipped.is_empty() && seen.offloaded.is_empty() {
            return Ok(start);
        }
        let (stock, runs) = self.read_archives_and_runs()?;
        let earlier = self.find_tenant_holders(&stock, &runs, seen, marks)?;
        if let Some(every) = every {
            let mut reliable = BTreeSet::new();
            if !self.is_latest_from_other_cluster(&stock, seen) {
                let holders = earlier.tenants.values().filter_map(RecordedTenant::holder);
                reliable.extend(holders.map(|it| &**it));
                reliable.retain(|holder| {
                    is_holder_younger_than(holder, every)
                        && is_holder_usable(&stock, holder, lineage, definition)
                });
            }
            let may_rest = |it: &Tenant| {
                earlier.may_rest(&TenantHash::from_name(it.as_str()), |it| {
                    reliable.contains(it)
                })
            };
            let due = seen.to_activate.iter().filter(|it| !may_rest(it));
            start.due = Some(due.map(Tenant::to_string).collect());
        }
        start.earlier = Some(earlier);
        Ok(start)
    }

    /// Removes from the destination the restore marks whose tenants a backup has since read or found deleted.
    pub fn remove_obsolete_restore_marks(&self) -> Result<()> {
        let (stock, _) = self.read_archives_and_runs()?;
        stock.remove_obsolete_marks(&self.read_restore_marks()?)
    }

    /// Reads the archives of the collection, and the records of all runs at the destination.
    fn read_archives_and_runs(&self) -> Result<(DestinationContents, Arc<Vec<RunRecord>>)> {
        let own = NewArchives::default();
        let runs = self
            .shared
            .unwrap_or(&own)
            .runs_at_destination(self.session, &**self.storage)?;
        let name = self.request.collection.as_str();
        let stock = DestinationContents::read_for_collection(self.storage, name, &runs)?;
        Ok((stock, runs))
    }

    /// Finds the archive in which each selected tenant was last saved, and adds what the `marks` of restores say about
    /// that tenant.
    fn find_tenant_holders(
        &self,
        stock: &DestinationContents,
        runs: &[RunRecord],
        seen: &InspectedSource,
        marks: &[RestoreMark],
    ) -> Result<PointRecord> {
        let selection = self.request.selection_text_for_catalogue();
        let key = self.history_key(&selection);
        let tenants = seen.selected_tenants_and_unselected_count().0;
        let tenants = tenants.iter().map(|it| TenantHash::from_name(&it.name));
        let mut earlier = stock.find_holders_of_tenants(key, runs, tenants)?;
        earlier.apply_marks(marks, self.address, |it| {
            stock.holdings.find_named(it).is_some()
        });
        Ok(earlier)
    }

    /// True if the collection's latest archive seems to come from another cluster with the same label or address. The
    /// sign is that only an older archive shares a hash of a tenant's name with the collection.
    fn is_latest_from_other_cluster(
        &self,
        stock: &DestinationContents,
        seen: &InspectedSource,
    ) -> bool {
        let own = tenant_name_fingerprints(self.session, self.address, seen);
        let is_own = |at: &usize| {
            stock.holdings.archives[*at]
                .traits
                .iter()
                .any(|it| own.contains(it))
        };
        let selection = self.request.selection_text_for_catalogue();
        let history = stock
            .holdings
            .archives_of_history(self.history_key(&selection));
        history.iter().position(is_own).is_some_and(|nth| nth > 0)
    }

    /// The key of the history that this backup continues. `selection` is the backup's selection text for the catalogue.
    fn history_key<'k>(&'k self, selection: &'k str) -> HistoryKey<'k> {
        HistoryKey {
            collection: self.request.collection.as_str(),
            cluster: self.request.labels.cluster_label_or_address(self.address),
            selection,
        }
    }
}

/// True if the backup of the `holder` started less than `every` ago.
fn is_holder_younger_than(holder: &ArchiveRef, every: Duration) -> bool {
    let age = Timestamp::now().duration_since(holder.started);
    age > -CLOCK_TOLERANCE && age.unsigned_abs() < every
}

/// True if the `holder` and its base exist, are complete, are not known to be damaged or in cold storage, and have the
/// recipients of the new archive and a schema that fits its `definition`.
fn is_holder_usable(
    stock: &DestinationContents,
    holder: &ArchiveRef,
    lineage: &Lineage,
    definition: &Definition,
) -> bool {
    let Some(place) = stock.holdings.find_named(holder) else {
        return false;
    };
    let CatalogArchive {
        entry,
        condition,
        summary,
        ..
    } = &stock.holdings.archives[place];
    let outline = stock
        .listing
        .outline_of_archive(&stock.listing.archives[place]);
    let has_recipients = match (&outline.features.encryption, &lineage.recipients) {
        (Some(theirs), Some(ours)) => {
            theirs.recipients == *ours || outline.key_files.contains(&ours.key_file_name())
        }
        (theirs, ours) => theirs.is_none() && ours.is_none(),
    };
    *condition == Condition::Good
        && has_recipients
        && summary
            .as_ref()
            .is_some_and(|it| it.backup.schema.fits(definition))
        && stock
            .listing
            .archives_in_cold_storage(&*stock.storage, &[&entry.file])
            .is_empty()
}

impl Backup<'_> {
    /// The handle that reads the collection's earlier archives at the destination. Creating the handle reads nothing.
    pub(super) fn earlier_archives_reader<'a>(&'a self, address: &'a str) -> EarlierArchives<'a> {
        EarlierArchives {
            session: self.session,
            request: &self.request,
            storage: &self.storage,
            address,
            shared: None,
        }
    }

    /// Returns the notes for the archive's trailer that hold the summary and the record of its restore point. There are
    /// none if an earlier release has started the job. `definition` is the last schema of the collection.
    pub(super) fn restore_point_notes(
        &self,
        job: &Job,
        tenants: &ArchivedTenants,
        definition: &Definition,
        is_complete: bool,
    ) -> Result<Vec<String>> {
        let Some(start) = TenantRoster::load_from_job(&self.folder)?.and_then(|it| it.point) else {
            return Ok(Vec::new());
        };
        let address = super::CLUSTER.of(&self.state)?.unwrap_or_default();
        let (read, left_out) = self.split_read_and_skipped_tenants(job, tenants)?;

        let mut record = match start.earlier {
            Some(earlier) => earlier,
            None if left_out.is_empty() => PointRecord::default(),
            // A tenant was deactivated or offloaded before the job could read it.
            None => {
                let earlier = self.earlier_archives_reader(&address);
                let mut marks = earlier.read_restore_marks()?;
                marks.retain(|it| start.seen_marks.contains(&it.id));
                let (stock, runs) = earlier.read_archives_and_runs()?;
                earlier.find_tenant_holders(&stock, &runs, &self.seen, &marks)?
            }
        };
        record.seen_marks = start.seen_marks;

        let was_active = self
            .seen
            .chosen
            .iter()
            .filter(|it| !self.seen.to_activate.contains(it));
        for name in was_active
            .map(Tenant::as_str)
            .chain(tenants.woken.iter().map(String::as_str))
        {
            record.note_tenant_active(&TenantHash::from_name(name));
        }

        let mut halved = record.halved_holders(&read, &left_out);
        let mut shrunk = Vec::new();
        if self.request.activate_every.is_some() {
            shrunk = record.holders_of_shrunken_tenants(&read, self.lineage.recipients.is_some());
        }
        record.finish(&read, &left_out, is_complete);
        if self.lineage.recipients.is_some() {
            record.hide_counts();
            halved.clear();
        }

        let context = BackupContext {
            address,
            schema: SchemaShape::of(definition)?,
            activate_every: self.request.activate_every.map(|it| it.as_secs()),
            skips_inactive: self.request.inactive == Inactive::Skip,
            halved,
            shrunk,
        };
        Ok(encode_restore_point_notes(&PointSummary::of(&record, context), &record)?.into())
    }

    /// Divides the `tenants` of the archive into two maps: the tenants that the job has read, and the tenants that it
    /// has left out. In the second map, the value is true for an offloaded tenant.
    fn split_read_and_skipped_tenants(
        &self,
        job: &Job,
        tenants: &ArchivedTenants,
    ) -> Result<(BTreeMap<TenantHash, ReadTenant>, BTreeMap<TenantHash, bool>)> {
        let offloaded = BTreeSet::from_iter(self.seen.offloaded.iter().map(String::as_str));
        let left_out = unread_tenant_names(&self.seen.skipped, &tenants.states).into_iter();
        let left_out = left_out.map(|it| (TenantHash::from_name(it), offloaded.contains(it)));
        let left_out = BTreeMap::from_iter(left_out);
        let counts = self.archived_counts_by_tenant(job)?;
        let notes = self.folder.state()?;
        let mut read = BTreeMap::new();
        for state in &tenants.states {
            let hash = TenantHash::from_name(&state.name);
            if !left_out.contains_key(&hash) {
                let tenant = Tenant::named(&state.name);
                let found = ReadTenant {
                    objects: counts.get(&tenant).copied().unwrap_or(0),
                    is_resting: state.status == "COLD"
                        && self.seen.to_activate.contains(&tenant)
                        && !self.seen.presence.is_deleted(&tenant)
                        && !was_used_by_others(&notes, &self.request.collection, &state.name),
                };
                read.insert(hash, found);
            }
        }
        Ok((read, left_out))
    }
}
