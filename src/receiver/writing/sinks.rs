//! Builds the sinks that write the objects and references of a source into a target collection.
//!
//! A restore or a copy describes its source once, and gets the sink for each pass from here. In a merge, these sinks
//! decide about existing objects through the `conflicts` module. The requests to the server are left to the sinks of
//! `weaviate`, which this module only configures.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::error::Result;
use crate::listing::versions::Versions;
use crate::model::Definition;
use crate::receiver::Target;
use crate::receiver::conflicts::content_hashes::ContentHasher;
use crate::receiver::conflicts::decision::{ConflictResolver, PassScope};
use crate::receiver::conflicts::last_writes::WriteRecorder;
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::receiver::writing::missing_targets::MissingTargetJudge;
use crate::weaviate::{Client, CollectionSink, ReferenceSink, Requirements};

/// Builds the sinks that write to one target. It holds the target, and what these sinks must know about the source.
pub(crate) struct SinkFactory<'a> {
    pub target: &'a Target<'a>,
    /// The schema of the target, as the server returns it.
    pub made: &'a Definition,
    /// The names of the source's properties that hold cross-references.
    pub references: BTreeSet<String>,
    /// The conditions that each object must meet in order to be sent to the target. An archive was checked in advance,
    /// but a live source may change.
    pub requirements: Requirements,
    /// Hashes the source's objects, so that they can be compared with existing objects of the target.
    pub hasher: ContentHasher,
    /// False if the target may store an object with other contents than the object had in the source.
    pub is_stored_as_read: bool,
    /// True if the source may contain the same object id more than once.
    pub has_repeated_ids: bool,
    /// True for an archive that was edited by hand. It may repeat an id, although no check has looked for that.
    pub is_edited: bool,
    /// If set, existing objects that were updated after this time are kept. The time is in Unix milliseconds by the
    /// server's clock.
    pub updated_until: Option<i64>,
    /// The path of a file with the update times of existing objects that are known to equal those of the source.
    pub known_equal: Option<PathBuf>,
    /// The client of the source, if the job later copies what that has gained, and writes its rejected objects again.
    pub followed_source: Option<Arc<Client>>,
}

