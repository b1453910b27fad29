"""What the scripts for real servers share. They need only Python's standard library."""

import contextlib
import http.client
import json
import tempfile
import urllib.parse

from cluster import Cluster


class Server:
    """The REST API of a server."""

    def __init__(self, url):
        self.address = urllib.parse.urlsplit(url).netloc

    def send(self, method, path, body=None):
        """Returns the status and the bytes of the reply."""
        line = http.client.HTTPConnection(self.address)
        line.request(method, path, body, {"content-type": "application/json"})
        with line.getresponse() as reply:
            answer = reply.status, reply.read()
        line.close()
        return answer

    def call(self, method, path, body=None):
        """Returns the parsed reply of a request that must succeed."""
        status, reply = self.send(method, "/v1/" + path, None if body is None else json.dumps(body))
        assert status < 300 and b'"errors"' not in reply, (method, path, status, reply[:500])
        return json.loads(reply or "null")

    def objects(self, collection, tenant=""):
        """The properties and the vector of each object, by id."""
        found, after = {}, ""
        tenant = tenant and f"&tenant={tenant}"
        while page := self.call("GET", f"objects?class={collection}&limit=2000&include=vector&after={after}{tenant}")["objects"]:
            found |= {one["id"]: (one["properties"], one.get("vector")) for one in page}
            after = page[-1]["id"]
        return found


@contextlib.contextmanager
def own_server(options, nodes=1, settings=lambda folder: {}):
    """Runs an empty server without authentication on 50 ports, and sets `options.url` and `options.grpc_url` to its first node.

    `settings` returns more variables for a server whose files are in the given folder.
    """
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(options.server, folder, options.port, background_repair=True)
        cluster.nodes, cluster.settings = range(1, nodes + 1), settings(folder)
        with cluster:
            options.url, options.grpc_url = cluster.url(1), cluster.grpc_url(1)
            yield
