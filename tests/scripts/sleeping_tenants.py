"""The case of `migration.py` in which an application wakes tenants, writes to them, and puts them to sleep.

Most tenants get visits of a few seconds. Some are in use from the start, and some wake during the job and stay in use.
The judge compares the target with the application's ledger of acknowledged writes.
"""

import concurrent.futures
import json
import random
import subprocess
import tempfile
import threading
import time
import uuid

from server import Server

OLD, NEW, ALIAS = (f"ElysiactlLiveMoveTenants{name}" for name in ["Old", "New", ""])
OBJECTS_OF_TENANT = 10
VISITORS = 3
SECONDS_BETWEEN_WRITES = 0.25
# The second at which each tenant wakes that then stays in use. The first two are active from the start.
WAKE_TIMES = [0, 0, 3, 8]
# The line after which each attempt is killed, and the most seconds in between.
KILLS = [("started:", 4), ("copying what was changed", 2), ("are blocked now", 0.2)]


def content(version):
    return {"views": version}, [version % 1000 + at / 4 for at in range(8)]


def as_object(collection, tenant, key, version):
    properties, vector = content(version)
    return {"class": collection, "tenant": tenant, "id": key, "properties": properties, "vector": vector}


def set_state(server, collection, tenants, state):
    for at in range(0, len(tenants), 50):
        server.call("PUT", f"schema/{collection}/tenants", [{"name": it, "activityStatus": state} for it in tenants[at : at + 50]])


def remove(server):
    for path in [f"aliases/{ALIAS}", f"schema/{OLD}", f"schema/{NEW}"]:
        server.send("DELETE", "/v1/" + path)


def load(server, tenants, replicas):
    """Creates the source, and returns the ledger: for each tenant, the version of each object."""
    schema = {"class": OLD, "vectorizer": "none", "properties": [{"name": "views", "dataType": ["int"]}]}
    server.call("POST", "schema", schema | {"multiTenancyConfig": {"enabled": True}, "replicationConfig": {"factor": replicas}})
    server.call("POST", "aliases", {"alias": ALIAS, "class": OLD})
    ledger = {tenant: {str(uuid.uuid4()): version for version in range(OBJECTS_OF_TENANT)} for tenant in tenants}
    for at in range(0, len(tenants), 20):
        some = tenants[at : at + 20]
        server.call("POST", f"schema/{OLD}/tenants", [{"name": it} for it in some])
        objects = [as_object(OLD, tenant, *it) for tenant in some for it in ledger[tenant].items()]
        server.call("POST", "batch/objects?consistency_level=ALL", {"objects": objects})
    set_state(server, OLD, tenants[WAKE_TIMES.count(0) :], "COLD")
    return ledger


class Client:
    """One thread of the application. No other thread uses its tenants."""

    def __init__(self, server, ledger, stop, seed):
        self.server, self.ledger, self.stop, self.dice = server, ledger, stop, random.Random(seed)
        self.writes, self.longest_wait, self.final = 0, 0, set()

    def set_state(self, tenant, state):
        """A request that fails is not repeated here, because the next write finds the tenant inactive."""
        collection = self.server.call("GET", f"aliases/{ALIAS}")["class"]
        self.server.send("PUT", f"/v1/schema/{collection}/tenants", json.dumps([{"name": tenant, "activityStatus": state}]))

    def write(self, tenant):
        """Inserts, updates or deletes one object through the alias, and repeats that until it is acknowledged."""
        versions, version = self.ledger[tenant], OBJECTS_OF_TENANT + self.writes
        # A second change of an object would hide that the first one was lost.
        free = [it for it in versions if it not in self.final]
        method = self.dice.choice(["POST", "POST", "PUT", "DELETE"]) if free else "POST"
        key = str(uuid.uuid4()) if method == "POST" else self.dice.choice(free)
        if method != "POST" or self.dice.random() < 0.3:
            self.final.add(key)
        body = None if method == "DELETE" else json.dumps(as_object(ALIAS, tenant, key, version))
        # Weaviate 1.39 itself undoes a deletion that one replica has missed when the tenant fell asleep.
        query = f"tenant={tenant}" + ("&consistency_level=ALL" if method == "DELETE" else "")
        began, is_repeated, is_stored = time.monotonic(), False, method != "POST"
        while True:
            if is_stored:
                status, reply = self.server.send("PUT" if body else "DELETE", f"/v1/objects/{ALIAS}/{key}?{query}", body)
            else:
                status, reply = self.server.send("POST", "/v1/objects", body)
            if status < 300 or (is_repeated and method == "DELETE" and status == 404):
                break
            is_missing = status == 404 or b"no object with id" in reply
            assert (method == "POST" or not is_missing) and time.monotonic() < began + 120, (method, tenant, key, status, reply)
            if is_missing or b"already exists" in reply:
                # A refused insert may be on one replica. Only an update that succeeds acknowledges it.
                is_stored = not is_missing
            elif status == 422 or b"not active" in reply:
                self.set_state(tenant, "HOT")
            is_repeated = True
            time.sleep(0.05)
        self.longest_wait = max(self.longest_wait, time.monotonic() - began)
        self.writes += 1
        versions[key] = version
        if method == "DELETE":
            del versions[key]

    def use(self, tenant, seconds):
        self.set_state(tenant, "HOT")
        end = time.monotonic() + seconds
        while time.monotonic() < end and not self.stop.wait(SECONDS_BETWEEN_WRITES):
            self.write(tenant)

    def visit(self, tenants):
        while not self.stop.is_set():
            tenant = self.dice.choice(tenants)
            self.use(tenant, self.dice.uniform(2, 4))
            self.set_state(tenant, "COLD")

    def stay(self, tenant, wake_time):
        self.stop.wait(wake_time)
        self.use(tenant, float("inf"))


