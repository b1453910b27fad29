"""The list of all probes, and the decorators that add one."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROBES = []


@dataclass(frozen=True)
class Probe:
    """`ask` takes an `Api` and returns the answer. If it is a generator, each `yield` waits for its scene's next event."""

    name: str
    ask: Callable
    relied_on_by: tuple
    scene: str


def probe(*relied_on_by, scene="usual"):
    """Adds a probe, with the files whose code relies on its answer."""

    def add(ask):
        PROBES.append(Probe(ask.__name__, ask, relied_on_by, scene))
        return ask

    return add


def known_words(reply, path, *texts):
    """The answer for a reply in which the code of `path` looks for one of these texts."""
    code = (ROOT / path).read_text().replace('\\"', '"')
    if stale := [text for text in texts if text not in code]:
        raise LookupError(f"{path} does not look for {stale}")
    if not reply.said:
        return f"{reply.status}, no error"
    return f"{reply.status}" if any(text in reply.said for text in texts) else f"{reply.status}, other words"


def words(path, *texts, scene="usual"):
    """Adds a probe that returns a reply, in which the code of `path` looks for one of these texts."""

    def add(provoke):
        PROBES.append(Probe(provoke.__name__, lambda api: known_words(provoke(api), path, *texts), (path,), scene))
        return provoke

    return add
