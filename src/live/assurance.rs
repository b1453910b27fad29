//! Decides whether a read of a replicated collection has seen every object, and repeats the read while a replica is
//! stale.
//!
//! Each page has the true version of the objects that were listed, but the replica that listed them may lack some. The
//! read is *proven* complete if the ids of a majority of the replicas were listed, or if the majority's object count
//! was the same before and after the read and equals a listing without new objects. A replica is *stale* if such an
//! unchanged count differs from the listing, or if the replica had missed a write. With neither a proof nor a stale
//! replica, the read is *unproven*. For a collection with one replica, nothing is sent and nothing is recorded.
//!
//! An unproven read counts only if a [measurement](super::replica_gap) has found no gap *between* it and an earlier
//! read. The earlier read removes the deletions that a replica has missed, which would hide missed insertions. And a
//! measurement after the last read would overlook a gap that the server has repaired in between. Without a count of the
//! majority, the read is *unmeasured*, and a job that saves or copies it is incomplete.
//!
//! The result is the read's *assurance*. It follows from the *evidence*, which is what the pages of the read have shown
//! about the replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::archive::ReplicaReadGuarantee;
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{Member, Verdict};
use crate::journal::{JobFolder, Note, NoteName, StageProgress};
use crate::listing::reconcile;
use crate::live::lookup;
use crate::live::replica_gap::{GapMeter, Measurement};
use crate::live::server::ServerHandle;
use crate::live::tenants::presence::TenantStateTracker;
use crate::model::{CollectionName, Tenant};
use crate::retry::{Policy, Tries};
use crate::session::Session;
use crate::weaviate::{Client, CollectionSource, Consistency, Evidence};

/// The note in a job's state that records how certain it is that the read of a replicated source saw every object.
const ASSURANCE: Note<ReplicaReadGuarantee> = Note::new(NoteName::REPLICAS);

/// The default interval at which the server repairs its replicas in the background.
const REPAIR_ROUND: Duration = Duration::from_secs(30);
/// How long a replica may stay stale before the server's background repair has fixed it. A round of repairs leaves out
/// the writes of the last 30 seconds, and takes some time itself.
const REPAIR_TIME: Duration = Duration::from_secs(75);

/// The hint that tells the user how to get a proof that a read of a replicated collection is complete.
const NODE_URL_HINT: &str =
    "pass the address of each node with --node-url, or set `node_urls` in the profile";

/// What one read of a collection has shown about its replicas: either how certain it is that the read saw every object,
/// or that a replica is stale.
enum ReadFinding {
    /// The read found no stale replica. The value says how certain it is that the read saw every object, and is `None`
    /// for a collection with one replica.
    Settled(Option<ReplicaReadGuarantee>),
    /// A replica is stale, so the read must be repeated. The error describes the replica, and is transient.
    Stale(Error),
}

/// Judges whether a read of a replicated collection saw every object, by counting the objects of its active tenants
/// before and after the read. Call [`ReadCompletenessCheck::reset_and_count_before_read`] before each read of all those
/// tenants.
pub(crate) struct ReadCompletenessCheck<'a> {
    policy: &'a Policy,
    client: &'a Client,
    name: &'a CollectionName,
    tenants: Vec<Tenant>,
    /// The object count of each tenant before the read, with `None` for a tenant that is not active. The whole list is
    /// `None` if the counts cannot change or are not needed.
    before: Option<Vec<Option<u64>>>,
    /// Tracks which tenants are still active. If it is set, tenants that are no longer active are not counted.
    presence: Option<&'a TenantStateTracker>,
    /// The tenants whose count was the same before and after an earlier read, but differed from the number of objects
    /// that this read listed.
    suspects: Option<BTreeSet<Tenant>>,
}

impl<'a> ReadCompletenessCheck<'a> {
    pub fn new(
        policy: &'a Policy,
        client: &'a Client,
        name: &'a CollectionName,
        tenants: Vec<Tenant>,
    ) -> Self {
        ReadCompletenessCheck {
            policy,
            client,
            name,
            tenants,
            before: None,
            presence: None,
            suspects: None,
        }
    }

