//! Decides from repeated counts whether a replica lacks objects, while applications insert and delete.
//!
//! A *round* has two counts of one tenant: that of the majority of the replicas, and that of the replica that answers.
//! The two are not taken at the same instant, and a healthy replica gets each write a moment later than the others. So a
//! difference counts only beyond the *tolerance*, which is the largest change between two successive counts of the
//! majority. A gap of up to twice the tolerance can stay invisible, so a measurement is no proof.

use futures_util::future::try_join_all;

use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::api::aggregate::CountedReplicas;
use crate::weaviate::api::count::TENANTS_IN_QUERY;
use crate::weaviate::client::Client;

/// The two counts of one tenant at about the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CountRound {
    majority: u64,
    /// The count of the replica that answered.
    own: u64,
}

impl CountRound {
    /// The approximate number of objects that a replica lacks, according to successive `rounds`; `None` if they show no
    /// gap. Behind a balancer, only some of the rounds reach that replica.
    pub fn gap_in(rounds: &[CountRound]) -> Option<u64> {
        // The server answers 0 if it cannot ask the replicas (1.39), which would widen the tolerance.
        let rounds = Vec::from_iter(rounds.iter().filter(|it| it.majority > 0 || it.own == 0));
        let changes = rounds
            .windows(2)
            .map(|pair| pair[0].majority.abs_diff(pair[1].majority));
        let tolerance = changes.max()?;

        let shortfall = |at: usize| {
            let with_neighbours = &rounds[at.saturating_sub(1)..rounds.len().min(at + 2)];
            let lowest = with_neighbours.iter().map(|it| it.majority).min()?;
            Some(lowest.saturating_sub(rounds[at].own))
        };
        let mut gaps = (0..rounds.len())
            .filter_map(shortfall)
            .filter(|gap| *gap > tolerance);
        // One short round may be a replica that was slow for a moment.
        gaps.next()?;
        gaps.next_back()
    }
}

impl Client {
    /// Records that no replica was measured to lack objects in these tenants. That holds for later reads, too: a replica
    /// can only miss writes that are newer than the command.
    pub(crate) fn note_no_replica_gap(&self, name: &CollectionName, tenants: &[Tenant]) {
        if let Some(collection) = self.replicated.get(name) {
            collection
                .without_gap
                .lock()
                .extend(tenants.iter().cloned());
        }
    }

    /// True if [`Client::note_no_replica_gap`] has recorded all these tenants, and there is at least one.
    pub(crate) fn has_no_replica_gap(&self, name: &CollectionName, tenants: &[Tenant]) -> bool {
        let Some(collection) = self.replicated.get(name) else {
            return false;
        };
        let without_gap = collection.without_gap.lock();
        !tenants.is_empty() && tenants.iter().all(|it| without_gap.contains(it))
    }

    /// Takes one round of counts for each of these active tenants; `None` if neither GraphQL nor gRPC can count them.
    pub(crate) async fn count_round(
        &self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> Result<Option<Vec<CountRound>>> {
        let groups = tenants.chunks(TENANTS_IN_QUERY * self.counts().queries_in_part(name));
        let rounds = try_join_all(groups.map(|it| self.count_round_of_group(name, it))).await?;
        let rounds: Option<Vec<_>> = rounds.into_iter().collect();
        Ok(rounds.map(|groups| groups.concat()))
    }

    async fn count_round_of_group(
        &self,
        name: &CollectionName,
        tenants: &[Tenant],
    ) -> Result<Option<Vec<CountRound>>> {
        let count = |replicas| self.counts().count_without_listing(name, tenants, replicas);
        // In a fixed order, a balancer that takes the nodes in turn could hide one replica from every round.
        let (majority, own) = if fastrand::bool() {
            let majority = count(CountedReplicas::Majority).await?;
            (majority, count(CountedReplicas::Answering).await?)
        } else {
            let own = count(CountedReplicas::Answering).await?;
            (count(CountedReplicas::Majority).await?, own)
        };
        let (Some(majority), Some(own)) = (majority, own) else {
            return Ok(None);
        };
        let pairs = majority.into_iter().zip(own);
        let rounds = pairs.map(|(majority, own)| CountRound { majority, own });
        Ok(Some(rounds.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The gap in 30 rounds, between which `step` objects are inserted. In each round, the replica lacks `lack(round)`.
    fn gap(step: u64, lack: impl Fn(u64) -> u64) -> Option<u64> {
        let round = |at| {
            let majority = 5_000 + step * at;
            let own = majority - lack(at);
            CountRound { majority, own }
        };
        CountRound::gap_in(&Vec::from_iter((0..30).map(round)))
    }

    #[test]
    fn a_replica_that_only_follows_the_writes_has_no_gap() {
        assert_eq!(gap(0, |_| 0), None);
        assert_eq!(gap(100, |_| 100), None);
        assert_eq!(gap(100, |at| at % 2 * 200), None);
    }

    #[test]
    fn a_gap_beyond_twice_the_tolerance_is_found() {
        assert_eq!(gap(0, |_| 1), Some(1));
        assert_eq!(gap(5, |_| 120), Some(115));
        assert_eq!(gap(100, |_| 201), Some(101));
    }

    #[test]
    fn two_short_rounds_show_a_gap_and_one_does_not() {
        let lack_in = |short: &'static [u64]| move |at| u64::from(short.contains(&at)) * 120;
        assert_eq!(gap(5, lack_in(&[7])), None);
        assert_eq!(gap(5, lack_in(&[7, 20])), Some(115));
    }

    #[test]
    fn a_failed_count_of_the_majority_hides_no_gap() {
        let round = |majority| CountRound { majority, own: 900 };
        let rounds = [1_020, 0, 1_020, 1_020].map(round);
        assert_eq!(CountRound::gap_in(&rounds), Some(120));
        assert_eq!(CountRound::gap_in(&[]), None);
    }
}
