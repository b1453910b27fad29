#!/usr/bin/env python3
"""On a real server: a crash leaves no island in a graph that no search can check, and a power cut no exit code 0.

It starts its own server from the given binary, and needs the package `weaviate-client`.
A crash comes right after the server has answered a batch. It also cuts the unflushed part of the index's log where
that does the most harm. A power cut brings back a copy of the server's files from two requests earlier.
"""

import contextlib
import http.client
import http.server
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

from command_line import common_parser
from search_suite.commit_log import newest_logs, tear
from search_suite.judge import findings
from search_suite.kinds import ON, Kind, index
from search_suite.servers import Servers

OBJECTS, BATCH_SIZE, KILLS_PER_RESTORE = 900, 100, 5
GRAPHS = {"dot": Kind({None: index("hnsw", distance="dot")}), "rq": Kind({None: index("hnsw", rq=ON)})}
BATCH, APPEND, FLUSH = "POST /v1/batch/objects", "POST /v1/batch/references", "DELETE /v1/batch/objects"


@contextlib.contextmanager
def relay(port, exchange):
    """Yields the URL of a proxy. It calls `exchange` with each request's line and a function that forwards it."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

        def forward(self, body):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
                connection.request(self.command, self.path, body, {"Content-Type": "application/json"})
                reply = connection.getresponse()
                return reply.status, reply.read()

        def serve(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            try:
                status, data = exchange(f"{self.command} {self.path}", lambda: self.forward(body))
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)
            except (OSError, http.client.HTTPException):
                self.close_connection = True

        def log_message(self, *_):
            pass

        do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Scene:
    """The server with the collections `Source` and `Target`, and a folder for the program."""

    def __init__(self, servers, options, folder):
        self.servers, self.options, self.folder = servers, options, folder
        self.data = servers.folder / "node1"
        folder.mkdir()

    def run(self, words, url=None):
        """Returns the exit code and the output of `col WORDS`."""
        command = [self.options.program, "col", *shlex.split(words), "--transport", "rest"]
        command += [] if "--url" in command else ["--url", url or self.servers.url(1)]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        ended = subprocess.run(
            command, cwd=self.folder, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        with (self.folder / "output.log").open("a") as log:
            print(f"$ col {words}", ended.stdout, ended.stderr, sep="\n", file=log)
        return ended.returncode, ended.stdout + ended.stderr

    def restore_words(self):
        assert self.run("backup Source -o out")[0] == 0, "the backup has failed"
        self.servers.call("DELETE", "schema/Source")
        return f"restore {next((self.folder / 'out').glob('Source*'))} --name Target --batch-size {BATCH_SIZE}"


class Crashes:
    """Kills the server each time that it has answered a few more batches, and starts it again."""

    def __init__(self, scene, rng, most):
        self.scene, self.rng, self.most = scene, rng, most
        self.lock, self.flushed = threading.Lock(), {}
        self.batches_left, self.kills, self.torn = rng.randint(1, 3), 0, 0

    def log_sizes(self):
        return {path: path.stat().st_size for path in newest_logs(self.scene.data / "target")}

    def exchange(self, line, forward):
        with self.lock:
            before, kills = self.log_sizes(), self.kills
        reply = forward()
        with self.lock:
            if line.startswith(FLUSH):
                self.flushed = self.log_sizes()
            elif line.startswith(BATCH) and reply[0] == 200 and kills == self.kills < self.most:
                self.batches_left -= 1
                if self.batches_left == 0:
                    self.crash({path: max(size, self.flushed.get(path, 0)) for path, size in before.items()})
        return reply

    def crash(self, flushed):
        self.scene.servers.stop(1, kill=True)
        self.torn += tear(self.scene.data / "target", flushed)
        self.scene.servers.launch(1)
        self.batches_left, self.kills, self.flushed = self.rng.randint(3, 4), self.kills + 1, {}


def missed_objects(servers, kind, objects):
    """The ids that some search misses. The vectors have length 1, so each is its own nearest one, also by `dot`."""
    missed = set().union(*findings(servers, "Target", kind, objects).values())
    for start in range(0, len(objects), BATCH_SIZE):
        some = {f"q{at}": one for at, one in enumerate(objects[start : start + BATCH_SIZE])}
        search = "{}:Target(nearVector:{{vector:{}}},limit:10){{number}}".format
        query = " ".join(search(name, one["vector"]) for name, one in some.items())
        hits = servers.call("POST", "graphql", {"query": f"{{Get{{{query}}}}}"})["data"]["Get"]
        missed |= {one["id"] for name, one in some.items() if {"number": one["properties"]["number"]} not in hits[name]}
    return missed


def islands(scene, graph):
    """Each restore meets several crashes. It must end with 0, and searches must find every object."""
    servers, kind, rng = scene.servers, GRAPHS[graph], random.Random(1)
    objects = [kind.object(number) for number in range(OBJECTS)]
    servers.create("Source", kind)
    servers.write("Source", objects)
    words, missed, kills, torn = scene.restore_words(), [], 0, 0
    while kills < scene.options.kills:
        crashes = Crashes(scene, rng, min(KILLS_PER_RESTORE, scene.options.kills - kills))
        with relay(servers.port(1), crashes.exchange) as url:
            code, text = scene.run(f"{words} --workers {(1, 3)[len(missed) % 2]}", url)
        assert code == 0 and crashes.kills, f"the restore has ended with {code}: {text[-300:]}"
        missed.append(len(missed_objects(servers, kind, objects)))
        kills, torn = kills + crashes.kills, torn + crashes.torn
        print(f"        {graph}: {crashes.kills} kills, {crashes.torn} with a cut log, {missed[-1]} missed", flush=True)
        servers.call("DELETE", "schema/Target")
    facts = f"{kills} kills, {torn} with a cut log; missed objects after each restore: {missed}"
    assert not any(missed), facts
    return facts


class PowerCut:
    """Copies the server's files before the second request of a kind, and starts it from the copy before the fourth."""

    def __init__(self, scene, kind):
        self.scene, self.kind, self.count = scene, kind, 0

    def exchange(self, line, forward):
        servers, data, copy = self.scene.servers, self.scene.data, self.scene.folder / "disk"
        if line.startswith(self.kind):
            self.count += 1
            if self.count == 2:
                servers.processes[1].send_signal(signal.SIGSTOP)
                shutil.copytree(data, copy)
                servers.processes[1].send_signal(signal.SIGCONT)
            if self.count == 4:
                servers.stop(1, kill=True)
                shutil.rmtree(data)
                copy.rename(data)
                servers.launch(1)
        return forward()


