"""The words by which the program tells the server's refusals apart. Each probe provokes one reply."""

from .api import TEXT, any_id, id_of, points
from .catalogue import words

CALLS = "src/weaviate/api/calls.rs"
REASONS = "src/weaviate/write/reasons.rs"
REFERENCES = "src/weaviate/references/calls.rs"
SEARCH = "src/weaviate/index/search.rs"


def write_value(api, definition, value):
    api.create(properties=[{"name": "value"} | definition])
    return api.try_write({"id": id_of(0), "properties": {"value": value}})


def write_two_lengths(api, **settings):
    api.create(**settings)
    api.write({"id": id_of(0), "vector": [1, 2, 3]})
    return api.try_write({"id": id_of(1), "vector": [1, 2]})


@words(CALLS, "already exists")
def words_for_an_existing_collection(api):
    api.create()
    return api.try_create()


@words("src/weaviate/api/aliases.rs", "already exists")
def words_for_an_existing_alias(api):
    api.create()
    alias = {"alias": f"{api.name}Alias", "class": api.name}
    api.send("POST", "aliases", alias)
    return api.send("POST", "aliases", alias)


@words(CALLS, "conflict for property")
def words_for_an_existing_property(api):
    api.create()
    return api.send("POST", f"schema/{api.name}/properties", TEXT)


@words(CALLS, "query maximum results exceeded")
def words_for_too_large_a_page(api):
    api.create()
    return api.try_list(limit=10_001)


@words(SEARCH, "maximum results exceeded")
def words_for_too_large_a_search(api):
    api.create()
    api.write(*points(1))
    return api.try_search("nearVector:{vector:[1,1,1,1]},limit:10001")


@words(SEARCH, "Cannot query field")
def words_for_a_search_in_a_missing_collection(api):
    api.using(name=f"{api.name}Other").create()
    return api.try_search()


@words(CALLS, "tenant not found")
def words_for_a_read_in_a_missing_tenant(api):
    api.create_tenants("a")
    return api.using(tenant="b").get(0)


@words("src/weaviate/delete/eraser.rs", "tenant not found")
def words_for_a_deletion_in_a_missing_tenant(api):
    api.create_tenants("a")
    return api.using(tenant="b").delete(any_id([id_of(0)]))


@words("src/weaviate/http/errors/mod.rs", "tenant not active")
def words_for_an_inactive_tenant(api):
    (tenant,) = api.create_tenants("a")
    tenant.set_state("COLD")
    return tenant.try_list()


@words(CALLS, "has multi-tenancy enabled, but request was without tenant")
def words_for_a_read_without_a_tenant(api):
    api.create_tenants("a")
    return api.get(0)


@words(CALLS, "has multi-tenancy disabled, but request was with tenant")
def words_for_a_read_with_a_needless_tenant(api):
    api.create()
    return api.using(tenant="a").get(0)


@words("src/weaviate/api/shards.rs", "shard not found")
def words_for_a_missing_shard(api):
    api.create_tenants("a")
    return api.send("PUT", f"schema/{api.name}/shards/b", {"status": "READY"})


@words("src/weaviate/http/reply.rs", "path /v1/")
def words_for_a_missing_path(api):
    return api.send("GET", "no-such-path")


@words("src/weaviate/http/text.rs", "store is read-only", "shard is read-only")
def words_for_a_blocked_shard(api):
    api.create()
    api.block()
    return api.try_write(*points(1))


@words("src/weaviate/api/restrictions.rs", "could not find enough weaviate nodes")
def words_for_too_many_replicas(api):
    return api.try_create(replicationConfig={"factor": 3})


@words(REFERENCES, "no object with id")
def words_for_a_missing_target(api):
    return write_value(api, {"dataType": [api.name]}, [{"beacon": api.beacon(9)}])


@words(REASONS, "RFC3339")
def words_for_a_wrong_date(api):
    return write_value(api, {"dataType": ["date"]}, "2024-01-01")


@words(REASONS, " property '")
def words_for_a_wrong_type(api):
    return write_value(api, {"dataType": ["int"]}, "one")


@words(REASONS, "no such prop with name", scene="limited")
def words_for_an_unknown_property(api):
    api.create()
    return api.try_write({"id": id_of(0), "properties": {"other": 1}})


@words(REASONS, "unknown property '", scene="limited")
def words_for_an_unknown_nested_property(api):
    return write_value(api, {"dataType": ["object"], "nestedProperties": [TEXT]}, {"other": 1})


@words(REASONS, "does not have configuration for vector")
def words_for_an_unknown_vector(api):
    api.create(vectorConfig={"v": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}})
    return api.try_write({"id": id_of(0), "vectors": {"w": [1, 2]}})


@words(REASONS, "new node has a vector with length")
def words_for_a_wrong_length_in_hnsw(api):
    return write_two_lengths(api)


@words(REASONS, "insert called with a vector of the wrong size", "new node has a vector with length")
def words_for_a_wrong_length_in_a_flat_index(api):
    return write_two_lengths(api, vectorIndexType="flat")


@words(REASONS, "vector lengths don't match")
def words_for_a_wrong_length_in_a_search(api):
    api.create()
    api.write(*points(3, dimensions=6))
    return api.try_search()


@words(CALLS, "graphql api is disabled", scene="limited")
def words_for_disabled_graphql(api):
    api.create()
    return api.try_count()
