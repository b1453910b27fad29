"""The steps for one version. Each starts its own servers."""

from cluster import wait_until

from .answers import compare_answers
from .application import COLLECTIONS, OBJECTS, Application, assert_equal
from .commands import Machine, run_live_test
from .servers import servers

BACKUP = "col backup --all -o backups --activate-tenants --verify"
RUNBOOK = "col restore --all --verify --resume"
ROLE = {"name": "reader", "permissions": [{"action": "read_data", "data": {"collection": "Art*"}}]}


def kinds(options, folder):
    """Every kind of collection that the version can create makes a round trip."""
    with servers(options.server, folder, options.port) as cluster:
        run_live_test(options, cluster, "formats", "live::every_kind_of_collection_comes_back_equal_by_one_layout")


def nights(options, folder):
    """`config init`, three nights, `status`, a drill and the runbook, with roles where the version has them."""
    with servers(options.server, folder / "lost", options.port, is_secured=True) as cluster:
        application = Application(cluster)
        application.fill()
        saves_roles = application.version >= (1, 32)
        if saves_roles:
            application.must("POST", "authz/roles", ROLE)
            role = application.must("GET", "authz/roles/reader")
        machine = Machine(options.program, folder / "lost-home", cluster)
        machine.run(f"config init --output {folder}/backups")
        for day in (1, 2, 3):
            application.work_for_a_day(day)
            machine.run("col backup")
        machine.run("status")
        machine.run("backups drill --same-cluster")
        expected = application.state()
    with servers(options.server, folder / "new", options.port, is_secured=True) as cluster:
        access = "--with-access --new-keys-to keys.json" if saves_roles else ""
        Machine(options.program, folder / "new-home", cluster).run(f"{RUNBOOK} --from {folder}/backups {access}")
        application = Application(cluster)
        assert_equal(expected, application.state())
        if saves_roles:
            assert_equal(role, application.must("GET", "authz/roles/reader"))


def mishaps(options, folder):
    """A killed restore, a `--replace` after somebody has tuned an index, and both kinds of clear."""
    with servers(options.server, folder, options.port) as cluster:
        application = Application(cluster)
        machine = Machine(options.program, folder / "home", cluster)
        application.fill()
        expected = application.state()
        machine.run(BACKUP)
        application.delete_everything()
        with machine.start(f"{RUNBOOK} --from backups --batch-size 20 --rate 50/s") as restore:
            try:
                wait_until("the restore writes nothing", lambda: application.count("Author") > 0)
                assert restore.poll() is None, "the restore has ended before it could be killed"
            finally:
                restore.kill()
        machine.run(f"{RUNBOOK} --from backups")
        assert_equal(expected, application.state())
        replace_after_tuning(application, machine, expected)
        clear_both_ways(application, machine, expected)


def tasks(options, folder):
    """30 of the simulation's ordinary tasks."""
    with servers(options.server, folder, options.port) as cluster:
        run_live_test(options, cluster, "simulation", "tasks::on_a_real_server_every_task_gets_through", COUNT="30")


def replicas(options, folder):
    """On three nodes behind nginx: a round trip, a `--replace` and the clears of collections that are filled at QUORUM."""
    with servers(options.server, folder, options.port, nodes=3) as cluster:
        cluster.start_balancer()
        application = Application(cluster, node=0)
        machine = Machine(options.program, folder / "home", cluster, node=0)
        if application.version < (1, 37):
            # Such a server gives no count of the majority, so a backup through one address exits 3.
            machine.variables["ELYSIACTL_NODE_URL"] = ",".join(map(cluster.url, cluster.nodes))
        application.fill()
        application.insert_at_quorum("Article", range(OBJECTS, OBJECTS + 1000))
        nodes = [Application(cluster, node) for node in cluster.nodes]
        wait_until("a replica stays behind", lambda: all(it.count("Article") == OBJECTS + 1000 for it in nodes))
        expected = application.state()
        machine.run(BACKUP)
        application.delete_everything()
        machine.run(f"{RUNBOOK} --from backups")
        for node in nodes:
            assert_equal(expected, node.state())
        replace_after_tuning(application, machine, expected)
        clear_both_ways(application, machine, expected)


def answers(options, folder):
    """After each way to write a collection, its filters, keyword searches, sortings and aggregations answer as the source's."""
    with servers(options.server, folder, options.port) as cluster:
        compare_answers(options.program, folder, cluster)


def replica_answers(options, folder):
    """The same on each of three nodes."""
    with servers(options.server, folder, options.port, nodes=3) as cluster:
        compare_answers(options.program, folder, cluster)


def replace_after_tuning(application, machine, expected):
    """The objects go back to the backup, and the index keeps its new setting, which is added to `expected`."""
    expected["Article"]["schema"]["vectorIndexConfig"]["ef"] = 200
    application.must("PUT", "schema/Article", expected["Article"]["schema"])
    # An update may change the order of the properties.
    expected["Article"]["schema"] = application.must("GET", "schema/Article")
    application.write("Article", [*range(5), 9000], edition=1)
    machine.run("col restore --from backups --latest Article --replace --verify --force")
    assert_equal(expected, application.state())


def clear_both_ways(application, machine, expected):
    """Only the objects go."""
    machine.run("col clear Article --method recreate --force")
    machine.run("col clear Author --method by-id --force")
    for name in COLLECTIONS[:2]:
        expected[name]["objects"] = {}
    assert_equal(expected, application.state())


STEPS = [kinds, nights, mishaps, tasks, replicas, answers, replica_answers]
