//! Checks that the archive holds every selected object that is older than the backup.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use crate::archive::Assurance;
use crate::commands::backup::facts::{AtEnd, BackupFacts, Compared};
use crate::commands::backup::job::Backup;
use crate::commands::backup::{LACKING, READ_AGAIN};
use crate::commands::listing::reconcile;
use crate::commands::listing::reconcile::{Census, Since};
use crate::commands::live::assurance::ReplicaCheck;
use crate::commands::live::handle::Fields;
use crate::commands::live::identity::replicas;
use crate::commands::live::identity::{Same, ask, ask_activating};
use crate::commands::live::lookup;
use crate::commands::live::source::list_aliases;
use crate::commands::live::tenants::activation::UNCOUNTED;
use crate::commands::session::notes::began;
use crate::commands::session::shares::SHARES;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::Job;
use crate::model::Tenant;
use crate::weaviate::definitions_match;

impl Backup<'_> {
    /// Counts again after everything is read, and returns the definition if it changed.
    pub(super) async fn look_again(&self, job: &Job, facts: &BackupFacts) -> Result<AtEnd> {
        let name = &self.request.collection;
        let found = lookup::find(self.session, &self.client, name).await?;
        replicas::keep(self.session, &self.client, &self.folder)?;
        self.check_identity().await?;
        let active: Vec<Tenant> = self.seen.active().cloned().collect();
        let counted = self.client.count_in(name, &active).await?;
        let uncounted = UNCOUNTED.of(&self.folder.state()?)?.unwrap_or(0);
        let is_still = uncounted == 0 && facts.created()?.counted == counted;
        self.judge_reading(is_still.then_some(counted), self.objects_read(job)?)
            .await?;
        let at_start = self.definition_at_start()?;
        let now = self.request.subset.narrow(found.definition)?;
        let is_changed = !definitions_match(&at_start, &now)?.is_empty();
        let (aliases, unlisted_aliases) = list_aliases(&self.client, name).await?;
        Ok(AtEnd {
            counted,
            uncounted,
            definition: is_changed.then_some(now),
            aliases,
            unlisted_aliases,
            interrupted: self.end_block().await?,
        })
    }

    /// All objects must come from the same collection.
    async fn check_identity(&self) -> Result<()> {
        let same = self.ask_identity().await?;
        self.guard.judge(same)
    }

    /// Checks whether it is still the collection that was read.
    pub(super) async fn ask_identity(&self) -> Result<Same> {
        let (name, policy) = (&self.request.collection, self.session.context().policy);
        let marks = self.guard.marks();
        match self.seen.to_activate.is_empty() {
            true => ask(&policy, &self.client, name, &marks).await,
            false => ask_activating(&policy, &self.client, name, &marks, &self.folder).await,
        }
    }

    pub(super) fn started_on_server(&self) -> Result<i64> {
        began(&self.state)
    }

    /// Compares the ids if the counts differ. A live object that is missing in the archive and older than the backup is
    /// a loss; all other differences are changes during the backup.
    pub(super) async fn compare_ids(&self, job: &Job, facts: &BackupFacts) -> Result<Compared> {
        let at_end = facts.at_end()?;
        let counts = [
            self.objects_read(job)?,
            facts.created()?.counted,
            at_end.counted,
        ];
        let is_complete = at_end.uncounted == 0 && counts.iter().all(|count| *count == counts[0]);
        let (name, record) = (&self.request.collection, self.assurance());
        let is_open = self.client.replication(name).is_some() && record.get()?.is_none();
        if self.request.schema_only || is_complete && !is_open {
            return Ok(Compared::default());
        }
        let has_changed = counts[1] != counts[2] || !self.selection.selects_objects();
        let why = if is_open {
            "because the counts do not prove that the replica was complete"
        } else if has_changed && self.request.block_writes.is_none() {
            "because the collection changed while it was read"
        } else {
            "to check that every selected object is in the archive"
        };
        let doing = &format!("compare ids of `{name}`, {why}");
        self.session.reporter.event(&Event::Stage { doing });
        // Over REST, to check what was read over gRPC independently. The counts show whether it is faster to request
        // single ids.
        let counts = match self.selection.ids.is_some() && self.seen.tenants.is_empty() {
            true => &self.seen.counts[..],
            false => &[],
        };
        let source = || self.source(self.seen.chosen.clone(), Fields::ListedKeys, counts);
        let rejects = reconcile::read_rejected(&self.folder, 0)?;
        let policy = self.session.context().policy;
        let started = self.started_on_server()?;
        let since = Since {
            started,
            is_filtered: !self.selection.filters.is_empty(),
        };
        let compare = async || {
            if self.lineage.is_version_2() {
                let index = self.index(job)?;
                return reconcile::compare_keys(&policy, &source(), index, &rejects, since).await;
            }
            let archive = self.unfinished_archive(facts)?.sealed()?;
            reconcile::compare(&policy, &source(), &archive, &rejects, since).await
        };
        if !is_open {
            let (census, listed) = compare().await?;
            self.ask_for_another_reading(census.lost)?;
            let mut unlisted = self.unlisted(at_end.counted, listed).await?;
            if unlisted > 0 {
                // An insertion behind the cursor and a deletion ahead of it look the same, but not twice.
                let (_, listed) = compare().await?;
                unlisted = self.unlisted(at_end.counted, listed).await?;
            }
            return Ok(Compared { census, unlisted });
        }
        let (waiting, active) = (policy.apart(), self.seen.active().cloned().collect());
        let mut check = ReplicaCheck::new(self.session, &waiting, &self.client, name, active);
        if facts.created()?.counted != at_end.counted || !self.client.counts_majority() {
            check.await_repairs().await?;
        }
        loop {
            check.begin().await?;
            let (census, _) = compare().await?;
            if let ControlFlow::Break(assurance) = check.end().await? {
                self.ask_for_another_reading(census.lost)?;
                // A rewritten object looks new, so an added one may be an old one that the replica lacked.
                let may_lack =
                    census.lost > 0 || census.added > 0 && !self.client.lists_each_node();
                record.set(assurance.map(|it| if may_lack { Assurance::Unproven } else { it }))?;
                return Ok(Compared {
                    census,
                    unlisted: 0,
                });
            }
        }
    }

    /// The number of objects that were read in active tenants, selected or not. What earlier runs did not select is not
    /// known, so a resumed job compares the ids.
    fn objects_read(&self, job: &Job) -> Result<u64> {
        if let Some(survey) = self.differences()? {
            return Ok(survey.listed);
        }
        let unselected = self.unselected.load(Ordering::Relaxed);
        Ok(job.tally.accepted + job.tally.rejected - self.activated_objects(job) + unselected)
    }

    /// The number of objects that the server counts but does not list. Not known for activated tenants, nor if only some
    /// objects are selected. Replicas have their own check.
    async fn unlisted(&self, counted: u64, listed: u64) -> Result<u64> {
        let is_checked = self.client.checks_replicas(&self.request.collection);
        if is_checked || !self.seen.to_activate.is_empty() || self.selection.selects_objects() {
            return Ok(0);
        }
        let active: Vec<Tenant> = self.seen.active().cloned().collect();
        let name = &self.request.collection;
        let count = self.client.count_in(name, &active).await?;
        Ok(match count == counted {
            true => count.saturating_sub(listed),
            // The collection is changing, so the counts cannot be compared.
            false => 0,
        })
    }

    /// Objects that were missing temporarily, for example because a node was down, are found when everything is read
    /// again. If objects are missing a second time, the archive records their number.
    pub(super) fn ask_for_another_reading(&self, lost: u64) -> Result<()> {
        // What was sent to a pipe cannot be taken back, and the tasks of a partitioned job have ended.
        let is_final = self.request.delivery.is_some() || SHARES.is_in(&self.state);
        if lost == 0 || is_final || READ_AGAIN.is_in(&self.state) {
            return Ok(());
        }
        self.folder
            .update_state(|state| LACKING.set(state, &lost))?;
        Err(Error::new(
            Kind::Exhausted,
            format!(
                "the server did not return {}",
                counted(lost, "existing object")
            ),
        )
        .with_kept("no archive was made")
        .with_hint("run the command again with --resume; it reads all objects again"))
    }

    /// The number of objects in activated tenants, which were counted while they were active.
    fn activated_objects(&self, job: &Job) -> u64 {
        let tallies = job.receipts.iter().flat_map(|receipt| &receipt.tenants);
        tallies
            .filter(|tally| self.seen.to_activate.contains(&tally.tenant))
            .map(|tally| tally.count)
            .sum()
    }

    /// The number of selected ids that were found in any tenant; `None` without ids or tenants.
    pub(super) async fn distinct_ids(&self, job: &Job, facts: &BackupFacts) -> Result<Option<u64>> {
        if self.request.subset.required_ids().is_none() || self.seen.tenants.is_empty() {
            return Ok(None);
        }
        let mut ids = if self.lineage.is_version_2() {
            let entries = self.index(job)?;
            entries.map(|it| Ok(it?.key.id)).collect::<Result<_>>()?
        } else {
            let archive = self.unfinished_archive(facts)?.sealed()?;
            reconcile::ids(&self.session.context().policy, &archive.source()).await?
        };
        let unreadable = reconcile::read_rejected(&self.folder, 0)?;
        ids.extend(unreadable.iter().map(|key| key.id));
        Ok(Some(ids.len() as u64))
    }

    /// Offloaded tenants, which cannot be in the archive.
    pub(super) fn offloaded(&self) -> Option<String> {
        let names = &self.seen.offloaded;
        (!self.request.schema_only && !names.is_empty()).then(|| {
            format!(
                "not in the archive: {}, which cannot be read: {}",
                counted(names.len() as u64, "offloaded tenant"),
                names.join(", ")
            )
        })
    }
}

