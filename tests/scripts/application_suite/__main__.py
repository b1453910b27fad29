"""Requires that applications get the source's results after a killed restore or a change of the schema, and can still write.

It starts two servers from the given binary.
"""

import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from command_line import common_parser

from . import model
from .cases import CASES
from .run import Run
from .server import running


def arguments():
    def cases(text):
        if not (names := [name for name in CASES if set(text.split(":")) <= set(name.split(":"))]):
            raise ValueError(text)
        return names

    parser = common_parser(__doc__, ports=100, epilog="Cases:\n  " + "\n  ".join(CASES))
    parser.prog = "tests/scripts/applications"
    add = parser.add_argument
    add("names", nargs="*", type=cases, help="the cases that have these words, such as `dify` or `restore:dify` (default: all)")
    add("--seed", type=int, default=1, help="chooses the texts (default: 1)")
    add("--patience", type=int, default=300, help="seconds that one process may take (default: 300)")
    return parser.parse_intermixed_args()


def passes(name, run):
    """Runs one case, and prints one line."""
    began = time.monotonic()
    try:
        CASES[name](run)
        is_ok, facts = True, f"{run.kills} kills; {run.queries} queries with {run.hits} hits"
    except Exception as error:  # noqa: BLE001 - whatever fails in one case, the others still run
        run.record(traceback.format_exc())
        is_ok, facts = False, f"{' '.join(str(error).split())[:400]}; see {run.log}"
    print(f"{'ok' if is_ok else 'FAILED':7} {name}  {time.monotonic() - began:.0f} s; {facts}", flush=True)
    run.source.delete_all()
    run.target.delete_all()
    return is_ok


def main():
    options = arguments()
    names = [name for name in CASES if not options.names or any(name in chosen for chosen in options.names)]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # stops the servers, too
    model.loaded()
    folder = Path(tempfile.mkdtemp(prefix="elysiactl-applications-"))
    with (
        model.provider(options.port) as provider,
        running(options.server, folder / "source", options.port, provider) as source,
        running(options.server, folder / "target", options.port + 50, provider) as target,
    ):
        print(f"Weaviate {source.call('GET', 'meta')['version']}, model: {model.MODEL}", flush=True)
        passed = sum(passes(name, Run(folder / name.replace(":", "-"), source, target, options)) for name in names)
    print(f"{passed} ok, {len(names) - passed} failed; seed {options.seed}")
    if passed < len(names):
        sys.exit(f"the output of the program and the servers is in {folder}")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
