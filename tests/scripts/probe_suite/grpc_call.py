"""One plain gRPC call, without a client library."""

import socket
import urllib.parse

# The kinds and flags of HTTP/2 frames.
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def is_answered(url, path, message=b"", key=None):
    """True if the gRPC call gets a message. A refusal has only headers."""
    address = urllib.parse.urlsplit(url)
    headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": address.netloc}
    headers |= {"content-type": "application/grpc", "te": "trailers"}
    headers |= {"authorization": f"Bearer {key}"} if key else {}
    literals = "".join(f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in headers.items()).encode()
    call = frame(HEADERS, END_HEADERS, 1, literals) + frame(DATA, END_STREAM, 1, len(message).to_bytes(5) + message)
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
