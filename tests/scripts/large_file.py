#!/usr/bin/env python3
"""Writes a large document of another program, and measures the memory of a restore's dry run, which reads all of it."""

import json
import os
import subprocess
import tempfile
import uuid

from command_line import common_parser
from server import own_server

parser = common_parser(__doc__)
parser.add_argument("--gigabytes", type=float, default=10)
args = parser.parse_args()
schema = {"class": "ElysiactlLiveLarge", "vectorizer": "none", "properties": [{"name": "body", "dataType": ["text"]}]}
rest = json.dumps({"properties": {"body": "word " * 2000}, "vector": [0.25] * 16})[1:]
with own_server(args), tempfile.NamedTemporaryFile("w", suffix=".json") as file:
    file.write(f'{{"schema":{json.dumps(schema)},"objects":[')
    for at in range(int(args.gigabytes * 100_000)):
        file.write(f'{"," if at else ""}{{"id":"{uuid.uuid4()}",{rest}')
    file.write("]}")
    file.flush()
    run = subprocess.Popen([args.program, "col", "restore", file.name, "--dry-run", "--url", args.url, "--grpc-url", args.grpc_url])
    _, status, used = os.wait4(run.pid, 0)
    assert status == 0
    print(f"{file.tell() / 1e9:.1f} GB: {used.ru_maxrss / 1024:.0f} MB of memory, {used.ru_utime + used.ru_stime:.0f} CPU seconds")
