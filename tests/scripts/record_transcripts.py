#!/usr/bin/env python3
"""Sends the requests in tests/data/transcripts to a real server again, and replaces the recorded replies.

    tests/scripts/record_transcripts.py WEAVIATE_BINARY WEAVIATE_SOURCE [SESSION...]

Each session gets a new server with the settings of the manifest. The source has the protocol files of gRPC.
It needs the Python packages grpcio and grpcio-tools. Afterwards, check that the note of each changed reply is still true.
"""

import argparse
import base64
import contextlib
import http.client
import json
import os
import queue
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

FOLDER = Path(__file__).resolve().parent.parent / "data" / "transcripts"
KEPT_HEADERS = ("allow", "location", "www-authenticate", "content-encoding", "retry-after")


def compact(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def members(text):
    """The text of each member of a compact JSON object. Parsing would change the spelling of numbers."""
    decoder, found, at = json.JSONDecoder(), {}, 1
    while at < len(text) - 1:
        name, colon = decoder.raw_decode(text, at)
        _, end = decoder.raw_decode(text, colon + 1)
        found[name], at = text[colon + 1 : end], end + 1
    return found


def joined(texts):
    return "{" + ",".join(f'"{name}":{text}' for name, text in texts.items()) + "}"


def encoded(data):
    return base64.b64encode(data).decode()


class Replies:
    """Decodes the replies of gRPC with the protocol files of the server."""

    def __init__(self, source):
        root = source / "grpc" / "proto"
        with tempfile.NamedTemporaryFile() as out:
            protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{root}", "--include_imports", f"-o{out.name}"]
            subprocess.run([*protoc, *root.glob("v1/*.proto")], check=True)
            files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
        self.pool = descriptor_pool.DescriptorPool()
        for file in files:
            self.pool.Add(file)

    def shown(self, method, data):
        service, name = method[1:].split("/")
        if service == "grpc.health.v1.Health":
            kind = self.pool.FindMessageTypeByName("weaviate.v1.WeaviateHealthCheckResponse")
        else:
            kind = self.pool.FindServiceByName(service).methods_by_name[name].output_type
        message = message_factory.GetMessageClass(kind).FromString(data)
        try:
            shown = json_format.MessageToDict(message, preserving_proto_field_name=True)
        except (ValueError, json_format.Error):
            shown = None
        return {"message": shown, "base64": encoded(data)}


class Session:
    def __init__(self, port, channel, replies):
        self.port, self.channel, self.replies = port, channel, replies
        # The name of the first shard in the last listing. It is random and occurs in later paths.
        self.shard = None

    def record(self, line):
        texts, exchange = members(line), json.loads(line)
        if exchange["protocol"] == "rest":
            request = members(texts["request"])
            if "request.path" in exchange.get("volatile", ()):
                request["path"] = compact(exchange["request"]["path"].rsplit("/", 1)[0] + "/" + self.shard)
            texts |= {"request": joined(request), "response": self.rest(request, exchange["response"])}
        elif exchange["protocol"] == "grpc":
            texts["response"] = compact(self.call(exchange["request"]))
        else:
            events, end = self.stream(exchange["request"], exchange["events"])
            texts |= {"events": compact(events), "response": compact(end)}
        return joined(texts)

    def rest(self, texts, earlier):
        request = json.loads(joined(texts))
        body, headers = texts.get("body", request.get("body_text")), request.get("headers", {})
        if body is not None:
            body, headers = body.encode(), {"content-type": "application/json"} | headers
        headers = {name: value for name, value in headers.items() if value or name != "content-type"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)) as connection:
            connection.request(request["method"], request["path"], body, headers)
            reply = connection.getresponse()
            text = reply.read().decode()

        response = {"status": compact(reply.status), "content_type": compact(reply.getheader("content-type"))}
        if kept := {name: reply.getheader(name) for name in KEPT_HEADERS if reply.getheader(name)}:
            response["headers"] = compact(kept)
        try:
            parsed = json.loads(text)
        except ValueError:
            return joined(response | {"body_text": compact(text)})
        if request["path"].endswith("/shards") and isinstance(parsed, list) and parsed:
            self.shard = parsed[0]["name"]
        # A body that was kept as text is one that JSON parsers read differently.
        if earlier.get("body_text") or "\n" in text.strip():
            return joined(response | {"body_text": compact(text)})
        return joined(response | {"body": text.strip()})

    def call(self, request):
        send = self.channel.unary_unary(request["method"])
        try:
            data = send(base64.b64decode(request["base64"]), timeout=120, metadata=list(request.get("metadata", {}).items()))
        except grpc.RpcError as error:
            return status(error)
        return {"code": "OK", "details": ""} | self.replies.shown(request["method"], data)

    def stream(self, request, earlier):
        """Sends and receives in the order of the earlier events. Replies named `backoff` come on a timer, and are left out."""
        outgoing, events = queue.Queue(), []
        start = self.channel.stream_stream(request["method"])
        call = start(iter(outgoing.get, None), timeout=60, metadata=list(request.get("metadata", {}).items()))

        def received():
            with contextlib.suppress(grpc.RpcError):
                for data in call:
                    shown = self.replies.shown(request["method"], data)
                    if "backoff" not in shown["message"]:
                        yield {"dir": "recv"} | shown

        incoming = received()
        for event in earlier:
            if event["dir"] != "recv":
                outgoing.put(base64.b64decode(event["base64"]) if event["dir"] == "send" else None)
                events.append(event)
            elif reply := next(incoming, None):
                events.append(reply)
        return [*events, *incoming], status(call)


