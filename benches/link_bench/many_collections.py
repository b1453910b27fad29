"""The rows with small collections, whose checks run side by side. They must give way if they meet trouble."""

from dataclasses import dataclass
from pathlib import Path

from link_bench.data import Address, Data
from link_bench.relay import Link
from link_bench.tenants import MAX_BYTES_RATIO, ROUND_TRIP, TIME_OUT
from link_bench.trial import Trial

COLLECTIONS = 20
OBJECTS = 20
# `{source}` stands for a pattern of the collections, and `{new}` for an unused suffix.
COMMANDS = [
    "restore --from archives --all --name-suffix {new}",
    "restore --from archives --all --name-suffix {new} --verify",
    "copy {source} --to : --name-suffix {new}",
]


@dataclass(frozen=True)
class SmallCollections(Data):
    """The objects are dealt out to the collections, whose names end in two digits after an `x`."""

    def write(self, address: Address, name: str, seconds: float = float("inf")) -> float:
        each = Data(self.objects // COLLECTIONS, has_index=True)
        return min(each.write(address, f"{name}x{number:02}", seconds) for number in range(COLLECTIONS))


def compare(trial: Trial, link: Link) -> None:
    """Runs each command with the program, and with the baseline if there is one."""
    data = SmallCollections(COLLECTIONS * OBJECTS)
    source = trial.site.collection(data) + "x??"
    trial.program = trial.options.baseline or trial.options.program
    trial.run(data, "backup", source, "-o", "archives")
    trial.server_behind(link)
    trial.variables |= {"ELYSIACTL_TIMEOUT": f"{TIME_OUT}s", "ELYSIACTL_RETRY_FOR": "45s"}

    def moved_bytes(program: Path, command: str, new: str) -> int:
        trial.program = program
        trial.run(data, *command.format(source=source, new=new).split())
        return sum(link.moved)

    faults = []
    for number, command in enumerate(COMMANDS):
        new = trial.row.title().replace("-", "") + str(number)
        ours = moved_bytes(trial.options.program, command, new)
        if not trial.options.baseline:
            continue
        try:
            theirs = moved_bytes(trial.options.baseline, command, new + "Baseline")
        except RuntimeError:
            trial.say(f"`{command}` fails only with the baseline")
            continue
        text = f"`{command}`: {ours / theirs:.2f} of the baseline's bytes (at most {MAX_BYTES_RATIO})"
        trial.say(text)
        if ours > MAX_BYTES_RATIO * theirs:
            faults.append(text)
    if faults:
        raise RuntimeError("; ".join(faults))


def behind_limit(trial: Trial, closes_surplus: bool) -> None:
    """REST and gRPC may each have five connections."""
    limits = dict.fromkeys(trial.site.node, 5)
    compare(trial, Link(round_trip=ROUND_TRIP, connection_limits=limits, closes_surplus=closes_surplus))


def over_breaking_link(trial: Trial) -> None:
    """The breaks leave time for the creation of all collections, which starts again after each."""
    compare(trial, Link(1, ROUND_TRIP, cut_every=20))
