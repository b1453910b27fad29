//! Checks the identity of a live collection while a job runs: at the start, after each failure, every 30 seconds, and
//! at the end. So the job stops if somebody deletes or re-creates its collection.
//!
//! Objects that the job reads or writes become witnesses only after the next successful check, because until then they
//! may belong to another collection. If the job has no witnesses yet, the first objects that it sees become witnesses
//! at once, unless the schema of its target has changed.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use tokio::sync::RwLock;

use super::changed_target::Examination;
use super::{
    IdentityDoubt, IdentityMarks, IsSameCollection, Proof, TargetTerms, Witness,
    WitnessRenewalRule, find_changed_witnesses, identify_collection_activating_tenants,
    identify_without_retries, read_witnesses_across_tenants,
};
use crate::error::{Error, Kind, Restart, Result};
use crate::journal::{JobFolder, State};
use crate::live::handle::CollectionHandle;
use crate::live::tenants::presence::TenantStateTracker;
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::Page;
use crate::recorded::ExactKind;
use crate::sync::{Mutex, erased};
use crate::weaviate::{Client, Collection, Recognise, Role};

/// How long a successful check of a collection's identity is trusted. After that time, every lane checks before it goes
/// on.
const CHECK_TRUSTED_FOR: Duration = Duration::from_secs(30);
/// The age of the last identity check at which one lane repeats the check early while the other lanes go on, so that
/// they need not all wait for a distant server.
const EARLY_CHECK_AFTER: Duration = Duration::from_secs(25);
/// The number of candidate witnesses at which the guard stops collecting more until the next identity check.
const MAX_CANDIDATES: usize = 16;

/// Checks again and again, while a job runs, that its collection was not deleted or replaced by another of the same
/// name. The guard also collects and saves the witnesses for those checks.
pub(crate) struct IdentityGuard {
    client: Arc<Client>,
    name: CollectionName,
    folder: Arc<JobFolder>,
    known: Mutex<GuardState>,
    /// The lock that keeps an identity check from mistaking the job's own writes for those of others. Lanes share it
    /// while they write, and a thorough check holds it exclusively; see [`Recognise::writes`].
    writes: RwLock<()>,
    /// The lock of the lane that repeats the identity check before it is due, so that only one lane does so.
    early_check: tokio::sync::Mutex<()>,
    /// Tracks which tenants applications have deleted or deactivated. It is set only for a job that continues after
    /// such changes.
    presence: Option<Arc<TenantStateTracker>>,
    /// Whether the job may accept new creation times after applications have rewritten all its witnesses.
    renewal: WitnessRenewalRule,
    /// The collection, if witnesses in its inactive tenants may vouch for new ones in the active tenants.
    replaces_witnesses_in: OnceLock<CollectionHandle>,
    /// Set for the target of a restore or a copy. Any other guard stops its job at every change of a recorded schema.
    terms: Option<TargetTerms>,
}

/// The part of an [`IdentityGuard`] that changes while the job runs: what identifies the collection, and when that was
/// last checked.
struct GuardState {
    marks: IdentityMarks,
    /// Objects that the job has read or written since the last identity check. They become witnesses if the next check
    /// succeeds.
    candidates: Vec<Witness>,
    /// The time of the last successful identity check; `None` if a new check is required.
    checked_at: Option<Instant>,
    /// How often candidate witnesses were added. After 1, 2, 4, 8, … times an identity check follows, so that the
    /// candidates soon become witnesses.
    offers: u64,
}

impl IdentityGuard {
    /// Creates the guard of a job's collection from the shard names and witnesses that are stored in the job's folder.
    /// For a copy, this is the guard of the target.
    pub fn new(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
        state: &State,
    ) -> Result<Self> {
        let marks = IdentityMarks::read(&folder, state, &name)?;
        Ok(IdentityGuard::from_marks(client, name, folder, marks))
    }

