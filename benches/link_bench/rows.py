"""The rows of the benchmark."""

import multiprocessing
import signal
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

from link_bench import many_collections, tenants
from link_bench.data import Address, Data, read
from link_bench.progress import progress
from link_bench.relay import Link
from link_bench.site import servers
from link_bench.trial import Process, Trial


def replicas(trial: Trial) -> None:
    """Factor 3 through nginx, against --consistency one."""
    data, options = Data(trial.options.medium, factor=3), trial.options
    cluster = trial.enter_context(servers.Cluster(options.server.resolve(), trial.folder, options.port + 50, False))
    nodes = [Address(cluster.port(node), cluster.port(node) + 1) for node in cluster.nodes]
    data.write(nodes[0], "Source")
    trial.nginx(nodes)

    def compare(words: list[str]) -> str:
        one = trial.run(data, *words, "One", "--consistency", "one")
        trial.requests()
        job = trial.run(data, *words, "Default")
        count = trial.requests()
        trial.say(
            f"{words[0]}: {count} requests, one for {data.objects / count:.0f} objects (goal 20); "
            f"{one.seconds / job.seconds:.2f} of the speed of --consistency one (goal 0.5)"
        )
        return job.output

    archive = compare(["backup", "Source", "-o"])
    compare(["restore", archive, "--name"])
    trial.say(f"search: {data.search(trial.address, 'Default')}")


def beside_others(trial: Trial, data: Data, link: Link) -> None:
    """Whole jobs, from start to exit, against the steady speeds of plain TCP and of the official client."""
    name, seconds = trial.site.collection(data), trial.options.sample
    trial.server_behind(link)
    plain, jobs = link.plain_speed(), trial.there_and_back(data)
    # In a process of its own, so that it does not slow the relay down.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as python:
        reads = python.submit(read, trial.address, name, seconds).result()
        writes = python.submit(data.write, trial.address, "Python" + trial.row.replace("-", ""), seconds).result()
    for verb, job, of_python in zip(("backup", "restore"), jobs, (reads, writes), strict=True):
        fixed = job.seconds - job.moved / job.steady_speed
        trial.say(
            f"{verb}: steady transfer {job.steady_speed / plain:.2f} of plain TCP ({plain / 1e6:.2f} MB/s), "
            f"fixed cost {fixed / link.round_trip:.0f} round trips; whole job "
            f"{job.moved / job.seconds / plain:.2f} by bytes moved, "
            f"{data.payload() / job.seconds / plain:.2f} by payload; {data.objects / job.seconds / of_python:.2f} times Python"
        )


def far(trial: Trial, round_trip: float) -> None:
    trial.say("goal: a steady transfer of 0.8 of plain TCP in both directions")
    beside_others(trial, Data(trial.options.objects), Link(100 / trial.options.scale, round_trip * trial.options.scale))


def thin(trial: Trial) -> None:
    trial.say("goal: a backup moves 1.1 of its payload, 1.5 times as fast as Python")
    beside_others(trial, Data(trial.options.medium), Link(10, 0.02))


def few(trial: Trial) -> Data:
    return Data(trial.options.few, has_index=True)


def over(trial: Trial, link: Link, data: Data) -> None:
    trial.server_behind(link)
    trial.there_and_back(data)


def to_store(trial: Trial, link: Link) -> None:
    trial.there_and_back(few(trial), trial.store_behind(link))


def reset(trial: Trial) -> None:
    """gRPC is away for the first 300 kB of each job."""

    def open_late(process: Process) -> None:
        trial.link.closed_ports.add(trial.site.node.grpc)
        trial.wait_for_bytes(process, 300_000)
        trial.link.closed_ports.clear()

    trial.meanwhile = open_late
    over(trial, Link(20, 0.02), few(trial))


def limit(trial: Trial) -> None:
    trial.nginx([trial.site.node], "client_max_body_size 1m;")
    over(trial, Link(), few(trial))


