//! A tunnel through an HTTP proxy for gRPC without TLS. reqwest opens tunnels (CONNECT) only for TLS.
//!
//! reqwest connects to a socket of this process, and each connection is forwarded through its own tunnel. The name of
//! the socket is not in the file system, and only processes of the same user are accepted.

use std::hash::{BuildHasher, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio_util::task::AbortOnDropHandle;

use super::network::NetworkThreadHandle;
use crate::error::{IoContext, Result};
use crate::proxy::Proxy;
use crate::sync::Mutex;

/// The maximum size of the header of the proxy's reply.
const MAX_REPLY_HEADER_BYTES: usize = 16 << 10;

/// A local socket whose connections are forwarded through an HTTP proxy. Dropping it closes the socket.
pub(super) struct Tunnel {
    socket: PathBuf,
    trouble: Arc<Mutex<Option<String>>>,
    _task: AbortOnDropHandle<()>,
}

impl Tunnel {
    /// Creates a tunnel to `authority` (host and port) without sending anything.
    pub fn open(thread: &NetworkThreadHandle, proxy: &Proxy, authority: &str) -> Result<Self> {
        let socket = PathBuf::from(format!(
            "\0elysiactl-{}-{:016x}",
            std::process::id(),
            random()
        ));
        let trouble: Arc<Mutex<Option<String>>> = Arc::default();
        let listener = thread
            .enter(|| UnixListener::bind(&socket))
            .doing(|| "cannot open a socket for the connection through the proxy".to_owned())?;
        let route = Arc::new(ProxyRoute {
            proxy: proxy.authority(),
            request: proxy.connect_request(authority),
        });
        let told = trouble.clone();
        let task = thread.run(async move {
            let me = rustix::process::geteuid().as_raw();
            while let Ok((near, _)) = listener.accept().await {
                if near.peer_cred().is_ok_and(|peer| peer.uid() == me) {
                    let route = route.clone();
                    let told = told.clone();
                    tokio::spawn(async move {
                        let failed = route
                            .forward(near)
                            .await
                            .err()
                            .map(|error| error.to_string());
                        *told.lock() = failed;
                    });
                }
            }
        });
        Ok(Tunnel {
            socket,
            trouble,
            _task: task,
        })
    }

    /// The path of the socket to connect to.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Why the last tunnel could not be opened.
    pub fn last_connect_error(&self) -> Option<String> {
        let trouble = self.trouble.lock();
        trouble.clone()
    }
}

/// A random number for the name of the socket.
fn random() -> u64 {
    std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish()
}

struct ProxyRoute {
    proxy: String,
    request: String,
}

impl ProxyRoute {
    /// Opens the tunnel and forwards the data. An error tells why the tunnel was not opened; how it ends later is
    /// visible to both sides.
    async fn forward(&self, mut near: UnixStream) -> std::io::Result<()> {
        let mut far = TcpStream::connect(&self.proxy).await?;
        far.set_nodelay(true)?;
        far.write_all(self.request.as_bytes()).await?;
        let mut head = Vec::new();
        // Read byte by byte, because the bytes after the header belong to the server.
        while !head.ends_with(b"\r\n\r\n") && head.len() < MAX_REPLY_HEADER_BYTES {
            head.push(far.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        let status = head.split(' ').nth(1).unwrap_or_default();
        if !status.starts_with('2') {
            let answered = format!("it answers {status} to CONNECT");
            return Err(std::io::Error::other(answered));
        }
        let _ = copy_bidirectional(&mut near, &mut far).await;
        Ok(())
    }
}
