#!/usr/bin/env python3
"""Backups that skip inactive tenants, lost jobs and schedules: what is kept, and what one command restores.

Starts the server and `minio` on loopback. Needs GNU time, and faketime, which dates the earlier backups.
The cases whose names start with `sixty` take several minutes each, and print the memory and the time of the restore.
"""

import contextlib
import os
import random
import re
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
import uuid
from pathlib import Path

from cluster import Cluster, started, wait_until
from command_line import common_parser
from histories import RUNBOOK, Site, commands
from server import Server

SKIP = "skip_inactive = true"
MOST_MEGABYTES, OPEN_FILES = 120, 256
CASES = {}


def case(function):
    CASES[function.__name__] = function
    return function


def states(site):
    return {it["name"]: it["activityStatus"] for it in site.server.call("GET", "schema/Doc/tenants")}


def set_states(site, tenants, state):
    for first in range(0, len(tenants), 100):
        site.set_state("Doc", tenants[first : first + 100], state)


def night(site, active, days_ago=0, codes=(0,)):
    """Backs up while exactly these tenants are active."""
    now = states(site)
    set_states(site, [it for it in now if it not in active and now[it] == "HOT"], "COLD")
    set_states(site, [it for it in active if now[it] != "HOT"], "HOT")
    return site.run("col backup", *codes, hours_ago=24 * days_ago)


def contents(site):
    """The objects of each tenant. Inactive tenants are activated for that, fifty at a time."""
    before, found = states(site), {}
    names = sorted(before)
    for first in range(0, len(names), 50):
        inactive = [it for it in names[first : first + 50] if before[it] != "HOT"]
        set_states(site, inactive, "HOT")
        for it in names[first : first + 50]:
            found[it] = {key: (plain(properties), vector) for key, (properties, vector) in site.server.objects("Doc", it).items()}
        set_states(site, inactive, "COLD")
    return found


def plain(properties):
    return {name: [it["beacon"] for it in value] if name == "to" else value for name, value in properties.items()}


def tenants_site(site, tenants):
    site.create("Doc", tenants)
    site.write("Doc", 20, tenants)
    site.profile(SKIP)


def remove_tenants(site, tenants):
    site.server.call("DELETE", "schema/Doc/tenants", list(tenants))


@case
def a_script_deletes_the_inactive_tenants(site):
    tenants_site(site, "abcdefghz")
    for days_ago, tenant in zip(range(10, 0, -1), "abcdefghzz"):
        night(site, {tenant, "z"}, days_ago)
    before = contents(site)
    remove_tenants(site, "abcdefgh")
    night(site, "z")
    site.solve()
    assert contents(site) == before


@case
def a_script_deletes_inactive_tenants_with_few_objects(site):
    tenants_site(site, "abcz")
    site.write("Doc", 200, "z")
    for days_ago, tenant in zip(range(5, 0, -1), "abczz"):
        night(site, {tenant, "z"}, days_ago)
    before = contents(site)
    remove_tenants(site, "abc")
    night(site, "z")
    site.run("col restore Doc --at 12h --merge")
    assert contents(site) == before


@case
def a_tenant_wakes_and_gets_a_bad_import(site):
    tenants_site(site, "abz")
    for days_ago, active in (20, "abz"), (3, "bz"), (2, "z"), (1, "z"):
        night(site, active, days_ago)
    before, yesterday = contents(site), site.archives("Doc")[-1].parent
    site.set_state("Doc", "a", "HOT")
    site.write("Doc", 7, "a")
    night(site, "az")
    site.run(f"col restore --latest Doc --use-archive {yesterday} --tenant a --replace --force")
    assert contents(site) == before


@case
def the_runbook_restores_every_tenant_and_can_be_repeated(site):
    tenants_site(site, "abc")
    night(site, "abc", 1)
    site.write("Doc", 3, "ab")
    night(site, "ab")
    before = contents(site)
    assert "1 inactive tenant from 1 older archive" in site.recover()
    assert (states(site), contents(site)) == ({"a": "HOT", "b": "HOT", "c": "COLD"}, before)
    site.run(RUNBOOK)
    night(site, "a")
    site.recover()
    assert contents(site) == before


