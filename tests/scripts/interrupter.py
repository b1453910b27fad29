"""A relay for REST that interrupts one chosen request while the server works on it."""

import contextlib
import http.client
import http.server
import re
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass

OBJECT_BATCH = "POST /v1/batch/objects"
APPEND = "POST /v1/batch/references"
REFERENCE_WRITE = f"{APPEND}|PUT /v1/objects/.*/references/"


@dataclass
class Trap:
    """Springs at request number `count` of those that match `pattern`.

    `action` gets the path and the body once they are sent to the server. When it returns, both connections are closed.
    With `keeps_server_end`, only the job's connection is, as behind HAProxy, and the trap has sprung once the server replies.
    """

    pattern: str
    action: Callable[[str, str], None]
    count: int = 1
    keeps_server_end: bool = False
    has_sprung: bool = False


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # A killed program breaks its connections.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def forward(self):
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        trap = self.server.trap_for(f"{self.command} {self.path}")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.node_port)) as node:
            node.request(self.command, self.path, body, {"content-type": "application/json"})
            if trap:
                self.close_connection = True
                trap.action(self.path, body.decode())
                if trap.keeps_server_end:
                    self.connection.shutdown(socket.SHUT_RDWR)
                    node.getresponse().read()
                trap.has_sprung = True
                return
            reply = node.getresponse()
            content = reply.read()
        self.send_response(reply.status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", len(content))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = forward

    def log_message(self, *_):
        pass


class Interrupter(http.server.ThreadingHTTPServer):
    """Listens on a free port of loopback inside a `with` block, and passes requests on to the node at `node_port`."""

    request_queue_size = 128

    def __init__(self, node_port):
        super().__init__(("127.0.0.1", 0), Handler)
        self.node_port = node_port
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.trap = None
        self.lock = threading.Lock()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def trap_for(self, request):
        """Counts the request, and returns the trap if it springs now."""
        with self.lock:
            if self.trap and re.match(self.trap.pattern, request):
                self.trap.count -= 1
                if self.trap.count == 0:
                    return self.trap
        return None

    def run_killed(self, machine, words, pattern, count=1, wait=lambda _path, _body: None):
        """Runs a command, and kills it during the chosen request, as soon as `wait` returns."""

        def kill(path, body):
            wait(path, body)
            process.kill()

        self.trap = Trap(pattern, kill, count)
        with machine.start(words) as process:
            output, _ = process.communicate()
        self.trap = None
        assert process.returncode == -9, f"`{words}` has ended before it could be killed: {output}"
