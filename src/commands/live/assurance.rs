//! Decides whether a read of a replicated collection has seen every object, and repeats it while a replica is stale.
//!
//! Each page has the true version of the objects that some listing showed. Nothing is missing if the ids of a majority of
//! the replicas were listed, or if the majority's count stood still and equals a listing without new objects: the read is
//! then proven. A still count that differs, or a write that a replica had missed, shows a stale replica. Without either, the read is
//! unproven. For a collection with one replica nothing is sent and nothing is recorded.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use crate::archive::Assurance;
use crate::commands::listing::reconcile;
use crate::commands::live::lookup;
use crate::commands::live::server::ServerHandle;
use crate::commands::live::tenants::presence::Presence;
use crate::commands::session::Session;
use crate::count::grouped;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{Member, Verdict};
use crate::journal::{JobFolder, Note};
use crate::model::{CollectionName, Tenant};
use crate::retry::{Policy, Tries};
use crate::weaviate::{Client, CollectionSource, Consistency, Evidence};

/// In the job's state: what the read of a replicated source has shown.
const ASSURANCE: Note<Assurance> = Note::named("replicas");

/// How often the server repairs its replicas in the background, by default.
const REPAIR_ROUND: Duration = Duration::from_secs(30);
/// How long a replica may stay stale: a round leaves out the writes of the last 30 seconds, and takes some time itself.
const REPAIR_TIME: Duration = Duration::from_secs(75);

const LIST_EACH_NODE: &str = "pass the address of each node with --node-url";

/// What one read has shown.
enum Finding {
    /// `None` for a collection with one replica.
    Settled(Option<Assurance>),
    /// The read must be repeated; the error is transient.
    Stale(Error),
}

/// Judges reads of the active tenants of one collection. Call [`ReadCounts::begin`] before each read of all of them.
pub(crate) struct ReadCounts<'a> {
    policy: &'a Policy,
    client: &'a Client,
    name: &'a CollectionName,
    tenants: Vec<Tenant>,
    /// The count of each tenant before the read; `None` if it cannot change or is not needed.
    before: Option<Vec<Option<u64>>>,
    /// Set if tenants that are not active have no count.
    presence: Option<&'a Presence>,
    /// The tenants whose still count differed from the read before.
    suspects: Option<BTreeSet<Tenant>>,
}

impl<'a> ReadCounts<'a> {
    pub fn new(
        policy: &'a Policy,
        client: &'a Client,
        name: &'a CollectionName,
        tenants: Vec<Tenant>,
    ) -> Self {
        ReadCounts {
            policy,
            client,
            name,
            tenants,
            before: None,
            presence: None,
            suspects: None,
        }
    }

    pub async fn begin(&mut self) -> Result<()> {
        let (client, name) = (self.client, self.name);
        client.clear_evidence(name);
        self.before = None;
        let is_of_use = client.counts_majority() || !client.lists_each_node();
        if client.checks_replicas(name) && is_of_use && !client.is_blocked(name) {
            self.before = Some(self.counts().await?);
        }
        Ok(())
    }

    /// Fails unless the read is proven or needs no proof. The error is transient, unless writes are blocked: then nothing
    /// can be repaired, and applications are waiting.
    pub async fn require_proof(&mut self) -> Result<()> {
        let error = match self.judge().await? {
            Finding::Settled(None | Some(Assurance::Proven)) => return Ok(()),
            Finding::Settled(Some(_)) => {
                let message = format!(
                    "it is not proven that every object of `{}` was read",
                    self.name
                );
                Error::transient(message).with_hint(LIST_EACH_NODE)
            }
            Finding::Stale(error) => error,
        };
        Err(if self.client.is_blocked(self.name) {
            while_blocked(&error)
        } else {
            error
        })
    }