def round_trips(trial: Trial) -> None:
    """Commands that take as long as their round trips."""
    data, round_trip = Data(200, has_index=True, has_references=True), 0.25
    name = trial.site.collection(data)
    backup, _ = trial.there_and_back(data, trial.store_behind(Link(round_trip=round_trip)))
    trial.store_behind(Link())
    trial.server_behind(Link(round_trip=round_trip))
    merge = trial.run(data, "restore", backup.output, "--merge", "--force")
    jobs = {"a tiny backup to the store": backup, "a merge with references": merge, "ls": trial.run(data, "ls", name)}
    trial.say("; ".join(f"{what} takes {job.seconds / round_trip:.0f} round trips" for what, job in jobs.items()))
    trial.say(f"search: {data.search(trial.site.node, name)}")


def token(trial: Trial) -> None:
    """The token expires during each job. nginx accepts one for which there is a file."""
    tokens, config = trial.folder / "tokens", trial.folder / ".config/elysiactl/config.toml"
    tokens.mkdir()
    (tokens / "Bearer token").touch()

    def expire(process: Process) -> None:
        trial.wait_for_bytes(process, 500_000)
        old = next(tokens.iterdir())
        old.rename(f"{old}x")

    trial.meanwhile = expire
    trial.nginx([trial.site.node], f'client_max_body_size 0; if (!-f "{tokens}/$http_authorization") {{ return 401; }}')
    trial.server_behind(Link(10))
    config.parent.mkdir(parents=True)
    config.touch(0o600)
    config.write_text(f"""[profile.default]
        url = "http://127.0.0.1:{trial.address.rest}"
        grpc_url = "http://127.0.0.1:{trial.address.grpc}"
        api_key_command = "ls {tokens} | cut -c8-"
    """)
    trial.there_and_back(few(trial))


def suspend(trial: Trial) -> None:
    """Each job is stopped for longer than it retries, and loses its connections. The limit is shortened from 15 minutes."""

    def stop(process: Process) -> None:
        trial.wait_for_bytes(process, 500_000)
        process.send_signal(signal.SIGSTOP)
        trial.link.cut()
        time.sleep(25)
        process.send_signal(signal.SIGCONT)

    trial.meanwhile = stop
    trial.variables["ELYSIACTL_RETRY_FOR"] = "20s"
    over(trial, Link(10), few(trial))


FAST: dict[str, Callable[[Trial], None]] = {
    "replicas": replicas,
    "far-80": lambda trial: far(trial, 0.08),
    "far-250": lambda trial: far(trial, 0.25),
    "thin": thin,
    "progress": progress,
}
SLOW: dict[str, Callable[[Trial], None]] = {
    "cuts": lambda trial: over(trial, Link(1, 0.02, cut_every=20), few(trial)),
    "store-cuts": lambda trial: to_store(trial, Link(1, 0.02, cut_every=20)),
    "large": lambda trial: over(trial, Link(1, 0.02), Data(trial.options.large, words=143_000, has_index=True)),
    "stall": lambda trial: to_store(trial, Link(stall_after=200_000)),
    # With 1 % of its packets lost at 80 ms, a connection carries about this much.
    "loss": lambda trial: over(trial, Link(100, 0.08, megabits_per_connection=1.8), Data(2 * trial.options.few)),
    "reset": reset,
    "limit": limit,
    "round-trips": round_trips,
    "token": token,
    "suspend": suspend,
    "tenants-queued": lambda trial: tenants.behind_limit(trial, closes_surplus=False),
    "tenants-refused": lambda trial: tenants.behind_limit(trial, closes_surplus=True),
    "tenants-cuts": tenants.over_breaking_link,
    "collections-queued": lambda trial: many_collections.behind_limit(trial, closes_surplus=False),
    "collections-refused": lambda trial: many_collections.behind_limit(trial, closes_surplus=True),
    "collections-cuts": many_collections.over_breaking_link,
}
WITH_STORE = {"store-cuts", "stall", "round-trips"}
