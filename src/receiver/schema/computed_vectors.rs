//! Finds the vectors of the target that the source cannot supply: those that it lacks, and those that another model has
//! computed.
//!
//! A job leaves the vectors that it does not take from the source out of its selection, so that they are neither
//! written nor compared. This module refuses to give another model the old vectors, and words what the plan says:
//! which outdated vectors are kept, and which ones the server will compute, from which properties.

use std::collections::BTreeSet;

use crate::error::{AdvisedOption, Error, Result};
use crate::model::Definition;
use crate::receiver::schema::vectorizer::{Vectorizer, is_ref2vec_module, join_property_names};
use crate::receiver::{Caution, TargetPlan, TargetRules, incompatible_error};
use crate::weaviate::{dropped_vectors, unindexed_vectors};

/// All names under which an object of the source may carry this vector of the `target` schema. A collection's only
/// vector, and the vector `default`, may come with or without a name; the empty name stands for none.
pub(crate) fn possible_source_vector_names(
    target: &Definition,
    vector: &str,
) -> Result<Vec<String>> {
    let other = match vector {
        "default" if !vector_names(target)?.contains(&String::new()) => Some(""),
        _ if vector_names(target)?.len() > 1 => None,
        "" => Some("default"),
        _ => Some(""),
    };
    Ok([vector]
        .into_iter()
        .chain(other)
        .map(str::to_owned)
        .collect())
}

/// The names of all vectors of a schema. The unnamed vector is listed with an empty name.
pub(crate) fn vector_names(definition: &Definition) -> Result<Vec<String>> {
    let vectors = definition.vectors()?;
    let unnamed = (vectors.has_legacy || vectors.named.is_empty()).then(String::new);
    Ok(unnamed.into_iter().chain(vectors.named).collect())
}

/// The name that this vector of the `target` schema has in the `source` schema; `None` if the source does not define
/// it.
fn vector_name_in_source(
    source: &Definition,
    target: &Definition,
    vector: &str,
) -> Result<Option<String>> {
    let names = vector_names(source)?;
    let mut spellings = possible_source_vector_names(target, vector)?.into_iter();
    Ok(spellings.find(|name| names.contains(name)))
}

/// The names of the vectors of the `target` schema that the `source` schema does not define.
pub(crate) fn vectors_missing_in_source(
    source: &Definition,
    target: &Definition,
) -> Result<Vec<String>> {
    let mut undefined = Vec::new();
    for vector in vector_names(target)? {
        if vector_name_in_source(source, target, &vector)?.is_none() {
            undefined.push(vector);
        }
    }
    Ok(undefined)
}

/// Names the values of a vector in a message: "vectors" for the unnamed vector, and otherwise "vectors" with the name.
pub(in crate::receiver) fn vectors_label_for_message(vector: &str) -> String {
    match vector {
        "" => "vectors".to_owned(),
        name => format!("vectors `{name}`"),
    }
}

impl TargetRules {
    /// The warning that `--skip-references` also loses the vectors that a `ref2vec` module of the `target` schema
    /// computes from the references. `None` without that flag or such a module.
    pub fn lost_ref2vec_warning(&self, target: &Definition) -> Result<Option<Caution>> {
        let mut all = target.vectorizers()?.into_iter();
        let found = all.find(|(_, module)| self.skip_references && is_ref2vec_module(module));
        Ok(found.map(|(vector, module)| Caution {
            topic: "erased",
            text: format!(
                "with --skip-references the objects lose their {}, because `{module}` \
                 computes them from the references; --vectorizer none keeps them",
                vectors_label_for_message(&vector)
            ),
        }))
    }
}

/// A vector whose values in the source may not fit the target's vectorizer, because the model or its input text has
/// changed, or because the source's model is unknown.
pub(crate) struct VectorModelChange {
    /// The name of the vector in the target's schema; empty for the unnamed vector.
    pub vector: String,
    /// The name of the same vector in the source's schema.
    in_source: String,
    /// Why the source's vectors are outdated, for a message; `None` if the source has no vectorizer, so that its model
    /// is unknown.
    change: Option<String>,
}

impl VectorModelChange {
    /// The label of the plan's lines about vectors whose model changes.
    pub const TOPIC: &'static str = "new model";

