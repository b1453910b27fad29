//! Compares an archive with a live collection for `verify --live`, and tells what a comparison means for a job.
//!
//! `verify --live` counts every difference, except that a collection may lack the expired objects which a restore leaves
//! out. The comparisons of jobs, which know further reasons, are in `after_backup`, `after_restore` and `after_copy`.

use super::end::{End, InspectedEnd};
use super::judge::{Judge, Judgement};
use super::{ComparisonOptions, DiffRequest, compare_ends};
use crate::archive::{Archive, Selection};
use crate::compare::diff::report::{Change, Comparison};
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::inventory::read_marks::ArchivesInUse;
use crate::inventory::record;
use crate::job::Verdict;
use crate::journal::StageProgress;
use crate::model::{ExpirySettings, Filter, Key, Times};
use crate::session::Session;
use crate::weaviate::Replicas;

/// The maximum number of differences that are listed at the end of a job.
pub(super) const NAMED: usize = 10;

/// Compares an archive, the first end of `request`, with a live collection, limited to what the archive was meant to
/// hold. `replicas` are the options for reading the replicas of that collection.
pub async fn verify_live(
    session: &Session,
    request: &DiffRequest,
    replicas: &Replicas,
) -> Result<Comparison> {
    let End::Archive(path) = &request.one else {
        return Err(Error::new(Kind::Usage, "only an archive can be verified"));
    };
    let archive = Archive::open_by(path, &session.context().policy)?;
    // Warnings are dropped here, because the earlier check for damage has already reported a destination that cannot be
    // written.
    let _in_use = ArchivesInUse::mark_for_comparison([&archive])?;
    let one = InspectedEnd::from_archive(archive.clone());
    let mut two = InspectedEnd::inspect(session, &request.two, replicas).await?;
    let policy = session.context().policy;
    two.limit_to_other_archive_selection(&one, None, &policy)
        .await?;
    let wanted = ComparisonOptions {
        limit: request.limit,
        skip_inactive: request.skip_inactive,
        selection: Selection::default(),
        is_archive_the_measure: true,
        may_be_empty: false,
        is_definition_compared: true,
        renames: None,
        is_change_told: true,
        progress: StageProgress::unrecorded(),
    };
    let is_source = two.definition.name()? == archive.header().collection;
    let mut judge = LiveJudge::default();
    if let Some(expiry) = ExpirySettings::restarted_by_writes(&two.definition)? {
        judge.unexpired = archive.unexpired_filters(&expiry)?;
    }
    let mut found = compare_ends(session, one, two, &wanted, &judge).await?;
    // Only a comparison with the archive's own source is recorded, because a collection that was restored from the
    // archive equals it, whatever it lacks.
    if found.exit_code() == 0
        && archive.is_ours()
        && is_source
        && let Err(error) = record::clear_recorded_difference(&archive)
    {
        session.warn(&format!(
            "the comparison is not recorded beside the archive: {error}"
        ));
    }
    if archive.unmeasured_replicas_reason().is_some() {
        let unknown = "objects that only other replicas had during the backup";
        found.left_out.push(unknown.to_owned());
    }
    Ok(found)
}

/// The judge of `verify --live`, which explains only the absence of expired objects.
#[derive(Default)]
struct LiveJudge {
    /// The filters that an archived object matches unless it had expired.
    unexpired: Vec<Filter>,
}

impl Judge for LiveJudge {
    fn classify_difference(&self, _: Change, _: &Key, _: Option<Times>) -> Judgement {
        Judgement::Differs
    }

    fn compares_blob_hashes(&self) -> bool {
        true
    }

    fn classify_with_both_times(
        &self,
        change: Change,
        key: &Key,
        [archived, _]: [Option<Times>; 2],
    ) -> Judgement {
        let is_left_out = |filter: &Filter| {
            let mut evaluation = filter.evaluate();
            evaluation.object(key, archived.unwrap_or_default());
            !evaluation.is_match()
        };
        if change == Change::Missing && self.unexpired.iter().any(is_left_out) {
            return Judgement::Explained("objects that had expired when the backup began");
        }
        Judgement::Differs
    }
}

/// Changes the kind of an error from `SourceRefused` to `TargetRefused`, and leaves other errors as they are. A
/// comparison reads every collection as a source, even the target of a restore or a copy.
pub(crate) fn as_target_error(error: Error) -> Error {
    match error.kind() {
        Kind::SourceRefused => error.with_kind(Kind::TargetRefused),
        _ => error,
    }
}

impl Comparison {
    /// Returns the verdict of a job's `--verify`. It is `Different` if an object is missing or wrong. It is
    /// `Incomplete` if something was not compared, or if anything else differs, because nobody can tell when that
    /// changed.
    pub(crate) fn verdict_for_verify_flag(&self) -> Verdict {
        let counts = &self.counts;
        let is_whole =
            counts.differences() == 0 && counts.unreadable == 0 && self.left_out.is_empty();
        match (counts.objects(), is_whole) {
            (0, true) => Verdict::Complete,
            (0, false) => Verdict::Incomplete,
            _ => Verdict::Different,
        }
    }

    /// Describes the result of the comparison for the user, in sentence fragments: first the listed differences, then
    /// the explained ones, and last what was not compared.
    pub(crate) fn describe_findings(&self) -> Vec<String> {
        let counts = &self.counts;
        let mut sentences: Vec<String> = self
            .shown
            .iter()
            .map(|difference| difference.describe_without_values(self.ends))
            .collect();
        let more = counts.differences().saturating_sub(self.shown.len() as u64);
        if more > 0 {
            sentences.push(format!("and {}", counted(more, "more difference")));
        }
        let explained = counts.explained.iter();
        sentences.extend(explained.map(|(why, count)| format!("{why}: {}", grouped(*count))));
        if counts.unreadable > 0 {
            sentences.push(format!(
                "not compared: {}",
                counted(counts.unreadable, "unreadable object")
            ));
        }
        let left_out = self.left_out.iter();
        sentences.extend(left_out.map(|what| format!("not compared: {what}")));
        sentences
    }
}
