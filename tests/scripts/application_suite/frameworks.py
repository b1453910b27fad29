"""LangChain, LlamaIndex and Haystack, each through its own integration."""

import logging

import haystack
from haystack.document_stores.types import DuplicatePolicy
from haystack_integrations.components.retrievers import weaviate as retrievers
from haystack_integrations.document_stores.weaviate import WeaviateDocumentStore
from langchain_core.embeddings import Embeddings
from langchain_weaviate import WeaviateVectorStore as LangChainStore
from llama_index.core import VectorStoreIndex
from llama_index.core.embeddings import BaseEmbedding
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters
from llama_index.vector_stores.weaviate import WeaviateVectorStore as LlamaIndexStore
from weaviate.classes.query import Filter

from .application import EVERYTHING, LIMIT, Application, Hit
from .model import embed
from .texts import QUESTIONS, id_of

# By default, keywords are sought in all text properties. The scores then depend on the tokenization of each of them.
ALL_PROPERTIES = "hybrid in all properties"
logging.getLogger("langchain_weaviate.vectorstores").setLevel(logging.WARNING)


class LangChainModel(Embeddings):
    def embed_documents(self, texts):
        return [embed(text) for text in texts]

    def embed_query(self, text):
        return embed(text)


class LangChain(Application):
    NAME = "LangChain_5d1c0e7a"

    def open(self):
        self.store = LangChainStore(self.client, self.name, "text", LangChainModel())

    def write(self, notes, tenant=None):
        metadata = [self.metadata(note) for note in notes]
        self.store.add_texts([note.text for note in notes], metadata, tenant, ids=[note.id for note in notes])
        assert not self.client.batch.failed_objects, self.client.batch.failed_objects[0].message

    def delete(self, note, tenant=None):
        self.store.delete([note.id], tenant=tenant)

    def hits(self, question, k=LIMIT, **options):
        found = self.store.similarity_search_with_score(question, k, return_uuids=True, include_vector=True, **options)
        return [Hit(it.metadata["uuid"], it.page_content, it.metadata, score) for it, score in found]

    def search(self, question, tenant=None):
        recent = Filter.by_property(self.keys["year"]).greater_or_equal(2020)
        in_text = {"query_properties": ["text"], "tenant": tenant}
        return {
            "vector": self.hits(question, alpha=1, **in_text),
            "keyword": self.hits(question, alpha=0, **in_text),
            "hybrid": self.hits(question, alpha=0.5, **in_text),
            "hybrid with a filter": self.hits(question, alpha=0.5, filters=recent, **in_text),
            ALL_PROPERTIES: self.hits(question, tenant=tenant),
        }

    def select(self, tenant=None):
        filters = {"all": None, "topic": Filter.by_property("topic").equal("music")}
        return {name: self.hits(QUESTIONS[0], EVERYTHING, alpha=1, filters=it, tenant=tenant) for name, it in filters.items()}

    def in_file(self, file, tenant=None):
        return self.hits(QUESTIONS[0], EVERYTHING, alpha=1, filters=Filter.by_property("file").equal(file), tenant=tenant)


class LangChainTenants(LangChain):
    """The first tenant has all notes. The second one has a third of them, and is inactive between its requests."""

    def open(self):
        self.store = LangChainStore(self.client, self.name, "text", LangChainModel(), use_multi_tenancy=True)

    def rest(self):
        self.client.collections.use(self.name).tenants.deactivate("south")

    def write(self, notes):
        super().write(notes, "north")
        super().write(notes[::3], "south")
        self.rest()

    def delete(self, note):
        super().delete(note, "north")

    def search(self, question):
        return super().search(question, "north")

    def select(self):
        tenants = self.client.collections.use(self.name).tenants.get()
        found = {"tenants": [Hit(name, it.activity_status.value, {}) for name, it in tenants.items()]}
        found |= super().select("north") | {"inactive tenant": super().select("south")["all"]}
        self.rest()
        return found

    def in_file(self, file):
        return super().in_file(file, "north")


class LlamaIndexModel(BaseEmbedding):
    def _get_text_embedding(self, text):
        return embed(text)

    def _get_query_embedding(self, query):
        return embed(query)

    async def _aget_query_embedding(self, query):
        return embed(query)


