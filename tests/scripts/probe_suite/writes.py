"""What a blocked shard reports, what an append updates, and which times and names a write changes."""

import time

from .api import TEXT, any_id, id_of, points, succeeded, yes_or_no
from .catalogue import probe

APPENDABLE = "src/weaviate/references/appendable.rs"
SHARDS = "src/weaviate/api/shards.rs"


def next_millisecond():
    """Makes the server's next time stamp differ from its last."""
    time.sleep(0.005)


def create_linked(api, reference=None, **settings):
    """Creates three objects that can refer to each other by the property `to`."""
    api.create(properties=[TEXT, {"name": "to", "dataType": [api.name]} | (reference or {})], **settings)
    api.write(*points(3))
    next_millisecond()


def targets(api):
    return [int(it["beacon"][-1]) for it in api.read(0)["properties"].get("to", [])]


@probe(SHARDS, "src/weaviate/write/outcomes.rs")
def blocked_batch_of_3(api):
    api.create()
    api.block()
    failed = sum(it["result"]["status"] == "FAILED" for it in api.try_write(*points(3)).body)
    return f"{failed} failed, {len(api.listed())} stored"


@probe("src/weaviate/delete/eraser.rs")
def blocked_deletion_of_3(api):
    create_linked(api)
    api.block()
    results = api.delete(any_id([id_of(n) for n in range(3)])).body["results"]
    return f"{results['failed']} failed, {len(api.listed())} left"


@probe("src/weaviate/index/flush.rs")
def blocked_dry_run_of_3(api):
    create_linked(api)
    api.block()
    return api.verbose_dry_run(any_id([id_of(n) for n in range(3)]))


@probe(SHARDS, "src/commands/copy/migration/migration.md")
def block_stops_patches_and_appends(api):
    create_linked(api)
    before = api.listed()
    api.block()
    api.patch(0, properties={"text": "new"})
    api.append(1, 2)
    api.send("DELETE", f"objects/{api.name}/{id_of(2)}")
    return yes_or_no(api.listed() == before)


@probe(APPENDABLE, "src/weaviate/references/lost_append.rs")
def targets_after_the_same_append_twice(api):
    create_linked(api)
    for _ in range(2):
        succeeded(api.append(0, 1))
    return len(targets(api))


@probe(APPENDABLE)
def targets_after_that_with_unique_references(api):
    create_linked(api, {"disableDuplicatedReferences": True})
    for _ in range(2):
        succeeded(api.append(0, 1))
    return len(targets(api))


@probe("src/weaviate/references/dangling.rs")
def append_takes_a_missing_target(api):
    create_linked(api)
    api.append(0, 9)
    return yes_or_no(targets(api) == [9])


@probe("src/weaviate/references/calls.rs")
def put_keeps_order_and_duplicates_of_a_list(api):
    create_linked(api)
    succeeded(api.append(0, 0))
    api.must("PUT", f"objects/{api.name}/{id_of(0)}/references/to", [{"beacon": api.beacon(n)} for n in (2, 1, 2)])
    return yes_or_no(targets(api) == [2, 1, 2])


@probe(APPENDABLE, "src/commands/copy/migration/migration.md")
def members_that_an_append_changes(api):
    create_linked(api)
    before = api.read(0, include="vector")
    succeeded(api.append(0, 1))
    return changed_members(before, api.read(0, include="vector"))


@probe(APPENDABLE)
def append_updates_the_index_of_null_states(api):
    create_linked(api, invertedIndexConfig={"indexNullState": True})
    succeeded(api.append(0, 1))
    return yes_or_no(id_of(0) not in api.found('where:{path:["to"],operator:IsNull,valueBoolean:true}'))


@probe(APPENDABLE)
def append_updates_the_index_of_times(api):
    create_linked(api, invertedIndexConfig={"indexTimestamps": True})
    succeeded(api.append(0, 1))
    updated = api.read(0)["lastUpdateTimeUnix"]
    return yes_or_no(id_of(0) in api.found(f'where:{{path:["_lastUpdateTimeUnix"],operator:Equal,valueText:"{updated}"}}'))


def changed_members(before, after):
    names = {"creationTimeUnix": "created", "lastUpdateTimeUnix": "updated"}
    return ", ".join(sorted(names.get(name, name) for name in before | after if before.get(name) != after.get(name))) or "none"


def members_changed_by(api, write):
    create_linked(api)
    before = api.read(0, include="vector")
    write()
    return changed_members(before, api.read(0, include="vector"))


@probe("src/live/identity/mod.rs", "src/weaviate/write/sink/witness.rs")
def members_that_an_equal_batch_changes(api):
    return members_changed_by(api, lambda: api.write(*points(3)))


@probe("src/live/identity/mod.rs", "src/weaviate/write/sink/witness.rs")
def members_that_a_batch_with_another_text_changes(api):
    return members_changed_by(api, lambda: api.write(points(3)[0] | {"properties": {"text": "new"}}))


@probe("src/weaviate/index/reindexer.rs")
def members_that_a_patch_of_the_vector_changes(api):
    return members_changed_by(api, lambda: succeeded(api.patch(0, vector=[1, 2, 3, 4])))


@probe("src/weaviate/index/reindexer.rs")
def patch_of_a_missing_object(api):
    api.create()
    return f"{api.patch(0, vector=[1, 2, 3, 4]).status}, {len(api.listed())} stored"


@probe("src/weaviate/read/source/mod.rs")
def cursor_from_an_unused_id_is_in_order_over_shards(api):
    api.create(shardingConfig={"desiredCount": 3})
    api.write(*points(40)[::-2])
    return yes_or_no([it["id"] for it in api.listed(after=id_of(10), limit=10)] == [id_of(n) for n in range(11, 31, 2)])


@probe("src/weaviate/api/incarnation.rs")
def recreated_collection_has_other_shard_names(api):
    api.create()
    before = api.shards()[0]["name"]
    api.must("DELETE", f"schema/{api.name}")
    api.create()
    return yes_or_no(api.shards()[0]["name"] != before)


@probe("src/weaviate/api/tenants.rs")
def tenant_that_is_created_again(api):
    (tenant,) = api.create_tenants("a")
    tenant.write(*points(3))
    api.must("POST", f"schema/{api.name}/tenants", [{"name": "a", "activityStatus": "COLD"}])
    return f"{api.must('GET', f'schema/{api.name}/tenants')[0]['activityStatus']}, {tenant.count()} left"
