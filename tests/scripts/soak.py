#!/usr/bin/env python3
"""Backs up two collections on three real nodes again and again, under writers, restarts of nodes and kills of the program.

    tests/scripts/soak.py target/release/elysiactl ./weaviate --folder /tmp/soak --seed 1 --minutes 60

Each archive is read without elysiactl (this needs Linux, age, zstd and pyarrow) and judged by a ledger of all writes. One slow
backup runs all the time. A seed repeats the jobs and faults, but not their timing. The exit code is 1 after any finding.
"""

import base64
import collections
import contextlib
import io
import itertools
import json
import math
import os
import random
import re
import shlex
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pyarrow.parquet
from cluster import NODES, Cluster, must, started, wait_until
from command_line import common_parser
from replicas import Collection, Writers, value_of

INACTIVE = ["c", "d"]
COLUMNS = ["id", "tenant", "value", "vector"]
SLOW = "the slow backup"
# A peak may grow by this much from the first quarter to the last one, besides a share of it.
NOISE = {"kB": 4096, "open files": 8, "kB of state": 2048}


@dataclass
class Version:
    """A write; None is a deletion. One without a clear answer is never acknowledged, and may take effect at any time."""

    value: int | None
    sent: float = -math.inf
    acknowledged: float = -math.inf


class Ledger(Writers):
    """Writers that keep every version of every object. They delete as many objects as they insert."""

    kinds = ("insert", "update", "update", "delete")

    def __init__(self, collection, rate):
        self.versions = {key: [Version(value)] for key, value in collection.ledger.items()}
        collection.tenants = [tenant for tenant in collection.tenants if tenant not in INACTIVE]
        self.inactive = {key: collection.ledger.pop(key) for key in self.versions if key[0] in INACTIVE}
        super().__init__(collection, collection.name, rate)

    def send(self, port, key, value):
        version = Version(value, time.monotonic(), math.inf)
        self.versions.setdefault(key, [Version(None)]).append(version)
        if is_acknowledged := super().send(port, key, value):
            version.acknowledged = time.monotonic()
        return is_acknowledged

    def first_moment(self, key, value, start):
        """The first time from `start` on at which the object may have had this value."""
        pairs = itertools.pairwise([*self.versions.get(key, [Version(None)]), Version(None, math.inf, math.inf)])
        times = (max(start, it.sent) for it, following in pairs if it.value == value and following.acknowledged >= start)
        return min(times, default=math.inf)

    def wrong(self, found, start, end):
        """The objects that have no version of this period, in words."""
        keys = [key for key in set(self.versions) | set(found) if self.first_moment(key, found.get(key), start) > end]
        examples = [f"{key} is {found.get(key)}, written: {self.versions.get(key)}" for key in keys[:5]]
        return keys and f"{len(keys)} wrong objects between {start:.3f} and {end:.3f}: {'; '.join(examples)}"

    def is_one_moment(self, found, start, end):
        while start <= end:
            earlier, start = start, max(self.first_moment(key, found.get(key), start) for key in list(self.versions))
            if start == earlier:
                return True
        return False


def output_of(*command, data=None):
    return subprocess.run(command, input=data, stdout=subprocess.PIPE, check=True).stdout


def read_archive(path, identity):
    """The value of each object, by tenant and id. A differential is laid over its base."""

    def files(pattern):
        secret = (path / "key.age").exists() and output_of("age", "-d", "-i", identity, path / "key.age")
        return [output_of("age", "-d", "-i", "-", it, data=secret) if secret else it.read_bytes() for it in path.glob(pattern)]

    if path.is_file():
        objects, base = json.loads(path.read_bytes())["objects"], None
    else:
        base = json.loads((path / "metadata.json").read_bytes()).get("features", {}).get("base")
        parts = b"".join(files("objects/part-*"))
        objects = [json.loads(line) for line in (parts and output_of("zstd", "-dc", data=parts)).splitlines()]
        objects = [it | {"vector": list(struct.unpack("<2f", base64.b64decode(it["vector"])))} for it in objects]
        tables = (pyarrow.parquet.ParquetFile(io.BytesIO(it)).read() for it in files("objects.parquet/part-*"))
        objects += [it | {"properties": it} for table in tables for it in table.select(COLUMNS).to_pylist()]
    found = {(it.get("tenant") or "", it["id"]): value_of(it) for it in objects}
    if len(found) != len(objects):
        raise ValueError(f"{len(objects) - len(found)} objects are stored twice")
    if not base:
        return found
    deleted = {line.partition("/")[::-2] for file in files("deleted/part-*") for line in file.decode().splitlines()[1:]}
    return {key: value for key, value in read_archive(path.parent / base["name"], identity).items() if key not in deleted} | found


