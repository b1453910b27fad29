"""The collections of the benchmark, and what the official client does with them."""

import itertools
import random
import time
import uuid
from dataclasses import dataclass
from typing import Any, NamedTuple

import weaviate  # type: ignore[import-not-found, unused-ignore]

DIMENSIONS = 384
WORDS = ["".join(letters) for letters in itertools.product("bdfgklmnps", "aeio", "lmnrs", "aeiou", "bdfgklmnps", "a")]


class Address(NamedTuple):
    rest: int
    grpc: int

    def client(self) -> Any:
        # The checks would ask the package index for a newer client.
        return weaviate.connect_to_local("127.0.0.1", self.rest, self.grpc, skip_init_checks=True)


@dataclass(frozen=True)
class Data:
    """Objects with a number, a text and a random vector."""

    objects: int
    words: int = 70
    has_index: bool = False
    has_references: bool = False
    factor: int = 1

    def payload(self) -> int:
        """The bytes of all ids, values and vectors."""
        return self.objects * (16 + 8 + 7 * self.words + 4 * DIMENSIONS)

    def object(self, number: int) -> dict[str, Any]:
        source = random.Random(number)
        return {
            "uuid": uuid.UUID(int=source.getrandbits(128)),
            "properties": {"number": number, "body": " ".join(source.choices(WORDS, k=self.words))},
            "vector": [source.random() - 0.5 for _ in range(DIMENSIONS)],
        }

    def write(self, address: Address, name: str, seconds: float = float("inf")) -> float:
        """Creates a collection, and fills it for at most about this time. Returns the objects per second."""
        properties = [
            {"name": "number", "dataType": ["int"]},
            {"name": "body", "dataType": ["text"], "indexFilterable": False, "indexSearchable": False},
        ]
        definition = {
            "class": name,
            "properties": properties + [{"name": "first", "dataType": [name]}] * self.has_references,
            "vectorIndexConfig": {"skip": not self.has_index},
            "replicationConfig": {"factor": self.factor},
        }
        with address.client() as client:
            collection = client.collections.create_from_dict(definition)
            collection = collection.with_consistency_level(weaviate.classes.config.ConsistencyLevel.ALL)
            with collection.batch.fixed_size(batch_size=1000, concurrent_requests=4) as batch:
                began, count = time.monotonic(), 0
                while count < self.objects and time.monotonic() - began < seconds:
                    batch.add_object(**self.object(count))
                    count += 1
            if collection.batch.failed_objects:
                raise RuntimeError(collection.batch.failed_objects[0].message)
            if self.has_references:
                ids = [self.object(number)["uuid"] for number in range(count)]
                collection.data.reference_add_many([weaviate.classes.data.DataReference("first", it, ids[0]) for it in ids])
            return count / (time.monotonic() - began)

    def search(self, address: Address, name: str) -> str:
        """Counts the objects, and searches some by a filter and by their vectors. Fails if one is missing."""
        numbers = range(0, self.objects, max(1, self.objects // 50))
        with address.client() as client:
            collection = client.collections.use(name)
            if len(collection) != self.objects:
                raise RuntimeError(f"`{name}` has {len(collection)} of {self.objects} objects")
            for number in numbers:
                wanted, is_it = self.object(number), weaviate.classes.query.Filter.by_property("number").equal(number)
                replies = [collection.query.fetch_objects(filters=is_it)]
                if self.has_index:
                    replies.append(collection.query.near_vector(wanted["vector"], limit=1))
                if any([found.properties for found in reply.objects] != [wanted["properties"]] for reply in replies):
                    raise RuntimeError(f"a search of `{name}` misses object {number}")
        return f"{self.objects} objects; all {len(numbers)} found by filter" + " and by vector" * self.has_index


def read(address: Address, name: str, seconds: float) -> float:
    """The objects per second of the client's iterator, for about this time."""
    with address.client() as client:
        objects = iter(client.collections.use(name).iterator(include_vector=True))
        next(objects)
        began = time.monotonic()
        count = 1 + sum(1 for _ in itertools.takewhile(lambda _: time.monotonic() - began < seconds, objects))
        return count / (time.monotonic() - began)
