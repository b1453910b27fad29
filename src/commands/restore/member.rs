//! One collection of a restore: its archive and its target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::OnceCell;

use crate::archive::{Archive, ArchiveSource, Contents, Selection};
use crate::commands::compare::diff;
use crate::commands::compare::diff::{Change, Comparison, Difference, RestoredPart};
use crate::commands::compare::verify::stage;
use crate::commands::compare::verify::stage::Verification;
use crate::commands::listing::reconcile;
use crate::commands::listing::versions::Versions;
use crate::commands::live::identity::replicas;
use crate::commands::live::lookup;
use crate::commands::live::tenants::activation::TenantsToActivate;
use crate::commands::receiver::{
    ConflictSink, ContentHasher, ExistingObjects, OverwriteSink, PlainSinks, Target, Wording,
    refuse_conflict,
};
use crate::commands::restore::RestoreOptions;
use crate::commands::restore::facts::MemberFacts;
use crate::commands::restore::precheck::contents;
use crate::commands::restore::precheck::selection::{archived_tenants, is_offloaded};
use crate::commands::restore::precheck::tenants::{foreign_tenants, status_of};
use crate::commands::restore::precheck::{Precheck, SelectedPart};
use crate::commands::restore::references::ReferenceSource;
use crate::commands::restore::replace::OVERWRITE_UNTIL;
use crate::commands::session::Session;
use crate::error::Result;
use crate::format::Shape;
use crate::job;
use crate::job::{Job, Lane};
use crate::model::{Renames, Tenant};
use crate::sync::erased;
use crate::weaviate::{
    CollectionSink, ReferenceSink, Requirements, TenantState, TenantStatus, with_names,
};

/// One collection of a restore.
pub(super) struct Member<'a> {
    pub session: &'a Session,
    pub request: RestoreOptions,
    pub archive: Arc<Archive>,
    /// The server's version.
    pub version: (u32, u32),
    /// What the archive contains, once it was read.
    pub contents: OnceCell<contents::Contents>,
    /// The selection, as far as it is known without reading the archive.
    pub selection: Selection,
    /// Its number in the group.
    pub number: job::Member,
    /// The new names of all collections that are restored together.
    pub renames: Renames,
    /// True if an earlier run has worked on it.
    pub is_resumed: bool,
    pub target: Target<'a>,
}

