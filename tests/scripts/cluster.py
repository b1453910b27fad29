"""Three Weaviate nodes on loopback, started from a given binary, and nginx in front of them."""

import contextlib
import http.client
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

NODES = (1, 2, 3)


def call(port, method, path, body=None, key=None):
    """Sends a request to a node. Returns the status and the parsed reply."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        text = None if body is None else json.dumps(body)
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {key}"} if key else {})
        connection.request(method, f"/v1/{path}", text, headers)
        reply = connection.getresponse()
        data = reply.read()
    finally:
        connection.close()
    return reply.status, json.loads(data) if data[:1] in (b"{", b"[") else None


def must(port, method, path, body=None, key=None):
    """Like `call`, for a request that has to succeed. Returns the parsed reply."""
    status, reply = call(port, method, path, body, key)
    if status >= 300:
        raise RuntimeError(f"{method} {path}: {status} {reply}")
    return reply


def wait_until(what, is_done, seconds=180):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            if is_done():
                return
        except (OSError, RuntimeError, http.client.HTTPException):
            pass
        time.sleep(0.2)
    raise TimeoutError(what)


@contextlib.contextmanager
def started(command, log, env=None):
    """Runs a server, with its output in the file `log`, until the block ends."""
    # Ctrl-C must not reach the server, which may be needed to clean up.
    with log.open("a") as file, subprocess.Popen(command, env=env, stdout=file, stderr=file, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.kill()


class Cluster:
    """Uses the 50 ports from `base` on. Number 0 stands for the balancer."""

    def __init__(self, binary, folder, base, background_repair):
        self.binary, self.folder, self.base = binary, Path(folder), base
        self.background_repair = background_repair
        self.processes = {}
        # May be changed before the start: the numbers of the nodes, more variables, and the key that these require.
        self.nodes, self.settings, self.key = NODES, {}, None

    def __enter__(self):
        try:
            for node in self.nodes:
                self.launch(node)
            self.wait_for_all()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for number in list(self.processes):
            self.stop(number, kill=number != 0)

    def port(self, node):
        return self.base + 10 * node

    def url(self, node):
        return f"http://127.0.0.1:{self.port(node)}"

    def grpc_url(self, node):
        return f"http://127.0.0.1:{self.port(node) + 1}"

    def command(self, _node, _variables):
        """The words that start a node, without the server's flags."""
        return [self.binary]

    def launch(self, node):
        port = self.port(node)
        settings = {
            "PERSISTENCE_DATA_PATH": self.folder / f"node{node}",
            "AUTHENTICATION_ANONYMOUS_ACCESS_ENABLED": "true",
            "DEFAULT_VECTORIZER_MODULE": "none",
            "API_BASED_MODULES_DISABLED": "true",
            "DISABLE_TELEMETRY": "true",
            "GO_PROFILING_DISABLE": "true",
            "LOG_LEVEL": "warning",
            "ASYNC_REPLICATION_DISABLED": str(not self.background_repair).lower(),
            "CLUSTER_HOSTNAME": f"node{node}",
            "CLUSTER_ADVERTISE_ADDR": "127.0.0.1",
            # Older versions would advertise the default port.
            "CLUSTER_ADVERTISE_PORT": port + 2,
            "CLUSTER_IN_LOCALHOST": "true",
            # With the node itself, because 1.32 exits if none of these answers.
            "CLUSTER_JOIN": ",".join(f"127.0.0.1:{self.port(n) + 2}" for n in self.nodes if len(self.nodes) > 1),
            "RAFT_BOOTSTRAP_EXPECT": len(self.nodes),
            "RAFT_JOIN": ",".join(f"node{n}:{self.port(n) + 4}" for n in self.nodes),
            "GRPC_PORT": port + 1,
            "CLUSTER_GOSSIP_BIND_PORT": port + 2,
            "CLUSTER_DATA_BIND_PORT": port + 3,
            "RAFT_PORT": port + 4,
            "RAFT_INTERNAL_RPC_PORT": port + 5,
        }
        variables = {name: str(value) for name, value in (settings | self.settings).items()}
        env = {"PATH": os.environ["PATH"]} | variables
        command = [*self.command(node, variables), "--scheme", "http", "--host", "127.0.0.1", "--port", str(port)]
        with (self.folder / f"node{node}.log").open("a") as log:
            self.processes[node] = subprocess.Popen(command, env=env, stdout=log, stderr=log)

    def stop(self, node, kill=False):
        process = self.processes.pop(node)
        if kill:
            process.kill()
        else:
            process.terminate()
        process.wait()

    def healthy(self, seen_by):
        nodes = must(self.port(seen_by), "GET", "nodes", key=self.key)["nodes"]
        return sum(node["status"] == "HEALTHY" for node in nodes)

    def wait_for_all(self):
        def is_ready(node):
            status, _ = call(self.port(node), "GET", ".well-known/ready")
            return status == 200 and self.healthy(node) == len(self.nodes)

        wait_until("the nodes do not start", lambda: all(map(is_ready, self.nodes)))

    def leader(self):
        statistics = must(self.port(1), "GET", "cluster/statistics")["statistics"]
        return int(statistics[0]["leaderId"].removeprefix("node"))

    def start_balancer(self):
        """Starts nginx, which sends each request to the next node."""

        def servers(offset):
            return " ".join(f"server 127.0.0.1:{self.port(node) + offset};" for node in self.nodes)

        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        paths = " ".join(f"{kind}_temp_path {self.folder}/{kind};" for kind in kinds)
        settings = self.folder / "nginx.conf"
        settings.write_text(f"""
            daemon off; master_process off; pid {self.folder}/nginx.pid; events {{}}
            http {{
                access_log off; client_max_body_size 0; {paths}
                upstream rest {{ {servers(0)} keepalive 16; }}
                upstream calls {{ {servers(1)} keepalive 16; }}
                server {{
                    listen 127.0.0.1:{self.port(0)};
                    location / {{ proxy_pass http://rest; proxy_http_version 1.1; proxy_set_header Connection ""; }}
                }}
                server {{ listen 127.0.0.1:{self.port(0) + 1} http2; location / {{ grpc_pass grpc://calls; }} }}
            }}""")
        nginx = shutil.which("nginx") or "/usr/sbin/nginx"
        self.processes[0] = subprocess.Popen([nginx, "-e", self.folder / "nginx.log", "-c", settings])
        wait_until("nginx does not start", lambda: self.healthy(0) == len(self.nodes))
