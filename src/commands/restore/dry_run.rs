//! The dry run of a restore: checks what the real run checks before its first write, and counts conflicts of a merge.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::diff;
use crate::commands::diff::RestoredPart;
use crate::commands::driver::Earlier;
use crate::commands::restore::precheck::Taken;
use crate::commands::restore::retry::recognise;
use crate::commands::restore::{Looked, plan};
use crate::commands::session::{Session, estimate};
use crate::commands::target::{ConflictCounts, check_merge, refuse_conflicts};
use crate::error::Result;
use crate::job::{ConflictPolicy, Identity};
use crate::weaviate::Collection;

/// Makes the same decisions as the real run and shows the plan. Changes nothing.
pub(super) async fn dry_run(
    session: &Session,
    identity: &Identity,
    looked: &Looked,
    earlier: Option<&Earlier>,
) -> Result<()> {
    let request = &looked.request;
    let decided = decide(session, identity, looked, earlier).await;
    let conflicts = match &decided {
        Ok(Some(conflicts)) => conflicts.words(request.on_conflict),
        _ => plan::conflicts(looked).to_owned(),
    };
    let selects = request.subset.selects_objects();
    let selected = looked.contents.get().filter(|_| selects).map(|it| it.count);
    let mut plan = plan::plan_with(looked, &conflicts, selected);
    let (archive, selection) = (&looked.archive, &looked.selection);
    let objects = selected.unwrap_or_else(|| looked.expected());
    estimate::describe_restore(session, &mut plan, archive, selection, objects).await;
    session.show_plan(&plan);
    let different = decided?.map_or(0, |conflicts| conflicts.different);
    if different > 0 && request.on_conflict == ConflictPolicy::Fail {
        return Err(refuse_conflicts(
            &looked.name,
            looked.rules().words,
            different,
        ));
    }
    Ok(())
}

/// Refuses what the real run would refuse before its first write. For a merge, counts the conflicts.
async fn decide(
    session: &Session,
    identity: &Identity,
    looked: &Looked,
    earlier: Option<&Earlier>,
) -> Result<Option<ConflictCounts>> {
    looked.check(session, earlier).await?;
    if earlier.is_some() {
        return Ok(None);
    }
    looked.existing(session).check(None).await?;
    if let Some(retry) = &looked.request.retry {
        let folder = session.state.open_job(&retry.job)?;
        recognise(session, identity, &folder, looked).await?;
    }
    let taken = looked.precheck(session).inspect().await?;
    let Collection::Found(found) = &looked.there else {
        return Ok(None);
    };
    let definitions = (&looked.fitted.definition, found);
    check_merge(session, looked.rules(), &looked.name, definitions)?;
    if !looked.request.moves_objects(&looked.archive) {
        return Ok(None);
    }
    count_conflicts(session, looked, taken).await.map(Some)
}

/// Compares like `--verify`; reads both ends once.
async fn count_conflicts(
    session: &Session,
    looked: &Looked,
    taken: Taken,
) -> Result<ConflictCounts> {
    // The comparison must not print its own plan and progress.
    let quiet = Session {
        reporter: Arc::new(crate::event::Silent),
        ..session.clone()
    };
    let part = RestoredPart {
        archive: looked.archive.clone(),
        selection: taken.selection,
        definition: looked.fitted.definition.clone(),
        client: &looked.client,
        renames: looked.renames.clone(),
        name: &looked.name,
        rejected: BTreeSet::new(),
        merged: true,
        keeps: false,
    };
    let comparison = diff::verify_restore(&quiet, part);
    let found = session.stop.cuts_short(comparison).await;
    let found = found.map_err(diff::of_target)?;
    let (different, new) = (found.counts.different, found.counts.missing);
    let others = different + new + found.counts.repeated;
    Ok(ConflictCounts {
        different,
        equal: found.one.objects.saturating_sub(others),
        new,
    })
}
