"""A link with a delay, a cap and cuts, as a relay between ports on loopback.

It carries the bytes of TCP and not its packets, so it has neither a slow start nor lost packets.
"""

import math
import queue
import socket
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import accumulate

UP, DOWN = 0, 1
# A sender is this many seconds ahead of the wire, so that a late thread leaves no gap.
QUEUE = 0.03


def background(work: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def shut(*ends: socket.socket) -> None:
    for end in ends:
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


class Wire:
    """Carries one piece after the other."""

    def __init__(self, megabits: float) -> None:
        self.speed, self.free_at, self.lock = megabits * 125_000, 0.0, threading.Lock()

    def book(self, length: int) -> float:
        """The time at which this many more bytes have passed."""
        with self.lock:
            self.free_at = max(self.free_at, time.monotonic()) + length / self.speed
            return self.free_at


@dataclass
class Link:
    """All ports that it leads to share its cap. Times are in seconds."""

    megabits: float = math.inf
    round_trip: float = 0
    cut_every: float = math.inf
    megabits_per_connection: float = math.inf
    # The first connection that sends this many bytes falls silent.
    stall_after: float = math.inf
    # Connections to these ports are closed at once.
    closed_ports: set[int] = field(default_factory=set)
    # The most connections that a port has at a time. Further ones wait unanswered, or are closed at once.
    connection_limits: dict[int, int] = field(default_factory=dict)
    closes_surplus: bool = False

    def __post_init__(self) -> None:
        self.wires = Wire(self.megabits), Wire(self.megabits)
        self.listeners: list[socket.socket] = []
        self.ends: set[socket.socket] = set()
        self.slots = {port: threading.Semaphore(most) for port, most in self.connection_limits.items()}
        self.is_over = threading.Event()
        self.piece = int(min(self.megabits * 4096, 65536))
        self.start_counting()
        if self.cut_every < math.inf:
            background(self._keep_cutting)

    def start_counting(self) -> None:
        self.moved, self.began = [0, 0], time.monotonic()
        self.by_second: Counter[int] = Counter()
        # When each connection began and ended to wait for its turn.
        self.waits: list[tuple[float, float]] = []

    def time_outs(self, limit: float) -> int:
        """How often connections have waited for their turn for about this long. Those that waited together count once."""
        count, last = 0, -math.inf
        for began, ended in sorted(self.waits):
            if ended - began > 0.8 * limit and began - last > 0.8 * limit:
                count, last = count + 1, began
        return count

    def steady_speed(self) -> float:
        """The bytes per second that were counted, without the seconds of their first and last twentieth."""
        seconds, total = [self.by_second[at] for at in range(max(self.by_second, default=0) + 1)], sum(self.moved)
        middle = [count for count, so_far in zip(seconds, accumulate(seconds), strict=True) if total <= 20 * so_far <= 19 * total]
        return sum(middle) / max(1, len(middle))

    def to(self, port: int) -> int:
        """A new port that leads to this one."""
        listener = socket.create_server(("127.0.0.1", 0))
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        self.listeners.append(listener)
        background(self._accept, listener, port)
        return int(listener.getsockname()[1])

    def cut(self) -> None:
        ends, self.ends = self.ends, set()
        shut(*ends)

    def close(self) -> None:
        self.is_over.set()
        shut(*self.listeners)
        self.cut()

    def plain_speed(self) -> float:
        """The bytes per second of one TCP connection that sends for two seconds."""
        length = int(2 * self.wires[UP].speed)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            sender = socket.create_connection(("127.0.0.1", self.to(listener.getsockname()[1])))
            background(sender.sendall, bytes(length))
            with sender, listener.accept()[0] as receiver:
                length -= len(receiver.recv(self.piece))
                began = time.monotonic()
                return len(receiver.recv(length, socket.MSG_WAITALL)) / (time.monotonic() - began)

    def _keep_cutting(self) -> None:
        while not self.is_over.wait(self.cut_every):
            self.cut()

    def _accept(self, listener: socket.socket, port: int) -> None:
        with listener, suppress(OSError):
            while True:
                background(self._connect_in_turn, listener.accept()[0], port)

    def _connect_in_turn(self, near: socket.socket, port: int) -> None:
        slots, began = self.slots.get(port, threading.Semaphore()), time.monotonic()
        if not slots.acquire(blocking=not self.closes_surplus):
            near.close()
            return
        self.waits.append((began, time.monotonic()))
        try:
            self._connect(near, port)
        finally:
            slots.release()

    def _connect(self, near: socket.socket, port: int) -> None:
        time.sleep(self.round_trip)
        with near, suppress(OSError), socket.create_connection(("127.0.0.1", port)) as far:
            if port not in self.closed_ports:
                self.ends |= {near, far}
                back = background(self._carry, far, near, DOWN)
                self._carry(near, far, UP)
                back.join()
                self.ends -= {near, far}

    def _carry(self, source: socket.socket, target: socket.socket, way: int) -> None:
        under_way: queue.SimpleQueue[tuple[float, bytes] | None] = queue.SimpleQueue()
        delivery = background(self._deliver, under_way, target)
        own, sent = Wire(self.megabits_per_connection), 0
        with suppress(OSError):
            while (piece := source.recv(self.piece)) and source in self.ends and delivery.is_alive():
                sent += len(piece)
                if way == UP and sent > self.stall_after:
                    self.stall_after = math.inf
                    self.ends.discard(target)
                    while source.recv(self.piece):
                        pass
                    break
                passed = max(self.wires[way].book(len(piece)), own.book(len(piece)))
                self.moved[way] += len(piece)
                self.by_second[int(passed - self.began)] += len(piece)
                under_way.put((passed + self.round_trip / 2, piece))
                time.sleep(max(0, passed - QUEUE - time.monotonic()))
        under_way.put(None)
        delivery.join()
        if source in self.ends:
            shut(target)

    @staticmethod
    def _deliver(under_way: queue.SimpleQueue[tuple[float, bytes] | None], target: socket.socket) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while item := under_way.get():
                arrival, piece = item
                time.sleep(max(0, arrival - time.monotonic()))
                target.sendall(piece)
