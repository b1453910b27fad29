"""A backup, a restore or a clear with the official Python client, for benches/speed.py. It checks nothing.

Arguments: the job, the REST port, the gRPC port, the collection, the file of its objects, and the file of its schema.
The last line of the output has the seconds that the job took, without the start of Python and its imports.
"""

import json
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import iterator
import plain_tenants

# The client's own default of 100 would make it slower.
BATCH_SIZE = 1000
REQUESTS_AT_ONCE = 4


def has_tenants(schema: dict[str, Any]) -> bool:
    return bool(schema["multiTenancyConfig"]["enabled"])


def backup(ports: Sequence[int], schema: dict[str, Any], file: Path) -> None:
    if has_tenants(schema):
        plain_tenants.read(ports, schema["class"], file)
    else:
        url, grpc_url = (f"http://{plain_tenants.HOST}:{port}" for port in ports)
        iterator.main(url, grpc_url, schema["class"], str(file), str(BATCH_SIZE))


def restore(ports: Sequence[int], schema: dict[str, Any], file: Path) -> None:
    if has_tenants(schema):
        plain_tenants.write(ports, schema, file)
        return
    with plain_tenants.connected(ports) as client, file.open() as lines:
        collection = client.collections.create_from_dict(schema)
        with collection.batch.fixed_size(BATCH_SIZE, REQUESTS_AT_ONCE) as batch:
            for found in map(json.loads, lines):
                batch.add_object(found["properties"], uuid=found["id"], vector=found["vectors"]["default"])
        if collection.batch.failed_objects:
            raise RuntimeError(collection.batch.failed_objects[0].message)


def clear(ports: Sequence[int], schema: dict[str, Any], _file: Path) -> None:
    with plain_tenants.connected(ports) as client:
        collection = client.collections.use(schema["class"])
        tenants = list(collection.tenants.get()) if has_tenants(schema) else []
        client.collections.delete(collection.name)
        client.collections.create_from_dict(schema)
        if tenants:
            collection.tenants.create(tenants)


def main(job: str, port: str, grpc_port: str, collection: str, file: str, schema_file: str) -> None:
    schema = json.loads(Path(schema_file).read_text()) | {"class": collection}
    # The server shows this member for a collection with tenants, but refuses to create one with it.
    schema.pop("shardingConfig", None)
    work = {"backup": backup, "restore": restore, "clear": clear}[job]
    began = time.monotonic()
    work([int(port), int(grpc_port)], schema, Path(file))
    print(json.dumps({"seconds": time.monotonic() - began}))


if __name__ == "__main__":
    main(*sys.argv[1:])
