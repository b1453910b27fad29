//! The commands that merge, from other archives, the tenants that a restored archive lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::{Archive, TenantState};
use crate::catalog::{Choice, Entry, TenantHash, TenantSearch, Tenants};
use crate::commands::inventory::stock::Stock;
use crate::commands::inventory::tenants::{left_out, shows_names, tenants};
use crate::commands::inventory::{SAME_SERVER, quoted, quoted_path};
use crate::error::{Kind, Result};
use crate::job::{Identity, JobKind};
use crate::model::matches_glob;

/// The number of tenants in one printed command. Linux limits the length of an argument.
const IN_ONE_COMMAND: usize = 1_000;

/// Tenants that restored archives lack, with the other archives that hold them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TenantMerge {
    /// The archive of each collection. Collections that refer to each other must get a tenant together.
    pub archives: BTreeMap<String, PathBuf>,
    pub tenants: Vec<String>,
    /// The restored archives that refer to these tenants. The server refuses such references until the tenants exist.
    referrers: BTreeSet<PathBuf>,
}

impl TenantMerge {
    /// The command between backticks. It overwrites nothing, and `flags` are added to it.
    pub fn command(&self, flags: &str) -> String {
        let archives = Vec::from_iter(
            self.archives
                .values()
                .chain(&self.referrers)
                .map(|it| quoted_path(it)),
        );
        format!(
            "`elysiactl col restore {} --tenant {} --merge --on-conflict skip --force-schema --verify{flags}`",
            archives.join(" "),
            quoted(&self.tenants.join(","))
        )
    }

    /// Takes out the tenants of this collection that a later, finished job has restored. That a tenant exists proves
    /// nothing: an application may have created it again.
    pub fn subtract(&mut self, collection: &str, job: &Identity) {
        if job.kind != JobKind::Restore
            || !job.with_data
            || job.targets().all(|it| it != collection)
        {
            return;
        }
        let file = self
            .archives
            .get(collection)
            .and_then(|it| it.file_name()?.to_str());
        if job.tenants.is_empty()
            && file.is_some_and(|it| job.source.split(", ").any(|path| path.ends_with(it)))
        {
            self.tenants.clear();
        }
        self.tenants
            .retain(|name| !job.tenants.iter().any(|it| matches_glob(it, name)));
    }

    /// All commands, for the server of the running restore.
    pub fn commands(all: &[TenantMerge]) -> String {
        Vec::from_iter(all.iter().map(|it| it.command(SAME_SERVER))).join(" and ")
    }
}

/// What some archives have left out.
#[derive(Default)]
pub(in crate::commands) struct TenantGaps {
    /// The tenants that each archive lacks; none if only its key would show them.
    pub lacking: BTreeMap<usize, Vec<String>>,
    /// For each tenant: the collections of which another archive holds it, each with that archive.
    elsewhere: BTreeMap<String, BTreeMap<String, PathBuf>>,
    /// For each collection: the restored archives that refer to it.
    referrers: BTreeMap<String, Vec<Referrer>>,
}

struct Referrer {
    collection: String,
    path: PathBuf,
    tenants: Arc<Tenants>,
}

/// Opens an archive for the names of its tenants. Whoever restores it learns why that is not possible.
fn open(stock: &Stock, entry: &Entry) -> Result<Option<Archive>> {
    match stock.open(entry) {
        Err(error) if matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => Err(error),
        opened => Ok(opened.ok().filter(shows_names)),
    }
}

