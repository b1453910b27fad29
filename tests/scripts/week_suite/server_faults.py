"""Finds the questions that a server answers wrongly after the writes of any client.

Each probe writes one object over plain REST and asks one question. Only if the answer is wrong are such questions left out, and
only after the ways of writing that the probe stands for.
"""

import re
from dataclasses import dataclass

from .application import id_of
from .indexed_collections import WITH_EMPTY_LISTS
from .questions import COUNT, IDS, ask, where

# What may have happened to the objects of a collection. Each includes those before it.
WRITTEN_ONCE, OVERWRITTEN, REINDEXED = range(3)

NO_REFERENCES = where([WITH_EMPTY_LISTS], "Equal", "Int", 0)
EMPTY_LIST = {"properties": {WITH_EMPTY_LISTS: []}, "vector": [1, 1]}
NUMBER = {"properties": {"number": 1}, "vector": [1, 1]}
MOVED = {"vector": [1, 2]}


@dataclass
class Probe:
    """After these writes, the filter `condition` should match `right` objects. `pattern` matches the questions that it concerns."""

    fault: str
    history: int
    writes: list
    condition: str
    right: int
    pattern: str


PROBES = [
    Probe(
        "does not index an empty list of references in a batch",
        WRITTEN_ONCE,
        [("batch", EMPTY_LIST)],
        NO_REFERENCES,
        1,
        re.escape(NO_REFERENCES),
    ),
    Probe(
        "counts an overwritten object with an empty list of references twice",
        OVERWRITTEN,
        [("batch", EMPTY_LIST), ("batch", EMPTY_LIST | MOVED)],
        NO_REFERENCES,
        1,
        f"Aggregate {re.escape(NO_REFERENCES)}",
    ),
    Probe(
        "misses an object with an empty list of references after a PATCH of its vector",
        REINDEXED,
        [("batch", EMPTY_LIST), ("PATCH", MOVED)],
        NO_REFERENCES,
        1,
        re.escape(NO_REFERENCES),
    ),
    Probe(
        "gives a removed value the length 0, unlike one that was never there",
        OVERWRITTEN,
        [("batch", {"properties": {"text": "lamp"}}), ("batch", {"properties": {"number": 1}})],
        where(["len(text)"], "Equal", "Int", 0),
        0,
        r"len\(\w+\)\"\], operator: Equal,",
    ),
    Probe(
        "finds former versions of an object with NotEqual and by coordinates",
        OVERWRITTEN,
        [("batch", NUMBER), ("batch", NUMBER | MOVED)],
        where(["number"], "NotEqual", "Int", 1),
        0,
        "operator: (NotEqual|WithinGeoRange),",
    ),
]


def is_answered_wrongly(nodes, name, probe):
    application = nodes[0]
    types = {"text": "text", "number": "int", WITH_EMPTY_LISTS: name}
    properties = [{"name": field, "dataType": [kind]} for field, kind in types.items()]
    settings = {"invertedIndexConfig": {"indexPropertyLength": True}, "shardingConfig": {"desiredCount": 1}}
    settings["replicationConfig"] = {"factor": len(nodes)}
    application.must("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties} | settings)

    own = {"class": name, "id": id_of(name, 0)}
    for method, content in probe.writes:
        if method == "PATCH":
            application.must("PATCH", f"objects/{name}/{own['id']}?consistency_level=ALL", own | content)
        else:
            application.must("POST", "batch/objects?consistency_level=ALL", {"objects": [own | content]})

    replies = [ask(node, name, "", [("Get", probe.condition, IDS), ("Aggregate", probe.condition, COUNT)]) for node in nodes]
    application.must("DELETE", f"schema/{name}")
    return not all(len(found) == counted["meta"]["count"] == probe.right for found, [counted] in replies)


class ServerFaults:
    """The probes that one of these nodes fails."""

    def __init__(self, nodes):
        self.found = [it for number, it in enumerate(PROBES) if is_answered_wrongly(nodes, f"Probe{number}", it)]
        for probe in self.found:
            print(f"  left out: the server {probe.fault}", flush=True)

    def affect(self, question, history):
        return any(history >= it.history and re.search(it.pattern, question) for it in self.found)
