"""How a server with `OPERATIONAL_MODE=ReadOnly` shows that mode."""

from .catalogue import probe, words
from .grpc_call import is_answered

MODE = "src/weaviate/checks/mode.rs"


@words("src/weaviate/http/text.rs", "mode is enabled temporally at the config level: write operations", scene="read_only")
def words_for_the_read_only_mode(api):
    return api.try_create()


@probe(MODE, scene="read_only")
def mode_in_the_list_of_nodes(api):
    return api.must("GET", "nodes")["nodes"][0].get("operationalMode", "absent")


@probe(MODE, scene="read_only")
def grpc_health_in_the_read_only_mode(api):
    return "answered" if is_answered(api.nodes[0].grpc_url, "/grpc.health.v1.Health/Check") else "refused"
