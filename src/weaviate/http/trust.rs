//! Selects the trusted server certificates for `--ca-cert`. Certificates are trusted if they are signed by an
//! authority in the file or of the system, or if they are in the file themselves.
//!
//! `openssl req -x509` marks the certificate that it creates as one of an authority. The rules of the web forbid such
//! a certificate for a server, but curl and OpenSSL accept it if the user has named it. This verifier does the same:
//! the certificate must be in the file byte for byte, be valid now, and contain the server's name.
//!
//! rustls judges by the file first, and the system second. macOS would refuse many private certificates, for example
//! those that are valid for more than 825 days.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use crate::error::{Error, IoContext, Kind, Result};
use crate::weaviate::http::pem::read_pem;

/// The TLS settings for a connection with `--ca-cert`.
pub(in crate::weaviate) fn tls_config(
    ca_cert: &Path,
    client: Option<(&Path, &Path)>,
    protocols: &[&[u8]],
) -> Result<ClientConfig> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let named = certificates(ca_cert)?;
    let system =
        rustls_platform_verifier::Verifier::new_with_extra_roots(named.clone(), provider.clone())
            .map_err(|cause| unusable_file_error(ca_cert, cause))?;
    let trust = CertificateVerifier::new(named, Arc::new(system), provider.clone())
        .map_err(|cause| unusable_file_error(ca_cert, cause))?;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|cause| unusable_file_error(ca_cert, cause))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust));
    let mut config = match client {
        None => builder.with_no_client_auth(),
        Some((cert, key)) => {
            let pem = read_pem(key).map_err(|cause| unusable_file_error(key, cause))?;
            let private = PrivateKeyDer::from_pem_slice(&pem)
                .map_err(|cause| unusable_file_error(key, cause))?;
            builder
                .with_client_auth_cert(certificates(cert)?, private)
                .map_err(|cause| unusable_file_error(cert, cause))?
        }
    };
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    Ok(config)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let pem =
        read_pem(path).doing(|| format!("cannot read the certificates in `{}`", path.display()))?;
    let read: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&pem)
        .collect::<Result<_, _>>()
        .map_err(|cause| unusable_file_error(path, cause))?;
    if read.is_empty() {
        Err(Error::new(
            Kind::Usage,
            format!("`{}` holds no certificate", path.display()),
        ))
    } else {
        Ok(read)
    }
}

pub(super) fn unusable_file_error(
    path: &Path,
    cause: impl std::error::Error + Send + Sync + 'static,
) -> Error {
    Error::new(
        Kind::Usage,
        format!("`{}` holds no usable PEM", path.display()),
    )
    .with_cause(cause)
}

#[derive(Debug)]
struct CertificateVerifier {
    by_file: Arc<dyn ServerCertVerifier>,
    by_system: Arc<dyn ServerCertVerifier>,
    /// The certificates in the user's file.
    named: Vec<CertificateDer<'static>>,
}

