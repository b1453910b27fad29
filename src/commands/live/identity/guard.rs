//! Checks the identity of a live collection while a job runs: at the start, after each failure, every 30 seconds, and
//! at the end.
//!
//! Objects that the job reads or writes become witnesses only after the next successful check, because until then they
//! may belong to another collection. If nothing identifies the collection yet, the first objects that are read do from
//! then on.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use tokio::sync::RwLock;

use super::{Doubt, Marks, Proof, Renewal, Same, Witness, ask_activating, look};
use crate::commands::live::tenants::presence::Presence;
use crate::error::{Error, Kind, Result};
use crate::job::JobKind;
use crate::journal::{JobFolder, State};
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::Page;
use crate::sync::{Mutex, erased};
use crate::weaviate::{Client, Recognise, Role};

/// How long the result of a check is trusted.
const FRESH: Duration = Duration::from_secs(30);
/// After this time one lane checks while the others go on, so that they need not all wait for a far server.
const AGEING: Duration = Duration::from_secs(25);
/// The maximum number of new witnesses between two checks.
const GATHERED: usize = 16;

/// Checks the identity of a job's live collection.
pub(crate) struct Guard {
    client: Arc<Client>,
    name: CollectionName,
    folder: Arc<JobFolder>,
    known: Mutex<Known>,
    /// See [`Recognise::writes`].
    writes: RwLock<()>,
    /// Held during a check that comes before it is due.
    early_check: tokio::sync::Mutex<()>,
    /// Set if the job continues when tenants are deleted or deactivated.
    presence: Option<Arc<Presence>>,
    renewal: Renewal,
}

struct Known {
    marks: Marks,
    /// Seen since the last check.
    gathered: Vec<Witness>,
    /// The time of the last successful check.
    trusted: Option<Instant>,
    /// How often witnesses were offered. After 1, 2, 4, 8, … times a check follows, so that they become valid soon.
    offers: u64,
}

impl Guard {
    /// Reads what identifies the collection from the job folder.
    pub fn new(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
        state: &State,
    ) -> Result<Self> {
        let marks = Marks::read(&folder, state, &name)?;
        Ok(Guard::with(client, name, folder, marks))
    }

    /// Reads what identifies the source of a copy.
    pub fn of_source(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
    ) -> Result<Self> {
        let marks = Marks::of_source(&folder, &name)?;
        Ok(Guard::with(client, name, folder, marks))
    }

    fn with(
        client: Arc<Client>,
        name: CollectionName,
        folder: Arc<JobFolder>,
        marks: Marks,
    ) -> Self {
        let known = Known {
            marks,
            gathered: Vec::new(),
            trusted: None,
            offers: 0,
        };
        Guard {
            client,
            name,
            folder,
            known: Mutex::new(known),
            writes: RwLock::default(),
            early_check: tokio::sync::Mutex::default(),
            presence: None,
            renewal: Renewal::Never,
        }
    }

    /// For a job that follows what applications do to the tenants.
    pub fn following(self, presence: &Arc<Presence>) -> Self {
        Guard {
            presence: Some(presence.clone()),
            ..self
        }
    }

    /// For a job that acts on [`Guard::renewals`].
    pub fn renewing(self, renewal: Renewal) -> Self {
        Guard { renewal, ..self }
    }

    /// How often others have rewritten all witnesses, in all runs of the job.
    pub fn renewals(&self) -> u32 {
        self.known().marks.renewals
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }

    /// The name of the collection.
    pub fn name(&self) -> &CollectionName {
        &self.name
    }

    /// What identifies the collection now.
    pub fn marks(&self) -> Marks {
        self.known().marks.clone()
    }

    /// The tenants that must stay active to identify the collection: those of the first witness of two writes. If a run
    /// is killed while it repeats one of these writes, the other witness is still valid.
    pub fn witness_tenants(&self) -> Vec<Tenant> {
        let known = self.known();
        let all = known.marks.witnesses.iter().chain(&known.gathered);
        // A write offers its first and its last object.
        all.step_by(2)
            .take(2)
            .map(|it| it.key.tenant.clone())
            .collect()
    }

    /// Changes what identifies the collection; durable on return.
    pub fn change(&self, change: impl FnOnce(&mut Marks)) -> Result<()> {
        let mut known = self.known();
        change(&mut known.marks);
        known.marks.save(&self.folder)
    }

    /// Checks without retries.
    pub async fn look(&self) -> Result<Same> {
        let same = look(&self.client, &self.name, &self.marks()).await?;
        if matches!(same, Same::Unknown(Doubt::NotFound(..))) {
            return Box::pin(self.look_closely()).await;
        }
        Ok(self.unless_deleted(same))
    }

