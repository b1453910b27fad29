#!/usr/bin/env python3
"""Replaces, merges, copies, switches and repairs on real servers while an application writes, and checks that its writes survive.

Only two kinds of lost writes are excused: one between the job's last read of the object and the end of the next request, and
the deletion of an object that the job has never seen. The program uses REST, so that the relay can read its requests.
"""

import contextlib
import http.client
import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
import threading
import time

from cluster import Cluster, call, must, wait_until
from command_line import common_parser
from writer_suite.application import ANCHORS, Application, fields_of, key_of, whole
from writer_suite.judge import judge
from writer_suite.relay import Relay

COMMANDS = {
    "replace": "col restore {archive} --name {live} --replace --force",
    "newer": "col restore {archive} --name {live} --merge --on-conflict newer --force",
    "skip": "col restore {archive} --name {live} --merge --on-conflict skip --force",
    "switch": "col restore {archive} --name {live}Next --switch-alias {live}Alias --force",
    "repair": "col check {live} --repair --force",
    "copy-newer": "col copy {live}Source {live} --merge --on-conflict newer --force",
    "copy-skip": "col copy {live}Source {live} --merge --on-conflict skip --force",
}
FAULTS = ["cuts", "kills", "cancel", "restart"]
LIVE, ARCHIVED = 1_000, 10_000


