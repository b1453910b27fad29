"""The part `commands`: each program does a whole case from the same start, by each way into a job."""

from functools import partial

from .cases import DISCARDED, JOBS, SEQUENCES, next_second


def ways(name, case):
    """The commands of each way. All ways but `new` follow a kill, and JOB stands for the killed job."""
    resume = case.with_flag("--resume")
    found = {"new": [f"{case.command} --dry-run", f"{case.command} --json", resume, case.command]}
    if case.kill_point:
        found["resume"] = [f"{resume} --json"]
        found["jobs-resume"] = ["jobs resume JOB"]
    if name in DISCARDED:
        found["restart"] = ["jobs resume JOB --restart --force"]
        found["cancel"] = ["jobs cancel JOB --force"]
    return found


def begin(world, program, collections):
    world.reset()
    world.use(program)
    for collection in collections.split():
        world.main.create(collection)


def play_job(world, case, way, commands, starter, program):
    begin(world, starter or program, case.collections)
    world.prepare([*case.before, next_second])
    job = "" if way == "new" else world.kill(case.command, case.kill_point)
    world.use(program)
    observation = {}
    for number, command in enumerate(commands, 1):
        observation[f"{number}. {command}"] = world.run(command.replace("JOB", job)) | world.contents()
    return observation | {command: world.run(command) for command in case.after}


def play_sequence(world, collections, steps, program):
    begin(world, program, collections)
    observation = {}
    for number, step in enumerate(steps, 1):
        if callable(step):
            step(world)
        else:
            observation[f"{number}. {step}"] = world.run(step)
    return observation | {"all steps": world.contents()}


def plays(world, options):
    """Yields the name of each case, and the function that plays it with a program."""
    starter = options.old if options.upgrade else None
    for name, case in JOBS.items():
        for way, commands in ways(name, case).items():
            yield f"commands/{name}/{way}", partial(play_job, world, case, way, commands, starter)
    for name, (collections, steps) in SEQUENCES.items():
        yield f"commands/{name}", partial(play_sequence, world, collections, steps)
