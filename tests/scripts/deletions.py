#!/usr/bin/env python3
"""After exit 0, searches find what a job has left in an inactive tenant, and no object that had expired."""

import random
import signal
import subprocess
import sys
import tempfile
import time
import uuid

from command_line import common_parser
from server import Server, own_server

NAME = "Deletions"
STANDBY = "DeletionsStandby"
COPY = "DeletionsCopy"
KEPT = 40
DELETED = 1500
LIFETIME_SECONDS = 8
# The server accepts such a short life, and its deletion of expired objects does not come during the run.
SETTINGS = {"OBJECTS_TTL_MINIMUM_DEFAULT_TTL": "1s", "OBJECTS_TTL_DELETE_SCHEDULE": "0 0 29 2 *"}


class Scene:
    """One collection on the server, and a folder for the program."""

    def __init__(self, options, folder):
        self.options = options
        self.folder = folder
        self.server = Server(options.url)

    def command(self, *words):
        places = ["--url", self.options.url, "--grpc-url", self.options.grpc_url, "--state-dir", f"{self.folder}/state"]
        return [self.options.program, *words, *places]

    def run(self, *words):
        """Runs the program, requires exit code 0, and returns the last line of its output."""
        ended = subprocess.run(self.command(*words), cwd=self.folder, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, (words, ended.returncode, ended.stderr)
        return ended.stdout.strip().rpartition("\n")[2]

    def create(self, tenants=(), **settings):
        self.server.send("DELETE", f"/v1/schema/{NAME}")
        schema = {"class": NAME, "vectorizer": "none", "properties": [{"name": "n", "dataType": ["int"]}]}
        self.server.call("POST", "schema", schema | {"multiTenancyConfig": {"enabled": bool(tenants)}} | settings)
        if tenants:
            self.server.call("POST", f"schema/{NAME}/tenants", [{"name": tenant} for tenant in tenants])

    def write(self, numbers, tenant=""):
        objects = [
            {"class": NAME, "id": id_of(number), "tenant": tenant, "properties": {"n": number}, "vector": vector_of(number)}
            for number in numbers
        ]
        self.server.call("POST", "batch/objects", {"objects": objects})

    def set_state(self, tenants, state, name=NAME):
        self.server.call("PUT", f"schema/{name}/tenants", [{"name": tenant, "activityStatus": state} for tenant in tenants])

    def search(self, tenant="", name=NAME):
        """The ids that one search without a filter finds."""
        scope = f'tenant: "{tenant}", ' if tenant else ""
        query = f"{{Get {{{name}({scope}limit: 200, nearVector: {{vector: {vector_of(0)}}}) {{_additional {{id}}}}}}}}"
        return {hit["_additional"]["id"] for hit in self.server.call("POST", "graphql", {"query": query})["data"]["Get"][name]}


def id_of(number):
    return str(uuid.UUID(int=number + 1))


def vector_of(number):
    draw = random.Random(number)
    return [round(draw.uniform(-1, 1), 4) for _ in range(16)]


def thin_out(scene, tenants, job):
    """Lets the `job` delete most objects of inactive tenants. Returns what searches find, and what they should."""
    scene.create(tenants)
    for tenant in tenants:
        scene.write(range(KEPT), tenant)
    archive = scene.run("col", "backup", NAME, "-o", "backups")
    scene.create(tenants)
    for tenant in tenants:
        scene.write(range(KEPT, KEPT + DELETED), tenant)
        scene.write(range(KEPT), tenant)
    scene.set_state(tenants, "COLD")
    scene.run(*job(archive), "--force")
    states = {tenant["activityStatus"] for tenant in scene.server.call("GET", f"schema/{NAME}/tenants")}
    assert states == {"COLD"}, states
    scene.set_state(tenants, "HOT")
    return [scene.search(tenant) for tenant in tenants], {id_of(number) for number in range(KEPT)}


def replace(scene):
    return thin_out(scene, ["a", "b", "c"], lambda archive: ["col", "restore", archive, "--replace"])


def clear(scene):
    return thin_out(scene, ["a", "b"], lambda _: ["col", "clear", NAME, "--where", f"n >= {KEPT}", "--activate-tenants"])


def sync(scene):
    """Lets a sync delete most objects of inactive tenants in a standby. The next sync must accept the repaired objects."""
    tenants = ["a", "b", "c"]
    words = ["col", "copy", NAME, STANDBY, "--sync", "--activate-tenants"]
    scene.server.send("DELETE", f"/v1/schema/{STANDBY}")
    scene.create(tenants)
    for tenant in tenants:
        scene.write(range(KEPT, KEPT + DELETED), tenant)
    scene.run(*words)
    for tenant in tenants:
        scene.write(range(KEPT), tenant)
    scene.set_state(tenants, "COLD")
    scene.run(*words)
    scene.run("col", "clear", NAME, "--where", f"n >= {KEPT}", "--activate-tenants", "--force")
    scene.run(*words, "--max-deletes", str(DELETED * len(tenants)))
    scene.run(*words)
    states = {tenant["activityStatus"] for tenant in scene.server.call("GET", f"schema/{STANDBY}/tenants")}
    assert states == {"COLD"}, states
    scene.set_state(tenants, "HOT", STANDBY)
    answers = [scene.search(tenant, STANDBY) for tenant in tenants]
    scene.server.call("DELETE", f"schema/{STANDBY}")
    return answers, {id_of(number) for number in range(KEPT)}


def follow_deletions(scene, flag):
    """Deletes most objects of inactive tenants that a copy with this `flag` has already copied."""
    # The fault strikes a tenant only by chance.
    tenants = ["a", "b", "c", "d", "e", "f"]
    scene.server.send("DELETE", f"/v1/schema/{COPY}")
    scene.create([*tenants, "z"])
    for tenant in tenants:
        scene.write(range(KEPT, KEPT + DELETED), tenant)
        scene.write(range(KEPT), tenant)
    scene.write(range(2 * DELETED), "z")
    scene.set_state(tenants, "COLD")
    command = scene.command("col", "copy", NAME, COPY, flag, "--activate-tenants", "--force", "--workers", "1")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as copy:
        # One worker copies the tenants in order, so the others are complete when `z` gets its first object.
        while copy.poll() is None and scene.server.send("GET", f"/v1/objects/{COPY}/{id_of(0)}?tenant=z")[0] != 200:
            time.sleep(0.05)
        copy.send_signal(signal.SIGSTOP)
        try:
            scene.set_state(tenants, "HOT")
            match = {"class": NAME, "where": {"path": ["n"], "operator": "GreaterThanEqual", "valueInt": KEPT}}
            for tenant in tenants:
                scene.server.call("DELETE", f"batch/objects?tenant={tenant}", {"match": match})
            scene.set_state(tenants, "COLD")
        finally:
            copy.send_signal(signal.SIGCONT)
        _, messages = copy.communicate()
    assert copy.returncode == 0, (flag, copy.returncode, messages)
    states = {tenant["name"]: tenant["activityStatus"] for tenant in scene.server.call("GET", f"schema/{COPY}/tenants")}
    assert states == dict.fromkeys(tenants, "COLD") | {"z": "HOT"}, states
    scene.set_state(tenants, "HOT", COPY)
    answers = [scene.search(tenant, COPY) for tenant in tenants]
    scene.server.call("DELETE", f"schema/{COPY}")
    return answers, {id_of(number) for number in range(KEPT)}


def catch_up(scene):
    return follow_deletions(scene, "--catch-up")


def cut_over(scene):
    return follow_deletions(scene, "--block-writes")


def expiry(scene):
    """Restores a collection of which half had expired. Returns what a search finds, and what it found in the source."""
    settings = {"enabled": True, "deleteOn": "_creationTimeUnix", "defaultTtl": LIFETIME_SECONDS, "filterExpiredObjects": True}
    scene.create(objectTtlConfig=settings)
    scene.write(range(KEPT, 2 * KEPT))
    # The server tells its time only to the second.
    time.sleep(LIFETIME_SECONDS + 1)
    scene.write(range(KEPT))
    visible = scene.search()
    assert len(visible) == KEPT, len(visible)
    archive = scene.run("col", "backup", NAME, "-o", "backups")
    scene.server.call("DELETE", f"schema/{NAME}")
    scene.run("col", "restore", archive, "--verify")
    return [scene.search()], visible


def main():
    parts = {part.__name__: part for part in (replace, clear, sync, catch_up, cut_over, expiry)}
    parser = common_parser(__doc__, server="a binary of Weaviate 1.35 or later")
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    options = parser.parse_args()
    with own_server(options, settings=lambda _: SETTINGS):
        return run_parts(options, parts)


def run_parts(options, parts):
    has_failed = False
    for name in options.parts:
        with tempfile.TemporaryDirectory() as folder:
            scene = Scene(options, folder)
            answers, expected = parts[name](scene)
            scene.server.call("DELETE", f"schema/{NAME}")
        is_right = all(found == expected for found in answers)
        counts = [len(found) for found in answers]
        print(f"{'ok' if is_right else 'FAILED'} {name}: searches find {counts} objects, expected {len(expected)}")
        has_failed |= not is_right
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
