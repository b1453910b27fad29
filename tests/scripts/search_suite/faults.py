"""The faults. Each one starts while the program waits for the reply to a write, which the proxy withholds.

A fault returns whether it has hit the program.
"""

import contextlib
import http.client
import signal
import time

from cluster import call, wait_until

from .commit_log import tear
from .servers import MEMORY_LIMIT_MIB

WRITE_TIMEOUT_SECONDS = 3


def sigint(run):
    run.process.send_signal(signal.SIGINT)
    run.resumable_codes.add(4)
    run.proxy.replies_pass.set()
    return run.process.wait(run.options.patience) != 0


def kill(run):
    run.process.kill()
    run.resumable_codes.add(-signal.SIGKILL)
    return run.process.wait() == -signal.SIGKILL


def cut(run):
    run.proxy.cut()
    return True


def crash(run, node=1, is_torn=False):
    """SIGKILL of the node that the program talks to, or of another one."""
    run.servers.processes[node].kill()
    if node == 1:
        run.proxy.cut()
    run.proxy.replies_pass.set()
    if is_torn:
        run.servers.processes[node].wait()
        tear(run.servers.folder / f"node{node}" / run.target.lower())
    run.servers.restart(node, kill=True)
    return True


def crash_torn(run):
    """A crash that leaves a dead end in the graph, on which later objects form an island."""
    return crash(run, is_torn=True)


def crash_replica(run):
    return crash(run, run.servers.nodes[-1])


def crash_unseen(run):
    """A node is killed after it has finished the write, and is back before the program gets the reply."""
    time.sleep(run.rng.uniform(0.2, 2))
    run.servers.restart(run.servers.nodes[-1], kill=True)
    return True


def timeout(run):
    """The node stands still in the middle of the write, until the program has given up on it."""
    node = run.servers.processes[1]
    node.send_signal(signal.SIGSTOP)
    time.sleep(WRITE_TIMEOUT_SECONDS + 0.5)
    node.send_signal(signal.SIGCONT)
    return True


def read_only(run):
    shards = {shard["name"] for shard in run.servers.shards(run.target)}

    def set_status(status):
        for shard in shards:
            # This may fail for a tenant that the job has deactivated.
            call(run.servers.port(1), "PUT", f"schema/{run.target}/shards/{shard}", {"status": status})

    set_status("READONLY")
    has_hit = run.proxy.await_reply_with(b"read-only", seconds=5)
    time.sleep(1)
    set_status("READY")
    return has_hit


def memory(run):
    """Another client's large, unfinished upload keeps the node above its GOMEMLIMIT, until it has refused a write."""

    def refusals():
        # The proxy cannot see them: gRPC compresses its errors, and a queue only logs them.
        return sum(log.read_bytes().count(b"not enough memory") for log in (run.log, run.servers.folder / "node1.log"))

    before = refusals()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", run.servers.port(1), timeout=60)) as upload:
        headers = {"Content-Type": "application/json", "Content-Length": MEMORY_LIMIT_MIB << 20}
        upload.request("POST", "/v1/batch/objects", b"{", headers)
        # The node doubles its buffer, so a little more than half is enough.
        for _ in range(MEMORY_LIMIT_MIB // 2 + 16):
            upload.send(b" " * (1 << 20))
        time.sleep(run.rng.uniform(0, 0.4))  # The node looks at its memory twice a second.
        run.proxy.replies_pass.set()
        with contextlib.suppress(TimeoutError):
            wait_until("no refusal", lambda: refusals() > before, seconds=8)
    return refusals() > before


FAULTS = {
    "kill": kill,
    "cut": cut,
    "crash": crash,
    "crash-torn": crash_torn,
    "crash-replica": crash_replica,
    "crash-unseen": crash_unseen,
    "timeout": timeout,
    "read-only": read_only,
    "memory": memory,
    "sigint": sigint,
}
# SIGKILL of a node right after the job has ended with 0.
CRASH_AFTER = "crash-after"