/// Objects that the server counts and does not list, so that the archive may be incomplete.
pub(super) fn unlisted_objects(compared: &Compared) -> Option<String> {
    (compared.unlisted > 0).then(|| {
        format!(
            "not in the archive: {} that the server counts but does not list",
            counted(compared.unlisted, "object")
        )
    })
}

/// Why the aliases are not in the archive, if they are not.
pub(super) fn unlisted_aliases(facts: &BackupFacts) -> Option<String> {
    let why = facts.at_end().ok()?.unlisted_aliases.as_ref()?;
    Some(format!("the aliases are not in the archive: {why}"))
}

/// Sentences for the archive and the report. With a filter, objects may have changed so that they match, or no longer.
pub(super) fn notes(
    job: &Job,
    facts: &BackupFacts,
    census: Census,
    is_filtered: bool,
) -> Vec<String> {
    let (added, deleted) = match is_filtered {
        true => ("added or changed", "deleted or changed"),
        false => ("added", "deleted"),
    };
    let mut notes = Vec::new();
    if job.tally.rejected > 0 {
        notes.push(format!(
            "{} could not be read; see rejects.jsonl",
            counted(job.tally.rejected, "object")
        ));
    }
    if census.lost > 0 {
        notes.push(format!(
            "missing from the archive: {} that existed before the backup",
            counted(census.lost, "object")
        ));
    }
    if census.added > 0 {
        notes.push(format!(
            "not in the archive: {} {added} while the backup ran",
            counted(census.added, "object")
        ));
    }
    if census.removed > 0 {
        notes.push(format!(
            "still in the archive: {} {deleted} while the backup ran",
            counted(census.removed, "object")
        ));
    }
    notes.extend(unlisted_aliases(facts));
    notes.extend(
        facts
            .at_end()
            .ok()
            .and_then(|at_end| at_end.interrupted.clone()),
    );
    if facts
        .at_end()
        .is_ok_and(|at_end| at_end.definition.is_some())
    {
        notes.push(
            "the definition changed while the backup ran; the archive holds both versions"
                .to_owned(),
        );
    }
    notes
}