class Soak:
    def __init__(self, options, cluster):
        self.cluster, self.folder, self.seed, self.seconds = cluster, options.folder, options.seed, options.minutes * 60
        # Printed commands run as they are, so the program has its usual name and state folder.
        (self.folder / "elysiactl").symlink_to(options.program.resolve())
        self.env = {"PATH": f"{self.folder}:{os.environ['PATH']}", "HOME": str(self.folder)}
        self.identity = self.folder / "backup.key"
        self.encrypt = "--encrypt-to=" + output_of(self.folder / "elysiactl", "key", "new", self.identity).decode().strip()
        self.began, self.over = time.monotonic(), threading.Event()
        self.all_up_since = self.began
        self.findings, self.events, self.samples = [], [], collections.defaultdict(list)

    def say(self, text):
        print(f"{time.monotonic() - self.began:6.0f} s  {text}", flush=True)

    def find(self, text):
        self.findings.append(text)
        self.say(f"FINDING: {text}")

    def sample(self, what, unit, value):
        self.samples[what, unit].append((time.monotonic() - self.began, value))

    def restart_nodes(self):
        plan = random.Random(f"{self.seed} nodes")
        for node in itertools.cycle(NODES):
            if self.over.wait(plan.uniform(0.5, 1.5) * min(150, self.seconds / 4)):
                return
            kill, self.all_up_since = plan.random() < 0.5, math.inf
            self.events.append(f"nodes stopped by {'SIGKILL' if kill else 'SIGTERM'}")
            self.say(f"node {node} gets {'SIGKILL' if kill else 'SIGTERM'}")
            self.cluster.stop(node, kill)
            self.over.wait(plan.uniform(0, 15))
            self.cluster.launch(node)
            self.cluster.wait_for_all()
            self.all_up_since = time.monotonic()
            self.say(f"node {node} is back")

    def run(self, command, log, what, is_due, stop_with, pause=0.1):
        """Runs and samples the program, and sends one signal when it is due. Returns the exit code and whether it was sent."""
        with log.open("a") as file:
            print("$", shlex.join(command), file=file)
        is_stopped = False
        with started(command, log, self.env) as process:
            while process.poll() is None:
                with contextlib.suppress(OSError):  # It has just ended.
                    self.sample(what, "open files", len(os.listdir(f"/proc/{process.pid}/fd")))
                    for memory in re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                        self.sample(what, "kB", int(memory))
                if not is_stopped and is_due():
                    is_stopped = True
                    process.send_signal(stop_with)
                time.sleep(pause)
        return process.returncode, is_stopped

    def backup(self, ledger, node, destination, *flags):
        words = ["elysiactl", "--url", self.cluster.url(node), "--grpc-url", self.cluster.grpc_url(node), "col", "backup"]
        words += [word for node in NODES for word in ("--node-url", self.cluster.url(node))]
        # Without a label, each node's address has its own bases, index copies and retention.
        return [*words, ledger.name, "--cluster-label", "soak", "--output", str(destination), *flags]

    def slow_backup(self, ledger):
        """One process that sees all restarts. At the end it is interrupted, and continued at full speed."""
        rate, destination, log = len(ledger.versions) / self.seconds / 1.1, self.folder / "slow", self.folder / "slow.log"
        command = self.backup(ledger, 1, destination, "--format", "jsonl", "--verify", "--state-dir", f"{destination}-state")
        slowly, start = ["--rate", f"{rate:.2f}/s", "--batch-size", str(math.ceil(rate))], time.monotonic()
        code, _ = self.run(command + slowly, log, SLOW, self.over.is_set, signal.SIGTERM, pause=1)
        if code != 4:
            self.find(f"{log}: exit code {code}, expected 4")
        faster = ["--resume", "--rate", "100000/s", "--batch-size", "500"]
        code, _ = self.run(command + faster, log, "the end of the slow backup", lambda: False, None)
        self.judge(ledger, log, code, sorted(destination.glob("[!.]*")), start, [])

    def choose_flags(self, plan, form, has_tenants):
        chances = {"--verify": 0.7, "--block-writes": 0.15 if has_tenants else 0.35}
        chances |= {} if form == "json" else {"--differential": 0.6, self.encrypt: 0.4}
        flags = [flag for flag, chance in chances.items() if plan.random() < chance]
        if "--verify" in flags:
            flags.append("--keep-last=2")
        if self.encrypt in flags and plan.random() < 0.5:
            flags.append(f"--decrypt-with={self.identity}")
        if has_tenants:
            flags.append("--skip-inactive" if "--block-writes" in flags else "--activate-tenants")
        return flags

    def short_backups(self, ledger):
        durations = [3]
        for number in itertools.count():
            plan, start = random.Random(f"{self.seed} {ledger.name} {number}"), time.monotonic()
            form = ("json", "jsonl", "parquet")[number % 3]
            flags = self.choose_flags(plan, form, ledger.collection.has_tenants)
            destination = self.folder / "archives" / f"{ledger.name}-{form}{'-encrypted' * (self.encrypt in flags)}"
            typed = self.backup(ledger, plan.choice(NODES), destination, "--format", form, "--batch-size", "400", *flags)
            log, before = self.folder / f"{ledger.name}-{number}.log", set(destination.glob("[!.]*"))
            stops = [plan.random() * statistics.median(durations) for _ in range(plan.choice((0, 0, 1, 1, 2, 3)))]
            code = self.run_to_the_end(typed, log, f"backups of {ledger.name}", stops, plan)
            durations += [] if stops else [time.monotonic() - start]
            self.events += [f"jobs with {flag.partition('=')[0]}" for flag in [*flags, f"--format {form}"]]
            archives = sorted(set(destination.glob("[!.]*")) - before, key=os.path.getmtime)
            self.judge(ledger, log, code, archives, start, flags)
            self.check_leftovers(ledger.collection, log)
            # Finished jobs stay for 30 days unless they are pruned.
            subprocess.check_output(["elysiactl", "jobs", "prune", "--older-than", "5m", "-q"], env=self.env)
            size = subprocess.run(["du", "-sk", self.folder / ".local/state"], check=False, capture_output=True).stdout
            self.sample("the state folder", "kB of state", int(size.split()[0]))
            if self.over.wait(start + plan.uniform(0.6, 1.4) * min(45, self.seconds / 10) - time.monotonic()):
                return

    def run_to_the_end(self, typed, log, what, stops, plan):
        """Interrupts a job after each of these times, and continues it. Returns the last exit code."""
        command = typed
        for seconds in [*stops, math.inf]:
            due, stop_with = time.monotonic() + seconds, plan.choice((signal.SIGKILL, signal.SIGKILL, signal.SIGTERM))
            code, is_stopped = self.run(command, log, what, lambda due=due: time.monotonic() > due, stop_with)
            if not is_stopped or code not in (4, -stop_with):
                break
            printed = re.findall(r"`(elysiactl jobs resume [^`]*)`", log.read_text().rpartition("$ elysiactl")[2])
            command = shlex.split(printed[-1]) if printed else [*typed, "--resume"]
            self.events.append(f"runs stopped by {stop_with.name}, then {'the printed command' if printed else '--resume'}")
        return code

    def judge(self, ledger, log, code, archives, start, flags):
        end, is_blocked = time.monotonic(), "--block-writes" in flags
        self.events.append(f"jobs that ended with {code}")
        self.say(f"{log.stem:11} exit {code} after {end - start:3.0f} s  {' '.join(flag.partition('=')[0] for flag in flags)}")
        # A node forgets a block when it is restarted.
        has_reason = code == 3 and is_blocked and self.all_up_since > start and "not an exact point in time" in log.read_text()
        if not archives or (code != 0 and not has_reason):
            return self.find(f"{log}: exit code {code} and {len(archives)} new archives")
        try:
            found = read_archive(archives[-1], self.identity)
        except (OSError, ValueError, subprocess.CalledProcessError) as error:
            found, wrong = {}, f"the archive cannot be read: {error}"
        else:
            if "--skip-inactive" in flags:
                found |= ledger.inactive
            wrong = ledger.wrong(found, start, end)
        is_one_moment = ledger.is_one_moment(found, start, end)
        self.events.append(f"{'blocked' if is_blocked else 'other'} archives{' not' * (not is_one_moment)} of one moment")
        self.events += ["differentials"] * ("_diff_" in archives[-1].name)
        if wrong or (is_blocked and code == 0 and not is_one_moment):
            shutil.copytree(archives[-1].parent, log.with_suffix(".archives"))
            self.find(f"{log}: {archives[-1].name}: {wrong or 'the objects are not of one moment'}")

    def check_leftovers(self, collection, log):
        def is_clean(node):
            port, path = self.cluster.port(node), f"schema/{collection.name}"
            tenants = must(port, "GET", f"{path}/tenants") if collection.has_tenants else []
            is_activated = any(it["name"] in INACTIVE and it["activityStatus"] == "HOT" for it in tenants)
            # A cluster needs many seconds to list the shard of an inactive tenant.
            shards = [must(port, "GET", f"{path}/shards?tenant={tenant}") for tenant in collection.tenants]
            return not is_activated and "READONLY" not in json.dumps(shards)

        try:
            wait_until("a block or an activated tenant is left", lambda: all(map(is_clean, NODES)))
        except TimeoutError as error:
            self.find(f"{log}: {error}")

    def check_end(self, ledgers):
        now = time.monotonic()
        for ledger in ledgers:
            collection = ledger.collection
            if collection.has_tenants:
                set_inactive_tenants(collection, "HOT")
                collection.tenants += INACTIVE
            if wrong := ledger.wrong(collection.majority(), now, now):
                self.find(f"the server's {ledger.name} differs from the ledger: {wrong}")
            # Fails if a tenant was deactivated with its block.
            collection.write([(tenant, collection.new_key()[1]) for tenant in collection.tenants], 0, "ALL")
            writes = [it.acknowledged for versions in ledger.versions.values() for it in versions[1:]]
            self.events += ["uncertain or refused writes" if it == math.inf else "acknowledged writes" for it in writes]
        jobs = subprocess.check_output(["elysiactl", "jobs", "ls", "--unfinished", "--json"], env=self.env).splitlines()[:-1]
        if left := [*jobs, *self.folder.glob("archives/*/.*.partial"), *self.folder.glob("archives/*/.*.lease")]:
            self.find(f"left at the end: {left}")

    def check_flatness(self):
        for (what, unit), samples in sorted(self.samples.items()):
            peaks = [max((value for at, value in samples if at * 4 // self.seconds == it), default=0) for it in range(4)]
            if any(peaks):
                self.say(f"{what}: peaks of {peaks} {unit} in the four quarters")
            # The peaks of short jobs depend on their flags, and the first quarter of a short run lacks some of these.
            if self.seconds >= 1800 and peaks[3] > peaks[0] * (1.1 if what == SLOW else 1.5) + NOISE[unit]:
                self.find(f"{what}: from {peaks[0]} to {peaks[3]} {unit}")


def set_inactive_tenants(collection, status):
    tenants = [{"name": name, "activityStatus": status} for name in INACTIVE]
    must(collection.cluster.port(1), "PUT", f"schema/{collection.name}/tenants", tenants)


def create_ledgers(cluster):
    # From 4,000 objects on, --verify compares several ranges of keys at once.
    plain = Collection(cluster, "TimeBasedResolution", False, "Plain").create(500)
    for _ in range(18):
        plain.write([plain.new_key() for _ in range(500)], 0, "ALL")
    tenants = Collection(cluster, "TimeBasedResolution", True, "Tenants")
    tenants.tenants += INACTIVE
    set_inactive_tenants(tenants.create(2000), "COLD")
    return Ledger(plain, rate=7), Ledger(tenants, rate=3)


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.40 or later")
    parser.add_argument("--folder", required=True, type=lambda it: Path(it).resolve(), help="a new folder for data and logs")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--minutes", type=float, default=60)
    options = parser.parse_args()
    options.folder.mkdir(parents=True)
    with Cluster(options.server, options.folder, options.port, background_repair=True) as cluster:
        ledgers = plain, tenants = create_ledgers(cluster)
        soak = Soak(options, cluster)
        with plain, tenants, ThreadPoolExecutor(4) as pool:
            tasks = [pool.submit(soak.restart_nodes), pool.submit(soak.slow_backup, plain)]
            tasks += [pool.submit(soak.short_backups, ledger) for ledger in ledgers]
            for task in tasks:
                task.add_done_callback(lambda it: it.exception() and soak.find(f"a task has failed: {it.exception()!r}"))
            try:
                time.sleep(soak.seconds)
            finally:
                soak.over.set()
        soak.check_flatness()
        soak.check_end(ledgers)
    for event, count in sorted(collections.Counter(soak.events).items()):
        print(f"{count:6} {event}")
    print(f"{len(soak.findings):6} findings", *soak.findings, sep="\n")
    return int(bool(soak.findings))


if __name__ == "__main__":
    sys.exit(main())
