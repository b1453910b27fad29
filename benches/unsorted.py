#!/usr/bin/env python3
"""Measures what the order of a file's ids costs: a verified import, and two merges.

In `merge`, which has `--on-conflict skip`, half of the objects exist. In `overwrite`, all are new, and the file lacks a
column for which the existing objects have values. Both targets have half as many objects as the file.
Each job runs with a sorted and a shuffled file in turn, at two sizes. At the end, a large merge is killed and resumed.
Needs GNU time, and a real server on loopback without an API key. It creates and deletes the collection `BenchOrder`, which
has no vector index. Exits with 1 if a figure is above its limit.
"""

import argparse
import json
import random
import subprocess
import sys
import tempfile
import time
import urllib.request
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from many import HOST, Relay, send, show

NAME = "BenchOrder"
TITLE: dict[str, object] = {"name": "title", "dataType": ["text"], "indexFilterable": False, "indexSearchable": False}
SCHEMA: dict[str, object] = {
    "class": NAME,
    "vectorizer": "none",
    "vectorIndexConfig": {"skip": True},
    "properties": [TITLE],
}
WIDE_SCHEMA = SCHEMA | {"properties": [TITLE, TITLE | {"name": "note"}]}
JOBS = {
    "import": "--schema schema.json --verify",
    "merge": f"--name {NAME} --merge --on-conflict skip --force",
    "overwrite": f"--name {NAME} --merge --on-conflict overwrite --force",
}
# The file and the flags that fill the target of each merge.
TARGETS = {"merge": ("half", "--schema schema.json"), "overwrite": ("others", "--schema wide.json")}
MAX_REQUESTS_PER_MILLION = 20_000
ORDERS = ("sorted", "shuffled")


@dataclass
class Usage:
    cpu_seconds: float
    wall_seconds: float
    megabytes: float
    requests: int


class Bench:
    """The files for one number of objects, and the server."""

    def __init__(self, arguments: argparse.Namespace, folder: Path, count: int) -> None:
        self.program, self.port, self.folder = arguments.program.resolve(), arguments.port, folder
        self.relays = [Relay(arguments.port), Relay(arguments.grpc_port)]
        rest, grpc = (f"http://{HOST}:{it.port}" for it in self.relays)
        self.variables = {"HOME": str(folder), "WEAVIATE_URL": rest, "WEAVIATE_GRPC_URL": grpc}
        numbers = random.Random(count)
        self.ids = [str(uuid.UUID(int=numbers.getrandbits(128), version=4)) for _ in range(count)]
        (folder / "schema.json").write_text(json.dumps(SCHEMA))
        self.write("shuffled", self.ids, "new")
        self.write("sorted", sorted(self.ids), "new")
        self.write("half", sorted(self.ids[::2]), "old")
        (folder / "wide.json").write_text(json.dumps(WIDE_SCHEMA))
        others = (str(uuid.UUID(int=numbers.getrandbits(128), version=4)) for _ in range(count // 2))
        self.write("others", sorted(others), "old", note="kept")

    def write(self, name: str, ids: Sequence[str], title: str, **more: str) -> None:
        with (self.folder / f"{name}.jsonl").open("w") as file:
            for it in ids:
                vector = list(bytes.fromhex(it[-8:]))
                print(json.dumps({"id": it, "properties": {"title": f"{title} {it}", **more}, "vector": vector}), file=file)

    def command(self, file: str, flags: str) -> list[str]:
        return [str(self.program), "col", "restore", f"{file}.jsonl", *flags.split()]

    def restore(self, file: str, flags: str) -> Usage:
        for relay in self.relays:
            relay.sent.clear()
        command = ["/usr/bin/time", "-f", "%U %S %e %M", *self.command(file, flags)]
        ended = subprocess.run(command, cwd=self.folder, env=self.variables, capture_output=True, text=True, check=False)
        if ended.returncode:
            sys.exit(ended.stderr)
        user, system, wall, kibibytes = map(float, ended.stderr.split()[-4:])
        return Usage(user + system, wall, kibibytes * 1024 / 1e6, sum(it.requests() for it in self.relays))

    def measure(self, job: str, order: str) -> Usage:
        if job in TARGETS:
            self.restore(*TARGETS[job])
        usage = self.restore(order, JOBS[job])
        send(self.port, "DELETE", f"/v1/schema/{NAME}")
        return usage

    def wrong_objects_after_kill(self, requests: int) -> int:
        """Kills a merge after this many requests, resumes it, and counts the objects that are wrong, missing or extra."""
        requests += self.restore(*TARGETS["merge"]).requests
        with subprocess.Popen(self.command("shuffled", JOBS["merge"] + " -q"), cwd=self.folder, env=self.variables) as job:
            while job.poll() is None and sum(it.requests() for it in self.relays) < requests:
                time.sleep(0.2)
            job.kill()
        if job.returncode >= 0:
            sys.exit("the merge has ended before the kill")
        print("resumed with --verify:", self.restore("shuffled", JOBS["merge"] + " --resume --verify"))
        expected = {it: f"{'new' if at % 2 else 'old'} {it}" for at, it in enumerate(self.ids)}
        opener, wrong, after = urllib.request.build_opener(urllib.request.ProxyHandler({})), 0, ""
        listing = f"http://{HOST}:{self.port}/v1/objects?class={NAME}&limit=5000&after="
        while page := json.load(opener.open(listing + after))["objects"]:
            wrong += sum(expected.pop(it["id"], None) != it["properties"]["title"] for it in page)
            after = page[-1]["id"]
        send(self.port, "DELETE", f"/v1/schema/{NAME}")
        return wrong + len(expected)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--port", required=True, type=int)
    parser.add_argument("--grpc-port", required=True, type=int)
    parser.add_argument("--objects", type=int, default=1_000_000, help="compared with a tenth of them")
    parser.add_argument("--rounds", type=int, default=1)
    arguments = parser.parse_args()
    small, large = arguments.objects // 10, arguments.objects
    measured: dict[tuple[str, str, int], list[Usage]] = {}
    with tempfile.TemporaryDirectory() as folder:
        for count in (small, large):
            bench = Bench(arguments, Path(folder), count)
            for job in JOBS:
                for order in ORDERS * arguments.rounds:
                    usage = bench.measure(job, order)
                    measured.setdefault((job, order, count), []).append(usage)
                    print(job, order, count, usage, flush=True)
        wrong = bench.wrong_objects_after_kill(measured["merge", "shuffled", large][0].requests // 2)
    cpu = {key: median(it.cpu_seconds for it in rounds) for key, rounds in measured.items()}
    results = [show("wrong objects after a kill and a resume", wrong, 0, "")]
    for job in JOBS:
        key = (job, "shuffled", large)
        results.append(show(f"{job}: CPU, relative to a tenth", cpu[key] / cpu[job, "shuffled", small], 15, ""))
        results.append(show(f"{job}: CPU, relative to the sorted file", cpu[key] / cpu[job, "sorted", large], 2, ""))
        results.append(show(f"{job}: peak memory, MB", max(it.megabytes for it in measured[key]), 300, ""))
        if job in TARGETS:
            per_million = max(it.requests for it in measured[key]) * 1e6 / large
            results.append(show(f"{job}: requests for a million objects", per_million, MAX_REQUESTS_PER_MILLION, ""))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
