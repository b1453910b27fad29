//! A gateway that ends TLS in front of plain servers. A test can make it show an expired certificate, or refuse the
//! certificate of a client as nginx does.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    DigitallySignedStruct, DistinguishedName, ServerConfig, ServerConnection, SignatureScheme,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

const REFUSAL: &str = "<html><head><title>400 The SSL certificate error</title></head></html>";

/// The path of a certificate or a key of the tests.
pub fn file(name: &str) -> String {
    format!(
        "{}/tests/cli/certificates/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

fn certificate(name: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(file(&format!("{name}.pem"))).unwrap()
}

/// Its usual certificate is signed by `authority.pem`. It ends when it is dropped.
pub struct Gateway {
    runtime: Runtime,
    pub control: Control,
}

/// Each change closes all connections, as a restart would.
#[derive(Clone, Default)]
pub struct Control(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    expired_handshakes: usize,
    refused_client: Option<CertificateDer<'static>>,
    connections: JoinSet<Option<()>>,
}

impl Control {
    /// Shows an expired certificate to this many further connections.
    pub fn expire_for(&self, handshakes: usize) {
        let mut state = self.0.lock().unwrap();
        state.expired_handshakes = handshakes;
        state.connections.abort_all();
    }

    /// Answers clients that have this certificate with status 400 and a web page.
    pub fn refuse_client(&self, name: &str) {
        let mut state = self.0.lock().unwrap();
        state.refused_client = Some(certificate(name));
        state.connections.abort_all();
    }
}

impl Gateway {
    pub fn start() -> Gateway {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        Gateway {
            runtime: runtime.worker_threads(1).enable_all().build().unwrap(),
            control: Control::default(),
        }
    }

    /// Opens a port that leads to the server at `url`, and returns the URL of that port.
    pub fn route(&self, url: &str) -> String {
        let server: SocketAddr = url.trim_start_matches("http://").parse().unwrap();
        let bind = || {
            self.runtime
                .block_on(TcpListener::bind("127.0.0.1:0"))
                .unwrap()
        };
        let listener = bind();
        let refusing = bind();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let refuser = refusing.local_addr().unwrap();
        let page = axum::Router::new()
            .fallback(async |_: axum::body::Bytes| (StatusCode::BAD_REQUEST, REFUSAL));
        self.runtime
            .spawn(async move { axum::serve(refusing, page).await });
        let control = self.control.clone();
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut state = control.0.lock().unwrap();
                let tls = session(if state.expired_handshakes > 0 {
                    "expired"
                } else {
                    "signed"
                });
                state.expired_handshakes = state.expired_handshakes.saturating_sub(1);
                let refused = state.refused_client.clone();
                state.connections.spawn(relay(client, tls, move |tls| {
                    let shown = tls.peer_certificates().and_then(|it| it.first());
                    if shown.is_some() && shown == refused.as_ref() {
                        refuser
                    } else {
                        server
                    }
                }));
            }
        });
        url
    }
}

fn session(name: &str) -> ServerConnection {
    let key = PrivateKeyDer::from_pem_file(file(&format!("{name}.key"))).unwrap();
    let mut config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(Arc::new(AnyClient))
            .with_single_cert(vec![certificate(name)], key)
            .unwrap();
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"h2".to_vec()];
    ServerConnection::new(Arc::new(config)).unwrap()
}

/// Passes the bytes of one connection to the server that `choose` names after the handshake, until either end closes.
async fn relay(
    mut client: TcpStream,
    mut tls: ServerConnection,
    choose: impl Fn(&ServerConnection) -> SocketAddr,
) -> Option<()> {
    client.set_nodelay(true).ok()?;
    let mut server: Option<TcpStream> = None;
    let mut up = [0; 4096];
    let mut down = [0; 4096];
    loop {
        let mut plain = Vec::new();
        let is_connected = server.is_some();
        tokio::select! {
            count = client.read(&mut up) => {
                let mut bytes = &up[..count.ok().filter(|it| *it > 0)?];
                while !bytes.is_empty() {
                    tls.read_tls(&mut bytes).ok().filter(|it| *it > 0)?;
                    tls.process_new_packets().ok()?;
                    // It fails once it has given all that has arrived.
                    let _ = tls.reader().read_to_end(&mut plain);
                }
            }
            count = async { server.as_mut().unwrap().read(&mut down).await }, if is_connected => {
                tls.writer().write_all(&down[..count.ok().filter(|it| *it > 0)?]).ok()?;
            }
        }
        if !is_connected && !tls.is_handshaking() {
            let address = choose(&tls);
            server
                .insert(TcpStream::connect(address).await.ok()?)
                .set_nodelay(true)
                .ok()?;
        }
        if let Some(server) = &mut server {
            server.write_all(&plain).await.ok()?;
        }
        let mut sealed = Vec::new();
        while tls.wants_write() {
            tls.write_tls(&mut sealed).ok()?;
        }
        client.write_all(&sealed).await.ok()?;
    }
}

/// Asks for a client certificate, and completes the handshake with any or none.
#[derive(Debug)]
struct AnyClient;

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }
}