class LlamaIndex(Application):
    NAME = "LlamaIndex_9b3f62c4"

    def open(self):
        store = LlamaIndexStore(self.client, index_name=self.name)
        self.index = VectorStoreIndex.from_vector_store(store, LlamaIndexModel(), transformations=[lambda nodes: nodes])

    def write(self, notes):
        def node(note):
            document = {NodeRelationship.SOURCE: RelatedNodeInfo(node_id=id_of(note.id))}
            metadata = self.metadata(note)
            return TextNode(
                id_=note.id, text=note.text, metadata=metadata, relationships=document, excluded_embed_metadata_keys=[*metadata]
            )

        self.index.insert_nodes([node(note) for note in notes])
        assert not self.client.batch.failed_objects, self.client.batch.failed_objects[0].message

    def delete(self, note):
        self.index.delete_ref_doc(id_of(note.id))

    def hits(self, question, k=LIMIT, where=None, **options):
        filters = where and MetadataFilters(filters=[where])
        found = self.index.as_retriever(similarity_top_k=k, filters=filters, **options).retrieve(question)
        return [Hit(it.node_id, it.text, it.node.to_dict(), it.score) for it in found]

    def search(self, question):
        def in_text(alpha):
            # The retriever's own `alpha` cannot be 0.
            return {"vector_store_query_mode": "hybrid", "vector_store_kwargs": {"alpha": alpha, "query_properties": ["text"]}}

        recent = MetadataFilter(key=self.keys["year"], operator=">=", value=2020)
        return {
            "vector": self.hits(question),
            "keyword": self.hits(question, **in_text(0)),
            "hybrid": self.hits(question, **in_text(0.5)),
            "hybrid with a filter": self.hits(question, where=recent, **in_text(0.5)),
            ALL_PROPERTIES: self.hits(question, vector_store_query_mode="hybrid"),
        }

    def select(self):
        filters = {"all": None, "topic": MetadataFilter(key="topic", value="music")}
        return {name: self.hits(QUESTIONS[0], EVERYTHING, it) for name, it in filters.items()}

    def in_file(self, file):
        return self.hits(QUESTIONS[0], EVERYTHING, MetadataFilter(key="file", value=file))


class Haystack(Application):
    NAME = "Default"

    def open(self):
        settings = {"class": self.name, "invertedIndexConfig": {"indexNullState": True}}
        self.store = WeaviateDocumentStore(url=self.server.url, grpc_port=self.server.port + 1, collection_settings=settings)
        self.server.clients.callback(self.store.close)

    def write(self, notes):
        def document(note):
            blob = haystack.dataclasses.ByteStream(bytes(range(256)), mime_type="image/png") if note.number % 7 == 0 else None
            return haystack.Document(
                id=note.id, content=note.text, blob=blob, meta=self.metadata(note), embedding=embed(note.text)
            )

        self.store.write_documents([document(note) for note in notes], DuplicatePolicy.OVERWRITE)

    def delete(self, note):
        self.store.delete_documents([note.id])

    @staticmethod
    def hits(documents):
        return [Hit(it.id, it.content, it.meta | {"vector": it.embedding, "blob": it.blob}, it.score) for it in documents]

    def search(self, question):
        def run(retriever, **inputs):
            return self.hits(retriever(document_store=self.store, top_k=LIMIT).run(**inputs)["documents"])

        both = {"query": question, "query_embedding": embed(question)}
        recent = {"field": self.keys["year"], "operator": ">=", "value": 2020}
        return {
            "vector": run(retrievers.WeaviateEmbeddingRetriever, query_embedding=embed(question)),
            "keyword": run(retrievers.WeaviateBM25Retriever, query=question),
            "hybrid": run(retrievers.WeaviateHybridRetriever, **both),
            "hybrid with a filter": run(retrievers.WeaviateHybridRetriever, **both, filters=recent),
        }

    def equal(self, field, value):
        return self.hits(self.store.filter_documents({"field": field, "operator": "==", "value": value}))

    def select(self):
        everything = self.hits(self.store.filter_documents())
        return {"all": everything, "topic": self.equal("topic", "music"), "null": self.equal("blob_mime_type", None)}

    def in_file(self, file):
        return self.equal("file", file)
