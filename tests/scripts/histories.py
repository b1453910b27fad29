#!/usr/bin/env python3
"""Histories with accidents, offloaded tenants and copied folders: what `status`, a backup and `col restore --all` say.

Starts the server with offload-s3, `minio`, and a stand-in for a vectorizer, all on loopback.
Needs faketime, which dates the earlier backups.
"""

import contextlib
import http.server
import json
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import traceback
import uuid
from pathlib import Path

from cluster import Cluster, started, wait_until
from command_line import common_parser
from server import Server

RUNBOOK = "col restore --all --verify --resume"
CASES = {}


def case(function):
    CASES[function.__name__] = function
    return function


def commands(text):
    return re.findall(r"`elysiactl ([^`]*)`", text)


class Vectorizer(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        texts = json.loads(self.rfile.read(int(self.headers["content-length"])))["input"]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"embeddings": [[1, len(text), sum(text.encode()) % 97] for text in texts]}).encode())

    def log_message(self, *_):
        pass


class Site:
    """An empty server, and a machine with a profile for its backups."""

    def __init__(self, options, cluster, vectorizer):
        self.options, self.cluster, self.vectorizer = options, cluster, vectorizer
        self.home, self.server = Path(tempfile.mkdtemp(dir=cluster.folder)), Server(cluster.url(1))
        self.story, self.key, self.variables = [], "", {}
        self.lose_server()
        self.profile()

    def profile(self, keys="activate_tenants = true", host="127.0.0.1", output=None):
        file = self.home / ".config/elysiactl/config.toml"
        file.parent.mkdir(parents=True, exist_ok=True)
        server = f"url = 'http://{host}:{self.cluster.port(1)}'\ngrpc_url = '{self.cluster.grpc_url(1)}'\n{self.key}"
        backup = f"output = '{output or self.home / 'out'}'\nformat = 'jsonl'\nverify = true\nresume = true\nkeep_last = 2\n{keys}"
        file.write_text(f"[profile.default]\n{server}\n[profile.default.backup]\n{backup}\n")

    def encrypt(self):
        public = re.search(r"age1\w+", self.run("key new key"))[0]
        self.key = f"encrypt_to = ['{public}']"
        self.profile()

    def environment(self):
        return {"HOME": str(self.home), "PATH": os.environ["PATH"]} | self.variables

    def start(self, line, hours_ago=0):
        line += " --decrypt-with key" if self.key and line.startswith("col restore") and "--decrypt-with" not in line else ""
        line += " --force" if "--merge" in line else ""
        clock = ["faketime", "--exclude-monotonic", "-f", f"-{hours_ago}h"] if hours_ago else []
        self.story.append(f"$ {line}")
        words, env = [*clock, self.options.program, *shlex.split(line)], self.environment()
        return subprocess.Popen(words, cwd=self.home, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def finish(self, process, *codes):
        text = process.communicate()[0]
        self.story.append(f"{text}exit code {process.returncode}")
        assert process.returncode in (codes or [0])
        return text

    def run(self, line, *codes, hours_ago=0):
        return self.finish(self.start(line, hours_ago), *codes)

    def create(self, name, tenants="", refers_to=None, **more):
        properties = [{"name": "text", "dataType": ["text"]}, *([{"name": "to", "dataType": [refers_to]}] if refers_to else [])]
        more = more or {"vectorizer": "none"}
        self.server.call("POST", "schema", {"class": name, "properties": properties, "multiTenancyConfig": {"enabled": bool(tenants)}, **more})
        if tenants:
            self.server.call("POST", f"schema/{name}/tenants", [{"name": it} for it in tenants])

    def write(self, name, count, tenants=""):
        """Adds this number of objects to each tenant. The server creates a missing collection."""
        objects = [{"class": name, "tenant": it, "properties": {"text": uuid.uuid4().hex}} for it in tenants or [""] for _ in range(count)]
        self.server.call("POST", "batch/objects", {"objects": objects})

    def count(self, name, tenants=""):
        return sum(len(self.server.objects(name, it)) for it in tenants or [""])

    def set_state(self, name, tenants, state):
        path = f"schema/{name}/tenants"
        self.server.call("PUT", path, [{"name": it, "activityStatus": state} for it in tenants])
        wait_until(state, lambda: all(it["activityStatus"] == state for it in self.server.call("GET", path) if it["name"] in tenants), 60)

    def lose_server(self):
        for it in self.server.call("GET", "schema")["classes"]:
            self.server.call("DELETE", f"schema/{it['class']}")

    def archives(self, name):
        return sorted((self.home / "out").glob(f"{name}_*/manifest.json"))

    def first_archive(self, name):
        return self.archives(name)[0].parent

    def solve(self):
        """Follows the first choice of the first problem until `status` has none."""
        for _ in range(6):
            text = self.run("status", 0, 13)
            if "PROBLEM" not in text:
                return
            steps = re.search(r"fix: (.*(?:\n {27}.*)*)", text)[1]
            for line in commands(" ".join(steps.split()).split("; or")[0]):
                self.run(line, 0, 3)
        raise AssertionError("the fixes lead nowhere")

    def recover(self, code=0):
        """Loses the server while `status` has no problem, and runs the command that it has printed."""
        line = commands(self.run("status"))[0]
        self.lose_server()
        return self.run(line, code)


@case
def one_of_four_emptied_tenants_is_replaced(site):
    site.create("Doc", "abcd")
    site.write("Doc", 20, "abcd")
    for line in "col backup", "col clear Doc --method by-id --force", "col backup":
        site.run(line)
    site.run(f"col restore {site.first_archive('Doc')} --tenant a --replace --force")
    site.solve()
    site.recover()
    assert site.count("Doc", "abcd") == 80


def replace_slowly(site, tenant=""):
    """Starts to undo a bad import, and returns the process while it deletes."""
    before = site.count("Doc", tenant)
    process = site.start(f"col restore {site.first_archive('Doc')} --replace --force --rate 500/s" + (tenant and f" --tenant {tenant}"))
    wait_until("the replace", lambda: site.count("Doc", tenant) < before, 60)
    return process


@case
def a_replace_keeps_a_concurrent_write(site):
    for count in 100, 3000:
        site.write("Doc", count)
        site.run("col backup")
    process = replace_slowly(site)
    site.write("Doc", 1)
    site.finish(process, 3)
    site.solve()
    assert site.count("Doc") == 101


@case
def a_killed_replace_is_forgotten(site):
    site.create("Doc", "ab")
    site.write("Doc", 20, "ab")
    site.run("col backup")
    site.write("Doc", 3000, "a")
    process = replace_slowly(site, "a")
    process.kill()
    site.finish(process, -9)
    site.run("col backup -q", 3)
    site.run(commands(site.run("col backup -q", 3))[0])
    site.run("col backup -q")


@case
def an_application_writes_to_the_new_server(site):
    site.write("Main", 200)
    site.write("Small", 10)
    site.run("col backup")
    site.lose_server()
    site.write("Main", 30)
    site.run("col backup")
    site.solve()
    site.recover()
    assert (site.count("Main"), site.count("Small")) == (230, 10)


@case
def the_runbook_holds_a_collection_back(site):
    site.write("Main", 200)
    site.write("Small", 10)
    for line in "col backup", "col clear Small --method by-id --force", "col backup":
        site.run(line)
    site.lose_server()
    site.run(RUNBOOK, 15)
    site.run("col backup")
    site.run("status", 13)
    site.solve()
    site.recover()
    assert site.count("Small") == 10


@case
def an_empty_server_has_a_new_address(site):
    site.write("Main", 20)
    site.run("col backup")
    site.lose_server()
    site.profile(host="localhost")
    site.run(commands(site.run("status", 13))[0])
    assert site.count("Main") == 20


@case
def a_vectorizer_is_added(site):
    site.create("Doc", vectorConfig={"own": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}})
    site.write("Doc", 20)
    schema = site.server.call("GET", "schema/Doc")
    schema["vectorConfig"]["late"] = {"vectorizer": {"text2vec-ollama": {"apiEndpoint": site.vectorizer}}, "vectorIndexType": "hnsw"}
    site.server.call("PUT", "schema/Doc", schema)
    site.run("col backup")
    site.recover()
    assert site.count("Doc") == 20


