#!/usr/bin/env python3
"""Backs up and restores on a real server behind nginx with limits, behind Traefik while it has no route, and in read-only mode."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

from cluster import Cluster, call, must, started, wait_until
from command_line import common_parser

TENANTS, OBJECTS = [f"t{number}" for number in range(100)], 3_000


class Site:
    """One node without GraphQL. The gateway listens on the ports of number 0."""

    def __init__(self, args, cluster):
        self.args, self.cluster, self.folder = args, cluster, cluster.folder
        self.node, self.gateway = cluster.port(1), cluster.port(0)

    def fill(self, name, tenants):
        must(self.node, "POST", "schema", {"class": name, "vectorizer": "none", "multiTenancyConfig": {"enabled": bool(tenants)}, "properties": [{"name": "number", "dataType": ["int"]}]})
        if tenants:
            must(self.node, "POST", f"schema/{name}/tenants", [{"name": it} for it in tenants])
        objects = [{"class": name, "id": str(uuid.UUID(int=at + 1)), "properties": {"number": at}, "vector": [1, at, at % 7]} for at in range(OBJECTS)]
        for at, it in enumerate(objects if tenants else []):
            it["tenant"] = tenants[at % len(tenants)]
        if "FAILED" in str(must(self.node, "POST", "batch/objects", {"objects": objects})):
            raise RuntimeError("objects are refused")

    def start(self, port, words):
        urls = {"WEAVIATE_URL": f"http://127.0.0.1:{port}", "WEAVIATE_GRPC_URL": f"http://127.0.0.1:{port + 1}"}
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)} | urls
        return subprocess.Popen([self.args.program, *words.split()], cwd=self.folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def run(self, port, words, code=0, meanwhile=lambda: None):
        """Returns the output and the seconds."""
        began, process = time.monotonic(), self.start(port, words)
        try:
            meanwhile()
            output, messages = process.communicate(timeout=self.args.patience)
        finally:
            process.kill()
        if process.returncode != code:
            raise RuntimeError(f"`{words}` exits with {process.returncode}: {messages[-600:]}")
        return output, time.monotonic() - began

    def there_and_back(self, source, target, flags="", meanwhile=lambda: None):
        archive, backup = self.run(self.gateway, f"col backup {source} -q -o {target} {flags}", meanwhile=meanwhile)
        _, restore = self.run(self.gateway, f"col restore {archive} --name {target} {flags}", meanwhile=meanwhile)
        self.run(self.node, f"col diff {source} {target}")
        must(self.node, "DELETE", f"schema/{target}")
        return f"backup {backup:.0f} s, restore {restore:.0f} s"

    @contextlib.contextmanager
    def behind(self, command):
        with started(command, self.folder / "gateway.log"):
            wait_until("the gateway does not start", lambda: call(self.gateway, "GET", "meta")[0] == 200)
            yield

    def nginx(self, rules):
        paths = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log off; client_max_body_size 0; {paths} {rules}
                server {{ listen 127.0.0.1:{self.gateway}; location / {{ proxy_pass http://127.0.0.1:{self.node}; }} }}
                server {{ listen 127.0.0.1:{self.gateway + 1} http2; location / {{ grpc_pass grpc://127.0.0.1:{self.node + 1}; }} }}
            }}""")
        return self.behind([shutil.which("nginx") or "/usr/sbin/nginx", "-p", self.folder, "-e", "stderr", "-c", "nginx.conf"])

    def route(self, is_there):
        """Traefik drops the routes of a container that restarts, and answers 404."""
        urls = {"rest": f"http://127.0.0.1:{self.node}", "grpc": f"h2c://127.0.0.1:{self.node + 1}"}
        prefix = "/" if is_there else "/elsewhere"
        routers = {it: {"entryPoints": [it], "rule": f"PathPrefix(`{prefix}`)", "service": it} for it in urls}
        services = {name: {"loadBalancer": {"servers": [{"url": url}]}} for name, url in urls.items()}
        (self.folder / "routes").mkdir(exist_ok=True)
        (self.folder / "next").write_text(json.dumps({"http": {"routers": routers, "services": services}}))
        (self.folder / "next").replace(self.folder / "routes/routes.yml")


def rate(site):
    with site.nginx("limit_req_zone $binary_remote_addr zone=all:1m rate=10r/s; limit_req zone=all burst=50 nodelay; limit_req_status 429;"):
        return site.there_and_back("Tenants", "Rate")


def connections(site):
    with site.nginx("limit_conn_zone $binary_remote_addr zone=all:1m; limit_conn all 3;"):
        return site.there_and_back("Tenants", "Connections")


def not_found(site):
    def restart():
        time.sleep(2)
        site.route(False)
        wait_until("the route stays", lambda: call(site.gateway, "GET", "meta")[0] == 404)
        time.sleep(12)
        site.route(True)

    site.route(True)
    entries = [f"--entrypoints.{name}.address=127.0.0.1:{site.gateway + at}" for at, name in enumerate(["rest", "grpc"])]
    quiet = ["--global.checknewversion=false", "--global.sendanonymoususage=false", "--providers.providersthrottleduration=0"]
    with site.behind([site.args.traefik, *entries, *quiet, f"--providers.file.directory={site.folder}/routes"]):
        return site.there_and_back("Plain", "NotFound", "--rate 500/s --batch-size 100", restart)


def read_only(site):
    must(site.node, "PUT", "schema/Tenants/tenants", [{"name": TENANTS[0], "activityStatus": "INACTIVE"}])
    site.cluster.stop(1)
    site.cluster.settings["OPERATIONAL_MODE"] = "ReadOnly"
    site.cluster.launch(1)
    site.cluster.wait_for_all()
    site.run(site.node, "col backup Plain -o readonly --transport grpc --verify")
    site.run(site.node, "col backup Tenants -o readonly --activate-tenants", code=3)
    if not list(site.folder.glob("readonly/Tenants*")):
        raise RuntimeError("the active tenants have no archive")
    status = site.start(site.node, "status --from readonly").communicate()[0]
    if "OPERATIONAL_MODE" not in status:
        raise RuntimeError(f"`status` does not name the mode: {status}")
    return "the active tenants are archived"


# The last case leaves the server read-only.
CASES = {"rate": rate, "connections": connections, "not-found": not_found, "read-only": read_only}


def main():
    parser = common_parser(__doc__, ports=20)
    parser.add_argument("--traefik", default="traefik", help="the binary of Traefik")
    parser.add_argument("--patience", type=float, default=300, help="the seconds that a job may take")
    parser.add_argument("--only", nargs="+", choices=CASES, default=list(CASES))
    args, failures = parser.parse_args(), 0
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(args.server, Path(folder), args.port, background_repair=False)
        cluster.nodes, cluster.settings = (1,), {"DISABLE_GRAPHQL": "true"}
        with cluster:
            site = Site(args, cluster)
            site.fill("Tenants", TENANTS)
            site.fill("Plain", [])
            for name in (it for it in CASES if it in args.only):
                try:
                    print(f"ok: {name}: {CASES[name](site)}", flush=True)
                except (RuntimeError, subprocess.TimeoutExpired) as error:
                    print(f"FAILED: {name}: {error}", flush=True)
                    failures += 1
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
