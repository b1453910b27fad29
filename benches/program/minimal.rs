//! The backup, the restore and the clear of the minimal client, which `benches/speed.py` runs beside the program's.
//!
//! The time of each job includes connecting. It knows the schema and the tenants, and checks nothing.

use std::iter::repeat_n;

use bytes::Bytes;
use elysiactl::model::CollectionName;
use elysiactl::testing::weaviate::{Client, GrpcMethod, Role};
use serde_json::{Value, json};

use crate::data::DataSet;
use crate::measure::report;
use crate::{Failure, Server, ceiling, set, wire};

const DIMENSIONS: usize = 384;
const BATCH_SIZE: usize = 1_000;
const REQUESTS_AT_ONCE: usize = 4;
const TENANTS_AT_ONCE: usize = 32;

/// A collection with an HNSW index, whose objects are divided equally among its tenants if it has any.
pub struct Shape {
    data: DataSet,
    tenants: Vec<String>,
    definition: Value,
}

impl Shape {
    /// The `index` is `hnsw`, or `rq` for HNSW with that compression.
    pub fn new(
        collection: &str,
        objects: u64,
        tenants: usize,
        index: &str,
    ) -> Result<Self, Failure> {
        let data = DataSet {
            has_index: true,
            is_clustered: true,
            ..set(collection, objects, DIMENSIONS)
        };
        let mut definition = data.definition();
        definition["multiTenancyConfig"] = json!({"enabled": tenants > 0});
        match index {
            "hnsw" => {}
            "rq" => definition["vectorIndexConfig"]["rq"] = json!({"enabled": true}),
            _ => return Err(format!("unknown index `{index}`").into()),
        }
        Ok(Shape {
            data,
            tenants: (0..tenants).map(|it| format!("tenant-{it:05}")).collect(),
            definition,
        })
    }

    /// Runs the `job`, and prints its measurement.
    pub async fn measure(&self, server: &Server, job: &str) -> Result<(), Failure> {
        match job {
            "backup" => report(self.discard(server)).await,
            "restore" => report(self.load(server, self.batches())).await,
            "clear" => report(self.recreate(server)).await,
            _ => return Err(format!("unknown job `{job}`").into()),
        }
        Ok(())
    }

    /// Reads all objects, and returns their number.
    async fn discard(&self, server: &Server) -> Result<u64, Failure> {
        let client = server.client().await?;
        let name = &self.data.collection;
        let objects = if self.tenants.is_empty() {
            let lanes = REQUESTS_AT_ONCE as u128;
            ceiling::discard(client, name, lanes, BATCH_SIZE as u32, false).await?
        } else {
            let tenants = self.tenants.iter().cloned();
            ceiling::discard_tenants(client, name, tenants, TENANTS_AT_ONCE).await?
        };
        Ok(objects)
    }

    /// The encoded requests that write all objects, one tenant after the other.
    fn batches(&self) -> Vec<Bytes> {
        let each = (self.data.objects as usize).div_ceil(self.tenants.len().max(1));
        let tenants = self.tenants.iter();
        let mut tenants = tenants.flat_map(|it| repeat_n(it.clone(), each));
        let batches = self.data.batches(BATCH_SIZE);
        Vec::from_iter(batches.map(|batch| wire::in_tenants(&batch, &mut tenants)))
    }

    async fn load(&self, server: &Server, batches: Vec<Bytes>) -> Result<u64, Failure> {
        let client = server.client().await?;
        self.create(&client).await?;
        let batches = batches.into_iter();
        ceiling::send(client, GrpcMethod::BatchObjects, batches, REQUESTS_AT_ONCE).await?;
        Ok(self.data.objects)
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "the benchmark has created the collection"
    )]
    async fn recreate(&self, server: &Server) -> Result<u64, Failure> {
        let client = Client::new(&server.connection(), Role::Target)?;
        let name = CollectionName::parse(&self.data.collection)?;
        client.delete(&name).await?;
        self.create(&client).await?;
        Ok(self.data.objects)
    }

    /// Creates the collection with its tenants.
    async fn create(&self, client: &Client) -> Result<(), Failure> {
        client.create(&self.definition).await?;
        if !self.tenants.is_empty() {
            let states = self.tenants.iter().map(|name| json!({"name": name}));
            let states: Vec<_> = serde_json::from_value(states.collect())?;
            let name = CollectionName::parse(&self.data.collection)?;
            client.tenants().create(&name, &states).await?;
        }
        Ok(())
    }
}
