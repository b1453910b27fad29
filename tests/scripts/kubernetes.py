#!/usr/bin/env python3
"""Has a real Kubernetes API server check every folder of deploy/kubernetes, and the examples of the manual.

Starts `etcd` and `kube-apiserver` on loopback; conda-forge has them in `etcd` and `kubernetes-server`, and `kubectl` in
`kubernetes-client`. Unknown fields and warnings are errors, and pods must meet the "restricted" security standard. No pod runs.
"""

import argparse
import contextlib
import os
import re
import secrets
import shutil
import subprocess
import tempfile
import textwrap
from pathlib import Path

from cluster import started, wait_until

ROOT = Path(__file__).parents[2]
TOKEN = secrets.token_hex(16)


class ApiServer:
    """Uses the three ports from `port` on."""

    def __init__(self, programs, folder, port):
        self.programs, self.folder, self.port = Path(programs), Path(folder), port

    def start(self, stack):
        clients, peers = (f"http://127.0.0.1:{self.port + offset}" for offset in (1, 2))
        etcd = [f"--data-dir={self.folder}/etcd", f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}"]
        etcd += [f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}", f"--initial-cluster=default={peers}"]
        stack.enter_context(started([self.programs / "etcd", *etcd], self.folder / "etcd.log"))
        key, tokens = self.folder / "accounts.key", self.folder / "tokens.csv"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        tokens.write_text(f"{TOKEN},admin,admin,system:masters\n")
        settings = {
            "etcd-servers": clients,
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "endpoint-reconciler-type": "none",
            "secure-port": self.port,
            "cert-dir": self.folder,
            "token-auth-file": tokens,
            "authorization-mode": "RBAC",
            "service-account-issuer": f"https://127.0.0.1:{self.port}",
            "service-account-key-file": key,
            "service-account-signing-key-file": key,
        }
        flags = [f"--{name}={value}" for name, value in settings.items()]
        stack.enter_context(started([self.programs / "kube-apiserver", *flags], self.folder / "apiserver.log"))
        wait_until("the API server does not start", lambda: self.kubectl("get", "--raw=/readyz") == "ok")

    def kubectl(self, *words):
        """Returns the output of a command that must succeed without a warning."""
        connection = [f"--server=https://127.0.0.1:{self.port}", f"--certificate-authority={self.folder}/apiserver.crt", f"--token={TOKEN}"]
        command = [self.programs / "kubectl", *connection, "--warnings-as-errors", *words]
        settings = {"HOME": str(self.folder), "PATH": os.environ["PATH"]}
        ended = subprocess.run(command, env=settings, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            raise RuntimeError(f"kubectl {words}: {ended.stderr}")
        return ended.stdout

    def check(self, folder):
        """Creates the objects of a kustomization in a namespace of their own."""
        self.kubectl("create", "namespace", folder.name)
        self.kubectl("label", "namespace", folder.name, "pod-security.kubernetes.io/warn=restricted")
        created = self.kubectl("apply", "--kustomize", folder, "--namespace", folder.name, "--validate=strict", "--output=name")
        print(f"{folder.name}: {', '.join(created.split())}")


def examples(folder):
    """Writes each kustomization of the page into a folder that has the manifests below `elysiactl`."""
    page = "".join((ROOT / "docs/howto" / name).read_text() for name in ("nightly.md", "machines.md"))
    blocks = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    assert blocks, "the page has no example"
    for number, block in enumerate(blocks, 1):
        example = folder / f"example-{number}"
        shutil.copytree(ROOT / "deploy/kubernetes", example / "elysiactl/deploy/kubernetes")
        (example / "kustomization.yaml").write_text(textwrap.dedent(block).replace("namespace: backups", f"namespace: {example.name}"))
        yield example


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="the folder with etcd, kube-apiserver and kubectl")
    parser.add_argument("--first-port", type=int, default=18000, help="the first of 3 free ports")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        server = ApiServer(options.programs, folder, options.first_port)
        server.start(stack)
        print(server.kubectl("version").splitlines()[-1])
        for manifests in [*sorted((ROOT / "deploy/kubernetes").iterdir()), *examples(Path(folder))]:
            server.check(manifests)


if __name__ == "__main__":
    main()
