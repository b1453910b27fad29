"""The embedding model, for applications in this process and for the vectorizer module of a server."""

import contextlib
import functools
import http.server
import json
import threading

import numpy
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

MODEL = "Xenova/all-MiniLM-L6-v2"


@functools.cache
def loaded():
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options, ["CPUExecutionProvider"])
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.padding = None
    return tokenizer.compile(), session


@functools.cache
def embed(text):
    """The mean of the vectors of the tokens, with length 1."""
    tokenizer, session = loaded()
    ids = numpy.array([tokenizer.encode(text).ids], dtype=numpy.int64)
    inputs = {"input_ids": ids, "attention_mask": numpy.ones_like(ids), "token_type_ids": numpy.zeros_like(ids)}
    mean = session.run(None, inputs)[0][0].mean(axis=0)
    return (mean / numpy.linalg.norm(mean)).tolist()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        self.server.texts += texts
        reply = json.dumps({"embeddings": [embed(text) for text in texts]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def provider(port):
    """Answers the module `text2vec-ollama` at `url`, and lists what it was sent in `texts`."""
    with http.server.HTTPServer(("127.0.0.1", port), Handler) as server:
        server.url, server.texts = f"http://127.0.0.1:{port}", []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
