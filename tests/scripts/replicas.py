#!/usr/bin/env python3
"""Runs elysiactl against three real nodes, and judges it by a ledger of acknowledged writes and by listing each replica.

    tests/scripts/replicas.py target/release/elysiactl ./weaviate stale restore deletions writers moves

Each line of the output is one run. The exit code is 1 if a run ended with 0 and wrong data that it did not mark as
unproven, or if it failed although the server or --node-url could have healed the replica.
"""

import http.client
import itertools
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import NODES, Cluster, call, must, wait_until
from command_line import common_parser

STRATEGIES = ("TimeBasedResolution", "NoAutomatedResolution", "DeleteOnConflict")
STALE = 3
NAMES = itertools.count()


def value_of(listed):
    """The value of an object; -1 if its property or its vector is damaged."""
    value = listed["properties"].get("value")
    return value if listed.get("vector") == [1, value] else -1


class Collection:
    """A collection with three replicas. Its ledger maps (tenant, id) to the acknowledged value."""

    def __init__(self, cluster, strategy, has_tenants, name=None):
        self.cluster, self.strategy, self.has_tenants = cluster, strategy, has_tenants
        self.name = name or f"C{next(NAMES)}"
        self.tenants = ["a", "b"] if has_tenants else [""]
        self.ledger = {}

    def __str__(self):
        return f"{self.strategy:21} {'tenants' if self.has_tenants else 'plain':7}"

    def named(self, name):
        return Collection(self.cluster, self.strategy, self.has_tenants, name)

    def create(self, objects):
        replication = {"factor": 3, "deletionStrategy": self.strategy, "asyncEnabled": self.cluster.background_repair}
        definition = {
            "class": self.name,
            "properties": [{"name": "value", "dataType": ["int"]}],
            "vectorIndexType": "flat",
            "replicationConfig": replication,
            "multiTenancyConfig": {"enabled": self.has_tenants},
        }
        must(self.cluster.port(1), "POST", "schema", definition)
        if self.has_tenants:
            must(self.cluster.port(1), "POST", f"schema/{self.name}/tenants", [{"name": name} for name in self.tenants])
        self.write([self.new_key() for _ in range(objects)], 0, "ALL")
        return self

    def drop(self):
        must(self.cluster.port(1), "DELETE", f"schema/{self.name}")

    def new_key(self):
        return random.choice(self.tenants), str(uuid.uuid4())

    def object(self, key, value, name=None):
        tenant = {"tenant": key[0]} if key[0] else {}
        return {"class": name or self.name, "id": key[1], "properties": {"value": value}, "vector": [1, value]} | tenant

    def write(self, keys, value, level="QUORUM"):
        objects = [self.object(key, value) for key in keys]
        reply = must(self.cluster.port(1), "POST", f"batch/objects?consistency_level={level}", {"objects": objects})
        if any("errors" in result["result"] for result in reply):
            raise RuntimeError(reply[0]["result"])
        self.ledger |= dict.fromkeys(keys, value)

    def delete(self, keys, level="QUORUM"):
        for key in keys:
            must(self.cluster.port(1), "DELETE", f"objects/{self.name}/{key[1]}?tenant={key[0]}&consistency_level={level}")
            del self.ledger[key]

    def change(self):
        """Inserts, updates and deletes; as many insertions as deletions in one of three collections."""
        keys = random.sample(sorted(self.ledger), 120)
        self.write([self.new_key() for _ in range(random.choice((20, 40, 40)))], 1)
        self.write(keys[:100], 2)
        self.delete(keys[100:])

    def replica(self, node):
        """What the replica on a node holds. A listing repairs nothing."""
        found = {}
        for tenant in self.tenants:
            after = ""
            while page := must(self.cluster.port(node), "GET", self.page(tenant, after))["objects"]:
                found |= {(tenant, it["id"]): value_of(it) for it in page}
                after = page[-1]["id"]
        return found

    def page(self, tenant, after):
        return f"objects?class={self.name}&limit=2000&include=vector&after={after}" + (f"&tenant={tenant}" if tenant else "")

    def majority(self):
        replicas = [self.replica(node) for node in NODES]
        keys = set().union(*replicas)
        held = {key: [replica[key] for replica in replicas if key in replica] for key in keys}
        return {key: max(values) for key, values in held.items() if len(values) >= 2}


