//! The target collections of a restore or a copy: every rule for checking, creating, filling and finishing them,
//! whatever the source of the objects is.
//!
//! Before the job, a [`TargetPlan`] checks one target, and the `life_cycle` module decides what happens to earlier
//! jobs. During the job, a [`Receiver`] takes each [`Target`] through the stages and passes. Reading the source is left
//! to the restore and the copy, which each implement [`Supplier`]. This module changes only collections that are
//! identified as the job's, and records temporary changes before it makes them.
//!
//! `aliases/switch.rs` moves an alias, but does not choose the moment. `last_check.rs` does that, except in a copy with
//! `--block-writes`, where `copy/migration` does. `restore/switch.rs` only plans, prepares and reports a switch.
//!
//! A *caution* is an effect that the user may not expect, which the plan shows. A rule that only one verb has stays
//! with that verb, such as `restore/precheck`, `restore/replace` and `copy/sync`. Restore and copy differ only where
//! their sources do, or where a release has promised it:
//!
//! - A restore remembers the objects of its first pass by position, and a copy by id, because positions in a live
//!   collection change.
//! - A restore checks all objects before it writes. A copy checks each one as it goes, because a live collection may
//!   change after a check.
//! - A restore looks for the target of a refused reference in what it has restored, because an archive cannot be asked
//!   for one object. A copy looks in its source.
//! - `--resume` repeats a finished merging copy, but refuses a finished merging restore whose target has changed. Only
//!   the copy's source can have something new.
//! - A restore refuses to create an alias beside those of the archived collection, and a copy warns. They also switch
//!   it in different stages. Released commands and journals depend on both differences.
//!
//! Weaviate does not record who wrote an object. A job tells its own writes from an application's in these ways; use
//! one of them, and add no other. A *stored time* is a creation or update time that the server has given an object.
//!
//! | record | evidence | decides |
//! |---|---|---|
//! | the journal's intents | ids | which batch is in doubt; so any other object that `writing/first_pass.rs` finds is foreign |
//! | `planned` in `conflicts/decision.rs` | ids, stored times before the write | what an interrupted merge may have written; which repeated ids of a file are the job's; which overwrites a power cut has undone |
//! | `kept`, also there | ids, stored times in the source | what a copy's last comparison excuses |
//! | `seen`; `compared`, also there | ids; stored times | what others have deleted; changed since `--replace` compared |
//! | `OwnWritesFile` | ids, our clock + 100 ms | whether a tenant stays active, and which objects await references |
//! | `LastWrites` | the stored time of most objects of a request; + 1 s for updates with replicas | what `--verify` excuses |
//! | `conflicts/between_passes/mod.rs`, `pending_references.rs` | contents | whether references are still added |
//! | `OriginalUpdateTimes` | contents | an object's true age, for `newer` |
//! | `SentObjects` | contents | whether others wrote during a first sync |
//! | `StandbyRecord` | stored times, contents | whether others wrote to a standby |
//! | `SERVER_START_TIME`, `ended`, `written_until`, `CutOver`, `RUNNING_AT`, `REFERENCES_BEGAN` | the `Date` header | what came before or after the job |
//!
//! A copy takes `SERVER_START_TIME` from its source, but also compares it with the stored times of its target. That
//! assumes that the two clocks agree.

mod aliases;
mod conflicts;
mod found_active;
mod group;
mod id_lists;
mod indexes;
mod keys_file;
mod last_check;
mod plan;
mod progress;
mod schema;
mod small_collections;
mod stage;
mod target_setup;
mod writing;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use uuid::Uuid;

