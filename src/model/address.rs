//! Parses server addresses, and decides when the address of gRPC may be guessed.
//!
//! No sample of objects can tell a server from a copy of its volume. A second server on a host has another port or a
//! path, and the default port of gRPC then belongs to the first one. So nothing is guessed for such an address.
//!
//! No other module decides whether the address of gRPC is guessed.

use std::fmt;

use crate::error::{Error, Kind, Result};

/// Weaviate's default REST port.
const REST_PORT: u16 = 8080;
/// Weaviate's default gRPC port.
const GRPC_PORT: u16 = 50051;
/// The domains of Weaviate Cloud.
const CLOUD: [&str; 3] = [".weaviate.cloud", ".weaviate.network", ".weaviate.io"];

/// The address of a server. Displayed as a URL without a slash at the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// True for https.
    pub is_tls: bool,
    /// The host in lower case; an IPv6 address includes its brackets.
    pub host: String,
    /// The port, if the URL has one.
    pub port: Option<u16>,
    /// The path before Weaviate's own paths, without a slash at the end; usually empty.
    pub path: String,
}

impl Address {
    /// Parses a URL. For a cloud host `https://` may be omitted, because the cloud's console shows it like that.
    pub fn parse(text: &str) -> Result<Self> {
        let text = text.trim();
        no_secret(text)?;
        let lower = text.to_ascii_lowercase();
        let (is_tls, rest) = match lower.split_once("://") {
            Some(("http" | "grpc", _)) => (false, after_scheme(text)),
            Some(("https" | "grpcs", _)) => (true, after_scheme(text)),
            None if is_cloud(lower.split(['/', ':']).next().unwrap_or("")) => (true, text),
            _ => return Err(without_scheme(text)),
        };
        let (authority, path) = match rest.find('/') {
            Some(slash) => rest.split_at(slash),
            None => (rest, ""),
        };
        if rest.contains(' ') {
            return Err(unusable(
                text,
                "only scheme, host, port and path are allowed",
            ));
        }
        let (host, port) =
            host_and_port(authority).ok_or_else(|| unusable(text, "its host or port is wrong"))?;
        let path = path.trim_end_matches('/').to_owned();
        Ok(Address {
            is_tls,
            host: host.to_ascii_lowercase(),
            port,
            path,
        })
    }

    /// The default address of gRPC. In the cloud: a separate host, port 443, TLS. Otherwise: the same host, port 50051,
    /// and TLS if the URL has it.
    pub fn grpc(&self) -> Address {
        let at = |host: String, port| Address {
            is_tls: self.is_tls,
            host,
            port: Some(port),
            path: String::new(),
        };
        if !self.is_tls || !is_cloud(&self.host) {
            return at(self.host.clone(), GRPC_PORT);
        }
        match self.host.split_once('.') {
            Some((id, domain)) if self.host.ends_with(".weaviate.network") => {
                at(format!("{id}.grpc.{domain}"), 443)
            }
            _ => at(format!("grpc-{}", self.host), 443),
        }
    }

    /// The default address of gRPC, if it may be used although nobody has named it: for Weaviate Cloud, and for a URL
    /// without a path whose port is 8080 or that of its scheme.
    pub(crate) fn guessed_grpc(&self) -> Option<Address> {
        let has_usual_port = [REST_PORT, self.port_of_scheme()].contains(&self.effective_port());
        let is_usual = has_usual_port && self.own_path().is_empty();
        (is_usual || self.cloud_url().is_some()).then(|| self.grpc())
    }

    /// True if `grpc_url` is the address that releases up to 0.1.6 have guessed for this server, and that is no longer
    /// guessed.
    pub(crate) fn is_dropped_guess(&self, grpc_url: &str) -> bool {
        self.guessed_grpc().is_none() && self.grpc().to_string() == grpc_url
    }

    /// The path without the `/v1` that every server has.
    fn own_path(&self) -> &str {
        self.path.trim_end_matches("/v1")
    }

    /// The address by which Weaviate Cloud knows the cluster; `None` for any other server.
    pub(crate) fn cloud_url(&self) -> Option<String> {
        (self.is_tls && is_cloud(&self.host)).then(|| format!("https://{}", self.host))
    }

    /// True if both are the same server, so that both may get the same keys.
    pub fn is_same_server(&self, other: &Address) -> bool {
        let key = |address: &Address| {
            (
                address.is_tls,
                address.host.clone(),
                address.effective_port(),
            )
        };
        key(self) == key(other)
    }

    /// True if both lead to the same server under the same path. The usual names of this machine count as one.
    pub(crate) fn is_same_place(&self, other: &Address) -> bool {
        let key = |it: &Address| {
            let host =
                Some(it.host.clone()).filter(|host| host != "localhost" && host != "127.0.0.1");
            (
                it.is_tls,
                host,
                it.effective_port(),
                it.own_path().to_owned(),
            )
        };
        key(self) == key(other)
    }

    fn effective_port(&self) -> u16 {
        self.port.unwrap_or(self.port_of_scheme())
    }

    fn port_of_scheme(&self) -> u16 {
        if self.is_tls { 443 } else { 80 }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.host)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        f.write_str(&self.path)
    }
}

/// A user name, a query or a fragment may contain a secret: such a URL is refused and never printed.
fn no_secret(text: &str) -> Result<()> {
    let what = match text.find(['@', '?', '#']).map(|at| &text[at..=at]) {
        None => return Ok(()),
        Some("@") => "a user name or a password",
        Some("?") => "a query",
        Some(_) => "a fragment",
    };
    Err(Error::new(Kind::Usage, format!("the URL holds {what}")).with_hint(
        "use scheme, host, port and path only; pass the key with --api-key-file or in `WEAVIATE_API_KEY`",
    ))
}

