#!/usr/bin/env python3
"""Takes the pictures in this folder, with the real program and its sandbox. Needs tmux and chromium.

    cargo build && pip install rich && python3 docs/pictures/take.py target/debug/elysiactl
"""

import io
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import time

from rich.console import Console
from rich.text import Text

WIDE = 120
NARROW = 80
HERE = pathlib.Path(__file__).resolve().parent


def shoot(program, command, env, ready, width):
    """Runs the program in a terminal and returns its screen as soon as it matches the pattern `ready`."""

    def tmux(*words):
        return subprocess.check_output(["tmux", "-u", "-S", f"tmux-{abs(hash(command))}", *words], env=env, text=True)

    tmux("new-session", "-d", "-x", str(width), "-y", "40", f"{shlex.quote(program)} {command}; sleep 60")
    try:
        for _ in range(600):
            screen = Text.from_ansi(tmux("capture-pane", "-p", "-e").rstrip())
            if re.search(ready, screen.plain):
                return screen
            time.sleep(0.1)
        sys.exit(f"`{command}` never showed `{ready}`:\n{screen.plain}")
    finally:
        tmux("kill-server")


def save(name, command, screen, replace, width):
    console = Console(record=True, width=width, file=io.StringIO(), force_terminal=True)
    console.print(Text.assemble(("$ ", "bold green"), f"elysiactl {command}\n", screen), soft_wrap=True)
    svg = console.export_svg(title="", unique_id=name)
    # No fonts from the network.
    svg = re.sub(r"@font-face \{.*?\}\s*", "", svg, flags=re.S).replace("Fira Code, monospace", "monospace")
    for found, shown in replace.items():
        svg = svg.replace(found, shown)
    (HERE / f"{name}.svg").write_text(svg)


def save_report(page, replace):
    text = page.read_text()
    for found, shown in replace.items():
        text = text.replace(found, shown)
    page.write_text(text)
    flags = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update --disable-sync"
    flags += " --user-data-dir=browser --hide-scrollbars --window-size=1000,1650" + (" --no-sandbox" if os.geteuid() == 0 else "")
    subprocess.run(["chromium", *flags.split(), f"--screenshot={HERE / 'report.png'}", page.as_uri()], check=True, capture_output=True)


def take_all(program, env, shown):
    def take(name, command, ready, width=WIDE):
        save(name, command, shoot(program, command, env, ready, width), shown, width)

    half = r" [4-6]\d%"
    backup = [program, *"col backup Article -o nightly --rate 200/s --batch-size 100 --report html --resume --verify -q".split()]
    with subprocess.Popen(backup, env=env) as run:
        time.sleep(1)
        take("watch", "jobs watch", half)
        run.kill()
    subprocess.run(backup, env=env, check=True)
    save_report(next(pathlib.Path.cwd().glob("nightly/.*report.html")), shown)
    subprocess.run([program, *"col copy Article ArticleCopy -q".split()], env=env, check=True)
    take("prompt", "col rm ArticleCopy", r"\):$")
    take("progress", "col backup Article -o backups --rate 400/s --batch-size 100", half, NARROW)


def main():
    program = str(pathlib.Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        os.chdir(folder)
        env = {"HOME": folder, "PATH": os.environ["PATH"], "TERM": "xterm-256color", "LANG": "C.UTF-8"}
        with subprocess.Popen([program, "sandbox", "--port", "0", "--objects", "2000", "--dims", "64"], stdout=subprocess.PIPE, text=True, env=env) as sandbox:
            try:
                url = sandbox.stdout.readline().strip()
                env |= {"WEAVIATE_URL": url, "WEAVIATE_GRPC_URL": sandbox.stdout.readline().split()[0]}
                # As long as the address that is shown instead.
                take_all(program, env, {url: "http://localhost:8080".ljust(len(url))[: len(url)], folder: "/home/me"})
            finally:
                sandbox.terminate()


main()
