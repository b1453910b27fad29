"""Records what a released program writes. See README.md."""

import argparse
import contextlib
import gzip
import http.client
import http.server
import json
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

SMALL = "--batch-size 4 --workers 1"
PAGE = r"GET /v1/objects\?.*limit=4"
BATCH = "POST /v1/batch/objects"
ARTICLES = "col backup Article -o in --compression zstd"
NOTES = "col backup Note -o in --compression zstd --activate-tenants"
AUTHORS = "col backup Author -o in --compression zstd"
INPUTS = {
    "ids.txt": "".join(f"{uuid.UUID(int=n)}\n" for n in range(1, 12)),
    "patch.json": '{"description": "patched"}\n',
    "unsorted.jsonl": "".join(
        json.dumps({"id": str(uuid.UUID(int=n)), "properties": {"title": str(n)}, "vector": [n, 0.5]}) + "\n"
        for n in (at * 37 % 89 for at in range(1, 89))
    ),
}


@dataclass
class Job:
    """A command that is killed after the server has processed its request number `count` that matches `request`."""

    words: str
    request: str
    count: int
    before: tuple[str, ...] = ()
    store: str = "sled"
    only: str = ""  # the one commit that it is recorded for
    spoil: Callable | None = None  # changes the server after the backups of `before`
    keeps: str = ""  # a collection that it needs without naming it
    again: tuple[str, ...] = ()  # the requests at which its resumes are killed, too
    pause: int = 0  # the seconds before the last of these resumes
    prepare: Callable | None = None  # This changes the server before the backups.
    stages: str = ""  # These are all stages of the job in order. A stage in brackets is not recorded.
    stage: str = ""  # If this is set, only the requests of this stage or pass count.
    once: str = ""  # If this is set, requests count only once it is in the name of a job's file, or in its `state.json`,
    # or in the record of a standby. With `again`, it applies only to the resumes.
    code: int = 0  # the exit code of its last resume
    meanwhile: Callable | None = None  # This runs before each resume in `again`.


def import_articles(world):
    world.write("Article", "", [*range(-9, 0), *range(91, 97)])


def import_notes(world):
    world.set_inactive("Note", ["cold"], "HOT")
    world.write("Note", "active", [-1, 91])
    world.write("Note", "cold", [*range(-15, -6), 92, 93])
    world.set_inactive("Note", ["cold"], "COLD")


def add_alias(world):
    import_articles(world)
    world.call("POST", "/v1/aliases", {"alias": "Live", "class": "Article"})


def hide_a_note(world):
    world.unfindable = str(uuid.UUID(int=8))


JOBS = {
    "backup": Job(f"col backup Article -o out {SMALL}", PAGE, 3),
    "backup-folder": Job(f"col backup Article -o out --format jsonl --part-size 1 {SMALL}", PAGE, 3, store="file"),
    "backup-tenants": Job(f"col backup Note -o out --activate-tenants {SMALL}", PAGE + ".*tenant=cold", 2),
    "backup-blocked": Job(f"col backup Article -o out --block-writes {SMALL}", PAGE, 3),
    "restore": Job(f"col restore in/Article.json.zst --name Copy {SMALL}", BATCH, 3, (ARTICLES,)),
    "restore-patched": Job(
        f"col restore in/Article.json.zst --name Copy --schema-patch patch.json {SMALL}", BATCH, 3, (ARTICLES,)
    ),
    "restore-created": Job(f"col restore in/Article.json.zst --name Copy {SMALL}", "POST /v1/schema$", 1, (ARTICLES,)),
    "restore-tenants": Job(f"col restore in/Note.json.zst --name Copy {SMALL}", BATCH, 3, (NOTES,)),
    "restore-merge": Job(
        f"col restore in/Article.json.zst --name Author --merge --force {SMALL}", BATCH, 3, (ARTICLES,)
    ),
    "restore-merge-tenant": Job(
        f"col restore in/Note.json.zst --name Note --tenant active --merge --force {SMALL}",
        BATCH,
        2,
        (NOTES,),
        only="791078a",
    ),
    "restore-two": Job(
        f"col restore in/Article.json.zst in/Author.json.zst --name-suffix Copy --schema-patch patch.json {SMALL}",
        BATCH,
        3,
        (ARTICLES, AUTHORS),
    ),
    "clear": Job("col clear Article --force --method recreate", "DELETE /v1/schema/Article$", 1),
    "clear-tenants": Job("col clear Note --force --with-inactive", "DELETE /v1/schema/Note$", 1),
    "clear-inactive": Job("col clear Note --force", "DELETE /v1/schema/Note$", 1, only="791078a"),
    "clear-not-yet": Job("col clear Note --force", "POST /v1/schema$", 1, only="791078a"),
    "clear-saved": Job("col clear Article --force --backup-to saved", "DELETE /v1/schema/Article$", 1, only="791078a"),
    "clear-one-tenant": Job(
        f"col clear Note --force --tenant active {SMALL}", "DELETE /v1/batch/objects", 1, only="791078a"
    ),
    "clear-whole-tenant": Job(
        f"col clear Note --force --tenant active {SMALL}", "DELETE /v1/batch/objects", 2, only="791078a"
    ),
    "clear-by-id": Job(f"col clear Article --force --method by-id {SMALL}", "DELETE /v1/batch/objects", 2),
    "clear-ids": Job(f"col clear Article --force --ids @ids.txt {SMALL}", "DELETE /v1/batch/objects", 2),
    "copy": Job(f"col copy Article Copy {SMALL}", BATCH, 3),
}

REPLACE_NOTES = f"col restore in/Note.json.zst --name Note --replace --force {SMALL}"
SWITCH = f"col restore in/Article.json.zst --name Copy --switch-alias Live --force {SMALL}"
COPY_TENANTS = "PUT /v1/schema/Copy/tenants"
SINCE_F60DDD8B = {
    "replace": Job(
        f"col restore in/Article.json.zst --name Article --replace --force {SMALL}",
        BATCH,
        1,
        (ARTICLES,),
        spoil=import_articles,
    ),
    "replace-comparing": Job(REPLACE_NOTES, "PUT /v1/schema/Note/tenants", 1, (NOTES,), spoil=import_notes),
    "replace-tenants": Job(REPLACE_NOTES, BATCH, 2, (NOTES,), spoil=import_notes),
    "replace-deleting": Job(REPLACE_NOTES, "DELETE /v1/batch/objects", 1, (NOTES,), spoil=import_notes),
    "switch": Job(SWITCH, BATCH, 3, (ARTICLES,), spoil=add_alias, keeps="Article"),
    "switch-moved": Job(SWITCH, "PUT /v1/aliases/Live", 1, (ARTICLES,), spoil=add_alias, keeps="Article"),
    "repair": Job("col check Note --repair --activate-tenants --force", "PATCH /v1/objects", 1, spoil=hide_a_note),
    "copy-tenants": Job(f"col copy Note Copy --activate-tenants {SMALL}", BATCH, 3),
    "copy-identifying": Job(
        f"col copy Note Copy --tenant cold --activate-tenants {SMALL}", COPY_TENANTS, 1, again=(COPY_TENANTS,)
    ),
    # These two have files that 91d56b5f did not write.
    "backup-tenants": JOBS["backup-tenants"],
    "restore-tenants": JOBS["restore-tenants"],
}


def link_notes(world):
    """Gives `Note` an alias, and references to another note and to an author."""
    for name, target in {"next": "Note", "author": "Author"}.items():
        world.call("POST", "/v1/schema/Note/properties", {"name": name, "dataType": [target]})
    world.set_inactive("Note", ["cold"], "HOT")
    for tenant, numbers, last in (("active", range(1, 6), 6), ("cold", range(7, 13), 16)):
        world.write("Note", tenant, numbers, next=beacons("Note", last), author=beacons("Author", 21))
    world.set_inactive("Note", ["cold"], "COLD")
    world.call("POST", "/v1/aliases", {"alias": "Live", "class": "Note"})


def beacons(name, number):
    return [{"beacon": f"weaviate://localhost/{name}/{uuid.UUID(int=number)}"}]


def lose_everything(world):
    for path in ("aliases/Live", "schema/Note", "schema/Author"):
        world.request("DELETE", f"/v1/{path}")


def lose_notes(world, name="Note"):
    """Deletes the inactive tenant and some notes, and adds a note that a merge must keep."""
    world.request("DELETE", f"/v1/schema/{name}/tenants", b'["cold"]')
    for number in (2, 3, 4):
        world.request("DELETE", f"/v1/objects/{name}/{uuid.UUID(int=number)}?tenant=active")
    world.write(name, "active", [91])


def change_notes(world, name="Note"):
    lose_notes(world, name)
    world.write(name, "active", [-1])


def copy_and(change):
    """Returns a function that copies `Note` to `Copy` and applies `change` to the copy."""

    def spoil(world):
        world.output("col copy Note Copy --activate-tenants")
        remove(world.root / "state")
        change(world, "Copy")

    return spoil


def staged(words, stages, spoil=None):
    """A job on the linked notes that is recorded once for each of its stages."""
    before = tuple(it for it in (NOTES, AUTHORS) if f"in/{it.split()[2]}" in words)
    return Job(f"{words} --force {SMALL}", "", 0, before, spoil=spoil, keeps="Author Note", prepare=link_notes, stages=stages)