    /// Creates the guard of the source collection of a copy, from the shard names and witnesses that are stored in the
    /// job's folder.
    pub fn for_copy_source(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
    ) -> Result<Self> {
        let marks = IdentityMarks::read_for_copy_source(&folder, &name)?;
        Ok(IdentityGuard::from_marks(client, name, folder, marks))
    }

    /// Creates a guard that identifies the collection by `marks` and has not checked it yet.
    fn from_marks(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
        marks: IdentityMarks,
    ) -> Self {
        let known = GuardState {
            marks,
            candidates: Vec::new(),
            checked_at: None,
            offers: 0,
        };
        IdentityGuard {
            client,
            name,
            folder,
            known: Mutex::new(known),
            writes: RwLock::default(),
            early_check: tokio::sync::Mutex::default(),
            presence: None,
            renewal: WitnessRenewalRule::Never,
            replaces_witnesses_in: OnceLock::new(),
            terms: None,
        }
    }

    /// Returns this guard for a job that continues on these `terms` if the schema of its target changes.
    pub fn with_target_terms(self, terms: Option<TargetTerms>) -> Result<Self> {
        if let Some(terms) = &terms {
            let marks = &mut self.lock_state().marks;
            marks.forget_schema_beyond(terms.tolerance)?;
        }
        Ok(IdentityGuard { terms, ..self })
    }

    /// Returns this guard for a job that continues when applications delete or deactivate tenants. `presence` tells the
    /// guard which tenants are deleted, and whether it may activate tenants to check their witnesses.
    pub fn with_tenant_tracker(self, presence: &Arc<TenantStateTracker>) -> Self {
        IdentityGuard {
            presence: Some(presence.clone()),
            ..self
        }
    }

    /// Returns this guard with a rule for accepting new creation times after applications have rewritten all witnesses.
    /// The job must then watch [`IdentityGuard::witness_renewal_count`], and read or compare its objects again after a
    /// renewal.
    pub fn with_witness_renewal(self, renewal: WitnessRenewalRule) -> Self {
        IdentityGuard { renewal, ..self }
    }

    /// Lets the guard activate tenants of `live` for a proof once all witnesses in the active tenants are gone, and then
    /// replace those. This suits a job that runs while applications delete objects, and that checks often.
    pub fn allow_witness_replacement(&self, live: CollectionHandle) {
        self.replaces_witnesses_in.get_or_init(|| live);
    }

    /// Identifies the collection by the witnesses in its inactive tenants. After a proof, it replaces the lost witnesses,
    /// so that the next check needs no activation.
    async fn identify_and_replace_witnesses(
        &self,
        live: &CollectionHandle,
        marks: &IdentityMarks,
    ) -> Result<IsSameCollection> {
        let client = &self.client;
        let name = &self.name;
        // These objects are read before the proof, so that they cannot belong to a later collection.
        let active = live.fetch_active_tenants().await?;
        let new = read_witnesses_across_tenants(live, &active).await?;
        let same =
            identify_collection_activating_tenants(&live.policy, client, name, marks, &self.folder)
                .await?;
        if same.is_proven() && !new.is_empty() {
            let lost = find_changed_witnesses(client, name, marks).await?;
            self.update_and_save_marks(|marks| {
                marks
                    .witnesses
                    .retain(|it| lost.iter().all(|lost| lost.key != it.key));
                marks.add_witnesses(new);
            })?;
        }
        Ok(same)
    }

    /// How often the job, in all its attempts, has accepted new creation times because applications had rewritten all
    /// its witnesses.
    pub fn witness_renewal_count(&self) -> u32 {
        self.lock_state().marks.renewals
    }

