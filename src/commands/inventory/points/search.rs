//! Finds a usable holder for each tenant that an archive has left out, or the reason why there is none.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Gap, GapCause, TenantSources, UsedHolder};
use crate::archive::{Archive, HeldTenants};
use crate::catalog::{CatalogArchive, Condition, TenantHash, TenantSearch};
use crate::commands::inventory::record;
use crate::commands::inventory::stock::Stock;
use crate::commands::inventory::tenants::{shows_names, tenants};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::model::{Definition, Tenant};

/// How much of a holder is read before it counts as usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum HolderCheck {
    /// Its table of contents, and at an object store one byte, which shows cold storage.
    Outline,
    /// Every stored byte of its tenants.
    Contents,
}

/// The search for the holders of one archive.
pub(in crate::commands) struct HolderSearch<'a> {
    pub session: &'a Session,
    pub stock: &'a Stock,
    /// The archive that has left the tenants out. Without its key, only what the archives show in the clear is judged.
    pub newest: &'a Archive,
    pub check: HolderCheck,
    /// Says why the objects of the first schema do not fit the second.
    pub misfit: fn(&Definition, &Definition) -> Result<Option<String>>,
}

/// What an earlier archive is worth for the tenants that it has read. The texts name the archive.
enum Candidate {
    /// Without the key, there is nothing to read from it.
    Usable(Option<HeldTenants>),
    /// Its copy is lost, so the next older one is the best that is left.
    Damaged(String),
    /// Its copy may be intact, so an older one must not take its place.
    Unusable(String),
}

impl HolderSearch<'_> {
    /// Searches for the `wanted` tenants. Each has its name, or its hash where the archive hides the names. Also returns what a
    /// restore reads of each holder.
    pub fn run(
        &self,
        wanted: &BTreeMap<TenantHash, String>,
    ) -> Result<(TenantSources, Vec<HeldTenants>)> {
        let holdings = &self.stock.holdings;
        let names = |all: &[TenantHash]| BTreeSet::from_iter(all.iter().map(|it| &wanted[it]));
        let place = self.stock.place_of(self.newest);
        let earlier = place.map(|at| holdings.earlier_archives_that_may_hold_tenants(at));
        let mut search = TenantSearch::default();
        search.add_wanted_tenants(wanted.keys().copied());
        let mut sources = TenantSources {
            seal: self.newest.hash().to_owned(),
            ..TenantSources::default()
        };
        let mut parts = Vec::new();
        let mut holder_of = BTreeMap::new();
        // For each tenant, the newest archive that has or may have it and is not used.
        let mut passed_over: BTreeMap<TenantHash, String> = BTreeMap::new();
        for holding in earlier.iter().flatten().map(|at| &holdings.archives[*at]) {
            if search.can_skip_archive(&holding.tenants) {
                continue;
            }
            self.session.stop.check()?;
            let opened = self.open(holding)?;
            let seen = opened.as_ref().ok().and_then(Option::as_ref).map(tenants);
            let shown = seen.as_ref().unwrap_or(&holding.tenants);
            let held = search
                .look_for_wanted_tenants_in_archive(shown, &holding.restored)
                .held;
            if held.is_empty() {
                continue;
            }
            let tenants = names(&held);
            let why = match self.examine(holding, opened, &tenants)? {
                Candidate::Usable(part) => {
                    search.stop_searching_for(&held);
                    parts.extend(part);
                    holder_of.extend(held.iter().map(|it| (*it, &holding.entry)));
                    sources.holders.push(UsedHolder {
                        file: holding.entry.file.clone(),
                        seal: holding.entry.seal.clone(),
                        started: holding.entry.timestamp,
                        tenants: tenants.into_iter().cloned().collect(),
                    });
                    continue;
                }
                Candidate::Unusable(why) => {
                    search.stop_searching_for(&held);
                    why
                }
                Candidate::Damaged(why) => why,
            };
            for tenant in held {
                passed_over.entry(tenant).or_insert_with(|| why.clone());
            }
        }
        let unseen = place.map(|at| self.stock.unseen_before(at)).transpose()?;
        let mut gaps: BTreeMap<GapCause, BTreeSet<&String>> = BTreeMap::new();
        for (tenant, name) in wanted {
            let holder = holder_of.get(tenant).copied();
            let mut unseen = unseen.iter().flatten();
            let unseen = unseen.find(|it| it.may_have_newer(tenant, holder));
            let why = passed_over
                .remove(tenant)
                .or(unseen.map(|it| it.why.clone()));
            let cause = match (holder, why) {
                (Some(_), None) => continue,
                (Some(_), Some(why)) => GapCause::Outdated(why),
                (None, Some(why)) => GapCause::UnusableHolder(why),
                (None, None) => GapCause::NoCopy,
            };
            gaps.entry(cause).or_default().insert(name);
        }
        sources
            .gaps
            .extend(gaps.into_iter().map(|(cause, names)| Gap {
                cause,
                tenants: names.into_iter().cloned().collect(),
            }));
        Ok((sources, parts))
    }

    /// Opens an earlier archive, unless the keys are missing altogether. The inner error concerns only that archive.
    fn open(&self, holding: &CatalogArchive) -> Result<Result<Option<Archive>>> {
        if !shows_names(self.newest) {
            return Ok(Ok(None));
        }
        // This storage keeps what a restore has downloaded.
        let storage = self.newest.place().0.clone();
        match Archive::open_in(storage, &holding.entry.file) {
            Err(error) if stops_search(&error) => Err(error),
            opened => Ok(opened.map(Some)),
        }
    }

    fn examine(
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
            _ if stops_search(&error) => Err(error),
            Kind::Difference | Kind::NotFound => {
                Ok(Candidate::Damaged(format!("`{file}` is damaged")))
            }
            _ => Ok(Candidate::Unusable(format!(
                "`{file}` cannot be read ({error})"
            ))),
        };
        let archive = match opened {
            Ok(archive) => archive,
            Err(error) => return failed(error),
        };
        if self.check == HolderCheck::Outline
            && let Some((_, error)) = (self.stock.listing)
                .in_cold_storage(&*self.stock.storage, &[file])
                .pop()
        {
            return failed(error);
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
        let tenants = tenants.iter().map(|it| Tenant::named(it));
        let mut part = HeldTenants::of(&archive, tenants.collect());
        if self.check == HolderCheck::Contents
            && let Err(error) = part.check(&archive, || self.session.stop.check())
        {
            if error.kind() == Kind::Difference {
                self.mark_damaged(&archive);
            }
            return failed(error);
        }
        Ok(Candidate::Usable(Some(part)))
    }

    /// Tells `status` and retention, so that the older copies stay.
    fn mark_damaged(&self, archive: &Archive) {
        if !self.session.is_dry_run
            && let Err(failed) = record::verified(archive, false)
        {
            let path = archive.path();
            let warning = format!("cannot mark `{}` as damaged: {failed}", path.display());
            self.session.warn(&warning);
        }
    }
}

/// True for an error that says nothing about the archive.
fn stops_search(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::Exhausted | Kind::Interrupted | Kind::Failed
    )
}
