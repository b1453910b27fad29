//! Protects the data that existing objects would lose in a merge.
//!
//! Weaviate replaces an object as a whole, so overwriting it erases every property, reference and vector that the job
//! does not write. The plan warns of the losses that a flag allows. It refuses a merge that would erase unselected
//! properties, or what another program's file says nothing about; `absent_columns` has that rule.
//!
//! This module also says which properties a comparison must ignore because the job never writes them.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{AdvisedOption, Result};
use crate::event::{Event, Notice};
use crate::format::{ProtectedParts, Shape};
use crate::job::ConflictPolicy;
use crate::listing::pages::Pages;
use crate::live::handle::Fields;
use crate::live::lookup::check_grpc_server_via_tenants;
use crate::model::{Definition, Key, Tenant};
use crate::pipe::{Budget, Source};
use crate::receiver::conflicts::content_hashes::{ContentHasher, ContentMatch, HashedContent};
use crate::receiver::conflicts::id_listing::IdListing;
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::receiver::plan::absent_columns::AbsentColumns;
use crate::receiver::schema::computed_vectors::{self, vector_names};
use crate::receiver::target_setup::creation::PreparedCollection;
use crate::receiver::{Caution, Target, TargetPlan, TargetRules, incompatible_error};
use crate::session::Session;
use crate::weaviate::definitions_match;

/// The size of the pages in which the source's keys are listed to check existing objects: 1,000 keys or 4 MiB.
const KEY_PAGE_BUDGET: Budget = Budget::of(1_000, 4 << 20);

/// The objects of the source or of the target that have the keys of one page of the source.
type HashedObjects = BTreeMap<Key, HashedContent>;

/// The objects that a merge would write.
struct MergedObjects<'a, S> {
    source: S,
    /// Their number in each tenant; empty if that is not known.
    counts: &'a BTreeMap<Tenant, u64>,
}

/// Reports that the check of existing objects has `passed` this many. Fails if the job is to stop.
fn report_progress_or_stop(session: &Session, passed: u64, total: Option<u64>) -> Result<()> {
    if !session.is_dry_run {
        session.reporter.notice(Notice::Counted(passed, total));
    }
    session.stop.check()
}

/// Reports that a step of the check begins.
fn announce_step(session: &Session, doing: &str) {
    if !session.is_dry_run {
        session.reporter.event(&Event::Stage { doing });
    }
}

/// The first of the `stored` objects that its `incoming` one would overwrite with a loss, and the parts that it would
/// lose.
fn first_loss(incoming: &HashedObjects, stored: &HashedObjects) -> Option<(Key, AbsentColumns)> {
    stored.iter().find_map(|(key, theirs)| {
        let erased = theirs.erased_parts()?;
        let found = incoming.get(key)?.compare_with_existing(theirs);
        (found == ContentMatch::Protected).then(|| (key.clone(), erased.clone().into()))
    })
}

impl TargetRules {
    /// True if the job is a merge that never erases values of properties that only the existing collection has. Such
    /// properties then do not prevent the merge.
    pub(in crate::receiver) fn preserves_target_only_properties(&self) -> bool {
        let may_erase = self.on_conflict == ConflictPolicy::Overwrite || self.force_schema;
        self.merge && (self.is_narrowed || !may_erase)
    }

    /// The properties that the existing collection (`found`) has beyond the `wanted` schema, and whose values the merge
    /// must preserve. Empty if the job may erase them. A nested property is named by its path.
    pub(in crate::receiver) fn preserved_target_only_properties(
        &self,
        wanted: &Definition,
        found: &Definition,
    ) -> Result<BTreeSet<String>> {
        if !self.preserves_target_only_properties() {
            return Ok(BTreeSet::new());
        }
        let differences = definitions_match(wanted, found)?;
        let references = found.reference_names()?;
        let all = differences.iter().filter_map(|it| it.added_property());
        Ok(all
            .filter(|it| !(self.skip_references && references.contains(it)))
            .collect())
    }

    /// The properties of the existing collection (`found`) that the job does not write, and that a comparison therefore
    /// ignores. An existing object that is equal in everything else keeps its values for them.
    pub fn target_only_properties(
        &self,
        wanted: &Definition,
        found: &Definition,
    ) -> Result<BTreeSet<String>> {
        let references = &found.reference_names()? - &wanted.reference_names()?;
        Ok(&references | &self.preserved_target_only_properties(wanted, found)?)
    }
}

