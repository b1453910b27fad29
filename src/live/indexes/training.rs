//! Trains the vector compression (PQ or SQ, a quantizer) in those tenants of a target in which the source had it
//! trained.
//!
//! A quantizer that has learnt from a few vectors spoils the recall of all later ones, and cannot be trained again. So
//! `is_compression_training_due` decides for each tenant. An update of the schema trains every active tenant that has a
//! vector, so the other untrained tenants are inactive meanwhile. Every request is retried on its own.
//!
//! Only this module decides when the server is asked to train.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::archive::QuantizerTrainingStates;
use crate::count::grouped;
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::Event;
use crate::journal::JobFolder;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::identity::{IdentityGuard, read_first_witnesses};
use crate::live::indexes::queue::poll_interval;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::quantizers::manual_training_hint;
use crate::live::tenants::inactive::InactiveTenants;
use crate::live::tenants::paused;
use crate::model::Tenant;
use crate::session::Session;
use crate::weaviate::{Collection, ShardIndexes, TrainableQuantizers};

/// How often the training of a vector compression is requested at most. A shard that has just been loaded ignores the
/// request.
const MAX_TRAINING_REQUESTS: u32 = 3;

/// True if the vector compression of a tenant with this many `objects` should be trained now. `source` says whether it
/// is trained in the source, if that is known. `limit` is the `trainingLimit`, and `is_whole` is true if the job writes
/// no more objects to the tenant.
pub(super) fn is_compression_training_due(
    source: Option<bool>,
    objects: u64,
    limit: u64,
    is_whole: bool,
) -> bool {
    match source {
        Some(true) => objects >= limit || is_whole && objects > 0,
        Some(false) => false,
        None => objects >= limit,
    }
}

/// How far a job has got with writing the objects of the tenants whose vector compression may be trained.
#[derive(Clone, Copy)]
pub(crate) enum FillProgress<'a> {
    /// The job is still writing. The map has the final number of objects of each tenant for which that is known.
    Partly(&'a BTreeMap<Tenant, u64>),
    /// The job has written all objects.
    Wholly,
    /// An earlier job has filled the tenants, and later jobs, such as the syncs of a standby, have changed them.
    Earlier,
}

impl FillProgress<'_> {
    /// True if a tenant that holds this many `objects` gets no more from the job.
    pub(super) fn is_tenant_completely_written(self, tenant: &Tenant, objects: u64) -> bool {
        match self {
            FillProgress::Partly(totals) => {
                totals.get(tenant).is_some_and(|total| objects >= *total)
            }
            FillProgress::Wholly | FillProgress::Earlier => true,
        }
    }
}

/// What one call to train a collection's vector compression has left: whether the schema may have been updated, which
/// tenants are not due for training yet, and notes for the user.
#[derive(Default)]
pub(crate) struct TrainingOutcome {
    /// True if the trainer may have requested a training, which it does by updating the collection's schema.
    pub is_changed: bool,
    /// The tenants whose vector compression is not due for training yet, each with its number of objects.
    pub waiting: BTreeMap<Tenant, u64>,
    /// Sentences for the user on how the vector compression of the target may differ from that of the source.
    pub notes: BTreeSet<String>,
    /// Set if the API key may not train a tenant whose source is known to be trained.
    pub refusal: Option<RefusedTraining>,
}

/// A training that the target needs in order to equal its source, and that the API key may not request.
pub(crate) struct RefusedTraining {
    /// The sentence for the user, with the remedy.
    pub message: String,
    /// The note that applies instead if the server turns out to have an indexing queue, and so trains by itself.
    pub note_if_queued: Option<String>,
}

/// The tenants that one update of the schema is to train.
#[derive(Default)]
struct DueTenants {
    tenants: BTreeSet<Tenant>,
    /// The number of objects that their quantizers learn from together.
    objects: u64,
    /// True if one of them is known to be trained in the source.
    has_trained_source: bool,
    /// True if one of them has fewer objects than the `trainingLimit`.
    has_small_tenant: bool,
}

/// Has the server train the vector compression (PQ or SQ) of one target collection, which must belong to the job.
pub(crate) struct CompressionTrainer {
    pub session: Session,
    pub live: CollectionHandle,
    pub quantizers: TrainableQuantizers,
    pub folder: Arc<JobFolder>,
    pub guard: Arc<IdentityGuard>,
    pub inactive: Arc<InactiveTenants>,
}

