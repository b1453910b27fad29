"""Starts one node or three, from a binary or from an image. Only `Containers` knows the difference."""

import os
import secrets
import subprocess
from pathlib import Path

from cluster import Cluster, must

KEY = secrets.token_hex(16)
# A version ignores the variables that it does not know: 1.27 has no roles, and 1.28 has other names for them.
SECURED = {
    "AUTHENTICATION_ANONYMOUS_ACCESS_ENABLED": "false",
    "AUTHENTICATION_APIKEY_ENABLED": "true",
    "AUTHENTICATION_APIKEY_ALLOWED_KEYS": KEY,
    "AUTHENTICATION_APIKEY_USERS": "operator",
    "AUTHENTICATION_DB_USERS_ENABLED": "true",
    "AUTHORIZATION_ENABLE_RBAC": "true",
    "AUTHORIZATION_ADMIN_USERS": "operator",
    "AUTHORIZATION_RBAC_ENABLED": "true",
    "AUTHORIZATION_RBAC_ROOT_USERS": "operator",
}
# Without a schedule, a server refuses collections with a time to live.
USUAL = {"OBJECTS_TTL_DELETE_SCHEDULE": "0 0 1 1 *"}


class Processes(Cluster):
    """Nodes that run a binary."""

    def version(self):
        """The major and the minor version."""
        text = must(self.port(1), "GET", "meta", key=self.key)["version"]
        return tuple(int(number) for number in text.split(".")[:2])


class Containers(Processes):
    """Nodes that run an image, with the same ports, files and variables as a binary would have."""

    def name(self, node):
        return f"elysiactl-week-{os.getpid()}-{self.port(node)}"

    def command(self, node, variables):
        like_a_process = ["--network=host", f"--user={os.getuid()}:{os.getgid()}", f"--volume={self.folder}:{self.folder}"]
        passed_on = [f"--env={name}" for name in variables]
        return ["docker", "run", "--rm", f"--name={self.name(node)}", *like_a_process, *passed_on, self.binary]

    def stop(self, node, kill=False):
        # Docker's client passes SIGTERM on, but its own death leaves the container running.
        if kill and node:
            subprocess.run(["docker", "rm", "--force", self.name(node)], check=False, stdout=subprocess.DEVNULL)
        super().stop(node, kill)


def servers(source, folder, first_port, nodes=1, is_secured=False):
    """The nodes of a binary or an image, which run inside a `with` block. They keep their data in `folder`."""
    folder.mkdir(exist_ok=True)
    kind = Processes if Path(source).is_file() else Containers
    cluster = kind(source, folder, first_port, background_repair=True)
    cluster.nodes = range(1, nodes + 1)
    cluster.settings = USUAL | (SECURED if is_secured else {})
    cluster.key = KEY if is_secured else None
    return cluster
