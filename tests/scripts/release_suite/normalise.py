"""Removes from output what differs between two runs of one program: ids, times, sizes, paths and progress."""

import json
import re

DURATION = r"\d+(?:\.\d+)?(?:ms|s|m \d+s)\b"
PATTERNS = [
    (re.compile(pattern), replacement)
    for pattern, replacement in [
        (r"\x1b\[[0-9;?]*[A-Za-z]", ""),
        (r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?|\b)", "<time>"),
        (r"\d{8}_\d{6}(?:[_-]\d{1,2}\b)?", "<time>"),
        (r"\b1\d{12}\b", "<time>"),
        (rf"\b{DURATION}", "<duration>"),
        (r"\b\d+m(?= (?:old|ago|behind))", "<duration>"),
        (r"\b\d[\d.,]* [kMG]?i?B\b", "<size>"),
        (r"\b\d[\d.,]*(?: objects)?/s\b", "<rate>"),
        (r"\b[0-9a-f]{16,}\b|\b[0-9a-f]{6}\.\.", "<hash>"),
        (r"(?<![0-9a-zA-Z])[0-9a-f]{8}(?![0-9a-zA-Z]|-[0-9a-f]{4}-)", "<id>"),
        (r"\bage1\w+", "<key>"),
        (r"\b(pid|process) \d+", r"\1 <pid>"),
        (r"(?<=\S) {2,}", "  "),
    ]
]
MEASURED_MEMBER = re.compile(r"(?:^|_)(?:seconds?|bytes|size|pid|millis|ms)(?:_|$)")
PROGRESS = re.compile(r"<time> progress: ")


class Normaliser:
    """Jobs and archives get numbers in the order of their creation, so a message that names another one still differs."""

    def __init__(self, names):
        self.names = dict(names)

    def learn(self, word, noun):
        if word not in self.names:
            earlier = sum(name.startswith(f"<{noun} #") for name in self.names.values())
            self.names[word] = f"<{noun} #{earlier + 1}>"

    def text(self, text):
        for word in sorted(self.names, key=len, reverse=True):
            text = text.replace(word, self.names[word])
        for pattern, replacement in PATTERNS:
            text = pattern.sub(replacement, text)
        return text

    def output(self, text):
        """The lines of a stream, with one line for each value of a JSON line."""
        lines = []
        for line in text.splitlines():
            if not line.startswith('{"schema":'):
                lines.append(line)
            elif (record := json.loads(line))["type"] != "status":
                lines.extend(flatten(record["type"], record))
        return [line for line in self.text("\n".join(lines)).splitlines() if not PROGRESS.match(line)]


def flatten(path, value):
    if value and isinstance(value, dict):
        for name, member in value.items():
            is_measured = type(member) in (int, float) and name != "batch_size" and MEASURED_MEMBER.search(name)
            yield from flatten(f"{path}.{name}", "<measured>" if is_measured else member)
    elif value and isinstance(value, list):
        for element in value:
            yield from flatten(f"{path}[]", element)
    else:
        yield f"{path} = {json.dumps(value, ensure_ascii=False)}"
