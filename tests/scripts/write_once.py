#!/usr/bin/env python3
"""Ten nights of append-only backups with kills, into MinIO with versioning, Object Lock and a key that cannot delete.

Starts the given `minio` on loopback, and sets it up with `mc`. A second key prunes: first while everything is locked, then
after the locks of the first nights have ended. Every kept archive must restore to the state of its night, and no key may
have a second version.
"""

import collections
import contextlib
import json
import os
import random
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from cluster import wait_until
from command_line import common_parser
from server import Server, own_server

NAME, COPY = "ElysiactlLiveOnce", "ElysiactlLiveOnceCopy"
DESTINATION = "s3://vault/nightly"
NIGHTS, KEPT, OBJECTS = 10, 3, 1500
SECRET = uuid.uuid4().hex
READ = ["s3:GetObject", "s3:ListBucket"]
KEYS = {
    "writer": [*READ, "s3:PutObject"],
    "pruner": [*READ, "s3:PutObject", "s3:DeleteObject", "s3:GetObjectRetention", "s3:GetObjectLegalHold"],
}


class Vault:
    """The bucket, and the program with one of its keys."""

    def __init__(self, options, folder):
        self.options, self.folder = options, Path(folder)
        self.address = f"127.0.0.1:{options.port}"

    @contextlib.contextmanager
    def started(self):
        settings = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        words = [self.options.minio, "server", self.folder / "data", "--address", self.address, "--certs-dir", self.folder / "certs"]
        with subprocess.Popen(words, env=os.environ | settings, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as minio:
            try:
                wait_until("MinIO", lambda: Server(f"http://{self.address}").send("GET", "/minio/health/cluster")[0] == 200)
                self.set_up()
                yield self
            finally:
                minio.kill()

    def set_up(self):
        self.mc("mb", "--with-lock", "store/vault")
        self.mc("retention", "set", "--default", "GOVERNANCE", "1d", "store/vault")
        for key, actions in KEYS.items():
            rule = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::vault", "arn:aws:s3:::vault/*"]}
            policy = self.folder / f"{key}.json"
            policy.write_text(json.dumps({"Version": "2012-10-17", "Statement": [rule]}))
            self.mc("admin", "user", "add", "store", key, SECRET)
            self.mc("admin", "policy", "create", "store", key, policy)
            self.mc("admin", "policy", "attach", "store", key, "--user", key)

    def mc(self, *words):
        settings = {"MC_CONFIG_DIR": str(self.folder / "mc"), "MC_HOST_store": f"http://root:{SECRET}@{self.address}"}
        output = subprocess.check_output([self.options.mc, "--json", *words], env=os.environ | settings, text=True)
        return [json.loads(line) for line in output.splitlines()]

    def start(self, key, words, host):
        settings = {
            "AWS_ENDPOINT_URL": f"http://{self.address}",
            "AWS_ACCESS_KEY_ID": key,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "WEAVIATE_URL": self.options.url,
            "WEAVIATE_GRPC_URL": self.options.grpc_url,
            "HOME": str(self.folder / host),
        }
        pipe = subprocess.PIPE
        return subprocess.Popen([self.options.program, *words.split()], env=settings, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, text=True)

    def run(self, key, words, code=0, host=None):
        """Returns the output and the messages of a command that must end with `code`."""
        child = self.start(key, words, host or key)
        output, messages = child.communicate()
        assert child.returncode == code, (words, child.returncode, messages)
        return output, messages

    def archives(self):
        lines = map(json.loads, self.run("writer", f"backups ls --json --from {DESTINATION}")[0].splitlines())
        return [line["file"] for line in lines if "file" in line]


def change(server, numbers):
    objects = [
        {"class": NAME, "id": str(uuid.uuid5(uuid.NAMESPACE_OID, str(number))), "properties": {"text": uuid.uuid4().hex}, "vector": [number, 1]}
        for number in numbers
    ]
    server.call("POST", "batch/objects", {"objects": objects})


def night(vault, number, seconds):
    """Backs up with up to two kills within `seconds`. Returns the number of kills."""
    backup = f"col backup {NAME} -o {DESTINATION} --append-only --verify --batch-size 100 --format {['jsonl', 'parquet'][number % 2]}"
    for kills in range(2):
        child = vault.start("writer", f"{backup} --resume", "writer")
        with contextlib.suppress(subprocess.TimeoutExpired):
            messages = child.communicate(timeout=seconds * random.uniform(0.2, 0.8))[1]
            assert child.returncode == 0, messages
            return kills
        child.kill()
        child.communicate()
    vault.run("writer", f"{backup} {'--restart' if number % 4 == 3 else '--resume'}")
    return 2


def nights(vault, server):
    """Returns the state of the collection for each archive."""
    began = time.monotonic()
    vault.run("writer", f"col backup {NAME} -o {DESTINATION} --append-only --verify --batch-size 100")
    seconds, kills = time.monotonic() - began, 0
    states = dict.fromkeys(vault.archives(), server.objects(NAME))
    for number in range(NIGHTS):
        change(server, random.sample(range(OBJECTS + 100), 50))
        kills += night(vault, number, seconds)
        made = [archive for archive in vault.archives() if archive not in states]
        assert made, f"night {number} has no archive"
        states |= dict.fromkeys(made, server.objects(NAME))
    print(f"{NIGHTS} nights, {kills} kills, {len(states)} archives")
    return states


def check_created_once(vault):
    versions = collections.Counter(line["key"] for line in vault.mc("ls", "--recursive", "--versions", "store/vault/nightly"))
    repeated = [key for key, count in versions.items() if count > 1]
    assert not repeated, repeated
    print(f"{len(versions)} objects, each with one version")


def check_restores(vault, server, states):
    for archive in vault.archives():
        vault.run("writer", f"col restore {archive} --from {DESTINATION} --name {COPY}", host="new")
        assert server.objects(COPY) == states[archive], archive
        server.call("DELETE", f"schema/{COPY}")
        print(f"{archive} restores")


def check_prunes(vault, archives):
    prune = f"backups prune --from {DESTINATION} --keep-last {KEPT} --force"
    deleted, messages = vault.run("pruner", prune)
    assert not deleted and messages.count("locked by the store until") == len(archives) - KEPT, messages
    # MinIO's shortest lock is a day, so the owner ends those of the oldest archives.
    unlocked = archives[: -KEPT - 2]
    for archive in unlocked:
        vault.mc("retention", "clear", "--recursive", f"store/vault/nightly/{archive}/")
    vault.run("writer", prune, code=12)
    assert vault.archives() == archives
    deleted, messages = vault.run("pruner", prune)
    assert deleted.split() == unlocked and messages.count("locked by the store until") == 2, messages
    assert vault.archives() == archives[len(unlocked) :]
    print(f"the second key deleted {len(unlocked)} archives and reported 2 as locked")


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--mc", default="mc")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    print(f"seed {options.seed}")
    random.seed(options.seed)
    with own_server(options), tempfile.TemporaryDirectory() as folder, Vault(options, folder).started() as vault:
        server = Server(options.url)
        try:
            server.call("POST", "schema", {"class": NAME, "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]})
            change(server, range(OBJECTS))
            assert "--append-only" in vault.run("writer", f"col backup {NAME} -o s3://vault/plain", code=12)[1]
            states = nights(vault, server)
            check_created_once(vault)
            check_prunes(vault, list(states))
            check_restores(vault, server, states)
        finally:
            for name in (NAME, COPY):
                server.send("DELETE", f"/v1/schema/{name}")


if __name__ == "__main__":
    main()