    /// Finds the vectors that the target computes differently from the source. The target's schema is `there` for a
    /// merge into an existing collection, and otherwise `wanted`. The properties of `source` must have their new names
    /// already. `is_edited` is true for an edited archive, in which no vector is known to fit its object's text.
    pub fn find_all(
        source: &Definition,
        wanted: &Definition,
        there: Option<&Definition>,
        is_edited: bool,
    ) -> Result<Vec<Self>> {
        let target = there.unwrap_or(wanted);
        let mut all = Vec::new();
        for vector in vector_names(target)? {
            let (Some(new), Some(in_source)) = (
                Vectorizer::find_for_vector(target, &vector)?,
                vector_name_in_source(source, target, &vector)?,
            ) else {
                continue;
            };
            let change = match Vectorizer::find_for_vector(source, &in_source)? {
                Some(old) => {
                    let inputs = written_vectorizer_inputs(&new, wanted, target)?;
                    let change = old.describe_model_change(&new, there.is_some());
                    match change.or_else(|| old.describe_vectorized_text_change(&new, inputs)) {
                        Some(it) => Some(format!(
                            "the vectorizer changes ({it}), \
                             so searches by text will return wrong objects"
                        )),
                        None if is_edited => Some(EDITED_ARCHIVE_REASON.to_owned()),
                        None => continue,
                    }
                }
                None => None,
            };
            all.push(VectorModelChange {
                vector,
                in_source,
                change,
            });
        }
        Ok(all)
    }

    /// The names, in both the source and the target, of the vectors that are known to be outdated. Vectors whose model
    /// in the source is unknown are not included.
    pub fn outdated_vector_names(all: &[VectorModelChange]) -> BTreeSet<String> {
        let known = all.iter().filter(|it| it.change.is_some());
        let names = known.flat_map(|it| [it.vector.clone(), it.in_source.clone()]);
        names.collect()
    }

    /// The warning that `--revectorize` keeps a vector although a setting of its vectorizer changes, because that
    /// setting does not choose a model, as with a mistyped `model`. `changed` are the vectors whose model does change.
    fn unchanged_model_warning(
        source: &Definition,
        wanted: &Definition,
        changed: &[VectorModelChange],
    ) -> Result<Option<String>> {
        for new in Vectorizer::all_in_schema(wanted)? {
            if changed.iter().all(|it| it.vector != new.vector)
                && let Some(old) = Vectorizer::find_for_vector(source, &new.vector)?
                && let Some(settings) = new.settings.as_object()
                && let Some((name, _)) = settings
                    .iter()
                    .find(|(name, value)| old.settings[*name] != **value)
            {
                let vectors = vectors_label_for_message(&new.vector);
                return Ok(Some(format!(
                    "the old {vectors} are kept, because `{name}` does not choose a model; \
                     {RECOMPUTE_ALL_HINT}"
                )));
            }
        }
        Ok(None)
    }

    /// The warning that the job keeps the source's values of this vector, although they may not fit the target's
    /// vectorizer. `flags` are the flags that the warning recommends for new vectors if the old ones are known to be
    /// outdated.
    pub fn old_vectors_kept_warning(&self, flags: &str) -> Caution {
        let vectors = vectors_label_for_message(&self.vector);
        let text = match &self.change {
            Some(change) => format!(
                "the old {vectors} are kept although {change}; \
                 pass {flags} to let the server compute new ones"
            ),
            None => format!(
                "the old {vectors} are kept, and the vectorizer is new; if they come from \
                 another model, pass --skip-vectors --revectorize to let the server compute \
                 new ones"
            ),
        };
        let topic = VectorModelChange::TOPIC;
        Caution { topic, text }
    }
}

/// The reason, in a warning, why the vectors of an edited archive may be outdated.
const EDITED_ARCHIVE_REASON: &str = "the archive was edited, so an object with a new text has \
    the vector of its old one, and the server keeps that vector once it has stored the new text";

/// The end of a warning, which tells the user how to have all vectors computed again.
const RECOMPUTE_ALL_HINT: &str = "add --skip-vectors to compute all vectors again";

