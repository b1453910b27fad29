#!/usr/bin/env python3
"""After a restore or a copy has exited with 0, a crash of the server takes no object out of its indexes.

Each kind of collection is restored and copied twice. The first time, the server is killed right after each job. The
second time, it is killed 70 seconds after the last job, when it has written its other files by itself.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

from cluster import Cluster, must, wait_until
from command_line import common_parser

KINDS = {
    "Plain": {},
    "Tenants": {"multiTenancyConfig": {"enabled": True}},
    "Shards": {"shardingConfig": {"desiredCount": 3}},
    "Rq": {"vectorIndexConfig": {"rq": {"enabled": True}}},
    "Dot": {"vectorIndexConfig": {"distance": "dot"}},
    # The target exists, has its ids in upper case, and gets other texts and one other vector.
    "Upper": {},
}
OBJECTS = 150
TENANTS = [f"t{number}" for number in range(5)]
LATER = 70


def objects_of(kind):
    """The same objects at every call. Their vectors have length 1, so each is its own nearest neighbour, also by `dot`."""
    chance = random.Random(kind)
    for number in range(OBJECTS):
        vector = [chance.gauss(0, 1) for _ in range(64)]
        length = sum(it * it for it in vector) ** 0.5
        tenant = {"tenant": TENANTS[number % len(TENANTS)]} if kind == "Tenants" else {}
        key = str(uuid.UUID(int=chance.getrandbits(128), version=4))
        yield {"id": key, "properties": {"text": f"text {number}"}, "vector": [it / length for it in vector]} | tenant


class Scene:
    def __init__(self, program, cluster, folder):
        self.program, self.cluster, self.folder = program, cluster, folder
        self.port = cluster.port(1)

    def create(self, name, kind, objects):
        schema = {"class": name, "vectorIndexType": "hnsw", "properties": [{"name": "text", "dataType": ["text"]}]}
        must(self.port, "POST", "schema", schema | KINDS[kind])
        if kind == "Tenants":
            must(self.port, "POST", f"schema/{name}/tenants", [{"name": it} for it in TENANTS])
        reply = must(self.port, "POST", "batch/objects", {"objects": [it | {"class": name} for it in objects]})
        assert all(it["result"]["status"] == "SUCCESS" for it in reply), reply

    def run(self, *words):
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        addresses = ["--url", self.cluster.url(1), "--grpc-url", self.cluster.grpc_url(1)]
        ended = subprocess.run([self.program, "col", *words, *addresses], env=env, capture_output=True, text=True, check=False)
        assert ended.returncode == 0 and "not flushed" not in ended.stdout + ended.stderr, ended

    def write(self, verb, kind, target):
        """Restores or copies the collection `kind` as `target`."""
        flags = ["--verify"] if verb == "restore" else []
        if kind == "Upper":
            older = [it | {"id": it["id"].upper(), "properties": {"text": "old"}} for it in objects_of(kind)]
            # An object gets the spelling of its last writer if its vector changes, so this is not the first one.
            max(older, key=lambda it: it["id"])["vector"].reverse()
            self.create(target, kind, older)
            flags += ["--merge", "--force"]
        if verb == "restore":
            self.run("restore", "--from", self.folder / "archives", "--latest", kind, "--name", target, *flags)
        else:
            self.run("copy", kind, target, *flags)

    def crash(self):
        self.cluster.stop(1, kill=True)
        self.cluster.launch(1)
        self.cluster.wait_for_all()

    def count_found(self, kind, target):
        """The number of objects that a search with their own vector finds."""
        objects = list(objects_of(kind))

        def search(number, one):
            tenant = f',tenant:"{one["tenant"]}"' if "tenant" in one else ""
            return f"n{number}:{target}(nearVector:{{vector:{json.dumps(one['vector'])}}},limit:5{tenant}){{_additional{{id}}}}"

        query = {"query": "{Get{" + " ".join(search(*it) for it in enumerate(objects)) + "}}"}
        wait_until(f"`{target}` cannot be searched", lambda: "errors" not in must(self.port, "POST", "graphql", query), 60)
        hits = must(self.port, "POST", "graphql", query)["data"]["Get"]
        return sum(one["id"] in [it["_additional"]["id"] for it in hits[f"n{number}"]] for number, one in enumerate(objects))

    def judge(self, verb, kind, target, when):
        found = self.count_found(kind, target)
        print(f"{'ok' if found == OBJECTS else 'FAILED':7}{verb} of {kind}, killed {when}: searches find {found} of {OBJECTS}", flush=True)
        must(self.port, "DELETE", f"schema/{target}")
        return found == OBJECTS


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS), help="RQ needs Weaviate 1.32")
    parser.add_argument("--async-indexing", action="store_true", help="start the server with ASYNC_INDEXING")
    options = parser.parse_args()
    jobs = [(verb, kind, f"{kind}{verb.title()}") for kind in options.kinds for verb in ("restore", "copy")]
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(options.server, folder, options.port, background_repair=True)
        cluster.nodes, cluster.settings = [1], {"ASYNC_INDEXING": str(options.async_indexing).lower()}
        with cluster:
            scene = Scene(options.program, cluster, Path(folder))
            for kind in options.kinds:
                scene.create(kind, kind, objects_of(kind))
                scene.run("backup", kind, "-o", f"{folder}/archives/")

            results = []
            for job in jobs:
                scene.write(*job)
                scene.crash()
                results.append(scene.judge(*job, "at once"))

            for job in jobs:
                scene.write(*job)
            time.sleep(LATER)
            scene.crash()
            results += [scene.judge(*job, "later") for job in jobs]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
