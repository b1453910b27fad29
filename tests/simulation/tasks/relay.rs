//! Passes the connections of the program on to a server, and sends the program a signal at a chosen message.
//!
//! A message is what one read returns, in either direction. So the relay works for REST and gRPC, and for any server.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::thread::JoinHandle;

use rustix::process::Signal;
use support::program::Running;

use super::draw::Interruption;

/// What the relays of one task share.
#[derive(Default)]
pub struct Trap {
    /// The running program, and what is left until its signal.
    armed: Mutex<Option<(Arc<Running>, Interruption)>>,
    /// Each connection holds it for reading.
    busy: RwLock<()>,
}

impl Trap {
    /// Returns when the program has ended and the server has closed its connections. True if it got the signal.
    pub fn run(
        &self,
        start: impl FnOnce() -> Running,
        interruption: Interruption,
    ) -> (Running, bool) {
        let mut armed = self.armed.lock().unwrap();
        let running = Arc::new(start());
        *armed = Some((running.clone(), interruption));
        drop(armed);
        running.wait_for_output();
        let has_struck = self.armed.lock().unwrap().take().is_none();
        drop(self.busy.write().unwrap());
        (Arc::into_inner(running).unwrap(), has_struck)
    }

    /// Counts a message. False if the program is killed before the message arrives.
    fn lets_pass(&self, message: &[u8]) -> bool {
        let mut armed = self.armed.lock().unwrap();
        let Some((program, left)) = &mut *armed else {
            return true;
        };
        let changes = [
            "PUT /",
            "DELETE /",
            "POST /v1/schema",
            "POST /v1/batch",
            "POST /v1/aliases",
        ];
        if left.changes > 0 {
            left.changes -= u32::from(changes.iter().any(|it| message.starts_with(it.as_bytes())));
        } else {
            left.messages = left.messages.saturating_sub(1);
        }
        if left.changes + left.messages > 0 {
            return true;
        }
        let kills = left.kills;
        program.signal(if kills { Signal::KILL } else { Signal::INT });
        *armed = None;
        !kills
    }

    /// Errors are ignored, because the program may have been killed.
    fn pass_on(&self, mut from: &TcpStream, mut to: &TcpStream) {
        let _ = to.set_nodelay(true);
        let mut buffer = [0; 16 << 10];
        let mut is_open = true;
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let message = &buffer[..length];
            is_open = is_open && self.lets_pass(message) && to.write_all(message).is_ok();
        }
        let _ = to.shutdown(Shutdown::Write);
    }
}

/// Decides what passes through a relay.
pub trait Gate: Send + Sync + 'static {
    /// Serves one connection until it is closed. `server` is a host with a port.
    fn serve(&self, client: &TcpStream, server: &str);
}

impl Gate for Trap {
    fn serve(&self, client: &TcpStream, server: &str) {
        let _busy = self.busy.read().unwrap();
        let server = TcpStream::connect(server).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| self.pass_on(client, &server));
            self.pass_on(&server, client);
        });
    }
}

pub struct Relay {
    address: SocketAddr,
    is_closed: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// The host and the port of a URL.
pub fn authority(url: &str) -> &str {
    url.trim_start_matches("http://").trim_end_matches('/')
}

impl Relay {
    pub fn to(url: &str, gate: &Arc<impl Gate>) -> Self {
        Relay::from_listener(TcpListener::bind("127.0.0.1:0").unwrap(), url, gate)
    }

    pub fn from_listener(listener: TcpListener, url: &str, gate: &Arc<impl Gate>) -> Self {
        let address = listener.local_addr().unwrap();
        let is_closed = Arc::<AtomicBool>::default();
        let server = authority(url).to_owned();
        let gate = gate.clone();
        let is_over = is_closed.clone();
        let accept = move || {
            let server = &server;
            let gate = &gate;
            std::thread::scope(|scope| {
                let clients = listener.incoming().flatten();
                for client in clients.take_while(|_| !is_over.load(Ordering::SeqCst)) {
                    scope.spawn(move || gate.serve(&client, server));
                }
            });
        };
        Relay {
            address,
            is_closed,
            thread: Some(std::thread::spawn(accept)),
        }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(self.address));
        drop(self.thread.take().unwrap().join());
    }
}