def copy(command, kills, dice):
    """Runs the job to its end. Returns the exit code, all messages, and the number of kills."""
    messages = ""
    for count, (words, delay) in enumerate([*kills, (None, 0)]):
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
            for line in run.stdout:
                messages += f"{time.strftime('%X')} {line}"
                if words and words in line:
                    time.sleep(dice.uniform(0, delay))
                    run.kill()
        if run.returncode != -9:
            return run.returncode, messages, count
    raise AssertionError("something else has killed the job")


def judge(server, ledger, in_use):
    """What is wrong with the target."""
    if server.call("GET", f"aliases/{ALIAS}")["class"] != NEW:
        return ["the alias has not moved"]
    states = {it["name"]: it["activityStatus"] for it in server.call("GET", f"schema/{NEW}/tenants")}
    faults = [f"{tenant} is in use, but inactive" for tenant in in_use if states[tenant] != "HOT"]
    set_state(server, NEW, list(ledger), "HOT")
    for tenant, versions in ledger.items():
        expected, found = {key: content(it) for key, it in versions.items()}, server.objects(NEW, tenant)
        if wrong := [key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)]:
            faults.append(f"{len(wrong)} objects of {tenant} differ from the ledger, such as {wrong[0]}")
    return faults


def move(args, seed):
    """Makes one run, prints its result, and returns whether it has passed."""
    server, stop = Server(args.url), threading.Event()
    remove(server)
    tenants = [f"customer{it:04}" for it in range(args.tenants)]
    ledger = load(server, tenants, args.replicas)
    in_use, visited = tenants[: len(WAKE_TIMES)], tenants[len(WAKE_TIMES) :]
    clients = [Client(server, ledger, stop, f"{seed} {it}") for it in range(VISITORS + len(in_use))]
    flags = f"--block-writes --switch-alias {ALIAS} --activate-tenants --resume --force -v --url {args.url} --grpc-url {args.grpc_url}"
    with tempfile.TemporaryDirectory() as state, concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        threads = [pool.submit(clients[at].visit, visited[at::VISITORS]) for at in range(VISITORS)]
        threads += [pool.submit(Client.stay, *it) for it in zip(clients[VISITORS:], in_use, WAKE_TIMES, strict=True)]
        command, began = [args.program, "col", "copy", OLD, NEW, "--state-dir", state, *flags.split()], time.monotonic()
        try:
            code, messages, kills = copy(command, KILLS if seed % 2 else [], random.Random(seed))
        finally:
            stop.set()
        seconds = time.monotonic() - began
    faults = [f"the job has exited with {code}"] if code else []
    faults += [f"the application has failed: {it.exception()!r}" for it in threads if it.exception()]
    faults += judge(server, ledger, in_use)
    writes, wait = sum(it.writes for it in clients), max(it.longest_wait for it in clients)
    if faults:
        print(messages, *faults, sep="\n")
    verdict = "FAILED" if faults else "passed"
    print(f"seed {seed} {verdict}: {kills} kills, {writes} writes, job {seconds:.1f} s, slowest write {wait:.1f} s", flush=True)
    remove(server)
    return not faults