impl TenantGaps {
    /// Adds what the archive at `place` lacks. If it lacks anything and is not `opened` yet, it is opened here.
    pub fn add(
        &mut self,
        stock: &Stock,
        choice: &Choice<'_>,
        place: usize,
        opened: Option<&Archive>,
    ) -> Result<()> {
        let (holdings, entry) = (choice.holdings, choice.holdings.entry(place));
        for target in holdings.archives[place].references() {
            self.referrers
                .entry(target.to_owned())
                .or_default()
                .push(Referrer {
                    collection: entry.collection.clone(),
                    path: stock.storage.path(&entry.file),
                    tenants: holdings.archives[place].tenants.clone(),
                });
        }
        if !entry.chosen_part().is_empty() {
            return Ok(());
        } else if !entry.lacks_tenants() {
            return self.add_newer(stock, choice, place);
        }
        let open = |at: usize| open(stock, holdings.entry(at));
        let lacking = self.lacking.entry(place).or_default();
        let archive = opened.map_or_else(|| open(place), |it| Ok(Some(it.clone())))?;
        let Some(archive) = archive.filter(shows_names) else {
            return Ok(());
        };
        let names = BTreeSet::from_iter(left_out(&archive));
        *lacking = names.iter().map(|it| (*it).to_owned()).collect();
        let names = BTreeMap::from_iter(names.into_iter().map(|it| (TenantHash::of(it), it)));
        let mut search = TenantSearch::after(&tenants(&archive));
        for at in choice.usable_before(place) {
            let (known, mut opened) = (&*holdings.archives[at].tenants, None);
            if search.passes(known) {
                continue;
            } else if known.held.is_none() {
                opened = open(at)?.as_ref().map(tenants);
            }
            let found = search.visit(opened.as_ref().unwrap_or(known));
            for name in found.iter().filter_map(|it| names.get(it)) {
                let path = stock.storage.path(&holdings.entry(at).file);
                let archives = self.elsewhere.entry((*name).to_owned()).or_default();
                archives.insert(entry.collection.clone(), path);
            }
        }
        Ok(())
    }

    /// Adds the tenants that were created since this archive, if it is chosen because the next one has left others out.
    fn add_newer(&mut self, stock: &Stock, choice: &Choice<'_>, place: usize) -> Result<()> {
        let taken = &choice.holdings.archives[place];
        let chosen = choice.collections.get(taken.entry.collection.as_str());
        let newer = chosen
            .filter(|it| it.newest == Some(place))
            .and_then(|it| it.last_usable);
        let newer = newer
            .filter(|at| *at != place)
            .map(|at| open(stock, choice.holdings.entry(at)));
        let Some(archive) = newer.transpose()?.flatten() else {
            return Ok(());
        };
        let later = tenants(&archive);
        for TenantState { name, .. } in archive.tenants() {
            let hash = TenantHash::of(name);
            if later.may_hold(&hash) && !taken.tenants.may_hold(&hash) {
                let archives = self.elsewhere.entry(name.clone()).or_default();
                archives.insert(taken.entry.collection.clone(), archive.path());
            }
        }
        Ok(())
    }

    /// The merges that bring back each tenant that `is_wanted`, which gets its collection and its name. A tenant is in one
    /// merge only, so their order does not matter.
    pub fn merges(&self, is_wanted: impl Fn(&str, &str) -> bool) -> Vec<TenantMerge> {
        let mut by_archives = BTreeMap::<_, Vec<String>>::new();
        for (tenant, mut archives) in self.elsewhere.clone() {
            archives.retain(|collection, _| is_wanted(collection, &tenant));
            let referrers = archives
                .keys()
                .filter_map(|it| self.referrers.get(it))
                .flatten()
                .filter(|it| {
                    !archives.contains_key(&it.collection)
                        && is_wanted(&it.collection, &tenant)
                        && it.tenants.may_hold(&TenantHash::of(&tenant))
                });
            let referrers = BTreeSet::from_iter(referrers.map(|it| it.path.clone()));
            by_archives
                .entry((archives, referrers))
                .or_default()
                .push(tenant);
        }
        let mut all = Vec::new();
        for ((archives, referrers), tenants) in by_archives.iter().filter(|it| !it.0.0.is_empty()) {
            all.extend(tenants.chunks(IN_ONE_COMMAND).map(|some| TenantMerge {
                archives: archives.clone(),
                referrers: referrers.clone(),
                tenants: some.to_vec(),
            }));
        }
        all
    }
}
