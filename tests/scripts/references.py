#!/usr/bin/env python3
"""Restores and copies collections that refer to each other to a second server, with kills and lost replies.

A proxy in front of the target loses replies to writes and kills the program. Afterwards the REST listings of both servers
must be equal.
"""

import collections
import copy
import http.server
import itertools
import json
import random
import subprocess
import tempfile
import threading
import uuid

from command_line import common_parser
from server import Server, own_server

BOOK, AUTHOR, NOTE = (f"ElysiactlLiveRef{name}" for name in ["Book", "Author", "Note"])
TENANTS = {BOOK: [""], AUTHOR: [""], NOTE: ["blue", "red"]}
REFERENCES = {BOOK: {"by": [AUTHOR], "about": [BOOK, AUTHOR]}, AUTHOR: {"wrote": [BOOK]}, NOTE: {"on": [BOOK], "next": [NOTE]}}
COUNT = 40


def key(number):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, str(number)))


def remove(server):
    for name, suffix in itertools.product(TENANTS, ["", "2"]):
        server.send("DELETE", f"/v1/schema/{name}{suffix}")


def load(server):
    """Mutual, self, multi-target, duplicate, empty and dangling references."""
    for name, tenants in TENANTS.items():
        server.call("POST", "schema", {"class": name, "vectorizer": "none", "multiTenancyConfig": {"enabled": name == NOTE}})
        if name == NOTE:
            server.call("POST", f"schema/{name}/tenants", [{"name": tenant} for tenant in tenants])
    places = [(name, tenant, at) for name, tenants in TENANTS.items() for tenant in tenants for at in range(COUNT)]
    for name in TENANTS:
        for field, types in (REFERENCES[name] | {"title": ["text"]}).items():
            server.call("POST", f"schema/{name}/properties", {"name": field, "dataType": types})
    objects = [{"class": name, "tenant": tenant, "id": key(at), "properties": {"title": str(at)}, "vector": [at, 1]} for name, tenant, at in places]
    server.call("POST", "batch/objects", {"objects": objects})
    for name, tenant, at in places:
        for field, types in REFERENCES[name].items():
            beacons = [{"beacon": f"weaviate://localhost/{random.choice(types)}/{key(random.randrange(6))}"} for _ in range(at % 8)]
            server.call("PUT", f"objects/{name}/{key(at)}/references/{field}" + (tenant and f"?tenant={tenant}"), beacons)
    server.call("DELETE", f"objects/{AUTHOR}/{key(0)}")


class Proxy(http.server.BaseHTTPRequestHandler):
    def serve(self):
        proxy = self.server
        status, reply = proxy.target.send(self.command, self.path, self.rfile.read(int(self.headers["content-length"] or 0)))
        is_write = self.command != "GET" and self.path != "/v1/graphql"
        if is_write and random.random() < (0.03 if "/objects/" in self.path else 0.25):
            fault = random.choice(["kills", "lost replies"])
            proxy.faults[fault] += 1
            if fault == "kills":
                proxy.run.kill()
            return
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", len(reply))
        try:
            self.end_headers()
            self.wfile.write(reply)
        except ConnectionError:
            pass  # Another request has killed the program.

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def log_message(self, *_):
        pass


def until_done(proxy, command):
    proxy.faults = collections.Counter()
    for _ in range(200):
        proxy.run = subprocess.Popen(command)
        if proxy.run.wait() != -9:
            break
    assert proxy.run.returncode == 0, f"{command} ended with {proxy.run.returncode}"


def compare(args):
    source, target = Server(args.url), Server(args.target_url)
    proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    proxy.target, through = target, f"http://127.0.0.1:{proxy.server_port}"
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    remove(source)
    load(source)
    for verb, suffix in itertools.product(["restore", "copy"], ["", "2"]):
        remove(target)
        with tempfile.TemporaryDirectory() as folder:
            def col(*words):
                return [args.program, "col", *words, "-q", "--transport", "rest", "--state-dir", folder + "/state"]

            archives = subprocess.check_output(col("backup", *TENANTS, "-o", folder + "/out", "--url", args.url), text=True).split()
            ends = [*archives, "--url", through] if verb == "restore" else [*TENANTS, "--url", args.url, "--to", through]
            until_done(proxy, col(verb, *ends, "--resume", "--batch-size", "10", *(["--name-suffix", suffix] if suffix else [])))
            for name, tenants in TENANTS.items():
                subprocess.check_output(col("diff", name, name + suffix, "--url", args.url, "--target-url", args.target_url))
                for tenant in tenants:
                    expected = json.dumps(source.objects(name, tenant))
                    for other in TENANTS:
                        expected = expected.replace(other, other + suffix)
                    assert expected == json.dumps(target.objects(name + suffix, tenant)), (verb, name + suffix, tenant)
        print(f"{verb}{suffix and ', renamed'}: equal after {dict(proxy.faults)}")
    remove(source)
    remove(target)


def main():
    args = common_parser(__doc__, ports=100).parse_args()
    second = copy.copy(args)
    second.port += 50
    with own_server(args), own_server(second):
        args.target_url = second.url
        compare(args)


main()
