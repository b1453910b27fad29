#!/usr/bin/env python3
"""Backs up and restores one collection with deploy/slurm/partitions.sbatch on a real Slurm, while tasks are killed, requeued and cancelled.

Starts `munged`, `slurmctld`, `slurmd` (Debian's `slurm-wlm` and `munge`), the server and `minio` on loopback. Needs root,
and the Python package `duckdb`. The restored collection must be identical, and DuckDB must find each object once in the archive.
"""

import contextlib
import ipaddress
import json
import os
import random
import re
import secrets
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

import duckdb
from cluster import started, wait_until
from command_line import common_parser
from disasters import Site

SCRIPT = Path(__file__).resolve().parents[2] / "deploy/slurm/partitions.sbatch"
DESTINATION, SHARES = "s3://my-bucket/weaviate", 8


class Slurm:
    """A controller and one node with room for two tasks. Uses the two ports from `port` on."""

    def __init__(self, folder, port, program):
        self.folder, self.port = folder, port
        self.variables = {"SLURM_CONF": str(folder / "slurm.conf"), "PATH": f"{folder}/bin:/usr/sbin:/usr/bin:/bin", "TMPDIR": str(folder / "tmp")}
        for name in ("bin", "tmp", "state", "spool"):
            (folder / name).mkdir(parents=True)
        (folder / "bin/elysiactl").symlink_to(Path(program).resolve())

    def start(self, stack):
        folder, host = self.folder, socket.gethostname()
        # The daemons listen at the address of this name.
        assert ipaddress.ip_address(socket.gethostbyname(host)).is_loopback, f"`{host}` must be a name for a loopback address"
        (folder / "slurm.conf").write_text(f"""
            ClusterName=test
            SlurmctldHost={host.split(".")[0]}({socket.gethostbyname(host)})
            SlurmctldPort={self.port}
            SlurmdPort={self.port + 1}
            CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
            # A requeued task waits for cred_expire seconds.
            AuthInfo=socket={folder}/munge.socket,cred_expire=10
            StateSaveLocation={folder}/state
            SlurmdSpoolDir={folder}/spool
            SlurmctldPidFile={folder}/slurmctld.pid
            SlurmdPidFile={folder}/slurmd.pid
            ProctrackType=proctrack/linuxproc
            TaskPlugin=task/none
            MpiDefault=none
            MailProg=/bin/true
            SelectType=select/cons_tres
            SchedulerParameters=sched_interval=2
            SlurmdParameters=config_overrides
            MinJobAge=86400
            NodeName=node NodeHostname={host} NodeAddr={socket.gethostbyname(host)} CPUs=8 RealMemory=4096
            PartitionName=all Nodes=node Default=YES State=UP
        """)
        (folder / "munge.key").touch(mode=0o600)
        (folder / "munge.key").write_bytes(secrets.token_bytes(128))
        files = [f"--{kind}-file={folder}/munge.{kind}" for kind in ("key", "pid", "seed")]
        munged = ["munged", "--foreground", "--force", f"--socket={folder}/munge.socket", *files]
        stack.enter_context(started(munged, folder / "munged.log", self.variables))
        wait_until("munged does not start", (folder / "munge.socket").exists)
        for daemon in (["slurmctld", "-D"], ["slurmd", "-D", "-N", "node"]):
            stack.enter_context(started(daemon, folder / f"{daemon[0]}.log", self.variables))
        wait_until("Slurm does not start", lambda: self.run("sinfo --noheader --format=%T") == "idle")
        stack.callback(self.empty_queue)

    def run(self, line):
        ended = subprocess.run(shlex.split(line), cwd=self.folder, env=self.variables, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            raise RuntimeError(f"{line}: {ended.stderr}")
        return ended.stdout.strip()

    def empty_queue(self):
        self.run("scancel --partition=all")
        wait_until("tasks do not end", lambda: not self.run("squeue --noheader"))

    def show(self, job):
        return dict(re.findall(r"(\w+)=(\S*)", self.run(f"scontrol show job {job}")))

    def log(self, job):
        path = self.folder / f"slurm-{job}.out"
        return path.read_text() if path.exists() else ""

    def submit(self, tasks, command):
        """Returns the ids of the array and of its last step."""
        array = self.run(f"sbatch --parsable --array={tasks}%2 {SCRIPT} {command}")
        return array, self.run(f"sbatch --parsable --dependency=afterany:{array} {SCRIPT} jobs finish")

    def verdict(self, job):
        """Waits for the end of a job, and returns its exit code."""
        while self.show(job)["JobState"] not in ("COMPLETED", "FAILED"):
            time.sleep(2)
        return int(self.show(job)["ExitCode"].split(":")[0])

    def send(self, number, task, *names):
        """Sends a signal to the processes of a task that have these names."""
        lines = self.run(f"scontrol listpids {self.show(task)['JobId']}").splitlines()[1:]
        pids = {Path(f"/proc/{pid}/comm").read_text().strip(): int(pid) for pid, *_ in map(str.split, lines)}
        for name in names:
            os.kill(pids[name], number)


def fill(site, count):
    """Returns the ids of the new collection."""
    definition = {"class": "Article", "vectorIndexType": "flat", "properties": [{"name": "number", "dataType": ["int"]}]}
    site.must("POST", "schema", definition)
    ids = [str(uuid.UUID(int=random.getrandbits(128), version=4)) for _ in range(count)]
    for first in range(0, count, 2000):
        numbers = range(first, min(first + 2000, count))
        objects = [{"class": "Article", "id": ids[it], "properties": {"number": it}, "vector": [1, it, random.random()]} for it in numbers]
        site.must("POST", "batch/objects", {"objects": objects})
    return ids


def progress(slurm, task):
    """The objects that a task has reported as done. It must not have ended."""
    events = [json.loads(line) for line in slurm.log(task).splitlines() if line.startswith("{") and line.endswith("}")]
    assert all(event["type"] != "summary" for event in events), slurm.log(task)
    return max((event["objects_done"] for event in events if event["type"] == "status"), default=0)


def disturb(slurm, array, objects):
    """Disturbs five tasks in the middle of their shares."""
    actions = {
        0: lambda task: slurm.send(signal.SIGKILL, task, "elysiactl"),  # out of memory
        1: lambda task: slurm.run(f"scontrol requeue {task}"),
        2: lambda task: slurm.send(signal.SIGUSR1, task, "slurm_script"),  # the time limit
        3: lambda task: slurm.run(f"scancel {task}"),
        5: lambda task: slurm.send(signal.SIGKILL, task, "slurm_script", "elysiactl"),
    }
    moments = {share: random.uniform(0.1, 0.6) * objects / SHARES for share in actions}

    def all_were_disturbed():
        for share in list(actions):
            if (done := progress(slurm, f"{array}_{share}")) > moments[share]:
                print(f"  share {share} is disturbed after {done} objects", flush=True)
                actions.pop(share)(f"{array}_{share}")
        return not actions

    wait_until("the tasks make no progress", all_were_disturbed, seconds=1800)


def run_job(slurm, options, run_id, command):
    """Runs a disturbed array, and then its missing shares again. Only the second last step may succeed."""
    print(run_id, flush=True)
    began, hook = time.monotonic(), slurm.folder / f"{run_id}.hook"
    slurm.variables |= {"RUN_ID": run_id, "CHECKPOINT": f"{DESTINATION}/.checkpoints", "SHARES": str(SHARES)}
    command += f" --verify --json --batch-size 200 --rate {options.rate}/s --on-success 'tee -a {hook}'"
    array, last = slurm.submit(f"0-{SHARES - 1}", command)
    disturb(slurm, array, options.objects)
    assert slurm.verdict(last) == 5 and "missing: 3, 5\n" in slurm.log(last), slurm.log(last)
    tasks = [slurm.show(f"{array}_{share}") for share in range(SHARES)]
    ends = [(task["JobState"], int(task["Restarts"])) for task in tasks]
    done, requeued = ("COMPLETED", 0), ("COMPLETED", 1)
    assert ends == [requeued] * 3 + [("CANCELLED", 0), done, ("FAILED", 0), done, done], ends
    assert not hook.exists(), "the success hook of an unfinished job has run"
    print("  the last step exits with 5 and names the shares 3 and 5", flush=True)

    _, last = slurm.submit("3,5", command)
    assert slurm.verdict(last) == 0, slurm.log(last)
    (summary,) = map(json.loads, hook.read_text().splitlines())
    assert summary["exit_code"] == 0, summary
    print(f"  after these, it exits with 0; the success hook ran once; {time.monotonic() - began:.0f}s", flush=True)


def check_archive(site, ids):
    """Returns the name of the only archive, after DuckDB has read its folder."""
    (archive,) = (line["key"].rstrip("/") for line in site.mc("ls", "store/my-bucket/weaviate/") if not line["key"].startswith("."))
    site.mc("mirror", f"store/my-bucket/weaviate/{archive}", site.folder / "archive")
    rows = duckdb.sql(f"select id from '{site.folder}/archive/objects.parquet/*.parquet' order by id").fetchall()
    assert [found for (found,) in rows] == sorted(ids), f"{len(rows)} rows, {len(set(rows))} ids"
    print(f"  DuckDB finds each of {len(rows)} objects once", flush=True)
    return archive


def main():
    parser = common_parser(__doc__, ports=53)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--mc", default="mc")
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--rate", type=int, default=4000, help="objects per second, so that a task lasts long enough to be disturbed")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.set_defaults(nodes=1)
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp())
    print(f"seed {options.seed}; after a failure, the logs stay in {folder}", flush=True)
    random.seed(options.seed)
    with contextlib.ExitStack() as stack:
        site = Site(options, folder, stack)
        site.start_bucket()
        site.replace_everything()
        ids = fill(site, options.objects)
        slurm = Slurm(folder / "slurm", options.port + 51, options.program)
        slurm.start(stack)
        slurm.variables |= site.variables()
        run_job(slurm, options, "backup", f"col backup Article -o {DESTINATION} --format parquet --part-size 64kB")
        archive = check_archive(site, ids)
        run_job(slurm, options, "restore", f"col restore {DESTINATION}/{archive} --name ArticleCopy")
        site.run("elysiactl col diff Article ArticleCopy")
        print("  identical")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
