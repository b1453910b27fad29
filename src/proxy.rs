//! The proxy for an address, from the environment variables `HTTP_PROXY`, `HTTPS_PROXY` and `ALL_PROXY` (in upper or
//! lower case). This machine and the hosts in `NO_PROXY` are reached without one. The password of the proxy is sent but
//! never printed. REST, gRPC and object stores all follow this rule.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use reqwest::Url;
use secrecy::{ExposeSecret, SecretString};

use crate::error::{Error, Kind, Result};

/// A proxy that is used.
#[derive(Clone, Debug)]
pub(crate) struct Proxy {
    /// Scheme, host and port.
    url: Url,
    user: Option<(String, SecretString)>,
    /// The address with the user and the password.
    pub secret_url: SecretString,
    /// The environment variable that names it.
    variable: String,
}

impl Proxy {
    /// The proxy for `url`, if there is one.
    pub fn on_the_way_to(url: &str) -> Result<Option<Proxy>> {
        Proxy::from_variables(url, of_environment)
    }

    fn from_variables(
        url: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Proxy>> {
        let either = |name: &str| {
            let small = name.to_ascii_lowercase();
            let found = variable(name).map(|value| (name.to_owned(), value));
            found.or_else(|| variable(&small).map(|value| (small, value)))
        };
        let Ok(url) = Url::parse(url.trim()) else {
            // An invalid address is reported when connecting.
            return Ok(None);
        };
        let of_scheme = match url.scheme() {
            "https" => either("HTTPS_PROXY"),
            // Under CGI, a request header could set this variable.
            _ if variable("REQUEST_METHOD").is_some() => None,
            _ => either("HTTP_PROXY"),
        };
        let Some((name, value)) = of_scheme.or_else(|| either("ALL_PROXY")) else {
            return Ok(None);
        };
        if is_this_machine(&url) || is_listed(&url, &variable) {
            return Ok(None);
        }
        Proxy::parse(&name, &value).map(Some)
    }

    /// Parses the value. Errors do not repeat it, because it may contain a password.
    fn parse(variable: &str, value: &str) -> Result<Proxy> {
        let wrong = |why: &str, hint: &str| {
            Error::new(
                Kind::Usage,
                format!("`{variable}` in the environment {why}"),
            )
            .with_kept("nothing was sent")
            .with_hint(hint)
        };

        let value = value.trim();
        let with_scheme = if value.contains("://") {
            value.to_owned()
        } else {
            format!("http://{value}")
        };
        let scheme = with_scheme.split(':').next().unwrap_or_default();
        if scheme.to_ascii_lowercase().starts_with("socks") {
            return Err(wrong(
                &format!("names a proxy of type `{scheme}`, which is not supported"),
                "use an HTTP proxy, or add the server's host to `NO_PROXY`",
            ));
        }

        let hint = "write http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT";
        let mut url =
            Url::parse(&with_scheme).map_err(|_| wrong("is not the URL of a proxy", hint))?;
        if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
            return Err(wrong("is not the URL of an HTTP proxy", hint));
        }

        let user = match (url.username(), url.password()) {
            ("", None) => None,
            (user, password) => {
                let password = percent_decoded(password.unwrap_or_default());
                Some((percent_decoded(user), SecretString::from(password)))
            }
        };
        let is_bare = url.set_username("").is_ok() && url.set_password(None).is_ok();
        if !is_bare {
            return Err(wrong("is not the URL of an HTTP proxy", hint));
        }

        url.set_path("");
        url.set_query(None);
        url.set_fragment(None);
        Ok(Proxy {
            url,
            user,
            secret_url: with_scheme.into(),
            variable: variable.to_owned(),
        })
    }

    /// True if the connection to the proxy itself uses TLS.
    pub fn is_tls(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// For people: `the proxy http://proxy:3128 (HTTP_PROXY)`.
    pub fn name(&self) -> String {
        let url = self.url.as_str().trim_end_matches('/');
        format!("the proxy {url} ({})", self.variable)
    }

    /// Host and port.
    pub fn authority(&self) -> String {
        let port = self.url.port_or_known_default().unwrap_or(80);
        format!("{}:{port}", self.url.host_str().unwrap_or_default())
    }

    /// The request for a tunnel to `authority`; it may contain the password.
    pub fn connect_request(&self, authority: &str) -> String {
        let credentials = self.user.as_ref().map(|(user, password)| {
            let pair = format!("{user}:{}", password.expose_secret());
            format!("Proxy-Authorization: Basic {}\r\n", STANDARD.encode(pair))
        });
        let credentials = credentials.unwrap_or_default();
        format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n{credentials}\r\n")
    }

    pub fn of_reqwest(&self) -> Result<reqwest::Proxy> {
        let proxy = reqwest::Proxy::all(self.url.clone()).map_err(|cause| {
            Error::new(Kind::Usage, format!("{} cannot be used", self.name())).with_cause(cause)
        })?;
        Ok(match &self.user {
            Some((user, password)) => proxy.basic_auth(user, password.expose_secret()),
            None => proxy,
        })
    }
}

/// True if the host of `url` is this machine. A proxy would take it for itself, and would see the keys for nothing.
pub(crate) fn is_this_machine(url: &Url) -> bool {
    const HOSTS: &str = "localhost,127.0.0.0/8,::1,::ffff:127.0.0.0/104,0.0.0.0,::";
    bypasses_proxy(HOSTS, url)
}

/// True if `url` is reached without a proxy, although a client that reads the variables itself might use one.
pub(crate) fn is_exempt(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| is_exempt_by_variables(&url, of_environment))
}

