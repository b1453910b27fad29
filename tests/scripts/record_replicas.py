#!/usr/bin/env python3
"""Records what a stale replica of a real cluster answers, for tests/project/conformance/replicas.rs.

    tests/scripts/record_replicas.py ./weaviate > tests/project/conformance/exchanges/replicas.jsonl

A line is an exchange with a node, or says that a node goes down or returns.
"""

import json
import sys
import tempfile
import time

from cluster import Cluster, call, must, wait_until

STRATEGIES = ("TimeBasedResolution", "NoAutomatedResolution", "DeleteOnConflict")
KEPT, UPDATED, DELETED, RETURNED, INSERTED, ALSO_INSERTED = (f"{n}0000000-0000-4000-8000-000000000000" for n in range(1, 7))


def record(cluster):
    def send(node, method, path, body=None, shard=""):
        status, reply = call(cluster.port(node), method, path.replace("SHARD", shard), body)
        exchange = {"node": node, "method": method, "path": path, "body": body, "status": status, "reply": reply}
        print(json.dumps(exchange, separators=(",", ":")))

    def write(name, ids, value):
        objects = [{"class": name, "id": id, "properties": {"value": value}} for id in ids]
        send(1, "POST", "batch/objects?consistency_level=ALL", {"objects": objects})

    def read(name):
        keys = f"{{Get{{{name}(limit:10,consistencyLevel:ALL){{value _additional{{id isConsistent}}}}}}}}"
        send(3, "GET", f"objects?class={name}&limit=10&after=")
        send(3, "POST", "graphql", {"query": f"{{Aggregate{{{name}{{meta{{count}}}}}}}}"})
        for id in (UPDATED, DELETED, INSERTED):
            send(1, "GET", f"objects/{name}/{id}?node_name=node3")
        send(3, "POST", "graphql", {"query": keys})
        send(3, "POST", "graphql", {"query": keys})
        for id in (KEPT, UPDATED, DELETED, RETURNED, INSERTED):
            send(3, "GET", f"objects/{name}/{id}?consistency_level=ALL")
        for node in (1, 3):
            send(node, "GET", f"objects?class={name}&limit=10&after=")

    for name in STRATEGIES:
        replication = {"factor": 3, "deletionStrategy": name}
        properties = [{"name": "value", "dataType": ["int"]}]
        definition = {"class": name, "replicationConfig": replication, "shardingConfig": {"desiredCount": 1}}
        send(1, "POST", "schema", definition | {"properties": properties})
        write(name, [KEPT, UPDATED, DELETED, RETURNED], 0)
        send(1, "DELETE", f"objects/{name}/{RETURNED}?consistency_level=ALL")
    cluster.stop(3)
    wait_until("the node is not seen to be down", lambda: cluster.healthy(1) == 2)
    print(json.dumps({"node": 3, "is_down": True}))
    for name in STRATEGIES:
        write(name, [UPDATED, RETURNED, INSERTED, ALSO_INSERTED], 1)
        send(1, "DELETE", f"objects/{name}/{DELETED}")
        send(1, "GET", f"schema/{name}/shards")
        send(1, "GET", f"objects/{name}/{KEPT}?node_name=node3")
    cluster.launch(3)
    cluster.wait_for_all()
    print(json.dumps({"node": 3, "is_down": False}))
    for name in STRATEGIES:
        shard = must(cluster.port(3), "GET", f"schema/{name}/shards")[0]["name"]
        for status in ("READONLY", "READY"):
            send(3, "PUT", f"schema/{name}/shards/SHARD", {"status": status}, shard)
            time.sleep(1)
            send(3, "GET", f"schema/{name}/shards")
            for prefix in ("", "5", "7") if status == "READONLY" else ():
                match = {"class": name, "where": {"path": ["id"], "operator": "Like", "valueText": f"{prefix}*"}}
                send(3, "DELETE", "batch/objects?consistency_level=ALL", {"dryRun": True, "match": match})
            read(name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, Cluster(sys.argv[1], folder, 22100, background_repair=False) as nodes:
        record(nodes)
