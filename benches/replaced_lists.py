#!/usr/bin/env python3
"""Measures what it costs to replace lists of references one by one, as a collection that indexes null states requires.

Restores the same objects in turn into a collection with default indexes, where their references are appended, and into
one with `indexNullState`. Needs a real server on loopback without an API key. It creates and deletes the collection
`BenchLists`, which has no vector index.
"""

import argparse
import json
import random
import subprocess
import tempfile
import time
import uuid
from pathlib import Path
from statistics import median

from many import HOST, send, show

NAME = "BenchLists"
INDEXES: dict[str, dict[str, bool]] = {"appended": {}, "replaced": {"indexNullState": True}}
REFERENCES = 3
DIMENSIONS = 384


def write_files(folder: Path, count: int) -> None:
    """Writes the objects, and a schema for each kind of index."""
    numbers = random.Random(count)
    ids = sorted(str(uuid.UUID(int=numbers.getrandbits(128), version=4)) for _ in range(count))
    with (folder / "objects.jsonl").open("w") as file:
        for one in ids:
            beacons = [{"beacon": f"weaviate://localhost/{NAME}/{it}"} for it in numbers.sample(ids, REFERENCES)]
            vector = [round(numbers.random(), 4) for _ in range(DIMENSIONS)]
            print(json.dumps({"id": one, "properties": {"next": beacons}, "vector": vector}), file=file)

    for kind, indexes in INDEXES.items():
        schema = {
            "class": NAME,
            "vectorizer": "none",
            "vectorIndexConfig": {"skip": True},
            "invertedIndexConfig": indexes,
            "properties": [{"name": "next", "dataType": [NAME]}],
        }
        (folder / f"{kind}.json").write_text(json.dumps(schema))


def seconds_of_restore(arguments: argparse.Namespace, folder: Path, kind: str) -> float:
    variables = {
        "HOME": str(folder),
        "WEAVIATE_URL": f"http://{HOST}:{arguments.port}",
        "WEAVIATE_GRPC_URL": f"http://{HOST}:{arguments.grpc_port}",
    }
    command = [arguments.program.resolve(), "col", "restore", "objects.jsonl", "--schema", f"{kind}.json", "-q"]
    began = time.monotonic()
    subprocess.run(command, cwd=folder, env=variables, check=True)
    seconds = time.monotonic() - began
    send(arguments.port, "DELETE", f"/v1/schema/{NAME}")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--port", required=True, type=int)
    parser.add_argument("--grpc-port", required=True, type=int)
    parser.add_argument("--objects", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()

    seconds: dict[str, list[float]] = {kind: [] for kind in INDEXES}
    with tempfile.TemporaryDirectory() as folder:
        write_files(Path(folder), arguments.objects)
        for kind in [*INDEXES] * arguments.rounds:
            seconds[kind].append(seconds_of_restore(arguments, Path(folder), kind))

    for kind, rounds in seconds.items():
        show(f"{kind}: seconds", median(rounds), None, " ".join(f"{it:.1f}" for it in rounds))
    ratios = [replaced / appended for appended, replaced in zip(*seconds.values(), strict=True)]
    show("replaced: relative time", median(ratios), None, " ".join(f"{it:.2f}" for it in ratios))


if __name__ == "__main__":
    main()
