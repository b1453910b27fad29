#!/usr/bin/env python3
"""Restores short and long lists of references on a real server, with cuts and kills. Each list must end exact.

The script starts its own server on loopback, from a binary or an image. It judges by the server's own objects.
"""

import inspect
import os

from command_line import common_parser
from list_suite import indexed, interruptions, two_nodes, undisturbed
from week import run_steps

PARTS = interruptions.PARTS + undisturbed.PARTS + indexed.PARTS + two_nodes.PARTS


def parse_options():
    listing = "\n".join(f"  {part.__name__:12}{inspect.getdoc(part)}" for part in PARTS)
    parser = common_parser(__doc__, ports=40, server="a binary or an image; `expiry` needs 1.35 or newer", epilog=f"parts:\n{listing}")
    parser.add_argument("--parts", nargs="+", choices=[it.__name__ for it in PARTS], metavar="PART", help="run only these")
    parser.add_argument("--older", type=os.path.abspath, help="an older program, for the parts that compare or upgrade")
    parser.add_argument("--rounds", type=int, default=10, help="for each case with a cut or a kill [default: 10]")
    parser.add_argument("--lengths", type=int, nargs="+", help="of the lists in those cases")
    parser.add_argument("--commands", nargs="+", choices=interruptions.COMMANDS, default=["restore", "merge"])
    options = parser.parse_args()
    impossible = set() if options.older else {"upgrades", "requests", "cost"}
    if impossible & set(options.parts or []):
        parser.error("the parts `upgrades`, `requests` and `cost` need --older")
    names = options.parts or {it.__name__ for it in PARTS} - impossible
    return options, [it for it in PARTS if it.__name__ in names]


if __name__ == "__main__":
    run_steps(*parse_options())
