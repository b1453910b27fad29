"""What the cases need from an application, and when two answers are the same."""

import abc
import dataclasses
import math

LIMIT, EVERYTHING = 8, 1000
# Distances are 32-bit numbers. BM25 uses the number and the mean length of the texts, which the server only estimates.
# So keyword scores move a little when an object is written twice.
VECTOR_TOLERANCE, KEYWORD_TOLERANCE = 1e-4, 0.03


@dataclasses.dataclass
class Hit:
    """One result. `fields` is all that the application gets besides the text. The results of a filter have no score."""

    id: str
    text: str
    fields: dict
    score: float | None = None


class Application(abc.ABC):
    """Uses the collection or alias `name` on a server. Like the real programs, it creates what is missing."""

    NAME: str

    def __init__(self, server, name=None):
        self.server, self.client, self.name = server, server.client, name or self.NAME
        # The metadata that it writes, and the name of the property for each.
        self.keys = {key: key for key in ("topic", "file", "year", "draft")}
        self.open()

    @abc.abstractmethod
    def open(self): ...

    @abc.abstractmethod
    def write(self, notes):
        """Adds the notes, or replaces those with the same number."""

    @abc.abstractmethod
    def delete(self, note): ...

    @abc.abstractmethod
    def search(self, question):
        """A list of hits for each kind of search. The kind `vector` must exist."""

    @abc.abstractmethod
    def select(self):
        """A list of hits for each filter. The filter `all` must list every note."""

    def metadata(self, note):
        return {name: getattr(note, key) for key, name in self.keys.items()}


def difference(query, expected, found):
    """Describes the first difference, or returns None. Hits whose scores are within the tolerance may come in any order."""
    kind = query.partition(":")[0]
    tolerance = KEYWORD_TOLERANCE if "keyword" in kind or "hybrid" in kind else VECTOR_TOLERANCE

    def is_close(one, other):
        return one is other if None in (one, other) else math.isclose(one, other, rel_tol=tolerance, abs_tol=tolerance)

    if len(found) != len(expected):
        return f"{len(found)} hits, expected {len(expected)}"
    if len({hit.id for hit in found}) != len(found):
        return "a hit comes twice"
    by_id = {hit.id: hit for hit in expected}
    for rank, (at_rank, hit) in enumerate(zip(expected, found, strict=True), 1):
        if not is_close(hit.score, at_rank.score):
            return f"hit {rank} is {hit.id} with score {hit.score}, expected {at_rank.id} with {at_rank.score}"
        if not (same := by_id.get(hit.id)):
            # The limit may cut through hits with equal scores.
            if hit.score is None or len(found) != LIMIT or not is_close(hit.score, expected[-1].score):
                return f"hit {rank}, {hit.id}, is not among the source's"
        elif not is_close(hit.score, same.score):
            return f"{hit.id} has score {hit.score}, expected {same.score}"
        elif hit.text != same.text:
            return f"{hit.id} has the text {hit.text!r}, expected {same.text!r}"
        elif hit.fields != same.fields:
            key = min(key for key in hit.fields | same.fields if hit.fields.get(key, ...) != same.fields.get(key, ...))
            return f"{hit.id} has `{key}` {hit.fields.get(key)!r:.100}, expected {same.fields.get(key)!r:.100}"
    return None
