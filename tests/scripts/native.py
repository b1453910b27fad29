#!/usr/bin/env python3
"""Runs "The fast way back" of the manual on a real server with the module `backup-filesystem`."""

import os
import re
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from command_line import common_parser
from server import Server, own_server


def settings(folder):
    return {"ENABLE_MODULES": "backup-filesystem", "BACKUP_FILESYSTEM_PATH": f"{folder}/backups"}


args = common_parser(__doc__).parse_args()
page = (Path(__file__).parents[2] / "docs/recover.md").read_text()
section = page.split("## The fast way back")[1].split("\n## ")[0]
own_restore, correction = re.findall(r"```\S+\n(.*?)```", section, re.DOTALL)
backup_id = uuid.uuid4().hex
backup = f"backups/filesystem/{backup_id}"
NAMES = ("Note", "Page", "Rented", "Gone")


def run(line, code=0):
    """Runs a line of the shell and returns what it has printed."""
    variables = {
        "PATH": f"{Path(args.program).resolve().parent}:{os.environ['PATH']}",
        "HOME": home,
        "WEAVIATE_URL": args.url,
        "WEAVIATE_GRPC_URL": args.grpc_url,
        "BACKUP": f"{args.url}/v1/{backup}",
    }
    words = ["sh", "-c", "exec 2>&1\n" + line.replace("s3://my-bucket/weaviate", "out")]
    ended = subprocess.run(words, env=variables, cwd=home, stdout=subprocess.PIPE, text=True, check=False)
    print(ended.stdout)
    assert ended.returncode == code, (line, ended.returncode)
    return ended.stdout


def write(name, numbers, text, **more):
    objects = [{"id": str(uuid.UUID(int=at)), "vector": [1, at]} for at in numbers]
    common = {"class": name, "properties": {"text": text}, **more}
    server.call("POST", "batch/objects", {"objects": [one | common for one in objects]})


def set_tenant(method, status):
    server.call(method, "schema/Rented/tenants", [{"name": "a", "activityStatus": status}])


def contents():
    unchanged = server.call("GET", f"objects/Note/{uuid.UUID(int=2)}")
    return server.objects("Note"), unchanged["creationTimeUnix"]


def delete_all():
    for name in NAMES:
        server.call("DELETE", f"schema/{name}")


with own_server(args, settings=settings), tempfile.TemporaryDirectory() as home:
    server = Server(args.url)
    for name in NAMES:
        properties = [{"name": "text", "dataType": ["text"]}]
        tenancy = {"enabled": name == "Rented"}
        server.call("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties, "multiTenancyConfig": tenancy})
    set_tenant("POST", "ACTIVE")
    write("Note", range(1, 200), "first")
    write("Rented", range(1, 20), "first", tenant="a")
    set_tenant("PUT", "INACTIVE")
    server.call("POST", "backups/filesystem", {"id": backup_id})
    while (status := server.call("GET", backup)["status"]) != "SUCCESS":
        assert status not in ("FAILED", "CANCELED")
        time.sleep(0.2)

    write("Note", range(190, 210), "second")
    server.call("DELETE", f"objects/Note/{uuid.UUID(int=1)}")
    server.call("DELETE", "schema/Gone")
    server.call("POST", "schema/Page/properties", {"name": "added", "dataType": ["int"]})
    write("Page", [1], "second")
    set_tenant("PUT", "ACTIVE")
    write("Rented", [1], "second", tenant="a")
    run("elysiactl col backup --all -o out --verify")
    expected, rented = contents(), server.objects("Rented", "a")

    delete_all()
    assert '"status":"SUCCESS"' in run(own_restore)
    assert contents() != expected
    said = run(correction, 14)
    assert "stay on the server: Gone" in said
    assert "active in the archive: a" in said
    assert (contents(), server.objects("Page")) == (expected, {})
    set_tenant("PUT", "ACTIVE")
    assert server.objects("Rented", "a") == rented
    run(correction.strip() + " --force-schema")
    assert len(server.objects("Page")) == 1
    delete_all()
print("passed")
