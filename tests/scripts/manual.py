"""Reads the steps that a page of the manual prints, so that a script runs exactly these."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def blocks(chapter, heading=None, page="docs/schedulers.md"):
    """The code blocks of a chapter of a page, in the section with this heading or before the first one."""
    chapters = (ROOT / page).read_text().split("\n## ")
    sections = next(text for text in chapters if text.startswith(f"{chapter}\n")).split("\n### ")
    section = next(text for text in sections if text.startswith(f"{heading}\n")) if heading else sections[0]
    return re.findall(r"^```\S*\n(.*?)^```", section, re.DOTALL | re.MULTILINE)


def replaced(text, words):
    """The text with the reader's values in place of the examples."""
    for example, value in words.items():
        text = text.replace(example, str(value))
    return text
