#!/usr/bin/env python3
"""Measures how the peak memory of three commands grows with the number of archives, if each has many parts.

Each part holds one object; 8,000 parts stand for an archive of 24 GB. The older archives are hard links to the first one.
Needs GNU time. The server is the program's sandbox. Exits with 1 if a figure is above its limit.
"""

import argparse
import os
import shutil
import sys
import tempfile
from datetime import date, timedelta
from pathlib import Path

from many import serving, show
from restore_points import Site, Usage

# The largest factor by which the memory of a command may grow from two archives to all of them.
GROWTH = 1.2
BACKUP = "col backup --batch-size 1 --part-size 1"


def add_links(archive: Path, total: int) -> None:
    """Links the archive and its hidden files under earlier dates, until the destination has `total` archives."""
    folder, day = archive.parent, date(2020, 1, 1)
    while len(list(folder.glob("Article_*"))) < total:
        day += timedelta(days=1)
        copy = folder / f"Article_full_{day:%Y%m%d}_000000"
        if not copy.exists():
            shutil.copytree(archive, copy, copy_function=os.link)
            for hidden in folder.glob(f".{archive.name}.*"):
                os.link(hidden, folder / hidden.name.replace(archive.name, copy.name))


def measure(site: Site) -> dict[str, Usage]:
    commands = {"status": "status", "prune": "backups prune --keep-last 1 --dry-run", "nightly backup": BACKUP}
    return {name: site.run(words) for name, words in commands.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--parts", type=int, default=8_000)
    parser.add_argument("--archives", type=int, default=30)
    arguments, measured = parser.parse_args(), []
    program, archives = arguments.program.resolve(), arguments.archives
    server = [str(program), "sandbox", "--port", "0", "--objects", str(arguments.parts), "--dims", "4"]
    with serving(server, 2) as ports, tempfile.TemporaryDirectory() as folder:
        site = Site(program, Path(folder), ports[0], [])
        site.write_profile(ports, f"keep_last = {archives}")
        site.run(BACKUP)
        (archive,) = site.folder.glob("backups/Article_*")
        if (parts := len(list(archive.glob("objects/*")))) < arguments.parts:
            sys.exit(f"the archive has only {parts} parts")
        for total in (2, archives):
            add_links(archive, total)
            measured.append(measure(site))
    results = []
    for name, usage in measured[1].items():
        few = measured[0][name]
        details = f"{usage.megabytes:.0f} MB and {usage.seconds:.1f} s; with two, {few.megabytes:.0f} MB and {few.seconds:.1f} s"
        results.append(show(f"{name}: growth with {archives} archives", usage.megabytes / few.megabytes, GROWTH, details))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
