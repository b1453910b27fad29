//! A link with limits, between the program and a server.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

pub struct Relay {
    pub url: String,
    connections: Arc<AtomicUsize>,
}

impl Relay {
    /// Cuts each connection once it has carried `most` bytes in one direction.
    pub fn to(url: &str, most: usize) -> Relay {
        Relay::start(url, most, Duration::ZERO)
    }

    /// Delays the bytes in each direction.
    pub fn far_from(url: &str, delay: Duration) -> Relay {
        Relay::start(url, usize::MAX, delay)
    }

    fn start(url: &str, most: usize, delay: Duration) -> Relay {
        let server = url.trim_start_matches("http://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let connections = Arc::<AtomicUsize>::default();
        let count = connections.clone();
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                count.fetch_add(1, Ordering::SeqCst);
                let far = TcpStream::connect(&server).unwrap();
                let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
                thread::spawn(move || carry(back.0, back.1, most, delay));
                thread::spawn(move || carry(near, far, most, delay));
            }
        });
        Relay { url, connections }
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

fn carry(from: TcpStream, mut to: TcpStream, most: usize, delay: Duration) {
    let _ = to.set_nodelay(true);
    let mut limited = (&from).take(most as u64);
    let mut bytes = [0; 16 << 10];
    while let Ok(count @ 1..) = limited.read(&mut bytes) {
        thread::sleep(delay);
        if to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