use crate::error::{Error, Kind, Remedy};
use crate::event::Plan;
use crate::job::{ConflictPolicy, Member};
use crate::journal::JobFolder;
use crate::live::identity::IdentityGuard;
use crate::live::tenants::inactive::InactiveTenants;
use crate::model::{CollectionName, Definition, Renames, Tenant};
use crate::session::Session;
use crate::weaviate::{Client, Collection, Fitted};
pub(crate) use aliases::create::{
    SkippedAliases, refuse_collection_named_like_alias, version_supports_aliases,
};
pub(crate) use aliases::in_use::{alias_in_use_error, visible_aliases};
pub(crate) use aliases::switch::COPY_SWITCH_ALIAS;
pub(crate) use conflicts::content_hashes::{ContentHasher, Contents, HashedContent};
use conflicts::last_writes::LastWrites;
pub(crate) use conflicts::last_writes::REWRITE_BY_IDS;
pub(crate) use conflicts::lookup::TargetObjectReader;
pub(crate) use conflicts::{
    MergeOutcomeCounts, OTHER_WRITERS_PLAN_LINE, compared_update_times_path, conflict_error,
    seen_keys_path,
};
pub(crate) use group::{FinishedTarget, Receiver, Supplier, create_or_check_targets};
pub(crate) use indexes::searchable::IndexStageJob;
pub(crate) use indexes::state::IndexingState;
pub(crate) use indexes::training::QuantizerLikenessToSource;
pub(crate) use last_check::earlier_checks_note;
pub(crate) use plan::absent_columns::{AbsentColumns, erasable_vectors};
pub(crate) use plan::checks::{
    check_reference_properties, find_replication_node_shortage,
    find_unacceptable_reference_property, plan_all_tenant_activations,
    refuse_unconfirmed_vectorization, vectorization_cost_question,
};
pub(crate) use plan::curl_command::curl_put_command;
pub(crate) use plan::description::ConflictCounts;
pub(crate) use plan::missing_modules::{
    find_missing_modules, non_vectorizer_modules, patch_removing_module_settings,
};
pub(crate) use plan::server_compatibility::{adapt_schema_to_version, empty_blob_hashes_warning};
pub(crate) use plan::time_to_live::TimeToLiveRule;
pub(crate) use schema::computed_vectors::{
    VectorComputation, VectorModelChange, possible_source_vector_names, vector_names,
    vectors_missing_in_source,
};
pub(crate) use schema::merge_compatibility::MissingProperties;
pub(crate) use schema::object_conversion::implicitly_dropped_properties;
pub use schema::reshape::Reshape;
pub(crate) use schema::reshape::WantedSchema;
pub(crate) use schema::schema_changes::SchemaChanges;
pub(crate) use schema::unnamed_vector::VectorPatch;
pub(crate) use schema::validation::{check_all_distance_metrics, check_handwritten_schema};
pub(crate) use schema::vectorizer::{inherit_vectorizer_settings, is_ref2vec_module};
pub(crate) use stage::{CommonTargetFacts, Stage, TargetFacts};
pub(crate) use target_setup::created_collection::CreatedCollection;
pub(crate) use target_setup::creation::PreparedCollection;
pub(crate) use target_setup::finished_target::{
    are_finished_targets_unchanged, note_uncompared_tenants, report_job_already_done,
};
pub(crate) use target_setup::life_cycle::{
    are_all_written_targets_gone, cancel_restore_or_copy, check_cancellable_and_create_client,
    check_targets_new_or_mergeable, delete_created_targets_on_restart, job_state_initializer,
    refuse_targets_used_through_alias, restart_confirmation_questions, undo_earlier_activations,
    undo_earlier_nudges_and_activations,
};
pub(crate) use target_setup::terms::target_terms;
pub(crate) use writing::dangling_references::{DanglingReferenceFinder, dangling_references_note};
pub(crate) use writing::direct_batch::{IncompleteObjects, write_page_with_retries};
use writing::early_references::EarlyReferences;
pub(crate) use writing::first_pass::FirstPassSink;
pub(crate) use writing::second_pass::{FirstPassOutcome, SecondPassMember, build_source_and_sink};
pub(crate) use writing::sinks::SinkFactory;

/// The phrases in which the messages and hints of a restore differ from those of a copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestoreOrCopyWording {
    /// What messages call the place that the data comes from: "the archive" or "the source".
    pub origin: &'static str,
    /// The verb with which messages name the job: "restore" or "copy".
    pub verb: &'static str,
    /// The end of the hint "pass --merge …, or …", which says how to write to a new collection instead. Empty for a
    /// restore with `--switch-alias`, whose hints suggest no merge.
    pub new_target_alternative: &'static str,
    /// A complete hint that says how to write to a new collection instead of an existing one.
    pub new_target_hint: &'static str,
    /// The part of a hint that says how to add another collection to the same job.
    pub how_to_add_collection: &'static str,
    /// True if the same command with `--replace` would be accepted, so that a hint may advise it.
    pub offers_replace: bool,
}

