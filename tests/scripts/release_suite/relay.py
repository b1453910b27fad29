"""A relay between a program and a server. It counts REST and gRPC requests, and can hold them back for a kill."""

import contextlib
import http.client
import http.server
import json
import re
import socket
import socketserver
import threading
import urllib.parse

WRITE = r"(POST|PUT|PATCH|DELETE) /v1/(?!graphql)|gRPC Batch"
OTHER_PATH = "/other"  # the relay also serves the REST API below this path
GRPC_METHODS = ["Search", "Aggregate", "TenantsGet", "BatchObjects", "BatchReferences", "BatchDelete", "BatchStream"]
HTTP2_PREFACE_BYTES = 24
HTTP2_FRAME_HEAD_BYTES = 9
HTTP2_HEADERS = 1


def huffman(text):
    """The text in the canonical Huffman code of HTTP/2 headers. Only the characters of up to 7 bits are known."""
    codes = {}
    code = 0
    for length, characters in [(5, "012aceiost"), (6, " %-./3456789=A_bdfghlmnpru"), (7, ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz")]:
        for character in characters:
            codes[character] = f"{code:0{length}b}"
            code += 1
        code *= 2
    bits = "".join(codes[character] for character in text)
    bits += "1" * (-len(bits) % 8)
    return int(bits, 2).to_bytes(len(bits) // 8)


# The program's HTTP/2 library spells out the path in every request, so the relay needs no table of earlier headers.
GRPC_PATHS = {huffman(f"/weaviate.v1.Weaviate/{method}"): method for method in GRPC_METHODS}


class Traffic:
    """The requests of one process. From the first one that `should_hold` accepts, none reaches the server."""

    def __init__(self, should_hold=None):
        self.should_hold = should_hold
        self.requests = []
        self.held = None
        self.ended = threading.Event()
        self.lock = threading.Lock()

    def admit(self, request):
        """Counts the request. If it is held back, returns false once the process has ended."""
        with self.lock:
            if not self.held and self.should_hold and self.should_hold(request):
                self.held = request
            if not self.held:
                self.requests.append(request)
                return True
        self.ended.wait()
        return False


class RestHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.relay = self.server.relay
        self.traffic = self.relay.traffic
        self.upstream = http.client.HTTPConnection(self.relay.rest_address.netloc)
        with contextlib.closing(self.upstream), contextlib.suppress(ConnectionError):
            super().handle()

    def forward(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        path = self.path.removeprefix(OTHER_PATH)
        request = f"{self.command} " + re.sub(r"[0-9a-f-]{36}|(?<=/shards/)\w{12}$", "ID", path.partition("?")[0])
        if b'"dryRun":true' in body:
            request = f"dry {request}"
        if not self.traffic.admit(request + self.relay.suffix):
            self.close_connection = True
            return
        self.upstream.request(self.command, path, body, dict(self.headers))
        reply = self.upstream.getresponse()
        content = reply.read()
        if request == "POST /v1/schema" and reply.status == 200:
            self.relay.created.add(json.loads(body)["class"])
        self.send_response_only(reply.status)
        for name, value in reply.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("content-length", len(content))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = forward


class GrpcHandler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        address = self.server.relay.grpc_address
        with socket.create_connection((address.hostname, address.port)) as upstream:
            upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replies = threading.Thread(target=self.forward_replies, args=[upstream], daemon=True)
            replies.start()
            with contextlib.suppress(OSError):
                self.forward_requests(upstream)
            with contextlib.suppress(OSError):
                upstream.shutdown(socket.SHUT_RDWR)
            replies.join()

    def forward_requests(self, upstream):
        relay = self.server.relay
        traffic = relay.traffic
        upstream.sendall(self.rfile.read(HTTP2_PREFACE_BYTES))
        while len(head := self.rfile.read(HTTP2_FRAME_HEAD_BYTES)) == HTTP2_FRAME_HEAD_BYTES:
            payload = self.rfile.read(int.from_bytes(head[:3]))
            if head[3] == HTTP2_HEADERS:
                method = next((method for path, method in GRPC_PATHS.items() if path in payload), "other")
                if not traffic.admit(f"gRPC {method}{relay.suffix}"):
                    return
            upstream.sendall(head + payload)

    def forward_replies(self, upstream):
        with contextlib.suppress(OSError):
            while data := upstream.recv(65536):
                self.request.sendall(data)
            self.request.shutdown(socket.SHUT_RDWR)


class Listener(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


class Relay:
    """Listens on two free ports of loopback. `suffix` tells its requests from those of another relay."""

    def __init__(self, url, grpc_url, suffix=""):
        self.rest_address = urllib.parse.urlsplit(url)
        self.grpc_address = urllib.parse.urlsplit(grpc_url)
        self.suffix = suffix
        self.traffic = Traffic()
        self.created = set()
        self.url = self.listen(RestHandler)
        self.grpc_url = self.listen(GrpcHandler)

    def listen(self, handler):
        listener = Listener(("127.0.0.1", 0), handler)
        listener.relay = self
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{listener.server_address[1]}"