WRITE = "(PUT|PATCH|DELETE) |POST /v1/(?!graphql)"
RESTORE = "col restore in/Note.json.zst"
COPY = "col copy Note Copy --activate-tenants"
FILL = "create-tenants objects references"
FILLED = "[create] [create-tenants] [objects] [references]"
STAGED = {
    "restore": staged(
        f"{RESTORE} in/Author.json.zst --verify", f"create {FILL} make-searchable count verify settle release", lose_everything
    ),
    "merge": staged(
        f"{RESTORE} --merge --on-conflict fail --verify",
        f"create check-conflicts {FILL} make-searchable count verify settle release",
        lose_notes,
    ),
    "merge-skip": staged(f"{RESTORE} --merge --on-conflict skip", "objects references", change_notes),
    "merge-overwrite": staged(f"{RESTORE} --merge", "objects references", change_notes),
    "replace": staged(
        f"{RESTORE} --replace --verify", f"create {FILL} delete make-searchable count verify settle release", change_notes
    ),
    "replace-inactive": staged(f"{RESTORE} --replace", "[create] [create-tenants] objects delete", import_notes),
    "switch": staged(
        f"{RESTORE} --name Copy --switch-alias Live", f"{FILLED} [make-searchable] [count] settle [release] switch-aliases"
    ),
    "copy": staged(
        "col copy Note Author --to : --name-suffix Copy --activate-tenants --catch-up --verify --switch-alias Live=Note",
        f"create {FILL} catch-up make-searchable compare verify settle switch-alias release",
    ),
    "copy-merge": staged(
        f"{COPY} --merge --on-conflict fail --verify",
        f"create check-conflicts {FILL} make-searchable compare verify settle release",
        copy_and(lose_notes),
    ),
    "copy-newer": staged(f"{COPY} --merge --on-conflict newer", "objects references", copy_and(change_notes)),
    "copy-ids": staged(f"{COPY} --ids @ids.txt --skip-references", "[create] [create-tenants] find-ids"),
    "migration": staged(f"{COPY} --block-writes --switch-alias Live --drain 1ms", f"{FILLED} cut-over"),
    "standby": staged(f"{COPY} --sync", f"{FILLED} [make-searchable] record-standby [settle] [release] sync"),
}

# These have files that 089ecc31 did not write: a history, borrowed tenants, and the times of writes without references.
STAGED_SINCE_089ECC31 = {
    "replace-inactive": staged(f"{RESTORE} --replace", "[create] [create-tenants] objects", import_notes),
    "merge-inactive": staged(f"{RESTORE} --merge --on-conflict skip", "objects references", import_notes),
    "copy-inactive": staged(f"{COPY} --merge", "objects references", copy_and(lambda world, _: import_notes(world))),
}


def skip_and(change):
    """Returns a function that saves all tenants in `vault`, then only the active ones, and applies `change`."""

    def spoil(world):
        for flag in ("--activate-tenants", "--skip-inactive"):
            world.output(f"col backup --all -o vault --format jsonl {flag} {world.label()}")
            time.sleep(1)
        for path in [*world.root.glob("vault/.*.report.*"), world.root / "state"]:
            remove(path)
        change(world)

    return spoil


# These have files that 9f697fac did not write: the holders of a restore point, and the marks of awaited tenants.
STAGED_SINCE_9F697FAC = {
    "restore-point": staged(
        "col restore --from vault --all --verify",
        "[create] [create-tenants] objects references [make-searchable] [count] verify",
        skip_and(lose_everything),
    ),
    "merge-point": staged(
        "col restore --from vault --latest Note --merge --verify", "[create] [create-tenants] objects", skip_and(lose_notes)
    ),
    "replace-point": staged(
        "col restore --from vault --latest Note --tenant cold --replace",
        "[create] [create-tenants] objects",
        skip_and(import_notes),
    ),
    "backup": Job(f"col backup Note -o out --activate-tenants --verify {SMALL}", "", 0, stages="[objects] verify"),
}

# These have the progress of a stage, which a small job records only if it has a rate limit, or a safety archive.
RATE = "--rate 1000/s"
TEST_KEY = Path(__file__).with_name("91d56b5f") / "differentials/test.key"
RECIPIENT = re.search(r"age1\w+", TEST_KEY.read_text())[0]
STAGED_SINCE_1D5E8D88 = {
    "restore": staged(f"{RESTORE} in/Author.json.zst --verify {RATE}", f"{FILLED} make-searchable [count] verify", lose_everything),
    "copy": staged(f"{COPY} --verify {RATE}", f"{FILLED} [make-searchable] compare verify"),
    "backup": STAGED_SINCE_9F697FAC["backup"],
    "replace-saved": staged(
        f"{RESTORE} --replace --backup-to saved", "[create] [create-tenants] objects [references] delete", import_notes
    ),
}
STAGED_BY_COMMIT = {"9f697fac": STAGED_SINCE_089ECC31, "1d5e8d88": STAGED_SINCE_9F697FAC, "5044785b": STAGED_SINCE_1D5E8D88}
SINCE_1D5E8D88 = {
    "clear-saved": Job(f"col clear Article --force --method by-id --backup-to saved {SMALL}", "DELETE /v1/batch/objects", 2),
}
JOBS_BY_COMMIT = {"f60ddd8b": SINCE_F60DDD8B, "5044785b": SINCE_1D5E8D88, "23556f45": SINCE_1D5E8D88}

# These record the seal of their safety archive, or the ids that a merge was about to write.
STAGED_BY_COMMIT["23556f45"] = {
    "replace-saved": STAGED_SINCE_1D5E8D88["replace-saved"],
    "merge-skip": staged(f"{RESTORE} --merge --on-conflict skip", "objects", change_notes),
}

# These record the attempt that has caught up, what a cut-over has promised, or a count of rewritten objects or of inactive tenants.
STAGED_BY_COMMIT["fc21ec75"] = {
    "copy": replace(STAGED["copy"], stages=f"{FILLED} [catch-up] make-searchable"),
    "migration": staged(f"{COPY} --block-writes --switch-alias Live --drain 1ms --verify", f"{FILLED} [cut-over] verify"),
}
JOBS_BY_COMMIT["fc21ec75"] = {
    "repair": replace(SINCE_F60DDD8B["repair"], request="DELETE /v1/batch/objects"),
    "clear-tenants": replace(JOBS["clear-tenants"], request="PUT /v1/schema/Note$"),
}

# These record the times of their last writes, or the objects that they have kept. The ids of the file are in no order.
STAGED_BY_COMMIT["0f863d32"] = {
    "merge-skip": staged(f"{RESTORE} --merge --on-conflict skip --verify", "[objects] references", change_notes),
    "copy-newer": staged(f"{COPY} --merge --on-conflict newer --verify", "[objects] references", copy_and(change_notes)),
}
JOBS_BY_COMMIT["0f863d32"] = {
    "merge-unsorted": Job(
        "col restore unsorted.jsonl --name Article --merge --on-conflict skip --verify --force --batch-size 3 --workers 1",
        BATCH,
        20,
        spoil=import_articles,
    ),
}

# These merges look up each scattered id and write each list of references by itself.
STAGED_BY_COMMIT["cb1ed369"] = {
    "merge-skip": staged(f"{RESTORE} --merge --on-conflict skip --verify", "objects references", change_notes),
}
JOBS_BY_COMMIT["cb1ed369"] = {
    "merge-unsorted": Job(
        "col restore unsorted.jsonl --name Article --merge --on-conflict skip --verify --force --batch-size 20 --workers 1",
        BATCH,
        2,
        spoil=import_articles,
    ),
}

# This merge appends its references. The second attempt of the sync nudges vectors, and the third undoes that. The pause is so
# long that only the note `undoing at` tells these writes from an application's.
JOBS_BY_COMMIT["3e9ad42e"] = {
    "merge-appending": replace(
        staged(f"{RESTORE} --merge --on-conflict skip --verify", "", change_notes), request="POST /v1/batch/references", count=2
    ),
    "standby-undoing": Job(f"{COPY} --sync {SMALL}", BATCH, 1, again=(BATCH, "PATCH /v1/objects"), pause=190),
}


def outdate_memos(world):
    """Makes a standby of `Memo`, which indexes null states, and then lets each old memo also refer to a new one."""
    properties = [{"name": "title", "dataType": ["text"]}, {"name": "next", "dataType": ["Memo"]}]
    settings = {"vectorizer": "none", "vectorIndexType": "flat", "invertedIndexConfig": {"indexNullState": True}}
    world.call("POST", "/v1/schema", {"class": "Memo", "properties": properties} | settings)
    world.write("Memo", "", [1])
    world.write("Memo", "", range(2, 10), next=beacons("Memo", 1))
    world.output("col copy Memo Copy --sync")
    remove(world.root / "state/elysiactl/jobs")
    world.write("Memo", "", [91])
    world.write("Memo", "", range(2, 10), next=beacons("Memo", 1) + beacons("Memo", 91))


# This sync has overwritten its objects, and postponed their lists until the new target is copied.
JOBS_BY_COMMIT["17170989"] = {"standby-postponing": Job(f"col copy Memo Copy --sync {SMALL}", BATCH, 3, spoil=outdate_memos)}

# From 91d56b5f on. These are stopped by a signal, or run to their end if they name no request.
STATES = {
    "backup-run": Job(f"col backup Article Author -o out --cluster-label example {SMALL}", PAGE, 2),
    "clear-run": Job(f"col clear Article Author --force --method by-id {SMALL}", "DELETE /v1/batch/objects", 2),
    "checkpoint": Job(f"col copy Article Copy --checkpoint shared {SMALL}", BATCH, 2),
    "partitioned": Job(
        "col backup Article -o out --cluster-label example --partition 0/2 --run-id night --checkpoint shared", "", 0
    ),
    "standby": Job("col copy Article Copy --sync", "", 0),
}