    /// Prepares for a read of all tenants: forgets what earlier reads have shown about the replicas, and counts the
    /// objects if a count can help to judge the read.
    pub async fn reset_and_count_before_read(&mut self) -> Result<()> {
        let client = self.client;
        let name = self.name;
        client.clear_replica_evidence(name);
        client.forget_counts_by_listing(name);
        self.before = None;
        let is_of_use = client.counts_by_replica_majority(name) || !client.has_node_urls();
        if client.checks_replicas(name) && is_of_use && !client.are_writes_blocked(name) {
            self.before = Some(self.count_objects_per_tenant().await?);
        }
        Ok(())
    }

    /// Fails unless the read that has just ended is proven to have seen every object, or needs no proof. The error is
    /// transient, unless writes are blocked: then no replica can be repaired, and applications are waiting.
    pub async fn require_proven_complete_read(&mut self) -> Result<()> {
        let error = match self.judge_read_completeness().await? {
            ReadFinding::Settled(None | Some(ReplicaReadGuarantee::Proven)) => return Ok(()),
            ReadFinding::Settled(Some(_)) => {
                let message = format!(
                    "it is not proven that every object of `{}` was read",
                    self.name
                );
                Error::transient(message).with_hint(NODE_URL_HINT)
            }
            ReadFinding::Stale(error) => error,
        };
        Err(if self.client.are_writes_blocked(self.name) {
            unrepairable_stale_replica_error(&error)
        } else {
            error
        })
    }

    /// Decides whether the read that has just ended is proven complete, is unproven, or has met a stale replica. It
    /// uses what the pages have shown about the replicas, and the object counts.
    async fn judge_read_completeness(&mut self) -> Result<ReadFinding> {
        let client = self.client;
        let name = self.name;
        if !client.checks_replicas(name) {
            return Ok(ReadFinding::Settled(
                client
                    .replication(name)
                    .map(|_| ReplicaReadGuarantee::OneReplica),
            ));
        }
        let evidence = client.replica_evidence(name);
        if !evidence.needs_count && !evidence.is_unchecked {
            let differs = |listed, count| evidence.count_reveals_omitted_node(listed, count);
            if evidence.deleted.is_some()
                && let CountComparison::Differ(why) =
                    self.recount_and_compare(&evidence, differs).await?
            {
                return Ok(self.stale_replica_finding(&format!(
                    "{why}; do two addresses of nodes lead to the same one?"
                )));
            }
            return Ok(ReadFinding::Settled(Some(ReplicaReadGuarantee::Proven)));
        }
        let differs = |listed, count| listed != count;
        let is_still = match self.recount_and_compare(&evidence, differs).await? {
            CountComparison::Differ(why) => return Ok(self.stale_replica_finding(&why)),
            CountComparison::Equal => true,
            CountComparison::Moved => false,
        };
        let is_proven =
            is_still && client.counts_by_replica_majority(name) && !evidence.is_unchecked;
        Ok(match &evidence.lacking {
            Some(why) => self.stale_replica_finding(why),
            None if is_proven => ReadFinding::Settled(Some(ReplicaReadGuarantee::Proven)),
            None if evidence.was_stale => {
                self.stale_replica_finding("it had missed writes, and it may lack more")
            }
            None => ReadFinding::Settled(Some(ReplicaReadGuarantee::Unproven)),
        })
    }

    /// Counts the objects of each tenant now. A tenant that is known to be no longer active has `None`.
    async fn count_objects_per_tenant(&self) -> Result<Vec<Option<u64>>> {
        let policy = self.policy.apart();
        if let Some(presence) = self.presence {
            return policy
                .run("count objects", || {
                    presence.object_counts_if_active(&self.tenants)
                })
                .await;
        }
        let counts = ServerHandle::new(&policy, self.client).counts_of(self.name, &self.tenants);
        Ok(counts.await?.into_iter().map(Some).collect())
    }