    /// What the read has shown.
    async fn judge(&mut self) -> Result<Finding> {
        let (client, name) = (self.client, self.name);
        if !client.checks_replicas(name) {
            return Ok(Finding::Settled(
                client.replication(name).map(|_| Assurance::OneReplica),
            ));
        }
        let evidence = client.evidence(name);
        if !evidence.needs_count && !evidence.is_unchecked {
            let differs = |listed, count| evidence.misses_a_node(listed, count);
            if evidence.deleted.is_some()
                && let Counts::Differ(why) = self.compare_counts(&evidence, differs).await?
            {
                return Ok(self.stale(&format!(
                    "{why}; do two addresses of nodes lead to the same one?"
                )));
            }
            return Ok(Finding::Settled(Some(Assurance::Proven)));
        }
        let differs = |listed, count| listed != count;
        let is_still = match self.compare_counts(&evidence, differs).await? {
            Counts::Differ(why) => return Ok(self.stale(&why)),
            Counts::Equal => true,
            Counts::Moved => false,
        };
        let is_proven = is_still && client.counts_majority() && !evidence.is_unchecked;
        Ok(match &evidence.lacking {
            Some(why) => self.stale(why),
            None if is_proven => Finding::Settled(Some(Assurance::Proven)),
            None if evidence.was_stale => self.stale("it had missed writes, and it may lack more"),
            None => Finding::Settled(Some(Assurance::Unproven)),
        })
    }

    async fn counts(&self) -> Result<Vec<Option<u64>>> {
        let policy = self.policy.apart();
        if let Some(presence) = self.presence {
            return policy
                .run("count objects", || presence.counts(&self.tenants))
                .await;
        }
        let counts = ServerHandle::new(&policy, self.client).counts_of(self.name, &self.tenants);
        Ok(counts.await?.into_iter().map(Some).collect())
    }

    async fn compare_counts(
        &mut self,
        evidence: &Evidence,
        differs: impl Fn(u64, u64) -> bool,
    ) -> Result<Counts> {
        let after = match self.counts().await {
            // For example, a tenant was deleted or deactivated.
            Err(error) if error.kind() == self.client.role().refused() => return Ok(Counts::Moved),
            after => after?,
        };
        let is_blocked = self.client.is_blocked(self.name);
        let Some(before) = self.before.as_ref().or(is_blocked.then_some(&after)) else {
            return Ok(Counts::Moved);
        };
        let listed = |tenant: &Tenant| evidence.listed.get(tenant).copied().unwrap_or(0);
        let counts = self.tenants.iter().zip(before.iter().zip(&after));
        let still = counts.filter(|(_, (before, after))| before == after);
        let mut differing: Vec<(&Tenant, u64)> = still
            .filter_map(|(tenant, (count, _))| Some((tenant, (*count)?)))
            .collect();
        differing.retain(|(tenant, count)| differs(listed(tenant), *count));
        let has_moved = *before != after;
        if let Some(suspects) = self.suspects.as_ref().filter(|_| has_moved) {
            // Among many tenants with writers, some have as many insertions as deletions during every read.
            differing.retain(|(tenant, _)| suspects.contains(tenant));
        }
        let Some((tenant, count)) = differing.first() else {
            return Ok(if has_moved {
                Counts::Moved
            } else {
                Counts::Equal
            });
        };
        let place = tenant.name().map(|name| format!(" in tenant `{name}`"));
        let (listed, count) = (grouped(listed(tenant)), grouped(*count));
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
        Ok(Counts::Differ(why))
    }

    fn stale(&self, why: &str) -> Finding {
        let message = format!(
            "a replica of `{}` at {} is stale: {why}",
            self.name,
            self.client.address()
        );
        Finding::Stale(Error::transient(message).with_hint(LIST_EACH_NODE))
    }
}

/// Repeats a read while a replica is stale, for as long as the policy allows.
pub(crate) struct ReplicaCheck<'a> {
    session: &'a Session,
    counts: ReadCounts<'a>,
    tries: Tries<'a>,
    has_warned: bool,
    /// The server's time before the count, if a count is to prove the read.
    began: Option<i64>,
    /// True once the read was repeated because it had new objects.
    has_repeated: bool,
}

