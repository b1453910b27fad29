#!/usr/bin/env python3
"""Runs the three stories of the manual as printed, on servers with RBAC and on MinIO: the setup, the disaster, the move.

Only addresses, credentials, times and ids are replaced. Each command must end with the exit code on its page, and
print only the warnings that the page explains. The servers' own API and the monitor judge the results.
Each story begins where the last one ended.
"""

import argparse
import contextlib
import datetime
import http.server
import json
import os
import re
import subprocess
import tempfile
import threading
import time
import uuid
from dataclasses import dataclass
from pathlib import Path

from cluster import call, wait_until
from command_line import common_parser
from disasters import KEY, Site, id_of
from manual import ROOT, replaced

# The collection to which the application writes during the move.
EVENTS = "Event"
END_OF_OUTPUT = "\x1e"
# Parts of the warnings that the pages explain.
TRUE_WARNINGS = (
    "the retention of the profile also applies",
    "they accept writes if somebody activates them",
    "certificates of the profile are not used",
)


@dataclass
class Command:
    """A command of a `console` block, or a whole `sh` block."""

    text: str

    @property
    def exit_code(self):
        _, _, code = self.text.partition("# exits with ")
        return int(code or 0)


@dataclass
class Scene:
    """A line `<!--scene:NAME-->`, where something happens that the reader does not type."""

    name: str


