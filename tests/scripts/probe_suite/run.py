"""Asks the probes of one scene, and compares their answers with the expected ones."""

import inspect
import textwrap

# Importing these modules fills the catalogue.
from . import deletions, indexes, read_only_mode, replicas, roles, schemas, spellings, texts, vectorizers, writes  # noqa: F401
from .api import Api, Node
from .catalogue import PROBES

__all__ = ["PROBES", "ask", "differences"]

# The number of exchanges that are printed with an unexpected answer.
SHOWN_EXCHANGES = 3


def steps(probe, api):
    """Runs a probe of either kind as a generator, which returns the answer. An exception is an answer that no table has."""
    try:
        answer = probe.ask(api)
        return str((yield from answer) if inspect.isgenerator(answer) else answer)
    except Exception as error:  # noqa: BLE001 - one failure must not hide the other answers
        return f"failed: {error!r}"


def ask(probes, nodes, events):
    """Yields each probe with its answer and its exchanges. All that wait for an event share it."""
    addresses = tuple(Node(f"node{number}", nodes.port(number), nodes.grpc_url(number)) for number in nodes.nodes)
    waiting = []
    # Those that wait come last, so that the server has little time to flush by itself.
    for probe in sorted(probes, key=lambda it: inspect.isgeneratorfunction(it.ask)):
        api = Api(addresses, nodes.key, probe.name.title().replace("_", ""))
        waiting.append((probe, api.log, steps(probe, api)))

    events = iter(events)
    while waiting:
        running, waiting = waiting, []
        for probe, log, rest in running:
            try:
                next(rest)
                waiting.append((probe, log, rest))
            except StopIteration as end:
                yield probe, end.value, log
        if waiting:
            next(events)(nodes)


def differences(answers, expected):
    """Prints each answer, and returns the names of the probes whose answer is not among the `expected` ones."""
    names = []
    for probe, answer, log in answers:
        print(f"{probe.name}: {answer}", flush=True)
        if answer not in expected[probe.name]:
            names.append(probe.name)
            print(f"  DIFFERS from: {' or '.join(expected[probe.name])}")
            print(f"  relied on by: {', '.join(probe.relied_on_by)}")
            print(textwrap.indent("\n".join(log[-SHOWN_EXCHANGES:]), "    "), flush=True)
    return names
