//! Predicts whether a restore will exit with 3 because references lack their targets.
//!
//! That can happen if it takes a tenant of the referred collection from a holder of another run than the tenant that
//! refers to it. Only the objects show whether a target is missing, so `status` reads these tenants from their archives.
//! If that needs a key that it lacks, or more than [`MOST_OBJECTS`], its note only states the condition.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use crate::archive::{Archive, Selection};
use crate::catalog::{ArchiveRef, CollectionChoice, LastCopy, TenantHash};
use crate::count::counted;
use crate::error::Result;
use crate::inventory::DestinationContents;
use crate::listing::archive_scan::ArchiveScan;
use crate::model::{Beacon, Key, ObjectId, Tenant, Times};
use crate::pipe::{Page, Vector, Visit};
use crate::printed::Flag;
use crate::session::Session;

/// The greatest number of archived objects that one `status` reads.
const MOST_OBJECTS: usize = 20_000;

/// The archives from which a restore takes one tenant of two collections, as indexes into the holdings.
struct Copies {
    referring: usize,
    referred: usize,
}

/// The tenants of which different runs have made the two copies.
type MismatchedTenants = BTreeMap<TenantHash, Copies>;

impl StatusContext<'_> {
    /// The notes about the tenants whose references a restore will be unable to write, or may be.
    pub async fn mismatched_copies_notes(&self, session: &Session) -> Vec<Finding> {
        let Some(overview) = self.overview else {
            return Vec::new();
        };
        let mut reader = CopyReader {
            session,
            stock: &overview.stock,
            objects_left: MOST_OBJECTS,
        };
        let mut notes = Vec::new();
        for chosen in self.collections_to_check_for_restore() {
            for target in self.referred_collections_with_holders(chosen) {
                let tenants = self.tenants_from_different_runs(chosen, &target);
                let Some(tenants) = tenants.filter(|it| !it.is_empty()) else {
                    continue;
                };
                let lacking = reader.tenants_lacking_targets(&tenants, &target).await;
                let is_certain = lacking.is_some();
                let tenants = lacking.unwrap_or_else(|| tenants.into_keys().collect());
                if !tenants.is_empty() {
                    let names = [chosen.collection, &target];
                    notes.push(self.missing_targets_note(names, &tenants, is_certain));
                }
            }
        }
        notes
    }

    /// The other collections that the `chosen` one refers to, and whose restore points have left tenants out.
    fn referred_collections_with_holders(&self, chosen: &CollectionChoice<'_>) -> Vec<String> {
        let name = chosen.collection;
        let schema = self.server.and_then(|it| it.schemas.get(name));
        let referred = schema.and_then(|it| it.referred_collections().ok());
        let archived = chosen.archive.map(|at| &self.choice.holdings.archives[at]);
        let mut targets = BTreeSet::from_iter(archived.into_iter().flat_map(|it| it.references()));
        // An encrypted archive hides its references, so those on the server count, too.
        targets.extend(referred.iter().flatten().map(|it| it.as_str()));
        targets.retain(|it| {
            chosen.is_included_in_restore() && *it != name && self.recovery.points.contains_key(*it)
        });
        targets.into_iter().map(str::to_owned).collect()
    }

    /// The note that references from the collection `name` lack their targets in these `tenants` of `target`, or may.
    fn missing_targets_note(
        &self,
        [name, target]: [&str; 2],
        tenants: &BTreeSet<TenantHash>,
        is_certain: bool,
    ) -> Finding {
        let live = self.server.and_then(|it| it.tenants.get(name));
        let live = live.into_iter().flat_map(BTreeMap::keys);
        let live = live.map(String::as_str);
        let names = Vec::from_iter(live.filter(|it| tenants.contains(&TenantHash::from_name(it))));
        let mut which = counted(tenants.len() as u64, "tenant");
        if !names.is_empty() {
            which += &format!(" ({})", join_first_few_names(&names));
        }
        let cause = if is_certain {
            ": some of its references lack their targets"
        } else {
            " if its references lack their targets"
        };
        let message = format!(
            "a restore of `{name}` will exit with 3{cause}, because different backups have last read \
             {which} in `{name}` and in `{target}`"
        );
        let backup = self
            .suggested_backup_command()
            .with([Flag::ActivateTenants]);
        let note = Finding::neutral_note("destination", message)
            .with_remedy(format!("to save both together, run `{backup}`"))
            .always_shown();
        note.with_collections(&[name, target])
    }

    /// The tenants with objects in the `chosen` collection that the restore point of the collection `target` takes from
    /// a holder of another run. `None` without both records. A missing holder has a finding of its own.
    fn tenants_from_different_runs(
        &self,
        chosen: &CollectionChoice<'_>,
        target: &str,
    ) -> Option<MismatchedTenants> {
        let stock = &self.overview?.stock;
        let holdings = self.choice.holdings;
        let place = chosen.archive?;
        let other = self.choice.collections.get(target)?.archive?;
        let summaries = [place, other]
            .into_iter()
            .flat_map(|at| &holdings.archives[at].summary);
        let named = summaries.flat_map(|it| it.named_archives());
        let places: BTreeMap<&ArchiveRef, usize> = named
            .filter_map(|it| Some((it, holdings.find_named(it)?)))
            .collect();
        let ours = stock.read_archive_tenants(place).ok()?;
        let theirs = stock.read_archive_tenants(other).ok()?;
        let ours = ours.record.as_ref()?;
        let theirs = theirs.record.as_ref()?;
        let filled = ours
            .tenants
            .iter()
            .filter(|(_, line)| line.objects != Some(0));
        let mismatched = filled.filter_map(|(tenant, line)| {
            let referring = match &line.copy {
                LastCopy::Own => place,
                LastCopy::In(holder) => *places.get(&**holder)?,
                LastCopy::None | LastCopy::Unknown => return None,
            };
            let referred = *places.get(&**theirs.tenants.get(tenant)?.holder()?)?;
            let runs = [referring, referred].map(|at| holdings.timeline.run_that_made_archive(at));
            let copies = Copies {
                referring,
                referred,
            };
            (runs[0].is_none() || runs[0] != runs[1]).then_some((*tenant, copies))
        });
        Some(mismatched.collect())
    }
}

