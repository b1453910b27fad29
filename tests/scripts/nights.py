#!/usr/bin/env python3
"""Runs the nightly line of the manual on real servers, while tenants come, sleep, wake and go.

    TMPDIR=/dev/shm tests/scripts/nights.py target/release/elysiactl ./weaviate --nodes 3 --nights 100 --tenants 200

Every night must exit with 0 and leave the last seven archives. Those of the last night are restored, and compared with a
ledger of all writes. The exit code is 1 after any finding, and the folder with the logs then stays.
"""

import collections
import json
import math
import random
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cluster import NODES, Cluster, call, must
from command_line import common_parser

PAGE = Path(__file__).parents[2] / "docs/backup.md"
KEPT = 7
# These never sleep or go. The first imports all its objects again and again; the second sends the slow batches.
IMPORTER, SLOW = "a-importer", "b-slow"


def vector(version):
    return [1, version, version % 17]


class Vectorizer(BaseHTTPRequestHandler):
    """Holds a batch back after the server has given it its time."""

    has_request, may_answer = threading.Event(), threading.Event()

    def do_POST(self):
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        self.has_request.set()
        self.may_answer.wait(40)  # The server gives up after 50 seconds.
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"embeddings": [vector(int(re.findall(r"\d+", it)[-1])) for it in texts]}).encode())

    def log_message(self, *_):
        pass


class Ledger:
    """The versions of each object; `None` is its absence."""

    def __init__(self):
        self.writes = collections.defaultdict(lambda: [(0, 0, None)])

    def record(self, key, version, sent, is_acknowledged=True):
        self.writes[key].append((sent, time.monotonic() if is_acknowledged else math.inf, version))

    def possible(self, key, start, end):
        """The versions that a read between these times may find."""
        writes = self.writes[key]
        last = max(at for at, (_, acknowledged, _) in enumerate(writes) if acknowledged < start)
        return {version for sent, _, version in writes[last:] if sent < end}


