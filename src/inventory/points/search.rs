//! Finds a usable holder for each tenant that an archive has left out, or the reason why there is none.
//!
//! The record of the archive names the holders. Older archives are searched only for a tenant whose holder is unknown,
//! gone or damaged, and for all tenants of an archive that has no record. What replaces a named holder is never passed
//! off as the tenant's last state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::missing_holders::LostArchive;
use super::record::{Gap, GapCause, TenantSources, UsedHolder};
use crate::archive::{Archive, TenantsSuppliedByArchive};
use crate::catalog::{
    ArchiveRef, CatalogArchive, Condition, LastCopy, Outdated, PointRecord, TenantHash,
    TenantSearch,
};
use crate::error::{Error, Kind, Result};
use crate::inventory::record;
use crate::inventory::stock::DestinationContents;
use crate::inventory::tenants::{
    has_readable_tenant_names, restore_point_record, tenants_of_archive,
};
use crate::model::{Definition, Tenant};
use crate::session::Session;

/// How much of a holder is read before it counts as usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HolderCheck {
    /// A holder is checked as with `Outline`, but is not opened if its summary shows that it fits. No objects can then
    /// be read from that holder.
    Summary,
    /// The holder's table of contents is read, and at an object store one byte, which shows whether it is in cold
    /// storage.
    Outline,
    /// Every stored byte of the tenants that come from the holder is checked.
    Contents,
}

/// Searches a destination for the older archives that hold the tenants which one archive has left out.
pub(crate) struct HolderSearch<'a> {
    pub session: &'a Session,
    pub stock: &'a DestinationContents,
    /// The archive that has left the tenants out. If its encryption key is missing, the search judges only the
    /// unencrypted parts of the archives.
    pub newest: &'a Archive,
    pub check: HolderCheck,
    /// True if the command also works without a key. A holder of an encrypted archive that needs another key is then
    /// unconfirmed, and not unusable.
    pub is_key_optional: bool,
    /// A function that returns the reason why the objects of the first schema do not fit the second, or `None` if they
    /// fit.
    pub misfit: fn(&Definition, &Definition) -> Result<Option<String>>,
}

/// Whether an earlier archive can serve as the holder of the tenants that it has read. The texts name the archive.
enum Candidate {
    /// The archive can be used. The value is what a restore reads from it, or `None` if it was not opened.
    Usable(Option<TenantsSuppliedByArchive>),
    /// The archive seems usable, but the keys that were passed do not open it.
    Locked,
    /// The archive's copy of the tenants is damaged or incomplete, so the search continues with an older archive.
    Damaged(String),
    /// The archive cannot be used now, but its copy of the tenants may be intact, so no older archive may take its
    /// place.
    Unusable(String),
}

/// What a search has found out so far about the wanted tenants.
struct SearchFindings<'a> {
    wanted: &'a BTreeMap<TenantHash, String>,
    sources: TenantSources,
    parts: Vec<TenantsSuppliedByArchive>,
    /// For each tenant with a usable holder, the index of that holder in the holdings.
    holder_of: BTreeMap<TenantHash, usize>,
    /// For each tenant, the reason why the newest archive that has or may have the tenant is not used.
    passed_over: BTreeMap<TenantHash, Arc<str>>,
    /// The tenants that a restore has changed on the server after their holders were made.
    changed: BTreeSet<TenantHash>,
    /// The tenants whose holders the newest archive's record does not name, so that older archives must be searched.
    unnamed: BTreeSet<TenantHash>,
    /// The named holders that must be replaced by older archives, each with its tenants.
    to_replace: Vec<(Arc<ArchiveRef>, Vec<TenantHash>)>,
}

