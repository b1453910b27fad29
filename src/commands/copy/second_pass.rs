//! The second pass of a copy, and the record that the first pass of a merge keeps for it.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::member::Member;
use crate::commands::copy::request::is_reshaped;
use crate::commands::copy::source::{LeftObjects, Unwritten, WrittenObjects};
use crate::commands::listing::versions::{Version, Versions};
use crate::commands::live::handle::Fields;
use crate::commands::receiver::{
    ConflictSink, FirstPass, OverwriteSink, Overwriting, PlainSinks, SecondPassOf,
};
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::Key;
use crate::weaviate::{CollectionSink, ReferenceSink, Requirements};

impl<'a> Member<'a> {
    /// The file with the existing objects that the first pass has not written. Positions in a live source change, so it holds
    /// keys. A merge that an earlier release has begun has no such file, and overwrites in its first pass.
    fn left_path(&self) -> Result<PathBuf> {
        let versions = self.target.folder.versions_path(self.number)?;
        Ok(versions.with_extension("left"))
    }

    /// Adds the policy for existing objects to the sink of the first pass.
    pub(super) fn first_pass_sink(
        &self,
        sink: CollectionSink,
        facts: &MemberFacts,
        versions: Arc<Versions>,
        has_begun: bool,
    ) -> Result<ConflictSink> {
        let (target, path) = (&self.target, self.left_path()?);
        let existing = self.existing_objects(facts, !self.request.skip_vectors)?;
        if !self.request.merge || !self.has_references()? || has_begun && !path.exists() {
            return target.resolving(sink, existing, None);
        }
        let (left, overwrites) = (Versions::open(&path)?, target.rules.replaces());
        JobFolder::sync_names(&path)?;
        let sink = if overwrites {
            target.creating(sink, existing, None)?
        } else {
            target.resolving(sink, existing, None)?
        };
        Ok(sink.telling(move |keys| {
            if overwrites {
                // The target has the version of the source only once the second pass has read the object, too.
                versions.set(keys, Version::Uncertain)?;
            }
            left.set(keys, Version::Uncertain)?;
            left.make_durable()
        }))
    }

    pub(super) async fn second_pass(
        &'a self,
        facts: &MemberFacts,
    ) -> Result<SecondPassOf<'a, WrittenObjects>> {
        let (path, rejected) = (self.left_path()?, Arc::new(self.rejected(facts)?));
        let (mut fields, mut existing) = (Fields::Properties, None);
        let unwritten = if !path.exists() && self.request.keeps_existing() {
            fields = self.seen.fields;
            let with_vectors = !self.request.skip_vectors;
            Unwritten::Unrecorded(Box::new(self.existing_objects(facts, with_vectors)?))
        } else if !path.exists() {
            Unwritten::None
        } else if !self.target.rules.replaces() {
            Unwritten::Kept(LeftObjects::open(&path)?)
        } else {
            self.target.confirm_grpc().await?;
            let (left, rejected) = (Arc::new(LeftObjects::open(&path)?), rejected.clone());
            let unwritten = Unwritten::Overwritten {
                left: left.clone(),
                versions: self.recorder()?,
            };
            let outcome = move |(key, is_left): (&Key, bool)| {
                if rejected.contains(key) {
                    FirstPass::Rejected
                } else if is_left {
                    FirstPass::Left
                } else {
                    FirstPass::Written
                }
            };
            fields = self.seen.fields;
            existing = Some(Overwriting {
                sink: self.overwrite_sink(facts)?,
                first_pass: Box::new(move |_, page| {
                    let all = page.keys.iter().zip(left.among(&page.keys)?);
                    Ok(all.map(&outcome).collect())
                }),
            });
            unwritten
        };
        Ok(SecondPassOf {
            target: &self.target,
            source: WrittenObjects {
                matched: self.matched()?,
                source: self.source(&self.copied(facts)?, fields).without_counts(),
                rejected,
                unwritten,
            },
            references: self.second_pass_sink(facts)?,
            existing,
        })
    }

    fn overwrite_sink(&self, facts: &MemberFacts) -> Result<OverwriteSink> {
        let (target, made) = (&self.target, &facts.created()?.made.definition);
        let reshape = &self.request.reshape;
        let not_copied = &reshape.reference_names(&self.source_definition)?
            - &target.definition.reference_names()?;
        let requirements = Requirements::of_live_source(made, !self.request.revectorize)?;
        let plain = PlainSinks {
            whole: target
                .sink(made)?
                .requiring(requirements.without(not_copied)),
            objects: self.object_sink(&self.source_definition, made)?,
            references: self.second_pass_sink(facts)?,
        };
        let existing = self.existing_objects(facts, !self.request.skip_vectors)?;
        target.overwriting(made, &self.renames, plain, existing, None)
    }

    /// The sink that adds references to the objects that the job has written without them.
    fn second_pass_sink(&self, facts: &MemberFacts) -> Result<ReferenceSink> {
        let (request, mut sink) = (
            &self.request,
            self.reference_sink(&facts.created()?.made.definition)?,
        );
        if self.is_resumed {
            sink = sink.after_an_earlier_run();
        }
        // Otherwise an object may differ from that of the source although nobody has written it.
        let is_stored_as_read = !request.force_schema && !is_reshaped(&self.target.folder.state()?);
        if request.merge && is_stored_as_read {
            return Ok(self.existing_objects(facts, false)?.watching(sink));
        }
        // An object that existed before may already have references.
        if request.merge || !self.target.may_append() {
            return Ok(sink);
        }
        Ok(sink.appending_to_new_objects())
    }
}
