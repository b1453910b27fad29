//! The slow connection of the section on flaky networks, which has one outage.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

/// 2 Mbit/s.
const MICROSECONDS_PER_BYTE: u64 = 4;
/// The link breaks under this byte, which is past the probes at the start of a job.
const LOST_BYTE: u64 = 400_000;
/// Long enough for a retry to fail too, because a job does not announce a single lost connection.
const OUTAGE: Duration = Duration::from_secs(4);

/// A network between the program and the ports of its server.
#[derive(Clone, Default)]
pub struct Link {
    carried: Arc<AtomicU64>,
    broken_at: Arc<OnceLock<Instant>>,
}

impl Link {
    /// Returns the address that leads to the server through the link.
    pub fn url_of(&self, server: SocketAddr) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let link = self.clone();
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let far = TcpStream::connect(server).unwrap();
                let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
                for (from, to) in [(near, far), back] {
                    let link = link.clone();
                    thread::spawn(move || link.carry(from, to));
                }
            }
        });
        url
    }

    fn carry(&self, mut from: TcpStream, mut to: TcpStream) {
        let mut bytes = [0; 16 << 10];
        while let Ok(count @ 1..) = from.read(&mut bytes) {
            let length = count as u64;
            let carried = self.carried.fetch_add(length, Ordering::SeqCst) + length;
            thread::sleep(Duration::from_micros(length * MICROSECONDS_PER_BYTE));
            let is_down =
                carried > LOST_BYTE && self.broken_at.get_or_init(Instant::now).elapsed() < OUTAGE;
            if is_down || to.write_all(&bytes[..count]).is_err() {
                break;
            }
        }
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    }
}
