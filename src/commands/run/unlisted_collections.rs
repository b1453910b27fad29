//! Finds the collections that earlier backups have saved, and that the API key may no longer read.
//!
//! The server leaves them out of its list. A run without them would record them as deleted, and a restore of all
//! collections would then leave them out. So they stay in the run, where their jobs fail.

use std::path::PathBuf;

use crate::catalog::{self, Choice};
use crate::error::Result;
use crate::inventory::DestinationContents;
use crate::live::permissions;
use crate::model::{CollectionName, Selector};
use crate::recorded::is_resumable_exit_code;
use crate::session::{Session, run_on_blocking_thread};
use crate::weaviate::{Client, Connection, Role};

/// Where the earlier backups of a server are.
pub(crate) struct EarlierBackups {
    pub destination: PathBuf,
    /// The label or the address of the cluster.
    pub cluster: String,
}

impl EarlierBackups {
    /// The archived collections that `selector` selects, that are not among the `listed` ones, and that the key may not
    /// read.
    pub async fn find_forbidden_collections(
        self,
        session: &Session,
        connection: &Connection,
        selector: &Selector,
        listed: &[CollectionName],
    ) -> Result<Vec<CollectionName>> {
        let client = Client::new(connection, Role::Source)?;
        if !permissions::may_have_unlisted_collections(session, &client, listed.is_empty()).await? {
            return Ok(Vec::new());
        }

        let own_session = session.clone();
        let own_selector = selector.clone();
        let archived = run_on_blocking_thread(move || {
            let stock = DestinationContents::read(&own_session, &self.destination)?;
            let choice = catalog::choose_archives_to_restore(&stock.holdings, &self.cluster);
            Ok(collections_last_seen(&choice, &own_selector))
        });
        let mut unlisted = match archived.await {
            Ok(archived) => archived,
            Err(error) if is_resumable_exit_code(error.kind().exit_code()) => return Err(error),
            // The first backup has no destination yet, and the jobs tell better what else is wrong with it.
            Err(_) => return Ok(Vec::new()),
        };
        unlisted.retain(|it| !listed.contains(it));
        permissions::forbidden_collections(session, &client, unlisted).await
    }
}

/// The selected collections that have an archive, and that no backup has found deleted or replaced since. One that
/// patterns have selected and never seen is left out, because another key has saved it by its name.
pub(in crate::commands) fn collections_last_seen(
    choice: &Choice<'_>,
    selector: &Selector,
) -> Vec<CollectionName> {
    let all = choice.collections.values();
    let seen = all.filter(|it| !it.archives.is_empty() && it.absence.is_none());
    let selected = seen.filter(|chosen| {
        let name = chosen.collection;
        let mut runs = choice.unfiltered_backup_runs_of_server();
        let is_typed_apart = |rank: &usize| {
            let typed = &choice.holdings.runs[*rank].selector;
            !typed.has_pattern() && typed != selector
        };
        let was_always_hidden = chosen.meant_by.iter().all(is_typed_apart)
            && runs.any(|(_, run)| run.selector.has_pattern() && run.selector.selects(name));
        selector.selects(name) && !was_always_hidden
    });
    Vec::from_iter(selected.flat_map(|it| CollectionName::parse(it.collection)))
}
