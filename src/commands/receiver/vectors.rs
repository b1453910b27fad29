//! Vectors of the target that the source cannot give it: those of another model, and those that the source lacks.
//!
//! A job leaves them out of its selection, so that they are neither written nor compared.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::commands::receiver::{Caution, Rules};
use crate::error::Result;
use crate::model::Definition;

/// All names under which an object may bring this vector of the target. The only vector may come with or without a name.
pub(in crate::commands) fn spellings(target: &Definition, vector: &str) -> Result<Vec<String>> {
    let other = match vector {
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

/// True for a module that computes a vector from the references of an object at every write. It calls no service.
pub(in crate::commands) fn reads_references(module: &str) -> bool {
    module.starts_with("ref2vec")
}

fn words(vector: &str) -> String {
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

    /// Says that a merge erases this vector where the source lacks it. `of` names these objects of the source.
    pub fn lost_vector(&self, vector: &str, of: &str) -> Option<Caution> {
        self.replaces().then(|| Caution {
            topic: "erased",
            text: format!(
                "objects that are overwritten lose their {}, because {} has none for {of}; --on-conflict skip keeps them",
                words(vector),
                self.words.origin
            ),
        })
    }
}

/// A vector that the target computes in another way than the source did.
pub(in crate::commands) struct NewModel {
    /// Its name in the target.
    pub vector: String,
    in_source: String,
    /// What has changed; `None` if the source has no vectorizer, so that nobody knows its model.
    change: Option<String>,
}

impl NewModel {
    pub const TOPIC: &'static str = "new model";

    /// Compares the vectorizers of the source with those of the collection to merge into, or else the `wanted` ones.
    pub fn all(
        source: &Definition,
        wanted: &Definition,
        there: Option<&Definition>,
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
                Some(old) => match old.change_to(&new, there.is_some()) {
                    None => continue,
                    change => change,
                },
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
    pub fn not_chosen(source: &Definition, wanted: &Definition) -> Result<Option<Caution>> {
        for vector in vector_names(wanted)? {
            if let Some(new) = Vectorizer::of(wanted, &vector)?
                && let Some(old) = Vectorizer::of(source, &vector)?
                && old.change_to(&new, false).is_none()
                && let Some(settings) = new.settings.as_object()
                && let Some((name, _)) = settings.iter().find(|it| old.settings[it.0] != *it.1)
            {
                let text = format!(
                    "the old {} are kept, because `{name}` does not choose a model; add --skip-vectors to compute all vectors again",
                    words(&vector)
                );
                let topic = NewModel::TOPIC;
                return Ok(Some(Caution { topic, text }));
            }
        }
        Ok(None)
    }

    /// Says that the old vectors are kept. With `flags`, the server would replace those of a known model.
    pub fn kept(&self, flags: &str) -> Caution {
        let vectors = words(&self.vector);
        let text = match &self.change {
            Some(change) => format!(
                "the old {vectors} are kept although the vectorizer changes ({change}), so searches by text will return wrong objects; pass {flags} to let the server compute new ones"
            ),
            None => format!(
                "the old {vectors} are kept, and the vectorizer is new; if they come from another model, pass --skip-vectors --revectorize to let the server compute new ones"
            ),
        };
        let topic = NewModel::TOPIC;
        Caution { topic, text }
    }
}

/// A module that computes a vector from the properties of an object.
struct Vectorizer {
    module: String,
    settings: Value,
}

impl Vectorizer {
    fn of(definition: &Definition, vector: &str) -> Result<Option<Self>> {
        let (mut all, value) = (definition.vectorizers()?.into_iter(), definition.value()?);
        let found = all.find(|(name, module)| name == vector && !reads_references(module));
        Ok(found.map(|(_, module)| Vectorizer {
            settings: match vector {
                "" => value["moduleConfig"][&module].clone(),
                name => value["vectorConfig"][name]["vectorizer"][&module].clone(),
            },
            // Two names of one module.
            module: module.replace("-palm", "-google"),
        }))
    }

    /// The first difference that gives other vectors. With `has_defaults`, a server has completed the `new` settings.
    fn change_to(&self, new: &Vectorizer, has_defaults: bool) -> Option<String> {
        if self.module != new.module {
            return Some(format!("from `{}` to `{}`", self.module, new.module));
        }
        let both = [self, new].map(|it| it.settings.as_object());
        let mut settings = both.into_iter().flatten().flatten();
        settings.find_map(|(name, _)| {
            let (old, new) = (&self.settings[name], &new.settings[name]);
            let differs = old != new && !(has_defaults && old.is_null());
            (differs && shapes_vectors(name)).then(|| format!("`{name}` from {old} to {new}"))
        })
    }
}

/// True for the settings that choose a model or its input, unlike an address or an account (modules of 1.39).
fn shapes_vectors(setting: &str) -> bool {
    const OTHERS: [&str; 7] = [
        "deploymentId",
        "dimensions",
        "instruction",
        "poolingStrategy",
        "properties",
        "taskType",
        "weights",
    ];
    let is_model = setting.starts_with("model") || setting.ends_with("Model");
    is_model && setting != "waitForModel"
        || setting.ends_with("Fields")
        || OTHERS.contains(&setting)
}
