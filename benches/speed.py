#!/usr/bin/env python3
"""Prints the main table: backups, restores and clears beside the official Python client and a minimal client.

The clients take turns in each round, and the table has the medians of the rounds. Each run is also printed to standard error.
Needs GNU time, weaviate-client and a binary of Weaviate, and uses the 50 ports from --port on. Everything listens on 127.0.0.1.
Exits with 1 if a job fails, or leaves the wrong number of objects.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from link_bench.relay import Link
from link_bench.site import servers

PROGRAM, BASELINE, PYTHON, MINIMAL = "elysiactl", "baseline", "Python client", "minimal client"
JOBS = ("backup", "restore", "clear")
TARGET = "Target"


class Shape(NamedTuple):
    """A collection that the minimal client fills."""

    source: str
    objects: int
    tenants: int = 0
    vector_index: str = "hnsw"

    def label(self) -> str:
        tenants = f" in {self.tenants:,} tenants" if self.tenants else ""
        return f"{self.objects:,} objects{tenants}" + (", RQ" if self.vector_index == "rq" else "")


class Place(NamedTuple):
    """A collection at some distance."""

    shape: Shape
    milliseconds: int

    def distance(self) -> str:
        return f"{self.milliseconds} ms away" if self.milliseconds else "local"


class Run(NamedTuple):
    seconds: float
    megabytes: float


Runs = dict[tuple[Place, str, str], list[Run]]


def urls(ports: Sequence[int]) -> list[str]:
    return [f"http://127.0.0.1:{port}" for port in ports]


@dataclass
class Clients:
    """Runs each job in a process of its own, in a folder that takes its files."""

    options: argparse.Namespace
    folder: Path
    # The server's own ports, without a relay.
    ports: Sequence[int]

    def run(self, client: str, job: str, shape: Shape, ports: Sequence[int]) -> Run:
        """A backup reads the source. A restore writes that backup to the target, which a clear then empties."""
        name = shape.source if job == "backup" else TARGET
        folder = self.folder / client
        if job == "backup":
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()

        if client == MINIMAL:
            command = self.minimal_command(job, shape, name, ports)
        elif client == PYTHON:
            script = Path(__file__).resolve().with_name("official.py")
            command = [sys.executable, script, job, *ports, name, "objects.jsonl", self.schema_file(shape)]
        else:
            words = {
                "backup": f"col backup {name} -o backups",
                "restore": f"col restore --from backups --latest {shape.source} --name {name}",
                "clear": f"col clear {name} --force",
            }
            program = self.options.program if client == PROGRAM else self.options.baseline
            url, grpc_url = urls(ports)
            command = [program.resolve(), *words[job].split(), "--url", url, "--grpc-url", grpc_url, "-q"]

        began = time.monotonic()
        # A direct child would count the memory of this process as its own.
        output = self.output_of(["time", "-o", "usage", "-f", "%M", *command], folder)
        seconds = time.monotonic() - began
        if client in (PYTHON, MINIMAL):
            seconds = json.loads(output.splitlines()[-1])["seconds"]
        return Run(seconds, int((folder / "usage").read_text()) / 1024)

    def minimal_command(self, job: str, shape: Shape, name: str, ports: Sequence[int]) -> list[Any]:
        words = ["minimal", name, job, shape.objects, shape.tenants, shape.vector_index]
        return [self.options.minimal.resolve(), "child", *urls(ports), *words]

    def schema_file(self, shape: Shape) -> Path:
        return self.folder / f"{shape.source}.json"

    @staticmethod
    def output_of(command: Sequence[object], folder: Path) -> str:
        words = [str(word) for word in command]
        variables = {"HOME": str(folder), "PATH": os.environ["PATH"]}
        ended = subprocess.run(words, cwd=folder, env=variables, input="", capture_output=True, text=True, check=False)
        if ended.returncode:
            sys.exit(f"`{' '.join(words)}` has exited with {ended.returncode}\n{ended.stderr}")
        return ended.stdout

    def fill_source(self, shape: Shape) -> None:
        self.output_of(self.minimal_command("restore", shape, shape.source, self.ports), self.folder)
        self.schema_file(shape).write_text(json.dumps(servers.must(self.ports[0], "GET", f"schema/{shape.source}")))

    def expect_objects(self, shape: Shape, name: str, expected: int) -> None:
        """Reads every tenant of the collection, and exits unless they have this many objects together."""
        output = self.output_of(self.minimal_command("backup", shape, name, self.ports), self.folder)
        if (found := json.loads(output)["objects"]) != expected:
            sys.exit(f"`{name}` has {found} objects, expected {expected}")


def measure_place(clients: Clients, place: Place, order: Sequence[str], runs: Runs) -> None:
    """Runs each job once with each client."""
    shape = place.shape
    with closing(Link(round_trip=place.milliseconds / 1000)) as link:
        ports = [link.to(port) for port in clients.ports] if place.milliseconds else clients.ports

        def measure(client: str, job: str) -> None:
            run = clients.run(client, job, shape, ports)
            runs[place, job, client].append(run)
            print(f"{shape.label()}, {place.distance()}, {job}, {client}: {run.seconds:.2f} s", file=sys.stderr)

        # All backups come first, because the server reads more slowly after it has written.
        for client in order:
            measure(client, "backup")
        for client in order:
            measure(client, "restore")
            clients.expect_objects(shape, TARGET, shape.objects)
            measure(client, "clear")
            clients.expect_objects(shape, TARGET, 0)
            servers.must(clients.ports[0], "DELETE", f"schema/{TARGET}")


def measure(options: argparse.Namespace, places: Sequence[Place], names: Sequence[str]) -> Runs:
    deadline = time.monotonic() + 60 * options.minutes
    shapes = dict.fromkeys(place.shape for place in places)
    runs: Runs = defaultdict(list)
    with tempfile.TemporaryDirectory() as folder:
        node = servers.Cluster(options.server.resolve(), folder, options.port, False)
        node.nodes = (1,)
        with node:
            clients = Clients(options, Path(folder), [node.port(1), node.port(1) + 1])
            for shape in shapes:
                clients.fill_source(shape)

            # After a restart, the sources are in the server's files, as old objects are. The first read loads their shards.
            node.stop(1)
            node.launch(1)
            node.wait_for_all()
            for shape in shapes:
                clients.expect_objects(shape, shape.source, shape.objects)

            for number in range(options.rounds):
                began = time.monotonic()
                first = number % len(names)
                for place in places:
                    measure_place(clients, place, [*names[first:], *names[:first]], runs)
                took = time.monotonic() - began
                if time.monotonic() + took > deadline:
                    break
    return runs


def cell(client: str, runs: Sequence[Run]) -> str:
    seconds = statistics.median(run.seconds for run in runs)
    text = f"{seconds:.{2 if seconds < 1 else 1}f} s"
    if client == MINIMAL:
        # Its memory says nothing, because it holds every request before it begins.
        return text
    return f"{text}, {statistics.median(run.megabytes for run in runs):.0f} MB"


def ratio_cell(runs: Sequence[Run], baseline_runs: Sequence[Run]) -> str:
    """The median and the quartiles of the ratios in each round, which a machine that changes its speed disturbs least."""
    ratios = [run.seconds / baseline.seconds for run, baseline in zip(runs, baseline_runs, strict=True)]
    if len(ratios) == 1:
        return f"{ratios[0]:.2f}"
    low, median, high = statistics.quantiles(ratios, method="inclusive")
    return f"{median:.2f} ({low:.2f} to {high:.2f})"


def print_table(places: Sequence[Place], names: Sequence[str], runs: Runs) -> None:
    heading = ["collection", "server", "job", *names]
    if BASELINE in names:
        heading.append("ratio to the baseline (quartiles)")
    print("| " + " | ".join(heading) + " |")
    print("|---" * len(heading) + "|")
    for place in places:
        for job in JOBS:
            labels = [place.shape.label(), place.distance()] if job == JOBS[0] else ["", ""]
            cells = [cell(client, runs[place, job, client]) for client in names]
            if BASELINE in names:
                cells.append(ratio_cell(runs[place, job, PROGRAM], runs[place, job, BASELINE]))
            print("| " + " | ".join([*labels, job, *cells]) + " |")


def precision(runs: Runs) -> str:
    """Says how many rounds there were, and how much their times differ."""
    rounds = min(map(len, runs.values()))
    if rounds == 1:
        return "Each cell is a single run."
    deviations = []
    for cell_runs in runs.values():
        median = statistics.median(run.seconds for run in cell_runs)
        deviations.append(max(abs(run.seconds / median - 1) for run in cell_runs))
    typical = statistics.median(deviations)
    return f"Medians of {rounds} rounds. In half of the cells, every run is within {typical:.0%} of the median."


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", type=Path, required=True, help="the path of a binary of Weaviate")
    parser.add_argument("--program", type=Path, default="target/release/elysiactl")
    parser.add_argument("--minimal", type=Path, default="target/release/examples/bench", help="the benchmark program")
    parser.add_argument("--baseline", type=Path, help="another build of elysiactl, which gets a column and a ratio")
    parser.add_argument("--alone", action="store_true", help="measure neither the Python client nor the minimal client")
    parser.add_argument("--port", type=int, default=21000)
    parser.add_argument("--shapes", nargs="+", choices=["plain", "tenants", "rq"], default=["plain", "tenants", "rq"])
    parser.add_argument("--round-trips", nargs="+", type=int, default=[0, 100], metavar="MILLISECONDS")
    parser.add_argument("--objects", type=int, default=10_000, help="in a collection without tenants")
    parser.add_argument("--tenants", type=int, default=100)
    parser.add_argument("--tenant-objects", type=int, default=20, help="in each tenant; at most 10,000")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--minutes", type=float, default=12, help="begin no further round that would end after this time")
    return parser.parse_args()


def main() -> None:
    options = arguments()
    shapes = {
        "plain": Shape("Plain", options.objects),
        "tenants": Shape("Tenants", options.tenants * options.tenant_objects, options.tenants),
        "rq": Shape("Compressed", options.objects, vector_index="rq"),
    }
    places = [Place(shapes[name], milliseconds) for name in options.shapes for milliseconds in options.round_trips]
    names = [PROGRAM]
    if options.baseline:
        names.append(BASELINE)
    if not options.alone:
        names += [PYTHON, MINIMAL]
    runs = measure(options, places, names)
    print_table(places, names, runs)
    print(f"\n{precision(runs)}")


if __name__ == "__main__":
    main()