/// The properties that a vectorizer of the `target` schema will read from the objects of a job that writes the
/// properties of the `wanted` schema.
fn written_vectorizer_inputs(
    vectorizer: &Vectorizer,
    wanted: &Definition,
    target: &Definition,
) -> Result<BTreeSet<String>> {
    let names = |it: &Definition| {
        Ok::<_, Error>(BTreeSet::from_iter(
            it.properties()?.into_iter().map(|it| it.name),
        ))
    };
    let mut inputs = &vectorizer.vectorized_property_names() & &names(wanted)?;
    // A merge adds the properties that the collection lacks.
    if let Some(own) = Vectorizer::find_for_vector(wanted, &vectorizer.vector)? {
        inputs.extend(&own.vectorized_property_names() - &names(target)?);
    }
    Ok(inputs)
}

/// The schemas from which the plan works out which vectors the target's server will compute, and from which properties.
pub(crate) struct VectorComputation<'a> {
    /// The schema of the source, in which the properties already have the names that the patch gives them.
    pub source: &'a Definition,
    /// The schema that the job wants the target to have.
    pub wanted: &'a Definition,
    /// The schema of the existing collection that the job merges into; `None` if the job creates the collection.
    pub there: Option<&'a Definition>,
}

impl TargetPlan {
    /// Refuses a job that changes the model of a vector and still writes the values of the `source`, unless it has
    /// `--force-schema`. The properties of `source` must have their new names already. `recomputed` are the vectors that
    /// the job leaves to the server, and `flags` would add this one to them.
    pub fn refuse_vectors_of_other_model(
        &self,
        source: &Definition,
        recomputed: &BTreeSet<String>,
        flags: &str,
    ) -> Result<()> {
        if self.rules.force_schema {
            return Ok(());
        }
        let wanted = &self.fitted.definition;
        for new in Vectorizer::all_in_schema(wanted)? {
            if !recomputed.contains(&new.vector)
                && let Some(in_source) = vector_name_in_source(source, wanted, &new.vector)?
                && let Some(old) = Vectorizer::find_for_vector(source, &in_source)?
                && let Some(change) = old.describe_other_model(&new)
            {
                let vectors = vectors_label_for_message(&new.vector);
                let message = format!(
                    "the vectorizer of `{}` changes ({change}), so with the old {vectors} \
                     searches by text would return wrong objects",
                    self.name
                );
                let hint = format!(
                    "pass {flags} to let the server compute new vectors, which may cost money, or \
                     --force-schema to keep the old ones"
                );
                let error = incompatible_error(message, hint);
                return Err(error.advising(&[AdvisedOption::Revectorize]));
            }
        }
        Ok(())
    }

    /// The warning that vector searches will not find the written objects, because none has a vector in the `place` that
    /// they come from. `None` if the `target` schema has no vector index, or a module computes a vector.
    pub fn no_vectors_warning(&self, target: &Definition, place: &str) -> Result<Option<Caution>> {
        let without_index = [dropped_vectors(target)?, unindexed_vectors(target)?].concat();
        let has_index = vector_names(target)?
            .iter()
            .any(|it| !without_index.contains(it));
        if !has_index || !target.computed_vectors()?.is_empty() {
            return Ok(None);
        }
        let text = format!(
            "no object has a vector in {place}, and the schema of `{}` names no vectorizer, so \
             vector searches will not find the written objects",
            self.name
        );
        Ok(Some(Caution::new("no vectors", text)))
    }

    /// Collects the schemas that decide which vectors the target's server will compute. The properties of the `source`
    /// schema must already have the names that the patch gives them.
    pub fn schemas_for_vector_computation<'a>(
        &'a self,
        source: &'a Definition,
    ) -> VectorComputation<'a> {
        VectorComputation {
            source,
            wanted: &self.fitted.definition,
            there: self.schema_to_merge_into(),
        }
    }
}

