"""Runs the program as an operator would, and the test programs that take a real server."""

import os
import shlex
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).parents[3]
# A command that takes longer than this number of seconds hangs.
PATIENCE = 900


class Machine:
    """A home folder with its profile and its jobs, from which commands go to one node, or to the balancer 0."""

    def __init__(self, program, home, cluster, node=1):
        home.mkdir(exist_ok=True)
        self.program, self.home = program, home
        self.warnings = set()
        self.variables = {"HOME": str(home), "WEAVIATE_URL": cluster.url(node), "WEAVIATE_GRPC_URL": cluster.grpc_url(node)}
        if cluster.key:
            (home / "key").write_text(cluster.key)
            (home / "key").chmod(0o600)
            self.variables["ELYSIACTL_API_KEY_FILE"] = str(home / "key")

    def start(self, words):
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen([self.program, *shlex.split(words)], cwd=self.home, env=self.variables, text=True, **streams)

    def run(self, words, code=0, seconds=PATIENCE):
        """Returns the output of a command that must end with `code` within `seconds`."""
        began = time.monotonic()
        with self.start(words) as process:
            try:
                output, _ = process.communicate(timeout=seconds)
            finally:
                process.kill()
        print(f"  exit code {process.returncode} after {time.monotonic() - began:.1f}s: {words}", flush=True)
        assert process.returncode == code, output
        for line in output.splitlines():
            if line.startswith("warning") and line not in self.warnings:
                self.warnings.add(line)
                print(f"    {line}", flush=True)
        return output


def run_live_test(options, cluster, program, test, **variables):
    """Runs one ignored test of the test program `program` against the first node."""
    if options.test_programs:
        command = [options.test_programs.resolve() / program]
    else:
        command = ["cargo", "test", "--quiet", "--test", program, "--"]
    variables |= {"URL": cluster.url(1), "GRPC_URL": cluster.grpc_url(1), "PROGRAM": options.program}
    environment = os.environ | {f"ELYSIACTL_TEST_{name}": value for name, value in variables.items()}
    command += [test, "--exact", "--ignored", "--nocapture"]
    ended = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    print(ended.stdout, flush=True)
    # A name that selects no test would pass, too.
    assert ended.returncode == 0 and " 1 passed" in ended.stdout, test
