#!/usr/bin/env python3
"""Measures the peak memory of five commands on a collection whose tenants are nearly all inactive.

Each night, some tenants wake and change, and those of the night before become inactive. So each archive stays as a holder.
Needs GNU time. The server is the program's sandbox. Exits with 1 if a figure is above its limit.
"""

import argparse
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from many import HOST, send, serving, show

COLLECTION = "Customer"
TENANTS = f"/v1/schema/{COLLECTION}/tenants"
LIMIT_MB = 200
# The largest factor by which the memory of a command may grow from a few archives to all of them.
GROWTH = 1.25
FEW_ARCHIVES = 4
PROFILE = """[profile.default]
url = "http://{host}:{ports[0]}"
grpc_url = "http://{host}:{ports[1]}"

[profile.default.backup]
output = "{folder}/backups"
format = "jsonl"
verify = true
resume = true
{settings}
"""


def chunks(names: Sequence[str], size: int) -> Iterator[Sequence[str]]:
    return (names[start : start + size] for start in range(0, len(names), size))


@dataclass
class Usage:
    megabytes: float
    seconds: float


@dataclass
class Site:
    """A sandbox with the collection, and a folder with the profile, the state and the archives."""

    program: Path
    folder: Path
    port: int
    tenants: list[str]

    def write_profile(self, ports: Sequence[int], settings: str) -> None:
        """Writes the profile for the sandbox with these ports. `settings` are further lines for its backups."""
        profile = self.folder / ".config/elysiactl/config.toml"
        profile.parent.mkdir(parents=True)
        profile.write_text(PROFILE.format(host=HOST, ports=ports, folder=self.folder, settings=settings))

    def run(self, words: str) -> Usage:
        usage = self.folder / "usage"
        command = ["/usr/bin/time", "-f", "%M %e", "-o", str(usage), str(self.program), *words.split()]
        ended = subprocess.run(command, env={"HOME": str(self.folder)}, capture_output=True, text=True, check=False)
        if ended.returncode:
            sys.exit(f"`{words}` exits with {ended.returncode}:\n{ended.stdout[-2000:]}{ended.stderr[-2000:]}")
        kibibytes, seconds = usage.read_text().split()
        return Usage(int(kibibytes) * 1024 / 1e6, float(seconds))

    def set_status(self, tenants: Sequence[str], status: str) -> None:
        for some in chunks(tenants, 100):
            send(self.port, "PUT", TENANTS, [{"name": name, "activityStatus": status} for name in some])

    def write(self, tenants: Sequence[str]) -> None:
        """Adds one object to each of these active tenants."""
        for some in chunks(tenants, 1000):
            objects = [{"class": COLLECTION, "tenant": name, "properties": {"text": "words"}, "vector": [1, 2]} for name in some]
            send(self.port, "POST", "/v1/batch/objects", {"objects": objects})

    def fill(self) -> None:
        schema = {"class": COLLECTION, "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]}
        send(self.port, "POST", "/v1/schema", schema | {"vectorIndexType": "flat", "multiTenancyConfig": {"enabled": True}})
        for some in chunks(self.tenants, 1000):
            send(self.port, "POST", TENANTS, [{"name": name} for name in some])
        self.write(self.tenants)
        self.set_status(self.tenants, "COLD")

    def night(self, number: int, waking: int, flags: str = "") -> Usage:
        """Wakes and changes the next tenants, deactivates those of the night before, and makes the backup."""
        start = number * waking
        self.set_status(self.tenants[max(start - waking, 0) : start], "COLD")
        self.set_status(self.tenants[start : start + waking], "HOT")
        self.write(self.tenants[start : start + waking])
        return self.run(f"col backup {flags}")

    def measure(self, backup: Usage) -> dict[str, Usage]:
        """Runs the other four commands. The tenant that returns has the first archive as its holder."""
        usages = {"nightly backup": backup, "status": self.run("status"), "backups ls": self.run("backups ls")}
        usages["prune"] = self.run("backups prune --keep-last 1 --force")
        send(self.port, "DELETE", TENANTS, [self.tenants[-1]])
        usages["return of one tenant"] = self.run(f"col restore --all --tenant {self.tenants[-1]} --merge --force")
        send(self.port, "GET", f"{TENANTS}/{self.tenants[-1]}")
        return usages

    def archives(self) -> int:
        folders = (self.folder / "backups").glob(f"{COLLECTION}_*")
        return sum(not it.with_name(f".{it.name}.deleted").exists() for it in folders)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--sandbox", type=Path, help="another build that is the server")
    parser.add_argument("--tenants", type=int, default=100_000)
    parser.add_argument("--due", type=int, default=100, help="half of them are active, and half have just become inactive")
    parser.add_argument("--archives", type=int, default=44)
    parser.add_argument("--skip-inactive", action="store_true", help="in place of `activate_every`")
    arguments = parser.parse_args()
    if arguments.archives <= FEW_ARCHIVES or not 0 < arguments.due // 2 * arguments.archives < arguments.tenants:
        parser.error(f"it needs more than {FEW_ARCHIVES} archives, and enough tenants for new ones to wake each night")
    return arguments


def main() -> int:
    arguments, measured = parse_arguments(), []
    program = arguments.program.resolve()
    tenants = [str(uuid.uuid5(uuid.NAMESPACE_OID, str(number))) for number in range(arguments.tenants)]
    server = [str((arguments.sandbox or program).resolve()), "sandbox", "--port", "0"]
    with serving(server, 2) as ports, tempfile.TemporaryDirectory() as folder:
        site = Site(program, Path(folder), ports[0], tenants)
        inactive = "skip_inactive = true" if arguments.skip_inactive else 'activate_every = "7d"'
        site.write_profile(ports, f"{inactive}\nkeep_last = 7")
        site.fill()
        first = site.night(0, arguments.due // 2, "--activate-tenants")
        print(f"the first backup reads every tenant: {first.megabytes:.0f} MB, {first.seconds:.1f} s", flush=True)
        for night in range(1, arguments.archives):
            backup = site.night(night, arguments.due // 2)
            if night + 1 in (FEW_ARCHIVES, arguments.archives):
                measured.append(site.measure(backup))
                if site.archives() != night + 1:
                    sys.exit(f"{site.archives()} archives are left, although each of {night + 1} holds tenants")
    results = []
    for name, usage in measured[1].items():
        few = measured[0][name]
        results.append(show(f"{name}: MB with {arguments.archives} archives", usage.megabytes, LIMIT_MB, f"{usage.seconds:.1f} s"))
        details = f"{few.megabytes:.0f} MB, {few.seconds:.1f} s with {FEW_ARCHIVES} archives"
        results.append(show(f"{name}: growth of the memory", usage.megabytes / few.megabytes, GROWTH, details))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
