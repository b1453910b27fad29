#!/usr/bin/env python3
"""Runs two programs through the same cases, and prints how they differ. `-` marks the old program, and `+` the new one.

PROGRAM is the new one. A sandbox of the old program is the second server. The script needs Linux.
It exits with 1 if a case differs or cannot be played.
"""

import contextlib
import fnmatch
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from command_line import common_parser
from release_suite import commands, states
from release_suite.data import Database
from release_suite.report import Report
from release_suite.world import World
from server import own_server


def plays(world, options, patterns):
    for part in (commands, states):
        for name, play in part.plays(world, options):
            if any(fnmatch.fnmatchcase(f"{name}/", f"{pattern}/*") for pattern in patterns):
                yield name, play


def parse_options():
    parser = common_parser(__doc__, server="a binary of Weaviate, or the word `sandbox` for that of the old program")
    parser.add_argument("--older", dest="old", type=os.path.abspath, required=True, help="the program of the last release")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="NAME", help="such as states, or 'commands/merge-*/resume'")
    parser.add_argument("--list", action="store_true", help="only print the names of the cases")
    parser.add_argument("--upgrade", action="store_true", help="let the old program make the archives and killed jobs for both")
    parser.add_argument("--tries", type=int, default=4, choices=range(1, 10), help="for a case that differs [default: 4]")
    parser.add_argument("--transcripts", type=Path, metavar="FOLDER", help="write all that is compared into this folder")
    options = parser.parse_args()
    options.new = str(options.program)
    for pattern in options.only:
        if not any(plays(None, options, [pattern])):
            parser.error(f"no case matches `{pattern}`; see --list")
    return options


@contextlib.contextmanager
def sandbox(program, home):
    """Yields the REST and gRPC addresses of a new sandbox."""
    words = [program, "sandbox", "--port", "0"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env={"HOME": home}) as process:
        try:
            yield [process.stdout.readline().split()[0] for _ in range(2)]
        finally:
            process.kill()


def main():
    options = parse_options()
    if options.list:
        print("\n".join(name for name, _ in plays(None, options, options.only)))
        return 0
    os.umask(0o077)  # the program distrusts files that others can write
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    report = Report(options)
    with tempfile.TemporaryDirectory(prefix="releases-") as root, contextlib.ExitStack() as stack:
        if options.server == "sandbox":
            addresses = stack.enter_context(sandbox(options.old, root))
        else:
            stack.enter_context(own_server(options))
            addresses = options.url, options.grpc_url
        server = Database(*addresses)
        stack.callback(server.delete_own)
        spare = Database(*stack.enter_context(sandbox(options.old, root)), suffix=" (spare)")
        world = World(Path(root).resolve(), server, spare, [options.old, options.new])
        for name, play in plays(world, options, options.only):
            report.compare(name, play)
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
