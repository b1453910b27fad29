//! `col diff`: compares every object of two ends, each a collection or an archive. Also verifies backups and restores.
//!
//! Both ends are read completely in the order of (tenant, id) and merged. `col diff` writes nothing, activates no
//! tenant and starts over after an interruption; the comparison at the end of a job records its `steps`. An archive and a
//! collection are compared in up to four ranges of keys at the same time. Memory holds two pages of each end and range,
//! and the differences that are shown.

mod after_backup;
mod after_copy;
mod after_restore;
mod definition;
mod difference_text;
mod end;
mod job_report;
mod judge;
mod late_writes;
mod live;
mod merge;
mod objects;
mod reading;
mod renamed_references;
mod report;
mod sort;
mod sorted_tenants;
mod steps;
mod surplus;
mod undone;

use std::collections::BTreeSet;

use crate::archive::{Archive, Selection};
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Plan};
use crate::inventory::read_marks::ArchivesInUse;
use crate::journal::StageProgress;
use crate::model::{Key, Renames, Times};
use crate::pipe::Budget;
use crate::session::{OperationFuture, Session};
use crate::weaviate::Replicas;

pub(crate) use after_backup::{
    BackupComparison, DELETED_SINCE, SinceBackup, recreated_source_error, verify_backup,
};
pub(crate) use after_copy::{CopiedPart, has_seen_source_change, verify_copy};
pub(crate) use after_restore::{
    RestoredPart, archive_contains_whole_collection, compare_and_record_surplus, verify_restore,
    verify_restore_activating_tenants,
};
pub use end::End;
pub(crate) use end::InspectedCollection;
pub(crate) use late_writes::{LATE, LackingObjects, LackingPart, SLOWEST_WRITE};
pub(crate) use live::as_target_error;
pub use live::verify_live;
pub use report::{Change, Comparison, Counts, Difference, EndTally};
pub(crate) use surplus::SurveyFiles;
pub(crate) use undone::{OwnWrites, UndoneObjects, UndoneWrites};

use end::{InspectedEnd, Scope};
use judge::{Judge, Judgement};
use objects::Ends;

/// The usual size of a page in a comparison. Two pages of each end are in memory.
const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// The arguments of `col diff`: the two collections or archives to compare, and the options.
#[derive(Clone, Debug)]
pub struct DiffRequest {
    /// The first collection or archive, which the output calls A.
    pub one: End,
    /// The second collection or archive, which the output calls B.
    pub two: End,
    /// The maximum number of differences that are listed; all are counted.
    pub limit: usize,
    /// True if the comparison leaves out inactive tenants. Otherwise an inactive tenant is an error.
    pub skip_inactive: bool,
}

/// Compares two collections or archives, and returns the result after every object of both was read. Differences are
/// not an error. `replicas` are the options for reading the replicas of each end.
pub async fn diff(
    session: &Session,
    request: &DiffRequest,
    replicas: [&Replicas; 2],
) -> Result<Comparison> {
    let mut one = InspectedEnd::inspect(session, &request.one, replicas[0]).await?;
    let mut two = InspectedEnd::inspect(session, &request.two, replicas[1]).await?;
    let policy = session.context().policy;
    one.limit_to_other_archive_selection(&two, None, &policy)
        .await?;
    two.limit_to_other_archive_selection(&one, None, &policy)
        .await?;
    let wanted = ComparisonOptions {
        limit: request.limit,
        skip_inactive: request.skip_inactive,
        selection: Selection::default(),
        is_archive_the_measure: false,
        may_be_empty: false,
        is_definition_compared: true,
        renames: None,
        is_change_told: true,
        progress: StageProgress::unrecorded(),
    };
    let archives: Vec<Archive> = [&one, &two]
        .into_iter()
        .filter_map(|seen| seen.archive().cloned())
        .collect();
    let in_use = ArchivesInUse::mark_for_comparison(&archives)?;
    in_use.warnings.iter().for_each(|why| session.warn(why));
    compare_ends(session, one, two, &wanted, &StrictJudge).await
}

/// The options of one comparison of two ends.
struct ComparisonOptions {
    limit: usize,
    skip_inactive: bool,
    /// The tenants, objects, properties and vectors that are compared, such as those that a job has restored or copied.
    selection: Selection,
    /// True if data that the archive was not meant to hold is only mentioned in a note. Otherwise leaving out that data
    /// makes the comparison incomplete.
    is_archive_the_measure: bool,
    /// True if the archive may be empty without making the comparison incomplete. A backup sets this option, because it
    /// may have skipped every tenant with objects.
    may_be_empty: bool,
    /// True to compare schema, tenants and aliases as well as objects.
    is_definition_compared: bool,
    /// The new names of the collections, if a restore or a copy has renamed them. With `None`, the renames are derived
    /// from the two schemas.
    renames: Option<Renames>,
    /// True to count live ends again afterwards, to report changes during the comparison.
    is_change_told: bool,
    /// The progress of the job's stage that makes the comparison.
    progress: StageProgress,
}

/// The judge that counts every difference, and explains none.
struct StrictJudge;

impl Judge for StrictJudge {
    fn classify_difference(&self, _: Change, _: &Key, _: Option<Times>) -> Judgement {
        Judgement::Differs
    }

