#!/usr/bin/env python3
"""Measures what a night costs with many small collections, and after a year of finished jobs.

Needs strace and moto_server. The server is the program's sandbox, and everything listens on 127.0.0.1.
Exits with 1 if a figure is above its limit.
"""

import argparse
import http.client
import json
import os
import re
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

HOST = "127.0.0.1"
RETENTION = ("--keep-last", "7")


def send(port: int, method: str, path: str, body: object = None) -> None:
    connection = http.client.HTTPConnection(HOST, port)
    connection.request(method, path, None if body is None else json.dumps(body), {"content-type": "application/json"})
    reply = connection.getresponse()
    text = reply.read()
    connection.close()
    if reply.status != 200:
        sys.exit(f"{method} {path}: {reply.status} {text!r}")


@contextmanager
def serving(command: Sequence[str], count: int) -> Iterator[list[int]]:
    """Runs a server, and yields the first `count` ports that it prints."""
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(command, stdout=log, stderr=log) as server:
        try:
            while len(ports := re.findall(r"http://127\.0\.0\.1:(\d+)\s", Path(log.name).read_text())) < count:
                if server.poll() is not None:
                    sys.exit(Path(log.name).read_text())
                time.sleep(0.05)
            yield [int(port) for port in ports[:count]]
        finally:
            server.kill()


class Relay:
    """Passes connections on to a port, and keeps what the clients send."""

    def __init__(self, target: int) -> None:
        self.listener = socket.create_server((HOST, 0))
        self.port: int = self.listener.getsockname()[1]
        self.sent: list[bytearray] = []
        threading.Thread(target=self.accept, args=(target,), daemon=True).start()

    def accept(self, target: int) -> None:
        while True:
            near, far = self.listener.accept()[0], socket.create_connection((HOST, target))
            self.sent.append(bytearray())
            for way in (near, far, self.sent[-1]), (far, near, bytearray()):
                threading.Thread(target=carry, args=way, daemon=True).start()

    def requests(self) -> int:
        return sum(map(count_requests, self.sent))


def carry(source: socket.socket, target: socket.socket, kept: bytearray) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            kept.extend(data)
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def count_requests(sent: bytearray) -> int:
    """The request lines of HTTP/1.1, or the HEADERS frames of HTTP/2."""
    if not sent.startswith(b"PRI * HTTP/2.0"):
        return sent.count(b" HTTP/1.1\r\n")
    offset, count = 24, 0
    while offset + 9 <= len(sent):
        count += sent[offset + 3] == 1
        offset += 9 + int.from_bytes(sent[offset : offset + 3])
    return count


@dataclass
class Site:
    """A sandbox, and a folder for the state and the archives."""

    program: str
    folder: Path
    ports: list[int]

    def destination(self, store: int) -> str:
        return f"s3://backups/{self.folder.name}" if store else "backups"

    def night(self, *flags: str, store: int = 0, under: Sequence[str] = ()) -> None:
        self.run(["col", "backup", "--all", "--verify", "--resume", "-q", "-o", self.destination(store), *flags], store, under)

    def run(self, words: Sequence[str], store: int, under: Sequence[str] = ()) -> None:
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "WEAVIATE_URL": f"http://{HOST}:{self.ports[0]}",
            "WEAVIATE_GRPC_URL": f"http://{HOST}:{self.ports[1]}",
            "AWS_ENDPOINT_URL": f"http://{HOST}:{store}",
            "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "secret",
            "AWS_REGION": "us-east-1",
            "AWS_ALLOW_HTTP": "true",
        }
        words = [*words, "--state-dir", "state"]
        subprocess.run([*under, self.program, *words], cwd=self.folder, env=variables, stdout=subprocess.DEVNULL, check=True)

    def calls(self, names: str, *flags: str) -> int:
        """The number of these system calls in a night."""
        self.night(*flags, under=["strace", "-f", "--seccomp-bpf", "-o", "calls", "-e", f"trace={names}"])
        return len(re.findall(r"^\d+ +\w+\(", (self.folder / "calls").read_text(), re.MULTILINE))


