"""Collections and queries of the kinds that Elysia and Dify use, through the official client. Neither program runs."""

import datetime
import json
import uuid

from weaviate.classes.data import DataObject, DataReference
from weaviate.classes.query import Filter, QueryReference, Sort

from .application import EVERYTHING, LIMIT, Application, Hit
from .model import embed
from .texts import id_of

RANKED = {"limit": LIMIT, "include_vector": True, "return_metadata": ["distance", "score"]}
DEFAULT_VECTOR = {"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}}
LISTED = {"limit": EVERYTHING, "include_vector": True}


def hits(reply, text="text", is_ranked=True):
    def hit(one):
        fields = {key: str(value) if isinstance(value, uuid.UUID) else value for key, value in one.properties.items()}
        for key, targets in (one.references or {}).items():
            fields[key] = sorted((it.collection, str(it.uuid)) for it in targets.objects)
        score = one.metadata.score if one.metadata.distance is None else one.metadata.distance
        return Hit(str(one.uuid), fields.pop(text), fields | {"vectors": one.vector}, score if is_ranked else None)

    return [hit(one) for one in reply.objects]


def listed(collection, text="text", **options):
    return hits(collection.query.fetch_objects(**LISTED, **options), text, is_ranked=False)


def insert(collection, objects):
    errors = collection.data.insert_many(objects).errors
    assert not errors, next(iter(errors.values())).message


def properties(**types):
    """A type is its name, a dict for an object, or a list with one dict for objects."""

    def one(name, kind):
        if isinstance(kind, str):
            return {"name": name, "dataType": [kind]}
        outer, inner = ("object[]", kind[0]) if isinstance(kind, list) else ("object", kind)
        return {"name": name, "dataType": [outer], "nestedProperties": properties(**inner)}

    return [one(name, kind) for name, kind in types.items()]


class Dify(Application):
    """A knowledge base of a Dify that calls its vector `default`."""

    NAME = "Vector_index_3e8a71d2_54c6_4f0b_9a17_c2d94b6e0f85_Node"
    VECTOR = "default"

    def schema(self):
        declared = properties(text="text", document_id="text", doc_id="text", chunk_index="int")
        return {"properties": declared, "vectorConfig": DEFAULT_VECTOR}

    def open(self):
        self.server.create_if_missing(self.name, self.schema())
        self.collection = self.client.collections.use(self.name)

    def write(self, notes):
        def segment(note):
            fields = {"text": note.text, "doc_id": note.id, "document_id": id_of(note.file), "dataset_id": id_of(self.NAME)}
            vector = {self.VECTOR: embed(note.text)} if self.VECTOR else embed(note.text)
            return DataObject(fields | {"doc_hash": id_of(note.text).replace("-", "") * 2}, note.id, vector)

        insert(self.collection, [segment(note) for note in notes])

    def delete(self, note):
        self.collection.data.delete_many(Filter.by_property("doc_id").equal(note.id))

    @staticmethod
    def in_documents():
        return Filter.any_of([Filter.by_property("document_id").equal(id_of(file)) for file in ("garden.md", "old-stars.md")])

    def search(self, question):
        # Dify has no other hybrid search than to merge these results itself.
        query, vector = self.collection.query, {"near_vector": embed(question), "target_vector": self.VECTOR}
        return {
            "vector": hits(query.near_vector(**vector, **RANKED)),
            "vector with a filter": hits(query.near_vector(**vector, filters=self.in_documents(), **RANKED)),
            "keyword": hits(query.bm25(question, query_properties=["text"], **RANKED)),
        }

    def select(self):
        return {"all": listed(self.collection), "documents": listed(self.collection, filters=self.in_documents())}


class OldDify(Dify):
    """A knowledge base with an unnamed vector. The server has added the other properties, and took the ids for `uuid`."""

    VECTOR = None

    def schema(self):
        return {"properties": properties(text="text"), "vectorizer": "none", "vectorIndexType": "hnsw"}


class Elysia(Application):
    """A user's collection, its chunks, and Elysia's four other collections. The server computes the vectors."""

    NAME = "Journal"
    CHUNKS = "ELYSIA_CHUNKED_journal__"
    METADATA, TREES, CONFIG, FEEDBACK = (f"ELYSIA_{name}__" for name in ("METADATA", "TREES", "CONFIG", "FEEDBACK"))

    def vector(self, name, source, is_quantized=True):
        module = {"apiEndpoint": self.server.provider.url, "model": "minilm", "properties": [source], "vectorizeClassName": False}
        index = {"vectorIndexType": "hnsw", "vectorIndexConfig": {"sq": {"enabled": is_quantized}}}
        return {"vectorConfig": {name: {"vectorizer": {"text2vec-ollama": module}} | index}}

    def schemas(self):
        by_time = {"vectorizer": "none", "invertedIndexConfig": {"indexTimestamps": True}}
        field = {"name": "text", "range": "number[]", "date_range": "date[]", "groups": [{"value": "text", "count": "int"}]}
        analysis = properties(length="number", summary="text", index_properties={"isNullIndexed": "boolean"}, fields=[field])
        feedback = properties(user_prompt="text", feedback="number", feedback_date="date", route="text[]")
        feedback += properties(tasks_completed=[{"prompt": "text", "tasks": [{"task": "text", "action": "boolean"}]}])
        return {
            self.name: {"properties": properties(text="text", topic="text", file="text", year="int", draft="boolean")}
            | self.vector("default", "text", is_quantized=False),
            self.CHUNKS: {"properties": properties(text="text", chunk_spans="int[]", fullDocument=self.name)}
            | self.vector("default", "text"),
            self.METADATA: {
                "properties": [{"name": "name", "dataType": ["text"], "tokenization": "field"}, *analysis],
                "vectorizer": "none",
                "invertedIndexConfig": {"indexNullState": True},
            },
            self.TREES: {"properties": properties(user_id="text", conversation_id="text", tree="text", title="text")} | by_time,
            self.CONFIG: {"properties": properties(name="text", user_id="text", default="boolean")} | by_time,
            self.FEEDBACK: {"properties": feedback} | self.vector("user_prompt", "user_prompt"),
        }

    def open(self):
        created = [name for name, schema in self.schemas().items() if self.server.create_if_missing(name, schema)]
        if self.name in created:
            self.server.call("POST", f"schema/{self.name}/properties", properties(isChunked=self.CHUNKS)[0])
        self.use = self.client.collections.use

    def write(self, notes):
        insert(self.use(self.name), [DataObject(self.metadata(note) | {"text": note.text}, note.id) for note in notes])
        self.write_chunks(notes[::2])
        self.write_conversations(notes[::8])
        dates = [datetime.datetime(year, 1, 1, tzinfo=datetime.UTC) for year in (2015, 2024)]
        fields = [
            {"name": "year", "range": [2015.0, 2024.5], "date_range": dates},
            {"name": "topic", "range": [], "groups": [{"value": note.topic, "count": note.number} for note in notes[:3]]},
        ]
        analysis = {"name": self.name, "length": len(notes), "index_properties": {"isNullIndexed": False}, "fields": fields}
        self.save(self.METADATA, analysis)
        # The server adds the nested properties of the settings when it first sees them.
        settings = {
            "BASE_MODEL": "small",
            "API_KEYS": {"provider_key": "not a key"},
            "USE_FEEDBACK": True,
            "LOGGING_LEVEL_INT": 20,
        }
        self.save(self.CONFIG, {"name": f"After {len(notes)} notes", "user_id": "first", "default": True, "settings": settings})

    def save(self, collection, fields):
        data, key = self.use(collection).data, id_of(fields["name"])
        (data.update if data.exists(key) else data.insert)(uuid=key, properties=fields)

    def write_chunks(self, notes):
        chunks, links = [], []
        for note in notes:
            middle = len(note.text) // 2
            for start, end in ((0, middle + 10), (middle - 10, len(note.text))):
                key = id_of((note.text, start))
                fields = {"text": f"{note.number}: {note.text[start:end]}", "chunk_spans": [start, end]}
                chunks.append(DataObject(fields, key, references={"fullDocument": note.id}))
                links.append(DataReference("isChunked", note.id, key))
        insert(self.use(self.CHUNKS), chunks)
        assert not self.use(self.name).data.reference_add_many(links).errors

    def write_conversations(self, notes):
        def tree(note):
            history = json.dumps({"history": [{"role": "user", "content": note.text}]})
            return {
                "user_id": ("first", "second")[note.year % 2],
                "conversation_id": note.id,
                "tree": history,
                "title": note.topic,
            }

        def feedback(note):
            tasks = [{"prompt": note.topic, "tasks": [{"task": "query", "action": True}, {"task": "answer", "action": False}]}]
            date = datetime.datetime(note.year, 3, 1, 8, 30, 15, 250000, datetime.UTC)
            fields = {"user_prompt": note.text, "feedback": float(note.year % 3), "feedback_date": date}
            return fields | {"route": ["query", "answer"], "tasks_completed": tasks}

        insert(self.use(self.TREES), [DataObject(tree(note), note.id) for note in notes])
        insert(self.use(self.FEEDBACK), [DataObject(feedback(note), note.id) for note in notes])

    def delete(self, note):
        self.use(self.name).data.delete_by_id(note.id)

    def search(self, question):
        notes, chunks = self.use(self.name).query, self.use(self.CHUNKS).query
        with_document = RANKED | {"return_references": QueryReference(link_on="fullDocument")}
        recent, praised = Filter.by_property("year").greater_or_equal(2020), Filter.by_property("feedback").equal(2.0)
        return {
            "vector": hits(notes.near_text(question, **RANKED)),
            "keyword": hits(notes.bm25(question, **RANKED)),
            "hybrid with a filter": hits(notes.hybrid(question, filters=recent, **RANKED)),
            "chunks by vector": hits(chunks.near_text(question, **with_document)),
            "chunks by hybrid": hits(chunks.hybrid(question, **with_document)),
            "feedback": hits(self.use(self.FEEDBACK).query.near_text(question, filters=praised, **RANKED), "user_prompt"),
        }

    def select(self):
        of_user = Filter.by_property("user_id").equal("first")
        about_music = Filter.by_ref("fullDocument").by_property("topic").equal("music")
        return {
            "all": listed(self.use(self.name), return_references=QueryReference(link_on="isChunked")),
            "chunks": listed(self.use(self.CHUNKS), return_references=QueryReference(link_on="fullDocument")),
            "chunks by their document": listed(self.use(self.CHUNKS), filters=about_music),
            "analysis": listed(self.use(self.METADATA), "name", filters=Filter.by_property("name").equal(self.name)),
            # The order is not compared, because no client can write an update time.
            "conversations": listed(self.use(self.TREES), "tree", filters=of_user, sort=Sort.by_update_time(ascending=False)),
            "settings": listed(self.use(self.CONFIG), "name", filters=of_user),
            "feedback": listed(self.use(self.FEEDBACK), "user_prompt"),
        }