    /// Also checks the witnesses in inactive tenants, if the job may activate them.
    pub async fn look_closely(&self) -> Result<Same> {
        // Another lane may have rewritten the witnesses without having recorded their new times yet.
        let _no_writes = self.writes.write().await;
        let (client, name, marks) = (&self.client, &self.name, &self.marks());
        let same = match self.presence.as_ref().filter(|it| it.may_activate) {
            Some(it) => ask_activating(&it.live.policy, client, name, marks, &self.folder).await?,
            None => look(client, name, marks).await?,
        };
        if matches!(same, Same::Unknown(Doubt::NotFound(..))) {
            let renewed = self.renewal.witnesses(client, name, marks).await?;
            if !renewed.is_empty() {
                self.known().gathered.clear();
                self.change(|marks| {
                    marks.add(renewed);
                    marks.renewals += 1;
                })?;
                return Ok(Same::Yes(Proof::Witness));
            }
        }
        Ok(self.unless_deleted(same))
    }

    /// In a re-created collection, the tenants of all witnesses may seem merely deleted.
    fn unless_deleted(&self, same: Same) -> Same {
        let witnesses = &self.known().marks.witnesses;
        match (&same, &self.presence) {
            (Same::Unknown(Doubt::Inactive(name)), Some(presence))
                if witnesses
                    .iter()
                    .all(|it| presence.is_deleted(&it.key.tenant)) =>
            {
                Same::Unknown(Doubt::NotFound(name.clone(), witnesses.len()))
            }
            _ => same,
        }
    }

    /// Refuses if the collection is a different one, or can no longer be identified.
    pub async fn check(&self) -> Result<()> {
        erased(async move {
            let same = self.look().await?;
            self.judge(same)
        })
        .await
    }

    /// What the result of a check means for a running job.
    pub fn judge(&self, same: Same) -> Result<()> {
        match same {
            Same::Yes(_) => self.believe(true),
            // There is nothing to compare with yet.
            Same::Unknown(Doubt::NoMarks(_)) => self.believe(true),
            Same::Unknown(Doubt::Inactive(_)) => self.believe(false),
            Same::Unknown(why) => Err(self.stopped(Kind::Mismatch, &why.to_string()).with_hint(
                "start over with --restart; only if you know that it was not deleted and created again, continue with --resume --moved",
            )),
            Same::No(why) => {
                let kind = self.client.role().refused();
                let hint = match self.is_filled_by_job()? {
                    true => {
                        "if somebody deleted it, the server may have re-created it for this job's writes; if it holds nothing else, delete it and start over with --restart"
                    }
                    false => "find out who changed it, then start over with --restart",
                };
                Err(self.stopped(kind, &why).with_hint(hint))
            }
        }
    }

    /// True if the job fills a collection of its own. The server creates a missing collection for its writes (auto-schema).
    fn is_filled_by_job(&self) -> Result<bool> {
        let job = self.folder.state()?.spec.identity;
        let writes = matches!(job.kind, JobKind::Restore | JobKind::Copy);
        Ok(self.client.role() == Role::Target && writes && !job.merge)
    }

    fn stopped(&self, kind: Kind, why: &str) -> Error {
        Error::new(kind, format!("{why} after the start of the job"))
            // The collection may no longer hold what was written, so no count is given.
            .with_kept("the job stopped when it noticed this")
    }

    fn believe(&self, takes_gathered: bool) -> Result<()> {
        let mut known = self.known();
        known.trusted = Some(Instant::now());
        if takes_gathered && !known.gathered.is_empty() {
            let gathered = std::mem::take(&mut known.gathered);
            known.marks.add(gathered);
            known.marks.save(&self.folder)?;
        }
        Ok(())
    }

    /// Records that the caller has just checked, so that the next check can wait.
    pub fn trust(&self) -> Result<()> {
        self.believe(false)
    }

    /// Like [`Guard::check`], but trusts a recent result.
    pub async fn check_if_stale(&self) -> Result<()> {
        let age = self.known().trusted.map(|at| at.elapsed());
        match age {
            Some(age) if age < AGEING => Ok(()),
            Some(age) if age < FRESH => match self.early_check.try_lock() {
                Ok(_alone) => self.check().await.inspect_err(|_| self.distrust()),
                Err(_) => Ok(()),
            },
            _ => self.check().await,
        }
    }

    /// Forgets the last result, so that the next call checks again.
    pub fn distrust(&self) {
        self.known().trusted = None;
    }