def lose_many_collections(world):
    """Saves enough collections in `in` for a checkpoint of their restore to have packs, and deletes them."""
    article = json.loads(Path(__file__).with_name("server.json").read_text())[0]
    names = [f"Shelf{number}" for number in range(32)]
    for number, name in enumerate(names, 1):
        objects = [{"tenant": "", "numbers": [number]}]
        world.create(article | {"definition": article["definition"] | {"class": name}, "objects": objects})
    world.output(f"col backup Shelf* -o in --compression zstd {world.label()}")
    for path in [*world.root.glob("in/.*"), world.root / "state"]:
        remove(path)
    for name in [*names, "Article", "Author"]:
        world.request("DELETE", f"/v1/schema/{name}")


STATES_SINCE_1D5E8D88 = {
    "packs": Job(f"col restore --all --from in --checkpoint shared {SMALL}", BATCH, 16, prepare=lose_many_collections),
}
STATES_BY_COMMIT = {"91d56b5f": STATES, "5044785b": STATES_SINCE_1D5E8D88}
BACKUP_OF_ALL = f"col backup --all -o out --cluster-label example {SMALL}"
AUTHOR_PAGE = r"GET /v1/objects\?class=Author.*limit=4"


def stop_at_author(world):
    """Adds a third collection, and kills a backup of all at the second, with which the next run then begins."""
    article = json.loads(Path(__file__).with_name("server.json").read_text())[0]
    world.create(article | {"definition": article["definition"] | {"class": "Book"}})
    world.job = Job(BACKUP_OF_ALL, AUTHOR_PAGE, 1)
    world.run(BACKUP_OF_ALL)
    world.seen = 0
    time.sleep(1)


STATES_BY_COMMIT["17170989"] = {"turned-run": Job(f"{BACKUP_OF_ALL} --restart", AUTHOR_PAGE, 2, prepare=stop_at_author)}


def after(world, pattern, action):
    """Runs `action` once, when the server has processed the first request that matches `pattern`."""
    relay, pending = world.relay, [action]

    def relay_and_act(method, path, body):
        answer = relay(method, path, body)
        if pending and re.match(pattern, f"{method} {path}"):
            pending.pop()()
        return answer

    world.relay = relay_and_act


def change_replies(world, pattern, change):
    """Lets `change` edit the JSON of each successful reply to a request that matches `pattern`."""
    relay = world.relay

    def relay_and_change(method, path, body):
        status, reply = relay(method, path, body)
        if status == 200 and re.match(pattern, f"{method} {path}"):
            change(parsed := json.loads(reply))
            reply = json.dumps(parsed).encode()
        return status, reply

    world.relay = relay_and_change


def allow_time_to_live(world):
    """Keeps the times to live in `world.lifetimes`, because the command `sandbox` refuses them."""
    relay = world.relay

    def relay_without_time_to_live(method, path, body):
        if re.fullmatch(r"(POST|PUT) /v1/schema(/\w+)?", f"{method} {path}"):
            definition = json.loads(body)
            if settings := definition.pop("objectTtlConfig", None):
                world.lifetimes[definition["class"]] = settings
            body = json.dumps(definition).encode()
        return relay(method, path, body)

    def show(reply):
        for definition in reply.get("classes", [reply]):
            world.add_time_to_live(definition)

    world.relay = relay_without_time_to_live
    change_replies(world, r"(GET|POST|PUT) /v1/schema(/\w+)?$", show)


def create_memos(world, *properties, **settings):
    properties = [{"name": "title", "dataType": ["text"]}, *properties]
    definition = {"class": "Memo", "vectorizer": "none", "vectorIndexType": "flat", "properties": properties}
    assert world.relay("POST", "/v1/schema", json.dumps(definition | settings).encode())[0] == 200


def create_expiring_memos(world, seconds, hides):
    allow_time_to_live(world)
    lifetime = {"enabled": True, "deleteOn": "_creationTimeUnix", "defaultTtl": seconds, "filterExpiredObjects": hides}
    create_memos(world, objectTtlConfig=lifetime, invertedIndexConfig={"indexTimestamps": True})


def expire_memos(world):
    """Of the memos 1 to 16, the first six have expired, but only by the server's clock."""
    create_expiring_memos(world, 3600, hides=True)
    world.write("Memo", "", range(1, 7))
    time.sleep(10)
    world.write("Memo", "", range(7, 17))
    world.seconds_ahead = 3600 - 8


def refer_to_expired_memos(world):
    expire_memos(world)
    world.call("POST", "/v1/schema", {"class": "Review", "properties": [{"name": "of", "dataType": ["Memo"]}]})


def write_as_application(world):
    """As soon as `Copy` exists, an application writes its own version of object 2."""
    after(world, "POST /v1/schema$", lambda: world.write("Copy", "", [-2]))


def limit_a_batch(world):
    """The first batch meets a rate limit."""
    relay, refusals = world.relay, [(429, b"{}")]
    world.relay = lambda *request: refusals.pop() if refusals and " ".join(request[:2]).startswith(BATCH) else relay(*request)


def cut_power(world):
    """The server restarts after the first write of references, and has lost those of the note 1."""

    def restart():
        world.write("Note", "active", [1])
        restart_server(world)

    lose_everything(world)
    world.seconds_ahead = 5  # The note gets an update time from before the references, by the server's clock.
    after(world, "POST /v1/batch/references", restart)


def leave_dead_reference(world):
    create_memos(world, {"name": "next", "dataType": ["Memo"]}, invertedIndexConfig={"indexNullState": True})
    world.write("Memo", "", [1, 91])
    world.write("Memo", "", [2], next=beacons("Memo", 91))
    world.write("Memo", "", range(3, 10), next=beacons("Memo", 1))
    world.request("DELETE", f"/v1/objects/Memo/{uuid.UUID(int=91)}")


def bring_target_too_late(world):
    """An application writes the missing memo after the restore has referred to it."""
    world.request("DELETE", "/v1/schema/Memo")
    after(world, "POST /v1/batch/references", lambda: world.write("Copy", "", [91]))


def lose_author(world):
    for path in ("aliases/Live", "schema/Note", f"objects/Author/{uuid.UUID(int=21)}"):
        world.request("DELETE", f"/v1/{path}")


def back_up_to_vault(world, words="Article", code=0):
    ended, found = world.run(f"col backup {words} -o vault {world.label()}")
    assert found == code, (found, ended)
    for path in [*world.root.glob("vault/.*.report.html"), world.root / "state"]:
        remove(path)
    time.sleep(1)


def share_a_label(world):
    """Two servers with the same label take turns in saving `Article`."""
    with World(world.options) as other:
        for server in (world, other, world):
            world.relay = server.request
            back_up_to_vault(world)


def lose_newest_archive(world):
    for _ in range(2):
        back_up_to_vault(world)
    remove(max(world.root.glob("vault/Article_*")))


def thin_standby(world):
    """Makes a standby of `Note`, whose inactive tenant then loses an object."""
    world.output(f"{COPY} --sync")
    remove(world.root / "state/elysiactl/jobs")
    world.set_inactive("Note", ["cold"], "HOT")
    world.request("DELETE", f"/v1/objects/Note/{uuid.UUID(int=7)}?tenant=cold")
    world.set_inactive("Note", ["cold"], "COLD")


# These have kept an object of an application, recorded the server's uptime, or thinned an inactive tenant.
RESTORE_ARTICLES = f"col restore in/Article.json.zst --name Copy --verify {SMALL}"
JOBS_BY_COMMIT["7ffc802b"] = {
    "restore-foreign": Job(RESTORE_ARTICLES, BATCH, 3, (ARTICLES,), spoil=write_as_application),
    "copy-foreign": Job(f"col copy Article Copy --verify {SMALL}", BATCH, 3, spoil=write_as_application),
    "clear-thinned": Job(f"col clear Note --ids @ids.txt --activate-tenants --force {SMALL}", "GET .*vector&tenant=cold", 1),
}
STAGED_BY_COMMIT["7ffc802b"] = {"merge": staged(f"{RESTORE} --merge --verify", "[objects] references", change_notes)}

# Each of these has recorded something that its resume cannot find out again, or needs a test of its own.
MEMOS = "col backup Memo -o in --compression zstd"
RESTORE_MEMOS = f"col restore in/Memo.json.zst --name Copy {SMALL}"
FINDINGS = {
    "expired": Job(f"{RESTORE_MEMOS} --verify", BATCH, 1, (MEMOS,), prepare=expire_memos),
    "referred": Job(f"col backup Memo -o out {SMALL}", PAGE, 2, prepare=refer_to_expired_memos),
    "outdated": Job(
        RESTORE_MEMOS, "", 1, (MEMOS,), prepare=leave_dead_reference, spoil=bring_target_too_late, once="outdated-", code=3
    ),
    "undone": replace(staged(f"{RESTORE} in/Author.json.zst", "", cut_power), count=1, once="undone writes", code=13),
    "unlinked": replace(staged(RESTORE, "", lose_author), request="POST /v1/aliases", count=1, once="missing-targets", code=3),
    "doubtful": Job(f"col restore --from vault --latest Article --name Copy {SMALL}", BATCH, 2, spoil=share_a_label, code=3),
    "superseded": Job("backups drill Article --from vault --same-cluster", BATCH, 1, spoil=lose_newest_archive, code=13),
    "thinned": Job(f"{COPY} --sync {SMALL}", "DELETE /v1/", 1, spoil=thin_standby),
}


