"""Fills a server as an application would, and reads back what it holds. It uses plain REST, and never the program."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster import call, must, wait_until

COLLECTIONS = ["Author", "Article", "Customer"]
ACTIVE, INACTIVE = "east", "west"
OBJECTS = 200
# The server may store these among the properties of a replicated object, whoever has written it.
STAMPS = ("_creationTimeUnix", "_lastUpdateTimeUnix")


def id_of(name, number):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, f"{name} {number}"))


def object_of(name, number, edition=0):
    values = {"title": f"{name} {number}, edition {edition}"}
    if name == "Article":
        beacon = f"weaviate://localhost/Author/{id_of('Author', number % OBJECTS)}"
        values |= {"meta": {"pages": number}, "by": [{"beacon": beacon}]}
    tenant = {"tenant": (ACTIVE, INACTIVE)[number % 2]} if name == "Customer" else {}
    vector = [1, number % 17, number % 29, number / 64, edition]
    return {"class": name, "id": id_of(name, number), "properties": values, "vector": vector} | tenant


class Application:
    """Talks to one node of a cluster, or to its balancer, which has the number 0."""

    def __init__(self, cluster, node=1):
        self.cluster, self.port, self.version = cluster, cluster.port(node), cluster.version()

    def must(self, method, path, body=None):
        reply = must(self.port, method, path, body, self.cluster.key)
        assert '"errors"' not in json.dumps(reply), json.dumps(reply)[:1000]
        return reply

    def create(self):
        """Creates the collections, with a replica on each node."""
        factor = len(self.cluster.nodes)
        title = {"name": "title", "dataType": ["text"]}
        meta = {"name": "meta", "dataType": ["object"], "nestedProperties": [{"name": "pages", "dataType": ["int"]}]}
        own_settings = {
            "Author": {},
            "Article": {
                "properties": [title, meta, {"name": "by", "dataType": ["Author"]}],
                "invertedIndexConfig": {"indexTimestamps": True},
            },
            "Customer": {"multiTenancyConfig": {"enabled": True}},
        }
        for name, settings in own_settings.items():
            replication = {"factor": factor, "asyncEnabled": factor > 1}
            common = {"class": name, "vectorizer": "none", "properties": [title], "replicationConfig": replication}
            self.must("POST", "schema", common | settings)
        self.must("POST", "schema/Customer/tenants", [{"name": ACTIVE}, {"name": INACTIVE}])
        self.wait_for_tenant("Customer", INACTIVE, "HOT")
        if self.version >= (1, 32):
            self.must("POST", "aliases", {"alias": "News", "class": "Article"})

    def fill(self):
        self.create()
        for name in COLLECTIONS:
            self.write(name, range(OBJECTS))
        self.set_tenant("Customer", INACTIVE, "COLD")

    def write(self, name, numbers, edition=0):
        objects = [object_of(name, number, edition) for number in numbers]
        self.must("POST", "batch/objects?consistency_level=ALL", {"objects": objects})

    def insert_at_quorum(self, name, numbers):
        """Single writes from eight threads, which do not wait for the last replica."""

        def insert(number):
            self.must("POST", "objects?consistency_level=QUORUM", object_of(name, number))

        with ThreadPoolExecutor(8) as threads:
            list(threads.map(insert, numbers))

    def work_for_a_day(self, day):
        """Changes, adds and deletes some articles."""
        self.write("Article", [*range(10 * day, 10 * day + 5), OBJECTS + day], edition=day)
        self.must("DELETE", f"objects/Article/{id_of('Article', 100 + day)}")

    def set_tenant(self, name, tenant, status):
        self.must("PUT", f"schema/{name}/tenants", [{"name": tenant, "activityStatus": status}])
        self.wait_for_tenant(name, tenant, status)

    def wait_for_tenant(self, name, tenant, status):
        def has_arrived(node):
            code, _ = call(self.cluster.port(node), "GET", f"objects?class={name}&tenant={tenant}&limit=1", key=self.cluster.key)
            return (code == 200) == (status == "HOT")

        wait_until(f"{tenant} is not {status}", lambda: all(map(has_arrived, self.cluster.nodes)))

    def count(self, name):
        return len(self.objects(name))

    def objects(self, name, tenant=""):
        """The properties and the vector of each object, by id."""
        path = f"objects?class={name}&limit=5000&include=vector" + (f"&tenant={tenant}" if tenant else "")
        found = {}
        for listed in self.must("GET", path)["objects"]:
            values = {key: value for key, value in listed["properties"].items() if key not in STAMPS}
            found[listed["id"]] = [values, listed.get("vector")]
        return found

    def collection(self, name):
        """The schema, the states of the tenants, and the objects of each."""
        schema = self.must("GET", f"schema/{name}")
        if not schema["multiTenancyConfig"]["enabled"]:
            return {"schema": schema, "tenants": {}, "objects": self.objects(name)}
        tenants = {it["name"]: it["activityStatus"] for it in self.must("GET", f"schema/{name}/tenants")}
        objects = {}
        for tenant, status in tenants.items():
            if status != "HOT":
                self.set_tenant(name, tenant, "HOT")
            objects |= {f"{key}/{tenant}": value for key, value in self.objects(name, tenant).items()}
            if status != "HOT":
                self.set_tenant(name, tenant, status)
        return {"schema": schema, "tenants": tenants, "objects": objects}

    def state(self):
        """Everything that must come back."""
        found = {it["class"]: self.collection(it["class"]) for it in self.must("GET", "schema")["classes"]}
        aliases = self.must("GET", "aliases")["aliases"] if self.version >= (1, 32) else []
        return found | {"aliases": {it["alias"]: it["class"] for it in aliases or []}}

    def delete_everything(self):
        for alias in self.state()["aliases"]:
            self.must("DELETE", f"aliases/{alias}")
        for name in reversed(COLLECTIONS):
            self.must("DELETE", f"schema/{name}")


def differences(expected, found, path=""):
    """The places in which two values differ, each with both values."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for key in sorted(expected.keys() | found.keys()):
            yield from differences(expected.get(key), found.get(key), f"{path}/{key}")
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for at, pair in enumerate(zip(expected, found, strict=True)):
            yield from differences(*pair, f"{path}/{at}")
    elif expected != found:
        yield path, expected, found


def assert_equal(expected, found, is_newer=False):
    """With `is_newer`, a newer version has made the schemas that were `found`, so they may have further settings."""
    all_found = [it for it in differences(expected, found) if not (is_newer and "/schema/" in it[0] and it[1] is None)]
    assert not all_found, f"{len(all_found)} differences, as (place, expected, found): {all_found[:5]}"
