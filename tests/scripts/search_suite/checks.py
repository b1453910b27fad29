"""The cases of `col check`."""

import concurrent.futures
import contextlib
import http.client
import json
import random
import re
import threading
import time

from .jobs import activate, fill, judge, restore_words
from .judge import findings
from .servers import MEMORY_LIMIT_MIB


def cut_import(run):
    """An application loses the connection during a batch, and sends the batch again."""
    fill(run, run.target, run.objects[150:])
    body = json.dumps({"objects": [one | {"class": run.target} for one in run.objects[:150]]})
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", run.servers.port(1))) as connection:
        connection.request("POST", "/v1/batch/objects", body, {"Content-Type": "application/json"})
        time.sleep(0.004 * 8 ** run.rng.random())
    time.sleep(0.5)  # Nothing tells when the server has ended the cancelled request.
    run.servers.write(run.target, run.objects[:150])


def make_holes(run):
    """Returns the ids that some search does not find. A cut can come too early or too late, so it tries several times."""
    for _ in range(12):
        if program := run.options.earlier_program:
            run.attempt([word for word in restore_words(run) if word != "--resume"], ["cut@new", "cut@new"], program)
            run.hits.clear()
            run.proxy.sent.clear()
            activate(run)
        else:
            cut_import(run)
        run.servers.wait_for_index(run.target)
        if failed := findings(run.servers, run.target, run.kind, run.objects):
            return set().union(*failed.values())
        run.servers.call("DELETE", f"schema/{run.target}")
    raise AssertionError("no cut has left a hole")


def repair(run):
    """The check names exactly the holes, and the repair mends them."""
    holes = make_holes(run)
    run.notes.append(f"{len(holes)} holes")
    report = run.output(["check", run.target, "--json"], code=13)
    named = set(re.findall(r'"id":"([0-9a-f-]{36})"', report)) & {one["id"] for one in run.objects}
    assert named == holes, f"the check misses {len(holes - named)} holes, and names {len(named - holes)} healthy objects"
    run.finish(["check", run.target, "--repair", "--force", "--resume"])
    judge(run, is_created=False)
    run.output(["check", run.target])


def writers(run):
    """The check raises no alarm while two applications add, change and delete objects."""
    size, stop = run.options.healthy_objects, threading.Event()

    def write(parity):
        rng, rounds = random.Random(parity), 0
        while not stop.wait(0.05):
            rounds += 1
            batch = [run.kind.object(at, rounds) for at in rng.sample(range(parity, size + size // 5, 2), 10)]
            run.servers.write(run.target, batch)
            run.servers.call("DELETE", f"objects/{run.target}/{batch[0]['id']}?tenant={batch[0]['tenant'] or ''}")
        return 11 * rounds

    run.servers.limit_memory(max(MEMORY_LIMIT_MIB, size // 20))
    fill(run, run.target, [run.kind.object(at) for at in range(size)])
    run.servers.wait_for_index(run.target)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writes = pool.map(write, (0, 1))
        try:
            for _ in range(2):
                run.output(["check", run.target])
        finally:
            stop.set()
        run.notes.append(f"{size} objects, {sum(writes)} writes")


CHECKS = {"repair": repair, "writers": writers}
