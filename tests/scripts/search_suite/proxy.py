"""A TCP proxy in front of one node. It reports each write that has reached the node, and can withhold replies."""

import collections
import contextlib
import re
import socket
import threading

from .kinds import WORD


def http1_requests(reader, forward):
    """Forwards requests, and yields each one when it is complete."""
    request = b""
    for line in reader:
        request += line
        if line == b"\r\n":
            length = re.search(rb"(?i)content-length: (\d+)", request)
            request += reader.read(int(length[1]) if length else 0)
            forward(request)
            yield request
            request = b""


def http2_requests(reader, forward):
    """Forwards the preface and the frames, and yields the body of each request when it is complete (RFC 9113)."""
    data, end_stream = 0, 1
    bodies = collections.defaultdict(bytes)
    forward(reader.read(24))
    while len(head := reader.read(9)) == 9:
        payload, frame_type, flags, stream = reader.read(int.from_bytes(head[:3])), head[3], head[4], head[5:]
        forward(head + payload)
        if frame_type == data:
            bodies[stream] += payload
            if flags & end_stream:
                yield bodies.pop(stream)


def shut(*sockets):
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Proxy:
    """Calls `on_write` with "new" or "repeat" for a batch, by whether all its objects were sent before, or with "patch"."""

    def __init__(self, port, on_write):
        self.on_write = on_write
        self.awaited_text, self.text_seen = None, threading.Event()
        self.replies_pass = threading.Event()
        self.replies_pass.set()
        self.listeners, self.connections, self.sent = [], set(), set()
        self.url, self.grpc_url = self.listen(port, http1_requests), self.listen(port + 1, http2_requests)

    def cut(self):
        shut(*self.connections.copy())

    def await_reply_with(self, text, seconds):
        """Lets replies pass. Returns whether one of them contains the text in time."""
        self.awaited_text = text
        self.text_seen.clear()
        self.replies_pass.set()
        return self.text_seen.wait(seconds)

    def close(self):
        shut(*self.listeners)
        self.cut()
        self.replies_pass.set()

    def listen(self, port, requests):
        listener = socket.create_server(("127.0.0.1", 0))
        self.listeners.append(listener)

        def accept():
            with contextlib.suppress(OSError), listener:
                while True:
                    in_background(self.pass_requests, listener.accept()[0], port, requests)

        in_background(accept)
        return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def pass_requests(self, client, port, requests):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", port)) as node:
            for end in (client, node):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connections |= {client, node}
            in_background(self.pass_replies, node, client)
            with contextlib.suppress(OSError), client.makefile("rb") as reader:
                for request in requests(reader, node.sendall):
                    self.report(request)
            shut(client, node)
            self.connections -= {client, node}

    def pass_replies(self, node, client):
        with contextlib.suppress(OSError):
            while data := node.recv(1 << 16):
                self.replies_pass.wait()
                if self.awaited_text and self.awaited_text in data:
                    self.text_seen.set()
                client.sendall(data)
        shut(client, node)

    def report(self, request):
        if request.startswith(b"PATCH /v1/objects"):
            self.on_write("patch")
        elif texts := re.findall(WORD.encode() + rb" \d+ r\d", request):
            self.on_write("repeat" if self.sent.issuperset(texts) else "new")
            self.sent.update(texts)
