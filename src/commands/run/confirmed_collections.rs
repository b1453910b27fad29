//! Identifies the collections of a clear when its run starts. `--force` holds for these collections, and not for others
//! that have their names when the run is resumed by its id.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::RunFolder;
use crate::live::handle::CollectionHandle;
use crate::live::identity::{IdentityMarks, identify_collection, read_witnesses_across_tenants};
use crate::live::lookup;
use crate::model::CollectionName;
use crate::printed;
use crate::recorded::is_resumable_exit_code;
use crate::session::Session;
use crate::weaviate::{Client, Collection};

const FILE: &str = "identity.json";

/// The identity marks of each collection that could be inspected when the run started, by its name.
#[derive(Default)]
pub(super) struct ConfirmedCollections(BTreeMap<String, IdentityMarks>);

impl ConfirmedCollections {
    /// Reads the identity marks of the collections with these `names`. One that is missing, forbidden or not loaded is
    /// no error here, because its job reports that.
    pub async fn read_identities_from_server(
        session: &Session,
        client: &Arc<Client>,
        names: &[&CollectionName],
    ) -> Result<Self> {
        let mut all = BTreeMap::new();
        client.stop_waiting_for_shards();
        for name in names {
            match fetch_collection_identity_marks(session, client, name).await {
                Ok(marks) => all.extend(marks.map(|marks| (name.to_string(), marks))),
                Err(error) if error.unloaded().is_some() => {}
                Err(error) if is_resumable_exit_code(error.kind().exit_code()) => {
                    return Err(error);
                }
                Err(_) => drop(all.insert(name.to_string(), IdentityMarks::default())),
            }
        }
        Ok(ConfirmedCollections(all))
    }

    pub fn save(&self, folder: &RunFolder) -> Result<()> {
        let text = serde_json::to_vec(&self.0)
            .map_err(|cause| Error::new(Kind::Failed, "cannot record the run").with_cause(cause))?;
        folder.save(FILE, &text)
    }

    pub fn read(session: &Session, run: &JobId) -> Result<Self> {
        let text = session.state.read_run_file(run, FILE)?.unwrap_or_default();
        session
            .state
            .parse_run_file(run, FILE, &text)
            .map(ConfirmedCollections)
    }

    /// Fails if the collection `name` is not the same collection that had this name when the run started.
    pub async fn check_same_collection(
        &self,
        session: &Session,
        client: &Client,
        name: &CollectionName,
        run: &JobId,
    ) -> Result<()> {
        let why = match self.0.get(name.as_str()) {
            None => format!(
                "there was no collection `{name}` when the run started, or it was not loaded"
            ),
            Some(marks) => {
                let same =
                    identify_collection(&session.context().policy, client, name, marks).await?;
                if same.is_proven() || same.has_no_comparable_witness() {
                    return Ok(());
                }
                same.reason_unproven()
            }
        };
        let hint = format!(
            "run `{}` to end the run; `elysiactl col clear` shows the plan for the current \
             collection",
            printed::jobs_cancel(&run)
        );
        Err(Error::new(
            Kind::Mismatch,
            format!("run {run} does not clear `{name}`: {why}"),
        )
        .with_kept("nothing was deleted from it")
        .with_hint(hint))
    }
}

/// The marks that identify the collection `name`; `None` if there is no such collection.
async fn fetch_collection_identity_marks(
    session: &Session,
    client: &Arc<Client>,
    name: &CollectionName,
) -> Result<Option<IdentityMarks>> {
    let Collection::Found(definition) = session.server_handle(client).collection(name).await?
    else {
        return Ok(None);
    };
    let mut marks = IdentityMarks::from_shard_names(
        lookup::wait_for_shard_names(session, client, name, &definition)
            .await?
            .shards,
    );
    if marks.relies_on_witnesses() {
        let live = CollectionHandle::new(session, client, name, &definition);
        let readable = live.fetch_active_tenants().await?;
        marks.add_witnesses(read_witnesses_across_tenants(&live, &readable).await?);
    }
    Ok(Some(marks))
}
