//! Vectors of the target that the source cannot give it: those of another model, and those that the source lacks.
//!
//! A job leaves them out of its selection, so that they are neither written nor compared.

use std::collections::BTreeSet;

use crate::commands::receiver::vectorizer::{Vectorizer, listed, reads_references};
use crate::commands::receiver::{Caution, Rules, TargetPlan, incompatible};
use crate::error::{Error, Result};
use crate::model::Definition;

/// All names under which an object may bring this vector of the target. The only vector, and `default`, may come
/// with or without a name.
pub(in crate::commands) fn spellings(target: &Definition, vector: &str) -> Result<Vec<String>> {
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

/// The vectors of a definition; the unnamed one has an empty name.
pub(in crate::commands) fn vector_names(definition: &Definition) -> Result<Vec<String>> {
    let vectors = definition.vectors()?;
    let unnamed = (vectors.has_legacy || vectors.named.is_empty()).then(String::new);
    Ok(unnamed.into_iter().chain(vectors.named).collect())
}

/// The name that this vector of the target has in the source, if the source defines it.
fn name_in(source: &Definition, target: &Definition, vector: &str) -> Result<Option<String>> {
    let names = vector_names(source)?;
    let mut spellings = spellings(target, vector)?.into_iter();
    Ok(spellings.find(|name| names.contains(name)))
}

/// The vectors of the target that the source does not define.
pub(in crate::commands) fn undefined_vectors(
    source: &Definition,
    target: &Definition,
) -> Result<Vec<String>> {
    let mut undefined = Vec::new();
    for vector in vector_names(target)? {
        if name_in(source, target, &vector)?.is_none() {
            undefined.push(vector);
        }
    }
    Ok(undefined)
}

pub(super) fn words(vector: &str) -> String {
    match vector {
        "" => "vectors".to_owned(),
        name => format!("vectors `{name}`"),
    }
}

impl Rules {
    /// Says that vectors are lost with the references from which the `target` computes them.
    pub fn lost_centroids(&self, target: &Definition) -> Result<Option<Caution>> {
        let mut all = target.vectorizers()?.into_iter();
        let found = all.find(|(_, module)| self.skip_references && reads_references(module));
        Ok(found.map(|(vector, module)| Caution {
            topic: "erased",
            text: format!(
                "with --skip-references the objects lose their {}, because `{module}` computes them from the references; --vectorizer none keeps them",
                words(&vector)
            ),
        }))
    }
}

/// A vector that the target computes in another way than the source did.
pub(in crate::commands) struct NewModel {
    /// Its name in the target.
    pub vector: String,
    in_source: String,
    /// Why the vectors are outdated; `None` if the source has no vectorizer, so that nobody knows its model.
    change: Option<String>,
}

impl NewModel {
    pub const TOPIC: &'static str = "new model";

    /// Compares the vectorizers of the source with those of the collection to merge into, or else the `wanted` ones. The
    /// properties of the `source` have their new names. If it `is_edited`, no vector is known to fit its text.
    pub fn all(
        source: &Definition,
        wanted: &Definition,
        there: Option<&Definition>,
        is_edited: bool,
    ) -> Result<Vec<Self>> {
        let (target, mut all) = (there.unwrap_or(wanted), Vec::new());
        for vector in vector_names(target)? {
            let (Some(new), Some(in_source)) = (
                Vectorizer::of(target, &vector)?,
                name_in(source, target, &vector)?,
            ) else {
                continue;
            };
            let change = match Vectorizer::of(source, &in_source)? {
                Some(old) => {
                    let inputs = inputs_of(&new, wanted, target)?;
                    let change = old.change_to(&new, there.is_some());
                    match change.or_else(|| old.change_of_inputs(&new, inputs)) {
                        Some(it) => Some(format!(
                            "the vectorizer changes ({it}), so searches by text will return wrong objects"
                        )),
                        None if is_edited => Some(EDITED.to_owned()),
                        None => continue,
                    }
                }
                None => None,
            };
            all.push(NewModel {
                vector,
                in_source,
                change,
            });
        }
        Ok(all)
    }

    /// The names, at both ends, of the vectors that are known to come from another model.
    pub fn outdated(all: &[NewModel]) -> BTreeSet<String> {
        let known = all.iter().filter(|it| it.change.is_some());
        let names = known.flat_map(|it| [it.vector.clone(), it.in_source.clone()]);
        names.collect()
    }

    /// Says that `--revectorize` keeps a vector although its settings change, as with a mistyped `model`.
    fn not_chosen(
        source: &Definition,
        wanted: &Definition,
        changed: &[NewModel],
    ) -> Result<Option<String>> {
        for new in Vectorizer::all(wanted)? {
            if changed.iter().all(|it| it.vector != new.vector)
                && let Some(old) = Vectorizer::of(source, &new.vector)?
                && let Some(settings) = new.settings.as_object()
                && let Some((name, _)) = settings.iter().find(|it| old.settings[it.0] != *it.1)
            {
                let vectors = words(&new.vector);
                return Ok(Some(format!(
                    "the old {vectors} are kept, because `{name}` does not choose a model; {AGAIN}"
                )));
            }
        }
        Ok(None)
    }

    /// Says that the old vectors are kept. With `flags`, the server would replace those of a known model.
    pub fn kept(&self, flags: &str) -> Caution {
        let vectors = words(&self.vector);
        let text = match &self.change {
            Some(change) => format!(
                "the old {vectors} are kept although {change}; pass {flags} to let the server compute new ones"
            ),
            None => format!(
                "the old {vectors} are kept, and the vectorizer is new; if they come from another model, pass --skip-vectors --revectorize to let the server compute new ones"
            ),
        };
        let topic = NewModel::TOPIC;
        Caution { topic, text }
    }
}

const EDITED: &str = "the archive was edited, so an object with a new text has the vector of its old one, and the server keeps that vector once it has stored the new text";

const AGAIN: &str = "add --skip-vectors to compute all vectors again";

/// The properties that a vectorizer of `target` gets from a job that writes those of `wanted`.
fn inputs_of(
    vectorizer: &Vectorizer,
    wanted: &Definition,
    target: &Definition,
) -> Result<BTreeSet<String>> {
    let names = |it: &Definition| {
        Ok::<_, Error>(BTreeSet::from_iter(
            it.properties()?.into_iter().map(|it| it.name),
        ))
    };
    let mut inputs = &vectorizer.inputs() & &names(wanted)?;
    // A merge adds the properties that the collection lacks.
    if let Some(own) = Vectorizer::of(wanted, &vectorizer.vector)? {
        inputs.extend(&own.inputs() - &names(target)?);
    }
    Ok(inputs)
}

/// The vectors that the server of the target computes.
pub(in crate::commands) struct Computing<'a> {
    /// Its properties have their new names.
    pub source: &'a Definition,
    pub wanted: &'a Definition,
    /// The collection to merge into.
    pub there: Option<&'a Definition>,
}

