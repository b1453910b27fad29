"""The parts that interrupt a write of references. The server continues an append whose connection has closed."""

import itertools
import re
import time

from interrupter import APPEND, REFERENCE_WRITE, Trap

from .scene import LOST, differences, new_scene

LENGTHS = [3, 50, 100, 2400]
LENGTHS_WITH_MISSING_TARGET = [100, 600]
# All but a restore write into an empty collection.
COMMANDS = {
    "restore": "col restore {archive} --name {target}",
    "merge": "col restore {archive} --name {target} --merge --force",
    "replace": "col restore {archive} --name {target} --replace --force",
    "copy": "col copy {source} {target} --merge --on-conflict skip --force",
}


def wait_for_first_reference(scene, path, body):
    """Returns as soon as the first object of this request has a reference."""
    place = re.search(r"(?:/v1/objects|\"from\":\"weaviate://localhost)/(\w+/[0-9a-f-]{36})", path + body)[1]
    deadline = time.monotonic() + 60
    while not scene.application.must("GET", f"objects/{place}")["properties"].get("readers"):
        assert time.monotonic() < deadline, f"{place} gets no reference"
        time.sleep(0.002)


def cut(scene, words, pattern, wait):
    scene.relay.trap = trap = Trap(pattern, wait)
    scene.machine.run(words)
    assert trap.has_sprung, "no request was cut"


def kill(scene, words, pattern, wait):
    scene.relay.run_killed(scene.machine, words, pattern, wait=wait)
    scene.machine.run(f"{words} --resume")


def kill_older(scene, words, pattern, wait):
    scene.relay.run_killed(scene.machine_with(scene.options.older), words, pattern, wait=wait)
    scene.machine.run(f"{words} --resume")


def play_rounds(scene, source, archive, command, fault, pattern):
    """Writes one collection in each round. Returns what is wrong with each of them after the server has gone quiet."""
    targets = [f"{source}{command.title()}{fault.__name__.title()}{number}" for number in range(scene.options.rounds)]
    for number, target in enumerate(targets):

        def wait(path, body, is_early=number % 2 == 1):
            # A PUT stores its list at once, at its end. So every second one is interrupted before that.
            if not (is_early and path.startswith("/v1/objects")):
                wait_for_first_reference(scene, path, body)

        if command != "restore":
            scene.create(target, {})
        fault(scene, COMMANDS[command].format(archive=archive, source=source, target=target), pattern, wait)

    expected = scene.documents(source)
    wrong = [differences(expected, found) for found in scene.documents_when_quiet(targets)]
    for target in targets:
        scene.application.must("DELETE", f"schema/{target}")
    return list(filter(None, wrong))


def interrupt(options, folder, faults, has_missing_target=False):
    lengths = options.lengths or (LENGTHS_WITH_MISSING_TARGET if has_missing_target else LENGTHS)
    # The server refuses a PUT of a list with a missing target, so only its append is worth interrupting.
    pattern = APPEND if has_missing_target else REFERENCE_WRITE
    failed = []
    with new_scene(options, folder, users=max(lengths)) as scene:
        for length in lengths:
            lists = [[(number + at) % length for at in range(length)] for number in range(30 if length <= 100 else 2)]
            if has_missing_target:
                for users in lists:
                    users[length // 2] = LOST
            source = f"Doc{length}"
            archive = scene.save(source, lists)

            for command, fault in itertools.product(options.commands, faults):
                case = f"{length} references, {command}, {fault.__name__}"
                wrong = play_rounds(scene, source, archive, command, fault, pattern)
                print(f"  {case}: {options.rounds - len(wrong)} of {options.rounds} exact", *wrong, sep="\n    ", flush=True)
                failed += [case] if wrong else []
    assert not failed, failed


def cuts(options, folder):
    """The connection closes at both ends as soon as the server has stored the first reference."""
    interrupt(options, folder, [cut])


def kills(options, folder):
    """The job is killed at that moment, and resumed at once."""
    interrupt(options, folder, [kill])


def missing(options, folder):
    """Cuts and kills, where each list has a missing target."""
    interrupt(options, folder, [cut, kill], has_missing_target=True)


def upgrades(options, folder):
    """The older program is killed, and the program resumes its job at once."""
    interrupt(options, folder, [kill_older])


PARTS = [cuts, kills, missing, upgrades]
