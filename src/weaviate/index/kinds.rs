//! The indexes that a definition asks for.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Result;
use crate::model::{DataType, Definition};
use crate::weaviate::api::schema::{dropped_vectors, unindexed_vectors};
use crate::weaviate::capabilities::Capability;
use crate::weaviate::client::Client;

/// The default of `flatSearchCutoff`.
const DEFAULT_FLAT_SEARCH_CUTOFF: u64 = 40_000;
/// The default of `trainingLimit`.
const DEFAULT_TRAINING_LIMIT: u64 = 100_000;
/// The default of PQ's `centroids`.
const DEFAULT_PQ_CENTROIDS: u64 = 256;
/// The default of HFresh's `rescoreLimit`.
const DEFAULT_RESCORE_LIMIT: u64 = 350;
/// The default of `trainingLimit` for RQ with `centering`.
const DEFAULT_RQ_TRAINING_LIMIT: u64 = 10_000;

/// Identifies one index of a collection: that of a vector, of a geo property, or of the ids. Each may lack an object
/// that is stored.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Index {
    /// The index of the vector with this name; empty for the vector without a name.
    Vector(String),
    /// The index of the coordinates in this property.
    Geo(String),
    /// The index of the ids. The server writes it together with those for filters and keywords.
    Ids,
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Index::Vector(name) if name.is_empty() => f.write_str("vector"),
            Index::Vector(name) => write!(f, "vector `{name}`"),
            Index::Geo(name) => write!(f, "coordinates `{name}`"),
            Index::Ids => f.write_str("filter"),
        }
    }
}

/// The index of one vector.
#[derive(Clone, Debug)]
pub(crate) struct VectorIndex {
    /// The name of the vector; empty for the vector without a name.
    pub name: String,
    pub distance: String,
    /// A search among fewer ids than this looks each of them up in the index. `None` if it reads the stored vectors
    /// instead, and so also returns objects that the index lacks.
    pub looks_up_below: Option<u64>,
    /// True for HNSW, and for a dynamic index, which becomes HNSW.
    pub is_graph: bool,
    /// Why even a healthy graph with these settings need not lead to each object from its own vector, as a clause for
    /// the user; `None` if it must.
    pub why_inexact: Option<&'static str>,
    /// True for a graph in which a vector is its own nearest neighbour.
    pub is_metric_graph: bool,
    /// True if quantized vectors or few connections keep even a healthy graph from leading to every object.
    is_lossy: bool,
    /// For HFresh: the number of objects among which a search chooses its results, in some versions whatever its limit.
    pub candidates: Option<usize>,
    pub(super) is_quantized: bool,
    pub(super) learner: Option<TrainableQuantizer>,
    /// True for a graph that keeps everything in its own log, except quantized vectors.
    has_own_log: bool,
}

/// A quantizer that learns from the vectors.
#[derive(Clone, Debug)]
pub(super) struct TrainableQuantizer {
    pub name: &'static str,
    /// The quantizer's `trainingLimit`.
    pub limit: u64,
    /// The fewest vectors that the quantizer can learn from.
    pub least: u64,
}

impl TrainableQuantizer {
    fn of(settings: &Value) -> Option<Self> {
        let centroids = settings["pq"]["centroids"]
            .as_u64()
            .unwrap_or(DEFAULT_PQ_CENTROIDS);
        let if_enabled = |quantizer: &Value, name, default_limit, least| {
            let limit = quantizer["trainingLimit"].as_u64().unwrap_or(default_limit);
            (quantizer["enabled"] == true).then_some(TrainableQuantizer { name, limit, least })
        };
        // RQ learns only the centre of the vectors, so it needs no training without `centering`.
        let centred_rq = settings.get("rq").filter(|it| it["centering"] == true);
        if_enabled(&settings["pq"], "PQ", DEFAULT_TRAINING_LIMIT, centroids)
            .or_else(|| if_enabled(&settings["sq"], "SQ", DEFAULT_TRAINING_LIMIT, 1))
            .or_else(|| if_enabled(centred_rq?, "RQ", DEFAULT_RQ_TRAINING_LIMIT, 1))
    }
}

impl VectorIndex {
    /// The maximum number of ids in the filter of one search.
    pub const IDS_PER_SEARCH: usize = 1_000;

    /// True if a single search that is filtered to the ids of a page shows which of those objects the index has.
    pub fn one_search_checks_page(&self) -> bool {
        self.looks_up_below
            .is_some_and(|cutoff| cutoff > VectorIndex::IDS_PER_SEARCH as u64)
    }

