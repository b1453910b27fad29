//! The life of the collections that a restore or a copy writes, whatever their source is.
//!
//! Before the job, a [`TargetPlan`] checks one of them, and `life` decides about earlier jobs. During the job, a [`Receiver`]
//! takes their [`Target`]s through the stages and passes, and each verb is a [`Supplier`] of objects. This module changes
//! only collections that are identified as the job's, and records temporary changes before it makes them.

mod absent;
mod alias;
mod batch;
mod by_hand;
mod checks;
mod compatibility;
mod conflicts;
mod contents;
mod conversion;
mod created;
mod creation;
mod dangling;
mod definition;
mod erasure;
mod existing;
mod expiry;
mod findability;
mod group;
mod index_type;
mod indexing;
mod left;
mod leftovers;
mod life;
mod modules;
mod patch;
mod patch_check;
mod patch_group;
mod plan;
mod properties;
mod references;
mod replicas;
mod roles;
mod searchable;
mod searched;
mod second_pass;
mod sinks;
mod stage;
mod switch;
mod tenants;
mod times;
mod training;
mod unnamed_vector;
mod vectorizer;
mod vectors;
mod windows;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::commands::live::identity::Guard;
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::commands::session::Session;
use crate::error::{Error, Kind};
use crate::event::{Event, Plan};
use crate::job::{ConflictPolicy, Member};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Definition, Renames, Tenant};
use crate::weaviate::{Client, Collection, Fitted};
pub(super) use alias::{alias_in_use, visible_aliases};
pub(super) use batch::{Unwritten, apply_page};
pub(super) use by_hand::put_by_hand;
pub(super) use checks::{
    bad_reference, check_cost, check_references, cost_question, lacking_nodes, plan_tenants,
};
pub(super) use compatibility::{lost_blobs, to_server};
pub(super) use conflicts::lookup::ExistingObjects;
pub(super) use conflicts::policy::STAYS_DELETED;
pub(super) use conflicts::{
    ConflictSink, FoundConflicts, OTHER_WRITERS, compared_path, refuse_conflicts, seen_path,
};
pub(super) use contents::{Content, ContentHasher, Contents};
pub(super) use conversion::omitted;
pub(super) use created::Created;
pub(super) use creation::Made;
pub(super) use dangling::{Dangling, dangling_note};
pub use definition::Reshape;
pub(super) use definition::Wanted;
pub(super) use expiry::Expiry;
pub(super) use group::{Finished, Receiver, Supplier, create_all, subject_of};
pub(super) use indexing::Indexing;
pub(super) use left::{is_done_already, repeated_outcome};
pub(super) use life::{
    cancel, check_cancel, check_earlier, has_lost_targets, make_room, notes_of_new_job, put_back,
    restart_questions,
};
pub(super) use modules::{lacking_modules, other_modules, without_settings};
pub(super) use patch_check::{check_distances, check_handwritten};
pub(super) use plan::ConflictCounts;
pub(super) use properties::Additions;
pub(super) use searchable::Writer;
pub(super) use second_pass::{FirstPass, SecondPassOf, second_pass_ends};
pub(super) use sinks::Sinks;
pub(super) use stage::{Shared, Stage, TargetFacts};
pub(super) use switch::ALIAS;
pub(super) use tenants::{Aliases, check_alias_is_free, has_aliases};
pub(super) use training::Likeness;
pub(super) use vectorizer::{inherit, reads_references};
pub(super) use vectors::{Computing, NewModel, spellings, undefined_vectors, vector_names};

/// How messages name the end that the data comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wording {
    /// The other end.
    pub origin: &'static str,
    /// The job as a verb.
    pub verb: &'static str,
    /// How to use a new collection, after "pass … or"; empty if the job cannot merge.
    pub or_new: &'static str,
    /// The same as a sentence of its own.
    pub new: &'static str,
    /// How to add another collection to the job.
    pub together: &'static str,
}

impl Wording {
    pub const RESTORE: Wording = Wording {
        origin: "the archive",
        verb: "restore",
        together: "in the same command",
        or_new: "--name <NEW> to restore into a new collection",
        new: "pass --name <NEW> to restore into a new collection",
    };
    pub const SWITCH: Wording = Wording {
        or_new: "",
        ..Wording::RESTORE
    };
    pub const COPY: Wording = Wording {
        origin: "the source",
        verb: "copy",
        together: "in the same command with --to and --with-references",
        or_new: "name another target to copy into a new collection",
        new: "name another target to copy into a new collection",
    };

