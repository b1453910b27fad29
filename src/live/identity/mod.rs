//! Decides whether a collection is still the one that a job has worked on, on the same server. Every kind of job asks
//! this module, and no other.
//!
//! A name does not identify a collection: it may be deleted and re-created, and other servers may use the same name.
//! There are three answers:
//!
//! - *Yes* needs proof: equal shard names, which are random at each creation, or a witness. A witness is an object that
//!   the job read or wrote and that still has the same creation time. A job without witnesses can look for an object
//!   that is older than the job; see [`compare_age_with_job`].
//! - *No* needs proof, too: other shard names, no such collection, or another schema than the job has recorded.
//!   A restore or a copy may still accept that schema; see `schema_change`.
//! - Everything else is *Unknown*, which is never treated as yes.
//!
//! The server's address is checked separately: a server restored from a physical backup has the same shards, ids and
//! times.
//!
//! The shard names of a collection are called its *incarnation*. A witness identifies a collection where they cannot,
//! as with tenants.

mod activation;
mod address;
mod age;
mod changed_target;
mod copy_source;
mod guard;
mod marks;
mod merge_advice;
pub(crate) mod replicas;
mod schema_change;
mod unfinished_batches;
mod witness;
mod witness_renewal;
mod writers;

use std::fmt;

use crate::error::{Error, Kind, Restart, Result};
use crate::journal::{JobFolder, State};
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::{CollectionName, Definition};
use crate::printed;
use crate::recorded::RecordedJob;
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::{Client, Collection, Incarnation, TenantStatus};
pub(crate) use activation::identify_collection_activating_tenants;
pub(crate) use address::{are_different_clusters, check_server_address_unchanged};
pub(crate) use age::{CollectionAge, compare_age_with_job, compare_object_ages_with_job};
pub(crate) use changed_target::TargetTerms;
pub use copy_source::state_with_source_as_target;
pub(crate) use copy_source::{record_moved_source_address, record_source_address};
pub(crate) use guard::IdentityGuard;
pub(crate) use marks::{FinishedContents, IdentityMarks, LastDeletion, Witness};
pub(crate) use merge_advice::MergeAdvice;
pub(crate) use schema_change::{SchemaChange, SchemaTolerance, identify_despite_schema_change};
use schema_change::{changed_schema_reason, changed_settings};
pub(crate) use unfinished_batches::{holds_only_unfinished_batches, renew_overwritten_witnesses};
pub(crate) use witness::{
    MAX_FIRST_WITNESSES, read_first_witnesses, read_witnesses_across_tenants,
};
pub(crate) use witness_renewal::{WitnessRenewalRule, find_changed_witnesses};
pub(crate) use writers::{unfinished_jobs_writing_to, warn_of_unfinished_writers};

/// The number of tenants with witnesses whose states are requested together over REST.
const TENANTS_ASKED_TOGETHER: usize = 16;

/// The answer to the question whether the collection on the server is still the one that a job has worked on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IsSameCollection {
    /// The collection is proven to be the one that the job has worked on. The value is the kind of proof.
    Yes(Proof),
    /// The job's collection no longer exists, was replaced by another one, or has a changed schema. The text gives the
    /// reason for the user.
    No(String),
    /// Nothing proves or disproves that the collection is the one that the job has worked on. The value says why.
    Unknown(IdentityDoubt),
}

/// The reason why a job cannot tell whether the collection on the server is still the one that it has worked on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IdentityDoubt {
    /// The collection cannot be identified, because its shard names cannot be compared and the job has recorded no
    /// witness.
    NoMarks(CollectionName),
    /// The collection cannot be identified, because all witnesses are in inactive or deleted tenants. The witnesses are
    /// not requested, because a request would activate their tenants.
    Inactive(CollectionName),
    /// The collection cannot be identified, because every witness that was checked has been rewritten or deleted. The
    /// number says how many witnesses were checked.
    NotFound(CollectionName, usize),
}

