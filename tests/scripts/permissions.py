#!/usr/bin/env python3
"""Tries each row of docs/permissions.md on a server with roles, which it starts from a given binary.

With exactly the permissions of its row, a command must succeed. Without one of them, it must not succeed without a
warning, and if it fails, it must have changed nothing. With the ready roles as printed, a backup and a restore must
succeed and skip no step.
"""

import json
import os
import re
import secrets
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

from cluster import call, must, wait_until
from command_line import common_parser

PAGE = Path(__file__).parents[2] / "docs/permissions.md"
# The words for the command in the first cell of each row.
COMMANDS = {
    "col ls": "col ls",
    "col diff": "col diff Source Source2",
    "col backup": "col backup Source --verify",
    "col backup --block-writes": "col backup Source --block-writes",
    "col restore": "col restore {archives}/{archive} --name Target",
    "col copy": "col copy Source Target",
    "col copy --catch-up": "col copy Source Target --catch-up",
    "col copy --block-writes --switch-alias": "col copy Source Target --block-writes --switch-alias Current --drain 1ms",
    "col clear --method recreate": "col clear Source --force --method recreate",
    "col clear --method by-id": "col clear Source --force --method by-id",
    "backups drill": "backups drill --from {archives} --same-cluster",
}
NAMES = ("Source", "Source2", "Target", "ELYSIACTL_*")


