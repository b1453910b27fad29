//! Reads an archive together with the tenants that it has left out and that older archives hold.
//!
//! The result is an [`Archive`] like any other. Its units are those of all these archives, and each unit shows only the tenants
//! that its archive supplies. So the units are not in the order of their keys.
//!
//! A restore point may have hundreds of holders, and an open archive needs memory for every tenant of its collection. So only
//! the tables of contents of the supplied tenants are kept, and a holder is opened while it is read.
//!
//! The later stages of a restore thus need no special case for a restore point. `inventory/points` opens and
//! checks the holders, and `catalog/restore_point.rs` says which of them retention must keep.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::assurance::ReplicaReadGuarantee;
use super::layout::folder::version_2::LockedArchive;
use super::layout::{ArchiveContents, ArchiveUnits, Location, UnitReader};
use super::open::Archive;
use super::trailer::{Frame, KeyText, TenantEntry, TenantState, Trailer};
use super::training::QuantizerTrainingStates;
use crate::error::{Error, Kind, Restart, Result};
use crate::format::damaged;
use crate::model::{HiddenObjects, IdSpelling, Key, ObjectId, Tenant};
use crate::pipe::Selection;
use crate::sync::Mutex;

/// The number of holders (older archives that supply tenants) that stay open between two of their units. Each keeps the
/// buffers of its last unit.
const MAX_OPEN_OLDER_ARCHIVES: usize = 3;

/// The state in which a tenant from an older archive is restored.
const STATUS_OF_OLDER_ARCHIVE_TENANTS: &str = "COLD";

/// The tenants that one archive supplies to a restore point, with the units and counts that belong to them.
pub(crate) struct TenantsSuppliedByArchive {
    name: String,
    seal: String,
    shown: Arc<Selection>,
    /// The units that may have these tenants, each with its number in the archive.
    units: Vec<(u64, Frame)>,
    entries: Vec<TenantEntry>,
    training: Vec<(Tenant, Option<bool>)>,
    /// The notes that also apply to a part of the archive.
    cautions: Vec<String>,
    has_only_declared: bool,
    id_spelling: IdSpelling,
    hidden: Option<HiddenObjects>,
    /// True once the stored bytes of the units were found intact.
    is_checked: bool,
}

impl TenantsSuppliedByArchive {
    pub fn of(archive: &Archive, tenants: BTreeSet<Tenant>) -> Self {
        let trailer = archive.trailer();
        let frames = trailer.into_iter().flat_map(|it| &it.integrity.frames);
        let units = (0..).zip(frames);
        let units =
            units.filter_map(|(at, frame)| Some((at, frame_narrowed_to_tenants(frame, &tenants)?)));
        let entries = trailer.into_iter().flat_map(|it| &it.integrity.tenants);
        let entries = entries.filter(|it| tenants.contains(&it.tenant));
        let notes = trailer.map_or(&[][..], |it| &it.notes);
        let training = QuantizerTrainingStates::from_notes(notes);
        let training = tenants
            .iter()
            .map(|it| (it.clone(), training.is_trained(it)));
        let is_caution =
            |it: &&String| *it == Trailer::EDITED_NOTE || *it == Trailer::REFERRED_NOTE;
        let mut cautions = Vec::from_iter(notes.iter().filter(is_caution).cloned());
        let doubt = archive
            .replica_read_guarantee()
            .filter(|it| *it != ReplicaReadGuarantee::Proven);
        cautions.extend(doubt.map(|it| it.to_string()));
        TenantsSuppliedByArchive {
            name: archive.place().1.to_owned(),
            seal: archive.hash().to_owned(),
            units: units.collect(),
            entries: entries.cloned().collect(),
            training: training.collect(),
            cautions,
            has_only_declared: trailer.is_some_and(|it| it.has_only_declared_properties()),
            id_spelling: trailer.map(Trailer::id_spelling).unwrap_or_default(),
            hidden: archive.objects_hidden_in_source(),
            is_checked: false,
            shown: Arc::new(Selection {
                tenants: Some(tenants),
                ..Selection::default()
            }),
        }
    }

    /// Compares the stored bytes of these tenants in their `archive` with their checksums. `stop` may end that early.
    pub fn verify_checksums(
        &mut self,
        archive: &Archive,
        stop: impl Fn() -> Result<()>,
    ) -> Result<()> {
        for (index, _) in &self.units {
            stop()?;
            archive.0.verify_unit_checksum(*index)?;
        }
        self.is_checked = true;
        Ok(())
    }

    /// The number of objects in each of these tenants that has any.
    pub fn counts(&self) -> impl Iterator<Item = (&Tenant, u64)> {
        self.entries.iter().map(|it| (&it.tenant, it.count))
    }

    fn tenants(&self) -> impl Iterator<Item = &Tenant> {
        self.shown.tenants.iter().flatten()
    }
}

