#!/usr/bin/env python3
"""On a real server: a written collection is compressed like its source, and duplicates are not taken for damage.

It starts its own server from the given binary, without ASYNC_INDEXING, and needs the package `numpy`.
"""

import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
import uuid
from pathlib import Path

import numpy as np
from command_line import common_parser
from search_suite.servers import MEMORY_LIMIT_MIB, Servers

TRAINING = "training the compression"
# The vectors need 125 MiB, and a quarter of that with SQ.
LARGE, LARGE_DIMENSIONS, LARGE_LIMIT_MIB = 16_000, 2_048, 170


def unit(vectors):
    return (vectors / np.linalg.norm(vectors, axis=-1, keepdims=True)).astype(np.float32)


def quantizer(kind, limit=100_000, **more):
    return {kind: {"enabled": True, "trainingLimit": limit, **more}}


class Scene:
    """One case: the collections `Source` and `Target`, and a folder for the program."""

    def __init__(self, servers, program, folder):
        self.servers, self.program, self.folder = servers, program, folder
        self.rng = np.random.default_rng(1)
        folder.mkdir()

    def random(self, count, dimensions):
        return unit(self.rng.normal(size=(count, dimensions)))

    def topic(self, count, dimensions, spread):
        """Vectors around one centre."""
        return unit(self.random(1, dimensions) + spread * self.random(count, dimensions))

    def create(self, settings, index="hnsw", tenants=()):
        definition = {"class": "Source", "vectorizer": "none", "vectorIndexType": index, "vectorIndexConfig": settings}
        definition |= {"properties": [{"name": "n", "dataType": ["int"]}], "multiTenancyConfig": {"enabled": bool(tenants)}}
        self.servers.call("POST", "schema", definition)
        if tenants:
            self.servers.call("POST", "schema/Source/tenants", [{"name": name} for name in tenants])

    def objects(self, name, vectors, first=0, tenant=None):
        def one(number, vector):
            key = {"class": name, "id": str(uuid.uuid5(uuid.NAMESPACE_OID, str(number))), "tenant": tenant}
            return key | {"properties": {"n": number}, "vector": vector.tolist()}

        return [one(number, vector) for number, vector in enumerate(vectors, first)]

    def write(self, name, vectors, first=0, tenant=None):
        for start in range(0, len(vectors), 100):
            self.servers.write(name, self.objects(name, vectors[start : start + 100], first + start, tenant))

    def tenants(self, name):
        return {it["name"]: it["activityStatus"] for it in self.servers.call("GET", f"schema/{name}/tenants")}

    def compressed(self, name, tenants=(None,)):
        """Activates and loads the shards, and returns their flags."""
        for tenant in tenants:
            if tenant:
                self.servers.set_tenant(name, tenant, "ACTIVE")
            self.servers.call("GET", f"objects?class={name}&limit=1&tenant={tenant or ''}")
        return [it["compressed"] for it in sorted(self.servers.shards(name), key=lambda it: it["name"])]

    def recall(self, name, vectors, queries):
        found = 0
        for query in queries:
            text = f"{{Get{{{name}(nearVector:{{vector:{query.tolist()}}},limit:10){{n}}}}}}"
            hits = self.servers.call("POST", "graphql", {"query": text})["data"]["Get"][name]
            found += len({it["n"] for it in hits} & set(np.argsort(-(vectors @ query))[:10].tolist()))
        return found / (10 * len(queries))

    def start(self, words):
        command = [self.program, "col", *words.split(), "--url", self.servers.url(1), "--grpc-url", self.servers.grpc_url(1)]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(command, cwd=self.folder, env=env, text=True, **pipes)

    def run(self, words, codes=(0,)):
        with self.start(words) as process:
            text = process.communicate()[0]
        with (self.folder / "output.log").open("a") as log:
            print(f"$ col {words}", text, sep="\n", file=log)
        assert process.returncode in codes, f"`col {words.split()[0]}` ended with {process.returncode}: {text[-300:]}"
        return text

    def kill_in_training(self, words, to_train=1):
        """Returns whether the server was still training some of the `to_train` shards."""
        blocks_writes = self.servers.version() < (1, 40)
        with self.start(f"{words} -v") as process:
            try:
                assert any(TRAINING in line for line in process.stdout), "the job has not trained"
                while process.poll() is None:
                    shards = self.servers.shards("Target")
                    trained = sum(it["compressed"] for it in shards)
                    is_busy = any(it["vectorIndexingStatus"] == "READONLY" for it in shards)
                    # From 1.40 on, a shard stays writable, so only a part of the trained shards shows a training.
                    is_busy |= not blocks_writes and 0 < trained < to_train
                    if is_busy or trained:
                        return is_busy
            finally:
                process.kill()
        raise AssertionError("the job has ended before the kill")

    def words(self, job):
        """The command that writes `Target`."""
        if job != "restore":
            return f"copy Source Target --activate-tenants --resume {'--sync' * (job == 'sync')}"
        self.run("backup Source -o out --format jsonl --activate-tenants")
        return f"restore {next((self.folder / 'out').glob('Source*'))} --name Target --resume"


