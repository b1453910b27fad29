"""The rows with small tenants, whose requests wait together in groups. A group that meets trouble must give way."""

import math
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from link_bench.data import Address, Data
from link_bench.relay import Link
from link_bench.trial import Trial

DIMENSIONS = 8
ROUND_TRIP = 0.06
# In seconds. It is shortened from 30.
TIME_OUT = 4
# The number of answers that end the program's first pause of groups.
FIRST_PAUSE = 128
MAX_BYTES_RATIO = 1.25


@dataclass(frozen=True)
class SmallTenants(Data):
    """The objects are dealt out to the tenants, and have short vectors."""

    tenants: int = 1

    def payload(self) -> int:
        return self.objects * (16 + 8 + 7 * self.words + 4 * DIMENSIONS)

    def write(self, address: Address, name: str, seconds: float = math.inf) -> float:
        properties = [{"name": "number", "dataType": ["int"]}, {"name": "body", "dataType": ["text"], "indexSearchable": False}]
        definition = {"class": name, "properties": properties, "multiTenancyConfig": {"enabled": True}}
        tenants, began = [f"t{number:05}" for number in range(self.tenants)], time.monotonic()
        with address.client() as client:
            client.collections.create_from_dict(definition).tenants.create(tenants)
            with client.batch.fixed_size(batch_size=1000) as batch:
                for number in range(self.objects):
                    new = self.object(number)
                    new["vector"] = new["vector"][:DIMENSIONS]
                    batch.add_object(name, tenant=tenants[number % self.tenants], **new)
            if client.batch.failed_objects:
                raise RuntimeError(client.batch.failed_objects[0].message)
        return self.objects / (time.monotonic() - began)


class Command(NamedTuple):
    # `{source}`, `{archive}` and `{new}` stand for the collection, its last archive, and an unused name.
    words: str
    # About how many requests it sends for each tenant.
    requests: int


BACKUP = Command("backup {source} -o {new}", 1)
REST_BACKUP = Command("backup {source} -o {new} --transport rest", 1)
CLEAR = Command("clear {source} --where number<0 --force", 2)
CHECK = Command("check {source}", 5)
RESTORE = Command("restore {archive} --name {new}", 5)
MERGE = Command("restore {archive} --merge --on-conflict skip --force", 5)


class Cost(NamedTuple):
    moved: int
    time_outs: int


def compare(trial: Trial, link: Link, commands: list[Command]) -> None:
    """Runs each command with the program, and with the baseline if there is one. The first must be a backup."""
    data = SmallTenants(12 * trial.options.tenants, words=140, tenants=trial.options.tenants)
    names = {"source": trial.site.collection(data)}
    trial.server_behind(link)
    trial.variables |= {"ELYSIACTL_TIMEOUT": f"{TIME_OUT}s", "ELYSIACTL_RETRY_FOR": "45s"}

    def cost(program: Path, command: Command, new: str) -> Cost:
        trial.program = program
        job = trial.run(data, *command.words.format(new=new, **names).split())
        names.setdefault("archive", job.output)
        return Cost(sum(link.moved), link.time_outs(TIME_OUT))

    faults = []
    for number, command in enumerate(commands):
        new = trial.row.title().replace("-", "") + str(number)
        ours = cost(trial.options.program, command, new)
        if not trial.options.baseline:
            continue
        try:
            theirs = cost(trial.options.baseline, command, new + "Baseline")
        except RuntimeError:
            trial.say(f"`{command.words}` fails only with the baseline")
            continue
        pauses = 1 + int(math.log2(1 + command.requests * data.tenants / FIRST_PAUSE))
        text = (
            f"`{command.words}`: {ours.moved / theirs.moved:.2f} of the baseline's bytes (at most {MAX_BYTES_RATIO}), "
            f"{ours.time_outs} time-outs against {theirs.time_outs} (at most {pauses} more)"
        )
        trial.say(text)
        if ours.moved > MAX_BYTES_RATIO * theirs.moved or ours.time_outs > theirs.time_outs + pauses:
            faults.append(text)
    if faults:
        raise RuntimeError("; ".join(faults))


def behind_limit(trial: Trial, closes_surplus: bool) -> None:
    """gRPC may have five connections."""
    link = Link(round_trip=ROUND_TRIP, connection_limits={trial.site.node.grpc: 5}, closes_surplus=closes_surplus)
    compare(trial, link, [BACKUP, CLEAR, CHECK, RESTORE, MERGE])


def over_breaking_link(trial: Trial) -> None:
    """The link carries 180 kB between two breaks, which is less than the replies of one group."""
    compare(trial, Link(0.48, ROUND_TRIP, cut_every=3), [REST_BACKUP, BACKUP, CLEAR, CHECK])
