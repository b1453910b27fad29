"""An application that updates, deletes and links objects and signs up tenants, and keeps a ledger of its writes."""

import collections
import dataclasses
import http.client
import itertools
import threading
import time
import uuid

from cluster import call

DIMENSIONS = 64
# The first objects of each tenant. Others refer to them, and the application never changes them.
ANCHORS = 5


def key_of(tenant, number):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, f"{tenant} {number}"))


def beacons(name, target):
    return [{"beacon": f"weaviate://localhost/{name}/{target}"}]


def whole(name, tenant, key, version, target):
    """An object as it is sent. Its text and its vector tell its version."""
    properties = {"title": str(version)} | ({"next": beacons(name, target)} if target else {})
    vector = [version, *((version * 31 + at * at * 17) % 1009 * 10 for at in range(1, DIMENSIONS))]
    return {"class": name, "tenant": tenant, "id": key, "properties": properties, "vector": vector}


def fields_of(stored):
    """What the judge compares of an object, which is None if it does not exist."""
    if stored is None:
        return {"exists": False}
    properties = stored["properties"]
    target = ",".join(it["beacon"][-36:] for it in properties.get("next") or [])
    return {"exists": True, "title": int(properties["title"]), "vector": round(stored["vector"][0]), "next": target or None}


@dataclasses.dataclass
class Write:
    start: float
    end: float
    # The values that it has set; None if its outcome is unknown.
    fields: dict | None


class Application(threading.Thread):
    """Writes to `name` until `stop` is set. It prefers the objects that `hot` returns."""

    def __init__(self, name, tenant_of, node_port, hot, random, links):
        super().__init__(daemon=True)
        self.collection, self.tenant_of, self.node_port, self.hot, self.random, self.links = name, tenant_of, node_port, hot, random, links
        self.ledger, self.refused, self.stop = collections.defaultdict(list), [], threading.Event()
        self.versions = itertools.count(100_000)

    def run(self):
        keys = list(self.tenant_of)
        has_tenants = any(self.tenant_of.values())
        while not self.stop.wait(0.02):
            hot = [key for key in self.hot() if key in self.tenant_of]
            key = self.random.choice(hot if hot and self.random.random() < 0.6 else keys)
            kind = self.random.choices(["put", "link", "delete", "sign up"], [20, 10 * self.links, 10, has_tenants])[0]
            if kind == "sign up":
                tenant = f"new{next(self.versions)}"
                key = key_of(tenant, 0)
                self.tenant_of[key] = tenant
            if kind == "sign up" or key in keys:
                self.write(kind, self.tenant_of[key], key)

    def write(self, kind, tenant, key):
        name, version = self.collection, next(self.versions)
        target = key_of(tenant, self.random.randrange(3, ANCHORS)) if self.links and kind != "sign up" else None
        query = "?consistency_level=QUORUM" + (tenant and f"&tenant={tenant}")
        if kind == "delete":
            request, fields = ("DELETE", f"objects/{name}/{key}{query}"), {"exists": False}
        elif kind == "link":
            request, fields = ("PUT", f"objects/{name}/{key}/references/next{query}", beacons(name, target)), {"next": target}
        else:
            sent = whole(name, tenant, key, version, target)
            request, fields = ("POST", "batch/objects?consistency_level=QUORUM", {"objects": [sent]}), fields_of(sent)
        start = time.monotonic()
        try:
            status, reply = call(self.node_port(), *request)
        except (OSError, http.client.HTTPException) as error:
            status, reply = 599, error
        if status == 404:
            return
        if status >= 300 or "FAILED" in str(reply):
            self.refused.append(f"{kind} in `{tenant}`: {status} {str(reply)[-200:]}")
            fields = None
        self.ledger[key].append(Write(start, time.monotonic(), fields))