fn is_cloud(host: &str) -> bool {
    CLOUD.iter().any(|domain| host.ends_with(domain))
}

fn after_scheme(text: &str) -> &str {
    text.split_once("://").map_or(text, |(_, rest)| rest)
}

fn host_and_port(authority: &str) -> Option<(&str, Option<u16>)> {
    let colon = match authority.strip_prefix('[') {
        Some(_) => authority.find(']').map(|end| end + 1)?,
        None => authority.find(':').unwrap_or(authority.len()),
    };
    let (host, rest) = authority.split_at(colon);
    let port = match rest.strip_prefix(':') {
        Some(port) => Some(port.parse().ok().filter(|port| *port > 0)?),
        None if rest.is_empty() => None,
        None => return None,
    };
    let is_good = |letter: char| letter.is_ascii_alphanumeric() || "-._[]:".contains(letter);
    (!host.is_empty() && host.chars().all(is_good)).then_some((host, port))
}

fn without_scheme(text: &str) -> Error {
    Error::new(Kind::Usage, format!("`{text}` is not a valid URL")).with_hint(format!(
        "start the URL with http:// or https://, such as `http://{}`",
        after_scheme(text)
    ))
}

fn unusable(text: &str, why: &str) -> Error {
    Error::new(Kind::Usage, format!("`{text}` is not a valid URL: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        Address::parse(text).unwrap().to_string()
    }

    #[test]
    fn urls_are_read_and_shown_alike() {
        for (text, expected) in [
            ("http://localhost:8080", "http://localhost:8080"),
            (" HTTPS://Example.COM/ ", "https://example.com"),
            ("https://proxy/weaviate/", "https://proxy/weaviate"),
            ("http://[::1]:8080", "http://[::1]:8080"),
            (
                "abc.c0.europe-west3.gcp.weaviate.cloud",
                "https://abc.c0.europe-west3.gcp.weaviate.cloud",
            ),
            ("grpcs://host:443", "https://host:443"),
        ] {
            assert_eq!(shown(text), expected);
        }
    }

    #[test]
    fn an_invalid_url_is_refused_with_a_hint() {
        for bad in [
            "",
            "http://",
            "http://host:0",
            "http://host:99999",
            "http://a b",
            "http://h?x=1",
            "ftp://h",
        ] {
            assert_eq!(
                Address::parse(bad).unwrap_err().kind(),
                Kind::Usage,
                "{bad}"
            );
        }
        let error = Address::parse("localhost:8080").unwrap_err();
        assert_eq!(error.message(), "`localhost:8080` is not a valid URL");
        assert_eq!(
            error.hint(),
            Some("start the URL with http:// or https://, such as `http://localhost:8080`")
        );
    }

    #[test]
    fn a_url_that_may_contain_a_key_is_refused_and_never_shown() {
        for text in [
            "https://me:secret@host",
            "me:secret@host",
            "ftp://me:secret@host",
            "http://host?key=secret",
            "http://host:8080/path?secret",
            "http://host#secret",
            "localhost:8080?key=secret",
            "host.weaviate.cloud#secret",
            "http://host/a@secret",
        ] {
            let error = Address::parse(text).unwrap_err();
            let said = format!("{error} {:?}", error.hint());
            assert!(!said.contains("secret"), "{said}");
            assert_eq!(error.kind(), Kind::Usage);
        }
    }

    #[test]
    fn grpc_is_found_from_the_url() {
        for (url, grpc) in [
            ("http://localhost:8080", "http://localhost:50051"),
            (
                "https://weaviate.example.com",
                "https://weaviate.example.com:50051",
            ),
            (
                "https://abc.gcp.weaviate.cloud",
                "https://grpc-abc.gcp.weaviate.cloud:443",
            ),
            (
                "https://abc.weaviate.network",
                "https://abc.grpc.weaviate.network:443",
            ),
        ] {
            assert_eq!(Address::parse(url).unwrap().grpc().to_string(), grpc);
        }
    }

    #[test]
    fn grpc_is_guessed_only_for_the_usual_address_of_a_server() {
        for (url, is_guessed) in [
            ("http://localhost:8080", true),
            ("https://db:8080/v1/", true),
            ("http://db", true),
            ("http://db:80", true),
            ("https://db:443", true),
            ("https://abc.gcp.weaviate.cloud:8443", true),
            ("http://localhost:8081", false),
            ("http://db:443", false),
            ("https://db:80", false),
            ("https://gateway/second", false),
            ("http://gateway:8080/second/v1", false),
        ] {
            let address = Address::parse(url).unwrap();
            assert_eq!(address.guessed_grpc().is_some(), is_guessed, "{url}");
            let usual = address.grpc().to_string();
            assert_eq!(address.is_dropped_guess(&usual), !is_guessed, "{url}");
            assert!(!address.is_dropped_guess("http://localhost:50052"));
        }
    }

    #[test]
    fn an_explicit_default_port_is_the_same_server() {
        let same = |one: &str, two: &str| {
            Address::parse(one)
                .unwrap()
                .is_same_server(&Address::parse(two).unwrap())
        };
        assert!(same("https://a/x", "https://A:443"));
        assert!(!same("https://a", "http://a"));
        assert!(!same("http://a", "http://a:8080"));
    }
}
