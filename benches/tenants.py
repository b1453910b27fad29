#!/usr/bin/env python3
"""Measures verified backups and restores of many small inactive tenants, and of many small collections.

The parts:
  speed        times them beside a script on the official client, on the same machine and 20 ms away
  tenants      compares their CPU time and memory with those for a tenth of the tenants, on the sandbox
  collections  does the same for collections
  checkpoint   does the same for collections, with --checkpoint in a folder
  kills        kills each job twice, and compares the restored tenants by the official client

`speed` and `kills` need weaviate-client and a binary of Weaviate, and use the 50 ports from --port on.
Everything listens on 127.0.0.1. Exits with 1 if a figure is above its limit.
"""

import argparse
import importlib
import math
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from link_bench.relay import DOWN, Link, Wire
from many import HOST, send, serving, show

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/scripts"))
servers = importlib.import_module("cluster")

SOURCE, TARGET = "Source", "Target"
OBJECTS_PER_TENANT = 10
FAR = 0.02
# The most that our jobs may take, in multiples of the script's time, by the length of a round trip.
AIMS: dict[float, dict[str, float]] = {0: {"backup": 2, "restore": 2.5}, FAR: {"backup": 1, "restore": 3}}
MOST_GROWTH, MOST_MEGABYTES = 12, 250


def schema(name: str, has_tenants: bool = True) -> dict[str, object]:
    return {
        "class": name,
        "vectorizer": "none",
        "vectorIndexType": "flat",
        "multiTenancyConfig": {"enabled": has_tenants},
        "properties": [{"name": "text", "dataType": ["text"]}],
    }


def objects(name: str, count: int, **members: str) -> list[dict[str, object]]:
    vectors = ([random.randrange(64) / 8 + 1 for _ in range(16)] for _ in range(count))
    return [{"class": name, "properties": {"text": "some words"}, "vector": vector, **members} for vector in vectors]


def fill_tenants(port: int, count: int) -> None:
    """Creates the source with this many tenants, whose names have 36 letters. Only the first stays active."""
    send(port, "POST", "/v1/schema", schema(SOURCE))
    path = f"/v1/schema/{SOURCE}/tenants"
    for start in range(0, count, 100):
        names = [f"tenant-{number:029}" for number in range(start, min(count, start + 100))]
        send(port, "POST", path, [{"name": name} for name in names])
        batch = [it for name in names for it in objects(SOURCE, OBJECTS_PER_TENANT, tenant=name)]
        send(port, "POST", "/v1/batch/objects", {"objects": batch})
        send(port, "PUT", path, [{"name": name, "activityStatus": "COLD"} for name in names[start == 0 :]])


def fill_collections(port: int, count: int) -> None:
    for number in range(count):
        name = f"Knowledge{number:05}"
        send(port, "POST", "/v1/schema", schema(name, has_tenants=False))
        send(port, "POST", "/v1/batch/objects", {"objects": objects(name, 3)})


@dataclass
class Usage:
    cpu_seconds: float
    megabytes: float


@dataclass
class Jobs:
    """Runs the program in a folder that takes its state and its archives."""

    program: str
    folder: Path

    def start(self, ports: Sequence[int], words: str, under: Sequence[str] = ()) -> subprocess.Popen[bytes]:
        variables = {
            "HOME": str(self.folder),
            "WEAVIATE_URL": f"http://{HOST}:{ports[0]}",
            "WEAVIATE_GRPC_URL": f"http://{HOST}:{ports[1]}",
            "PATH": os.environ["PATH"],
        }
        command = [*under, self.program, *words.split(), "--verify", "-q", "--state-dir", "state"]
        return subprocess.Popen(command, cwd=self.folder, env=variables, stdout=subprocess.DEVNULL)

    def run(self, ports: Sequence[int], words: str) -> Usage:
        # A direct child would count the memory of this process as its own.
        if code := self.start(ports, words, ["time", "-o", "usage", "-f", "%U %S %M"]).wait():
            sys.exit(f"`{words}` has exited with {code}")
        user, system, kilobytes = map(float, (self.folder / "usage").read_text().split())
        return Usage(user + system, kilobytes / 1024)


BACKUP = f"col backup {SOURCE} -o backups --activate-tenants"
RESTORE = f"col restore --from backups --latest {SOURCE} --name {TARGET}"


@contextmanager
def jobs_of(options: argparse.Namespace) -> Iterator[Jobs]:
    with tempfile.TemporaryDirectory() as folder:
        yield Jobs(str(options.program.resolve()), Path(folder))


@contextmanager
def real_server(options: argparse.Namespace, tenants: int) -> Iterator[list[int]]:
    """Yields the ports of one node that holds the source."""
    with tempfile.TemporaryDirectory() as folder:
        node = servers.Cluster(options.server.resolve(), folder, options.port, False)
        node.nodes = (1,)
        with node:
            fill_tenants(node.port(1), tenants)
            yield [node.port(1), node.port(1) + 1]


class CountingWire(Wire):
    """Counts the moments of sending that lie a round trip apart, which the round trips in series cannot exceed."""

    def __init__(self, round_trip: float) -> None:
        super().__init__(math.inf)
        self.round_trip, self.turn_began, self.turns = round_trip, -math.inf, 0

    def book(self, length: int) -> float:
        now = super().book(length)
        with self.lock:
            if now >= self.turn_began + self.round_trip:
                self.turn_began, self.turns = now, self.turns + 1
        return now