impl fmt::Display for IdentityDoubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IdentityDoubt::NoMarks(name) => write!(f, "collection `{name}` cannot be identified"),
            IdentityDoubt::Inactive(name) => write!(
                f,
                "collection `{name}` cannot be identified: the tenants that the job remembers \
                 are inactive or deleted"
            ),
            IdentityDoubt::NotFound(name, asked) => write!(
                f,
                "collection `{name}` cannot be identified: every object that the job remembers \
                 was changed or deleted ({asked} checked)"
            ),
        }
    }
}

/// The evidence that a collection on the server is the same one that a job has worked on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// The shards of the collection have the random names that the job has recorded.
    Shards,
    /// A witness, an object that the job has read or written, still has the creation time that the job has recorded.
    Witness,
    /// The job has recorded that it was about to delete its last witnesses, and the schema and the tenant names of the
    /// collection are unchanged since then.
    Emptied,
    /// The job has no usable witnesses, but the collection holds an object that is older than the job, and so was not
    /// re-created. This proof is also given if the job can do no harm, as when a clear finds nothing that it could
    /// delete.
    Age,
}

impl IsSameCollection {
    /// True if the collection is proven to be the one that the job has worked on.
    pub fn is_proven(&self) -> bool {
        matches!(self, IsSameCollection::Yes(_))
    }

    /// The reason, as a text for the user, why the collection is not proven to be that of the job. The text is empty if
    /// the identity is proven.
    pub fn reason_unproven(&self) -> String {
        match self {
            IsSameCollection::Yes(_) => String::new(),
            IsSameCollection::No(why) => why.clone(),
            IsSameCollection::Unknown(doubt) => doubt.to_string(),
        }
    }

    /// True if the identity of the collection is unknown because no witness could be compared: the job has recorded
    /// none, or only some in inactive tenants.
    pub fn has_no_comparable_witness(&self) -> bool {
        matches!(
            self,
            IsSameCollection::Unknown(IdentityDoubt::NoMarks(_) | IdentityDoubt::Inactive(_))
        )
    }
}

