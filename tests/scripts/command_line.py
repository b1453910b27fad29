"""The arguments that every check takes: `PROGRAM SERVER [--port FIRST]`."""

import argparse
import os
from pathlib import Path

FIRST_PORT = 18000


def absolute(text):
    return Path(os.path.abspath(text))


def binary_or_image(text):
    """The absolute path of a file that exists. Any other text stays as it is, because it may name an image."""
    return os.path.abspath(text) if os.path.isfile(text) else text


def common_parser(description, ports=50, server="a binary of Weaviate", epilog=None):
    """A parser for `program`, `server` and `port`, to which a script adds its own options.

    The script may use `ports` ports. `server` is the help of that operand, or None for a script that starts no real server.
    """
    parser = argparse.ArgumentParser(description=description, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=absolute, help="such as target/release/elysiactl")
    if server:
        parser.add_argument("server", type=binary_or_image, help=server)
        parser.add_argument(
            "--port", type=int, default=FIRST_PORT, metavar="FIRST", help=f"the first of {ports} free ports [default: {FIRST_PORT}]"
        )
    return parser
