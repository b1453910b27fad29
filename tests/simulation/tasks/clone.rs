//! A slightly different clone of the server, whose gRPC listens on the usual port of the server's host.
//!
//! A program that guesses the address of gRPC reaches the clone. That port cannot be 0, so each clone has a loopback
//! address of its own. Each tenant of the clone has one further object, which no model of the server has. So the usual
//! comparisons notice if that object reaches an archive or a target.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use elysiactl::sandbox::{Settings, Store};
use support::program::World;

use super::draw::Draw;
use super::model::Model;
use super::relay::{Gate, Relay};
use super::scene;
use super::server::Server;

const USUAL_GRPC_PORT: u16 = 50051;
/// The rank of the further object. It has the last id, so a sample of the first objects does not show it.
const STRANGER: u64 = 595;

pub struct ServerClone<'a> {
    host: Ipv4Addr,
    server: Server<'a>,
    /// What the clone must hold.
    model: Model,
    _relay: Relay,
    world: World,
}

impl<'a> ServerClone<'a> {
    /// `None` if the port is taken, as it is beside a real server that listens on all addresses.
    pub fn start(original: &Server<'a>, gate: &Arc<impl Gate>) -> Option<Self> {
        static CLONES: AtomicU16 = AtomicU16::new(1);
        let [high, low] = CLONES.fetch_add(1, Ordering::Relaxed).to_be_bytes();
        let host = Ipv4Addr::new(127, (1 + std::process::id() % 250) as u8, high, low);
        let listener = TcpListener::bind((host, USUAL_GRPC_PORT)).ok()?;
        let world = World::new(Settings::default());
        Some(ServerClone {
            host,
            server: original.for_application_at(&world.sandbox.url()),
            model: Model::default(),
            _relay: Relay::from_listener(listener, &world.sandbox.grpc_url(), gate),
            world,
        })
    }

    /// A free port for the REST of the original.
    pub fn listener_on_same_host(&self) -> TcpListener {
        TcpListener::bind((self.host, 0)).unwrap()
    }

    /// Becomes like the original, which holds `model`. The clone of a sandbox also gets the same times and shard names.
    pub fn imitate(&mut self, draw: &Draw, model: &Model, original: Option<&Store>) {
        let snapshot = original.map_or_else(|| Store::new().snapshot(), Store::snapshot);
        self.world.store().restore(&snapshot);
        if original.is_none() {
            self.server.change(&Model::default(), model);
        }
        let mut different = model.clone();
        for tenant in different
            .collections
            .values_mut()
            .flat_map(|it| it.tenants.values_mut())
        {
            tenant
                .objects
                .insert(STRANGER, scene::object(draw, "clone", STRANGER));
        }
        self.server.change(model, &different);
        self.model = self.server.read();
    }

    /// One line for each place that has changed since `imitate`.
    pub fn changes(&self) -> Vec<String> {
        self.server.read().differences(&[&self.model])
    }
}