def steps(page, heading):
    """The commands and scenes of a story, which ends with its chapter or at the next `new-scene`."""
    chapter = (ROOT / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    story = chapter.split("<!--new-scene:production-->")[1].split("<!--new-scene:")[0]
    for scene, kind, block in re.findall(r"^<!--scene:(\w+)-->|^```(\S*)\n(.*?)^```", story, re.DOTALL | re.MULTILINE):
        if scene:
            yield Scene(scene)
        elif kind == "sh":
            yield Command(f"set -e\n{block}set +e")
        else:
            assert kind == "console", f"{page}: a `{kind}` block would not run"
            yield from map(Command, re.findall(r"^\$ ((?:.*\\\n)*.*)", block, re.MULTILINE))


class Machine:
    """A backup machine: an empty home with the administrator's key, and one shell."""

    def __init__(self, program, folder, stack):
        self.home = Path(tempfile.mkdtemp(dir=folder))
        (self.home / "bin").mkdir()
        (self.home / "bin/elysiactl").symlink_to(program)
        (self.home / "admin.key").write_text(KEY)
        variables = {"HOME": str(self.home), "PATH": f"{self.home}/bin:{os.environ['PATH']}"}
        shell = subprocess.Popen(["bash"], cwd=self.home, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.shell = stack.enter_context(shell)
        self.transcript = ""

    def type(self, text):
        """Returns the exit code and the output of a command."""
        self.shell.stdin.write(f"{{\n{text}\n}} < /dev/null 2>&1\necho {END_OF_OUTPUT}$?\n")
        self.shell.stdin.flush()
        output = ""
        for line in self.shell.stdout:
            rest, is_last, code = line.partition(END_OF_OUTPUT)
            output += rest
            if is_last:
                self.transcript += output
                return int(code), output
        raise AssertionError(f"the shell has ended: {output}")

    def last_printed(self, pattern):
        return re.findall(pattern, self.transcript)[-1]

    def cron(self, time_of_day):
        """Runs the line that `config init` has printed for this time, with cron's variables. It must be silent."""
        line = self.last_printed(rf"{time_of_day} \* \* \* (.*)")
        variables = {"HOME": str(self.home), "PATH": "/usr/bin:/bin"}
        words = ["sh", "-c", line]
        ended = subprocess.run(words, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert (ended.returncode, ended.stdout + ended.stderr) == (0, ""), ended


class Monitor(http.server.HTTPServer):
    """Records the path of each ping."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.server.pings.append(self.path)
            self.send_response(200)
            self.end_headers()

        do_GET = do_POST

        def log_message(self, *_):
            pass

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), self.Handler)
        self.pings = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Application(threading.Thread):
    """Inserts objects with its own key, and repeats each write until a server acknowledges it."""

    def __init__(self, site, key):
        super().__init__(daemon=True)
        self.connect(site, key)
        self.acknowledged = []
        self.refusals = 0
        self.stopping = threading.Event()

    def connect(self, site, key):
        self.connection = site.cluster.port(1), key

    def run(self):
        while not self.stopping.wait(0.05):
            port, key = self.connection
            event = {"class": EVENTS, "id": id_of(EVENTS, len(self.acknowledged)), "vector": [1, len(self.acknowledged)]}
            status, reply = call(port, "POST", "batch/objects", {"objects": [event]}, key)
            if status == 200 and "errors" not in reply[0]["result"]:
                self.acknowledged.append(event["id"])
            else:
                self.refusals += 1

    def wait_for_writes(self):
        count = len(self.acknowledged)
        wait_until("the application cannot write", lambda: len(self.acknowledged) > count + 10, seconds=30)


class Stories:
    """The servers, the bucket, the monitor and the backup machine. `hosts` has each server by its name in the manual."""

    def __init__(self, options, folder, stack):
        self.options = options
        self.folder = folder
        self.stack = stack
        self.hosts = {"prod": self.empty_server(0), "drill": self.empty_server(10)}
        self.bucket = Site(options, folder, stack)
        self.bucket.start_bucket()
        self.monitor = stack.enter_context(Monitor(options.port + 51))
        stack.callback(self.monitor.shutdown)
        self.machine = Machine(options.program, folder, stack)
        self.time_before_loss = None

    def empty_server(self, port_offset):
        options = argparse.Namespace(**vars(self.options) | {"port": self.options.port + port_offset, "nodes": 1})
        site = Site(options, self.folder, self.stack)
        site.replace_everything()
        return site

    def with_own_values(self, text):
        """A command with the values of this run in place of the page's examples."""
        values = {
            "https://s3.example.com": f"http://{self.bucket.store}",
            "https://monitor.example.com": f"http://127.0.0.1:{self.monitor.server_port}",
            "YOUR_KEY_ID": "root",
            "YOUR_SECRET": KEY,
        }
        for host, site in self.hosts.items():
            values |= {f"http://{host}:8080": site.cluster.url(1), f"http://{host}:50051": site.cluster.grpc_url(1)}
        text = replaced(text, values)
        assert not re.search(r"https?://(?!127\.0\.0\.1:)", text), f"this command would leave the machine: {text}"

        text = re.sub('--at "[^"]+"', f'--at "{self.time_before_loss}"', text)
        return re.sub(r"(--accept-loss|jobs cancel) \w+", lambda it: self.machine.last_printed(rf"{it[1]} \w+"), text)

    def follow(self, page, heading, **scenes):
        """Types the commands of a story. A scene without a function here only prepares the sandbox."""
        print(f"== {heading}", flush=True)
        for step in steps(page, heading):
            if isinstance(step, Scene):
                scenes.pop(step.name, lambda: None)()
                continue
            code, output = self.machine.type(self.with_own_values(step.text))
            print(f"$ {step.text}\n{output}", end="", flush=True)
            assert code == step.exit_code, f"exit code {code}"
            for warning in re.findall("warning: .*", output):
                assert any(it in warning for it in TRUE_WARNINGS), warning
        assert not scenes, f"{page} lacks the scenes {list(scenes)}"

    def check_night(self):
        """Cron's backup must reach the monitor and write encrypted archives, and its morning check must pass."""
        before = self.stored_objects()
        self.monitor.pings.clear()
        self.machine.cron("30 2")
        assert self.monitor.pings == ["/nightly/start", "/nightly"], self.monitor.pings
        added = self.stored_objects() - before
        assert added and all(key.endswith(".age") for key in added), added
        self.machine.cron("30 8")

    def stored_objects(self):
        return {line["key"] for line in self.bucket.mc("ls", "--recursive", "store/my-bucket/") if "/objects/" in line["key"]}

    def set_up(self):
        prod = self.hosts["prod"]
        prod.fill()
        expected = prod.state()
        (self.machine.home / "drill.key").write_text(KEY)
        self.follow("docs/backup.md", "Nightly backups", new_collection=lambda: add_collection(prod, "Review"))
        self.check_night()
        assert expected.items() <= prod.state().items()
        assert not self.hosts["drill"].must("GET", "schema")["classes"]
        self.hosts.pop("drill").cluster.__exit__()

    def disaster(self):
        prod = self.hosts.pop("prod")
        expected = prod.state()
        self.time_before_loss = datetime.datetime.now(datetime.UTC).isoformat()
        # An archive has its time only to the second, so the next one must begin in a later second.
        time.sleep(1.1)
        prod.run("elysiactl col clear Article --force --method by-id")
        assert self.machine.type("elysiactl col backup")[0] == 0
        prod.cluster.__exit__()

        private_key = (self.machine.home / "backup.key").read_text()
        self.machine = Machine(self.options.program, self.folder, self.stack)
        (self.machine.home / "backup.key").write_text(private_key)
        self.hosts["new"] = self.empty_server(20)
        self.follow("docs/recover.md", "The server and the backup machine are gone")
        self.hosts["new"].check(expected)
        self.check_night()

    def move(self):
        prod = self.hosts.pop("new")
        new = self.empty_server(30)
        self.hosts = {"prod": prod, "new": new}
        (self.machine.home / "new-admin.key").write_text(KEY)
        expected = prod.state()
        application = Application(prod, add_application(prod))
        self.stack.callback(application.stopping.set)
        application.start()
        application.wait_for_writes()

        def switch():
            wait_until("the source takes writes", lambda: application.refusals)
            keys = json.loads((self.machine.home / "new-keys.json").read_text())
            application.connect(new, keys["app"])
            application.wait_for_writes()

        self.follow("docs/copy.md", "Move to another server", applications_switch=switch)
        application.stopping.set()
        application.join()
        port = new.cluster.port(1)
        lost = [it for it in application.acknowledged if call(port, "HEAD", f"objects/{EVENTS}/{it}", key=KEY)[0] != 204]
        assert not lost, lost
        print(f"  all {len(application.acknowledged)} acknowledged writes have arrived", flush=True)
        # The last step has released the source. Once that is gone, a night can only save the new server.
        prod.must("POST", "objects", {"class": EVENTS, "id": str(uuid.uuid4()), "vector": [1, 1]})
        prod.cluster.__exit__()
        self.check_night()
        new.must("DELETE", f"schema/{EVENTS}")
        new.check(expected)


def add_collection(site, name):
    site.must("POST", "schema", {"class": name, "vectorizer": "none", "properties": [{"name": "title", "dataType": ["text"]}]})


def add_application(site):
    """Creates a collection, and a user who may write to it. Returns the user's key."""
    add_collection(site, EVENTS)
    permissions = [{"action": action, "data": {"collection": EVENTS}} for action in ("create_data", "update_data")]
    permissions.append({"action": "read_collections", "collections": {"collection": EVENTS}})
    site.must("POST", "authz/roles", {"name": "events", "permissions": permissions})
    key = site.must("POST", "users/db/app", {})["apikey"]
    site.must("POST", "authz/users/app/assign", {"roles": ["events"], "userType": "db"})
    return key


def main():
    parser = common_parser(__doc__, ports=52)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--mc", default="mc")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        stories = Stories(options, folder, stack)
        stories.set_up()
        stories.disaster()
        stories.move()
    print("passed")


if __name__ == "__main__":
    main()
