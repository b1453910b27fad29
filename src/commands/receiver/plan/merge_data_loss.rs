//! Protects the data that existing objects would lose in a merge.
//!
//! Weaviate replaces an object as a whole, so overwriting it erases every property, reference and vector that the job
//! does not write. The plan warns of such losses, and refuses a merge of selected properties that would erase the
//! others. This module also says which properties a comparison must ignore because the job never writes them.

use std::collections::BTreeSet;

use crate::commands::listing::pages::Pages;
use crate::commands::receiver::conflicts::content_hashes::{ContentHasher, HashedContent};
use crate::commands::receiver::conflicts::lookup::TargetObjectReader;
use crate::commands::receiver::schema::computed_vectors;
use crate::commands::receiver::schema::computed_vectors::vector_names;
use crate::commands::receiver::target_setup::creation::PreparedCollection;
use crate::commands::receiver::{Caution, Target, TargetPlan, TargetRules, incompatible_error};
use crate::commands::session::Session;
use crate::error::{AdvisedOption, Result};
use crate::format::Shape;
use crate::job::ConflictPolicy;
use crate::model::Definition;
use crate::pipe::{Budget, Page, Source};
use crate::weaviate::definitions_match;

/// The size of the pages in which the source's keys are listed to check existing objects: 1,000 keys or 4 MiB.
const KEY_PAGE_BUDGET: Budget = Budget::of(1_000, 4 << 20);

impl TargetRules {
    /// True if the job is a merge that never erases values of properties that only the existing collection has. Such
    /// properties then do not prevent the merge.
    pub(in crate::commands::receiver) fn preserves_target_only_properties(&self) -> bool {
        let may_erase = self.on_conflict == ConflictPolicy::Overwrite || self.force_schema;
        self.merge && (self.is_narrowed || !may_erase)
    }

    /// The properties that the existing collection (`found`) has beyond the `wanted` schema, and whose values the merge
    /// must preserve. Empty if the job may erase them. A nested property is named by its path.
    pub(in crate::commands::receiver) fn preserved_target_only_properties(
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
    /// them. Each entry of `lacking` is the name of a vector that the source lacks, and a phrase for the objects that
    /// lack it.
    pub async fn add_overwrite_cautions(
        &mut self,
        session: &Session,
        lacking: Vec<(String, String)>,
    ) -> Result<()> {
        let rules = self.rules;
        let mut lost = Vec::new();
        let Some(found) = self
            .schema_to_merge_into()
            .filter(|_| rules.may_overwrite_existing())
        else {
            return Ok(());
        };
        let computed = found.computed_vectors()?;
        let origin = rules.words.origin;
        if !rules.with_vectors && vector_names(found)?.iter().any(|it| !computed.contains(it)) {
            lost.push("vectors, because of --skip-vectors".to_owned());
        }
        if rules.skip_references && !found.references()?.is_empty() {
            lost.push("references, because of --skip-references".to_owned());
        }
        for (vector, of) in lacking.iter().filter(|it| !computed.contains(&it.0)) {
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
    pub async fn check_merge_keeps_unselected_properties(
        &self,
        session: &Session,
        source: Option<impl Source>,
        lacking: BTreeSet<String>,
    ) -> Result<()> {
        let name = &self.name;
        let rules = self.rules;
        let Some(found) = self
            .schema_to_merge_into()
            .filter(|_| rules.is_narrowed && rules.may_overwrite_existing())
        else {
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
            let live = self.existing_collection_handle(session, found);
            let with_vectors = !hasher.hidden_vectors.is_empty();
            let policy = live.policy.clone();
            let active = BTreeSet::from_iter(live.fetch_active_tenants().await?);
            let existing = TargetObjectReader::new(live, hasher, with_vectors, None)?;
            let mut pages = Pages::new(
                &policy,
                "list ids",
                &source,
                source.lanes(),
                KEY_PAGE_BUDGET,
            );
            loop {
                let Some(Page { mut keys, .. }) = pages.next().await? else {
                    return Ok(());
                };
                session.stop.check()?;
                keys.retain(|key| active.contains(&key.tenant));
                keys.sort();
                let stored = policy
                    .run("read objects", || existing.read_and_hash_objects(&keys))
                    .await?;
                if stored.values().any(HashedContent::has_target_only_values) {
                    break;
                }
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
}

impl Target<'_> {
    /// The properties of the target collection that the job does not write, and that its comparisons therefore ignore.
    pub fn target_only_properties(&self, made: &PreparedCollection) -> Result<BTreeSet<String>> {
        self.rules
            .target_only_properties(&self.definition, &made.definition)
    }
}
