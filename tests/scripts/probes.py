#!/usr/bin/env python3
"""Asks a server about each behaviour that a guarantee relies on, and that its API does not promise.

The answers must be those of its version in `probe_suite/answers.md`. The script starts its own servers on loopback, and sends
plain requests. It takes the program as the other scripts do, but does not run it.
"""

import shutil
import sys
import tempfile
import time
from pathlib import Path

from cluster import must
from command_line import common_parser
from probe_suite import table
from probe_suite.run import PROBES, ask, differences
from probe_suite.scenes import SCENES
from week_suite.servers import servers

PARTS = {"node": 1, "cluster": 3}


def parse_options(answers):
    parser = common_parser(__doc__, ports=50, server="a binary or an image")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS), help="the probes of one node, or of three")
    parser.add_argument("--only", nargs="+", metavar="WORD", default=[""], help="the probes whose names have one of these")
    parser.add_argument("--expect", choices=answers, help="expect the answers of this version [default: the server's]")
    options = parser.parse_args()
    sizes = [PARTS[part] for part in options.parts]
    chosen = [it for it in PROBES if SCENES[it.scene].nodes in sizes and any(word in it.name for word in options.only)]
    if not chosen:
        parser.error("no probe of these parts has such a name")
    return options, chosen


def run_scene(scene, probes, options, answers, folder):
    """Starts the servers of a scene, and returns the names of the probes with an unexpected answer."""
    nodes = servers(options.server, folder, options.port, scene.nodes, scene.has_roles)
    nodes.settings |= scene.settings
    with nodes:
        if scene.nodes > 1:
            # The last node is stopped, and a write during an election can hang for minutes.
            leader = nodes.leader()
            nodes.nodes = sorted(nodes.nodes, key=lambda node: node != leader)
        version = must(nodes.port(1), "GET", "meta", key=nodes.key)["version"]
        columns = [options.expect] if options.expect else table.columns_for(answers, version)
        print(f"# {folder.name}: Weaviate {version} must answer as {' or '.join(columns)}", flush=True)
        return differences(ask(probes, nodes, scene.events), table.expected(answers, columns))


def main():
    answers = table.read(PROBES)
    options, chosen = parse_options(answers)
    folder = Path(tempfile.mkdtemp(prefix="probes-"))
    began = time.monotonic()
    failed = []
    for name, scene in SCENES.items():
        if probes := [it for it in chosen if it.scene == name]:
            failed += run_scene(scene, probes, options, answers, folder / name)

    print(f"{len(chosen) - len(failed)} of {len(chosen)} probes passed in {time.monotonic() - began:.0f}s", flush=True)
    if failed:
        sys.exit(f"failed: {' '.join(failed)}\nthe logs of the servers are in {folder}")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