def ninety_days(site):
    tenants_site(site, "xz")
    night(site, "xz", 90)
    site.write("Doc", 40, "x")
    night(site, "x", 1)


@case
def a_replace_takes_last_night_and_leaves_a_sleeping_tenant_alone(site):
    ninety_days(site)
    site.write("Doc", 5, "x")
    site.run("col restore --latest Doc --tenant x --replace --force")
    assert site.count("Doc", "x") == 60
    site.set_state("Doc", "z", "HOT")
    site.write("Doc", 1, "z")
    site.set_state("Doc", "z", "COLD")
    text = site.run("col restore --latest Doc --replace --force", 3)
    assert len(contents(site)["z"]) == 21
    site.run(commands(text.split("name them")[1])[0] + " --force")
    assert len(contents(site)["z"]) == 20


@case
def the_drill_tries_what_the_runbook_takes(site):
    ninety_days(site)
    site.run("backups drill --same-cluster")
    part = max((site.archives("Doc")[-1].parent / "objects").iterdir(), key=lambda it: it.stat().st_size)
    part.write_bytes(part.read_bytes()[:-9] + b"123456789")
    site.run("backups drill --same-cluster", 13)


@case
def a_relative_path_means_the_same_point(site):
    ninety_days(site)
    before = contents(site)
    site.lose_server()
    site.run(f"{RUNBOOK} --use-archive out/{site.archives('Doc')[-1].parent.name}")
    assert contents(site) == before


@case
def a_lifecycle_rule_removes_a_holder(site):
    ninety_days(site)
    shutil.rmtree(site.first_archive("Doc"))
    site.run("status", 13)
    site.lose_server()
    for _ in range(2):
        assert re.search(r"missing.*: z", site.run(RUNBOOK, 3))
    assert site.count("Doc", "x") == 60


@case
def a_new_tenant_has_the_name_of_a_deleted_one(site):
    tenants_site(site, "abcz")
    night(site, "abcz", 9)
    remove_tenants(site, "b")
    night(site, "ac", 8)
    site.server.call("POST", "schema/Doc/tenants", [{"name": "b", "activityStatus": "COLD"}])
    for days_ago in 3, 2, 1, 0:
        night(site, "ac", days_ago)
    site.recover(3)
    assert {name: len(objects) for name, objects in contents(site).items()} == {"a": 20, "c": 20, "z": 20}


def kill_child(wrapper):
    """Kills the program that `time` or `faketime` has started."""
    subprocess.run(["pkill", "-KILL", "--parent", str(wrapper.pid)], check=False)


def killed(site, line, is_under_way, hours_ago=0):
    process = site.start(line, hours_ago)
    wait_until(line, is_under_way, 60)
    if hours_ago:
        kill_child(process)
    else:
        process.kill()
    site.finish(process, -9, 1, 137)


def has_objects(site, name):
    status, reply = site.server.send("GET", f"/v1/objects?class={name}&limit=1")
    return status == 200 and b'"id"' in reply


@case
def a_container_takes_the_state_directory_with_it(site):
    site.write("Author", 1)
    site.create("Doc", refers_to="Author")
    to = [{"beacon": f"weaviate://localhost/Author/{it}"} for it in site.server.objects("Author")]
    site.server.call("POST", "batch/objects", {"objects": [{"class": "Doc", "properties": {"text": "t", "to": to}} for _ in range(300)]})
    before = site.server.objects("Doc")
    site.run("col backup")
    site.lose_server()
    killed(site, f"{RUNBOOK} --rate 100/s --batch-size 20", lambda: has_objects(site, "Doc"))
    shutil.rmtree(site.home / ".local")
    merges = [it for it in commands(site.run(RUNBOOK, 7)) if "--merge" in it]
    texts = [site.run(line, 0, 3) for line in merges]
    assert site.server.objects("Doc") != before and "exit code 3" in "".join(site.story[-2 * len(merges) :])
    for line in commands("".join(texts).split("or an application may have")[1])[:2]:
        site.run(line)
    assert site.server.objects("Doc") == before


