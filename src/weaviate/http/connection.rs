//! The settings for connecting to a server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};

use crate::error::{Error, IoContext, Kind, Result};
use crate::proxy::Proxy;
use crate::weaviate::http::pem::read_pem;
use crate::weaviate::http::trust;

/// The protocols for transferring objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transport {
    /// gRPC if it is reachable and exact, otherwise REST.
    #[default]
    Auto,
    /// gRPC, or an error.
    Grpc,
    /// Only REST.
    Rest,
}

/// The receive window of one gRPC reply, in bytes. It fits a page, which matters on connections with a high latency.
const STREAM_WINDOW: u32 = 16 << 20;
/// The receive window of all replies on a connection together, in bytes.
const CONNECTION_WINDOW: u32 = 64 << 20;
/// How long an unused connection for REST is kept. The server closes it after 10 s.
pub(in crate::weaviate) const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(8);

/// The address of a server and all connection settings. Secrets are printed as `[REDACTED]`.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Scheme, host and port, without `/v1`.
    pub url: String,
    /// Scheme, host and port of gRPC; without it, everything uses REST.
    pub grpc_url: Option<String>,
    /// The protocols that may be used.
    pub transport: Transport,
    /// The API key, sent as a bearer token.
    pub api_key: Option<SecretString>,
    /// The file with the key; it is read again once after status 401.
    pub key_file: Option<PathBuf>,
    /// Headers that are sent with every request.
    pub headers: Vec<(String, SecretString)>,
    /// Certificates that are trusted in addition to those of the system, PEM.
    pub ca_cert: Option<PathBuf>,
    /// The client's certificate chain, PEM.
    pub client_cert: Option<PathBuf>,
    /// The client's key, PEM.
    pub client_key: Option<PathBuf>,
    /// Accepts any certificate of the server.
    pub insecure: bool,
    /// The time limit for connecting.
    pub connect_timeout: Duration,
    /// The longest time without data during the reply to a read.
    pub read_timeout: Duration,
    /// The longest time without data during the reply to a write.
    pub write_timeout: Duration,
    /// Continues although a collection has fewer replicas than configured; see [`crate::weaviate::Client::degraded`].
    pub allow_degraded: bool,
}

/// The kind of a request, which determines how long to wait for a server that sends no data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::weaviate) enum TimeoutKind {
    Read,
    /// Like `Read`, and a reply of more than this many bytes is not waited for.
    ReadUpTo(usize),
    Write,
}

impl Connection {
    /// Settings without credentials and with the default time-outs.
    pub fn to(url: impl Into<String>) -> Self {
        Connection {
            url: url.into(),
            grpc_url: None,
            transport: Transport::Auto,
            api_key: None,
            key_file: None,
            headers: Vec::new(),
            ca_cert: None,
            client_cert: None,
            client_key: None,
            insecure: false,
            connect_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(90),
            allow_degraded: false,
        }
    }

    /// The server's address in the form in which jobs and archives record it.
    pub(crate) fn address(&self) -> Result<String> {
        Ok(self
            .checked_base_url()?
            .as_str()
            .trim_end_matches('/')
            .to_owned())
    }

