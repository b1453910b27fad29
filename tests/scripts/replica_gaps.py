#!/usr/bin/env python3
"""Backs up collections of three real nodes while an application inserts, directly and behind nginx.

    tests/scripts/replica_gaps.py target/release/elysiactl ./weaviate healthy gaps

`healthy`: every backup exits 0 and has all earlier objects.
`gaps`: the third node has missed 120 objects of a collection with single writes, and 4,000 of one with batches. No backup
may exit 0 without them. With background repair, each must exit 0.
"""

import contextlib
import itertools
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import NODES, Cluster, call, wait_until
from command_line import common_parser
from replicas import STALE, Collection

BALANCER = 0
# The number of objects in each write, the seconds between two writes, and the number of objects that a replica misses.
LOADS = {"single": (1, 0.05, 120), "batches": (100, 2, 4_000)}


@contextlib.contextmanager
def inserting(collection, load):
    """An application inserts through all nodes in turn until the block ends."""
    size, pause, _ = LOADS[load]
    stop = threading.Event()

    def insert():
        for node in itertools.cycle(NODES):
            objects = [collection.object(collection.new_key(), 1) for _ in range(size)]
            call(collection.cluster.port(node), "POST", "batch/objects", {"objects": objects})
            if stop.wait(pause):
                return

    writer = threading.Thread(target=insert)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


class Trial:
    def __init__(self, options, cluster, folder):
        self.options, self.cluster, self.folder = options, cluster, Path(folder)
        self.numbers = itertools.count()
        self.failures = 0

    def back_up(self, collection, node):
        """Returns the exit code, the number of the ledger's objects that the archive lacks, the seconds and the output."""
        home = self.folder / f"backup{next(self.numbers)}"
        home.mkdir()
        command = [self.options.program, "--url", self.cluster.url(node), "--grpc-url", self.cluster.grpc_url(node)]
        command += ["col", "backup", collection.name, "--output", home / "out", "--format", "json", "--compression", "none"]
        command += ["--retry-for", self.options.retry_for, *self.options.flags.split()]
        began = time.monotonic()
        env = {"PATH": os.environ["PATH"], "HOME": str(home)}
        ended = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        seconds = time.monotonic() - began
        archives = sorted((home / "out").glob("C*.json"))
        objects = json.loads(archives[-1].read_text())["objects"] if archives else []
        lacking = collection.ledger.keys() - {(it.get("tenant") or "", it["id"]) for it in objects}
        return ended.returncode, len(lacking), seconds, ended.stderr

    def judge(self, what, results, must_succeed):
        codes = Counter(code for code, *_ in results)
        wrong = [it for it in results if (it[0] == 0 and it[1] > 0) or (it[0] != 0 and must_succeed)]
        longest = max(seconds for _, _, seconds, _ in results)
        print(f"{what:32} exit codes {dict(codes)}, {len(wrong)} wrong, at most {longest:.0f} s", flush=True)
        for code, lacking, _, output in wrong:
            print(f"exit {code}, and the archive lacks {lacking}:\n{output}")
        self.failures += len(wrong)

    def collection(self, has_tenants):
        return Collection(self.cluster, "TimeBasedResolution", has_tenants).create(400)

    def healthy(self):
        for node in (STALE, BALANCER):
            results = []
            for load, has_tenants in (("single", node == BALANCER), ("batches", node == STALE)):
                collection = self.collection(has_tenants)
                with inserting(collection, load), ThreadPoolExecutor(self.options.at_once) as pool:
                    results += pool.map(self.back_up, [collection] * (self.options.backups // 2), itertools.repeat(node))
                collection.drop()
            self.judge(f"healthy, {way_to(node)}", results, must_succeed=True)

    def gaps(self):
        ways = itertools.product(LOADS, (STALE, BALANCER))
        cases = [(load, node, self.collection(has_tenants=(load == "single") == (node == STALE))) for load, node in ways]
        self.cluster.stop(STALE)
        wait_until("the node is not seen to be down", lambda: self.cluster.healthy(1) == 2)
        for load, _, collection in cases:
            collection.write([collection.new_key() for _ in range(LOADS[load][2])], 0)
        self.cluster.launch(STALE)
        self.cluster.wait_for_all()

        def back_up_in_use(case):
            load, node, collection = case
            with inserting(collection, load):
                return self.back_up(collection, node)

        with ThreadPoolExecutor(len(cases)) as pool:
            results = list(pool.map(back_up_in_use, cases))
        for (load, node, collection), result in zip(cases, results, strict=True):
            self.judge(f"gap, {load}, {way_to(node)}", [result], must_succeed=self.cluster.background_repair)
            collection.drop()


def way_to(node):
    return "behind nginx" if node == BALANCER else "directly"


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.37 or later")
    parser.add_argument("scenarios", nargs="+", choices=("healthy", "gaps"))
    parser.add_argument("--background-repair", action="store_true")
    parser.add_argument("--without-graphql", action="store_true")
    parser.add_argument("--backups", type=int, default=20, help="the number of healthy backups by each way")
    parser.add_argument("--at-once", type=int, default=5, help="the number of healthy backups at the same time")
    parser.add_argument("--retry-for", default="10m", help="passed on")
    parser.add_argument("--flags", default="", help="more flags for each backup, such as --flags=--verify")
    options = parser.parse_intermixed_args()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(options.server, folder, options.port, options.background_repair)
        cluster.settings["DISABLE_GRAPHQL"] = str(options.without_graphql).lower()
        with cluster:
            cluster.start_balancer()
            trial = Trial(options, cluster, folder)
            for scenario in options.scenarios:
                getattr(trial, scenario)()
    return int(trial.failures > 0)


if __name__ == "__main__":
    sys.exit(main())