/// Decides whether the collection `name` is the one that a job has recorded in `marks`. Failed requests are retried by
/// `policy`.
pub(crate) async fn identify_collection(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Result<IsSameCollection> {
    let look = || identify_without_retries(client, name, marks);
    policy.run("check the collection", look).await
}

/// Decides whether the collection `name` is the one that a job has recorded in `marks`, without retrying failed
/// requests. This variant is for callers that are retried as a whole.
pub(crate) async fn identify_without_retries(
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Result<IsSameCollection> {
    let here = client.address();
    match client.collection(name).await? {
        Collection::Found(found) => identify_existing_collection(client, name, &found, marks).await,
        Collection::Missing => Ok(IsSameCollection::No(format!(
            "there is no collection `{name}` at {here}"
        ))),
        Collection::Alias(real) => Ok(IsSameCollection::No(format!(
            "`{name}` at {here} is now an alias of `{real}`"
        ))),
    }
}

/// Decides whether an existing collection is the one that a job has recorded in `marks`, by its shard names, its schema
/// and its witnesses. `found` is the schema that the caller has just read. Failed requests are not retried.
pub(crate) async fn identify_existing_collection(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
    marks: &IdentityMarks,
) -> Result<IsSameCollection> {
    let now = Incarnation::of(client, name, found).await?;
    let can_compare_shards = !now.shards.is_empty() && !marks.shards.is_empty();
    if marks.has_other_shards(&now.shards) {
        return Ok(IsSameCollection::No(format!(
            "collection `{name}` was deleted and re-created"
        )));
    }
    if let Some(first) = marks.first_unaccepted_change(found)? {
        let why = changed_schema_reason(name, &first.to_string());
        return Ok(IsSameCollection::No(why));
    }
    if can_compare_shards {
        return Ok(IsSameCollection::Yes(Proof::Shards));
    }
    match (
        identify_by_witnesses(client, name, found, marks).await?,
        &marks.last_deletion,
    ) {
        (IsSameCollection::Unknown(_), Some(last))
            if has_recorded_schema_and_tenants(client, name, found, last).await? =>
        {
            Ok(IsSameCollection::Yes(Proof::Emptied))
        }
        (same, _) => Ok(same),
    }
}

/// True if a collection `name` exists, and its shard names prove that it is not the one that a job has recorded in
/// `marks`. Unlike the answer *No*, this rules out that the job's objects are still there. Failed requests are not
/// retried.
pub(crate) async fn was_recreated(
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
) -> Result<bool> {
    if marks.relies_on_witnesses() {
        return Ok(false);
    }
    let Collection::Found(found) = client.collection(name).await? else {
        return Ok(false);
    };
    let now = Incarnation::of(client, name, &found).await?;
    Ok(marks.has_other_shards(&now.shards))
}

/// True if the collection has the same schema and tenant names as when the job was about to delete its last witnesses.
async fn has_recorded_schema_and_tenants(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
    last: &LastDeletion,
) -> Result<bool> {
    if !changed_settings(&last.definition, found)?.is_empty() {
        return Ok(false);
    }
    let tenants = if found.has_tenants()? {
        client.tenants().list_all(name).await?
    } else {
        Vec::new()
    };
    let names: Vec<String> = tenants.into_iter().map(|tenant| tenant.name).collect();
    Ok(names == last.tenants)
}

/// Identifies a collection by its witnesses: the answer is yes as soon as one still has its recorded creation time, and
/// unknown otherwise. Witnesses in inactive tenants are skipped, because a request would activate the tenant, or fail.
async fn identify_by_witnesses(
    client: &Client,
    name: &CollectionName,
    found: &Definition,
    marks: &IdentityMarks,
) -> Result<IsSameCollection> {
    if marks.witnesses.is_empty() {
        return Ok(IsSameCollection::Unknown(IdentityDoubt::NoMarks(
            name.clone(),
        )));
    }
    let has_tenants = found.has_tenants()?;
    let tenants = if has_tenants {
        marks.witness_tenant_names()
    } else {
        vec![String::new()]
    };

    // Over REST the state of each tenant takes a request, and the first witness usually matches. So the other tenants
    // are asked for only after it, in groups.
    let at_first = if client.has_grpc() { tenants.len() } else { 1 };
    let (first, others) = tenants.split_at(at_first.min(tenants.len()));
    let mut asked = 0;
    for some in [first]
        .into_iter()
        .chain(others.chunks(TENANTS_ASKED_TOGETHER))
    {
        let mut active = some.to_vec();
        if has_tenants {
            active = fetch_tenants_with_status(client, name, some, TenantStatus::Hot).await?;
        }
        for witness in &marks.witnesses {
            if active.iter().any(|it| it == witness.key.tenant.as_str()) {
                asked += 1;
                if client.created(name, &witness.key).await? == Some(witness.created) {
                    return Ok(IsSameCollection::Yes(Proof::Witness));
                }
            }
        }
    }

    // A node that has no index of the collection says that no object exists, which proves nothing about the witnesses.
    if asked > 0 {
        client.require_collection_index(name).await?;
    }
    Ok(IsSameCollection::Unknown(match asked {
        0 => IdentityDoubt::Inactive(name.clone()),
        _ => IdentityDoubt::NotFound(name.clone(), asked),
    }))
}

/// How a resumed job continues after the identity of its collection was checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resumption {
    /// The job continues where it has stopped, because the collection is the same or the user vouches for it with
    /// `--moved`.
    AsItIs,
    /// The job makes a new plan and has it confirmed, because it has committed nothing and its collection cannot be
    /// identified.
    PlanAgain,
}

/// True if the user has passed `--moved` to say that the collection is that of the job, and the identity check `same`
/// does not contradict that. A server that has moved still has the same objects, so at a new address missing witnesses
/// are a contradiction.
pub(crate) fn moved_flag_vouches(
    session: &Session,
    state: &State,
    client: &Client,
    same: &IsSameCollection,
) -> bool {
    session.is_moved
        && match same {
            IsSameCollection::Yes(_) => true,
            IsSameCollection::No(_) => false,
            IsSameCollection::Unknown(IdentityDoubt::NotFound(..) | IdentityDoubt::Inactive(_)) => {
                is_at_job_address(state, client)
            }
            IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)) => true,
        }
}