    fn compares_blob_hashes(&self) -> bool {
        true
    }
}

fn compare_ends<'a>(
    session: &'a Session,
    one: InspectedEnd,
    two: InspectedEnd,
    wanted: &'a ComparisonOptions,
    judge: &'a dyn Judge,
) -> OperationFuture<'a, Comparison> {
    Box::pin(show_plan_and_compare(session, one, two, wanted, judge))
}

async fn show_plan_and_compare(
    session: &Session,
    one: InspectedEnd,
    two: InspectedEnd,
    wanted: &ComparisonOptions,
    judge: &dyn Judge,
) -> Result<Comparison> {
    let scope = Scope::common_to_both_ends(&one, &two, &wanted.selection, wanted.skip_inactive)?;
    session.show_plan(&comparison_plan(&one, &two, &scope));

    let mut found = Comparison {
        one: EndTally::empty_with_title(&one.title),
        two: EndTally::empty_with_title(&two.title),
        left_out: scope.inactive.clone(),
        ..Comparison::default()
    };
    for seen in [&one, &two] {
        let doubt = seen.archive().and_then(Archive::doubt);
        found
            .left_out
            .extend(doubt.map(|doubt| format!("{}: {doubt}", seen.title)));
    }
    if wanted.is_archive_the_measure {
        let said = |what: &String| format!("not compared: {what}");
        found.notes.extend(scope.narrowed.iter().map(said));
    } else {
        found.left_out.extend(scope.narrowed.iter().cloned())
    }

    let names = match &wanted.renames {
        Some(renames) => renames.clone(),
        None => renamed_references::derive_collection_renames(&one.definition, &two.definition)?,
    };
    found
        .notes
        .extend(renamed_references::describe_renamed_references(
            &one.definition,
            &names,
        )?);
    if wanted.is_definition_compared {
        definition::compare_schemas_tenants_and_aliases(
            &one,
            &two,
            &names,
            &scope,
            wanted.limit,
            &mut found,
        )?;
    }

    // Prefer the name of the live collection, because the archive may have the name of another one, which is not read
    // at all.
    let named = [&one, &two].into_iter().find(|it| it.archive().is_none());
    let name = named.unwrap_or(&one).definition.name()?;
    let doing = &format!("compare objects of `{name}`");
    session.reporter.event(&Event::Stage { doing });
    let ends = Ends {
        one,
        two,
        names,
        scope,
    };
    found = ends.compare_objects(session, wanted, judge, &found).await?;

    for end in [&ends.one, &ends.two] {
        found
            .left_out
            .extend(end.check_collection_not_replaced(session).await?);
    }
    check_digests_confirm_equality(&found)?;

    let selection = &wanted.selection;
    let may_match_nothing =
        selection.selects_objects() || selection.tenants.as_ref().is_some_and(|it| it.is_empty());
    for (seen, read) in [(&ends.one, &found.one), (&ends.two, &found.two)] {
        let is_empty = seen.archive().is_some_and(|it| it.object_count() == 0);
        if !(may_match_nothing || wanted.may_be_empty && is_empty) {
            found
                .left_out
                .extend(ends.scope.describe_wholly_uncompared_archive(seen, read));
        }
    }

    let replicas = [&ends.one, &ends.two]
        .into_iter()
        .filter_map(InspectedEnd::unreachable_replicas_reason);
    let replicas = replicas.map(|why| format!("every replica: {why}"));
    // The set removes repeated notes, because both ends may be the same collection.
    found
        .left_out
        .extend(replicas.collect::<BTreeSet<String>>());

    if wanted.is_change_told && found.counts.unreadable == 0 {
        for (seen, read) in [(&ends.one, &found.one), (&ends.two, &found.two)] {
            found
                .notes
                .extend(seen.recount_and_describe_changes(session, read).await?);
        }
    }
    Ok(found)
}

fn comparison_plan(one: &InspectedEnd, two: &InspectedEnd, scope: &Scope) -> Plan {
    let mut plan = Plan::new("compare A with B");
    for (name, seen) in [("A", one), ("B", two)] {
        plan.field(name, &seen.title);
        if let Some(total) = seen.total {
            plan.number(format!("objects in {name}"), total);
        }
    }
    let left_out: Vec<String> = scope
        .narrowed
        .iter()
        .chain(&scope.inactive)
        .cloned()
        .collect();
    for what in &left_out {
        plan.field("not compared", what);
    }
    plan.member("not_compared", left_out);
    plan
}

/// Fails if all objects were found equal but the digests of the two ends differ. The digests thus check the comparison
/// independently.
fn check_digests_confirm_equality(found: &Comparison) -> Result<()> {
    let counts = &found.counts;
    let is_equal = counts.objects() == 0 && counts.unreadable == 0 && counts.explained.is_empty();
    let one = &found.one;
    let two = &found.two;
    // The target of a merge may hold other objects.
    let is_whole = one.objects == two.objects;
    if is_equal && is_whole && one.digest != two.digest {
        Err(Error::new(
            Kind::Difference,
            "the objects are equal, but their digests differ",
        ))
    } else {
        Ok(())
    }
}
