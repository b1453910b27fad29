//! The stages of a copy, and the source and sink of each pass.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::copy::CopyRequest;
use crate::commands::copy::changes::{Changes, Comparison};
use crate::commands::copy::facts::{CopyFacts, Created, Settled, Stage};
use crate::commands::copy::request::{ALIAS, CATCH_UP, block_writes};
use crate::commands::copy::source::WrittenObjects;
use crate::commands::diff::{CopiedPart, End, verify_copy};
use crate::commands::identity::{Guard, replicas};
use crate::commands::session::Session;
use crate::commands::source::{Seen, list_aliases};
use crate::commands::target::{ContentHasher, ExistingObjects, Target, refuse_conflicts};
use crate::commands::tenants::activation::{ActivatingSource, TenantsToActivate, UNCOUNTED};
use crate::commands::verify::stage;
use crate::commands::verify::stage::Verification;
use crate::commands::{obligations, reconcile};
use crate::engine::{Ends, Verb};
use crate::error::{Error, Result};
use crate::event::Event;
use crate::format::Shape;
use crate::job::{ConflictPolicy, Job, Lane, Pass, Summary};
use crate::model::{Definition, Renames, Tenant};
use crate::pipe::Selection;
use crate::weaviate::{
    Client, Collection, CollectionSink, CollectionSource, ReadPlan, ReferenceSink, Requirements,
    TenantState, version_numbers,
};

/// The maximum number of rejected objects that are looked up in the source.
const MAX_LOOKED_UP: usize = 1_000;

/// A running copy.
pub(super) struct Copy<'a> {
    pub session: &'a Session,
    pub request: CopyRequest,
    pub source: Arc<Client>,
    pub source_definition: Definition,
    pub source_guard: Arc<Guard>,
    /// The source before the copy.
    pub seen: Seen,
    pub selection: Selection,
    pub renames: Renames,
    /// The version of the target's server.
    pub version: String,
    /// True if an earlier run has worked on it.
    pub is_resumed: bool,
    /// The start of the job by the source's clock, in Unix milliseconds.
    pub began: i64,
    pub target: Target<'a>,
}