impl HolderSearch<'_> {
    /// Finds the holders of the `wanted` tenants, each of which is given with its name, or with its hash where the
    /// archive hides the names. Returns the holders and the gaps, and what a restore reads of each holder.
    pub fn find_holders(
        &self,
        wanted: &BTreeMap<TenantHash, String>,
    ) -> Result<(TenantSources, Vec<TenantsSuppliedByArchive>)> {
        let mut found = SearchFindings::new(wanted, self.newest.hash());
        let mut unseen = Vec::new();
        match restore_point_record(self.newest) {
            Some(record) => {
                let candidates = record.candidates.iter();
                let gone = candidates.filter(|it| self.stock.holdings.find_named(it).is_none());
                unseen.extend(gone.map(LostArchive::for_missing_archive));
                self.judge_all_recorded_holders(record, &mut found)?;
            }
            None => found.unnamed.extend(wanted.keys()),
        }
        if let Some(place) = self.stock.index_of_archive(self.newest) {
            self.search_earlier_archives(place, &mut found)?;
            if !found.unnamed.is_empty() {
                unseen.extend(self.stock.unusable_archives_before(place)?);
            }
        }
        Ok(found.into_holders_and_gaps(self.stock, &unseen))
    }

    /// Examines the holders that the `record` names for the wanted tenants, newest first.
    fn judge_all_recorded_holders(
        &self,
        record: PointRecord,
        found: &mut SearchFindings<'_>,
    ) -> Result<()> {
        let mut by_holder: BTreeMap<Arc<ArchiveRef>, Vec<TenantHash>> = BTreeMap::new();
        for &tenant in found.wanted.keys() {
            let line = record.tenants.get(&tenant);
            match line.and_then(|it| it.outdated.as_ref()) {
                Some(Outdated::Restored) => drop(found.changed.insert(tenant)),
                Some(Outdated::Lost(why)) => found.record_unusable_holder(&[tenant], why),
                None => {}
            }
            match line.map(|it| &it.copy) {
                Some(LastCopy::In(holder)) => {
                    by_holder.entry(holder.clone()).or_default().push(tenant)
                }
                Some(LastCopy::None) => {}
                // An archive that was edited may list tenants which its record lacks.
                Some(LastCopy::Unknown | LastCopy::Own) | None => {
                    found.unnamed.insert(tenant);
                }
            }
        }
        drop(record);

        for (named, held) in by_holder.into_iter().rev() {
            self.session.stop.check()?;
            self.stock.listing.check_was_read(&named.file)?;
            let is_settled = match self.stock.holdings.find_named(&named) {
                Some(place) => found.record_examined_holder(
                    self,
                    place,
                    self.judge_recorded_holder(place, &found.tenant_names(&held))?,
                    &held,
                ),
                None => {
                    found.record_unusable_holder(&held, &self.explain_missing_holder(&named));
                    false
                }
            };
            if !is_settled {
                found.to_replace.push((named, held));
            }
        }
        Ok(())
    }

    /// Returns a phrase that says whether a holder that the record names, and that is not among the usable archives, is
    /// missing or cannot be opened.
    fn explain_missing_holder(&self, named: &ArchiveRef) -> String {
        match self.stock.listing.opening_error(&named.file) {
            Some(_) => format!("`{}` cannot be opened", named.file),
            None => LostArchive::for_missing_archive(named).why,
        }
    }

    /// Searches the archives before the one at `place`, newest first, for the tenants that have no usable named holder.
    fn search_earlier_archives(&self, place: usize, found: &mut SearchFindings<'_>) -> Result<()> {
        let holdings = &self.stock.holdings;
        let mut search = TenantSearch::default();
        search.add_wanted_tenants(found.unnamed.iter().copied());
        for at in holdings.holder_candidates(place) {
            let holding = &holdings.archives[at];
            let begun = found
                .to_replace
                .extract_if(.., |(archive, _)| archive.is_newer_than(&holding.entry));
            search.add_wanted_tenants(begun.flat_map(|(_, tenants)| tenants));
            if search.can_skip_archive(&holding.tenants) {
                continue;
            }
            self.session.stop.check()?;
            let opened = self.open_candidate_archive(holding)?;
            let shown = match &opened {
                Ok(Some(archive)) => Arc::new(tenants_of_archive(archive)),
                _ => self.stock.read_archive_tenants(at)?,
            };
            let held = search.search_next_archive(&shown, &holding.restored).held;
            if held.is_empty() {
                continue;
            }
            let names = found.tenant_names(&held);
            let candidate = self.judge_holder_usability(holding, opened, &names)?;
            if shown.held.is_none() && matches!(candidate, Candidate::Usable(_)) {
                found.sources.unconfirmed += held.len() as u64;
            }
            if found.record_examined_holder(self, at, candidate, &held) {
                search.stop_searching_for(&held);
            }
        }
        Ok(())
    }

    /// Examines a holder that the record names for these `tenants`.
    fn judge_recorded_holder(
        &self,
        place: usize,
        tenants: &BTreeSet<&String>,
    ) -> Result<Candidate> {
        let holding = &self.stock.holdings.archives[place];
        if self.check == HolderCheck::Summary && self.is_holder_compatible(holding) {
            return self.judge_holder_usability(holding, Ok(None), tenants);
        }
        let opened = self.open_candidate_archive(holding)?;
        if let Ok(Some(archive)) = &opened {
            let listed = archive.tenants().iter();
            if listed.filter(|it| tenants.contains(&it.name)).count() < tenants.len() {
                let file = &holding.entry.file;
                return Ok(Candidate::Damaged(format!("`{file}` no longer has them")));
            }
        }
        self.judge_holder_usability(holding, opened, tenants)
    }

    /// True if the holder has the recipients of the newest archive, and its summary shows that it fits that schema.
    fn is_holder_compatible(&self, holding: &CatalogArchive) -> bool {
        let outline = self.stock.listing.outlines.get(&holding.entry.file);
        let theirs = outline.and_then(|it| it.features.encryption.as_ref());
        let ours = self.newest.feature_summary().features.encryption;
        let shape = holding.summary.as_ref().map(|it| &it.backup.schema);
        theirs.map(|it| &it.recipients) == ours.as_ref().map(|it| &it.recipients)
            && shape.is_some_and(|it| it.fits(self.newest.last_definition()))
    }

    /// Opens an earlier archive as a possible holder; the result is `None` if the tenant names of the newest archive
    /// cannot be decrypted. The outer error ends the search, and the inner error concerns only this archive.
    fn open_candidate_archive(&self, holding: &CatalogArchive) -> Result<Result<Option<Archive>>> {
        if !has_readable_tenant_names(self.newest) {
            return Ok(Ok(None));
        }
        // The storage of the newest archive is used, because it keeps what a restore has downloaded.
        let storage = self.newest.place().0.clone();
        match Archive::open_in(storage, &holding.entry.file) {
            Err(error) if is_fatal_search_error(&error) => Err(error),
            opened => Ok(opened.map(Some)),
        }
    }

    fn judge_holder_usability(
        &self,
        holding: &CatalogArchive,
        opened: Result<Option<Archive>>,
        tenants: &BTreeSet<&String>,
    ) -> Result<Candidate> {
        let file = &holding.entry.file;
        match holding.condition {
            Condition::Good => {}
            Condition::Incomplete => {
                return Ok(Candidate::Damaged(format!("`{file}` is incomplete")));
            }
            _ => return Ok(Candidate::Damaged(format!("`{file}` is damaged"))),
        }

        let failed = |error: Error| match error.kind() {
            _ if is_fatal_search_error(&error) => Err(error),
            Kind::Difference | Kind::NotFound => {
                Ok(Candidate::Damaged(format!("`{file}` is damaged")))
            }
            _ => Ok(Candidate::Unusable(format!(
                "`{file}` cannot be read ({error})"
            ))),
        };
        let is_wrong_key = |error: &Error| self.stock.listing.is_wrong_key(file, error);
        let is_locked = self.is_key_optional
            && self.newest.is_encrypted()
            && opened.as_ref().is_err_and(is_wrong_key);
        let archive = match opened {
            Ok(archive) => archive,
            Err(_) if is_locked => None,
            Err(error) => return failed(error),
        };
        if self.check != HolderCheck::Contents
            && let Some((_, error)) = (self.stock.listing)
                .archives_in_cold_storage(&*self.stock.storage, &[file])
                .pop()
        {
            return failed(error);
        }
        if is_locked {
            return Ok(Candidate::Locked);
        }
        let Some(archive) = archive else {
            return Ok(Candidate::Usable(None));
        };

        if self.newest.is_readable()
            && let Some(why) =
                (self.misfit)(archive.last_definition(), self.newest.last_definition())?
        {
            return Ok(Candidate::Unusable(format!(
                "`{file}` does not fit the newest schema ({why})"
            )));
        }
        if self.check == HolderCheck::Summary {
            return Ok(Candidate::Usable(None));
        }

        let tenants = tenants.iter().map(|it| Tenant::named(it));
        let mut part = TenantsSuppliedByArchive::of(&archive, tenants.collect());
        if self.check == HolderCheck::Contents
            && let Err(error) = part.verify_checksums(&archive, || self.session.stop.check())
        {
            if error.kind() == Kind::Difference {
                self.mark_holder_damaged(&archive);
            }
            return failed(error);
        }
        Ok(Candidate::Usable(Some(part)))
    }

    /// Records beside a holder that it is damaged, so that `status` reports it and retention keeps the older copies.
    fn mark_holder_damaged(&self, archive: &Archive) {
        if !self.session.is_dry_run
            && let Err(failed) = record::mark_damaged(archive)
        {
            let path = archive.path();
            let warning = format!("cannot mark `{}` as damaged: {failed}", path.display());
            self.session.warn(&warning);
        }
    }
}

