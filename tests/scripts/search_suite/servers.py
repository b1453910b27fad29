"""The nodes that the cases share, and the requests that prepare a case."""

import re

from cluster import Cluster, must, wait_until

MEMORY_LIMIT_MIB = 512


class Servers(Cluster):
    def __init__(self, binary, folder, nodes, is_async, port):
        folder.mkdir()
        super().__init__(binary, folder, port, background_repair=True)
        self.nodes, self.is_async = self.nodes[:nodes], is_async
        self.settings = {"ASYNC_INDEXING": str(is_async).lower(), "DISK_USE_READONLY_PERCENTAGE": 99}
        self.settings["GOMEMLIMIT"] = f"{MEMORY_LIMIT_MIB}MiB"
        if nodes == 1:
            self.settings["RAFT_TIMEOUTS_MULTIPLIER"] = 1  # for a fast restart

    def call(self, method, path, body=None):
        return must(self.port(1), method, path, body)

    def version(self):
        return tuple(map(int, re.findall(r"\d+", self.call("GET", "meta")["version"])[:2]))

    def restart(self, node, kill):
        self.stop(node, kill)
        self.launch(node)
        self.wait_for_all()

    def limit_memory(self, mebibytes):
        """Restarts the nodes if they have another limit."""
        if self.settings["GOMEMLIMIT"] != f"{mebibytes}MiB":
            self.settings["GOMEMLIMIT"] = f"{mebibytes}MiB"
            for node in self.nodes:
                self.restart(node, kill=False)

    def create(self, name, kind):
        self.call("POST", "schema", kind.definition(name, len(self.nodes)))
        if any(kind.tenants):
            self.call("POST", f"schema/{name}/tenants", [{"name": tenant} for tenant in kind.tenants])

    def set_tenant(self, name, tenant, status):
        self.call("PUT", f"schema/{name}/tenants", [{"name": tenant, "activityStatus": status}])

    def write(self, name, objects):
        for start in range(0, len(objects), 1000):
            batch = [one | {"class": name} for one in objects[start : start + 1000]]
            for reply in self.call("POST", "batch/objects?consistency_level=ALL", {"objects": batch}):
                assert not reply["result"].get("errors"), reply["result"]

    def shards(self, name):
        """The state of each replica of each shard."""
        nodes = self.call("GET", f"nodes/{name}?output=verbose")["nodes"]
        return [shard for node in nodes for shard in node["shards"] or []]

    def train(self, name):
        """Trains every active tenant. A shard that has just been loaded ignores the request."""

        def is_trained():
            shards = self.shards(name)
            if any(it["vectorIndexingStatus"] != "READY" for it in shards):
                return False
            if not (is_done := all(it["compressed"] for it in shards)):
                self.call("PUT", f"schema/{name}", self.call("GET", f"schema/{name}"))
            return is_done

        wait_until("the training does not end", is_trained)

    def wait_for_index(self, name):
        wait_until("the queue does not drain", lambda: not any(it["vectorQueueLength"] for it in self.shards(name)), 1800)

    def delete_all(self):
        for definition in self.call("GET", "schema")["classes"]:
            self.call("DELETE", f"schema/{definition['class']}")