impl RestoreOrCopyWording {
    pub const RESTORE: RestoreOrCopyWording = RestoreOrCopyWording {
        origin: "the archive",
        verb: "restore",
        offers_replace: false,
        how_to_add_collection: "in the same command",
        new_target_alternative: "--name <NEW> to restore into a new collection",
        new_target_hint: "pass --name <NEW> to restore into a new collection",
    };
    /// The phrases for a restore with `--switch-alias`, whose hints do not suggest a merge.
    pub const SWITCH: RestoreOrCopyWording = RestoreOrCopyWording {
        new_target_alternative: "",
        ..RestoreOrCopyWording::RESTORE
    };
    pub const COPY: RestoreOrCopyWording = RestoreOrCopyWording {
        origin: "the source",
        verb: "copy",
        offers_replace: false,
        how_to_add_collection: "in the same command with --to and --with-references",
        new_target_alternative: "name another target to copy into a new collection",
        new_target_hint: "name another target to copy into a new collection",
    };

    /// Gives `error` the hint for a target collection that already exists.
    pub fn advise_on_existing_target(self, error: Error) -> Error {
        error.with_remedy(Remedy::MergeOrChooseTarget, self.hint_for_existing_target())
    }

    /// Builds the hint for a target collection that already exists. It offers `--merge`, if possible also
    /// `--replace`, and a new collection. For a restore with `--switch-alias` it offers only the new collection.
    fn hint_for_existing_target(self) -> String {
        if self.new_target_alternative.is_empty() {
            return self.new_target_hint.to_owned();
        }
        let replace = if self.offers_replace {
            " --replace to make it equal to the archive,"
        } else {
            ""
        };
        format!(
            "pass --merge to {} into it,{replace} or {}",
            self.verb, self.new_target_alternative
        )
    }
}

/// An effect of a restore or a copy that the user may not expect. The plan shows it as a line, and it is also reported
/// as a warning or a note.
#[derive(Clone, Debug)]
pub(crate) struct Caution {
    /// The label of the caution's line in the plan.
    pub topic: &'static str,
    pub text: String,
}

impl Caution {
    pub const CONVERTED: &'static str = "converted";
    pub const DROPPED: &'static str = "dropped";
    pub const COMPUTED: &'static str = "vectors to be computed";

    pub fn new(topic: &'static str, text: String) -> Self {
        Caution { topic, text }
    }

    /// The note that the vector with this name is left out, because a user has dropped it in the source.
    pub fn of_dropped_vector(name: &str) -> Self {
        let text = format!("vector `{name}` is left out, because it was dropped in the source");
        Caution::new(Caution::DROPPED, text)
    }

    /// True if the caution describes an effect that the user has asked for: converted or dropped data, or vectors that
    /// are computed.
    fn is_requested_by_user(&self) -> bool {
        [Caution::CONVERTED, Caution::DROPPED, Caution::COMPUTED].contains(&self.topic)
    }

    /// Adds the caution as a line to the plan that the user sees.
    pub fn add_to_plan(&self, plan: &mut Plan) {
        if self.is_requested_by_user() {
            plan.field(self.topic, &self.text);
        } else {
            plan.words(self.topic, &self.text);
        }
    }

    /// Reports the caution as a warning. An effect that the user has asked for is only a note, which a dry run leaves
    /// out.
    pub fn emit_warning_or_note(&self, session: &Session) {
        if !self.is_requested_by_user() {
            session.warn(&self.text);
        } else if !session.is_dry_run {
            session.emit_note(&self.text);
        }
    }
}

/// The options that say how a restore or a copy treats its target: what it accepts if the collection already exists, or
/// if the server creates the collection with a different schema.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetRules {
    /// The phrases that messages use for this kind of job.
    pub words: RestoreOrCopyWording,
    /// True if the job may write into a collection that already exists.
    pub merge: bool,

    /// What a merge does with an existing object that differs from the source's object with the same id.
    pub on_conflict: ConflictPolicy,
    /// True with `--force-schema`: the job accepts a target with a different schema, and adds the properties that the
    /// target lacks.
    pub force_schema: bool,
    /// True with `--skip-references`: the job leaves out the properties that hold cross-references.
    pub skip_references: bool,
    /// Set if the job sends the rejected objects of an earlier job again; the target collection must then exist.
    /// Existing objects that were updated at or after this time, in Unix milliseconds by the server's clock, are kept.
    pub retried_since: Option<i64>,
    /// True if the source's objects were limited to some of their properties.
    pub is_narrowed: bool,
    /// False if the job writes the objects without any of their vectors.
    pub with_vectors: bool,
    /// True if the job writes only some objects of its source.
    pub is_selection: bool,
}