/// A copy of `frame` whose key range is narrowed to these tenants; `None` if it cannot hold objects of any of them.
fn frame_narrowed_to_tenants(frame: &Frame, tenants: &BTreeSet<Tenant>) -> Option<Frame> {
    let mut frame = frame.clone();
    if let (Some(KeyText(first)), Some(KeyText(last))) = (&mut frame.first, &mut frame.last)
        && first <= last
    {
        let within = tenants.range(&first.tenant..=&last.tenant);
        let lowest = Key::of(ObjectId::NIL).in_tenant(within.clone().next()?);
        let highest = Key::last_in(within.clone().next_back()?);
        *first = lowest.max(first.clone());
        *last = highest.min(last.clone());
    }
    (frame.count > 0).then_some(frame)
}

impl Archive {
    /// The archive as if its backup had also read the tenants of these `holders`, which lie beside it. It keeps its own name
    /// and seal.
    pub(crate) fn with_tenants_from_older_archives(
        &self,
        holders: Vec<TenantsSuppliedByArchive>,
    ) -> Result<Archive> {
        if holders.is_empty() {
            return Ok(self.clone());
        }
        let Some(stored) = self.trailer() else {
            return Ok(self.clone());
        };

        let older = holders.iter().flat_map(TenantsSuppliedByArchive::tenants);
        let older = BTreeSet::from_iter(older.map(Tenant::to_string));
        let mut header = self.header().clone();
        header
            .options
            .skipped_tenants
            .retain(|it| !older.contains(it));

        let mut trailer = stored.clone();
        trailer.tenants.retain(|it| !older.contains(&it.name));
        let own = stored.integrity.tenants.iter().map(|it| it.tenant.clone());
        let own = own.filter(|it| !older.contains(it.as_str()));
        let mut parts = vec![TenantsSuppliedByArchive::of(self, own.collect())];
        parts.extend(holders);

        trailer
            .tenants
            .extend(older.into_iter().map(|name| TenantState {
                name,
                status: STATUS_OF_OLDER_ARCHIVE_TENANTS.to_owned(),
            }));
        trailer.tenants.sort_by(|one, two| one.name.cmp(&two.name));
        let places = merge_into_trailer(&mut trailer, &mut parts);
        header.object_count = trailer.object_count;

        let (storage, name) = self.place();
        let found = ArchiveContents {
            header,
            hash: self.hash().to_owned(),
            object_count: trailer.object_count,
            bytes: trailer.integrity.frames.iter().map(|it| it.length).sum(),
            doubt: self.doubt().map(str::to_owned),
            foreign: None,
            trailer: Some(Arc::new(trailer)),
            units: Box::new(RestorePointUnits {
                newest: self.clone(),
                tenants_by_archive: parts,
                places,
                open: Mutex::default(),
                damaged: Mutex::default(),
            }),
        };
        Archive::of(&Location::new(storage, name), Ok(found))
    }

    /// The names of the older archives that [`Archive::with_tenants_from_older_archives`] has added.
    pub(crate) fn older_archive_names(&self) -> Vec<&str> {
        self.0.units.older_archive_names()
    }
}

/// Moves the units, counts and notes of all parts into one table of contents. Returns where each of its units is stored.
fn merge_into_trailer(
    trailer: &mut Trailer,
    parts: &mut [TenantsSuppliedByArchive],
) -> Vec<UnitLocation> {
    let integrity = &mut trailer.integrity;
    integrity.digest = None;
    integrity.tenants.clear();
    integrity.frames.clear();
    let mut places = Vec::new();
    let mut training = BTreeMap::new();
    let mut notes = BTreeSet::from_iter(Trailer::id_spelling_note(common_id_spelling(parts)));
    for (part, held) in parts.iter_mut().enumerate() {
        for (index, frame) in std::mem::take(&mut held.units) {
            places.push(UnitLocation {
                part,
                index,
                objects: frame.count,
            });
            integrity.frames.push(frame);
        }
        integrity.tenants.append(&mut held.entries);
        training.extend(std::mem::take(&mut held.training));
        notes.extend(std::mem::take(&mut held.cautions));
    }
    integrity
        .tenants
        .sort_by(|one, two| one.tenant.cmp(&two.tenant));
    let counts = integrity.tenants.iter().map(|it| it.count);
    trailer.object_count = counts.fold(0, u64::saturating_add);
    if parts.iter().all(|it| it.has_only_declared) {
        notes.insert(Trailer::ONLY_DECLARED_PROPERTIES_NOTE.to_owned());
    }
    let summary = trailer
        .notes
        .iter()
        .find(|it| it.starts_with(Trailer::RESTORE_POINT_SUMMARY_PREFIX));
    notes.extend(summary.cloned());
    trailer.notes = Vec::from_iter(notes);
    trailer
        .notes
        .extend(QuantizerTrainingStates::of(training).notes());
    places
}

/// The spelling of the ids in all `parts` that supply objects; the usual one if they differ.
fn common_id_spelling(parts: &[TenantsSuppliedByArchive]) -> IdSpelling {
    let filled = parts.iter().filter(|it| !it.units.is_empty());
    let mut spellings = filled.map(|it| it.id_spelling);
    match spellings.next() {
        Some(first) if spellings.all(|it| it == first) => first,
        _ => IdSpelling::Usual,
    }
}

