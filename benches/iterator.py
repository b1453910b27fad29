"""Reads a collection with the official Python client, as its documentation shows, and reports to the benchmark.

Arguments: REST address, gRPC address, collection, a file for JSON lines or `-` to discard the objects, and optionally the
objects in each page.
"""

import json
import resource
import sys
import time
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

import weaviate  # type: ignore[import-not-found, unused-ignore]


def as_text(value: object) -> str:
    """An id or a date in a form that the server accepts again."""
    return value.isoformat() if isinstance(value, datetime) else str(value)


def main(url: str, grpc_url: str, collection: str, output: str, page: str = "100") -> None:
    rest, grpc = urlsplit(url), urlsplit(grpc_url)
    with ExitStack() as stack:
        client = stack.enter_context(
            weaviate.connect_to_custom(
                http_host=rest.hostname,
                http_port=rest.port,
                http_secure=rest.scheme == "https",
                grpc_host=grpc.hostname,
                grpc_port=grpc.port,
                grpc_secure=grpc.scheme == "https",
                # The checks would ask the package index for a newer client.
                skip_init_checks=True,
            )
        )
        file = None if output == "-" else stack.enter_context(open(output, "w", encoding="utf-8"))
        began, cpu_before, objects = time.monotonic(), time.process_time(), 0
        for found in client.collections.use(collection).iterator(include_vector=True, cache_size=int(page)):
            objects += 1
            if file:
                line = {"id": found.uuid, "properties": found.properties, "vectors": found.vector}
                file.write(json.dumps(line, default=as_text) + "\n")
    measured = {
        "seconds": time.monotonic() - began,
        "cpu_seconds": time.process_time() - cpu_before,
        "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        "objects": objects,
        "disk_mb": 0 if output == "-" else Path(output).stat().st_size / 1e6,
    }
    print(json.dumps(measured))


if __name__ == "__main__":
    main(*sys.argv[1:])
