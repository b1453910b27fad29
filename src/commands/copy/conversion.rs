//! Converts the objects of a copy to a changed schema, and checks before the copy that the source's objects fit that
//! schema.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::commands::copy::collection_plan::CollectionPlan;
use crate::commands::request::CopyOptions;
use crate::count::counted;
use crate::error::Result;
use crate::format::ObjectConversion;
use crate::job::Bounds;
use crate::live::handle::Fields;
use crate::model::{Definition, Key, ObjectId, Times};
use crate::pipe::{Budget, HINT_FOR_TYPES, Vector, Visit};
use crate::receiver::{
    Caution, implicitly_dropped_properties, incompatible_error, possible_source_vector_names,
    vector_names,
};
use crate::session::Session;
use crate::weaviate::{Collection, abandoned_vectors};

const PAGE: Budget = Budget::of(200, 4 << 20);

impl CopyOptions {
    /// Returns the conversion of objects from the schema `source` to the schema `target`; `None` if they stay as they
    /// are.
    pub(super) fn object_conversion(
        &self,
        source: &Definition,
        target: &Definition,
    ) -> Result<Option<Arc<ObjectConversion>>> {
        let asked = self
            .reshape
            .derive_object_conversion(source, target, self.coerce_dates)?;
        Ok(also_dropping(asked, abandoned_vectors(source, target)?))
    }
}

/// Extends a conversion so that it leaves out these vectors, unless it renames them.
fn also_dropping(
    conversion: Option<Arc<ObjectConversion>>,
    vectors: Vec<String>,
) -> Option<Arc<ObjectConversion>> {
    if vectors.is_empty() {
        return conversion;
    }
    let mut extended = Arc::unwrap_or_clone(conversion.unwrap_or_default());
    for name in vectors {
        extended.vectors.entry(name).or_insert(None);
    }
    Some(Arc::new(extended))
}

impl CollectionPlan {
    /// Returns the conversion of the source's objects for the target; `None` if they stay as they are.
    pub(super) fn object_conversion(&self) -> Result<Option<Arc<ObjectConversion>>> {
        Ok(also_dropping(
            self.asked_conversion()?,
            self.abandoned_vectors()?,
        ))
    }

    /// The conversion that follows from the user's changes of the schema.
    fn asked_conversion(&self) -> Result<Option<Arc<ObjectConversion>>> {
        self.request.reshape.derive_object_conversion(
            &self.ends.found.definition,
            &self.target.wanted.definition,
            self.request.coerce_dates,
        )
    }

    /// The vectors that were dropped in the source, and that the target has no index for.
    fn abandoned_vectors(&self) -> Result<Vec<String>> {
        let target = match &self.target.current_collection {
            Collection::Found(existing) if self.is_standby || self.request.merge => existing,
            _ => &self.target.wanted.definition,
        };
        abandoned_vectors(&self.ends.found.definition, target)
    }

    /// Adds a note to the plan for each vector that is left out although no flag asks for that.
    pub(super) fn add_dropped_vector_notes(&mut self) -> Result<()> {
        let asked = self.asked_conversion()?.unwrap_or_default();
        for name in self.abandoned_vectors()? {
            if !self.request.skip_vectors && !asked.vectors.contains_key(&name) {
                self.target.cautions.push(Caution::of_dropped_vector(&name));
            }
        }
        Ok(())
    }

    /// Fails if the changed schema lacks a property or vector that objects have, or if its types fit no object. It
    /// reads the source only until that is decided. A dry run reads all of it, to count the objects that would be
    /// rejected.
    pub(super) async fn check_objects_fit_schema(&mut self, session: &Session) -> Result<()> {
        let request = &self.request;
        let source = &self.ends.found.definition;
        let reshape = &request.reshape;
        let target = &self.target.wanted.definition;
        if self.is_standby || reshape.patch.is_none() && reshape.schema.is_none() {
            return Ok(());
        }

        reshape.check_references_stay_references(source, target)?;
        let conversion = self.asked_conversion()?;
        self.check_vectors_have_counterparts(self.object_conversion()?.as_deref())?;

        let mut selected = source.properties()?;
        selected.retain(|it| {
            self.selection.has_property(&it.name) && !(request.skip_references && it.is_reference())
        });
        let mut look = ConversionFindings {
            omitted: implicitly_dropped_properties(
                &selected,
                &target.properties()?,
                reshape.property_patches(),
            ),
            key: Key::of(ObjectId::NIL),
            with_omitted: None,
            misfits: BTreeMap::new(),
            has_misfit: false,
            fitting: 0,
        };
        let has_types = conversion.as_ref().is_some_and(|it| it.changes_types());
        if has_types || !look.omitted.is_empty() {
            session
                .stop
                .cuts_short(self.collect_conversion_findings(
                    conversion.clone(),
                    &mut look,
                    session.is_dry_run && has_types,
                ))
                .await?;
        }

        let is_read = self.seen.to_activate.is_empty();
        if !look.omitted.is_empty() && (look.with_omitted.is_some() || !is_read) {
            let who = look.with_omitted.map_or(
                "inactive tenants may have them".to_owned(),
                |(key, path)| format!("object {key} has `{path}`"),
            );
            let message = format!(
                "the new schema lacks `{}`, and {who}",
                look.omitted.join("`, `")
            );
            let hint = reshape.hint_for_omitted_properties(source, &look.omitted);
            return Err(incompatible_error(
                message,
                hint.as_deref().unwrap_or("add them to the schema"),
            ));
        }

        let words = |it: &Misfits| {
            format!(
                "{}, such as {}: {}",
                counted(it.count, "object"),
                it.first,
                it.reason
            )
        };
        let misfits = Vec::from_iter(look.misfits.values().map(words)).join("; ");
        if look.fitting == 0 && !misfits.is_empty() && is_read {
            return Err(incompatible_error(
                format!("no object fits the new types: {misfits}"),
                HINT_FOR_TYPES,
            ));
        }

        let mut cautions = reshape.object_conversion_cautions(source, conversion.as_deref())?;
        if session.is_dry_run && !misfits.is_empty() {
            let text = format!("objects will be rejected: {misfits}");
            cautions.push(Caution::new("rejected", text));
        }
        self.target.cautions.extend(cautions);
        Ok(())
    }