impl<'a> ReplicaCheck<'a> {
    /// `policy` must have its own progress, because the pages of a repeated read are none.
    pub fn new(
        session: &'a Session,
        policy: &'a Policy,
        client: &'a Client,
        name: &'a CollectionName,
        tenants: Vec<Tenant>,
    ) -> Self {
        ReplicaCheck {
            session,
            counts: ReadCounts::new(policy, client, name, tenants),
            tries: policy.tries("wait for a stale replica"),
            has_warned: false,
            began: None,
            has_repeated: false,
        }
    }

    /// Counts only the tenants that are active at the time.
    pub fn following(mut self, presence: &'a Presence) -> Self {
        self.counts.presence = Some(presence);
        self
    }

    /// Call it before each read of all tenants.
    pub async fn begin(&mut self) -> Result<()> {
        let ReadCounts {
            policy,
            client,
            name,
            ..
        } = self.counts;
        if client.checks_replicas(name) && client.counts_majority() && !client.lists_each_node() {
            self.began = ServerHandle::new(&policy.apart(), client)
                .server_time()
                .await?;
        }
        self.counts.begin().await
    }

    /// The result of the read; continues after a wait if it must be repeated.
    pub async fn end(&mut self) -> Result<ControlFlow<Option<Assurance>>> {
        let (client, name) = (self.counts.client, self.counts.name);
        match self.counts.judge().await? {
            Finding::Settled(mut assurance) => {
                let evidence = client.evidence(name);
                let is_counted = evidence.needs_count && !client.is_blocked(name);
                if assurance == Some(Assurance::Proven)
                    && is_counted
                    && !evidence.lists_nothing_new(self.began)
                {
                    if !std::mem::replace(&mut self.has_repeated, true) {
                        return Ok(ControlFlow::Continue(()));
                    }
                    assurance = Some(Assurance::Unproven);
                }
                // Reads have repaired what the replica listed. Only the server can give it the objects that it lacks.
                let may_lack = assurance == Some(Assurance::Unproven)
                    && evidence.was_ever_stale
                    && !client.is_blocked(name);
                if may_lack && self.wait_for_rest(REPAIR_TIME, client.age()).await? {
                    return client.reconnect().map(ControlFlow::Continue);
                }
                Ok(ControlFlow::Break(assurance))
            }
            Finding::Stale(error) if client.is_blocked(name) => Err(while_blocked(&error)),
            Finding::Stale(error) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    lookup::warn_waiting(self.session, &error);
                }
                self.tries.pause(error).await?;
                client.reconnect().map(ControlFlow::Continue)
            }
        }
    }

    /// Before a second listing that may prove nothing: gives the server the rest of one round of its own repairs since the
    /// start of the command, and makes new connections. One round repairs all collections, so they share the wait.
    pub async fn await_repairs(&self) -> Result<()> {
        let (client, name) = (self.counts.client, self.counts.name);
        if !client.checks_replicas(name) || client.lists_each_node() {
            return Ok(());
        }
        self.wait_for_rest(REPAIR_ROUND, client.age_of_command())
            .await?;
        client.reconnect()
    }

    /// Waits for the rest of `time`, if the server repairs its replicas in the meantime. True if it has waited.
    async fn wait_for_rest(&self, time: Duration, passed: Duration) -> Result<bool> {
        let (client, name) = (self.counts.client, self.counts.name);
        let time = time.min(self.counts.policy.patience.unwrap_or(Duration::MAX));
        let left = time.saturating_sub(passed);
        let replication = client.replication(name);
        if left.is_zero() || !replication.is_some_and(|it| it.repairs_in_background) {
            return Ok(false);
        }
        let doing = "wait for the server to repair its replicas";
        self.session.reporter.event(&Event::Stage { doing });
        let wait = async {
            tokio::time::sleep(left).await;
            Ok(true)
        };
        self.session.stop.cuts_short(wait).await
    }
}

