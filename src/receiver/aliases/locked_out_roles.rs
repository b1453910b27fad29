//! Refuses `--switch-alias` if a role would lose access when the alias moves to another collection.
//!
//! Weaviate checks permissions against the collection behind an alias, not against the alias. So an application whose
//! role names only the old collection gets 403 after the switch. This module only reads roles and never grants a
//! permission. The plan keeps its finding as a caution, because a finished or resumed job is not refused.

use crate::error::{Error, Kind, Result};
use crate::model::AccessRules;
use crate::receiver::{Caution, TargetPlan};
use crate::session::Session;

/// The topic of the caution that names the roles which are known to lose access.
const LOCKED_OUT: &str = "locked out";

impl TargetPlan {
    /// Adds a caution that names the roles which lose access once the alias of `--switch-alias` moves, or says that the
    /// roles cannot be read. `added` are the rules that `--with-access` brings. Call this after the switch was planned.
    pub async fn find_locked_out_roles(
        &mut self,
        session: &Session,
        added: Option<&AccessRules>,
    ) -> Result<()> {
        let new = &self.name;
        let Some(old) = self.aliased.as_ref().filter(|it| *it != new) else {
            return Ok(());
        };
        let server = session.server_handle(&self.client);
        let caution = match server.access_rules_of_roles().await {
            Ok(rules) => {
                let roles = rules.losing_access(old, new, added);
                if roles.is_empty() {
                    return Ok(());
                }
                let text = format!(
                    "these roles have permissions on `{old}` that they lack on `{new}`, so their \
                     users get 403 once the alias has moved: {}",
                    roles.join(", ")
                );
                Caution::new(LOCKED_OUT, text)
            }
            // The server has no roles.
            Err(error) if error.kind() == Kind::Incompatible => return Ok(()),
            Err(error) if matches!(error.kind(), Kind::Interrupted | Kind::Exhausted) => {
                return Err(error);
            }
            Err(error) => {
                let text = format!(
                    "cannot check whether the roles that may use `{old}` may also use `{new}`, \
                     as applications need once the alias has moved: {}",
                    error.message()
                );
                Caution::new("roles", text)
            }
        };
        self.cautions.push(caution);
        Ok(())
    }

    /// Fails if [`TargetPlan::find_locked_out_roles`] has found a role that loses access.
    pub fn refuse_locking_out_roles(&self) -> Result<()> {
        let Some(found) = self.cautions.iter().find(|it| it.topic == LOCKED_OUT) else {
            return Ok(());
        };
        Err(Error::new(Kind::Incompatible, found.text.clone())
            .with_kept("nothing was changed")
            .with_hint(format!(
                "add the same permissions on `{}` before that, with POST \
                 /v1/authz/roles/ROLE/add-permissions, or delete a role that nobody uses",
                self.name
            )))
    }
}
