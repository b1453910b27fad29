#!/usr/bin/env python3
"""Runs the steps of docs/schedulers.md#kubernetes as printed, with a real API server, Job controller, Weaviate and MinIO.

Each namespace has a quota and warns of pods below the "restricted" security standard; a warning is an error. `kubelet.py`
runs the pods, so no image is built. conda-forge has the programs in `etcd`, `kubernetes-server`, `kubernetes-client`,
`bubblewrap`, `jq` and `minio-server`. They must be in PATH.
"""

import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import secrets
import shlex
import shutil
import ssl
import subprocess
import tempfile
import textwrap
from pathlib import Path

from cluster import Cluster, call, must, started, wait_until
from command_line import common_parser
from kubelet import Kubelet
from manual import ROOT, blocks, replaced
from server import Server

SHARES, SHARES_PAGE = "One collection in several pods", "deploy/kubernetes/README.md"
PAGE, TOKEN, KEY, OBJECTS = "Kubernetes", secrets.token_hex(16), secrets.token_hex(16), 300
WITH_KEY = {
    "AUTHENTICATION_ANONYMOUS_ACCESS_ENABLED": "false",
    "AUTHENTICATION_APIKEY_ENABLED": "true",
    "AUTHENTICATION_APIKEY_ALLOWED_KEYS": KEY,
    "AUTHENTICATION_APIKEY_USERS": "root",
}
CONTROLLERS = "job,cronjob,serviceaccount,garbagecollector,resourcequota,namespace,pvc-protection,root-ca-cert-publisher"
# Each line of the page runs as it stands. A warning is an error, and a new namespace gets its rules at once.
SHELL = """
set -euo pipefail
kubectl() {
  command kubectl --warnings-as-errors "$@"
  if [[ $* == 'create namespace '* ]]; then
    kubectl label namespace "$3" pod-security.kubernetes.io/warn=restricted
    kubectl -n "$3" create quota all --hard=requests.cpu=8,requests.memory=8Gi,limits.memory=8Gi
    kubectl -n "$3" wait quota/all '--for=jsonpath={.status.hard}'
  fi
}
"""