def growth(scene, job, settings, count, is_trained):
    """After the same growth with other topics, the target has the recall of the source."""
    first = scene.random(count, 64) if is_trained else scene.topic(count, 64, 0.05)
    scene.create(settings)
    scene.write("Source", first)
    if is_trained:
        scene.servers.train("Source")
    scene.run(scene.words(job))
    later = np.vstack([scene.topic(250, 64, 0.4) for _ in range(8)])
    for name in ("Source", "Target"):
        scene.write(name, later, count)
    source, target = (scene.recall(name, np.vstack([first, later]), later[::10]) for name in ("Source", "Target"))
    facts = f"recall {source:.3f} in the source and {target:.3f} in the target"
    assert target >= source - 0.02, facts
    assert scene.compressed("Target") == [is_trained], f"compressed is not {is_trained}; {facts}"
    return facts


def tenants(scene, job, is_killed):
    """Each tenant is trained as in the source: large or small, active or inactive."""
    sizes = {"a": 400, "b-trained": 1500, "c": 1500, "d-cold": 400, "e-cold-trained": 400, "f-trained": 400, "g": 0}
    scene.create(quantizer("pq", 1000, segments=16), tenants=sizes)
    for is_trained in (True, False):
        for name, size in sizes.items():
            if name.endswith("trained") == is_trained:
                scene.write("Source", scene.random(size, 64), tenant=name)
            elif is_trained:
                scene.servers.set_tenant("Source", name, "INACTIVE")
        if is_trained:
            scene.servers.train("Source")
            for name in sizes:
                scene.servers.set_tenant("Source", name, "ACTIVE")
    for name in ("d-cold", "e-cold-trained"):
        scene.servers.set_tenant("Source", name, "INACTIVE")
    words, facts = f"{scene.words(job)} --batch-size 200", ""
    if is_killed:
        assert scene.kill_in_training(words, to_train=3), "the kill came after the training"
        facts = f"killed with the tenants {scene.tenants('Target')}"
    scene.run(words)
    assert scene.tenants("Target") == scene.tenants("Source"), scene.tenants("Target")
    source, target = (scene.compressed(name, sizes) for name in ("Source", "Target"))
    assert target == source == [name.endswith("trained") for name in sizes], f"{source} in the source, {target} in the target"
    scene.run("check Target")
    return facts


def standby(scene):
    """A sync trains the standby once the source is trained."""
    scene.create(quantizer("sq"))
    scene.write("Source", scene.random(300, 16))
    scene.run(scene.words("sync"))
    assert scene.compressed("Target") == [False], "the first sync has trained"
    scene.servers.train("Source")
    scene.run(scene.words("sync"))
    assert scene.compressed("Target") == [True], "the second sync has not trained"


def memory(scene, is_killed):
    """A collection that was trained early is restored within the GOMEMLIMIT of its source."""
    scene.servers.limit_memory(LARGE_LIMIT_MIB)
    out, facts = scene.folder.parent / "large", ""
    if not out.exists():
        # Small whole numbers are quick to send.
        vectors = scene.rng.integers(-9, 10, (LARGE, LARGE_DIMENSIONS), np.int8)
        scene.create(quantizer("sq", 2000) | {"efConstruction": 16, "maxConnections": 8})
        scene.write("Source", vectors[:2000])
        scene.servers.train("Source")
        scene.write("Source", vectors[2000:], 2000)
        scene.run(f"backup Source -o {out} --format jsonl")
        scene.servers.delete_all()
    scene.servers.restart(1, kill=False)
    words = f"restore {next(out.glob('Source*'))} --name Target --resume --retry-for 30s"
    if is_killed:
        facts = f"killed {'during' if scene.kill_in_training(words) else 'right after'} the training"
    scene.run(words)
    assert scene.compressed("Target") == [True], "not compressed"
    return facts


