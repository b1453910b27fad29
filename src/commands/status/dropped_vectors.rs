//! The findings of `status` about named vectors that an archive has, and that were dropped since.
//!
//! `catalog` finds the drops between two archives. This module adds those that only the server shows so far.

use std::collections::{BTreeMap, BTreeSet};

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use super::recovery::format_with_decryption_hint;
use crate::archive::Options;
use crate::archive::vector_hashes::{hash_of_vector, hashes_of_vectors, indexed_vectors};
use crate::catalog::CollectionChoice;
use crate::count::counted;
use crate::inventory::{DestinationContents, accept_loss_command};
use crate::model::Definition;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::weaviate::{Client, Incarnation};

impl StatusContext<'_> {
    /// Returns a problem for each archive that is the last one before a vector was dropped, unless that is accepted. A
    /// collection with one of the `losses` is left out, because the remedy for that comes first.
    pub async fn dropped_vector_problems(
        &self,
        client: &Client,
        losses: &[Finding],
    ) -> Vec<Finding> {
        let Some(stock) = self.overview.map(|it| &it.stock) else {
            return Vec::new();
        };
        let problems = losses.iter().filter(|it| it.is_problem);
        let shrunk = BTreeSet::from_iter(problems.flat_map(|it| &it.collections));
        let between_archives = self.choice.holdings.open_vector_drops();

        let mut found = Vec::new();
        for chosen in self.collections_to_check_for_restore() {
            let has_loss = chosen.newest.is_some_and(|at| {
                let mut names = self.catalog_entry_at(at).collection_and_alias();
                names.any(|name| shrunk.contains(&name.to_owned()))
            });
            if has_loss
                || !chosen.is_included_in_restore()
                || self.is_unfinished_job_target(chosen.collection)
            {
                continue;
            }
            let mut by_archive: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
            for dropped in &between_archives {
                if chosen.archives.contains(&dropped.before) {
                    let own = by_archive.entry(dropped.before).or_default();
                    own.insert(dropped.vector.clone());
                }
            }
            by_archive.extend(self.vectors_dropped_since_backup(client, chosen).await);
            for (before, hashes) in by_archive {
                found.push(self.dropped_vector_problem(stock, before, &hashes));
            }
        }
        found
    }

    /// The index of the collection's newest archive, with the hashes of those of its vectors that the server has dropped.
    /// `None` if there are none, or if the collection was created again.
    async fn vectors_dropped_since_backup(
        &self,
        client: &Client,
        chosen: &CollectionChoice<'_>,
    ) -> Option<(usize, BTreeSet<String>)> {
        let place = chosen.newest?;
        let archive = &self.choice.holdings.archives[place];
        let schema = self.server?.schemas.get(chosen.collection)?;
        let gone = archive.vectors.as_ref()? - &hashes_of_vectors(schema).ok()?;
        if gone.is_empty()
            || archive.is_released
            || is_created_again(client, schema, &archive.traits).await
        {
            return None;
        }
        Some((place, gone))
    }

    /// The problem that the vectors with these `hashes` were dropped after the archive at index `before`.
    fn dropped_vector_problem(
        &self,
        stock: &DestinationContents,
        before: usize,
        hashes: &BTreeSet<String>,
    ) -> Finding {
        let entry = self.catalog_entry_at(before);
        let name = entry.collection.as_str();
        let archive = stock.open_as_far_as_key_allows(entry).ok();
        let names = archive.and_then(|it| indexed_vectors(it.last_definition()).ok());
        let mut names = Vec::from_iter(names.iter().flatten().map(String::as_str));
        names.retain(|it| hashes.contains(&hash_of_vector(it)));
        let mut dropped = counted(hashes.len() as u64, "named vector");
        if !names.is_empty() {
            dropped += &format!(" ({})", join_first_few_names(&names));
        }
        let message = format!("`{name}` has lost {dropped} since `{}`", entry.file);

        let restore = self.restore_under_another_name(stock, before);
        let restore = format_with_decryption_hint(&restore, self.choice, [before]);
        let accept = accept_loss_command(&*stock.storage, [entry]);
        let remedy = format!(
            "{restore} restores that backup beside the collection; once it exits with 0, or if the loss is intended, run `{accept}`"
        );
        Finding::problem("shrunk", message, remedy).with_collections(&[name])
    }

    /// The command that restores the point of the archive at index `place` into a new collection.
    fn restore_under_another_name(
        &self,
        stock: &DestinationContents,
        place: usize,
    ) -> PrintedCommand {
        let entry = self.catalog_entry_at(place);
        let flags = &self.request.remedy_flags;
        // A path would bring back only the tenants that this one archive has read.
        let restore = match self.choice.holdings.time_that_selects_archive(place) {
            Some(time) if entry.has_left_out_tenants() => {
                PrintedCommand::of(Verb::Restore, &entry.collection)
                    .with([Flag::Repeated("at".to_owned(), time.to_string())])
                    .with(flags.from.clone())
                    .with(flags.label.clone())
            }
            _ => {
                let path = printed::absolute(&stock.storage.path(&entry.file));
                PrintedCommand::of(Verb::Restore, path)
            }
        };
        let name = format!("{}_{}", entry.collection, entry.id);
        restore.with([Flag::Name(name), Flag::Verify])
    }
}

/// True if the collection with this `schema` is known to have other shards than the archive with these `traits`.
async fn is_created_again(client: &Client, schema: &Definition, traits: &[String]) -> bool {
    let is_shard = |it: &String| !it.starts_with(Options::NON_SHARD_ENTRY_PREFIX);
    let Ok(name) = schema.name() else {
        return false;
    };
    let now = Incarnation::of(client, &name, schema).await;
    let shards = now.map(|it| it.shards).unwrap_or_default();
    traits.iter().any(is_shard)
        && !shards.is_empty()
        && !shards.iter().any(|it| traits.contains(it))
}
