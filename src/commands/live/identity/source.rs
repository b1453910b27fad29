//! The source of a copy. A copy has two live ends: its job records the target like a restore does, and the source here.

use super::{Marks, Same, mark_again};
use crate::commands::session::Session;
use crate::error::Result;
use crate::journal::{JobFolder, Note, Reached, State};
use crate::model::CollectionName;
use crate::weaviate::Client;

/// The address of the source.
const ADDRESS: Note<String> = Note::named("source address");

/// Records where the source is.
pub(crate) fn note_source(state: &mut State, client: &Client, reached: Option<&Reached>) {
    ADDRESS.set(state, &client.address().to_owned());
    state.source_reached = reached.cloned();
}

/// The state of a copy with its source in the place of its target, for the checks of a live end.
pub fn as_source(state: &State) -> Result<State> {
    let mut state = state.clone();
    state.address = ADDRESS.of(&state)?;
    state.reached = state.source_reached.take();
    let identity = &mut state.spec.identity;
    identity.target.clone_from(&identity.source);
    Ok(state)
}

/// Like [`record_move`](super::record_move), for the source.
pub(crate) async fn record_source_move(
    session: &Session,
    folder: &JobFolder,
    (client, reached): (&Client, Option<&Reached>),
    name: &CollectionName,
    same: &Same,
) -> Result<()> {
    if !session.is_moved {
        return Ok(());
    }
    folder.update_state(|state| note_source(state, client, reached))?;
    match same.is_yes() {
        true => Ok(()),
        false => {
            mark_again(
                session,
                folder,
                client,
                name,
                Marks::of_source(folder, name)?,
            )
            .await
        }
    }
}
