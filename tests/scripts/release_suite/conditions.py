"""What can happen to the folder of a recorded job or run. Each function takes that folder."""

import contextlib
import json
from datetime import datetime, timedelta

from .relay import OTHER_PATH


def record_path(folder):
    return folder / ("run.json" if folder.parent.name == "runs" else "state.json")


@contextlib.contextmanager
def changing(folder):
    path = record_path(folder)
    record = json.loads(path.read_text())
    yield record
    path.write_text(json.dumps(record))


def keep(_folder):
    pass


def remove_address(folder):
    if folder.parent.name == "jobs":  # a run cannot lack its address
        with changing(folder) as record:
            record.update(address=None, reached=None)


def add_url_path(folder):
    with changing(folder) as record:
        record["address"] += OTHER_PATH
        record["reached"]["url"] += OTHER_PATH


def share_request(folder):
    (folder / "request.json").chmod(0o666)


def age(folder):
    with changing(folder) as record:
        for member in record.keys() & {"started", "updated"}:
            record[member] = f"{datetime.fromisoformat(record[member]) - timedelta(days=8):%Y-%m-%dT%H:%M:%SZ}"


def damage_state(folder):
    record_path(folder).write_text("{")


def damage_request(folder):
    (folder / "request.json").write_text("{")


def damage_journal(folder):
    for path in folder.glob("journal/*"):
        if path.is_file():
            path.write_text("damaged")


CHANGES = {
    "unfinished": keep,
    "no-address": remove_address,
    "other-path": add_url_path,
    "shared-request": share_request,
    "old": age,
    "damaged-state": damage_state,
    "damaged-request": damage_request,
    "damaged-journal": damage_journal,
}
