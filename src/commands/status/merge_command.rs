//! Builds the merge that `status` suggests after a loss of objects.
//!
//! A reference can be written only if its target's tenant exists. So collections that refer to each other, and that
//! have all lost something, return with one command. If the schema of one of them has changed seriously, there is no
//! such command; `forced_schema` says why.

use super::context::StatusContext;
use super::finding::join_first_few_names;
use super::forced_schema::SchemaConflict;
use super::recovery::format_with_decryption_hint;
use crate::catalog::{Absence, Entry, is_half_or_more_lost};
use crate::model::{ReferenceGraph, reachable_from};
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::receiver::VectorPatch;
use crate::weaviate::definitions_match;

/// Commands that bring lost objects back.
pub(super) struct SuggestedRestore {
    /// The commands, each between backticks.
    pub commands: String,
    /// Why a command has or lacks `--force-schema`, or why a collection has no command. The remedy must end with this text.
    pub explanation: Option<String>,
}

impl StatusContext<'_> {
    /// The `col restore --merge` command that brings back the objects which a collection has lost after the archive at
    /// index `place`, or the conflict that rules it out.
    pub fn merge_for_loss(&self, place: usize) -> Result<SuggestedRestore, SchemaConflict<'_>> {
        match self.conflict_of_merge(place, Some(self.collection_at(place))) {
            Some(conflict) => Err(conflict),
            None => Ok(self.merge_command_for_archive(place)),
        }
    }

    /// The conflict that rules out the merge of the archive at index `place`, if there is one. It can be in the `emptied`
    /// collection, or in any other that has lost half of its objects. A collection that lacks only tenants causes none.
    pub fn conflict_of_merge(
        &self,
        place: usize,
        emptied: Option<&str>,
    ) -> Option<SchemaConflict<'_>> {
        let mut places = self.archives_of_merge(place);
        let patch = self.common_vector_patch(&places);
        places.retain(|at| {
            let name = self.collection_at(*at);
            emptied == Some(name) || self.last_archive_before_loss(name).is_some()
        });
        self.conflict_with_live_schemas(places, patch.as_ref())
    }

    /// The `col restore --merge` command that adds the objects of the archive at index `place` and
    /// of its restore point to the existing collection. The caller has looked for a conflict.
    pub fn merge_command_for_archive(&self, place: usize) -> SuggestedRestore {
        let places = self.archives_of_merge(place);
        let has_same_schemas = places
            .iter()
            .all(|at| self.live_schema_matches_archive(self.catalog_entry_at(*at)));
        let patch = self.common_vector_patch(&places);
        let file = patch.as_ref().map(VectorPatch::file_name);

        let mut flags = vec![Flag::Merge, Flag::on_conflict("newer"), Flag::Verify];
        flags.extend(file.map(|it| Flag::Repeated("schema-patch".into(), it)));
        if !has_same_schemas {
            flags.extend(self.force_schema_flag(places.iter().copied()));
        }
        let merge = self.restore_command_for_archives(&places, flags);
        SuggestedRestore {
            commands: match patch {
                Some(patch) => format!("{} and {merge}", patch.write_command()),
                None => merge,
            },
            explanation: (!has_same_schemas).then(|| self.explain_forced_schema(places)),
        }
    }

    /// The restore that creates a missing collection from the archive at index `place`, the last one before its loss,
    /// together with the missing collections that are linked with it. `None` unless their newest archives would create
    /// a seriously changed schema, which a merge then keeps.
    pub fn restore_of_earlier_schema(&self, place: usize) -> Option<SuggestedRestore> {
        let server = self.server?;
        let mut missing = self.archives_of_merge(place);
        missing.retain(|at| !server.has_collection_or_alias(self.collection_at(*at)));
        let conflict = self.conflict_with_newest_archives(&missing)?;
        let mut flags = vec![Flag::Verify];
        // The finding of each collection has this command, so it must be safe to repeat.
        flags.extend((missing.len() > 1).then_some(Flag::Resume));
        let newest_file = |at: &usize| {
            let newest = self
                .choice
                .collections
                .get(self.collection_at(*at))?
                .newest?;
            Some(self.catalog_entry_at(newest).file.as_str())
        };
        let newest = Vec::from_iter(missing.iter().filter_map(newest_file));
        Some(SuggestedRestore {
            commands: self.restore_command_for_archives(&missing, flags),
            explanation: Some(conflict.explain_older_archives(&newest)),
        })
    }

    /// The index of the last archive before the loss of each missing collection that needs
    /// [`Self::restore_of_earlier_schema`], with that restore.
    pub fn restores_of_earlier_schemas(&self) -> Vec<(usize, SuggestedRestore)> {
        let is_missing = |name: &str| {
            self.server
                .is_some_and(|it| !it.has_collection_or_alias(name))
        };
        let names = self.choice.collections.keys().filter(|it| is_missing(it));
        names
            .filter_map(|name| self.last_archive_before_loss(name))
            .filter_map(|place| Some((place, self.restore_of_earlier_schema(place)?)))
            .collect()
    }

    /// The `col restore` command, between backticks, for the archives at the indexes `places` and their restore points.
    fn restore_command_for_archives(&self, places: &[usize], flags: Vec<Flag>) -> String {
        let mut entries = Vec::from_iter(places.iter().map(|at| self.catalog_entry_at(*at)));
        entries.sort_by_key(|it| &it.collection);
        let restore = match entries[..] {
            [entry] if !entry.has_left_out_tenants() => {
                PrintedCommand::of(Verb::Restore, &entry.file)
            }
            _ => PrintedCommand::new(Verb::Restore)
                .with([Flag::Latest(
                    entries.iter().map(|it| it.collection.clone()).collect(),
                )])
                .with(entries.iter().map(|it| Flag::UseArchive(it.file.clone()))),
        };
        let names = entries.iter().map(|it| it.collection.as_str());
        let restore = restore
            .with(flags)
            .with(self.recovery.revectorize_flag_if_needed(names))
            .with(self.request.remedy_flags.from.clone());
        format_with_decryption_hint(&restore, self.choice, places.iter().copied())
    }

    /// The indexes of the archives that the merge for a loss after the archive at index `place` restores.
    pub(super) fn archives_of_merge(&self, place: usize) -> Vec<usize> {
        let last_whole = |at: usize| self.choice.holdings.last_point_before_loss(at);
        let places = self.archives_to_merge_together(last_whole(place));
        places.into_iter().map(last_whole).collect()
    }

    /// The references between the collections at the destination, as far as the server and the archives show them.
    pub(super) fn known_references(&self) -> ReferenceGraph<&str> {
        let names = || self.choice.collections.keys().copied();
        let mut references = Vec::new();
        for name in names() {
            let has_reference = self.reference_test_for(name);
            references.extend(names().filter(|it| has_reference(it)).map(|it| (name, it)));
        }
        ReferenceGraph::from_iter(references)
    }

    /// The commands that bring back the collections with these `names`, which the server lacks. A
    /// missing collection that is tied by references to a shrunk one is restored by the command for the shrunk
    /// one. Fails if a conflict rules out that merge, and no other command is left.
    pub fn commands_to_restore_missing(
        &self,
        names: &[&str],
    ) -> Result<SuggestedRestore, SchemaConflict<'_>> {
        let mut alone = names.to_vec();
        let mut forced = Vec::new();
        let mut commands = Vec::new();
        let mut waiting = Vec::new();
        let mut first_conflict = None;
        let present = self.server.iter().flat_map(|it| &it.collections);
        for place in present.filter_map(|it| self.last_archive_before_loss(it)) {
            let linked = self.take_collections_of_merge(&mut alone, place);
            if linked.is_empty() {
                continue;
            }
            match self.merge_for_loss(place) {
                Ok(merge) => {
                    if merge.explanation.is_some() {
                        forced.extend(self.archives_of_merge(place));
                    }
                    commands.push(merge.commands);
                }
                Err(conflict) => {
                    waiting.extend(linked);
                    first_conflict.get_or_insert(conflict);
                }
            }
        }
        for (place, restore) in self.restores_of_earlier_schemas() {
            if !self.take_collections_of_merge(&mut alone, place).is_empty() {
                commands.push(restore.commands);
            }
        }
        if !alone.is_empty() {
            commands.push(self.recovery.suggested_restore_command_for(&alone));
        }

        let mut reasons =
            Vec::from_iter((!forced.is_empty()).then(|| self.explain_forced_schema(forced)));
        if let Some(conflict) = first_conflict {
            if commands.is_empty() {
                return Err(conflict);
            }
            let names = join_first_few_names(&waiting);
            reasons.push(format!("for {names}, first {}", conflict.remedy()));
        }
        Ok(SuggestedRestore {
            commands: commands.join(" and "),
            explanation: (!reasons.is_empty()).then(|| reasons.join("; ")),
        })
    }

    /// Takes those collections out of `names` that return together with the archive at index `place`.
    fn take_collections_of_merge<'n>(
        &self,
        names: &mut Vec<&'n str>,
        place: usize,
    ) -> Vec<&'n str> {
        let merged = self.archives_to_merge_together(place);
        let is_merged = |name: &mut &str| merged.iter().any(|at| self.collection_at(*at) == *name);
        names.extract_if(.., is_merged).collect()
    }

    /// The indexes of the archives that one merge must restore together: `place`, followed by an archive for each
    /// collection that is tied to its collection by references and has also lost data.
    pub(super) fn archives_to_merge_together(&self, place: usize) -> Vec<usize> {
        reachable_from(place, |at| {
            let first = self.collection_at(place);
            let own = self.collection_at(at);
            let linked = self.choice.collections.keys().filter(|other| {
                ![first, own].contains(other) && self.are_collections_linked(own, other)
            });
            Vec::from_iter(
                linked.filter_map(|other| self.archive_holding_lost_objects(other, place)),
            )
        })
    }

    /// An archive for each collection that is linked with the archive at index `place`, that its merge leaves out, and whose
    /// last backup has left tenants out. It is from the same run, or else the newest.
    pub(super) fn linked_archives_with_unread_tenants(&self, place: usize) -> Vec<usize> {
        let merged = self.archives_to_merge_together(place);
        let mut found = Vec::new();
        for (other, chosen) in &self.choice.collections {
            if let Some(newest) = chosen.newest
                && self.catalog_entry_at(newest).has_left_out_tenants()
                && self.are_collections_linked(self.collection_at(place), other)
                && merged.iter().all(|at| self.collection_at(*at) != *other)
            {
                found.push(self.archive_of_same_run(other, place).unwrap_or(newest));
            }
        }
        found
    }

    /// The index of the usable archive of the collection `name` from the run that made the archive at index `beside`.
    fn archive_of_same_run(&self, name: &str, beside: usize) -> Option<usize> {
        let chosen = self.choice.collections.get(name)?;
        let holdings = self.choice.holdings;
        let run = holdings.timeline.run_that_made_archive(beside)?;
        chosen.archives.iter().copied().rfind(|at| {
            holdings.archives[*at].is_usable_for_restore()
                && holdings.timeline.run_that_made_archive(*at) == Some(run)
        })
    }

    /// True if one of the two collections refers to the other.
    fn are_collections_linked(&self, one: &str, other: &str) -> bool {
        self.reference_test_for(one)(other) || self.reference_test_for(other)(one)
    }

    /// Says of a target whether the collection `name` refers to it, on the server or in its newest archive. An encrypted
    /// archive hides its references, so it is taken to have all if the server has lost the collection.
    fn reference_test_for(&self, name: &str) -> impl Fn(&str) -> bool {
        let live = self.server.and_then(|it| it.schemas.get(name));
        let targets = live.and_then(|it| it.referred_collections().ok());
        let newest = self.choice.collections.get(name).and_then(|it| it.newest);
        let archive = newest.map(|at| &self.choice.holdings.archives[at]);
        move |target| {
            targets.iter().flatten().any(|it| it.as_str() == target)
                || archive.is_some_and(|archive| {
                    archive.references().any(|it| it == target)
                        || archive.links.is_none() && live.is_none()
                })
        }
    }

    /// The index of the last archive from before the collection `name` lost half of its objects or more. The loss may
    /// show on the server, or in a later archive if nobody has accepted it. `None` if there is no such loss.
    fn last_archive_before_loss(&self, name: &str) -> Option<usize> {
        let chosen = self.choice.collections.get(name)?;
        let is_halved = self.server?.halvings.contains_key(name);
        let before = self.choice.last_archive_before_loss(chosen);
        if is_halved {
            before.or(chosen.newest)
        } else {
            before
        }
    }

    /// The index of the archive from which the lost data of the collection `name` can be restored. `None` unless the
    /// collection is gone, has lost half of its objects, has halved or emptied active tenants, or has lost tenants that it
    /// had in the backup run that made the archive at index `beside`.
    fn archive_holding_lost_objects(&self, name: &str, beside: usize) -> Option<usize> {
        let chosen = self.choice.collections.get(name)?;
        let holdings = self.choice.holdings;
        if let Some(before) = self.last_archive_before_loss(name) {
            return Some(before);
        }
        if !self.server?.has_collection_or_alias(name) {
            let is_lost = matches!(
                chosen.absence,
                None | Some(Absence::Deleted { is_loss: true, .. })
            );
            return if is_lost { chosen.newest } else { None };
        }
        let same_run = self.archive_of_same_run(name, beside)?;
        // Encrypted archives can hide a loss, which then shows only in how much each backup has read.
        let read = |at: usize| holdings.entry_of_archive(at).object_count;
        let may_be_halved = chosen.newest.is_some_and(|newest| {
            holdings.point_size(newest).exact().is_none()
                && is_half_or_more_lost(read(same_run), read(newest))
        });
        let active = self.server?.active_tenants_of(name);
        let has_lost = may_be_halved
            || active.is_some_and(|it| it.have_lost_objects())
            || !self.vanished_archived_tenants(same_run).is_empty();
        has_lost.then_some(same_run)
    }

    /// The patch that each of the archives at the indexes `places` needs. One patch applies to all collections of a
    /// command, so there is none if they need different ones.
    fn common_vector_patch(&self, places: &[usize]) -> Option<VectorPatch> {
        let entries = places.iter().map(|at| self.catalog_entry_at(*at));
        let mut patches = entries.map(|it| self.vector_patch(it));
        let first = patches.next()??;
        patches
            .all(|it| it.as_ref() == Some(&first))
            .then_some(first)
    }

    /// The patch for an archive `entry` with an unnamed vector, if its collection on the server has a named one instead.
    fn vector_patch(&self, entry: &Entry) -> Option<VectorPatch> {
        let live = self.server?.schemas.get(&entry.collection)?;
        VectorPatch::for_merge(&self.schema_in_archive(entry).ok()?, live)
    }

    /// True if the collection on the server has the same schema as the archive `entry`, or if the server could not be
    /// read. Otherwise a merge may need `--force-schema`, as after an application has created the collection again.
    pub(super) fn live_schema_matches_archive(&self, entry: &Entry) -> bool {
        let Some(live) = self.server.and_then(|it| it.schemas.get(&entry.collection)) else {
            return self.server.is_none();
        };
        self.schema_in_archive(entry)
            .is_ok_and(|it| definitions_match(&it, live).is_ok_and(|all| all.is_empty()))
    }
}
