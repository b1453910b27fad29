//! Kinds for the settings of a collection: tenants, indexes, replication and named vectors.

use serde_json::{Value, json};

use super::{Kind, class, id, kind, legacy, objects, plain, property};

fn index(kind: &str) -> Value {
    json!({"vectorizer": {"none": {}}, "vectorIndexType": kind})
}

fn multi() -> Value {
    json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": {"multivector": {"enabled": true}}})
}

pub(super) fn tenants() -> Kind {
    let mut definition = plain();
    definition["multiTenancyConfig"] =
        json!({"enabled": true, "autoTenantCreation": true, "autoTenantActivation": false});
    let names = ["amber", "Amber", "blue-1", "cold_1"];
    let objects = names.iter().enumerate().flat_map(|(at, tenant)| {
        legacy(20).into_iter().map(move |mut object| {
            object["tenant"] = json!(tenant);
            object["properties"]["views"] = json!(at);
            object
        })
    });
    Kind {
        tenants: vec![
            ("amber", "HOT"),
            ("Amber", "HOT"),
            ("blue-1", "COLD"),
            ("cold_1", "COLD"),
            ("empty", "HOT"),
            ("asleep", "COLD"),
        ],
        ..kind("tenants with their states", definition, objects)
    }
}

pub(super) fn settings() -> Kind {
    let definition = json!({"description": "all of it", "vectorizer": "none", "vectorIndexType": "hnsw",
    "vectorIndexConfig": {"distance": "l2-squared", "ef": 64, "efConstruction": 100, "maxConnections": 16, "flatSearchCutoff": 1000, "skip": false,
        "sq": {"enabled": false, "trainingLimit": 50000, "rescoreLimit": 30}},
    "invertedIndexConfig": {"bm25": {"b": 0.5, "k1": 1.5}, "cleanupIntervalSeconds": 30, "indexNullState": true, "indexPropertyLength": true,
        "indexTimestamps": true, "stopwords": {"preset": "en", "additions": ["foo"], "removals": ["the"]}},
    "replicationConfig": {"factor": 1, "deletionStrategy": "NoAutomatedResolution"},
    "properties": [
        {"name": "zeta", "dataType": ["text"], "description": "first", "tokenization": "field", "indexFilterable": false},
        {"name": "alpha", "dataType": ["text"], "tokenization": "whitespace", "indexSearchable": false},
        {"name": "trigram", "dataType": ["text[]"], "tokenization": "trigram"},
        {"name": "lower", "dataType": ["text"], "tokenization": "lowercase"},
        {"name": "range", "dataType": ["number"], "indexRangeFilters": true, "indexFilterable": false},
        {"name": "inner", "dataType": ["object"], "indexFilterable": false, "nestedProperties": [
            {"name": "deep", "dataType": ["text"], "description": "d", "tokenization": "field"}]},
    ]});
    let values = vec![
        json!({"zeta": "z", "alpha": "a b", "trigram": ["abc"], "lower": "X", "range": 1.5, "inner": {"deep": "x"}}),
    ];
    kind("settings of every sort", definition, objects(values))
}

pub(super) fn indexes() -> Kind {
    let with = |kind: &str, config: Value| json!({"vectorizer": {"none": {}}, "vectorIndexType": kind, "vectorIndexConfig": config});
    let definition = json!({"properties": [property("t", "text")], "vectorConfig": {
        "flatbq": with("flat", json!({"distance": "cosine", "bq": {"enabled": true, "rescoreLimit": 10, "cache": true}})),
        "pq": with("hnsw", json!({"distance": "dot", "pq": {"enabled": true, "segments": 2, "centroids": 16, "trainingLimit": 1000}})),
        "rq": with("hnsw", json!({"distance": "cosine", "rq": {"enabled": true, "bits": 8, "rescoreLimit": 20}})),
        "sq": with("hnsw", json!({"sq": {"enabled": true, "trainingLimit": 50000, "rescoreLimit": 30}})),
        "manhattan": with("hnsw", json!({"distance": "manhattan"})),
    }});
    let objects = (0..20u32).map(|n| {
        json!({"id": id(n.into()), "properties": {"t": "x"},
        "vectors": {"flatbq": [1, n, 3], "pq": [1, 2, 3, n], "rq": [n, 1], "sq": [1, n], "manhattan": [n]}})
    });
    Kind {
        since: (1, 32),
        ..kind("indexes and compressions", definition, objects)
    }
}

