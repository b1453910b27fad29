"""Stands in for the scheduler and the kubelet: runs the containers of each pod with bubblewrap, on the host's network.

A container has a read-only root with one program, the host's libraries, and its volumes. The image of elysiactl gets the
variables and the working folder of the Containerfile. A pod whose secret is missing stays pending, as on a real node.
The API server gets the logs from here, and a container has none before it has started.
"""

import base64
import contextlib
import http.server
import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time
from pathlib import Path

from manual import ROOT

IMAGE = (ROOT / "deploy/container/Containerfile").read_text().split("\nFROM scratch\n")[1]
IMAGE_VARIABLES = dict(pair.split("=") for pair in re.search(r"^ENV (.*)", IMAGE, re.MULTILINE)[1].split())
IMAGE_FOLDER = re.search(r"^WORKDIR (.*)", IMAGE, re.MULTILINE)[1]
# The time between the scheduling of a pod and the start of its first container.
CREATION_SECONDS = 1


def expanded(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)


def project(folder, files):
    """Writes files as the kubelet does: as links into a folder whose name is new in each pod."""
    dated = folder / f"..{time.time_ns()}"
    dated.mkdir(parents=True)
    (folder / "..data").symlink_to(dated.name)
    for name, content in files.items():
        (dated / name).write_text(content)
        (folder / name).symlink_to(f"..data/{name}")


