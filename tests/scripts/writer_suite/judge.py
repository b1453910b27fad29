"""Judges the ledger of the application by the relay's record of requests, and never by the messages of the program."""

import collections

# The sizes of listings that are only samples: small ones identify the collection, and one shows the length of its vectors.
SAMPLES = {*range(17), 50}


def last_writes(writes):
    """For each field, the last write that has set it."""
    last = {}
    for write in writes:
        if write.fields.get("exists") is False:
            last = {}
        last |= dict.fromkeys(write.fields, write)
    return last


def first_read(reads, cutoff):
    """A listing also shows objects beyond those that the job wants, so the one counts that begins closest to the object."""
    listings = [it for it in reads if it.limit not in SAMPLES and it.start < cutoff]
    return max(listings, key=lambda it: (it.span[1], -it.start), default=None)


def excuse(command, write, tenant, key, record):
    """Why the job may have undone this write; None if it may not."""
    if command == "switch":
        return None
    reads = [it for it in record if it.reads(tenant, key)]
    requests = sorted((it for it in record if it.is_write and key in it.ids), key=lambda it: it.start)
    # The comparison of a replace comes before its first write.
    writes = [it for it in record if it.is_write and it.ids] if command == "replace" else requests
    first = first_read(reads, min((it.start for it in writes), default=write.end))
    is_deletion = write.fields.get("exists") is False and command != "repair"
    if (is_deletion or command == "replace") and (first is None or write.start < first.end):
        return "before the first read"
    if is_deletion and key not in first.ids:
        return "never seen"
    for before, request in zip([None, *requests], requests, strict=False):
        read = max((it for it in reads if it.end <= request.start), key=lambda it: it.start, default=None)
        is_next = read is not None and (before is None or before.start < read.start)
        if is_next and read.start < write.end and write.start < request.end:
            return "within one request"
    return None


def judge(command, ledger, tenant_of, stored, record):
    """Returns how many writes are kept and excused, and a text for each lost one. `stored` gives the fields of an object."""
    counts, lost = collections.Counter(), []
    for key, writes in ledger.items():
        if not writes or any(write.fields is None for write in writes):
            counts["unknown"] += bool(writes)
            continue
        tenant, last = tenant_of[key], last_writes(writes)
        found = stored(tenant, key)
        undone = {id(write): write for field, write in last.items() if found.get(field) != write.fields[field]}
        counts["kept"] += len({id(it) for it in last.values()}) - len(undone)
        for write in undone.values():
            why = excuse(command, write, tenant, key, record)
            counts[why or "LOST"] += 1
            if why is None:
                near = [it for it in record if (it.is_write and key in it.ids) or it.reads(tenant, key)]
                times = " ".join(f"{'write' if it.is_write else f'read {it.limit}'}@{it.start - write.end:+.3f}" for it in near)
                lost.append(f"{key}: wrote {write.fields}, found {found}; the job: {times}")
    return counts, lost
