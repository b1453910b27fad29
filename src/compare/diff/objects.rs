//! Compares the objects of two inspected ends, from where an earlier attempt of the job has stopped.

use std::ops::ControlFlow;

use futures_util::future::try_join_all;

use super::ComparisonOptions;
use super::end::{InspectedEnd, Scope};
use super::judge::Judge;
use super::merge::{Merge, Progress, Side};
use super::reading::{ReadRange, ReadTask, Stop};
use super::report::{Comparison, EndTally};
use super::steps::{StepRecorder, load_step_recorders};
use crate::archive::{ReplicaReadGuarantee, Selection};
use crate::error::{Error, Kind, Result};
use crate::format::{Shape, Tallies};
use crate::job::Bounds;
use crate::journal::StageProgress;
use crate::live::progress::ListedObjects;
use crate::model::Renames;
use crate::session::Session;

/// The two ends of a comparison, with the scope that says which of their tenants, vectors and objects are compared.
pub(super) struct Ends {
    pub one: InspectedEnd,
    pub two: InspectedEnd,
    /// Maps collection names at the first end to those at the second.
    pub names: Renames,
    pub scope: Scope,
}

/// The settings for one complete read of both ends.
struct Round<'a> {
    session: &'a Session,
    judge: &'a dyn Judge,
    /// The maximum number of listed differences between objects.
    limit: usize,
    /// True if the archive in this comparison is known to have its objects out of key order.
    is_unsorted: bool,
    progress: StageProgress,
}