impl TargetPlan {
    /// Adds cautions to the plan that say which vectors and references existing objects lose when the merge overwrites
    /// them, because a flag allows that. Each entry of `lacking` is the name of a vector that the source lacks, and a
    /// phrase for the objects that lack it.
    pub async fn add_overwrite_cautions(
        &mut self,
        session: &Session,
        protected: &ProtectedParts,
        lacking: Vec<(String, String)>,
    ) -> Result<()> {
        let rules = self.rules;
        let mut lost = Vec::new();
        if !rules.may_overwrite_existing() {
            return Ok(());
        }
        let Some(found) = self.schema_to_merge_into() else {
            return Ok(());
        };
        let computed = found.computed_vectors()?;
        let is_lost = |vector: &String| !computed.contains(vector) && !protected.has_vector(vector);
        let origin = rules.words.origin;
        if !rules.with_vectors && vector_names(found)?.iter().any(is_lost) {
            lost.push("vectors, because of --skip-vectors".to_owned());
        }
        if rules.skip_references && !found.references()?.is_empty() {
            lost.push("references, because of --skip-references".to_owned());
        }
        for (vector, of) in lacking.iter().filter(|(vector, _)| is_lost(vector)) {
            let vectors = computed_vectors::vectors_label_for_message(vector);
            lost.push(format!(
                "{vectors}, if they have any, because {origin} has none for {of}"
            ));
        }
        if !lost.is_empty() && self.collection_may_hold_objects(session).await? {
            let name = &self.name;
            for what in lost {
                let text = format!(
                    "objects of `{name}` that are overwritten lose their {what}; \
                     --on-conflict skip keeps them"
                );
                self.cautions.push(Caution::new("erased", text));
            }
        }
        Ok(())
    }

    /// Refuses a merge of selected properties if it would overwrite an existing object that has values in other
    /// properties, or one of the vectors that the source is `lacking`.
    ///
    /// `source` lists the keys that the job writes. It is `None` if they are not known in advance, and then any
    /// possible loss is refused. Inactive tenants are not read; there the merge keeps and reports such objects.
    /// `counts` has the number of these keys in each tenant, or is empty.
    pub async fn check_merge_keeps_unselected_properties(
        &self,
        session: &Session,
        source: Option<impl Source>,
        counts: &BTreeMap<Tenant, u64>,
        lacking: BTreeSet<String>,
    ) -> Result<()> {
        let name = &self.name;
        let rules = self.rules;
        if !rules.is_narrowed || !rules.may_overwrite_existing() {
            return Ok(());
        }
        let Some(found) = self.schema_to_merge_into() else {
            return Ok(());
        };

        let hasher = ContentHasher {
            others: rules.preserved_target_only_properties(&self.fitted.definition, found)?,
            hidden_vectors: &lacking - &found.computed_vectors()?,
            ..ContentHasher::ignoring_properties(Shape::of(found)?, BTreeSet::new())
        };
        let mut lost = Vec::from_iter(hasher.others.iter().map(|it| format!("`{it}`")));
        lost.extend(
            hasher
                .hidden_vectors
                .iter()
                .map(|it| computed_vectors::vectors_label_for_message(it)),
        );
        if lost.is_empty() {
            return Ok(());
        }

        if let Some(source) = source {
            let with_vectors = !hasher.hidden_vectors.is_empty();
            let has_loss = |_: &HashedObjects, stored: &HashedObjects| {
                let mut all = stored.values();
                all.any(HashedContent::has_target_only_values).then_some(())
            };
            let merged = MergedObjects { source, counts };
            let search =
                self.find_in_existing(session, found, merged, hasher, with_vectors, has_loss);
            if search.await?.is_none() {
                return Ok(());
            }
        }

        let lost = lost.join(", ");
        let or_new = rules.words.new_target_alternative;
        let message = format!(
            "existing objects of `{name}` would lose properties that are not selected: {lost}"
        );
        Err(incompatible_error(
            message,
            format!("pass --on-conflict skip to keep existing objects, or {or_new}"),
        )
        .advising(&[AdvisedOption::OnConflict]))
    }

    /// Refuses a merge of the file `source` if an object that it would overwrite has a value or a vector about
    /// which its row says nothing. `hasher` hashes the file's objects, and knows the protected parts. An object that
    /// equals its row is not overwritten.
    ///
    /// Only `--on-conflict overwrite` is refused. With `newer`, and in inactive tenants, the merge keeps and reports
    /// such objects.
    pub async fn check_merge_keeps_absent_columns(
        &self,
        session: &Session,
        found: &Definition,
        source: impl Source,
        counts: &BTreeMap<Tenant, u64>,
        mut hasher: ContentHasher,
    ) -> Result<()> {
        let rows = counts.values().sum();
        if self.rules.on_conflict != ConflictPolicy::Overwrite
            || self.are_absent_columns_empty(session, found, rows).await?
        {
            return Ok(());
        }
        // References that the job does not write do not count.
        hasher.hidden.extend(found.reference_names()?);
        hasher.references = self.fitted.definition.reference_names()?;
        let with_vectors = self.rules.with_vectors;
        let merged = MergedObjects { source, counts };
        let search =
            self.find_in_existing(session, found, merged, hasher, with_vectors, first_loss);
        let Some((key, erased)) = search.await? else {
            return Ok(());
        };
        let name = &self.name;
        let message = format!(
            "existing objects of `{name}`, such as {key}, would lose their {}, for which the file \
             has no column or no value",
            erased.describe()
        );
        let offer = "pass --on-conflict skip to add only the new objects";
        Err(incompatible_error(
            message,
            self.absent_columns.qualify_offer(name, offer),
        ))
    }

