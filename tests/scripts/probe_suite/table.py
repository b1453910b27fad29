"""Reads the table in `answers.md`, and decides which answers are expected of a version."""

import itertools
import re
from pathlib import Path

PATH = Path(__file__).with_name("answers.md")
AS_ON_THE_LEFT = "="


def numbers(version):
    return tuple(int(it) for it in re.findall(r"\d+", version)[:3])


def read(probes):
    """The answers by version and probe, the oldest version first. Each probe must have one row, and each row a probe."""
    lines = [line for line in PATH.read_text().splitlines() if line.startswith("| ")]
    (_, *versions), *rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
    rows = [row for row in rows if row[0].startswith("`")]
    named = [row[0].strip("`") for row in rows]
    if sorted(named) != sorted(probe.name for probe in probes):
        odd = set(named) ^ {probe.name for probe in probes}
        raise SystemExit(f"{PATH} must have one row for each probe: {', '.join(sorted(odd)) or 'a name is repeated'}")

    table = {version: {} for version in versions}
    for name, (_, *cells) in zip(named, rows, strict=True):
        answers = itertools.accumulate(cells, lambda left, cell: left if cell == AS_ON_THE_LEFT else cell)
        for version, answer in zip(versions, answers, strict=True):
            table[version][name] = answer
    return table


def columns_for(table, version):
    """The version's own column, or else its neighbours. A newer version has only the newest, and an older only the oldest."""
    older = [it for it in table if numbers(it) <= numbers(version)]
    newer = [it for it in table if numbers(it) >= numbers(version)]
    return list(dict.fromkeys(older[-1:] + newer[:1]))


def expected(table, columns):
    """The answers that pass, for each probe."""
    return {name: list(dict.fromkeys(table[column][name] for column in columns)) for name in table[columns[0]]}
