"""Prints the line coverage of the product and its largest gaps: count_lines.py LCOV_FILE.

llvm-cov can leave out only whole files. Most unit tests are modules inside the product's files, and would count as covered code.
"""

import re
import sys
from pathlib import Path

SOURCES = Path(__file__).resolve().parent.parent / "src"
NOT_PRODUCT = re.compile(r"^sandbox/|^fuzz\.rs|(^|[/_])tests[/_.]|^weaviate/retries\.rs")
TEST_ITEM = re.compile(r"^( *)#\[cfg\(test\)]\n[^\n]*\{\n.*?^\1}", re.MULTILINE | re.DOTALL)


def lines_of_tests(text: str) -> set[int]:
    """Returns the line numbers of the blocks that have `#[cfg(test)]`. It relies on the indentation that rustfmt makes."""
    numbers: set[int] = set()
    for item in TEST_ITEM.finditer(text):
        first = text.count("\n", 0, item.start()) + 1
        numbers.update(range(first, first + item[0].count("\n") + 1))
    return numbers


def main() -> None:
    files = []
    for record in re.split(r"^SF:", Path(sys.argv[1]).read_text(), flags=re.MULTILINE)[1:]:
        path = Path(record.partition("\n")[0]).resolve()
        if not path.is_relative_to(SOURCES) or NOT_PRODUCT.search(str(path.relative_to(SOURCES))):
            continue
        tests = lines_of_tests(path.read_text())
        runs = [int(count) for line, count in re.findall(r"\nDA:(\d+),(\d+)", record) if int(line) not in tests]
        files.append((runs.count(0), len(runs), path.relative_to(SOURCES.parent)))
    print("missed  lines  file")
    for missed, lines, path in sorted(files, reverse=True)[:30]:
        print(f"{missed:6} {lines:6}  {path}")
    missed, lines = sum(it[0] for it in files), sum(it[1] for it in files)
    print(f"The tests ran {lines - missed:,} of {lines:,} lines ({1 - missed / lines:.1%}).")


if __name__ == "__main__":
    main()
