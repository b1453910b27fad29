"""A relay that delays the bytes, and counts the round trips that a client waits for one after another."""

import queue
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from link_bench.relay import DOWN, UP, Link, background, shut

Pieces = queue.Queue[tuple[float, int, bytes] | None]


@dataclass
class Depth:
    """The length of the longest chain of round trips that has reached one end of a link."""

    value: int = 0

    def __post_init__(self) -> None:
        self.lock = threading.Lock()

    def raise_to(self, value: int) -> None:
        with self.lock:
            self.value = max(self.value, value)


class ChainLink(Link):
    """Numbers each request one higher than the highest reply before it. A reply has the number of its connection's last request."""

    def __init__(self, round_trip: float) -> None:
        super().__init__(round_trip=round_trip)
        self.client = Depth()

    @contextmanager
    def unmeasured(self) -> Iterator[None]:
        """Relays without a delay until the block ends, and then starts counting again."""
        round_trip = self.round_trip
        self.round_trip = 0
        yield
        self.round_trip = round_trip
        self.client = Depth()
        self.start_counting()

    def _connect(self, near: socket.socket, port: int) -> None:
        time.sleep(self.round_trip)
        with near, suppress(OSError), socket.create_connection(("127.0.0.1", port)) as far:
            server = Depth()
            back = background(self._relay, far, near, DOWN, server)
            self._relay(near, far, UP, server)
            back.join()

    def _relay(self, source: socket.socket, target: socket.socket, way: int, server: Depth) -> None:
        # The bound lets a sender feel a receiver that does not read.
        under_way: Pieces = queue.Queue(256)
        delivery = background(self._deliver_numbered, under_way, target, server if way == UP else self.client)
        with suppress(OSError):
            while piece := source.recv(self.piece):
                self.moved[way] += len(piece)
                number = self.client.value + 1 if way == UP else server.value
                under_way.put((time.monotonic() + self.round_trip / 2, number, piece))
        under_way.put(None)
        delivery.join()
        shut(target)

    @staticmethod
    def _deliver_numbered(under_way: Pieces, target: socket.socket, receiver: Depth) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while item := under_way.get():
            arrival, number, piece = item
            time.sleep(max(0, arrival - time.monotonic()))
            receiver.raise_to(number)
            with suppress(OSError):
                target.sendall(piece)
