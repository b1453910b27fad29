"""Runs one process, and kills it when a relay holds back its request."""

import contextlib
import os
import pty
import signal
import subprocess
import tempfile
import time
from pathlib import Path

TIME_LIMIT_SECONDS = 120


def is_asleep(process):
    try:
        threads = list(Path(f"/proc/{process.pid}/task").iterdir())
        return all((thread / "stat").read_text().rpartition(") ")[2][0] in "SZ" for thread in threads)
    except (FileNotFoundError, ProcessLookupError):
        return False


def wait(process, traffic):
    """Says how the process ends. One that is held may finish its other work, so that each kill leaves the same journal."""
    deadline = time.monotonic() + TIME_LIMIT_SECONDS
    sleeps = 0
    while process.poll() is None:
        sleeps = sleeps + 1 if traffic.held and is_asleep(process) else 0
        if sleeps == 10:
            return "killed"
        if time.monotonic() > deadline:
            return "timed out"
        time.sleep(0.01)
    return str(process.returncode)


def execute(words, traffic, at_terminal, **options):
    """Returns the ending, standard output and standard error. A terminal is only the input, and answers no."""
    with tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr, contextlib.ExitStack() as stack:
        stdin = subprocess.DEVNULL
        if at_terminal:
            keyboard, stdin = pty.openpty()
            stack.callback(os.close, keyboard)
            stack.callback(os.close, stdin)
            os.write(keyboard, b"n\n" * 5)
        process = subprocess.Popen(words, stdin=stdin, stdout=stdout, stderr=stderr, start_new_session=True, **options)
        try:
            ending = wait(process, traffic)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            traffic.ended.set()
        stdout.seek(0)
        stderr.seek(0)
        return ending, stdout.read(), stderr.read()
