//! Words the refusal of `col restore --all` for collections that exist and are not empty.
//!
//! One error names all of them, and offers each choice once. Each further collection keeps an error of its own for the
//! JSON summary.

use super::{Triage, name_flag, restore_command, verified_merge_command, with_linked_archives};
use crate::commands::restore::ArchivePlan;
use crate::commands::restore::replacement_checks::would_accept_replace;
use crate::error::{Error, Kind, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::printed::{Flag, PrintedCommand};

/// Why a collection does not count as empty, from the most certain reason to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupancy {
    Objects,
    InactiveTenants,
}

/// Gives the first occupied collection among the `results` an error that names the others too.
pub(super) fn refuse_together(group: &[ArchivePlan], results: &mut [Triage]) -> Result<()> {
    let mut occupied: Vec<&ArchivePlan> = Vec::new();
    let mut least_certain = Occupancy::Objects;
    for (planned, result) in group.iter().zip(results.iter_mut()) {
        let Triage::Occupied(occupancy, _) = *result else {
            continue;
        };
        // A printed command takes its archives from one folder.
        let folder = planned.request.archive.parent();
        if occupied
            .first()
            .is_none_or(|first| first.request.archive.parent() == folder)
        {
            occupied.push(planned);
            least_certain = least_certain.max(occupancy);
        } else {
            *result = Triage::Held(refusal(&[planned], occupancy, group)?);
        }
    }
    if let Some(first) = occupied.first() {
        results[first.target.member as usize] =
            Triage::Held(refusal(&occupied, least_certain, group)?);
    }
    Ok(())
}

/// The error that refuses the `occupied` collections of the `group`.
pub(super) fn refusal(
    occupied: &[&ArchivePlan],
    occupancy: Occupancy,
    group: &[ArchivePlan],
) -> Result<Error> {
    let names: Vec<String> = occupied
        .iter()
        .map(|it| it.target.name.to_string())
        .collect();
    let names = list_first_names_for_message(names.iter());
    let message = match (occupied, occupancy) {
        ([_], Occupancy::Objects) => format!("collection {names} already exists and holds objects"),
        ([_], Occupancy::InactiveTenants) => format!(
            "collection {names} already exists and has inactive tenants, which may hold objects"
        ),
        (_, Occupancy::Objects) => format!("collections {names} already exist and hold objects"),
        (_, Occupancy::InactiveTenants) => {
            format!("collections {names} already exist and hold objects or inactive tenants")
        }
    };
    let kept = match occupied {
        [_] => format!("{names} was not changed"),
        _ => "these collections were not changed".to_owned(),
    };
    Ok(Error::new(Kind::TargetRefused, message)
        .with_kept(kept)
        .with_hint(choices(occupied, group)?))
}

/// The hint that offers to merge into the `occupied` collections, to leave them out, or to replace them.
fn choices(occupied: &[&ArchivePlan], group: &[ArchivePlan]) -> Result<String> {
    let mut hint = format!(
        "to add the archived objects and keep those that were written since the backup, run `{}`",
        verified_merge_command(occupied, group)?
    );
    if let Some(replace) = replace_command(occupied, group)? {
        hint += &format!("; to return to the backup and lose all later changes, run `{replace}`");
    }
    hint += "; afterwards, run this command again";
    let unchanged = match occupied {
        [_] => "it as it is",
        _ => "them as they are",
    };
    if occupied.len() < group.len() {
        let names: Vec<&str> = occupied
            .iter()
            .map(|it| it.archive.header().collection.as_str())
            .collect();
        let without = PrintedCommand::same().with([Flag::Exclude(names.join(","))]);
        hint += &format!("; to leave {unchanged}, run `{without}`");
    } else {
        // Without any collection, the command would have nothing to do.
        hint += &format!("; to leave {unchanged}, do nothing");
    }
    Ok(hint)
}

/// The command that makes the `occupied` collections equal to their archives. `None` if it would be refused, or would
/// replace more than the user has selected in these collections.
fn replace_command(
    occupied: &[&ArchivePlan],
    group: &[ArchivePlan],
) -> Result<Option<PrintedCommand>> {
    let is_replaceable = |planned: &&ArchivePlan| {
        let request = &planned.request;
        request.tenants.is_empty()
            && request.reading.tenant_for_all.is_none()
            && !request.subset.selects_objects()
            && would_accept_replace(request, &planned.stored)
    };
    // References follow a new name only if the command restores that collection too.
    let mut others = with_linked_archives(occupied, group)?;
    others.retain(|linked| {
        occupied
            .iter()
            .all(|it| it.target.member != linked.target.member)
    });
    if !occupied.iter().all(is_replaceable) || others.iter().any(|it| name_flag(it).is_some()) {
        return Ok(None);
    }
    Ok(Some(restore_command(
        occupied,
        &[Flag::Replace, Flag::Verify],
    )))
}
