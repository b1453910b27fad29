//! A proxy whose connections break without a signal: no more data arrives, and neither side is informed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A tunnel to a server. Connections stop transferring data after `alive` bytes. Those with a number of `first_sound`
/// or more, counted from 0, keep working.
pub struct Tunnel {
    pub address: SocketAddr,
    silenced: Arc<AtomicUsize>,
}

impl Tunnel {
    pub async fn to(server: SocketAddr, alive: usize, first_sound: usize) -> Tunnel {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let silenced = Arc::<AtomicUsize>::default();
        let count = silenced.clone();
        tokio::spawn(async move {
            for number in 0.. {
                let (near, _) = listener.accept().await.unwrap();
                let left = if number < first_sound {
                    alive
                } else {
                    usize::MAX
                };
                tokio::spawn(carry(near, server, left, count.clone()));
            }
        });
        Tunnel { address, silenced }
    }

    /// The number of connections that stopped working.
    pub fn silenced(&self) -> usize {
        self.silenced.load(Ordering::Relaxed)
    }
}

/// Ends when either side closes the connection. A silent connection stays open forever.
async fn carry(mut near: TcpStream, server: SocketAddr, mut left: usize, count: Arc<AtomicUsize>) {
    let mut far = TcpStream::connect(server).await.unwrap();
    let mut up = vec![0; 4096];
    let mut down = vec![0; 4096];
    while left > 0 {
        let (length, is_done) = tokio::select! {
            read = near.read(&mut up) => {
                let length = read.unwrap_or(0);
                (length, far.write_all(&up[..length]).await.is_err())
            }
            read = far.read(&mut down) => {
                let length = read.unwrap_or(0);
                (length, near.write_all(&down[..length]).await.is_err())
            }
        };
        if length == 0 || is_done {
            return;
        }
        left = left.saturating_sub(length);
    }
    count.fetch_add(1, Ordering::Relaxed);
    std::future::pending::<()>().await;
    drop((near, far));
}
