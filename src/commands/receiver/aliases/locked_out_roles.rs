//! Warns of roles that would lose access when `--switch-alias` moves an alias to another collection.
//!
//! Weaviate checks permissions against the collection behind an alias, not against the alias. So an application whose
//! role names only the old collection gets 403 after the switch. This module only reads roles and never grants a
//! permission.

use crate::commands::receiver::Caution;
use crate::commands::session::Session;
use crate::error::{Kind, Result};
use crate::model::CollectionName;
use crate::weaviate::Client;

/// A warning that names the roles with permissions on collection `old` that they lack on `new`, whose users are locked
/// out once an alias moves there. If the roles cannot be read, the warning says so. `None` if no role loses access.
pub(in crate::commands) async fn locked_out_roles_warning(
    session: &Session,
    client: &Client,
    old: &CollectionName,
    new: &CollectionName,
) -> Result<Option<Caution>> {
    if old == new {
        return Ok(None);
    }
    let text = match session.server_handle(client).access_rules_of_roles().await {
        Ok(rules) => {
            let roles = rules.losing_access(old, new);
            if roles.is_empty() {
                return Ok(None);
            }
            format!(
                "these roles have permissions on `{old}` that they lack on `{new}`, so their \
                 users get 403 once the alias has moved: {}; add the same permissions on \
                 `{new}` before that, with POST /v1/authz/roles/ROLE/add-permissions",
                roles.join(", ")
            )
        }
        // The server has no roles.
        Err(error) if error.kind() == Kind::Incompatible => return Ok(None),
        Err(error) if matches!(error.kind(), Kind::Interrupted | Kind::Exhausted) => {
            return Err(error);
        }
        Err(error) => format!(
            "cannot check whether the roles that may use `{old}` may also use `{new}`, \
             as applications need once the alias has moved: {}",
            error.message()
        ),
    };
    Ok(Some(Caution::new("roles", text)))
}
