//! Finds what a sync has to do, from one listing of the ids and update times at each end. It changes no data.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use jiff::Timestamp;

use crate::archive::Assurance;
use crate::commands::copy::changes::Comparison;
use crate::commands::copy::sync::activation::{Activated, Window, windows};
use crate::commands::copy::sync::record::Appender;
use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::{TenantPair, Treatment};
use crate::commands::listing::key_merge::{KeyMerge, KeyStream, Next, Pair};
use crate::commands::listing::keys::Keys;
use crate::commands::listing::versions::{Version, VersionReader, Versions};
use crate::commands::live::assurance::ReplicaCheck;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan};
use crate::model::{Key, Tenant};
use crate::weaviate::CollectionSource;

/// What differs between a source and its standby.
pub(super) struct Scan {
    /// The objects that are new in the source, or have another version than the one that was copied.
    pub changed: Versions,
    /// The objects that only the standby has, in tenants that it keeps.
    pub deleted: Versions,
    /// The tenants of all these objects.
    pub tenants: BTreeSet<Tenant>,
    pub counts: Counts,
    /// The least that a read of the source has shown about its replicas.
    pub assurance: Option<Assurance>,
}

/// Numbers of objects.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    /// In the standby.
    all: u64,
    changed: u64,
    deleted: u64,
    /// In tenants that the source no longer has.
    pub in_deleted_tenants: u64,
}

impl Standby<'_> {
    /// Refuses a standby that another program has written to.
    pub async fn scan(&mut self) -> Result<Scan> {
        if self.folder.is_some() {
            let doing = format!(
                "compare the versions of `{}` with its source",
                self.request.name
            );
            self.session.reporter.event(&Event::Stage { doing: &doing });
        }
        self.check_ends()?;
        self.tidy_record().await?;
        let mut scan = Scan {
            changed: self.record.scratch()?,
            deleted: self.record.scratch()?,
            tenants: BTreeSet::new(),
            counts: Counts::default(),
            assurance: None,
        };
        let wakes_standby = |it: TenantPair| it.lists_standby && it.is_inactive_in_standby();
        let wakes = |tenant: &Tenant| {
            let pair = self.tenants.get(tenant);
            pair.is_some_and(|it| it.wakes_source() || wakes_standby(*it))
        };
        for window in windows(self.tenants.keys().cloned().collect(), wakes) {
            let source = self.tenants_in(&window, |_, it| it.wakes_source());
            let standby = self.tenants_in(&window, |_, it| wakes_standby(it));
            let mut activated = Activated::default();
            let outcome = async {
                self.activate(&source, &standby, &mut activated).await?;
                let scanned = self.scan_window(&window, &mut scan);
                self.session.stop.cuts_short(scanned).await
            };
            let outcome = outcome.await;
            outcome.and(self.deactivate(activated).await)?;
        }
        Ok(scan)
    }

    /// Lists the window again while a replica of the source is stale. An object that was noted too early does no harm,
    /// because the source is asked once more before it is written or deleted.
    async fn scan_window(&self, window: &Window, scan: &mut Scan) -> Result<()> {
        let followed = self.tenants_in(window, |_, it| it.treatment == Treatment::Follow);
        let source = self.comparison(&followed)?;
        let standby = self.comparison(&self.tenants_in(window, |_, it| it.lists_standby))?;
        let (waiting, name) = (source.policy.apart(), &self.request.collection);
        let mut check = ReplicaCheck::new(self.session, &waiting, self.source, name, followed);
        let before = scan.counts;
        loop {
            check.begin().await?;
            scan.counts = before;
            self.list(window, (&source, &standby), scan).await?;
            if let ControlFlow::Break(assurance) = check.end().await? {
                if matches!(scan.assurance, None | Some(Assurance::Proven)) {
                    scan.assurance = assurance;
                }
                return Ok(());
            }
        }
    }

    async fn list(
        &self,
        window: &Window,
        (source, standby): (&Comparison, &Comparison),
        scan: &mut Scan,
    ) -> Result<()> {
        let size = source.source.keys.keys_at_once();
        let (after, until) = (&window.after, &window.until);
        let recorded = self.record.standby.between(after.clone(), until.clone());
        let listed = Keys::of(&standby.policy, &standby.target.keys).at_once(size);
        let own = OwnObjects {
            standby: self,
            comparison: standby,
            keys: KeyMerge::new(recorded, listed),
            suspects: Vec::new(),
        };
        let listed = Keys::of(&source.policy, &source.source.keys).at_once(size);
        let mut keys = KeyMerge::new(listed, own);
        let mut copied = self.record.source.between(after.clone(), until.clone());
        let (mut changed, mut deleted) = (Appender::to(&scan.changed), Appender::to(&scan.deleted));
        let trusts_versions = !self.request.verify && !self.has_outdated_versions()?;
        let counts = &mut scan.counts;
        while let Some((key, pair)) = keys.next().await? {
            counts.all += u64::from(!matches!(pair, Pair::First(_)));
            let treatment = self.tenants.get(&key.tenant).map(|it| it.treatment);
            let (keys, count) = match pair {
                Pair::Both(times, ())
                    if trusts_versions
                        && copied.of(&key)? == Some(Version::Updated(times.updated)) =>
                {
                    continue;
                }
                Pair::Both(..) | Pair::First(_) => (&mut changed, &mut counts.changed),
                Pair::Second(()) if treatment == Some(Treatment::Follow) => {
                    (&mut deleted, &mut counts.deleted)
                }
                Pair::Second(()) => {
                    counts.in_deleted_tenants += u64::from(treatment == Some(Treatment::Delete));
                    continue;
                }
            };
            *count += 1;
            scan.tenants.insert(key.tenant.clone());
            keys.push(key, Version::Uncertain)?;
        }
        changed.finish()?;
        deleted.finish()
    }

    /// The tenants that the standby gets.
    pub fn new_tenants(&self) -> Vec<Tenant> {
        self.tenants_where(|it| it.treatment == Treatment::Follow && it.standby.is_none())
    }

    pub fn tenants_where(&self, holds: impl Fn(TenantPair) -> bool) -> Vec<Tenant> {
        let found = self.tenants.iter().filter(|(_, pair)| holds(**pair));
        found.map(|(tenant, _)| tenant.clone()).collect()
    }

    /// Refuses more deletions than `--max-deletes` allows: those of the scan, and `later` ones.
    pub fn check_deletions(&self, scan: &Scan, later: u64) -> Result<()> {
        let counts = scan.counts;
        let deleted = counts.deleted + counts.in_deleted_tenants + later;
        let Some(limit) = self
            .request
            .sync
            .filter(|it| !it.allows(deleted, counts.all))
        else {
            return Ok(());
        };
        let (source, name) = (&self.request.collection, &self.request.name);
        let tenants = self
            .tenants_where(|it| it.treatment == Treatment::Delete)
            .len() as u64;
        let cause = match tenants {
            _ if self.is_source_new => format!("; `{source}` was deleted and re-created"),
            0 => String::new(),
            _ => format!("; `{source}` has lost {}", counted(tenants, "tenant")),
        };
        let message = format!(
            "the sync would delete {} of {} in `{name}`, and --max-deletes allows {limit}{cause}",
            grouped(deleted),
            counted(counts.all, "object")
        );
        Err(Error::new(Kind::Declined, message)
            .with_kept("the standby still has them")
            .with_hint(format!("if the source has lost them by accident, copy them back; otherwise pass --max-deletes {deleted}")))
    }

    /// Adds to a plan what the sync would do.
    pub fn describe(&self, scan: &Scan, plan: &mut Plan) -> Result<()> {
        let synced = self.record.about.synced;
        if let Some(time) = synced.and_then(|time| Timestamp::from_second(time).ok()) {
            plan.field("last complete sync", time);
        }
        let counts = scan.counts;
        plan.number("objects to compare", counts.changed).number(
            "objects to delete",
            counts.deleted + counts.in_deleted_tenants,
        );
        let treated = |treatment| self.tenants_where(|it| it.treatment == treatment);
        for (what, tenants) in [
            ("tenants to create", self.new_tenants()),
            ("tenants to delete", treated(Treatment::Delete)),
            ("inactive tenants not counted", treated(Treatment::Skip)),
        ] {
            if !tenants.is_empty() {
                plan.number(what, tenants.len() as u64);
            }
        }
        let new = self.new_properties()?;
        if !new.is_empty() {
            plan.typed("properties to add", new.words(), new.names());
        }
        Ok(())
    }
}