def replicate_without_counts(world):
    """`Article` has three replicas, on a server that is too old to count by a majority."""

    def triple(nodes):
        nodes[:] = [nodes[0] | {"name": f"node{number}"} for number in (1, 2, 3)]

    def replicate(shards):
        for shard in shards:
            shard["per_node_status"] = {f"node{number}": shard["status"] for number in (1, 2, 3)}

    change_replies(world, "GET /v1/schema/Article/shards", replicate)
    change_replies(world, "GET /v1/nodes", lambda it: triple(it["nodes"]))
    change_replies(world, "GET /v1/cluster/statistics", lambda it: triple(it["statistics"]))
    change_replies(world, "GET /v1/meta", lambda it: it.update(version="1.32.0"))
    change_replies(world, "GET /v1/schema/Article$", lambda it: it["replicationConfig"].update(factor=3))


def leave_unmeasured_archives(world):
    replicate_without_counts(world)
    back_up_to_vault(world, code=3)
    assert world.run(f"col backup Article -o vault {world.label()}")[1] == 3


def leave_referred_archive(world):
    refer_to_expired_memos(world)
    back_up_to_vault(world, "Memo")
    for name in ("Review", "Memo"):
        world.request("DELETE", f"/v1/schema/{name}")


def leave_deleted_archives(world):
    """The newest archive of `Article` was damaged and then deleted. An encrypted one with a part of `Author` is lost."""
    for _ in range(2):
        back_up_to_vault(world, "--all")
    damaged = max(world.root.glob("vault/Article_*"))
    damaged.write_bytes(damaged.read_bytes().replace(b'"14"', b'"41"'))
    world.run(f"col verify vault/{damaged.name}")
    world.output(f"backups rm {damaged.name} --from vault --force")
    (world.root / "ids.txt").write_text(f"{uuid.UUID(int=21)}\n")
    back_up_to_vault(world, f"Author --ids @ids.txt --encrypt-to {RECIPIENT}")
    remove(max(world.root.glob("vault/Author_*")))


def leave_shortened_standby(world):
    """The source's time to live was shortened from fifty years to an hour, and a sync has held that back."""
    create_expiring_memos(world, 50 * 365 * 86400, hides=False)
    world.write("Memo", "", range(1, 21))
    world.output("col copy Memo Copy --sync")
    world.lifetimes["Memo"] = world.lifetimes["Memo"] | {"defaultTtl": 3600}
    assert world.run("col copy Memo Copy --sync")[1] == 3
    remove(world.root / "state/elysiactl/jobs")


def leave_finished_copy(world):
    """A copy that has met a rate limit, and kept an object of an application."""
    write_as_application(world)
    limit_a_batch(world)
    world.output("col copy Article Copy")


def leave_encrypted_checkpoint(world):
    back_up_to_vault(world, f"Article --encrypt-to {RECIPIENT}")
    shutil.copy(TEST_KEY, world.root)
    after(world, BATCH, lambda: world.child.terminate())
    words = f"col restore --from vault --latest Article --name Copy --decrypt-with test.key --checkpoint shared {SMALL}"
    assert world.run(words)[1] == 4
    for name in ("state", "test.key", "vault"):
        remove(world.root / name)


REMAINS = {
    "unmeasured": leave_unmeasured_archives,
    "referred": leave_referred_archive,
    "deleted": leave_deleted_archives,
    "shortened": leave_shortened_standby,
    "kept": leave_finished_copy,
    "encrypted": leave_encrypted_checkpoint,
}


def leave_unmeasured_run(world):
    replicate_without_counts(world)
    assert world.run(f"col backup --all -o vault {world.label()}")[1] == 3


def leave_unmeasured_copy(world):
    replicate_without_counts(world)
    assert world.run("col copy Article Copy --replication-factor 1")[1] == 3


def leave_restarted_backup(world):
    """Three unmeasured backups. The third is a restart of the second."""
    leave_unmeasured_archives(world)
    time.sleep(1)
    assert world.run(f"col backup Article -o vault {world.label()}")[1] == 3
    remove(world.root / "state")


def leave_damaged_restore(world):
    """The restore of the newer of two archives has stopped, because that one is damaged."""
    for _ in range(2):
        back_up_to_vault(world)
    damaged = max(world.root.glob("vault/Article_*"))
    damaged.write_bytes(damaged.read_bytes().replace(b'"14"', b'"41"'))
    world.request("DELETE", "/v1/schema/Article")
    ended, code = world.run("col restore --from vault --latest Article")
    assert code == 13, (code, ended)


REMAINS_BY_COMMIT = {
    "85151deb": {"damaged": leave_damaged_restore},
    "7ffc802b": REMAINS,
    "3aae6228": {
        "unmeasured-run": leave_unmeasured_run,
        "unmeasured-copy": leave_unmeasured_copy,
        "restarted": leave_restarted_backup,
    },
}


def set_shard_status(world, status):
    shard = world.call("GET", "/v1/schema/Article/shards")[0]["name"]
    world.call("PUT", f"/v1/schema/Article/shards/{shard}", {"status": status})


def write_after_switch(world):
    """After the switch, the source accepts a write and gets a new property."""

    def disturb():
        set_shard_status(world, "READY")
        world.write("Article", "", [91])
        world.call("POST", "/v1/schema/Article/properties", {"name": "late", "dataType": ["text"]})

    world.call("POST", "/v1/aliases", {"alias": "Live", "class": "Article"})
    after(world, "POST /v1/aliases", disturb)


def unblock_during_read(world):
    """The shard accepts writes for longer than the half minute after which a backup looks at it."""

    def unblock():
        set_shard_status(world, "READY")
        time.sleep(16)

    after(world, PAGE, unblock)
    after(world, PAGE + ".*after=", lambda: time.sleep(16))
    after(world, PAGE + f".*after={uuid.UUID(int=12)}", lambda: set_shard_status(world, "READONLY"))


def start_filling(world):
    """A restore into `Article` is unfinished when the backup starts. It is not part of the recording."""
    world.request("DELETE", "/v1/schema/Article")
    world.job = Job("", BATCH, 3)
    world.run(f"col restore in/Article.json.zst {SMALL}")
    world.seen = 0
    (restore,) = world.root.glob("state/elysiactl/jobs/*/state.json")
    after(world, PAGE, lambda: remove(restore.parent))


def use_activated_tenant(world):
    """An application writes to the tenant that the backup has activated, a second later by the server's clock."""

    def write():
        time.sleep(1)
        world.write("Note", "cold", [91])

    after(world, "PUT /v1/schema/Note/tenants", write)


def deactivate_during_read(world):
    world.set_inactive("Note", ["cold"], "HOT")
    after(world, PAGE + ".*tenant=cold", lambda: world.set_inactive("Note", ["cold"], "COLD"))


def lose_a_node(world):
    replicate_without_counts(world)
    change_replies(world, "GET /v1/cluster/statistics", lambda it: it["statistics"][2].update(status="UNAVAILABLE"))
    change_replies(world, "GET /v1/schema/Article/shards", lambda it: it[0]["per_node_status"].pop("node3"))


def restart_server(world):
    change_replies(world, "GET /v1/cluster/statistics", lambda it: it["statistics"][0].update(initialLastAppliedIndex=3))


def hide_for_good(world):
    """The alias is lost with `Article`. The server restarts after the first batch, and no repair lets searches find object 8."""

    def hide(reply):
        for hits in ((reply.get("data") or {}).get("Get") or {}).values():
            hits[:] = [it for it in hits if it.get("_additional", {}).get("id") != str(uuid.UUID(int=8))]

    world.request("DELETE", "/v1/aliases/Live")
    after(world, BATCH, lambda: restart_server(world))
    change_replies(world, "POST /v1/graphql", hide)


def create_unchecked_graph(world):
    """No search can find the islands of this graph, so a restore flushes it after each batch."""
    create_memos(world, vectorIndexType="hnsw", vectorIndexConfig={"distance": "dot"})
    world.write("Memo", "", range(1, 11))


def refuse_flushes(world):
    """The API key may not delete, and the server restarts after the first batch."""
    relay = world.relay
    world.relay = lambda method, *rest: (403, b"{}") if method == "DELETE" else relay(method, *rest)
    after(world, BATCH, lambda: restart_server(world))


def create_bare_copy(world):
    """`Copy` lacks the property of `Article`."""
    return world.call("POST", "/v1/schema", {"class": "Copy", "vectorizer": "none"})


def create_copy_with_extra_vector(world):
    definition = create_bare_copy(world)
    extra = {"vectorizer": {"none": {}}, "vectorIndexType": "flat"}
    world.call("PUT", "/v1/schema/Copy", definition | {"vectorConfig": {"extra": extra}})


def copy_journal_at_first_batch(world):
    create_bare_copy(world)
    jobs = world.root / "state/elysiactl/jobs"
    change_replies(world, BATCH, lambda _: time.sleep(1))  # The state then has the number of a later commit.
    after(world, BATCH, lambda: shutil.copytree(next(jobs.glob("*/journal")), world.root.with_name("journal")))


def roll_back_journal(world):
    (journal,) = world.root.glob("state/elysiactl/jobs/*/journal")
    remove(journal)
    world.root.with_name("journal").rename(journal)


def refuse_drill(world):
    back_up_to_vault(world)
    relay = world.relay
    world.relay = lambda *request: (401, b"{}") if " ".join(request[:2]).startswith(BATCH) else relay(*request)
    after(world, "DELETE /v1/schema/", lambda: setattr(world, "relay", relay))


def save_base(world):
    world.output(f"col backup Article -o out --differential --encrypt-to {RECIPIENT} {world.label()}")
    for path in [*world.root.glob("out/.*.report.html*"), world.root / "state/elysiactl/jobs"]:
        remove(path)
    time.sleep(1)
    world.write("Article", "", [-2])