impl CompressionTrainer {
    /// Trains the vector compression of the active tenants that are due. With `only`, it considers just those tenants.
    /// `source` says where the source has it trained. The job must not write to the collection meanwhile.
    pub async fn train_compression_where_due(
        &self,
        source: &QuantizerTrainingStates,
        only: Option<&BTreeSet<Tenant>>,
        filled: FillProgress<'_>,
    ) -> Result<TrainingOutcome> {
        let name = &self.live.name;
        let mut outcome = TrainingOutcome::default();
        let _unchanged = self.inactive.lock_tenant_activation().await;
        self.activate_paused_tenants().await?;

        let is_wanted = |it: &Tenant| source.is_trained(it) != Some(false);
        if only.is_some_and(|only| !only.iter().any(is_wanted)) {
            return Ok(outcome);
        }

        let shards = self.live.server_handle().shard_index_states(name).await?;
        let trained = self.trained_tenants(shards.as_deref());
        if trained.is_none() && matches!(filled, FillProgress::Earlier) {
            // The server does not show which tenants are trained, so every sync would request the training again.
            return Ok(outcome);
        }
        let trained = trained.unwrap_or_default();

        let open = &self.fetch_active_tenants(only, None).await? - &trained;
        let open = open.iter().filter(|it| is_wanted(it));
        let has_queue = shards.iter().flatten().any(|it| it.has_queue);
        let limit = self.quantizers.objects_for_full_training();

        let mut due = DueTenants::default();
        for (tenant, objects) in self
            .count_objects_per_tenant(open.cloned().collect())
            .await?
        {
            let state = source.is_trained(&tenant);
            let is_whole = filled.is_tenant_completely_written(&tenant, objects);
            if !is_compression_training_due(state, objects, limit, is_whole) {
                if objects > 0 && !has_queue && matches!(filled, FillProgress::Wholly) {
                    outcome
                        .notes
                        .insert(self.untrained_compression_message(&format!(
                            "where it has fewer than {} objects (`trainingLimit`) and the state of \
                         the source is unknown",
                            grouped(limit)
                        )));
                }
                outcome.waiting.insert(tenant, objects);
            } else if has_queue {
                outcome
                    .notes
                    .extend((objects < limit).then(|| self.late_training_message()));
            } else if objects < self.quantizers.min_objects_for_training() {
                outcome
                    .notes
                    .insert(self.untrained_compression_message(TOO_FEW_VECTORS));
            } else {
                due.tenants.insert(tenant);
                due.objects += objects.min(limit);
                due.has_trained_source |= state == Some(true);
                due.has_small_tenant |= objects < limit;
            }
        }

        if !due.tenants.is_empty() {
            let untrained = &self.fetch_active_tenants(None, shards.as_deref()).await? - &trained;
            let spared = Vec::from_iter(&untrained - &due.tenants);
            outcome.is_changed = true;
            match Box::pin(self.train_only_due_tenants(&due, spared, filled)).await {
                Err(error) if error.reaction() == Reaction::Forbidden => {
                    let why = "because the key lacks the permission update_collections, or with \
                        tenants update_tenants";
                    let message = self.untrained_compression_message(why);
                    if due.has_trained_source {
                        outcome.refusal = Some(RefusedTraining {
                            message,
                            note_if_queued: due
                                .has_small_tenant
                                .then(|| self.late_training_message()),
                        });
                    } else {
                        outcome.notes.insert(message);
                    }
                }
                note => outcome.notes.extend(note?),
            }
        }
        Ok(outcome)
    }

    /// Asks the server for the active tenants of the collection, or for the active ones among `only`. If `shards` has
    /// the shards that the nodes have just reported, a long list of tenants is not read again.
    async fn fetch_active_tenants(
        &self,
        only: Option<&BTreeSet<Tenant>>,
        shards: Option<&[ShardIndexes]>,
    ) -> Result<BTreeSet<Tenant>> {
        let CollectionHandle { client, name, .. } = &self.live;
        if !self.live.definition.has_tenants()? {
            return Ok(BTreeSet::from([Tenant::NONE]));
        }
        let names = only.map(|it| BTreeSet::from_iter(it.iter().map(Tenant::to_string)));
        let shown = shards.map(|all| BTreeSet::from_iter(all.iter().map(|it| it.name.clone())));
        let list = async || match (&names, &shown) {
            (Some(names), _) => client.tenants().fetch_selected_states(name, names).await,
            (None, Some(shown)) => {
                client
                    .tenants()
                    .states_of_possibly_active(name, shown.clone())
                    .await
            }
            (None, None) => client.tenants().list_all(name).await,
        };
        let states = self.live.policy.run("list tenants", list).await?;
        Ok(BTreeSet::from_iter(active_tenants_among(&states)))
    }

