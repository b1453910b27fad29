//! Measures whether a replica of a collection in use lacks objects.
//!
//! A single insertion makes the counts before and after a read useless. A measurement instead takes many rounds of
//! counts, which [`CountRound::gap_in`] judges. It needs only the permission to read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::count::counted;
use crate::error::{Error, Result};
use crate::event::Event;
use crate::model::{CollectionName, Tenant};
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, CountRound, TenantStatus};

/// The number of rounds. Behind a balancer with three nodes, a stale replica answers about ten of them, and two suffice.
const ROUNDS: usize = 30;
/// The pause between two rounds. The writes in this time set the tolerance, which must cover the delay of a healthy replica.
const PAUSE: Duration = Duration::from_millis(100);
/// The number of tenants that share their rounds.
const TENANTS_AT_ONCE: usize = 400;

/// The result of a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Measurement {
    /// No replica lacks more objects than the writes explain.
    NoGap,
    /// A replica lacks objects. The text says how many.
    Gap(String),
    /// The server gives no count of the majority.
    Impossible,
}

/// Measures the replicas of one collection.
pub(super) struct GapMeter<'a> {
    pub session: &'a Session,
    pub policy: &'a Policy,
    pub client: &'a Client,
    pub name: &'a CollectionName,
}

impl GapMeter<'_> {
    /// Measures those of the `tenants` that are active, and ends at the first group of them that has a gap.
    pub async fn measure(&self, tenants: &[Tenant]) -> Result<Measurement> {
        if !self.client.counts_by_replica_majority(self.name) {
            return Ok(Measurement::Impossible);
        }
        for group in tenants.chunks(TENANTS_AT_ONCE) {
            let measurement = self.measure_group(group).await?;
            if measurement != Measurement::NoGap {
                return Ok(measurement);
            }
        }
        Ok(Measurement::NoGap)
    }

    async fn measure_group(&self, tenants: &[Tenant]) -> Result<Measurement> {
        let doing = "measure whether a replica lacks objects";
        self.session.reporter.event(&Event::Stage { doing });
        // Tests shorten the first delay of the policy.
        let pause = PAUSE.min(self.policy.first_delay);

        let mut rounds = BTreeMap::<Tenant, Vec<CountRound>>::new();
        for _ in 0..ROUNDS {
            let policy = self.policy.apart();
            let round = policy.run("count objects", || self.take_round(tenants));
            let Some(round) = round.await? else {
                return Ok(Measurement::Impossible);
            };
            for (tenant, counts) in round {
                rounds.entry(tenant).or_default().push(counts);
            }
            self.session.sleep_unless_stopped(pause).await?;
        }

        let gap = rounds.iter().find_map(|(tenant, rounds)| {
            let objects = counted(CountRound::gap_in(rounds)?, "object");
            let place = tenant.name().map(|name| format!(" in tenant `{name}`"));
            Some(format!(
                "it lacks about {objects}{}",
                place.unwrap_or_default()
            ))
        });
        Ok(gap.map_or(Measurement::NoGap, Measurement::Gap))
    }

    /// Counts the active ones of the `tenants` on new connections, which a balancer may lead to another node. `None` if
    /// they cannot be counted.
    async fn take_round(&self, tenants: &[Tenant]) -> Result<Option<Vec<(Tenant, CountRound)>>> {
        self.client.reconnect()?;
        let active = self.active_among(tenants).await?;
        match self.client.count_round(self.name, &active).await {
            Ok(round) => Ok(round.map(|counts| active.into_iter().zip(counts).collect())),
            // A tenant was deleted or deactivated since its state was read, or its node has not seen its activation yet.
            Err(error) if error.kind() == self.client.role().refused() && has_names(tenants) => {
                Err(Error::transient(error.message().to_owned()))
            }
            Err(error) => Err(error),
        }
    }

    /// Asks the server which of the `tenants` are active. A count of any other would fail, or activate it.
    async fn active_among(&self, tenants: &[Tenant]) -> Result<Vec<Tenant>> {
        if !has_names(tenants) {
            return Ok(tenants.to_vec());
        }
        let names = BTreeSet::from_iter(tenants.iter().map(Tenant::to_string));
        let states = self
            .client
            .tenants()
            .fetch_selected_states(self.name, &names)
            .await?;
        let active = states.iter().filter(|it| it.status == TenantStatus::Hot);
        Ok(active.map(|it| Tenant::named(&it.name)).collect())
    }
}

/// False for the only tenant of a collection without multi-tenancy.
fn has_names(tenants: &[Tenant]) -> bool {
    tenants.iter().any(|it| it.name().is_some())
}
