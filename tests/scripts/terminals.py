#!/usr/bin/env python3
"""Closes the terminal of backups with --block-writes, and kills the tmux of backups with --activate-tenants.

Each time writes must be allowed, the tenants must be inactive again, the hook must have run, and the resumed backup must
restore exactly. Needs bash and tmux.
"""

import os
import pty
import random
import select
import signal
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from command_line import common_parser
from server import Server, own_server

parser = common_parser(__doc__)
parser.add_argument("--times", type=int, default=20)
args = parser.parse_args()
PROGRAM = str(Path(args.program).resolve())
PLAIN, RENTED, COPY = "HangupPlain", "HangupRented", "HangupCopy"
TENANTS = ["a", "b", "c"]
SHELL = ["bash", "--norc", "--noprofile", "-i"]
SLOW_WITH_HOOK = """--rate 40/s --batch-size 10 --on-failure 'sh -c "printenv ELYSIACTL_EXIT_CODE > code; mv code hook"'"""


def create(name, tenants):
    """Creates and fills a collection, and returns its contents."""
    server.call("POST", "schema", {"class": name, "vectorizer": "none", "multiTenancyConfig": {"enabled": any(tenants)}})
    if any(tenants):
        set_tenants("POST", name, "HOT")
    objects = [
        {"class": name, "tenant": tenants[at % len(tenants)], "id": str(uuid.uuid4()), "vector": [1, at], "properties": {"at": at}}
        for at in range(240)
    ]
    server.call("POST", "batch/objects", {"objects": objects})
    return {tenant: server.objects(name, tenant) for tenant in tenants}


def set_tenants(method, name, status):
    server.call(method, f"schema/{name}/tenants", [{"name": it, "activityStatus": status} for it in TENANTS])


def is_blocked():
    return any(it["status"] == "READONLY" for it in server.call("GET", f"schema/{PLAIN}/shards"))


def is_awake():
    return any(it["activityStatus"] in ("HOT", "ACTIVE") for it in server.call("GET", f"schema/{RENTED}/tenants"))


def comes_true(condition, seconds=30, terminal=None):
    """Waits for a condition, and meanwhile takes the output of the terminal."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        for ready in select.select([terminal] if terminal else [], [], [], 0.05)[0]:
            os.read(ready, 1 << 16)
    return True


def close_terminal(line, variables):
    shell, terminal = pty.fork()
    if shell == 0:
        os.chdir(variables["HOME"])
        os.execvpe(SHELL[0], SHELL, variables)
    try:
        os.write(terminal, f"{line}\n".encode())
        assert comes_true(is_blocked, terminal=terminal), "the backup has not blocked writes"
        comes_true(lambda: False, random.uniform(0, 2), terminal)
    finally:
        os.close(terminal)
        os.waitpid(shell, 0)


def kill_tmux(line, variables):
    def tmux(*words):
        home = variables["HOME"]
        subprocess.run(["tmux", "-S", f"{home}/socket", "-f", os.devnull, *words], env=variables, cwd=home, check=True)

    tmux("new-session", "-d", *SHELL)
    try:
        tmux("send-keys", line, "Enter")
        assert comes_true(is_awake), "the backup has not activated a tenant"
        time.sleep(random.uniform(0, 2))
    finally:
        tmux("kill-server")


def faults_after(hang_up, backup, contents, home):
    """Hangs up on one backup, resumes it, and returns what was wrong."""
    variables = {"PATH": os.environ["PATH"], "HOME": home, "TERM": "xterm", "LANG": "C.UTF-8"}
    variables |= {"WEAVIATE_URL": args.url, "WEAVIATE_GRPC_URL": args.grpc_url}

    def run(words):
        ended = subprocess.run([PROGRAM, *words.split()], env=variables, cwd=home, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended
        return ended.stdout.strip()

    hang_up(f"{PROGRAM} {backup} {SLOW_WITH_HOOK}", variables)
    hook = Path(home, "hook")
    faults = {
        "no hook has run for exit code 4": not comes_true(hook.exists) or hook.read_text() != "4\n",
        "writes are blocked": is_blocked(),
        "a tenant is active": is_awake(),
    }
    archive = run(f"{backup} --resume --rate 100000/s")
    faults["the resume has not cleaned up"] = is_blocked() or is_awake()
    run(f"col restore {archive} --name {COPY}")
    if any(contents):
        set_tenants("PUT", COPY, "HOT")
    faults["the archive differs"] = contents != {tenant: server.objects(COPY, tenant) for tenant in contents}
    server.call("DELETE", f"schema/{COPY}")
    return [fault for fault, is_found in faults.items() if is_found]


def main():
    # The shells must hear a hangup even if this script runs under nohup.
    signal.signal(signal.SIGHUP, lambda *_: None)
    cases = [
        (close_terminal, f"col backup {PLAIN} -o out --block-writes", create(PLAIN, [""])),
        (kill_tmux, f"col backup {RENTED} -o out --activate-tenants", create(RENTED, TENANTS)),
    ]
    set_tenants("PUT", RENTED, "COLD")
    failed = 0
    try:
        for hang_up, backup, contents in cases:
            for number in range(1, args.times + 1):
                with tempfile.TemporaryDirectory() as home:
                    faults = faults_after(hang_up, backup, contents, home)
                print(f"{hang_up.__name__} {number}: {'; '.join(faults) or 'ok'}", flush=True)
                failed += bool(faults)
    finally:
        for name in (PLAIN, RENTED, COPY):
            server.call("DELETE", f"schema/{name}")
    assert not failed, f"{failed} of {2 * args.times} have failed"


with own_server(args):
    server = Server(args.url)
    main()