    /// Why the graph of this index gets no check for islands at any size; `None` if it gets one, or if the index is no
    /// graph. `expires` is true if the collection has a time to live.
    pub fn why_graph_is_unchecked(&self, expires: bool) -> Option<&'static str> {
        let has_low_cutoff = !self.one_search_checks_page();
        let why = self
            .why_inexact
            .or(expires.then_some("its objects expire"))
            .or(has_low_cutoff.then_some("its `flatSearchCutoff` is 1,000 or less"));
        if self.is_graph { why } else { None }
    }

    fn of(name: String, vector: &Value) -> Self {
        let kind = vector["vectorIndexType"].as_str().unwrap_or("hnsw");
        let settings = &vector["vectorIndexConfig"];
        let graph = settings.get("hnsw").unwrap_or(settings);
        let is_on = |setting: &Value| setting["enabled"] == true;
        let multi = &graph["multivector"];
        let is_graph = matches!(kind, "hnsw" | "dynamic");
        let distance = settings["distance"].as_str().unwrap_or("cosine");
        let cutoff = graph["flatSearchCutoff"].as_u64();

        let looks_up = kind == "flat" || is_graph && (!is_on(multi) || is_on(&multi["muvera"]));
        let is_quantized = ["pq", "sq", "bq", "rq"]
            .iter()
            .any(|it| is_on(&graph[it]) || is_on(&settings["flat"][it]));
        let rescored = settings["rq"]["rescoreLimit"].as_u64();
        let is_sparse = graph["maxConnections"].as_u64().is_some_and(|it| it < 16);
        let reasons = [
            (is_on(multi), "it holds multi-vectors"),
            (distance == "dot", "its distance is `dot`"),
            (is_quantized, "it is quantized"),
            (is_sparse, "its `maxConnections` is below 16"),
        ];

        VectorIndex {
            name,
            is_graph,
            why_inexact: reasons
                .iter()
                .find(|(applies, _)| *applies)
                .map(|(_, reason)| *reason),
            distance: distance.to_owned(),
            looks_up_below: looks_up.then_some(cutoff.unwrap_or(DEFAULT_FLAT_SEARCH_CUTOFF)),
            is_metric_graph: is_graph && !is_on(multi) && distance != "dot",
            is_lossy: is_quantized || is_sparse,
            has_own_log: kind == "hnsw" && !is_on(multi),
            candidates: (kind == "hfresh")
                .then(|| rescored.unwrap_or(DEFAULT_RESCORE_LIMIT) as usize),
            learner: if kind == "hnsw" {
                TrainableQuantizer::of(graph)
            } else {
                None
            },
            is_quantized,
        }
    }
}

/// What a collection's definition says about the indexes that the server writes after it has stored an object: the
/// vector and geo indexes, the number of shards, and the modules that compute vectors.
#[derive(Clone, Debug)]
pub(crate) struct CollectionIndexSettings {
    pub vectors: Vec<VectorIndex>,
    /// The properties with coordinates.
    pub geo: Vec<String>,
    /// The number of shards that hold one tenant.
    pub shards: u32,
    /// True if objects expire.
    pub(super) has_ttl: bool,
    /// The vectors that a module computes if an object lacks them, with the module.
    pub(super) modules: Vec<(String, String)>,
}

impl CollectionIndexSettings {
    pub fn of(definition: &Definition) -> Result<Self> {
        let value = definition.value()?;
        let vectors = definition.vectors()?;
        let without = [dropped_vectors(definition)?, unindexed_vectors(definition)?].concat();
        let unnamed = vectors.has_legacy.then(String::new);
        let names = unnamed.into_iter().chain(vectors.named);
        let index = |name: String| {
            let settings = value["vectorConfig"].get(&name).unwrap_or(&value);
            VectorIndex::of(name, settings)
        };
        let is_filterable = |name: &str| {
            let mut all = value["properties"].as_array().into_iter().flatten();
            all.any(|it| it["name"] == name && it["indexFilterable"] != false)
        };
        let mut geo = definition.properties()?;
        geo.retain(|it| it.data_type == DataType::GeoCoordinates && is_filterable(&it.name));
        let shards = value["shardingConfig"]["actualCount"].as_u64();
        Ok(CollectionIndexSettings {
            shards: shards
                .and_then(|it| u32::try_from(it).ok())
                .unwrap_or(1)
                .max(1),
            vectors: names
                .filter(|it| !without.contains(it))
                .map(index)
                .collect(),
            geo: geo.into_iter().map(|property| property.name).collect(),
            has_ttl: definition.has_ttl()?,
            modules: definition.vectorizers()?,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.vectors.is_empty() && self.geo.is_empty()
    }

    /// True if these indexes are durable once the indexing queue is empty. False if a crash can lose vectors that have
    /// left the queue of `ASYNC_INDEXING`, which flushes only the logs of graphs.
    pub fn are_durable_once_queue_empties(&self, server: &Client) -> bool {
        let recovers = Capability::QuantizerRecovery.is_in(server.version());
        self.vectors
            .iter()
            .all(|it| it.has_own_log && (recovers || !it.is_lossy))
    }

    /// True if the server soon forgets the coordinates of a replaced or deleted object, so that searches in a geo index
    /// cannot pass through that object to others.
    pub fn server_forgets_replaced_coordinates(&self, server: &Client) -> bool {
        !self.geo.is_empty() && !Capability::GeoCache.is_in(server.version())
    }

    /// How long after a write a geo search may still find objects that the write has made unreachable in the index.
    /// Searches pass through replaced coordinates until the server drops those from its memory.
    pub fn stale_geo_results_duration(&self, server: &Client) -> Duration {
        if !self.server_forgets_replaced_coordinates(server) {
            return Duration::ZERO;
        }
        Duration::from_millis(3_200)
    }

    /// True if the server stores the value for this index as it is sent. False if the server replaces the value that is
    /// sent by one of its own.
    pub(super) fn is_stored_as_sent(&self, index: &Index) -> bool {
        let mut derived = self
            .modules
            .iter()
            .filter(|(_, module)| module.starts_with("ref2vec"));
        !matches!(index, Index::Vector(name) if derived.any(|(vector, _)| vector == name))
    }
}
