//! How a collection is cleared: by re-creating it, or by deleting objects by id.

use crate::commands::clear::{ClearInactive, ClearMethod, ClearOptions};
use crate::error::{Error, Kind, Result};

/// Chooses between re-creating the collection and deleting by id, and returns the method with the reason for the plan.
/// Fails if the flags do not fit that method.
pub(super) fn choose_method(
    request: &ClearOptions,
    inactive: &[String],
) -> Result<(ClearMethod, &'static str)> {
    let is_part = !request.tenants.is_empty() || request.subset.selects_objects();
    if is_part && request.delete_schema {
        return Err(usage_error(
            "--delete-schema deletes the whole collection and not a part of it",
            "to delete only the selected objects, leave --delete-schema out",
        ));
    }
    let (method, why) = method_for_flags(request, inactive)?;
    if request.block_writes && method == ClearMethod::ById {
        return Err(usage_error(
            "--block-writes cannot be used when objects are deleted by id, because a blocked collection refuses deletions, too",
            "leave --block-writes out: objects that are written after the backup are kept",
        ));
    }
    if request.with_new && method == ClearMethod::ById && !request.delete_schema {
        Err(usage_error(
            "--with-new cannot be used when objects are deleted by id: objects that are written meanwhile are kept",
            "leave --with-new out",
        ))
    } else {
        Ok((method, why))
    }
}

fn method_for_flags(
    request: &ClearOptions,
    inactive: &[String],
) -> Result<(ClearMethod, &'static str)> {
    let is_part = !request.tenants.is_empty();
    let selects_objects = request.subset.selects_objects();
    let leaves_some = request.inactive == ClearInactive::Skip && !inactive.is_empty();
    match request.method {
        ClearMethod::Recreate if selects_objects => Err(usage_error(
            "re-creation clears a whole collection, not selected objects",
            "leave --method out, or pass --method by-id",
        )),
        ClearMethod::Auto if selects_objects => Ok((
            ClearMethod::ById,
            "objects are selected with --where or --ids",
        )),
        ClearMethod::Recreate if is_part => Err(usage_error(
            "re-creation clears a whole collection, not selected tenants",
            "leave --method out, or pass --method by-id",
        )),
        ClearMethod::Auto if is_part => {
            Ok((ClearMethod::ById, "tenants are selected with --tenant"))
        }
        ClearMethod::Auto if leaves_some && !request.delete_schema => {
            Ok((ClearMethod::ById, "inactive tenants are kept"))
        }
        ClearMethod::Auto if request.delete_schema => {
            Ok((ClearMethod::Recreate, "the schema is deleted, too"))
        }
        ClearMethod::Auto => Ok((
            ClearMethod::Recreate,
            "identical result, and far faster than deleting by id",
        )),
        method => Ok((method, "requested with --method")),
    }
}

/// Builds an error of the kind [`Kind::Usage`] with a hint.
pub(super) fn usage_error(message: &str, hint: &str) -> Error {
    Error::new(Kind::Usage, message.to_owned()).with_hint(hint.to_owned())
}
