//! Records where the source of a copy is, so that its address and identity can be checked.
//!
//! A copy works on two live collections. The job's state records the server of the target, as for a restore. This
//! module stores the server of the source beside it, and lets the same checks run on the source.

use super::{IdentityMarks, IsSameCollection, save_current_collection_marks};
use crate::error::Result;
use crate::journal::{JobFolder, Note, NoteName, Reached, State};
use crate::model::CollectionName;
use crate::session::Session;
use crate::weaviate::Client;

/// The note in the state of a copy that holds the address of the source server.
const SOURCE_ADDRESS: Note<String> = Note::new(NoteName::SOURCE_ADDRESS);

/// Records in the state of a copy the address of the source server, and how the command has reached that server.
pub(crate) fn record_source_address(state: &mut State, client: &Client, reached: Option<&Reached>) {
    SOURCE_ADDRESS.set(state, &client.address().to_owned());
    state.source_reached = reached.cloned();
}

/// Returns the state of a copy with the server and name of its source in the place of those of its target. The checks
/// of address and identity, which read the target's fields, then apply to the source.
pub fn state_with_source_as_target(state: &State) -> Result<State> {
    let mut state = state.clone();
    state.address = SOURCE_ADDRESS.of(&state)?;
    state.reached = state.source_reached.take();
    let identity = &mut state.spec.identity;
    identity.target.clone_from(&identity.source);
    Ok(state)
}

/// Records the new address of the source server in a copy that continues because of `--moved`. If the identity of the
/// source collection is not proven, also records the current collection as the source. This is the counterpart of
/// [`record_moved_server_address`](super::record_server_address_if_moved), which handles the target.
pub(crate) async fn record_moved_source_address(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    reached: Option<&Reached>,
    name: &CollectionName,
    same: &IsSameCollection,
) -> Result<()> {
    if !session.is_moved {
        return Ok(());
    }
    folder.update_state(|state| record_source_address(state, client, reached))?;
    if same.is_proven() {
        Ok(())
    } else {
        save_current_collection_marks(
            session,
            folder,
            client,
            name,
            IdentityMarks::read_for_copy_source(folder, name)?,
        )
        .await
    }
}