    fn lock_state(&self) -> MutexGuard<'_, GuardState> {
        self.known.lock()
    }

    /// The name of the collection whose identity this guard checks.
    pub fn collection_name(&self) -> &CollectionName {
        &self.name
    }

    /// A copy of the shard names, witnesses and schema that currently identify the job's collection.
    pub fn current_identity_marks(&self) -> IdentityMarks {
        self.lock_state().marks.clone()
    }

    /// The tenants that must stay active so that the collection can be identified: the tenant of the first witness from
    /// each of the job's first two writes. If the process is killed while it repeats one of these writes, the witness
    /// from the other write is still valid.
    pub fn witness_tenants_kept_active(&self) -> Vec<Tenant> {
        let known = self.lock_state();
        let all = known.marks.witnesses.iter().chain(&known.candidates);
        // Each write contributes two witnesses: its first and its last object.
        all.step_by(2)
            .take(2)
            .map(|it| it.key.tenant.clone())
            .collect()
    }

    /// Applies `change` to the marks that identify the collection, and saves them in the job's folder. They are durable
    /// on return.
    pub fn update_and_save_marks(&self, change: impl FnOnce(&mut IdentityMarks)) -> Result<()> {
        let mut known = self.lock_state();
        change(&mut known.marks);
        known.marks.save(&self.folder)
    }

    /// Asks the server whether the collection is still that of the job, without retries. If no witness matches, the
    /// check is repeated with [`IdentityGuard::identify_with_writes_paused`].
    pub async fn ask_if_same_collection(&self) -> Result<IsSameCollection> {
        let same =
            identify_without_retries(&self.client, &self.name, &self.current_identity_marks())
                .await?;
        if matches!(same, IsSameCollection::Unknown(IdentityDoubt::NotFound(..))) {
            return Box::pin(self.identify_with_writes_paused()).await;
        }
        Ok(self.treat_deleted_witnesses_as_missing(same))
    }

    /// Asks the server whether the collection is still that of the job, while the job's own writes are paused.
    /// Witnesses in inactive tenants are checked too, if the job may activate tenants. If all witnesses were rewritten
    /// and the job's [`WitnessRenewalRule`] allows it, their new creation times are saved and the answer is yes.
    pub async fn identify_with_writes_paused(&self) -> Result<IsSameCollection> {
        // Another lane may have rewritten the witnesses without having recorded their new times yet.
        let _no_writes = self.writes.write().await;
        let client = &self.client;
        let name = &self.name;
        let marks = &self.current_identity_marks();
        let same = match self.presence.as_ref().filter(|it| it.may_activate) {
            Some(it) => {
                identify_collection_activating_tenants(
                    &it.live.policy,
                    client,
                    name,
                    marks,
                    &self.folder,
                )
                .await?
            }
            None => match self.replaces_witnesses_in.get() {
                Some(live) => erased(self.identify_and_replace_witnesses(live, marks)).await?,
                None => identify_without_retries(client, name, marks).await?,
            },
        };
        if matches!(same, IsSameCollection::Unknown(IdentityDoubt::NotFound(..))) {
            let renewed = self
                .renewal
                .read_renewed_witnesses(client, name, marks)
                .await?;
            if !renewed.is_empty() {
                self.lock_state().candidates.clear();
                self.update_and_save_marks(|marks| {
                    marks.add_witnesses(renewed);
                    marks.renewals += 1;
                })?;
                return Ok(IsSameCollection::Yes(Proof::Witness));
            }
        }
        Ok(self.treat_deleted_witnesses_as_missing(same))
    }

    /// Changes the answer "all witnesses are in inactive tenants" to "no witness was found" if all those tenants are
    /// known to be deleted. In a re-created collection, the tenants of all witnesses may seem merely deleted.
    fn treat_deleted_witnesses_as_missing(&self, same: IsSameCollection) -> IsSameCollection {
        let witnesses = &self.lock_state().marks.witnesses;
        match (&same, &self.presence) {
            (IsSameCollection::Unknown(IdentityDoubt::Inactive(name)), Some(presence))
                if witnesses
                    .iter()
                    .all(|it| presence.is_deleted(&it.key.tenant)) =>
            {
                IsSameCollection::Unknown(IdentityDoubt::NotFound(name.clone(), witnesses.len()))
            }
            _ => same,
        }
    }

    /// Checks the identity of the job's collection now. Fails if the collection is a different one, or can no longer be
    /// identified.
    pub async fn require_same_collection(&self) -> Result<()> {
        erased(async move {
            let may_sleep = self.replaces_witnesses_in.get().is_some();
            let same = match self.ask_if_same_collection().await {
                // An application may have deactivated the tenant of a witness during the check.
                Err(error) if may_sleep && error.kind() == self.client.role().refused() => {
                    self.ask_if_same_collection().await?
                }
                same => same?,
            };
            match (&same, &self.terms) {
                (IsSameCollection::No(_), Some(terms)) => {
                    Box::pin(self.accept_changed_schema_or_fail(terms, same)).await
                }
                _ => self.accept_identity_or_fail(same),
            }
        })
        .await
    }

    /// True if the target has failed its identity check only for a change of its schema that the job accepts. Later
    /// checks then pass.
    pub async fn accepts_changed_schema(&self) -> Result<bool> {
        let Some(terms) = &self.terms else {
            return Ok(false);
        };
        let found = self.examine_and_accept_schema(terms).await?;
        Ok(found.is_some_and(|it| it.verdict.is_proven()))
    }

    /// Continues if the target has failed its identity check, with the answer `no`, only for a change of its schema
    /// that is within the `terms`. Otherwise returns the error that stops the job.
    async fn accept_changed_schema_or_fail(
        &self,
        terms: &TargetTerms,
        no: IsSameCollection,
    ) -> Result<()> {
        let Some(found) = self.examine_and_accept_schema(terms).await? else {
            return self.accept_identity_or_fail(no);
        };
        let IsSameCollection::No(why) = &found.verdict else {
            return self.accept_identity_or_fail(found.verdict);
        };
        let error = self.identity_lost_error(self.client.role().refused(), why);
        Err(terms.add_hint(error, &found, self.folder.id(), self.job_created_target()?))
    }

    /// Examines the present schema of the target, and records it as accepted if the job may continue.
    async fn examine_and_accept_schema(&self, terms: &TargetTerms) -> Result<Option<Examination>> {
        let marks = || self.current_identity_marks();
        let found = terms
            .examine_target(&self.client, &self.name, marks, &self.writes)
            .await?;
        if let Some(accepted) = found.as_ref().filter(|it| it.verdict.is_proven()) {
            self.update_and_save_marks(|marks| marks.accept_schema(&accepted.change))?;
        }
        Ok(found)
    }

    /// Applies the result of an identity check to a running job. Returns the error that stops the job if the collection
    /// is a different one or no witness matches; otherwise records the check as successful.
    pub fn accept_identity_or_fail(&self, same: IsSameCollection) -> Result<()> {
        match same {
            IsSameCollection::Yes(_) => self.record_successful_check(true),
            // There is nothing to compare with yet.
            IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)) => {
                self.record_successful_check(true)
            }
            IsSameCollection::Unknown(IdentityDoubt::Inactive(_)) => {
                self.record_successful_check(false)
            }
            IsSameCollection::Unknown(why) => {
                let error = self.identity_lost_error(Kind::Mismatch, &why.to_string());
                if let Some(terms) = &self.terms {
                    let hint = terms.advice.hint_unless_vouched_for("--resume --moved");
                    return Err(error.with_hint(hint));
                }
                Err(error.with_restart_hint(Restart::start_over().followed_by(
                    "; only if you know that it was not deleted and created again, \
                     continue with --resume --moved",
                )))
            }
            IsSameCollection::No(why) => {
                let kind = self.client.role().refused();
                let first = if self.job_created_target()? {
                    "if somebody deleted it, the server may have re-created it for this \
                         job's writes; if it holds nothing else, delete it and "
                } else {
                    "find out who changed it, then "
                };
                let restart = Restart::start_over().preceded_by(first);
                Err(self
                    .identity_lost_error(kind, &why)
                    .with_restart_hint(restart))
            }
        }
    }

    /// True if the guarded collection is the target of a restore or a copy that does not merge, so that the job has
    /// created it. If such a collection is deleted, the server creates it again for the job's writes (auto-schema).
    fn job_created_target(&self) -> Result<bool> {
        let job = self.folder.state()?.spec.identity;
        let writes = ExactKind::of(&job).writes_objects();
        Ok(self.client.role() == Role::Target && writes && !job.merge)
    }

    /// The error that stops a running job whose collection was replaced or can no longer be identified.
    fn identity_lost_error(&self, kind: Kind, why: &str) -> Error {
        Error::new(kind, format!("{why} after the start of the job"))
            // The collection may no longer hold what was written, so no count is given.
            .with_kept("the job stopped when it noticed this")
    }

    /// Records that an identity check has just succeeded. If `takes_gathered` is true, the candidates (objects that the
    /// job has seen since the previous check) become witnesses and are saved.
    fn record_successful_check(&self, takes_gathered: bool) -> Result<()> {
        let mut known = self.lock_state();
        known.checked_at = Some(Instant::now());
        if takes_gathered && !known.candidates.is_empty() {
            let gathered = std::mem::take(&mut known.candidates);
            known.marks.add_witnesses(gathered);
            known.marks.save(&self.folder)?;
        }
        Ok(())
    }

    /// Records that the caller has just checked the identity of the collection itself, so that the guard's next check
    /// can wait.
    pub fn mark_as_just_checked(&self) -> Result<()> {
        self.record_successful_check(false)
    }

    /// Checks the identity of the collection like [`IdentityGuard::require_same_collection`], unless a check has
    /// succeeded recently. Shortly before that result expires, one caller repeats the check while the others go on.
    pub async fn check_identity_if_due(&self) -> Result<()> {
        let age = self.lock_state().checked_at.map(|at| at.elapsed());
        match age {
            Some(age) if age < EARLY_CHECK_AFTER => Ok(()),
            Some(age) if age < CHECK_TRUSTED_FOR => match self.early_check.try_lock() {
                Ok(_alone) => self
                    .require_same_collection()
                    .await
                    .inspect_err(|_| self.invalidate_last_check()),
                Err(_) => Ok(()),
            },
            _ => self.require_same_collection().await,
        }
    }

    /// Forgets the last successful identity check, so that the next [`IdentityGuard::check_identity_if_due`] asks the
    /// server.
    pub fn invalidate_last_check(&self) {
        self.lock_state().checked_at = None;
    }

    /// True if the guard has use for more witnesses: the shard names do not identify the collection, and the list of
    /// candidates is not full.
    pub fn needs_more_witnesses(&self) -> bool {
        let known = self.lock_state();
        known.marks.relies_on_witnesses() && known.candidates.len() < MAX_CANDIDATES
    }

    /// Takes a few objects of a page that the job has read as candidate witnesses, if the guard has use for more.
    pub fn add_candidate_witnesses_from_page(&self, page: &Page) -> Result<()> {
        if page.keys.is_empty() || !self.needs_more_witnesses() {
            return Ok(());
        }
        self.add_candidate_witnesses(sample_witnesses_of_page(page)?)
    }

    /// Saves a few objects of a page as witnesses, for a page from tenants that the job has just activated. After a
    /// kill these tenants may be the only active ones, so their witnesses are valid at once. If the job has earlier
    /// marks, they are checked first, and the call fails if the page may be from another collection.
    pub async fn save_activated_tenant_witnesses(&self, page: &Page) -> Result<()> {
        if self.lock_state().marks.has_any_mark() {
            self.require_same_collection().await?;
        }
        let witnesses = sample_witnesses_of_page(page)?;
        self.update_and_save_marks(|marks| marks.add_witnesses(witnesses))
    }

    /// Adds objects to the candidates that become witnesses after the next successful identity check. If the job has no
    /// witnesses yet, the objects are saved as witnesses at once.
    fn add_candidate_witnesses(&self, witnesses: Vec<Witness>) -> Result<()> {
        let mut known = self.lock_state();
        let readable = witnesses.into_iter().filter(|witness| witness.created != 0);
        if known.marks.witnesses.is_empty() {
            known.marks.add_witnesses(readable);
            return known.marks.save(&self.folder);
        }
        known.candidates.extend(readable);
        known.offers += 1;
        if known.offers.is_power_of_two() {
            known.checked_at = None;
        }
        Ok(())
    }

    /// Updates the witnesses after the job has written the objects `keys`, by reading their new creation times.
    /// Witnesses that the job has rewritten are valid at once, since nobody else changed them. The first and the last
    /// object of the batch become witnesses with the next successful identity check.
    async fn update_witnesses_after_write(&self, keys: &[Key]) -> Result<()> {
        let marks = self.current_identity_marks();
        if !marks.relies_on_witnesses() {
            return Ok(());
        }
        let is_known = |key: &&Key| marks.witnesses.iter().any(|witness| witness.key == **key);
        let rewritten = self.fetch_witnesses(keys.iter().filter(is_known)).await?;
        if !rewritten.is_empty() {
            self.update_and_save_marks(|marks| marks.add_witnesses(rewritten))?;
        }
        if !self.needs_more_witnesses() {
            return Ok(());
        }

        let ends = [keys.first(), keys.last()].into_iter().flatten();
        let ends = self.fetch_witnesses(ends).await?;
        let are_first = marks.witnesses.is_empty() && !ends.is_empty();
        // The first witnesses are valid at once. In a re-created collection, they would vouch for its other schema.
        if are_first && self.terms.is_some() && !Box::pin(self.has_known_schema(&marks)).await? {
            self.invalidate_last_check();
            return Ok(());
        }
        self.add_candidate_witnesses(ends)
    }

    /// True if the collection exists, and has a schema that the `marks` record or accept.
    async fn has_known_schema(&self, marks: &IdentityMarks) -> Result<bool> {
        match self.client.collection(&self.name).await? {
            Collection::Found(found) => Ok(marks.first_unaccepted_change(&found)?.is_none()),
            Collection::Missing | Collection::Alias(_) => Ok(false),
        }
    }

    /// Reads the current creation time of each object in `keys`, and returns the objects that exist as witnesses.
    async fn fetch_witnesses<'k>(
        &self,
        keys: impl Iterator<Item = &'k Key>,
    ) -> Result<Vec<Witness>> {
        let mut witnesses = Vec::new();
        for key in keys {
            if let Some(created) = self.client.created(&self.name, key).await? {
                let key = key.clone();
                witnesses.push(Witness { key, created });
            }
        }
        Ok(witnesses)
    }
}

