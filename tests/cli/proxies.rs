//! Proxies from the environment and certificates of servers, with the real program.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use support::program::{Ended, Exit, World, start};

/// The name under which only [`Proxy`] reaches this machine.
pub const BEHIND_PROXY: &str = "behind-proxy.test";

/// An HTTP proxy that forwards requests, opens tunnels, and records the head of each request.
pub struct Proxy {
    pub address: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    /// Starts a proxy; it requires `credentials` (in Base64) if there are any.
    pub fn open(credentials: Option<&'static str>) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let heads: Arc<Mutex<Vec<String>>> = Arc::default();
        let seen = heads.clone();
        std::thread::spawn(move || {
            for near in listener.incoming() {
                let near = near.unwrap();
                let seen = seen.clone();
                std::thread::spawn(move || serve(near, credentials, &seen));
            }
        });
        Proxy { address, heads }
    }

    pub fn heads(&self) -> Vec<String> {
        self.heads.lock().unwrap().clone()
    }
}

/// Returns `None` if the client closed the connection.
fn serve(near: TcpStream, credentials: Option<&str>, seen: &Mutex<Vec<String>>) -> Option<()> {
    let mut reader = BufReader::new(near.try_clone().ok()?);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head).ok()? == 0 {
            return None;
        }
    }
    seen.lock().unwrap().push(head.clone());
    let mut answer = near.try_clone().ok()?;
    let lower = head.to_ascii_lowercase();
    let wanted = credentials.map(|code| format!("proxy-authorization: basic {code}\r\n"));
    if wanted.is_some_and(|wanted| !lower.contains(&wanted.to_ascii_lowercase())) {
        let refusal = "HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        answer.write_all(refusal.as_bytes()).ok()?;
        return None;
    }
    let mut words = head.split(' ');
    let method = words.next()?;
    let target = words.next()?;
    let host = target.trim_start_matches("http://").split('/').next()?;
    let mut far = TcpStream::connect(host.replace(BEHIND_PROXY, "127.0.0.1")).ok()?;
    if method == "CONNECT" {
        answer.write_all(b"HTTP/1.1 200 OK\r\n\r\n").ok()?;
    } else {
        let path = target
            .trim_start_matches("http://")
            .trim_start_matches(host);
        let head = head.replacen(target, path, 1);
        let head = head.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        far.write_all(head.as_bytes()).ok()?;
    }
    let mut back = far.try_clone().ok()?;
    let returning = std::thread::spawn(move || {
        let _ = std::io::copy(&mut back, &mut answer);
        let _ = answer.shutdown(Shutdown::Both);
    });
    let _ = std::io::copy(&mut reader, &mut far);
    let _ = far.shutdown(Shutdown::Write);
    returning.join().ok()
}

#[track_caller]
pub fn run_with(world: &World, words: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = world.command(words);
    command.envs(variables.iter().copied());
    start(command).wait()
}

/// Like [`run_with`], with addresses of the server that need the proxy.
#[track_caller]
fn run_behind_proxy(world: &World, words: &str, variables: &[(&str, &str)]) -> Ended {
    let url = world.sandbox.url().replace("127.0.0.1", BEHIND_PROXY);
    let grpc_url = world.sandbox.grpc_url().replace("127.0.0.1", BEHIND_PROXY);
    let server = [
        ("WEAVIATE_URL", url.as_str()),
        ("WEAVIATE_GRPC_URL", grpc_url.as_str()),
    ];
    run_with(world, words, &[&server, variables].concat())
}

pub fn dead() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().to_string()
}

#[test]
fn rest_uses_a_proxy_with_credentials_and_needs_no_system_certificates() {
    let world = World::with_objects(40);
    let proxy = Proxy::open(Some("bWU6czNAY3JldA=="));
    let url = format!("http://me:s3%40cret@{}", proxy.address);
    let ended = run_behind_proxy(
        &world,
        "col backup Article -o out",
        &[
            ("http_proxy", &url),
            // There are no certificates, and plain HTTP needs none.
            ("SSL_CERT_FILE", "/nonexistent"),
            ("SSL_CERT_DIR", "/nonexistent"),
        ],
    )
    .succeeds();
    assert!(!format!("{ended:?}").contains("cret"), "{ended:#?}");
    let heads = proxy.heads();
    assert!(
        heads.iter().any(|head| head.starts_with("GET http://")),
        "{heads:?}"
    );
}

#[test]
fn a_proxy_that_rejects_the_credentials_is_reported_without_a_retry() {
    let world = World::with_objects(1);
    let proxy = Proxy::open(Some("bWU6czNAY3JldA=="));
    for credentials in ["", "me:wrongs3cret@"] {
        let url = format!("http://{credentials}{}", proxy.address);
        let ended =
            run_behind_proxy(&world, "col ls", &[("HTTP_PROXY", &url)]).exits(Exit::Unauthorised);
        let said = format!(
            "the proxy http://{} (HTTP_PROXY) does not accept its credentials",
            proxy.address
        );
        assert!(ended.stderr.contains(&said), "{ended:#?}");
        assert!(!ended.stderr.contains("s3cret"), "{ended:#?}");
    }
}

