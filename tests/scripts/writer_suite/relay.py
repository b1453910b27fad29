"""A relay for REST between the program and the nodes. It records every request that it passes on, and injects faults."""

import contextlib
import dataclasses
import http.client
import http.server
import re
import sys
import threading
import time
import urllib.parse

ID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
OWN_ID = re.compile(rf'(?:"id":\s*"|"from":\s*"weaviate://localhost/\w+/|^/v1/objects/\w+/)({ID.pattern})')


@dataclasses.dataclass
class Exchange:
    """A request that has reached a node. `end` is the time of its reply, whether the program has got that or not."""

    start: float
    end: float
    is_write: bool
    # The objects that a write names, or that the reply to a read holds.
    ids: set
    # For a read: the tenant, and the ids after and up to which it shows what exists.
    span: tuple | None
    # The size of the page that a listing asks for.
    limit: int

    def reads(self, tenant, key):
        return self.span is not None and self.span[0] == tenant and (key in self.ids or self.span[1] < key <= self.span[2])


def is_write(method, path):
    return method not in ("GET", "HEAD") and path.startswith(("/v1/objects", "/v1/batch"))


def written_ids(method, path, body):
    if method == "DELETE":
        return set(ID.findall(path + body))
    return set(OWN_ID.findall(path) + OWN_ID.findall(body))


def span_of(path, status, ids):
    parts = urllib.parse.urlsplit(path)
    query = dict(urllib.parse.parse_qsl(parts.query))
    tenant = query.get("tenant", "")
    if parts.path == "/v1/objects" and status == 200:
        is_full = len(ids) >= int(query.get("limit", 1))
        return tenant, query.get("after", ""), max(ids, default="") if is_full else "g"
    if (single := OWN_ID.findall(parts.path)) and status in (200, 204, 404):
        return tenant, single[0][:-1] + chr(ord(single[0][-1]) - 1), single[0]
    return None


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        relay, body = self.server, self.rfile.read(int(self.headers["content-length"] or 0))
        writes = is_write(self.command, self.path)
        ids = written_ids(self.command, self.path, body.decode()) if writes else set()
        fault = relay.on_write(ids) if ids else None
        status, reply = (502, b"") if fault == "gateway" else self.pass_on(body, writes, ids)
        if fault == "cut":
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", len(reply))
        self.end_headers()
        self.wfile.write(reply)

    def pass_on(self, body, writes, ids):
        relay, start, status, reply = self.server, time.monotonic(), 502, b""
        node = http.client.HTTPConnection("127.0.0.1", relay.node_port())
        with relay.busy(), contextlib.closing(node):
            with contextlib.suppress(OSError, http.client.HTTPException):
                node.request(self.command, self.path, body, {"content-type": "application/json"})
                response = node.getresponse()
                status, reply = response.status, response.read()
            if not writes and self.path.startswith("/v1/objects"):
                ids = set(OWN_ID.findall(reply.decode()))
                if status == 204:
                    ids = set(OWN_ID.findall(self.path))
                relay.last_read = list(ids) or relay.last_read
            if self.command == "PUT" and self.path.startswith("/v1/aliases"):
                relay.switched.append((start, time.monotonic()))
            span, limit = None if writes else span_of(self.path, status, ids), re.search(r"limit=(\d+)", self.path)
            # The source of a copy has the same ids.
            if "Source" not in self.path:
                relay.record.append(Exchange(start, time.monotonic(), writes, ids, span, int(limit[1]) if limit else 0))
        return status, reply

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def log_message(self, *_):
        pass


class Relay(http.server.ThreadingHTTPServer):
    """Asks `node_port` where to send each request. `on_write` gets the ids of a write, and may return "gateway" or "cut"."""

    request_queue_size = 128

    def __init__(self, node_port, on_write):
        super().__init__(("127.0.0.1", 0), Handler)
        self.node_port, self.on_write = node_port, on_write
        self.record, self.switched, self.last_read, self.open = [], [], [], []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @contextlib.contextmanager
    def busy(self):
        self.open.append(None)
        try:
            yield
        finally:
            self.open.pop()

    def handle_error(self, *arguments):
        # A killed program breaks its connections.
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(*arguments)