@case
def a_vectorizer_is_added_under_encryption(site):
    site.encrypt()
    a_vectorizer_is_added(site)


@case
def an_encrypting_profile_lacks_the_target_of_a_reference(site):
    site.write("Author", 5)
    site.create("Doc", refers_to="Author")
    site.write("Doc", 5)
    site.encrypt()
    site.profile("collections = ['Doc']")
    site.run("col backup")
    site.run(commands(site.run("status", 13))[0])
    site.recover()


@case
def tenants_are_deactivated_between_two_backups(site):
    site.create("Doc", "abc")
    site.write("Doc", 20, "abc")
    site.profile("skip_inactive = true")
    site.run("col backup", hours_ago=30)
    site.set_state("Doc", "ab", "COLD")
    site.run("col backup", hours_ago=6)
    assert "2 inactive tenants from 1 older archive" in site.recover()
    site.set_state("Doc", "ab", "HOT")
    assert site.count("Doc", "abc") == 60


@case
def the_profile_no_longer_lists_a_collection(site):
    site.write("Main", 5)
    site.write("Old", 5)
    site.run("col backup", hours_ago=60 * 24)
    site.profile("collections = ['Main']")
    site.run("col backup")
    assert "60 days old" in site.recover()


@case
def a_tenant_is_offloaded(site):
    site.create("Doc", "abc")
    site.write("Doc", 20, "abc")
    site.run("col backup", hours_ago=30 * 24)
    site.set_state("Doc", "a", "FROZEN")
    site.set_state("Doc", "b", "COLD")
    site.server.call("POST", "schema/Doc/properties", {"name": "later", "dataType": ["text"]})
    site.run("col backup", 3, hours_ago=5 * 24)
    site.profile("activate_tenants = true\nskip_inactive = true")
    for days in 3, 2, 1, 0:
        site.write("Doc", 1, "c")
        site.run("col backup", hours_ago=days * 24)
    assert len(site.archives("Doc")) == 3
    site.recover()
    site.set_state("Doc", "ab", "HOT")
    assert site.count("Doc", "abc") == 64