impl<'a> SearchFindings<'a> {
    /// Starts a search for the `wanted` tenants of the archive with this `seal`.
    fn new(wanted: &'a BTreeMap<TenantHash, String>, seal: &str) -> Self {
        SearchFindings {
            wanted,
            sources: TenantSources {
                seal: seal.to_owned(),
                ..TenantSources::default()
            },
            parts: Vec::new(),
            holder_of: BTreeMap::new(),
            passed_over: BTreeMap::new(),
            changed: BTreeSet::new(),
            unnamed: BTreeSet::new(),
            to_replace: Vec::new(),
        }
    }

    fn tenant_names(&self, tenants: &[TenantHash]) -> BTreeSet<&'a String> {
        tenants
            .iter()
            .filter_map(|it| self.wanted.get(it))
            .collect()
    }

    fn record_unusable_holder(&mut self, tenants: &[TenantHash], why: &str) {
        let why = Arc::<str>::from(why);
        for tenant in tenants {
            self.passed_over
                .entry(*tenant)
                .or_insert_with(|| why.clone());
        }
    }

    /// Records the result of examining the archive at index `place` for the tenants that it has `held`. Returns false
    /// if an older archive should take its place.
    fn record_examined_holder(
        &mut self,
        search: &HolderSearch<'_>,
        place: usize,
        candidate: Candidate,
        held: &[TenantHash],
    ) -> bool {
        match candidate {
            Candidate::Usable(part) => {
                let holdings = &search.stock.holdings;
                let entry = holdings.entry_of_archive(place);
                let run = holdings.timeline.run_that_made_archive(place);
                self.parts.extend(part);
                self.holder_of.extend(held.iter().map(|it| (*it, place)));
                self.sources.holders.push(UsedHolder {
                    file: entry.file.clone(),
                    seal: entry.seal.clone(),
                    started: entry.timestamp,
                    run: run.map(|at| holdings.runs[at].id.clone()),
                    tenants: self.tenant_names(held).into_iter().cloned().collect(),
                });
                true
            }
            Candidate::Locked => {
                self.sources.unconfirmed += held.len() as u64;
                self.record_examined_holder(search, place, Candidate::Usable(None), held)
            }
            Candidate::Unusable(why) => {
                self.record_unusable_holder(held, &why);
                true
            }
            Candidate::Damaged(why) => {
                self.record_unusable_holder(held, &why);
                false
            }
        }
    }

    /// Ends the search and returns its result, with a gap for each tenant that is not restored as it was last saved.
    /// The `unseen` archives matter only for tenants whose holders no record names.
    fn into_holders_and_gaps(
        mut self,
        stock: &DestinationContents,
        unseen: &[LostArchive],
    ) -> (TenantSources, Vec<TenantsSuppliedByArchive>) {
        let mut gaps: BTreeMap<GapCause, BTreeSet<&String>> = BTreeMap::new();
        for (tenant, name) in self.wanted {
            let holder = self.holder_of.get(tenant);
            let holder = holder.map(|at| stock.holdings.entry_of_archive(*at).file.as_str());
            let unseen = if self.unnamed.contains(tenant) {
                unseen
                    .iter()
                    .find(|it| it.may_have_newer_copy(tenant, holder))
            } else {
                None
            };
            let why = self.passed_over.get(tenant).map(ToString::to_string);
            let cause = match (holder, why.or(unseen.map(|it| it.why.clone()))) {
                (None, Some(why)) => GapCause::UnusableHolder(why),
                (Some(_), Some(why)) => GapCause::Outdated(why),
                _ if self.changed.contains(tenant) => GapCause::ChangedByRestore,
                (Some(_), None) => continue,
                (None, None) => GapCause::NoCopy,
            };
            gaps.entry(cause).or_default().insert(name);
        }
        let gaps = gaps.into_iter().map(|(cause, names)| Gap {
            cause,
            tenants: names.into_iter().cloned().collect(),
        });
        self.sources.gaps.extend(gaps);
        (self.sources, self.parts)
    }
}

/// True for an error that ends the search, because it says nothing about the archive, such as a lost connection.
fn is_fatal_search_error(error: &Error) -> bool {
    error.is_inconclusive() || error.kind() == Kind::Failed
}