/// Reads single tenants from the archives at a destination, up to a total number of objects.
struct CopyReader<'a> {
    session: &'a Session,
    stock: &'a DestinationContents,
    objects_left: usize,
}

impl CopyReader<'_> {
    /// Those of the `tenants` that refer to an object which their copy in the collection `target` lacks. `None` if the
    /// objects cannot all be read.
    async fn tenants_lacking_targets(
        &mut self,
        tenants: &MismatchedTenants,
        target: &str,
    ) -> Option<BTreeSet<TenantHash>> {
        let mut wanted = ReferredObjects {
            collection: target,
            properties: BTreeSet::new(),
            tenant: Tenant::NONE,
            keys: BTreeSet::new(),
            is_unclear: false,
        };
        for (place, own) in group_by_archive(tenants, |it| it.referring) {
            let archive = self.open_readable_archive(place)?;
            wanted.properties = archive.last_definition().reference_names().ok()?;
            self.read_tenants(&archive, &own, |page| page.objects.walk(&mut wanted))
                .await?;
        }
        for (place, own) in group_by_archive(tenants, |it| it.referred) {
            let archive = self.open_readable_archive(place)?;
            let strike_off = |page: &Page| {
                for key in &page.keys {
                    wanted.keys.remove(key);
                }
                Ok(())
            };
            self.read_tenants(&archive, &own, strike_off).await?;
        }
        let lacking = wanted.keys.iter();
        let lacking = lacking.map(|it| TenantHash::from_name(it.tenant.as_str()));
        (!wanted.is_unclear).then(|| lacking.collect())
    }

    /// Opens the archive at index `place`. `None` if it cannot be read, or if no more objects may be read.
    fn open_readable_archive(&self, place: usize) -> Option<Archive> {
        if self.objects_left == 0 {
            return None;
        }
        let entry = self.stock.holdings.entry_of_archive(place);
        let archive = self.stock.open_archive(entry).ok();
        archive.filter(Archive::is_readable)
    }

    /// Passes the objects of these `tenants` in the `archive` to `visit`. `None` if they cannot all be read.
    async fn read_tenants(
        &mut self,
        archive: &Archive,
        tenants: &BTreeSet<TenantHash>,
        mut visit: impl FnMut(&Page) -> Result<()>,
    ) -> Option<()> {
        let names = archive.tenants().iter().map(|it| it.name.as_str());
        let names = names.filter(|it| tenants.contains(&TenantHash::from_name(it)));
        let source = archive.source().only(Selection {
            tenants: Some(names.map(Tenant::named).collect()),
            without_vectors: true,
            ..Selection::default()
        });
        let policy = self.session.with_short_retries().context().policy;
        let mut scan = ArchiveScan::without_recording_progress(&policy, &source).ok()?;
        while let Some(page) = scan.next().await.ok()? {
            self.objects_left = self.objects_left.saturating_sub(page.objects_read());
            if self.objects_left == 0 || !page.unreadable.is_empty() {
                return None;
            }
            visit(&page).ok()?;
        }
        Some(())
    }
}

/// Groups the `tenants` by the archive that `pick` takes from their copies.
fn group_by_archive(
    tenants: &MismatchedTenants,
    pick: fn(&Copies) -> usize,
) -> BTreeMap<usize, BTreeSet<TenantHash>> {
    let mut groups: BTreeMap<usize, BTreeSet<TenantHash>> = BTreeMap::new();
    for (tenant, copies) in tenants {
        groups.entry(pick(copies)).or_default().insert(*tenant);
    }
    groups
}

/// Collects the keys of the objects in one `collection` that the visited objects refer to.
struct ReferredObjects<'a> {
    collection: &'a str,
    /// The properties of the visited objects that hold references.
    properties: BTreeSet<String>,
    /// The tenant of the object that is being visited.
    tenant: Tenant,
    keys: BTreeSet<Key>,
    /// True if a reference does not name its collection and its object.
    is_unclear: bool,
}

#[derive(Deserialize)]
struct Reference {
    beacon: String,
}

impl Visit for ReferredObjects<'_> {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.tenant = key.tenant.clone();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        if !self.needs_property(name) {
            return Ok(());
        }
        let references = serde_json::from_str::<Option<Vec<Reference>>>(json);
        self.is_unclear |= references.is_err();
        for reference in references.into_iter().flatten().flatten() {
            let beacon = Beacon::parse(&reference.beacon);
            match beacon.and_then(|it| it.collection.zip(ObjectId::parse(it.id).ok())) {
                Some((collection, id)) if collection == self.collection => {
                    self.keys.insert(Key::of(id).in_tenant(&self.tenant));
                }
                Some(_) => {}
                None => self.is_unclear = true,
            }
        }
        Ok(())
    }

    fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }

    fn needs_property(&self, name: &str) -> bool {
        self.properties.contains(name)
    }
}
