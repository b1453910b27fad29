"""Schemas that set every optional setting which a version of Weaviate accepts, none of them to its default.

The settings come from the server's source at the last tag of each minor version from 1.27 to 1.39. A version ignores the
settings that it does not know, so only index types and features that it would refuse depend on the version.
"""

ASYNC_REPLICATION = {
    "aliveNodesCheckingFrequency": 6000,
    "diffBatchSize": 900,
    "diffPerNodeTimeout": 11,
    "frequency": 31000,
    "frequencyWhilePropagating": 4000,
    "hashtreeHeight": 12,
    "loggingFrequency": 61,
    "maxWorkers": 3,
    "prePropagationTimeout": 301,
    "propagationBatchSize": 90,
    "propagationConcurrency": 4,
    "propagationDelay": 31000,
    "propagationLimit": 9000,
    "propagationTimeout": 61,
}
HNSW = {
    "cleanupIntervalSeconds": 301,
    "distance": "dot",
    "dynamicEfFactor": 9,
    "dynamicEfMax": 501,
    "dynamicEfMin": 101,
    "ef": 65,
    "efConstruction": 129,
    "filterStrategy": "acorn",
    "flatSearchCutoff": 40001,
    "maxConnections": 33,
    "vectorCacheMaxObjects": 100000,
}
PQ = {
    "enabled": True,
    "bitCompression": True,
    "centroids": 128,
    "encoder": {"type": "tile", "distribution": "normal"},
    "segments": 2,
    "trainingLimit": 9000,
}
HFRESH = {
    "maxPostingSize": 101,
    "maxPostingSizeKB": 49,
    "minPostingSize": 11,
    "replicas": 3,
    "rngFactor": 9,
    "searchProbe": 65,
}


def vector_indexes(version):
    """The type and the settings of each kind of index, by the name of its vector."""
    indexes = {
        "plain": ("hnsw", HNSW),
        "pq": ("hnsw", HNSW | {"pq": PQ}),
        "bq": ("hnsw", HNSW | {"bq": {"enabled": True}}),
        "sq": ("hnsw", HNSW | {"sq": {"enabled": True, "rescoreLimit": 21, "trainingLimit": 9000}}),
        "flat": ("flat", {"vectorCacheMaxObjects": 100000, "bq": {"enabled": True, "cache": True, "rescoreLimit": 21}}),
    }
    if version >= (1, 32):
        indexes["rq"] = ("hnsw", HNSW | {"rq": {"enabled": True, "bits": 8, "rescoreLimit": 21}})
    if version >= (1, 36):
        indexes["hfresh"] = ("hfresh", HFRESH)
    return indexes


def schemas(version):
    """One schema with named vectors and shards, and one with an unnamed vector and tenants."""
    grams = {"name": "grams", "dataType": ["number"], "description": "weight", "indexFilterable": False}
    title = {"name": "title", "dataType": ["text"], "description": "name", "tokenization": "whitespace"}
    common = {
        "description": "every setting",
        "properties": [
            title | {"indexFilterable": False, "textAnalyzer": {"asciiFold": True, "asciiFoldIgnore": ["é"]}},
            {"name": "made", "dataType": ["date"], "indexRangeFilters": True},
            {"name": "size", "dataType": ["object"], "nestedProperties": [grams]},
        ],
        "invertedIndexConfig": {
            "bm25": {"b": 0, "k1": 1.3},
            "cleanupIntervalSeconds": 61,
            "indexNullState": True,
            "indexPropertyLength": True,
            "indexTimestamps": True,
            "stopwords": {"preset": "en", "additions": ["lamp"], "removals": ["the"]},
            "stopwordPresets": {"shop": ["sale"]},
        },
        "replicationConfig": {
            "factor": 1,
            "asyncEnabled": True,
            "asyncConfig": ASYNC_REPLICATION,
            "deletionStrategy": "DeleteOnConflict",
        },
    }
    named = {
        name: {"vectorizer": {"none": {}}, "vectorIndexType": kind, "vectorIndexConfig": settings}
        for name, (kind, settings) in vector_indexes(version).items()
    }
    if version >= (1, 30):
        multivector = {"enabled": True, "aggregation": "maxSim"}
        if version >= (1, 31):
            multivector["muvera"] = {"enabled": True, "ksim": 3, "dprojections": 8, "repetitions": 5}
        named["tokens"] = {
            "vectorizer": {"none": {}},
            "vectorIndexType": "hnsw",
            "vectorIndexConfig": {"multivector": multivector},
        }
    sharded = common | {
        "class": "Sharded",
        "vectorConfig": named,
        "shardingConfig": {"desiredCount": 2, "virtualPerPhysical": 64},
    }
    if version >= (1, 35):
        sharded["objectTtlConfig"] = {"enabled": True, "deleteOn": "made", "defaultTtl": 86400, "filterExpiredObjects": True}
    automation = {"enabled": True, "autoTenantCreation": True, "autoTenantActivation": True}
    shared = common | {"class": "Shared", "vectorizer": "none", "vectorIndexConfig": HNSW, "multiTenancyConfig": automation}
    return [sharded, shared]


def objects(version):
    """A few objects for each of the schemas."""
    for number in range(1, 5):
        values = {"title": f"lamp {number}", "made": "2999-01-01T00:00:00Z", "size": {"grams": number}}
        vector = [1, number, 0.5, 0]
        yield {"class": "Sharded", "properties": values, "vectors": dict.fromkeys(vector_indexes(version), vector)}
        yield {"class": "Shared", "properties": values, "vector": vector, "tenant": "east"}


def changed_settings(old, new, path=""):
    """The paths of the settings of the schema `old` that `new` lacks or has with another value. A missing value is a zero."""
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        old, new = dict(enumerate(old)), dict(enumerate(new))
    if isinstance(old, dict):
        for name, value in old.items():
            yield from changed_settings(value, (new or {}).get(name), f"{path}/{name}")
    elif old != new and (old or new):
        yield path
