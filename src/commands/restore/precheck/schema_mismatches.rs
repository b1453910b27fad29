//! Refuses objects that do not match the definition.

use crate::archive::Archive;
use crate::commands::restore::RestoreOptions;
use crate::commands::restore::precheck::contents::Contents;
use crate::error::{AdvisedOption, Result};
use crate::format::DeclaredPropertiesAndVectors;
use crate::format::values::json::list_first_names_for_message;
use crate::model::{Definition, PropertyType};
use crate::pipe::HINT_FOR_TYPES;
use crate::receiver::incompatible_error;

/// The maximum number of undeclared columns for which a refusal names some objects of each column.
const FEW_COLUMNS: usize = 2;

/// The words by which a message refers to the vector with this `name`, which is empty for the unnamed vector.
pub(super) fn describe_vector(name: &str) -> String {
    match name {
        "" => "the vector without a name".to_owned(),
        name => format!("vector `{name}`"),
    }
}

/// Fails if the archived objects do not match the schema of the target, in their properties, types or vectors.
/// `qualify` completes the part of a hint that offers `--force-schema`.
pub(super) fn check_objects_match_schema(
    contents: &Contents,
    request: &RestoreOptions,
    archive: &Archive,
    there: Option<&Definition>,
    qualify: &dyn Fn(&str) -> String,
) -> Result<()> {
    let mut misfits = describe_mismatches(contents, request, archive)?;
    // A value that cannot get its new type causes only its own object to be rejected.
    let is_only_types = misfits.is_empty();
    if is_only_types && contents.misfit_objects < contents.count.max(1) {
        return Ok(());
    }
    for (what, (some, reason)) in &contents.misfits {
        misfits.push(format!(
            "values have the wrong type for {what}: {}; {reason}",
            some.describe_count_and_keys()
        ));
    }
    let (options, hint) =
        choose_mismatch_hint(contents, request, archive, there, is_only_types, qualify);
    let mut omitted = Vec::from_iter(contents.strange_properties.keys().cloned());
    let archived = archive.last_definition().properties()?;
    omitted.retain(|path| {
        archived
            .iter()
            .any(|it| path.split('.').next() == Some(&it.name))
    });
    let for_list = request
        .reshape
        .hint_for_omitted_properties(archive.last_definition(), &omitted);
    let message = format!(
        "the objects do not match the schema: {}",
        misfits.join("; ")
    );
    Err(match for_list {
        // Only a restore that changes the schema gets this hint, so it takes the advised option.
        Some(hint) => incompatible_error(message, hint),
        None => incompatible_error(message, hint).advising(options),
    })
}

/// One phrase for each property, type and vector in which the objects do not match the schema. Each of these refuses
/// the whole restore.
fn describe_mismatches(
    contents: &Contents,
    request: &RestoreOptions,
    archive: &Archive,
) -> Result<Vec<String>> {
    let is_reshaped = !request.reshape.is_empty();
    let mut misfits: Vec<String> = Vec::new();

    let strange = &contents.strange_properties;
    let lacks_definition = archive.foreign().is_some_and(|it| it.lacks_definition);
    let are_many = lacks_definition && strange.len() > FEW_COLUMNS;
    if are_many {
        misfits.push(format!(
            "objects have properties that the schema lacks: {}",
            list_first_names_for_message(strange.keys())
        ));
    } else {
        for (name, some) in strange {
            misfits.push(format!(
                "objects have the property `{name}`, which the schema lacks: {}",
                some.describe_count_and_keys()
            ));
        }
    }
    if !strange.is_empty()
        && let Some(columns) = archive.columns()
        && let Some(name) = &columns.unstored_keys
    {
        misfits.push(format!(
            "the schema also lacks `{name}`, from which the ids are derived"
        ));
    }

    for (what, some) in &contents.unfit_values {
        misfits.push(format!(
            "values have the wrong type for {what}: {}",
            some.describe_count_and_keys()
        ));
    }

    // A vector that the archived schema lacks, too, was not lost by a change of the schema. It is left out and not
    // refused.
    let archived = DeclaredPropertiesAndVectors::of(archive.last_definition())?;
    let is_unedited = archive.trailer().is_some_and(|it| !it.is_edited());
    let is_refused = |name: &str| is_reshaped && (!is_unedited || archived.has_vector(name));
    for (name, some) in contents
        .strange_vectors
        .iter()
        .filter(|(name, _)| is_refused(name))
    {
        misfits.push(format!(
            "objects have {}, which the schema lacks: {}",
            describe_vector(name),
            some.describe_count_and_keys()
        ));
    }

    Ok(misfits)
}

/// Chooses the hint for objects that do not match the schema. Returns the options that the hint advises, and its text.
/// `there` is the schema of the collection to merge into. `is_only_types` is true if the only mismatches are values
/// that cannot get their new types.
fn choose_mismatch_hint(
    contents: &Contents,
    request: &RestoreOptions,
    archive: &Archive,
    there: Option<&Definition>,
    is_only_types: bool,
    qualify: &dyn Fn(&str) -> String,
) -> (&'static [AdvisedOption], String) {
    let strange = &contents.strange_properties;
    let columns = if strange.is_empty() {
        None
    } else {
        archive.columns()
    };
    let is_reshaped = !request.reshape.is_empty();
    let lacks_definition = archive.foreign().is_some_and(|it| it.lacks_definition);
    let can_add =
        columns.is_some_and(|it| strange.keys().all(|name| it.undeclared.contains_key(name)));

    const SCHEMA: &[AdvisedOption] = &[AdvisedOption::Schema];
    const PATCH: &[AdvisedOption] = &[AdvisedOption::SchemaPatch];
    const BOTH: &[AdvisedOption] = &[AdvisedOption::Schema, AdvisedOption::SchemaPatch];
    let (options, hint) = match (there.is_some(), is_reshaped) {
        (true, false) if lacks_definition && can_add => {
            (&[][..], "pass --force-schema to add them to the collection")
        }
        (true, _) if lacks_definition => (
            SCHEMA,
            "add them to the collection first, \
             or declare them with --schema <FILE> and pass --force-schema",
        ),
        // The properties must be declared, because the server's auto-schema would guess their types from the first
        // value.
        (true, _) => (
            PATCH,
            "add them to the collection first, \
             or restore into a new collection with --name <NEW> and --schema-patch",
        ),
        (false, true) if lacks_definition => {
            (BOTH, "correct the schema of --schema or --schema-patch")
        }
        (false, true) => (
            BOTH,
            "correct --schema or --schema-patch, or restore without them",
        ),
        (false, false) => (
            BOTH,
            "add them to the schema with --schema or --schema-patch",
        ),
    };

    let offers_force = there.is_some() && lacks_definition;
    let hint = if offers_force {
        qualify(hint)
    } else {
        hint.to_owned()
    };
    let is_valid = |path: &String| {
        path.split('.')
            .all(|it| PropertyType::is_valid_name(it, true))
    };
    match columns.and_then(|it| it.advice.hint()) {
        Some(advice) if !strange.keys().any(is_valid) => (
            &[][..],
            format!("{advice}; the name of a property has only letters, digits and `_`"),
        ),
        Some(advice) => (options, format!("{advice}; or {hint}")),
        None if is_only_types => (&[][..], HINT_FOR_TYPES.to_owned()),
        None => (options, hint),
    }
}
