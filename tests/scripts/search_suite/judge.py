"""Judges a collection with the official Python client, as an application sees it. Each node is asked at level ONE."""

import collections
import struct

import weaviate
from weaviate.classes.config import ConsistencyLevel
from weaviate.classes.query import Filter, GeoCoordinate

from .kinds import HNSW, WORD


def ids(reply):
    return {str(one.uuid) for one in reply.objects}


def bits(vector):
    return [bits(part) for part in vector] if isinstance(vector, list) else struct.pack("f", vector)


def vectors(one):
    return {"default": one["vector"]} if "vector" in one else one.get("vectors", {})


def differences(collection, expected):
    """The ids of objects that are missing, extra, or not equal bit for bit."""
    wrong = set(expected)
    for stored in collection.iterator(include_vector=True, cache_size=1000):
        key, properties = str(stored.uuid), dict(stored.properties)
        if place := properties.get("place"):
            properties["place"] = {"latitude": place.latitude, "longitude": place.longitude}
        one = expected.get(key, {})
        ours, theirs = ({name: bits(vector) for name, vector in it.items()} for it in (vectors(one), stored.vector))
        if properties == one.get("properties") and ours == theirs:
            wrong.discard(key)
        else:
            wrong.add(key)
    return wrong


def never_found(expected, search_near):
    """The ids that no search returns, not even the one at the object's own position.

    A search whose limit is the size of the collection walks the whole graph, so that recall plays no part. HFresh and the
    geo index return only some hundred objects, so wide searches continue until three have found nothing new.
    """
    left, in_vain = set(expected), 0
    for key, one in expected.items():
        if key in left:
            found = left & search_near(one, len(expected) if in_vain < 3 else 10)
            in_vain += not found
            left -= found
    return left


def judge_replica(collection, kind, expected):
    """Yields the name of each test, and the ids that fail it."""
    query, everything = collection.query, {"limit": 2 * len(expected), "return_properties": []}
    yield "contents", differences(collection, expected)
    for name in kind.vectors:

        def near_vector(one, limit, name=name):
            return ids(query.near_vector(vectors(one)[name or "default"], target_vector=name, limit=limit, return_properties=[]))

        yield f"vector {name or ''}".strip(), never_found(expected, near_vector)
        if kind.vectors[name] == HNSW:
            # In a graph with an island, some search finds each object, but not always the one for its own vector.
            yield f"own vector {name or ''}".strip(), {key for key, one in expected.items() if key not in near_vector(one, 10)}

    def near_place(one, limit):
        meters = 2e7 if limit == len(expected) else 1e3
        near = Filter.by_property("place").within_geo_range(GeoCoordinate(**one["properties"]["place"]), meters)
        return ids(query.fetch_objects(filters=near, **everything))

    if kind.has_geo:
        yield "geo", never_found(expected, near_place)
    for name, where in {
        "id filter": Filter.by_id().contains_any(list(expected)),
        "number filter": Filter.by_property("number").greater_or_equal(0),
        "text filter": Filter.by_property("text").equal(WORD),
    }.items():
        yield name, expected.keys() ^ ids(query.fetch_objects(filters=where, **everything))
    yield "keyword", expected.keys() ^ ids(query.bm25(WORD, **everything))


def findings(servers, name, kind, objects):
    """The ids that fail, for each test and node. It is empty for a collection that applications can use."""
    failed = collections.defaultdict(set)
    for node in servers.nodes:
        port = servers.port(node)
        # The client's first checks would contact the package index.
        with weaviate.connect_to_local("127.0.0.1", port, port + 1, skip_init_checks=True) as client:
            collection = client.collections.use(name).with_consistency_level(ConsistencyLevel.ONE)
            for tenant in kind.tenants:
                expected = {one["id"]: one for one in objects if one["tenant"] == tenant}
                for test, wrong in judge_replica(collection.with_tenant(tenant) if tenant else collection, kind, expected):
                    failed[f"{test} on node {node}" if len(servers.nodes) > 1 else test] |= wrong
    return {test: wrong for test, wrong in failed.items() if wrong}