impl Ends {
    /// Compares the objects of both ends, and returns a copy of the result `before` with the findings added. The
    /// comparison starts again for as long as a replica of a live end is stale.
    pub async fn compare_objects(
        &self,
        session: &Session,
        wanted: &ComparisonOptions,
        judge: &dyn Judge,
        before: &Comparison,
    ) -> Result<Comparison> {
        let policy = session.context().policy.apart();
        let progress = self.progress_for_these_ends(&wanted.progress)?;
        let round = |is_unsorted| {
            Ok::<_, Error>(Round {
                session,
                judge,
                limit: wanted.limit.saturating_sub(before.shown.len()),
                is_unsorted,
                progress: progress.with_basis(&is_unsorted)?,
            })
        };
        let rounds = [round(false)?, round(true)?];

        let mut checks = Vec::new();
        for (end, place) in [(&self.one, "first end"), (&self.two, "second end")] {
            let check = end.new_stale_replica_check(session, &policy, &self.scope);
            let progress = progress.with_basis(&place)?;
            checks.extend(check.map(|check| (end, check.with_recorded_read_start(progress))));
        }

        'again: loop {
            for (_, check) in &mut checks {
                check.record_counts_before_read().await?;
            }
            let mut found = before.clone();
            let mut unproven = Vec::new();
            self.compare_sorting_if_needed(&rounds, &mut found).await?;

            for (end, check) in &mut checks {
                match check.decide_whether_to_reread().await? {
                    ControlFlow::Continue(()) => {
                        judge.on_read_repeated();
                        rounds.iter().try_for_each(|it| it.progress.start_over())?;
                        continue 'again;
                    }
                    ControlFlow::Break(None | Some(ReplicaReadGuarantee::Proven)) => {}
                    ControlFlow::Break(Some(assurance)) => unproven.push((*end, assurance)),
                }
            }
            for (end, assurance) in unproven {
                end.report_unproven_read(session, assurance, wanted.is_change_told, &mut found);
            }
            return Ok(found);
        }
    }

    /// Returns the part of a stage's progress that belongs to a comparison of the same properties and vectors of the
    /// same two ends.
    fn progress_for_these_ends(&self, of_stage: &StageProgress) -> Result<StageProgress> {
        let parts = Selection {
            tenants: None,
            ..self.scope.selection.clone()
        };
        of_stage.with_basis(&(
            self.one.identity_for_resume(),
            self.two.identity_for_resume(),
            parts,
        ))
    }

    /// Compares the objects of both ends, and adds the findings to `found`. If an archive turns out to be unsorted,
    /// sorts that archive and starts again.
    async fn compare_sorting_if_needed(
        &self,
        [sorted, unsorted]: &[Round<'_>; 2],
        found: &mut Comparison,
    ) -> Result<()> {
        if !self.scope.objects {
            return Ok(());
        }
        let outcome = match self.compare_all_ranges_once(sorted, found).await {
            Err(Stop::Disorder) => self.compare_all_ranges_once(unsorted, found).await,
            outcome => outcome,
        };
        outcome.map_err(|stop| match stop {
            Stop::Failed(error) => error,
            Stop::Disorder => Error::new(Kind::Failed, "sorted objects are in the wrong order"),
        })
    }

    async fn compare_all_ranges_once(
        &self,
        round: &Round<'_>,
        found: &mut Comparison,
    ) -> Result<(), Stop> {
        round.judge.reset_for_new_read();
        if let Some(judge) = round.judge.judge_of_parts() {
            judge.forget_judgements();
        }
        let ends = [&self.one, &self.two];
        let ranges = if round.is_unsorted {
            vec![Bounds::ALL_KEYS]
        } else {
            self.one
                .ranges_to_compare_concurrently(&self.two, &round.session.tuning)
        };
        if round.progress.is_recorded() {
            round
                .progress
                .record_tenants_of_attempt(&self.scope.compared_tenants(ends))?;
        }
        let (mut recorders, listed) = load_step_recorders(
            &round.progress,
            &ranges,
            ends,
            round.judge.objects_missing_from_archive(),
        )?;
        found.is_resumed = recorders.iter().any(|it| it.walk.is_resumed());
        let mut tallies = <[Tallies; 2]>::default();
        for recorder in &mut recorders {
            let earlier = std::mem::take(&mut recorder.found.earlier);
            for (all, earlier) in tallies.iter_mut().zip(earlier) {
                all.absorb(earlier);
            }
        }
        self.compare_remaining_ranges(round, &mut recorders, &listed, &mut tallies)
            .await?;
        let mut shown = Vec::new();
        for recorder in recorders {
            found.counts.add_object_counts(recorder.found.counts);
            shown.extend(recorder.found.shown);
        }
        let [one, two] = tallies;
        found.one = EndTally::from_tallies(self.one.title.clone(), one);
        found.two = EndTally::from_tallies(self.two.title.clone(), two);
        found.shown.extend(shown.into_iter().take(round.limit));
        Ok(())
    }

    /// Compares the keys of each range that earlier attempts have not compared, and adds the objects to the `tallies`
    /// of both ends. `listed` is what those attempts have read at each end.
    async fn compare_remaining_ranges(
        &self,
        round: &Round<'_>,
        recorders: &mut [StepRecorder<'_>],
        listed: &[ListedObjects; 2],
        tallies: &mut [Tallies; 2],
    ) -> Result<(), Stop> {
        let reach = |it: &StepRecorder<'_>| {
            Some(ReadRange {
                range: it.walk.remaining_keys()?.clone(),
                is_resumed: it.walk.is_resumed(),
                has_marks: round.progress.is_recorded(),
            })
        };
        let reaches = Vec::from_iter(recorders.iter().filter_map(reach));

        let ones = self.open_object_streams(round, &self.one, &self.names, &reaches, &listed[0]);
        let ones = ones.await?;
        let same_names = Renames::default();
        let twos = self.open_object_streams(round, &self.two, &same_names, &reaches, &listed[1]);
        let twos = twos.await?;

        let progress = Progress {
            reporter: &*round.session.reporter,
            total: self.one.total.max(self.two.total),
            read: tallies.each_ref().map(|it| it.count().into()),
        };
        let open = recorders
            .iter_mut()
            .filter(|it| it.walk.remaining_keys().is_some());
        let merges = ones.into_iter().zip(twos).zip(open);
        let merges = merges.map(|((one, two), recorder)| {
            let mut merge = Merge::new(one, two, round.judge, &progress);
            merge.limit = round.limit.saturating_sub(recorder.found.shown.len());
            merge.selection = self.scope.selection.clone();
            (merge, recorder)
        });
        let mut merges = Vec::from_iter(merges);

        let mut running = Vec::new();
        for (merge, recorder) in &mut merges {
            running.push(merge.compare_whole_range(Some(&mut **recorder)));
        }
        try_join_all(running).await?;

        for (mut merge, _) in merges {
            let (one, two) = merge.sides.streams_mut();
            tallies[0].absorb(std::mem::take(&mut one.tallies));
            tallies[1].absorb(std::mem::take(&mut two.tallies));
        }
        Ok(())
    }

    /// Starts to read one end, and returns a stream of its objects for each of the `reaches`.
    async fn open_object_streams(
        &self,
        round: &Round<'_>,
        end: &InspectedEnd,
        names: &Renames,
        reaches: &[ReadRange],
        listed: &ListedObjects,
    ) -> Result<Vec<Side>> {
        end.resume_replica_check(listed);
        if reaches.is_empty() {
            return Ok(Vec::new());
        }
        let mut shape = Shape::with_sole_vector_fallback(&end.definition, names.clone())?;
        for other in [&self.one, &self.two] {
            shape = shape.with_numeric_types_aligned(&*Shape::of(&other.definition)?);
        }
        if round.judge.compares_blob_hashes() {
            shape = shape.with_blob_hashes_compared();
        }
        let ranges = Vec::from_iter(reaches.iter().map(|it| it.range.clone()));
        let feeds = end.open_sorted_feeds(
            round.session,
            &self.scope,
            &ranges,
            round.is_unsorted,
            listed,
        );
        let side = |(feed, reach): (_, &ReadRange)| {
            let reach = ReadRange {
                has_marks: reach.has_marks && end.are_cursors_comparable_keys(),
                ..reach.clone()
            };
            Side::new(
                ReadTask::spawn(feed, reach, shape.clone(), &self.scope),
                shape.clone(),
            )
        };
        Ok(feeds.await?.into_iter().zip(reaches).map(side).collect())
    }
}
