"""The servers that probes need, and the events for which their generators wait."""

from dataclasses import dataclass, field

COHERE = {"ENABLE_MODULES": "text2vec-cohere"}


def start_last(nodes):
    nodes.launch(nodes.nodes[-1])
    nodes.wait_for_all()


def crash_last(nodes):
    nodes.stop(nodes.nodes[-1], kill=True)
    start_last(nodes)


def crash_and_stop_last(nodes):
    """A node that is only killed stays a member, and the others would repeat their writes until it is back."""
    crash_last(nodes)
    nodes.stop(nodes.nodes[-1])


@dataclass(frozen=True)
class Scene:
    """All probes of a scene share its servers and its events."""

    settings: dict = field(default_factory=dict)
    nodes: int = 1
    has_roles: bool = False
    events: tuple = ()


SCENES = {
    "usual": Scene(COHERE, has_roles=True, events=(crash_last,)),
    "limited": Scene(
        COHERE
        | {"COHERE_APIKEY": "stub", "QUERY_MAXIMUM_RESULTS": "100", "AUTOSCHEMA_ENABLED": "false", "DISABLE_GRAPHQL": "true"}
    ),
    "read_only": Scene({"OPERATIONAL_MODE": "ReadOnly"}),
    "cluster": Scene({"ASYNC_REPLICATION_DISABLED": "true"}, nodes=3, events=(crash_and_stop_last, start_last)),
}