impl Copy<'_> {
    /// The tenants to create, with their final states.
    fn tenants(&self) -> Vec<TenantState> {
        let is_chosen = |state: &&TenantState| {
            let tenant = Tenant::named(&state.name);
            self.seen.chosen.binary_search(&tenant).is_ok()
        };
        let chosen = self.seen.tenants.iter().filter(is_chosen);
        chosen.cloned().collect()
    }

    /// The tenants that are copied and still exist.
    fn copied(&self, facts: &CopyFacts) -> Result<Vec<Tenant>> {
        let (tenants, followed) = (&facts.created()?.tenants, facts.followed_tenants());
        let is_copied = |tenant: &&Tenant| {
            let mut copied = tenants.iter();
            let was_copied = copied.any(|state| state.name == tenant.as_str());
            **tenant == Tenant::NONE || followed.has(tenant.as_str(), was_copied)
        };
        let new = followed.created.iter().map(|name| Tenant::named(name));
        let copied = self.seen.chosen.iter().filter(is_copied).cloned();
        let copied: BTreeSet<Tenant> = copied.chain(new).collect();
        Ok(copied.into_iter().collect())
    }

    fn source(&self, tenants: &[Tenant], plan: ReadPlan) -> ActivatingSource {
        let (client, name) = (self.source.clone(), self.request.collection.clone());
        let source = CollectionSource::new(client.clone(), name.clone(), tenants.to_vec(), plan)
            .counted(self.seen.counts.iter().cloned())
            .only(self.selection.clone());
        let folder = self.target.folder.clone();
        ActivatingSource::new(
            source,
            client,
            folder,
            name,
            tenants,
            &self.seen.to_activate,
        )
        .guarded(Some(self.source_guard.clone()))
    }

    /// True if references are copied.
    pub(super) fn has_references(&self) -> Result<bool> {
        Ok(!self.target.definition.references()?.is_empty())
    }

    /// The sink that writes objects without their references, whatever the target already has.
    pub(super) fn object_sink(&self, facts: &CopyFacts) -> Result<CollectionSink> {
        let target = &self.target;
        let made = facts.created()?.made.definition.clone();
        let requirements = Requirements::of_live_source(&made, !self.request.revectorize)?;
        let references = self.source_definition.reference_names()?;
        let sink = CollectionSink::new(target.client.clone(), made, target.guard.clone())?;
        Ok(sink.requiring(requirements.without(references)))
    }

    async fn object_ends(&self, job: &Job, facts: &CopyFacts) -> Result<Ends> {
        let target = &self.target;
        if self.request.merge
            && let Collection::Found(found) = target.client.collection(&target.name).await?
        {
            // An earlier run may already have restored the flags.
            target.pin_automation(&found).await?;
        }
        target.confirm_grpc().await?;
        let source = self.source(&self.copied(facts)?, self.seen.plan);
        source.count_read(&job.receipts_in_order());
        let sink = self.object_sink(facts)?;
        let sink = match self.seen.to_activate.is_empty() {
            true => sink,
            false => sink.counting_tenants(),
        };
        let expected = Some(self.seen.count).filter(|_| self.seen.to_activate.is_empty());
        let has_begun = |lane: &Lane| lane.seq > 0 || lane.intent.is_some();
        let sink = match job.lanes.iter().any(has_begun) {
            true => sink,
            false => sink.beginning_with(expected.unwrap_or(u64::MAX)),
        };
        let sink = target.resolving(sink, self.existing_objects(facts)?);
        Ok(Ends::new(source, sink).expecting(expected))
    }

    fn existing_objects(&self, facts: &CopyFacts) -> Result<ExistingObjects> {
        let shape = Shape::renamed(&self.source_definition, self.renames.clone())?;
        let ours = ContentHasher::without(shape, self.source_definition.reference_names()?);
        let made = &facts.created()?.made.definition;
        ExistingObjects::of(&self.target, made, ours, !self.request.skip_vectors)
    }

    /// The sink that replaces the references of objects.
    pub(super) fn reference_sink(&self, facts: &CopyFacts) -> Result<ReferenceSink> {
        let target = &self.target;
        ReferenceSink::new(
            target.client.clone(),
            &facts.created()?.made.definition,
            self.renames.clone(),
            target.guard.clone(),
        )
    }

    fn reference_ends(&self, facts: &CopyFacts) -> Result<Ends> {
        let doing = "write the references";
        self.session.reporter.event(&Event::Stage { doing });
        let target = &self.target;
        let rejected = reconcile::read_rejected(&target.folder, 0)?;
        let (plan, existing) = match self.request.keeps_existing() {
            true => (self.seen.plan, Some(self.existing_objects(facts)?)),
            false => (ReadPlan::PropertiesOverRest, None),
        };
        let source = WrittenObjects {
            source: self.source(&self.copied(facts)?, plan).without_counts(),
            rejected,
            existing,
        };
        let sink = self.reference_sink(facts)?;
        let sink = match self.is_resumed {
            true => sink.after_an_earlier_run(),
            false => sink,
        };
        // An object that existed before may already have references.
        let sink = match self.request.merge {
            true => sink,
            false => sink.appending_to_new_objects(),
        };
        Ok(Ends::new(source, sink))
    }

    /// A comparison of both ends in these tenants, which must be active.
    pub(super) fn comparison(&self, facts: &CopyFacts, tenants: &[Tenant]) -> Result<Comparison> {
        let made = &facts.created()?.made.definition;
        let comparison = Comparison::new(
            self.session,
            &self.request,
            (&self.source, &self.source_definition),
            (&self.target.client, made),
            (tenants, self.renames.clone()),
        )?;
        Ok(Comparison {
            source: comparison.source.among(self.seen.count),
            began: self.began,
            rejected: reconcile::read_rejected(&self.target.folder, 0)?,
            ..comparison
        })
    }

    /// With `--on-conflict fail`: refuses if an existing object differs, before anything is written.
    async fn refuse_conflicts(&self, facts: &CopyFacts) -> Result<()> {
        let copied = self.copied(facts)?.into_iter();
        let active = copied.filter(|tenant| !self.seen.to_activate.contains(tenant));
        let comparison = Comparison {
            // Every object is compared, whatever its time.
            began: 0,
            ..self.comparison(facts, &active.collect::<Vec<Tenant>>())?
        };
        let differing = comparison.count().await?.changed;
        match differing {
            0 => Ok(()),
            count => {
                let (name, words) = (&self.target.name, self.target.rules.words);
                Err(refuse_conflicts(name, words, count).with_kept("nothing was written"))
            }
        }
    }

    pub(super) async fn compare(&self, facts: &CopyFacts) -> Result<Changes> {
        self.session.reporter.event(&Event::Stage {
            doing: "compare the ids of source and target",
        });
        self.source_guard.check().await?;
        self.target.guard.check().await?;
        replicas::keep(self.session, &self.source, &self.target.folder)?;
        replicas::keep(self.session, &self.target.client, &self.target.folder)?;
        let followed = facts.followed_tenants();
        let tenants = self.source_tenants(facts, &followed).await?;
        let mut changes = self.comparison(facts, &tenants.active)?.count().await?;
        self.target.count_what_is_left().await?;
        if self.request.merge && !CATCH_UP.is_in(&self.target.folder.state()?) {
            // The target may hold other objects. With --catch-up it is meant to equal the source.
            changes.removed = 0;
        }
        if self.request.keeps_existing() {
            // Some of them were kept on request; the receipts count those.
            changes.changed = 0;
        }
        changes.uncounted = UNCOUNTED.of(&self.target.folder.state()?)?.unwrap_or(0);
        tenants.count_in(&mut changes);
        changes.gone = self.gone().await?;
        Ok(changes)
    }

    /// The number of rejected objects that were deleted from the source. If there are many, they are not looked up.
    pub(super) async fn gone(&self) -> Result<u64> {
        let rejected = reconcile::read_rejected(&self.target.folder, 0)?;
        let mut gone = 0;
        for key in rejected.iter().take(MAX_LOOKED_UP) {
            let there = self.source.has_object(&self.request.collection, key);
            gone += u64::from(!there.await?);
        }
        Ok(gone)
    }

    /// True if any run of the job has asked for the comparison.
    pub fn is_to_be_verified(&self) -> Result<bool> {
        Ok(stage::WANTED.is_in(&self.target.folder.state()?))
    }

    async fn verify(&self, facts: &CopyFacts) -> Result<Verification> {
        let end = |connection, name: &crate::model::CollectionName| End::Collection {
            connection: Box::new(Clone::clone(connection)),
            name: name.clone(),
        };
        let tenants = match self.source_definition.has_tenants()? {
            true => Some(self.copied(facts)?.into_iter().collect()),
            false => None,
        };
        let skipped = match self.request.skip_references {
            true => self.source_definition.references()?,
            false => Vec::new(),
        };
        let part = CopiedPart {
            source: end(&self.request.source, &self.request.collection),
            target: end(&self.request.target, &self.request.name),
            selection: Selection {
                tenants,
                without_vectors: self.request.skip_vectors,
                left_out_properties: skipped.into_iter().map(|it| it.name).collect(),
                ..self.selection.clone()
            },
            renames: self.renames.clone(),
            rejected: reconcile::read_rejected(&self.target.folder, 0)?,
            merged: self.request.merge,
            keeps: self.request.keeps_existing(),
            began: self.began,
            cut_over: facts
                .cut_over_done()
                .map(|done| (done.target_time, done.source_time)),
            to_activate: TenantsToActivate {
                tenants: self.seen.to_activate.clone(),
                folder: self.target.folder.clone(),
            },
        };
        let comparison = verify_copy(self.session, part);
        let made = stage::make(self.session, &self.target.folder, comparison).await;
        made.map_err(|error| error.within("source and target were not compared"))
    }

    async fn settle(&self, facts: &CopyFacts) -> Result<Settled> {
        let (aliases, unlisted) = match self.request.name == self.request.collection {
            true => list_aliases(&self.source, &self.request.collection).await?,
            // The aliases belong to the collection with the old name.
            false => (Vec::new(), None),
        };
        let mut tenants = facts.created()?.tenants.clone();
        let followed = facts.followed_tenants();
        tenants.retain(|tenant| followed.has(&tenant.name, true));
        let version = version_numbers(&self.version).unwrap_or_default();
        Ok(Settled {
            aliases: self.target.settle(tenants, &aliases, version).await?,
            unlisted,
        })
    }

    /// Deactivates tenants of the source and allows writes again, whether the job succeeded or not. What fails now stays
    /// recorded for the next run or for `jobs cancel`.
    pub async fn put_tenants_back(&self, outcome: &Result<Summary>) -> Result<()> {
        let ends = (&*self.target.folder, &*self.source);
        obligations::settle_after(outcome, self.session, ends, &self.source_guard).await
    }

    /// Removes the created collection if it is still empty, after a refusal.
    pub async fn take_back(&self, refused: &Error) -> Result<()> {
        self.target.take_back(refused).await?;
        self.target.disclaim().await
    }
}

