"""Which defaults a new collection gets, which settings it takes, and what an update of its schema starts."""

import hashlib
import json

from .api import TEXT, happens, id_of, points, succeeded, yes_or_no
from .catalogue import probe

SCHEMA = "src/weaviate/api/schema.rs"
SETTINGS = "src/weaviate/api/settings.rs"
TRAINING = "src/live/indexes/training.rs"
NAMED = {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}


def settings_of(value, path=""):
    """Each setting as `path=value`."""
    if isinstance(value, list):
        value = dict(enumerate(value))
    if not isinstance(value, dict):
        return [f"{path}={json.dumps(value)}"]
    return [setting for name, member in value.items() for setting in settings_of(member, f"{path}/{name}")]


def outcome(api, reply, is_kept):
    """Says whether the server has refused, kept or silently dropped a setting of a new collection."""
    if reply.status != 200:
        return f"refused with {reply.status}"
    return "kept" if is_kept(api.schema()["vectorIndexConfig"]) else "dropped"


@probe(SCHEMA, "src/weaviate/api/schema_comparison.rs")
def index_of_a_schema_without_a_vector(api):
    api.must("POST", "schema", {"class": api.name, "properties": [TEXT]})
    return api.schema().get("vectorIndexType") or "none"


@probe(SCHEMA)
def index_of_a_schema_with_vectorizer_none(api):
    api.create()
    return api.schema().get("vectorIndexType") or "none"


@probe(SETTINGS, "src/live/identity/mod.rs")
def defaults_of_a_collection(api):
    api.create()
    settings = sorted(settings_of(api.schema() | {"class": None}))
    return f"{len(settings)} with digest {hashlib.sha256(' '.join(settings).encode()).hexdigest()[:6]}"


@probe(SETTINGS, "src/live/identity/mod.rs")
def default_rescore_factor_of_bq(api):
    api.create()
    return api.schema()["vectorIndexConfig"]["bq"].get("rescoreFactor", "absent")


@probe("src/weaviate/replicas/state.rs")
def default_deletion_strategy(api):
    api.create()
    return api.schema()["replicationConfig"]["deletionStrategy"]


@probe(SCHEMA, SETTINGS)
def schema_that_was_read_creates_its_equal(api):
    api.create(vectorConfig={"v": NAMED, "w": NAMED | {"vectorIndexType": "flat"}})
    read = api.schema()
    api.must("DELETE", f"schema/{api.name}")
    api.must("POST", "schema", read)
    return yes_or_no(api.schema() == read)


@probe(SCHEMA)
def creation_with_unnamed_and_named_vectors(api):
    return api.try_create(vectorizer="none", vectorIndexType="hnsw", vectorConfig={"v": NAMED}).status


@probe(SCHEMA)
def creation_with_tenants_and_shards(api):
    return api.try_create(multiTenancyConfig={"enabled": True}, shardingConfig={"desiredCount": 1}).status


@probe("src/weaviate/api/restrictions.rs")
def creation_with_a_reserved_suffix(api):
    return api.try_create(properties=[TEXT | {"name": "text_temp"}]).status


@probe("src/weaviate/api/restrictions.rs")
def filter_strategy_pathseer(api):
    reply = api.try_create(vectorIndexConfig={"filterStrategy": "pathseer"})
    return outcome(api, reply, lambda index: index.get("filterStrategy") == "pathseer")


@probe("src/weaviate/api/restrictions.rs")
def rq_with_the_distance_hamming(api):
    reply = api.try_create(vectorIndexConfig={"distance": "hamming", "rq": {"enabled": True}})
    return outcome(api, reply, lambda index: index.get("rq", {}).get("enabled"))


@probe(SCHEMA)
def dropped_vector_beside_an_inactive_tenant(api):
    active, inactive = api.create_tenants("a", "b", vectorConfig={"v": NAMED, "w": NAMED})
    both = {"id": id_of(0), "vectors": {"v": [1, 2], "w": [3, 4]}}
    inactive.write(both)
    inactive.set_state("COLD")
    if api.send("DELETE", f"schema/{api.name}/vectors/w/index").status >= 300:
        return "no drop"
    kind = api.schema()["vectorConfig"]["w"]["vectorIndexType"]
    return f"index {kind}, write {'rejected' if active.try_write(both).said else 'accepted'}"


def shard_state(api):
    return api.must("GET", f"nodes/{api.name}?output=verbose")["nodes"][0]["shards"][0]


def fill_for_pq(api, count, dimensions, centroids):
    index = {"efConstruction": 16, "maxConnections": 8}
    api.create(vectorIndexConfig=index | {"pq": {"enabled": True, "trainingLimit": count, "centroids": centroids}})
    api.write(*points(count, dimensions))


@probe(TRAINING)
def what_trains_pq(api):
    fill_for_pq(api, 40, 4, centroids=4)
    api.write(*points(80))
    if shard_state(api).get("compressed"):
        return "the objects"
    succeeded(api.send("PUT", f"schema/{api.name}", api.schema()))
    return "an update" if happens(lambda: shard_state(api).get("compressed")) else "nothing"


@probe(TRAINING)
def shard_is_read_only_while_it_trains(api):
    fill_for_pq(api, 1000, 128, centroids=256)
    succeeded(api.send("PUT", f"schema/{api.name}", api.schema()))
    states = set()

    def is_trained():
        shard = shard_state(api)
        states.add(shard["vectorIndexingStatus"])
        return shard.get("compressed")

    return yes_or_no("READONLY" in states) if happens(is_trained, 120) else "not trained"