/// The objects of a standby. Fails if the listing shows a change that no sync has made.
struct OwnObjects<'a> {
    standby: &'a Standby<'a>,
    comparison: &'a Comparison,
    /// The record and the listing.
    keys: KeyMerge<VersionReader<'a>, Keys<'a, CollectionSource>>,
    /// The objects on which both disagree. A stale replica or an interrupted sync may be the cause.
    suspects: Vec<Key>,
}

impl OwnObjects<'_> {
    async fn check_suspects(&mut self) -> Result<()> {
        let suspects = std::mem::take(&mut self.suspects);
        self.standby
            .read_own(self.comparison, &suspects)
            .await
            .map(drop)
    }

    /// True if the standby has the tenant of this object, and it is not listed.
    fn is_unlisted(&self, key: &Key) -> bool {
        let pair = self.standby.tenants.get(&key.tenant);
        pair.is_some_and(|it| it.standby.is_some() && !it.lists_standby)
    }
}

impl KeyStream for OwnObjects<'_> {
    type Value = ();
    type Error = Error;

    async fn next(&mut self) -> Next<(), Error> {
        while let Some((key, pair)) = self.keys.next().await? {
            if self.suspects.len() >= self.comparison.group() {
                self.check_suspects().await?;
            }
            match pair {
                Pair::Both(version, times) if version == Version::Updated(times.updated) => {}
                Pair::Both(..) | Pair::Second(_) => self.suspects.push(key.clone()),
                Pair::First(_) if self.is_unlisted(&key) => {}
                Pair::First(_) => {
                    let counts = self.standby.record.about.has(&key.tenant);
                    self.suspects.extend(counts.then_some(key));
                    continue;
                }
            }
            return Ok(Some((key, ())));
        }
        self.check_suspects().await.map(|()| None)
    }
}