    /// The tenants in which the last read may have missed objects: those whose count differs from the number of listed
    /// objects. In a collection without tenants the numbers are not compared, because deletions can make them equal.
    async fn tenants_to_measure(&self) -> Result<Vec<Tenant>> {
        if self.tenants == [Tenant::NONE] || !self.client.counts_by_replica_majority(self.name) {
            return Ok(self.tenants.clone());
        }
        let counts = match self.count_objects_per_tenant().await {
            // For example, a tenant was deleted or deactivated.
            Err(error) if error.kind() == self.client.role().refused() => {
                return Ok(self.tenants.clone());
            }
            counts => counts?,
        };
        let listed = self.client.replica_evidence(self.name).listed;
        let differing = self.tenants.iter().zip(counts).filter(|(tenant, count)| {
            count.is_some_and(|count| count != listed.get(*tenant).copied().unwrap_or(0))
        });
        Ok(differing.map(|(tenant, _)| tenant.clone()).collect())
    }

    /// Counts the objects again after a read, and compares the counts with those before the read and with the number of
    /// listed objects. `differs(listed, count)` says whether the two numbers of a tenant contradict each other.
    async fn recount_and_compare(
        &mut self,
        evidence: &Evidence,
        differs: impl Fn(u64, u64) -> bool,
    ) -> Result<CountComparison> {
        let after = match self.count_objects_per_tenant().await {
            // For example, a tenant was deleted or deactivated.
            Err(error) if error.kind() == self.client.role().refused() => {
                return Ok(CountComparison::Moved);
            }
            after => after?,
        };
        let is_blocked = self.client.are_writes_blocked(self.name);
        let Some(before) = self.before.as_ref().or(is_blocked.then_some(&after)) else {
            return Ok(CountComparison::Moved);
        };

        let listed = |tenant: &Tenant| evidence.listed.get(tenant).copied().unwrap_or(0);
        let counts = self.tenants.iter().zip(before.iter().zip(&after));
        let still = counts.filter(|(_, (before, after))| before == after);
        let mut differing: Vec<(&Tenant, u64)> = still
            .filter_map(|(tenant, (count, _))| Some((tenant, (*count)?)))
            .collect();
        differing.retain(|(tenant, count)| differs(listed(tenant), *count));
        let has_moved = *before != after;
        if let Some(suspects) = self.suspects.as_ref()
            && has_moved
        {
            // Among many tenants with writers, some have as many insertions as deletions during every read.
            differing.retain(|(tenant, _)| suspects.contains(tenant));
        }

        let Some((tenant, count)) = differing.first() else {
            return Ok(if has_moved {
                CountComparison::Moved
            } else {
                CountComparison::Equal
            });
        };
        let place = tenant.name().map(|name| format!(" in tenant `{name}`"));
        let listed = grouped(listed(tenant));
        let count = grouped(*count);
        let why = format!(
            "{listed} objects are listed{}, and {count} are counted",
            place.unwrap_or_default()
        );
        self.suspects = Some(
            differing
                .into_iter()
                .map(|(tenant, _)| tenant.clone())
                .collect(),
        );
        Ok(CountComparison::Differ(why))
    }

    /// The finding that a replica of the collection is stale, with `why` in its error message.
    fn stale_replica_finding(&self, why: &str) -> ReadFinding {
        ReadFinding::Stale(self.stale_replica_error(why))
    }

    /// The transient error that says that a replica of the collection is stale, and `why`.
    fn stale_replica_error(&self, why: &str) -> Error {
        let message = format!(
            "a replica of `{}` at {} is stale: {why}",
            self.name,
            self.client.address()
        );
        Error::transient(message).with_hint(NODE_URL_HINT)
    }
}

/// What a [`StaleReplicaCheck`] knows before a read of a collection, such as the object counts. A stage records these
/// values, so that the check still covers the whole read if a later attempt continues that read.
#[derive(Serialize, Deserialize)]
struct ReadStart {
    counts: Option<BTreeMap<Tenant, Option<u64>>>,
    suspects: Option<BTreeSet<Tenant>>,
    began: Option<i64>,
    has_repeated: bool,
    #[serde(default)]
    is_measured: bool,
}

