//! Prepares the target collection of a job: creates it or checks the one to merge into, and creates its tenants. After
//! the data is written, sets tenant states and aliases.
//!
//! This module does not know where definition, tenants and aliases come from. It changes only collections that are
//! identified as the job's, and records temporary changes before it makes them.

mod absent;
mod alias;
mod batch;
mod by_hand;
mod compatibility;
mod conflicts;
mod contents;
mod conversion;
mod created;
mod creation;
mod dangling;
mod definition;
mod existing;
mod expiry;
mod findability;
mod group;
mod index_type;
mod indexing;
mod left;
mod leftovers;
mod modules;
mod patch;
mod patch_check;
mod plan;
mod properties;
mod references;
mod replicas;
mod restart;
mod roles;
mod searchable;
mod searched;
mod second_pass;
mod tenants;
mod times;
mod training;
mod unnamed_vector;
mod vectorizer;
mod vectors;
mod windows;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::commands::live::identity::Guard;
use crate::commands::live::tenants::inactive::InactiveTenants;
use crate::commands::session::Session;
use crate::event::{Event, Plan};
use crate::job::ConflictPolicy;
use crate::journal::JobFolder;
use crate::model::{CollectionName, Definition};
use crate::weaviate::Client;
pub(super) use alias::{alias_in_use, check_not_switched_early, look_up_alias};
pub(super) use batch::{Unwritten, apply_page};
pub(super) use by_hand::put_by_hand;
pub(super) use compatibility::{check_lacks, lost_blobs, to_server, warn_of_erased};
pub(super) use conflicts::overwrite::{OverwriteSink, PlainSinks};
pub(super) use conflicts::{
    ConflictSink, ExistingObjects, FoundConflicts, LACKS_REFERENCES, OTHER_WRITERS, STAYS_DELETED,
    compared_path, refuse_conflict, refuse_conflicts, seen_path,
};
pub(super) use contents::{Content, ContentHasher};
pub(super) use conversion::omitted;
pub(super) use created::{Created, cancel_targets, has_only_active_tenants};
pub(super) use creation::Made;
pub(super) use dangling::{Dangling, dangling_note};
pub use definition::Reshape;
pub(super) use definition::Wanted;
pub(super) use existing::Existing;
pub(super) use expiry::Expiry;
pub(super) use group::{
    Finished, decode_definitions, dependents, encode_definitions, is_needed_later, subject_of,
    take_back_all, with_complete,
};
pub(super) use indexing::Indexing;
pub(super) use left::changes_since;
pub(super) use leftovers::tidy;
pub(super) use modules::{check_modules, other_modules, without_settings};
pub(super) use patch_check::check_distances;
pub(super) use plan::{ConflictCounts, describe_existence};
pub(super) use properties::{Additions, check_merge};
pub(super) use references::{BadReference, bad_reference};
pub(super) use restart::{make_room, restart_questions};
pub(super) use roles::locked_out_roles;
pub(super) use searchable::Writer;
pub(super) use second_pass::{FirstPass, Overwriting, SecondPassOf, second_pass_ends};
pub(super) use tenants::{Aliases, has_aliases};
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
}

impl Wording {
    pub const RESTORE: Wording = Wording {
        origin: "the archive",
        verb: "restore",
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
    /// Activate its inactive tenants while they are written, instead of refusing them.
    pub activates_tenants: bool,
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
}

/// The collection that a job writes.
pub(super) struct Target<'a> {
    pub session: &'a Session,
    pub client: Arc<Client>,
    pub folder: Arc<JobFolder>,
    pub guard: Arc<Guard>,
    /// The tenants that are active only while the job works on them.
    pub inactive: Arc<InactiveTenants>,
    pub indexing: Indexing,
    pub name: CollectionName,
    /// The wanted definition, with the target's name.
    pub definition: Definition,
    pub rules: Rules,
    /// True if this run has created the collection.
    pub is_maker: AtomicBool,
}