def restore_older_archive(world):
    """`Article` is edited and saved, and then an archive from before that edit is restored."""
    time.sleep(1)
    world.write("Article", "", [-2])
    world.backup(f"col backup Article -o in --compression zstd {world.label()}", "Edited.json.zst")
    for path in [*world.root.glob("in/.*"), world.root / "state"]:
        remove(path)
    world.request("DELETE", "/v1/schema/Article")
    world.output("col restore in/Article.json.zst")


# Each of these is killed as soon as it has the note in `once`, or has its notes from the start.
MIGRATION = f"col copy Article Copy --block-writes --force {SMALL}"
BLOCKED_BACKUP = f"col backup Article -o out --block-writes --block-writes-at-most 1h {SMALL}"
SKIPPING_BACKUP = f"col backup Note -o out --skip-inactive {SMALL}"
FORCED_COPY = f"col copy Article Copy --merge --force-schema --verify --force {SMALL}"
DRILL = "backups drill Article --from vault --same-cluster"
FINDINGS_BY_COMMIT = {
    "7ffc802b": FINDINGS,
    "85151deb": {
        "left-blocked": Job(f"{MIGRATION} --leave-blocked", BATCH, 2),
        "late-writes": Job(
            f"{MIGRATION} --leave-blocked --switch-alias Next", "", 1, spoil=write_after_switch, once="NotCopied", code=3
        ),
        "drained": Job(f"{MIGRATION} --switch-alias Next", "", 1, spoil=write_after_switch, once="damage by block", code=3),
        "unblocked": Job(BLOCKED_BACKUP, "", 1, spoil=unblock_during_read, once="read while blocked", code=3),
        "filling": Job(f"col backup Article -o out {SMALL}", PAGE, 2, (ARTICLES,), spoil=start_filling, code=3),
        "selected": Job(f"col backup Note -o out --tenant a* {SMALL}", PAGE, 1),
        "used": Job(f"col backup Note -o out --activate-tenants {SMALL}", "", 1, spoil=use_activated_tenant, once="used by others"),
        "cut-short": Job(SKIPPING_BACKUP, "", 1, spoil=deactivate_during_read, once="tenant cut short"),
        "repeating": Job(SKIPPING_BACKUP, "", 1, spoil=deactivate_during_read, once="repeat because"),
        "repeated": Job(SKIPPING_BACKUP, "", 1, spoil=deactivate_during_read, once="read again"),
        "degraded": Job(f"col backup Article -o out --allow-degraded {SMALL}", "", 1, spoil=lose_a_node, once="degraded", code=3),
        "differential": Job(
            f"col backup Article -o out --differential --encrypt-to {RECIPIENT} --verify {SMALL}",
            "",
            1,
            spoil=save_base,
            once="published",
        ),
        "unfindable": Job(
            f"col restore in/Article.json.zst --verify {SMALL}",
            "POST /v1/aliases",
            1,
            (ARTICLES,),
            prepare=add_alias,
            spoil=hide_for_good,
            once='"searches"',
            code=13,
        ),
        "islands": Job(RESTORE_ARTICLES, BATCH, 3, (ARTICLES,), spoil=hide_a_note, again=("",), once="damaged graphs"),
        "unflushed": Job(
            RESTORE_MEMOS, "", 1, (MEMOS,), prepare=create_unchecked_graph, spoil=refuse_flushes, once="without flush", code=3
        ),
        "found-active": Job(
            f"{RESTORE} --name Note --merge --verify --force {SMALL}",
            BATCH,
            2,
            (NOTES,),
            spoil=import_notes,
            again=("",),
            once="found active",
        ),
        "rolled-back": Job(
            f"col restore in/Article.json.zst --name Copy --merge --force-schema --force {SMALL}",
            BATCH,
            3,
            (ARTICLES,),
            spoil=copy_journal_at_first_batch,
            meanwhile=roll_back_journal,
            again=(BATCH,),
        ),
        "forced": Job(f"{FORCED_COPY} --revectorize", BATCH, 2, spoil=create_bare_copy),
        "extra-vector": Job(FORCED_COPY, BATCH, 2, spoil=create_copy_with_extra_vector),
        "drilled": Job(DRILL, "DELETE /v1/schema/", 1, spoil=back_up_to_vault, once="results recorded"),
        "abandoned": Job(DRILL, "DELETE /v1/schema/", 1, spoil=refuse_drill, once="abandoned"),
    },
    "e12ee846": {
        "restored": Job(
            f"col restore in/Edited.json.zst --name Article --merge --on-conflict newer --force {SMALL}",
            "",
            1,
            (ARTICLES,),
            spoil=restore_older_archive,
            once="kept restored objects",
            code=3,
        ),
    },
}


SPELLINGS = {"Upper": lambda it: str(it).upper(), "Bare": lambda it: it.hex, "UpperBare": lambda it: it.hex.upper()}


def create_spelled(world, name="Upper"):
    """Creates a collection whose ids have the spelling that its name tells."""
    world.call("POST", "/v1/schema", {"class": name, "vectorizer": "none", "vectorIndexType": "flat"})
    objects = [
        {"class": name, "id": SPELLINGS[name](uuid.UUID(int=n)), "properties": {"title": str(n)}, "vector": [n, 0.5]}
        for n in range(10, 16)
    ]
    world.call("POST", "/v1/batch/objects", {"objects": objects})


def delete_collections(world, *names):
    for name in names:
        world.request("DELETE", f"/v1/schema/{name}")


def leave_documents(world):
    """A document for each spelling of ids, and one with only a schema."""
    for name in SPELLINGS:
        create_spelled(world, name)
        world.backup(f"col backup {name} -o in {world.label()}", f"{name}.json")
    world.backup(f"col backup Article -o in --schema-only {world.label()}", "Schema.json")
    for path in [*world.root.glob("in/.*"), world.root / "state"]:
        remove(path)
    delete_collections(world, "Article", "Author", *SPELLINGS)


def back_up_around_drop(world, tenants, flags):
    """Saves `Memo` before and after it loses one of two named vectors. Its object identifies it, also in a test."""
    delete_collections(world, "Article", "Author")
    create_memos(world, multiTenancyConfig={"enabled": True})
    vectors = {name: {"vectorizer": {"none": {}}, "vectorIndexType": "flat"} for name in ("kept", "old")}
    world.call("PUT", "/v1/schema/Memo", world.call("GET", "/v1/schema/Memo") | {"vectorConfig": vectors})
    world.call("POST", "/v1/schema/Memo/tenants", [{"name": f"t{number}"} for number in range(tenants)])
    world.write("Memo", "t0", [1])
    back_up_to_vault(world, f"Memo {flags}")
    assert world.request("DELETE", "/v1/schema/Memo/vectors/old/index")[0] == 200
    back_up_to_vault(world, f"Memo {flags}")


def leave_accepted_drop(world):
    back_up_around_drop(world, 1, f"--encrypt-to {RECIPIENT}")
    world.output(f"backups prune --from vault --accept-loss {min(world.root.glob('vault/Memo_*')).name} --force")
    for path in world.root.glob("vault/.*.report.html.age"):
        remove(path)


def leave_summaries(world):
    """Only an archive with more than a thousand tenants has a summary."""
    back_up_around_drop(world, 1001, "--compression zstd")
    delete_collections(world, "Memo")
    for path in world.root.glob("vault/.*.report.json"):
        remove(path)


def leave_spared_archive(world):
    """`Article` has 14 objects, is created again with 9, and then has 6. So no backup has half of the one before."""
    article = json.loads(Path(__file__).with_name("server.json").read_text())[0]
    back_up_to_vault(world, "Article --verify")
    delete_collections(world, "Article", "Author")
    world.create(article | {"objects": [{"tenant": "", "numbers": range(1, 10)}]})
    back_up_to_vault(world, "Article --verify --keep-last 1")
    for number in (7, 8, 9):
        world.request("DELETE", f"/v1/objects/Article/{uuid.UUID(int=number)}")
    back_up_to_vault(world, "Article --verify --keep-last 1")


def leave_retired_collection(world):
    back_up_to_vault(world, "--all")
    world.output("backups prune Author --from vault --retire --force")


REMAINS_BY_COMMIT["9c684dd9"] = {
    "documents": leave_documents,
    "dropped": leave_accepted_drop,
    "summarised": leave_summaries,
    "spared": leave_spared_archive,
    "retired": leave_retired_collection,
}


def lose_roles(world):
    """Saves `Article`, a role with an ambiguous pattern, and a user who expires. The server then loses all three."""
    relay = world.relay
    permission = {"action": "read_data", "data": {"collection": "Art..*", "tenant": "*", "object": "*"}}
    lists = {
        "/v1/authz/roles": [{"name": "admin"}, {"name": "shop", "permissions": [permission]}],
        "/v1/authz/roles/shop/user-assignments": [{"userId": "guest", "userType": "db_user"}],
        "/v1/users/db": [{"userId": "guest", "dbUserType": "db_user", "active": True, "expiresAt": "2999-01-02T03:04:05.678Z"}],
    }

    def relay_with_roles(method, path, body):
        if not path.startswith(("/v1/authz/", "/v1/users/db")):
            return relay(method, path, body)
        return (404, b"") if "no_such_name" in path else (200, json.dumps(lists.get(path, [])).encode())

    world.relay = relay_with_roles
    back_up_to_vault(world, "--all --with-access")
    lists = {"/v1/authz/roles": [{"name": "admin"}]}
    delete_collections(world, "Article")


def empty_a_limit(world):
    """The variable with the tags to keep is empty. The test resumes without it."""
    back_up_to_vault(world, "Article --verify")
    world.variables["ELYSIACTL_KEEP_TAG"] = ""


