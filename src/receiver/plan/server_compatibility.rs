//! Checks whether the Weaviate version of the target server supports the schema of a restore or a copy.
//!
//! A schema from another version may have settings that this server does not know, or property names that it reserves.
//! Both are refused before anything is written, although `--force-schema` lets the job drop settings whose loss costs
//! no data. Which version supports what is known only to the module `weaviate`.

use serde_json::json;

use crate::error::{AdvisedOption, Result};
use crate::model::{DataType, Definition, PropertyType};
use crate::receiver::{MissingProperties, TargetPlan, incompatible_error};
use crate::session::Session;
use crate::weaviate::{
    Fitted, Loss, refused_index_settings, reserved_suffix, stays_vectorless,
    without_default_vectorizer,
};

/// Adapts a schema to a server of the given Weaviate version, and lists the features that the server lacks. A schema
/// that names no vectorizer gets an explicit setting, so that the server does not apply its default vectorizer, and
/// creates a vector index. The exception is one that [`stays_vectorless`], like its `original` on a server.
pub(crate) fn adapt_schema_to_version(
    wanted: &Definition,
    original: Option<&Definition>,
    version: &str,
) -> Result<Fitted> {
    if stays_vectorless(wanted, original, version.into())? {
        return Fitted::for_release(wanted, version.into());
    }
    Fitted::for_release(&without_default_vectorizer(wanted)?, version.into())
}

/// The settings of a schema that the target server does not support, joined with semicolons for a message.
pub(crate) fn describe_unsupported_settings(fitted: &Fitted) -> String {
    let lacks: Vec<&str> = fitted.lacks.iter().map(|(_, what)| what.as_str()).collect();
    lacks.join("; ")
}

/// A warning that names the properties of type `blobHash`, which stay empty in the target: the server keeps only hashes
/// of their values, and would hash these again if a client wrote them back. `None` if the schema has no such property.
pub(crate) fn empty_blob_hashes_warning(definition: &Definition) -> Result<Option<String>> {
    let hashes = definition
        .properties()?
        .into_iter()
        .filter(has_blob_hash_type);
    let names: Vec<String> = hashes.map(|it| format!("`{}`", it.name)).collect();
    Ok((!names.is_empty()).then(|| {
        format!(
            "the server keeps only hashes of these blob properties, so they are empty: {}",
            names.join(", ")
        )
    }))
}

/// True if the property, or one nested in it, has the type `blobHash`.
fn has_blob_hash_type(property: &PropertyType) -> bool {
    property.data_type == DataType::BlobHash || property.nested.iter().any(has_blob_hash_type)
}

impl TargetPlan {
    /// Refuses the job if it would create a property whose name ends in a suffix that this Weaviate version reserves.
    /// `is_new` is true if the job creates the collection; otherwise only the properties that a merge adds are checked.
    pub(super) fn check_reserved_property_names(&self, is_new: bool) -> Result<()> {
        let definition = &self.fitted.definition;
        let mut names = Vec::from_iter(definition.properties()?.into_iter().map(|it| it.name));
        names.retain(|name| reserved_suffix(name, self.version.as_str().into()).is_some());
        if !is_new && !names.is_empty() {
            let found = self.schema_to_merge_into().unwrap_or(definition);
            let additions = MissingProperties::between_schemas(definition, found)?;
            names.retain(|name| additions.names().contains(&name.as_str()));
        }
        if names.is_empty() {
            return Ok(());
        }
        let mut patch = json!({});
        for name in &names {
            patch["properties"][name]["name"] = format!("{name}_value").into();
        }
        Err(incompatible_error(
            format!(
                "{} runs Weaviate {}, which reserves the endings of these names and cannot \
                 create such properties in `{}`: `{}`",
                self.client.address(),
                self.version,
                self.name,
                names.join("`, `")
            ),
            format!(
                "restores, drills and copies work here only once the properties are renamed, \
                 in applications too; to rename them, give a restore or a copy --schema-patch \
                 <FILE> with a file that holds {patch}"
            ),
        )
        .advising(&[AdvisedOption::SchemaPatch]))
    }

    /// Refuses the job if the server would not create a vector index of the target, and names the patch that helps.
    pub(super) fn check_index_settings(&self) -> Result<()> {
        let class = self.fitted.definition.value()?;
        let Some(refused) = refused_index_settings(&class, self.version.as_str().into()) else {
            return Ok(());
        };
        Err(incompatible_error(
            format!(
                "{} runs Weaviate {}, which cannot create `{}` with {}",
                self.client.address(),
                self.version,
                self.name,
                refused.description
            ),
            format!(
                "give a restore or a copy --schema-patch <FILE> with a file that holds {}",
                refused.patch
            ),
        )
        .advising(&[AdvisedOption::SchemaPatch]))
    }

    /// Refuses the job if the target's schema has settings that the server's version does not support. With
    /// `--force-schema` the settings are dropped with a warning instead, unless that would lose data.
    pub(super) fn refuse_unsupported_settings_unless_forced(
        &self,
        session: &Session,
    ) -> Result<()> {
        let fitted = &self.fitted;
        let rules = self.rules;
        let lacks = &fitted.lacks;
        let loses_data = lacks.iter().any(|(loss, _)| *loss == Loss::Data) && rules.with_vectors;
        if lacks.is_empty() || (rules.force_schema && !loses_data) {
            lacks.iter().for_each(|(_, what)| {
                session.warn(&format!("this server does not support {what}"))
            });
            return Ok(());
        }
        let (option, hint) = if loses_data {
            (
                AdvisedOption::SkipVectors,
                "into a newer server, or leave the vectors out with --skip-vectors --force-schema",
            )
        } else {
            (
                AdvisedOption::SchemaPatch,
                "into a newer server, remove the setting with --schema-patch, \
                 or pass --force-schema to drop it",
            )
        };
        Err(incompatible_error(
            format!(
                "{} runs Weaviate {}, which does not support settings of {}: {}",
                self.client.address(),
                self.version,
                rules.words.origin,
                describe_unsupported_settings(fitted)
            ),
            self.absent_columns
                .qualify_offer(&self.name, &format!("{} {hint}", rules.words.verb)),
        )
        .advising(&[option]))
    }
}
