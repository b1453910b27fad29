#!/usr/bin/env python3
"""Truncates the segments of shards on a real server, and checks what each command says and that the runbook brings all back.

With --record, it prints the replies of the damaged server instead, for tests/project/conformance.
"""

import contextlib
import json
import os
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

from cluster import Cluster, call, must, wait_until
from command_line import common_parser
from record_exchanges import Recording

FILES = Path(__file__).resolve().parents[1] / "commands/orchard/files"
NIGHT = "col backup --all -o n --format jsonl --verify"
BRIEFLY = "--retry-for 3s"
FIRST_ID = "00000000-0000-4000-8000-000000000001"
CONTENTS = [("Apple", ""), ("Grower", ""), ("Crate", "east"), ("Crate", "west")]


class Orchard:
    """A server with `Apple`, `Grower` and `Crate`, and their backup. The last node is the one that gets damaged."""

    def __init__(self, args, cluster):
        self.args, self.cluster, self.node = args, cluster, cluster.nodes[-1]
        files = " ".join(str(FILES / f"{name}.json") for name in ("apples", "growers", "crates"))
        self.run(f"col restore {files} --replication-factor {args.nodes}", 0)
        self.run(NIGHT, 0)
        self.intact = self.contents()
        for shard in ("apple/*", "grower/*", "crate/east", "crate/west"):
            pattern = f"node{self.node}/{shard}/lsm/objects/*.db"
            wait_until("the server writes no segments", lambda pattern=pattern: any(cluster.folder.glob(pattern)))

    def run(self, words, *codes, says=(), node=1):
        """Runs the program, and returns its exit code and its output."""
        env = {"HOME": str(self.cluster.folder), "WEAVIATE_URL": self.cluster.url(node)}
        env["WEAVIATE_GRPC_URL"] = self.cluster.grpc_url(node)
        command = [self.args.program, *shlex.split(words)]
        ended = subprocess.run(
            command, check=False, env=env, cwd=self.cluster.folder, capture_output=True, text=True, timeout=300
        )
        text = " ".join((ended.stdout + ended.stderr).split())
        print(f"$ {words}  # exits with {ended.returncode}", flush=True)
        if self.args.verbose:
            print(ended.stdout + ended.stderr, flush=True)
        assert ended.returncode in codes and all(it in text for it in says), text
        return ended.returncode, text

    def objects(self, name, tenant=""):
        found = must(self.cluster.port(1), "GET", f"objects?class={name}&include=vector&tenant={tenant}")["objects"]
        return {it["id"]: (it["properties"], it["vector"]) for it in found}

    def contents(self):
        return [self.objects(*it) for it in CONTENTS]

    def restart(self, *damaged):
        self.cluster.stop(self.node)
        for shard in damaged:
            segments = list((self.cluster.folder / f"node{self.node}").glob(f"{shard}/lsm/objects/*.db"))
            assert segments, shard
            for segment in segments:
                os.truncate(segment, 100)
        self.cluster.launch(self.node)
        self.cluster.wait_for_all()

    def damage(self):
        self.restart("apple/*", "crate/west")

    def tenants(self, method, body):
        call(self.cluster.port(1), method, "schema/Crate/tenants", body)


def whole_collections(site):
    sync = f"col copy Apple Crate Grower --to : --name-suffix Copy --sync {BRIEFLY}"
    site.run(sync, 0)
    site.damage()
    named = [f"lists collection `{name}`, but has not loaded" for name in ("Apple", "Crate")]
    _, status = site.run("status --from n", 13, says=[*named, "copy the server's data folder", "col rm Apple"])
    assert ("col rm Crate" in status) != site.args.lazy, status
    site.run("col ls", 0, says=named)
    for name, text in zip(("Apple", "Crate"), named, strict=True):
        site.run(f"col restore --from n --latest {name} --replace --force {BRIEFLY}", 5, says=[text])
    site.run(f"col clear Apple --force {BRIEFLY}", 5, says=named[:1])
    site.run(f"col backup Apple Crate Grower -o m {BRIEFLY}", 5, says=named)
    new = must(site.cluster.port(1), "POST", "objects", {"class": "Grower", "properties": {"name": "new"}, "vector": [1, 1, 0]})
    site.run(sync, 5, says=named)
    assert site.objects("GrowerCopy") == site.objects("Grower")
    assert [site.objects("AppleCopy"), site.objects("CrateCopy", "west")] == [site.intact[0], site.intact[3]]
    must(site.cluster.port(1), "DELETE", f"objects/Grower/{new['id']}")
    site.run(f"col copy Apple Grower --to : --name-suffix Other {BRIEFLY}", 5, says=named[:1])
    assert site.objects("GrowerOther") == site.intact[1]
    site.run(f"col restore --from n --latest Apple Grower --merge --force {BRIEFLY}", 5, says=[named[0], "restore of `Grower`"])
    site.run("col rm Apple", 15, says=["could not be counted"])
    site.run("col rm Apple Crate --force", 0)
    site.run("col restore --from n --latest Apple --verify", 0)
    restore = f"col restore --from n --latest Crate --verify {BRIEFLY}"
    code, text = site.run(restore, 0, 5, 7)
    if code != 0:
        site.run("col rm Crate --force", 0)
        if "restart the server" in text:
            site.restart()
        site.run(f"{restore} --restart --force", 0)
    assert site.contents() == site.intact, text