def change_schema_for_a_batch(world):
    definition = world.call("GET", "/v1/schema/Copy")
    indexes = definition["invertedIndexConfig"] | {"cleanupIntervalSeconds": 61}
    world.call("PUT", "/v1/schema/Copy", definition | {"invertedIndexConfig": indexes})
    after(world, BATCH, lambda: world.call("PUT", "/v1/schema/Copy", definition))


def write_uneven_rows(world):
    """Only the first row has `shelf`, and only the last one equals its object."""
    world.call("POST", "/v1/schema/Article/properties", {"name": "shelf", "dataType": ["text"]})
    numbers = [*range(-1, -14, -1), 14]
    rows = [{"id": str(uuid.UUID(int=abs(n))), "properties": {"title": str(n)}, "vector": [n, 0.5]} for n in numbers]
    rows[0]["properties"]["shelf"] = "top"
    (world.root / "uneven.jsonl").write_text("".join(json.dumps(it) + "\n" for it in rows))


def outdate_standby(world):
    """Makes a standby of `Article`, which then loses the object 1 and gains 91."""
    world.output("col copy Article Copy --sync")
    remove(world.root / "state/elysiactl/jobs")
    world.request("DELETE", f"/v1/objects/Article/{uuid.UUID(int=1)}")
    world.write("Article", "", [91])


def restart_during_sync(world):
    outdate_standby(world)
    after(world, BATCH, lambda: restart_server(world))


def restart_before_sync(world):
    """The sync then records an uptime that the server of a test does not have."""
    outdate_standby(world)
    restart_server(world)


SYNC = f"col copy Article Copy --sync {SMALL}"
FINDINGS_BY_COMMIT["9c684dd9"] = {
    "spelled": Job(f"col backup Upper -o out {SMALL}", PAGE, 1, spoil=create_spelled, once="spelling of ids"),
    "without-roles": Job(f"col restore --all --from vault {SMALL}", BATCH, 2, spoil=lose_roles, keeps="Article", code=3),
    "unreadable-limit": Job(f"col backup Article -o vault --verify --keep-last 1 {SMALL}", PAGE, 2, spoil=empty_a_limit, code=3),
    "changed-schema": Job(
        f"col restore in/Article.json.zst --name Copy {SMALL}",
        BATCH,
        2,
        (ARTICLES,),
        meanwhile=change_schema_for_a_batch,
        again=(BATCH,),
    ),
    "named": Job(f"col restore uneven.jsonl --name Article --merge --force {SMALL}", BATCH, 1, spoil=write_uneven_rows),
    "met-outage": Job(SYNC, "", 1, spoil=restart_during_sync, once='"has_met_outage":true'),
    "unconfirmed": Job(SYNC, "GET /v1/cluster/statistics", 2, spoil=restart_before_sync, once='"unconfirmed"'),
}

# A checkpoint stores the length of each text, so paths and their placeholder have this fixed length.
ROOT_LENGTH = 120

ARCHIVES = {
    "document.json": "",
    "document.json.gz": "--compression gzip",
    "document.json.zst": "--compression zstd",
    "document.json.lz4": "--compression lz4",
    "folder-none": "--format jsonl --compression none",
    "folder-zstd": "--format jsonl --compression zstd",
    "folder-parquet": "--format parquet",
}

# What the tests replace with their own time, so that a job is not too old to be continued. Some notes stay, because they are
# compared with the recorded times of objects.
KEPT_TIMES = ("running at", "undoing at", "references began", "references began 1", "archive time", "writes began", "writes ended")
MOMENTS = {
    r'"\d{4}-\d\d-\d\dT[\d:.]+Z"': '"{now}"',
    "".join(f'(?<!{it}": )' for it in KEPT_TIMES) + r'"\d{10}(000|999)"': r'"{seconds}\1"',
    r'"among":"[^"]*"': '"among":"another boot"',
}


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    path.unlink(missing_ok=True)


class Proxy(http.server.BaseHTTPRequestHandler):
    """Forwards requests to the sandbox, and kills the program at the chosen one."""

    def forward_unless_killed(self):
        """One request at a time, so that none reaches the sandbox after the chosen one."""
        with self.server.world.lock:
            if not self.server.world.is_killed:
                self.forward()

    def forward(self):
        world = self.server.world
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        status, reply = world.relay(self.command, self.path, body)
        if world.unfindable and self.command == "PATCH" and world.unfindable in self.path:
            world.unfindable = None
        if world.unfindable and b"nearVector" in body:
            hits = json.loads(reply)["data"]["Get"]["found"]
            hits = [it for it in hits if it["_additional"]["id"] != world.unfindable]
            reply = json.dumps({"data": {"Get": {"found": hits}}}).encode()
        stage, request = world.stage(), f"{self.command} {self.path}"
        world.requests.setdefault(stage, []).append(request)
        if world.job and world.job.stage == stage and re.match(world.job.request, request) and world.has_recorded():
            world.seen += 1
            if world.seen == world.job.count and any(world.job in it.values() for it in STATES_BY_COMMIT.values()):
                world.child.terminate()
            elif world.seen == world.job.count:
                world.child.kill()
                world.is_killed = True
                return
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(reply)))
            self.end_headers()
            self.wfile.write(reply)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = forward_unless_killed

    def date_time_string(self, timestamp=None):
        return super().date_time_string(time.time() + self.server.world.seconds_ahead)

    def log_message(self, *_):
        pass