impl VectorComputation<'_> {
    /// The schema whose vectorizers compute the vectors: that of the collection to merge into, or else the wanted one.
    fn target_schema(&self) -> &Definition {
        self.there.unwrap_or(self.wanted)
    }

    /// Describes which vectors each module of the target computes, for how many objects and from which properties;
    /// `None` if no vector is computed. Fails if a property that the source's vectorizers skip would be sent to another
    /// module.
    ///
    /// `computes` is the verb of the sentence. `objects` gets the names that a vector may have, and returns a phrase
    /// for the objects that need it, or `None` if there are none.
    pub fn describe_computed_vectors(
        &self,
        computes: &str,
        objects: impl Fn(&[String]) -> Option<String>,
    ) -> Result<Option<String>> {
        let mut each = Vec::new();
        for new in Vectorizer::all_in_schema(self.target_schema())? {
            let Some(objects) = objects(&possible_source_vector_names(
                self.target_schema(),
                &new.vector,
            )?) else {
                continue;
            };
            let inputs = written_vectorizer_inputs(&new, self.wanted, self.target_schema())?;
            self.check_skipped_properties_not_vectorized(&new, &inputs)?;
            let module = &new.module;
            let vectors = vectors_label_for_message(&new.vector);
            let mut said = format!("`{module}` {computes} the {vectors} of {objects}");
            if !inputs.is_empty() {
                said += &format!(" from {}", join_property_names(&inputs));
            }
            each.push(said);
        }
        // The server keeps the vector of an object that is written again with the same text (1.39).
        let exception = self.there.map_or(
            "",
            |_| ", unless an object already exists with the same text",
        );
        Ok((!each.is_empty()).then(|| each.join("; ") + exception))
    }

    /// Refuses a merge in which the vectorizer `new` of the existing collection would send a property to its service
    /// that all vectorizers of the source skip. A new collection needs no such check, because it inherits what is
    /// skipped.
    fn check_skipped_properties_not_vectorized(
        &self,
        new: &Vectorizer,
        inputs: &BTreeSet<String>,
    ) -> Result<()> {
        let old = Vectorizer::all_in_schema(self.source)?;
        if self.there.is_none() || old.is_empty() || old.iter().any(|it| it.has_same_module_as(new))
        {
            return Ok(());
        }
        // A property is allowed if the wanted schema gives it to the same module: the user's patch asks for that.
        let own = Vectorizer::find_for_vector(self.wanted, &new.vector)?
            .filter(|it| it.has_same_module_as(new));
        let inputs = inputs
            - &own
                .map(|it| it.vectorized_property_names())
                .unwrap_or_default();
        let Some(name) = inputs
            .iter()
            .find(|name| old.iter().all(|it| it.skips_property(name)))
        else {
            return Ok(());
        };
        let module = &new.module;
        let target = self.target_schema().name()?;
        let message = format!(
            "`{target}` would send `{name}` to `{module}`, \
             although the vectorizer of the source skips it"
        );
        Err(incompatible_error(
            message,
            format!(
                "leave `{name}` out with --property, or write to a new collection, \
                 which inherits the setting"
            ),
        )
        .advising(&[AdvisedOption::Property]))
    }

    /// The lines of the plan for `--revectorize`: which vectors the server computes, or why it computes fewer than the
    /// user may expect. `keeps_vectors` is false with `--skip-vectors`. `objects` gets the names that a vector may
    /// have, and returns a phrase for the objects that need it, or `None` if there are none.
    pub fn revectorize_cautions(
        &self,
        models: &[VectorModelChange],
        keeps_vectors: bool,
        objects: impl Fn(&[String]) -> Option<String>,
    ) -> Result<Vec<Caution>> {
        let computed = self.describe_computed_vectors("computes", objects)?;
        let mut idle = None;
        if keeps_vectors {
            idle = VectorModelChange::unchanged_model_warning(self.source, self.wanted, models)?;
        }
        if Vectorizer::all_in_schema(self.target_schema())?.is_empty() {
            let name = self.target_schema().name()?;
            idle = Some(format!(
                "--revectorize computes nothing, because `{name}` has no vectorizer; \
                 name one with --schema-patch"
            ));
        } else if computed.is_none() && idle.is_none() && models.is_empty() && keeps_vectors {
            idle = Some(format!(
                "--revectorize replaces no vector, because neither a model nor its source \
                 properties change; {RECOMPUTE_ALL_HINT}"
            ));
        }
        let computed = computed.map(|text| Caution::new(Caution::COMPUTED, text));
        let idle = idle.map(|text| Caution::new(VectorModelChange::TOPIC, text));
        Ok(computed.into_iter().chain(idle).collect())
    }
}
