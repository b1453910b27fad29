#!/usr/bin/env python3
"""Restores into HNSW under nohup, behind nginx with TLS, through a hangup, a wrong certificate and a crash of the server.

The restore must end verified and within its memory, and searches must find the objects. Needs nginx and GNU time.
"""

import contextlib
import json
import os
import random
import shutil
import signal
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from cluster import Cluster, must, started, wait_until
from command_line import common_parser
from search_suite.commit_log import tear

CERTIFICATES = Path(__file__).resolve().parent.parent / "cli/certificates"
SCHEMA = {"class": "Herb", "vectorizer": "none", "properties": [{"name": "number", "dataType": ["int"]}]}
# The cheapest graph that still gets the check for islands.
GRAPH = {"skip": False, "maxConnections": 16, "efConstruction": 64}
SEARCHES_AT_ONCE = 50


def require(is_true, what):
    if not is_true:
        raise SystemExit(f"FAILED: {what}")


class Site:
    """One node. The gateway listens on the ports of number 0."""

    def __init__(self, args, cluster):
        self.args, self.cluster, self.folder = args, cluster, cluster.folder
        self.node, self.gateway = cluster.port(1), cluster.port(0)
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        self.log = self.folder / "nohup.out"

    def object(self, number):
        draws = random.Random(number)
        vector = [round(draws.uniform(-1, 1), 4) for _ in range(self.args.dimensions)]
        return {"class": "Herb", "id": str(uuid.UUID(int=draws.getrandbits(128))), "properties": {"number": number}, "vector": vector}

    def make_archive(self):
        """The source has no index, so that only the restore builds a graph."""
        must(self.node, "POST", "schema", SCHEMA | {"vectorIndexConfig": {"skip": True}})
        for start in range(0, self.args.objects, 1000):
            objects = [self.object(it) for it in range(start, min(start + 1000, self.args.objects))]
            must(self.node, "POST", "batch/objects", {"objects": objects})
        words = f"col backup Herb -q -o out --url {self.cluster.url(1)} --grpc-url {self.cluster.grpc_url(1)}"
        archive = subprocess.check_output([self.args.program, *words.split()], cwd=self.folder, env=self.env, text=True)
        must(self.node, "DELETE", "schema/Herb")
        return archive.strip()

    @contextlib.contextmanager
    def nginx(self, certificate):
        paths = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log {certificate}.log; client_max_body_size 0; {paths}
                ssl_certificate {CERTIFICATES / certificate}.pem; ssl_certificate_key {CERTIFICATES / certificate}.key;
                server {{ listen 127.0.0.1:{self.gateway} ssl; location / {{ proxy_pass http://127.0.0.1:{self.node}; }} }}
                server {{ listen 127.0.0.1:{self.gateway + 1} ssl http2; location / {{ grpc_pass grpc://127.0.0.1:{self.node + 1}; }} }}
            }}""")
        (self.folder / "nginx.pid").unlink(missing_ok=True)
        command = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", self.folder, "-e", "stderr", "-c", "nginx.conf"]
        with started(command, self.folder / "gateway.log"):
            wait_until("nginx does not start", (self.folder / "nginx.pid").exists)
            yield

    @contextlib.contextmanager
    def restoring(self, archive):
        (self.folder / "patch.json").write_text(json.dumps({"vectorIndexConfig": GRAPH}))
        words = f"col restore {archive} --schema-patch patch.json --verify -v --retry-for 1h --transport grpc"
        words += f" --url https://127.0.0.1:{self.gateway} --grpc-url https://127.0.0.1:{self.gateway + 1}"
        # A small restore would end before its faults.
        words += " --batch-size 50" if self.args.objects < 50_000 else ""
        command = ["nohup", "time", "-f", "%M", "-o", "memory", self.args.program, *words.split(), "--ca-cert", CERTIFICATES / "authority.pem"]
        with self.log.open("w") as log:
            job = subprocess.Popen(command, cwd=self.folder, env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        try:
            yield job
        finally:
            if job.poll() is None:
                os.killpg(job.pid, signal.SIGKILL)
                job.wait()
            print(self.log.read_text())

    def count(self):
        reply = must(self.node, "POST", "graphql", {"query": "{Aggregate{Herb{meta{count}}}}"})
        return 0 if "errors" in reply else reply["data"]["Aggregate"]["Herb"][0]["meta"]["count"]

    def wait_during(self, job, what, is_done):
        wait_until(what, lambda: job.poll() is not None or is_done(), self.args.patience)
        require(job.poll() is None, f"the restore exits with {job.returncode} before {what}")

    def restore_through_faults(self, archive):
        with contextlib.ExitStack() as stack:
            with self.nginx("signed"):
                job = stack.enter_context(self.restoring(archive))
                self.wait_during(job, "the hangup", lambda: self.count() >= self.args.objects / 10)
                os.killpg(job.pid, signal.SIGHUP)
            with self.nginx("expired"):
                time.sleep(4)
                self.wait_during(job, "the certificate is right again", lambda: "has expired" in self.log.read_text())
            require(not (self.folder / "expired.log").read_text(), "a request was sent in spite of the wrong certificate")
            with self.nginx("signed"):
                self.wait_during(job, "the crash", lambda: self.count() >= self.args.objects / 2)
                require(self.count() < self.args.objects, "all was written before the crash; use more objects")
                self.cluster.stop(1, kill=True)
                if self.args.tear:
                    tear(self.folder / "node1")
                self.cluster.launch(1)
                require(job.wait(self.args.patience) == 0, f"the restore exits with {job.returncode}")

    def missed(self, numbers):
        """The objects that a search for their own vectors does not return."""
        missed = []
        for start in range(0, len(numbers), SEARCHES_AT_ONCE):
            some = numbers[start : start + SEARCHES_AT_ONCE]
            searches = " ".join(f"n{it}:Herb(nearVector:{{vector:{self.object(it)['vector']}}},limit:1){{number}}" for it in some)
            found = must(self.node, "POST", "graphql", {"query": f"{{Get{{{searches}}}}}"})["data"]["Get"]
            missed += [it for it in some if {"number": it} not in found[f"n{it}"] and not self.is_found_widely(it)]
        return missed

    def is_found_widely(self, number):
        """A narrow search may miss an object in a healthy graph, too."""
        query = f"{{Get{{Herb(nearVector:{{vector:{self.object(number)['vector']}}},limit:1000){{number}}}}}}"
        return {"number": number} in must(self.node, "POST", "graphql", {"query": query})["data"]["Get"]["Herb"]


def main():
    parser = common_parser(__doc__, ports=20)
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--dimensions", type=int, default=16)
    parser.add_argument("--search-every", type=int, default=1, metavar="N", help="search for only one in N objects at the end")
    parser.add_argument("--tear", action="store_true", help="cut the log of the graph where a crash does the most harm")
    parser.add_argument("--megabytes", type=int, default=150, help="the most memory that the restore may use")
    parser.add_argument("--patience", type=float, default=3600, help="the seconds that a step may take")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(args.server, Path(folder), args.port, background_repair=False)
        cluster.nodes = (1,)
        with cluster:
            site = Site(args, cluster)
            archive = site.make_archive()
            began = time.monotonic()
            site.restore_through_faults(archive)
            seconds = time.monotonic() - began
            megabytes = int((site.folder / "memory").read_text()) * 1024 / 1e6
            print(f"{args.objects:,} objects of {args.dimensions} dimensions: {seconds:.0f} s, at most {megabytes:.0f} MB", flush=True)
            require("verified" in site.log.read_text(), "the restore is not verified")
            require(site.count() == args.objects, "the count is wrong")
            numbers = range(0, args.objects, args.search_every)
            missed = site.missed(numbers)
            require(not missed, f"searches miss {len(missed)} objects, such as {missed[:5]}")
            require(megabytes <= args.megabytes, "the restore needs too much memory")
            print(f"ok: verified, and all of {len(numbers):,} searches find their objects")


if __name__ == "__main__":
    main()
