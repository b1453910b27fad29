"""The kinds of collections, and their seeded objects."""

import array
import math
import random
import uuid
from dataclasses import dataclass, field

# Every object has this word and then its number. The judge searches for it, and the proxy recognises batches by it.
WORD = "haystack"
DIMENSIONS = 16


def index(index_type, **settings):
    return {"vectorIndexType": index_type, "vectorIndexConfig": settings}


def unit_vector(rng):
    numbers = [rng.gauss(0, 1) for _ in range(DIMENSIONS)]
    length = math.hypot(*numbers)
    return array.array("f", (number / length for number in numbers)).tolist()


@dataclass(frozen=True)
class Kind:
    # The index of each vector. None is the name of the unnamed vector, and of the tenant where there are none.
    vectors: dict = field(default_factory=dict)
    tenants: tuple = (None,)
    shards: int = 1
    has_geo: bool = False
    is_compressed: bool = False
    needs_async: bool = False
    since: tuple = (1, 27)

    def definition(self, name, replicas):
        types = {"text": "text", "number": "int"} | ({"place": "geoCoordinates"} if self.has_geo else {})
        definition = {
            "class": name,
            "properties": [{"name": key, "dataType": [value]} for key, value in types.items()],
            "replicationConfig": {"factor": replicas},
        }
        if any(self.tenants):
            definition["multiTenancyConfig"] = {"enabled": True}
        else:
            definition["shardingConfig"] = {"desiredCount": self.shards}
        if any(self.vectors):
            return definition | {"vectorConfig": {key: it | {"vectorizer": {"none": {}}} for key, it in self.vectors.items()}}
        return definition | {"vectorizer": "none"} | self.vectors.get(None, {})

    def object(self, number, revision=0):
        """An object as REST takes it. Another revision has the same id and other contents."""
        rng = random.Random(f"{number} {revision}")
        one = {
            "id": str(uuid.uuid5(uuid.NAMESPACE_OID, str(number))),
            "tenant": self.tenants[number % len(self.tenants)],
            "properties": {"text": f"{WORD} {number} r{revision}", "number": number},
        }
        if self.has_geo:
            # These fractions are exact in 32 bits, and in their shortest decimal form.
            one["properties"]["place"] = {"latitude": number % 499 / 8, "longitude": rng.randrange(499) / 8}
        for name, settings in self.vectors.items():
            is_multi = "multivector" in settings["vectorIndexConfig"]
            vector = [unit_vector(rng), unit_vector(rng)] if is_multi else unit_vector(rng)
            if name:
                one.setdefault("vectors", {})[name] = vector
            else:
                one["vector"] = vector
        return one


ON = {"enabled": True}
HNSW = index("hnsw")
KINDS = {
    "hnsw": Kind({None: HNSW}),
    "flat": Kind({None: index("flat")}),
    "dynamic": Kind({None: index("dynamic", threshold=500)}, needs_async=True),
    "hfresh": Kind({None: index("hfresh")}, since=(1, 36)),
    "named": Kind({"graph": HNSW, "list": index("flat")}, shards=2),
    "multi": Kind({"tokens": index("hnsw", multivector=ON)}, since=(1, 30)),
    "none": Kind(),
    "geo": Kind({None: HNSW}, has_geo=True),
    "geo-only": Kind(has_geo=True),
    "tenants": Kind({None: HNSW}, tenants=("blue", "green", "red")),
    "pq": Kind({None: index("hnsw", pq=ON | {"segments": 8, "centroids": 32, "trainingLimit": 500})}, is_compressed=True),
    "rq": Kind({None: index("hnsw", rq=ON)}, is_compressed=True, since=(1, 32)),
}
