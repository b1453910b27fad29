//! Names the target of a restore for which the user has passed no `--name`.
//!
//! The target has the name that its archive gives it. The exception is a file of another program whose only name is that of
//! a list such as `points`: the collection of `--schema` gets its objects. The request records that like a `--name`, so a
//! job that is resumed by its id keeps its target, whichever release has begun it.

use crate::archive::Archive;
use crate::commands::request::RestoreOptions;
use crate::error::Result;
use crate::format::values::json::list_first_names_for_message;
use crate::live::lookup;
use crate::model::CollectionName;
use crate::printed;
use crate::recorded::continued;
use crate::session::Session;

/// The name of the collection into which the `archive` of this `request` is restored. `suffix` is the value of
/// `--name-suffix`, or empty. Warns if the name in another program's file wins over that of `--schema`.
pub(super) fn default_target_name(
    session: &Session,
    request: &RestoreOptions,
    archive: &Archive,
    suffix: &str,
) -> Result<CollectionName> {
    let with_suffix = |name: &CollectionName| CollectionName::parse(&format!("{name}{suffix}"));
    let of_file = with_suffix(&archive.header().collection)?;
    let of_schema = match &request.reading.definitions[..] {
        [schema] if !archive.is_ours() => with_suffix(&schema.name()?)?,
        _ => return Ok(of_file),
    };
    if of_schema == of_file {
        return Ok(of_file);
    }

    if !archive.is_named_after_plain_list() {
        session.warn(&format!(
            "the objects go into `{of_file}`, as the file says, and not into `{of_schema}` of --schema; \
             to change that, pass --name {of_schema}"
        ));
        return Ok(of_file);
    }

    // A job of 0.1.11 or earlier has begun the collection that is named after the list.
    let source = lookup::absolute_path(&request.archive)?;
    let begun = continued::by_file_and_target(&session.state, &source, of_file.as_str())?;
    let Some(job) = begun else {
        if !archive.aliases().is_empty() {
            session.warn(&format!(
                "the file's collection gets the name `{of_schema}`, so its aliases are not created: {}",
                list_first_names_for_message(archive.aliases().iter())
            ));
        }
        return Ok(of_schema);
    };
    session.warn(&format!(
        "the unfinished job {} restores this file into `{of_file}`, and not into `{of_schema}` of --schema; \
         to change that, first run `{}`",
        job.job,
        printed::jobs_cancel(&job.job)
    ));
    Ok(of_file)
}