class Node:
    """A server with the user `root`, and `tested` and `nightly`, who have one role each."""

    def __init__(self, options, folder):
        self.port, self.program, self.folder = options.port, Path(options.program).resolve(), Path(folder)
        self.root, self.tested = secrets.token_hex(16), secrets.token_hex(16)
        self.nightly = secrets.token_hex(16)
        settings = {
            "PERSISTENCE_DATA_PATH": self.folder / "data",
            "AUTHENTICATION_APIKEY_ENABLED": "true",
            "AUTHENTICATION_APIKEY_ALLOWED_KEYS": f"{self.root},{self.tested},{self.nightly}",
            "AUTHENTICATION_APIKEY_USERS": "root,tested,nightly",
            "AUTHORIZATION_RBAC_ENABLED": "true",
            "AUTHORIZATION_RBAC_ROOT_USERS": "root",
            "DEFAULT_VECTORIZER_MODULE": "none",
            "API_BASED_MODULES_DISABLED": "true",
            "DISABLE_TELEMETRY": "true",
            "GO_PROFILING_DISABLE": "true",
            "CLUSTER_HOSTNAME": "node1",
            "CLUSTER_ADVERTISE_ADDR": "127.0.0.1",
            "RAFT_BOOTSTRAP_EXPECT": 1,
            "GRPC_PORT": self.port + 1,
            "CLUSTER_GOSSIP_BIND_PORT": self.port + 2,
            "CLUSTER_DATA_BIND_PORT": self.port + 3,
            "RAFT_PORT": self.port + 4,
            "RAFT_INTERNAL_RPC_PORT": self.port + 5,
        }
        command = [options.server, "--scheme", "http", "--host", "127.0.0.1", "--port", str(self.port)]
        env = {name: str(value) for name, value in settings.items()}
        self.process = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def must(self, method, path, body=None):
        return must(self.port, method, path, body, self.root)

    def reset(self, has_tenants):
        call(self.port, "DELETE", "aliases/Current", key=self.root)
        for definition in self.must("GET", "schema")["classes"]:
            self.must("DELETE", f"schema/{definition['class']}")
        for name in NAMES[:2]:
            properties = [{"name": "title", "dataType": ["text"]}]
            self.must("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties, "multiTenancyConfig": {"enabled": has_tenants}})
            place = {"class": name}
            if has_tenants:
                self.must("POST", f"schema/{name}/tenants", [{"name": "amber"}])
                place["tenant"] = "amber"
            objects = [place | {"id": str(uuid.UUID(int=n)), "properties": {"title": "a"}, "vector": [1, n]} for n in (1, 2)]
            self.must("POST", "batch/objects", {"objects": objects})
        self.must("POST", "aliases", {"alias": "Current", "class": "Source"})

    def state(self, has_tenants):
        """What a command that was refused must not have changed."""
        names = sorted(definition["class"] for definition in self.must("GET", "schema")["classes"])
        if "Source" not in names:
            return names
        objects = call(self.port, "GET", "objects?class=Source" + "&tenant=amber" * has_tenants, key=self.root)[1]
        return names, objects, self.must("GET", "schema/Source/shards"), self.must("GET", "aliases")

    def grant(self, actions):
        """Gives `tested` these actions, and only on the collections that the commands use."""
        permissions = [{"action": action, action.split("_")[1]: {"collection": name}} for action in actions for name in NAMES]
        self.assign({"name": "tried", "permissions": permissions})

    def assign(self, role, user="tested"):
        """Makes this the only role of a user."""
        for old in self.must("GET", f"authz/users/{user}/roles/db"):
            self.must("POST", f"authz/users/{user}/revoke", {"roles": [old["name"]], "userType": "db"})
        call(self.port, "DELETE", f"authz/roles/{role['name']}", key=self.root)
        self.must("POST", "authz/roles", role)
        self.must("POST", f"authz/users/{user}/assign", {"roles": [role["name"]], "userType": "db"})

    def run(self, words, key):
        with tempfile.TemporaryDirectory(dir=self.folder) as home:
            env = {"PATH": os.environ["PATH"], "HOME": home, "WEAVIATE_API_KEY": key}
            urls = ["--url", f"http://127.0.0.1:{self.port}", "--grpc-url", f"http://127.0.0.1:{self.port + 1}"]
            return subprocess.run(
                [self.program, *words.split(), *urls], cwd=home, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
            )

    def words(self, command, has_tenants):
        """The command line, with an archive of the source at hand."""
        archives = self.folder / f"archives-{has_tenants}"
        if not archives.exists():
            self.reset(has_tenants)
            self.run(f"col backup Source --output {archives}", self.root).check_returncode()
        return COMMANDS[command].format(archives=archives, archive=next(archives.glob("Source*.json*")).name)

    def attempt(self, command, has_tenants, actions):
        """Returns the finished process, and whether the server was changed."""
        words = self.words(command, has_tenants)
        self.reset(has_tenants)
        self.grant(actions)
        before = self.state(has_tenants)
        ended = self.run(words, self.tested)
        return ended, self.state(has_tenants) != before


def rows():
    """Each command with its permissions, without and with tenants."""
    for line in PAGE.read_text().splitlines():
        cells = [re.findall("`([^`]+)`", cell) for cell in line.split("|")[1:-1]]
        if len(cells) == 3 and cells[0]:
            yield cells[0][0], False, cells[1]
            yield cells[0][0], True, cells[1] + cells[2]


def faults(node, command, has_tenants, actions):
    ended, _ = node.attempt(command, has_tenants, actions)
    if ended.returncode != 0:
        yield f"exit code {ended.returncode}: {ended.stderr}"
    for missing in actions:
        lacking, is_changed = node.attempt(command, has_tenants, [it for it in actions if it != missing])
        if lacking.returncode != 0 and is_changed:
            yield f"without {missing}, exit code {lacking.returncode} after a change"
        if lacking.returncode == 0 and lacking.stderr.count("warning") <= ended.stderr.count("warning") and lacking.stdout == ended.stdout:
            yield f"{missing} is not needed"


def trained_shards(node):
    shards = node.must("GET", "nodes/Source?output=verbose")["nodes"][0]["shards"]
    return [shard["compressed"] for shard in shards]


def faults_of_ready_roles(node, has_tenants):
    """Backs up a server with a trained compression, and restores it, each with its printed role."""
    backup, restore = (json.loads(block) for block in re.findall("```json(.+?)```", PAGE.read_text(), re.DOTALL))
    node.reset(has_tenants)
    schema = node.must("GET", "schema/Source")
    schema["vectorIndexConfig"]["rq"]["enabled"] = False
    schema["vectorIndexConfig"]["sq"]["enabled"] = True
    node.must("PUT", "schema/Source", schema)
    wait_until("the source is not trained", lambda: trained_shards(node) == [True])
    if has_tenants:
        node.must("PUT", "schema/Source2/tenants", [{"name": "amber", "activityStatus": "COLD"}])

    archives = node.folder / f"nightly-{has_tenants}"
    node.assign(restore)
    node.assign(backup, "nightly")
    results = [node.run(f"col backup --all --activate-tenants --with-access --verify --output {archives}", node.nightly)]
    node.must("DELETE", "aliases/Current")
    for name in NAMES[:2]:
        node.must("DELETE", f"schema/{name}")
    for words in ("--all", "--all --replace --force", "--latest Source --name Target --switch-alias Current --force"):
        results.append(node.run(f"col restore --from {archives} {words} --verify", node.tested))
    for ended in results:
        if ended.returncode != 0 or re.search("permission|not checked|not trained|not flushed", ended.stdout + ended.stderr):
            yield f"`{' '.join(ended.args[1:4])}` exits with {ended.returncode}: {ended.stderr}"
    if results[1].returncode == 0 and trained_shards(node) != [True]:
        yield "the restored collection is not trained"


def main():
    parser = common_parser(__doc__, ports=6, server="a binary of Weaviate 1.32 or later")
    options, has_failed = parser.parse_args(), False
    with tempfile.TemporaryDirectory() as folder:
        node = Node(options, folder)
        try:
            wait_until("the server does not start", lambda: node.must("GET", "schema"))
            for has_tenants in (False, True):
                found = list(faults_of_ready_roles(node, has_tenants))
                print(f"ready roles{', with tenants' * has_tenants}: {'; '.join(found) or 'as documented'}", flush=True)
                has_failed |= bool(found)
            for command, has_tenants, actions in rows():
                found = list(faults(node, command, has_tenants, actions))
                print(f"{command}{', with tenants' * has_tenants}: {'; '.join(found) or 'as documented'}", flush=True)
                has_failed |= bool(found)
        finally:
            node.process.kill()
            node.process.wait()
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