#[test]
fn a_server_on_this_machine_is_reached_without_the_proxy() {
    let world = World::with_objects(3);
    let proxy = Proxy::open(None);
    let url = format!("http://{}", proxy.address);
    for host in ["127.0.0.1", "localhost"] {
        let server = world.sandbox.url().replace("127.0.0.1", host);
        let grpc = world.sandbox.grpc_url().replace("127.0.0.1", host);
        let words = format!(
            "col backup Article --transport grpc --url {server} --grpc-url {grpc} \
             --ping-url {server}/v1/meta"
        );
        run_with(&world, &words, &[("HTTP_PROXY", &url)]).succeeds();
    }
    assert_eq!(proxy.heads(), [""; 0]);
}

#[test]
fn an_unreachable_proxy_is_reported_as_the_proxy() {
    let world = World::with_objects(1);
    let address = dead();
    let proxy = format!("http://me:s3cret@{address}");
    let words = "col diff Article Article --retry-for 1ms";
    let ended = run_behind_proxy(&world, words, &[("ALL_PROXY", &proxy)]).exits(Exit::Exhausted);
    let said = format!("through the proxy http://{address}");
    assert!(
        ended.stderr.contains(&said) && !ended.stderr.contains("s3cret"),
        "{ended:#?}"
    );
}

#[test]
fn a_socks_proxy_is_refused_before_any_request() {
    let world = World::with_objects(1);
    for scheme in ["socks5h", "socks5", "socks4"] {
        let proxy = format!("{scheme}://me:s3cret@127.0.0.1:1");
        let ended = run_behind_proxy(&world, "col ls", &[("ALL_PROXY", &proxy)]).exits(Exit::Usage);
        let said = format!("`ALL_PROXY` in the environment names a proxy of type `{scheme}`");
        assert!(ended.stderr.contains(&said), "{ended:#?}");
        assert!(
            !ended.stderr.contains("retry") && !ended.stderr.contains("s3cret"),
            "{ended:#?}"
        );
    }
}

/// Starts a TLS server with this certificate that accepts no key: a client that gets this reply has trusted the
/// certificate.
pub fn serve_tls(name: &str) -> u16 {
    let folder = format!("{}/tests/cli/certificates", env!("CARGO_MANIFEST_DIR"));
    let cert = format!("{folder}/{name}.pem");
    let key = format!("{folder}/{name}.key");
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_file(cert).unwrap()],
            PrivateKeyDer::from_pem_file(key).unwrap(),
        )
        .unwrap();
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let session = rustls::ServerConnection::new(config.clone()).unwrap();
            let mut stream = rustls::StreamOwned::new(session, stream.unwrap());
            let mut bytes = [0; 4096];
            if stream.read(&mut bytes).unwrap_or(0) > 0 {
                let reply =
                    "HTTP/1.1 401 Unauthorized\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}";
                let _ = stream.write_all(reply.as_bytes());
                stream.conn.send_close_notify();
                let _ = stream.flush();
            }
        }
    });
    port
}

#[test]
fn a_self_signed_certificate_is_trusted_with_ca_cert_as_openssl_makes_it() {
    let world = World::with_objects(1);
    let ask = |host: &str, served: &str, trusted: &str| {
        let url = format!("https://{host}:{}", serve_tls(served));
        let file = format!(
            "{}/tests/cli/certificates/{trusted}.pem",
            env!("CARGO_MANIFEST_DIR")
        );
        world.run(&format!("col ls --url {url} --ca-cert {file}"))
    };
    for (host, name) in [
        ("localhost", "names"),
        ("127.0.0.1", "names"),
        ("localhost", "common"),
    ] {
        ask(host, name, name).exits(Exit::Unauthorised);
    }
    for (host, served, trusted, why) in [
        ("localhost", "expired", "expired", "has expired"),
        (
            "localhost",
            "elsewhere",
            "elsewhere",
            "is for another host name",
        ),
        ("127.0.0.1", "common", "common", "is for another host name"),
        ("localhost", "names", "common", "its certificate is"),
    ] {
        let ended = ask(host, served, trusted).exits(Exit::SourceRefused);
        assert!(ended.stderr.contains(why), "{ended:#?}");
    }
}

#[cfg(target_os = "linux")] // The tunnel needs an abstract socket.
#[test]
fn grpc_uses_a_tunnel_through_the_proxy_with_credentials() {
    let world = World::with_objects(40);
    let proxy = Proxy::open(Some("bWU6czNAY3JldA=="));
    let url = format!("http://me:s3%40cret@{}", proxy.address);
    let words = "col backup Article -o out --transport grpc";
    let ended = run_behind_proxy(&world, words, &[("http_proxy", &url)]).succeeds();
    assert!(!format!("{ended:?}").contains("cret"), "{ended:#?}");
    let grpc = world.sandbox.grpc_url().replace("127.0.0.1", BEHIND_PROXY);
    let tunnel = format!("CONNECT {} ", grpc.trim_start_matches("http://"));
    let heads = proxy.heads();
    assert!(
        heads.iter().any(|head| head.starts_with(&tunnel)),
        "{heads:?}"
    );
}
