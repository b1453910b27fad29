//! Repeats the result of a finished restore if the target collection is unchanged since then.

use std::path::Path;

use crate::commands::compare::diff;
use crate::commands::compare::diff::{Comparison, RestoredPart};
use crate::commands::compare::verify::stage;
use crate::commands::inventory::reading;
use crate::commands::listing::reconcile;
use crate::commands::receiver::changes_since;
use crate::commands::restore::ArchivePlan;
use crate::commands::session::add_to_report;
use crate::commands::session::earlier_outcome;
use crate::commands::session::{Outcome, Session};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::Verdict;
use crate::journal::State;
use crate::model::CollectionName;
use crate::weaviate::Client;

/// The result of the finished job; `None` for a merge that has something to do again.
pub(super) async fn answer_again(
    session: &Session,
    client: &Client,
    group: &[ArchivePlan],
    state: &State,
) -> Result<Option<Outcome>> {
    if let Some(began) = state.address.as_deref()
        && began != client.address()
        && !session.is_moved
    {
        let here = client.address();
        let (job, target) = (&state.job, &state.spec.identity.target);
        let what = format!(
            "job {job} restored `{target}` at {began}, and this command connects to {here}"
        );
        return Err(Error::new(Kind::Mismatch, what)
            .with_kept("nothing was changed by this command")
            .with_hint(format!("pass --restart to restore it at {here}, too")));
    }
    let (is_merge, different) = (state.spec.identity.merge, Verdict::Different.exit_code());
    if is_merge && state.exit_code == Some(different) {
        return Ok(None);
    }
    for planned in group {
        check_is_as_left(session, planned, state).await?;
    }
    let mut verified = Vec::new();
    for planned in group {
        let is_in_use =
            planned.aliased.as_ref() == Some(&planned.name) && stage::WANTED.is_in(state);
        let is_wanted = planned.request.verify && !session.is_dry_run && !is_in_use;
        if (is_wanted || is_merge) && planned.request.moves_objects(&planned.archive) {
            let allowed = (planned.request.merge, planned.request.keeps_existing());
            let found = compare(session, planned, state, allowed).await?;
            if is_merge && found.verdict_of_job() == Verdict::Different {
                return Ok(None);
            }
            verified.extend(is_wanted.then_some(found));
        }
    }
    if !session.is_dry_run {
        // Its run may have been killed before it released them. What is left only keeps them from a prune for a while.
        let _ = reading::forget(&state.spec.identity, state.archives.iter().map(Path::new));
    }
    let archives = match group {
        [_] => "this archive",
        _ => "these archives",
    };
    let mut outcome = earlier_outcome(session, state)?;
    for found in &verified {
        add_comparison(session, found, state, &mut outcome)?;
    }
    let rest = if outcome.exit_code == different {
        ", but differences were found; pass --merge to write the objects again"
    } else {
        "; nothing to do"
    };
    let note = format!("job {} already restored {archives}{rest}", state.job);
    session.reporter.event(&Event::Note(&note));
    Ok(Some(outcome))
}

async fn check_is_as_left(session: &Session, planned: &ArchivePlan, state: &State) -> Result<()> {
    let (client, name) = (&planned.client, &planned.name);
    if let Some(alias) = planned
        .request
        .switch_alias
        .as_ref()
        .filter(|_| state.exit_code == Some(0))
    {
        // Behind the alias, changes are those of applications.
        if planned.aliased.as_ref() == Some(name) {
            return Ok(());
        }
        let error = changed_since(
            name,
            state,
            &format!("alias `{alias}` no longer leads to it"),
        );
        return Err(error.with_hint("restore under another name"));
    }
    let has_tenants = planned.wanted.definition.has_tenants()?;
    match changes_since(session, (client, name), state, has_tenants).await? {
        None => Ok(()),
        Some(why) => Err(changed_since(name, state, &why)),
    }
}

fn changed_since(name: &CollectionName, state: &State, why: &str) -> Error {
    Error::new(
        Kind::Mismatch,
        format!(
            "job {} already restored this archive into `{name}`, but the collection may have changed since: {why}",
            state.job
        ),
    )
    .with_hint(match state.spec.identity.merge { true => "to merge again, run the command without --resume", false => "restore under another name, or pass --merge to restore into it; if it is deleted, pass --restart instead of --resume" })
}

/// Compares the objects, which may have changed although their number has not.
/// `merged` allows further objects, and `keeps` allows other versions of the archived ones.
pub(super) async fn compare(
    session: &Session,
    planned: &ArchivePlan,
    state: &State,
    (merged, keeps): (bool, bool),
) -> Result<Comparison> {
    let folder = session.state.open_job(&state.job)?;
    let rejected = reconcile::read_rejected(&folder, planned.member)?;
    let taken = planned.precheck(session).inspect().await?;
    let part = RestoredPart {
        archive: planned.archive.clone(),
        selection: taken.selection,
        definition: planned.fitted.definition.clone(),
        client: &planned.client,
        renames: planned.renames.clone(),
        name: &planned.name,
        rejected,
        merged,
        keeps,
    };
    let comparison = diff::verify_restore(session, part);
    session.stop.cuts_short(comparison).await
}

/// Adds a comparison to the outcome. If the job was not verified yet, records it as the job's own.
fn add_comparison(
    session: &Session,
    found: &Comparison,
    state: &State,
    outcome: &mut Outcome,
) -> Result<()> {
    outcome.exit_code = outcome.exit_code.max(found.verdict_of_job().exit_code());
    let sentences = found.sentences();
    sentences.iter().for_each(|sentence| session.warn(sentence));
    outcome.notes.extend(sentences);
    if stage::WANTED.is_in(state) {
        return Ok(());
    }
    let folder = session.state.open_job(&state.job)?;
    add_to_report(&folder, "verification", found.report())?;
    add_to_report(&folder, "exit_code", outcome.exit_code.into())?;
    folder.update_state(|state| {
        stage::WANTED.set(state);
        state.exit_code = Some(outcome.exit_code);
    })?;
    Ok(())
}
