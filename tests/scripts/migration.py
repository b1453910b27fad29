#!/usr/bin/env python3
"""Moves a collection while an application writes to it, kills the copy five times, and checks every acknowledged write.

Then it moves 200 tenants that an application wakes and puts to sleep; see `sleeping_tenants.py`.
"""

import concurrent.futures
import json
import random
import subprocess
import tempfile
import threading
import time
import uuid

import sleeping_tenants
from command_line import common_parser
from server import Server, own_server

OLD, NEW, ALIAS = (f"ElysiactlLiveMove{name}" for name in ["Old", "New", ""])
WRITERS = 4
# The line after which each run is killed, and the seconds in between.
KILLS = [("started:", 2), ("resumed:", 2), ("resumed:", 2), ("copying what was changed", 0.5), ("are blocked now", 0.1)]


def content(version):
    return {"title": f"version {version}", "views": version}, [version % 1000 + at / 4 for at in range(32)]


def as_object(collection, key, version):
    properties, vector = content(version)
    return {"class": collection, "id": key, "properties": properties, "vector": vector}


def remove(server):
    for path in [f"aliases/{ALIAS}", f"schema/{OLD}", f"schema/{NEW}"]:
        server.send("DELETE", "/v1/" + path)


def load(server, count):
    properties = [{"name": "title", "dataType": ["text"]}, {"name": "views", "dataType": ["int"]}]
    server.call("POST", "schema", {"class": OLD, "vectorizer": "none", "properties": properties, "vectorIndexConfig": {"skip": True}})
    server.call("POST", "aliases", {"alias": ALIAS, "class": OLD})
    keys = [str(uuid.uuid4()) for _ in range(count)]
    for at in range(0, count, 1000):
        server.call("POST", "batch/objects", {"objects": [as_object(OLD, key, 0) for key in keys[at : at + 1000]]})
    return keys


def write(server, keys, rate, stop):
    """Inserts, updates and deletes through the alias. Returns the versions, the number of writes and the longest refusal."""
    versions, number, longest, began = dict.fromkeys(keys, 0), 0, 0, time.monotonic()
    while not stop.wait(max(0, began + number / rate - time.monotonic())):
        number += 1
        method, at = ["POST", "PUT", "DELETE"][number % 3], random.randrange(len(keys))
        key = str(uuid.uuid4()) if method == "POST" else keys[at]
        path = "/v1/objects" + ("" if method == "POST" else f"/{ALIAS}/{key}")
        body = None if method == "DELETE" else json.dumps(as_object(ALIAS, key, number))
        asked = time.monotonic()
        while (answer := server.send(method, path, body))[0] >= 300:
            if method == "POST" and b"already exists" in answer[1]:
                # An earlier attempt was refused, but stored. The comparison at the end checks it like any other.
                break
            assert b"read-only" in answer[1] and time.monotonic() < asked + 120, answer
            time.sleep(0.02)
            longest = max(longest, time.monotonic() - asked)
        versions[key] = number
        if method == "POST":
            keys.append(key)
        if method == "DELETE":
            del versions[keys.pop(at)]
    return versions, number, longest


def copy(command):
    for words, delay in KILLS:
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as run:
            assert any(words in line for line in run.stderr), f"the copy ended before `{words}`"
            time.sleep(delay)
            run.kill()
        assert run.returncode == -9, f"the copy ended with {run.returncode} before it was killed"
    subprocess.run(command, check=True)


def move_objects(args):
    server, stop = Server(args.url), threading.Event()
    remove(server)
    keys = load(server, args.objects)
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as state, concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, server, keys[at::WRITERS], args.rate / WRITERS, stop) for at in range(WRITERS)]
        flags = f"--catch-up --block-writes --switch-alias {ALIAS} --resume --force --url {args.url} --grpc-url {args.grpc_url}"
        flags += f" --rate {args.copy_rate}/s" if args.copy_rate else ""
        try:
            copy([args.program, "col", "copy", OLD, NEW, "-v", "--state-dir", state, *flags.split()])
            time.sleep(1)
        finally:
            stop.set()
    versions, counts, refusals = zip(*(writer.result() for writer in writers))
    print(f"{sum(counts)} writes, {sum(counts) / (time.monotonic() - began):.0f} per second; longest refusal: {max(refusals):.2f} s")
    expected = {key: content(version) for some in versions for key, version in some.items()}
    found = server.objects(NEW)
    wrong = [key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)]
    assert not wrong, f"{len(wrong)} objects differ, such as {wrong[0]}"
    assert server.call("GET", f"aliases/{ALIAS}")["class"] == NEW
    print(f"all {len(found)} objects equal the last acknowledged write")
    remove(server)


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.32 or later")
    parser.add_argument("--only", choices=["objects", "tenants"])
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--rate", type=int, default=200, help="writes per second")
    parser.add_argument("--copy-rate", type=int, help="objects per second, so that a small copy lasts until its kills")
    parser.add_argument("--tenants", type=int, default=200)
    parser.add_argument("--replicas", type=int, choices=(1, 2, 3), default=1, help="of each tenant, and the number of nodes")
    parser.add_argument("--runs", type=int, default=2, help="with tenants; a run with an odd seed has kills")
    parser.add_argument("--seed", type=int, default=0, help="of the first run")
    args = parser.parse_args()
    with own_server(args, nodes=args.replicas):
        if args.only != "tenants":
            move_objects(args)
        if args.only != "objects":
            failed = [seed for seed in range(args.seed, args.seed + args.runs) if not sleeping_tenants.move(args, seed)]
            assert not failed, f"the runs with these seeds have failed: {failed}"


main()
