"""Writes collections in each way that the program has, and requires that they answer as their sources do."""

import re

from interrupter import APPEND, OBJECT_BATCH, REFERENCE_WRITE, Interrupter

from . import indexed_collections as collections
from .application import Application
from .commands import Machine
from .indexed_collections import KINDS, NAMES, OBJECTS, TARGETS, tenants_of
from .questions import answers, wrong_times
from .server_faults import OVERWRITTEN, REINDEXED, WRITTEN_ONCE, ServerFaults

SUFFIX = "Copy"
COPIES = " ".join(name + SUFFIX for name in KINDS)
RESTORE = f"col restore --from backups --latest {' '.join(NAMES)} --name-suffix {SUFFIX} --force"
COPY = f"col copy {' '.join(NAMES)} --to : --name-suffix {SUFFIX} --force"


class Trial:
    """The sources, their copies on the same server, and the ways that have left a wrong answer."""

    def __init__(self, machine, relay, cluster):
        self.machine, self.relay = machine, relay
        self.nodes = [Application(cluster, node) for node in cluster.nodes]
        self.application = self.nodes[0]
        self.server_faults = ServerFaults(self.nodes)
        self.expected = {}
        self.failed = []

    def ask_sources(self):
        self.expected = {(name, it): answers(self.application, name, it) for name in NAMES for it in tenants_of(name)}
        for name in NAMES:
            found = list(self.expected[name, tenants_of(name)[0]].values())
            assert sum(map(bool, found)) > 0.9 * len(found), f"too many questions to `{name}` find nothing"

    def wrong_answers(self, node, name, tenant):
        found = answers(node, name, tenant, SUFFIX)
        for question, right in self.expected[name, tenant].items():
            if found[question] != right:
                yield question, right, found[question]
        if name in KINDS and KINDS[name][0].get("indexTimestamps"):
            yield from wrong_times(node, name + SUFFIX, tenant)

    def judge(self, way, history=WRITTEN_ONCE):
        """Asks every node, because each replica has its own indexes."""
        wrong = [
            f"node {number}, {name}{SUFFIX} {tenant}: {question}: expected {brief(right)}, found {brief(found)}"
            for number, node in enumerate(self.nodes, 1)
            for name, tenant in self.expected
            for question, right, found in self.wrong_answers(node, name, tenant)
            if not self.server_faults.affect(question, history)
        ]
        print(f"  {way}: {len(wrong)} wrong answers", *(f"    {it}" for it in wrong[:3]), sep="\n", flush=True)
        if wrong:
            self.failed.append(way)
            (self.machine.home.parent / f"{way}.txt").write_text("\n".join(wrong) + "\n")

    def run(self, way, words, history=WRITTEN_ONCE):
        self.machine.run(words)
        self.judge(way, history)

    def run_killed(self, way, words):
        """Kills the job while it writes objects, and twice while it writes references, and lets it finish."""
        self.relay.run_killed(self.machine, f"{words} --transport rest", OBJECT_BATCH, count=3)
        self.relay.run_killed(self.machine, f"{words} --transport rest --resume", REFERENCE_WRITE, count=3)
        # The references of these collections come late, and their indexes allow an append.
        self.relay.run_killed(self.machine, f"{words} --transport rest --resume", rf"{APPEND}|PUT /v1/objects/\w*Words")
        self.run(way, f"{words} --resume", REINDEXED)

    def delete_copies(self):
        for name in reversed(NAMES):
            self.application.must("DELETE", f"schema/{name}{SUFFIX}")

    def change(self, suffix=SUFFIX, added=()):
        """Deletes some objects, and gives others new values and references.

        This edition turns no absent value into an empty one. After that change by any client, `IsNull` misses an object
        whose vector has stayed the same.
        """
        for name in KINDS:
            collections.delete(self.application, name, range(TARGETS, TARGETS + 5), suffix)
            collections.write(self.application, name, [*range(OBJECTS - 6, OBJECTS), *added], 2, suffix)


def brief(answer):
    """An answer with short ids."""
    return re.sub(r"'(\w{4})[\w-]{32}'", r"\1", str(answer))


def restores(trial):
    trial.run("restore", f"{RESTORE} --verify")
    trial.change()
    trial.run("merge over objects", f"{RESTORE} --merge", OVERWRITTEN)
    trial.change(added=[OBJECTS])
    trial.run("replace", f"{RESTORE} --replace", OVERWRITTEN)
    output = trial.machine.run(f"col clear {COPIES} --backup-to saved --force")
    for undo in re.findall(r"to undo the clear, run `elysiactl (.*)`", output):
        trial.machine.run(f"{undo} --force")
    trial.judge("clear and undo")

    trial.delete_copies()
    trial.run("restore with a checkpoint", f"{RESTORE} --checkpoint shared")
    trial.delete_copies()
    for name in NAMES:
        collections.create(trial.application, name, SUFFIX)
    trial.run("merge into empty collections", f"{RESTORE} --merge")


def killed_restores(trial):
    trial.delete_copies()
    trial.run_killed("killed restore", RESTORE)
    trial.change()
    trial.run_killed("killed merge", f"{RESTORE} --merge")
    trial.change(added=[OBJECTS])
    trial.run_killed("killed replace", f"{RESTORE} --replace")


def copies(trial):
    trial.delete_copies()
    trial.run("copy", COPY)
    trial.change()
    trial.run("copy with --merge", f"{COPY} --merge", OVERWRITTEN)
    trial.delete_copies()
    trial.run_killed("killed copy", COPY)


def syncs(trial):
    """These change the sources, so they come last."""
    sync = f"{COPY} --sync --max-deletes 100"
    trial.delete_copies()
    trial.run("first sync", sync)
    trial.change(suffix="", added=range(OBJECTS, OBJECTS + 5))
    trial.ask_sources()
    trial.run("later sync", sync, OVERWRITTEN)
    for name in KINDS:
        # After an overwrite, the source's own answers about empty lists would depend on its former values.
        collections.delete(trial.application, name, range(TARGETS + 5, OBJECTS))
        collections.write(trial.application, name, range(TARGETS, OBJECTS))
    trial.ask_sources()
    trial.run_killed("killed sync", sync)


def compare_answers(program, folder, cluster):
    with Interrupter(cluster.port(1)) as relay:
        machine = Machine(program, folder / "home", cluster)
        machine.variables["WEAVIATE_URL"] = relay.url
        if len(cluster.nodes) > 1:
            # Without these, a job may wait five minutes for the geo indexes, and old servers allow no `--backup-to`.
            addresses = ",".join(map(cluster.url, cluster.nodes))
            machine.variables |= {"ELYSIACTL_NODE_URL": addresses, "ELYSIACTL_TARGET_NODE_URL": addresses}
        trial = Trial(machine, relay, cluster)
        collections.fill(trial.application)
        trial.ask_sources()
        machine.run("col backup --all -o backups")
        for ways in (restores, killed_restores, copies, syncs):
            ways(trial)
    assert not trial.failed, f"wrong answers after: {', '.join(trial.failed)}"
