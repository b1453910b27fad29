"""Plain REST requests to one node, about the collection of one probe."""

import http.client
import json
import random
import time
import uuid
from dataclasses import dataclass, field, replace

TEXT = {"name": "text", "dataType": ["text"]}
WITH_TENANTS = {"multiTenancyConfig": {"enabled": True}}


class Unexpected(Exception):
    """A request that only prepares a probe has failed."""


@dataclass(frozen=True)
class Node:
    name: str
    port: int
    grpc_url: str


@dataclass
class Reply:
    status: int
    body: object

    @property
    def said(self):
        """All error messages in the body."""
        return "; ".join(messages(self.body))


def messages(value):
    if isinstance(value, list):
        for item in value:
            yield from messages(item)
    elif isinstance(value, dict):
        for name, item in value.items():
            yield from [item] if name == "message" and isinstance(item, str) else messages(item)


def id_of(number):
    """An id that has letters, so that its spellings differ."""
    return str(uuid.UUID(int=0xABCDEF << 104 | number, version=4))


def spellings(name):
    return [name, name.upper(), name.replace("-", ""), name.replace("-", "").upper()]


def points(count, dimensions=4):
    """The same objects with a text and a vector at each call."""
    numbers = random.Random(count)
    return [
        {"id": id_of(n), "properties": {"text": "old"}, "vector": [numbers.randint(1, 999) / 1024 for _ in range(dimensions)]}
        for n in range(count)
    ]


def any_id(ids):
    return {"path": ["id"], "operator": "ContainsAny", "valueTextArray": ids}


def yes_or_no(is_true):
    return "yes" if is_true else "no"


def happens(is_done, seconds=30):
    """True as soon as `is_done` returns true, and false after these seconds."""
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


@dataclass(frozen=True)
class Api:
    """Sends to the first of the `nodes`. `name` is the probe's own collection, and `log` gets each exchange."""

    nodes: tuple[Node, ...]
    key: str | None
    name: str
    tenant: str | None = None
    level: str | None = None
    headers: dict = field(default_factory=dict)
    log: list = field(default_factory=list)

    def using(self, **changes):
        """The same with another key, collection, tenant, consistency level or headers."""
        return replace(self, **changes)

    def at(self, node):
        return replace(self, nodes=(node,))

    def send(self, method, path, body=None):
        text = None if body is None else json.dumps(body)
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.key}"} if self.key else {})
        connection = http.client.HTTPConnection("127.0.0.1", self.nodes[0].port, timeout=120)
        try:
            connection.request(method, f"/v1/{path}", text, headers | self.headers)
            reply = connection.getresponse()
            data = reply.read().decode()
        finally:
            connection.close()
        self.log.append(f"{method} /v1/{path} {(text or '')[:200]}\n  -> {reply.status} {data.strip()[:2500]}")
        return Reply(reply.status, json.loads(data) if data[:1] in ("{", "[") else None)

    def must(self, method, path, body=None):
        return succeeded(self.send(method, path, body))

    def scoped(self, path, **more):
        """The path with the tenant, the consistency level and more parameters."""
        parameters = {"tenant": self.tenant, "consistency_level": self.level} | more
        query = "&".join(f"{name}={value}" for name, value in parameters.items() if value is not None)
        return f"{path}?{query}" if query else path

    def try_create(self, **settings):
        unnamed = {} if "vectorConfig" in settings else {"vectorizer": "none"}
        return self.send("POST", "schema", {"class": self.name, "properties": [TEXT]} | unnamed | settings)

    def create(self, **settings):
        succeeded(self.try_create(**settings))

    def schema(self):
        return self.must("GET", f"schema/{self.name}")

    def create_tenants(self, *names, **settings):
        """Creates the collection with these tenants, and returns an `Api` for each."""
        self.create(**WITH_TENANTS, **settings)
        self.must("POST", f"schema/{self.name}/tenants", [{"name": name} for name in names])
        return [self.using(tenant=name) for name in names]

    def set_state(self, state):
        self.must("PUT", f"schema/{self.name}/tenants", [{"name": self.tenant, "activityStatus": state}])

    def shards(self):
        return self.must("GET", f"schema/{self.name}/shards")

    def block(self):
        for shard in self.shards():
            self.must("PUT", f"schema/{self.name}/shards/{shard['name']}", {"status": "READONLY"})

    def placed(self, body):
        return {"class": self.name} | ({"tenant": self.tenant} if self.tenant else {}) | body

    def try_write(self, *objects):
        path = self.scoped("batch/objects", tenant=None)
        return self.send("POST", path, {"objects": [self.placed(it) for it in objects]})

    def write(self, *objects):
        succeeded(self.try_write(*objects))

    def patch(self, number, **members):
        return self.send("PATCH", self.scoped(f"objects/{self.name}/{id_of(number)}", tenant=None), self.placed(members))

    def get(self, number, **parameters):
        return self.send("GET", self.scoped(f"objects/{self.name}/{id_of(number)}", **parameters))

    def read(self, number, **parameters):
        return succeeded(self.get(number, **parameters))

    def try_list(self, limit=100, **parameters):
        return self.send("GET", self.scoped("objects", **{"class": self.name, "limit": limit, "after": ""} | parameters))

    def listed(self, **parameters):
        return succeeded(self.try_list(**parameters))["objects"]

    def delete(self, where, **members):
        return self.send("DELETE", self.scoped("batch/objects"), {"match": {"class": self.name, "where": where}} | members)

    def dry_run(self, where):
        return succeeded(self.delete(where, dryRun=True))["results"]

    def verbose_dry_run(self, where):
        """The counts of a dry run, and how many ids it names."""
        results = self.delete(where, dryRun=True, output="verbose").body["results"]
        named = sum(bool(it.get("id")) for it in results["objects"] or [])
        return f"{results['matches']} match, {results['failed']} failed, {named} named"

    def beacon(self, number):
        return f"weaviate://localhost/{self.name}/{id_of(number)}"

    def append(self, source, target):
        """Appends a reference to the property `to`."""
        reference = {"from": f"{self.beacon(source)}/to", "to": self.beacon(target)}
        return self.send("POST", self.scoped("batch/references"), [reference])

    def graphql(self, verb, arguments, fields):
        arguments = ",".join(filter(None, [arguments, self.tenant and f'tenant:"{self.tenant}"']))
        return self.send("POST", "graphql", {"query": f"{{{verb}{{{self.name}{arguments and f'({arguments})'}{{{fields}}}}}}}"})

    def try_count(self):
        return self.graphql("Aggregate", "", "meta{count}")

    def count(self):
        return succeeded(self.try_count())["data"]["Aggregate"][self.name][0]["meta"]["count"]

    def try_search(self, arguments="nearVector:{vector:[1,1,1,1]},limit:100"):
        return self.graphql("Get", arguments, "_additional{id}")

    def found(self, *arguments):
        """The ids that a search finds; without arguments, the nearest 100 of a vector."""
        hits = succeeded(self.try_search(*arguments))["data"]["Get"][self.name]
        return {hit["_additional"]["id"].lower() for hit in hits}


def succeeded(reply):
    """The body of a reply without any error."""
    if reply.status >= 300 or reply.said:
        raise Unexpected(f"{reply.status} {reply.said}")
    return reply.body
