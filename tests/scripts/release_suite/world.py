"""The folder and the two servers that a program works with. Both programs get the same paths and addresses in turn."""

import json
import os
import re
import shlex
import shutil
import subprocess
from dataclasses import dataclass

from .data import write_inputs
from .normalise import Normaliser
from .process import execute
from .relay import Traffic

# The program repeats these by the clock, so they are not counted.
TIMED_REQUESTS = ("GET /v1/.well-known/ready", "GET /v1/cluster/statistics")


class BrokenCase(Exception):
    """The case has not reached the situation that it should compare."""


@dataclass(frozen=True)
class KillPoint:
    """The nth request that matches the pattern while a new job is unfinished."""

    pattern: str
    nth: int = 1


def version_of(program):
    return subprocess.check_output([program, "--version"], text=True).splitlines()[0]


class World:
    def __init__(self, root, main, spare, programs):
        self.root = root
        self.home = root / "home"
        self.state = self.home / "state"
        self.main = main
        self.spare = spare
        self.fixed_names = {str(self.home): "<home>"}
        for name, server in [("main", main), ("spare", spare)]:
            self.fixed_names[server.relay.url.removeprefix("http://")] = f"<{name}>"
            self.fixed_names[server.relay.grpc_url.removeprefix("http://")] = f"<{name} gRPC>"
        for program in programs:
            self.fixed_names[version_of(program).split()[1]] = "<version>"
        self.normaliser = Normaliser(self.fixed_names)
        self.server = main  # the one that the environment names
        self.home.mkdir()
        (root / "bin").mkdir()

    def use(self, program):
        link = self.root / "bin/elysiactl"
        link.unlink(missing_ok=True)
        link.symlink_to(program)

    def reset(self):
        """Empties the servers and the folder."""
        for server in (self.main, self.spare):
            server.delete_own()
            server.require_empty()
        self.server = self.main
        self.normaliser = Normaliser(self.fixed_names)
        shutil.rmtree(self.home)
        (self.home / "config/elysiactl").mkdir(parents=True)
        with (self.home / "config/elysiactl/config.toml").open("w") as config:
            for name, server in [("main", self.main), ("spare", self.spare)]:
                config.write(f'[profile.{name}]\nurl = "{server.relay.url}"\ngrpc_url = "{server.relay.grpc_url}"\n')
        write_inputs(self.home)

    def save(self, name):
        """Copies the folder, and returns the function that puts the copy back."""
        copy = self.root / name
        if copy.exists():
            shutil.rmtree(copy)
        shutil.copytree(self.home, copy)
        names = dict(self.normaliser.names)

        def put_back():
            shutil.rmtree(self.home)
            shutil.copytree(copy, self.home)
            self.normaliser = Normaliser(names)

        return put_back

    def environment(self):
        return {
            "PATH": f"{self.root}/bin:{os.defpath}",
            "HOME": str(self.home),
            "XDG_CONFIG_HOME": str(self.home / "config"),
            "WEAVIATE_URL": self.server.relay.url,
            "WEAVIATE_GRPC_URL": self.server.relay.grpc_url,
            "ELYSIACTL_STATE_DIR": str(self.state),
            "ELYSIACTL_BATCH_SIZE": "4",
            "ELYSIACTL_WORKERS": "1",
        }

    def jobs(self):
        """The readable states of jobs by id, also of the local copies of those at a checkpoint."""
        states = {}
        for path in [*self.state.glob("jobs/*/state.json"), *self.state.glob("scratch/**/state.json")]:
            try:
                states[path.parent.name] = json.loads(path.read_text())
            except (ValueError, FileNotFoundError):
                continue
        return states

    def folders(self):
        """The folders of all jobs and runs."""
        return {*self.state.glob("jobs/[!.]*"), *self.state.glob("runs/[!.]*")}

    def unfinished_jobs(self):
        return {job for job, state in self.jobs().items() if not state["is_done"]}

    def stored(self):
        """Lists the jobs, runs and archives, and tells the normaliser about new ones."""
        lines = []
        for job, state in self.jobs().items():
            identity = state["spec"]["identity"]
            subject = identity["source" if identity["kind"] in ("backup", "clear") else "target"]
            self.normaliser.learn(job, f"{identity['kind']} {Normaliser({}).text(subject)}")
            lines.append(f"{job}: exit code {state['exit_code']}" if state["is_done"] else f"{job}: unfinished")
        for run in self.state.glob("runs/[!.]*"):
            self.normaliser.learn(run.name, "run")
        archives = sorted(self.home.glob("*/[A-Z]*"))
        for archive in archives:
            if name := re.match(r"(\w+?)_\d{8}_\d{6}.*", archive.name):
                self.normaliser.learn(name[0], name[1] + "".join(archive.suffixes))
        paths = [*archives, *self.home.glob("*/.[A-Z]*"), *self.folders()]
        return sorted(self.normaliser.output("\n".join(lines + [str(path) for path in paths])))

    def run(self, command, should_hold=None):
        """Returns the lines of each aspect of a command. The first word `tty` gives it a terminal, and `sh` a shell."""
        if command.startswith("sh "):
            words = ["bash", "-o", "pipefail", "-c", command.removeprefix("sh ")]
        else:
            words = ["elysiactl", *shlex.split(command.removeprefix("tty "))]
        traffic = Traffic(should_hold)
        self.main.relay.traffic = self.spare.relay.traffic = traffic
        ending, stdout, stderr = execute(words, traffic, command.startswith("tty "), cwd=self.home, env=self.environment())
        if ending == "timed out":
            raise BrokenCase(f"`{command}` has timed out:\n{stderr}")
        stored = self.stored()
        requests = sorted(self.normaliser.text(it) for it in traffic.requests if not it.startswith(TIMED_REQUESTS))
        return {
            "exit code": [self.normaliser.text(f"killed at {traffic.held}") if ending == "killed" else ending],
            "stdout": self.normaliser.output(stdout),
            "stderr": self.normaliser.output(stderr),
            "requests": requests,
            "files": stored,
        }

    def prepare(self, steps):
        """Each step is a command that must succeed, or a function of the world."""
        for step in steps:
            if callable(step):
                step(self)
            elif (result := self.run(step))["exit code"] != ["0"]:
                raise BrokenCase("\n".join([f"`{step}` has failed:", *result["stderr"]]))

    def kill(self, command, point):
        """Runs the command up to the point, and returns the id of its unfinished job."""
        earlier = self.unfinished_jobs()
        matches = []

        def is_reached(request):
            if re.match(point.pattern, request) and self.unfinished_jobs() - earlier:
                matches.append(request)
            return len(matches) == point.nth

        result = self.run(command, is_reached)
        if len(matches) < point.nth:
            raise BrokenCase("\n".join([f"`{command}` has ended before {point}:", *result["stderr"], *result["requests"]]))
        return min(self.unfinished_jobs() - earlier, key=self.normaliser.text)

    def contents(self):
        lines = [*self.main.contents(), *(f"spare: {line}" for line in self.spare.contents())]
        return {"objects": self.normaliser.output("\n".join(lines))}