def one_tenant(site):
    site.restart("crate/west")
    night = f"{NIGHT} --keep-last 1 {BRIEFLY}"
    site.run(night, 5, says=["lists collection `Crate`", "--skip-inactive", *["`west`"] * site.args.lazy])
    site.tenants("PUT", [{"name": "west", "activityStatus": "INACTIVE"}])
    if not site.args.lazy:
        site.restart()
    # After a failed activation, older servers look for the tenant on another node.
    if must(site.cluster.port(1), "GET", "meta")["version"] >= "1.39":
        site.run(f"col backup Crate -o m --activate-tenants {BRIEFLY}", 5, says=["its tenant `west`"])
    for _ in range(3):
        site.run(f"{night} --skip-inactive", 0)
    site.tenants("DELETE", ["west"])
    site.run("col restore --all --from n --tenant west --merge --force --verify", 0)
    site.tenants("PUT", [{"name": "west", "activityStatus": "ACTIVE"}])
    assert site.contents() == site.intact


def one_replica(site):
    site.damage()
    for node in (1, site.node):
        _, status = site.run("status --from n", 13, says=["`Apple`, but has not loaded", "`Crate`, but has not"], node=node)
        assert "col rm" not in status, status
        for at, flags in enumerate(("", "--allow-degraded", "--consistency one")):
            folder = f"m{node}{at}"
            site.run(f"col backup --all -o {folder} --format jsonl --timeout 8s {BRIEFLY} {flags}", 0, 3, 5, node=node)
            _, listed = site.run(f"backups ls --from {folder} --json", 0, 10)
            for name, archive in re.findall(r'"collection":"(\w+)".*?"(\1_full\w+)"', listed):
                site.run(f"col diff {folder}/{archive} {next((site.cluster.folder / 'n').glob(name + '_full*'))}", 0)
    site.run("col rm Apple --force", 0)
    site.run("col restore --from n --latest Apple --verify", 0)
    assert site.objects("Apple") == site.intact[0]


def record(site):
    site.restart("crate/west")
    send = Recording(site.cluster.url(1)).send

    def without_paths(reply):
        return json.loads(re.sub(r"(init disk segments).*?\[\d+:\d+\]", r"\1", json.dumps(reply)))

    paths = ["schema/Crate/shards", "objects?class=Crate&limit=1&tenant=west", f"objects/Crate/{FIRST_ID}?tenant=west"]
    for path in paths + ([] if site.args.lazy else ["nodes/Crate?output=verbose"]):
        send("A read.", "GET", path, shown=without_paths)
    if site.args.lazy:
        send("No shard is asked for.", "GET", "schema/Crate/shards?tenant=-")
    else:
        send("A count.", "POST", "graphql", {"query": '{Aggregate{t0:Crate(tenant:"east"){meta{count}}}}'})


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--lazy", action="store_true", help="let the server load shards lazily")
    parser.add_argument("--only", help="the name of one case")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--verbose", action="store_true", help="print the output of each command")
    args = parser.parse_args()
    cases = [record] if args.record else [whole_collections, one_tenant] if args.nodes == 1 else [one_replica]
    for case in [it for it in cases if args.only in (None, it.__name__)]:
        with tempfile.TemporaryDirectory() as folder:
            cluster = Cluster(args.server, folder, args.port, background_repair=True)
            cluster.nodes = cluster.nodes[: args.nodes]
            # So few objects get segments only with these settings.
            cluster.settings = {"PERSISTENCE_MAX_REUSE_WAL_SIZE": 0, "PERSISTENCE_MEMTABLES_FLUSH_DIRTY_AFTER_SECONDS": 1}
            cluster.settings |= {"LAZY_LOAD_SHARD_COUNT_THRESHOLD": 0} if args.lazy else {"DISABLE_LAZY_LOAD_SHARDS": "true"}
            with cluster:
                with contextlib.redirect_stdout(None) if args.record else contextlib.nullcontext():
                    site = Orchard(args, cluster)
                case(site)


if __name__ == "__main__":
    main()
