"""The names of cases, and the groups of cases. A group yields those for one setting of ASYNC_INDEXING."""

import random
from dataclasses import dataclass

from .checks import CHECKS
from .faults import CRASH_AFTER, FAULTS
from .jobs import JOBS
from .kinds import KINDS

MODES = ("async", "rest", "verify", "node-urls")
MOMENTS = ("", "@new", "@repeat", "@patch")


@dataclass(frozen=True)
class Case:
    job: str
    kind: str
    faults: tuple = ()
    modes: tuple = ()

    def __str__(self):
        return ":".join((self.job, self.kind, "+".join(self.faults), "+".join(self.modes))).rstrip(":")

    @classmethod
    def parse(cls, name):
        job, kind, *lists = name.split(":")
        case = cls(job, kind, *(tuple(filter(None, words.split("+"))) for words in lists))
        faults = {fault + moment for fault in FAULTS for moment in MOMENTS} | {CRASH_AFTER}
        if job not in JOBS | CHECKS or kind not in KINDS or set(case.faults) - faults or set(case.modes) - set(MODES):
            raise ValueError(name)
        return case

    def obstacle(self, servers, options):
        """The reason why this case cannot run, or None."""
        kind, version = KINDS[self.kind], servers.version()
        if version < kind.since or (self.job in ("move", "replace", "switch") and version < (1, 32)):
            return "the server is too old"
        if kind.needs_async and not servers.is_async:
            return "it needs ASYNC_INDEXING"
        if self.job == "earlier" and not options.earlier_program:
            return "it needs --earlier-program"
        if self.job == "repair" and len(servers.nodes) > 1:
            return "a cut leaves no holes in replicas"
        if not kind.vectors and self.job in ("merge", "replace", "lost-state", "sync", "repair"):
            return "without a vector, only the job that creates a collection can mend every index"
        return None


def deck(rng, cards):
    """Yields every card once before it repeats any."""
    while True:
        yield from rng.sample(list(cards), len(cards))


class Groups:
    NAMES = ("clean", "faults", "check", "healthy")

    def __init__(self, options, hits):
        self.options, self.hits, self.rng = options, hits, random.Random(options.seed)
        self.jobs, self.kinds = deck(self.rng, JOBS), deck(self.rng, KINDS)
        self.fault_names = deck(self.rng, [*FAULTS, "kill", "cut", CRASH_AFTER])
        self.flags = deck(self.rng, [(), ("verify",), ("rest",), (), ("rest", "verify")])
        self.addresses = deck(self.rng, [(), ("node-urls",)] if options.nodes > 1 else [()])

    def modes(self, servers):
        return (("async",) if servers.is_async else ()) + next(self.addresses)

    def clean(self, servers):
        for kind in KINDS:
            yield Case("restore", kind, (), self.modes(servers))

    def faults(self, servers):
        """Continues until this setting has had its share of the interruptions."""
        share = -(-self.options.interruptions // len(self.options.indexing))
        goal = len(self.hits) + share
        for _ in range(share):
            if len(self.hits) >= goal:
                return
            kind = next(it for it in self.kinds if not Case("restore", it).obstacle(servers, self.options))
            job = next(it for it in self.jobs if not Case(it, kind).obstacle(servers, self.options))
            # These two bring interruptions of their own, which leave holes for the last stage.
            has_holes = job in ("earlier", "lost-state")
            faults = [next(self.fault_names) for _ in range(1 if has_holes else self.rng.randint(2, 3))]
            if has_holes or {"crash", "crash-torn", "crash-replica", "crash-unseen"} & set(faults):
                faults.append(self.rng.choice(("kill@patch", "cut@patch")))
            faults.sort(key=lambda fault: fault == CRASH_AFTER)
            yield Case(job, kind, tuple(faults), self.modes(servers) + next(self.flags))

    def check(self, servers):
        faults = deck(self.rng, [(), ("kill@patch", "kill@patch"), ("cut@patch", "kill@patch")])
        for kind in ("hnsw", "dynamic", "hfresh") if servers.is_async else ("hnsw", "named", "multi", "geo", "tenants"):
            yield Case("repair", kind, next(faults), self.modes(servers))

    def healthy(self, servers):
        yield Case("writers", "hnsw", (), self.modes(servers))