class Writers:
    """Eight writers with their own objects. A write that got no clear answer may or may not count."""

    kinds = ("insert", "insert", "update", "delete")

    def __init__(self, collection, name, rate):
        self.collection, self.name, self.pause = collection, name, 8 / rate
        self.uncertain, self.touched = {}, set()
        self.stop = threading.Event()
        keys = sorted(collection.ledger)
        self.threads = [threading.Thread(target=self.run, args=(number, keys[number::16])) for number in range(8)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def run(self, number, keys):
        port, ledger = self.collection.cluster.port(NODES[number % 3]), self.collection.ledger
        for value in itertools.count(10):
            if self.stop.wait(self.pause * random.random() * 2):
                return
            kind = random.choice(self.kinds)
            key = self.collection.new_key() if kind == "insert" or not keys else keys.pop(random.randrange(len(keys)))
            self.touched.add(key)
            value = None if kind == "delete" else value
            if not self.send(port, key, value):
                self.uncertain[key] = value
            elif value is None:
                ledger.pop(key, None)
            else:
                ledger[key] = value
                keys.append(key)

    def send(self, port, key, value):
        try:
            if value is None:
                return call(port, "DELETE", f"objects/{self.name}/{key[1]}?tenant={key[0]}")[0] == 204
            status, reply = call(port, "POST", "batch/objects", {"objects": [self.collection.object(key, value, self.name)]})
        except (OSError, http.client.HTTPException):
            return False
        return status == 200 and "errors" not in reply[0]["result"]


def differences(found, ledger, uncertain=None):
    """What is wrong, in words; empty if nothing is."""
    wrong = [key for key in set(found) | set(ledger) if found.get(key) != ledger.get(key)]
    wrong = [key for key in wrong if (uncertain or {}).get(key, "certain") != found.get(key)]
    kinds = ["missing" if key not in found else "resurrected" if key not in ledger else "stale" for key in wrong]
    return ", ".join(f"{kinds.count(kind)} {kind}" for kind in sorted(set(kinds)))


class Trial:
    def __init__(self, options, cluster, folder):
        self.options, self.cluster, self.folder = options, cluster, Path(folder)
        self.failures = 0

    def run(self, node, *words):
        """Starts the program through a node, or through the balancer."""
        node = 0 if self.options.balancer else node
        command = [self.options.program, "--url", self.cluster.url(node), "--grpc-url", self.cluster.grpc_url(node)]
        command += ["--state-dir", self.folder / "state", "--no-input", "col", *words, "--retry-for", self.options.retry_for]
        if self.options.node_urls:
            command += [word for node in NODES for word in ("--node-url", self.cluster.url(node))]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        return subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def finish(self, process):
        output, _ = process.communicate()
        if self.options.verbose:
            print(output)
        return process.returncode, output

    def judge(self, what, collection, result, wrong, expected=0):
        code, output = result
        may_fail = not (self.options.node_urls or self.cluster.background_repair)
        if code == 0 and wrong:
            verdict = f"unproven ({wrong})" if "replicas: unproven" in output and what == "writers" else f"WRONG: {wrong}"
        elif code != expected:
            verdict = "refused" if may_fail else "FAILED"
        else:
            verdict = "exact, unproven" if "replicas: unproven" in output else "exact"
        print(f"{what:8} {collection} exit {code:2}  {verdict}", flush=True)
        if verdict.startswith(("WRONG", "FAILED")):
            self.failures += 1
            print(output)

    def collections(self, objects=400):
        kinds = itertools.product(self.options.strategies, (False, True))
        return [Collection(self.cluster, strategy, has_tenants).create(objects) for strategy, has_tenants in kinds]

    def backup(self, node, collection, folder, *words):
        path = self.folder / f"{collection.name}-{folder}"
        command = ["backup", collection.name, "--output", path, "--format", "json", "--compression", "none", *words]
        return self.finish(self.run(node, *command)), path

    def archived(self, path):
        file = next(path.glob("C*.json*"), None)
        if file is None:
            return {}
        text = file.read_bytes() if file.suffix == ".json" else subprocess.check_output(["zstd", "-dc", file])
        return {(it.get("tenant") or "", it["id"]): it["properties"]["value"] for it in json.loads(text)["objects"]}

    def make_stale(self, collections):
        """The third node misses writes. Without background repair it also keeps tombstones of objects that return."""
        returning = {}
        for collection in collections if not self.cluster.background_repair else ():
            returning[collection] = random.sample(sorted(collection.ledger), 3)
            collection.delete(returning[collection], "ALL")
        self.cluster.stop(STALE)
        wait_until("the node is not seen to be down", lambda: self.cluster.healthy(1) == 2)
        for collection in collections:
            collection.change()
            if collection in returning:
                collection.write(returning[collection], 3)
        self.cluster.launch(STALE)
        self.cluster.wait_for_all()

    def stale(self):
        """Every kind of read through a node that has just returned."""
        for read in self.options.reads:
            collections = self.collections()
            if read in ("diff", "verify"):
                for collection in collections:
                    self.backup(1, collection, "old")
            if read == "sync":
                for collection in collections:
                    self.stale_sync(collection)
            self.make_stale(collections)
            with ThreadPoolExecutor(len(collections)) as pool:
                results = list(pool.map(getattr(self, f"stale_{read}"), collections))
            for collection, (result, wrong) in zip(collections, results):
                if result[0] != 0 or read != "clear":
                    damage = differences(collection.majority(), collection.ledger)
                    result, wrong = ((0, result[1]), f"the source has {damage}") if damage else (result, wrong)
                self.judge(read, collection, result, wrong, expected=13 if read in ("diff", "verify") else 0)
                collection.drop()
                collection.named(f"{collection.name}Copy").drop()

    def repairs(self):
        """A backup through a node that is up to date makes the server repair the stale one. That must damage nothing."""
        collections = self.collections()
        self.make_stale(collections)
        for collection in collections:
            result, path = self.backup(1, collection, "new")
            damaged = sum(value == -1 for node in NODES for value in collection.replica(node).values())
            if damaged:
                self.judge("repairs", collection, (0, result[1]), f"{damaged} damaged objects")
            else:
                self.judge("repairs", collection, result, differences(self.archived(path), collection.ledger))
            collection.drop()

    def stale_backup(self, collection):
        result, path = self.backup(STALE, collection, "new", "--verify")
        return result, differences(self.archived(path), collection.ledger)

    def stale_copy(self, collection, *words):
        copy = collection.named(f"{collection.name}Copy")
        result = self.finish(self.run(STALE, "copy", collection.name, copy.name, *words))
        return result, result[0] == 0 and self.wrong_replica(copy, collection.ledger)

    def stale_sync(self, collection):
        return self.stale_copy(collection, "--sync")

    def stale_diff(self, collection):
        old = next((self.folder / f"{collection.name}-old").glob("C*.json"))
        return self.finish(self.run(STALE, "diff", old, collection.name)), "an old archive is called equal"

    def stale_verify(self, collection):
        old = next((self.folder / f"{collection.name}-old").glob("C*.json"))
        return self.finish(self.run(STALE, "verify", old, "--live")), "an old archive is called equal"

    def stale_clear(self, collection):
        path = self.folder / f"{collection.name}-cleared"
        result = self.finish(self.run(STALE, "clear", collection.name, "--force", "--backup-to", path))
        return result, differences(self.archived(path), collection.ledger)

    def wrong_replica(self, collection, ledger, uncertain=None):
        wrong = {node: differences(collection.replica(node), ledger, uncertain) for node in NODES}
        return "; ".join(f"node {node}: {what}" for node, what in wrong.items() if what)

    def restore(self):
        """A node dies while the objects are written, and returns later."""
        collections = self.collections(1500)
        copies = [collection.named(f"{collection.name}Copy") for collection in collections]
        archives = [next(self.backup(1, collection, "all")[1].glob("C*.json")) for collection in collections]
        words = ("--rate", "100/s", "--batch-size", "50")
        running = [self.run(1, "restore", file, "--name", copy.name, *words) for file, copy in zip(archives, copies)]
        wait_until("nothing is restored", lambda: all(copy.replica(1) for copy in copies))
        self.cluster.stop(STALE, kill=True)
        time.sleep(20)
        self.cluster.launch(STALE)
        self.cluster.wait_for_all()
        for collection, copy, process in zip(collections, copies, running):
            result = self.finish(process)
            self.judge("restore", collection, result, self.wrong_replica(copy, collection.ledger))
            collection.drop()
            copy.drop()

    def deletions(self):
        """A replace deletes most objects. The last replica gets each deletion a moment after the reply."""
        for collection in self.collections():
            archive, wanted = next(self.backup(1, collection, "all")[1].glob("C*.json")), dict(collection.ledger)
            collection.write([collection.new_key() for _ in range(2000)], 1, "ALL")
            result = self.finish(self.run(1, "restore", archive, "--replace", "--force"))
            self.judge("deletions", collection, result, self.wrong_replica(collection, wanted))
            collection.drop()

    def writers(self):
        """A backup through a stale node while applications write. What they do not touch must be right."""
        for collection in self.collections():
            self.make_stale([collection])
            before = dict(collection.ledger)
            with Writers(collection, collection.name, self.options.rate) as writers:
                result, path = self.backup(STALE, collection, "new")
            found, before = ({k: v for k, v in it.items() if k not in writers.touched} for it in (self.archived(path), before))
            self.judge("writers", collection, result, differences(found, before))
            collection.drop()

    def moves(self):
        """Moves under eight writers, in turn through the leader and through a follower."""
        refusals = []
        kinds = itertools.cycle(itertools.product(self.options.strategies, (False, True), (True, False)))
        for _, (strategy, has_tenants, through_leader) in zip(range(self.options.moves), kinds):
            source = Collection(self.cluster, strategy, has_tenants).create(300)
            target, alias, leader = source.named(f"{source.name}Copy"), f"{source.name}Alias", self.cluster.leader()
            must(self.cluster.port(1), "POST", "aliases", {"alias": alias, "class": source.name})
            words = ["copy", source.name, target.name, "--block-writes", "--switch-alias", alias, "--force", "--json"]
            words += ["--drain", self.options.drain] if self.options.drain else []
            with Writers(source, alias, self.options.rate) as writers:
                result = self.finish(self.run(leader if through_leader else leader % 3 + 1, *words))
            wrong = result[0] == 0 and differences(target.majority(), source.ledger, writers.uncertain)
            if result[0] == 0 and must(self.cluster.port(1), "GET", f"aliases/{alias}")["class"] != target.name:
                wrong = "the alias was not switched"
            self.judge("leader" if through_leader else "follower", source, result, wrong)
            reports = (json.loads(path.read_text()) for path in (self.folder / "state").glob("**/report.json"))
            own = [it for report in reports for it in report.get("collections", ()) if it.get("source") == source.name]
            refusals += [it["writes_blocked_ms"] for it in own if it["writes_blocked_ms"]]
            must(self.cluster.port(1), "DELETE", f"aliases/{alias}")
            source.drop()
            target.drop()
        if refusals:
            print(f"writes were refused for {statistics.median(refusals)} ms (median), at most {max(refusals)} ms")


def main():
    parser = common_parser(__doc__)
    parser.add_argument("scenarios", nargs="+", choices=("stale", "repairs", "restore", "deletions", "writers", "moves"))
    parser.add_argument("--background-repair", action="store_true")
    parser.add_argument("--balancer", action="store_true", help="go through nginx, which alternates with each request")
    parser.add_argument("--node-urls", action="store_true", help="pass the address of each node")
    parser.add_argument("--strategies", type=lambda text: text.split(","), default=STRATEGIES)
    parser.add_argument("--reads", type=lambda text: text.split(","), default=("backup", "copy", "sync", "diff", "verify", "clear"))
    parser.add_argument("--moves", type=int, default=12, help="the number of moves")
    parser.add_argument("--rate", type=float, default=80, help="writes per second of all writers together")
    parser.add_argument("--drain", help="passed on to a move")
    parser.add_argument("--retry-for", default="3m", help="passed on")
    parser.add_argument("--verbose", action="store_true", help="print the output of every run")
    options = parser.parse_intermixed_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(options.server, folder, options.port, options.background_repair) as cluster,
    ):
        if options.balancer:
            cluster.start_balancer()
        trial = Trial(options, cluster, folder)
        for scenario in options.scenarios:
            getattr(trial, scenario)()
    return int(trial.failures > 0)


if __name__ == "__main__":
    sys.exit(main())