impl ReadStart {
    /// The name under which a `ReadStart` is stored in the progress of a stage.
    const NOTE: &str = "start of the read";
}

/// Tells a caller to repeat its read of a replicated collection while a replica is stale, and waits between the reads,
/// for as long as the retry policy allows.
pub(crate) struct StaleReplicaCheck<'a> {
    session: &'a Session,
    counts: ReadCompletenessCheck<'a>,
    tries: Tries<'a>,
    has_warned: bool,
    /// The server's time before the objects were counted, in Unix milliseconds. It is set only if a count is to prove
    /// that the read is complete.
    began: Option<i64>,
    /// True once the read was repeated because it had listed objects that were created after the count.
    has_repeated: bool,
    /// True once a measurement after an earlier read has found no gap.
    is_measured: bool,
    /// True if the caller reads the collection once more after this check has ended, which then follows the measurement.
    is_preparation: bool,
    /// The progress of the stage, which stores the counts from the start of the read so that a later attempt can
    /// continue the read.
    progress: StageProgress,
    /// True once this attempt has started a read of the collection, or continued the read of an earlier attempt.
    has_read: bool,
}

impl<'a> StaleReplicaCheck<'a> {
    /// Creates the check for reads of the given tenants of a collection. `policy` must track its own progress (see
    /// `Policy::apart`): the pages of a repeated read must not count as progress, or the wait for a stale replica would
    /// never end.
    pub fn new(
        session: &'a Session,
        policy: &'a Policy,
        client: &'a Client,
        name: &'a CollectionName,
        tenants: Vec<Tenant>,
    ) -> Self {
        StaleReplicaCheck {
            session,
            counts: ReadCompletenessCheck::new(policy, client, name, tenants),
            tries: policy.tries("wait for a stale replica"),
            has_warned: false,
            began: None,
            has_repeated: false,
            is_measured: false,
            is_preparation: false,
            progress: StageProgress::unrecorded(),
            has_read: false,
        }
    }

    /// Makes the first read of this attempt continue the interrupted read whose start is recorded in `progress`. The
    /// caller must tell the client what the interrupted read has
    /// [listed](crate::live::progress::ListedObjects).
    pub fn with_recorded_read_start(self, progress: StageProgress) -> Self {
        StaleReplicaCheck { progress, ..self }
    }

    /// Makes the check count only the tenants that are active at the time of each count, according to `presence`.
    pub fn with_tenant_tracker(mut self, presence: &'a TenantStateTracker) -> Self {
        self.counts.presence = Some(presence);
        self
    }

    /// Prepares the check for one read, by taking the server's time and the object counts where they are needed. Call
    /// this before each read of all tenants.
    pub async fn record_counts_before_read(&mut self) -> Result<()> {
        let ReadCompletenessCheck {
            policy,
            client,
            name,
            ..
        } = self.counts;
        if !client.checks_replicas(name) {
            return self.counts.reset_and_count_before_read().await;
        }
        self.is_measured |= client.has_no_replica_gap(name, &self.counts.tenants);
        if !std::mem::replace(&mut self.has_read, true)
            && let Some(start) = self.progress.last_note(ReadStart::NOTE)?
        {
            self.adopt_recorded_read_start(start);
            return Ok(());
        }
        if client.counts_by_replica_majority(name) && !client.has_node_urls() {
            self.began = ServerHandle::new(&policy.apart(), client)
                .server_time()
                .await?;
        }
        self.counts.reset_and_count_before_read().await?;
        let tenants = self.counts.tenants.iter();
        let before = self.counts.before.clone();
        let start = ReadStart {
            counts: before.map(|counts| tenants.cloned().zip(counts).collect()),
            suspects: self.counts.suspects.clone(),
            began: self.began,
            has_repeated: self.has_repeated,
            is_measured: self.is_measured,
        };
        self.progress.record_note(ReadStart::NOTE, &start)
    }

