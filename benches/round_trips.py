#!/usr/bin/env python3
"""Counts the round trips that each job waits for one after another, behind a relay that delays a real server.

The shapes:
  small       320 active tenants of ten objects
  few         96 such tenants, so that all of them gain an object during `growing-backup`
  many        400 tenants of five objects
  no-graphql  the same without GraphQL, where the three counts of `verified-backup` should need at most 45 round trips
  medium      40 tenants of 300 objects
  mixed       120 tenants of 0 to 3,000 objects
  replicated  64 tenants of ten objects on three nodes
  inactive    320 inactive tenants of ten objects
  plain       6,400 objects without tenants
  heavy       200 tenants of ten tiny objects, followed by 48 of ten objects of 500 kB; compare its memory
  large       ten tenants of 66 objects of 300 kB, of which `partial-merge` compares the first ones
  20-collections   20 collections of 20 objects, which one `copy` and one `verified-restore` move together
  200-collections  ten times as many; after the first shape, it may need at most ten times its round trips

The job `sync` finds no changes. It and `copy` wait until the source is a minute old, because they read newer objects again.

The counts are too high on a busy machine, where the first replies of a group arrive before its last requests leave.
Needs GNU time and a binary of Weaviate, and uses the 50 ports from --port on. The jobs `script` need weaviate-client.
Everything listens on 127.0.0.1. Exits with 1 if a figure is above its limit, or a result differs from its source.
"""

import argparse
import hashlib
import importlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from link_bench.chain import ChainLink
from link_bench.relay import DOWN, background
from many import HOST

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/scripts"))
servers = importlib.import_module("cluster")

SOURCE, TARGET, STANDBY = "Source", "Target", "Standby"
GROWING_TENANTS = 96
# The age from which a copy trusts the update time of an object, in seconds.
TRUSTED_AGE = 62


@dataclass
class Shape:
    """`counts` has the number of objects in each tenant. The last `heavy_tenants` have objects of `heavy_bytes`."""

    counts: Sequence[int]
    has_tenants: bool = True
    is_active: bool = True
    replicas: int = 1
    heavy_tenants: int = 0
    heavy_bytes: int = 500_000
    has_graphql: bool = True
    collections: int = 1

    def sources(self) -> list[str]:
        return [f"{SOURCE}{number:03}" for number in range(self.collections)] if self.collections > 1 else [SOURCE]

    def tenants(self) -> list[str]:
        return [f"tenant-{number:04}" for number in range(len(self.counts))] if self.has_tenants else [""]

    def schema(self, name: str) -> dict[str, object]:
        text = {"name": "text", "dataType": ["text"], "indexFilterable": False, "indexSearchable": False}
        return {
            "class": name,
            "vectorizer": "none",
            "multiTenancyConfig": {"enabled": self.has_tenants},
            "replicationConfig": {"factor": self.replicas},
            "properties": [text, {"name": "number", "dataType": ["int"]}],
        }


SHAPES = {
    "small": Shape([10] * 320),
    "few": Shape([10] * GROWING_TENANTS),
    "many": Shape([5] * 400),
    "no-graphql": Shape([5] * 400, has_graphql=False),
    "medium": Shape([300] * 40),
    "mixed": Shape([(0, 3, 10, 10, 30, 10, 100, 5, 300, 20)[at % 10] if at % 40 != 17 else 3000 for at in range(120)]),
    "replicated": Shape([10] * 64, replicas=3),
    "inactive": Shape([10] * 320, is_active=False),
    "plain": Shape([6400], has_tenants=False),
    "heavy": Shape([10] * 248, heavy_tenants=48),
    "large": Shape([66] * 10, heavy_tenants=10, heavy_bytes=300_000),
    "20-collections": Shape([20], has_tenants=False, collections=20),
    "200-collections": Shape([20], has_tenants=False, collections=200),
}

