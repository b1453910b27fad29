"""An application that searches through an alias all the time, on each node in turn."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import weaviate

from .judge import ids, vectors
from .kinds import WORD

# These faults of a node fail its searches, whatever the program does.
OUTAGES = ("crash", "crash-torn", "crash-replica", "crash-unseen", "memory", "timeout")


def results(collection, kind, objects):
    """Yields the ids that each kind of search finds."""
    everything = {"limit": 3 * len(objects), "return_properties": []}
    yield ids(collection.query.bm25(WORD, **everything))
    # Only these return every object in one search.
    if None in kind.vectors and kind.vectors[None]["vectorIndexType"] in ("hnsw", "flat") and not kind.is_compressed:
        yield ids(collection.query.near_vector(vectors(objects[0])["default"], **everything))


@contextlib.contextmanager
def searching(run, alias, is_right):
    """Requires that no search fails, and that `is_right(tenant, ids)` for each result."""
    stop = threading.Event()

    def search(clients):
        count = 0
        while True:
            is_last = stop.is_set()
            for client, tenant in itertools.product(clients, run.kind.tenants):
                collection = client.collections.use(alias)
                for found in results(collection.with_tenant(tenant) if tenant else collection, run.kind, run.objects):
                    assert is_right(tenant, found), f"a search through the alias has a partial result of {len(found)} objects"
                    count += 1
                stop.wait(0.05)
            if is_last:
                return count

    if any(fault.partition("@")[0] in OUTAGES for fault in run.case.faults):
        yield
        return
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        ports = map(run.servers.port, run.servers.nodes)
        clients = [stack.enter_context(weaviate.connect_to_local("127.0.0.1", it, it + 1, skip_init_checks=True)) for it in ports]
        searches = pool.submit(search, clients)
        try:
            yield
        finally:
            stop.set()
        run.notes.append(f"{searches.result()} searches through the alias")
