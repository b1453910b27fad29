"""What one row works with: its folder, its link, its nginx, and the program."""

import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from link_bench.data import Address, Data
from link_bench.relay import Link, background
from link_bench.site import STORE_KEY, Site, servers, wait_for_port

Process = subprocess.Popen[str]


@dataclass
class Job:
    output: str
    seconds: float
    # The bytes in the busier direction of the link.
    moved: int
    steady_speed: float


class Trial(ExitStack):
    def __init__(self, site: Site, row: str) -> None:
        super().__init__()
        self.site, self.options, self.row, self.folder = site, site.options, row, site.folder / f"row-{row}"
        self.folder.mkdir()
        self.address, self.link = site.node, Link()
        self.program: Path = site.options.program
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        # Is called in a thread as each job starts.
        self.meanwhile: Callable[[Process], None] = lambda _: None

    def say(self, text: str) -> None:
        print(f"{self.row:<12} {text}\n", end="", flush=True)

    def server_behind(self, link: Link) -> None:
        self.callback(link.close)
        self.link, self.address = link, Address(*map(link.to, self.address))

    def store_behind(self, link: Link) -> str:
        """Returns a destination in the store."""
        self.callback(link.close)
        self.link = link
        self.variables |= {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{link.to(self.site.store())}", "AWS_REGION": "us-east-1"}
        self.variables |= {"AWS_ACCESS_KEY_ID": STORE_KEY, "AWS_SECRET_ACCESS_KEY": STORE_KEY}
        return f"s3://backups/{self.row}"

    def nginx(self, nodes: list[Address], rules: str = "client_max_body_size 0;") -> None:
        """Jobs reach these nodes in turn through nginx from now on."""
        self.address = Address(next(self.site.ports), next(self.site.ports))
        rest, grpc = (" ".join(f"server 127.0.0.1:{port};" for port in ports) for ports in zip(*nodes, strict=True))
        paths = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log requests.log; {paths}
                proxy_http_version 1.1; proxy_set_header Connection "";
                proxy_set_header Authorization ""; grpc_set_header Authorization "";
                upstream rest {{ {rest} keepalive 16; keepalive_timeout 5s; }}
                upstream calls {{ {grpc} keepalive 16; }}
                server {{ listen 127.0.0.1:{self.address.rest}; {rules} location / {{ proxy_pass http://rest; }} }}
                server {{ listen 127.0.0.1:{self.address.grpc} http2; {rules} location / {{ grpc_pass grpc://calls; }} }}
            }}""")
        command = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", self.folder, "-e", "stderr", "-c", "nginx.conf"]
        self.enter_context(servers.started(command, self.folder / "nginx.log"))
        wait_for_port(self.address.grpc)

    def requests(self) -> int:
        """The requests through nginx since the last call."""
        log = self.folder / "requests.log"
        count = log.read_text().count("\n")
        log.write_text("")
        return count

    def run(self, data: Data, *words: str) -> Job:
        """Runs a command of `col`, and prints its figures. Fails unless it ends with 0."""
        rest, grpc = (f"http://127.0.0.1:{port}" for port in self.address)
        variables = self.variables | {"WEAVIATE_URL": rest, "WEAVIATE_GRPC_URL": grpc}
        command, peak = [str(self.program.resolve()), "col", *words], 0.0
        output, log = self.folder / "output", self.folder / "messages"
        self.link.start_counting()
        with output.open("w") as out, log.open("w") as err:
            process = Process(command, cwd=self.folder, env=variables, stdin=subprocess.DEVNULL, stdout=out, stderr=err)
        self.callback(process.kill)
        background(self.meanwhile, process)
        while process.poll() is None:
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak = int(found[1]) / 1024
            time.sleep(0.02)
        job = Job(output.read_text().strip(), time.monotonic() - self.link.began, max(self.link.moved), self.link.steady_speed())
        messages = log.read_text()
        moved = f", {job.moved / 1e6:.1f} MB moved ({job.moved / data.payload():.2f} of the payload)" if job.moved else ""
        self.say(
            f"{words[0]}: exit {process.returncode}, {job.seconds:.1f} s, {peak:.0f} MB of memory, "
            f"{messages.count('outage:')} outages{moved}"
        )
        if self.options.verbose:
            self.say(messages + " ".join(f"{self.link.by_second[at] / 1e6:.2f}" for at in range(int(job.seconds) + 1)))
        if process.returncode:
            raise RuntimeError(messages[-1000:])
        return job

    def there_and_back(self, data: Data, destination: str = "archives") -> tuple[Job, Job]:
        """A backup, its restore, and searches of the result."""
        name = self.row.title().replace("-", "")
        backup = self.run(data, "backup", self.site.collection(data), "-o", destination)
        restore = self.run(data, "restore", backup.output, "--name", name)
        self.say(f"search: {data.search(self.site.node, name)}")
        return backup, restore

    def wait_for_bytes(self, process: Process, count: int) -> None:
        while process.returncode is None and max(self.link.moved) < count:
            time.sleep(0.05)
