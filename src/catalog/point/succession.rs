//! The rules by which the record of a new archive follows from the earlier archives, the marks and what it has read.
//!
//! A backup takes four steps. It finds where each tenant was last saved, applies the marks of restores, asks which
//! inactive tenants it may leave out, and at its end enters the tenants that it has read. The first step takes the
//! record of the archive before. Only archives that have no record are searched.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::record::{
    ArchiveRef, CountingMark, LastCopy, Outdated, PointRecord, ReadTenant, RecordedTenant,
};
use super::size::is_half_or_more_lost;
use crate::catalog::holdings::{CatalogArchive, Condition, Holdings};
use crate::catalog::restore_mark::RestoreMark;
use crate::catalog::tenant_hash::TenantHash;
use crate::catalog::tenants::{TenantLists, TenantSearch, TenantsOfArchive};
use crate::error::Result;

impl Holdings {
    /// Finds where each of the `wanted` tenants was last saved. `history` has the indexes of the archives of their
    /// collection, newest first. The result has a line for each wanted tenant, and names the newest archive like any
    /// other holder.
    pub fn last_saved_tenants(
        &self,
        history: &[usize],
        wanted: impl IntoIterator<Item = TenantHash>,
        lists: TenantLists<'_>,
    ) -> Result<PointRecord> {
        let mut walk = HistoryWalk::default();
        walk.point.tenants =
            BTreeMap::from_iter(wanted.into_iter().map(|it| (it, Default::default())));
        walk.search
            .add_wanted_tenants(walk.point.tenants.keys().copied());
        for &place in history {
            if walk.search.is_over() {
                break;
            }
            walk.visit(&self.archives[place], &*lists(place)?);
        }
        // What a backup that has failed did with the marks does not count.
        let mut all = history.iter().map(|at| &self.archives[*at]);
        let last_good = all.find(|it| it.condition == Condition::Good);
        let summary = last_good.and_then(|it| it.summary.as_ref());
        walk.point.seen_marks = summary.map(|it| it.seen_marks.clone()).unwrap_or_default();
        Ok(walk.finish())
    }
}

/// A walk from the newest archive of a collection to older ones, which ends when each tenant is accounted for.
#[derive(Default)]
struct HistoryWalk {
    point: PointRecord,
    search: TenantSearch,
    /// The tenants that were active during a backup which cannot be their holder.
    woken: Vec<TenantHash>,
}

impl HistoryWalk {
    /// Takes from the next older archive what it `shown` about the tenants that are still wanted.
    fn visit(&mut self, archive: &CatalogArchive, shown: &TenantsOfArchive) {
        // A restore was still creating the tenants, so such an archive has neither all of them nor any in whole.
        if archive.entry.job_still_filling_collection().is_some() {
            let read = self.search.wanted().filter(|it| shown.may_hold_tenant(it));
            self.woken.extend(read);
            return;
        }
        let read = shown.held.as_ref().map(|it| it.len() as u64);
        let own = Arc::new(ArchiveRef::to(&archive.entry, read));
        match &shown.record {
            Some(record) => self.take_lines_from_record(record, &own, shown, &archive.restored),
            None => self.search_archive(archive, &own, shown),
        }
    }

    /// Takes the lines of the wanted tenants from the `record` of the archive `own`. A tenant without a line did not
    /// exist then, so its search ends, unless an earlier release has noted it as `restored`.
    fn take_lines_from_record(
        &mut self,
        record: &PointRecord,
        own: &Arc<ArchiveRef>,
        shown: &TenantsOfArchive,
        restored: &BTreeSet<TenantHash>,
    ) {
        let ended = Vec::from_iter(self.search.wanted().filter(|it| !restored.contains(it)));
        self.search.stop_searching_for(&ended);
        for tenant in ended {
            let Some(mut line) = record.tenants.get(&tenant).cloned() else {
                self.note_tenant_absent(tenant, own);
                continue;
            };
            if line.copy == LastCopy::Own {
                line.copy = LastCopy::In(own.clone());
                line.objects = line.objects.or(shown.objects_of(&tenant));
            }
            self.enter(tenant, line);
        }
        self.point
            .candidates
            .extend(record.candidates.iter().cloned());
    }