/// True if `client` is connected to the server address that the job has recorded, or if the job has recorded no
/// address.
pub(crate) fn is_at_job_address(state: &State, client: &Client) -> bool {
    RecordedJob::of(state).may_be_at(client.address())
}

/// True if the user vouches for the collection with `--moved` (see [`moved_flag_vouches`]) and the
/// server still has the job's address. Callers use this where `--moved` takes the place of a confirmation: at a new
/// address the user must see the plan.
pub(crate) fn user_vouches_at_job_address(
    session: &Session,
    state: &State,
    client: &Client,
    same: &IsSameCollection,
) -> bool {
    is_at_job_address(state, client) && moved_flag_vouches(session, state, client, same)
}

/// Decides from the identity check `same` whether a resumed job continues, makes a new plan, or is refused with an
/// error. `has_committed` is true if the journal already records work of the job.
pub(crate) fn decide_whether_job_resumes(
    session: &Session,
    state: &State,
    client: &Client,
    same: &IsSameCollection,
    has_committed: bool,
) -> Result<Resumption> {
    match same {
        IsSameCollection::Yes(_) => Ok(Resumption::AsItIs),
        IsSameCollection::No(why) => {
            let otherwise = format!(
                "; if there is none, run `{}`",
                printed::jobs_cancel(&state.job)
            );
            let restart = Restart::pass_to("start over with the current collection");
            Err(cannot_continue_error(state, why)
                .with_restart_hint(restart.followed_by(&otherwise)))
        }
        IsSameCollection::Unknown(_) if !has_committed => Ok(Resumption::PlanAgain),
        IsSameCollection::Unknown(why) if moved_flag_vouches(session, state, client, same) => {
            session.warn(&format!("{why}; continuing because of --moved"));
            Ok(Resumption::AsItIs)
        }
        IsSameCollection::Unknown(why) if session.is_moved => {
            Err(cannot_continue_error(state, &why.to_string())
                .with_restart_hint(Restart::pass_to("start over")))
        }
        IsSameCollection::Unknown(why) => {
            let first = "if you know that it is the same collection, pass --moved; otherwise ";
            let restart = Restart::start_over().preceded_by(first);
            Err(cannot_continue_error(state, &why.to_string()).with_restart_hint(restart))
        }
    }
}

/// Records the server's new address in a job that continues because of `--moved`. If the identity of the collection is
/// not proven, also records the current collection as that of the job. Does nothing without `--moved`.
pub(crate) async fn record_moved_server_address(
    session: &Session,
    folder: &JobFolder,
    state: &State,
    client: &Client,
    name: &CollectionName,
    same: &IsSameCollection,
) -> Result<()> {
    if !session.is_moved {
        return Ok(());
    }
    folder.update_state(|state| {
        state.address = Some(client.address().to_owned());
        if session.reached.is_some() {
            state.reached.clone_from(&session.reached);
        }
    })?;
    if same.is_proven() {
        Ok(())
    } else {
        save_current_collection_marks(
            session,
            folder,
            client,
            name,
            IdentityMarks::read(folder, state, name)?,
        )
        .await
    }
}

/// Records the collection that is on the server now as that of the job, because the user vouches for it: saves `marks`
/// with the current shard names and without the old witnesses.
async fn save_current_collection_marks(
    session: &Session,
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    mut marks: IdentityMarks,
) -> Result<()> {
    let policy = session.context().policy;
    let look = async || match client.collection(name).await? {
        Collection::Found(found) => Incarnation::of(client, name, &found).await,
        _ => Ok(Incarnation { shards: Vec::new() }),
    };
    let now = policy.run("check the collection", look).await?;
    marks.shards = now.shards;
    marks.witnesses.clear();
    marks.save(folder)
}

/// The error for a job that cannot continue with the collection or server that it has found, for the reason `why`.
pub(crate) fn cannot_continue_error(state: &State, why: &str) -> Error {
    Error::new(
        Kind::Mismatch,
        format!("job {} cannot continue: {why}", state.job),
    )
    .with_kept("the job is unchanged")
}
