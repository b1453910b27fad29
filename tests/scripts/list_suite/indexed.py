"""The parts about two linked collections that index null states or times: their ranks, filters and upgrades."""

import random

from interrupter import OBJECT_BATCH, REFERENCE_WRITE
from release_suite.relay import Relay, Traffic
from week_suite.application import id_of
from week_suite.questions import COUNT, ask, where

from .scene import LOST, TENANT, beacon_of, differences, new_scene

INDEXES = {"invertedIndexConfig": {"indexTimestamps": True, "indexNullState": True}}
USERS = 20
TEXTS = 600
WORDS = [f"word{number}" for number in range(300)]
SEARCHES = 100
# The server flushes its index every few seconds, and the restore takes longer than that. It merges no segments, which
# would soon hide a second write in so small a collection.
FLUSHES = {"PERSISTENCE_MEMTABLES_FLUSH_DIRTY_AFTER_SECONDS": "4", "PERSISTENCE_LSM_MAX_SEGMENT_SIZE": "1KiB"}
SLOWLY = "--rate 100/s --batch-size 50"


def save_texts(scene):
    """Creates `Doc`, whose texts refer to users, and returns the command that restores both collections as copies."""
    dice = random.Random(1)
    scene.create("Doc", INDEXES)
    documents = []
    for number in range(TEXTS):
        title = " ".join(dice.choices(WORDS, weights=range(len(WORDS), 0, -1), k=dice.randrange(20, 200)))
        values = {"title": title, "readers": [{"beacon": beacon_of(number % USERS)}]}
        documents.append({"class": "Doc", "id": id_of("Doc", number), "properties": values, "vector": [1, number, 0.5]})
    scene.write(documents)
    return f"col restore {scene.back_up('Doc')} {scene.back_up('User')} --name-suffix Copy"


def check_and_delete_copies(scene):
    found = scene.documents("DocCopy")
    for document in found.values():
        document["readers"] = [it.replace("/UserCopy/", "/User/") for it in document["readers"]]
    assert not (difference := differences(scene.documents("Doc"), found)), difference
    for name in ("DocCopy", "UserCopy"):
        scene.application.must("DELETE", f"schema/{name}")


def best_hits(scene, name, query, limit):
    """The score and the id of each hit of a keyword search."""
    question = ("Get", f'bm25: {{query: "{query}"}}, limit: {limit}', "_additional {id score}")
    [hits] = ask(scene.application, name, "", [question])
    return [(it["_additional"]["score"], it["_additional"]["id"]) for it in hits]


def ten_best_hits_by_query(scene):
    """Chooses searches whose tenth and eleventh hit in `Doc` have different scores."""
    dice, expected = random.Random(2), {}
    while len(expected) < SEARCHES:
        query = " ".join(dice.sample(WORDS, 3))
        hits = best_hits(scene, "Doc", query, 11)
        if len(hits) == 11 and hits[9][0] != hits[10][0]:
            expected[query] = {key for _, key in hits[:10]}
    return expected


def ranks(options, folder):
    """Keyword searches keep their ten best hits after a slow restore, which needs fewer requests than with `--older`."""
    results = []
    with new_scene(options, folder, USERS, **FLUSHES) as scene:
        restore = save_texts(scene)
        expected = ten_best_hits_by_query(scene)
        relay = Relay(scene.cluster.url(1), scene.cluster.grpc_url(1))
        for program in filter(None, [options.older, options.program]):
            machine = scene.machine_with(program)
            machine.variables |= {"WEAVIATE_URL": relay.url, "WEAVIATE_GRPC_URL": relay.grpc_url}
            relay.traffic = Traffic()
            machine.run(f"{restore} {SLOWLY} --state-dir state{len(results)}")
            kept = sum({key for _, key in best_hits(scene, "DocCopy", query, 10)} == hits for query, hits in expected.items())
            results.append((kept, len(relay.traffic.requests)))
            print(f"  {program}: {kept} of {SEARCHES} searches keep their hits; {len(relay.traffic.requests)} requests")
            check_and_delete_copies(scene)
    kept, requests = results.pop()
    assert kept == SEARCHES, "searches have other hits"
    assert all(requests < older for _, older in results), "the restore needs no fewer requests"


def filtered_counts(scene, name, tenant):
    filters = [where(["readers"], "IsNull", "Boolean", True), where(["_lastUpdateTimeUnix"], "GreaterThan", "Text", "0")]
    return ask(scene.application, name, tenant, [("Aggregate", it, COUNT) for it in filters])


def dead(options, folder):
    """With a missing target, a tenant counts by null state and time as its source does, and any other restore exits 3."""
    lists = [[0, LOST]] * 6 + [[0, 1]] * 3 + [[]]
    with new_scene(options, folder, USERS) as scene:
        shared = scene.save("Shared", lists, multiTenancyConfig={"enabled": True}, **INDEXES)
        plain = scene.save("Plain", lists, **INDEXES)
        users = scene.back_up("User")

        # The restore exits 3 too, because only a referred collection with the same tenant proves a reference dead.
        scene.machine.run(f"col restore {shared} --name SharedCopy", 3)
        expected, found = (filtered_counts(scene, name, TENANT) for name in ("Shared", "SharedCopy"))
        assert found == expected, f"expected {expected}, found {found}"

        output = scene.machine.run(f"col restore {plain} {users} --name-suffix Copy", 3)
        assert all(id_of("Doc", number) in output for number in range(6)) and id_of("Doc", 6) not in output, output


def passes(options, folder):
    """A job that is killed in either pass, also one of `--older`, resumes and ends exact."""
    with new_scene(options, folder, USERS) as scene:
        commands = [save_texts(scene), f"col copy Doc User --to {scene.relay.url} --name-suffix Copy"]
        cases = [(options.program, OBJECT_BATCH, 5)]
        if options.older:
            cases += [(options.older, OBJECT_BATCH, 5), (options.older, REFERENCE_WRITE, 150)]
        cases.append((options.program, r"GET /v1/objects\?class=DocCopy&limit=50\b", 3))
        for command in commands:
            for number, (program, pattern, count) in enumerate(cases):
                words = f"{command} --transport rest --batch-size 50 --state-dir state{number}"
                scene.relay.run_killed(scene.machine_with(program), words, pattern, count)
                scene.machine.run(f"{words} --resume")
                check_and_delete_copies(scene)


PARTS = [ranks, dead, passes]