impl CertificateVerifier {
    fn new(
        named: Vec<CertificateDer<'static>>,
        by_system: Arc<dyn ServerCertVerifier>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, VerifierBuilderError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(named.iter().cloned());
        Ok(CertificateVerifier {
            by_file: WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build()?,
            by_system,
            named,
        })
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_named = self.named.iter().any(|named| named == end_entity);
        let judge = |by: &dyn ServerCertVerifier| {
            match by.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
            {
                // webpki checks the validity period before it checks the allowed use of the certificate.
                Err(error)
                    if is_named
                        && (is_ca_as_end_entity(&error) || lacks_alternative_names(&error)) =>
                {
                    verify_certificate_host_name(end_entity, server_name)
                        .map(|()| ServerCertVerified::assertion())
                }
                judged => judged,
            }
        };
        judge(&*self.by_file).or_else(|first| {
            // If the file lacks the issuer, only the system can say what is wrong.
            let lacks_issuer = first == CertificateError::UnknownIssuer.into();
            judge(&*self.by_system).map_err(|second| if lacks_issuer { second } else { first })
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.by_system.verify_tls12_signature(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.by_system.verify_tls13_signature(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.by_system.supported_verify_schemes()
    }
}

fn is_ca_as_end_entity(error: &rustls::Error) -> bool {
    match error {
        rustls::Error::InvalidCertificate(CertificateError::Other(other)) => {
            other.to_string().contains("CaUsedAsEndEntity")
        }
        _ => false,
    }
}

/// True if the chain is valid, and only the name was not found because the certificate has no list of names.
fn lacks_alternative_names(error: &rustls::Error) -> bool {
    matches!(error,
        rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })
            if presented.is_empty())
}

/// Checks the list of names, or without one the common name, like OpenSSL.
fn verify_certificate_host_name(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
) -> Result<(), rustls::Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    match verify_server_name(&parsed, name) {
        Err(error) if lacks_alternative_names(&error) => match common_name(certificate) {
            Some(common) if common.eq_ignore_ascii_case(&name.to_str()) => Ok(()),
            _ => Err(error),
        },
        judged => judged,
    }
}

/// The common name in the subject of an X.509 certificate.
fn common_name(certificate: &[u8]) -> Option<String> {
    const SEQUENCE: u8 = 0x30;
    const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
    let (_, certificate, _) = split_der_element(certificate)?;
    let (_, mut rest, _) = split_der_element(certificate)?;
    // The subject is the fourth sequence, after version, serial number, algorithm, issuer and validity.
    let mut sequences = 0;
    let subject = loop {
        let (tag, content, after) = split_der_element(rest)?;
        sequences += usize::from(tag == SEQUENCE);
        if sequences == 4 {
            break content;
        }
        rest = after;
    };
    let mut sets = subject;
    let mut found = None;
    while let Some((_, mut pairs, after)) = split_der_element(sets) {
        while let Some((_, pair, next)) = split_der_element(pairs) {
            let (_, kind, value) = split_der_element(pair)?;
            if kind == COMMON_NAME {
                let (_, text, _) = split_der_element(value)?;
                found = std::str::from_utf8(text).ok().map(str::to_owned);
            }
            pairs = next;
        }
        sets = after;
    }
    found
}

/// Splits off the first DER element: its tag, its content, and the remaining bytes.
fn split_der_element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = der.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        0x81..=0x83 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            let length = digits
                .iter()
                .fold(0, |length, &digit| length << 8 | usize::from(digit));
            (length, rest)
        }
        _ => return None,
    };
    let (content, after) = rest.split_at_checked(length)?;
    Some((tag, content, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn examples() -> [CertificateDer<'static>; 2] {
        let files: [&[u8]; 2] = [
            include_bytes!("../../../tests/cli/certificates/common.pem"),
            include_bytes!("../../../tests/cli/certificates/names.pem"),
        ];
        files.map(|pem| CertificateDer::from_pem_slice(pem).unwrap())
    }

    /// The system of each case trusts only one certificate.
    #[test]
    fn the_file_suffices_and_the_system_comes_second() {
        let read = |name: &str| {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/certificates");
            certificates(&folder.join(format!("{name}.pem"))).unwrap()
        };
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        for (in_file, in_system, host, refusal) in [
            ("authority", "common", "localhost", None),
            ("common", "authority", "localhost", None),
            ("authority", "common", "other", Some("not valid for name")),
            ("common", "authority", "other", Some("not valid for name")),
            ("common", "common", "localhost", Some("certificate")),
        ] {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(read(in_system));
            let system =
                WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone());
            let trust =
                CertificateVerifier::new(read(in_file), system.build().unwrap(), provider.clone())
                    .unwrap();
            let served = &read("signed")[0];
            let name = host.try_into().unwrap();
            let judged = trust.verify_server_cert(served, &[], &name, &[], UnixTime::now());
            let said = judged.err().map(|error| error.to_string());
            let is_expected = match (&said, refusal) {
                (Some(said), Some(why)) => said.contains(why),
                (said, why) => said.is_none() && why.is_none(),
            };
            assert!(is_expected, "{in_file}, {in_system}, {host}: {said:?}");
        }
    }

    fn read_certificate(input: &[u8]) -> bool {
        let _ = verify_certificate_host_name(&input.into(), &"localhost".try_into().unwrap());
        common_name(input).is_some()
    }

    crate::fuzz::fuzz!(common_names, examples(), read_certificate);
}