    /// Fails if the source has a vector for which the target's schema has no counterpart, unless `--skip-vectors` is
    /// given.
    fn check_vectors_have_counterparts(&self, conversion: Option<&ObjectConversion>) -> Result<()> {
        let source = &self.ends.found.definition;
        let target = &self.target.wanted.definition;
        let mut known = Vec::from_iter(conversion.iter().flat_map(|it| it.vectors.keys().cloned()));
        for vector in vector_names(target)? {
            known.extend(possible_source_vector_names(target, &vector)?);
        }
        let names = vector_names(source)?;
        if self.request.skip_vectors {
            return Ok(());
        }
        let Some(name) = names.into_iter().find(|name| !known.contains(name)) else {
            return Ok(());
        };
        Err(match name.as_str() {
            "" => incompatible_error(
                "the new schema has no place for the unnamed vector".to_owned(),
                "call one of the new vectors `default`, which then gets it, or leave the vectors out with --skip-vectors",
            ),
            _ => incompatible_error(
                format!("the new schema lacks vector `{name}`"),
                format!(r#"to drop it, use the patch {{"vectorConfig":{{"{name}":null}}}}"#),
            ),
        })
    }

    async fn collect_conversion_findings(
        &self,
        conversion: Option<Arc<ObjectConversion>>,
        look: &mut ConversionFindings,
        reads_all: bool,
    ) -> Result<()> {
        let live = &self.seen.live;
        let counts = self.seen.counts.iter().cloned();
        let source = live
            .new_object_source(Fields::Properties, self.seen.active_tenants().cloned())
            .counted(counts);
        let source = source.only(self.selection.clone()).converted(conversion);
        let mut pages = live.page_reader_for_ranges(&source, vec![Bounds::ALL_KEYS], PAGE);
        while let Some(page) = pages.next().await? {
            page.objects.walk(look)?;
            if look.with_omitted.is_some()
                || look.fitting > 0 && look.omitted.is_empty() && !reads_all
            {
                break;
            }
        }
        Ok(())
    }
}

/// The objects in which one property cannot be converted to its new type: their number, the first one, and the reason.
struct Misfits {
    count: u64,
    first: Key,
    reason: String,
}

/// What a scan of the source has found so far about how its objects fit the changed schema.
struct ConversionFindings {
    /// The paths of the properties that the target lacks.
    omitted: Vec<String>,
    key: Key,
    /// The first object that has a value in a property that the target lacks, with the path of that property.
    with_omitted: Option<(Key, String)>,
    misfits: BTreeMap<String, Misfits>,
    has_misfit: bool,
    /// The number of objects whose values all fit.
    fitting: u64,
}

/// True if `value` has something other than null at this path of property names. In an array, any element counts.
fn has_value_at_path(value: &Value, path: &[&str]) -> bool {
    match (value, path) {
        (Value::Array(all), [_, ..]) => all.iter().any(|it| has_value_at_path(it, path)),
        (_, [name, rest @ ..]) => has_value_at_path(&value[*name], rest),
        (_, []) => !value.is_null(),
    }
}

impl Visit for ConversionFindings {
    fn object(&mut self, key: &Key, _: Times) -> Result<()> {
        self.key = key.clone();
        Ok(())
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        let is_found = |path: &&String| {
            let path = Vec::from_iter(path.split('.'));
            path[0] == name
                && serde_json::from_str(json).is_ok_and(|it| has_value_at_path(&it, &path[1..]))
        };
        if let Some(path) = self.omitted.iter().find(is_found) {
            self.with_omitted
                .get_or_insert_with(|| (self.key.clone(), path.clone()));
        }
        Ok(())
    }

    fn misfit(&mut self, name: &str, _: &str, reason: &str) -> Result<()> {
        let first = || Misfits {
            count: 0,
            first: self.key.clone(),
            reason: reason.to_owned(),
        };
        self.misfits
            .entry(name.to_owned())
            .or_insert_with(first)
            .count += 1;
        self.has_misfit = true;
        Ok(())
    }

    fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        self.fitting += u64::from(!std::mem::take(&mut self.has_misfit));
        Ok(())
    }

    fn needs_numbers(&self) -> bool {
        false
    }
}
