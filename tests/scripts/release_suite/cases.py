"""The commands of the manual and of `deploy`, with local folders in place of buckets."""

import time
from collections.abc import Sequence
from dataclasses import dataclass

from .data import object_id
from .relay import WRITE
from .world import KillPoint

FIRST_WRITE = KillPoint(WRITE)
LATER_BATCH = KillPoint("gRPC BatchObjects|POST /v1/batch/objects", 3)  # the first object is sent alone
REFERENCE_BATCH = KillPoint("gRPC BatchReferences|POST /v1/batch/references")
THIRD_READ = KillPoint("gRPC Search|GET /v1/objects", 3)


@dataclass
class Case:
    """A command that starts a job. Without a kill point, the case takes only the ways that need no kill."""

    collections: str
    command: str
    kill_point: KillPoint | None
    before: Sequence = ()
    after: Sequence = ()

    def with_flag(self, flag):
        """The command with --resume or --restart. `col rm` has neither, and is only repeated."""
        return self.command if self.command.startswith("col rm") else f"{self.command} {flag}"


def edit(collection, **numbers):
    return lambda world: world.server.edit(collection, **numbers)


def lose_all(world):
    world.server.delete_own()


def next_second(_world):
    """Archives and jobs are ordered by whole seconds, and a job takes older writes of its first second for new ones."""
    time.sleep(1.01 - time.time() % 1)


def damage_last_archive(world):
    archive = max(world.home.glob("backups/Article*.json"))
    archive.write_bytes(archive.read_bytes().replace(b"Article 7", b"Article 8"))


def backup(collections, flags, before=()):
    return Case(collections, f"col backup {flags}", THIRD_READ, before, ["backups ls"])


def restore(collections, flags, *changes, kill_point=LATER_BATCH):
    return Case(collections, f"col restore {flags}", kill_point, [BACKUP, *changes])


def merges(policy):
    flags = f"--merge --on-conflict {policy} --force --verify"
    # Only missing objects let a merge under `fail` reach its writes.
    changes = {"changed": ()} if policy == "fail" else {}
    conflict_kill = None if policy == "fail" else LATER_BATCH
    return {
        # `Draft` is written first, so its objects are older than those of `Article`, except for the edited ones.
        f"merge-{policy}": restore(
            "Draft Article", f"--latest Article --name Draft {flags}", edit("Draft"), kill_point=conflict_kill
        ),
        f"merge-{policy}-references": restore("Author Book", f"--latest Book {flags}", edit("Book", **changes)),
        f"merge-{policy}-tenants": restore("Shop", f"--all --tenant north,west {flags}", edit("Shop", **changes)),
        f"merge-{policy}-table": Case("Article", f"col restore shuffled.csv --name Article {flags}", conflict_kill),
        f"merge-{policy}-narrow-table": Case("Article", f"col restore narrow.csv --name Article {flags}", None),
        f"merge-{policy}-copy": Case("Draft Article", f"col copy Article Draft {flags}", conflict_kill, [edit("Draft")]),
    }


BACKUP = "col backup --all --activate-tenants"
INIT = "config init --output backups"
SYNC = "col copy 'main:*' --to spare: --sync"
SHARED = "--run-id night-1 --checkpoint shared"

