"""What a batch deletion matches, and where it stops. The scene `limited` has `QUERY_MAXIMUM_RESULTS=100`."""

from .api import any_id, id_of, points, spellings, succeeded
from .catalogue import probe

ERASER = "src/weaviate/delete/eraser.rs"
FLUSH = "src/weaviate/index/flush.rs"
UNLISTED = "src/weaviate/replicas/unlisted.rs"
EVERYTHING = {"path": ["id"], "operator": "Like", "valueText": "*"}


def write_each_spelling(api):
    """Writes four objects, each with another spelling of its id."""
    api.create()
    api.write(*[{"id": spellings(id_of(n))[n]} for n in range(4)])


@probe(ERASER, FLUSH)
def matches_of_4_spellings_by_the_usual_one(api):
    write_each_spelling(api)
    return api.dry_run(any_id([id_of(n) for n in range(4)]))["matches"]


@probe(ERASER, FLUSH)
def matches_of_4_spellings_by_all(api):
    write_each_spelling(api)
    return api.verbose_dry_run(any_id([it for n in range(4) for it in spellings(id_of(n))]))


@probe(FLUSH)
def matches_of_an_id_that_was_written_in_two_spellings(api):
    api.create()
    api.write({"id": id_of(0).upper(), "properties": {"text": "old"}})
    api.write({"id": id_of(0), "properties": {"text": "new"}})
    return api.dry_run(any_id(spellings(id_of(0))))["matches"]


@probe(FLUSH, UNLISTED)
def dry_run_of_3_objects(api):
    api.create()
    api.write(*points(3))
    return f"{api.verbose_dry_run(EVERYTHING)}, {api.count()} left"


@probe(ERASER)
def default_limit_of_a_deletion(api):
    api.create()
    return api.dry_run(EVERYTHING)["limit"]


@probe(UNLISTED, FLUSH, scene="limited")
def matches_of_130_with_limit_100(api):
    api.create()
    api.write(*points(130))
    return api.dry_run(EVERYTHING)["matches"]


@probe(FLUSH, scene="limited")
def matches_of_130_ids_with_limit_100(api):
    api.create()
    api.write(*points(130))
    return api.dry_run(any_id([it for n in range(130) for it in spellings(id_of(n))]))["matches"]


@probe(FLUSH, scene="limited")
def matches_of_42_ids_in_168_spellings_with_limit_100(api):
    api.create(shardingConfig={"desiredCount": 3})
    api.write(*points(130))
    return api.dry_run(any_id([it for n in range(42) for it in spellings(id_of(n))]))["matches"]


@probe(ERASER, FLUSH, scene="limited")
def deletion_of_130_with_limit_100(api):
    api.create()
    api.write(*points(130))
    results = succeeded(api.delete(EVERYTHING))["results"]
    return f"{results['successful']} successful, {len(api.listed())} left"