    /// True if no object in the active tenants that the job writes to has a value in an absent column. That saves one
    /// read of the file and the lookup of its ids. Gives up after as many objects as the file has `rows`.
    async fn are_absent_columns_empty(
        &self,
        session: &Session,
        found: &Definition,
        rows: u64,
    ) -> Result<bool> {
        let absent = &self.absent_columns;
        let hasher = ContentHasher {
            others: absent.properties.clone(),
            hidden_vectors: absent.vectors.clone(),
            ..ContentHasher::ignoring_properties(Shape::of(found)?, BTreeSet::new())
        };
        let live = self.existing_collection_handle(session, found);
        let mut tenants = live.fetch_active_tenants().await?;
        tenants.retain(|it| it.name().is_none() || self.filled.contains(it));
        let fields = Fields::properties_and_optional_vectors(!absent.vectors.is_empty());
        let objects = live.new_object_source(fields, tenants);
        let budget = Budget {
            objects: rows.saturating_add(1).min(KEY_PAGE_BUDGET.objects.into()) as u32,
            ..KEY_PAGE_BUDGET
        };
        let mut pages = Pages::new(
            &live.policy,
            "read objects",
            &objects,
            objects.lanes(),
            budget,
        );
        announce_step(
            session,
            &format!("check which columns of `{}` have values", self.name),
        );
        let mut read = 0;
        while let Some(page) = pages.next().await? {
            read += page.keys.len() as u64;
            report_progress_or_stop(session, read, None)?;
            let stored = hasher.hash_objects(&*page.objects)?;
            if read > rows || stored.values().any(HashedContent::has_target_only_values) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Looks up the `merged` objects in the active tenants of the existing collection (`found`), page by page, and
    /// returns the first finding of `judge`, which gets the source's objects and the stored ones. The source's objects
    /// are hashed only if parts are protected. Activates no tenant.
    async fn find_in_existing<T>(
        &self,
        session: &Session,
        found: &Definition,
        merged: MergedObjects<'_, impl Source>,
        hasher: ContentHasher,
        with_vectors: bool,
        judge: impl Fn(&HashedObjects, &HashedObjects) -> Option<T>,
    ) -> Result<Option<T>> {
        let live = self.existing_collection_handle(session, found);
        let policy = live.policy.clone();
        let MergedObjects { source, counts } = merged;
        let name = &self.name;
        announce_step(
            session,
            &format!("check what objects of `{name}` would lose"),
        );

        let active = live.fetch_active_tenants().await?;
        check_grpc_server_via_tenants(session, &self.client, name, &active).await?;
        let active = BTreeSet::from_iter(active);

        let listing = IdListing::new(session, None);
        listing.expect_ids(counts.clone());
        let protects = !hasher.protected.is_empty();
        let existing = TargetObjectReader::new(live, hasher, with_vectors, None)?
            .reading_protected_vectors()?
            .with_listing(listing);
        let total = (!counts.is_empty()).then(|| counts.values().sum());
        let mut passed = 0;

        // The ids of a small page lie too far apart to be read as a range, so each would need requests of its own.
        let mut pages = Pages::new(
            &policy,
            "list ids",
            &source,
            source.lanes(),
            KEY_PAGE_BUDGET,
        )
        .with_full_first_page();
        while let Some(page) = pages.next().await? {
            let mut keys = page.keys.clone();
            keys.retain(|key| active.contains(&key.tenant));
            keys.sort();
            keys.dedup();
            let incoming = if protects {
                existing.hash_source_objects(std::slice::from_ref(&page))?
            } else {
                HashedObjects::new()
            };
            let read = || existing.read_and_hash_scattered(&keys, 0, &incoming);
            let stored = policy.run("read objects", read).await?;
            if let Some(finding) = judge(&incoming, &stored) {
                return Ok(Some(finding));
            }
            passed += page.keys.len() as u64;
            report_progress_or_stop(session, passed, total)?;
        }
        Ok(None)
    }
}

impl Target<'_> {
    /// The properties of the target collection that the job does not write, and that its comparisons therefore ignore.
    pub fn target_only_properties(&self, made: &PreparedCollection) -> Result<BTreeSet<String>> {
        self.rules
            .target_only_properties(&self.definition, &made.definition)
    }
}