    /// Activates the tenants that were deactivated to keep them out of a training, including those that an interrupted
    /// training has left inactive.
    pub async fn activate_paused_tenants(&self) -> Result<()> {
        let CollectionHandle { client, name, .. } = &self.live;
        let end = || Box::pin(paused::activate_paused_tenants(&self.folder, client, name));
        self.live.policy.run("activate tenants", end).await
    }

    /// Trains the vector compression of the `due` tenants, while the `spared` tenants are inactive so that they stay
    /// untrained. Returns a note for the user unless all due tenants are seen to be trained.
    async fn train_only_due_tenants(
        &self,
        due: &DueTenants,
        mut spared: Vec<Tenant>,
        filled: FillProgress<'_>,
    ) -> Result<Option<String>> {
        let client = &self.live.client;
        let name = &self.live.name;
        let policy = &self.live.policy;
        let doing = &format!("train the compression of `{name}`");
        self.session.reporter.event(&Event::Stage { doing });

        // An interrupted attempt may have requested the training already.
        if self
            .wait_for_training()
            .await?
            .is_some_and(|it| it.is_superset(&due.tenants))
        {
            return Ok(None);
        }
        // The index of an emptied tenant may still hold vectors.
        if !matches!(filled, FillProgress::Earlier) {
            let counts = self.count_objects_per_tenant(spared).await?.into_iter();
            spared = counts
                .filter(|(_, count)| *count > 0)
                .map(|(tenant, _)| tenant)
                .collect();
        }

        policy
            .run("check the collection", || {
                self.guard.require_same_collection()
            })
            .await?;
        // This precedes the pause, because after a crash only objects in active tenants can identify the collection.
        if !spared.is_empty() {
            self.ensure_due_tenant_witness(&due.tenants).await?;
        }

        let spared = Vec::from_iter(spared.iter().map(Tenant::to_string));
        let pause = || Box::pin(paused::pause_tenants(&self.folder, client, name, &spared));
        let outcome = match policy.run("deactivate tenants", pause).await {
            Ok(()) => self.request_and_await_training(due).await,
            Err(error) => Err(error),
        };

        if outcome
            .as_ref()
            .is_err_and(|it| it.kind() == Kind::Exhausted)
        {
            // The next attempt activates the paused tenants, so that this one does not wait for the server twice.
            return outcome;
        }
        self.activate_paused_tenants().await.and(outcome)
    }

    /// Makes sure that one of the `due` tenants, which stay active during the training, holds a witness. After a crash,
    /// the next attempt can identify the collection only by objects in active tenants.
    async fn ensure_due_tenant_witness(&self, due: &BTreeSet<Tenant>) -> Result<()> {
        let marks = self.guard.current_identity_marks();
        if marks
            .witnesses
            .iter()
            .any(|it| due.contains(&it.key.tenant))
        {
            return Ok(());
        }
        let source = self
            .live
            .new_object_source(Fields::KeysOverRest, due.first().cloned());
        let found = read_first_witnesses(&self.live.policy, &source).await?;
        self.guard
            .update_and_save_marks(|marks| marks.add_witnesses(found.into_iter().take(2)))
    }

    /// Requests the training by sending the unchanged schema, several times if necessary, and waits for it. Returns a
    /// note for the user unless all `due` tenants are seen to be trained.
    async fn request_and_await_training(&self, due: &DueTenants) -> Result<Option<String>> {
        let name = &self.live.name;
        let began = Instant::now();
        for request in 0..MAX_TRAINING_REQUESTS {
            // The schema is read again, because the written objects may have added properties.
            let Collection::Found(now) = self.live.server_handle().collection(name).await? else {
                let what = format!("collection `{name}` no longer exists");
                return Err(Error::new(Kind::TargetRefused, what));
            };
            self.live
                .server_handle()
                .update(name, &now.value()?)
                .await?;
            match self.wait_for_training().await? {
                Some(trained) if trained.is_superset(&due.tenants) => return Ok(None),
                Some(_) => {}
                None => {
                    let note = "the training of the compression was requested but not checked: \
                        the key lacks the permission read_nodes, or another vector is quantized \
                        too";
                    return Ok(Some(note.to_owned()));
                }
            }
            self.sleep_until_next_poll(began, self.live.policy.first_delay)
                .await?;
            // Another replica may have begun its training only now.
            let mut trained = self.wait_for_training().await?.unwrap_or_default();
            if request == 0 {
                trained = self.poll_during_hidden_training(due, trained).await?;
            }
            if trained.is_superset(&due.tenants) {
                return Ok(None);
            }
        }
        Ok(Some(self.untrained_compression_message(TOO_FEW_VECTORS)))
    }

