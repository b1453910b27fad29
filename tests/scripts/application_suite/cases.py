"""What happens to the collections of an application. A case that changes a schema also proves that the change works."""

import dataclasses
from functools import partial

from weaviate.classes.query import Filter

from .frameworks import ALL_PROPERTIES, Haystack, LangChain, LangChainTenants, LlamaIndex
from .shapes import DEFAULT_VECTOR, Dify, Elysia, OldDify, listed

ALIAS = "Notes"


def restore(kind, run, alias=None):
    old = run.filled(kind)
    if alias:
        run.source.call("POST", "aliases", {"alias": alias, "class": old.name})
    run.restore_with_kills()
    # Before the application starts, because it would create what is missing.
    assert run.target.schemas() == run.source.schemas(), "the schemas differ"
    assert run.target.aliases() == run.source.aliases(), "the aliases differ"
    run.judge(old, kind(run.target, alias))


def untrained(run):
    """Elysia enables SQ, and its collections are too small to train it. An early training would spoil later searches."""
    run.filled(Elysia)
    assert not run.source.compressed(), "the source is compressed"
    run.restore_with_kills()
    assert not run.target.compressed(), f"compressed, unlike the source: {' '.join(sorted(run.target.compressed()))}"


def changed_list(application, **changes):
    """The whole list of properties, with the given settings."""
    return [it | changes.get(it["name"], {}) for it in application.server.schemas()[application.name]["properties"]]


def in_text_only(answers):
    return {query: hits for query, hits in answers.items() if not query.startswith(ALL_PROPERTIES)}


def require_exact_files(run, old, new):
    exact = {note.id for note in run.notes if note.file == "garden.md"}
    assert {hit.id for hit in old.in_file("garden.md")} > exact, "the source needs no other tokenization"
    assert {hit.id for hit in new.in_file("garden.md")} == exact, "a filter does not match the whole name of a file"


def exact_files_patch(run, old):
    return run.patch({"properties": changed_list(old, file={"tokenization": "field"})})


def switch(kind, run):
    """The application uses an alias, and is not restarted."""
    old = run.filled(kind)
    run.source.call("POST", "aliases", {"alias": ALIAS, "class": old.name})
    new = kind(run.source, ALIAS)
    flags = ["--block-writes", "--switch-alias", ALIAS, "--activate-tenants", "--verify", "--force"]
    run.col(run.source, "copy", old.name, "NotesNext", exact_files_patch(run, old), *flags)
    assert run.source.aliases() == {ALIAS: "NotesNext"}, "the alias has not moved"
    require_exact_files(run, old, new)
    run.judge(old, new, in_text_only)


def copy(kind, run):
    """The application is restarted with the new name."""
    old = run.filled(kind)
    run.col(run.source, "copy", old.name, "NotesNext", exact_files_patch(run, old), "--activate-tenants", "--verify")
    new = kind(run.source, "NotesNext")
    require_exact_files(run, old, new)
    run.judge(old, new, in_text_only)


def rename(kind, run):
    """A patch names three properties: one gets another tokenization, one another name, and one is dropped."""

    def converted(hit):
        fields = {"published" if key == "year" else key: value for key, value in hit.fields.items() if key != "draft"}
        return dataclasses.replace(hit, fields=fields)

    old = run.filled(kind)
    patch = {"properties": {"file": {"tokenization": "field"}, "year": {"name": "published"}, "draft": None}}
    run.col(run.source, "copy", old.name, "NotesNext", run.patch(patch), "--verify", "--force")
    new = kind(run.source, "NotesNext")
    new.keys = {"topic": "topic", "file": "file", "year": "published"}
    require_exact_files(run, old, new)
    run.judge(old, new, lambda answers: {query: [*map(converted, hits)] for query, hits in in_text_only(answers).items()})


def to_target(run):
    return ["--to", run.target.url, "--target-grpc-url", run.target.grpc_url]


def copy_elysia(run):
    """All collections go to the other server under their names, and get the index that a filter for null needs."""
    old = run.filled(Elysia)
    run.col(run.source, "copy", "*", *to_target(run), run.patch({"invertedIndexConfig": {"indexNullState": True}}), "--verify")
    assert run.target.schemas().keys() == run.source.schemas().keys(), "a collection is missing"
    new = Elysia(run.target)
    assert len(listed(new.use(new.name), filters=Filter.by_property("topic").is_none(False))) == len(run.notes)
    run.judge(old, new)


def upgrade_dify(run, is_copy):
    """The unnamed vector becomes `default`, and the ids become texts. The new Dify must answer as the old one does."""

    def types(server):
        return {it["name"]: it["dataType"] for it in server.schemas()[Dify.NAME]["properties"]}

    old, ids = run.filled(OldDify), ("doc_id", "document_id")
    assert "vectorConfig" not in run.source.schemas()[old.name] and all(types(run.source)[name] == ["uuid"] for name in ids)
    patch = dict.fromkeys(("vectorizer", "vectorIndexType", "vectorIndexConfig"))
    patch |= {"vectorConfig": DEFAULT_VECTOR, "properties": changed_list(old, **{name: {"dataType": ["text"]} for name in ids})}
    if is_copy:
        run.col(run.source, "copy", old.name, *to_target(run), run.patch(patch), "--verify")
    else:
        run.restore_with_kills(run.patch(patch))
    assert [*run.target.schemas()[old.name]["vectorConfig"]] == ["default"], "the vector has no name"
    assert all(types(run.target)[name] == ["text"] for name in ids), "the ids are no texts"
    run.judge(old, Dify(run.target))


CASES = {
    "restore:langchain": partial(restore, LangChain),
    "restore:langchain:tenants": partial(restore, LangChainTenants),
    "restore:llamaindex": partial(restore, LlamaIndex, alias=ALIAS),
    "restore:haystack": partial(restore, Haystack),
    "restore:elysia": partial(restore, Elysia),
    "restore:dify": partial(restore, Dify),
    "restore:dify:unnamed": partial(restore, OldDify),
    "restore:dify:upgrade": partial(upgrade_dify, is_copy=False),
    "untrained:elysia": untrained,
    "switch:langchain": partial(switch, LangChain),
    "switch:llamaindex": partial(switch, LlamaIndex),
    "switch:haystack": partial(switch, Haystack),
    "copy:langchain:tenants": partial(copy, LangChainTenants),
    "copy:elysia": copy_elysia,
    "copy:dify:upgrade": partial(upgrade_dify, is_copy=True),
    "rename:haystack": partial(rename, Haystack),
}
