#!/usr/bin/env python3
"""Follows the advice for texts that a model refuses, on a real server whose vectorizers call a stub on loopback.

The server gives the error of one text to its whole group. After the advice, exactly the refused texts must be missing.
"""

import http.server
import json
import re
import shlex
import subprocess
import tempfile
import threading
import uuid
from pathlib import Path

from cluster import Cluster, must
from command_line import common_parser

OBJECTS, LONGEST_TEXT, FAILING_WORD = 300, 200, "blight"
# The setting of each module that has the address of its service.
MODULES = {"text2vec-ollama": "apiEndpoint", "text2vec-cohere": "baseURL"}


class Model(http.server.BaseHTTPRequestHandler):
    """Imitates Ollama and Cohere. Like them, it refuses a whole request for one text in it."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_cohere = "texts" in request
        texts = request["texts" if is_cohere else "input"]
        vectors = [[len(text), sum(text.encode())] for text in texts]
        if any(len(text) > LONGEST_TEXT for text in texts):
            status, reply = 400, {"message" if is_cohere else "error": "a text is too long"}
        elif any(FAILING_WORD in text for text in texts):
            status, reply = 500, {}
        else:
            status, reply = 200, {"embeddings": {"float": vectors} if is_cohere else vectors}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())

    def log_message(self, *_):
        pass


class Case:
    """Texts of which the `odd` ones are `odd_text`, in a file and in the collection `Source`, which has no vectorizer."""

    def __init__(self, program, server, settings, odd, odd_text):
        self.program, self.server = program, server
        self.folder = Path(tempfile.mkdtemp(dir=server.folder))
        texts = {str(uuid.UUID(int=n + 1)): odd_text if n in odd else f"Water bed {n}." for n in range(OBJECTS)}
        self.ordinary = {key for key, text in texts.items() if text != odd_text}
        schema = {"class": "Source", "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]}
        (self.folder / "texts.csv").write_text("id,text\n" + "".join(f"{key},{text}\n" for key, text in texts.items()))
        (self.folder / "schema.json").write_text(json.dumps(schema | settings | {"class": "Target"}))
        (self.folder / "patch.json").write_text(json.dumps(settings))
        for name in ("Source", "Target"):
            must(server.port(1), "DELETE", f"schema/{name}")
        must(server.port(1), "POST", "schema", schema)
        objects = [{"class": "Source", "id": key, "properties": {"text": text}, "vector": [1, 0]} for key, text in texts.items()]
        must(server.port(1), "POST", "batch/objects", {"objects": objects})

    def run(self, words, code):
        """Returns the messages of a command that must exit with this code."""
        variables = {"HOME": self.folder, "WEAVIATE_URL": self.server.url(1), "WEAVIATE_GRPC_URL": self.server.grpc_url(1)}
        ended = subprocess.run([self.program, *shlex.split(words)], cwd=self.folder, env=variables, capture_output=True, text=True, check=False)
        assert ended.returncode == code, f"{words}: {ended.returncode}\n{ended.stderr}"
        return ended.stderr

    def stored(self):
        objects = must(self.server.port(1), "GET", f"objects?class=Target&limit={OBJECTS}&include=vector")["objects"]
        assert all(it["vector"][0] == len(it["properties"]["text"]) for it in objects), "a vector is not the model's"
        return {it["id"] for it in objects}


def follow_the_note(case, command):
    said = case.run(command, 3)
    rejected = OBJECTS - len(case.stored())
    way = re.search("to send each object alone, (?:run `elysiactl (.*)`|repeat the command with (.*))", said)
    assert way and case.stored() < case.ordinary, said
    said = case.run(way[1] or f"{command} {way[2]} --force", 3)
    assert case.stored() == case.ordinary and "whole group" not in said, said
    return f"{rejected} rejected, then {OBJECTS - len(case.stored())}"


def follow_the_manual(case, command):
    command += " --retry-for 3s"
    case.run("jobs cancel " + re.search(r"jobs resume (\w+)", case.run(command, 5))[1], 0)
    command += " --merge --force --batch-size 1"
    failing = re.search(r"the vectors of object (\S+)", case.run(command, 5))[1]
    case.run(f"""{command} --restart --where 'id != "{failing}"'""", 0)
    assert case.stored() == case.ordinary
    return "only the failing text is left out"


def main():
    parser = common_parser(__doc__)
    options = parser.parse_args()
    model = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Model)
    threading.Thread(target=model.serve_forever, daemon=True).start()
    commands = {
        "import": "col restore texts.csv --schema schema.json --revectorize",
        "copy": "col copy Source Target --schema-patch patch.json --skip-vectors --revectorize",
    }
    troubles = [(follow_the_note, range(14, OBJECTS, 50), "long " * 50), (follow_the_manual, [14], FAILING_WORD)]
    with tempfile.TemporaryDirectory() as folder:
        server = Cluster(options.server, folder, options.port, background_repair=False)
        server.nodes, server.settings = (1,), {"ENABLE_MODULES": ",".join(MODULES), "COHERE_APIKEY": "stub"}
        # Newer servers send their own key only to addresses that the operator has listed.
        server.settings["MODULES_ALLOWED_BASE_URLS"] = f"http://127.0.0.1:{model.server_port}"
        with server:
            for module, address in MODULES.items():
                config = {address: f"http://127.0.0.1:{model.server_port}", "vectorizeClassName": False}
                settings = {"vectorizer": module, "moduleConfig": {module: config}}
                for name, command in commands.items():
                    for follow, odd, text in troubles:
                        case = Case(options.program.resolve(), server, settings, odd, text)
                        print(f"{module}, {name}: {follow(case, command)}", flush=True)


if __name__ == "__main__":
    main()