impl TargetPlan {
    /// For a source whose properties have their new names.
    pub fn computing<'a>(&'a self, source: &'a Definition) -> Computing<'a> {
        Computing {
            source,
            wanted: &self.fitted.definition,
            there: self.merged_into(),
        }
    }
}

impl Computing<'_> {
    fn target(&self) -> &Definition {
        self.there.unwrap_or(self.wanted)
    }

    /// Says which vectors each module `computes`, and from what. `objects` says for how many objects, by the names that
    /// the vector may have; `None` for none. Refuses to send a skipped property to another module.
    pub fn words(
        &self,
        computes: &str,
        objects: impl Fn(&[String]) -> Option<String>,
    ) -> Result<Option<String>> {
        let mut each = Vec::new();
        for new in Vectorizer::all(self.target())? {
            let Some(objects) = objects(&spellings(self.target(), &new.vector)?) else {
                continue;
            };
            let inputs = inputs_of(&new, self.wanted, self.target())?;
            self.check_skipped(&new, &inputs)?;
            let (module, vectors) = (&new.module, words(&new.vector));
            let mut said = format!("`{module}` {computes} the {vectors} of {objects}");
            if !inputs.is_empty() {
                said += &format!(" from {}", listed(&inputs));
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

    /// A new collection inherits what is skipped. One that exists has settings of its own.
    fn check_skipped(&self, new: &Vectorizer, inputs: &BTreeSet<String>) -> Result<()> {
        let old = Vectorizer::all(self.source)?;
        if self.there.is_none() || old.is_empty() || old.iter().any(|it| it.has_module_of(new)) {
            return Ok(());
        }
        // The patch may ask for it.
        let own = Vectorizer::of(self.wanted, &new.vector)?.filter(|it| it.has_module_of(new));
        let inputs = inputs - &own.map(|it| it.inputs()).unwrap_or_default();
        let Some(name) = inputs
            .iter()
            .find(|name| old.iter().all(|it| it.skips(name)))
        else {
            return Ok(());
        };
        let (module, target) = (&new.module, self.target().name()?);
        let message = format!(
            "`{target}` would send `{name}` to `{module}`, although the vectorizer of the source skips it"
        );
        Err(incompatible(
            message,
            format!(
                "leave `{name}` out with --property, or write to a new collection, which inherits the setting"
            ),
        ))
    }

    /// What `--revectorize` does, or why it does less than the user may expect. `objects` is as in [`Computing::words`].
    pub fn confirmed(
        &self,
        models: &[NewModel],
        keeps_vectors: bool,
        objects: impl Fn(&[String]) -> Option<String>,
    ) -> Result<Vec<Caution>> {
        let computed = self.words("computes", objects)?;
        let mut idle = None;
        if keeps_vectors {
            idle = NewModel::not_chosen(self.source, self.wanted, models)?;
        }
        if Vectorizer::all(self.target())?.is_empty() {
            let name = self.target().name()?;
            idle = Some(format!(
                "--revectorize computes nothing, because `{name}` has no vectorizer; name one with --schema-patch"
            ));
        } else if computed.is_none() && idle.is_none() && models.is_empty() && keeps_vectors {
            idle = Some(format!(
                "--revectorize replaces no vector, because neither a model nor its source properties change; {AGAIN}"
            ));
        }
        let computed = computed.map(|text| Caution::new(Caution::COMPUTED, text));
        let idle = idle.map(|text| Caution::new(NewModel::TOPIC, text));
        Ok(computed.into_iter().chain(idle).collect())
    }
}