/// Where a unit of a restore point is stored.
struct UnitLocation {
    part: usize,
    /// The unit's number in the archive that stores it.
    index: u64,
    /// The number of the unit's objects, including those that it does not show.
    objects: u64,
}

/// The units (frames or part files) of the newest archive and of the older ones that supply its missing tenants,
/// presented as those of one archive.
struct RestorePointUnits {
    newest: Archive,
    /// The tenants that each archive supplies. The first entry is that of the newest archive.
    tenants_by_archive: Vec<TenantsSuppliedByArchive>,
    places: Vec<UnitLocation>,
    /// The holders that were read last, each with the number of its part.
    open: Mutex<VecDeque<(usize, Archive)>>,
    /// The names of the holders in which a read has found damage.
    damaged: Mutex<BTreeSet<String>>,
}

impl RestorePointUnits {
    fn archive_holding_part(&self, part: usize) -> Result<Archive> {
        let known = self
            .open
            .lock()
            .iter()
            .find(|(number, _)| *number == part)
            .cloned();
        let archive = match known {
            Some((_, archive)) => archive,
            None => open_older_archive(
                &self.newest,
                &self.tenants_by_archive[part].name,
                &self.tenants_by_archive[part].seal,
            )?,
        };
        let mut open = self.open.lock();
        open.retain(|(number, _)| *number != part);
        open.truncate(MAX_OPEN_OLDER_ARCHIVES - 1);
        open.push_front((part, archive.clone()));
        Ok(archive)
    }

    /// Does `work` with the units of the archive that stores unit `index`, and with its number there.
    fn with_stored_unit<T>(
        &self,
        index: u64,
        work: impl FnOnce(&dyn ArchiveUnits, u64) -> Result<T>,
    ) -> Result<T> {
        let stored = self.places.get(index as usize).ok_or_else(|| {
            let message = format!("the archives have no frame {index}");
            Error::new(Kind::JournalDamaged, message)
        })?;
        if stored.part == 0 {
            return work(&*self.newest.0.units, stored.index);
        }
        let holder = self.archive_holding_part(stored.part)?;
        let done = work(&*holder.0.units, stored.index);
        done.map_err(|error| {
            let error = holder.0.record_and_explain_damage(error, stored.index);
            self.damaged.lock().extend(holder.damaged_archive_names());
            unusable_older_archive_error(error)
        })
    }
}

/// Opens the older archive `name` that lies beside the `newest` one and supplies tenants to it, for a job that began
/// when the older archive had this `seal`.
pub(crate) fn open_older_archive(newest: &Archive, name: &str, seal: &str) -> Result<Archive> {
    let holder =
        Archive::open_in(newest.place().0.clone(), name).map_err(unusable_older_archive_error)?;
    if holder.hash() != seal {
        let message = format!("`{}` was replaced", holder.path().display());
        return Err(unusable_older_archive_error(damaged(message)));
    }
    Ok(holder)
}

/// Turns the error for a missing or damaged older archive into a `Mismatch`, so that it is not taken for damage of the
/// newest archive. Other errors are returned unchanged.
fn unusable_older_archive_error(error: Error) -> Error {
    if !matches!(error.kind(), Kind::Difference | Kind::NotFound) {
        return error;
    }
    let message = format!("the job needs an older archive for inactive tenants: {error}");
    Error::new(Kind::Mismatch, message).with_restart_hint(
        Restart::pass_to("start over without it")
            .preceded_by("put that archive back and resume, or "),
    )
}

impl ArchiveUnits for RestorePointUnits {
    fn count(&self) -> u64 {
        self.places.len() as u64
    }

    fn objects(&self, index: u64) -> Option<u64> {
        self.places.get(index as usize).map(|it| it.objects)
    }

    fn check(&self, index: u64) -> Result<()> {
        let stored = self.places.get(index as usize);
        if stored.is_some_and(|it| self.tenants_by_archive[it.part].is_checked) {
            return Ok(());
        }
        self.with_stored_unit(index, |units, index| units.check(index))
    }

    fn tenants_supplied_by_unit(&self, index: u64) -> Option<&Arc<Selection>> {
        let stored = self.places.get(index as usize)?;
        Some(&self.tenants_by_archive[stored.part].shown)
    }

    fn hidden_objects_by_tenants(&self) -> Option<Vec<(HiddenObjects, BTreeSet<Tenant>)>> {
        let parts = self.tenants_by_archive.iter();
        let hidden =
            parts.filter_map(|it| Some((it.hidden.clone()?, it.tenants().cloned().collect())));
        Some(hidden.collect())
    }

    fn older_archive_names(&self) -> Vec<&str> {
        self.tenants_by_archive[1..]
            .iter()
            .map(|it| it.name.as_str())
            .collect()
    }

    fn damaged_older_archive_names(&self) -> Vec<String> {
        self.damaged.lock().iter().cloned().collect()
    }

    fn envelope(&self) -> Option<&Arc<LockedArchive>> {
        self.newest.locked_archive()
    }

    fn read(&self, index: u64) -> Result<Box<dyn UnitReader>> {
        self.with_stored_unit(index, |units, index| units.read(index))
    }
}
