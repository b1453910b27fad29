#!/usr/bin/env python3
"""Restores a plain `jsonl` archive into a new collection, with only Python's standard library and zstdcat.

It shows that a backup does not depend on elysiactl; docs/archive-format.md describes the files.
It checks no checksum and no search, does not read the objects back, and cannot resume: after a failure, delete the
collection and start again. Restore referred collections first, because a reference to a missing object is a failure.
WEAVIATE_API_KEY holds the server's key, if it needs one.
"""

import argparse
import base64
import json
import os
import shutil
import struct
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any


def send(url: str, method: str, path: str, body: Any = None) -> Any:
    text = None if body is None else json.dumps(body, allow_nan=False).encode()
    request = urllib.request.Request(f"{url}/v1/{path}", text, {"Content-Type": "application/json"}, method=method)
    if key := os.environ.get("WEAVIATE_API_KEY"):
        request.add_unredirected_header("Authorization", f"Bearer {key}")
    try:
        with urllib.request.urlopen(request, timeout=600) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        sys.exit(f"error: {method} /v1/{path}: {error.code} {error.read().decode()}")


def read_archive(archive: Path) -> tuple[Any, Any]:
    """Returns the schema and the manifest. Exits if this script cannot restore the whole archive."""

    def refuse_if(condition: object, what: str) -> None:
        if condition:
            sys.exit(f"error: the archive {what}; nothing was changed")

    refuse_if(not (archive / "manifest.json").is_file(), "is unfinished, or is not a folder")
    metadata = json.loads((archive / "metadata.json").read_bytes())["metadata"]
    refuse_if(metadata["version"] != "1.0", "is encrypted, append-only, a differential or the base of one")
    options = metadata["options"]
    refuse_if((options["format"], options["compression"]) != ("jsonl", "zstd"), "is not jsonl with zstd")
    refuse_if(metadata["type"] != "full" or not options["vectors"], "was made without objects or without vectors")

    manifest = json.loads((archive / "manifest.json").read_bytes())
    refuse_if(manifest.get("lost") or manifest.get("doubts") or manifest["integrity"]["rejected"], "is incomplete")
    verification = archive.with_name(f".{archive.name}.verified.json")
    refuse_if(verification.exists() and not json.loads(verification.read_bytes())["is_good"], "has failed its verification")
    is_skipped = any(tenant["activityStatus"] == "SKIPPED" for tenant in manifest["tenants"])
    is_skipped |= any(note.startswith("left-out tenants:") for note in manifest.get("notes", []))
    refuse_if(is_skipped or options["skipped_tenants"], "lacks tenants that the backup has skipped")
    for part in manifest["integrity"]["frames"]:
        file = archive / part["path"]
        refuse_if(not file.is_file() or file.stat().st_size != part["length"], f"lacks all or some of {part['path']}")

    schema = manifest.get("definition_at_end") or json.loads((archive / "schema.json").read_bytes())
    indexes = [vector.get("vectorIndexConfig", {}) for vector in schema.get("vectorConfig", {}).values()]
    refuse_if(any(index.get("multivector", {}).get("enabled") for index in indexes), "has multi-vectors")
    refuse_if(any(schema["class"] in it["dataType"] for it in schema.get("properties") or []), "has a collection that refers to itself")
    # The server would hash the stored hash again.
    refuse_if(any("blobHash" in it["dataType"] for it in schema.get("properties") or []), "has a blobHash property")
    return schema, manifest


def decode_vector(text: str) -> list[float]:
    return [number for (number,) in struct.iter_unpack("<f", base64.b64decode(text))]


def decode_object(line: bytes, ignored: set[str]) -> Any:
    stored = json.loads(line)
    result = {name: stored[name] for name in ("id", "class", "tenant") if name in stored}
    result["properties"] = {name: value for name, value in stored["properties"].items() if name not in ignored}
    if stored.get("vector"):
        result["vector"] = decode_vector(stored["vector"])
    if stored.get("vectors"):
        result["vectors"] = {name: decode_vector(text) for name, text in stored["vectors"].items()}
    return result


def restore(archive: Path, url: str) -> None:
    schema, manifest = read_archive(archive)
    name, tenants = schema["class"], manifest["tenants"]
    if schema.get("multiTenancyConfig", {}).get("enabled"):
        schema.pop("shardingConfig", None)  # The server returns it, but refuses it together with tenants.
    send(url, "POST", "schema", schema)  # The server refuses a name that exists.
    for start in range(0, len(tenants), 100):
        send(url, "POST", f"schema/{name}/tenants", [{"name": tenant["name"]} for tenant in tenants[start : start + 100]])

    count = 0
    ignored = {"_creationTimeUnix", "_lastUpdateTimeUnix"} - {declared["name"] for declared in schema.get("properties") or []}
    for part in manifest["integrity"]["frames"]:
        lines = subprocess.run(["zstdcat", archive / part["path"]], stdout=subprocess.PIPE, check=True).stdout.splitlines()
        objects = [decode_object(line, ignored) for line in lines]
        if not objects:  # The server refuses an empty batch.
            continue
        for reply in send(url, "POST", "batch/objects", {"objects": objects}):
            # The status is 200 even if the server refuses objects.
            if reply["result"].get("status") != "SUCCESS":
                sys.exit(f"error: the server has refused object {reply['id']}: {reply['result']}")
            count += 1
    if count != manifest["object_count"]:
        sys.exit(f"error: the server has stored {count} of {manifest['object_count']} objects")

    inactive = [tenant for tenant in tenants if tenant["activityStatus"] not in ("HOT", "ACTIVE")]
    for start in range(0, len(inactive), 100):
        send(url, "PUT", f"schema/{name}/tenants", inactive[start : start + 100])
    for alias in manifest["aliases"]:
        # An alias outlives its collection. The server refuses one that leads to another collection.
        wanted = {"alias": alias, "class": name}
        if wanted not in (send(url, "GET", f"aliases?class={name}").get("aliases") or []):
            send(url, "POST", "aliases", wanted)
    print(f"restored {count} objects of {name}; checksums and searches were not checked")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("archive", type=Path, help="such as backups/Article_full_20260201_103000")
    parser.add_argument("url", help="such as http://localhost:8080")
    arguments = parser.parse_args()
    if not shutil.which("zstdcat"):
        sys.exit("error: zstdcat is not installed; nothing was changed")
    restore(arguments.archive.resolve(), arguments.url.rstrip("/"))