fn is_exempt_by_variables(url: &Url, variable: impl Fn(&str) -> Option<String>) -> bool {
    let is_set = |name: &str| variable(name).or(variable(&name.to_lowercase())).is_some();
    let has_proxy = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"]
        .into_iter()
        .any(is_set);
    has_proxy && is_this_machine(url) || is_listed(url, &variable)
}

/// True if `NO_PROXY` lists the host of `url`.
fn is_listed(url: &Url, variable: impl Fn(&str) -> Option<String>) -> bool {
    let list = variable("NO_PROXY").or_else(|| variable("no_proxy"));
    list.is_some_and(|list| bypasses_proxy(&list, url))
}

fn of_environment(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    (!value.is_empty()).then(|| value.to_string_lossy().into_owned())
}

/// The error for a proxy that refuses the credentials.
pub(crate) fn refused(proxy: &str) -> Error {
    Error::new(
        Kind::Unauthorised,
        format!("{proxy} does not accept its credentials: 407"),
    )
    .with_hint(
        "write them as http://USER:PASSWORD@HOST:PORT, with characters such as @ and : written as %40 and %3A",
    )
}

/// Decodes percent encoding, such as `%40` for `@`.
fn percent_decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Follows the rules of curl: `*` matches every host, a name matches the host and its subdomains, and an address may
/// have a prefix length.
fn bypasses_proxy(list: &str, url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().to_ascii_lowercase();
    let host = host
        .trim_start_matches('[')
        .trim_end_matches(']')
        .trim_end_matches('.');
    let port = url.port_or_known_default();
    list.split([',', ' ']).map(str::trim).any(|entry| {
        let entry = entry.to_ascii_lowercase();
        if entry.is_empty() {
            return false;
        }
        if entry == "*" {
            return true;
        }
        let (entry, wanted) = match entry.rsplit_once(':') {
            Some((name, digits)) if !name.contains(':') || name.ends_with(']') => {
                (name.to_owned(), digits.parse::<u16>().ok())
            }
            _ => (entry, None),
        };
        if wanted.is_some() && wanted != port {
            return false;
        }
        let entry = entry.trim_start_matches('[').trim_end_matches(']');
        match host.parse::<IpAddr>() {
            Ok(address) => entry_covers_address(entry, address),
            Err(_) => {
                let name = entry.trim_start_matches("*.").trim_matches('.');
                host == name || host.ends_with(&format!(".{name}"))
            }
        }
    })
}

