#!/usr/bin/env python3
"""Four disasters of docs/recover.md, with the commands of that page, on servers with RBAC and on MinIO.

Starts the server and `minio` on loopback. Seven collections with references, tenants, an alias, two roles and two
users must end equal after the page's steps.
"""

import contextlib
import datetime
import json
import os
import re
import secrets
import shlex
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from cluster import Cluster, call, must, wait_until
from command_line import common_parser
from server import Server

PAGE = Path(__file__).parents[2] / "docs/recover.md"
NIGHT = "elysiactl col backup --all -o s3://my-bucket/weaviate --activate-tenants --with-access --resume --verify --keep-last 7"
# The flags that the page adds to a restore if the server had roles.
WITH_ROLES = " --with-access --new-keys-to keys.json"
KEY = secrets.token_hex(16)
RBAC = {
    "AUTHENTICATION_ANONYMOUS_ACCESS_ENABLED": "false",
    "AUTHENTICATION_APIKEY_ENABLED": "true",
    "AUTHENTICATION_APIKEY_ALLOWED_KEYS": KEY,
    "AUTHENTICATION_APIKEY_USERS": "root",
    "AUTHENTICATION_DB_USERS_ENABLED": "true",
    "AUTHORIZATION_RBAC_ENABLED": "true",
    "AUTHORIZATION_RBAC_ROOT_USERS": "root",
}
# Each collection with the one that it refers to.
TARGETS = {"City": None, "Author": "City", "Article": "Author", "Comment": "Article", "Log": None, "Customer": None, "Order": "Customer"}
TENANTS = {"Customer": ["east", "west"], "Order": ["east", "west"]}
INACTIVE, OBJECTS = "west", 200
ROLES = {"reader": ("read_data", "Art*"), "writer": ("create_data", "Order")}
USERS = {"site": ["reader"], "shop": ["reader", "writer"]}


def commands(heading):
    """The commands in the section whose heading has these words."""
    section = next(text for text in PAGE.read_text().split("\n## ") if heading in text.splitlines()[0])
    lines = [line.lstrip().removeprefix("$ ").split("  # ")[0] for line in section.splitlines()]
    return [line for line in lines if line.startswith("elysiactl ")]


def id_of(name, number):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, f"{name} {number}"))