impl SinkFactory<'_> {
    /// Builds a sink that writes objects to the target without the named properties.
    pub(in crate::receiver) fn sink_omitting_given_properties(
        &self,
        properties: BTreeSet<String>,
    ) -> Result<CollectionSink> {
        let target = self.target;
        let reindexer = &target.indexing.reindexer;
        let sink = CollectionSink::new(
            target.client.clone(),
            self.made.clone(),
            target.guard.clone(),
        )?;
        reindexer.update_indexes_from(self.made)?;
        let may_delete = !target.rules.merge && target.is_created_but_unreleased()?;
        let sink = sink.with_reindexer(reindexer.clone(), may_delete);
        Ok(sink.requiring(self.requirements.clone().without(properties)))
    }

    /// Builds a sink that writes objects without their references, and does not check whether they already exist in the
    /// target.
    pub fn object_sink_without_references(&self) -> Result<CollectionSink> {
        self.sink_omitting_given_properties(self.references.clone())
    }

    /// Builds a sink that replaces the references of objects in the target with those of the source.
    pub fn reference_sink(&self) -> Result<ReferenceSink> {
        let target = self.target;
        let reindexer = &target.indexing.reindexer;
        let client = target.client.clone();
        let renames = target.renames.clone();
        let mut sink = ReferenceSink::new(client, self.made, renames, target.guard.clone())?;
        if let Some(recorder) = self.write_recorder()?.map(Arc::new) {
            sink = sink.reporting_writes_to(Box::new(move |keys| {
                let recorder = recorder.clone();
                Box::pin(async move { recorder.record_updates(keys).await })
            }));
        }
        reindexer.update_indexes_from(self.made)?;
        let source = self.followed_source.clone();
        let judge = MissingTargetJudge {
            client: target.client.clone(),
            policy: target.session.context().policy,
            folder: target.folder.clone(),
            name: target.name.clone(),
            followed_source: source.map(|client| (client, target.renames.reversed())),
        };
        Ok(sink
            .with_reindexer(reindexer.clone())
            .with_dead_list_judge(judge)
            .stopping_at(target.session.context().policy.stop))
    }

    /// `None` if the job keeps no objects.
    fn write_recorder(&self) -> Result<Option<WriteRecorder>> {
        let keeps = self.target.may_keep_objects()?;
        keeps.then(|| self.new_write_recorder()).transpose()
    }

    pub(super) fn new_write_recorder(&self) -> Result<WriteRecorder> {
        Ok(WriteRecorder {
            writes: self.target.last_writes.clone(),
            target: self.existing_objects_reader(false)?,
            has_replicas: self.target.has_replicas(),
        })
    }

    /// Builds a reader that finds objects of the source in the target and hashes both versions for a comparison.
    /// Vectors are read only `with_vectors`.
    pub fn existing_objects_reader(&self, with_vectors: bool) -> Result<TargetObjectReader> {
        let target = self.target;
        let made = self.made;
        let mut ours = self.hasher.clone();
        // References that the job does not write do not count.
        ours.hidden
            .extend(&made.reference_names()? | &self.references);
        ours.references = target.definition.reference_names()?;
        ours.others = target
            .rules
            .preserved_target_only_properties(&target.definition, made)?;
        let reindexer = Some(target.indexing.reindexer.clone());
        TargetObjectReader::new(
            target.collection_handle(made),
            ours,
            with_vectors,
            reindexer,
        )
    }

    /// Builds the resolver that decides about the existing objects in one pass of a merge. `None` if the job is no
    /// merge.
    pub(in crate::receiver) fn conflict_resolver_if_merging(
        &self,
        scope: PassScope,
    ) -> Result<Option<Arc<ConflictResolver>>> {
        if !self.target.rules.merge {
            return Ok(None);
        }
        let existing = self.existing_objects_reader(self.target.rules.with_vectors)?;
        let recorder = self.write_recorder()?;
        let resolver =
            ConflictResolver::new(self.target, existing, self.updated_until, scope, recorder)?;
        let equal = self.known_equal.as_deref().map(Versions::open);
        Ok(Some(Arc::new(
            resolver.with_known_equal_objects(equal.transpose()?),
        )))
    }

    /// Builds the sink with which the second pass adds references to the objects that the first pass has written.
    pub(super) fn reference_sink_for_written_objects(&self) -> Result<ReferenceSink> {
        let rules = self.target.rules;
        let merge_appends =
            rules.merge && rules.retried_since.is_none() && !self.may_send_references_twice();
        if !merge_appends {
            return self.second_pass_reference_sink();
        }
        let sink = self.reference_sink_of_attempt()?;
        let existing = self.existing_objects_reader(false)?;
        Ok(existing.make_sink_append_absent_lists(sink, self.can_recognise_changes()))
    }

    /// True if an object may get its references from two requests that know nothing of each other. A process that was
    /// taken over at a checkpoint may still send its own.
    fn may_send_references_twice(&self) -> bool {
        self.has_repeated_ids || self.target.session.state.checkpoint().is_some()
    }

    /// True if a written object differs from that of the source only if an application has changed it.
    pub(super) fn can_recognise_changes(&self) -> bool {
        self.is_stored_as_read && !self.target.rules.force_schema
    }

    /// True if the first pass writes objects together with their early references. If an id may be repeated, the second
    /// pass could take the lists of its first object for those of the last.
    pub(super) fn writes_references_early(&self) -> bool {
        let early = &self.target.early_references;
        !(early.properties.is_empty() || self.has_repeated_ids || self.is_edited)
    }

    /// Builds a sink for references that knows whether an earlier attempt or the first pass may have written some.
    fn reference_sink_of_attempt(&self) -> Result<ReferenceSink> {
        let mut sink = self.reference_sink()?;
        if self.target.is_resumed {
            sink = sink.after_an_earlier_run();
        }
        if self.writes_references_early() {
            sink = sink.skipping_complete_objects();
        }
        Ok(sink)
    }

    /// Builds a sink with which the second pass adds references to objects that lack them. In a merge, it replaces
    /// lists and does not append.
    pub(in crate::receiver) fn second_pass_reference_sink(&self) -> Result<ReferenceSink> {
        let rules = self.target.rules;
        let sink = self.reference_sink_of_attempt()?;
        Ok(if rules.retried_since.is_some() {
            sink.keeping_others()
        } else if rules.merge && self.can_recognise_changes() {
            self.existing_objects_reader(false)?
                .make_sink_skip_changed_objects(sink)
        } else if rules.merge || self.may_send_references_twice() {
            sink
        } else {
            sink.appending_to_new_objects()
        })
    }
}