impl Verb for Copy<'_> {
    type Stage = Stage;
    type Facts = CopyFacts;

    fn before(&self, _: &CopyFacts) -> Result<Vec<Stage>> {
        let fails = self.request.merge && self.request.on_conflict == ConflictPolicy::Fail;
        Ok(match fails {
            true => vec![Stage::Create, Stage::CheckConflicts, Stage::CreateTenants],
            false => vec![Stage::Create, Stage::CreateTenants],
        })
    }

    fn after(&self, facts: &CopyFacts) -> Result<Vec<Stage>> {
        let state = self.target.folder.state()?;
        // Once the alias was switched, applications write to the target, and nothing may be copied any more.
        let is_blocking = block_writes(&state)?.is_some()
            && (facts.is_switched().is_none() || facts.cut_over_done().is_some());
        let stages = [
            (Stage::CatchUp, CATCH_UP.is_in(&state) && !is_blocking),
            (Stage::CutOver, is_blocking),
            (Stage::Compare, !is_blocking),
            (Stage::Verify, self.is_to_be_verified()?),
            (Stage::Settle, true),
            (Stage::SwitchAlias, ALIAS.is_in(&state) && !is_blocking),
            (Stage::Release, true),
        ];
        let wanted = stages.into_iter().filter(|(_, is_wanted)| *is_wanted);
        Ok(wanted.map(|(stage, _)| stage).collect())
    }

    fn passes(&self) -> Vec<Pass> {
        // An unreadable definition was refused earlier.
        match self.has_references().unwrap_or(true) {
            true => vec![Pass::Objects, Pass::References],
            false => vec![Pass::Objects],
        }
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: CopyFacts) -> Result<CopyFacts> {
        match stage {
            Stage::Create => {
                self.target.make_without_references().await?;
                let made = self.target.make().await?;
                let tenants = self.tenants();
                let all = self.seen.tenants.iter();
                let known = all.map(|tenant| tenant.name.clone()).collect();
                facts.create(Created {
                    made,
                    tenants,
                    known,
                });
            }
            Stage::CreateTenants => {
                let tenants = facts.created()?.tenants.clone();
                self.target.make_tenants(tenants).await?;
            }
            Stage::CheckConflicts => self.refuse_conflicts(&facts).await?,
            Stage::CatchUp => facts.catch_up(self.catch_up(&facts).await?),
            Stage::CutOver => facts.cut_over(self.cut_over(job, &facts).await?),
            Stage::SwitchAlias => facts.switch(self.switch_alias(job, &facts).await?),
            Stage::Compare => facts.compare(self.compare(&facts).await?),
            Stage::Verify => facts.verify(self.verify(&facts).await?),
            Stage::Settle => facts.settle(self.settle(&facts).await?),
            Stage::Release => {
                self.target.remember_what_is_left().await?;
                self.target.release()?;
            }
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &CopyFacts) -> Result<Ends> {
        match pass {
            Pass::Objects => self.object_ends(job, facts).await,
            Pass::References => self.reference_ends(facts),
        }
    }

    fn summary(&self, job: &Job, facts: &CopyFacts) -> Result<Summary> {
        self.judge(job, facts)
    }
}
