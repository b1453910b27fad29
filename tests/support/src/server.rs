//! Sandboxes with sample data, real servers, and plain HTTP requests to them.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use elysiactl::api::{Connection, Transport};
use elysiactl::sandbox::{Fault, Sandbox, Settings};

/// A sandbox with one collection of sample data.
pub async fn sandbox_with(collection: &str, objects: usize) -> Sandbox {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    sandbox.store().fill(collection, objects, 8, 1);
    sandbox
}

/// A connection to a sandbox over REST only.
pub fn rest(sandbox: &Sandbox) -> Connection {
    Connection {
        transport: Transport::Rest,
        ..sandbox.connection()
    }
}

/// A connection to a real server. `url` and `grpc` name the environment variables with its addresses; without the
/// second one, gRPC uses port 50051 of the same host.
pub fn real_server(url: &str, grpc: &str) -> Connection {
    let url = std::env::var(url).unwrap_or_else(|_| panic!("{url} names the server"));
    let authority = url.trim_start_matches("http://");
    let host = authority.split([':', '/']).next().unwrap_or(authority);
    let grpc = std::env::var(grpc);
    Connection {
        grpc_url: Some(grpc.unwrap_or_else(|_| format!("http://{host}:50051"))),
        ..Connection::to(&url)
    }
}

/// Posts JSON as another application would; returns the whole reply.
pub fn post(address: SocketAddr, path: &str, body: &str) -> String {
    send(address, "POST", path, body)
}

/// Like `post`, with any method.
pub fn send(address: SocketAddr, method: &str, path: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).unwrap();
    stream.write_all(body.as_bytes()).unwrap();
    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).unwrap();
    String::from_utf8_lossy(&reply).into_owned()
}

/// A fault that rejects the request with this status.
pub fn status(status: u16) -> Fault {
    Fault::Status {
        status,
        retry_after: None,
        body: r#"{"error":[{"message":"not now"}]}"#.to_owned(),
    }
}

/// A fault that answers with the status of an overloaded server.
pub fn unavailable() -> Fault {
    Fault::Status {
        status: 503,
        retry_after: None,
        body: String::new(),
    }
}
