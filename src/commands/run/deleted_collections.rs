//! A collection that a pattern has matched may be deleted before its backup ends. The run then continues without it.

use crate::commands::backup;
use crate::commands::driver::Driver;
use crate::commands::request::Work;
use crate::commands::run::outcomes::Outcomes;
use crate::error::{Kind, Result};
use crate::job::Verdict;
use crate::model::CollectionName;
use crate::session::Outcome;
use crate::session::server::Server;
use crate::weaviate::{Collection, Role};

/// True if the backup of a collection has failed, the user has not named it, and the server says that it does not exist.
pub(super) async fn was_deleted_during_backup(
    driver: &Driver<'_>,
    server: &Server,
    name: &CollectionName,
    outcome: &Result<Outcome>,
) -> bool {
    let may_be_the_cause = match outcome {
        Ok(outcome) => outcome.exit_code == Verdict::Incomplete.exit_code(),
        Err(error) => matches!(
            error.kind(),
            Kind::NotFound | Kind::SourceRefused | Kind::Mismatch
        ),
    };
    let is_its_name = |typed: &String| CollectionName::parse(typed).is_ok_and(|it| it == *name);
    let is_matched = driver
        .request
        .selector
        .as_ref()
        .is_some_and(|it| it.selects(name.as_str()) && !it.names.iter().any(is_its_name));
    if !may_be_the_cause || !is_matched || !matches!(driver.request.work, Work::Backup(_)) {
        return false;
    }
    let Ok(client) = server.new_client(Role::Source) else {
        return false;
    };
    let found = driver.session.server_handle(&client).collection(name);
    matches!(found.await, Ok(Collection::Missing))
}

/// Takes the `vanished` collections, given by their numbers, out of the run. If no other one is left, they count as
/// failed after all.
pub(super) async fn leave_out_deleted_collections(
    driver: &Driver<'_>,
    server: &Server,
    vanished: Vec<(usize, Result<Outcome>)>,
    outcomes: &mut Outcomes,
) {
    let session = driver.session;
    let Work::Backup(all) = &driver.request.work else {
        return;
    };
    let are_all = vanished.len() == all.len();
    for (number, outcome) in vanished {
        let name = all[number].collection.as_str();
        if are_all {
            outcomes.add_job_result(&*session.reporter, name, outcome);
            continue;
        }
        session.emit_note(&format!(
            "`{name}` was deleted while the backup ran, and is left out"
        ));
        outcomes.vanished.push(name.to_owned());
        if let Err(error) =
            backup::discard_backup_of_deleted_collection(session, server, &all[number]).await
        {
            session.warn(&format!("the unfinished job of `{name}` is kept: {error}"));
        }
    }
}
