//! Decides to which server the keys in the environment belong: a key is never sent to another one.
//!
//! `WCD_API_KEY` belongs only to `WCD_URL`. Everything else (`WEAVIATE_API_KEY`, `WEAVIATE_GRPC_*`, and flags set by
//! variables) belongs to the address in the environment. If the environment has no address, it belongs to a typed
//! address or to the default one, but not to the address of a profile, which has its own key.

use super::address::Address;
use super::request::Request;
use super::{Origin, Sourced};
use crate::cli::flags::Environment;
use crate::error::Result;

/// The keys in the environment that may be sent to a server.
pub struct KeyScope {
    /// True if the keys and flags in the environment may be used with the server.
    pub environment: bool,
    /// True if `WCD_API_KEY` may be used with the server.
    pub cloud: bool,
}

impl KeyScope {
    pub(super) fn of(request: &Request<'_>, url: &Sourced<Address>) -> Result<Self> {
        // For a resumed job that recorded where its key came from, all other variables were already removed.
        if request.job.is_some_and(|job| job.is_kept) {
            return Ok(KeyScope {
                environment: true,
                cloud: true,
            });
        }
        let is_free = matches!(
            url.origin,
            Origin::Flag(_) | Origin::Default | Origin::Job(_)
        );
        KeyScope::of_address(request.environment, &url.value, is_free)
    }

    /// Decides which keys of the environment may be sent to `url`, an address that is not taken from a profile.
    pub fn at(environment: &Environment, url: &str) -> Result<Self> {
        KeyScope::of_address(environment, &Address::parse(url)?, true)
    }

    fn of_address(environment: &Environment, url: &Address, is_free: bool) -> Result<Self> {
        let is_at = |name: &str| {
            let parsed = environment.get(name).map(Address::parse).transpose();
            parsed.map(|found| found.map(|address| address.is_same_server(url)))
        };
        let own = [is_at("ELYSIACTL_URL")?, is_at("WEAVIATE_URL")?];
        let cloud = is_at("WCD_URL")?;
        // `WCD_URL` counts only if no other variable has an address.
        let named: Vec<bool> = match own {
            [None, None] => cloud.into_iter().collect(),
            own => own.into_iter().flatten().collect(),
        };
        Ok(KeyScope {
            environment: if named.is_empty() {
                is_free
            } else {
                named.contains(&true)
            },
            cloud: cloud == Some(true),
        })
    }

    /// The variables with usable keys, in order of precedence.
    pub(super) fn usable_key_variables(&self) -> &'static [&'static str] {
        match (self.environment, self.cloud) {
            (true, true) => &["WEAVIATE_API_KEY", "WCD_API_KEY"],
            (true, false) => &["WEAVIATE_API_KEY"],
            (false, true) => &["WCD_API_KEY"],
            (false, false) => &[],
        }
    }
}