def status(call):
    shown = {"code": call.code().name, "details": call.details() or ""}
    if rich := dict(call.trailing_metadata() or ()).get("grpc-status-details-bin"):
        shown["status_details_base64"] = encoded(rich)
    return shown


def is_ready(port):
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", "/v1/.well-known/ready")
        return connection.getresponse().status == 200
    return False


@contextlib.contextmanager
def empty_server(binary, port, settings):
    names = ("GRPC_PORT", "CLUSTER_GOSSIP_BIND_PORT", "CLUSTER_DATA_BIND_PORT", "RAFT_PORT", "RAFT_INTERNAL_RPC_PORT")
    variables = {name: str(number) for number, name in enumerate(names, port + 1)}
    variables |= {"CLUSTER_HOSTNAME": "node1", "CLUSTER_ADVERTISE_ADDR": "127.0.0.1", "RAFT_BOOTSTRAP_EXPECT": "1"}
    variables |= {"DISABLE_TELEMETRY": "true", "GO_PROFILING_DISABLE": "true"}
    variables |= dict(setting.split("=", 1) for setting in settings)
    with tempfile.TemporaryDirectory() as folder, open(Path(folder) / "log", "wb") as log:
        variables["PERSISTENCE_DATA_PATH"] = f"{folder}/data"
        command = [binary, "--scheme", "http", "--host", "127.0.0.1", "--port", str(port)]
        server = subprocess.Popen(command, env=os.environ | variables, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + 180
            while not is_ready(port):
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"the server did not start:\n{Path(log.name).read_text()[-2000:]}")
                time.sleep(0.2)
            yield
        finally:
            server.kill()
            server.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", type=Path, help="a binary of Weaviate")
    parser.add_argument("source", type=Path, help="the folder with its source")
    parser.add_argument("sessions", nargs="*", help="such as `schema` [default: all]")
    parser.add_argument("--port", type=int, default=18000, help="the first of 6 free ports [default: 18000]")
    options = parser.parse_args()
    manifest, replies = json.loads((FOLDER / "manifest.json").read_text()), Replies(options.source)
    for name in [f"{session}.jsonl" for session in options.sessions] or manifest["files"]:
        settings = manifest["environment"] + manifest["files"][name]["environment"]
        with (
            empty_server(options.server.resolve(), options.port, settings),
            grpc.insecure_channel(f"127.0.0.1:{options.port + 1}", [("grpc.enable_http_proxy", 0)]) as channel,
        ):
            session = Session(options.port, channel, replies)
            lines = [session.record(line) for line in (FOLDER / name).read_text().split("\n") if line]
        (FOLDER / name).write_text("".join(f"{line}\n" for line in lines))
        print(f"{name}: {len(lines)} exchanges", flush=True)


if __name__ == "__main__":
    main()
