"""What flushes an index, and what indexes an object again. Each `yield` kills the server and starts it."""

import json
import struct

from .api import any_id, id_of, points, spellings, succeeded, yes_or_no
from .catalogue import probe

FLUSH = "src/weaviate/index/flush.rs"
OBJECTS = points(60)
IDS = [it["id"] for it in OBJECTS]
AMONG_IDS = f'nearVector:{{vector:[1,1,1,1]}},limit:100,where:{{path:["id"],operator:ContainsAny,valueText:{json.dumps(IDS)}}}'


def filled_tenants(api, objects=OBJECTS, **settings):
    """Several tenants, because a batch sometimes indexes all its vectors before it flushes."""
    tenants = api.create_tenants("a", "b", "c", "d", **settings)
    for tenant in tenants:
        tenant.write(*objects)
    return tenants


def searches_find(tenants, *arguments):
    return "finds all" if all(tenant.found(*arguments) == set(IDS) for tenant in tenants) else "misses some"


def after_crash(api, flush, objects=OBJECTS, **settings):
    tenants = filled_tenants(api, objects, **settings)
    for tenant in tenants:
        flush(tenant)
    yield
    return searches_find(tenants)


def after_repair(api, repair):
    """Searches among the ids, because the crash may also have cut paths in the graph."""
    tenants = filled_tenants(api)
    yield
    if searches_find(tenants, AMONG_IDS) == "finds all":
        return "nothing to repair"
    for tenant in tenants:
        repair(tenant)
    return searches_find(tenants, AMONG_IDS)


def nudged(vector):
    """The vector with the lowest bit of its first number flipped."""
    (bits,) = struct.unpack("I", struct.pack("f", vector[0]))
    return [*struct.unpack("f", struct.pack("I", bits ^ 1)), *vector[1:]]


@probe(FLUSH)
def crash_without_flush(api):
    return (yield from after_crash(api, lambda _: None))


@probe(FLUSH)
def crash_after_unmatched_dry_run(api):
    return (yield from after_crash(api, lambda tenant: tenant.dry_run(any_id([id_of(999)]))))


@probe(FLUSH, "src/weaviate/write/sink/flush.rs")
def crash_after_matched_dry_run(api):
    return (yield from after_crash(api, lambda tenant: tenant.dry_run(any_id(IDS[:1]))))


@probe(FLUSH)
def crash_after_match_in_upper_case(api):
    objects = [it | {"id": it["id"].upper()} for it in OBJECTS]
    return (yield from after_crash(api, lambda tenant: tenant.dry_run(any_id(spellings(IDS[0]))), objects))


@probe(FLUSH)
def crash_after_dry_run_in_a_blocked_shard(api):
    def block_and_flush(tenant):
        tenant.must("PUT", f"schema/{api.name}/shards/{tenant.tenant}", {"status": "READONLY"})
        tenant.delete(any_id(IDS[:1]), dryRun=True)

    return (yield from after_crash(api, block_and_flush))


@probe(FLUSH)
def crash_after_deactivation(api):
    def close_and_open(tenant):
        tenant.set_state("COLD")
        tenant.set_state("HOT")

    return (yield from after_crash(api, close_and_open))


def three_shards_after_crash(api, ids):
    collections = [api.using(name=f"{api.name}{n}") for n in range(2)]
    for collection in collections:
        collection.create(shardingConfig={"desiredCount": 3})
        collection.write(*points(90))
        collection.dry_run(any_id(ids))
    yield
    found = [collection.found() for collection in collections]
    if all(len(it) == 90 for it in found):
        return "finds all"
    return "misses only unmatched" if all(it >= set(ids) for it in found) else "misses matched"


@probe(FLUSH)
def crash_after_match_in_one_of_three_shards(api):
    return (yield from three_shards_after_crash(api, [id_of(89)]))


@probe(FLUSH)
def crash_after_14_matches_for_each_shard(api):
    return (yield from three_shards_after_crash(api, [id_of(n) for n in range(42)]))


@probe("src/weaviate/index/outages.rs")
def crash_keeps_acknowledged_objects(api):
    tenants = filled_tenants(api)
    yield
    return yes_or_no(all([it["id"] for it in tenant.listed()] == IDS for tenant in tenants))


@probe("src/weaviate/index/outages.rs", "src/weaviate/checks/replicas.rs")
def statistics_show_a_restart(api):
    def start():
        return api.must("GET", "cluster/statistics")["statistics"][0].get("initialLastAppliedIndex", 0)

    api.create()
    before = start()
    yield
    return yes_or_no(start() > before)


@probe("src/weaviate/index/search.rs")
def search_among_ids_after_crash_without_flush(api):
    tenants = filled_tenants(api)
    yield
    return searches_find(tenants, AMONG_IDS)


@probe("src/weaviate/write/sink/repeat.rs")
def repair_by_the_same_batch(api):
    return (yield from after_repair(api, lambda tenant: tenant.write(*OBJECTS)))


@probe("src/weaviate/write/sink/repeat.rs", "src/weaviate/index/doubts.rs")
def repair_by_a_nudged_batch(api):
    def repair(tenant):
        tenant.write(*[it | {"vector": nudged(it["vector"])} for it in OBJECTS])
        tenant.write(*OBJECTS)

    return (yield from after_repair(api, repair))


@probe("src/weaviate/index/reindexer.rs")
def repair_by_nudging_patches(api):
    def repair(tenant):
        for number in sorted(map(IDS.index, set(IDS) - tenant.found(AMONG_IDS))):
            succeeded(tenant.patch(number, vector=nudged(OBJECTS[number]["vector"])))
            succeeded(tenant.patch(number, vector=OBJECTS[number]["vector"]))

    return (yield from after_repair(api, repair))


@probe("src/weaviate/write/sink/repeat.rs")
def repair_by_deleting_and_writing(api):
    def repair(tenant):
        succeeded(tenant.delete(any_id(IDS)))
        tenant.write(*OBJECTS)

    return (yield from after_repair(api, repair))
