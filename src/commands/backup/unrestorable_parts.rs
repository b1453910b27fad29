//! Announces the parts of an archive that a restore will leave out.
//!
//! A server can hold what it would not accept: members that the definition does not declare, and vectors whose dimensions
//! differ from those of their index. The archive keeps both, and the backup warns of them. An archive without undeclared
//! members says so, which saves its restore from reading every object in advance.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::archive::Trailer;
use crate::commands::backup::job::Backup;
use crate::error::Result;
use crate::event::{Event, Reporter};
use crate::format::{DeclaredPropertiesAndVectors, Tallies, undeclared_member_paths};
use crate::job::Job;
use crate::journal::{JobFolder, Note, NoteName, State};
use crate::model::{Definition, Key, Times};
use crate::pipe::{Convert, Page, Vector, Visit, Walk};
use crate::session::shares::{SHARE, SHARES};
use crate::sync::Mutex;
use crate::weaviate::unindexed_vectors;

/// A note that lists the properties and vectors which the job has found in objects although the schema does not declare
/// them, one on each line. Jobs of earlier releases lack this note.
const UNDECLARED: Note<String> = Note::new(NoteName::UNDECLARED_MEMBERS);

/// The prefix of a line in [`UNDECLARED`] that names a vector and not a property.
const VECTOR: &str = "vector ";

/// The maximum number of properties and vectors that one attempt records as missing from the schema.
const MOST_RECORDED: usize = 100;

/// Starts a new job's empty list of the properties and vectors that objects have, and the schema lacks.
pub(super) fn init_undeclared_members_note(state: &mut State) {
    UNDECLARED.set(state, &String::new());
}

/// Passes objects on unchanged. Before they reach the archive, it records in the job's state which of their properties
/// and vectors the schema does not declare.
pub(super) struct MemberWatch {
    definition: Arc<Definition>,
    folder: Arc<JobFolder>,
    /// The reporter of a share, which warns at once because it does not see the end of the job; `None` in other jobs.
    reporter: Option<Arc<dyn Reporter>>,
    recorded: Mutex<BTreeSet<String>>,
}

impl MemberWatch {
    fn record_undeclared_member(&self, member: String) -> Result<()> {
        let mut recorded = self.recorded.lock();
        if recorded.len() >= MOST_RECORDED || recorded.contains(&member) {
            return Ok(());
        }
        self.folder.update_state(|state| {
            let earlier = UNDECLARED.of(state).ok().flatten().unwrap_or_default();
            if !earlier.lines().any(|it| it == member) {
                UNDECLARED.set(state, &format!("{earlier}{member}\n"));
            }
        })?;
        if let Some(reporter) = &self.reporter {
            let warning = undeclared_members_message(&self.definition, &[&member])?;
            reporter.event(&Event::Warning(&warning));
        }
        recorded.insert(member);
        Ok(())
    }
}

impl Convert for MemberWatch {
    fn page(self: Arc<Self>, page: Page) -> Page {
        let objects = Arc::new(WatchedObjects(page.objects, self));
        Page { objects, ..page }
    }
}

struct WatchedObjects(Arc<dyn Walk>, Arc<MemberWatch>);

impl Walk for WatchedObjects {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.walk(&mut MemberWatchVisitor {
            watch: &self.1,
            declared: DeclaredPropertiesAndVectors::of(&self.1.definition)?,
            visit,
        })
    }
}

/// The visitor with which a [`MemberWatch`] sees each property and vector on its way to the visitor `visit`.
struct MemberWatchVisitor<'a> {
    watch: &'a MemberWatch,
    declared: DeclaredPropertiesAndVectors,
    visit: &'a mut dyn Visit,
}

impl Visit for MemberWatchVisitor<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.visit.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        match self.declared.property(name) {
            Some(property) => {
                let mut paths = undeclared_member_paths(property, json).into_iter();
                paths.try_for_each(|path| self.watch.record_undeclared_member(path))?;
            }
            None => self.watch.record_undeclared_member(name.to_owned())?,
        }
        self.visit.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        let text = name.unwrap_or_default();
        if !self.declared.has_vector(text) {
            self.watch
                .record_undeclared_member(format!("{VECTOR}{text}"))?;
        }
        self.visit.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.visit.end()
    }

    fn needs_property(&self, name: &str) -> bool {
        self.visit.needs_property(name)
    }

    fn needs_numbers(&self) -> bool {
        self.visit.needs_numbers()
    }
}

