//! The dry run of a restore: checks what the real run checks before its first write, and counts conflicts of a merge.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::OnceCell;

use crate::commands::diff;
use crate::commands::diff::RestoredPart;
use crate::commands::restore::plan;
use crate::commands::restore::precheck::Taken;
use crate::commands::restore::precheck::contents::Contents;
use crate::commands::restore::retry::recognise;
use crate::commands::restore::{Looked, RestoreRequest};
use crate::commands::session::estimate;
use crate::commands::session::{Outcome, Session};
use crate::commands::target::{check_merge, fate_of_conflicts, refuse_conflicts};
use crate::count::{counted, grouped};
use crate::error::Result;
use crate::job::ConflictPolicy;
use crate::weaviate::Collection;

/// Makes the same decisions as the real run and shows the plan. Changes nothing.
pub(super) async fn dry_run(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
) -> Result<Outcome> {
    let contents = OnceCell::new();
    let decided = decide(session, request, looked, &contents).await;
    let conflicts = match &decided {
        Ok(Some(conflicts)) => conflicts.words(request.on_conflict),
        _ => plan::conflicts(request, looked).to_owned(),
    };
    let selects = request.subset.selects_objects();
    let selected = contents.get().filter(|_| selects).map(|it| it.count);
    let mut plan = plan::plan_with(request, looked, (&conflicts, selected));
    let (archive, selection) = (&looked.archive, &looked.selection);
    let objects = selected.unwrap_or_else(|| looked.expected(request));
    estimate::describe_restore(session, &mut plan, archive, selection, objects).await;
    session.show_plan(&plan);
    match decided? {
        Some(Conflicts { differ, .. })
            if differ > 0 && request.on_conflict == ConflictPolicy::Fail =>
        {
            Err(refuse_conflicts(
                &looked.name,
                request.rules(&looked.archive).words,
                differ,
            ))
        }
        _ => Ok(Outcome::default()),
    }
}

/// Refuses what the real run would refuse before its first write. For a merge, counts the conflicts.
async fn decide(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
    contents: &OnceCell<Contents>,
) -> Result<Option<Conflicts>> {
    looked.check_server(session, request).await?;
    if session.check_unfinished(&looked.identity, &looked.client)? {
        return Ok(None);
    }
    looked.existing(session, request).check(None).await?;
    if let Some(retry) = &request.retry {
        let folder = session.state.open_job(&retry.job)?;
        recognise(session, (&folder, &folder.state()?), looked).await?;
    }
    let taken = looked
        .precheck(session, request, contents)
        .inspect()
        .await?;
    let Collection::Found(found) = &looked.there else {
        return Ok(None);
    };
    let definitions = (&looked.fitted.definition, found);
    let rules = request.rules(&looked.archive);
    check_merge(session, rules, &looked.name, definitions)?;
    match request.moves_objects(&looked.archive) {
        true => count_conflicts(session, request, looked, taken)
            .await
            .map(Some),
        false => Ok(None),
    }
}

/// The result of comparing the archive with the collection to merge into.
struct Conflicts {
    differ: u64,
    equal: u64,
    new: u64,
}

impl Conflicts {
    fn words(&self, policy: ConflictPolicy) -> String {
        format!(
            "different: {}{}; equal: {}; new: {}",
            counted(self.differ, "existing object"),
            fate_of_conflicts(policy),
            grouped(self.equal),
            grouped(self.new)
        )
    }
}

/// Compares like `--verify`; reads both ends once.
async fn count_conflicts(
    session: &Session,
    request: &RestoreRequest,
    looked: &Looked,
    taken: Taken,
) -> Result<Conflicts> {
    // The comparison must not print its own plan and progress.
    let quiet = Session {
        reporter: Arc::new(crate::event::Silent),
        ..session.clone()
    };
    let part = RestoredPart {
        archive: looked.archive.clone(),
        selection: taken.selection,
        definition: looked.fitted.definition.clone(),
        connection: &request.connection,
        renames: looked.renames.clone(),
        name: &looked.name,
        rejected: BTreeSet::new(),
        merged: true,
        keeps: false,
    };
    let comparison = diff::verify_restore(&quiet, part);
    let found = session.stop.cuts_short(comparison).await;
    let found = found.map_err(diff::of_target)?;
    let (differ, new) = (found.counts.different, found.counts.missing);
    let others = differ + new + found.counts.repeated;
    Ok(Conflicts {
        differ,
        equal: found.one.objects.saturating_sub(others),
        new,
    })
}
