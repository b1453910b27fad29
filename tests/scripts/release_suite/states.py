"""The part `states`: both programs get equal copies of a state directory that the old program has written.

A job recognises its collections, so they cannot be re-created for each copy. Instead, a command is killed before its first
write to a server. By then it has chosen its job.
"""

import itertools
import re
import shutil
from functools import partial

from .cases import FIRST_WRITE, LATER_BATCH, THIRD_READ, Case, next_second
from .conditions import CHANGES, keep
from .relay import WRITE
from .world import KillPoint

SECOND_MEMBER = KillPoint(".*/Second")
ARCHIVE = ["col backup Article"]

# No two kinds write to the same collection, so one state directory can hold them all.
KINDS = {
    "backup": Case("Article", "col backup Article -o single", THIRD_READ),
    "restore": Case("Article", "col restore --latest Article --name Restored --force", LATER_BATCH, ARCHIVE),
    "restore-all": Case("Lost", "col restore --all --from lost", LATER_BATCH, ["col backup Lost -o lost", "col rm Lost --force"]),
    "copy": Case("Article", "col copy Article Copied --force", LATER_BATCH),
    "sync": Case("Article", "col copy Article Standby --sync", LATER_BATCH),
    "clear": Case("Cleared", "col clear Cleared --method by-id --force", KillPoint(WRITE, 2)),
    "deletion": Case("Deleted", "col rm Deleted --force", FIRST_WRITE),
    "drill": Case("Article", "backups drill Article --same-cluster", LATER_BATCH, ARCHIVE),
    "repair": Case("Repaired", "col check Repaired --repair --force", THIRD_READ),
    "safety-backup": Case("Saved", "col clear Saved --backup-to safety --force", THIRD_READ),
    "backup-run": Case("Article Second", "col backup Article Second -o several", SECOND_MEMBER),
    "clear-run": Case("Left Right", "col clear Left Right --method by-id --force", KillPoint(WRITE, 5)),
}
BARE_RESUMES = {f"bare-{verb}": f"col {verb} --resume -v" for verb in ("backup", "restore", "clear", "copy")}
GENERAL_PROBES = {"ls": "jobs ls", "status": "status", "prune": "jobs prune --older-than 1s", "tty-resume": "tty jobs resume -v"}
FURTHER_PROBES = {
    "ls-json": "jobs ls --unfinished --json",
    "status-json": "status --json",
    "tty-show": "tty jobs show",
    "no-id": "jobs resume",
    "latest": "col restore --latest Article --name Restored --verify --resume -v",
    "all": "col restore --all --resume -v",
    "backup-all": "col backup --all --resume --dry-run",
    "prune-archives": "backups prune Article --retire --force",
}


def probes(kind, condition):
    """The commands for a state directory, by name. JOB and RUN stand for its last job and run."""
    if kind == "mixed":
        resumes = {f"resume-{name}": case.with_flag("--resume") + " -v" for name, case in KINDS.items()}
        return GENERAL_PROBES | FURTHER_PROBES | BARE_RESUMES | (resumes if condition in ("unfinished", "varied") else {})
    case = KINDS[kind]
    found = GENERAL_PROBES | {
        "show": "jobs show JOB",
        "cancel": "jobs cancel JOB --force",
        "id": "tty jobs resume JOB -v",
        "resume": case.with_flag("--resume") + " -v",
        "restart": case.with_flag("--restart") + " -v",
    }
    if kind.endswith("-run"):
        found |= {"show-run": "jobs show RUN", "cancel-run": "jobs cancel RUN --force", "run-id": "jobs resume RUN -v"}
    if condition in ("unfinished", "between-jobs"):
        return found | FURTHER_PROBES | BARE_RESUMES | {"again": f"{case.command} -v", "show-json": "jobs show JOB --json"}
    verb = case.command.split()[1]
    bare = "bare-" + {"rm": "clear", "drill": "restore", "check": "restore"}.get(verb, verb)
    return found | {bare: BARE_RESUMES[bare]}


def conditions(kind):
    special = ["varied"] if kind == "mixed" else ["between-jobs"] if kind.endswith("-run") else []
    return [*CHANGES, *special, "finished", "other-server"]


class Sweep:
    """Keeps the jobs that it has recorded last, because many cases in a row begin with them."""

    def __init__(self, world, old):
        self.world = world
        self.old = old
        self.recorded = None
        self.put_back = None
        self.folders = []  # for each command, those of its jobs and its run
        self.job = None

    def record(self, kind, origin):
        world = self.world
        cases = list(KINDS.values()) if kind == "mixed" else [KINDS[kind]]
        self.recorded = None
        world.reset()
        world.use(self.old)
        world.server = world.spare if origin == "other-server" else world.main
        for server in {world.main, world.server}:
            for collection in sorted({name for case in cases for name in case.collections.split()}):
                server.create(collection)
        world.prepare(dict.fromkeys(step for case in cases for step in case.before))
        self.folders = []
        for case in cases:
            earlier = world.folders()
            if origin == "finished":
                world.prepare([case.command])
                self.job = max(world.jobs().keys() - {folder.name for folder in earlier}, key=world.normaliser.text)
            else:
                self.job = world.kill(case.command, case.kill_point)
            self.folders.append(world.folders() - earlier)
        world.server = world.main
        world.prepare([next_second, next_second])  # for `jobs prune`
        self.put_back = world.save("recorded")
        self.recorded = kind, origin

    def play(self, kind, condition, command, program):
        world = self.world
        origin = condition if condition in ("finished", "other-server") else "killed"
        if self.recorded != (kind, origin):
            self.record(kind, origin)
        self.put_back()
        changes = CHANGES.values() if condition == "varied" else [CHANGES.get(condition, keep)]
        for folders, change in zip(self.folders, itertools.cycle(changes)):
            for folder in folders:
                change(folder)
        if condition == "between-jobs":
            shutil.rmtree(world.state / "jobs" / self.job)
        run = next((folder.name for folder in self.folders[-1] if folder.parent.name == "runs"), "")
        world.use(program)
        result = world.run(command.replace("JOB", self.job).replace("RUN", run), partial(re.match, WRITE))
        if result["exit code"][0].startswith("killed"):
            result["requests"] = []  # reads that run ahead of the first write depend on timing
        return {command: result}


def plays(world, options):
    """Yields the name of each case, and the function that plays it with a program."""
    sweep = Sweep(world, options.old)
    for kind in [*KINDS, "mixed"]:
        for condition in conditions(kind):
            for name, command in probes(kind, condition).items():
                yield f"states/{kind}/{condition}/{name}", partial(sweep.play, kind, condition, command)