    /// Looks for the wanted tenants in the archive `own`, which has no record.
    fn search_archive(
        &mut self,
        archive: &CatalogArchive,
        own: &Arc<ArchiveRef>,
        shown: &TenantsOfArchive,
    ) {
        let met = (self.search).search_next_archive(shown, &archive.restored);
        for tenant in met.unlisted {
            self.note_tenant_absent(tenant, own);
        }
        // An archive that hides only what it has read ends the search either way: it is the holder, or there is none.
        if shown.held.is_some() || shown.left_out.is_some() {
            self.search.stop_searching_for(&met.held);
        }
        for tenant in met.held {
            let mut line = RecordedTenant::default();
            if shown.held.is_some() {
                line.copy = LastCopy::In(own.clone());
                line.objects = shown.objects_of(&tenant);
            } else {
                line.copy = LastCopy::Unknown;
                self.add_candidate(own);
            }
            self.enter(tenant, line);
        }
    }

    /// Sets the line of a tenant. If a newer archive may have read the tenant, its holder stays unknown, and the one in
    /// `line` becomes a further candidate.
    fn enter(&mut self, tenant: TenantHash, line: RecordedTenant) {
        let known = self.point.tenants.entry(tenant).or_default();
        if known.copy != LastCopy::Unknown {
            *known = line;
            return;
        }
        known.outdated = known.outdated.take().or(line.outdated.clone());
        known.marks.extend(line.marks.iter().cloned());
        if let Some(holder) = line.holder() {
            self.add_candidate(holder);
        }
    }

    /// Notes that a tenant did not exist at the time of the archive `own`. If its holder is unknown, a restore will
    /// search, and needs that archive to stop at.
    fn note_tenant_absent(&mut self, tenant: TenantHash, own: &ArchiveRef) {
        let line = self.point.tenants.get(&tenant);
        if line.is_some_and(|it| it.copy == LastCopy::Unknown) {
            self.add_candidate(own);
        }
    }

    fn add_candidate(&mut self, archive: &ArchiveRef) {
        if !self.point.candidates.contains(archive) {
            self.point.candidates.push(archive.clone());
        }
    }

    fn finish(mut self) -> PointRecord {
        for tenant in &self.woken {
            self.point.note_tenant_active(tenant);
        }
        self.point.tidy_candidates();
        self.point
    }
}

impl PointRecord {
    /// Enters what the `marks` say that no backup has seen yet. A marked tenant is due, whatever the address of the
    /// mark. At the backup's own `address` its holder is outdated, unless a restore has created the tenant from one
    /// archive that `is_present`: that archive is its holder from now on.
    pub fn apply_marks(
        &mut self,
        marks: &[RestoreMark],
        address: &str,
        is_present: impl Fn(&ArchiveRef) -> bool,
    ) {
        let seen = std::mem::replace(
            &mut self.seen_marks,
            marks.iter().map(|it| it.id.clone()).collect(),
        );
        let unseen = Vec::from_iter(marks.iter().filter(|it| !seen.contains(&it.id)));
        let sources = unseen.iter().flat_map(|it| it.sources());
        let present = BTreeSet::from_iter(sources.filter(|it| is_present(it)));
        let present = Vec::from_iter(present.into_iter().cloned().map(Arc::new));
        for (tenant, line) in &mut self.tenants {
            let mut here = Vec::new();
            for mark in unseen.iter().filter(|it| it.covers(tenant)) {
                let source = mark.source_of(tenant).map(|it| it.id.clone());
                line.marks.push(CountingMark {
                    mark: mark.id.clone(),
                    source: source.unwrap_or_default(),
                });
                here.extend(mark.is_at(address).then_some(*mark));
            }
            if here.is_empty() {
                continue;
            }
            // A backup that ran during the restore may have read the tenant, with writes that its source lacks.
            let was_overlapped = here.iter().any(|it| it.is_of_job_among(&seen));
            let equal = if !was_overlapped || line.copy == LastCopy::None {
                RestoreMark::archive_equal_to_tenant(&here, tenant)
            } else {
                None
            };
            let created = equal.and_then(|(source, objects)| {
                Some((present.iter().find(|it| ***it == *source)?, objects))
            });
            line.outdated = created.is_none().then_some(Outdated::Restored);
            if let Some((source, objects)) = created {
                line.copy = LastCopy::In(source.clone());
                line.objects = objects;
                line.is_resting = false;
            }
        }
    }

