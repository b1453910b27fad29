"""One run of a case: starts the program, lets the faults strike, and resumes it."""

import os
import queue
import random
import shlex
import subprocess
import threading
import time

from .faults import CRASH_AFTER, FAULTS, WRITE_TIMEOUT_SECONDS
from .kinds import KINDS
from .proxy import Proxy


class Run:
    def __init__(self, case, number, servers, options):
        self.case, self.servers, self.options = case, servers, options
        self.kind, self.rng = KINDS[case.kind], random.Random(f"{options.seed} {case}")
        self.objects = [self.kind.object(at) for at in range(options.objects)]
        self.source, self.target = f"Source{number}", f"Target{number}"
        self.folder = options.folder / f"case{number}"
        self.folder.mkdir()
        self.state, self.log = self.folder / "state", self.folder / "output.log"
        self.faults = [fault for fault in case.faults if fault != CRASH_AFTER]
        self.hits, self.notes = [], []
        self.process, self.resumable_codes = None, set()
        self.lock, self.due = threading.Lock(), queue.Queue()
        self.moments, self.writes_left = (), 0
        self.proxy = Proxy(servers.port(1), self.on_write)

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.proxy.close()

    def flags(self, verb):
        flags = ["--url", self.proxy.url, "--grpc-url", self.proxy.grpc_url, "--state-dir", self.state]
        if "rest" in self.case.modes:
            flags += ["--transport", "rest"]
        if "node-urls" in self.case.modes:
            for flag in ["--node-url", "--target-node-url"] if verb == "copy" else ["--node-url"]:
                flags += [f"{flag}={self.servers.url(node)}" for node in self.servers.nodes]
        if any(fault.startswith("timeout") for fault in self.case.faults):
            flags += ["--timeout", f"write={WRITE_TIMEOUT_SECONDS}s"]
        if verb != "check":
            flags += ["--batch-size", self.options.objects // 8, "--workers", 2]
        if verb in ("restore", "copy") and "verify" in self.case.modes:
            flags += ["--verify"]
        return flags

    def start(self, words, program=None, stdout=None):
        command = [str(word) for word in (program or self.options.program, "col", *words, *self.flags(words[0]))]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        self.record(f"$ {shlex.join(command)}")
        self.resumable_codes = set()
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                command, cwd=self.folder, env=env, stdin=subprocess.DEVNULL, stdout=stdout or log, stderr=log
            )

    def record(self, text):
        with self.log.open("a") as log:
            print(text, file=log)

    def output(self, words, program=None, code=0):
        """Runs `col WORDS` without a fault, and returns its standard output."""
        self.start(words, program, subprocess.PIPE)
        text = self.process.communicate(timeout=self.options.patience)[0].decode()
        self.record(text)
        assert self.process.returncode == code, f"`col {words[0]}` ended with {self.process.returncode}, not {code}"
        return text

    def finish(self, words):
        """Runs `col WORDS` under the faults of the case, again after each signal, until it ends with 0."""
        while not self.attempt(words, self.faults):
            pass

    def attempt(self, words, faults, program=None):
        """Runs one process, and removes the faults that strike from the list. Returns False if one of them has ended it."""
        self.aim(faults)
        self.start(words, program)
        deadline = time.monotonic() + self.options.patience
        while self.process.poll() is None:
            assert time.monotonic() < deadline, f"`col {words[0]}` does not end"
            try:
                moment = self.due.get(timeout=0.05)
            except queue.Empty:
                continue
            self.strike(faults.pop(0).partition("@")[0], moment)
            self.aim(faults if self.process.poll() is None else [])
            self.proxy.replies_pass.set()
        self.aim([])
        code = self.process.returncode
        assert code == 0 or code in self.resumable_codes, f"`col {words[0]}` ended with {code}"
        return code == 0

    def aim(self, faults):
        """Chooses the write at which the first of the faults strikes. One that follows another mostly meets the mending."""
        with self.lock:
            self.moments = ()
            if faults:
                moment = faults[0].partition("@")[2]
                self.moments = (moment,) if moment else ("new", "repeat", "patch")
                self.writes_left = self.rng.randint(1, 8 if moment == "patch" else 3)

    def on_write(self, moment):
        with self.lock:
            if moment in self.moments:
                self.writes_left -= 1
                if self.writes_left == 0:
                    self.proxy.replies_pass.clear()
                    self.due.put(moment)

    def strike(self, fault, moment):
        if moment != "patch":
            # From 4 to 32 ms: the server is then storing or indexing the batch.
            time.sleep(0.004 * 8 ** self.rng.random())
        self.record(f"# {fault}@{moment}")
        if FAULTS[fault](self):
            self.hits.append(f"{fault}@{moment}")