/// How the counts before and after a read relate to it.
enum Counts {
    Equal,
    Moved,
    /// They are equal, and the read is not; with the numbers in words.
    Differ(String),
}

/// The error for a stale replica that was found during a block.
fn while_blocked(stale: &Error) -> Error {
    Error::new(
        Kind::Exhausted,
        format!("{stale}; it cannot be repaired while writes are blocked"),
    )
    .with_hint(LIST_EACH_NODE)
}

/// Refuses `what` if no read of the collection can be proven.
pub(crate) async fn check_provable(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    what: &str,
) -> Result<()> {
    let Some(why) = session.at(client).obstacle_to_proof(name).await? else {
        return Ok(());
    };
    let message =
        format!("{what} needs a proof that all replicas of `{name}` were read, and {why}");
    let hint = match client.replicas().consistency {
        Consistency::One => "leave --consistency one out",
        _ => LIST_EACH_NODE,
    };
    Err(Error::new(Kind::Incompatible, message)
        .with_kept("nothing was changed")
        .with_hint(hint))
}

/// Warns that a read is unproven, and names the ways to a proof.
pub(crate) fn warn_of_unproven(session: &Session, client: &Client, name: &CollectionName) {
    let other = if client.counts_majority() {
        ", or read while nothing is inserted or deleted"
    } else {
        ""
    };
    session.warn(&format!(
        "it is not proven that every object of `{name}` was read: the replica that answered may lack some; for a proof, {LIST_EACH_NODE}{other}"
    ));
}

/// Records what the read of a job's source has shown, and warns if it is unproven.
pub(crate) struct Record<'a> {
    pub session: &'a Session,
    pub client: &'a Client,
    pub name: &'a CollectionName,
    pub folder: &'a JobFolder,
    pub member: Member,
}

impl Record<'_> {
    pub fn get(&self) -> Result<Option<Assurance>> {
        ASSURANCE.of_member(self.member).of(&self.folder.state()?)
    }

    pub fn set(&self, assurance: Option<Assurance>) -> Result<()> {
        let Some(assurance) = assurance else {
            return Ok(());
        };
        if assurance == Assurance::Unproven {
            warn_of_unproven(self.session, self.client, self.name);
        }
        let note = ASSURANCE.of_member(self.member);
        self.folder
            .update_state(|state| note.set(state, &assurance))
            .map(drop)
    }

    /// Incomplete if a proof was demanded and is missing.
    pub fn verdict(&self) -> Result<Verdict> {
        let is_demanded = self.client.replicas().consistency == Consistency::All;
        let lacks_proof = self.get()?.is_some_and(|it| it != Assurance::Proven);
        Ok(if is_demanded && lacks_proof {
            Verdict::Incomplete
        } else {
            Verdict::Complete
        })
    }

    /// The sentence for the job's summary; `None` if all is proven.
    pub fn sentence(&self) -> Result<Option<String>> {
        Ok(self
            .get()?
            .filter(|it| *it != Assurance::Proven)
            .map(|it| it.to_string()))
    }
}

/// Lists the ids of a source until no replica is seen to be stale, which also makes the server repair them. Does nothing if
/// every read has the ids of all replicas anyway.
pub(crate) async fn list_until_settled(
    session: &Session,
    client: &Client,
    name: &CollectionName,
    tenants: Vec<Tenant>,
    source: &CollectionSource,
) -> Result<()> {
    if !client.checks_replicas(name) || client.lists_each_node() {
        return Ok(());
    }
    let doing = "compare the replicas";
    session.reporter.event(&Event::Stage { doing });
    let (policy, waiting) = (session.context().policy, session.context().policy.apart());
    let mut check = ReplicaCheck::new(session, &waiting, client, name, tenants);
    loop {
        check.begin().await?;
        reconcile::count(&policy, source, 0).await?;
        if check.end().await?.is_break() {
            return Ok(());
        }
    }
}