class ApiServer:
    """Uses the three ports from `port` on."""

    def __init__(self, folder, port):
        self.folder, self.port = Path(folder), port
        self.certificate, self.kubeconfig = self.folder / "apiserver.crt", self.folder / "kubeconfig"

    def start(self, stack):
        clients, peers = (f"http://127.0.0.1:{self.port + offset}" for offset in (1, 2))
        etcd = {"data-dir": self.folder / "etcd", "listen-client-urls": clients, "advertise-client-urls": clients}
        etcd |= {"listen-peer-urls": peers, "initial-advertise-peer-urls": peers, "initial-cluster": f"default={peers}"}
        self.launch(stack, "etcd", etcd)
        key, tokens, url = self.folder / "accounts.key", self.folder / "tokens.csv", f"https://127.0.0.1:{self.port}"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        tokens.write_text(f"{TOKEN},admin,admin,system:masters\n")
        settings = {
            "etcd-servers": clients,
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "endpoint-reconciler-type": "none",
            "kubelet-preferred-address-types": "InternalIP",
            "secure-port": self.port,
            "cert-dir": self.folder,
            "token-auth-file": tokens,
            "authorization-mode": "RBAC",
            "service-account-issuer": url,
            "service-account-key-file": key,
            "service-account-signing-key-file": key,
        }
        self.launch(stack, "kube-apiserver", settings)
        wait_until("the API server does not start", lambda: self.call("GET", "namespaces/default"))
        config = {
            "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(config))
        settings = {"kubeconfig": self.kubeconfig, "leader-elect": "false", "secure-port": 0, "root-ca-file": self.certificate}
        self.launch(stack, "kube-controller-manager", settings | {"controllers": CONTROLLERS})

    def launch(self, stack, name, settings):
        flags = [f"--{flag}={value}" for flag, value in settings.items()]
        stack.enter_context(started([name, *flags], self.folder / f"{name}.log"))

    def call(self, method, path, body=None):
        """Returns the parsed reply of the core API, or None if the thing does not exist."""
        context = ssl.create_default_context(cafile=self.certificate)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context)) as line:
            line.request(method, f"/api/v1/{path}", body and json.dumps(body), {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
            reply = line.getresponse()
            status, text = reply.status, reply.read()
        if status >= 300 and status != 404:
            raise RuntimeError(f"{method} {path}: {status} {text}")
        return json.loads(text) if status < 300 else None


def addresses(weaviate):
    """The addresses of a server, by those that the page has in their place."""
    return {
        "http://weaviate.production.svc:80": weaviate.url(1),
        "http://weaviate-grpc.production.svc:50051": weaviate.grpc_url(1),
    }


class Reader:
    """Follows the page in a folder, a namespace and a folder of the bucket of its own."""

    def __init__(self, name, kubelet, weaviate):
        self.name, self.kubelet, self.api, self.weaviate = name, kubelet, kubelet.api, weaviate
        self.folder = self.api.folder / name
        shutil.copytree(ROOT / "deploy/kubernetes", self.folder / "elysiactl/deploy/kubernetes")
        (self.folder / "KEYFILE").write_text(KEY)
        self.words = {
            "namespace backups": f"namespace {name}",
            "namespace: backups": f"namespace: {name}",
            "-n backups": f"-n {name}",
            "s3://my-bucket/weaviate": f"s3://my-bucket/{name}",
            **addresses(weaviate),
            "=KEY_ID": "=root",
            "=SECRET": f"={KEY}",
        }

    def run(self, lines):
        """Returns the output of lines that must succeed."""
        variables = {"PATH": os.environ["PATH"], "HOME": self.api.folder}
        variables |= {"KUBECONFIG": self.api.kubeconfig}
        command = ["bash", "-c", SHELL + replaced(lines, self.words)]
        ended = subprocess.run(command, cwd=self.folder, env=variables, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, f"{lines}\n{ended.stdout}{ended.stderr}"
        return ended.stdout

    def write_kustomization(self, text):
        if not self.weaviate.key:
            text += blocks(PAGE, "A server without a key")[0]
        (self.folder / "kustomization.yaml").write_text(replaced(text, self.words))

    def set_up(self, has_bucket):
        """Makes the first backup."""
        prepare, kustomization, first = blocks(PAGE, "Set up the CronJob")
        if not self.weaviate.key:
            prepare = re.sub(".* create secret .*\n", "", prepare)
        if has_bucket:
            variables, secret = blocks(PAGE, "Archives in a bucket")
            self.words["kubernetes/base"] = "kubernetes/s3"
            prepare += secret
            kustomization += textwrap.indent(variables, re.match(" *", kustomization.splitlines()[-1])[0])
        self.run(prepare)
        profile = self.folder / "config.toml"
        profile.write_text(replaced(profile.read_text(), self.words))
        self.write_kustomization(kustomization)
        said = self.run(first)
        assert self.has_succeeded("first") and "1 kept" in said and "warning" not in said, said

    def run_job(self, words):
        """Returns the output of another command of the program, which must succeed."""
        lines = blocks(PAGE, "Run other commands")[0].replace('["status"]', json.dumps(shlex.split(words)))
        *run, delete = lines.splitlines()
        said = self.run("\n".join(run))
        assert self.has_succeeded("status"), said
        assert "ownerReferences" not in self.job("status")["metadata"], "the CronJob would count this Job as a backup"
        self.run(delete)
        return said

    def job(self, name):
        return json.loads(self.run(f"kubectl -n backups get job {name} -o json"))

    def has_succeeded(self, name):
        """Waits for the end of a Job."""
        wait_until(f"{name} does not end", lambda: self.job(name)["status"].get("conditions"), seconds=600)
        return self.job(name)["status"]["conditions"][0]["type"] == "SuccessCriteriaMet"

    def objects(self, collection):
        """The objects of a collection without its name and their times. A missing collection has none."""
        path = f"objects?class={collection}&limit={OBJECTS + 1}&include=vector"
        _, reply = call(self.weaviate.port(1), "GET", path, key=self.weaviate.key)
        return {it["id"]: (it["properties"], it["vector"]) for it in (reply or {}).get("objects", [])}

    def evict_while_restoring(self, job):
        """Evicts the running pods of a Job when some objects are restored, and others are not."""
        wait_until("the restore does not start", lambda: self.objects("Restored"))
        path = f"namespaces/{self.name}/pods"
        pods = self.api.call("GET", f"{path}?labelSelector=job-name={job}&fieldSelector=status.phase=Running")["items"]
        assert pods and len(self.objects("Restored")) < OBJECTS
        for name in (pod["metadata"]["name"] for pod in pods):
            self.api.call("POST", f"{path}/{name}/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})

    def compare_and_delete_restored(self):
        assert len(self.objects("Restored")) == OBJECTS and self.objects("Restored") == self.objects("Article")
        must(self.weaviate.port(1), "DELETE", "schema/Restored", key=self.weaviate.key)


@contextlib.contextmanager
def slow_pods(kubelet):
    """Leaves time for an eviction, and shortens the wait of the next pod for the evicted one."""
    usual = kubelet.variables
    kubelet.variables = usual | {"ELYSIACTL_RATE": "20/s", "ELYSIACTL_BATCH_SIZE": "5", "ELYSIACTL_TIMEOUT": "10s"}
    yield
    kubelet.variables = usual


def restore_through_an_eviction(reader):
    with slow_pods(reader.kubelet), concurrent.futures.ThreadPoolExecutor() as pool:
        eviction = pool.submit(reader.evict_while_restoring, "restore")
        said = reader.run(blocks(PAGE, "Restore")[0])
        eviction.result()
    assert reader.has_succeeded("restore") and re.search("done: restore .* verified", said), said
    job = reader.job("restore")
    assert "activeDeadlineSeconds" not in job["spec"] and "ownerReferences" not in job["metadata"], job
    reader.compare_and_delete_restored()


def recover_as_status_says(reader):
    command = re.search(r"after a disaster, run `elysiactl (.*)`", reader.run_job("status"))[1]
    must(reader.weaviate.port(1), "DELETE", "schema/Article", key=reader.weaviate.key)
    assert f"{OBJECTS} objects" in reader.run_job(command)
    reader.run_job("col verify latest:Article --live")


def see_an_unfinished_job(reader):
    """A backup loses its pod and its Job. The Job for other commands shows the backup as unfinished."""
    start = blocks(PAGE, "Run other commands")[0].split("\nkubectl -n backups wait")[0]
    reader.run(start.replace("job status", "job slow").replace('["status"]', '["col", "backup", "--rate", "2/s", "-v"]'))
    wait_until("the backup does not start", lambda: any("%" in log.read_text() for log in reader.kubelet.folder.glob("slow-*.log")))
    reader.run("kubectl -n backups delete job slow --cascade=foreground")
    for log in reader.kubelet.folder.glob("slow-*.log"):
        log.unlink()
    assert re.search(r"backup +Article", reader.run_job("jobs ls --unfinished"))
    said = reader.run(blocks(PAGE, "Run other commands")[0])
    assert "none is unfinished" not in said and "can restore Article" in said, said


def back_up_in_shares(reader):
    """Returns the name of the archive."""
    reader.write_kustomization(blocks(SHARES, page=SHARES_PAGE)[0])
    reader.run("kubectl apply -k .")
    assert reader.has_succeeded("weaviate-finish")
    said = reader.run("kubectl -n backups logs job/weaviate-finish; kubectl delete -k .")
    assert len(re.findall(rf"Article .* {OBJECTS} .* verified", reader.run_job("backups ls"))) == 2
    return re.search(r"Article_full_\w+", said)[0]


def restore_in_shares(reader, archive):
    kustomization = blocks(SHARES, page=SHARES_PAGE)[1]
    reader.write_kustomization(re.sub(r"Article_full_\w+", archive, kustomization))
    with slow_pods(reader.kubelet):
        reader.run("kubectl apply -k .")
        reader.evict_while_restoring("weaviate-shares")
        assert reader.has_succeeded("weaviate-finish")
    said = reader.run("kubectl -n backups logs -l job-name=weaviate-shares --tail=-1; kubectl delete -k .")
    assert re.search("done: restore .* verified", said), said
    reader.compare_and_delete_restored()


def drill_on(reader, second):
    prepare, kustomization, first = blocks(PAGE, "Set up the CronJob")
    reader.words |= {"kubernetes/base": "kubernetes/drill", "weaviate-backup": "weaviate-drill"} | addresses(second)
    reader.weaviate = second
    if second.key:
        reader.run(re.search(".* create secret .*", prepare)[0])
    indent = re.match(" *", kustomization.splitlines()[-1])[0]
    kustomization = re.sub(r"configMapGenerator:\n(  .*\n)*", "", kustomization)
    reader.write_kustomization(f'{kustomization}{indent}- {{name: ARCHIVES, value: "s3://my-bucket/weaviate"}}\n')
    said = reader.run(first.replace("first", "drill"))
    assert reader.has_succeeded("drill") and "passed" in said, said


def start_weaviate(stack, binary, folder, port, key):
    folder.mkdir()
    server = Cluster(binary, folder, port, background_repair=True)
    server.nodes, server.settings, server.key = (1,), WITH_KEY if key else {}, key
    stack.enter_context(server)
    must(server.port(1), "POST", "schema", {"class": "Article", "vectorizer": "none"}, key)
    objects = [{"class": "Article", "properties": {"title": f"number {n}"}, "vector": [1, n % 17, n]} for n in range(OBJECTS)]
    must(server.port(1), "POST", "batch/objects", {"objects": objects}, key)
    return server


def start_bucket(stack, api, port):
    """Returns the address of MinIO."""
    (api.folder / "store/my-bucket").mkdir(parents=True)
    settings = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    words = ["minio", "server", api.folder / "store", "--address", f"127.0.0.1:{port}", "--certs-dir", api.folder / "certs"]
    stack.enter_context(started(words, api.folder / "minio.log", settings | {"HOME": api.folder, "PATH": os.environ["PATH"]}))
    url = f"http://127.0.0.1:{port}"
    wait_until("MinIO does not start", lambda: Server(url).send("GET", "/minio/health/cluster")[0] == 200)
    return url


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--only", choices=["key", "no-key"], help="the server that is backed up")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        api, port = ApiServer(folder, options.port), options.port
        api.start(stack)
        # These keys are wrong, and the secret of the page replaces them. They keep a pod without it from asking a cloud.
        bucket = {"AWS_ENDPOINT_URL": start_bucket(stack, api, port + 3), "AWS_ACCESS_KEY_ID": "no", "AWS_SECRET_ACCESS_KEY": "no"}
        kubelet = stack.enter_context(Kubelet(api, Path(options.program).resolve(), bucket))
        servers = {
            "key": start_weaviate(stack, options.server, api.folder / "first", port, KEY),
            "no-key": start_weaviate(stack, options.server, api.folder / "second", port + 20, None),
        }
        for name in [options.only] if options.only else servers:
            on_volume, in_bucket = (Reader(f"{name}-{place}", kubelet, servers[name]) for place in ("volume", "bucket"))
            on_volume.set_up(has_bucket=False)
            recover_as_status_says(on_volume)
            restore_through_an_eviction(on_volume)
            print(f"{name}: a volume passed", flush=True)
            in_bucket.set_up(has_bucket=True)
            recover_as_status_says(in_bucket)
            restore_through_an_eviction(in_bucket)
            restore_in_shares(in_bucket, back_up_in_shares(in_bucket))
            see_an_unfinished_job(in_bucket)
            drill_on(in_bucket, next(server for server in servers.values() if server is not servers[name]))
            print(f"{name}: a bucket, shares and a drill passed", flush=True)


if __name__ == "__main__":
    main()
