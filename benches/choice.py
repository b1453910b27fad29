#!/usr/bin/env python3
"""Measures the CPU time of the choice among many collections with 30 nightly archives each.

Needs the Python package blake3. One real backup of the program's sandbox is the pattern for all archives and runs.
Exits with 1 if a figure is above its limit.
"""

import argparse
import importlib
import json
import resource
import statistics
import subprocess
import sys
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

from many import show, site_of

BLAKE3 = importlib.import_module("blake3").blake3
PATTERN = b"Knowledge00000"
COMMANDS = (["backups", "check"], ["backups", "prune", "--keep-last", "7", "--dry-run"])


def copy_of(document: bytes, name: str, time: datetime) -> tuple[bytes, str]:
    """The archive with another name and start, and its seal. All lengths stay, and so do the offsets."""
    parsed = json.loads(document)
    for member in ("started", "finished"):
        document = document.replace(parsed["metadata"][member].encode(), f"{time:%Y-%m-%dT%H:%M:%SZ}".encode())
    (frame,) = parsed["integrity"]["frames"]
    start, end, seal_at = frame["offset"], parsed["seal"]["contents"], document.rindex(b',"seal":')
    header = document[:start].replace(PATTERN, name.encode())
    seal: str = BLAKE3(header + bytes.fromhex(frame["blake3"]) + document[end:seal_at]).hexdigest()
    return header + document[start:].replace(parsed["seal"]["blake3"].encode(), seal.encode()), seal


def fill(folder: Path, pattern: Path, collections: int, nights: int) -> None:
    document = next(pattern.glob("Knowledge*.json")).read_bytes()
    run = json.loads(next(pattern.glob(".runs/*.end.json")).read_text())
    (folder / ".runs").mkdir(parents=True)
    for night in range(nights):
        time, members = datetime.now(UTC) - timedelta(days=nights - 1 - night, minutes=1), []
        for name in (f"Knowledge{number:05}" for number in range(collections)):
            file, (archive, seal) = f"{name}_full_{time:%Y%m%d_%H%M%S}.json", copy_of(document, name, time)
            (folder / file).write_bytes(archive)
            members.append({"name": name, "exit_code": 0, "archive": {"file": file, "seal": seal, "objects": 5}})
        stamp = f"{time:%Y-%m-%dT%H:%M:%SZ}"
        run |= {"id": f"{night:08x}", "started": stamp, "order": night, "collections": members, "end": {"time": stamp, "exit_code": 0}}
        (folder / ".runs" / f"{time:%Y%m%d_%H%M%S}_{night:08x}.2.end.json").write_text(json.dumps(run))


def cpu_seconds(program: str, words: list[str], folder: Path) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([program, *words, "-q", "--from", folder], env={"HOME": str(folder)}, stdout=subprocess.DEVNULL, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--collections", type=int, default=1000, help="compared with a tenth of them")
    parser.add_argument("--pairs", type=int, default=3)
    arguments = parser.parse_args()
    program, sizes, results = str(arguments.program.resolve()), (arguments.collections // 10, arguments.collections), []
    with site_of(program, 1) as site, tempfile.TemporaryDirectory() as folder:
        site.night()
        for size in sizes:
            fill(Path(folder, str(size)), site.folder / "backups", size, 30)
        for words in COMMANDS:
            pairs = [[cpu_seconds(program, words, Path(folder, str(size))) for size in sizes] for _ in range(arguments.pairs)]
            ratio = statistics.median(large / small for small, large in pairs)
            details = ", ".join(f"{large:.1f} s and {small:.1f} s" for small, large in pairs)
            results.append(show(f"{' '.join(words[:2])}: CPU of {sizes[1]} and {sizes[0]}, ratio", ratio, 12, details))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
