"""The jobs that write. Each one must leave `run.objects` in the collection `run.target`."""

import shutil

from cluster import call, wait_until

from .faults import CRASH_AFTER
from .judge import findings
from .searcher import searching


def fill(run, name, objects):
    run.servers.create(name, run.kind)
    run.servers.write(name, objects)
    if run.kind.is_compressed and name == run.source and not run.servers.is_async:
        # A target is trained only like its source.
        run.servers.train(name)


def older_objects(run):
    """A tenth of the objects as they are, and a tenth with other contents."""
    tenth = len(run.objects) // 10
    return run.objects[:tenth] + [run.kind.object(at, revision=1) for at in range(tenth, 2 * tenth)]


def restore_words(run):
    """Makes the archive of this kind, once for all cases. Its last tenant is inactive."""
    folder = run.options.folder / "archives" / run.case.kind
    if not folder.exists():
        fill(run, run.source, run.objects)
        if tenant := run.kind.tenants[-1]:
            run.servers.set_tenant(run.source, tenant, "INACTIVE")
        run.output(["backup", run.source, "-o", folder, "--format", "jsonl", "--activate-tenants"], run.options.earlier_program)
        run.servers.call("DELETE", f"schema/{run.source}")
    return ["restore", next(folder.glob("Source*")), "--name", run.target, "--resume"]


def activate(run):
    if tenant := run.kind.tenants[-1]:
        run.servers.set_tenant(run.target, tenant, "ACTIVE")


def judge(run, is_created=True):
    """Judges at once: exit code 0 promises that there is nothing to wait for."""
    servers = run.servers
    # A queue could drain during the searches. In a cluster, background repair may fill it.
    queued = sum(shard["vectorQueueLength"] for shard in servers.shards(run.target))
    assert not queued or len(servers.nodes) > 1, f"exit 0, but {queued} vectors are still queued"
    if CRASH_AFTER in run.case.faults:
        servers.restart(1, kill=True)
        run.hits.append(CRASH_AFTER)
    activate(run)
    failed = findings(servers, run.target, run.kind, run.objects)
    for test, ids in failed.items():
        run.record(f"# wrong by {test}: {' '.join(sorted(ids))}")
    assert not failed, "exit 0, but wrong or not found: " + ", ".join(f"{len(ids)} by {test}" for test, ids in failed.items())
    if is_created and run.kind.is_compressed:
        # With a queue, the server starts the training by itself, at a time of its choice.
        seconds = 30 if servers.is_async else 0.1
        wait_until("not compressed", lambda: {shard["compressed"] for shard in servers.shards(run.target)} == {True}, seconds)


def restore(run):
    run.finish(restore_words(run))
    judge(run)


def earlier(run):
    """An earlier release loses a connection, continues, and is killed. This program resumes its job."""
    words = restore_words(run)
    assert not run.attempt(words, ["cut@new", "kill@new"], run.options.earlier_program), "the earlier program was not killed"
    run.finish(words)
    judge(run)


def prepare_merge(run):
    words = [*restore_words(run), "--merge", "--force"]
    fill(run, run.target, older_objects(run))
    run.servers.wait_for_index(run.target)
    run.servers.write(run.target, older_objects(run))  # flushes the logs of the indexes
    return words


def merge(run):
    run.finish(prepare_merge(run))
    judge(run, is_created=False)


def lost_state(run):
    """A merge is killed and loses its state directory. To the next one, the objects in doubt look equal."""
    words = prepare_merge(run)
    assert not run.attempt(words, ["kill"]), "the first merge was not killed"
    shutil.rmtree(run.state)
    run.finish(words)
    judge(run, is_created=False)


def copy(run):
    fill(run, run.source, run.objects)
    run.finish(["copy", run.source, run.target, "--resume"])
    judge(run)


def move(run):
    alias = f"Live{run.target}"
    fill(run, run.source, run.objects)
    run.servers.call("POST", "aliases", {"alias": alias, "class": run.source})
    run.finish(["copy", run.source, run.target, "--block-writes", "--switch-alias", alias, "--drain=1s", "--force", "--resume"])
    judge(run)
    aliases = run.servers.call("GET", "aliases")["aliases"]
    assert {"alias": alias, "class": run.target} in aliases, "the alias has not moved"


def spoil(run, name):
    """Creates a collection after a bad import, with an alias. Returns the alias and the objects."""
    count, alias = len(run.objects), f"Live{run.target}"
    objects = older_objects(run) + [run.kind.object(at) for at in range(count, count + count // 10)]
    fill(run, name, objects)
    run.servers.wait_for_index(name)
    run.servers.write(name, objects)  # flushes the logs of the indexes
    run.servers.call("POST", "aliases", {"alias": alias, "class": name})
    for port in map(run.servers.port, run.servers.nodes):
        wait_until("a node lacks the alias", lambda port=port: call(port, "GET", f"schema/{alias}/shards")[0] == 200)
    return alias, objects


def ids_in(objects, tenant):
    return {one["id"] for one in objects if one["tenant"] == tenant}


def replace(run):
    """The objects that the import has not touched are found all the time."""
    words = [*restore_words(run), "--replace", "--force"]
    alias, _ = spoil(run, run.target)
    with searching(run, alias, lambda tenant, found: found >= ids_in(run.objects[: len(run.objects) // 10], tenant)):
        run.finish(words)
    judge(run, is_created=False)


def switch(run):
    """Each search finds all of the old collection, or all of the archive."""
    words = restore_words(run)
    alias, old = spoil(run, run.source)
    with searching(run, alias, lambda tenant, found: found in (ids_in(old, tenant), ids_in(run.objects, tenant))):
        run.finish([*words, "--switch-alias", alias, "--force"])
    judge(run)
    assert {"alias": alias, "class": run.target} in run.servers.call("GET", "aliases")["aliases"], "the alias has not moved"


def sync(run):
    """The second run of a sync, which adds, changes and deletes objects."""
    words, extra = ["copy", run.source, run.target, "--sync"], run.kind.object(len(run.objects))
    fill(run, run.source, [*older_objects(run), extra])
    run.output(words)
    # With tenants, a source whose objects are all new counts as re-created.
    run.servers.write(run.source, run.objects[len(run.objects) // 10 :])
    run.servers.call("DELETE", f"objects/{run.source}/{extra['id']}?consistency_level=ALL&tenant={extra['tenant'] or ''}")
    run.finish(words)
    judge(run, is_created=False)


JOBS = {
    "restore": restore,
    "merge": merge,
    "lost-state": lost_state,
    "copy": copy,
    "move": move,
    "replace": replace,
    "switch": switch,
    "sync": sync,
    "earlier": earlier,
}