    /// True if `--activate-every` may leave this inactive tenant out. `is_reliable` says whether a holder is intact and
    /// young enough.
    pub fn may_rest(&self, tenant: &TenantHash, is_reliable: impl Fn(&ArchiveRef) -> bool) -> bool {
        self.tenants.get(tenant).is_some_and(|line| {
            line.is_resting
                && line.outdated.is_none()
                && line.marks.is_empty()
                && line.holder().is_some_and(|it| is_reliable(it))
        })
    }

    /// Makes every tenant one that no backup has read. The marks that earlier backups have seen still count as seen.
    pub fn forget_holders(&mut self) {
        for line in self.tenants.values_mut() {
            *line = RecordedTenant::default();
        }
        self.tidy_candidates();
    }

    /// Notes that a backup has seen this tenant active, so that it may have changed since its holder.
    pub fn note_tenant_active(&mut self, tenant: &TenantHash) {
        if let Some(line) = self.tenants.get_mut(tenant) {
            line.is_resting = false;
        }
    }

    /// Turns the record with which a backup has started into that of its archive. The archive has `read` some tenants,
    /// and has `left_out` the others, each with true if it is offloaded. A tenant that is in neither map was deleted.
    /// The marks of the tenants that were read end only if the archive `is_complete`.
    pub fn finish(
        &mut self,
        read: &BTreeMap<TenantHash, ReadTenant>,
        left_out: &BTreeMap<TenantHash, bool>,
        is_complete: bool,
    ) {
        self.tenants
            .retain(|it, _| read.contains_key(it) || left_out.contains_key(it));
        for (tenant, is_offloaded) in left_out {
            self.tenants.entry(*tenant).or_default().is_offloaded = *is_offloaded;
        }
        for (tenant, found) in read {
            let line = self.tenants.entry(*tenant).or_default();
            let marks = std::mem::take(&mut line.marks);
            *line = RecordedTenant {
                copy: LastCopy::Own,
                is_resting: found.is_resting,
                marks: if is_complete { Vec::new() } else { marks },
                objects: Some(found.objects),
                ..RecordedTenant::default()
            };
        }
        self.tidy_candidates();
    }

    /// The ids of the holders of whose objects half or more are gone, because their tenants have shrunk or are deleted.
    /// The arguments are those of [`PointRecord::finish`], which must not have been called yet.
    pub fn halved_holders(
        &self,
        read: &BTreeMap<TenantHash, ReadTenant>,
        left_out: &BTreeMap<TenantHash, bool>,
    ) -> Vec<String> {
        let mut changes: BTreeMap<&ArchiveRef, (u64, u64)> = BTreeMap::new();
        for (tenant, line) in self
            .tenants
            .iter()
            .filter(|&(tenant, _)| !left_out.contains_key(tenant))
        {
            if let Some((holder, before)) = line.holder().zip(line.objects) {
                let change = changes.entry(holder).or_default();
                let after = read.get(tenant).map_or(0, |it| it.objects);
                *change = (
                    change.0.saturating_add(before),
                    change.1.saturating_add(after),
                );
            }
        }
        let halved = changes.into_iter().filter(|(holder, (before, after))| {
            let left = holder.objects.saturating_sub(before.saturating_sub(*after));
            is_half_or_more_lost(holder.objects, left)
        });
        halved.map(|(holder, _)| holder.id.clone()).collect()
    }

    /// Sorts the candidates, and forgets them once no tenant's holder is unknown.
    fn tidy_candidates(&mut self) {
        if self.tenants.values().all(|it| it.copy != LastCopy::Unknown) {
            self.candidates.clear();
        }
        self.candidates.sort();
        self.candidates.dedup();
    }
}