impl Backup<'_> {
    /// A new [`MemberWatch`], which records the undeclared members that a source of this backup reads.
    pub(super) fn new_undeclared_member_watch(&self) -> Arc<MemberWatch> {
        let is_share = SHARE.is_in(&self.state);
        Arc::new(MemberWatch {
            definition: self.seen.live.definition.clone(),
            folder: self.folder.clone(),
            reporter: is_share.then(|| self.session.reporter.clone()),
            recorded: Mutex::default(),
        })
    }

    /// Returns the note for the archive's trailer that says that the schema declares all properties and vectors of the
    /// objects. Returns `None` if an undeclared one was found, or if this job has not seen all objects of the archive.
    pub(super) fn all_members_declared_note(&self) -> Result<Option<String>> {
        let state = self.folder.state()?;
        let has_seen_all = !self.request.schema_only
            && !SHARES.is_in(&state)
            && self.change_counts_if_differential()?.is_none();
        let has_none = UNDECLARED.of(&state)?.is_some_and(|it| it.is_empty());
        Ok((has_seen_all && has_none).then(|| Trailer::ONLY_DECLARED_PROPERTIES_NOTE.to_owned()))
    }

    /// Warns of the undeclared properties and vectors, and of the vectors with mixed dimensions, that a restore of the
    /// archive will leave out. `definition` is the schema at the end of the backup, which may have gained properties.
    pub(super) fn warn_of_unrestorable_parts(
        &self,
        job: &Job,
        definition: &Definition,
    ) -> Result<()> {
        let declared = DeclaredPropertiesAndVectors::of(definition)?;
        let is_undeclared = |member: &&str| match member.strip_prefix(VECTOR) {
            Some(name) => !declared.has_vector(name),
            None => !declared.has_property_path(member),
        };
        let recorded = UNDECLARED.of(&self.folder.state()?)?.unwrap_or_default();
        let members = Vec::from_iter(recorded.lines().filter(is_undeclared));
        if !members.is_empty() {
            self.session
                .warn(&undeclared_members_message(definition, &members)?);
        }
        for name in vectors_of_mixed_dimensions(job, definition)? {
            self.session.warn(&format!(
                "objects of `{}` differ in the dimensions of {}; a restore rejects those with the rarer dimensions, and exits with 3",
                self.request.collection,
                describe_vector(&name)
            ));
        }
        Ok(())
    }
}

/// The names of the indexed vectors whose number of dimensions differs between archived objects of the same tenant.
fn vectors_of_mixed_dimensions(job: &Job, definition: &Definition) -> Result<BTreeSet<String>> {
    let mut tallies = Tallies::default();
    for receipt in job.receipts_in_order() {
        tallies.merge(&receipt.tenants);
    }
    let mut mixed = BTreeSet::new();
    for vectors in tallies.list().iter().filter_map(|it| it.vectors.as_ref()) {
        let mut seen = BTreeSet::new();
        let again = vectors.iter().filter(|it| !seen.insert(it.name.clone()));
        mixed.extend(again.map(|it| it.name.clone()));
    }
    let unindexed = BTreeSet::from_iter(unindexed_vectors(definition)?);
    Ok(&mixed - &unindexed)
}

fn describe_vector(name: &str) -> String {
    match name {
        "" => "the vector without a name".to_owned(),
        name => format!("the vector `{name}`"),
    }
}

fn undeclared_members_message(definition: &Definition, members: &[&str]) -> Result<String> {
    let words = |member: &&str| match member.strip_prefix(VECTOR) {
        Some(name) => describe_vector(name),
        None => format!("`{member}`"),
    };
    Ok(format!(
        "objects of `{}` have members that its schema does not declare: {}; the archive holds \
         them, but a restore leaves them out and exits with 3; add them to the schema, or remove \
         them from the objects",
        definition.name()?,
        Vec::from_iter(members.iter().map(words)).join(", ")
    ))
}