@contextmanager
def site_of(program: str, collections: int) -> Iterator[Site]:
    with serving([program, "sandbox", "--port", "0"], 2) as ports, tempfile.TemporaryDirectory() as folder:
        for number in range(collections):
            name, properties = f"Knowledge{number:05}", [{"name": "text", "dataType": ["text"]}]
            send(ports[0], "POST", "/v1/schema", {"class": name, "vectorizer": "none", "properties": properties})
            objects = [{"class": name, "properties": {"text": "words"}, "vector": [1, at]} for at in range(5)]
            send(ports[0], "POST", "/v1/batch/objects", {"objects": objects})
        yield Site(program, Path(folder), ports)


def cpu_seconds(program: str, collections: int) -> float:
    with site_of(program, collections) as site:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        site.night(*RETENTION)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def opened_files(program: str, collections: int, nights: int) -> tuple[int, int]:
    """In the second night, and after `nights`. The jobs in between are copies, and the archives stay as many."""
    retention = ("--keep-last", "1")
    with site_of(program, collections) as site:
        site.night(*retention)
        first = [*site.folder.glob("state/jobs/*/state.json"), *site.folder.glob("state/runs/*/run.json")]
        early = site.calls("openat", *retention)
        for number, file in enumerate(first * nights):
            copy = file.parent.with_name(f"{number:08x}")
            copy.mkdir()
            (copy / file.name).write_text(file.read_text().replace(file.parent.name, copy.name))
        # This night meets the copies for the first time.
        site.night(*retention)
        return early, site.calls("openat", *retention)


def counts(program: str, collections: int, store: int) -> list[int]:
    """Requests and connections to the server and requests to the store in a second night, and syncs of a local one."""
    with site_of(program, collections) as site:
        syncs = site.calls("fsync,fdatasync")
        site.night(store=store)
        rest, grpc, bucket = map(Relay, [*site.ports, store])
        site.ports = [rest.port, grpc.port]
        site.night(store=bucket.port)
        return [rest.requests() + grpc.requests(), len(rest.sent + grpc.sent), bucket.requests(), syncs]


def status_requests(program: str, collections: int, store: int) -> tuple[int, int]:
    """The requests of `status` to the server and to the store, after one night."""
    with site_of(program, collections) as site:
        label = ("--cluster-label", "main")
        site.night(*label, store=store)
        rest, grpc, bucket = map(Relay, [*site.ports, store])
        site.ports = [rest.port, grpc.port]
        site.run(["status", "--from", site.destination(store), *label], bucket.port)
        return rest.requests() + grpc.requests(), bucket.requests()


def show(name: str, value: float, limit: float | None, details: str) -> bool:
    verdict = "" if limit is None else f"{'within' if value <= limit else 'ABOVE'} {limit:g}"
    print(f"{name:<48}{value:7.2f}  {verdict:<11} {details}", flush=True)
    return limit is None or value <= limit


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, type=Path, help="the path of an optimised build")
    parser.add_argument("--collections", type=int, default=1000, help="compared with a tenth of them")
    parser.add_argument("--nights", type=int, default=365)
    arguments = parser.parse_args()
    program, many, nights = str(arguments.program.resolve()), arguments.collections, arguments.nights
    few, results = many // 10, []

    with serving(["moto_server", "-H", HOST, "-p", "0"], 1) as (store,):
        send(store, "PUT", "/backups")
        one, five = counts(program, 1, store), counts(program, 5, store)
        to_server, to_store = status_requests(program, 200, store)
    limits = {"requests to the server": 16, "connections to the server": None, "requests to a store": 40, "syncs": None}
    for (name, limit), first, total in zip(limits.items(), one, five, strict=True):
        results.append(show(f"one more collection: {name}", (total - first) / 4, limit, f"a run of one: {first}"))

    # The limits are twice the requests of release 089ecc31, whose `status` did not run the checks of the restore.
    results.append(show("status, 200 collections: requests to the server", to_server, 2 * 207, ""))
    results.append(show("status, 200 collections: requests to a store", to_store, 2 * 1204, ""))

    early, late = opened_files(program, min(few, 20), nights)
    results.append(show(f"opened files after {nights} nights, ratio", late / early, 1.2, f"{late} and {early}"))
    small, large = cpu_seconds(program, few), cpu_seconds(program, many)
    results.append(show(f"CPU of {many} and {few} collections, ratio", large / small, 12, f"{large:.1f} s and {small:.1f} s"))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
