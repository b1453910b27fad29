//! The sinks that write the objects of a source into a target.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::commands::listing::versions::Versions;
use crate::commands::receiver::Target;
use crate::commands::receiver::conflicts::ConflictSink;
use crate::commands::receiver::conflicts::decision::{Resolver, Scope};
use crate::commands::receiver::conflicts::lookup::ExistingObjects;
use crate::commands::receiver::contents::ContentHasher;
use crate::error::Result;
use crate::job::Job;
use crate::model::Definition;
use crate::weaviate::{CollectionSink, ReferenceSink, Requirements};

/// A target, and what its sinks must know about the source.
pub(in crate::commands) struct Sinks<'a> {
    pub target: &'a Target<'a>,
    /// The definition of the target as the server has it.
    pub made: &'a Definition,
    /// The properties of the source that hold references.
    pub references: BTreeSet<String>,
    /// What an object needs in order to be sent. An archive was checked in advance, but a live source may change.
    pub requirements: Requirements,
    /// Hashes the objects of the source.
    pub hasher: ContentHasher,
    /// False if the server may store an object with other contents than it had in the source.
    pub is_stored_as_read: bool,
    /// True if an id may come twice.
    pub has_repeated_ids: bool,
    /// Objects that were updated later are kept; Unix milliseconds by the server's clock.
    pub updated_until: Option<i64>,
    /// A file with versions of existing objects that equal those of the source.
    pub known_equal: Option<PathBuf>,
}

impl Sinks<'_> {
    pub(super) fn without(&self, properties: BTreeSet<String>) -> Result<CollectionSink> {
        let (target, mender) = (self.target, &self.target.indexing.mender);
        let sink = CollectionSink::new(
            target.client.clone(),
            self.made.clone(),
            target.guard.clone(),
        )?;
        mender.follow(self.made)?;
        let may_delete = !target.rules.merge && target.is_created()?;
        let sink = sink.mending_with(mender.clone(), may_delete);
        Ok(sink.requiring(self.requirements.clone().without(properties)))
    }

    /// The sink that writes objects without their references, whatever the target already has.
    pub fn objects(&self) -> Result<CollectionSink> {
        self.without(self.references.clone())
    }

    /// The sink that replaces the references of objects.
    pub fn references(&self) -> Result<ReferenceSink> {
        let (target, mender) = (self.target, &self.target.indexing.mender);
        let (client, renames) = (target.client.clone(), target.renames.clone());
        let sink = ReferenceSink::new(client, self.made, renames, target.guard.clone())?;
        mender.follow(self.made)?;
        Ok(sink.mending_with(mender.clone()))
    }

    /// Compares objects of the source with those of the target.
    pub fn existing(&self, with_vectors: bool) -> Result<ExistingObjects> {
        let (target, made, mut ours) = (self.target, self.made, self.hasher.clone());
        // References that the job does not write do not count.
        ours.hidden
            .extend(&made.reference_names()? | &self.references);
        ours.references = target.definition.reference_names()?;
        ours.others = target.rules.other_properties(&target.definition, made)?;
        let mender = Some(target.indexing.mender.clone());
        ExistingObjects::new(target.handle(made), ours, with_vectors, mender)
    }

    /// `None` for a new collection, which has no objects to decide about.
    pub(super) fn resolver(&self, scope: Scope) -> Result<Option<Arc<Resolver>>> {
        if !self.target.rules.merge {
            return Ok(None);
        }
        let existing = self.existing(self.target.rules.with_vectors)?;
        let resolver = Resolver::new(self.target, existing, self.updated_until, scope)?;
        let equal = self.known_equal.as_deref().map(Versions::open);
        Ok(Some(Arc::new(resolver.knowing_equal(equal.transpose()?))))
    }

    /// The sink of the first pass. `expected` is the number of objects, unless the pass must count those of each tenant.
    /// With `has_second_pass`, it leaves the objects that it may overwrite to that pass, which has their references.
    pub fn first_pass(
        &self,
        job: &Job,
        expected: Option<u64>,
        has_second_pass: bool,
    ) -> Result<ConflictSink> {
        let mut sink = self.objects()?;
        if expected.is_none() {
            sink = sink.counting_tenants();
        }
        if !self.target.has_begun(job) {
            sink = sink.beginning_with(expected.unwrap_or(u64::MAX));
        }
        let leaves = has_second_pass && self.target.rules.replaces();
        let scope = if leaves { Scope::Missing } else { Scope::All };
        Ok(ConflictSink::new(sink, self.resolver(scope)?))
    }

    /// The sink that adds references to the objects that the job has written without them.
    pub(super) fn second_pass(&self) -> Result<ReferenceSink> {
        let (target, rules, mut sink) = (self.target, self.target.rules, self.references()?);
        if target.is_resumed {
            sink = sink.after_an_earlier_run();
        }
        // A process that was taken over at a checkpoint may send the same references again.
        let may_have_some =
            rules.merge || self.has_repeated_ids || target.session.state.checkpoint().is_some();
        Ok(if rules.retried_since.is_some() {
            sink.keeping_others()
        } else if rules.merge && self.is_stored_as_read && !rules.force_schema {
            self.existing(false)?.watching(sink)
        } else if may_have_some {
            sink
        } else {
            sink.appending_to_new_objects()
        })
    }
}