impl Member<'_> {
    /// Checks the archive. Refuses objects that the collection would change or lose.
    pub async fn inspect(&self) -> Result<SelectedPart> {
        let precheck = Precheck {
            session: self.session,
            request: &self.request,
            archive: &self.archive,
            client: &self.target.client,
            name: &self.target.name,
            definition: &self.target.definition,
            contents: &self.contents,
        };
        precheck.inspect().await
    }

    /// The restored part of the archive. The journal does not hold its ids and filters.
    pub fn selection(&self, facts: &MemberFacts) -> Result<Selection> {
        Ok(Selection {
            ids: self.selection.ids.clone(),
            filters: self.selection.filters.clone(),
            ..facts.taken()?.selection.clone()
        })
    }

    pub fn is_without_objects(&self) -> bool {
        self.request.skip_data || self.archive.header().contents == Contents::SchemaOnly
    }

    /// True if references must be written after all objects.
    pub fn has_references(&self) -> Result<bool> {
        Ok(!self.is_without_objects() && !self.target.definition.references()?.is_empty())
    }

    /// True if a property refers to a collection.
    pub fn refers_to_any(&self) -> Result<bool> {
        Ok(!self.target.definition.references()?.is_empty())
    }

    /// The part of the archive that is restored.
    pub async fn source(&self, facts: &MemberFacts) -> Result<ArchiveSource> {
        let source = match self.is_without_objects() {
            true => self.archive.source().without_objects(),
            false => self.archive.source(),
        };
        self.target.confirm_grpc().await?;
        Ok(source.only(self.selection(facts)?))
    }

    /// The sink that writes the objects without their references, whatever the target already has.
    pub fn object_sink(&self, facts: &MemberFacts) -> Result<CollectionSink> {
        let references = self.target.definition.reference_names()?;
        let sink = self.target.sink(&facts.made()?.definition)?;
        Ok(sink.requiring(Requirements::default().without(references)))
    }

    /// The sink that replaces the references of objects.
    pub fn reference_sink(&self, facts: &MemberFacts) -> Result<ReferenceSink> {
        self.target
            .reference_sink(&facts.made()?.definition, &self.renames)
    }

    /// The keys that the first pass has stored. A power failure or another machine may lack some.
    pub fn stored_keys(&self) -> Result<Versions> {
        Versions::open(&self.target.folder.versions_path(self.number)?)
    }

    /// True if the first pass leaves existing objects to the second one, which writes them with their references.
    pub fn overwrites_later(&self) -> Result<bool> {
        Ok(self.target.rules.replaces() && self.has_references()?)
    }

    /// The sink of the first pass.
    pub fn sink(&self, job: &Job, facts: &MemberFacts) -> Result<ConflictSink> {
        let sink = self.object_sink(facts)?;
        let has_begun = |lane: &Lane| lane.seq > 0 || lane.intent.is_some();
        let mut lanes = job.lanes.iter().filter(|lane| lane.member == self.number);
        let sink = match lanes.any(has_begun) {
            true => sink,
            false => sink.beginning_with(facts.taken()?.expected),
        };
        let (existing, until) = (self.existing_objects(facts)?, self.overwrite_until()?);
        let sink = if self.overwrites_later()? {
            self.target.creating(sink, existing, until)?
        } else {
            self.target.resolving(sink, existing, until)?
        };
        Ok(sink.listing_in(self.stored_keys()?))
    }

    /// The sink for the existing objects that the first pass has left.
    pub fn overwrite_sink(&self, facts: &MemberFacts) -> Result<OverwriteSink> {
        let plain = PlainSinks {
            whole: self.target.sink(&facts.made()?.definition)?,
            objects: self.object_sink(facts)?,
            references: self.second_pass_sink(facts)?,
        };
        let (made, existing) = (&facts.made()?.definition, self.existing_objects(facts)?);
        self.target.overwriting(
            made,
            &self.renames,
            plain,
            existing,
            self.overwrite_until()?,
        )
    }

    fn overwrite_until(&self) -> Result<Option<i64>> {
        OVERWRITE_UNTIL
            .of_member(self.number)
            .of(&self.target.folder.state()?)
    }

    /// Compares archived objects with those of the target.
    pub fn existing_objects(&self, facts: &MemberFacts) -> Result<ExistingObjects> {
        self.compared_objects(facts, self.request.moves_vectors(&self.archive))
    }

    fn compared_objects(&self, facts: &MemberFacts, with_vectors: bool) -> Result<ExistingObjects> {
        let (target, made) = (&self.target, &facts.made()?.definition);
        let selection = &facts.taken()?.selection;
        // The objects in the archive refer to the old names.
        let archived = with_names(&target.definition, &self.renames.reversed())?;
        let left_out = selection.left_out_properties.iter().cloned();
        let shape = Shape::stored(&archived, self.renames.clone())?;
        let ours = ContentHasher {
            hidden_vectors: selection.left_out.clone(),
            ..ContentHasher::without(shape, left_out.collect())
        };
        ExistingObjects::of(target, made, ours, with_vectors)
    }

    /// Refuses if an existing object differs, before anything is written.
    pub async fn refuse_conflicts(&self, facts: &MemberFacts) -> Result<()> {
        let comparison = self.compare(facts, None);
        let found = self.session.stop.cuts_short(comparison).await?;
        let differs = |difference: &Difference| match difference {
            Difference::Object {
                key,
                change: Change::Different,
                ..
            } => Some(key.clone()),
            _ => None,
        };
        match found.shown.iter().find_map(differs) {
            None => Ok(()),
            Some(key) => Err(refuse_conflict(&self.target.name, Wording::RESTORE, &key)
                .with_kept("nothing was written")),
        }
    }

    /// The source of the second pass.
    pub fn reference_source(&self, job: &Job, facts: &MemberFacts) -> Result<ReferenceSource> {
        let source = self.archive.source().only(self.selection(facts)?);
        Ok(ReferenceSource::new(source, job, self.number))
    }

    /// The sink that adds references to the objects that the job has written without them.
    pub fn second_pass_sink(&self, facts: &MemberFacts) -> Result<ReferenceSink> {
        let (taken, target) = (facts.taken()?, &self.target);
        let sink = self.reference_sink(facts)?;
        let sink = match self.is_resumed {
            true => sink.after_an_earlier_run(),
            false => sink,
        };
        if self.request.retry.is_some() {
            return Ok(sink.keeping_others());
        }
        // Otherwise an object may differ from the archived one although nobody has written it.
        let is_stored_as_archived =
            self.archive.is_ours() && !self.request.force_schema && self.request.reshape.is_empty();
        if self.request.merge && is_stored_as_archived {
            return Ok(self.compared_objects(facts, false)?.watching(sink));
        }
        // An object that existed before or comes twice in the archive may already have references.
        let may_have_some = self.request.merge || taken.repeated > 0;
        Ok(match may_have_some || !target.may_append() {
            true => sink,
            false => sink.appending_to_new_objects(),
        })
    }

    /// Checks that it is still the same collection, and counts the objects of each tenant.
    pub async fn count(&self, facts: &mut MemberFacts) -> Result<()> {
        let target = &self.target;
        let early = async {
            // Tenants may have to be deactivated first.
            if target.definition.has_tenants()? {
                return Ok(None);
            }
            target.count_what_is_left().await.map(Some)
        };
        let ((), early) = target
            .client
            .ask_both(target.guard.check(), erased(early))
            .await?;
        replicas::keep(self.session, &target.client, &target.folder)?;
        let mut inactive = Vec::from_iter(target.inactive_tenants().await?);
        if self.is_without_objects() {
            inactive.clear();
        }
        let mut counts = BTreeMap::from_iter(match early {
            Some(counts) => counts,
            None => target.count_what_is_left().await?,
        });
        counts.extend(target.count_inactive(&inactive).await?);
        lookup::warn_of_slow_counts(self.session, &target.client);
        let restored = archived_tenants(&self.archive, &facts.taken()?.selection)?;
        let mut uncounted = facts.uncounted(&counts)?;
        uncounted.retain(|it| !self.request.replace || restored.contains(it));
        facts.count_others(&counts, restored)?;
        if !uncounted.is_empty() {
            // A deleted tenant is a loss; an inactive one may be complete.
            let tenants = target.client.tenants(&target.name).await?;
            let existing: BTreeSet<&str> = tenants.iter().map(|it| it.name.as_str()).collect();
            uncounted.retain(|tenant| existing.contains(tenant.as_str()));
        }
        facts.count(&counts, uncounted)
    }

    /// True if any run of the job has asked for the comparison.
    pub fn is_to_be_verified(&self) -> Result<bool> {
        let state = self.target.folder.state()?;
        Ok(stage::WANTED.is_in(&state) && !self.request.skip_data)
    }

    pub async fn verify(&self, facts: &MemberFacts) -> Result<Verification> {
        let comparison = self.compare(facts, Some(self.target.to_activate().await?));
        let made = stage::make(self.session, &self.target.folder, comparison).await;
        made.map_err(|error| error.within("the collection was not compared with the archive"))
    }

    async fn compare(
        &self,
        facts: &MemberFacts,
        to_activate: Option<TenantsToActivate>,
    ) -> Result<Comparison> {
        let mut rejected = reconcile::read_rejected(&self.target.folder, self.number)?;
        if self.target.absent()?.count > 0 {
            self.target.add_absent_to(&mut rejected).await?;
        }
        let mut selection = self.selection(facts)?;
        if !self.request.replace {
            let others = self
                .target
                .unwritten_references(&facts.made()?.definition)?;
            selection.left_out_properties.extend(others);
        }
        let part = RestoredPart {
            archive: Archive::clone(&self.archive),
            selection,
            definition: self.target.definition.clone(),
            client: &self.target.client,
            renames: self.renames.clone(),
            name: &self.target.name,
            rejected,
            merged: self.request.merge,
            keeps: self.request.keeps_existing(),
        };
        let compared = diff::verify_restore_activating(self.session, part, to_activate).await;
        compared.map_err(diff::of_target)
    }

    /// Sets tenant states and aliases after the data is written. With `is_needed_later`, the tenants stay
    /// active until a later run calls this again.
    pub async fn settle(&self, facts: &mut MemberFacts, is_needed_later: bool) -> Result<()> {
        let (target, mut tenants) = (&self.target, self.tenants(facts)?);
        let stays_active = target.keeps_active(&tenants, is_needed_later);
        if stays_active {
            tenants.clear();
        }
        if facts.is_released {
            target
                .settle_late(facts.made()?, tenants, stays_active)
                .await?;
            facts.is_kept_active = stays_active;
            return Ok(());
        }
        let aliases = match self.request.name {
            None if self.request.retry.is_none() => self.request.other_aliases(&self.archive),
            // The aliases belong to the collection with the old name.
            _ => Vec::new(),
        };
        let left = target
            .settle(facts.made()?, tenants, &aliases, self.version)
            .await?;
        facts.settle(left);
        facts.is_kept_active = stays_active;
        Ok(())
    }

    /// The tenants to create, with their final states.
    pub(super) fn tenants(&self, facts: &MemberFacts) -> Result<Vec<TenantState>> {
        if !self.target.definition.has_tenants()? || self.request.retry.is_some() {
            return Ok(Vec::new());
        }
        let selection = &facts.taken()?.selection;
        if !self.archive.is_ours() {
            return foreign_tenants(&self.archive, selection);
        }
        let skipped = self.archive.skipped_tenants();
        let mut tenants = Vec::new();
        for tenant in self
            .archive
            .tenants()
            .iter()
            .filter(|it| !skipped.contains(&it.name))
        {
            let is_chosen = selection
                .tenants
                .as_ref()
                .is_none_or(|chosen| chosen.contains(&Tenant::named(&tenant.name)));
            let mut status = status_of(&tenant.status)?;
            if is_chosen && !is_offloaded(status) {
                if self.target.inactive.has(&Tenant::named(&tenant.name)) {
                    status = TenantStatus::Cold;
                }
                tenants.push(TenantState {
                    name: tenant.name.clone(),
                    status,
                });
            }
        }
        Ok(tenants)
    }
}
