#!/usr/bin/env python3
"""Runs the checks for real servers, one after another, and prints one line for each: passed, failed, or what is missing.

The output of each check goes into a file. The exit code is 0 only if every chosen check has run and passed.
Words after `--` go to the script of a single check, as in `disasters -- --nodes 3`.
"""

import glob
import importlib.util
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from command_line import absolute, binary_or_image, common_parser

SCRIPTS = Path(__file__).resolve().parent


@dataclass(frozen=True)
class Check:
    """A script, what it needs, and its arguments for a short run and for a whole one.

    A need is a program, `python:MODULE`, a pattern of absolute paths, `root`, or an option of this command.
    """

    script: str
    needs: str = ""
    short: str = ""
    whole: str = ""
    operands: str = "{program} {server} --port {port}"
    alias: str = ""

    @property
    def name(self):
        return self.alias or self.script.removesuffix(".py")


CHECKS = [
    Check("probes.py"),
    Check("flushes.py"),
    Check("week.py", "nginx cargo"),
    Check("week.py", "--older-server", operands="{program} {older_server} {server} --port {port}", alias="upgrade"),
    Check("searches.py", "python:weaviate", "faults check healthy --objects 600 --healthy-objects 1000 --interruptions 12"),
    Check("crashes.py", "python:weaviate", "--kills 3"),
    Check("deletions.py"),
    Check("indexes.py", "python:numpy", "untrained-sq trained-sq tenants-killed standby near-duplicates equal-vectors"),
    Check("permissions.py"),
    Check("stories.py", "minio mc curl jq"),
    Check("disasters.py", "minio mc"),
    Check(
        "replicas.py",
        "zstd",
        "stale repairs restore deletions writers moves --node-urls --strategies TimeBasedResolution --reads backup,sync --moves 2",
        "stale repairs restore deletions writers moves --node-urls",
    ),
    Check("writers.py", short="--objects 400 --faults cuts kills"),
    Check("replica_gaps.py", "nginx", "healthy gaps --background-repair --backups 2", "healthy gaps --background-repair"),
    Check("migration.py", short="--objects 4000 --copy-rate 400 --rate 40 --tenants 20"),
    Check("block_limit.py", short="--runs 1"),
    Check("references.py"),
    Check("lists.py", short="--rounds 1 --lengths 3 100"),
    Check("refused_texts.py"),
    Check("gateways.py", "nginx traefik"),
    Check("terminals.py", "bash tmux", "--times 2"),
    Check("unattended.py", "nginx nohup time", "--objects 5000 --search-every 5"),
    Check("nights.py", short="--nights 9 --tenants 20 --inactive 4"),
    Check("soak.py", "age zstd python:pyarrow", "--folder {folder} --minutes 2", "--folder {folder}"),
    Check("histories.py", "minio faketime"),
    Check("restore_points.py", "minio faketime time prlimit pkill", "--only '^(?!sixty)'"),
    Check("unloaded.py"),
    Check("native.py", "curl jq"),
    Check("write_once.py", "minio mc"),
    Check("large_file.py", short="--gigabytes 0.2"),
    Check(
        "compare_releases.py",
        "--older",
        "--older {older} --only commands/backup commands/restore commands/copy commands/clear",
        "--older {older}",
    ),
    Check("slurm.py", "root munged slurmctld slurmd sbatch minio mc python:duckdb", "--objects 16000 --rate 300"),
    Check("kubernetes.py", "etcd kube-apiserver kube-controller-manager kubectl bwrap jq minio openssl", "--only key"),
    Check("systemd.py", "qemu-system-x86_64 cpio strip busybox /lib/systemd/systemd /boot/vmlinuz-*", operands="{program}"),
    Check("applications", "python3.11", "restore:langchain restore:dify:unnamed switch:llamaindex rename:haystack"),
    Check("fuzz", "cargo c++", "60", "3600", operands=""),
]


def is_present(need, options):
    if need == "root":
        return os.geteuid() == 0
    if need.startswith("--"):
        return getattr(options, need.removeprefix("--").replace("-", "_")) is not None
    if need.startswith("python:"):
        return importlib.util.find_spec(need.removeprefix("python:")) is not None
    if need.startswith("/"):
        return bool(glob.glob(need))
    # The scripts also look for daemons in /usr/sbin, which an ordinary user's PATH lacks.
    return bool(shutil.which(need) or shutil.which(need, path="/usr/sbin"))


def has_passed(check, options, logs):
    """Runs one check, and prints its line."""
    if missing := [need for need in check.needs.split() if not is_present(need, options)]:
        print(f"{check.name:17} missing {', '.join(missing)}", flush=True)
        return False

    def words(text):
        return [word.format(folder=logs / check.name, **vars(options)) for word in shlex.split(text)]

    arguments = words(check.whole if options.whole else check.short) + options.more
    interpreter = [sys.executable, "-u"] if check.script.endswith(".py") else []
    command = [*interpreter, SCRIPTS / check.script, *words(check.operands), *arguments]
    began = time.monotonic()
    with (logs / f"{check.name}.log").open("w") as log:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            code = process.wait()
        finally:
            # Ctrl-C reaches the script too, which needs time to stop its servers.
            process.wait()
    verdict = "failed" if code else "passed"
    print(f"{check.name:17} {verdict} {time.monotonic() - began:5.0f} s  {shlex.join(arguments)}".rstrip(), flush=True)
    return code == 0


def parse_options():
    checks = {check.name: check for check in CHECKS}
    listing = "\n".join(f"  {check.name:17} {check.needs}".rstrip() for check in CHECKS)
    parser = common_parser(__doc__, ports=100, epilog=f"checks, and what they need:\n{listing}")
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only these")
    parser.add_argument("--whole", action="store_true", help="run every case at its full size, which takes many hours")
    parser.add_argument("--older", type=absolute, metavar="PROGRAM", help="the last release, for `compare_releases`")
    parser.add_argument("--older-server", type=binary_or_image, metavar="SERVER", help="an older Weaviate, for `upgrade`")
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_intermixed_args(words[:end])
    options.more = words[end + 1 :]
    if unknown := [name for name in options.names if name not in checks]:
        parser.error(f"there is no check `{unknown[0]}`; see --help")
    if options.more and len(options.names) != 1:
        parser.error("words after `--` need the name of exactly one check")
    return options, [checks[name] for name in options.names or checks]


def main():
    options, checks = parse_options()
    logs = Path(tempfile.mkdtemp(prefix="elysiactl-checks-"))
    print(f"the output of each check is in {logs}", file=sys.stderr, flush=True)
    results = [has_passed(check, options, logs) for check in checks]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
