//! Identifies the collection of an unfinished clear.

use crate::commands::clear::{ClearInactive, ClearOptions};
use crate::commands::live::identity::{Marks, Same, ask, ask_activating};
use crate::commands::session::Session;
use crate::error::Result;
use crate::journal::{JobFolder, State};
use crate::weaviate::Client;

/// Compares the collection with the job's. Activates tenants for that if the job may, and if nothing else identifies
/// it.
pub(super) async fn ask_for(
    session: &Session,
    request: &ClearOptions,
    client: &Client,
    (folder, state): (&JobFolder, &State),
) -> Result<Same> {
    let (policy, name) = (session.context().policy, &request.collection);
    let marks = Marks::read(folder, state, name)?;
    match request.inactive == ClearInactive::Activate && !session.is_dry_run {
        true => ask_activating(&policy, client, name, &marks, folder).await,
        false => ask(&policy, client, name, &marks).await,
    }
}
