"""Reads and writes the tenants of a collection with the official Python client, 100 at a time, and checks nothing."""

import hashlib
import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import weaviate  # type: ignore[import-not-found, unused-ignore]
from iterator import as_text
from weaviate.classes.tenants import Tenant, TenantActivityStatus  # type: ignore[import-not-found, unused-ignore]

HOST = "127.0.0.1"
AT_ONCE = 100


@contextmanager
def connected(ports: Sequence[int]) -> Iterator[Any]:
    # The checks would ask the package index for a newer client.
    with weaviate.connect_to_local(host=HOST, port=ports[0], grpc_port=ports[1], skip_init_checks=True) as client:
        yield client


def set_states(collection: Any, names: Sequence[str], status: Any) -> None:
    collection.tenants.update([Tenant(name=name, activity_status=status) for name in names])


def read(ports: Sequence[int], name: str, file: Path) -> str:
    """Writes one line for each tenant to the file, and returns a digest of all tenants, their states and objects."""
    digest = hashlib.sha256()
    with connected(ports) as client, file.open("w") as lines:
        collection = client.collections.use(name)
        states = {tenant: it.activity_status for tenant, it in sorted(collection.tenants.get().items())}
        names = list(states)
        for start in range(0, len(names), AT_ONCE):
            some = names[start : start + AT_ONCE]
            inactive = [tenant for tenant in some if states[tenant] != TenantActivityStatus.ACTIVE]
            set_states(collection, inactive, TenantActivityStatus.ACTIVE)
            for tenant in some:
                found = collection.with_tenant(tenant).iterator(include_vector=True)
                objects = [[str(it.uuid), it.properties, it.vector["default"]] for it in found]
                line = json.dumps([tenant, tenant in inactive, objects], sort_keys=True, default=as_text) + "\n"
                lines.write(line)
                digest.update(line.encode())
            set_states(collection, inactive, TenantActivityStatus.INACTIVE)
    return digest.hexdigest()


def write(ports: Sequence[int], schema: dict[str, object], file: Path) -> None:
    """Creates a collection, and fills it from a file that `read` has written."""
    with connected(ports) as client, file.open() as lines:
        collection = client.collections.create_from_dict(schema)
        tenants = [json.loads(line) for line in lines]
        for start in range(0, len(tenants), AT_ONCE):
            some = tenants[start : start + AT_ONCE]
            collection.tenants.create([Tenant(name=tenant) for tenant, _, _ in some])
            with client.batch.fixed_size(1000) as batch:
                for tenant, _, objects in some:
                    for uuid, properties, vector in objects:
                        batch.add_object(collection.name, properties, uuid=uuid, vector=vector, tenant=tenant)
            if client.batch.failed_objects:
                raise RuntimeError(client.batch.failed_objects[0].message)
            set_states(collection, [tenant for tenant, is_inactive, _ in some if is_inactive], TenantActivityStatus.INACTIVE)