class World:
    """A sandbox with the collections of `server.json`, and a folder in which the released program runs."""

    def __init__(self, options):
        self.options, self.job, self.seen, self.child = options, None, 0, None
        self.unfindable = None  # the id of an object that searches miss until it is written
        self.lock, self.is_killed = threading.Lock(), False
        self.requests = {}  # Each stage has the list of its requests.
        self.relay = self.request  # This answers the program's requests.
        self.seconds_ahead = 0  # This is added to the time in the replies.
        self.lifetimes = {}
        self.variables = {}  # The program gets these in its environment.

    def __enter__(self):
        self.root = Path(f"{Path(tempfile.mkdtemp()).resolve()}/".ljust(ROOT_LENGTH, "_"))
        self.root.mkdir()
        self.messages = self.root.with_name("messages")
        words = [self.options.sandbox, "sandbox", "--port", "0", "--json"]
        self.sandbox = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env={})
        started = json.loads(self.sandbox.stdout.readline())
        self.address, self.grpc = started["url"].removeprefix("http://"), started["grpc_url"]
        self.proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
        self.proxy.world = self
        self.url = f"http://127.0.0.1:{self.proxy.server_port}"
        threading.Thread(target=self.proxy.serve_forever, daemon=True).start()
        for collection in json.loads(Path(__file__).with_name("server.json").read_text()):
            self.create(collection)
        return self

    def __exit__(self, *_):
        self.proxy.shutdown()
        self.sandbox.kill()
        self.sandbox.wait()
        shutil.rmtree(self.root.parent)

    def request(self, method, path, body=b""):
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection:
            connection.request(method, path, body, {"content-type": "application/json"})
            reply = connection.getresponse()
            return reply.status, reply.read()

    def call(self, method, path, body=None):
        status, reply = self.request(method, path, json.dumps(body) if body else b"")
        assert status == 200, (path, reply)
        return json.loads(reply)

    def has_recorded(self):
        """True if the job has recorded what its kill waits for."""
        files = list(self.root.glob("state/elysiactl/*/*/*")) if self.job.once else []
        states = [it.read_text() for it in files if it.name in ("state.json", "record.json")]
        return self.job.once in " ".join([it.name for it in files] + states)

    def add_time_to_live(self, definition):
        if definition["class"] in self.lifetimes:
            definition["objectTtlConfig"] = self.lifetimes[definition["class"]]

    def stage(self):
        """The current pass of the job, or else the first of its stages whose name the journal lacks."""
        job, folders = self.job, list(self.root.glob("state/elysiactl/jobs/[0-9a-f]*/journal"))
        if not (job and job.stages and folders):
            return ""
        phase = json.loads(folders[0].with_name("state.json").read_text())["stage"]
        if phase.startswith("moving"):
            # The state keeps this phase during both passes and the next stage, so only the messages tell them apart.
            _, has_references, later = self.messages.read_text().partition("writing the references\n")
            if not later:
                return "references" if has_references else "objects"
        elif phase not in ("preparing", "finishing"):
            return ""
        journal = b"".join(it.read_bytes() for it in folders[0].rglob("*") if it.is_file())
        for stage in re.findall(r"[\w-]+", job.stages):
            if stage in ("objects", "references"):
                if phase == "preparing":
                    break
            elif bytes([len(stage)]) + stage.replace("-", " ").encode() not in journal:
                return stage
        return ""

    def set_inactive(self, name, tenants, status):
        if tenants:
            self.call("PUT", f"/v1/schema/{name}/tenants", [{"name": it, "activityStatus": status} for it in tenants])

    def create(self, collection):
        name = self.call("POST", "/v1/schema", collection["definition"])["class"]
        for batch in collection["objects"]:
            tenant = batch["tenant"]
            if tenant:
                self.call("POST", f"/v1/schema/{name}/tenants", [{"name": tenant}])
            self.write(name, tenant, batch["numbers"])
        self.set_inactive(name, collection["inactive"], "COLD")

    def write(self, name, tenant, numbers, **references):
        objects = [
            {"class": name, "id": str(uuid.UUID(int=abs(n))), "properties": {"title": str(n)} | references, "vector": [n, 0.5]}
            | ({"tenant": tenant} if tenant else {})
            for n in numbers
        ]
        self.call("POST", "/v1/batch/objects", {"objects": objects})

    def collections(self):
        """The state of the server in the form of `server.json`."""
        found, aliases = [], self.call("GET", "/v1/aliases")["aliases"]
        for definition in self.call("GET", "/v1/schema")["classes"]:
            name = definition["class"]
            self.add_time_to_live(definition)
            vectors = definition.get("vectorConfig") or {}
            for dropped in [key for key, it in vectors.items() if it["vectorIndexType"] == "none"]:
                del vectors[dropped]  # No server creates a collection with a dropped vector.
            has_tenants = definition["multiTenancyConfig"]["enabled"]
            tenants = self.call("GET", f"/v1/schema/{name}/tenants") if has_tenants else []
            shards = [] if has_tenants else self.call("GET", f"/v1/schema/{name}/shards")
            inactive = [it["name"] for it in tenants if it["activityStatus"] == "COLD"]
            self.set_inactive(name, inactive, "HOT")
            batches, listing = {}, "/v1/objects?limit=99&include=vector"
            for tenant in [it["name"] for it in tenants] if has_tenants else [""]:
                page = self.call("GET", f"{listing}&class={name}" + (tenant and f"&tenant={tenant}"))
                for it in page["objects"] or []:
                    number = int(it["properties"]["title"])
                    batch = {"tenant": tenant, "created": it["creationTimeUnix"], "updated": it["lastUpdateTimeUnix"]}
                    if self.lifetimes.get(name, {}).get("filterExpiredObjects"):
                        del batch["updated"]  # The tests then give it new times, so that it has not expired.
                    batch |= {"vector": it["vector"]} if it["vector"] != [number, 0.5] else {}
                    links = {key: value for key, value in it["properties"].items() if key != "title"}
                    lists = {key: value for key, value in links.items() if isinstance(value, list)}
                    links |= {key: [{"beacon": link["beacon"]} for link in value] for key, value in lists.items()}
                    batch |= {"references": links} if links else {}
                    batches.setdefault(str(batch), batch | {"numbers": []})["numbers"].append(number)
            self.set_inactive(name, inactive, "COLD")
            found.append(
                {
                    "objects": list(batches.values()),
                    "aliases": [it["alias"] for it in aliases if it["class"] == name],
                    "tenants": [it["name"] for it in tenants],
                    "inactive": inactive,
                    "shards": [it["name"] for it in shards],
                    "is_blocked": any(it["status"] == "READONLY" for it in shards),
                    "definition": definition,
                }
            )
        return "[\n" + ",\n".join(json.dumps(it, separators=(",", ":")) for it in found) + "\n]\n"

    def run(self, words, **variables):
        environment = {"HOME": self.root, "XDG_STATE_HOME": self.root / "state", "WEAVIATE_URL": self.url}
        environment |= {"WEAVIATE_GRPC_URL": self.grpc, "ELYSIACTL_TRANSPORT": "rest"} | self.variables | variables
        environment |= {"ELYSIACTL_VERBOSE": "1"} if self.job and self.job.stages else {}
        self.is_killed = False
        with self.messages.open("w") as messages:
            pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": messages}
            self.child = subprocess.Popen([self.options.program, *words.split()], cwd=self.root, env=environment, **pipes)
        output, _ = self.child.communicate(timeout=120)
        return subprocess.CompletedProcess(words, None, output, self.messages.read_bytes()), self.child.returncode

    def output(self, words, **variables):
        ended, code = self.run(words, **variables)
        assert code == 0, (code, ended)
        return ended.stdout

    def label(self):
        """The flag that keeps the address of the server out of an archive, if the program has it."""
        return "--cluster-label example" if b"--cluster-label" in self.output("col backup --help") else ""

    def backup(self, words, name):
        """Runs a backup and gives its archive this name."""
        archive = self.root / self.output(words).decode().strip()
        return archive.rename(archive.with_name(name))

    def without_machine(self, record):
        """A record of a checkpoint with placeholders of the same lengths. The tests renew its checksum."""
        for value, placeholder in {str(self.root): "{root}", self.url: "{url}", self.grpc: "{grpc}"}.items():
            record = record.replace(value.encode(), placeholder.ljust(len(value), "_").encode())
        host = socket.gethostname().encode()
        for before in (b'"', bytes([len(host)])):
            record = record.replace(before + host, before + b"h" * len(host))
        return re.sub(rb"[0-9a-f-]{36}(?= pid:)", str(uuid.UUID(int=0)).encode(), record)

    def save(self, source, target):
        """Copies files. Texts get placeholders for this machine and this time, and journals are compressed."""
        own = {str(self.root): "{root}", self.url: "{url}", self.grpc: "{grpc}"}
        own[f'"{socket.gethostname()}"'] = '"{host}"'
        for path in (it for it in source.rglob("*") if it.is_file()):
            if path.name.startswith(".claim-") or path.name.endswith(".json.tmp") or ".readers" in path.parts:
                continue
            content, to = path.read_bytes(), target / path.relative_to(source)
            if content.startswith(b"elysiactl checkpoint") or path.match("shared/jobs/*/data/*"):
                content = self.without_machine(content)
            is_of_a_job = "state" in path.parts or path.name.endswith((".lease", ".report.json"))
            is_text = is_of_a_job and "journal" not in path.parts and path.name.endswith((".json", ".lease", "lock"))
            is_mark = path.suffix in (".awaited", ".restored") and not is_of_a_job
            if is_text or path.name == "config.toml" or is_mark or "unlinked" in path.parts:
                text = content.decode()
                for value, placeholder in own.items():
                    text = text.replace(value, placeholder)
                if path.name.endswith(("state.json", "run.json", ".lease")):
                    for pattern, placeholder in MOMENTS.items():
                        text = re.sub(pattern, placeholder, text)
                content = text.encode()
            # An archive keeps every byte, and so the address of the sandbox if it records one.
            is_archived = path.relative_to(source).parts[0] in ("vault", "saved", "out", "in")
            assert not any(value.encode() in content for value in own if not (is_archived and value == self.url)), path
            if "journal" in path.parts or is_of_a_job and path.suffix == ".restored":  # The tests take marks for texts.
                content, to = gzip.compress(content, mtime=0), to.with_name(to.name + ".packed")
            to.parent.mkdir(parents=True, exist_ok=True)
            to.write_bytes(content)


def set_up(world, job):
    if job.prepare:
        job.prepare(world)
    for words in job.before:
        world.backup(f"{words} {world.label()}", words.split()[2] + ".json.zst")
    for path in [*world.root.glob("in/.*"), world.root / "state"]:
        remove(path)
    for name in (it for it in INPUTS if it in job.words):
        (world.root / name).write_text(INPUTS[name])
    for name in {"Article", "Author", "Note"} - {*job.keeps.split(), *job.words.split()}:
        world.request("DELETE", f"/v1/schema/{name}")
    if job.spoil:
        job.spoil(world)


def record_job(options, job, target):
    with World(options) as world:
        set_up(world, job)
        words = f"{job.words} {world.label()}".strip() if job.words.startswith("col backup") else job.words
        world.job = replace(job, once="") if job.again else job
        ended, code = world.run(words, ELYSIACTL_JOURNAL_STORE=job.store)
        if code == 2:
            print(f"left out: {words}: {ended.stderr.decode().splitlines()[0]}")
            return
        for number, request in enumerate(job.again, 1):
            assert code == -9, (code, ended)
            time.sleep(job.pause if number == len(job.again) else 0)
            if job.meanwhile:
                job.meanwhile(world)
            world.job, world.seen = Job(words, request, 1, once=job.once), 0
            ended, code = world.run(words + " --resume")
        assert code == -9 and world.stage() == job.stage, (code, ended)
        world.job = None
        world.save(world.root, target / "files")
        (target / "command.txt").write_text(words + "\n")
        (target / "killed.json").write_text(world.collections())
        ended, code = world.run(words + " --resume")
        assert code == job.code, (code, ended)
        (target / "finished.json").write_text(world.collections())


def record_jobs(options, target):
    for name, job in JOBS_BY_COMMIT.get(options.commit, JOBS).items():
        if job.only in ("", options.commit) and not (target / "jobs" / name).exists():
            record_job(options, job, target / "jobs" / name)


def record_stages(options, target):
    """Kills each job in each stage: at the middle one of its writes, or of its reads if it writes nothing."""
    for name, job in STAGED_BY_COMMIT.get(options.commit, STAGED).items():
        with World(options) as world:
            set_up(world, job)
            world.job = job
            world.output(job.words)
        for stage in (it for it in job.stages.split() if not it.startswith("[")):
            requests, folder = world.requests.get(stage, []), target / "jobs" / f"{name}.{stage}"
            writes = [it for it in requests if re.match(WRITE, it)]
            if not requests:
                print(f"left out, because it sends no request: {folder.name}")
            elif not folder.exists():
                count = len(writes or requests) // 2 + 1
                record_job(options, replace(job, stage=stage, request=WRITE if writes else "", count=count), folder)


def record_states(options, target):
    for name, job in STATES_BY_COMMIT[options.commit].items():
        with World(options) as world:
            world.request("DELETE", "/v1/schema/Note")
            if job.prepare:
                job.prepare(world)
            world.job = job
            ended, code = world.run(job.words)
            assert code == (4 if job.request else 0), (code, ended)
            folder = target / "states" / name
            remove(world.root / "state/elysiactl/scratch")  # A checkpoint is continued on another machine.
            world.save(world.root, folder / "files")
            (folder / "command.txt").write_text(job.words + "\n")
            (folder / "server.json").write_text(world.collections())


def record_findings(options, target):
    for name, job in FINDINGS_BY_COMMIT[options.commit].items():
        if not (target / "findings" / name).exists():
            record_job(options, job, target / "findings" / name)


