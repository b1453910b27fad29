//! The references pass of a copy, and the list of existing objects that the objects pass has not written.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::source::{OnRead, PassSource};
use crate::error::Result;
use crate::job::Job;
use crate::journal::JobFolder;
use crate::listing::versions::{Version, Versions};
use crate::live::handle::Fields;
use crate::receiver::{FirstPassOutcome, FirstPassSink, SecondPassMember, Supplier, TargetFacts};

impl<'a> CollectionCopy<'a> {
    /// Returns the path of the file that lists the existing objects which the objects pass has not written. It holds
    /// keys, because positions in a live source change. A merge that an earlier release has begun has no such file, and
    /// overwrites in its objects pass.
    fn unwritten_keys_file_path(&self) -> Result<PathBuf> {
        let versions = self.target.folder.prepare_versions_file_path(self.number)?;
        Ok(versions.with_extension("left"))
    }

    pub(super) fn open_objects_pass_sink(
        &self,
        job: &Job,
        facts: &MemberFacts,
        versions: Arc<Versions>,
    ) -> Result<FirstPassSink> {
        let target = &self.target;
        let path = self.unwritten_keys_file_path()?;
        let is_recorded = (self.request.merge || target.looks_for_foreign_objects()?)
            && self.has_references()
            && (path.exists() || !target.may_have_received_batches(job));
        let sinks = self.build_sink_factory(
            &self.source_definition,
            &facts.result_of_create_stage()?.definition,
        )?;
        let sink = sinks.first_pass_sink(job, self.source_object_count(), is_recorded)?;
        if !target.rules.is_selection {
            let counts = self.seen.counts.iter();
            sink.expect_objects(
                counts.map(|(tenant, count)| (self.request.tenant_in_target(tenant), *count)),
            );
        }
        if !is_recorded {
            return Ok(sink);
        }
        let left = Versions::open(&path)?;
        let overwrites = target.rules.may_overwrite_existing();
        JobFolder::sync_parent_folder(&path)?;
        Ok(sink.with_unwritten_keys_callback(move |keys| {
            if overwrites {
                // The target has the version of the source only once the second pass has read the object, too.
                versions.set_version_of_keys(keys, Version::Uncertain)?;
            }
            left.set_version_of_keys(keys, Version::Uncertain)?;
            left.make_durable()
        }))
    }

    /// Opens what the references pass needs for this collection: its source, the factory of its sinks, and a function
    /// that tells what the objects pass has done with each object.
    pub(super) fn open_references_pass(
        &'a self,
        facts: &'a MemberFacts,
    ) -> Result<SecondPassMember<'a, PassSource>> {
        let path = self.unwritten_keys_file_path()?;
        let rejected = self.rejected_keys(facts)?;
        let rules = self.target.rules;
        let mut sinks = self.build_sink_factory(
            &self.source_definition,
            &facts.result_of_create_stage()?.definition,
        )?;
        if self.request.sync.is_some() {
            // The stage `Sync` brings the targets that the standbys lack, and then copies the rejected objects again.
            sinks.followed_source = self.source_to_follow(true);
        }

        let left = path.exists().then(|| Versions::open(&path).map(Arc::new));
        let left = left.transpose()?;
        let on_read = match &left {
            Some(left) if rules.may_overwrite_existing() => {
                OnRead::RecordLeft(self.version_recorder()?, left.clone())
            }
            None if self.target.may_keep_objects()? => {
                let existing = Box::new(sinks.existing_objects_reader(rules.with_vectors)?);
                OnRead::HideKept(existing, self.target.inactive.clone())
            }
            _ => OnRead::Nothing,
        };
        let fields = match on_read {
            OnRead::Nothing => Fields::Properties,
            _ => self.seen.fields,
        };

        Ok(SecondPassMember {
            overwrites: left.is_some() && rules.may_overwrite_existing(),
            source: PassSource {
                matched: self.build_source_deletion_detector()?,
                source: self
                    .open_source(&self.copied_tenants(facts)?, fields)
                    .without_count_checks(),
                on_read,
            },
            first_pass: Box::new(move |_, page| {
                let left = left.as_ref().map(|it| it.keys_with_version(&page.keys));
                let left = left.transpose()?.unwrap_or_default();
                let outcome = |key| {
                    let is_rejected = rejected.contains(key);
                    FirstPassOutcome::from_written_or_rejected(
                        !is_rejected && !left.contains(key),
                        is_rejected,
                    )
                };
                Ok(page.keys.iter().map(outcome).collect())
            }),
            sinks,
        })
    }
}
