#!/usr/bin/env python3
"""Measures backups and restores on a cluster, on a slow server, and over far, slow and failing links.

Starts its own servers on loopback. Needs Linux, nginx and the package weaviate-client; rows with a store need --minio.
Rows of the group `fast` run one after another and need a release build. Those of `slow` mostly wait, and run side by side.
Exits with 1 if a job fails or a search misses an object. Speeds are printed beside their goals, and are not judged.
The rows with tenants also fail if a job needs too many more bytes or time-outs than with --baseline, and those with
collections if it needs too many more bytes.
"""

import argparse
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from link_bench.rows import FAST, SLOW, WITH_STORE
from link_bench.site import Site
from link_bench.trial import Trial


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", type=Path, required=True, help="the program of a Weaviate server")
    parser.add_argument("--program", type=Path, default="target/release/elysiactl")
    parser.add_argument("--baseline", type=Path, help="an earlier release, against which the rows with tenants or collections are judged")
    parser.add_argument("--minio", type=Path, help="the program of a MinIO server")
    parser.add_argument("--only", nargs="+", choices=["fast", "slow", *FAST, *SLOW], default=["fast", "slow"])
    parser.add_argument("--objects", type=int, default=100_000, help="for the far rows")
    parser.add_argument("--medium", type=int, default=10_000, help="objects for `replicas` and `thin`")
    parser.add_argument("--few", type=int, default=3_000, help="objects for the slow rows")
    parser.add_argument("--large", type=int, default=12, help="objects of 1 MB for `large`")
    parser.add_argument("--tenants", type=int, default=96, help="for the rows with tenants")
    parser.add_argument("--sample", type=float, default=10, help="seconds for each measurement of the Python client")
    parser.add_argument("--scale", type=float, default=1, help="makes the far links this much slower and longer")
    parser.add_argument("--port", type=int, default=27800, help="the first of 100 free ports")
    parser.add_argument("--verbose", action="store_true", help="print each job's messages, and its MB in each second")
    return parser.parse_args()


def passes(site: Site, row: str) -> bool:
    with Trial(site, row) as trial:
        if row in WITH_STORE and not site.options.minio:
            trial.say("not run: it needs --minio")
            return True
        try:
            (FAST | SLOW)[row](trial)
        except RuntimeError as error:
            trial.say(f"FAILED: {error}")
            return False
    return True


def main() -> int:
    options = arguments()
    only = set(options.only)
    with tempfile.TemporaryDirectory() as folder, Site(options, Path(folder)) as site:
        results = [passes(site, row) for row in FAST if only & {row, "fast"}]
        with ThreadPoolExecutor(len(SLOW)) as pool:
            results += pool.map(lambda row: passes(site, row), [row for row in SLOW if only & {row, "slow"}])
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