class Site:
    """A cluster, the machine of its backups, and their bucket."""

    def __init__(self, options, folder, stack):
        self.options, self.folder, self.stack = options, Path(folder), stack
        self.store, self.cluster = f"127.0.0.1:{options.port + 50}", None

    def start_bucket(self):
        settings = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        words = [self.options.minio, "server", self.folder / "store", "--address", self.store, "--certs-dir", self.folder / "certs"]
        minio = self.stack.enter_context(subprocess.Popen(words, env=os.environ | settings, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.stack.callback(minio.kill)
        wait_until("MinIO", lambda: Server(f"http://{self.store}").send("GET", "/minio/health/cluster")[0] == 200)
        self.mc("mb", "--with-versioning", "store/my-bucket")

    def mc(self, *words):
        settings = {"MC_CONFIG_DIR": str(self.folder / "mc"), "MC_HOST_store": f"http://root:{KEY}@{self.store}"}
        output = subprocess.check_output([self.options.mc, "--json", *words], env=os.environ | settings, text=True)
        return [json.loads(line) for line in output.splitlines()]

    def replace_everything(self):
        """An empty cluster, and a machine without a state folder."""
        if self.cluster:
            self.cluster.__exit__()
        self.home = Path(tempfile.mkdtemp(dir=self.folder))
        cluster = Cluster(self.options.server, self.home, self.options.port, background_repair=True)
        cluster.nodes, cluster.settings, cluster.key = range(1, self.options.nodes + 1), RBAC, KEY
        self.cluster = self.stack.enter_context(cluster)

    def must(self, method, path, body=None):
        reply = must(self.cluster.port(1), method, path, body, KEY)
        assert '"errors"' not in json.dumps(reply), reply
        return reply

    def variables(self):
        """The environment of the program."""
        return {
            "AWS_ENDPOINT_URL": f"http://{self.store}",
            "AWS_ACCESS_KEY_ID": "root",
            "AWS_SECRET_ACCESS_KEY": KEY,
            "WEAVIATE_URL": self.cluster.url(1),
            "WEAVIATE_GRPC_URL": self.cluster.grpc_url(1),
            "WEAVIATE_API_KEY": KEY,
            "HOME": str(self.home),
        }

    def run(self, line, code=0):
        """Returns the output and the messages of a command that must end with `code`."""
        settings = self.variables()
        words, began = [Path(self.options.program).resolve(), *shlex.split(line)[1:]], time.monotonic()
        ended = subprocess.run(words, cwd=self.home, env=settings, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        print(f"  exit code {ended.returncode} after {time.monotonic() - began:.1f}s: {line}", flush=True)
        assert ended.returncode == code, ended.stderr
        return ended.stdout + ended.stderr

    def night(self):
        return self.run(NIGHT)

    def set_tenant(self, name, tenant, status):
        self.must("PUT", f"schema/{name}/tenants", [{"name": tenant, "activityStatus": status}])

        def has_arrived():
            reads = (call(self.cluster.port(node), "GET", f"objects?class={name}&tenant={tenant}&limit=1", key=KEY) for node in self.cluster.nodes)
            return all((code == 200) == (status == "ACTIVE") for code, _ in reads)

        wait_until(f"{tenant} is not {status}", has_arrived)

    def fill(self):
        for name, target in TARGETS.items():
            properties = [{"name": "title", "dataType": ["text"]}] + [{"name": "to", "dataType": [target]}] * bool(target)
            settings = {"multiTenancyConfig": {"enabled": name in TENANTS}, "replicationConfig": {"factor": self.options.nodes}}
            self.must("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties} | settings)
            if name in TENANTS:
                self.must("POST", f"schema/{name}/tenants", [{"name": tenant} for tenant in TENANTS[name]])
            objects = []
            for number in range(OBJECTS):
                values = {"title": f"{name} {number}"} | ({"to": [{"beacon": f"weaviate://localhost/{target}/{id_of(target, number)}"}]} if target else {})
                tenant = {"tenant": TENANTS[name][number % 2]} if name in TENANTS else {}
                objects.append({"class": name, "id": id_of(name, number), "properties": values, "vector": [1, number, 0.1]} | tenant)
            self.must("POST", "batch/objects?consistency_level=ALL", {"objects": objects})
        for name in TENANTS:
            self.set_tenant(name, INACTIVE, "INACTIVE")
        self.must("POST", "aliases", {"alias": "News", "class": "Article"})
        for role, (action, collection) in ROLES.items():
            self.must("POST", "authz/roles", {"name": role, "permissions": [{"action": action, "data": {"collection": collection}}]})
        for user, roles in USERS.items():
            self.must("POST", f"users/db/{user}", {})
            self.must("POST", f"authz/users/{user}/assign", {"roles": roles, "userType": "db"})

    def state(self):
        """Everything that must come back, as the server's own API shows it."""
        found = {"aliases": self.must("GET", "aliases")}
        found |= {f"role {role}": self.must("GET", f"authz/roles/{role}") for role in ROLES}
        found |= {f"user {user}": sorted(self.must("GET", f"users/db/{user}")["roles"]) for user in USERS}
        for definition in self.must("GET", "schema")["classes"]:
            name = definition["class"]
            found[f"definition of {name}"] = definition
            tenants = {it["name"]: it["activityStatus"] for it in self.must("GET", f"schema/{name}/tenants")} if name in TENANTS else {"": "HOT"}
            for tenant, status in tenants.items():
                if status != "HOT":
                    self.set_tenant(name, tenant, "ACTIVE")
                page = self.must("GET", f"objects?class={name}&limit={OBJECTS * 2}&include=vector" + f"&tenant={tenant}" * bool(tenant))
                found[f"{name} {tenant}"] = status, {it["id"]: (it["properties"], it["vector"]) for it in page["objects"]}
                if status != "HOT":
                    self.set_tenant(name, tenant, "INACTIVE")
        return found

    def check(self, expected):
        found = self.state()
        differences = [key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)]
        assert not differences, differences
        if (self.home / "keys.json").exists():
            keys = json.loads((self.home / "keys.json").read_text())
            assert keys.keys() == USERS.keys()
            reads = [call(self.cluster.port(1), "GET", f"objects/{name}/{id_of(name, 0)}", key=keys["site"])[0] for name in ("Article", "Log")]
            assert reads == [200, 403], reads
        print("  equal", flush=True)


def emptied(site):
    tuesday = datetime.datetime.now(datetime.UTC).isoformat()
    # An archive has its time only to the second, so the next one must begin in a later second.
    time.sleep(1.1)
    site.run("elysiactl col clear Article --force --method by-id")
    assert "`Article` has shrunk" in site.night()
    listing, restore = commands("emptied")
    site.run(listing)
    site.run(restore.replace("2026-02-03 09:00", tuesday))
    site.night()
    said = " ".join(site.run("elysiactl status --from s3://my-bucket/weaviate", 13).split())
    site.run(re.search("`(elysiactl backups prune [^`]*--accept-loss[^`]*)`", said)[1])


def gone(site):
    site.night()
    site.replace_everything()
    restore = commands("are gone")[-1] + WITH_ROLES
    site.run(restore)


def damaged(site):
    site.night()
    keys = [line["key"] for line in site.mc("ls", "--recursive", "store/my-bucket/weaviate/")]
    part, copy = "store/my-bucket/weaviate/" + max(key for key in keys if key.startswith("Order_") and "/objects/" in key), site.folder / "part"
    site.mc("cp", part, copy)
    stored = bytearray(copy.read_bytes())
    stored[len(stored) // 2] ^= 1
    copy.write_bytes(stored)
    site.mc("cp", copy, part)
    site.replace_everything()
    restore = commands("is damaged")[0] + WITH_ROLES
    (printed,) = re.findall("`(elysiactl [^`]*)`", site.run(restore, 13).rsplit("hint: ", 1)[1])
    site.run(printed)


def undeleted(site):
    site.night()
    site.mc("rm", "--recursive", "--force", "store/my-bucket/weaviate/")
    assert not site.mc("ls", "--recursive", "store/my-bucket/")
    for line in site.mc("ls", "--recursive", "--versions", "store/my-bucket/"):
        if line.get("isDeleteMarker"):
            site.mc("rm", "--version-id", line["versionId"], f"store/my-bucket/{line['key']}")
    site.replace_everything()
    restore = commands("undeleted")[0] + WITH_ROLES
    site.run(restore)


def main():
    parser = common_parser(__doc__, ports=51)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--mc", default="mc")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        site = Site(options, folder, stack)
        site.start_bucket()
        site.replace_everything()
        site.fill()
        expected = site.state()
        site.night()
        for disaster in (emptied, gone, damaged, undeleted):
            print(disaster.__name__, flush=True)
            disaster(site)
            site.check(expected)


if __name__ == "__main__":
    main()