fn entry_covers_address(entry: &str, address: IpAddr) -> bool {
    let (network, length) = match entry.split_once('/') {
        Some((network, length)) => (network, length.parse::<u32>().ok()),
        None => (entry, Some(128)),
    };
    let (Ok(network), Some(length)) = (network.parse::<IpAddr>(), length) else {
        return false;
    };
    let (bits, one, other) = match (network, address) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            (32, u128::from(one.to_bits()), u128::from(other.to_bits()))
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => (128, one.to_bits(), other.to_bits()),
        _ => return false,
    };
    let free = bits - length.min(bits);
    free == 128 || one >> free == other >> free
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(url: &str, variables: &[(&str, &str)]) -> Result<Option<Proxy>> {
        Proxy::from_variables(url, |name| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    fn name(url: &str, variables: &[(&str, &str)]) -> Option<String> {
        found(url, variables).unwrap().map(|proxy| proxy.name())
    }

    #[test]
    fn the_scheme_of_the_address_determines_the_proxy() {
        let all = [
            ("HTTP_PROXY", "http://a:1"),
            ("https_proxy", "b:2"),
            ("ALL_PROXY", "http://c:3"),
        ];
        let named = |name: &str| Some(name.to_owned());
        assert_eq!(
            name("http://h", &all),
            named("the proxy http://a:1 (HTTP_PROXY)")
        );
        assert_eq!(
            name("https://h", &all),
            named("the proxy http://b:2 (https_proxy)")
        );
        assert_eq!(
            name("https://h", &all[2..]),
            named("the proxy http://c:3 (ALL_PROXY)")
        );
        assert_eq!(name("http://h", &[]), None);
        let cgi = [("HTTP_PROXY", "http://a:1"), ("REQUEST_METHOD", "GET")];
        assert_eq!(name("http://h", &cgi), None);
    }

    #[test]
    fn no_proxy_can_contain_hosts_networks_and_a_star() {
        for (list, url, is_direct) in [
            ("*", "http://10.0.0.1:8080", true),
            ("*", "http://any.where", true),
            ("a.b, *", "http://[fd00::1]:80", true),
            ("10.0.0.1", "http://10.0.0.1:1", true),
            ("10.0.0.0/8", "http://10.9.9.9", true),
            ("10.0.0.0/8", "http://11.0.0.1", false),
            ("0.0.0.0/0", "http://10.0.0.1", true),
            ("fd00::1", "http://[fd00::1]:8080", true),
            ("fd00::/8", "http://[fd00::2]", true),
            ("example.com", "http://example.com", true),
            ("example.com", "http://a.example.com", true),
            (".example.com", "http://a.example.com", true),
            ("*.example.com", "http://a.example.com", true),
            ("example.com", "http://badexample.com", false),
            ("EXAMPLE.com", "http://Example.COM", true),
            ("h:8080", "http://h:8080", true),
            ("h:8080", "http://h:9090", false),
            ("", "http://h", false),
            ("1.2.3.4/x", "http://1.2.3.4", false),
        ] {
            let variables = [("ALL_PROXY", "http://p:1"), ("NO_PROXY", list)];
            assert_eq!(name(url, &variables).is_none(), is_direct, "{list}: {url}");
        }
    }

    #[test]
    fn this_machine_is_reached_without_a_proxy() {
        let variables = [("ALL_PROXY", "http://p:1"), ("no_proxy", "own")];
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        for (url, is_direct) in [
            ("http://localhost:8080", true),
            ("https://LOCALHOST.", true),
            ("http://127.0.3.4:1", true),
            ("http://[::1]:8080", true),
            ("http://[::ffff:127.0.0.1]", true),
            ("http://0.0.0.0:8080", true),
            ("http://[::]:8080", true),
            ("http://own", true),
            ("http://localhost.example.com", false),
            ("http://notlocalhost", false),
            ("http://128.0.0.1", false),
            ("http://[::2]", false),
        ] {
            assert_eq!(name(url, &variables).is_none(), is_direct, "{url}");
            let parsed = Url::parse(url).unwrap();
            assert_eq!(
                is_exempt_by_variables(&parsed, variable),
                is_direct,
                "{url}"
            );
        }
    }

    #[test]
    fn socks_is_refused_and_passwords_are_never_printed() {
        for value in [
            "socks5h://me:s3cret@p:1",
            "socks5://p:1",
            "SOCKS4://p",
            "ftp://me:s3cret@p",
            "http://",
            "http://me:s3cret@:x",
        ] {
            let error = found("http://h", &[("ALL_PROXY", value)]).unwrap_err();
            assert_eq!(error.kind(), Kind::Usage, "{value}");
            let said = format!("{error} {:?} {:?}", error.hint(), error.kept());
            assert!(
                said.contains("`ALL_PROXY`") && !said.contains("s3cret"),
                "{said}"
            );
        }
        let proxy = found("http://h", &[("ALL_PROXY", "http://me:s3%40cret@p:1/x?y")]);
        let proxy = proxy.unwrap().unwrap();
        assert_eq!(proxy.name(), "the proxy http://p:1 (ALL_PROXY)");
        assert!(!format!("{proxy:?}").contains("s3@cret"), "{proxy:?}");
        let (user, password) = proxy.user.unwrap();
        assert_eq!((user.as_str(), password.expose_secret()), ("me", "s3@cret"));
    }

    /// Reads the text as a proxy and as its exceptions. No line break may get into a request.
    fn read_variable(text: &str) -> bool {
        let is_exception = ["http://a.example:8080", "http://10.0.0.1", "https://[::1]"]
            .map(|url| bypasses_proxy(text, &Url::parse(url).unwrap()));
        let Ok(proxy) = Proxy::parse("HTTP_PROXY", text) else {
            return is_exception.contains(&true);
        };
        let lines = proxy.connect_request(&proxy.authority()).lines().count();
        assert_eq!(lines, 3 + usize::from(proxy.user.is_some()));
        true
    }

    crate::fuzz::fuzz!(
        variables_of_proxies,
        [
            "http://me:a%40b@proxy:3128/",
            "*.example:8080, 10.0.0.0/8,[::1]"
        ],
        crate::fuzz::of_text(read_variable)
    );
}