RESTORE = f"col restore --from archive --latest {SOURCE} --name {TARGET}"
JOBS = {
    "backup": f"col backup {SOURCE} -o backups",
    "verified-backup": f"col backup {SOURCE} -o backups --verify",
    "restore": RESTORE,
    "verified-restore": f"{RESTORE} --verify",
    "merge": f"{RESTORE} --merge --on-conflict skip --force",
    "replace": f"{RESTORE} --replace --force",
    "check": f"col check {SOURCE}",
    "copy": f"col copy {SOURCE} {TARGET}",
    "clear": f"col clear {TARGET} --where number=0 --force",
    "growing-backup": f"col backup {TARGET} -o backups",
    "sync": f"col copy {SOURCE} {STANDBY} --sync",
    "partial-merge": "col restore first.json --merge --on-conflict skip --force",
}
# The jobs for a shape with several collections. The name of each target ends in `Target`.
JOBS_OF_COLLECTIONS = {
    "verified-restore": f"col restore --from archive --all --name-suffix {TARGET} --verify",
    "copy": f"col copy * --to : --name-suffix {TARGET}",
}
# The most round trips that a job may take, by shape.
LIMITS = {
    "small": {"backup": 80, "verified-backup": 160, "restore": 100, "verified-restore": 290, "merge": 360, "replace": 430, "check": 170, "copy": 260, "clear": 370},
    "few": {"growing-backup": 110, "sync": 160},
    "20-collections": {"verified-restore": 400, "copy": 460},
}
# The most megabytes that a job may download, by shape.
DOWNLOAD_LIMITS = {"large": {"partial-merge": 25}}
NEED_A_TARGET = {"merge", "replace", "clear", "growing-backup"}


@dataclass
class Limits:
    """The most round trips that one job may take, and the most megabytes that it may download."""

    round_trips: int | None = None
    megabytes: int | None = None


def at_most(limit: int | None) -> str:
    return f" (at most {limit})" if limit else ""


def new_object(name: str, tenant: str, number: int, text: str = "some words") -> dict[str, object]:
    vector = [random.randrange(64) / 8 + 1 for _ in range(16)]
    properties = {"text": text, "number": number}
    return {"class": name, "id": str(uuid.uuid4()), "tenant": tenant, "properties": properties, "vector": vector}


