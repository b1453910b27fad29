#!/usr/bin/env python3
"""Migrates 100 tenants, of which ten at a time wake for two seconds, and measures how long writes are refused.

A run passes if the block before the switch ends within ten seconds of its limit, no acknowledged write is lost, and no
shard stays read-only. The job may give up. In runs with an even seed, the tenants that wake also get writes.
"""

import concurrent.futures
import random
import tempfile
import threading
import time

from command_line import common_parser
from server import Server, own_server
from sleeping_tenants import ALIAS, NEW, OLD, Client, content, copy, load, remove, set_state

TENANTS, VISITORS, VISIT_SECONDS, LIMIT_SECONDS = 100, 10, 2, 20


def visit(client, tenants, writes):
    client.stop.wait(client.dice.uniform(0, VISIT_SECONDS))
    while not client.stop.is_set():
        tenant = client.dice.choice(tenants)
        client.set_state(tenant, "HOT")
        if writes:
            client.write(tenant)
        client.stop.wait(VISIT_SECONDS)
        client.set_state(tenant, "COLD")


def judge(server, ledger, code):
    """What is wrong with the collection that applications now use, and with the shards of the source."""
    live = server.call("GET", f"aliases/{ALIAS}")["class"]
    faults = []
    if code not in (0, 3, 5) or (code == 0 and live != NEW) or (code == 5 and live != OLD):
        faults.append(f"the job has exited with {code}, and the alias leads to {live}")
    for collection in {OLD, live}:
        set_state(server, collection, list(ledger), "HOT")
    for node in server.call("GET", f"nodes/{OLD}?output=verbose")["nodes"]:
        faults += [f"{it['name']} stays blocked" for it in node["shards"] or [] if it["vectorIndexingStatus"] == "READONLY"]
    for tenant, versions in ledger.items():
        if server.objects(live, tenant) != {key: content(it) for key, it in versions.items()}:
            faults.append(f"{tenant} differs from the ledger")
    return faults


def move(args, seed):
    """Makes one run, prints its result, and returns whether it has passed."""
    server, stop = Server(args.url), threading.Event()
    remove(server)
    tenants = [f"customer{it:04}" for it in range(TENANTS)]
    ledger = load(server, tenants, args.replicas)
    writer, *visitors = (Client(server, ledger, stop, f"{seed} {it}") for it in range(1 + VISITORS))
    flags = f"--block-writes --block-writes-at-most {LIMIT_SECONDS}s --switch-alias {ALIAS} --activate-tenants --force -v"
    with tempfile.TemporaryDirectory() as state, concurrent.futures.ThreadPoolExecutor(1 + VISITORS) as pool:
        # The first tenant is in use all the time, so its slowest write has waited for the whole block.
        threads = [pool.submit(writer.stay, tenants[0], 0)]
        threads += [pool.submit(visit, it, tenants[2 + at :: VISITORS], seed % 2 == 0) for at, it in enumerate(visitors)]
        addresses = ["--url", args.url, "--grpc-url", args.grpc_url]
        command, began = [args.program, "col", "copy", OLD, NEW, "--state-dir", state, *addresses, *flags.split()], time.monotonic()
        try:
            code, messages, _ = copy(command, [], random.Random(seed))
        finally:
            stop.set()
        seconds = time.monotonic() - began
    faults = [f"the application has failed: {it.exception()!r}" for it in threads if it.exception()]
    faults += judge(server, ledger, code)
    if writer.longest_wait > LIMIT_SECONDS + 10:
        faults.append("writes were refused for too long")
    if faults or args.verbose:
        print(messages, *faults, sep="\n")
    verdict = "FAILED" if faults else "passed"
    print(f"seed {seed} {verdict}: exit code {code}, job {seconds:.1f} s, slowest write {writer.longest_wait:.1f} s", flush=True)
    remove(server)
    return not faults


def main():
    parser = common_parser(__doc__, server="a binary of Weaviate 1.32 or later")
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--replicas", type=int, choices=(1, 2, 3), default=1, help="of each tenant, and the number of nodes")
    parser.add_argument("--verbose", action="store_true", help="print the messages of every job")
    args = parser.parse_args()
    with own_server(args, nodes=args.replicas):
        failed = [seed for seed in range(args.seed, args.seed + args.runs) if not move(args, seed)]
    assert not failed, f"the runs with these seeds have failed: {failed}"


main()