/// Chooses the first, the middle and the last object of a page as witnesses, except those whose creation time is
/// unknown.
fn sample_witnesses_of_page(page: &Page) -> Result<Vec<Witness>> {
    let objects = page.times()?;
    let count = page.keys.len();
    let places = BTreeSet::from([0, count / 2, count.saturating_sub(1)]);
    let witnesses = places.into_iter().filter_map(|at| objects.get(at));
    let witnesses = witnesses.map(|(key, times)| Witness {
        key: key.clone(),
        created: times.created,
    });
    Ok(witnesses.filter(|it| it.created != 0).collect())
}

impl Recognise for IdentityGuard {
    fn check_if_stale(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(IdentityGuard::check_identity_if_due(self))
    }

    fn distrust(&self) {
        IdentityGuard::invalidate_last_check(self);
    }

    fn wants_written(&self) -> bool {
        self.lock_state().marks.relies_on_witnesses()
    }

    fn knows_any(&self, keys: &mut dyn Iterator<Item = &Key>) -> bool {
        let known = self.lock_state();
        if !known.marks.relies_on_witnesses() {
            return false;
        }
        for key in keys {
            if known.marks.witnesses.iter().any(|it| it.key == *key) {
                return true;
            }
        }
        false
    }

    fn writes(&self) -> &RwLock<()> {
        &self.writes
    }

