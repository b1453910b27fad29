//! Lists the objects of shared collections that refused references point to, and advises restoring them first.
//!
//! A tenant refuses a reference to a missing object, so a retry cannot help before that object is back. A collection is
//! *shared* if it has no tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MissingTargets;
use crate::error::{Kind, Result};
use crate::inventory::DestinationContents;
use crate::model::{Beacon, CollectionName, Key, ObjectId, Tenant};
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::receiver::Contents;
use crate::session::{pipes, run_on_blocking_thread};
use crate::weaviate::Collection;

/// The number of a collection's targets that are looked up at most. One that is missing justifies the advice.
const MAX_LOOKUPS: usize = 20;

/// The targets of the references that restored objects lack, by their collection.
#[derive(Default)]
pub(super) struct UnlinkedTargets(BTreeMap<CollectionName, BTreeSet<ObjectId>>);

impl UnlinkedTargets {
    /// Adds the targets of the references that the `originals` have and their `copies` lack, except where `is_whole`
    /// says that the archives lack them too.
    pub fn add(
        &mut self,
        originals: &Contents,
        copies: &Contents,
        is_whole: &(dyn Fn(&CollectionName, &Tenant) -> bool + Sync),
    ) {
        for (key, original) in originals {
            let copy = copies.get(key);
            let lacking = copy.and_then(|it| original.references_missing_in_copy(it));
            for (name, id) in lacking.iter().flatten().filter_map(|it| parse_target(it)) {
                if !is_whole(&name, &key.tenant) {
                    self.0.entry(name).or_default().insert(id);
                }
            }
        }
    }
}

fn parse_target(beacon: &str) -> Option<(CollectionName, ObjectId)> {
    let parsed = Beacon::parse(beacon)?;
    let name = CollectionName::parse(parsed.collection?).ok()?;
    Some((name, ObjectId::parse(parsed.id).ok()?))
}

impl CollectionRestore<'_> {
    /// Writes a file with the ids of the `targets` for each shared collection in which some are missing. Returns these
    /// collections, in the order of the files' numbers.
    pub(super) async fn save_missing_targets(
        &self,
        targets: UnlinkedTargets,
    ) -> Result<Vec<MissingTargets>> {
        let mut saved = Vec::new();
        for (name, ids) in targets.0 {
            // The advised command would not fill a collection that has a new name.
            if self.target.renames.name(name.as_str()) != name.as_str() {
                continue;
            }
            match self.is_shared_and_lacks_any(&name, &ids).await {
                Ok(true) => {}
                Err(error) if error.kind() != Kind::Unauthorised => return Err(error),
                _ => continue,
            }
            let lines = String::from_iter(ids.iter().map(|id| id.to_string() + "\n"));
            let file = self.missing_targets_file_name(saved.len());
            self.target.folder.save_file(&file, lines.as_bytes())?;
            saved.push(MissingTargets {
                collection: name.to_string(),
                archive: self.find_companion_archive(&name).await?,
            });
        }
        Ok(saved)
    }

    /// The path of the archive of the collection `name` that goes with the restored archive and lies beside it. `None` if
    /// there is none, or if the folder cannot be read, which must not fail the restore.
    async fn find_companion_archive(&self, name: &CollectionName) -> Result<Option<String>> {
        let path = &self.request.archive;
        if !self.archive.is_ours() || pipes::is_received(self.session, path) {
            return Ok(None);
        }
        let path = printed::absolute(path);
        let Some(folder) = Path::new(&path).parent().map(Path::to_path_buf) else {
            return Ok(None);
        };
        let session = self.session.clone();
        let read = move || DestinationContents::read(&session, &folder);
        let stock = match run_on_blocking_thread(read).await {
            Ok(stock) => stock,
            Err(error) if error.kind() == Kind::Interrupted => return Err(error),
            Err(_) => return Ok(None),
        };

        let holdings = &stock.holdings;
        let restored = stock.index_of_archive(&self.archive);
        let companion = restored.and_then(|at| holdings.companion_of_archive(at, name.as_str()));
        Ok(companion.map(|entry| printed::absolute(&stock.storage.path(&entry.file))))
    }

    async fn is_shared_and_lacks_any(
        &self,
        name: &CollectionName,
        ids: &BTreeSet<ObjectId>,
    ) -> Result<bool> {
        let server = || self.session.server_handle(&self.target.client);
        let Collection::Found(found) = server().collection(name).await? else {
            return Ok(false);
        };
        if found.has_tenants()? {
            return Ok(false);
        }
        for id in ids.iter().take(MAX_LOOKUPS) {
            if !server().has_object(name, &Key::of(*id)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn missing_targets_file_name(&self, position: usize) -> String {
        format!("missing-targets-{}-{position}.txt", self.number)
    }

    /// One sentence for each of the collections that [`Self::save_missing_targets`] has returned, with the command that
    /// restores its missing objects and changes no other.
    pub(super) fn advice_on_missing_targets(&self, all: &[MissingTargets]) -> Vec<String> {
        let advise = |(position, missing): (usize, &MissingTargets)| {
            let name = &missing.collection;
            let restore = match &missing.archive {
                Some(path) => PrintedCommand::of(Verb::Restore, path),
                None => PrintedCommand::of(Verb::Restore, name)
                    .with([Flag::Open("at", "TIME"), Flag::Open("from", "DEST")]),
            };
            let file = self.missing_targets_file_name(position);
            let file = printed::absolute(&self.target.folder.path().join(file));
            let restore = restore.with([
                Flag::Merge,
                Flag::on_conflict("skip"),
                Flag::Ids(format!("@{file}")),
                Flag::Url(self.target.client.address().to_owned()),
            ]);
            format!(
                "`{name}` lacks objects that these references point to; before a retry, run `{restore}`"
            )
        };
        all.iter().enumerate().map(advise).collect()
    }
}