def near_duplicates(scene):
    """HFresh does not return every one of many near-duplicates. That fails no restore, and hides no cut batch."""
    scene.create({}, "hfresh")
    scene.write("Source", np.vstack([scene.topic(1000, 64, 0.03), scene.random(200, 64)]))
    scene.servers.call("POST", "aliases", {"alias": "Live", "class": "Source"})
    try:
        text = scene.run(f"{scene.words('restore')} --verify --switch-alias Live --force")
        name = scene.servers.call("GET", "aliases/Live")["class"]
    finally:
        scene.servers.call("DELETE", "aliases/Live")
    assert name != "Source", "the alias has not moved"
    assert scene.servers.version() >= (1, 40) or "could not be checked" in text, text
    for attempt in range(12):
        # An application loses the connection during a batch, and sends the batch again.
        vectors, first = scene.random(300, 64), 2000 + 300 * attempt
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", scene.servers.port(1))) as connection:
            body = json.dumps({"objects": scene.objects(name, vectors, first)})
            connection.request("POST", "/v1/batch/objects", body, {"Content-Type": "application/json"})
            time.sleep(0.01 * (attempt + 1))
        time.sleep(0.5)  # Nothing tells when the server has ended the cancelled request.
        scene.write(name, vectors, first)
        holes = 0
        for number, vector in enumerate(vectors, first):
            text = f"{{Get{{{name}(nearVector:{{vector:{vector.tolist()}}},limit:10){{n}}}}}}"
            holes += {"n": number} not in scene.servers.call("POST", "graphql", {"query": text})["data"]["Get"][name]
        if holes:
            text = scene.run(f"check {name}", codes=(13,))
            assert f"missing from the index: {holes} object" in text, f"{holes} holes: {text}"
            return f"{holes} holes of a cut batch are named"
    raise AssertionError("no cut has left a hole")


def equal_vectors(scene):
    """Equal vectors cut other objects off in HNSW. The restore stops early, and both commands name the cause."""
    scene.create({})
    scene.write("Source", np.vstack([np.tile(scene.random(1, 32), (490, 1)), scene.random(1410, 32)]))
    text = scene.run("check Source", codes=(13,))
    assert "have the same vector" in text and "--repair" not in text, text
    text = scene.run(f"{scene.words('restore')} --verify")
    rewrites, is_cut_off = text.count("index objects of"), "indexed, but not reached by a search" in text
    assert rewrites <= 2 and is_cut_off == ("have the same vector" in text), text
    return f"{rewrites} rewrites; {'some objects stay' if is_cut_off else 'no object stays'} cut off"


CASES = {
    "untrained-sq": (growth, "restore", quantizer("sq"), 7, False),
    "untrained-pq": (growth, "restore", quantizer("pq", segments=16), 300, False),
    "untrained-copy": (growth, "copy", quantizer("sq"), 7, False),
    "trained-sq": (growth, "restore", quantizer("sq", 500), 1000, True),
    "tenants": (tenants, "restore", False),
    "tenants-killed": (tenants, "restore", True),
    "tenants-copy-killed": (tenants, "copy", True),
    "tenants-sync": (tenants, "sync", False),
    "standby": (standby,),
    "near-duplicates": (near_duplicates,),
    "equal-vectors": (equal_vectors,),
    "memory": (memory, False),
    "memory-killed": (memory, True),
}


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.36 or later")
    parser.add_argument("names", nargs="*", metavar="CASE", help=f"default: all of {' '.join(CASES)}")
    options, failed = parser.parse_intermixed_args(), 0
    if unknown := set(options.names) - set(CASES):
        parser.error(f"there is no case {unknown.pop()}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # stops the server, too
    folder = Path(tempfile.mkdtemp(prefix="elysiactl-indexes-"))
    with Servers(options.server, folder / "server", 1, False, options.port) as servers:
        for name in options.names or CASES:
            (case, *arguments), began, verdict = CASES[name], time.monotonic(), "ok"
            if case is not memory:
                servers.limit_memory(MEMORY_LIMIT_MIB)
            try:
                facts = case(Scene(servers, options.program, folder / name), *arguments)
            except Exception as error:  # noqa: BLE001 - whatever fails in one case, the others still run
                (folder / f"{name}.log").write_text(traceback.format_exc())
                verdict, facts, failed = "FAILED", " ".join(str(error).split())[:400], failed + 1
            print(f"{verdict:7} {name}  {time.monotonic() - began:.0f} s  {facts or ''}", flush=True)
            servers.delete_all()
    if failed:
        sys.exit(f"the output of the program and the server is in {folder}")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
