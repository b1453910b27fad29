#!/usr/bin/env python3
"""Interrupts jobs on real servers, and requires exit code 0, equal bits, and that searches find every object.

It starts its own servers from the given binary, and needs the package `weaviate-client`.
The seed fixes the cases and their data. What a fault meets inside the server also depends on timing.
"""

import collections
import contextlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from command_line import common_parser
from search_suite.cases import MODES, Case, Groups
from search_suite.checks import CHECKS
from search_suite.faults import CRASH_AFTER, FAULTS
from search_suite.jobs import JOBS
from search_suite.kinds import KINDS
from search_suite.run import Run
from search_suite.servers import MEMORY_LIMIT_MIB, Servers

NAMES = f"""A name is a group, or a case: JOB:KIND[:FAULT+...[:MODE+...]], such as restore:geo:kill+cut@repeat:async+rest
  groups  {" ".join(Groups.NAMES)}
  jobs    {" ".join(JOBS | CHECKS)}
  kinds   {" ".join(KINDS)}
  faults  {" ".join(FAULTS)} {CRASH_AFTER}
          @new, @repeat or @patch waits for a new batch, a repeated batch, or a PATCH
  modes   {" ".join(MODES)}"""


def arguments():
    def name(text):
        return text if text in Groups.NAMES else Case.parse(text)

    def program(text):
        if not (path := shutil.which(text)):
            raise ValueError(text)
        return Path(path).resolve()

    parser = common_parser(__doc__, epilog=NAMES)
    add = parser.add_argument
    add("names", nargs="*", type=name, default=Groups.NAMES, help="groups and cases (default: all groups)")
    add("--earlier-program", type=program, help="the release 91d56b5f: it begins jobs, and leaves the holes for `check`")
    add("--nodes", type=int, choices=(1, 3), default=1)
    add("--indexing", choices=("sync", "async"), help="run the groups only without or only with ASYNC_INDEXING")
    add("--interruptions", type=int, default=30, help="the group `faults` runs until this many have hit (default: 30)")
    add("--seed", type=int, default=1)
    add("--objects", type=int, default=1200, help="from 600 to 5000 (default: 1200)")
    add("--healthy-objects", type=int, default=3000, help="objects in the group `healthy` (default: 3000)")
    add("--patience", type=int, default=300, help="seconds that one process may take (default: 300)")
    options = parser.parse_intermixed_args()
    if not 600 <= options.objects <= 5000:
        parser.error("--objects must be from 600 to 5000")
    options.indexing = [options.indexing] if options.indexing else ["sync", "async"]
    return options


def run_case(case, number, servers, options, hits):
    """Prints one line, and returns its first word."""
    if obstacle := case.obstacle(servers, options):
        print(f"skipped {case}: {obstacle}", flush=True)
        return "skipped"
    servers.limit_memory(MEMORY_LIMIT_MIB)
    began, verdict = time.monotonic(), "ok"
    with contextlib.closing(Run(case, number, servers, options)) as run:
        try:
            (JOBS | CHECKS)[case.job](run)
        except Exception as error:  # noqa: BLE001 - whatever fails in one case, the others still run
            verdict = "FAILED"
            run.record(traceback.format_exc())
            run.notes += [" ".join(str(error).split())[:400], f"see {run.log}"]
    hits += run.hits
    facts = [f"{time.monotonic() - began:.0f} s", f"hit by {' '.join(run.hits) or 'nothing'}", *run.notes]
    print(f"{verdict:7} {case}  {'; '.join(facts)}", flush=True)
    servers.delete_all()
    return verdict


def main():
    options, hits, verdicts = arguments(), [], collections.Counter()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # stops the servers, too
    options.folder = Path(tempfile.mkdtemp(prefix="elysiactl-searches-"))
    groups = Groups(options, hits)
    for indexing, is_async in (("sync", False), ("async", True)):
        cases = [name for name in options.names if isinstance(name, Case) and ("async" in name.modes) == is_async]
        chosen = [name for name in options.names if name in Groups.NAMES and indexing in options.indexing]
        if not cases and not chosen:
            continue
        with Servers(options.server, options.folder / indexing, options.nodes, is_async, options.port) as servers:
            print(f"Weaviate {servers.call('GET', 'meta')['version']}, nodes: {options.nodes}, indexing: {indexing}", flush=True)
            for group in [cases, *(getattr(groups, name)(servers) for name in chosen)]:
                for case in group:
                    verdicts[run_case(case, verdicts.total() + 1, servers, options, hits)] += 1
    faults = collections.Counter(hit.partition("@")[0] for hit in hits)
    counts = [f"{fault} {count}" for fault, count in sorted(faults.items())]
    mending = sum(hit.endswith(("@repeat", "@patch")) for hit in hits)
    print(f"{verdicts['ok']} ok, {verdicts['FAILED']} failed, {verdicts['skipped']} skipped; seed {options.seed}")
    print(f"{len(hits)} interruptions hit, {mending} of them during the mending", *counts, sep="; ")
    if verdicts["FAILED"]:
        sys.exit(f"the output of the program and the servers is in {options.folder}")
    shutil.rmtree(options.folder)
    if not verdicts["ok"] or ("faults" in options.names and len(hits) < options.interruptions):
        sys.exit("too few cases ran, or too few interruptions hit")


if __name__ == "__main__":
    main()