@case
def a_script_deletes_the_target_of_a_killed_restore(site):
    site.write("Doc", 300)
    site.run("col backup", hours_ago=24)
    line = "col restore --latest Doc --name Copy --resume"
    killed(site, f"{line} --rate 100/s --batch-size 20", lambda: has_objects(site, "Copy"))
    site.write("Doc", 1)
    site.server.call("DELETE", "schema/Copy")
    site.run("col backup")
    site.run(line)
    assert site.count("Copy") == 301


@case
def a_replace_was_killed_twenty_days_ago(site):
    site.write("Doc", 10)
    site.run("col backup", hours_ago=21 * 24)
    site.write("Doc", 600)
    line = "col restore --latest Doc --replace --force"
    killed(site, f"{line} --rate 100/s --batch-size 20", lambda: site.count("Doc") < 610, hours_ago=20 * 24)
    count = site.count("Doc")
    site.run("col backup -o later", 0, 3)
    assert "jobs resume" in site.run(f"{line} --resume", 8)
    assert site.count("Doc") == count


@case
def an_hourly_profile_lists_a_deleted_collection(site):
    site.write("Doc", 5)
    site.profile("collections = ['Doc', 'Gone']")
    for hours_ago in 1, 0:
        site.run("col backup", 10, hours_ago=hours_ago)
    assert len(site.archives("Doc")) == 2


def change(site, tenants, ledger, chance):
    """Adds two objects to each tenant, of which one refers to the other, and deletes an old one."""
    objects = []
    for tenant in tenants:
        known = ledger.setdefault(tenant, {})
        for gone in [key for key, (properties, _) in known.items() if "to" in properties][:1]:
            site.server.call("DELETE", f"objects/Doc/{gone}?tenant={tenant}")
            del known[gone]
        first, second = (str(uuid.UUID(int=chance.getrandbits(128), version=4)) for _ in range(2))
        for key, to in (first, []), (second, [f"weaviate://localhost/Doc/{first}"]):
            text, vector = f"{chance.random()}", [chance.randrange(1, 99) / 4 for _ in range(8)]
            known[key] = {"text": text} | ({"to": to} if to else {}), vector
            properties = {"text": text} | ({"to": [{"beacon": it} for it in to]} if to else {})
            objects.append({"class": "Doc", "tenant": tenant, "id": key, "properties": properties, "vector": vector})
    for part in objects[::2], objects[1::2]:
        site.server.call("POST", "batch/objects", {"objects": part})


def has_active_tenants(site):
    return site.server.send("GET", "/v1/schema/Doc")[0] == 200 and any(it == "HOT" for it in states(site).values())


def has_references(site, tenant):
    status, reply = site.server.send("GET", f"/v1/objects?class=Doc&tenant={tenant}")
    return status == 200 and b"beacon" in reply


def measured(site, line, kill_when=None):
    """Runs a command with few open files, and kills it once `kill_when` is true. Returns its seconds and megabytes."""
    line += " --decrypt-with key" if site.key else ""
    log, usage, start = site.home / "restore.log", site.home / "usage", time.monotonic()
    words = ["prlimit", f"--nofile={OPEN_FILES}", "time", "-o", usage, "-f", "%M", site.options.program, *shlex.split(line)]
    with log.open("w") as file:
        process = subprocess.Popen(words, cwd=site.home, env=site.environment(), stdout=file, stderr=file)
    if kill_when:
        wait_until(line, lambda: process.poll() is not None or kill_when(), 3600)
        kill_child(process)
    code = process.wait()
    site.story.append(f"$ {line}\n{log.read_text()}exit code {code}")
    assert code == (137 if kill_when else 0)
    return time.monotonic() - start, int(usage.read_text().split()[-1]) / 1000


