"""How a server with `OPERATIONAL_MODE=ReadOnly` shows that mode."""

import socket
import urllib.parse

from .catalogue import probe, words

MODE = "src/weaviate/checks/mode.rs"
# The kinds and flags of HTTP/2 frames.
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def answers_health_call(url):
    """True if the gRPC call gets a message. A refusal has only headers."""
    address = urllib.parse.urlsplit(url)
    headers = {":method": "POST", ":scheme": "http", ":path": "/grpc.health.v1.Health/Check", ":authority": address.netloc}
    headers |= {"content-type": "application/grpc", "te": "trailers"}
    literals = "".join(f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in headers.items()).encode()
    call = frame(HEADERS, END_HEADERS, 1, literals) + frame(DATA, END_STREAM, 1, bytes(5))
    with socket.create_connection((address.hostname, address.port), timeout=30) as line, line.makefile("rb") as replies:
        line.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + call)
        while head := replies.read(9):
            payload = replies.read(int.from_bytes(head[:3]))
            kind, flags = head[3:5]
            if kind == DATA and payload:
                return True
            if kind in (DATA, HEADERS) and flags & END_STREAM:
                return False
    raise ConnectionError("the server has closed the connection")


@words("src/weaviate/http/text.rs", "mode is enabled temporally at the config level: write operations", scene="read_only")
def words_for_the_read_only_mode(api):
    return api.try_create()


@probe(MODE, scene="read_only")
def mode_in_the_list_of_nodes(api):
    return api.must("GET", "nodes")["nodes"][0].get("operationalMode", "absent")


@probe(MODE, scene="read_only")
def grpc_health_in_the_read_only_mode(api):
    return "answered" if answers_health_call(api.nodes[0].grpc_url) else "refused"