class Logs(http.server.BaseHTTPRequestHandler):
    """Answers `GET /containerLogs/NAMESPACE/POD/CONTAINER` with the pod's output so far."""

    def do_GET(self):
        log = self.server.folder / f"{self.path.split('/')[3]}.log"
        status, text = (200, log.read_bytes()) if log.exists() else (400, b"the container is waiting to start: ContainerCreating")
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class Kubelet:
    """`variables` are added to every container. The output of a pod is in `folder`, as `NAME.log`."""

    def __init__(self, api, program, variables):
        self.api, self.program, self.variables = api, program, variables
        self.folder = api.folder / "pods"
        self.folder.mkdir()
        self.threads, self.processes = {}, {}
        self.has_stopped = threading.Event()
        self.watcher = threading.Thread(target=self.watch)

    def __enter__(self):
        self.register_node()
        self.watcher.start()
        return self

    def register_node(self):
        self.logs = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Logs)
        self.logs.folder = self.folder
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.api.certificate, self.api.certificate.with_suffix(".key"))
        self.logs.socket = tls.wrap_socket(self.logs.socket, server_side=True)
        threading.Thread(target=self.logs.serve_forever).start()
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": self.logs.server_port}},
        }
        self.api.call("POST", "nodes", {"metadata": {"name": "node"}, "status": status})

    def __exit__(self, *_):
        self.has_stopped.set()
        self.logs.shutdown()
        self.watcher.join()
        for name, thread in self.threads.items():
            self.kill(name)
            thread.join()

    def kill(self, pod_name):
        if (process := self.processes.get(pod_name)) and process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

    def watch(self):
        while not self.has_stopped.wait(0.5):
            for pod in self.api.call("GET", "pods")["items"]:
                name, path = pod["metadata"]["name"], "namespaces/{namespace}/pods/{name}".format(**pod["metadata"])
                is_deleted = "deletionTimestamp" in pod["metadata"]
                if is_deleted and pod["status"]["phase"] == "Running":
                    self.kill(name)
                elif is_deleted:
                    self.api.call("DELETE", f"{path}?gracePeriodSeconds=0")
                elif name not in self.threads and self.has_secrets(pod):
                    self.threads[name] = threading.Thread(target=self.run_pod, args=(pod, path))
                    self.threads[name].start()

    def stored(self, pod, kind, name):
        """The texts of a secret or a ConfigMap, or None if it does not exist."""
        found = self.api.call("GET", f"namespaces/{pod['metadata']['namespace']}/{kind}/{name}")
        if found and kind == "secrets":
            return {key: base64.b64decode(value).decode() for key, value in found["data"].items()}
        return found and found["data"]

    def has_secrets(self, pod):
        names = [volume["secret"]["secretName"] for volume in pod["spec"]["volumes"] if "secret" in volume]
        return all(self.stored(pod, "secrets", name) for name in names)

    def make_volume(self, pod, volume):
        """Returns the folder of a volume. That of a claim lasts as long as its namespace."""
        namespace = pod["metadata"]["namespace"]
        folder = self.folder / pod["metadata"]["name"] / volume["name"]
        if "persistentVolumeClaim" in volume:
            claim = self.api.call("GET", f"namespaces/{namespace}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            folder = self.folder / claim["metadata"]["uid"]
        elif "secret" in volume:
            project(folder, self.stored(pod, "secrets", volume["secret"]["secretName"]))
        elif "configMap" in volume:
            project(folder, self.stored(pod, "configmaps", volume["configMap"]["name"]))
        elif "projected" in volume:
            path = f"namespaces/{namespace}/serviceaccounts/{pod['spec']['serviceAccountName']}/token"
            token = self.api.call("POST", path, {"spec": {}})["status"]["token"]
            project(folder, {"token": token, "namespace": namespace, "ca.crt": self.api.certificate.read_text()})
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def environment(self, pod, container):
        variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self.api.port)}
        variables |= IMAGE_VARIABLES | self.variables
        for source in container.get("envFrom", []):
            kind, member = ("secrets", "secretRef") if "secretRef" in source else ("configmaps", "configMapRef")
            variables |= self.stored(pod, kind, source[member]["name"]) or {}
        for variable in container.get("env", []):
            # The only variable without a value is the index, which the Job controller adds.
            value = variable.get("value") or pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]
            variables[variable["name"]] = expanded(value, variables)
        return variables

    def run_container(self, pod, container, volumes):
        """Returns the exit code."""
        name, variables = pod["metadata"]["name"], self.environment(pod, container)
        is_ours = "command" not in container
        program = self.program if is_ours else Path(shutil.which(container["command"][0]))
        words = [shutil.which("bwrap"), "--unshare-user", "--uid", "12345", "--gid", "12345", "--die-with-parent"]
        words += ["--dev", "/dev", "--ro-bind", "/proc", "/proc", "--ro-bind", program, f"/usr/bin/{program.name}"]
        for folder in ("/lib", "/lib64", "/etc/ssl/certs"):
            words += ["--ro-bind-try", folder, folder]
        for mount in container.get("volumeMounts", []):
            words += ["--ro-bind" if mount.get("readOnly") else "--bind", volumes[mount["name"]], mount["mountPath"]]
        words += ["--remount-ro", "/", "--chdir", IMAGE_FOLDER if is_ours else "/", f"/usr/bin/{program.name}"]
        words += [expanded(word, variables) for word in container.get("command", [])[1:] + container.get("args", [])]
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                words, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        code = self.processes[name].wait()
        return code if code >= 0 else 128 - code

    def run_pod(self, pod, path):
        spec = pod["spec"]
        self.api.call("POST", f"{path}/binding", {"metadata": {"name": pod["metadata"]["name"]}, "target": {"name": "node"}})
        volumes = {volume["name"]: self.make_volume(pod, volume) for volume in spec["volumes"]}
        self.has_stopped.wait(CREATION_SECONDS)
        self.api.call("PATCH", f"{path}/status", {"status": {"phase": "Running"}})
        status = {"phase": "Succeeded"}
        for kind, member in (("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")):
            for container in spec.get(kind, []):
                if status["phase"] == "Succeeded" and not self.has_stopped.is_set():
                    code = self.run_container(pod, container, volumes)
                    status[member] = [{"name": container["name"], "state": {"terminated": {"exitCode": code}}}]
                    status["phase"] = "Failed" if code else "Succeeded"
        self.api.call("PATCH", f"{path}/status", {"status": status})
