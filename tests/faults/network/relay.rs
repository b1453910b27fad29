//! A link with limits, between the program and a server.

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

impl Relay {
    /// Cuts each connection once it has carried `most` bytes in one direction.
    pub fn to(url: &str, most: usize) -> Relay {
        Relay::start(url, most, |_| {})
    }

    /// Delays the bytes in each direction.
    pub fn far_from(url: &str, delay: Duration) -> Relay {
        Relay::start(url, usize::MAX, move |_| thread::sleep(delay))
    }

    /// Lets all connections share this speed, one piece after the other.
    pub fn narrow(url: &str, bytes_per_second: u32) -> Relay {
        let free_at = Arc::new(Mutex::new(Instant::now()));
        Relay::start(url, usize::MAX, move |bytes| {
            let passed = {
                let mut free_at = free_at.lock().unwrap();
                *free_at = Instant::now().max(*free_at)
                    + Duration::from_secs(bytes as u64) / bytes_per_second;
                *free_at
            };
            thread::sleep(passed.saturating_duration_since(Instant::now()));
        })
    }

    /// `wait` holds back a piece of that many bytes.
    fn start(url: &str, most: usize, wait: impl Fn(usize) + Clone + Send + 'static) -> Relay {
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
                for (from, to) in [back, (near, far)] {
                    let wait = wait.clone();
                    thread::spawn(move || carry(from, to, most, wait));
                }
            }
        });
        Relay { url, connections }
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

fn carry(from: TcpStream, mut to: TcpStream, most: usize, wait: impl Fn(usize)) {
    let _ = to.set_nodelay(true);
    let mut limited = (&from).take(most as u64);
    let mut bytes = [0; 16 << 10];
    while let Ok(count @ 1..) = limited.read(&mut bytes) {
        wait(count);
        if to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
