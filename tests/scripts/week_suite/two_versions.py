"""The steps from an older version to a newer one. Each starts its own servers."""

import re

from cluster import call

from . import optional_settings
from .application import COLLECTIONS, Application, assert_equal
from .commands import Machine
from .one_version import BACKUP, RUNBOOK
from .servers import servers

# Newer versions keep a property with this ending, but do not create one.
WEATHER = {"class": "Weather", "properties": [{"name": "max_temp", "dataType": ["number"]}]}
# The settings that a newer server chooses itself, whatever it is asked for.
DERIVED = ("/asyncEnabled", "/usingBlockMaxWAND", "/skipDefaultQuantization")


def copy(options, folder):
    """With two servers: a copy from the older one to the newer one."""
    with (
        servers(options.server, folder / "older", options.port) as older,
        servers(options.newer, folder / "newer", options.port + 50) as newer,
    ):
        source = Application(older)
        source.fill()
        target = f"--to {newer.url(1)} --target-grpc-url {newer.grpc_url(1)}"
        machine = Machine(options.program, folder / "home", older)
        machine.run(f"col copy {' '.join(COLLECTIONS)} {target} --activate-tenants --verify")
        assert_equal(source.state(), Application(newer).state(), is_newer=True)


def upgrade(options, folder):
    """With two servers: an upgrade in place, and then `status`, a backup, a clear and a restore."""
    with servers(options.server, folder / "data", options.port) as cluster:
        application = Application(cluster)
        machine = Machine(options.program, folder / "home", cluster)
        application.fill()
        machine.run("config init --output backups")
        machine.run("col backup")
        # The last patch releases of some older versions refuse the name, too.
        has_weather = call(application.port, "POST", "schema", WEATHER)[0] != 422
        if has_weather:
            application.must("POST", "objects", {"class": "Weather", "properties": {"max_temp": 31.5}})
        cluster.stop(1)
    with servers(options.newer, folder / "data", options.port) as cluster:
        application = Application(cluster)
        if has_weather:
            restore_reserved_name(application, Machine(options.program, folder / "other-home", cluster))
        machine.run("status")
        application.work_for_a_day(1)
        machine.run("col backup")
        expected = application.state()
        machine.run("col restore --latest Author --name Twin --verify")
        machine.run("col diff Author Twin")
        application.must("DELETE", "schema/Twin")
        machine.run("col clear Article --method recreate --force")
        assert application.count("Article") == 0
        application.delete_everything()
        machine.run(RUNBOOK)
        assert_equal(expected, application.state(), is_newer=True)


def settings(options, folder):
    """With two servers: collections with every optional setting are restored and copied to the newer one."""
    with (
        servers(options.server, folder / "older", options.port) as older,
        servers(options.newer, folder / "newer", options.port + 50) as newer,
    ):
        source, target = Application(older), Application(newer)
        schemas = optional_settings.schemas(source.version)
        names = [schema["class"] for schema in schemas]
        for schema in schemas:
            source.must("POST", "schema", schema)
        source.must("POST", "schema/Shared/tenants", [{"name": "east"}])
        source.must("POST", "batch/objects", {"objects": list(optional_settings.objects(source.version))})
        old_machine, new_machine = (Machine(options.program, folder / "home", cluster) for cluster in (older, newer))
        old_machine.run("col backup --all --verify")
        to_newer = f"--to {newer.url(1)} --target-grpc-url {newer.grpc_url(1)}"
        for machine, words in [
            (new_machine, "col restore --all --from backups --verify"),
            (old_machine, f"col copy {' '.join(names)} {to_newer} --verify"),
        ]:
            output = machine.run(words)
            for name in names:
                old, new = (server.must("GET", f"schema/{name}") for server in (source, target))
                for path in optional_settings.changed_settings(old, new):
                    assert path.endswith(DERIVED) or f"{path} was " in output, (name, path, output)
                query = f"objects?class={name}&include=vector" + ("&tenant=east" if name == "Shared" else "")
                old, new = (
                    {
                        it["id"]: (it["properties"], it.get("vector"), it.get("vectors"))
                        for it in server.must("GET", query)["objects"]
                    }
                    for server in (source, target)
                )
                assert old == new and len(old) == 4, (old, new)
                new_machine.run(f"col verify latest:{name} --from backups --live")
                target.must("DELETE", f"schema/{name}")


def restore_reserved_name(application, machine):
    """If the server no longer creates `Weather`, `status` and the dry run say so, with a patch that works. Deletes the collection."""
    machine.run(BACKUP)
    status, _ = call(application.port, "POST", "schema", WEATHER | {"class": "Trial"})
    application.must("DELETE", "schema/Trial")
    forecast = machine.run("status --from backups", code=0 if status == 200 else 13)
    application.must("DELETE", "schema/Weather")
    restore = "col restore --from backups --latest Weather --verify"
    if status != 200:
        patch = re.search("a file that holds (.*)", machine.run(f"{restore} --dry-run", code=14))[1]
        assert patch in forecast, forecast
        (machine.home / "patch.json").write_text(patch)
        restore += " --schema-patch patch.json"
    machine.run(restore)
    ((values, _),) = application.objects("Weather").values()
    assert list(values.values()) == [31.5], values
    application.must("DELETE", "schema/Weather")


STEPS = [copy, upgrade, settings]