impl TargetRules {
    /// True if the job is a merge that may overwrite existing objects which differ from the source, as with
    /// `--on-conflict overwrite` or `newer`.
    pub fn may_overwrite_existing(&self) -> bool {
        self.merge
            && matches!(
                self.on_conflict,
                ConflictPolicy::Overwrite | ConflictPolicy::Newer
            )
    }

    /// True if the job is a merge that may keep existing objects which differ from the source, as with `--on-conflict
    /// skip` or `newer`.
    pub fn may_keep_existing(&self) -> bool {
        self.merge
            && matches!(
                self.on_conflict,
                ConflictPolicy::Skip | ConflictPolicy::Newer
            )
    }
}

/// What a restore or a copy knows about one target collection before anything is written. The checks of the plan work
/// on this type.
pub(crate) struct TargetPlan {
    pub client: Arc<Client>,
    /// The Weaviate version of the target's server.
    pub version: String,
    /// The index of this target among the collections that the job writes.
    pub member: Member,
    pub name: CollectionName,
    /// Maps the source name of each collection of the job to the name of its target.
    pub renames: Renames,
    pub rules: TargetRules,
    /// The schema that the target should get: that of the source, with the user's changes.
    pub wanted: WantedSchema,
    /// The wanted schema, adapted to the target's server.
    pub fitted: Fitted,
    /// What the server currently has under the target's name: a collection with its schema, an alias, or nothing.
    pub current_collection: Collection,
    /// True if the plan compares the schema of an existing target with the wanted one. False if the job first checks
    /// the objects and compares the schemas afterwards, which gives more exact errors.
    pub compares_schema: bool,
    /// The tenants that the job writes objects to.
    pub filled: BTreeSet<Tenant>,
    /// Those of the `filled` tenants that the existing collection lacks.
    pub missing_tenants: Vec<String>,
    /// The collection that the alias of `--switch-alias` leads to now.
    pub aliased: Option<CollectionName>,
    /// The effects of the job on this target that the user may not expect, as the checks have found them.
    pub cautions: Vec<Caution>,
    /// The columns that another program's file lacks, and whose values only `--force-schema` would let the merge erase.
    /// Empty if the collection has no objects, and in a resumed job.
    pub absent_columns: AbsentColumns,
}

/// A collection that a running restore or copy writes to, with what the stages need to work on it.
pub(crate) struct Target<'a> {
    pub session: &'a Session,
    pub client: Arc<Client>,
    pub folder: Arc<JobFolder>,
    /// Checks that the collection with the target's name is still the one that the job has been writing to.
    pub guard: Arc<IdentityGuard>,
    /// The target's inactive tenants, which the job activates only while it works on them.
    pub inactive: Arc<InactiveTenants>,
    /// The inactive tenants of each other collection that the target refers to. The job activates these too, because
    /// the server accepts a reference only while the tenant is active in both collections.
    pub referred: Vec<Arc<InactiveTenants>>,
    early_references: EarlyReferences,
    pub indexing: IndexingState,
    last_writes: Arc<LastWrites>,
    /// The Weaviate version of the target's server.
    pub version: String,
    /// The index of this target among the collections that the job writes.
    pub member: Member,
    pub name: CollectionName,
    /// Maps the source name of each collection of the job to the name of its target.
    pub renames: Renames,
    /// True if the job is being resumed, so that an earlier attempt may have worked on this target.
    pub is_resumed: bool,
    /// A random id that tells the results which this attempt has found in the target from those of other attempts.
    pub attempt: Uuid,
    /// The schema that the target should have, under the target's name.
    pub definition: Definition,
    pub rules: TargetRules,
    /// True if this attempt of the job, and not an earlier one, has created the target collection.
    pub is_created_by_this_attempt: AtomicBool,
}

/// Builds the error for data or settings that do not fit the target. The error says that nothing was written, so it is
/// only for checks before the first write.
pub(crate) fn incompatible_error(message: impl Into<String>, hint: impl Into<String>) -> Error {
    Error::new(Kind::Incompatible, message)
        .with_nothing_written()
        .with_hint(hint)
}
