"""The words for a vectorizer that cannot work. Its service is a stub on loopback; only the scene `limited` has a key."""

import http.server
import threading

from .api import id_of
from .catalogue import known_words, probe, words

OUTCOMES = "src/weaviate/write/outcomes.rs"
OWN_KEY = {"X-Cohere-Api-Key": "stub"}


def write_while_service_answers(api, status):
    class Service(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(b'{"message": "the stub refuses"}')

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Service) as service:
        threading.Thread(target=service.serve_forever, daemon=True).start()
        try:
            module = {"text2vec-cohere": {"baseURL": f"http://127.0.0.1:{service.server_port}"}}
            api.create(vectorizer="text2vec-cohere", moduleConfig=module)
            return api.try_write({"id": id_of(0), "properties": {"text": "some words"}})
        finally:
            service.shutdown()


@words(OUTCOMES, "no api key found")
def words_for_a_module_without_a_key(api):
    return write_while_service_answers(api, 401)


@probe(OUTCOMES, scene="limited")
def words_for_the_servers_key_at_another_address(api):
    reply = write_while_service_answers(api, 401)
    if "the stub refuses" in reply.said:
        return "key is sent"
    return max(known_words(reply, OUTCOMES, text) for text in ("custom base URL", " header, or list it in "))


@words("src/weaviate/write/reasons.rs", "failed with status: 401")
def words_for_a_refused_key_of_a_module(api):
    return write_while_service_answers(api.using(headers=OWN_KEY), 401)


@words("src/weaviate/write/model_errors.rs", "failed with status")
def words_for_a_busy_model(api):
    return write_while_service_answers(api.using(headers=OWN_KEY), 503)
