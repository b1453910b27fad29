//! `--switch-alias`: once the alias leads to the target, applications write there. A copy must then neither overwrite nor
//! delete the target.

use crate::commands::copy::CopyOptions;
use crate::commands::copy::request::{ALIAS, ALIASED};
use crate::commands::live::server::ServerHandle;
pub(in crate::commands::copy) use crate::commands::receiver::{
    alias_in_use as in_use, look_up_alias as look_up,
};
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::job::Member;
use crate::journal::State;
use crate::model::CollectionName;
use crate::weaviate::Client;

/// Refuses to take the alias from a third collection that the user was not asked about: another move has finished since
/// the job started. The alias now leads to `found`.
pub(in crate::commands::copy) fn check_not_taken(
    state: &State,
    (member, request): (Member, &CopyOptions),
    found: Option<&CollectionName>,
) -> Result<()> {
    let confirmed = ALIASED.of_member(member).of(state)?;
    let is_new = |name: &&CollectionName| {
        request.is_third(name) && confirmed.as_deref() != Some(name.as_str())
    };
    let Some(third) = found.filter(is_new) else {
        return Ok(());
    };
    let job = &state.job;
    let message = format!("the alias now leads to `{third}`, which job {job} does not copy");
    Err(Error::new(Kind::Mismatch, message)
.with_kept("the alias was not changed")
.with_hint(format!("applications may have written to `{third}`; to give up this move, run `elysiactl jobs cancel {job}`")))
}

/// The first alias of the job that already leads to its target, with that target.
pub(in crate::commands::copy) async fn find_switched(
    session: &Session,
    client: &Client,
    state: &State,
) -> Result<Option<(String, CollectionName)>> {
    let policy = session.first_contact();
    for (member, target) in (0..).zip(state.spec.identity.targets()) {
        let Some(alias) = ALIAS.of_member(member).of(state)? else {
            continue;
        };
        let name = CollectionName::parse(&alias)?;
        let found = ServerHandle::new(&policy, client)
            .alias_target(&name)
            .await?;
        if let Some(target) = found.filter(|found| found.as_str() == target) {
            return Ok(Some((alias, target)));
        }
    }
    Ok(None)
}

/// Refuses to delete or overwrite the targets of a job that has switched an alias.
pub(in crate::commands::copy) async fn check_not_switched(
    session: &Session,
    client: &Client,
    state: &State,
) -> Result<()> {
    let Some((alias, target)) = find_switched(session, client, state).await? else {
        return Ok(());
    };
    let job = &state.job;
    Err(in_use(&alias, &target).with_hint(format!(
        "run `elysiactl jobs resume {job}` to finish the move, or `elysiactl jobs cancel {job}` to keep everything as it is"
    )))
}