def sixty_nights(site, days_apart):
    chance, ledger = random.Random(75), {}
    names = [f"t{number:04}" for number in range(site.options.tenants)]
    site.create("Doc", names[:1], refers_to="Doc")
    for first in range(0, len(names), 100):
        some = names[first : first + 100]
        site.server.call("POST", "schema/Doc/tenants", [{"name": it} for it in some if it != names[0]])
        change(site, some, ledger, chance)
        set_states(site, some, "COLD")
    site.run("col backup --activate-tenants", hours_ago=24 * 60 * days_apart)
    for nights_ago in range(59, -1, -1):
        active = chance.sample(names, len(names) // 50)
        set_states(site, active, "HOT")
        change(site, active, ledger, chance)
        night(site, active, nights_ago * days_apart)
    site.story = [site.run("backups ls"), site.run("status")]
    before = states(site)

    site.lose_server()
    active = next(it for it in names if before[it] == "HOT")
    moments = [lambda: has_active_tenants(site), lambda: has_references(site, active)]
    runs = [measured(site, RUNBOOK, kill_when=it) for it in moments]
    runs.append(measured(site, RUNBOOK))
    assert states(site) == before
    assert contents(site) == ledger
    site.run("status")
    megabytes = max(it[1] for it in runs)
    print(f"        through two kills: {sum(it[0] for it in runs):.0f} s, at most {megabytes:.0f} MB", flush=True)
    assert megabytes < MOST_MEGABYTES
    if site.options.pairs:
        compare_with_one_archive(site)


def compare_with_one_archive(site):
    site.run("col backup Doc -o whole --activate-tenants --format jsonl")
    for _ in range(site.options.pairs):
        seconds = []
        for place in "", " --from whole":
            site.lose_server()
            seconds.append(measured(site, f"col restore --latest Doc --verify{place}")[0])
        print(f"        the point: {seconds[0]:.1f} s, one archive: {seconds[1]:.1f} s, ratio {seconds[0] / seconds[1]:.2f}", flush=True)


@case
def sixty_nights_in_a_folder(site):
    site.profile(SKIP)
    sixty_nights(site, days_apart=1)


@case
def sixty_nights_differential_and_encrypted_in_a_bucket(site):
    site.encrypt()
    site.profile(f"{SKIP}\ndifferential = true", output="s3://backups/weaviate")
    # MinIO refuses the signature of a client whose clock is set back.
    sixty_nights(site, days_apart=0)


def start_servers(options, stack):
    """Returns the cluster, and the variables that lead to the bucket."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "store/backups").mkdir(parents=True)
    store, secret = f"127.0.0.1:{options.port}", secrets.token_hex(16)
    settings = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "HOME": str(folder)}
    settings["PATH"] = os.environ["PATH"]
    stack.enter_context(started([options.minio, "server", folder / "store", "--address", store], folder / "minio.log", settings))
    wait_until("MinIO", lambda: Server(f"http://{store}").send("GET", "/minio/health/cluster")[0] == 200)
    cluster = Cluster(options.server, folder, options.port, background_repair=False)
    cluster.nodes = [1]
    bucket = {"AWS_ENDPOINT_URL": f"http://{store}", "AWS_ACCESS_KEY_ID": "root", "AWS_SECRET_ACCESS_KEY": secret}
    return stack.enter_context(cluster), bucket


def main():
    parser = common_parser(__doc__, ports=20)
    parser.add_argument("--minio", default="minio")
    parser.add_argument("--only", default="", help="a regular expression for the names of the cases")
    parser.add_argument("--tenants", type=int, default=2000, help="in the sixty nights")
    parser.add_argument("--pairs", type=int, default=0, help="how often to time the restore against one of a single archive")
    parser.add_argument("--verbose", action="store_true", help="also print the commands of cases that pass")
    options, failures = parser.parse_args(), 0
    with contextlib.ExitStack() as stack:
        cluster, bucket = start_servers(options, stack)
        for name in filter(re.compile(options.only).search, CASES):
            if name.startswith("sixty_nights"):
                # After many thousand activations of tenants, the server has no memory mappings left until it restarts.
                cluster.stop(1)
                cluster.launch(1)
                cluster.wait_for_all()
            site = Site(options, cluster, vectorizer=None)
            site.variables = bucket
            try:
                CASES[name](site)
                print(f"ok      {name}", *(site.story if options.verbose else []), sep="\n", flush=True)
            except (AssertionError, TimeoutError):
                failures += 1
                print(f"FAILED  {name}", *site.story, traceback.format_exc(), sep="\n", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