    /// Polls the shards while a `due` tenant that is not `trained` yet may be in a training that they do not show.
    /// Returns the trained tenants. The time is limited, because the server shows neither a training that has failed,
    /// nor a request that it has ignored.
    async fn poll_during_hidden_training(
        &self,
        due: &DueTenants,
        mut trained: BTreeSet<Tenant>,
    ) -> Result<BTreeSet<Tenant>> {
        let began = Instant::now();
        for tenant in &due.tenants {
            if trained.contains(tenant) {
                continue;
            }
            let time = self.hidden_training_time(tenant, due.objects).await?;
            while !time.is_zero() && !trained.contains(tenant) {
                if began.elapsed() >= time {
                    return Ok(trained);
                }
                self.sleep_until_next_poll(began, Duration::ZERO).await?;
                // The server answers, so the time of the training is no outage.
                self.live.policy.progress.touch();
                trained = self.wait_for_training().await?.unwrap_or_default();
            }
        }
        Ok(trained)
    }

    /// How long the training of `tenant` may run without any sign of it. Zero if its objects cannot be read.
    async fn hidden_training_time(&self, tenant: &Tenant, objects: u64) -> Result<Duration> {
        let CollectionHandle { client, name, .. } = &self.live;
        let estimate = async || {
            let time = self
                .quantizers
                .hidden_training_time(client, name, tenant, objects);
            match Box::pin(time).await {
                Err(error) if !error.is_unavailable() => Ok(Duration::ZERO),
                time => time,
            }
        };
        self.live.policy.run("list objects", estimate).await
    }

    /// Waits until no shard of the collection is read-only, as it is during a training before Weaviate 1.40.
    /// Returns the trained tenants, if the server shows them.
    async fn wait_for_training(&self) -> Result<Option<BTreeSet<Tenant>>> {
        let client = &self.live.client;
        let name = &self.live.name;
        let began = Instant::now();
        loop {
            let shards = self.live.server_handle().shard_index_states(name).await?;
            let is_busy = match &shards {
                Some(shards) => shards.iter().any(ShardIndexes::is_read_only),
                None => (client.shards().read_only(name).await).is_ok_and(|it| !it.is_empty()),
            };
            if !is_busy {
                return Ok(self.trained_tenants(shards.as_deref()));
            }
            if (self.live.policy.patience).is_some_and(|patience| began.elapsed() > patience) {
                let message = format!(
                    "`{name}` is still read-only, probably because the server trains its \
                     compression"
                );
                return Err(Error::new(Kind::Exhausted, message)
                    .with_hint("look at the server's log, or pass a longer --retry-for"));
            }
            self.sleep_until_next_poll(began, Duration::ZERO).await?;
            // The server answers, so the time of the training is no outage.
            self.live.policy.progress.touch();
        }
    }

    /// Sleeps until the next poll of a wait that started at `began`, but no shorter than `at_least`. Fails if the job
    /// is stopped first.
    async fn sleep_until_next_poll(&self, began: Instant, at_least: Duration) -> Result<()> {
        let time = poll_interval(began).max(at_least);
        self.session.sleep_unless_stopped(time).await
    }

    /// The tenants whose vector compression is trained, according to the states of their shards; `None` if the server
    /// does not show that.
    fn trained_tenants(&self, shards: Option<&[ShardIndexes]>) -> Option<BTreeSet<Tenant>> {
        self.quantizers.tenants_trained_by_update(shards?)
    }

    async fn count_objects_per_tenant(&self, tenants: Vec<Tenant>) -> Result<Vec<(Tenant, u64)>> {
        if tenants.is_empty() {
            return Ok(Vec::new());
        }
        let counts = self
            .live
            .server_handle()
            .counts_of(&self.live.name, &tenants);
        let counts = counts.await?;
        Ok(tenants.into_iter().zip(counts).collect())
    }

    /// A note for the user that a server with an indexing queue does not train a small tenant yet.
    fn late_training_message(&self) -> String {
        format!(
            "the server has ASYNC_INDEXING, so it trains the {} compression only at {} objects \
             (`trainingLimit`)",
            self.quantizers.names(),
            grouped(self.quantizers.objects_for_full_training())
        )
    }

    /// A note for the user that the vector compression is not trained, with the reason `why` and advice on how to train
    /// it.
    fn untrained_compression_message(&self, why: &str) -> String {
        let name = &self.live.name;
        format!(
            "the {} compression of `{name}` is not trained {why}; {}",
            self.quantizers.names(),
            manual_training_hint(name)
        )
    }
}

/// The reason in a note about a vector compression that is not trained because a tenant has too few vectors.
const TOO_FEW_VECTORS: &str = "where it has too few vectors for that";