    /// Takes over the object counts and the server's time that an earlier attempt has recorded before its read, so that
    /// the check covers the whole read.
    fn adopt_recorded_read_start(&mut self, start: ReadStart) {
        let check = &mut self.counts;
        check.client.clear_replica_evidence(check.name);
        check.before = start.counts.map(|counts| {
            let tenants = check.tenants.iter();
            tenants
                .map(|it| counts.get(it).copied().flatten())
                .collect()
        });
        check.suspects = start.suspects;
        self.began = start.began;
        self.has_repeated = start.has_repeated;
        self.is_measured = start.is_measured;
    }

    /// Judges the read that has just ended. Returns `Break` with how certain it is that the read saw every object, or
    /// `Continue` if the caller must read again, after any wait for a stale replica.
    pub async fn decide_whether_to_reread(
        &mut self,
    ) -> Result<ControlFlow<Option<ReplicaReadGuarantee>>> {
        let client = self.counts.client;
        let name = self.counts.name;
        match self.counts.judge_read_completeness().await? {
            ReadFinding::Settled(mut assurance) => {
                let evidence = client.replica_evidence(name);
                let is_counted = evidence.needs_count && !client.are_writes_blocked(name);
                if assurance == Some(ReplicaReadGuarantee::Proven)
                    && is_counted
                    && !evidence.all_objects_predate_count(self.began)
                {
                    if !std::mem::replace(&mut self.has_repeated, true) {
                        return Ok(ControlFlow::Continue(()));
                    }
                    assurance = Some(ReplicaReadGuarantee::Unproven);
                }
                if assurance == Some(ReplicaReadGuarantee::Unproven)
                    && !client.are_writes_blocked(name)
                {
                    return Box::pin(self.decide_on_unproven_read(&evidence)).await;
                }
                Ok(ControlFlow::Break(assurance))
            }
            ReadFinding::Stale(error) if client.are_writes_blocked(name) => {
                Err(unrepairable_stale_replica_error(&error))
            }
            ReadFinding::Stale(error) => self
                .await_stale_replica(error)
                .await
                .map(ControlFlow::Continue),
        }
    }

    /// Like [`StaleReplicaCheck::decide_whether_to_reread`], for a read that has neither a proof nor a stale replica.
    async fn decide_on_unproven_read(
        &mut self,
        evidence: &Evidence,
    ) -> Result<ControlFlow<Option<ReplicaReadGuarantee>>> {
        let client = self.counts.client;
        let mut assurance = ReplicaReadGuarantee::Unproven;
        let mut is_reread_due = false;
        if self.needs_measurement() {
            let tenants = self.counts.tenants_to_measure().await?;
            match self.measure(&tenants).await? {
                Measurement::Gap(why) => {
                    let error = self.counts.stale_replica_error(&why);
                    return self
                        .await_stale_replica(error)
                        .await
                        .map(ControlFlow::Continue);
                }
                Measurement::NoGap => is_reread_due = !tenants.is_empty() && !self.is_preparation,
                Measurement::Impossible => assurance = ReplicaReadGuarantee::Unmeasured,
            }
        }

        // Reads have repaired what the replica listed. Only the server can give it the objects that it lacks, and these
        // may be too few for a measurement.
        if evidence.was_ever_stale {
            is_reread_due |= self
                .await_remaining_repair_time(REPAIR_TIME, client.age())
                .await?;
        }
        if is_reread_due {
            return client.reconnect().map(ControlFlow::Continue);
        }
        Ok(ControlFlow::Break(Some(assurance)))
    }

    /// Waits before the read is repeated because of the stale replica that `error` describes, and makes new connections.
    /// Fails once the retry policy allows no more waiting.
    async fn await_stale_replica(&mut self, error: Error) -> Result<()> {
        if !std::mem::replace(&mut self.has_warned, true) {
            lookup::warn_of_retry_wait(self.session, &error);
        }
        self.tries.pause(error).await?;
        self.counts.client.reconnect()
    }

    /// True if an unproven read would not count yet. With the addresses of the nodes, a read has the ids of every replica
    /// that is up.
    fn needs_measurement(&self) -> bool {
        !self.is_measured && !self.counts.client.has_node_urls()
    }

