"""The parts of `searches.py`.

To add a kind of collection, a fault or a job, add a row to `kinds.KINDS`, `faults.FAULTS` or `jobs.JOBS`.
`cases` combines them, and says which combinations cannot run.
"""
