"""Runs the probes against the sandbox, which must answer as the newest version. `tests/project/probes.rs` starts this.

That test owns the sandboxes. It carries out each line that begins with `> `, and replies with both ports of each node.
"""

import sys

from . import table
from .run import PROBES, ask, differences
from .scenes import SCENES

# The probes that the sandbox cannot show, by reason.
NOT_SHOWN = {
    "it has no keys of users, and enforces no permission": [
        "words_for_hidden_holders",
        "built_in_roles_whose_holders_only_root_sees",
        "roles_without_the_permission_to_read_them",
        "that_permission_allows_another_object",
        "pattern_doc_dot_star_allows_doc",
        "pattern_doc_dot_dot_star_allows_doc",
        "list_of_tenants_silently_omits_forbidden_ones",
        "words_for_a_forbidden_count",
    ],
    "its vectorizers call no service": [
        "words_for_a_module_without_a_key",
        "words_for_the_servers_key_at_another_address",
        "words_for_a_refused_key_of_a_module",
        "words_for_a_busy_model",
    ],
    "its searches compare vectors of any length": ["words_for_a_wrong_length_in_a_search"],
}


class Sandboxes:
    """The sandboxes of one scene, with those members of a `Cluster` that probes and events use."""

    key = None

    def __init__(self, scene):
        ports = self.order(f"scene {scene}")
        self.ports = ports[::2]
        self.grpc_ports = ports[1::2]
        self.nodes = range(1, len(self.ports) + 1)

    def order(self, line):
        return [int(port) for port in input(f"> {line}\n").split()]

    def port(self, node):
        return self.ports[node - 1]

    def grpc_url(self, node):
        return f"http://127.0.0.1:{self.grpc_ports[node - 1]}"

    def stop(self, node, kill=False):
        self.order(f"{'kill' if kill else 'stop'} {node}")

    def launch(self, node):
        self.order(f"launch {node}")

    def wait_for_all(self):
        """A sandbox is ready when its order is answered."""


def main():
    answers = table.read(PROBES)
    expected = table.expected(answers, list(answers)[-1:])
    hidden = {name for names in NOT_SHOWN.values() for name in names}
    if unknown := hidden - expected.keys():
        sys.exit(f"no such probes: {' '.join(unknown)}")

    shown = [probe for probe in PROBES if probe.name not in hidden]
    failed = []
    for name, scene in SCENES.items():
        probes = [probe for probe in shown if probe.scene == name]
        failed += differences(ask(probes, Sandboxes(name), scene.events), expected)
    print(f"{len(shown) - len(failed)} of {len(shown)} probes passed")
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