class Case:
    """One command under one kind of fault."""

    def __init__(self, args, cluster, command, fault, number):
        self.args, self.cluster, self.command, self.fault = args, cluster, command, fault
        self.random, self.live = random.Random(number), f"Live{number}"
        self.tenants = ["a", "b"] if number % 2 else [""]
        self.folder = cluster.folder / self.live
        self.up, self.process, self.restarts = list(cluster.nodes), None, threading.Thread(target=self.restart_all)
        self.writes, self.strikes, self.hot = itertools.count(1), 0, []
        self.relay = Relay(self.node_port, self.on_write)
        self.numbers = range(ANCHORS, args.objects * (2 if command == "repair" else 1) // len(self.tenants))

    def node_port(self):
        return self.cluster.port((self.up or self.cluster.nodes)[0])

    def create(self, name):
        replicas = {"factor": len(self.cluster.nodes), "deletionStrategy": "TimeBasedResolution"}
        tenancy = dict.fromkeys(["enabled", "autoTenantCreation"], self.tenants != [""])
        properties = [{"name": "title", "dataType": ["text"]}, {"name": "next", "dataType": [name]}]
        schema = {"class": name, "vectorizer": "none", "properties": properties, "replicationConfig": replicas, "multiTenancyConfig": tenancy}
        must(self.node_port(), "POST", "schema", schema | {"shardingConfig": None if tenancy["enabled"] else {"desiredCount": 1}})
        self.load([whole(name, tenant, key_of(tenant, at), at + 1, None) for tenant in self.tenants for at in range(ANCHORS)])

    def load(self, objects):
        wait_until("objects are refused", lambda: "FAILED" not in str(must(self.node_port(), "POST", "batch/objects?consistency_level=ALL", {"objects": objects})))

    def versions(self, name, first, is_wanted):
        """Objects of all tenants. In the archive, every tenth one refers to anchor 0."""

        def target(tenant, at):
            return key_of(tenant, 2 if first == LIVE else int(at % 10 > 0))

        return [whole(name, tenant, key_of(tenant, at), first + at, target(tenant, at)) for tenant in self.tenants for at in self.numbers if is_wanted(at)]

    def prepare(self):
        """The collection is older than the archive, lacks a fifth of its objects, and has a seventh that the archive lacks."""
        source, port = f"{self.live}Source", self.node_port()
        self.create(self.live)
        if self.command == "repair":
            return self.load_and_cut(self.versions(self.live, LIVE, lambda _: True))
        self.load(self.versions(self.live, LIVE, lambda at: at % 5))
        self.create(source)
        self.load(self.versions(source, ARCHIVED, lambda at: at % 7))
        if self.tenants == [""]:
            # Only a collection without tenants takes references to missing objects.
            for name in (source, self.live):
                must(port, "DELETE", f"objects/{name}/{key_of('', 0)}?consistency_level=ALL")
        must(port, "POST", "aliases", {"alias": f"{self.live}Alias", "class": self.live})
        if self.command.startswith("copy"):
            return None
        backup = [self.args.program, "col", "backup", source, "-q", "-o", self.folder / "out", "--transport", "rest"]
        archive = subprocess.check_output(backup, env=self.environment(f"http://127.0.0.1:{port}"), text=True)
        must(port, "DELETE", f"schema/{source}")
        return archive.strip()

    def load_and_cut(self, objects):
        """Leaves objects that are stored and not indexed."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.node_port())) as node:
            node.request("POST", "/v1/batch/objects?consistency_level=ALL", json.dumps({"objects": objects}), {"content-type": "application/json"})
            while self.stored(self.live, objects[-1]["tenant"], objects[-1]["id"], "ONE") == {"exists": False}:
                pass
            if len(self.cluster.nodes) > 1:
                # Replicas finish a write whose client has left.
                self.restart(self.cluster.nodes[0], kill=True)
        self.load(objects)

    def environment(self, url):
        return {"PATH": os.environ["PATH"], "HOME": str(self.folder), "WEAVIATE_URL": url, "ELYSIACTL_TRANSPORT": "rest"}

    def on_write(self, ids):
        number, self.hot = next(self.writes), list(ids)
        if self.fault == "restart":
            if number == 3:
                self.strikes += 1
                self.restarts.start()
            return None
        if number < 3 + 4 * self.strikes**2 or self.strikes == 4 or self.process.args[1] == "jobs":
            return None
        self.strikes += 1
        if self.fault != "cuts":
            self.process.kill()
        fault = self.random.choice(["gateway", "cut"])
        if fault == "gateway":
            time.sleep(0.4)
        return fault

    def restart(self, node, kill=False):
        self.up.remove(node)
        self.cluster.stop(node, kill)
        self.cluster.launch(node)
        self.cluster.wait_for_all()
        self.up = list(self.cluster.nodes)

    def restart_all(self):
        for node in self.cluster.nodes:
            self.restart(node)

    def run(self, words):
        with (self.folder / "log").open("a") as log:
            print("$", words, file=log, flush=True)
            self.process = subprocess.Popen([self.args.program, *words.split()], env=self.environment(self.relay.url), stdout=log, stderr=log)
            try:
                return self.process.wait(timeout=600)
            finally:
                self.process.kill()

    def work(self, words):
        """Returns the last exit code."""
        while (code := self.run(f"{words} --resume")) < 0:
            time.sleep(0.6)
            wait_until("a request does not end", lambda: not self.relay.open)
            if self.fault == "cancel":
                states = (json.loads(it.read_text()) for it in self.folder.glob("**/jobs/*/state.json"))
                return self.run("jobs cancel --force " + next(it["job"] for it in states if it["spec"]["identity"]["kind"].lower() != "backup"))
        return code

    def stored(self, name, tenant, key, level="ALL"):
        path = f"objects/{name}/{key}?include=vector&consistency_level={level}" + (tenant and f"&tenant={tenant}")
        for _ in range(50):
            status, reply = call(self.node_port(), "GET", path)
            if status in (200, 404) or "tenant not found" in str(reply):
                return fields_of(reply if status == 200 else None)
            time.sleep(0.1)
        raise RuntimeError(f"{path}: {status} {reply}")

    def check_untouched(self, name, ledger, is_finished):
        """Objects that the application has not written are as archived or as before, and an existing one has references."""
        before = {it["id"]: fields_of(it) for it in self.versions(name, LIVE, lambda at: at % 5 or self.command == "repair")}
        archived = {it["id"]: fields_of(it) for it in self.versions(name, ARCHIVED, lambda at: at % 7 and self.command != "repair")}
        wanted = {"replace": archived, "newer": before | archived, "skip": archived | before}.get(self.command.removeprefix("copy-"), before)
        if name != self.live:
            wanted = archived
        for tenant, at in itertools.product(self.tenants, self.numbers):
            key, missing = key_of(tenant, at), fields_of(None)
            allowed = [wanted.get(key, missing)]
            if not is_finished:
                allowed += [before[key]] if key in before else [missing, allowed[0] | {"next": None}]
            if key not in ledger and (found := self.stored(name, tenant, key)) not in allowed:
                yield f"{key} of {name}: found {found}, expected one of {allowed}"

    def carry_out(self):
        """Returns the figures and the findings."""
        self.folder.mkdir()
        words = COMMANDS[self.command].format(archive=self.prepare(), live=self.live)
        tenant_of = {key_of(tenant, at): tenant for tenant in self.tenants for at in self.numbers}
        is_switch = self.command == "switch"
        name = f"{self.live}Alias" if is_switch else self.live
        application = Application(name, tenant_of, self.node_port, lambda: self.hot + self.relay.last_read[:50], self.random, not is_switch)
        application.start()
        try:
            code = self.work(words + ("" if self.command == "repair" else " --batch-size 40"))
            time.sleep(2 * is_switch)
        finally:
            application.stop.set()
            application.join()
            if self.restarts.ident:
                self.restarts.join()
            self.relay.shutdown()
            self.relay.server_close()
        findings = [] if code in (0, 3) else [f"exit code {code}"]
        findings += [] if self.strikes else ["no fault has struck"]
        findings += [] if self.fault == "restart" else application.refused
        figures = self.judge_ledgers(application.ledger, tenant_of, findings)
        return f"exit code {code}, {dict(figures)}", findings

    def judge_ledgers(self, ledger, tenant_of, findings):
        ledgers, record = {self.live: ledger}, self.relay.record
        if self.relay.switched:
            # Other nodes learn of the switch a moment later.
            start, end = self.relay.switched[0][0], self.relay.switched[-1][1] + 1
            for write in itertools.chain(*ledger.values()):
                write.fields = None if start < write.end and write.start < end else write.fields
            ledgers = {
                self.live: {key: [it for it in writes if it.start < end] for key, writes in ledger.items()},
                f"{self.live}Next": {key: [it for it in writes if it.end > start] for key, writes in ledger.items()},
            }
        figures = None
        for name, writes in ledgers.items():
            counts, lost = judge(self.command, writes, tenant_of, lambda *place, name=name: self.stored(name, *place), record)
            findings += [*lost, *self.check_untouched(name, ledger, self.fault != "cancel")]
            figures = counts + figures if figures else counts
        return figures


def main():
    parser = common_parser(__doc__)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--objects", type=int, default=600)
    parser.add_argument("--commands", nargs="+", choices=COMMANDS, default=list(COMMANDS))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--seed", type=int, default=0, help="cases with odd numbers have tenants; this is the first number")
    parser.add_argument("--keep", help="an empty folder for data and logs, which stays")
    args, failures = parser.parse_args(), 0
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(args.server, args.keep or folder, args.port, background_repair=False)
        cluster.nodes = cluster.nodes[: args.nodes]
        with cluster:
            for number, (fault, command) in enumerate(itertools.product(args.faults, args.commands), args.seed):
                case = Case(args, cluster, command, fault, number)
                figures, findings = case.carry_out()
                print(f"{'FAILED' if findings else 'ok'}: {number} {command} with {fault}: {figures}", flush=True)
                if findings:
                    print(*findings[:5], (case.folder / "log").read_text()[-3000:], sep="\n", flush=True)
                failures += bool(findings)
                for name in (case.live, f"{case.live}Next"):
                    must(case.node_port(), "DELETE", f"schema/{name}")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