@case
def a_tenant_is_offloaded_under_encryption(site):
    site.encrypt()
    a_tenant_is_offloaded(site)


@case
def a_copied_folder_lacks_something(site):
    site.write("Bird", 30)
    site.write("Page", 3)
    for line in "col backup", "col rm Page --force", "col backup":
        site.run(line)
    newest = site.archives("Bird")[-1].parent.name
    for number, (left_behind, warning) in enumerate([(newest, "is missing"), (".*", "is damaged"), (".*", "no records of runs")]):
        copy = shutil.copytree(site.home / "out", site.home / f"copy{number}", ignore=shutil.ignore_patterns(left_behind))
        if warning == "is damaged":
            (copy / newest / "manifest.json").unlink()
        site.lose_server()
        assert warning in site.run(f"col restore --all --verify --from {copy}", 0 if warning == "no records of runs" else 3)


def start_servers(options, stack):
    """Returns the cluster and the address of the vectorizer."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    store, secret = f"127.0.0.1:{options.port}", secrets.token_hex(16)
    settings = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "HOME": str(folder)}
    settings["PATH"] = os.environ["PATH"]
    stack.enter_context(started([options.minio, "server", folder / "store", "--address", store], folder / "minio.log", settings))
    wait_until("MinIO", lambda: Server(f"http://{store}").send("GET", "/minio/health/cluster")[0] == 200)
    vectorizer = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Vectorizer)
    threading.Thread(target=vectorizer.serve_forever, daemon=True).start()
    cluster = Cluster(options.server, folder, options.port, background_repair=False)
    cluster.nodes = [1]
    cluster.settings = {
        "ENABLE_MODULES": "offload-s3,text2vec-ollama",
        "OFFLOAD_S3_ENDPOINT": f"http://{store}",
        "OFFLOAD_S3_BUCKET_AUTO_CREATE": "true",
        "AWS_ACCESS_KEY_ID": "root",
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    return stack.enter_context(cluster), f"http://127.0.0.1:{vectorizer.server_port}"


def main():
    parser = common_parser(__doc__, ports=20)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--only", default="", help="a regular expression for the names of the cases")
    parser.add_argument("--verbose", action="store_true", help="also print the commands of cases that pass")
    options, failures = parser.parse_args(), 0
    with contextlib.ExitStack() as stack:
        servers = start_servers(options, stack)
        for name in filter(re.compile(options.only).search, CASES):
            site = Site(options, *servers)
            try:
                CASES[name](site)
                print(f"ok      {name}", *(site.story if options.verbose else []), sep="\n", flush=True)
            except (AssertionError, TimeoutError):
                failures += 1
                print(f"FAILED  {name}", *site.story, traceback.format_exc(), sep="\n", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
