//! Handles a restore whose target collection the server lists but has not loaded.
//!
//! A merge of several collections first waits for such a target, because the server may still be starting. Then it leaves the
//! target out, with the collections that refer to it, and merges the others. Its job records what is left out.

use std::collections::BTreeSet;

use crate::archive::Contents;
use crate::commands::driver::Driver;
use crate::commands::request::{LeftOut, RestoreOptions, Work};
use crate::commands::restore::{RestoreOperation, may_have_unfinished_job, restore};
use crate::error::{Error, Result};
use crate::inventory::format_to_minute;
use crate::model::ReferenceGraph;
use crate::printed::{PrintedCommand, Verb};
use crate::session::Outcome;
use crate::session::server::Server;

/// True if a restore may do without some of these collections. The collections of `--replace` and `--switch-alias` must
/// be restored all together or not at all.
fn may_skip_unloaded_collections(requests: &[RestoreOptions]) -> bool {
    let is_plain_merge = |it: &RestoreOptions| {
        it.merge && !it.replace && it.switch_alias.is_none() && it.retry.is_none()
    };
    requests.len() > 1 && requests.iter().all(is_plain_merge)
}

impl RestoreOperation<'_> {
    /// Runs a restore. Returns its result, and the collections that it has left out because they are not loaded.
    pub(in crate::commands) async fn restore_loaded_collections(
        driver: &Driver<'_>,
        server: &Server,
        requests: &[RestoreOptions],
    ) -> (Result<Outcome>, Vec<LeftOut>) {
        let mut request = driver.request.clone();
        let mut all = requests.to_vec();
        let mut left_out = Vec::new();
        loop {
            let driver = Driver {
                request: &request,
                ..driver.clone()
            };
            let may_divide = may_skip_unloaded_collections(&all)
                && !driver.is_resumed_by_id
                && request.partition.is_none();
            let error = match restore(&driver, server, &all).await {
                Err(error) if may_divide && error.unloaded().is_some() => error,
                outcome => return (outcome, left_out),
            };
            let more = match RestoreOperation::open_archives(driver.session, server, all.clone()) {
                // A job that has begun keeps its collections.
                Ok(it) if !may_have_unfinished_job(driver.session, &it.group.identity) => {
                    it.find_unloaded_and_dependents(&error).await
                }
                _ => Vec::new(),
            };
            if !(1..all.len()).contains(&more.len()) {
                return (Err(error), left_out);
            }
            let places = BTreeSet::from_iter(more.iter().map(|(place, _)| *place));
            let kept = all
                .into_iter()
                .enumerate()
                .filter(|(place, _)| !places.contains(place));
            all = kept.map(|(_, options)| options).collect();
            request.work = Work::Restore(all.clone());
            request
                .left_out
                .extend(more.iter().map(|(_, part)| part.clone()));
            left_out.extend(more.into_iter().map(|(_, part)| part));
        }
    }

    /// Finds the collections to leave out, each with its index in the job: first those that refer to a target which is
    /// not loaded, then the unloaded targets themselves. `first` is the error that one unloaded target has caused.
    async fn find_unloaded_and_dependents(&self, first: &Error) -> Vec<(usize, LeftOut)> {
        let mut found = Vec::new();
        let parts = &self.group.parts;
        for (place, part) in parts.iter().enumerate() {
            let name = &part.name;
            let mut own = None;
            if first
                .unloaded()
                .is_none_or(|it| it.collection != name.as_str())
            {
                // Another attempt finds out about single tenants, and reports any other error.
                if !self.requests[place].tenants.is_empty() {
                    continue;
                }
                own = self.client.expect_loaded(name, None).await.err();
                if own.as_ref().and_then(Error::unloaded).is_none() {
                    continue;
                }
            }

            let cause = own.as_ref().unwrap_or(first);
            let error = Error::new(cause.kind(), cause.message())
                .with_kept(format!(
                    "`{name}` is left out, and the others were not stopped by it"
                ))
                .with_hint_of(cause);
            found.push((place, LeftOut::from_error(name.as_str(), &error)));
        }

        let collections = parts.iter().zip(&self.requests).map(|(part, request)| {
            let targets = part.wanted.definition.referred_collections().ok();
            (
                &part.name,
                if request.skip_references {
                    Default::default()
                } else {
                    targets.unwrap_or_default()
                },
            )
        });
        let graph = ReferenceGraph::among(&Vec::from_iter(collections));
        for dependent in graph.dependents(&Vec::from_iter(found.iter().map(|(place, _)| *place))) {
            let place = dependent.collection;
            // Of several targets that are left out, the message names the one that is reported first.
            let target = found
                .iter()
                .find(|(other, _)| graph.refers_to(place, *other));
            let target = &parts[target.map_or(dependent.cause, |(other, _)| *other)].name;
            let name = &parts[place].name;
            let message = format!("`{name}` is left out, because it refers to `{target}`");
            // The last error is that of the command, and should be a cause.
            found.insert(
                0,
                (
                    place,
                    LeftOut::from_error(name.as_str(), &Error::new(first.kind(), message)),
                ),
            );
        }
        found
    }

    /// Adds to the hint of `error` how the other collections of the job can be restored while one is not loaded.
    pub(super) fn add_exclude_flag_hint(&self, error: Error) -> Error {
        let mut parts = self.group.parts.iter();
        let broken = error
            .unloaded()
            .and_then(|unloaded| parts.find(|it| it.name.as_str() == unloaded.collection));
        let is_chosen = self.requests.iter().all(|it| it.is_restore_point);
        if !is_chosen || self.requests.len() <= 1 || may_skip_unloaded_collections(&self.requests) {
            return error;
        }
        let Some(part) = broken else {
            return error;
        };
        error.with_further_hint(&format!(
            "to restore only the other collections, add --exclude {}",
            part.archive.header().collection
        ))
    }

    /// Adds to the hint of `error` the advice to delete the target with `col rm` and restore it again. Does so only if
    /// no node has loaded any shard of the target, and the restore would bring back the whole collection.
    pub(super) fn add_col_rm_hint(&self, error: Error) -> Error {
        let Some(unloaded) = error.unloaded().filter(|it| it.is_whole) else {
            return error;
        };
        let mut all = self.requests.iter().zip(&self.group.parts);
        let Some((request, part)) = all.find(|(_, part)| part.name.as_str() == unloaded.collection)
        else {
            return error;
        };
        let archive = &part.archive;
        let header = part.archive.header();
        let rules = request.rules_for_writing_target(archive);
        let is_whole = archive.is_ours()
            && archive.is_complete()
            && header.collection == part.name
            && header.contents == Contents::Full
            && header.options.tenants.is_empty()
            && archive.skipped_tenants().is_empty();
        let restores_all = rules.with_vectors
            && !(rules.is_selection || rules.is_narrowed || request.skip_data)
            && request.tenants.is_empty();
        if !is_whole || !restores_all {
            return error;
        }
        let last_resort = format!(
            "as the last resort, run `{}` and repeat this restore, \
             which loses the writes since {}",
            PrintedCommand::of(Verb::Remove, &part.name),
            format_to_minute(header.started)
        );
        error.with_further_hint(&last_resort)
    }
}
