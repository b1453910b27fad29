"""What the scripts for real servers share. They need only Python's standard library."""

import argparse
import http.client
import json
import urllib.parse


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


def arguments(description):
    """A parser for the program and the addresses of a server without authentication."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("program", help="such as target/release/elysiactl")
    parser.add_argument("--url", default="http://127.0.0.1:8080")
    parser.add_argument("--grpc-url", default="http://127.0.0.1:50051")
    return parser
