//! Servers that send invalid replies. The result must be an error, never a panic or an archive that looks complete,
//! and memory must stay limited.

mod limits;
mod pages;
mod replies;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use serde_json::json;

type Answer = dyn Fn(&str, &mut TcpStream) -> std::io::Result<()> + Send + Sync;

/// A server that answers each request as the test defines, with one request per connection.
struct Liar {
    url: String,
    heads: Arc<Mutex<Vec<String>>>,
    thread: Option<JoinHandle<()>>,
}

impl Liar {
    fn start(answer: Box<Answer>) -> Liar {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let heads: Arc<Mutex<Vec<String>>> = Arc::default();
        let log = heads.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let head = read_request(&mut stream);
                if head.starts_with("QUIT") {
                    return;
                }
                log.lock().unwrap().push(head.clone());
                // A client that disconnects early is the expected behaviour.
                let _ = answer(head.lines().next().unwrap_or_default(), &mut stream);
            }
        });
        Liar {
            url,
            heads,
            thread: Some(thread),
        }
    }

    fn heads(&self) -> Vec<String> {
        self.heads.lock().unwrap().clone()
    }
}

impl Drop for Liar {
    fn drop(&mut self) {
        let address = self.url.trim_start_matches("http://");
        if let Ok(mut stream) = TcpStream::connect(address) {
            let _ = stream.write_all(b"QUIT\r\n\r\n");
        }
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Reads a request, discards its body and returns its header.
fn read_request(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") && matches!(stream.read(&mut byte), Ok(1)) {
        head.push(byte[0]);
    }
    let head = String::from_utf8_lossy(&head)
        .to_ascii_lowercase()
        .replacen("quit", "QUIT", 1);
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    let _ = stream.read_exact(&mut body);
    head
}

fn reply(stream: &mut TcpStream, body: &[u8]) -> std::io::Result<()> {
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n"
    )?;
    stream.write_all(body)
}

/// Answers like a server with one collection of 100 objects, except for pages.
fn honest(line: &str, definition: &str) -> Option<Vec<u8>> {
    let body = if line.starts_with("get /v1/meta") {
        json!({"version": "1.40.0"}).to_string()
    } else if line.starts_with("get /v1/schema/article/shards") {
        json!([{"name": "s", "status": "READY"}]).to_string()
    } else if line.starts_with("get /v1/schema/article") {
        definition.to_owned()
    } else if line.starts_with("post /v1/graphql") {
        json!({"data": {"Aggregate": {"t0": [{"meta": {"count": 100}}]}}}).to_string()
    } else {
        return None;
    };
    Some(body.into_bytes())
}

fn endless(stream: &mut TcpStream, head: &str) -> std::io::Result<()> {
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nconnection: close\r\n{head}\r\n{{\"objects\":["
    )?;
    let block = vec![b' '; 1 << 20];
    loop {
        stream.write_all(&block)?;
    }
}

/// Like [`honest`], for a collection that is empty now and may have tenants and aliases.
fn honest_to_the_end(line: &str, definition: &str) -> Option<Vec<u8>> {
    if line.starts_with("get /v1/objects") {
        return Some(b"{\"objects\":[]}".to_vec());
    }
    if line.starts_with("get /v1/schema/article/tenants") {
        return Some(br#"[{"name":"amber","activityStatus":"HOT"}]"#.to_vec());
    }
    if line.starts_with("get /v1/aliases") {
        return Some(b"{\"aliases\":[]}".to_vec());
    }
    honest(line, definition)
}
