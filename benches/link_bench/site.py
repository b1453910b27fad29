"""The servers and collections that all rows share."""

import argparse
import importlib
import itertools
import socket
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

from link_bench.data import Address, Data

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/scripts"))
servers = importlib.import_module("cluster")

STORE_KEY = "benchmark"


def wait_for_port(port: int) -> None:
    def is_open() -> bool:
        with socket.create_connection(("127.0.0.1", port)):
            return True

    servers.wait_until(f"nothing listens on port {port}", is_open)


class Site(ExitStack):
    """Starts each server when a row first needs it, and ends all with the block."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        super().__init__()
        self.options, self.folder = options, folder
        self.node = Address(options.port + 10, options.port + 11)
        # The process of that node, once it runs.
        self.pid: int
        self.ports = itertools.count(options.port + 20)
        self._collections: dict[Data, str] = {}
        self._store, self._lock = 0, threading.Lock()

    def collection(self, data: Data) -> str:
        """The name of a collection with these data on the single node."""
        with self._lock:
            if not self._collections:
                node = servers.Cluster(self.options.server.resolve(), self.folder, self.options.port, False)
                node.nodes = (1,)
                self.enter_context(node)
                self.pid = node.processes[1].pid
            if data not in self._collections:
                self._collections[data] = f"Source{len(self._collections)}"
                data.write(self.node, self._collections[data])
            return self._collections[data]

    def store(self) -> int:
        """The port of a store with the bucket `backups`."""
        with self._lock:
            if not self._store:
                self._store = next(self.ports)
                (self.folder / "store/backups").mkdir(parents=True)
                settings = {"HOME": self.folder, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
                settings |= {"MINIO_ROOT_USER": STORE_KEY, "MINIO_ROOT_PASSWORD": STORE_KEY}
                command = [self.options.minio.resolve(), "server", "--address", f"127.0.0.1:{self._store}", self.folder / "store"]
                self.enter_context(servers.started(command, self.folder / "store.log", settings))
                wait_for_port(self._store)
            return self._store