JOBS = {
    "backup": backup("Article", "Article --verify"),
    "backup-all": backup("Article Shop", "--all --format jsonl --activate-tenants --verify --keep-last 7"),
    "backup-profile": backup("Article", "", [INIT]),
    "backup-parquet": backup("Author Book", "Book --with-references --format parquet --append-only --verify"),
    "backup-subset": backup("Article", "Article --where 'rank >= 2' --property title"),
    "backup-blocked": backup("Article", "Article --block-writes"),
    "backup-differential": backup(
        "Article", "Article --differential --verify", ["col backup Article --differential", next_second, edit("Article")]
    ),
    "restore": restore("Article", "--latest Article --name Restored --verify"),
    "restore-all": restore("Article Shop", "--from backups --all --verify", lose_all),
    "restore-references": restore("Author Book", "--run latest --verify", lose_all, kill_point=REFERENCE_BATCH),
    "restore-alias": restore("Article", "--latest Article --name Good --schema-patch patch.json --switch-alias Live --force"),
    "restore-tenant": restore("Shop", "--latest Shop --tenant north --tenant-for-all arctic --merge --force --verify"),
    "restore-table": Case("", "col restore shuffled.jsonl --flat --schema schema.json --name Table --verify", LATER_BATCH),
    **merges("overwrite"),
    **merges("skip"),
    **merges("newer"),
    **merges("fail"),
    "replace": restore("Article", "--latest Article --replace --backup-to safety --force", edit("Article")),
    "replace-references": restore("Author Book", "--latest Book --replace --force", edit("Book")),
    "replace-tenant": restore("Shop", "--all --tenant north --replace --force", edit("Shop")),
    "copy": Case("Article", "col copy Article Next --schema-patch patch.json --verify", LATER_BATCH),
    "copy-references": Case("Author Book", "col copy Book --with-references --to : --name-suffix Next --verify", REFERENCE_BATCH),
    "copy-tenant": Case("Shop", "col copy Shop North --tenant north --schema-patch single.json --verify", LATER_BATCH),
    "copy-catch-up": Case("Article", "col copy Article Next --catch-up", LATER_BATCH),
    "copy-migration": Case("Article", "col copy Article Next --block-writes --switch-alias Live --force", LATER_BATCH),
    "sync": Case("Article", SYNC, LATER_BATCH),
    "sync-changes": Case(
        "Article",
        "col copy Article Standby --sync --max-deletes 5",
        FIRST_WRITE,
        [next_second, "col copy Article Standby --sync", next_second, edit("Article")],
    ),
    "clear": Case("Article", "col clear Article --backup-to safety --force", KillPoint("POST /v1/schema", 2)),
    "clear-where": Case("Article", "col clear Article --where 'rank >= 2' --force", KillPoint(WRITE, 2)),
    "clear-tenant": Case("Shop", "col clear Shop --tenant north --force", FIRST_WRITE),
    "rm": Case("Article", "col rm Article --force", FIRST_WRITE),
    "repair": Case("Article", "col check Article --repair --force", THIRD_READ),
    "drill": Case("Article", "backups drill --same-cluster --replication-factor 1 --min-recall 0.9", LATER_BATCH, [BACKUP]),
}
# One job of each kind is also discarded after its kill.
DISCARDED = ["backup-all", "restore", "copy", "sync", "clear", "rm", "repair", "drill"]


def text_and_json(*commands):
    return [command + flag for command in commands for flag in ("", " --json")]


THREE_BACKUPS = ["col backup Article --verify", next_second] * 3

# The collections, and the steps that are compared one by one.
SEQUENCES = {
    "look": (
        "Article Draft Shop",
        text_and_json("health", "config show", "col ls", "col show Shop", "col check '*'", "col diff Article Draft", "status"),
    ),
    "nightly": (
        "Article Shop",
        [
            INIT,
            "col backup",
            *text_and_json("status", "backups ls --runs", "backups check", "backups show latest:Shop", "jobs ls"),
            "sh unset ${!WEAVIATE_*}; elysiactl backups drill -P spare --from backups --replication-factor 1 --restart",
            lose_all,
            *text_and_json("status"),
        ],
    ),
    "prune": (
        "Article",
        [
            *THREE_BACKUPS,
            *text_and_json("backups prune --keep-daily 30 --dry-run", "backups prune --keep-last 2 --force", "backups ls"),
            "sh for archive in backups/Article*; do elysiactl backups rm ${archive##*/} --force; done",
            next_second,
            "jobs prune --older-than 1s",
        ],
    ),
    "verify": (
        "Article",
        [
            *THREE_BACKUPS,
            edit("Article"),
            *text_and_json("col verify latest:Article", "col verify latest --live"),
            damage_last_archive,
            "col verify latest",
            "col restore --latest Article --name Restored",
            "status",
        ],
    ),
    "pipe": ("Article", ["sh elysiactl col backup Article -q -o - --compress | elysiactl col restore - --name Restored"]),
    "encryption": (
        "Article",
        [
            "sh elysiactl key new first.key > first.pub && elysiactl key new second.key > second.pub",
            "col backup Article --encrypt-to @first.pub --verify",
            "backups rekey --decrypt-with first.key --encrypt-to @second.pub",
            "col restore --latest Article --name Restored",
            "col restore --latest Article --name Restored --decrypt-with second.key",
        ],
    ),
    "partitions": (
        "Article",
        [
            f"col backup Article --activate-tenants --verify --partition 0/2 {SHARED}",
            f"jobs finish {SHARED}",
            f"col backup Article --activate-tenants --verify --partition 1/2 {SHARED}",
            *text_and_json(f"jobs finish {SHARED}"),
            "col restore --latest Article --name Restored",
        ],
    ),
    "failover": ("Article", [SYNC, "col copy 'spare:*' --to main: --sync", "col copy 'spare:*' --to main: --sync --adopt"]),
    "refusals": (
        "Article Shop",
        [
            "col backup Article Missing Shop --on-failure 'echo $ELYSIACTL_EXIT_CODE'",
            *text_and_json("col restore --latest Article", "col copy Article Shop", "col rm Article", "backups drill"),
            f"tty col clear Article --ids {object_id(1)}",
        ],
    ),
}
