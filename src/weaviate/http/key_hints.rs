//! The hints for a request that the server refuses because of its key, or because it has none.

use super::Http;
use crate::weaviate::hints::{KEY_HINT, TOKEN_FILE_HINT};

impl Http {
    /// The hint for credentials that the server has refused with the words `said`.
    pub(in crate::weaviate) fn credentials_hint(&self, said: &str) -> String {
        if self.sends_key() {
            KEY_HINT.to_owned()
        } else if said.contains("[OIDC]") {
            format!(
                "no key was sent, and the server accepts only OIDC; pass {TOKEN_FILE_HINT}, or set `api_key_command` in a profile"
            )
        } else {
            format!("no key was sent; {KEY_HINT}")
        }
    }

    /// The hint for a request that the server does not allow.
    pub(in crate::weaviate) fn permissions_hint(&self) -> String {
        self.hint_to_grant("the permissions listed in `elysiactl help -k permissions`")
    }

    /// The hint to grant these permissions, or to pass a key if none is sent.
    pub(in crate::weaviate) fn hint_to_grant(&self, permissions: &str) -> String {
        if self.sends_key() {
            format!("grant the key {permissions}")
        } else {
            self.credentials_hint("")
        }
    }

    /// True if requests carry a key, or an `Authorization` header of the user.
    pub(in crate::weaviate) fn sends_key(&self) -> bool {
        let mut headers = self.connection.headers.iter();
        self.key().is_some() || headers.any(|(name, _)| name.eq_ignore_ascii_case("authorization"))
    }
}