def power_cut(scene, job):
    """The job ends with 13, and its command makes the target exact, except for what an application has edited."""
    servers, has_references = scene.servers, not job.endswith(("--merge", "--replace"))
    keys = [str(uuid.UUID(int=number)) for number in range(1, 501)]

    def fill(name, title):
        properties = [{"name": "title", "dataType": ["text"]}] + [{"name": "next", "dataType": [name]}] * has_references
        servers.call("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties})
        servers.write(name, [{"id": key, "properties": {"title": title}, "vector": [1, at]} for at, key in enumerate(keys)])
        if has_references:
            beacon = f"weaviate://localhost/{name}"
            servers.call(
                "POST", "batch/references", [{"from": f"{beacon}/{key}/next", "to": f"{beacon}/{keys[0]}"} for key in keys]
            )

    def wrong_objects():
        stored = {one["id"]: one["properties"] for one in servers.call("GET", "objects?class=Target&limit=1000")["objects"]}
        return [key for key in keys if stored[key]["title"] != "good" or len(stored[key].get("next", [])) != has_references]

    def exchange(line, forward):
        if line.startswith(cut.kind) and cut.count == 4:
            servers.wait_for_all()
            servers.call("PATCH", f"objects/Target/{keys[0]}", {"class": "Target", "properties": {"title": "edited"}})
        return cut.exchange(line, forward)

    fill("Source", "good")
    if not has_references:
        fill("Target", "bad")
    # The server tells its time only to the second, so a copy takes the writes of its first second for an application's.
    time.sleep(1.1)
    verb, _, flags = job.partition(" ")
    words = scene.restore_words() if verb == "restore" else f"copy Source Target --batch-size {BATCH_SIZE}"
    cut = PowerCut(scene, APPEND if has_references else BATCH)
    with relay(servers.port(1), exchange) as url:
        code, text = scene.run(f"{words} {flags} --force --workers 1", url)
        undone = len(wrong_objects()) - 1
        assert code == 13 and undone > 0, f"the job has ended with {code}, and {undone} objects are undone"
        command = re.search(r"again, run `elysiactl col (.*?)`", " ".join(text.split()))[1]
        assert scene.run(f"{command} --force", url)[0] == 0, "the printed command has failed"
    assert wrong_objects() == keys[:1], f"{len(wrong_objects())} objects differ, and only the edited one should"
    return f"{undone} undone objects are written again"


CASES = {
    "dot": (islands, "dot"),
    "rq": (islands, "rq"),
    "references": (power_cut, "restore"),
    "copied-references": (power_cut, "copy"),
    "merge": (power_cut, "restore --merge"),
    "replace": (power_cut, "restore --replace"),
}


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.32 or later")
    parser.add_argument("names", nargs="*", metavar="CASE", help=f"default: all of {' '.join(CASES)}")
    parser.add_argument("--kills", type=int, default=20, help="for each kind of graph (default: 20)")
    parser.add_argument("--async-indexing", action="store_true", help="start the server with ASYNC_INDEXING")
    options, failed = parser.parse_intermixed_args(), 0
    if unknown := set(options.names) - set(CASES):
        parser.error(f"there is no case {unknown.pop()}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # stops the server, too
    folder = Path(tempfile.mkdtemp(prefix="elysiactl-crashes-"))
    with Servers(options.server, folder / "server", 1, options.async_indexing, options.port) as servers:
        for name in options.names or CASES:
            (case, argument), verdict = CASES[name], "ok"
            try:
                facts = case(Scene(servers, options, folder / name), argument)
            except AssertionError as error:
                verdict, facts, failed = "FAILED", " ".join(str(error).split())[:400], failed + 1
            print(f"{verdict:7} {name}  {facts}", flush=True)
            servers.delete_all()
    if failed:
        sys.exit(f"the output of the program and the server is in {folder}")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
