"""How well a restore shows its progress on a server that gets a fifth of a core."""

import itertools
import json
import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from link_bench.data import Data
from link_bench.trial import Trial

SHARE = 0.2
OBJECTS = 20_000


@contextmanager
def slowed(pid: int) -> Iterator[None]:
    """Stops the process whenever it has used more than its share of a core."""
    ended = threading.Event()

    def used() -> float:
        fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def limit() -> None:
        before, free_at = used(), time.monotonic()
        while not ended.wait(0.02):
            now = used()
            free_at, before = max(free_at, time.monotonic() - 0.1) + (now - before) / SHARE, now
            if (pause := free_at - time.monotonic()) > 0:
                os.kill(pid, signal.SIGSTOP)
                ended.wait(pause)
                os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=limit)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def judge(output: str) -> str:
    """Compares the status lines of a restore with what has happened."""
    lines = [json.loads(line) for line in output.splitlines()]
    timed = [(datetime.fromisoformat(it["time"]).timestamp(), it) for it in lines if it["type"] in ("status", "summary")]
    end = next(at for at, it in timed if it.get("objects_done", OBJECTS) == OBJECTS)
    writing = [(at, it) for at, it in timed if at < end]
    # The time before the first object includes the check of the archive.
    moves = [next(same)[0] for _, same in itertools.groupby(writing, lambda pair: pair[1]["objects_done"])]
    first, *pauses = (later - earlier for earlier, later in itertools.pairwise([*moves, end]))
    ratios = [(it["seconds_left_estimate"] or 0) / (end - at) for at, it in writing if it["objects_done"] >= OBJECTS / 5]
    good = sum(abs(it - 1) <= 0.3 for it in ratios)
    return (
        f"the count first moves after {first:.1f} s, then at least every {max(pauses):.1f} s (goal: 10); "
        f"{good} of {len(ratios)} estimates are within 30 % (goal: nine in ten), at {min(ratios):.2f} to {max(ratios):.2f} of the truth"
    )


def progress(trial: Trial) -> None:
    data = Data(OBJECTS)
    backup = trial.run(data, "backup", trial.site.collection(data), "-o", "archives")
    (trial.folder / "hnsw.json").write_text(json.dumps({"vectorIndexConfig": {"skip": False}}))
    with slowed(trial.site.pid):
        restore = trial.run(data, "restore", backup.output, "--name", "Progress", "--schema-patch", "hnsw.json", "--json")
    trial.say(judge(restore.output))
    trial.say(f"search: {data.search(trial.site.node, 'Progress')}")