    /// The checked address without a trailing slash or `/v1`. An address with a user name or password is refused,
    /// because it would be printed.
    pub(in crate::weaviate) fn checked_base_url(&self) -> Result<reqwest::Url> {
        let bad = |why: &str| {
            Error::new(
                Kind::Usage,
                format!(
                    "`{}` is not a server address: {why}",
                    self.url_without_secrets()
                ),
            )
            .with_hint(
                "use an address such as http://localhost:8080 or https://cluster.example.com",
            )
        };
        let mut url =
            reqwest::Url::parse(self.url.trim()).map_err(|cause| bad(&cause.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
            return Err(bad("it needs http:// or https:// and a host"));
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(bad("credentials belong in --api-key-file"));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(bad("it has a query or a fragment"));
        }
        let path = url
            .path()
            .trim_end_matches('/')
            .trim_end_matches("/v1")
            .trim_end_matches('/')
            .to_owned();
        url.set_path(&path);
        Ok(url)
    }

    /// The address without parts that may contain a key: user name, query and fragment.
    fn url_without_secrets(&self) -> String {
        let shown = match self.url.split_once('@') {
            Some((_, host)) => format!("…@{host}"),
            None => self.url.clone(),
        };
        match shown.find(['?', '#']) {
            Some(at) => format!("{}…", &shown[..=at]),
            None => shown,
        }
    }

    /// An HTTP client with the certificates and headers of this connection.
    pub(in crate::weaviate) fn build_http_client(&self) -> Result<reqwest::Client> {
        let builder = self.builder(&self.url, &[b"h2", b"http/1.1"])?;
        self.build(builder.pool_idle_timeout(IDLE_CONNECTION_TIMEOUT))
    }

    /// Like [`Connection::build_http_client`], but uses HTTP/2 from the start, with receive windows that fit pages. If a local
    /// socket is given, it connects to that.
    pub(in crate::weaviate) fn http2_client(
        &self,
        url: &str,
        socket: Option<&Path>,
    ) -> Result<reqwest::Client> {
        let mut builder = self
            .builder(url, &[b"h2"])?
            .http2_prior_knowledge()
            .http2_initial_stream_window_size(STREAM_WINDOW)
            .http2_initial_connection_window_size(CONNECTION_WINDOW);
        if let Some(socket) = socket {
            builder = builder.unix_socket(socket);
        }
        self.build(builder)
    }

    fn build(&self, builder: reqwest::ClientBuilder) -> Result<reqwest::Client> {
        builder.build().map_err(|cause| {
            Error::new(Kind::Usage, "the connection settings are invalid").with_cause(cause)
        })
    }

    fn builder(&self, url: &str, protocols: &[&[u8]]) -> Result<reqwest::ClientBuilder> {
        // Installing the provider a second time fails and changes nothing.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut builder = reqwest::Client::builder()
            .default_headers(self.header_map()?)
            .user_agent(concat!("elysiactl/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(self.connect_timeout)
            .tcp_nodelay(true)
            // A redirect could send the key to another host.
            .redirect(reqwest::redirect::Policy::none())
            // The proxy is determined by our own code, which can name it in errors.
            .no_proxy();
        let proxy = Proxy::on_the_way_to(url)?;
        if let Some(proxy) = &proxy {
            builder = builder.proxy(proxy.of_reqwest()?);
        }
        if let Some(ca_cert) = &self.ca_cert
            && !self.insecure
        {
            let config = trust::tls_config(ca_cert, self.client_certificate_files(), protocols)?;
            return Ok(builder.tls_backend_preconfigured(config));
        }
        if url.trim().starts_with("http://") && !proxy.is_some_and(|proxy| proxy.is_tls()) {
            // Without TLS no certificates are needed, and loading those of the system takes longer than all requests
            // of a small job.
            builder = builder.tls_certs_only(Vec::new());
        }
        if let Some(identity) = self.identity()? {
            builder = builder.identity(identity);
        }
        Ok(builder.danger_accept_invalid_certs(self.insecure))
    }

    fn header_map(&self) -> Result<HeaderMap> {
        let mut map = HeaderMap::new();
        for (name, value) in &self.headers {
            let bad = || {
                Error::new(
                    Kind::Usage,
                    format!("`{name}` is not a header that can be sent"),
                )
            };
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| bad())?;
            let mut value = HeaderValue::from_str(value.expose_secret()).map_err(|_| bad())?;
            value.set_sensitive(true);
            map.append(name, value);
        }
        Ok(map)
    }

    pub(super) fn client_certificate_files(&self) -> Option<(&Path, &Path)> {
        Some((self.client_cert.as_deref()?, self.client_key.as_deref()?))
    }

    fn identity(&self) -> Result<Option<reqwest::Identity>> {
        let Some((cert, key)) = self.client_certificate_files() else {
            return Ok(None);
        };
        let mut pem =
            read_pem(cert).doing(|| format!("cannot read the certificate `{}`", cert.display()))?;
        pem.push(b'\n');
        pem.extend(read_pem(key).doing(|| format!("cannot read the key `{}`", key.display()))?);
        reqwest::Identity::from_pem(&pem)
            .map(Some)
            .map_err(|cause| trust::unusable_file_error(cert, cause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_normalised_and_invalid_ones_refused() {
        for (given, base) in [
            ("http://localhost:8080", "http://localhost:8080/"),
            ("http://localhost:8080/", "http://localhost:8080/"),
            ("https://h/v1", "https://h/"),
            ("https://h/weaviate/v1/", "https://h/weaviate"),
        ] {
            assert_eq!(
                Connection::to(given).checked_base_url().unwrap().as_str(),
                base
            );
        }
        for bad in [
            "",
            "localhost:8080",
            "ftp://h",
            "http://",
            "http://u:p@h",
            "http://h?x=1",
        ] {
            assert_eq!(
                Connection::to(bad).checked_base_url().unwrap_err().kind(),
                Kind::Usage,
                "{bad}"
            );
        }
    }

    #[test]
    fn a_file_without_certificates_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let connection = Connection {
            ca_cert: Some(file.path().to_owned()),
            ..Connection::to("https://h")
        };
        let error = connection.build_http_client().unwrap_err();
        assert_eq!(error.kind(), Kind::Usage);
        assert!(error.message().ends_with("holds no certificate"), "{error}");
    }

    #[test]
    fn a_password_in_an_address_is_not_repeated() {
        for url in [
            "http://user:secret@h",
            "http://h?key=secret",
            "http://h#secret",
        ] {
            let error = Connection::to(url).checked_base_url().unwrap_err();
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }
}