def timed(ports: Sequence[int], round_trip: float, work: Callable[[Sequence[int]], object]) -> tuple[float, int]:
    """The seconds that the work takes at this distance from the server, and its round trips if there is a distance."""
    with closing(Link(round_trip=round_trip)) as link:
        wire = CountingWire(round_trip)
        link.wires = wire, link.wires[DOWN]
        began = time.monotonic()
        work([link.to(port) for port in ports] if round_trip else ports)
        return time.monotonic() - began, wire.turns


def speed_at(options: argparse.Namespace, ports: Sequence[int], round_trip: float) -> Iterator[bool]:
    plain = importlib.import_module("plain_tenants")
    with jobs_of(options) as jobs:
        file = jobs.folder / "tenants.jsonl"
        reading = timed(ports, round_trip, lambda at: plain.read(at, SOURCE, file))
        backup = timed(ports, round_trip, lambda at: jobs.run(at, BACKUP))
        writing = timed(ports, round_trip, lambda at: plain.write(at, schema(TARGET), file))
        send(ports[0], "DELETE", f"/v1/schema/{TARGET}")
        restore = timed(ports, round_trip, lambda at: jobs.run(at, RESTORE))
        send(ports[0], "DELETE", f"/v1/schema/{TARGET}")
    for name, ours, script in ("backup", backup, reading), ("restore", restore, writing):
        details = f"{ours[0]:.1f} s and {script[0]:.1f} s"
        if round_trip:
            details += f"; round trips for each tenant: {ours[1] / options.tenants:.2f} and {script[1] / options.tenants:.2f}"
        yield show(f"{name} beside the script, {round_trip * 1000:g} ms away", ours[0] / script[0], AIMS[round_trip][name], details)


def speed(options: argparse.Namespace) -> Iterator[bool]:
    with real_server(options, options.tenants) as ports:
        for round_trip in AIMS:
            yield from speed_at(options, ports, round_trip)


def usages(options: argparse.Namespace, fill: Callable[[int, int], None], count: int, commands: Sequence[str]) -> list[Usage]:
    """What a backup from one sandbox and its restore into another need."""
    sandbox = [str(options.program.resolve()), "sandbox", "--port", "0"]
    with jobs_of(options) as jobs:
        with serving(sandbox, 2) as ports:
            fill(ports[0], count)
            backup = jobs.run(ports, commands[0])
        with serving(sandbox, 2) as ports:
            return [backup, jobs.run(ports, commands[1])]


def growth(what: str, count: int, measure: Callable[[int], list[Usage]]) -> Iterator[bool]:
    for name, few, many in zip(("backup", "restore"), measure(count // 10), measure(count), strict=True):
        details = f"{many.cpu_seconds:.1f} s and {few.cpu_seconds:.1f} s"
        yield show(f"{name}: CPU of {count} and {count // 10} {what}", many.cpu_seconds / few.cpu_seconds, MOST_GROWTH, details)
        yield show(f"{name}: MB with {count} {what}", many.megabytes, MOST_MEGABYTES, f"{few.megabytes:.0f} MB with a tenth")


def growth_with_tenants(options: argparse.Namespace) -> Iterator[bool]:
    return growth("tenants", options.sandbox_tenants, lambda count: usages(options, fill_tenants, count, [BACKUP, RESTORE]))


def growth_with_collections(options: argparse.Namespace, flags: str = "") -> Iterator[bool]:
    commands = [f"col backup --all -o backups {flags}", f"col restore --all --from backups --force {flags}"]
    what = f"collections {flags}".strip()
    return growth(what, options.collections, lambda count: usages(options, fill_collections, count, commands))


def kills(options: argparse.Namespace) -> Iterator[bool]:
    plain = importlib.import_module("plain_tenants")
    with real_server(options, options.killed_tenants) as ports, jobs_of(options) as jobs:
        file, began = jobs.folder / "tenants.jsonl", time.monotonic()
        before = plain.read(ports, SOURCE, file)
        # Each job takes longer than the script does to read.
        attempt = (time.monotonic() - began) / 3
        for words in BACKUP, RESTORE:
            for _ in range(2):
                with jobs.start(ports, f"{words} --resume") as job:
                    time.sleep(attempt)
                    if job.poll() is not None:
                        sys.exit(f"`{words}` has ended before it was killed")
                    job.kill()
            jobs.run(ports, f"{words} --resume")
        changed = sum(plain.read(ports, name, file) != before for name in (SOURCE, TARGET))
    yield show("collections that differ after the kills", changed, 0, f"{options.killed_tenants} tenants")


PARTS: dict[str, Callable[[argparse.Namespace], Iterator[bool]]] = {
    "speed": speed,
    "tenants": growth_with_tenants,
    "collections": growth_with_collections,
    "checkpoint": lambda options: growth_with_collections(options, "--checkpoint jobs"),
    "kills": kills,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--server", type=Path, help="the path of a binary of Weaviate")
    parser.add_argument("--port", type=int, default=21000)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--tenants", type=int, default=2000, help="for the part `speed`")
    parser.add_argument("--sandbox-tenants", type=int, default=100_000, help="compared with a tenth of them")
    parser.add_argument("--collections", type=int, default=1000, help="compared with a tenth of them")
    parser.add_argument("--killed-tenants", type=int, default=20_000, help="for the part `kills`")
    options = parser.parse_args()
    if options.server is None and {"speed", "kills"} & set(options.only):
        parser.error("the parts `speed` and `kills` need --server")
    results = [result for part in options.only for result in PARTS[part](options)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