class Application:
    """A service with one tenant for each customer."""

    def __init__(self, port, nodes, vectorizer, seed):
        self.port, self.random, self.ledger = port, random.Random(seed), Ledger()
        self.numbers = iter(range(1, 1 << 24))
        self.tenants, self.ids, self.counts = {}, collections.defaultdict(set), collections.Counter()
        # The tenants that were changed tonight, and those among them that were woken after the backup's last look at them.
        self.changed, self.contested = set(), set()
        self.refusals = []
        definition = {
            "class": "Shop",
            "vectorizer": "text2vec-ollama",
            "moduleConfig": {"text2vec-ollama": {"apiEndpoint": vectorizer, "model": "slow"}},
            "vectorIndexType": "flat",
            "vectorIndexConfig": {"distance": "l2-squared"},
            "properties": [{"name": "text", "dataType": ["text"], "indexSearchable": False}],
            "multiTenancyConfig": {"enabled": True},
            "replicationConfig": {"factor": nodes, "deletionStrategy": "TimeBasedResolution"},
        }
        must(port, "POST", "schema", definition)

    def new_id(self):
        return str(uuid.UUID(int=self.random.getrandbits(128), version=4))

    def put(self, tenant, ids, may_fail=False):
        versions, sent = {it: next(self.numbers) for it in ids}, time.monotonic()
        objects = [
            {"class": "Shop", "tenant": tenant, "id": it, "properties": {"text": f"version {version}"}}
            | ({} if tenant == SLOW else {"vector": vector(version)})
            for it, version in versions.items()
        ]
        status, reply = call(self.port, "POST", "batch/objects?consistency_level=ALL", {"objects": objects})
        is_acknowledged = status == 200 and not any(it["result"].get("errors") for it in reply)
        if not is_acknowledged and not may_fail:
            self.refusals.append(f"a write to {tenant} is refused: {reply}")
        for it, version in versions.items():
            self.ledger.record((tenant, it), version, sent, is_acknowledged)
        self.ids[tenant].update(ids)
        return is_acknowledged

    def set_state(self, tenant, state, method="PUT"):
        must(self.port, method, "schema/Shop/tenants", [{"name": tenant, "activityStatus": state}])
        self.tenants[tenant] = state
        self.changed.add(tenant)

    def some_tenant(self, *states):
        spared = self.changed | {IMPORTER, SLOW}
        return self.random.choice([it for it, state in self.tenants.items() if state in states and it not in spared] or [None])

    def come(self, tenant=None):
        tenant = tenant or f"t-{self.new_id()[:8]}"
        self.set_state(tenant, "HOT", "POST")
        self.put(tenant, [self.new_id() for _ in range(3)])

    def go(self):
        if tenant := self.some_tenant("HOT", "COLD"):
            sent = time.monotonic()
            must(self.port, "DELETE", "schema/Shop/tenants", [tenant])
            for it in self.ids.pop(tenant):
                self.ledger.record((tenant, it), None, sent)
            if self.tenants.pop(tenant) == "COLD":
                self.sleep()

    def sleep(self):
        if tenant := self.some_tenant("HOT"):
            self.set_state(tenant, "COLD")

    def wake(self):
        if tenant := self.some_tenant("COLD"):
            self.counts["woken while active"] += self.is_active(tenant)
            start = time.monotonic()
            self.set_state(tenant, "HOT")
            is_written = self.put(tenant, [self.new_id()], may_fail=True)
            # No program sees a write between its last count and its deactivation. These two requests take about as long as
            # ours did; a later deactivation is a finding.
            deadline = time.monotonic() + max(0.05, 2 * (time.monotonic() - start))
            while tenant not in self.contested:
                is_late = time.monotonic() > deadline
                if not self.is_active(tenant):
                    self.contested.add(tenant)
                elif is_late:
                    break
                time.sleep(0.01)
            # A node learns of an activation later than the leader.
            if not is_written and tenant not in self.contested:
                self.put(tenant, [self.new_id()])

    def is_active(self, tenant):
        return must(self.port, "GET", f"schema/Shop/tenants/{tenant}")["activityStatus"] == "HOT"

    def write(self):
        if tenant := self.some_tenant("HOT"):
            old, sent = self.random.choice(sorted(self.ids[tenant])), time.monotonic()
            status, _ = call(self.port, "DELETE", f"objects/Shop/{old}?tenant={tenant}&consistency_level=ALL")
            self.ledger.record((tenant, old), None, sent, status in (204, 404))
            self.put(tenant, [self.new_id()])

    def upsert(self):
        self.put(IMPORTER, sorted(self.ids[IMPORTER]))

    def land(self):
        Vectorizer.may_answer.set()

    def live(self, backup, seconds):
        """Does everything once, at random moments of the next seconds."""
        acts = [self.come, self.go, self.sleep, self.wake, self.write, self.upsert, self.land]
        self.random.shuffle(acts)
        start = time.monotonic()
        for act, moment in zip(acts, sorted(self.random.uniform(0, seconds) for _ in acts), strict=True):
            while not backup.done() and time.monotonic() < start + moment:
                time.sleep(0.01)
            self.counts[act.__name__] += not backup.done()
            act()

    def wrong_states(self):
        """Finds and corrects the tenants that the night has left in another state."""
        for tenant in must(self.port, "GET", "schema/Shop/tenants"):
            name, state = tenant["name"], tenant["activityStatus"]
            if state != self.tenants[name]:
                self.set_state(name, self.tenants[name])
                if name in self.contested:
                    self.counts["deactivated right after its wake"] += 1
                else:
                    yield f"tenant {name} is left {state}"


