//! A relay for REST that serves one request at a time, so that its record has the true order of reads and writes.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::thread::JoinHandle;

use serde_json::Value;
use uuid::Uuid;

use crate::model::Key;

pub struct Request {
    pub method: String,
    pub path: String,
    pub body: String,
}

/// Gets each request, and returns the whole reply; an empty one cuts the connection.
pub trait Serve: Send + 'static {
    fn serve(&mut self, request: &Request) -> String;
}

pub struct Relay {
    pub address: SocketAddr,
    is_closed: Arc<AtomicBool>,
    /// Each connection holds it for reading.
    busy: Arc<RwLock<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Relay {
    pub fn start(server: Arc<Mutex<impl Serve>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let is_closed = Arc::<AtomicBool>::default();
        let is_over = is_closed.clone();
        let busy = Arc::<RwLock<()>>::default();
        let shared = busy.clone();
        let accept = move || {
            std::thread::scope(|scope| {
                let clients = listener.incoming().flatten();
                for mut client in clients.take_while(|_| !is_over.load(Ordering::SeqCst)) {
                    let server = &server;
                    let shared = &shared;
                    scope.spawn(move || {
                        let _busy = shared.read().unwrap();
                        if let Some(request) = read(&client) {
                            let reply = server.lock().unwrap().serve(&request);
                            // The program may have been killed.
                            let _ = client.write_all(
                                reply
                                    .replacen("\r\n", "\r\nconnection: close\r\n", 1)
                                    .as_bytes(),
                            );
                        }
                    });
                }
            });
        };
        Relay {
            address,
            is_closed,
            busy,
            thread: Some(std::thread::spawn(accept)),
        }
    }

    /// Waits for the requests of a program that has ended.
    pub fn wait_until_idle(&self) {
        drop(self.busy.write().unwrap());
    }
}

impl Drop for Relay {
    /// Returns when every request is served.
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(self.address));
        self.thread.take().unwrap().join().unwrap();
    }
}

fn read(client: &TcpStream) -> Option<Request> {
    let mut reader = BufReader::new(client);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
    let length = head
        .iter()
        .find_map(|it| it.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
    reader.read_exact(&mut body).ok()?;
    let mut words = head.first()?.split(' ').map(str::to_owned);
    Some(Request {
        method: words.next()?,
        path: words.next()?,
        body: String::from_utf8(body).unwrap(),
    })
}

/// What a request of the program has done with one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Found,
    Missed,
    Wrote,
}

impl Request {
    fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self
            .path
            .split(['?', '&'])
            .filter_map(|it| it.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// The id in the path of a single object.
    fn id(&self) -> Option<Uuid> {
        self.path.split(['/', '?']).nth(4)?.parse().ok()
    }

    /// Where a listing begins. `None` for other requests, and for the samples that identify a collection or show the length
    /// of its vectors.
    pub fn listing_start(&self) -> Option<u128> {
        let after = self
            .parameter("after")
            .and_then(|it| Uuid::parse_str(it).ok());
        let limit: u32 = self.parameter("limit")?.parse().ok()?;
        (limit > 16 && limit != 50).then(|| after.unwrap_or_default().as_u128())
    }

    /// The objects that it writes or deletes.
    pub fn written(&self) -> BTreeSet<Uuid> {
        let is_write = !matches!(self.method.as_str(), "GET" | "HEAD");
        if self.path.starts_with("/v1/objects/") || !is_write || !self.path.starts_with("/v1/batch")
        {
            return match self.id() {
                Some(id) if is_write => BTreeSet::from([id]),
                _ => BTreeSet::new(),
            };
        }
        let body: Value = serde_json::from_str(&self.body).unwrap();
        if self.method == "DELETE" {
            return self.body.split('"').flat_map(str::parse).collect();
        }
        let sources = body.as_array().into_iter().flatten();
        let sources = sources.filter_map(|it| it["from"].as_str()?.split('/').nth(4)?.parse().ok());
        ids_in(&body).into_iter().chain(sources).collect()
    }

    /// What the request and its reply mean for those of these objects that they concern.
    pub fn accesses<'k>(
        &self,
        reply: &str,
        keys: impl Iterator<Item = &'k Key>,
    ) -> Vec<(Key, Access)> {
        let written = self.written();
        let status = &reply[9..12];
        let body = reply.split_once("\r\n\r\n").unwrap().1;
        let listed = ids_in(&serde_json::from_str(body).unwrap_or_default());
        let is_listing = self.path.starts_with("/v1/objects?") && status == "200";
        let is_full = listed.len() >= self.parameter("limit").map_or(1, |it| it.parse().unwrap());
        let after: Option<Uuid> = self.parameter("after").and_then(|it| it.parse().ok());
        let access = |(tenant, id): &Key| match status {
            _ if !written.is_empty() => written.contains(id).then_some(Access::Wrote),
            _ if tenant != self.parameter("tenant").unwrap_or_default() => None,
            "200" | "204" if self.id() == Some(*id) || listed.contains(id) => Some(Access::Found),
            "404" if self.id() == Some(*id) => Some(Access::Missed),
            _ => (is_listing && Some(*id) > after && (!is_full || Some(id) < listed.last()))
                .then_some(Access::Missed),
        };
        keys.filter_map(|key| Some((key.clone(), access(key)?)))
            .collect()
    }
}

fn ids_in(body: &Value) -> BTreeSet<Uuid> {
    let objects = body["objects"].as_array().into_iter().flatten();
    objects
        .filter_map(|it| it["id"].as_str()?.parse().ok())
        .collect()
}
