"""Cuts the log of an HNSW index where a crash does the most harm, which by chance happens in few crashes."""

import struct

REPLACE_LINKS = 3
# The sizes of the records by their first byte. Lists of links have eight more bytes for each link.
SIZES = {0: 11, 1: 11, 2: 19, REPLACE_LINKS: 13, 4: 9, 5: 9, 6: 9, 7: 9, 8: 1, 9: 11, 10: 13}


def last_half_linked(log):
    """The last position at which a node has its links in an upper layer, and none in the lowest; None if there is none."""
    at, upper, found = 0, set(), None
    while at + 13 <= len(log) and log[at] in SIZES:
        kind, node, level, links = struct.unpack_from("<BQHH", log, at)
        if kind == REPLACE_LINKS and level > 0:
            upper.add(node)
        elif kind == REPLACE_LINKS and node in upper:
            found = at
        at += SIZES[kind] + (8 * links if kind in (REPLACE_LINKS, 10) else 0)
    return found


def newest_logs(folder):
    """The newest log of each HNSW index below the folder."""
    for index in folder.rglob("*.hnsw.commitlog.d"):
        if logs := [path for path in index.iterdir() if path.name.isdigit()]:
            yield max(logs, key=lambda path: int(path.name))


def tear(folder, flushed=None):
    """Cuts the newest logs, but not within the `flushed` bytes of each. Returns whether it has. The server must be down."""
    is_torn = False
    for path in newest_logs(folder):
        log = path.read_bytes()
        end = last_half_linked(log)
        if end is not None and end >= (flushed or {}).get(path, 0):
            path.write_bytes(log[:end])
            is_torn = True
    return is_torn