    /// Measures the replicas of `tenants`. If there is no gap, later reads of all tenants of this check count.
    async fn measure(&mut self, tenants: &[Tenant]) -> Result<Measurement> {
        let ReadCompletenessCheck {
            policy,
            client,
            name,
            ..
        } = self.counts;
        let meter = GapMeter {
            session: self.session,
            policy,
            client,
            name,
        };
        let measurement = meter.measure(tenants).await?;
        if measurement == Measurement::NoGap {
            self.is_measured = true;
            client.note_no_replica_gap(name, &self.counts.tenants);
        }
        Ok(measurement)
    }

    /// Measures the replicas after the caller has read all tenants by itself, so that the first read of this check can
    /// count. A gap is not waited for yet: behind a balancer that read repairs it, and otherwise it is measured again.
    pub async fn measure_after_earlier_read(&mut self) -> Result<()> {
        let ReadCompletenessCheck { client, name, .. } = self.counts;
        if !client.checks_replicas(name)
            || !client.counts_by_replica_majority(name)
            || !self.needs_measurement()
            || client.has_no_replica_gap(name, &self.counts.tenants)
        {
            return Ok(());
        }
        let tenants = self.counts.tenants_to_measure().await?;
        self.measure(&tenants).await.map(drop)
    }

    /// Gives the server time to repair its replicas before a second listing that may prove nothing: waits until one
    /// round of background repairs has passed since the start of the command, and makes new connections. One round
    /// repairs all collections, so they share the wait.
    pub async fn await_replica_repair_round(&self) -> Result<()> {
        let client = self.counts.client;
        let name = self.counts.name;
        if !client.checks_replicas(name) || client.has_node_urls() {
            return Ok(());
        }
        self.await_remaining_repair_time(REPAIR_ROUND, client.time_since_first_client())
            .await?;
        client.reconnect()
    }

    /// Sleeps for `time` minus the time that has already `passed`, if the server repairs the replicas of the collection
    /// in the background. The retry policy limits `time`. Returns true if there was a wait.
    async fn await_remaining_repair_time(&self, time: Duration, passed: Duration) -> Result<bool> {
        let client = self.counts.client;
        let name = self.counts.name;
        let time = time.min(self.counts.policy.patience.unwrap_or(Duration::MAX));
        let left = time.saturating_sub(passed);
        let replication = client.replication(name);
        if left.is_zero() || !replication.is_some_and(|it| it.repairs_in_background) {
            return Ok(false);
        }
        let doing = "wait for the server to repair its replicas";
        self.session.reporter.event(&Event::Stage { doing });
        self.session.sleep_unless_stopped(left).await?;
        Ok(true)
    }
}

/// How the object counts before and after a read compare with each other and with the objects that the read has listed.
enum CountComparison {
    /// The object counts were the same before and after the read, and agree with the objects that were listed.
    Equal,
    /// The object counts have changed during the read or are not available, so they prove nothing.
    Moved,
    /// The count of a tenant was the same before and after the read, but the read listed another number of objects. The
    /// text gives both numbers.
    Differ(String),
}

/// The final error for a stale replica that was found while writes to the collection are blocked, when the replica
/// cannot be repaired.
fn unrepairable_stale_replica_error(stale: &Error) -> Error {
    Error::new(
        Kind::Exhausted,
        format!("{stale}; it cannot be repaired while writes are blocked"),
    )
    .with_hint(NODE_URL_HINT)
}

/// Fails if no read of the replicated collection can be proven to see every object. `what` names the operation that
/// needs the proof, for the error message, and `blocks_writes` is true if it reads while writes are blocked.
pub(crate) async fn check_completeness_provable(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    what: &str,
    blocks_writes: bool,
) -> Result<()> {
    let Some(why) = session
        .server_handle(client)
        .why_reads_are_unverifiable(name, blocks_writes)
        .await?
    else {
        return Ok(());
    };
    let message =
        format!("{what} needs a proof that all replicas of `{name}` were read, and {why}");
    let hint = match client.replicas().consistency {
        Consistency::One => "leave --consistency one out",
        _ => NODE_URL_HINT,
    };
    Err(Error::new(Kind::Incompatible, message)
        .with_kept("nothing was changed")
        .with_hint(hint))
}