def record_remains(options, target):
    for name, leave in REMAINS_BY_COMMIT[options.commit].items():
        folder = target / "remains" / name
        if folder.exists():
            continue
        with World(options) as world:
            world.request("DELETE", "/v1/schema/Note")
            leave(world)
            for path in [*world.root.glob("vault/.*.report.html"), *world.root.glob("state/**/report.html")]:
                remove(path)
            world.save(world.root, folder / "files")
            (folder / "server.json").write_text(world.collections())


def record_differentials(options, target):
    """A base that lacks object 1 and has object 99, and a differential that equals `Article`; plain and encrypted."""
    with World(options) as world:
        public = world.output("key new test.key").decode().strip()
        for removed, added in ((1, 99), (99, 1)):
            world.request("DELETE", f"/v1/objects/Article/{uuid.UUID(int=removed)}")
            new = {"id": str(uuid.UUID(int=added)), "properties": {"title": str(added)}, "vector": [added, 0.5]}
            world.call("POST", "/v1/batch/objects", {"objects": [new | {"class": "Article"}]})
            for flags in ("-o out/plain", f"-o out/encrypted --encrypt-to {public}"):
                world.output(f"col backup Article --differential {flags} {world.label()}")
        (world.root / "test.key").rename(world.root / "out/test.key")
        world.save(world.root / "out", target / "differentials")


def record_nights(options, target):
    """A profile, its destination and its state directory after three runs.

    The first run has the tag `hold`. Before the third, `Article` and `Author` lose all but two objects, and only the
    loss of `Author` is accepted.
    """
    with World(options) as world:
        world.output("config init --output vault --cluster-label example")
        with (world.root / ".config/elysiactl/config.toml").open("a") as profile:
            profile.write('keep_tags = ["hold"]\n')
        for flags in ("--tag hold", ""):
            world.output(f"col backup {flags}")
            time.sleep(1)
        for name, numbers in {"Article": range(3, 15), "Author": range(22, 27)}.items():
            for number in numbers:
                world.request("DELETE", f"/v1/objects/{name}/{uuid.UUID(int=number)}")
        world.output("col backup")
        authors = [json.loads(it) for it in world.output("backups ls Author --json").splitlines()]
        before = max((it for it in authors if it.get("objects") == 7), key=lambda it: it["file"])
        world.output(f"backups prune --accept-loss {before['id']} --force")
        for path in world.root.glob("vault/.*.report.html"):
            remove(path)
        world.save(world.root, target / "nights/files")
        (target / "nights/server.json").write_text(world.collections())


def record_recovery(options, target):
    """A restore of everything that has left the inactive tenant of `Note` in an older archive, and printed its merge."""
    with World(options) as world:
        link_notes(world)
        world.output("config init --output vault --cluster-label example")
        world.output("col backup")
        profile = world.root / ".config/elysiactl/config.toml"
        profile.write_text(profile.read_text().replace("activate_tenants", "skip_inactive"))
        for _ in range(2):
            time.sleep(1)
            world.output("col backup")
        (target / "recovery").mkdir()
        (target / "recovery/saved.json").write_text(world.collections())
        lose_everything(world)
        world.request("DELETE", "/v1/schema/Article")
        remove(world.root / "state")
        ended, code = world.run("col restore --all --verify --resume")
        assert code == 3, (code, ended)
        for path in [*world.root.glob("vault/.*.report.html"), *world.root.glob("state/**/report.html")]:
            remove(path)
        world.save(world.root, target / "recovery/files")
        (target / "recovery/server.json").write_text(world.collections())


class Customers:
    """`Doc` refers to `User`, and both have the tenants `a` to `e`. The profile skips inactive tenants."""

    NAMES = ("User", "Doc")

    def __init__(self, world, flags="", settings=""):
        self.world, self.nights = world, []
        for name in ("Article", "Author", "Note"):
            world.request("DELETE", f"/v1/schema/{name}")
        title, owner = {"name": "title", "dataType": ["text"]}, {"name": "owner", "dataType": ["User"]}
        for name, properties in zip(self.NAMES, ([title], [title, owner]), strict=True):
            settings_of_all = {"vectorizer": "none", "vectorIndexType": "flat", "multiTenancyConfig": {"enabled": True}}
            world.call("POST", "/v1/schema", {"class": name, "properties": properties} | settings_of_all)
            world.call("POST", f"/v1/schema/{name}/tenants", [{"name": it} for it in "abcde"])
        for position, tenant in enumerate("abcde"):
            self.write(tenant, range(10 * position + 1, 10 * position + 5))
        world.output(f"config init --output vault --cluster-label example {flags}")
        profile = world.root / ".config/elysiactl/config.toml"
        profile.write_text(profile.read_text().replace("activate_tenants", "skip_inactive") + settings)
        self.back_up()

    def write(self, tenant, numbers):
        self.world.write("User", tenant, numbers)
        for number in numbers:
            self.world.write("Doc", tenant, [number], owner=beacons("User", number))

    def deactivate(self, tenants):
        for name in self.NAMES:
            self.world.set_inactive(name, tenants, "COLD")

    def back_up(self):
        """Makes a backup, and returns a time between it and the next one."""
        self.nights.append({"started": int(time.time()), "server": json.loads(self.world.collections())})
        for collection in self.nights[-1]["server"]:
            del collection["definition"]
        self.world.output("col backup")
        time.sleep(1)
        between = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        time.sleep(1)
        return between

    def save(self, target):
        root = self.world.root
        for path in [*root.glob("vault/.*.report.*"), root / "state"]:
            remove(path)
        self.world.save(root, target / "files")
        (target / "server.json").write_text(self.world.collections())
        lines = (json.dumps(it, separators=(",", ":")) for it in self.nights)
        (target / "nights.json").write_text("[\n" + ",\n".join(lines) + "\n]\n")


def record_points(options, target):
    """Destinations whose last archives leave tenants out, with each kind of mark and without one."""
    with World(options) as world:
        customers = Customers(world)
        customers.deactivate("cd")
        before = customers.back_up()
        for name in customers.NAMES:
            world.request("DELETE", f"/v1/schema/{name}/tenants", b'["e"]')
        customers.back_up()
        world.output(f"col restore --all --at {before} --tenant e --merge --force")
        customers.deactivate("e")
        if options.commit != "1d5e8d88":
            customers.save(target / "points/marked")
        customers.back_up()
        customers.save(target / "points/restored")
    with World(options) as world:
        customers = Customers(world)
        customers.deactivate("e")
        customers.back_up()
        for name in reversed(customers.NAMES):
            world.request("DELETE", f"/v1/schema/{name}")
        newest = (max(world.root.glob(f"vault/{name}_*")).name for name in customers.NAMES)
        ended, code = world.run("col restore " + " ".join(f"vault/{it}" for it in newest))
        assert code == 3, (code, ended)
        customers.back_up()
        customers.save(target / "points/awaited")
    with World(options) as world:
        customers = Customers(world, f"--encrypt-to {RECIPIENT}", "differential = true\n")
        customers.write("d", [35])
        customers.deactivate("e")
        customers.back_up()
        customers.deactivate("d")
        customers.back_up()
        customers.save(target / "points/encrypted")


def record_shrinkage(options, target):
    """Destinations whose backups have recorded a tenant that has shrunk, and a server without collections."""
    with World(options) as world:
        customers = Customers(world)
        profile = world.root / ".config/elysiactl/config.toml"
        profile.write_text(profile.read_text().replace("skip_inactive = true", 'activate_every = "30d"'))
        customers.deactivate("bcde")
        for _ in range(2):  # Only the shrinkage keeps the second archive.
            customers.back_up()
        world.request("DELETE", f"/v1/objects/Doc/{uuid.UUID(int=1)}?tenant=a")
        customers.back_up()
        customers.save(target / "points/shrunk")
    with World(options) as world:
        customers = Customers(world)
        customers.deactivate("e")
        customers.back_up()
        for name in reversed(customers.NAMES):
            world.request("DELETE", f"/v1/schema/{name}")
        world.run("col backup")
        customers.save(target / "points/emptied")


def record_archives(options, target):
    with World(options) as world:
        label = world.label()
        for name, flags in ARCHIVES.items():
            if world.run(f"col backup Article {flags} --dry-run")[1] == 0:
                world.backup(f"col backup Article -o out {flags} {label}", name)
        if world.run("backups --help")[1] == 0:
            (world.root / "out/pipe.json").write_bytes(world.output(f"col backup Article -o - {label}"))
            world.output(f"col backup Article -o catalogue --compression zstd --verify --tag nightly {label}")
            world.output("backups ls --from catalogue")
            world.save(world.root / "catalogue", target / "catalogue")
        for path in world.root.glob("out/.*"):
            remove(path)
        world.save(world.root / "out", target / "archives")


def main():
    parts = {
        "archives": record_archives,
        "jobs": record_jobs,
        "stages": record_stages,
        "states": record_states,
        "differentials": record_differentials,
        "nights": record_nights,
        "recovery": record_recovery,
        "points": record_points,
        "shrinkage": record_shrinkage,
        "findings": record_findings,
        "remains": record_remains,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("program", type=lambda text: Path(text).resolve(), help="the program of that commit")
    parser.add_argument("sandbox", type=lambda text: Path(text).resolve(), help="the program that is the server")
    parser.add_argument("parts", nargs="+", choices=parts)
    options = parser.parse_args()
    target = Path(__file__).with_name(options.commit)
    target.mkdir(exist_ok=True)
    for part in options.parts:
        parts[part](options, target)


if __name__ == "__main__":
    main()