class Nights:
    def __init__(self, program, cluster, application):
        self.program, self.cluster, self.application = program, cluster, application
        self.line = re.search(r"^elysiactl (col backup --all .*--keep-last 7)", PAGE.read_text(), re.MULTILINE)[1]
        # The number, the start and the end of the night of each archive.
        self.archives = {}
        self.seconds = math.inf

    def run(self, line):
        cluster = self.cluster
        env = {"HOME": str(cluster.folder), "WEAVIATE_URL": cluster.url(1), "WEAVIATE_GRPC_URL": cluster.grpc_url(1)}
        ended = subprocess.run(
            [self.program, *line.split()], cwd=cluster.folder, env=env, capture_output=True, text=True, timeout=1800, check=False
        )
        with (cluster.folder / "program.log").open("a") as log:
            log.write(f"$ elysiactl {line}\n{ended.stderr}-> {ended.returncode}\n")
        return ended

    def night(self, number):
        """Yields the findings."""
        application = self.application
        for it in (application.changed, application.contested, Vectorizer.has_request, Vectorizer.may_answer):
            it.clear()
        with ThreadPoolExecutor() as pool:
            slow = pool.submit(application.put, SLOW, [min(application.ids[SLOW]), application.new_id()])
            if not Vectorizer.has_request.wait(60):
                raise TimeoutError("the server does not call the vectorizer")
            # The program reads the clock of the server in whole seconds.
            time.sleep(1.1)
            start = time.monotonic()
            backup = pool.submit(self.run, self.line)
            application.live(backup, self.seconds if number > 1 else 1)
            slow.result()
            ended, end = backup.result(), time.monotonic()
        self.seconds = min(self.seconds * 1.5, end - start)
        print(f"night {number}: exit code {ended.returncode} after {end - start:.1f} s", flush=True)
        if ended.returncode:
            yield ended.stderr
        while application.refusals:
            yield application.refusals.pop()
        yield from application.wrong_states()
        lines = map(json.loads, self.run("backups ls --from backups --json").stdout.splitlines())
        listed = {it["file"]: it["status"] for it in lines if it["type"] == "backup"}
        self.archives = {file: self.archives.get(file, (number, start, end)) for file in listed}
        found = sorted((self.archives[file][0], status) for file, status in listed.items())
        if found != [(it, "verified") for it in range(1, number + 1)][-KEPT:]:
            yield f"the archives of these nights are kept: {found}"

    def restore(self, file):
        """Yields the findings."""
        (number, start, end), port, ledger = self.archives[file], self.cluster.port(1), self.application.ledger
        name, found = f"Night{number}", {}
        ended = self.run(f"col restore backups/{file} --name {name} --replication-factor 1")
        if ended.returncode:
            yield ended.stderr
            return
        for tenant in must(port, "GET", f"schema/{name}/tenants"):
            if tenant["activityStatus"] != "HOT":
                must(port, "PUT", f"schema/{name}/tenants", [{"name": tenant["name"], "activityStatus": "HOT"}])
            for it in objects(port, name, tenant["name"]):
                version = int(it["properties"]["text"].split()[1])
                found[tenant["name"], it["id"]] = version if it.get("vector") == vector(version) else "another vector"
        for key in found.keys() | ledger.writes.keys():
            if found.get(key) not in (possible := ledger.possible(key, start, end)):
                yield f"{key} has {found.get(key)}, and not one of {possible}"
        must(port, "DELETE", f"schema/{name}")
        print(f"night {number}: {len(found)} objects restored", flush=True)


def objects(port, collection, tenant):
    """Waits for a tenant that another node is still activating."""
    path = f"objects?class={collection}&tenant={tenant}&include=vector&limit=10000"
    for _ in range(100):
        status, reply = call(port, "GET", path)
        if status == 200:
            return reply["objects"] or []
        time.sleep(0.2)
    raise RuntimeError(f"{path}: {reply}")


def findings(args, folder):
    vectorizer = ThreadingHTTPServer(("127.0.0.1", 0), Vectorizer)
    threading.Thread(target=vectorizer.serve_forever, daemon=True).start()
    cluster = Cluster(args.server, folder, args.port, background_repair=True)
    cluster.nodes, cluster.settings = NODES[: args.nodes], {"ENABLE_MODULES": "text2vec-ollama"}
    with cluster:
        application = Application(cluster.port(1), args.nodes, f"http://127.0.0.1:{vectorizer.server_port}", args.seed)
        application.land()
        for tenant in [IMPORTER, SLOW] + [None] * (args.tenants - 2):
            application.come(tenant)
        application.changed.clear()
        for _ in range(args.inactive):
            application.sleep()
        nights = Nights(args.program.resolve(), cluster, application)
        if args.node_urls:
            nights.line += "".join(f" --node-url {cluster.url(node)}" for node in cluster.nodes)
        for number in range(1, args.nights + 1):
            yield from (f"night {number}: {it}" for it in nights.night(number))
        for file in nights.archives:
            yield from (f"{file}: {it}" for it in nights.restore(file))
        print(f"during backups: {dict(application.counts)}")


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--nights", type=int, default=100)
    parser.add_argument("--tenants", type=int, default=200)
    parser.add_argument("--inactive", type=int, default=10, help="how many of the tenants sleep at a time")
    parser.add_argument("--node-urls", action="store_true", help="name each node, so that no night waits for a repair")
    parser.add_argument("--seed", type=int, default=1)
    args, count = parser.parse_args(), 0
    folder = Path(tempfile.mkdtemp(prefix="elysiactl-nights-"))
    print(f"data and logs are in {folder}", flush=True)
    for finding in findings(args, folder):
        count += 1
        print(f"FINDING: {finding}", flush=True)
    print(f"{count} findings")
    if count:
        sys.exit(1)
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
