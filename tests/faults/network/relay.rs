//! A link with limits, between the program and a server.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

pub struct Relay {
    pub url: String,
    connections: Arc<AtomicUsize>,
}

/// What happens to a connection beyond a limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Surplus {
    /// It gets no answer until another one is closed.
    Waits,
    IsClosed,
}

/// The limits of a relay's connections.
#[derive(Clone, Copy)]
struct Limits {
    /// The bytes that one connection carries in one direction.
    bytes_of_each: usize,
    /// All connections are cut whenever they have together carried this many more bytes.
    bytes_between_breaks: usize,
    piece_bytes: usize,
    open_connections: usize,
    surplus: Surplus,
}

const NO_LIMITS: Limits = Limits {
    bytes_of_each: usize::MAX,
    bytes_between_breaks: usize::MAX,
    piece_bytes: 16 << 10,
    open_connections: usize::MAX,
    surplus: Surplus::Waits,
};

/// The connections that a relay carries now, by their numbers, and their bytes since the last break.
#[derive(Default)]
struct Traffic {
    open: BTreeMap<usize, TcpStream>,
    bytes: usize,
}

impl Traffic {
    fn add_bytes(&mut self, count: usize, limits: Limits) {
        self.bytes += count;
        if self.bytes >= limits.bytes_between_breaks {
            self.bytes = 0;
            for near in self.open.values() {
                let _ = near.shutdown(Shutdown::Both);
            }
        }
    }
}

impl Relay {
    /// Cuts each connection once it has carried `most` bytes in one direction.
    pub fn to(url: &str, most: usize) -> Relay {
        let limits = Limits {
            bytes_of_each: most,
            ..NO_LIMITS
        };
        Relay::start(url, limits, |_| {})
    }

    /// Delays the bytes in each direction.
    pub fn far_from(url: &str, delay: Duration) -> Relay {
        Relay::start(url, NO_LIMITS, move |_| thread::sleep(delay))
    }

    /// Lets all connections share this speed, one piece after the other.
    pub fn narrow(url: &str, bytes_per_second: u32) -> Relay {
        Relay::start(url, NO_LIMITS, shared_wire(bytes_per_second))
    }

    /// Lets all connections share this speed evenly, and cuts them all at regular distances.
    pub fn breaking(url: &str, bytes_per_second: u32, bytes_between_breaks: usize) -> Relay {
        let limits = Limits {
            bytes_between_breaks,
            piece_bytes: 1 << 10,
            ..NO_LIMITS
        };
        Relay::start(url, limits, shared_wire(bytes_per_second))
    }

    /// Carries only this many connections at a time.
    pub fn limited(url: &str, open_connections: usize, surplus: Surplus) -> Relay {
        let limits = Limits {
            open_connections,
            surplus,
            ..NO_LIMITS
        };
        Relay::start(url, limits, |_| {})
    }

    /// `wait` holds back a piece of that many bytes.
    fn start(url: &str, limits: Limits, wait: impl Fn(usize) + Clone + Send + 'static) -> Relay {
        let server = url.trim_start_matches("http://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let connections = Arc::<AtomicUsize>::default();
        let count = connections.clone();
        let traffic = Arc::<Mutex<Traffic>>::default();
        thread::spawn(move || {
            let is_full = || traffic.lock().unwrap().open.len() >= limits.open_connections;
            for near in listener.incoming().flatten() {
                let number = count.fetch_add(1, Ordering::SeqCst);
                if limits.surplus == Surplus::IsClosed && is_full() {
                    continue;
                }
                while is_full() {
                    thread::sleep(Duration::from_millis(1));
                }

                let far = TcpStream::connect(&server).unwrap();
                let kept = near.try_clone().unwrap();
                traffic.lock().unwrap().open.insert(number, kept);
                let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
                for (from, to) in [back, (near, far)] {
                    let wait = wait.clone();
                    let traffic = traffic.clone();
                    thread::spawn(move || {
                        carry(from, to, limits, |bytes| {
                            wait(bytes);
                            traffic.lock().unwrap().add_bytes(bytes, limits);
                        });
                        traffic.lock().unwrap().open.remove(&number);
                    });
                }
            }
        });
        Relay { url, connections }
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

/// A wait that lets the pieces of all its clones pass one after the other, at this speed.
fn shared_wire(bytes_per_second: u32) -> impl Fn(usize) + Clone + Send + 'static {
    let free_at = Arc::new(Mutex::new(Instant::now()));
    move |bytes: usize| {
        let passed = {
            let mut free_at = free_at.lock().unwrap();
            *free_at =
                Instant::now().max(*free_at) + Duration::from_secs(bytes as u64) / bytes_per_second;
            *free_at
        };
        thread::sleep(passed.saturating_duration_since(Instant::now()));
    }
}

fn carry(from: TcpStream, mut to: TcpStream, limits: Limits, wait: impl Fn(usize)) {
    let _ = to.set_nodelay(true);
    let mut limited = (&from).take(limits.bytes_of_each as u64);
    let mut bytes = vec![0; limits.piece_bytes];
    while let Ok(count @ 1..) = limited.read(&mut bytes) {
        wait(count);
        if to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