/// The sentence which says that a read of a replicated collection could be neither proven nor measured, and names the
/// cure.
pub(crate) fn describe_unmeasured_read(client: &Client, name: &CollectionName) -> String {
    let why = client.why_counts_are_not_by_majority(name);
    let why = why.map(|why| format!(" ({why})")).unwrap_or_default();
    format!(
        "objects of `{name}` may be missing, because its replicas cannot be compared{why}; {NODE_URL_HINT}"
    )
}

/// Stores and reads, in a job's state, how certain it is that the read of one replicated source collection saw every
/// object.
pub(crate) struct AssuranceRecord<'a> {
    pub client: &'a Client,
    pub name: &'a CollectionName,
    pub folder: &'a JobFolder,
    pub member: Member,
}

impl AssuranceRecord<'_> {
    /// The recorded assurance of the read of the source; `None` if none was recorded, as for a collection with one
    /// replica.
    pub fn recorded_read_assurance(&self) -> Result<Option<ReplicaReadGuarantee>> {
        ASSURANCE.of_member(self.member).of(&self.folder.state()?)
    }

    /// Records the assurance of the read of the source in the job's state. Does nothing for `None`.
    pub fn record(&self, assurance: Option<ReplicaReadGuarantee>) -> Result<()> {
        let Some(assurance) = assurance else {
            return Ok(());
        };
        let note = ASSURANCE.of_member(self.member);
        self.folder
            .update_state(|state| note.set(state, &assurance))
            .map(drop)
    }

    /// True if `--consistency all` demands a proof that every object was read, and that proof is missing.
    pub fn lacks_demanded_proof(&self) -> Result<bool> {
        let is_demanded = self.client.replicas().consistency == Consistency::All;
        let assurance = self.recorded_read_assurance()?;
        Ok(is_demanded && assurance.is_some_and(|it| it != ReplicaReadGuarantee::Proven))
    }

    /// The verdict on the read of the source: incomplete if it is unmeasured or lacks a demanded proof.
    pub fn verdict_on_read_completeness(&self) -> Result<Verdict> {
        let is_unmeasured =
            self.recorded_read_assurance()? == Some(ReplicaReadGuarantee::Unmeasured);
        Ok(if is_unmeasured || self.lacks_demanded_proof()? {
            Verdict::Incomplete
        } else {
            Verdict::Complete
        })
    }

    /// The sentences for the job's summary which say that the read of the replicas is not proven complete; none if the
    /// read is proven or needs no proof.
    pub fn unproven_read_notes(&self) -> Result<Vec<String>> {
        Ok(match self.recorded_read_assurance()? {
            None | Some(ReplicaReadGuarantee::Proven) => Vec::new(),
            Some(unmeasured @ ReplicaReadGuarantee::Unmeasured) => vec![
                describe_unmeasured_read(self.client, self.name),
                unmeasured.to_string(),
            ],
            Some(assurance) => vec![assurance.to_string()],
        })
    }
}

/// Lists the ids of `source` again and again until no replica is seen to be stale. The listing also makes the server
/// repair the replicas. Does nothing if replicas are not compared, or if every read has the ids of all replicas anyway.
pub(crate) async fn list_until_replicas_agree(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    tenants: Vec<Tenant>,
    source: &CollectionSource,
) -> Result<()> {
    if !client.checks_replicas(name) || client.has_node_urls() {
        return Ok(());
    }
    let doing = "compare the replicas";
    session.reporter.event(&Event::Stage { doing });
    let policy = session.context().policy;
    let waiting = session.context().policy.apart();
    let mut check = StaleReplicaCheck {
        is_preparation: true,
        ..StaleReplicaCheck::new(session, &waiting, client, name, tenants)
    };
    loop {
        check.record_counts_before_read().await?;
        reconcile::count_and_list_first(&policy, source, 0).await?;
        if check.decide_whether_to_reread().await?.is_break() {
            return Ok(());
        }
    }
}
