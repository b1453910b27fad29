//! What the stories of the manual find beside the main server: two empty servers with roles, and a monitor.
//!
//! A sandbox enforces no role, so `tests/scripts/stories.py` runs the same commands on real servers.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::thread;

use elysiactl::sandbox::Settings;
use serde_json::Value;
use support::object_store::ObjectStore;
use support::program::World;

use crate::docs::recipes::read;

/// The only API key that the servers accept.
pub const API_KEY: &str = "token";

pub struct Production {
    /// The server that replaces the main one.
    new: World,
    drill: World,
    monitor_url: String,
}

impl Production {
    pub fn start() -> Production {
        Production {
            new: empty_server_with_roles(),
            drill: empty_server_with_roles(),
            monitor_url: start_monitor(),
        }
    }

    /// Each address as the stories write it, and as it is here.
    pub fn addresses(&self, main: &World, bucket: &ObjectStore) -> Vec<(&'static str, String)> {
        let mut variables = bucket.environment().into_iter();
        let endpoint = variables.find(|(name, _)| *name == "AWS_ENDPOINT_URL");
        let (_, bucket_url) = endpoint.unwrap();
        vec![
            ("http://prod:8080", main.sandbox.url()),
            ("http://prod:50051", main.sandbox.grpc_url()),
            ("http://new:8080", self.new.sandbox.url()),
            ("http://new:50051", self.new.sandbox.grpc_url()),
            ("http://drill:8080", self.drill.sandbox.url()),
            ("http://drill:50051", self.drill.sandbox.grpc_url()),
            ("https://s3.example.com", bucket_url),
            ("https://monitor.example.com", self.monitor_url.clone()),
        ]
    }
}

fn empty_server_with_roles() -> World {
    let world = World::new(Settings {
        api_key: Some(API_KEY.to_owned()),
        ..Settings::default()
    });
    world.store().enable_roles();
    world
}

/// Starts a server that accepts every ping, and returns its address.
fn start_monitor() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = BufReader::new(stream.try_clone().unwrap());
            let mut head = (&mut request).lines().map_while(Result::ok);
            head.find(String::is_empty);
            let reply = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            let _ = stream.write_all(reply.as_bytes());
            // A socket that is closed with an unread body resets the connection.
            let _ = std::io::copy(&mut request, &mut std::io::sink());
        }
    });
    url
}

/// The role for the nightly backup, as a page prints it.
fn backup_role(page: &str) -> Value {
    let text = read(page);
    let start = text.find(r#"{"name": "elysiactl-backup""#).unwrap();
    let mut values = serde_json::Deserializer::from_str(&text[start..]).into_iter::<Value>();
    values.next().unwrap().unwrap()
}

#[test]
fn the_setup_creates_the_ready_role() {
    assert_eq!(
        backup_role("docs/backup.md"),
        backup_role("docs/permissions.md")
    );
}
