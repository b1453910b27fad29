"""One run of a case: starts the program, kills it, and compares an application's answers with those from the source."""

import contextlib
import dataclasses
import json
import math
import os
import shlex
import signal
import subprocess

from search_suite.proxy import Proxy

from .application import difference
from .texts import MARK, QUESTIONS, note

NOTES, LATER_NOTES = 240, 24


class Killer(Proxy):
    """Kills the program when `batches_left` more batches have reached the target, so that the last reply is lost."""

    def __init__(self, run):
        self.run, self.batches_left = run, math.inf
        super().__init__(run.target.port, on_write=None)

    def report(self, request):
        if MARK.encode() in request:
            self.batches_left -= 1
            if self.batches_left == 0:
                self.run.process.kill()


def answers(application):
    found = application.select()
    for question in QUESTIONS:
        found |= {f"{kind}: {question}": hits for kind, hits in application.search(question).items()}
    return found


class Run:
    def __init__(self, folder, source, target, options):
        folder.mkdir()
        self.folder, self.log, self.options = folder, folder / "output.log", options
        self.source, self.target = source, target
        self.notes = [note(number, options.seed) for number in range(NOTES)]
        self.process = None
        self.queries = self.hits = self.kills = 0

    def record(self, text):
        with self.log.open("a") as log:
            print(text, file=log)

    def filled(self, kind):
        application = kind(self.source)
        application.write(self.notes)
        return application

    def patch(self, content):
        """The flag for this patch."""
        (self.folder / "patch.json").write_text(json.dumps(content))
        return "--schema-patch=patch.json"

    def col(self, server, *words, code=0):
        """Runs `col WORDS`, which must not have anything embedded again."""
        flags = ["--url", server.url, "--grpc-url", server.grpc_url, "--state-dir", "state"]
        command = [str(word) for word in (self.options.program, "col", *words, *flags)]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        self.record(f"$ {shlex.join(command)}")
        embedded = len(self.source.provider.texts)
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            ended = self.process.wait(self.options.patience)
        finally:
            self.process.kill()
        assert ended == code, f"`col {words[0]}` ended with {ended}, not {code}"
        assert len(self.source.provider.texts) == embedded, f"`col {words[0]}` made the server call its vectorizer"

    def restore_with_kills(self, *flags):
        """Backs up the whole source, and restores it onto the empty target in three attempts."""
        assert not self.target.schemas(), "the target is not empty"
        self.col(self.source, "backup", "--all", "--activate-tenants", "-o", "backups")
        words = ["restore", "--from", "backups", "--all", "--verify", "--resume", "--batch-size=20", "--workers=1", *flags]
        with contextlib.closing(Killer(self)) as killer:
            for batches in (3, 9):
                killer.batches_left = batches
                self.col(killer, *words, code=-signal.SIGKILL)
                self.kills += 1
            killer.batches_left = math.inf
            self.col(killer, *words)

    def compare(self, old, new, when, expect):
        expected, found, wrong = expect(answers(old)), answers(new), []
        for query, hits in expected.items():
            assert hits, f"the source finds nothing for `{query}`, so the query proves nothing"
            if text := difference(query, hits, found[query]):
                wrong.append(f"{query}: {text}")
            self.queries, self.hits = self.queries + 1, self.hits + len(hits)
        self.record("\n".join(wrong))
        assert not wrong, f"{when}, {len(wrong)} of {len(expected)} answers differ; {wrong[0]}"

    def judge(self, old, new, expect=lambda answers: answers):
        """Requires the same answers from both applications, also after both have added, replaced and deleted notes.

        `expect` turns the source's answers into those that are right after a change of the schema.
        """
        self.require_notes(new, self.notes)
        self.compare(old, new, "before any write", expect)
        deleted, replaced, *kept = self.notes
        written = [dataclasses.replace(replaced, text=f"{MARK} 1. The bakery is closed on Mondays.")]
        written += [note(NOTES + at, self.options.seed) for at in range(LATER_NOTES)]
        for application in (old, new):
            application.write(written)
            application.delete(deleted)
        self.require_notes(new, kept + written)
        for one in written[:3]:
            assert new.search(one.text)["vector"][0].id == one.id, f"a search does not find the new note {one.number}"
        self.compare(old, new, "after more writes", expect)

    @staticmethod
    def require_notes(application, notes):
        found, expected = {(hit.id, hit.text) for hit in application.select()["all"]}, {(it.id, it.text) for it in notes}
        assert found == expected, f"{len(expected - found)} notes are missing, and {len(found - expected)} are wrong"
