#!/usr/bin/env python3
"""An ordinary week on one version of Weaviate, or the step from an older version to a newer one.

A server is the path of a binary, or the name of an image such as `semitechnologies/weaviate:1.33.18`, which needs Docker on
Linux. The script starts its own servers on loopback, and needs nginx. It judges by the server's own schema and objects.
"""

import inspect
import shutil
import sys
import tempfile
import time
import traceback
from pathlib import Path

from command_line import common_parser
from week_suite import one_version, two_versions


def parse_options():
    steps = one_version.STEPS + two_versions.STEPS
    listing = "\n".join(f"  {step.__name__:17}{inspect.getdoc(step)}" for step in steps)
    parser = common_parser(__doc__, ports=100, server="a binary or an image", epilog=f"steps:\n{listing}")
    parser.add_argument("newer", nargs="?", help="a newer server; then only the steps for two versions run")
    parser.add_argument("--steps", nargs="+", metavar="STEP", help="run only these")
    parser.add_argument(
        "--test-programs", type=Path, metavar="FOLDER", help="has the test programs `formats` and `simulation` [default: cargo]"
    )
    options = parser.parse_intermixed_args()
    possible = {step.__name__: step for step in (two_versions if options.newer else one_version).STEPS}
    if unknown := set(options.steps or []) - possible.keys():
        parser.error(f"no such step for these servers: {', '.join(sorted(unknown))}")
    return options, [possible[name] for name in options.steps or possible]


def has_passed(step, options):
    """Runs a step in a folder of its own, which is kept if the step fails."""
    folder = Path(tempfile.mkdtemp(prefix=f"week-{step.__name__}-"))
    began = time.monotonic()
    print(step.__name__, flush=True)
    try:
        step(options, folder)
    except Exception:  # noqa: BLE001 - one failure must not hide the other steps
        traceback.print_exc(file=sys.stdout)
        print(f"{step.__name__}: FAILED; its logs and archives are in {folder}", flush=True)
        return False
    shutil.rmtree(folder)
    print(f"{step.__name__}: passed in {time.monotonic() - began:.0f}s", flush=True)
    return True


def run_steps(options, steps):
    failed = [step.__name__ for step in steps if not has_passed(step, options)]
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    run_steps(*parse_options())
