//! The slow connection of the page on flaky networks.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// 2 Mbit/s.
const MICROSECONDS_PER_BYTE: u64 = 4;
/// The link breaks under this byte, which is past the probes at the start of a job.
const LOST_BYTE: u64 = 400_000;

/// Returns the address that leads to the server through the link.
pub fn slow_and_cut_once(server: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let carried = Arc::<AtomicU64>::default();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let far = TcpStream::connect(server).unwrap();
            let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
            for (from, to) in [(near, far), back] {
                let carried = carried.clone();
                thread::spawn(move || carry(from, to, &carried));
            }
        }
    });
    url
}

fn carry(mut from: TcpStream, mut to: TcpStream, carried: &AtomicU64) {
    let mut bytes = [0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        let length = count as u64;
        let first = carried.fetch_add(length, Ordering::SeqCst);
        thread::sleep(Duration::from_micros(length * MICROSECONDS_PER_BYTE));
        if (first..first + length).contains(&LOST_BYTE) || to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