    /// The hint for a collection that exists.
    pub fn merge_or_new(self) -> String {
        if self.or_new.is_empty() {
            return self.new.to_owned();
        }
        let replace = match self.verb == Wording::RESTORE.verb {
            true => " --replace to make it equal to the archive,",
            false => "",
        };
        format!(
            "pass --merge to {} into it,{replace} or {}",
            self.verb, self.or_new
        )
    }
}

/// Something that a job will do and that the user may not expect. It is a line of the plan, and a warning or a note.
#[derive(Clone, Debug)]
pub(super) struct Caution {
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

    /// True if the user has asked for it.
    fn is_wanted(&self) -> bool {
        [Caution::CONVERTED, Caution::DROPPED, Caution::COMPUTED].contains(&self.topic)
    }

    pub fn describe(&self, plan: &mut Plan) {
        if self.is_wanted() {
            plan.field(self.topic, &self.text);
        } else {
            plan.words(self.topic, &self.text);
        }
    }

    pub fn tell(&self, session: &Session) {
        if !self.is_wanted() {
            session.warn(&self.text);
        } else if !session.is_dry_run {
            session.reporter.event(&Event::Note(&self.text));
        }
    }
}

/// What to accept if the collection exists, or if the server creates it with differences.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    pub words: Wording,
    /// Write to an existing collection.
    pub merge: bool,

    /// What happens to existing objects that differ.
    pub on_conflict: ConflictPolicy,
    /// Accept a different definition, and add missing properties.
    pub force_schema: bool,
    /// Ignore the properties that hold references.
    pub skip_references: bool,
    /// Set if rejected objects of an earlier job are sent again. The collection must exist then. Objects that were
    /// updated at or after this time, in Unix milliseconds by the server's clock, are kept.
    pub retried_since: Option<i64>,
    /// True if the source was limited to some properties.
    pub is_narrowed: bool,
    /// False if all vectors are left out.
    pub with_vectors: bool,
    /// True if the job writes only some objects of its source.
    pub is_selection: bool,
}

impl Rules {
    /// True if existing objects that differ may be overwritten.
    pub fn replaces(&self) -> bool {
        self.merge
            && matches!(
                self.on_conflict,
                ConflictPolicy::Overwrite | ConflictPolicy::Newer
            )
    }

    /// True if existing objects that differ may be kept.
    pub fn keeps_existing(&self) -> bool {
        self.merge
            && matches!(
                self.on_conflict,
                ConflictPolicy::Skip | ConflictPolicy::Newer
            )
    }
}

/// What is known about one target before anything is written.
pub(super) struct TargetPlan {
    pub client: Arc<Client>,
    /// The version of its server.
    pub version: String,
    /// Its number in the group.
    pub member: Member,
    pub name: CollectionName,
    /// The new names of all collections of the group.
    pub renames: Renames,
    pub rules: Rules,
    /// The definition with the user's changes.
    pub wanted: Wanted,
    /// The definition adapted to this server.
    pub fitted: Fitted,
    /// What has its name now.
    pub there: Collection,
    /// False if the objects are checked before the definitions are compared, which gives more exact errors.
    pub compares_schema: bool,
    /// The tenants that the job writes objects to.
    pub filled: BTreeSet<Tenant>,
    /// The collection that the alias of `--switch-alias` leads to now.
    pub aliased: Option<CollectionName>,
    pub cautions: Vec<Caution>,
}

/// The collection that a job writes.
pub(super) struct Target<'a> {
    pub session: &'a Session,
    pub client: Arc<Client>,
    pub folder: Arc<JobFolder>,
    pub guard: Arc<Guard>,
    /// The tenants that are active only while the job works on them.
    pub inactive: Arc<InactiveTenants>,
    /// The same for the other collections that it refers to. The server accepts a reference only while the tenant is active at
    /// both of its ends.
    pub referred: Vec<Arc<InactiveTenants>>,
    pub indexing: Indexing,
    /// The version of its server.
    pub version: String,
    /// Its number in the group.
    pub member: Member,
    pub name: CollectionName,
    /// The new names of all collections of the group.
    pub renames: Renames,
    /// True if an earlier attempt has worked on it.
    pub is_resumed: bool,
    /// The wanted definition, with the target's name.
    pub definition: Definition,
    pub rules: Rules,
    /// True if this run has created the collection.
    pub is_maker: AtomicBool,
}

/// The error for data or settings that do not fit the target, before the job has written anything.
pub(super) fn incompatible(message: impl Into<String>, hint: impl Into<String>) -> Error {
    Error::new(Kind::Incompatible, message)
        .with_kept("nothing was written")
        .with_hint(hint)
}
