"""A server on which documents refer to users, and a machine from which the program restores the documents."""

import contextlib
import time

from interrupter import Interrupter
from week_suite.application import Application, id_of
from week_suite.commands import Machine
from week_suite.servers import servers

# The number of the user that `Scene.save` deletes.
LOST = -1
TENANT = "east"
QUIET_SECONDS = 3


class Scene:
    def __init__(self, options, folder, cluster, relay):
        self.options, self.folder, self.cluster, self.relay = options, folder, cluster, relay
        self.application = Application(cluster)
        self.machine = self.machine_with(options.program)
        self.schemas = {}

    def machine_with(self, program):
        """All programs share one home folder, and so their jobs."""
        machine = Machine(program, self.folder / "home", self.cluster)
        machine.variables["WEAVIATE_URL"] = self.relay.url
        return machine

    def write(self, objects):
        for start in range(0, len(objects), 1000):
            self.application.must("POST", "batch/objects", {"objects": objects[start : start + 1000]})

    def add_users(self, count):
        self.application.must("POST", "schema", {"class": "User", "vectorizer": "none"})
        self.write([{"class": "User", "id": id_of("User", number)} for number in range(count)])

    def create(self, name, settings):
        properties = [{"name": "title", "dataType": ["text"]}, {"name": "views", "dataType": ["int"]}]
        properties.append({"name": "readers", "dataType": ["User"]})
        self.application.must("POST", "schema", {"class": name, "vectorizer": "none", "properties": properties} | settings)
        self.schemas[name] = settings
        if self.tenant_of(name):
            self.application.must("POST", f"schema/{name}/tenants", [{"name": TENANT}])

    def tenant_of(self, name):
        return TENANT if "multiTenancyConfig" in self.schemas.get(name, {}) else ""

    def save(self, name, lists, **settings):
        """Creates a collection with one document for each list of users, deletes the user `LOST`, and returns an archive."""
        self.write([{"class": "User", "id": id_of("User", LOST)}])
        self.write_documents(name, lists, settings)
        self.application.must("DELETE", f"objects/User/{id_of('User', LOST)}")
        return self.back_up(name)

    def write_documents(self, name, lists, settings):
        self.create(name, settings)
        documents = []
        for number, users in enumerate(lists):
            values = {"title": f"document {number}", "views": 0}
            values |= {"readers": [{"beacon": beacon_of(it)} for it in users]} if users else {}
            document = {"class": name, "id": id_of("Doc", number), "properties": values, "vector": [1, number, 0.5]}
            documents.append(document | ({"tenant": TENANT} if self.tenant_of(name) else {}))
        self.write(documents)

    def back_up(self, name):
        self.machine.run(f"col backup {name} -o {name}")
        [archive] = (self.machine.home / name).glob(f"{name}_*")
        return archive.relative_to(self.machine.home)

    def documents(self, name, tenant=""):
        """The title, the references and the vector of each document, by id."""
        found, after = {}, ""
        path = f"objects?class={name}&limit=2000&include=vector" + (tenant and f"&tenant={tenant}")
        while page := self.application.must("GET", f"{path}&after={after}")["objects"]:
            for it in page:
                readers = [reference["beacon"] for reference in it["properties"].get("readers") or []]
                found[it["id"]] = {"title": it["properties"]["title"], "readers": readers, "vector": it.get("vector")}
            after = page[-1]["id"]
        return found

    def documents_when_quiet(self, names):
        """The documents of each collection, once the server has stopped appending to them."""
        before = None
        while (now := [self.documents(name) for name in names]) != before:
            before = now
            time.sleep(QUIET_SECONDS)
        return now


def beacon_of(user):
    return f"weaviate://localhost/User/{id_of('User', user)}"


def differences(expected, found):
    """Says which documents differ, or returns an empty text."""
    wrong = [key for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)]
    lengths = sorted({len(found[key]["readers"]) for key in wrong if key in found})
    return f"{len(wrong)} of {len(expected)} documents differ; their lists have the lengths {lengths}" if wrong else ""


@contextlib.contextmanager
def new_scene(options, folder, users, nodes=1, **variables):
    """Starts a server that has these further variables, and this number of users."""
    cluster = servers(options.server, folder, options.port, nodes)
    cluster.settings |= variables
    with cluster, Interrupter(cluster.port(1)) as relay:
        scene = Scene(options, folder, cluster, relay)
        scene.add_users(users)
        yield scene
