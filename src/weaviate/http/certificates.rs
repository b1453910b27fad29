//! Certificates that change while a job runs: decides when a refused one is an outage, and notices a renewed one.
//!
//! At the first contact with an address, a refused certificate is a mistake in the settings. Once the address has served
//! this process, the settings are known to be right, and a gateway is probably restarting or renewing its certificate.
//! The certificate is never accepted, but the request is retried. REST and gRPC both follow this rule.

use std::collections::BTreeSet;

use crate::error::{Error, Kind, Reaction};
use crate::sync::Mutex;
use crate::weaviate::http::connection::Connection;
use crate::weaviate::http::pem::read_pem;

/// The hint for [`is_transient_certificate_refusal`].
pub(in crate::weaviate) const GATEWAY_CERTIFICATE_HINT: &str =
    "check the gateway and the certificates, such as that of --client-cert, then resume";

/// The addresses of the servers that have worked for this process. It is a static because later jobs of a command, and
/// its cleanup, get new clients.
static WORKING_ADDRESSES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

pub(in crate::weaviate) fn record_working_address(address: &str) {
    if !has_address_worked_before(address) {
        WORKING_ADDRESSES.lock().insert(address.to_owned());
    }
}

pub(in crate::weaviate) fn has_address_worked_before(address: &str) -> bool {
    WORKING_ADDRESSES.lock().contains(address)
}

/// Makes the `refusal` of a TLS handshake transient if the server at `address` has worked for this process before.
pub(in crate::weaviate) fn transient_if_worked_before(address: &str, refusal: Error) -> Error {
    if !has_address_worked_before(address) {
        return refusal;
    }
    refusal
        .with_kind(Kind::Exhausted)
        .with_reaction(Reaction::Transient { after: None })
}

/// True if a gateway's own reply with this HTTP status may refuse a certificate that has worked. nginx answers 400, 495
/// or 496 for the certificate of a client, and Cloudflare 525 or 526 for that of the server.
pub(in crate::weaviate) fn is_transient_certificate_refusal(address: &str, status: u16) -> bool {
    matches!(status, 400 | 495 | 496 | 525 | 526) && has_address_worked_before(address)
}

/// Identifies the contents that the files of `--client-cert` and `--client-key` had when a client was built.
#[derive(Clone, Copy)]
pub(in crate::weaviate) struct ClientCertificateFingerprint(Option<[blake3::Hash; 2]>);

impl ClientCertificateFingerprint {
    /// Hashes the current files of the client certificate. Call this before the client is built, so that no later
    /// change of the files is missed.
    pub fn of(connection: &Connection) -> Self {
        let hash = |path| Some(blake3::hash(&read_pem(path).ok()?));
        let files = connection.client_certificate_files();
        ClientCertificateFingerprint(files.and_then(|(cert, key)| Some([hash(cert)?, hash(key)?])))
    }

    /// The client that `build` makes, if the files have changed. While a file is missing or does not fit the other one,
    /// the result is `None`, and the old certificate stays in use.
    ///
    /// This is asked before each request, because gateways refuse an expired certificate in many ways.
    pub fn rebuild_client_if_changed<T>(
        &mut self,
        connection: &Connection,
        build: impl FnOnce() -> Option<T>,
    ) -> Option<T> {
        let now = ClientCertificateFingerprint::of(connection);
        if now.0.is_none() || now.0 == self.0 {
            return None;
        }
        build().inspect(|_| *self = now)
    }
}
