"""One real node, with the official client."""

import contextlib
from unittest import mock

import weaviate
from cluster import Cluster, call, must
from weaviate.collections.collections.sync import _Collections


def default_vector_index():
    """Gives a schema that names no vector the index that it gets before Weaviate 1.40.

    The pinned frameworks send such schemas, and a newer server would refuse all their objects.
    """
    create = _Collections.create_from_dict

    def create_with_index(collections, config):
        return create(collections, config if "vectorConfig" in config else {"vectorizer": "none"} | config)

    return mock.patch.object(_Collections, "create_from_dict", create_with_index)


@contextlib.contextmanager
def running(binary, folder, base, provider):
    folder.mkdir()
    cluster = Cluster(binary, folder, base, background_repair=True)
    cluster.nodes = (1,)
    cluster.settings = {"ENABLE_MODULES": "text2vec-ollama", "DISK_USE_READONLY_PERCENTAGE": 99, "RAFT_TIMEOUTS_MULTIPLIER": 1}
    # The client asks the package index for its newest version, and Haystack has no option against that.
    no_version_check = mock.patch("weaviate.connect.v4.ConnectionSync._check_package_version")
    with cluster, no_version_check, default_vector_index(), contextlib.ExitStack() as clients:
        yield Server(cluster, provider, clients)


class Server:
    def __init__(self, cluster, provider, clients):
        self.port, self.url, self.grpc_url = cluster.port(1), cluster.url(1), cluster.grpc_url(1)
        self.provider, self.clients = provider, clients
        self.client = clients.enter_context(weaviate.connect_to_local("127.0.0.1", self.port, self.port + 1))

    def call(self, method, path, body=None):
        return must(self.port, method, path, body)

    def schemas(self):
        """The properties are sorted, because the server sorts them at each update of a schema."""
        found = self.call("GET", "schema")["classes"]
        return {it["class"]: it | {"properties": sorted(it["properties"], key=lambda one: one["name"])} for it in found}

    def compressed(self):
        """The collections with a trained quantizer."""
        return {shard["class"] for shard in self.call("GET", "nodes?output=verbose")["nodes"][0]["shards"] if shard["compressed"]}

    def aliases(self):
        return {it["alias"]: it["class"] for it in self.call("GET", "aliases")["aliases"]}

    def create_if_missing(self, name, schema):
        """Returns whether it has created the collection."""
        if is_missing := call(self.port, "GET", f"schema/{name}")[0] == 404:
            self.call("POST", "schema", {"class": name} | schema)
        return is_missing

    def delete_all(self):
        for alias in self.aliases():
            self.call("DELETE", f"aliases/{alias}")
        for name in self.schemas():
            self.call("DELETE", f"schema/{name}")
