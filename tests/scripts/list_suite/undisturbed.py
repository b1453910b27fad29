"""The parts without faults: what a write of references does to indexes and vectors, and what it costs."""

import collections
import http.server
import json
import threading
import time

from cluster import call
from release_suite.relay import Relay, Traffic
from week_suite.application import id_of
from week_suite.questions import IDS, ask, where

from .scene import LOST, TENANT, beacon_of, differences, new_scene

TENANTS = {"multiTenancyConfig": {"enabled": True}}
# The shortest time to live that a server accepts.
TTL_SECONDS = 60
LONG_LIST_SECONDS = 20
# Each case has its lists, its further settings, and the exit code of its restore. A missing target makes it incomplete.
SHORT_LISTS = {
    "Whole": ([0, 1], {}, 0),
    "Missing": ([0, LOST], {}, 3),
    "Tenants": ([0, 1], TENANTS, 0),
    "MissingTenants": ([0, LOST], TENANTS, 3),
}


def nulls(options, folder):
    """An `IsNull` filter finds only the objects without references, also if a list has a missing target."""
    wrong = {}
    with new_scene(options, folder, users=2) as scene:
        for name, (users, settings, code) in SHORT_LISTS.items():
            archive = scene.save(name, [users] * 150 + [[]] * 50, invertedIndexConfig={"indexNullState": True}, **settings)
            scene.machine.run(f"col restore {archive} --name {name}Copy", code)
            question = ("Get", where(["readers"], "IsNull", "Boolean", True) + ", limit: 1000", IDS)
            [found] = ask(scene.application, f"{name}Copy", scene.tenant_of(name), [question])
            if {it["_additional"]["id"] for it in found} != {id_of("Doc", number) for number in range(150, 200)}:
                wrong[name] = len(found)
    assert not wrong, f"the filter should find 50 objects, and finds: {wrong}"


def expiry(options, folder):
    """A time to live on the update time deletes no restored object that an application keeps changing."""
    time_to_live = {"enabled": True, "deleteOn": "_lastUpdateTimeUnix", "defaultTtl": TTL_SECONDS}
    common = {"objectTtlConfig": time_to_live, "invertedIndexConfig": {"indexTimestamps": True}}
    with new_scene(options, folder, users=2, OBJECTS_TTL_DELETE_SCHEDULE="@every 5s") as scene:
        tenants = {}
        for name, (users, settings, code) in SHORT_LISTS.items():
            archive = scene.save(name, [users] * 20 + [[]] * 21, **common, **settings)
            scene.machine.run(f"col restore {archive} --name {name}Copy", code)
            tenants[f"{name}Copy"] = scene.tenant_of(name)

        # The last object of each collection is left alone. Its deletion shows that the time to live has ended.
        changed, idle = {id_of("Doc", number) for number in range(40)}, id_of("Doc", 40)
        deadline = time.monotonic() + 3 * TTL_SECONDS
        while any(idle in scene.documents(name, tenant) for name, tenant in tenants.items()):
            assert time.monotonic() < deadline, "the time to live deletes nothing at all"
            for name, tenant in tenants.items():
                patch = {"class": name, "properties": {"views": int(time.time())}} | ({"tenant": tenant} if tenant else {})
                for key in changed:
                    call(scene.cluster.port(1), "PATCH", f"objects/{name}/{key}", patch)
            time.sleep(15)
        # The references were written a little later than the idle object.
        time.sleep(10)
        lost = {name: len(changed - scene.documents(name, tenant).keys()) for name, tenant in tenants.items()}
    assert not any(lost.values()), f"deleted objects: {lost}"


class Model(http.server.BaseHTTPRequestHandler):
    """Stands in for Ollama, and counts its calls."""

    def do_POST(self):
        texts = json.loads(self.rfile.read(int(self.headers["content-length"])))["input"]
        self.server.calls += 1
        reply = json.dumps({"embeddings": [[9, 9, 9]] * len(texts)}).encode()
        self.send_response(200)
        self.send_header("content-length", len(reply))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


def vectorizer(options, folder):
    """A list with a missing target calls no model and changes no vector."""
    model = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Model)
    model.calls = 0
    threading.Thread(target=model.serve_forever, daemon=True).start()
    module = {"text2vec-ollama": {"apiEndpoint": f"http://127.0.0.1:{model.server_port}"}}
    common = {"vectorizer": "text2vec-ollama", "moduleConfig": module}
    indexes = {"invertedIndexConfig": {"indexNullState": True}}
    cases = {"Tenants": (TENANTS, 3), "IndexedTenants": (TENANTS | indexes, 3), "Indexed": (indexes, 3)}
    wrong = {}
    with new_scene(options, folder, users=2, ENABLE_MODULES="text2vec-ollama") as scene:
        for name, (settings, code) in cases.items():
            archive = scene.save(name, [[0, LOST]] * 5 + [[]] * 5, **common, **settings)
            expected = scene.documents(name, scene.tenant_of(name))
            for document in expected.values():
                if scene.tenant_of(name) and document["readers"]:
                    document["readers"].remove(beacon_of(LOST))
            model.calls = 0
            scene.machine.run(f"col restore {archive} --name {name}Copy", code)
            difference = differences(expected, scene.documents(f"{name}Copy", scene.tenant_of(name)))
            if difference or model.calls:
                wrong[name] = f"{model.calls} calls of the model; {difference}"

        model.calls = 0
        scene.write([{"class": "TenantsCopy", "tenant": TENANT, "properties": {"title": "without a vector"}}])
        assert model.calls, "the server does not use the stand-in"
    model.shutdown()
    assert not wrong, wrong


def long(options, folder):
    """A restore and a merge of a list of 8,000 existing targets take seconds."""
    with new_scene(options, folder, users=8000) as scene:
        archive = scene.save("Doc", [range(8000)])
        scene.create("Merged", {})
        for flags in ("--name Restored", "--name Merged --merge --force"):
            scene.machine.run(f"col restore {archive} {flags}", seconds=LONG_LIST_SECONDS)
        for found in scene.documents_when_quiet(["Restored", "Merged"]):
            assert not (difference := differences(scene.documents("Doc"), found)), difference


def requests(options, folder):
    """A restore of 20,000 objects with three references each sends the same requests as with the older program."""
    with new_scene(options, folder, users=100) as scene:
        archive = scene.save("Doc", [[(number + at) % 100 for at in range(3)] for number in range(20_000)])
        expected = scene.documents("Doc")
        relay = Relay(scene.cluster.url(1), scene.cluster.grpc_url(1))
        counts = []
        for program in (options.older, options.program):
            machine = scene.machine_with(program)
            machine.variables |= {"WEAVIATE_URL": relay.url, "WEAVIATE_GRPC_URL": relay.grpc_url}
            relay.traffic = Traffic()
            # Without a fixed size, the batches depend on the speed of the server.
            machine.run(f"col restore {archive} --name Copy --batch-size 100 --state-dir state{len(counts)}")
            counts.append(collections.Counter(relay.traffic.requests))
            assert not (difference := differences(expected, scene.documents("Copy"))), difference
            scene.application.must("DELETE", "schema/Copy")
    older, newer = counts
    for request in sorted(older | newer):
        print(f"  {older[request]:5} {newer[request]:5} {request}")
    assert older == newer, "the numbers of requests differ"


PARTS = [nulls, expiry, vectorizer, long, requests]
