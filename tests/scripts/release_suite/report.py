"""Compares the observations of two programs, and prints each difference once.

An observation maps each step to its aspects, such as "stderr", and each aspect to its lines.
"""

import collections
import difflib
import re

from .world import BrokenCase


class ServerTooOld(Exception):
    """The old program refuses the case on this version of the server."""


def changed_lines(old, new):
    diff = list(difflib.unified_diff(old, new, n=0))[2:]
    return tuple(f"{line[0]} {line[1:]}" for line in diff if not line.startswith("@@"))


def request_counts(tries, request):
    return sorted(lines.count(request) for lines in tries)


def changed_requests(olds, news):
    """The requests of which one program has sent more in every try than the other in any."""
    for request in sorted({request for lines in olds + news for request in lines}):
        old = request_counts(olds, request)
        new = request_counts(news, request)
        if old[-1] < new[0] or new[-1] < old[0]:
            yield f"{request}: {' or '.join(map(str, dict.fromkeys(old)))} -> {' or '.join(map(str, dict.fromkeys(new)))}"


def difference(aspect, olds, news):
    """What differs in one aspect, given its lines in each try. Chance excuses no other exit code and no other object."""
    if aspect == "requests":
        return tuple(changed_requests(olds, news))
    if aspect in ("exit code", "objects"):
        return max(map(changed_lines, olds, news), key=len)
    return min((changed_lines(old, new) for old in olds for new in news), key=len)


def differences(olds, news):
    """The differences by step and aspect, given the observations of each try."""
    found = {}
    for step, aspects in olds[0].items():
        for aspect in aspects:
            if lines := difference(aspect, [old[step][aspect] for old in olds], [new[step][aspect] for new in news]):
                found[step, aspect] = lines
    return found


class Report:
    def __init__(self, options):
        self.options = options
        self.numbers = {}  # of the differences that were printed
        self.printed_lines = set()  # these need no further try
        self.counts = collections.Counter(equal=0, unsteady=0, skipped=0, different=0, broken=0)

    def observe(self, name, play, side):
        try:
            observation = play(getattr(self.options, side))
        except BrokenCase as error:
            if side == "old" and (reason := re.search(r"error: (.*(needs? Weaviate [\d.]+|has no aliases))", str(error))):
                raise ServerTooOld(reason[1]) from error
            raise BrokenCase(f"with the {side} program, {error}") from error
        if self.options.transcripts:
            path = self.options.transcripts / side / f"{name}.txt"
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("w") as file:
                for step, aspects in observation.items():
                    file.write(f"$ {step}\n")
                    file.writelines(f"  {aspect}: {line}\n" for aspect, lines in aspects.items() for line in lines)
        return observation

    def find(self, name, play):
        """Returns the differences, and those that a repetition has shown to depend on timing."""
        olds = []
        news = []
        for _ in range(self.options.tries):
            olds.append(self.observe(name, play, "old"))
            news.append(self.observe(name, play, "new"))
            found = differences(olds, news)
            if all(self.printed_lines.issuperset(lines) for lines in found.values()):
                break
        return found, {key: lines for key, lines in differences(olds[:1], news[:1]).items() if key not in found}

    def compare(self, name, play):
        """`play` takes a program and returns its observation."""
        try:
            found, unsteady = self.find(name, play)
        except ServerTooOld as error:
            self.counts["skipped"] += 1
            print(f"skipped {name}: {error}", flush=True)
            return
        except BrokenCase as error:
            self.counts["broken"] += 1
            print(f"BROKEN {name}: {error}", flush=True)
            return
        self.counts["different" if found else "unsteady" if unsteady else "equal"] += 1
        for (step, aspect), lines in unsteady.items():
            print(f"unsteady {name}: {aspect} of `{step}`, such as {' '.join(lines[:2])}", flush=True)
        for (step, aspect), lines in found.items():
            self.printed_lines.update(lines)
            is_shown = lines not in self.numbers or aspect == "exit code"
            number = self.numbers.setdefault(lines, len(self.numbers) + 1)
            print(f"DIFFERENCE {number} in {name}: {aspect} of `{step}`", *(lines if is_shown else []), sep="\n    ", flush=True)

    def finish(self):
        """Prints the totals, and returns the exit code."""
        print("cases: " + ", ".join(f"{count} {verdict}" for verdict, count in self.counts.items()))
        return 1 if self.counts["different"] or self.counts["broken"] else 0