@dataclass
class Site:
    """A server with a source of one shape, and a folder for the jobs."""

    options: argparse.Namespace
    shape: Shape
    port: int
    folder: Path
    filled_at: float = 0
    # The round trips of each measured job.
    round_trips: dict[str, int] = field(default_factory=dict)

    def write(self, objects: Sequence[dict[str, object]]) -> None:
        reply = servers.must(self.port, "POST", "batch/objects?consistency_level=ALL", {"objects": objects})
        if failed := [it["result"] for it in reply if "errors" in it["result"]]:
            sys.exit(f"an object was refused: {failed[0]}")

    def set_states(self, name: str, status: str) -> None:
        names = self.shape.tenants()
        for start in range(0, len(names), 100):
            states = [{"name": it, "activityStatus": status} for it in names[start : start + 100]]
            servers.must(self.port, "PUT", f"schema/{name}/tenants", states)

    def fill_source(self, name: str) -> None:
        shape = self.shape
        servers.must(self.port, "POST", "schema", shape.schema(name))
        for at, (tenant, count) in enumerate(zip(shape.tenants(), shape.counts, strict=True)):
            if tenant:
                servers.must(self.port, "POST", f"schema/{name}/tenants", [{"name": tenant}])
            is_heavy = at >= len(shape.counts) - shape.heavy_tenants
            texts = (random.randbytes(shape.heavy_bytes // 2 if is_heavy else 5).hex() for _ in range(count))
            if objects := [new_object(name, tenant, number, text) for number, text in enumerate(texts)]:
                # The object with the number 0 is the first of its tenant.
                for it, sorted_id in zip(objects, sorted(str(it["id"]) for it in objects), strict=True):
                    it["id"] = sorted_id
                self.write(objects)
        self.filled_at = time.monotonic()
        if not shape.is_active:
            self.set_states(name, "COLD")

    def listed(self, name: str) -> Iterator[tuple[int, str]]:
        """The property `number` and a digest of each object, without the program."""
        if not self.shape.is_active:
            self.set_states(name, "HOT")
        for tenant in self.shape.tenants():
            path = f"objects?class={name}&limit=10000&include=vector&after=" + (tenant and f"&tenant={tenant}")
            for it in servers.must(self.port, "GET", path)["objects"]:
                text = json.dumps([tenant, it["id"], it["properties"], it["vector"]], sort_keys=True)
                yield it["properties"]["number"], hashlib.sha256(text.encode()).hexdigest()
        if not self.shape.is_active:
            self.set_states(name, "COLD")

    def run(self, ports: Sequence[int], words: str) -> float:
        """Runs the program, and returns its peak memory in MB."""
        variables = {
            "HOME": str(self.folder),
            "WEAVIATE_URL": f"http://{HOST}:{ports[0]}",
            "WEAVIATE_GRPC_URL": f"http://{HOST}:{ports[1]}",
            "PATH": os.environ["PATH"],
        }
        if not self.shape.is_active and " restore " not in words:
            words += " --activate-tenants"
        command = ["time", "-o", "usage", "-f", "%M", str(self.options.program.resolve()), *words.split(), "-q"]
        if code := subprocess.run(command, cwd=self.folder, env=variables, stdout=subprocess.DEVNULL, check=False).returncode:
            sys.exit(f"`{words}` has exited with {code}")
        return int((self.folder / "usage").read_text()) / 1024

    def run_directly(self, words: str) -> None:
        self.run([self.port, self.port + 1], words)

    def measure(self, name: str, work: Callable[[Sequence[int], ChainLink], float | None], limits: Limits) -> bool:
        """Does the work behind the relay, prints its figures, and returns whether it has kept to the limits."""
        with closing(ChainLink(self.options.round_trip / 1000)) as link:
            ports = [link.to(self.port), link.to(self.port + 1)]
            if name == "sync":
                # The record of a standby has its address, so the first sync passes the same ports.
                with link.unmeasured():
                    self.run(ports, JOBS[name])
            began = time.monotonic()
            megabytes = work(ports, link)
            seconds, count = time.monotonic() - began, link.client.value
            downloaded = link.moved[DOWN] / 1e6
        self.round_trips[name] = count
        memory = f", {megabytes:.0f} MB of memory" if megabytes else ""
        round_trips = f"{count} round trips{at_most(limits.round_trips)}"
        download = f"{downloaded:.1f} MB downloaded{at_most(limits.megabytes)}"
        print(f"  {name}: {round_trips}, {download}, {seconds:.1f} s{memory}", flush=True)
        return count <= (limits.round_trips or count) and downloaded <= (limits.megabytes or downloaded)

    def grow(self, link: ChainLink) -> None:
        """Gives some tenants of the target one more object each, spread over the round trips after a backup's counts."""
        for at, tenant in enumerate(random.sample(self.shape.tenants(), min(GROWING_TENANTS, len(self.shape.counts)))):
            while link.client.value < 15 + at // 4 and not link.is_over.wait(0.005):
                pass
            self.write([new_object(TARGET, tenant, -1)])

    def prepare(self, job: str) -> None:
        words = JOBS[job]
        has_target = servers.call(self.port, "GET", f"schema/{TARGET}")[0] == 200
        if job in NEED_A_TARGET and not has_target:
            self.run_directly(RESTORE)
        elif job not in NEED_A_TARGET and TARGET in words:
            servers.must(self.port, "DELETE", f"schema/{TARGET}")

        if job in ("copy", "sync"):
            time.sleep(max(0, self.filled_at + TRUSTED_AGE - time.monotonic()))
        if job == "partial-merge":
            self.run_directly(f"col backup {SOURCE} -o first --where number=0")
            next((self.folder / "first").glob(f"{SOURCE}_*.json")).rename(self.folder / "first.json")

    def measure_job(self, job: str, source: Sequence[tuple[int, str]], limits: Limits) -> bool:
        words = JOBS[job]
        self.prepare(job)

        def work(ports: Sequence[int], link: ChainLink) -> float:
            writer = background(self.grow, link) if job == "growing-backup" else None
            megabytes = self.run(ports, words)
            if writer:
                link.is_over.set()
                writer.join()
            return megabytes

        is_kept = self.measure(job, work, limits)
        expected = [(number, digest) for number, digest in source if job != "clear" or number != 0]
        written = {"sync": STANDBY, "partial-merge": SOURCE, "growing-backup": None}.get(job, TARGET if TARGET in words else None)
        if written and list(self.listed(written)) != expected:
            sys.exit(f"after `{words}`, the target has other objects")
        if job in ("clear", "growing-backup"):
            servers.must(self.port, "DELETE", f"schema/{TARGET}")
        return is_kept

    def measure_job_of_collections(self, job: str, limits: Limits) -> bool:
        words = JOBS_OF_COLLECTIONS[job]
        if job == "copy":
            time.sleep(max(0, self.filled_at + TRUSTED_AGE - time.monotonic()))
        is_kept = self.measure(job, lambda ports, _: self.run(ports, words), limits)
        for source in self.shape.sources():
            if list(self.listed(source + TARGET)) != list(self.listed(source)):
                sys.exit(f"after `{words}`, {source}{TARGET} has other objects")
            servers.must(self.port, "DELETE", f"schema/{source}{TARGET}")
        return is_kept

    def measure_script(self) -> None:
        plain = importlib.import_module("plain_tenants")
        file = self.folder / "tenants.jsonl"

        def read(ports: Sequence[int], _: ChainLink) -> None:
            plain.read(ports, SOURCE, file)

        servers.must(self.port, "DELETE", f"schema/{TARGET}")
        self.measure("script, reading", read, Limits())
        self.measure("script, writing", lambda ports, _: plain.write(ports, self.shape.schema(TARGET), file), Limits())


def measure_shape(options: argparse.Namespace, name: str, measured: dict[str, dict[str, int]]) -> bool:
    """`measured` has the round trips of the earlier shapes by job, and gets those of this one."""
    print(name, flush=True)
    shape = SHAPES[name]
    with tempfile.TemporaryDirectory() as folder:
        cluster = servers.Cluster(options.server.resolve(), folder, options.port, False)
        cluster.nodes = cluster.nodes[: shape.replicas]
        cluster.settings = {"DISABLE_GRAPHQL": str(not shape.has_graphql).lower()}
        with cluster:
            site = Site(options, shape, cluster.port(1), Path(folder))
            measured[name] = site.round_trips
            for collection in shape.sources():
                site.fill_source(collection)
            site.run_directly(f"col backup {SOURCE}* -o archive" if shape.collections > 1 else f"col backup {SOURCE} -o archive")
            round_trips, downloads = LIMITS.get(name, {}), DOWNLOAD_LIMITS.get(name, {})
            if name == "200-collections":
                round_trips = {job: 10 * count for job, count in measured.get("20-collections", {}).items()}
            if shape.collections > 1:
                jobs = [job for job in options.jobs if job in JOBS_OF_COLLECTIONS]
                results = [site.measure_job_of_collections(job, Limits(round_trips.get(job))) for job in jobs]
                return all(results)

            source = list(site.listed(SOURCE))
            jobs = [job for job in options.jobs if job != "script"]
            results = [site.measure_job(job, source, Limits(round_trips.get(job), downloads.get(job))) for job in jobs]
            if "script" in options.jobs and shape.has_tenants:
                site.measure_script()
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", required=True, type=Path, help="any build gives the same counts")
    parser.add_argument("--server", required=True, type=Path, help="the path of a binary of Weaviate")
    parser.add_argument("--port", type=int, default=21000)
    parser.add_argument("--round-trip", type=float, default=100, help="in milliseconds")
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=[*LIMITS, *DOWNLOAD_LIMITS])
    parser.add_argument("--jobs", nargs="+", choices=[*JOBS, "script"], default=[*JOBS, "script"])
    options = parser.parse_args()
    measured: dict[str, dict[str, int]] = {}
    results = [measure_shape(options, name, measured) for name in options.shapes]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
