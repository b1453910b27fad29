"""The collections and input files of the cases, and what a server holds afterwards."""

import csv
import json
import random
import sys
import uuid

from server import Server

from .relay import Relay

OBJECTS = 12
TENANTS = {"Shop": ["north", "south", "west"]}
INACTIVE_TENANT = "west"
REFERENCES = {"Book": "Author"}


def object_id(number):
    """Ids ascend with their numbers, and are spread over the whole range."""
    return str(uuid.UUID(int=((number + 1) << 123) + number, version=4))


def vector(number):
    return [1.0, number / 4, number % 3 - 1.0, number % 5 / 2]


def make_schema(collection):
    properties = [{"name": "title", "dataType": ["text"]}, {"name": "rank", "dataType": ["int"]}]
    if target := REFERENCES.get(collection):
        properties.append({"name": "by", "dataType": [target]})
    tenancy = {"enabled": collection in TENANTS}
    return {"class": collection, "vectorizer": "none", "properties": properties, "multiTenancyConfig": tenancy}


def make_object(collection, number, tenant, title):
    properties = {"title": f"{title} {number}", "rank": number}
    if target := REFERENCES.get(collection):
        properties["by"] = [{"beacon": f"weaviate://localhost/{target}/{object_id((number + len(title)) % OBJECTS)}"}]
    made = {"class": collection, "id": object_id(number), "properties": properties, "vector": vector(number)}
    return made | {"tenant": tenant} if tenant else made


def write_inputs(folder):
    """Writes a schema, patches, and shuffled tables of which half of the ids exist. `narrow.csv` lacks two columns."""
    numbers = random.Random(1).sample(range(OBJECTS // 2, OBJECTS * 3 // 2), OBJECTS)
    rows = [{"id": object_id(number), "title": f"row {number}", "rank": number, "vector": vector(number)} for number in numbers]
    (folder / "shuffled.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    for name, columns in [("shuffled.csv", list(rows[0])), ("narrow.csv", ["id", "title"])]:
        with (folder / name).open("w") as file:
            table = csv.DictWriter(file, columns, extrasaction="ignore")
            table.writeheader()
            table.writerows(rows)
    (folder / "schema.json").write_text(json.dumps(make_schema("Table")))
    (folder / "patch.json").write_text('{"vectorIndexConfig": {"maxConnections": 16}}')
    (folder / "single.json").write_text('{"multiTenancyConfig": {"enabled": false}}')


class Database(Server):
    """A server with its relay. It deletes only the collections that were created by itself or through the relay."""

    def __init__(self, url, grpc_url, suffix=""):
        super().__init__(url)
        self.relay = Relay(url, grpc_url, suffix)
        self.require_empty()

    def schemas(self):
        return {schema["class"]: schema for schema in self.call("GET", "schema")["classes"] or []}

    def aliases(self):
        status, reply = self.send("GET", "/v1/aliases")
        if status == 404:  # an older server
            return {}
        return {alias["alias"]: alias["class"] for alias in json.loads(reply)["aliases"] or []}

    def require_empty(self):
        if names := [*self.schemas(), *self.aliases()]:
            sys.exit(f"the server at {self.address} must be empty, but has {', '.join(sorted(names))}")

    def delete_own(self):
        for alias, collection in self.aliases().items():
            if collection in self.relay.created:
                self.call("DELETE", f"aliases/{alias}")
        for collection in self.relay.created & self.schemas().keys():
            self.call("DELETE", f"schema/{collection}")
        self.relay.created.clear()

    def create(self, collection):
        tenants = TENANTS.get(collection)
        self.call("POST", "schema", make_schema(collection))
        self.relay.created.add(collection)
        if tenants:
            self.call("POST", f"schema/{collection}/tenants", [{"name": tenant} for tenant in tenants])
        for tenant in tenants or [""]:
            self.write(collection, range(OBJECTS), tenant, collection + tenant)
        if tenants:
            self.set_status(collection, INACTIVE_TENANT, "COLD")

    def write(self, collection, numbers, tenant, title):
        self.call("POST", "batch/objects", {"objects": [make_object(collection, number, tenant, title) for number in numbers]})

    def set_status(self, collection, tenant, status):
        self.call("PUT", f"schema/{collection}/tenants", [{"name": tenant, "activityStatus": status}])

    def edit(self, collection, changed=(1, 5, 9, OBJECTS), deleted=(2, 6, 10)):
        """Changes, adds and deletes objects as an application would, in the first tenant if there are tenants."""
        tenant = TENANTS.get(collection, [""])[0]
        if changed:
            self.write(collection, changed, tenant, "edited")
        for number in deleted:
            self.call("DELETE", f"objects/{collection}/{object_id(number)}" + (tenant and f"?tenant={tenant}"))

    def contents(self):
        """Yields a line for each alias, setting, tenant and object. Inactive tenants are activated for a moment."""
        for alias, collection in sorted(self.aliases().items()):
            yield f"alias {alias} of {collection}"
        for collection, schema in sorted(self.schemas().items()):
            if collection not in self.relay.created:
                continue
            for name, value in sorted(schema.items()):
                yield f"{collection} {name} {json.dumps(value, sort_keys=True)}"
            if not schema["multiTenancyConfig"]["enabled"]:
                shards = self.call("GET", f"schema/{collection}/shards")
                yield f"{collection} read-only: {any(shard['status'] == 'READONLY' for shard in shards)}"
                yield from self.object_lines(collection, "")
                continue
            for tenant in sorted(self.call("GET", f"schema/{collection}/tenants"), key=lambda tenant: tenant["name"]):
                yield from self.tenant_lines(collection, tenant["name"], tenant["activityStatus"])

    def tenant_lines(self, collection, tenant, status):
        yield f"{collection}/{tenant} {status}"
        if status == "COLD":
            self.set_status(collection, tenant, "HOT")
        yield from self.object_lines(collection, tenant)
        if status == "COLD":
            self.set_status(collection, tenant, status)

    def object_lines(self, collection, tenant):
        for key, values in self.objects(collection, tenant).items():
            yield f"{collection}/{tenant} {key} {json.dumps(values, sort_keys=True)}"