    /// True if more witnesses are useful.
    pub fn wants_witnesses(&self) -> bool {
        let known = self.known();
        known.marks.need_witnesses() && known.gathered.len() < GATHERED
    }

    /// Takes witnesses from a page that was read.
    pub fn saw(&self, page: &Page) -> Result<()> {
        if page.keys.is_empty() || !self.wants_witnesses() {
            return Ok(());
        }
        self.gather(witnesses_in(page)?)
    }

    /// The same for tenants that were just activated. After a kill they may be the only active ones, so their witnesses
    /// are valid at once, unless the earlier witnesses show that the page may be from another collection.
    pub async fn saw_activated(&self, page: &Page) -> Result<()> {
        if self.known().marks.know_anything() {
            self.check().await?;
        }
        let witnesses = witnesses_in(page)?;
        self.change(|marks| marks.add(witnesses))
    }

    fn gather(&self, witnesses: Vec<Witness>) -> Result<()> {
        let mut known = self.known();
        let readable = witnesses.into_iter().filter(|witness| witness.created != 0);
        if known.marks.witnesses.is_empty() {
            known.marks.add(readable);
            return known.marks.save(&self.folder);
        }
        known.gathered.extend(readable);
        known.offers += 1;
        if known.offers.is_power_of_two() {
            known.trusted = None;
        }
        Ok(())
    }

    /// Reads the new creation times of written objects. Rewritten witnesses are valid at once, since nobody else
    /// changed them; the first and the last object of a batch become valid with the next successful check.
    async fn read_back(&self, keys: &[Key]) -> Result<()> {
        let marks = self.marks();
        if !marks.need_witnesses() {
            return Ok(());
        }
        let is_known = |key: &&Key| marks.witnesses.iter().any(|witness| witness.key == **key);
        let rewritten = self.created(keys.iter().filter(is_known)).await?;
        if !rewritten.is_empty() {
            self.change(|marks| marks.add(rewritten))?;
        }
        match self.wants_witnesses() {
            true => {
                let ends = [keys.first(), keys.last()].into_iter().flatten();
                self.gather(self.created(ends).await?)
            }
            false => Ok(()),
        }
    }

    async fn created<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Result<Vec<Witness>> {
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

/// The first, the middle and the last object of a page, if their times can be read.
fn witnesses_in(page: &Page) -> Result<Vec<Witness>> {
    let (objects, count) = (page.times()?, page.keys.len());
    let places = BTreeSet::from([0, count / 2, count.saturating_sub(1)]);
    let witnesses = places.into_iter().filter_map(|at| objects.get(at));
    let witnesses = witnesses.map(|(key, times)| Witness {
        key: key.clone(),
        created: times.created,
    });
    Ok(witnesses.filter(|it| it.created != 0).collect())
}

impl Recognise for Guard {
    fn check_if_stale(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(Guard::check_if_stale(self))
    }

    fn distrust(&self) {
        Guard::distrust(self);
    }

    fn wants_written(&self) -> bool {
        self.known().marks.need_witnesses()
    }

    fn knows_any(&self, keys: &mut dyn Iterator<Item = &Key>) -> bool {
        let known = self.known();
        if !known.marks.need_witnesses() {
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
        Box::pin(async move { self.read_back(&keys).await })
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

    /// The guard of a collection with one object, which is its only witness.
    struct Fixture {
        guard: Guard,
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
            let guard = Guard::with(
                Arc::new(Client::new(&sandbox.connection(), Role::Target).unwrap()),
                CollectionName::parse("Article").unwrap(),
                Arc::new(jobs.create(&spec, StoreKind::File).unwrap()),
                Marks::default(),
            );
            let it = Fixture {
                guard,
                sandbox,
                keys: [Key::of(ObjectId(sample_id("Article", 1, 0).into_bytes()))],
                _state: state,
            };
            it.upsert();
            it.guard.read_back(&it.keys).await.unwrap();
            it
        }

        /// Gives the object a new creation time.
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
            guard.read_back(&it.keys).await.unwrap();
            drop(writing);
            Ok(())
        };
        tokio::try_join!(guard.check(), lane).unwrap();

        it.upsert();
        let by_others = guard.check().await.unwrap_err();
        assert_eq!(by_others.kind(), Kind::Mismatch);
    }

    #[tokio::test]
    async fn an_old_result_is_not_trusted() {
        let it = Fixture::new().await;
        it.upsert();
        it.guard.known().trusted = Some(Instant::now() - 2 * FRESH);
        let error = it.guard.check_if_stale().await.unwrap_err();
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
        it.guard.saw(&page).unwrap();
        assert_eq!(it.guard.marks().witnesses.len(), 1);
    }
}
