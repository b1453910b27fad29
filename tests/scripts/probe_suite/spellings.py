"""Which spelling of an id a filter finds after each kind of write. An answer names the spelling of each object."""

import json

from .api import TEXT, Unexpected, id_of, spellings, succeeded
from .catalogue import probe
from .grpc_call import is_answered

SPELLING = "src/weaviate/id_spelling.rs"
NAMES = ["usual", "upper", "bare", "bare-upper"]
# The id of object N in spelling N.
IDS = [spellings(id_of(n))[n] for n in range(4)]


def indexed_spellings(api):
    """The spellings by which a search finds each of the four objects."""

    def finds(text):
        return api.found(f'where:{{path:["id"],operator:ContainsAny,valueText:{json.dumps([text])}}},limit:1')

    found = [[name for name, text in zip(NAMES, spellings(id_of(n)), strict=True) if finds(text)] for n in range(4)]
    return " ".join("+".join(names) or "none" for names in found)


def write_all(api, first_number=1):
    return succeeded(api.try_write(*[{"id": it, "properties": {"text": "old"}, "vector": [first_number, 2]} for it in IDS]))


def field(number, data):
    """A field of a protobuf message with fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(data)]) + data


@probe(SPELLING)
def spellings_after_a_rest_batch(api):
    api.create()
    write_all(api)
    return indexed_spellings(api)


@probe(SPELLING)
def spellings_after_a_grpc_batch(api):
    api.create()
    objects = [field(1, it.encode()) + field(3, b"") + field(4, api.name.encode()) for it in IDS]
    message = b"".join(field(1, it) for it in objects)
    if not is_answered(api.nodes[0].grpc_url, "/weaviate.v1.Weaviate/BatchObjects", message, api.key):
        raise Unexpected("the batch was refused")
    return indexed_spellings(api)


@probe("src/weaviate/write/outcomes.rs")
def spellings_in_the_reply_to_a_batch(api):
    api.create()
    return " ".join(NAMES[spellings(id_of(n)).index(it["id"])] for n, it in enumerate(write_all(api)))


@probe(SPELLING, "src/weaviate/write/sink/repeat.rs")
def spellings_after_a_batch_with_other_vectors(api):
    api.create()
    write_all(api)
    write_all(api, first_number=3)
    return indexed_spellings(api)


@probe(SPELLING, "src/weaviate/references/calls.rs")
def spellings_after_references(api):
    api.create(properties=[TEXT, {"name": "to", "dataType": [api.name]}])
    write_all(api)
    for n in range(4):
        succeeded(api.append(n, 1))
        api.must("PUT", f"objects/{api.name}/{id_of(n)}/references/to", [{"beacon": api.beacon(2)}])
    return indexed_spellings(api)


@probe("src/weaviate/server_limits.md")
def spellings_after_a_patch_of_the_vector(api):
    api.create()
    write_all(api)
    for n in range(4):
        succeeded(api.patch(n, vector=[3, 2]))
    return indexed_spellings(api)