    fn wrote(&self, keys: Vec<Key>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.update_witnesses_after_write(&keys).await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{Cursor, Identity, JobKind, Spec, Tuning};
    use crate::journal::{StateDir, StoreKind};
    use crate::model::ObjectId;
    use crate::pipe::Nothing;
    use crate::sandbox::{Sandbox, Settings, sample_id};
    use crate::weaviate::Role;

    /// A test setup: the guard of a sandbox collection with one object, which is its only witness.
    struct Fixture {
        guard: IdentityGuard,
        sandbox: Sandbox,
        keys: [Key; 1],
        _state: tempfile::TempDir,
    }

    impl Fixture {
        async fn new() -> Self {
            let sandbox = Sandbox::start(Settings::default()).await.unwrap();
            let state = tempfile::tempdir().unwrap();
            let spec = Spec {
                identity: Identity::of(JobKind::Restore, "/a", "Article"),
                tuning: Tuning::default(),
            };
            let jobs = StateDir::open(state.path()).unwrap();
            let guard = IdentityGuard::from_marks(
                Arc::new(Client::new(&sandbox.connection(), Role::Target).unwrap()),
                CollectionName::parse("Article").unwrap(),
                Arc::new(jobs.create(&spec, StoreKind::File).unwrap()),
                IdentityMarks::default(),
            );
            let it = Fixture {
                guard,
                sandbox,
                keys: [Key::of(ObjectId(sample_id("Article", 1, 0).into_bytes()))],
                _state: state,
            };
            it.upsert();
            it.guard
                .update_witnesses_after_write(&it.keys)
                .await
                .unwrap();
            it
        }

        /// Writes the only object of the test collection again, which gives it a new creation time.
        fn upsert(&self) {
            self.sandbox.store().advance_clock(Duration::from_secs(1));
            self.sandbox.store().fill("Article", 1, 2, 1);
        }
    }

    #[tokio::test]
    async fn a_check_waits_for_the_lane_that_rewrites_the_only_witness() {
        let it = Fixture::new().await;
        let guard = &it.guard;
        let writing = guard.writes().read().await;
        it.upsert();
        let lane = async {
            // No further writer is admitted once the check waits.
            while guard.writes().try_read().is_ok() {
                tokio::task::yield_now().await;
            }
            guard.update_witnesses_after_write(&it.keys).await.unwrap();
            drop(writing);
            Ok(())
        };
        tokio::try_join!(guard.require_same_collection(), lane).unwrap();

        it.upsert();
        let by_others = guard.require_same_collection().await.unwrap_err();
        assert_eq!(by_others.kind(), Kind::Mismatch);
    }

    #[tokio::test]
    async fn an_old_result_is_not_trusted() {
        let it = Fixture::new().await;
        it.upsert();
        it.guard.lock_state().checked_at = Some(Instant::now() - 2 * CHECK_TRUSTED_FOR);
        let error = it.guard.check_identity_if_due().await.unwrap_err();
        assert_eq!(error.kind(), Kind::Mismatch);
        let why = "`Article` cannot be identified";
        assert!(error.message().contains(why), "{error}");
    }

    #[tokio::test]
    async fn a_batch_that_would_rewrite_a_witness_is_recognised() {
        let it = Fixture::new().await;
        let others = [Key::of(ObjectId::from_u128(7))];
        assert!(!it.guard.knows_any(&mut others.iter()));
        assert!(it.guard.knows_any(&mut others.iter().chain(&it.keys)));
    }

    #[tokio::test]
    async fn an_empty_page_adds_no_witness() {
        let it = Fixture::new().await;
        let page = Page {
            keys: Vec::new(),
            objects: Arc::new(Nothing),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: Cursor::Start,
            bytes: 0,
            is_last: true,
        };
        it.guard.add_candidate_witnesses_from_page(&page).unwrap();
        assert_eq!(it.guard.current_identity_marks().witnesses.len(), 1);
    }
}