pub(super) fn time_to_live() -> Kind {
    let mut definition = class(vec![property("until", "date"), property("t", "text")]);
    definition["objectTtlConfig"] = json!({"enabled": true, "deleteOn": "until", "defaultTtl": 3600, "filterExpiredObjects": false});
    definition["invertedIndexConfig"] = json!({"indexTimestamps": true});
    let values = (0..30).map(|n| json!({"until": "2999-01-01T00:00:00Z", "t": n.to_string()}));
    Kind {
        may_be_refused: true,
        since: (1, 35),
        ..kind("a time to live", definition, objects(values.collect()))
    }
}

pub(super) fn named() -> Vec<Kind> {
    let both = json!({"properties": [property("n", "number")], "vectorConfig": {"a": index("hnsw"), "b": index("flat")}});
    let dimensions = (0..40u32).map(|n| match n % 4 {
        0 => json!({"id": id(n.into()), "properties": {"n": n}}),
        1 => json!({"id": id(n.into()), "vectors": {"a": [0.1, n]}}),
        2 => json!({"id": id(n.into()), "vectors": {"b": [n, -1e-45, 0.33333334, 5]}}),
        _ => json!({"id": id(n.into()), "vectors": {"a": [n, 2], "b": [1, 2, 3, n]}}),
    });
    let beside = (0..40u32).map(|n| match n % 3 {
        0 => json!({"id": id(n.into()), "vector": [n, 0.1]}),
        1 => json!({"id": id(n.into()), "vectors": {"a": [n]}}),
        _ => json!({"id": id(n.into()), "vector": [1, 2], "vectors": {"a": [3]}}),
    });
    let rows = (0..40u32).map(|n| json!({"id": id(n.into()), "vectors": {"rows": vec![json!([1.5, -0.0, n]); 1 + n as usize % 4], "single": [n]}}));
    let one = json!({"vectorConfig": {"only": index("hnsw")}});
    vec![
        kind("named vectors, some missing", both, dimensions),
        kind(
            "one named vector",
            one,
            (0..10u32).map(|n| json!({"id": id(n.into()), "vectors": {"only": [n]}})),
        ),
        Kind {
            update: Some(json!({"vectorConfig": {"a": index("hnsw")}})),
            // Version 1.30 adds a named vector only with an experimental setting.
            since: (1, 31),
            ..kind("legacy and named vectors", plain(), beside)
        },
        Kind {
            since: (1, 29),
            ..kind(
                "multi-vectors",
                json!({"vectorConfig": {"rows": multi(), "single": index("hnsw")}}),
                rows,
            )
        },
    ]
}

pub(super) fn lengths() -> Vec<Kind> {
    let skipped = json!({"vectorizer": "none", "vectorIndexConfig": {"skip": true}});
    let any =
        (1..20u32).map(|n| json!({"id": id(n.into()), "vector": vec![1.5; n as usize % 5 + 1]}));
    let mut tenants = json!({"vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    tenants["properties"] = json!([property("n", "int")]);
    let of_tenant = (0..20u32).map(|n| match n % 2 {
        0 => {
            json!({"id": id(n.into()), "tenant": "short", "vector": [n, 2], "properties": {"n": n}})
        }
        _ => json!({"id": id(n.into()), "tenant": "long", "vector": [n, 2, 3, 4]}),
    });
    vec![
        kind("any length, the index skipped", skipped, any),
        Kind {
            tenants: vec![("short", "HOT"), ("long", "HOT")],
            ..kind("each tenant its own length", tenants, of_tenant)
        },
    ]
}
