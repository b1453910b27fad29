"""The parts with tenants on two nodes, where the server looks up both ends of all references before it stores one."""

import contextlib
import time

from interrupter import APPEND, Trap
from week_suite.application import id_of

from .scene import TENANT, differences, new_scene

LENGTH = 30
SETTINGS = {"multiTenancyConfig": {"enabled": True}, "replicationConfig": {"factor": 2}}


@contextlib.contextmanager
def saved_documents(options, folder, count):
    """Yields the scene and an archive of `Doc`, whose documents refer to users of their tenant."""
    with new_scene(options, folder, users=0, nodes=2) as scene:
        scene.application.must("DELETE", "schema/User")
        scene.application.must("POST", "schema", {"class": "User", "vectorizer": "none"} | SETTINGS)
        scene.application.must("POST", "schema/User/tenants", [{"name": TENANT}])
        scene.write([{"class": "User", "id": id_of("User", number), "tenant": TENANT} for number in range(LENGTH)])
        scene.write_documents("Doc", [range(LENGTH)] * count, SETTINGS)
        yield scene, scene.back_up("Doc")


def tenants(options, folder):
    """On two nodes with tenants, only the job's end of the connection closes as soon as an append is sent."""
    with saved_documents(options, folder, 100) as (scene, archive):
        expected = scene.documents("Doc", TENANT)
        wrong = []
        for _ in range(options.rounds):
            scene.relay.trap = trap = Trap(APPEND, lambda _path, _body: None, keeps_server_end=True)
            scene.machine.run(f"col restore {archive} --name Copy --verify")
            deadline = time.monotonic() + 120
            while not trap.has_sprung:
                assert time.monotonic() < deadline, "no append was cut, or the server has not finished it"
                time.sleep(0.1)
            wrong += filter(None, [differences(expected, scene.documents("Copy", TENANT))])
            scene.application.must("DELETE", "schema/Copy")
    print(f"  {options.rounds - len(wrong)} of {options.rounds} exact", *wrong, sep="\n    ")
    assert not wrong


def cost(options, folder):
    """There, the older program and the program restore 500 lists in turn, three times each."""
    with saved_documents(options, folder, 500) as (scene, archive):
        expected = scene.documents("Doc", TENANT)
        for name, program in [("older", options.older), ("program", options.program)] * 3:
            began = time.monotonic()
            scene.machine_with(program).run(f"col restore {archive} --name Copy --state-dir {name}")
            print(f"  {name}: {time.monotonic() - began:.1f}s", flush=True)
            assert not (difference := differences(expected, scene.documents("Copy", TENANT))), difference
            scene.application.must("DELETE", "schema/Copy")


PARTS = [tenants, cost]
