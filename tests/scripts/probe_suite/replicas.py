"""What three nodes answer while one is stale. The first `yield` crashes the last node, and the second brings it back."""

from .api import TEXT, any_id, happens, id_of, points, succeeded, yes_or_no
from .catalogue import known_words, probe
from .deletions import EVERYTHING

NODES = "src/weaviate/replicas/nodes.rs"
OBJECT = "src/weaviate/replicas/object.rs"
UNLISTED = "src/weaviate/replicas/unlisted.rs"
DELETION_TIME = "src/weaviate/delete/deletion_time.rs"


def create_replicated(api, strategy="TimeBasedResolution", **settings):
    """Creates a collection with ten objects on all three nodes."""
    api.create(replicationConfig={"factor": 3, "deletionStrategy": strategy}, shardingConfig={"desiredCount": 1}, **settings)
    for node in api.nodes:
        happens(lambda node=node: api.at(node).try_list().status == 200)
    api.using(level="ALL").write(*points(10))


def block_every_replica(api):
    """Each node applies a block by itself, and a write at level ONE fails only when all have."""
    api.block()
    happens(lambda: api.using(level="ONE").try_write(points(10)[9]).said)


def with_stale_node(api):
    """The last node misses five new objects and the new text of object 0. Returns an `Api` for that node."""
    create_replicated(api)
    yield
    api.using(level="QUORUM").write(points(10)[0] | {"properties": {"text": "new"}}, *points(15)[10:])
    yield
    return api.at(api.nodes[-1])


def with_missed_deletion(api, strategy="TimeBasedResolution", is_dated=True):
    """The last node misses the deletion of object 0. Returns the reply to a read of it from all replicas."""
    create_replicated(api, strategy)
    dated = {"deletionTimeUnixMilli": api.read(0)["lastUpdateTimeUnix"] + 1} if is_dated else {}
    yield
    succeeded(api.using(level="QUORUM").delete(any_id([id_of(0)]), **dated))
    yield
    return api.at(api.nodes[-1]).using(level="ALL").get(0)


@probe(NODES, "src/weaviate/api/count/mod.rs", scene="cluster")
def count_at_a_node_with_10_of_15(api):
    stale = yield from with_stale_node(api)
    return stale.count()


@probe("src/weaviate/read/page/replicated.rs", scene="cluster")
def listing_at_a_node_with_10_of_15(api):
    stale = yield from with_stale_node(api)
    return len(stale.listed())


@probe(UNLISTED, scene="cluster")
def dry_run_at_a_node_with_10_of_15(api):
    stale = yield from with_stale_node(api)
    return stale.using(level="ALL").verbose_dry_run(EVERYTHING)


@probe(UNLISTED, scene="cluster")
def blocked_dry_run_at_a_node_with_10_of_15(api):
    stale = yield from with_stale_node(api)
    block_every_replica(stale)
    return stale.using(level="ALL").verbose_dry_run(EVERYTHING)


@probe(OBJECT, scene="cluster")
def text_by_node_name_at_all_and_by_name_again(api):
    stale = yield from with_stale_node(api)
    name = api.nodes[-1].name
    reads = [api.read(0, node_name=name), stale.using(level="ALL").read(0), api.read(0, node_name=name)]
    return ", ".join(it["properties"]["text"] for it in reads)


@probe(OBJECT, scene="cluster")
def words_for_a_blocked_repair(api):
    stale = yield from with_stale_node(api)
    block_every_replica(stale)
    return known_words(stale.using(level="ALL").get(0), OBJECT, "read repair error")


@probe(DELETION_TIME, scene="cluster")
def read_after_a_missed_dated_deletion(api):
    return (yield from with_missed_deletion(api)).status


@probe(DELETION_TIME, scene="cluster")
def read_after_a_missed_undated_deletion(api):
    return (yield from with_missed_deletion(api, is_dated=False)).status


@probe(OBJECT, scene="cluster")
def words_for_an_unresolved_deletion(api):
    reply = yield from with_missed_deletion(api, "NoAutomatedResolution")
    return known_words(reply, OBJECT, "read repair error")


@probe("src/weaviate/index/flush.rs", "src/weaviate/write/sink/flush.rs", scene="cluster")
def crash_of_a_replica_after_matched_dry_run(api):
    create_replicated(api)
    api.using(level="ALL").write(*points(40)[10:])
    api.using(level="ALL").dry_run(any_id([id_of(0)]))
    yield
    yield
    return "finds all" if len(api.at(api.nodes[-1]).found()) == 40 else "misses some"


@probe("src/weaviate/delete/eraser.rs", scene="cluster")
def replicas_store_the_usual_spelling(api):
    create_replicated(api)
    api.using(level="ALL").write({"id": id_of(10).upper()})
    return yes_or_no(api.using(level="ALL").dry_run(any_id([id_of(10)]))["matches"] == 1)


@probe("src/weaviate/references/appendable.rs", scene="cluster")
def append_gives_all_replicas_one_time(api):
    create_replicated(api, properties=[TEXT, {"name": "to", "dataType": [api.name]}])
    # Replicas that take their own time can meet in one millisecond, but hardly ten times.
    for number in range(10):
        succeeded(api.using(level="ALL").append(number, 0))
    times = [{api.read(number, node_name=node.name)["lastUpdateTimeUnix"] for node in api.nodes} for number in range(10)]
    return yes_or_no(all(len(it) == 1 for it in times))


@probe(NODES, "src/weaviate/api/shards.rs", scene="cluster")
def shards_show_the_status_of_each_replica(api):
    create_replicated(api)
    return yes_or_no(len(api.shards()[0].get("per_node_status") or {}) == 3)
