//! Continues a copy or a sync of several collections without those that a server has not loaded.
//!
//! The command first waits for them, because the server may still be starting. Then it leaves them out, with those that
//! refer to them, and runs a job for the others. That job records what is left out, so no attempt of it exits with 0.
//! A standby whose source has dropped a vector is left out in the same way.

use std::collections::BTreeSet;

use crate::commands::copy::{CopyOptions, copy_and_tell_if_retryable};
use crate::commands::driver::Driver;
use crate::commands::request::{LeftOut, Work};
use crate::error::{Error, Result};
use crate::live::lookup;
use crate::model::{CollectionName, ReferenceGraph, Tenant};
use crate::session::Outcome;
use crate::session::server::Server;
use crate::weaviate::{Client, Role, TenantStatus};

/// Copies the requested collections, without those that a server has not loaded. Returns the outcome of the job, and
/// the collections that were left out.
pub(in crate::commands) async fn copy_loaded_collections(
    driver: &Driver<'_>,
    [source, target]: [&Server; 2],
    requests: &[CopyOptions],
) -> (Result<Outcome>, Vec<LeftOut>) {
    let mut request = driver.request.clone();
    let mut all = requests.to_vec();
    let mut left_out = Vec::new();
    // Applications move to all collections at once, or to none.
    let moves_together = |it: &CopyOptions| it.switch_alias.is_some() || it.block_writes.is_some();
    let is_divisible = !driver.is_resumed_by_id && !requests.iter().any(moves_together);
    loop {
        let driver = Driver {
            request: &request,
            ..driver.clone()
        };
        let error = match copy_and_tell_if_retryable(&driver, source, target, &all).await {
            (Err(error), true)
                if is_divisible && all.len() > 1 && concerns_one_collection(&error) =>
            {
                error
            }
            (outcome, _) => return (outcome, left_out),
        };
        let more = match find_collections_to_omit(&driver, [source, target], &all, &error).await {
            Ok(more) if (1..all.len()).contains(&more.len()) => more,
            Ok(_) => return (Err(error), left_out),
            Err(other) => return (Err(other), left_out),
        };
        all.retain(|options| {
            more.iter()
                .all(|part| part.subject != options.collection.as_str())
        });
        request.work = Work::Copy(all.clone());
        request.left_out.extend(more.iter().cloned());
        left_out.extend(more);
    }
}

fn concerns_one_collection(error: &Error) -> bool {
    error.unloaded().is_some() || error.refused_standby().is_some()
}

/// Returns the collections to leave out: those that a server has not loaded or whose standby is refused, preceded by
/// those that refer to them. `first` is the error that has revealed one of them.
async fn find_collections_to_omit(
    driver: &Driver<'_>,
    [source, target]: [&Server; 2],
    all: &[CopyOptions],
    first: &Error,
) -> Result<Vec<LeftOut>> {
    let source = source.new_client(Role::Source)?;
    let target = target.new_client(Role::Target)?;

    let mut left_out = Vec::new();
    let mut unloaded = Vec::new();
    let mut collections = Vec::new();
    for (place, request) in all.iter().enumerate() {
        let mut found = None;
        if first.refused_standby() == Some(request.name.as_str()) {
            found = Some(describe_left_out_collection(request, first));
        }
        let mut targets = BTreeSet::new();
        for (client, name) in [(&source, &request.collection), (&target, &request.name)] {
            let is_first = first
                .unloaded()
                .is_some_and(|it| it.server == client.address() && it.collection == name.as_str());
            if is_first {
                found = Some(describe_left_out_collection(request, first));
            } else if found.is_none() {
                let error = probe_for_unloaded_error(client, name, request).await;
                found = error.map(|it| describe_left_out_collection(request, &it));
            }
        }

        match found {
            Some(part) => {
                left_out.push(part);
                unloaded.push(place);
            }
            None => {
                let live = lookup::connect_and_find_collection(
                    driver.session,
                    &source,
                    &request.collection,
                )
                .await?;
                targets = live.definition.referred_collections()?;
                targets.retain(|_| !request.skip_references);
            }
        }
        collections.push((&request.collection, targets));
    }

    for it in ReferenceGraph::among(&collections).dependents(&unloaded) {
        let name = &all[it.collection].collection;
        let cause = &all[it.cause].collection;
        let error = Error::new(
            first.kind(),
            format!("`{name}` is left out, because it refers to `{cause}`"),
        );
        // Insert it at the front, because the last error becomes that of the command and should name a collection that
        // is not loaded.
        left_out.insert(0, LeftOut::from_error(name.as_str(), &error));
    }
    Ok(left_out)
}

/// Returns the error if the server has not loaded the selected part of a collection. Any other error gives `None`,
/// because the job will report it.
async fn probe_for_unloaded_error(
    client: &Client,
    name: &CollectionName,
    request: &CopyOptions,
) -> Option<Error> {
    let mut chosen = None;
    if !request.tenants.is_empty() {
        let mut all = client.tenants().list(name).await.ok()?;
        all.retain(|it| it.status == TenantStatus::Hot && request.selects_tenant(&it.name));
        chosen = Some(Vec::from_iter(all.iter().map(|it| Tenant::named(&it.name))));
    }
    let error = client.expect_loaded(name, chosen.as_deref()).await.err()?;
    error.unloaded().is_some().then_some(error)
}

/// Builds the entry that reports a collection as left out because of `error`, with a hint on what to do next.
fn describe_left_out_collection(request: &CopyOptions, error: &Error) -> LeftOut {
    let name = request.collection.as_str();
    let next = match request.sync {
        _ if error.refused_standby().is_some() => None,
        Some(_) => Some(format!(
            "until it is back, --exclude {name} spares each sync the wait"
        )),
        None => Some(format!(
            "once it is back, copy `{name}` in a command of its own"
        )),
    };
    let hint = Vec::from_iter(error.hint().into_iter().chain(next.as_deref())).join("; ");
    let error = Error::new(error.kind(), error.message())
        .with_kept(format!(
            "`{name}` is left out, and the others were not stopped by it"
        ))
        .with_hint(hint);
    LeftOut::from_error(name, &error)
}
